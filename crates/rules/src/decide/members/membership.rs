//! Who is part of the cluster:
//!
//! - Being leader is never enough to start it. The leader writes `bootstrap-unit` and a token; only once Juju
//!   has stored that does the named unit start a cluster of one. The choice changes only if that unit is gone
//!   and no unit has ever claimed to be a member. With a `cluster-id`, nobody starts one again.
//! - All others add themselves as learners, start, and promote themselves. etcd accepts one learner at a
//!   time, which acts as the lock. A learner has no vote and no data that others lack: if it does not start,
//!   it gives way, at most three times, and after a silent minute the next unit removes it.
//! - Data of a removed member is set aside, never deleted, and only if a confirmed quorum does not list it
//!   (one that may have been set back says nothing: `world::history`). Half a data directory is not started.
//! - The Juju leader removes a member if a quorum lists it; the goal state, which must list the leader's own
//!   unit, lacks its unit, or says that it is leaving while the member is unreachable; and the remaining
//!   healthy members keep a quorum. The leader's own server does not matter. For an unnamed learner, every
//!   remaining unit must also be visible, readable and at another address. Goal state and leadership are read
//!   again right before, since units may have joined during a long hook.

use etcd_charm_ports::etcd::{Member, MemberId};
use etcd_charm_ports::juju::UnitName;

use super::{first_start, healing};
use crate::decide::advice::wording;
use crate::decide::data::storage;
use crate::decide::disasters::{loss, restoring};
use crate::decide::server::{addresses, fallback, ports, service, starting};
use crate::decide::trust::certificates;
use crate::decide::versions::{install, outdated, version_skew};
use crate::decide::{Next, Waiting, advice};
use crate::reason::{DataReason, MembershipReason};
use crate::remedy::Advice;
use crate::step::{Removal, Step, StepKind};
use crate::world::naming::{called, is_at_unit, name_and_address};
use crate::world::orphans::may_retire;
use crate::world::{Data, Membership, OwnServer, Peer, Service, SetAside, World};

/// A learner publishes its name as soon as it reaches the others, before it receives any data. If it has not
/// done so for this many seconds, it loses its turn, and its unit joins after those that are waiting.
const SILENT_S: u64 = 60;
/// A learner gives way at most this often, since its data is kept each time, and the unit that waits may be
/// dead.
const GIVES_WAY_MAX: usize = 3;

/// Starts this unit's member. A unit without one joins the cluster, or founds it; damaged data is replaced first.
pub(crate) fn join_or_start(w: &World) -> Option<Next> {
    if let Some(next) = give_way(w).or_else(|| first_start::clear_failed_start(w)) {
        return Some(next);
    }
    // According to Juju, no member of this unit has ever voted.
    let is_new = w.own_record().member.is_none();
    match (&w.host.disk.data, &w.etcd.own_server) {
        (Data::Present, _) | (_, OwnServer::Answering(_)) => member(w),
        (Data::Empty, _) => Some(newcomer(w)),
        (Data::Partial(_), _) if !is_new && was_removed(w) => Some(make_way_for_a_new_member(w)),
        // etcd creates its database before its log, so an interrupted first start has lost nothing.
        (Data::Partial(_), _) if is_first_start(w) || (is_new && healing::started_member(w).is_none()) => {
            Some(newcomer(w))
        }
        (Data::Unreadable(why), _) => Some(Next::done(DataReason::Unreadable { why: why.clone() })),
        (Data::Partial(_), _) => healing::replace_damaged(w),
    }
}

/// This machine has run a member before.
fn member(w: &World) -> Option<Next> {
    match &w.etcd.own_server {
        OwnServer::Answering(status) => restoring::leave_old_cluster(w, status.cluster)
            .or_else(|| status.learner.then(|| promote(w, status.member))),
        OwnServer::Down | OwnServer::Silent(_) if was_removed(w) => Some(make_way_for_a_new_member(w)),
        OwnServer::Down | OwnServer::Silent(_) if restoring::is_replaced(w) => {
            Some(restoring::await_restored(w))
        }
        OwnServer::Silent(says) => healing::replace_damaged(w)
            .or_else(|| ports::move_silent_member(w))
            .or_else(|| service::rebind_silent(w))
            .or_else(|| fallback::when_stalled(w))
            .or_else(|| Some(await_answer(w, says))),
        OwnServer::Down => healing::replace_damaged(w).or_else(|| Some(service::start(w))),
    }
}

