//! Which objects a restore or a drill reads. Invariant: a plan leads from a full backup to its revision without a
//! gap, within one timeline.

use crate::backups::catalog::{Full, Point, Segment, Timeline};
use crate::backups::times;
use crate::etcd::ClusterId;

const SEE: &str = "list-backups shows what can be restored";

/// How to rebuild one revision.
#[derive(Debug)]
pub(crate) struct Plan<'a> {
    pub timeline: &'a Timeline,
    pub full: Full,
    /// None if the full backup has that revision.
    pub segments: Vec<Segment>,
    pub revision: i64,
}

/// From the full backup `base`, or else from the last one before the revision.
pub(crate) fn to_revision(
    timeline: &Timeline,
    revision: i64,
    base: Option<Point>,
) -> Result<Plan<'_>, String> {
    let fits = |full: &&Full| base.map_or(full.bytes.is_some(), |base| full.id == base);
    let earlier = || timeline.fulls.iter().filter(|full| full.id.revision <= revision);
    // If no object is there, the error names the last one.
    let full = earlier().rfind(fits).or_else(|| earlier().next_back().filter(|_| base.is_none()));
    let full = *full.ok_or(format!("no full backup is as early as revision {revision}; {SEE}"))?;
    let mut segments: Vec<Segment> = Vec::new();
    let mut reached = full.id.revision;
    for segment in timeline.chain(reached) {
        if reached < revision {
            reached = segment.last.revision;
            segments.push(*segment);
        }
    }
    if reached >= revision {
        return Ok(Plan { timeline, full, segments, revision });
    }
    let folder = timeline.path("log");
    Err(match timeline.points().map(|point| point.revision).filter(|later| *later > reached).min() {
        Some(later) => format!(
            "the log has a hole: no object in {folder} has revisions {} to {}; revision={reached} is the last before it; {SEE}",
            reached + 1,
            (later - 1).max(reached + 1)
        ),
        None => format!("the log in {folder} ends at revision {reached}, before revision {revision}; {SEE}"),
    })
}

/// The timeline with the latest point by this time.
pub(crate) fn timeline_at(timelines: &[Timeline], at_ms: u64) -> Result<&Timeline, String> {
    let latest =
        |timeline: &Timeline| timeline.points().map(|point| point.at_ms).filter(|it| *it <= at_ms).max();
    let begun = timelines.iter().filter(|it| it.fulls.iter().any(|full| full.id.at_ms <= at_ms));
    begun.max_by_key(|timeline| latest(timeline)).ok_or(match at_ms {
        u64::MAX => format!("there is no backup; {SEE}"),
        _ => format!("no backup is as early as {}; {SEE}", times::text(at_ms)),
    })
}

/// The timeline for a revision: the latest that has it, or else the one that comes closest.
pub(crate) fn timeline_with(timelines: &[Timeline], revision: i64) -> Result<&Timeline, String> {
    let begun = |timeline: &Timeline| {
        let full = timeline.fulls.iter().rfind(|full| full.id.revision <= revision)?;
        let has_it = timeline.reach(full.id).revision >= revision;
        Some((has_it, if has_it { full.id.at_ms.cast_signed() } else { full.id.revision }))
    };
    let best =
        timelines.iter().filter(|timeline| begun(timeline).is_some()).max_by_key(|timeline| begun(timeline));
    best.ok_or(format!("no full backup is as early as revision {revision}; {SEE}"))
}

/// The last revision that names alone show to have been seen by this time, and the segments that may have a later
/// one.
pub(crate) fn seen_by(timeline: &Timeline, at_ms: u64) -> (i64, Vec<Segment>) {
    let seen = timeline.points().filter(|point| point.at_ms <= at_ms).map(|point| point.revision).max();
    let seen = seen.unwrap_or(0);
    let is_open =
        |it: &&Segment| it.first.at_ms <= at_ms && it.last.at_ms > at_ms && it.last.revision > seen + 1;
    (seen, timeline.segments.iter().filter(is_open).copied().collect())
}

/// The last full backup that was taken by this time: a later one may have the same revision, but other users.
pub(crate) fn full_by(timeline: &Timeline, at_ms: u64) -> Option<Point> {
    timeline.fulls.iter().rfind(|full| full.bytes.is_some() && full.id.at_ms <= at_ms).map(|full| full.id)
}

