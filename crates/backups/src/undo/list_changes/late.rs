//! The revisions that were recorded long after they happened, as after a reboot. Pure.
//!
//! They all have the time of their recording, so changes that were far apart look like one burst.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::format::names::Point;
use crate::restore::by_time::Stretch;
use crate::time::Timestamp;
use crate::undo::detect::bursts;

/// A revision is late if its time is uncertain by more than this.
const LATE_AFTER: Duration = Duration::from_secs(15);
/// Further late stretches are merged into the last one.
const STRETCHES_MAX: usize = 10;

/// The late stretches of a period that have changes to the selected keys.
#[derive(Debug, Default)]
pub(super) struct LateChanges(Vec<Stretch>);

fn is_late(revision: Stretch) -> bool {
    revision.last.at > revision.first.at + LATE_AFTER
}

/// Whether a revision is listed for a period. A late one is if it may have happened then.
pub(super) fn is_in_period(revision: Stretch, period: &RangeInclusive<Timestamp>) -> bool {
    let earliest = if is_late(revision) { revision.first.at } else { revision.last.at };
    earliest <= *period.end() && *period.start() <= revision.last.at
}

impl LateChanges {
    /// Takes in the next revision that has changed a selected key.
    pub fn add(&mut self, revision: Stretch) {
        if !is_late(revision) {
            return;
        }
        let is_full = self.0.len() == STRETCHES_MAX;
        match self.0.last_mut() {
            Some(open) if is_full || revision.first.at <= open.last.at => open.last = revision.last,
            _ => self.0.push(revision),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the changes from revision `first` to `last` include late ones, or may have continued in them.
    pub fn affect(&self, first: i64, last: Point) -> bool {
        self.0.iter().any(|late| {
            let is_reached = late.first.revision <= last.revision || late.first.at <= last.at + bursts::PAUSE;
            is_reached && first <= late.last.revision
        })
    }

    pub fn warnings(&self) -> Vec<String> {
        self.0.iter().map(warning).collect()
    }
}

fn warning(Stretch { first, last }: &Stretch) -> String {
    let revisions = if first.revision == last.revision {
        format!("revision {} was", first.revision)
    } else {
        format!("revisions {} to {} were", first.revision, last.revision)
    };
    let since = if first.at == Timestamp::ZERO { "an unknown time".to_owned() } else { first.at.to_string() };
    format!(
        "WARNING: {revisions} recorded late, and happened between {since} and {}. Unrelated changes can look like \
         one burst there, so check the keys in the preview before you confirm an undo.",
        last.at
    )
}
