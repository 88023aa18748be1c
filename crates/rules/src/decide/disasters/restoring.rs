//! An interrupted restore continues if the restored data serves, and is rolled back if not. Once it is
//! accepted, the leader tells the other units, and they leave their old cluster for the restored one.
//! Invariant: the old cluster's fence stays while the restored member may serve, and no longer.
//!
//! - The fence's made-up member id names the unit. That unit lifts it once it has no journal and the cluster
//!   is still the agreed one; the leader does if the unit is gone.
//! - A member of a cluster in `replaced-clusters` stops at once and never starts again. Any other cluster id
//!   may come from a restore by hand, and serves until the agreed cluster answers.
//! - Only the `cluster-id` in Juju's databag says whether the others were told. While there is a journal, the
//!   cluster's id comes from the journal alone, never from what peers publish. A unit that is no longer
//!   leader and has told nobody rolls back, and so does one whose restored data is gone. A failed rollback is
//!   `blocked`, and nothing is started or removed meanwhile.
//!
//! Invariant: no unit joins while a restore blocks writes (`before_joining`).

use std::collections::BTreeSet;
use std::path::Path;

use etcd_charm_ports::etcd::{Alarm, ClusterId, MemberStatus, Permission};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::paths::{DATA, STORAGE_DATA};

use super::hold;
use crate::decide::server::starting;
use crate::decide::{Next, Waiting, advice};
use crate::event::Event;
use crate::reason::{HealthReason, MembershipReason, Reason};
use crate::remedy::{Remedy, advise};
use crate::state::restore::{Journal, Phase};
use crate::step::{Step, StepKind};
use crate::world::{Data, Membership, OwnServer, Peer, Place, Reading, SetAside, World};

const STARTING: &str = "it is reading the restored data";

/// Finishes or undoes an interrupted restore. Without one, stops a replaced member, and lifts a fence or a hold that is
/// no longer needed.
pub(crate) fn finish_or_undo(w: &World) -> Option<Next> {
    let Some(journal) = &w.host.member.restore else { return afterwards(w) };
    if let Some(stuck) = cannot_go_back(w, journal) {
        return Some(stuck);
    }
    let serving = w.own_status().map(|status| status.cluster).filter(|own| journal.is_restored(*own));
    let undo = || Next::Do(rollback(w, journal));
    match (journal.phase, serving) {
        (Phase::Swapping, Some(cluster)) => {
            Some(Next::Do(Step::AcceptRestore { journal: journal.clone(), cluster }))
        }
        // After a reboot it may already have acknowledged writes, and is only reading its database.
        (Phase::Swapping, None) if is_starting(w, journal) => {
            Some(Next::Wait(Waiting::Start(STARTING.to_owned())))
        }
        (Phase::Swapping, None) => Some(undo()),
        // Whether this unit's server is running at the moment is irrelevant.
        (Phase::Restored, _) if journal.is_told(w.peers.cluster.cluster) => Some(Next::Do(Step::EndRestore)),
        // Only the leader can tell the others, and the new leader still runs the old cluster.
        (Phase::Restored, _) if !w.leads() => Some(undo()),
        // The restored data is gone, and no other unit knows about it.
        (Phase::Restored, _) if matches!(w.host.disk.data, Data::Empty | Data::Partial(_)) => Some(undo()),
        // The hold stays, since the restore can still be rolled back.
        (Phase::Restored, _) => None,
    }
}

/// The steps of [`finish_or_undo`] for which the restored cluster's writes wait. They come before the backup service
/// gets the new cluster's settings; until then, it records only the cluster that its settings name.
pub(crate) fn end_outage(w: &World) -> Option<Next> {
    let is_ordinary_hook = !w.event.is_leaving() && !matches!(w.event, Event::Detaching(_));
    let has_other_work = w.host.member.recovery.is_some() || w.host.software.pending_upgrade.is_some();
    if !is_ordinary_hook || has_other_work || w.is_paused() || w.had_another_owner() {
        return None;
    }
    finish_or_undo(w)
        .filter(|next| matches!(next, Next::Do(Step::StopService | Step::EndRestore | Step::LiftHold)))
}