/// A member whose certificate has expired or does not cover its new address needs a new one, and waiting in
/// this hook does not help.
fn await_answer(w: &World, says: &str) -> Next {
    if let Some(reason) = certificates::expired(w).or_else(|| addresses::awaited_certificate(w)) {
        return Next::Done(reason);
    }
    match wording::mute_without_quorum(w, says) {
        Some(reason) => Next::Wait(Waiting::Quorum(reason)),
        None => starting::wait(w, says),
    }
}

/// The data is incomplete because it is still being created: nothing is ever started on incomplete data, so a
/// running server is on its first start. That holds even if its quorum already knows it, since the directory
/// was read a moment earlier. If no server is running, the quorum says whether this unit's member has ever
/// started.
fn is_first_start(w: &World) -> bool {
    let is_awaited = |members| w.own_entry(members).is_some_and(|own| !own.is_started());
    w.host.server.service == Service::Running || w.members().is_some_and(is_awaited)
}

/// Whether the cluster has removed this unit's member. During a restore its list says nothing about that.
fn was_removed(w: &World) -> bool {
    w.host.member.restore.is_none() && w.is_unlisted()
}

fn make_way_for_a_new_member(w: &World) -> Next {
    if !w.host.server.service.is_stopped() {
        return Next::Do(Step::StopService);
    }
    let is_of_old_cluster = restoring::is_of_old_cluster(w);
    let why = if is_of_old_cluster { SetAside::ClusterRestored } else { SetAside::MemberRemoved };
    Next::Do(Step::MoveDataAside { why, place: w.host.disk.place.clone() })
}

/// etcd itself refuses the promotion until the learner has caught up; the step is then retried.
fn promote(w: &World, member: MemberId) -> Next {
    match w.attempts.failed(StepKind::Promote) {
        Some(refusal) => Next::done(MembershipReason::Joining { cause: advice::with_holders(w, refusal) }),
        None if w.members().is_none() && awaits_successor(w) => Next::done(MembershipReason::NobodyToJoin),
        None => Next::Do(Step::Promote(member)),
    }
}

/// The members that this hook knows of are departing, and another unit has yet to appear in the peer
/// relation. Waiting would only hold up the hook that introduces it.
fn awaits_successor(w: &World) -> bool {
    let is_unseen = |unit: &UnitName| {
        *unit != w.unit && !w.peers.leaving.contains(unit) && !w.peers.units.contains_key(unit)
    };
    w.peers.knows_only_leavers() && w.peers.expected.iter().flatten().any(is_unseen)
}

/// No member has ever run here.
fn newcomer(w: &World) -> Next {
    if w.host.server.service == Service::Running {
        let says = match &w.etcd.own_server {
            OwnServer::Silent(says) => says,
            OwnServer::Answering(_) | OwnServer::Down => "it has no data yet",
        };
        return starting::wait(w, says);
    }
    if let Some(reason) = starting::failed_start(w) {
        return Next::Done(reason);
    }
    if let Err(errors) = &w.options {
        return Next::Done(wording::wrong_options(errors));
    }
    if let Some(next) = outdated::instead_of_a_new_member(w) {
        return next;
    }
    if w.was_started() { join(w) } else { bootstrap(w) }
}

