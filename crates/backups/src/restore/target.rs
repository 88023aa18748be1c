//! Chooses what `restore` rebuilds for the target that the operator has given. Pure.

use etcd_charm_ports::etcd::ClusterId;

use super::by_time::{self, Read};
use super::plan::{self, Plan};
use crate::catalog::history::History;
use crate::format::names::{Link, Point};

/// How far the change log is replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Nothing is replayed: the full backup is restored as it is.
    Backup,
    /// Up to and including this revision.
    Revision(i64),
    /// Up to this time, in milliseconds since 1970.
    Time(u64),
    /// Up to the last revision in the store.
    End,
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
    let newest = histories.first().and_then(|history| history.source.timelines.last());
    // The proof ends at the tip. It says nothing about a later full backup whose change log the store has lost.
    let covered = newest.filter(|it| it.tip().is_some_and(|tip| it.highest() <= tip.revision));
    let proved = covered.zip(living.filter(|it| it.is_proved)).map(|(it, living)| (it.id, living.revision));
    let newest = newest.map(|it| it.id);
    // A timeline of format 1 has no fingerprints. If no member answers, its last state stands for all later times.
    let last = histories
        .first()
        .filter(|it| living.is_none() && newest.is_some_and(|id| id.era.is_none() && id == it.id()));
    let assumed = last.map(|history| (history.id(), history.timeline.highest()));
    let present = proved.or(assumed).map(|(timeline, revision)| by_time::Present { timeline, revision });
    let plan = match until {
        Until::Backup => plan::of_backup(histories, base),
        Until::Revision(revision) => plan::of_revision(histories, revision, base),
        Until::Time(at_ms) => by_time::plan(histories, at_ms, read, present, base),
        Until::End => plan::of_latest(histories, base),
    }?;
    let is_proved = proved.is_some_and(|(timeline, _)| timeline == plan.timeline);
    let warning = match (until, living) {
        (Until::End, Some(Living { revision, .. })) if plan.revision < revision => {
            Some(format!("the cluster had reached revision {revision}, which the store does not have"))
        }
        (Until::End, Some(_)) if !is_proved => {
            Some("the cluster could not confirm that this is its last state".to_owned())
        }
        (Until::Time(_), None) if assumed == Some((plan.timeline, plan.revision)) => Some(
            "this is the last state in the store, which may lack later writes from before that time"
                .to_owned(),
        ),
        (Until::Revision(_), _) if base.is_none() && was_set_back(histories, &plan) => Some(format!(
            "this revision is of the timeline {}, after which the cluster was set back, so it may have been undone",
            plan.timeline
        )),
        (Until::End, None) => plan::why_not_last(histories, &plan),
        (Until::Backup, Some(Living { cluster, revision, .. })) if base.is_none() => {
            if plan.timeline.cluster != cluster || Some(plan.timeline) != newest {
                Some(
                    "the cluster's present history has no backup yet: this one is of an earlier history"
                        .to_owned(),
                )
            } else {
                (plan.revision > revision).then(|| format!(
                    "this unit's member is only at revision {revision}: either it is behind, or the cluster was set back after this backup"
                ))
            }
        }
        _ => None,
    };
    Ok((plan, warning))
}

/// Whether a later timeline of the same cluster has replaced the plan's.
fn was_set_back(histories: &[History<'_>], plan: &Plan) -> bool {
    let mut origins = histories.iter().filter_map(|history| history.parts[0].0.origin);
    origins.any(|it| {
        it.link == Link::Replaces
            && it.timeline > plan.timeline
            && it.timeline.cluster == plan.timeline.cluster
    })
}