/// Why this timeline may no longer have been the cluster's at that time: the store does not say when a restore took
/// place. `living`: the cluster that its application has now, if that is known.
pub(crate) fn why_replaced(
    (timeline, all): (&Timeline, &[Timeline]),
    living: Option<ClusterId>,
    at_ms: u64,
) -> Option<String> {
    let last_ms = |timeline: &Timeline| timeline.points().map(|point| point.at_ms).max();
    let is_replaced = living.is_some_and(|living| living != timeline.id.cluster)
        || all.iter().any(|other| last_ms(other) > last_ms(timeline));
    let end = timeline.points().max().filter(|_| is_replaced && last_ms(timeline) < Some(at_ms))?;
    Some(format!(
        "{} is between two timelines, so the data may have been restored by then: revision={} is the last before that; {SEE}",
        times::text(at_ms),
        end.revision
    ))
}

/// Why this revision may not be the state at that time: the next one is in a hole.
pub(crate) fn why_time_is_unknown(timeline: &Timeline, revision: i64, at_ms: u64) -> Option<String> {
    let is_followed = timeline.chain(revision).next().is_some();
    let later = timeline.points().filter(|point| point.revision > revision).min().filter(|_| !is_followed)?;
    let is_certain = later.revision == revision + 1
        || timeline.points().any(|point| point.revision == revision && point.at_ms >= at_ms);
    (!is_certain).then(|| {
        format!(
            "{} is in a hole of the log: revision={revision} is the last before it; {SEE}",
            times::text(at_ms)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backups::catalog::tests::{point, timeline};

    #[test]
    fn a_plan_starts_at_the_last_full_backup_and_never_crosses_a_hole() {
        let line = timeline(1, &[5, 11, 25], &[(3, 10), (8, 12), (13, 15), (20, 30)]);
        let plan = |revision, base| {
            let plan = to_revision(&line, revision, base)?;
            Ok::<_, String>((
                plan.full.id.revision,
                plan.segments.iter().map(|it| it.last.revision).collect(),
            ))
        };
        assert_eq!(plan(11, None), Ok((11, vec![])));
        assert_eq!(plan(14, None), Ok((11, vec![12, 15])));
        assert_eq!(plan(11, Some(point(5))), Ok((5, vec![10, 12])));
        assert!(plan(22, None).unwrap_err().contains("etcd-1/c-1/log has revisions 16 to 19; revision=15"));
        assert!(plan(31, None).unwrap_err().contains("ends at revision 30"));
        assert!(plan(4, None).unwrap_err().contains("as early as revision 4"));
        assert!(plan(9, Some(point(11))).is_err());
    }

    #[test]
    fn a_time_names_the_last_revision_seen_by_then_unless_it_is_in_a_hole() {
        let lines = [timeline(1, &[5, 25], &[(6, 15), (20, 30)]), timeline(2, &[100], &[])];
        assert_eq!(timeline_at(&lines, 99_000).unwrap().id.number, 1);
        assert_eq!(timeline_at(&lines, u64::MAX).unwrap().id.number, 2);
        assert!(timeline_at(&lines, 4000).is_err());
        assert_eq!(timeline_with(&lines, 17).unwrap().id.number, 1);
        assert_eq!(seen_by(&lines[0], 9500), (6, vec![lines[0].segments[0]]));
        assert_eq!(seen_by(&lines[0], 17_000), (15, vec![]));
        assert_eq!(full_by(&lines[0], 24_000), Some(point(5)));
        let replaced = |line: usize, living, at_ms| why_replaced((&lines[line], &lines), living, at_ms);
        assert!(replaced(0, None, 99_000).unwrap().contains("revision=30"));
        assert_eq!((replaced(0, None, 30_000), replaced(1, None, 200_000)), (None, None));
        assert!(replaced(1, Some(ClusterId(0xd)), 200_000).is_some(), "the next timeline has no backup yet");
        assert!(why_time_is_unknown(&lines[0], 15, 17_000).is_some());
        for (revision, at_ms) in [(15, 15_000), (9, 9500), (30, 99_000)] {
            assert_eq!(why_time_is_unknown(&lines[0], revision, at_ms), None, "{revision}");
        }
    }
}