/// No cluster was ever started.
pub(crate) fn bootstrap(w: &World) -> Next {
    let cluster = &w.peers.cluster;
    match (&cluster.bootstrap_unit, &cluster.token) {
        (Some(unit), Some(_)) if *unit == w.unit => service::start_new_cluster(w),
        (Some(unit), _) if w.peers.leaving.contains(unit) => {
            Next::done(MembershipReason::AwaitsLeavingFounder {
                unit: unit.clone(),
                remedy: advice::about_obstacle(w, unit),
            })
        }
        (Some(unit), _) => Next::done(MembershipReason::AwaitsFounder { unit: unit.clone() }),
        (None, _) if w.leads() => Next::done(MembershipReason::Preparing),
        (None, _) => Next::done(MembershipReason::NoFounder),
    }
}

fn join(w: &World) -> Next {
    if let Some(reason) = loss::status(w) {
        return Next::Done(reason);
    }
    let members = match &w.etcd.membership {
        Membership::Confirmed(members) => members,
        Membership::NobodyToAsk => return Next::done(nobody_to_join(w)),
        Membership::Unconfirmed { cause, .. } => {
            let reason = MembershipReason::Joining {
                cause: advice::with_holders(w, wording::with_closed_ports(w, cause)),
            };
            return if awaits_successor(w) {
                Next::done(reason)
            } else {
                Next::Wait(Waiting::Cluster(reason))
            };
        }
    };
    if let Some(next) = restoring::before_joining(w) {
        return next;
    }
    let Some(peer_url) = ports::peer_url(w) else {
        return Next::done(MembershipReason::NoAddressToJoin);
    };
    match w.own_entry(members) {
        Some(own) if own.is_started() => replace_lost_member(w, own),
        Some(_) => with_another_etcd(w).unwrap_or_else(|| service::start_as_joiner(w, members)),
        None => storage::why_no_room_to_join(w).unwrap_or_else(|| apply(w, members, peer_url)),
    }
}

/// The address may never come, because the unit that has the data went down before it could publish it.
fn nobody_to_join(w: &World) -> MembershipReason {
    let holders = w.peers.existing().filter(|(unit, _)| loss::why_may_have_data(w, unit).is_some());
    let remedies = Vec::from_iter(holders.map(|(unit, _)| advice::about_holder(w, unit)));
    if remedies.is_empty() {
        return MembershipReason::NobodyToJoin;
    }
    MembershipReason::AwaitsAddress { remedy: Advice::list(remedies) }
}

/// If the installed etcd cannot join these members: installs another one, or says what to do.
fn with_another_etcd(w: &World) -> Option<Next> {
    let reason = version_skew::why_not_join(w)?;
    Some(install::another(w).unwrap_or(Next::Done(reason)))
}

/// etcd accepts one learner at a time, and no two members at the same address.
fn apply(w: &World, members: &[Member], peer_url: String) -> Next {
    if let Some(other) = members.iter().find(|member| w.is_here(member)) {
        return Next::Wait(Waiting::Cluster(MembershipReason::AddressTaken { who: called(w, other) }));
    }
    if let Some(other) = members.iter().find(|member| member.learner) {
        return await_turn(w, other);
    }
    if let Some(unit) = who_waits(w, members).filter(|_| w.attempts.done(StepKind::GiveWay)) {
        return Next::Wait(Waiting::Turn(unit.to_string()));
    }
    // Many versions of etcd add no member while a voter is down.
    let refused = || {
        let sick = w.attempts.failed(StepKind::AddLearner).and(wording::sick_members(w))?.into();
        Some(Next::done(MembershipReason::NotAccepted { sick }))
    };
    with_another_etcd(w).or_else(refused).unwrap_or(Next::Do(Step::AddLearner { peer_url }))
}

/// Waits for the learner that is joining, but not forever: its unit may be down, or its server may not start.
fn await_turn(w: &World, other: &Member) -> Next {
    let is_lost = !other.is_started() && w.attempts.silent_s(other.id) >= SILENT_S;
    if is_lost && w.attempts.failed(StepKind::RemoveMember).is_none() {
        return Next::Do(Step::RemoveMember { member: other.id, reason: Removal::NeverHeardOf });
    }
    if let Some(why) = wording::trouble(w, other).filter(|_| other.is_started()) {
        let (who, remedy) = (name_and_address(w, other), advice::about_members(w, &[other]));
        return Next::Wait(Waiting::Cluster(MembershipReason::AwaitsSickLearner { who, why, remedy }));
    }
    Next::Wait(Waiting::Turn(called(w, other)))
}

