//! Which revision the cluster had at a time. Pure.
//!
//! etcd records no times, so the change log says for each revision between which two times it happened. Invariant: the
//! answer had happened by the wanted time, and was still the last revision [`DOUBT_MS`] before that time. Otherwise,
//! and wherever the times contradict the order of the revisions, the time is refused. There is one exception: if no
//! member answers, the last state of a timeline in the store's format 1 stands for all later times, with a warning.

use std::collections::BTreeMap;

use etcd_charm_ports::times;

use super::plan::{self, Plan, SEE_LIST};
use crate::catalog::history::History;
use crate::format::names::{Link, Point, Segment, TimelineId};

/// The answer must still have been the last revision this many milliseconds before the wanted time.
const DOUBT_MS: u64 = 10_000;
/// Clocks that are right differ by less than this many milliseconds.
const SLACK_MS: u64 = 3000;
/// The most segments of a history that are read. After a long lag, very many span the same time.
const READ_MAX: usize = 3;

/// A range of revisions that all happened after the time of `first`, and by the time of `last`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stretch {
    pub first: Point,
    pub last: Point,
}

/// The cluster's timeline, proved by a member or assumed for format 1, and its revision after the wanted time.
#[derive(Debug, Clone, Copy)]
pub struct Present {
    pub timeline: TimelineId,
    pub revision: i64,
}

/// The content of the segments that [`to_read`] has named: one stretch for each revision.
pub type Read = BTreeMap<Segment, Vec<Stretch>>;

/// A revision with the time by which it had happened, and until when it is known to have been the last.
struct Held {
    since: Point,
    until_ms: u64,
}

/// Why a history names no revision for a time.
enum Refusal {
    /// This history does not show the revision. Another one of the same cluster may know better.
    Unknown(String),
    /// The times contradict the order of the revisions, so a clock was wrong.
    Contradiction(String),
}