/// The restored data is in place, and its server has not been silent for longer than it needs to read it.
fn is_starting(w: &World, journal: &Journal) -> bool {
    let is_in_place = w.host.member.identity.is_some_and(|identity| journal.is_restored(identity.cluster));
    is_in_place && matches!(w.etcd.own_server, OwnServer::Silent(_)) && !w.host.server.lifetime.is_overdue()
}

/// No restore is under way on this unit. A replaced member stops whether the restored cluster answers or not:
/// it may not have been fenced, and its readers get outdated data.
fn afterwards(w: &World) -> Option<Next> {
    if is_replaced(w) {
        return starting::stop(w).or_else(|| hold::lift(w));
    }
    lift_fence(w).or_else(|| hold::lift(w))
}

fn lift_fence(w: &World) -> Option<Next> {
    w.members().filter(|_| w.etcd.permission == Permission::Granted)?;
    // This unit's restore was undone, or the other unit will never finish its own.
    let is_left = |unit: &UnitName| *unit == w.unit || (w.leads() && !w.peers.may_exist(unit));
    Next::unless_failed(w, Step::LiftFence(fences(w).into_iter().find(is_left)?.number()))
}

/// The units whose restores have fenced the cluster.
pub(crate) fn fences(w: &World) -> BTreeSet<UnitName> {
    let own = w.own_status().filter(|own| Some(own.cluster) == w.cluster());
    let numbers: Vec<u32> = match w.members().and(w.etcd.alarms.known()) {
        Some(alarms) => alarms.iter().filter_map(Alarm::fenced_by).collect(),
        None => own.into_iter().flat_map(MemberStatus::fences).collect(),
    };
    numbers.into_iter().map(|number| w.unit.sibling(number)).collect()
}

/// The status while a restore keeps the cluster from accepting writes.
pub(crate) fn under_way(w: &World) -> Option<Reason> {
    while_fenced(w).or_else(|| hold::status(w))
}

/// No unit joins while a restore blocks writes. A join makes etcd 3.4 forget where in its log the alarm began, so a
/// member that crashed just after the alarm's end would apply the writes that the others have rejected.
pub(crate) fn before_joining(w: &World) -> Option<Next> {
    if let Reading::Unknown(cause) = &w.etcd.alarms {
        let cause = format!("cannot list the cluster's alarms: {cause}").into();
        return Some(Next::Wait(Waiting::Cluster(MembershipReason::Joining { cause })));
    }
    under_way(w).map(Next::Done)
}

/// A member that is missing from a fenced cluster is the one that is being restored.
fn while_fenced(w: &World) -> Option<Reason> {
    let unit = fences(w).pop_first()?;
    let may_be_lost = advice::may_be_lost(w, &unit.member_name());
    let remedy = if may_be_lost && w.members().is_none() {
        // Disarming an alarm is a write, so the quorum has to return first.
        advise!("{unit} is unreachable, and the cluster has no quorum: {}", advice::about_quorum(w))
    } else if may_be_lost {
        Remedy::if_lost(&unit, Remedy::Disarm).into()
    } else if unit == w.unit && w.host.member.restore.is_none() && w.members().is_none() {
        advise!("the restore was rolled back, but needs a quorum to finish: {}", advice::about_quorum(w))
    } else {
        "if the action was interrupted, that unit will finish the restore or roll it back".into()
    };
    Some(HealthReason::RestoreUnderWay { unit, remedy }.into())
}