/// Removes this unit's learner if it does not start while other units wait: etcd accepts one learner at a
/// time.
fn give_way(w: &World) -> Option<Next> {
    let members = w.members().filter(|_| w.host.member.restore.is_none())?;
    let own = w.own_entry(members).filter(|own| own.learner)?;
    let before = w.host.disk.kept.copies.iter().filter(|copy| copy.is_of_removed_member()).count();
    // According to this run's own attempts or to systemd.
    let has_failed = starting::failed_start(w).is_some() || matches!(starting::start(w), Next::Done(_));
    who_waits(w, members).filter(|_| w.own_status().is_none() && has_failed && before < GIVES_WAY_MAX)?;
    Next::unless_failed(w, Step::GiveWay(own.id))
}

/// Another unit that should be a member and is not one yet.
fn who_waits<'a>(w: &'a World, members: &[Member]) -> Option<&'a UnitName> {
    let is_member = |unit: &UnitName, peer: &Peer| {
        members.iter().any(|member| member.name == unit.member_name() || is_at_unit(member, peer))
    };
    let mut units = w.peers.units.iter().filter(|(unit, _)| !w.peers.leaving.contains(*unit));
    units.find(|(unit, peer)| !is_member(unit, peer)).map(|(unit, _)| unit)
}

/// The cluster counts a member whose data is no longer here. It cannot start on an empty directory, so it
/// must be removed before a new one joins.
fn replace_lost_member(w: &World, own: &Member) -> Next {
    match healing::why_not_give_up(w, own) {
        Some(why) => Next::done(DataReason::Lost { id: own.id, why }),
        None => Next::Do(Step::RemoveMember { member: own.id, reason: Removal::DataLost }),
    }
}

