//! Which revision the cluster had at a time. Pure.
//!
//! etcd records no times, so the change log says for each revision between which two times it happened. Invariant: the
//! answer had happened by the wanted time, and was still the last revision [`DOUBT`] before that time. Otherwise,
//! and wherever the times contradict the order of the revisions, the time is refused. The exceptions are:
//!
//! - If no member answers, the last state of a timeline in the store's format 1 stands for all later times, with a
//!   warning.
//! - The exact time in a full backup's id means that backup, although an uncertain clock may have dated it late.
//! - Together with a full backup's id, the exact time at which an abandoned history ends means that end.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use etcd_charm_ports::etcd::Revision;

use super::plan::{self, Plan};
use super::refusal::Unavailable;
use crate::catalog::history::History;
use crate::format::names::{Link, Point, Segment, TimelineId};
use crate::time::Timestamp;

/// The answer must still have been the last revision this long before the wanted time.
const DOUBT: Duration = Duration::from_secs(10);
/// Clocks that are right differ by less than this.
const SLACK: Duration = Duration::from_secs(3);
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
    until: Timestamp,
}

/// The segments whose names do not tell which of their revisions had happened by this time.
pub fn to_read(histories: &[History<'_>], at: Timestamp) -> Vec<Segment> {
    let mut all = Vec::new();
    for history in histories {
        let around = history.segments().filter(|segment| (segment.first.at..=segment.last.at).contains(&at));
        all.extend(around.filter(|segment| segment.first.revision < segment.last.revision).take(READ_MAX));
    }
    all.sort();
    all.dedup();
    all
}

/// The plan for the revision that the cluster had at this time, or why the time is refused. `base` is the full backup
/// to start from, if one was named.
pub fn plan(
    histories: &[History<'_>],
    at: Timestamp,
    read: &Read,
    present: Option<Present>,
    base: Option<Point>,
) -> Result<Plan, Unavailable> {
    if let Some((history, revision)) = base.and_then(|base| abandoned_at(histories, at, base)) {
        return plan::to_revision(history, revision, base);
    }
    let mut all = histories.iter().map(|history| Evidence::of(history, at, read));
    let last = all.find(Evidence::may_have_begun).ok_or(Unavailable::TimeTooEarly(at))?;
    let why_not = match last.held(present) {
        Err(why @ Unavailable::WrongClock(_)) => return Err(why),
        Err(why) => why,
        Ok(_) => Unavailable::TimelinesDiffer(at),
    };
    // Two units may have recorded at once, of which one has seen more.
    let kin = histories.iter().filter(|other| is_kin(other.id(), last.history.id()));
    let mut plans = Vec::new();
    for history in kin.clone().rev() {
        let Ok(held) = Evidence::of(history, at, read).held(present) else { continue };
        if kin.clone().flat_map(History::segments).any(|segment| held.is_contradicted_by(segment, at)) {
            continue;
        }
        let revision = held.since.revision;
        // A later full backup may have the same revision, but other users.
        let by_then = history.whole_fulls().rfind(|full| full.id.at <= at && full.id.revision <= revision);
        let base = base.or(by_then.filter(|full| !full.is_suspect).map(|full| full.id));
        plans.push((revision, plan::to_revision(history, revision, base)));
    }
    let best = plans.into_iter().max_by_key(|(revision, plan)| (*revision, plan.is_ok()));
    best.map_or(Err(why_not), |(_, plan)| plan)
}

/// The history other than the newest whose change log from `base` ends exactly at this time, and its last revision.
/// After a revert, the newest history may have the same backup and revision. If a clock was ahead, it also covers this
/// time, so only the exact match can select the lost writes.
fn abandoned_at<'h, 'a>(
    histories: &'h [History<'a>],
    at: Timestamp,
    base: Point,
) -> Option<(&'h History<'a>, i64)> {
    histories.iter().skip(1).find_map(|history| {
        let end = history.chain(base.revision).last()?.last;
        (end.at == at).then_some((history, end.revision))
    })
}

/// Whether `other` is of the same cluster and era as `own`. Format 1 does not tell the era.
fn is_kin(other: TimelineId, own: TimelineId) -> bool {
    other.cluster == own.cluster && (other.era == own.era || other.era.is_none())
}

impl Stretch {
    /// The stretch of a single revision.
    pub(crate) fn of(revision: &Revision) -> Stretch {
        let last = Point::of(revision);
        Stretch { first: Point { at: Timestamp::from_millis(revision.after_ms), ..last }, last }
    }

    fn has(&self, revision: i64) -> bool {
        (self.first.revision..=self.last.revision).contains(&revision)
    }
}

impl Held {
    /// Whether a segment of the same cluster shows another state, as after a set-back. Such a segment has no higher
    /// revision clearly after this one had happened, or a higher one while this one is said to have been the last.
    fn is_contradicted_by(&self, segment: Segment, at: Timestamp) -> bool {
        let Segment { timeline, first, last, .. } = segment;
        if last.revision <= self.since.revision {
            timeline.is_proved() && last.at <= at && first.at > self.since.at + SLACK
        } else if last.at > at {
            first.at < at && last.at + SLACK < self.until
        } else {
            last.at > self.since.at
        }
    }
}

/// What one history knows about the wanted time.
struct Evidence<'a> {
    history: &'a History<'a>,
    at: Timestamp,
    log: Vec<Stretch>,
    /// Where the history was founded, unless its beginning is gone.
    founded: Option<Point>,
    /// Every revision that is known to have happened by some time.
    points: Vec<Point>,
}