/// A departing unit leaves with the data that the others know about.
pub(crate) fn before_leaving(w: &World) -> Option<Next> {
    if w.had_another_owner() {
        return None;
    }
    let Some(journal) = &w.host.member.restore else { return afterwards(w) };
    let is_told = journal.is_told(w.peers.cluster.cluster);
    let end = if is_told { Step::EndRestore } else { rollback(w, journal) };
    Some(cannot_go_back(w, journal).unwrap_or(Next::Do(end)))
}

/// The next step of a rollback. If the restored member has since moved off storage that is being detached, the previous
/// data has stayed on that storage, and the restored data is only set aside. The unit then joins again if the other
/// members have a quorum; otherwise an operator has to run `recover-quorum`.
fn rollback(w: &World, journal: &Journal) -> Step {
    let has_moved = journal.phase == Phase::Restored && w.host.disk.place == Place::whole(DATA);
    let Some(name) = journal.kept.strip_prefix(STORAGE_DATA).ok().filter(|_| has_moved) else {
        return Step::UndoRestore(journal.clone());
    };
    // Without the journal, a copy of the restored data on the storage would pass for this member's.
    let on_storage = w.host.disk.volume.mounted.as_ref().and_then(|mounted| mounted.inside.known());
    if on_storage.is_some_and(|inside| inside.data == Data::Present) {
        return Step::MoveDataAside { why: SetAside::ElsewhereNow, place: Place::whole(STORAGE_DATA) };
    }
    Step::UndoRestore(Journal { kept: Path::new(DATA).join(name), from_nothing: true, ..journal.clone() })
}

fn cannot_go_back(w: &World, journal: &Journal) -> Option<Next> {
    let (why, kept) = (w.attempts.failed(StepKind::UndoRestore)?, journal.kept.display());
    Some(Next::done(HealthReason::RestoreInterrupted { why: why.to_owned(), kept: kept.to_string() }))
}

/// The cluster that this unit should belong to, as far as it has been told. During a restore it is the
/// restored one, once that has served and while its data exists.
pub(crate) fn cluster(w: &World) -> Option<ClusterId> {
    let Some(journal) = &w.host.member.restore else { return w.peers.cluster.cluster };
    let restored = || w.own_status().map(|own| own.cluster).filter(|own| journal.is_restored(*own));
    let is_there = journal.phase == Phase::Restored && w.host.disk.data == Data::Present;
    is_there.then(|| journal.cluster().or_else(restored)).flatten()
}

/// What the leader records along with `cluster`: the clusters that it and earlier ones have replaced.
pub(crate) fn replaced(w: &World, cluster: ClusterId) -> BTreeSet<ClusterId> {
    let agreed = &w.peers.cluster;
    // The next manual restore would get the same cluster id again, and must not count as replaced.
    let journal = w.host.member.restore.as_ref().filter(|journal| !journal.follows_manual_restore);
    let own = journal.and_then(|journal| journal.old_cluster.as_ref()?.parse().ok());
    agreed.replaced.iter().copied().chain(agreed.cluster).chain(own).filter(|old| *old != cluster).collect()
}

/// The application's databag says that a restore has replaced the cluster of this unit's data.
pub(crate) fn is_replaced(w: &World) -> bool {
    w.host.member.restore.is_none()
        && w.own_cluster().is_some_and(|own| w.peers.cluster.replaced.contains(&own))
}

/// This unit's server belongs to another cluster than the agreed one. Unless that [`is_replaced`], somebody may
/// have restored every member by hand, so it goes on serving until the agreed cluster answers.
pub(crate) fn leave_old_cluster(w: &World, own: ClusterId) -> Option<Next> {
    w.peers.cluster.cluster.filter(|agreed| *agreed != own && w.host.member.restore.is_none())?;
    Some(if w.members().is_some() { Next::Do(Step::StopService) } else { await_restored(w) })
}