/// The leader removes members whose unit Juju no longer knows, whatever state its own server is in. It must
/// be sure of both lists: the members from a quorum and the units from Juju's goal state. Beside a rival
/// it is unknown which quorum is the real one.
pub(crate) fn retire_members_without_unit(w: &World) -> Option<Next> {
    let gone =
        w.members().filter(|_| w.etcd.rivals.is_empty())?.iter().find(|member| may_retire(w, member.id))?;
    Next::unless_failed(w, Step::RemoveMember { member: gone.id, reason: Removal::UnitGone })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{CLUSTER, member, ready, settled, three, unstarted};
    use crate::state::installation::Installation;
    use crate::world::orphans::OUT_OF_REACH_S;
    use crate::world::{Health, KeptCopy, Leadership};

    /// The leader's world, in which the third member's unit is gone.
    fn without_the_third() -> World {
        let mut w = settled(0, &three());
        w.leadership = Leadership::Leader;
        w.peers.expected = Some(["etcd/0", "etcd/1"].map(|unit| unit.parse().unwrap()).into());
        w
    }

    fn retires(w: &World) -> bool {
        next(w) == Next::Do(Step::RemoveMember { member: MemberId(102), reason: Removal::UnitGone })
    }

    #[test]
    fn a_leader_without_a_working_server_still_removes_members() {
        let mut w = without_the_third();
        assert!(retires(&w));
        w.etcd.own_server = OwnServer::Down;
        w.host.server.service = Service::Stopped;
        w.host.software.snap = crate::world::Reading::Unknown("snapd does not answer".into());
        assert!(retires(&w));
        let old = etcd_charm_ports::host::Installed { revision: "230".into(), version: "3.4.23".into() };
        w.host.software.pending_upgrade = Some(crate::state::upgrade::PendingUpgrade::new(
            &Installation::Channel("3.5/stable".parse().unwrap()),
            old,
            None,
        ));
        assert!(retires(&w), "an upgrade that never ends does not protect a dead member");
        w.leadership = Leadership::Follower;
        assert!(!retires(&w));
    }

    /// Such an answer would make everybody else's unit look gone.
    #[test]
    fn a_goal_state_without_the_leaders_own_unit_removes_nobody() {
        let mut w = without_the_third();
        w.peers.expected = Some(std::collections::BTreeSet::new());
        assert!(!matches!(next(&w), Next::Do(Step::RemoveMember { .. })), "{:?}", next(&w));
    }

    /// It may be the one that is joining.
    #[test]
    fn no_learner_is_removed_while_a_units_databag_cannot_be_read() {
        let mut w = without_the_third();
        w.peers.units.retain(|unit, _| unit.number() == 1);
        w.etcd.membership = Membership::Confirmed(vec![member(0, false), member(1, false), unstarted(2)]);
        assert!(retires(&w));
        w.peers.units.values_mut().for_each(|peer| peer.unread = Some("permission denied".into()));
        assert!(!retires(&w));
    }

    #[test]
    fn a_departing_unit_removes_its_own_member_unless_it_is_unreachable() {
        let mut w = without_the_third();
        let third = "etcd/2".parse().unwrap();
        w.peers.expected.as_mut().unwrap().insert("etcd/2".parse().unwrap());
        w.peers.leaving.insert(third);
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        let told = "etcd/2 (10.0.0.3) unreachable and being removed; if etcd/2 is lost for good, juju remove-unit --force etcd/2";
        let Next::Wait(Waiting::Departure(reason)) = next(&w) else { panic!("it may be restarting") };
        assert_eq!(reason.status().to_string(), format!("blocked {told}"));
        w.attempts.run_age_s = OUT_OF_REACH_S;
        assert!(retires(&w));
        w.etcd.health.insert(MemberId(102), Health::Healthy);
        assert!(!retires(&w));
    }

    #[test]
    fn a_reassigned_address_replaces_no_member() {
        let mut w = ready(3);
        let mut members = three().to_vec();
        members[1].peer_urls = vec!["https://10.0.0.4:2380".into()];
        w.etcd.membership = Membership::Confirmed(members);
        w.peers.cluster.cluster = Some(CLUSTER);
        let told = "Joining: the cluster has etcd/1 at this unit's address: give that unit its own address, or remove it";
        let Next::Wait(waiting) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(waiting.to_string(), told);
    }

    #[test]
    fn a_joining_member_is_reported_before_it_has_a_name() {
        let mut w = ready(3);
        w.etcd.membership = Membership::Confirmed(vec![member(0, false), unstarted(1)]);
        w.peers.cluster.cluster = Some(CLUSTER);
        let unit: UnitName = "etcd/1".parse().unwrap();
        w.peers.units.insert(unit.clone(), Peer { ingress: Some("10.0.0.2".into()), ..Peer::default() });
        assert_eq!(next(&w), Next::Wait(Waiting::Turn("etcd/1 (10.0.0.2)".into())));
        w.peers.units.remove(&unit);
        assert_eq!(next(&w), Next::Wait(Waiting::Turn("member 65 (10.0.0.2)".into())));
    }

    #[test]
    fn a_joiner_whose_known_members_have_left_makes_way_for_the_hook_about_their_successor() {
        let learner = settled(1, &[member(0, false), member(1, true)]);
        for mut w in [ready(1), learner] {
            let old: UnitName = "etcd/0".parse().unwrap();
            w.peers.units.clear();
            w.peers.departing.insert(old.clone(), crate::rig::worlds::peer_of(&old));
            w.peers.leaving.insert(old);
            w.etcd.membership = Membership::Unconfirmed { cause: "refused".into(), last_known: vec![] };
            assert!(!matches!(next(&w), Next::Done(_)), "no hook is bound to follow");
            w.peers.expected.as_mut().unwrap().insert("etcd/2".parse().unwrap());
            assert!(matches!(next(&w), Next::Done(_)), "{:?}", next(&w));
        }
    }

    #[test]
    fn a_dead_member_that_keeps_others_from_joining_is_named() {
        let mut w = ready(3);
        (w.etcd.membership, w.peers.cluster.cluster) = (Membership::Confirmed(three()), Some(CLUSTER));
        w.attempts.failed.insert(StepKind::AddLearner, "waiting until all members are connected".into());
        w.etcd.health.extend([100, 101].map(|id| (MemberId(id), Health::Healthy)));
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        let told = crate::rig::worlds::done(next(&w)).to_string();
        assert!(told.contains("etcd/2 (10.0.0.3) unreachable; check that machine"), "{told}");
    }

    #[test]
    fn a_learner_that_never_starts_loses_its_turn() {
        let mut w = ready(3);
        let members = vec![member(0, false), unstarted(1)];
        w.etcd.membership = Membership::Confirmed(members.clone());
        w.peers.cluster.cluster = Some(CLUSTER);
        w.attempts.run_age_s = 10;
        w.attempts.listen(&members);
        w.attempts.run_age_s = 10 + SILENT_S - 1;
        w.attempts.listen(&members);
        assert!(matches!(next(&w), Next::Wait(Waiting::Turn(_))), "it may be starting");
        w.attempts.run_age_s += 1;
        let taken = Next::Do(Step::RemoveMember { member: MemberId(101), reason: Removal::NeverHeardOf });
        assert_eq!(next(&w), taken);
        // The next learner gets the same time.
        let others = vec![member(0, false), unstarted(2)];
        w.attempts.listen(&others);
        w.etcd.membership = Membership::Confirmed(others);
        assert!(matches!(next(&w), Next::Wait(Waiting::Turn(_))));
        // A learner with a name is receiving its data, which may take long.
        let members = vec![member(0, false), member(1, true)];
        w.attempts.listen(&members);
        w.etcd.membership = Membership::Confirmed(members);
        w.attempts.run_age_s += 600;
        assert!(matches!(next(&w), Next::Wait(Waiting::Turn(_))));
        w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
        let told = crate::rig::worlds::done(next(&w)).message;
        assert!(told.contains("etcd/1 (10.0.0.2) unreachable; check that machine; if it is lost"), "{told}");
    }

    #[test]
    fn a_learner_that_does_not_start_gives_way_to_waiting_units() {
        let mut w = settled(2, &[member(0, false), member(1, false), member(2, true)]);
        w.etcd.own_server = OwnServer::Down;
        w.host.server.service = Service::Failing("no space left on device".into());
        w.attempts.failed.insert(StepKind::StartService, "it ended".into());
        let told = "blocked etcd does not start: no space left on device; ";
        assert!(crate::rig::worlds::done(next(&w)).to_string().starts_with(told), "nobody else is waiting");
        let waits: UnitName = "etcd/3".parse().unwrap();
        w.peers.units.insert(waits.clone(), Peer::default());
        let gives_way = Next::Do(Step::GiveWay(MemberId(102)));
        assert_eq!(next(&w), gives_way);
        let path = "/var/snap/etcd/current/member.removed-1".to_owned();
        w.host.disk.kept.copies = vec![KeptCopy { path, bytes: 64 << 20, is_near: true }; GIVES_WAY_MAX];
        assert!(crate::rig::worlds::done(next(&w)).to_string().starts_with(told), "it fills the disk");
        w.host.disk.kept.copies.clear();
        w.etcd.membership = Membership::Confirmed(vec![member(0, false), member(1, false)]);
        w.attempts.done.insert(StepKind::GiveWay);
        (w.host.disk.data, w.host.server.service) = (Data::Empty, Service::Stopped);
        assert!(crate::rig::worlds::done(next(&w)).message.contains("etcd does not start"));
        w.attempts.failed.clear();
        assert_eq!(next(&w), Next::Wait(Waiting::Turn("etcd/3".into())), "it has had its turn");
        w.peers.leaving.insert(waits);
        assert!(matches!(next(&w), Next::Do(Step::AddLearner { .. })));
    }
}