impl<'a> Evidence<'a> {
    fn of(history: &'a History<'a>, at: Timestamp, read: &Read) -> Evidence<'a> {
        let mut log = Vec::new();
        for segment in history.segments() {
            match read.get(&segment) {
                Some(stretches) => log.extend_from_slice(stretches),
                None => log.push(Stretch { first: segment.first, last: segment.last }),
            }
        }
        let origin = history.root().origin.filter(|origin| origin.link != Link::Continues);
        let founded = origin.map(|origin| origin.point());
        let fulls = history.fulls.iter().map(|full| full.id);
        let points = log.iter().map(|stretch| stretch.last).chain(fulls).chain(founded).collect();
        Evidence { history, at, log, founded, points }
    }

    fn may_have_begun(&self) -> bool {
        let mut starts = self.log.iter().map(|stretch| stretch.first.at);
        self.last_known().is_some() || starts.any(|start| Timestamp::ZERO < start && start <= self.at)
    }

    /// The highest revision that had certainly happened, with the earliest time by which it had.
    fn last_known(&self) -> Option<Point> {
        let timely = self.points.iter().filter(|point| point.at <= self.at);
        timely.max_by_key(|point| (point.revision, Reverse(point.at))).copied()
    }

    /// The last revision by the wanted time, or why it cannot be told.
    fn held(&self, present: Option<Present>) -> Result<Held, Unavailable> {
        let at = self.at;
        let id = self.history.id();
        let Some(since) = self.last_known() else {
            return Err(Unavailable::TimelineMayHaveBegun { timeline: id, at });
        };
        if self.is_misdated(since) {
            return Err(Unavailable::WrongClock(at));
        }
        let lasted = self.logged_until(since.revision).max(self.unproved_until(since.revision));
        if let Some(until) = lasted.filter(|until| *until + DOUBT >= at) {
            return Ok(Held { since, until });
        }
        if present.is_some_and(|present| present.timeline == id && since.revision >= present.revision) {
            return Ok(Held { since, until: Timestamp::MAX });
        }
        match self.seen_at_wanted_time(since.revision) {
            Some(until) if until + DOUBT >= at => Ok(Held { since, until }),
            _ => Err(self.why_unknown(since)),
        }
    }

    /// A time at which the next revision had not happened yet, if this one is dated exactly at the wanted time. A list
    /// of backups shows such a time as the end of a restorable range.
    fn seen_at_wanted_time(&self, revision: i64) -> Option<Timestamp> {
        let wanted = Point { revision, at: self.at };
        if self.history.fulls.iter().any(|full| full.id == wanted) {
            return Some(self.at);
        }
        self.log.iter().find(|stretch| stretch.last == wanted).map(|stretch| stretch.first.at)
    }

    /// A time at which the next revision had not happened yet, if the log has that revision.
    fn logged_until(&self, revision: i64) -> Option<Timestamp> {
        let with_next = self.log.iter().filter(|stretch| stretch.has(revision + 1));
        let first = with_next.map(|stretch| stretch.first).min()?;
        Some(first.at)
    }

    /// Until when a timeline without proofs is known to have had this revision: by a full backup of it, or in format 1
    /// by the timeline that took over there. Outside format 1, a full backup without a change log answers only for
    /// exactly the time in its id. That time may be later than the snapshot, so it does not show how long the revision
    /// lasted.
    fn unproved_until(&self, revision: i64) -> Option<Timestamp> {
        let id = self.history.id();
        if id.is_proved() {
            return None;
        }
        let mut points: Vec<Point> = self.history.fulls.iter().map(|full| full.id).collect();
        if id.era.is_some() {
            points.retain(|point| point.at == self.at);
        } else {
            let origins = self.history.source.timelines.iter().filter_map(|timeline| timeline.origin);
            let heirs = origins.filter(|origin| origin.timeline.cluster == id.cluster);
            points.extend(heirs.map(|origin| origin.point()));
        }
        points.iter().filter(|point| point.revision == revision).map(|point| point.at).max()
    }

    /// Whether the times of other revisions contradict that of `known`.
    fn is_misdated(&self, known: Point) -> bool {
        if self.founded.is_some_and(|founded| founded.at > self.at + SLACK) {
            return true;
        }
        let starts = self.log.iter().map(|stretch| stretch.first);
        let dated_later = starts.filter(|start| start.at > known.at + SLACK);
        let mut earlier = dated_later.take_while(|start| start.revision <= known.revision);
        if earlier.any(|start| !self.is_logged_in_time(start.revision)) {
            return true;
        }
        let Some(until) = self.logged_until(known.revision) else { return false };
        self.points.iter().any(|point| point.revision > known.revision && point.at + SLACK < until)
    }

    /// In format 1 two units may have recorded the same revision, one of them late.
    fn is_logged_in_time(&self, revision: i64) -> bool {
        self.log.iter().any(|stretch| stretch.has(revision) && stretch.last.at <= self.at)
    }

    /// Why `known` may not have lasted until the wanted time.
    fn why_unknown(&self, known: Point) -> Unavailable {
        let at = self.at;
        let revision = known.revision;
        if self.logged_until(revision).is_some() {
            let begun = self.log.iter().filter(|stretch| stretch.first.at < at);
            let possible = begun.map(|stretch| stretch.last.revision).max().unwrap_or(revision);
            return Unavailable::RecordedLate { at, certain: revision, possible };
        }
        if self.points.iter().all(|point| point.revision <= revision) {
            return Unavailable::TimeAfterLog { at, last: known };
        }
        let after = self.history.whole_fulls().map(|full| full.id.revision).find(|full| *full > revision);
        Unavailable::TimeInHole { at, before: revision, after }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{id, point, source, timeline};
    use crate::catalog::{Timeline, history};

    fn at(timelines: &[Timeline], at_s: u64, present: Option<(TimelineId, i64)>) -> Result<i64, String> {
        let source = source(timelines);
        let wanted = Timestamp::from_secs(at_s);
        let all = history::all(&source);
        let each = |it: Segment| {
            (it.first.revision..=it.last.revision).map(point).map(|at| Stretch { first: at, last: at })
        };
        let read = to_read(&all, wanted).into_iter().map(|it| (it, each(it).collect())).collect();
        let present = present.map(|(timeline, revision)| Present { timeline, revision });
        plan(&all, wanted, &read, present, None).map(|plan| plan.revision).map_err(|why| why.to_string())
    }

    #[test]
    fn a_time_names_the_last_revision_by_then_unless_the_next_one_is_missing() {
        let lines =
            [timeline(id(1), &[5, 16, 25], &[(6, 15), (17, 18), (23, 30)]), timeline(id(2), &[100], &[])];
        assert_eq!([9, 15, 16, 30, 100].map(|at_s| at(&lines, at_s, None)), [9, 15, 16, 30, 100].map(Ok));
        assert_eq!(at(&lines, 200, Some((id(2), 100))), Ok(100));
        for (at_s, why) in [
            (4, "there is no backup from or before"),
            (
                19,
                "in a gap in the change log: revision=18 is the last revision before the gap, and \
                 revision=25 is the first after it",
            ),
            (99, "revision=30 at 1970-01-01T00:00:30.000Z is the last"),
            (200, "revision=100 at"),
        ] {
            let told = at(&lines, at_s, None).unwrap_err();
            assert!(told.contains(why), "{told}");
        }
    }

    #[test]
    fn a_later_full_backup_of_the_same_revision_is_not_used() {
        let mut line = timeline(id(1), &[5, 9], &[(6, 9)]);
        line.fulls[1].id.at = Timestamp::from_millis(90_000);
        let source = source([line]);
        let plan = plan(
            &history::all(&source),
            Timestamp::from_secs(50),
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
        late.segments.iter_mut().for_each(|segment| segment.last.at = Timestamp::from_millis(60_000));
        assert_eq!(at(&[late.clone()], 16, None), Ok(5));
        assert!(
            at(&[late], 17, None)
                .unwrap_err()
                .contains("revision=5 had been written by then, and revision=7 may have been")
        );
    }

    #[test]
    fn times_that_contradict_the_revisions_are_refused() {
        let dated = |segment: usize, millis| {
            let date = Timestamp::from_millis(millis);
            let mut line = timeline(id(1), &[5], &[(6, 20), (21, 21), (22, 22), (23, 23)]);
            line.segments[segment].first.at = date;
            line.segments[segment].last.at = date;
            at(&[line], 20, None)
        };
        assert_eq!(dated(3, 23_000), Ok(20));
        for (segment, millis) in [(3, 1000), (1, 3_600_000)] {
            assert!(dated(segment, millis).unwrap_err().contains("a clock was wrong"), "{millis}");
        }
    }
}