/// The old data may be the only copy, so it stays in place until the restored cluster answers.
pub(crate) fn await_restored(w: &World) -> Next {
    // Until the restored cluster's unit has published its member, it may be any of them.
    let is_restored = |peer: &Peer| peer.record.cluster == w.peers.cluster.cluster;
    let is_published = w.peers.all().any(is_restored);
    let units = Vec::from_iter(
        w.peers.visible().filter(|(_, peer)| is_restored(peer) || !is_published).map(|(unit, _)| unit),
    );
    let remedy = match units.iter().find(|unit| !advice::may_be_lost(w, &unit.member_name())) {
        Some(unit) if is_published => advice::about_living(w, unit),
        Some(_) => Remedy::SeeStatus("the unit that ran the restore".to_owned()).into(),
        None => Remedy::IfLost {
            units: units.iter().map(ToString::to_string).collect(),
            they_are: "its unit is".to_owned(),
            then: advise!("{} again", Remedy::Restore),
        }
        .into(),
    };
    match w.etcd.membership {
        // The hook that brings the address comes after the one that announces the restore.
        Membership::NobodyToAsk => Next::done(MembershipReason::AwaitsRestoredCluster {
            why: "has not published its address yet",
            remedy,
        }),
        _ => Next::Wait(Waiting::Cluster(MembershipReason::AwaitsRestoredCluster {
            why: "does not respond",
            remedy,
        })),
    }
}

