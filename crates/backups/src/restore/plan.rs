//! Which objects a restore or a drill reads. Pure. Invariant: a plan leads from a full backup to its revision without
//! a gap, within one history.

use super::refusal::{Unavailable, Warning};
use crate::catalog::history::History;
use crate::format::names::{Full, Point, Segment, TimelineId};

/// How to rebuild one revision.
#[derive(Debug, PartialEq, Eq)]
pub struct Plan {
    pub source: String,
    pub timeline: TimelineId,
    pub full: Full,
    /// The segments to replay, in order; empty if the full backup has the wanted revision.
    pub segments: Vec<Segment>,
    pub revision: i64,
}

impl Plan {
    /// The full name in the store of one of the plan's objects.
    pub fn path(&self, object: &str) -> String {
        format!("{}/{object}", self.source)
    }
}

/// The plan for this revision of one history. It starts from the full backup `base`, or else from the last whole one
/// that is neither after the revision nor suspect.
pub(crate) fn to_revision(
    history: &History<'_>,
    revision: i64,
    base: Option<Point>,
) -> Result<Plan, Unavailable> {
    let nearest = starting_backup(history, revision, base)?;
    let plan = from_backup(history, nearest, revision)?;
    if base.is_some() || !nearest.is_suspect {
        return Ok(plan);
    }
    let sound = history.whole_fulls().rfind(|full| full.id < nearest.id && !full.is_suspect);
    let plan = sound.and_then(|full| from_backup(history, *full, revision).ok());
    plan.ok_or(Unavailable::SuspectBackup(nearest.id))
}

fn from_backup(history: &History<'_>, full: Full, revision: i64) -> Result<Plan, Unavailable> {
    let source = history.source.name.clone();
    let timeline = history.id();
    if !full.is_whole() {
        let object = history.source.path(&full.object());
        return Err(if full.is_damaged {
            Unavailable::DamagedBackup(object)
        } else {
            Unavailable::MissingBackup(object)
        });
    }
    let mut segments = Vec::new();
    let mut reached = full.id.revision;
    for segment in history.chain(reached) {
        if reached >= revision {
            break;
        }
        reached = segment.last.revision;
        segments.push(segment);
    }
    if reached >= revision {
        return Ok(Plan { source, timeline, full, segments, revision });
    }
    let folder = format!("{source}/{timeline}/log");
    let highest = history.timeline.highest();
    if highest <= reached {
        return Err(Unavailable::LogEnds { folder, reached, wanted: revision });
    }
    let resumed = history.segments().map(|segment| segment.first.revision - 1);
    let fulls = history.fulls.iter().map(|full| full.id.revision);
    let end = resumed.chain(fulls).filter(|end| *end > reached).min();
    Err(Unavailable::Hole { folder, reached, end: end.unwrap_or(highest) })
}

fn starting_backup(history: &History<'_>, revision: i64, base: Option<Point>) -> Result<Full, Unavailable> {
    let mut earlier = history.fulls.iter().copied().filter(|full| full.id.revision <= revision);
    let full = match base {
        Some(base) if base.revision > revision => {
            return Err(Unavailable::BackupTooLate { backup: base, wanted: revision });
        }
        Some(base) => earlier.rfind(|full| full.id == base),
        // If no full backup is whole, the caller's error names the last one.
        None => earlier.clone().rfind(Full::is_whole).or(earlier.next_back()),
    };
    full.ok_or(Unavailable::RevisionTooEarly(revision))
}

/// The plan for this revision in the newest history that has it. The error is that of the history that comes closest.
pub(crate) fn of_revision(
    histories: &[History<'_>],
    revision: i64,
    base: Option<Point>,
) -> Result<Plan, Unavailable> {
    let mut plans = histories.iter().map(|history| to_revision(history, revision, base));
    // An older history must not stand in for a suspect backup, because it may have other data at that revision.
    if let Some(found) = plans.find(|plan| matches!(plan, Ok(_) | Err(Unavailable::SuspectBackup(_)))) {
        return found;
    }
    let closest = histories.iter().rev().max_by_key(|history| {
        let mut fulls = history.fulls.iter().map(|full| full.id.revision);
        fulls.rfind(|full| *full <= revision)
    });
    let closest = closest.ok_or(Unavailable::RevisionTooEarly(revision))?;
    to_revision(closest, revision, base)
}

/// The newest history with a full backup.
pub(crate) fn last_history<'h, 'a>(histories: &'h [History<'a>]) -> Result<&'h History<'a>, Unavailable> {
    histories.iter().find(|history| !history.fulls.is_empty()).ok_or(Unavailable::NoBackup)
}

