//! Which segments of the change log have the changes of a period, and what the log lacks of that period. Pure.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::catalog::history::History;
use crate::catalog::listing::Depth;
use crate::format::names::{Link, Point, Segment};
use crate::time::Timestamp;
use crate::undo::command::Wording;

/// The most holes that are named.
const HOLES_MAX: usize = 10;
/// For how long before a mistake the log is read to learn what is routine, as `list-changes` does by
/// default, and for how long after it to see whether it went on.
const BEFORE: Duration = Duration::from_mins(60);
const AFTER: Duration = Duration::from_mins(15);

/// The segments that have changes of the period, and what they leave out.
#[derive(Debug, Default)]
pub struct Found {
    /// The index of the history that has the segments.
    pub history: usize,
    pub segments: Vec<Segment>,
    /// A sentence for each part of the period whose changes are unknown or not shown.
    pub gaps: Vec<String>,
    /// The last revision before the period's last hole.
    pub before_hole: Option<i64>,
}

/// The store knows nothing of a period.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoLog {
    #[error("the backup store has no backups")]
    NoBackups,
    /// With sentences that say what the log lacks.
    #[error("the backup store has no change log for that period. {0}")]
    OfPeriod(String),
}

/// Finds the segments of the period `window` in the newest history that has changes in it.
/// `present` is the cluster's revision, if these are its backups. Fails if the change log knows nothing about that
/// period.
pub fn find(
    histories: &[History<'_>],
    window: &RangeInclusive<Timestamp>,
    present: Option<i64>,
    wording: &dyn Wording,
) -> Result<Found, NoLog> {
    let place = histories.iter().position(|history| within(history, window).next().is_some()).unwrap_or(0);
    let history = histories.get(place).ok_or(NoLog::NoBackups)?;
    let segments = Vec::from_iter(within(history, window));

    // Only the newest history can be expected to reach the cluster's revision.
    let present = if place == 0 { present } else { None };
    let mut gaps = gaps(histories, history, present, wording);
    gaps.retain(|gap| gap.to > *window.start() && gap.from <= *window.end());
    let is_all_in_gap = gaps.iter().any(|gap| gap.from <= *window.start() && *window.end() <= gap.to);
    let is_unknown = is_all_in_gap || history.spans().is_empty();
    let before_hole = gaps.iter().rev().find_map(|gap| gap.before_hole);
    gaps.drain(..gaps.len().saturating_sub(HOLES_MAX));
    let mut gaps: Vec<String> = gaps.into_iter().map(|gap| gap.words).collect();
    if segments.is_empty() && is_unknown {
        return Err(NoLog::OfPeriod(format!(
            "The search covered the period {}. {}",
            describe(window),
            gaps.join(" ")
        )));
    }
    if place > 0 {
        gaps.push(format!("These changes belong to the earlier timeline {}.", history.id()));
    }
    let not_shown = histories[place + 1..]
        .iter()
        .find(|other| within(other, window).any(|segment| segments.binary_search(&segment).is_err()));
    if let Some(other) = not_shown {
        gaps.push(format!(
            "The earlier timeline {} has changes too: set {} to an earlier time to see them.",
            other.id(),
            wording.parameter("until")
        ));
    }
    Ok(Found { history: place, segments, gaps, before_hole })
}

/// Says `from … to …`.
pub(crate) fn describe(period: &RangeInclusive<Timestamp>) -> String {
    match *period.end() {
        Timestamp::MAX => format!("from {} to now", period.start()),
        end => format!("from {} to {end}", period.start()),
    }
}

fn within(history: &History<'_>, window: &RangeInclusive<Timestamp>) -> impl Iterator<Item = Segment> {
    history
        .segments()
        .filter(|segment| segment.last.at >= *window.start() && segment.first.at <= *window.end())
}

/// A time of which the log knows nothing.
struct Gap {
    from: Timestamp,
    to: Timestamp,
    words: String,
    /// The last revision before the gap, if that is a hole.
    before_hole: Option<i64>,
}

/// The time before a history's log, its holes, and the time after it if the cluster has got further.
fn gaps(
    histories: &[History<'_>],
    history: &History<'_>,
    present: Option<i64>,
    wording: &dyn Wording,
) -> Vec<Gap> {
    let spans = history.spans();
    let mut gaps = Vec::new();
    if let Some(first) = spans.first() {
        let words = format!("The log begins at {}.", first.from.at);
        gaps.push(Gap { from: Timestamp::ZERO, to: first.from.at, words, before_hole: None });
    }
    for hole in holes(histories, history) {
        let Point { revision, at: from } = hole.from;
        let to = hole.to.at;
        let words = format!(
            "The log has a gap from {from} to {to}; a paused built-in store or a very large deletion can cause \
             this. The last revision before the gap is {revision}: {}.",
            wording.before_hole(revision)
        );
        gaps.push(Gap { from, to, words, before_hole: Some(revision) });
    }
    if let Some(last) = spans.last()
        && let Some(present) = present
        && last.to.revision < present
    {
        let Point { revision, at } = last.to;
        let words = format!(
            "The log ends with revision {revision} at {at}, and the cluster is at revision {present}."
        );
        gaps.push(Gap { from: at, to: Timestamp::MAX, words, before_hole: None });
    }
    gaps
}

/// Revisions that the log lacks, between two that it has.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Hole {
    from: Point,
    to: Point,
}

/// The holes within one history, and those after which the log went on in another, oldest first.
fn holes(histories: &[History<'_>], history: &History<'_>) -> BTreeSet<Hole> {
    let spans = history.spans();
    let mut holes: BTreeSet<Hole> =
        spans.windows(2).map(|pair| Hole { from: pair[0].to, to: pair[1].from }).collect();
    for pair in histories.windows(2) {
        let first = pair[0].root();
        let is_same_cluster = first.id.era == pair[1].id().era && first.id.cluster == pair[1].id().cluster;
        let origin = first.origin.filter(|origin| is_same_cluster && origin.link != Link::Replaces);
        if let Some((origin, last)) = origin.zip(pair[1].spans().last())
            && last.to.revision < origin.tip.revision
        {
            holes.insert(Hole { from: last.to, to: origin.point() });
        }
    }
    holes
}

/// How much of the change log [`around`] needs for revisions that follow this full backup.
pub fn depth_around(backup: Point) -> Depth {
    Depth::Since { revision: backup.revision, time: backup.at - BEFORE }
}

/// The segments with the revisions after `after` and up to `last`, and with the time around those.
pub fn around(history: &History<'_>, after: i64, last: i64) -> Vec<Segment> {
    let Some(first) = history.segments().find(|it| it.last.revision > after) else { return Vec::new() };
    // If the log has a hole there, the revision is from before it.
    let begun = history.segments().filter(|it| it.first.revision <= after + 1).last().unwrap_or(first);
    let ended = history.segments().filter(|it| it.first.revision <= last).last().unwrap_or(begun);
    let from = begun.last.at - BEFORE;
    let to = ended.last.at.max(first.last.at) + AFTER;
    let is_needed = |it: &Segment| it.last.revision > after && it.first.revision <= last;
    history.segments().filter(|it| is_needed(it) || (from..=to).contains(&it.last.at)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::history;
    use crate::catalog::tests::{continuing, id, source, timeline};
    use crate::undo::command::Commands;

    const WORDING: &Commands = &Commands { unit: String::new(), store: String::new() };

    #[test]
    fn a_time_without_a_log_is_never_one_without_changes() {
        let source = source([timeline(id(1), &[5, 25], &[(6, 15), (26, 30)])]);
        let find = |from_s: u64, to_s: u64, present| {
            find(
                &history::all(&source),
                &(Timestamp::from_secs(from_s)..=Timestamp::from_secs(to_s)),
                Some(present),
                WORDING,
            )
            .map(|found| (found.segments.len(), found.gaps.len()))
        };
        assert_eq!([find(7, 10, 30), find(0, 99, 30), find(0, 99, 31)], [Ok((1, 0)), Ok((2, 2)), Ok((2, 3))]);
        assert_eq!(find(40, 99, 30), Ok((0, 0)), "nothing was written");
        for (from_s, to_s, why) in
            [(1, 3, "begins"), (17, 20, "has a gap"), (40, 99, "ends with revision 30")]
        {
            assert!(find(from_s, to_s, 31).unwrap_err().to_string().contains(why), "{why}");
        }
    }

    #[test]
    fn a_revision_that_could_not_be_recorded_is_named_with_the_one_before_it() {
        let mut later = continuing(16, timeline(id(2), &[17], &[(17, 30)]));
        later.origin.as_mut().unwrap().link = Link::Follows;
        let source = source([timeline(id(1), &[5], &[(6, 15)]), later]);
        let found =
            find(&history::all(&source), &(Timestamp::ZERO..=Timestamp::from_secs(99)), Some(30), WORDING)
                .unwrap();
        assert_eq!(found.before_hole, Some(15));
        assert!(found.gaps.concat().contains("run restore-keys with revision=15"), "{found:?}");
    }
}
