//! What the service keeps of its last listing of the store. Pure.
//!
//! Invariant: the gap that a paused built-in store leaves is not a loss.

use std::time::Duration;

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_rules::options::Calendar;
use etcd_charm_rules::world::backups::{Settings, StorePoint};

use super::lineage::Lineage;
use super::saved_state::SavedState;
use crate::catalog::flaws::{self, Flaw, FlawKind};
use crate::catalog::history::{self, History, Span};
use crate::catalog::{Manifest, Source};
use crate::format::names::{Drill, Full, TimelineId, Tip};
use crate::time::Timestamp;

/// The summary of one listing. The fields from `newest` on are about the newest history.
#[derive(Debug, Clone, Default)]
pub(crate) struct View {
    /// The members that use this very store.
    pub members: Vec<MemberId>,
    /// The store has the mark that it has lost all backups.
    pub is_lost: bool,
    /// Older parts of the change log are not listed yet.
    pub is_partial: bool,
    /// The flaws that the operator has accepted, each by the last revision before it.
    pub accepted: Vec<i64>,
    /// The flaws within the window, and whatever is not listed of it.
    pub flaws: Vec<Flaw>,
    /// Those of `flaws` that are no loss in a built-in store.
    excused: Vec<Flaw>,
    /// How many full backups are not encrypted, although new ones are.
    pub plain: usize,
    /// When the last full backup of any history was taken.
    pub full_taken: Timestamp,
    /// The last revision that can be restored of any history.
    pub end: Option<StorePoint>,
    pub newest: Option<TimelineId>,
    pub tip: Option<Tip>,
    /// The latest time that an object of the newest timeline names.
    pub last_named: Timestamp,
    /// How the newest timeline is related to this unit's member; `None` if the member did not answer.
    pub lineage: Option<Lineage>,
    pub last_span: Option<Span>,
    /// The last whole full backup.
    pub full: Option<Full>,
    /// About how many bytes of change log have followed `full`.
    pub log_bytes: u64,
    /// The manifest of `full`, unless it is damaged.
    pub manifest: Option<Manifest>,
    /// When the next full backup is due.
    pub full_due: Option<Timestamp>,
    pub drills: Vec<Drill>,
}

/// The last whole full backup that is dated less than an hour ahead. One from further in the future was taken by a
/// clock that was wrong, and would stay the last.
pub(crate) fn last_full(history: &History<'_>, now: Timestamp) -> Option<Full> {
    history.whole_fulls().rfind(|full| full.id.at < now + Duration::from_hours(1)).copied()
}

fn next_in_schedule(settings: &Settings, after: Timestamp) -> Option<Timestamp> {
    Calendar::parse(&settings.schedule)?.next(after.as_secs()).map(Timestamp::from_secs)
}

impl View {
    /// Sums up a listing, but leaves `lineage` and `manifest` to the caller. `before` is the last view, which saves
    /// searching the calendar again.
    pub fn of(
        source: &Source,
        settings: &Settings,
        saved: &SavedState,
        before: Option<&View>,
        now: Timestamp,
    ) -> View {
        let histories = history::all(source);
        let is_plain = |full: &&Full| !full.is_encrypted && !settings.recipients.is_empty();
        let taken = source.fulls().map(|full| full.id.at);
        let mut view = View {
            members: source.members.clone(),
            is_lost: source.is_lost,
            is_partial: source.is_partial(),
            accepted: source.accepted.clone(),
            plain: source.fulls().filter(is_plain).count(),
            full_taken: taken.filter(|at| *at <= now).max().unwrap_or_default(),
            end: history::end(&histories),
            ..View::default()
        };
        if settings.has_log() {
            let start = now - settings.log_window();
            view.flaws = flaws::since(&histories, saved.first_landmark(), start);
        }

        let Some(newest) = histories.first() else { return view };
        view.newest = Some(newest.id());
        view.tip = newest.timeline.tip();
        let named = newest.timeline.points().map(|point| point.at);
        view.last_named = named.max().unwrap_or_default();
        view.last_span = newest.spans().pop();
        view.drills = newest.drills();
        view.full = last_full(newest, now);

        let Some(full) = view.full else { return view };
        let sizes = newest.parts.iter().flat_map(|part| &part.timeline.log_sizes);
        let later = sizes.filter(|size| size.last_revision > full.id.revision);
        view.log_bytes = later.map(|size| size.bytes).fold(0, u64::saturating_add);
        view.full_due = match before {
            Some(before) if before.full == view.full => before.full_due,
            _ => next_in_schedule(settings, full.id.at),
        };
        view
    }

    /// Excuses the two kinds of gap that a built-in store gets in normal operation. One opens between two timelines whenever etcd
    /// compacts while the machine is off or the store is paused. And a full backup can overtake the segments after
    /// revision `sent`, which still wait for space.
    pub fn excuse_gaps(&mut self, source: &Source, sent: Option<i64>) {
        let is_excused = |flaw: &&Flaw| {
            let was_recorded = source.timelines.iter().any(|timeline| {
                let first = timeline.origin.map_or(0, |origin| origin.tip.revision);
                timeline.id.is_proved() && (first..timeline.highest()).contains(&flaw.after)
            });
            flaw.kind == FlawKind::Hole && (!was_recorded || sent.is_some_and(|sent| flaw.after >= sent))
        };
        self.excused = self.flaws.iter().filter(is_excused).cloned().collect();
    }

    /// The flaws, once they can be told from what is merely not listed.
    pub fn known_flaws(&self) -> &[Flaw] {
        if self.is_partial { &[] } else { &self.flaws }
    }

    /// The known losses that the operator has not accepted.
    pub fn open_flaws(&self) -> impl Iterator<Item = &Flaw> {
        let losses = self.known_flaws().iter().filter(|flaw| !self.excused.contains(flaw));
        losses.filter(|flaw| !self.accepted.contains(&flaw.after))
    }

    /// The highest revision that can be restored; 0 if there is none.
    pub fn last_restorable(&self) -> i64 {
        self.last_span.map_or(0, |span| span.to.revision)
    }

    /// Whether the newest history may be the member's, as far as is known.
    pub fn is_akin(&self) -> bool {
        !matches!(self.lineage, Some(Lineage::Foreign | Lineage::Superseded))
    }

    /// The last full backup, unless its history is known not to be this member's.
    pub fn own_full(&self) -> Option<Full> {
        if self.is_akin() { self.full } else { None }
    }
}
