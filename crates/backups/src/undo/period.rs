//! Which segments of the change log have the changes of a period, and what the log lacks of that period. Pure.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use etcd_charm_ports::times;

use crate::catalog::history::History;
use crate::catalog::listing::Depth;
use crate::format::names::{Link, Point, Segment};
use crate::time::Timestamp;

/// The most holes that are named.
const HOLES_MAX: usize = 10;
/// For how many milliseconds before a mistake the log is read to learn what is routine, as `list-changes` does by
/// default, and for how many after it to see whether it went on.
const BEFORE_MS: u64 = 3_600_000;
const AFTER_MS: u64 = 900_000;

/// The segments that have changes of the period, and what they leave out.
#[derive(Debug, Default)]
pub struct Found {
    pub segments: Vec<Segment>,
    /// A sentence for each part of the period whose changes are unknown or not shown.
    pub gaps: Vec<String>,
    /// The last revision before the period's last hole.
    pub before_hole: Option<i64>,
}

/// Finds the segments of the period `window` (milliseconds since 1970) in the newest history that has changes in it.
/// `present` is the cluster's revision, if these are its backups. Fails if the change log knows nothing about that
/// period.
pub fn find(
    histories: &[History<'_>],
    window: &RangeInclusive<u64>,
    present: Option<i64>,
) -> Result<Found, String> {
    let meets = |from: Point, to: Point| to.at_ms >= *window.start() && from.at_ms <= *window.end();
    let is_within = |it: &Segment| meets(it.first, it.last);
    let place = histories.iter().position(|history| history.segments().any(|it| is_within(&it))).unwrap_or(0);
    let history = histories.get(place).ok_or("the store has no backups; the action health says why")?;
    let segments = Vec::from_iter(history.segments().filter(is_within));
    let spans = history.spans();
    let mut gaps = Vec::new();
    let mut is_unknown = spans.is_empty();
    let mut lacks = |from_ms: u64, to_ms: u64, sentence: String| {
        let is_in_period = to_ms > *window.start() && from_ms <= *window.end();
        if is_in_period {
            is_unknown |= from_ms <= *window.start() && *window.end() <= to_ms;
            gaps.push(sentence);
        }
        is_in_period
    };
    if let Some(first) = spans.first().map(|span| span.from.at_ms) {
        lacks(0, first, format!("The log begins at {}.", times::text(first)));
    }
    let mut before_hole = None;
    for Hole { from, to } in holes(histories, history) {
        let before = from.revision;
        let since = times::text(from.at_ms);
        let until = times::text(to.at_ms);
        let words = format!(
            "The log has a hole from {since} to {until}, as a very large deletion leaves one. The last revision before it is {before}: give restore-keys revision={before} and a prefix or namespace."
        );
        if lacks(from.at_ms, to.at_ms, words) {
            before_hole = Some(before);
        }
    }
    let end = spans.last().map(|span| span.to).zip(present.filter(|_| place == 0));
    if let Some((Point { revision, at_ms }, present)) = end.filter(|(end, present)| end.revision < *present) {
        let at = times::text(at_ms);
        let words =
            format!("The log ends with revision {revision} at {at}, and the cluster is at {present}.");
        lacks(at_ms, u64::MAX, words);
    }
    gaps.drain(..gaps.len().saturating_sub(HOLES_MAX));
    if segments.is_empty() && is_unknown {
        return Err(format!(
            "the store has no log of that time. {} See list-backups and health",
            gaps.join(" ")
        ));
    }
    gaps.extend((place > 0).then(|| format!("These changes are of the earlier timeline {}.", history.id())));
    let is_shown = |it: &Segment| segments.binary_search(it).is_ok();
    let is_apart = |other: &&History<'_>| other.segments().any(|it| is_within(&it) && !is_shown(&it));
    if let Some(other) = histories[place + 1..].iter().find(is_apart) {
        gaps.push(format!(
            "The earlier timeline {} has changes too: an earlier until= shows them.",
            other.id()
        ));
    }
    Ok(Found { segments, gaps, before_hole })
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
        let (first, _) = pair[0].parts[0];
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
    Depth::Since {
        revision: backup.revision,
        time: Timestamp::from_millis(backup.at_ms.saturating_sub(BEFORE_MS)),
    }
}

/// The segments with the revisions after `after` and up to `last`, and with the time around those.
pub fn around(history: &History<'_>, after: i64, last: i64) -> Vec<Segment> {
    let Some(first) = history.segments().find(|it| it.last.revision > after) else { return Vec::new() };
    // If the log has a hole there, the revision is from before it.
    let begun = history.segments().filter(|it| it.first.revision <= after + 1).last().unwrap_or(first);
    let ended = history.segments().filter(|it| it.first.revision <= last).last().unwrap_or(begun);
    let from_ms = begun.last.at_ms.saturating_sub(BEFORE_MS);
    let to_ms = ended.last.at_ms.max(first.last.at_ms).saturating_add(AFTER_MS);
    let is_needed = |it: &Segment| it.last.revision > after && it.first.revision <= last;
    history.segments().filter(|it| is_needed(it) || (from_ms..=to_ms).contains(&it.last.at_ms)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::history;
    use crate::catalog::tests::{continuing, id, source, timeline};

    #[test]
    fn a_time_without_a_log_is_never_one_without_changes() {
        let source = source([timeline(id(1), &[5, 25], &[(6, 15), (26, 30)])]);
        let find = |from_s: u64, to_s: u64, present| {
            find(&history::all(&source), &(from_s * 1000..=to_s * 1000), Some(present))
                .map(|found| (found.segments.len(), found.gaps.len()))
        };
        assert_eq!([find(7, 10, 30), find(0, 99, 30), find(0, 99, 31)], [Ok((1, 0)), Ok((2, 2)), Ok((2, 3))]);
        assert_eq!(find(40, 99, 30), Ok((0, 0)), "nothing was written");
        for (from_s, to_s, why) in
            [(1, 3, "begins"), (17, 20, "has a hole"), (40, 99, "ends with revision 30")]
        {
            assert!(find(from_s, to_s, 31).unwrap_err().contains(why), "{why}");
        }
    }

    #[test]
    fn a_revision_that_could_not_be_recorded_is_named_with_the_one_before_it() {
        let mut later = continuing(16, timeline(id(2), &[17], &[(17, 30)]));
        later.origin.as_mut().unwrap().link = Link::Follows;
        let source = source([timeline(id(1), &[5], &[(6, 15)]), later]);
        let found = find(&history::all(&source), &(0..=99_000), Some(30)).unwrap();
        assert_eq!(found.before_hole, Some(15));
        assert!(found.gaps.concat().contains("give restore-keys revision=15"), "{found:?}");
    }
}