/// The segments whose names do not tell which of their revisions had happened by this time.
pub fn to_read(histories: &[History<'_>], at_ms: u64) -> Vec<Segment> {
    let spans_it = |it: &Segment| {
        (it.first.at_ms..it.last.at_ms).contains(&at_ms) && it.first.revision < it.last.revision
    };
    let mut all: Vec<Segment> =
        histories.iter().flat_map(|history| history.segments().filter(spans_it).take(READ_MAX)).collect();
    all.sort();
    all.dedup();
    all
}

/// The plan for the revision that the cluster had at `at_ms`, or why that time is refused. `base` is the full
/// backup to start from, if one was named.
pub fn plan(
    histories: &[History<'_>],
    at_ms: u64,
    read: &Read,
    present: Option<Present>,
    base: Option<Point>,
) -> Result<Plan, String> {
    let answer = |history| held_at(history, at_ms, read, present);
    let last = histories.iter().find_map(|history| Some((history, answer(history)?)));
    let (last, outcome) =
        last.ok_or(format!("no backup is as early as {}; {SEE_LIST}", times::text(at_ms)))?;
    let why_not = match outcome {
        Err(Refusal::Contradiction(why)) => return Err(why),
        Err(Refusal::Unknown(why)) => why,
        Ok(_) => {
            format!("two timelines differ about {}: give revision= instead; {SEE_LIST}", times::text(at_ms))
        }
    };
    // Two units may have recorded at once, of which one has seen more.
    let is_kin = |other: &&History<'_>| {
        let (id, own) = (other.id(), last.id());
        id.cluster == own.cluster && (id.era == own.era || id.era.is_none() && own.era.is_some())
    };
    // An answer does not count if a segment of the same cluster contradicts it, as after a set-back. Such a segment has
    // a higher revision while the answer is said to have been the last, or has no higher one clearly after the answer
    // had happened.
    let is_overtaken = |Held { since, until_ms }: &Held| {
        let is_between = |it: Segment| match it.last.revision > since.revision {
            true if it.last.at_ms > at_ms => it.first.at_ms < at_ms && it.last.at_ms + SLACK_MS < *until_ms,
            true => it.last.at_ms > since.at_ms,
            false => {
                it.timeline.is_proved() && it.last.at_ms <= at_ms && it.first.at_ms > since.at_ms + SLACK_MS
            }
        };
        histories.iter().filter(is_kin).flat_map(History::segments).any(is_between)
    };
    let answers = histories.iter().filter(is_kin).filter_map(|it| Some((answer(it)?.ok()?, it)));
    let plans = answers.filter(|(held, _)| !is_overtaken(held)).map(|(held, history)| {
        let revision = held.since.revision;
        // A later full backup may have the same revision, but other users.
        let by_then =
            history.whole_fulls().rfind(|full| full.id.at_ms <= at_ms && full.id.revision <= revision);
        (revision, plan::to_revision(history, revision, base.or(by_then.map(|full| full.id))))
    });
    plans
        .rev()
        .max_by_key(|(revision, plan)| (*revision, plan.is_ok()))
        .map_or(Err(why_not), |(_, plan)| plan)
}

/// The last revision of this history by `at_ms`, or why it cannot be told; `None` if the history had not begun.
fn held_at(
    history: &History<'_>,
    at_ms: u64,
    read: &Read,
    present: Option<Present>,
) -> Option<Result<Held, Refusal>> {
    let whole = |segment: Segment| vec![Stretch { first: segment.first, last: segment.last }];
    let log: Vec<Stretch> =
        history.segments().flat_map(|it| read.get(&it).cloned().unwrap_or_else(|| whole(it))).collect();
    let origin = history.parts[0].0.origin;
    let founded = origin.filter(|origin| origin.link != Link::Continues).map(|origin| origin.point());
    let fulls = history.fulls.iter().map(|full| full.id);
    let points: Vec<Point> = log.iter().map(|stretch| stretch.last).chain(fulls).chain(founded).collect();
    let time = times::text(at_ms);
    let timely = points.iter().filter(|point| point.at_ms <= at_ms);
    let Some(&known) = timely.max_by_key(|point| (point.revision, std::cmp::Reverse(point.at_ms))) else {
        let may_have_begun = log.iter().any(|stretch| (1..=at_ms).contains(&stretch.first.at_ms));
        let id = history.id();
        let why =
            || format!("the timeline {id} may have begun by {time}: give revision= instead; {SEE_LIST}");
        return may_have_begun.then(|| Err(Refusal::Unknown(why())));
    };
    let revision = known.revision;

    let has =
        |stretch: &Stretch, revision| (stretch.first.revision..=stretch.last.revision).contains(&revision);
    let next = log.iter().filter(|stretch| has(stretch, revision + 1)).map(|stretch| stretch.first).min();
    // In format 1 two units may have recorded the same revision, one of them late.
    let is_timely = |first| log.iter().any(|other| has(other, first) && other.last.at_ms <= at_ms);
    let late = log.iter().map(|stretch| stretch.first).filter(|first| first.at_ms > known.at_ms + SLACK_MS);
    let is_misdated =
        late.take_while(|first| first.revision <= revision).any(|first| !is_timely(first.revision))
            || founded.is_some_and(|founded| founded.at_ms > at_ms + SLACK_MS)
            || next.is_some_and(|next| {
                points.iter().any(|it| it.revision > revision && it.at_ms + SLACK_MS < next.at_ms)
            });
    if is_misdated {
        return Some(Err(Refusal::Contradiction(format!(
            "the times around {time} contradict the order of the revisions, so a clock was wrong: give revision= instead; {SEE_LIST}"
        ))));
    }

    let later = points.iter().map(|point| point.revision).filter(|later| *later > revision).min();
    let is_present = present.is_some_and(|it| it.timeline == history.id() && revision >= it.revision);
    let lasted_ms = next.map(|next| next.at_ms).max(unproved_until_ms(history, revision, at_ms));
    if let Some(until_ms) = lasted_ms.filter(|it| it + DOUBT_MS >= at_ms).or(is_present.then_some(u64::MAX)) {
        return Some(Ok(Held { since: known, until_ms }));
    }
    let possible =
        log.iter().filter(|stretch| stretch.first.at_ms < at_ms).map(|stretch| stretch.last.revision);
    Some(Err(Refusal::Unknown(match (next, later) {
        (Some(_), _) => format!(
            "the log was recorded late around {time}: revision={revision} had happened by then, and revision={} may have; choose one; {SEE_LIST}",
            possible.max().unwrap_or(revision)
        ),
        (None, Some(_)) => format!(
            "{time} is in a hole of the log: revision={revision} is the last before it{}; {SEE_LIST}",
            history.whole_fulls().find(|full| full.id.revision > revision).map_or(String::new(), |full| {
                format!(", and revision={} the first after it", full.id.revision)
            })
        ),
        (None, None) => format!(
            "nothing shows that the data had not changed by {time}: revision={revision} of {} is the last that the store has before then; {SEE_LIST}",
            times::text(known.at_ms)
        ),
    })))
}

/// Until when a timeline without proofs is known to have had this revision: by a full backup of it, or in format 1 by
/// the timeline that took over there. Outside format 1, a full backup without a change log answers only for exactly the
/// time in its id. That time may be later than the snapshot, so it does not show how long the revision lasted.
fn unproved_until_ms(history: &History<'_>, revision: i64, at_ms: u64) -> Option<u64> {
    let id = Some(history.id()).filter(|id| !id.is_proved())?;
    let origins = history.source.timelines.iter().filter_map(|timeline| timeline.origin);
    let heirs = origins.filter(|it| it.timeline.cluster == id.cluster).map(|it| it.point());
    let points = history.fulls.iter().map(|full| full.id).chain(heirs.filter(|_| id.era.is_none()));
    let counts = |point: &Point| point.revision == revision && (id.era.is_none() || point.at_ms == at_ms);
    points.filter(counts).map(|point| point.at_ms).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{id, point, source, timeline};
    use crate::catalog::{Timeline, history};

    fn at(timelines: &[Timeline], at_s: u64, present: Option<(TimelineId, i64)>) -> Result<i64, String> {
        let (source, at_ms) = (source(timelines), at_s * 1000);
        let all = history::all(&source);
        let each = |it: Segment| {
            (it.first.revision..=it.last.revision).map(point).map(|at| Stretch { first: at, last: at })
        };
        let read = to_read(&all, at_ms).into_iter().map(|it| (it, each(it).collect())).collect();
        let present = present.map(|(timeline, revision)| Present { timeline, revision });
        plan(&all, at_ms, &read, present, None).map(|plan| plan.revision)
    }

    #[test]
    fn a_time_names_the_last_revision_by_then_unless_the_next_one_is_missing() {
        let lines =
            [timeline(id(1), &[5, 16, 25], &[(6, 15), (17, 18), (23, 30)]), timeline(id(2), &[100], &[])];
        assert_eq!([9, 16, 29].map(|at_s| at(&lines, at_s, None)), [Ok(9), Ok(16), Ok(29)]);
        assert_eq!(at(&lines, 200, Some((id(2), 100))), Ok(100));
        for (at_s, why) in [
            (4, "no backup is as early as"),
            (
                15,
                "in a hole of the log: revision=15 is the last before it, and revision=16 the first after it",
            ),
            (99, "revision=30 of 1970-01-01T00:00:30.000Z is the last"),
            (200, "revision=100 of"),
        ] {
            let told = at(&lines, at_s, None).unwrap_err();
            assert!(told.contains(why), "{told}");
        }
    }

    #[test]
    fn a_later_full_backup_of_the_same_revision_is_not_used() {
        let mut line = timeline(id(1), &[5, 9], &[(6, 9)]);
        line.fulls[1].id.at_ms = 90_000;
        let source = source([line]);
        let plan = plan(
            &history::all(&source),
            50_000,
            &Read::new(),
            Some(Present { timeline: id(1), revision: 9 }),
            None,
        )
        .unwrap();
        assert_eq!((plan.full.id, plan.revision), (point(5), 9));
    }

    #[test]
    fn more_than_ten_seconds_of_doubt_are_refused_with_both_revisions() {
        let mut late = timeline(id(1), &[5], &[(6, 6), (7, 7)]);
        late.segments.iter_mut().for_each(|segment| segment.last.at_ms = 60_000);
        assert_eq!(at(&[late.clone()], 16, None), Ok(5));
        assert!(
            at(&[late], 17, None)
                .unwrap_err()
                .contains("revision=5 had happened by then, and revision=7 may have")
        );
    }

    #[test]
    fn times_that_contradict_the_revisions_are_refused() {
        let dated = |segment: usize, at_ms| {
            let mut line = timeline(id(1), &[5], &[(6, 20), (21, 21), (22, 22), (23, 23)]);
            (line.segments[segment].first.at_ms, line.segments[segment].last.at_ms) = (at_ms, at_ms);
            at(&[line], 20, None)
        };
        assert_eq!(dated(3, 23_000), Ok(20));
        for (segment, at_ms) in [(3, 1000), (1, 3_600_000)] {
            assert!(dated(segment, at_ms).unwrap_err().contains("a clock was wrong"), "{at_ms}");
        }
    }
}