/// The data on this machine belongs to the cluster from before a restore, according to what this unit or
/// the leader published.
pub(crate) fn is_of_old_cluster(w: &World) -> bool {
    let both = w.own_record().cluster.zip(w.peers.cluster.cluster);
    let differs = both.is_some_and(|(own, agreed)| own != agreed) && w.host.member.restore.is_none();
    (differs || is_replaced(w)) && w.own_status().is_none()
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::StatusKind;

    use super::*;
    use crate::decide::next;
    use crate::decide::reports::publication::publication;
    use crate::rig::worlds::*;
    use crate::world::{Leadership, OwnServer, Service};

    const RESTORED: ClusterId = ClusterId(0xd2);

    /// A leader in the middle of a restore, whose server answers as a member of `serving` or not at all.
    fn restoring(phase: Phase, serving: Option<ClusterId>) -> World {
        let mut w = settled(0, &three());
        w.leadership = Leadership::Leader;
        w.host.member.restore = Some(Journal {
            recipients: Vec::new(),
            phase,
            kept: "member.before-restore-1".into(),
            old_cluster: Some(CLUSTER.to_string()),
            token: "t".into(),
            restored: (phase == Phase::Restored).then(|| RESTORED.to_string()),
            was_set_back: false,
            from_nothing: false,
            follows_manual_restore: false,
        });
        match (serving, &mut w.etcd.own_server) {
            (Some(cluster), OwnServer::Answering(status)) => status.cluster = cluster,
            _ => w.etcd.own_server = OwnServer::Down,
        }
        w
    }

    #[test]
    fn the_serving_data_decides_an_interrupted_restore() {
        use Step::{AcceptRestore, UndoRestore};
        let decided = |serving| next(&restoring(Phase::Swapping, serving));
        assert!(
            matches!(decided(Some(RESTORED)), Next::Do(AcceptRestore { cluster, .. }) if cluster == RESTORED)
        );
        assert!(matches!(decided(Some(CLUSTER)), Next::Do(UndoRestore(_))));
        assert!(matches!(decided(None), Next::Do(UndoRestore(_))));
    }

    #[test]
    fn a_restore_counts_only_once_the_leader_has_published_it() {
        let mut w = restoring(Phase::Restored, Some(RESTORED));
        assert_eq!(cluster(&w), Some(RESTORED));
        assert!(!matches!(next(&w), Next::Do(Step::EndRestore | Step::UndoRestore(_))));
        w.leadership = Leadership::Follower;
        assert!(matches!(next(&w), Next::Do(Step::UndoRestore(_))), "a follower cannot tell the others");
        w.peers.cluster.cluster = Some(RESTORED);
        assert!(matches!(next(&w), Next::Do(Step::EndRestore)));
    }

    /// The machine was rebooted after all units were told, and its server is still silent.
    #[test]
    fn the_databag_and_not_the_server_shows_whether_a_restore_was_published() {
        for leadership in [Leadership::Leader, Leadership::Follower] {
            let mut w = restoring(Phase::Restored, None);
            w.leadership = leadership;
            w.peers.cluster.cluster = Some(RESTORED);
            assert!(matches!(next(&w), Next::Do(Step::EndRestore)));
        }
        let mut w = restoring(Phase::Restored, None);
        assert_eq!(cluster(&w), Some(RESTORED), "its peers' records are of the old one");
        let told = publication(&w, "t").application.unwrap().1;
        assert_eq!(told["cluster-id"], Some(RESTORED.to_string()));
        w.host.member.restore.as_mut().unwrap().phase = Phase::Swapping;
        assert_eq!(publication(&w, "t").application, None);
        w.host.member.restore = None;
        assert_eq!(cluster(&w), Some(CLUSTER));
    }

    #[test]
    fn an_earlier_revisions_journal_counts_as_published_once_the_cluster_differs() {
        let mut w = restoring(Phase::Restored, None);
        w.host.member.restore.as_mut().unwrap().restored = None;
        assert!(!matches!(next(&w), Next::Do(Step::EndRestore)));
        w.peers.cluster.cluster = Some(RESTORED);
        assert!(matches!(next(&w), Next::Do(Step::EndRestore)));
        w.host.member.restore.as_mut().unwrap().old_cluster = None;
        assert!(!matches!(next(&w), Next::Do(Step::EndRestore)), "the old cluster is unknown");
    }

    #[test]
    fn a_restore_lost_before_publication_leaves_the_old_cluster_alone() {
        let mut w = restoring(Phase::Restored, None);
        w.host.disk.data = Data::Empty;
        w.host.server.service = Service::Stopped;
        assert!(matches!(next(&w), Next::Do(Step::UndoRestore(_))), "this unit's member is in the old one");
        assert_eq!(publication(&w, "t").application, None);
        w.attempts.failed.insert(StepKind::UndoRestore, "neither is there".into());
        let told = done(next(&w));
        assert_eq!(told.kind, StatusKind::Blocked);
        assert!(told.message.contains("neither is there; check the disk"), "{told}");
    }

    #[test]
    fn a_departing_unit_undoes_its_restore_first() {
        let mut w = restoring(Phase::Restored, Some(RESTORED));
        w.event = crate::event::Event::Leaving("stop".into());
        assert!(matches!(next(&w), Next::Do(Step::UndoRestore(_))));
        w.peers.cluster.cluster = Some(RESTORED);
        assert!(matches!(next(&w), Next::Do(Step::EndRestore)));
    }

    #[test]
    fn a_failed_rollback_is_not_retried_in_the_same_run() {
        let mut w = restoring(Phase::Swapping, None);
        w.attempts.failed.insert(StepKind::UndoRestore, "no space".into());
        let told = done(next(&w));
        assert_eq!(told.kind, StatusKind::Blocked, "and nothing is started");
        assert!(told.message.ends_with("the previous data is in member.before-restore-1"), "{told}");
    }

    #[test]
    fn the_others_leave_their_old_cluster_once_the_restored_one_answers() {
        let mut w = settled(1, &three());
        w.peers.cluster.cluster = Some(RESTORED);
        assert!(matches!(next(&w), Next::Do(Step::StopService)));
        w.etcd.membership = Membership::Unconfirmed { last_known: vec![], cause: "no quorum".into() };
        assert!(matches!(next(&w), Next::Wait(Waiting::Cluster(_))), "their data may be the only copy");
        w.etcd.membership = Membership::NobodyToAsk;
        let told = done(next(&w)).message;
        assert!(
            told.contains("has not published its address yet; if its unit is lost for good, run"),
            "{told}"
        );
    }
}
