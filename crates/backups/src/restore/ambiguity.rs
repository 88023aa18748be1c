//! Refuses a revision that has two meanings. Pure.
//!
//! After a revert, two histories can continue one full backup and reach the same revision with different data. They also
//! overlap, with the same data, whenever a unit takes over the recording. So a revision is refused only if the two are
//! known to differ: by the fingerprints in their segments' names, or by the content of the segments with that revision.

use std::collections::BTreeMap;

use super::plan::{self, Plan};
use super::refusal::Unavailable;
use crate::catalog::history::History;
use crate::format::names::Segment;

/// For those segments from [`to_read`] that could be read, a digest of each revision's changes.
pub(crate) type Digests = BTreeMap<Segment, Vec<u64>>;

/// The segments whose names do not tell whether another history has other data at the plan's revision.
pub(crate) fn to_read(histories: &[History<'_>], plan: &Plan) -> Vec<Segment> {
    let Some(own) = plan.segments.last() else { return Vec::new() };
    let mut all = Vec::new();
    for rival in rivals(histories, plan) {
        if let Some(other) = rival.segments.last()
            && other.tip() != own.tip()
        {
            all.extend([*own, *other]);
        }
    }
    all.sort();
    all.dedup();
    all
}

/// Fails if another history is known to lead from the plan's full backup to other data at the plan's revision.
pub(crate) fn check(histories: &[History<'_>], plan: &Plan, digests: &Digests) -> Result<(), Unavailable> {
    for rival in rivals(histories, plan) {
        let do_names_differ = disagree(&fingerprints(plan), &fingerprints(&rival));
        let do_contents_differ = disagree(&last_digests(plan, digests), &last_digests(&rival, digests));
        if do_names_differ || do_contents_differ {
            let timelines = [rival.timeline, plan.timeline];
            return Err(Unavailable::AmbiguousRevision { revision: plan.revision, timelines });
        }
    }
    Ok(())
}

/// Whether the names alone show that [`check`] accepts this plan.
pub(crate) fn is_excluded(histories: &[History<'_>], plan: &Plan) -> bool {
    to_read(histories, plan).is_empty() && check(histories, plan, &Digests::new()).is_ok()
}

/// The plans by which other histories lead from the plan's full backup to its revision.
fn rivals(histories: &[History<'_>], plan: &Plan) -> impl Iterator<Item = Plan> {
    let others = histories.iter().filter(|other| other.id() != plan.timeline);
    let sharing = others.filter(|other| other.fulls.contains(&plan.full));
    sharing.filter_map(|other| {
        plan::to_revision(other, plan.revision, Some(plan.full.id)).ok().or_else(|| beyond_hole(other, plan))
    })
}

/// What is left of the other history's plan if its change log has a hole before the revision. That history can no longer
/// be restored, but the revision may still be meant as one of its own.
fn beyond_hole(other: &History<'_>, plan: &Plan) -> Option<Plan> {
    let has_revision =
        |segment: &Segment| (segment.first.revision..=segment.last.revision).contains(&plan.revision);
    let last = other.segments().find(has_revision)?;
    Some(Plan { source: plan.source.clone(), timeline: other.id(), segments: vec![last], ..*plan })
}

/// The fingerprints in the names of the plan's segments, up to its revision.
fn fingerprints(plan: &Plan) -> BTreeMap<i64, u64> {
    let tips = plan.segments.iter().filter_map(Segment::tip);
    tips.filter(|tip| tip.revision <= plan.revision).map(|tip| (tip.revision, tip.fingerprint)).collect()
}

/// The digests in the plan's last segment, up to its revision.
fn last_digests(plan: &Plan, digests: &Digests) -> BTreeMap<i64, u64> {
    let Some(last) = plan.segments.last() else { return BTreeMap::new() };
    (last.first.revision..=plan.revision).zip(digests.get(last).into_iter().flatten().copied()).collect()
}

fn disagree(one: &BTreeMap<i64, u64>, other: &BTreeMap<i64, u64>) -> bool {
    one.iter().any(|(revision, value)| other.get(revision).is_some_and(|theirs| theirs != value))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, source, timeline};
    use crate::catalog::{Source, history};

    /// Two timelines that continue one backup after revision 6. The later one has other data from `differs_from` on.
    pub fn branched(later_log: &[(i64, i64)], differs_from: i64) -> Source {
        let earlier = timeline(id(1), &[5], &[(6, 6), (7, 8), (9, 12)]);
        let mut later = continuing(6, timeline(id(2), &[], later_log));
        for segment in later.segments.iter_mut().filter(|segment| segment.last.revision >= differs_from) {
            segment.sums.as_mut().unwrap().fingerprint += 100;
        }
        source([earlier, later])
    }

    /// The revisions that are refused, if the segments can be read or not.
    fn refused(later_log: &[(i64, i64)], differs_from: i64, is_readable: bool) -> Vec<i64> {
        let source = branched(later_log, differs_from);
        let histories = history::all(&source);
        let read = |segment: Segment| {
            let digest = |revision| u64::from(segment.timeline == id(2) && revision >= differs_from);
            (segment, (segment.first.revision..=segment.last.revision).map(digest).collect())
        };
        let is_refused = |revision: &i64| {
            let plan = plan::of_revision(&histories, *revision, None).unwrap();
            let digests = to_read(&histories, &plan).into_iter().filter(|_| is_readable).map(read).collect();
            check(&histories, &plan, &digests).is_err()
        };
        (5..=14).filter(is_refused).collect()
    }

    #[test]
    fn a_revision_is_refused_only_where_two_histories_are_known_to_differ() {
        let other_cuts = [(7, 10), (11, 14)];
        assert_eq!(refused(&other_cuts, 10, true), [10, 11, 12]);
        assert_eq!(refused(&other_cuts, 10, false), [0; 0], "nothing is known");
        assert_eq!(refused(&other_cuts, i64::MAX, true), [0; 0], "a takeover has recorded them twice");
        assert_eq!(refused(&[(7, 8), (9, 14)], 7, false), [8, 9, 10, 11, 12], "the names differ");
    }

    #[test]
    fn a_hole_in_one_history_does_not_make_its_later_revisions_select_the_other() {
        let outcome = |differs_from| {
            let source = branched(&[(7, 8), (11, 12)], differs_from);
            let histories = history::all(&source);
            check(&histories, &plan::of_revision(&histories, 12, None).unwrap(), &Digests::new())
        };
        assert!(matches!(outcome(10), Err(Unavailable::AmbiguousRevision { revision: 12, .. })));
        assert!(outcome(i64::MAX).is_ok());
    }
}
