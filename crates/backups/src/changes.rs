//! Which segments of the change log have the changes of a period, and what the log lacks of that period. Pure.

use std::ops::RangeInclusive;

use super::history::History;
use super::names::{Point, Segment};
use crate::times;

/// The most holes that are named.
const HOLES_MAX: usize = 10;

/// The segments that have changes of the period, and what they leave out.
#[derive(Debug)]
pub struct Found {
    pub segments: Vec<Segment>,
    /// A sentence for each part of the period whose changes are unknown or not shown.
    pub gaps: Vec<String>,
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
    let within =
        |history: &History<'_>| Vec::from_iter(history.segments().filter(|it| meets(it.first, it.last)));
    let place = histories.iter().position(|history| !within(history).is_empty()).unwrap_or(0);
    let history = histories.get(place).ok_or("the store has no backups; the action health says why")?;
    let (segments, spans) = (within(history), history.spans());
    let (mut gaps, mut is_unknown) = (Vec::new(), spans.is_empty());
    let mut lacks = |from_ms: u64, to_ms: u64, sentence: String| {
        if to_ms > *window.start() && from_ms <= *window.end() {
            is_unknown |= from_ms <= *window.start() && *window.end() <= to_ms;
            gaps.push(sentence);
        }
    };
    if let Some(first) = spans.first().map(|span| span.from.at_ms) {
        lacks(0, first, format!("The log begins at {}.", times::text(first)));
    }
    for pair in spans.windows(2) {
        let (from, to) = (pair[0].to.at_ms, pair[1].from.at_ms);
        lacks(from, to, format!("The log has a hole from {} to {}.", times::text(from), times::text(to)));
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
    let is_apart = |other: &&History<'_>| within(other).iter().any(|it| !segments.contains(it));
    if let Some(other) = histories[place..].iter().find(is_apart) {
        gaps.push(format!(
            "The earlier timeline {} has changes too: an earlier until= shows them.",
            other.id()
        ));
    }
    Ok(Found { segments, gaps })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{id, source, timeline};
    use crate::history;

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
}
