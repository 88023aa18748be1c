//! What is deleted from an application's own folder. Invariants: every revision within the log's window stays
//! restorable; the newest `keep` full backups stay, and so does the last one that has passed a drill.

use crate::backups::catalog::{Full, Point, Source, Timeline, TimelineId};

const DAY_MS: u64 = 86_400_000;
/// How many results of drills stay.
const DRILLS: usize = 10;

/// What the operator wants to have, and when.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    pub keep: usize,
    pub log_window_ms: u64,
    pub now_ms: u64,
    /// The timeline that goes on.
    pub current: TimelineId,
}

/// The names of the objects to delete, in an order in which an interruption leaves no backup half there.
pub(crate) fn expired(source: &Source, policy: Policy) -> impl Iterator<Item = String> {
    let whole = |timeline: &Timeline| -> Vec<Point> {
        timeline.fulls.iter().filter(|full| full.bytes.is_some()).map(|full| full.id).collect()
    };
    let mut kept: Vec<Point> = source.timelines.iter().flat_map(whole).collect();
    kept.sort_by_key(|id| std::cmp::Reverse(id.at_ms));
    kept.truncate(policy.keep);
    let passed = source.drills.iter().rfind(|drill| drill.has_passed);
    kept.extend(passed.map(|drill| drill.backup));
    // Whatever the clock has done, the newest backup of the living cluster is among them.
    let current = source.timelines.iter().find(|timeline| timeline.id == policy.current);
    kept.extend(current.and_then(|timeline| whole(timeline).pop()));

    let backups = source.timelines.iter().flat_map(move |timeline| of_timeline(timeline, &kept, policy));
    let old_drills = source.drills.iter().rev().skip(DRILLS).filter(move |drill| Some(*drill) != passed);
    backups.chain(old_drills.map(|drill| format!("{}/{drill}", source.name)))
}

fn of_timeline<'a>(
    timeline: &'a Timeline,
    kept: &[Point],
    policy: Policy,
) -> impl Iterator<Item = String> + use<'a> {
    let start_ms = policy.now_ms.saturating_sub(policy.log_window_ms);
    let is_alive = timeline.id == policy.current || timeline.points().any(|point| point.at_ms >= start_ms);
    // The window begins at the last full backup before it.
    let whole = || timeline.fulls.iter().filter(|full| full.bytes.is_some()).map(|full| full.id);
    let base = whole().rfind(|id| id.at_ms <= start_ms).or(whole().next());
    let base = base.filter(|_| is_alive && policy.log_window_ms > 0);
    let stays = |full: &&Full| kept.contains(&full.id) || base.is_some_and(|base| full.id >= base);
    let fulls = timeline.fulls.iter().filter(|full| !stays(full));
    let abandoned = timeline.unfinished.iter().filter(|full| full.id.at_ms + DAY_MS < policy.now_ms);
    let objects: Vec<String> =
        fulls.flat_map(|full| [full.manifest(), full.object()]).chain(abandoned.map(Full::object)).collect();
    let segments = timeline.segments.iter().filter(move |segment| match base {
        Some(base) => segment.last.revision <= base.revision,
        None => segment.last.at_ms < start_ms,
    });
    objects.into_iter().chain(segments.map(|segment| segment.object())).map(|object| timeline.path(&object))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::backups::catalog::Drill;
    use crate::backups::catalog::tests::{point, timeline};
    use crate::decide::backups::plan::to_revision;

    fn pruned(source: &Source, keep: usize, (window_s, now_s): (u64, u64)) -> Vec<Timeline> {
        let current = source.timelines.last().unwrap().id;
        let policy = Policy { keep, log_window_ms: window_s * 1000, now_ms: now_s * 1000, current };
        let gone: Vec<String> = expired(source, policy).collect();
        assert!(gone.iter().all(|name| name.starts_with("etcd-1/")));
        let without = |before: &Timeline| {
            let mut after = before.clone();
            after.fulls.retain(|full| !gone.contains(&before.path(&full.manifest())));
            after.segments.retain(|segment| !gone.contains(&before.path(&segment.object())));
            after
        };
        source.timelines.iter().map(without).collect()
    }

    fn source(timelines: Vec<Timeline>, drilled: i64) -> Source {
        let drills = vec![Drill { at_ms: 0, backup: point(drilled), has_passed: true }];
        Source { name: "etcd-1".to_owned(), timelines, drills, members: vec![] }
    }

    #[test]
    fn what_neither_the_count_nor_the_window_nor_the_last_drill_needs_is_deleted() {
        let old = timeline(1, &[2, 4], &[(3, 6)]);
        let all = source(vec![old, timeline(2, &[10, 20, 30, 40], &[(11, 20), (21, 35), (36, 50)])], 2);
        let left = pruned(&all, 1, (25, 50));
        assert_eq!(left, [timeline(1, &[2], &[]), timeline(2, &[20, 30, 40], &[(21, 35), (36, 50)])]);
        assert_eq!(pruned(&all, 2, (0, 51))[1], timeline(2, &[30, 40], &[]));
    }

    proptest! {
        #[test]
        fn nothing_that_is_promised_is_ever_deleted(
            fulls in vec(1..60_i64, 1..8),
            log in vec((1..60_i64, 0..15_i64), 0..12),
            keep in 1..4_usize,
            window_s in 1..80_u64,
            is_replaced: bool,
        ) {
            let log: Vec<(i64, i64)> = log.iter().map(|(first, more)| (*first, first + more)).collect();
            let before = timeline(1, &fulls, &log);
            let next = is_replaced.then(|| timeline(2, &[79], &[]));
            let all = source([before.clone()].into_iter().chain(next).collect(), fulls[0]);
            let left = pruned(&all, keep, (window_s, 80));
            for revision in 80 - window_s as i64..80 {
                let can = |timeline| to_revision(timeline, revision, None).is_ok();
                prop_assert_eq!(can(&left[0]), can(&before), "revision {}", revision);
            }
            prop_assert!(left[0].fulls.iter().any(|full| full.id == point(fulls[0])));
            let count = |all: &[Timeline]| all.iter().map(|timeline| timeline.fulls.len()).sum::<usize>();
            prop_assert!(count(&left) >= keep.min(count(&all.timelines)));
        }
    }
}