/// The plan for the full backup `base`, or else the last one. It needs the change log only if the last one is suspect.
pub(crate) fn of_backup(histories: &[History<'_>], base: Option<Point>) -> Result<Plan, Unavailable> {
    let history = last_history(histories)?;
    let last = history.fulls.last();
    let revision = base.or(last.map(|full| full.id)).map_or(0, |id| id.revision);
    to_revision(history, revision, base.or(last.filter(|full| !full.is_suspect).map(|full| full.id)))
}

/// The plan for the highest revision that any object of the last history names. A hole before that revision is thus an
/// error, and is not passed over.
pub(crate) fn of_latest(histories: &[History<'_>], base: Option<Point>) -> Result<Plan, Unavailable> {
    let history = last_history(histories)?;
    to_revision(history, history.timeline.highest(), base)
}

/// Why a plan for the latest revision may not lead to the cluster's last state. This is asked unless the cluster
/// confirms that state.
pub(crate) fn why_not_last(histories: &[History<'_>], plan: &Plan) -> Option<Warning> {
    let other = histories.iter().find(|other| goes_further(other, plan))?;
    Some(Warning::TimelineGoesFurther { timeline: other.id(), revision: other.timeline.highest() })
}

fn goes_further(other: &History<'_>, plan: &Plan) -> bool {
    let is_of_same_era = other.id().cluster == plan.timeline.cluster && other.id().era == plan.timeline.era;
    let is_sibling = is_of_same_era || other.fulls.contains(&plan.full);
    let is_longer_sibling = is_sibling && other.last_restorable() > plan.revision;
    let is_later = other.id().era.is_some() && other.id() > plan.timeline;
    other.id() != plan.timeline && (is_longer_sibling || is_later)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::history;
    use crate::catalog::tests::{continuing, id, point, source, timeline};

    #[test]
    fn a_plan_starts_at_the_last_full_backup_and_never_crosses_a_hole() {
        let old = TimelineId::parse("c-1").unwrap();
        let source = source([timeline(old, &[5, 11, 25], &[(3, 10), (8, 12), (13, 15), (20, 30)])]);
        let plan = |revision, base| {
            let plan = of_revision(&history::all(&source), revision, base)?;
            Ok::<_, Unavailable>((
                plan.full.id.revision,
                plan.segments.iter().map(|it| it.last.revision).collect(),
            ))
        };
        assert_eq!(plan(11, None), Ok((11, vec![])));
        assert_eq!(plan(14, None), Ok((11, vec![12, 15])));
        assert_eq!(plan(11, Some(point(5))), Ok((5, vec![10, 12])));
        let hole = plan(22, None).unwrap_err().to_string();
        assert!(hole.contains("etcd-1/c-1/log") && hole.contains("with revisions 16 to 19; revision=15"));
        assert!(plan(31, None).unwrap_err().to_string().contains("ends at revision 30"));
        assert!(plan(4, None).unwrap_err().to_string().contains("at or before revision 4"));
        assert!(plan(9, Some(point(11))).unwrap_err().to_string().contains("is later than revision 9"));
    }

    #[test]
    fn a_suspect_backup_is_used_only_by_its_id() {
        let mut marked = timeline(id(2), &[5, 10, 20], &[(6, 12), (15, 25)]);
        marked.fulls[1].is_suspect = true;
        marked.fulls[2].is_suspect = true;
        let source = source([timeline(id(1), &[1], &[(2, 30)]), marked]);
        let all = history::all(&source);
        let start = |plan: Result<Plan, Unavailable>| plan.map(|plan| plan.full.id.revision);
        assert_eq!(start(of_revision(&all, 11, None)), Ok(5));
        for plan in [of_revision(&all, 22, None), of_latest(&all, None), of_backup(&all, None)] {
            assert_eq!(start(plan), Err(Unavailable::SuspectBackup(point(20))));
        }
        assert_eq!(start(of_revision(&all, 22, Some(point(20)))), Ok(20));
    }

    #[test]
    fn the_latest_is_in_the_last_era_whatever_an_old_majority_writes() {
        let recovered = timeline(TimelineId { era: Some(1), ..id(2) }, &[1000], &[(1001, 1002)]);
        let mut source = source([recovered, timeline(id(9), &[5000], &[]), timeline(id(1), &[1], &[(2, 9)])]);
        source.sort();
        let all = history::all(&source);
        let plan = of_latest(&all, None).unwrap();
        assert_eq!((plan.revision, why_not_last(&all, &plan)), (1002, None));
        assert_eq!(of_backup(&all, None).unwrap().revision, 1000);
        assert_eq!(of_revision(&all, 7, None).unwrap().timeline, id(1));
    }

    #[test]
    fn a_timeline_that_goes_further_than_the_latest_is_named() {
        let first = timeline(id(1), &[1], &[(2, 5), (6, 9)]);
        for other in [continuing(5, timeline(id(2), &[], &[(6, 7)])), timeline(id(2), &[], &[(21, 22)])] {
            let source = source([first.clone(), other]);
            let all = history::all(&source);
            let warning = why_not_last(&all, &of_latest(&all, None).unwrap());
            assert!(matches!(warning, Some(Warning::TimelineGoesFurther { .. })));
        }
    }
}
