//! Chooses what `restore` rebuilds for the target that the operator has given. Pure.

use etcd_charm_ports::etcd::ClusterId;

use super::by_time::{self, Present, Read};
use super::plan::{self, Plan};
use crate::catalog::Timeline;
use crate::catalog::history::History;
use crate::catalog::listing::Depth;
use crate::format::names::{Link, Point};
use crate::time::Timestamp;

/// How far the change log is replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Nothing is replayed: the full backup is restored as it is.
    Backup,
    /// Up to and including this revision.
    Revision(i64),
    /// Up to this time.
    Time(Timestamp),
    /// Up to the last revision in the store.
    End,
}

impl Until {
    /// How much of the change log has to be listed. `base` is the full backup that the operator has named, if any.
    pub fn depth(self, base: Option<Point>) -> Depth {
        let base = base.map_or(i64::MAX, |base| base.revision);
        match self {
            Until::Backup | Until::End => Depth::since_revision(base),
            Until::Revision(revision) => Depth::since_revision(revision.min(base)),
            // A segment of any age may show that a clock was wrong about this time.
            Until::Time(_) => Depth::All,
        }
    }
}

/// The cluster of the application whose backups these are, if a member of it answers.
#[derive(Debug, Clone, Copy)]
pub struct Living {
    pub cluster: ClusterId,
    /// The cluster's revision. Without a quorum it is that of this unit's member, which may be behind.
    pub revision: i64,
    /// The cluster has a quorum, and has proved the newest timeline to be its history.
    pub is_proved: bool,
}

/// The plan for this target, and a warning if its result may not be the state that the operator meant. `base` is the
/// full backup that the operator has named, if any.
pub fn choose(
    histories: &[History<'_>],
    until: Until,
    base: Option<Point>,
    living: Option<Living>,
    read: &Read,
) -> Result<(Plan, Option<String>), String> {
    let present = match living {
        Some(living) => proved_present(histories, living),
        None => assumed_present(histories),
    };
    let plan = match until {
        Until::Backup => plan::of_backup(histories, base),
        Until::Revision(revision) => plan::of_revision(histories, revision, base),
        Until::Time(at) => by_time::plan(histories, at, read, present, base),
        Until::End => plan::of_latest(histories, base),
    }?;
    let present = present.filter(|present| present.timeline == plan.timeline);
    let mut warnings = Vec::new();
    match (until, living) {
        (Until::End, Some(living)) if plan.revision < living.revision => {
            let revision = living.revision;
            warnings.push(format!("the cluster had reached revision {revision}, which the store does not have"));
            warnings.extend(plan::why_not_last(histories, &plan));
        }
        (Until::End, Some(_)) if present.is_none() => {
            warnings.push("the cluster could not confirm that this is its last state".to_owned());
            warnings.extend(plan::why_not_last(histories, &plan));
        }
        (Until::End, None) => warnings.extend(plan::why_not_last(histories, &plan)),
        (Until::Time(_), None) if present.is_some_and(|assumed| assumed.revision == plan.revision) => {
            let warning = "this is the last state in the store, which may lack later writes from before that time";
            warnings.push(warning.to_owned());
        }
        (Until::Revision(_), _) if base.is_none() && was_set_back(histories, &plan) => warnings.push(format!(
            "this revision is of the timeline {}, after which the cluster was set back, so it may have been undone",
            plan.timeline
        )),
        (Until::Backup, Some(living)) if base.is_none() => warnings.extend(why_not_current(histories, &plan, living)),
        _ => {}
    }
    if histories.first().is_some_and(|history| history.source.failed_drill(&plan.full).is_some()) {
        warnings.push(format!(
            "the drill of the backup {} has failed, so this may not be the data that the cluster had: check it, or start from an earlier backup with backup-id=",
            plan.full.id
        ));
    }
    let warning = (!warnings.is_empty()).then(|| warnings.join("; "));
    Ok((plan, warning))
}

fn newest_timeline<'a>(histories: &[History<'a>]) -> Option<&'a Timeline> {
    histories.first()?.source.timelines.last()
}

/// The proof ends at the tip. It says nothing about a later full backup whose change log the store has lost.
fn proved_present(histories: &[History<'_>], living: Living) -> Option<Present> {
    let newest = newest_timeline(histories)?;
    let is_proved = living.is_proved && newest.highest() <= newest.tip()?.revision;
    is_proved.then_some(Present { timeline: newest.id, revision: living.revision })
}

/// A timeline of format 1 has no fingerprints. If no member answers, its last state stands for all later times.
fn assumed_present(histories: &[History<'_>]) -> Option<Present> {
    let newest = newest_timeline(histories)?;
    let is_assumed = newest.id.era.is_none() && newest.id == histories.first()?.id();
    is_assumed.then(|| Present { timeline: newest.id, revision: newest.highest() })
}

/// Why the last full backup may not be one of the cluster's present history.
fn why_not_current(histories: &[History<'_>], plan: &Plan, living: Living) -> Option<String> {
    if plan.timeline.cluster != living.cluster || plan.timeline != newest_timeline(histories)?.id {
        return Some(
            "the cluster's present history has no backup yet: this one is of an earlier history".to_owned(),
        );
    }
    if plan.revision > living.revision {
        return Some(format!(
            "this unit's member is only at revision {}: either it is behind, or the cluster was set back after this backup",
            living.revision
        ));
    }
    None
}

/// Whether a later timeline of the same cluster has replaced the plan's.
fn was_set_back(histories: &[History<'_>], plan: &Plan) -> bool {
    let mut origins = histories.iter().filter_map(|history| history.root().origin);
    origins.any(|it| {
        it.link == Link::Replaces
            && it.timeline > plan.timeline
            && it.timeline.cluster == plan.timeline.cluster
    })
}
