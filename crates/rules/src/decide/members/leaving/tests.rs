//! Which departing units wait, and for what.

use std::path::Path;

use etcd_charm_ports::etcd::{Alarm, AlarmKind, Identity};

use super::*;
use crate::decide::reports::status::alarm_first;
use crate::decide::{next, why_hook_fails};
use crate::rig::worlds::*;
use crate::state::installation::Installation;
use crate::state::recovery::Phase;
use crate::world::{Health, Place, Reading};

const IDENTITY: Option<Identity> = Some(Identity { member: MemberId(100), cluster: CLUSTER });

/// A unit that is being removed while others remain.
fn leaver(members: &[Member], stay: &[&str]) -> World {
    let mut w = settled(0, members);
    w.event = Event::Leaving("stop".into());
    w.juju.peers.leaving.insert(w.juju.unit.clone());
    let units = stay.iter().map(|unit| unit.parse().unwrap());
    w.peers.expected = Some(units.chain([w.unit.clone()]).collect());
    w.host.member.identity = IDENTITY;
    w
}

/// The cause, without the remedies, which the sequences follow.
fn waits_for(w: &World) -> String {
    let Next::Wait(waiting) = next(w) else { panic!("{:?}", next(w)) };
    let why = why_hook_fails(w, &waiting.reason()).expect("Juju would take the machine");
    assert!(why.ends_with("juju resolved --no-retry etcd/0"), "{why}");
    waiting.to_string().split("; ").next().unwrap().to_owned()
}

#[test]
fn the_last_voter_stays_until_new_members_vote() {
    let w = leaver(&[member(0, false)], &["etcd/1"]);
    assert_eq!(waits_for(&w), "Leaving: it is the last voting member");
    let w = leaver(&[member(0, false), member(1, true)], &["etcd/1"]);
    assert_eq!(waits_for(&w), "Leaving: it is the last voting member", "a learner has not caught up");
    let voters = [member(0, false), member(1, false)];
    let mut w = leaver(&voters, &["etcd/1", "etcd/2", "etcd/3"]);
    let why = "Leaving: the remaining units have too few healthy members (1 of 3, needed: 2)";
    assert_eq!(waits_for(&w), why);
    w.juju.peers.expected = leaver(&voters, &["etcd/1"]).juju.peers.expected;
    assert!(matches!(next(&w), Next::Do(_)), "all remaining units vote");
}

#[test]
fn a_member_stays_while_a_joining_unit_gives_clients_no_other_address() {
    let with_list = |urls: &str, stay: &[&str]| {
        let mut w = leaver(&three(), stay);
        let copy = serde_json::json!({ "connection_string": urls });
        w.peers.application.insert("published-db-7".into(), copy.to_string());
        w
    };
    let leaves =
        |w: &World| matches!(next(w), Next::Do(Step::MoveLeadership { .. } | Step::RemoveMember { .. }));
    let stay = ["etcd/1", "etcd/2", "etcd/3"];
    let mut w = with_list("https://10.0.0.1:2379", &stay);
    assert_eq!(waits_for(&w), "Leaving: clients need this member until etcd/3 has joined");
    w.etcd.health.insert(MemberId(100), Health::Lagging);
    assert!(leaves(&w), "a lagging member can always be removed");
    assert!(leaves(&with_list("https://10.0.0.1:2379", &stay[..2])), "all units have joined");
    assert!(
        leaves(&with_list("https://10.0.0.1:2379,https://10.0.0.2:2379", &stay)),
        "a listed member stays"
    );
    assert!(leaves(&leaver(&three(), &stay)), "there are no clients");
}

#[test]
fn only_one_of_several_departing_members_stays_for_the_clients() {
    let members = [0, 1, 2, 3].map(|number| member(number, false));
    let mut w = leaver(&members, &["etcd/1", "etcd/2", "etcd/3", "etcd/4"]);
    w.peers.leaving.insert("etcd/1".parse().unwrap());
    let copy = serde_json::json!({ "connection_string": "https://10.0.0.1:2379,https://10.0.0.2:2379" });
    w.peers.application.insert("published-db-7".into(), copy.to_string());
    let needed = |w: &World| [100, 101].map(|id| why_clients_need(w, MemberId(id), &members).is_some());
    assert_eq!(needed(&w), [true, false]);
    w.etcd.health.insert(MemberId(100), Health::Lagging);
    assert_eq!(needed(&w), [false, true]);
}

/// The machine of etcd/2 is dead.
#[test]
fn a_member_that_the_others_need_for_their_quorum_stays() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
    assert_eq!(
        waits_for(&w),
        "Leaving: only 1 of the other 2 voting members passed the health check, but a quorum needs 2"
    );
    w.event = Event::Leaving("cluster-relation-departed".into());
    assert_eq!(
        waits_for(&w),
        "Leaving: only 1 of the other 2 voting members passed the health check, but a quorum needs 2"
    );
}

/// etcd/1 has not joined the cluster yet, and this unit no longer sees it.
#[test]
fn without_a_goal_state_the_last_voter_does_not_leave() {
    let mut w = leaver(&[member(0, false)], &["etcd/1"]);
    w.peers.expected = None;
    let why = "Leaving: it is the last voting member, and Juju does not report whether other units remain";
    assert_eq!(waits_for(&w), why);
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    w.peers.expected = None;
    assert!(matches!(next(&w), Next::Do(_)), "the others have a quorum");
}

#[test]
fn a_silent_cluster_does_not_permit_leaving() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    w.etcd.own_server = OwnServer::Silent("it waits for its quorum".into());
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    assert_eq!(waits_for(&w), "Leaving: no quorum");
    w.etcd.membership = Membership::NobodyToAsk;
    assert!(waits_for(&w).contains("may be the only copy"));
    w.host.member.dispensable = Some(MemberId(100));
    assert_eq!(next(&w), Next::Do(Step::StopService), "it was removed before");
    w.host.member.identity = Some(Identity { member: MemberId(7), cluster: CLUSTER });
    assert!(waits_for(&w).contains("may be the only copy"), "of another member");
}

#[test]
fn a_member_is_recorded_as_dispensable_only_once_it_is_removed() {
    let noted = Next::Do(Step::NoteDispensable(MemberId(100)));
    let voters = [member(0, false), member(1, false)];
    let mut w = leaver(&voters, &["etcd/1"]);
    assert_eq!(next(&w), Next::Do(Step::MoveLeadership { candidates: vec![MemberId(101)] }));
    // A power cut right before its removal, after which the other member cannot do without it.
    w.etcd.own_server = OwnServer::Silent("it waits for its quorum".into());
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
    assert_eq!(waits_for(&w), "Leaving: no quorum");
    w.etcd.membership = Membership::Confirmed(vec![member(1, false)]);
    assert_eq!(next(&w), noted, "the leader has removed it");
    // In its last hook the unit sees no other, but its own server was turned away.
    w.etcd.membership = Membership::NobodyToAsk;
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Failing("it ended".into());
    w.host.server.is_removed = true;
    assert_eq!(next(&w), noted);
    w.host.member.dispensable = Some(MemberId(100));
    assert_eq!(next(&w), Next::Do(Step::StopService));
}

#[test]
fn data_that_is_elsewhere_during_an_upgrade_does_not_count_as_none() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    let old = etcd_charm_ports::host::Installed { revision: "230".into(), version: "3.4.23".into() };
    let pending = crate::state::upgrade::PendingUpgrade::new(
        &Installation::Channel("3.5/stable".parse().unwrap()),
        old,
        None,
    );
    w.host.software.pending_upgrade = Some(pending.clone());
    w.host.disk.data = Data::Empty;
    (w.etcd.own_server, w.etcd.membership) = (OwnServer::Down, Membership::NobodyToAsk);
    assert_eq!(next(&w), Next::Do(Step::ResumeUpgrade(pending)));
    w.attempts.failed.insert(StepKind::ResumeUpgrade, "snapd is still changing the etcd snap".into());
    assert!(waits_for(&w).contains("may be the only copy"));
    w.host.disk.owner.as_mut().unwrap().relation = "cluster:7".parse().ok();
    assert_eq!(next(&w), Next::Do(Step::StopService), "the upgrade was another unit's");
}

/// The run was killed between two renames, or while etcd ran alone.
#[test]
fn an_interrupted_recovery_is_undone_before_the_unit_leaves() {
    for (phase, data) in [(Phase::Alone, Data::Present), (Phase::GoingBack, Data::Empty)] {
        let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
        let mut recovery = Recovery::of(Path::new("member.before-recovery-1"), "1 etcd/0".parse().unwrap());
        recovery.phase = phase;
        w.host.member.recovery = Some(recovery.clone());
        (w.host.disk.data, w.host.server.service, w.etcd.own_server) =
            (data, Service::Stopped, OwnServer::Down);
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
        assert_eq!(next(&w), Next::Do(Step::UndoRecovery(recovery)), "{phase:?}");
        w.attempts.failed.insert(StepKind::UndoRecovery, "no space left on device".into());
        assert!(why_hook_fails(&w, &reason_of(next(&w))).is_some(), "Juju would take the machine");
    }
}

#[test]
fn data_that_cannot_be_put_back_does_not_count_as_none() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    let journal = r#"{"phase": "swapping", "kept": "k", "old_cluster": null, "token": "t"}"#;
    w.host.member.restore = serde_json::from_str(journal).unwrap();
    (w.host.disk.data, w.host.server.service, w.etcd.own_server) =
        (Data::Empty, Service::Stopped, OwnServer::Down);
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
    w.attempts.failed.insert(StepKind::UndoRestore, "input/output error".into());
    assert!(why_hook_fails(&w, &reason_of(next(&w))).is_some());
}

#[test]
fn a_member_stays_while_a_failed_rollback_keeps_it_from_being_removed() {
    let mut w = leaver(&three()[..2], &["etcd/1"]);
    let journal = r#"{"phase": "swapping", "kept": "k", "old_cluster": null, "token": "t"}"#;
    w.host.member.restore = serde_json::from_str(journal).unwrap();
    w.attempts.failed.insert(StepKind::UndoRestore, "input/output error".into());
    assert!(why_hook_fails(&w, &reason_of(next(&w))).is_some());
}

/// An operator has moved it there, and the machine has booted without that disk.
#[test]
fn data_on_a_disk_that_is_not_mounted_does_not_count_as_none() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    w.host.disk.place = Place::whole("/srv/etcd");
    (w.host.disk.data, w.host.server.service, w.etcd.own_server) =
        (Data::Empty, Service::Stopped, OwnServer::Down);
    w.etcd.membership = Membership::NobodyToAsk;
    assert!(waits_for(&w).contains("may be the only copy"));
    w.host.disk.place = Place::whole(etcd_charm_ports::paths::DATA);
    assert_eq!(next(&w), Next::Do(Step::DistrustAuthority), "there is none");
}

#[test]
fn the_last_member_just_stops() {
    let mut w = settled(0, &[member(0, false)]);
    w.event = Event::Leaving("stop".into());
    assert_eq!(next(&w), Next::Do(Step::StopService));
}

#[test]
fn the_authority_is_trusted_until_the_units_last_hook() {
    let mut w = leaver(&[member(0, false)], &[]);
    (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
    w.etcd.membership = Membership::NobodyToAsk;
    w.event = Event::Leaving("cluster-relation-departed".into());
    assert_eq!(done(next(&w)).message, "Left the cluster");
    w.event = Event::Leaving("stop".into());
    assert_eq!(next(&w), Next::Do(Step::DistrustAuthority));
    w.attempts.done.insert(StepKind::DistrustAuthority);
    assert_eq!(done(next(&w)).message, "Left the cluster");
}

/// `juju remove-unit` for the only unit, and then `juju add-unit`.
#[test]
fn a_stopped_member_serves_again_when_a_new_unit_needs_its_data() {
    let mut w = leaver(&[member(0, false)], &[]);
    assert_eq!(next(&w), Next::Do(Step::StopService));
    (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
    w.etcd.membership = Membership::NobodyToAsk;
    w.attempts.failed.insert(StepKind::DistrustAuthority, "no update-ca-certificates".into());
    assert_eq!(done(next(&w)).message, "Left the cluster");
    w.peers.expected.as_mut().unwrap().insert("etcd/1".parse().unwrap());
    assert_eq!(next(&w), Next::Do(Step::StartService));
    let old = etcd_charm_ports::host::Installed { revision: "230".into(), version: "3.4.23".into() };
    let pending = crate::state::upgrade::PendingUpgrade::new(
        &Installation::Channel("3.5/stable".parse().unwrap()),
        old,
        None,
    );
    w.host.software.pending_upgrade = Some(pending.clone());
    assert_eq!(next(&w), Next::Do(Step::ResumeUpgrade(pending)), "a run was killed during it");
    w.host.software.pending_upgrade = None;
    w.attempts.failed.insert(StepKind::StartService, "no space left on device".into());
    assert!(waits_for(&w).contains("may be the only copy"));
}

#[test]
fn removing_the_whole_application_releases_every_machine() {
    let mut w = leaver(&[member(0, false)], &["etcd/1"]);
    w.peers.leaving = w.peers.expected.clone().unwrap();
    assert_eq!(next(&w), Next::Do(Step::StopService));
    assert_eq!(why_hook_fails(&w, &MembershipReason::Left.into()), None);
}

#[test]
fn a_member_that_etcd_refuses_to_remove_still_counts() {
    let mut w = leaver(&[member(0, false), member(1, false)], &["etcd/1"]);
    w.attempts.failed.insert(StepKind::RemoveMember, "refused".into());
    assert_eq!(waits_for(&w), "Leaving: refused");
}

#[test]
fn a_voter_keeps_its_machine_while_another_unit_holds_the_restart_lock() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    w.attempts.failed.insert(StepKind::RemoveMember, "waiting for etcd/1 to finish".into());
    w.attempts.refused.insert(StepKind::RemoveMember);
    assert_eq!(waits_for(&w), "Leaving: waiting for etcd/1 to finish");
    assert!(why_hook_fails(&w, &reason_of(next(&w))).is_some());
}

/// etcd's users and roles lock the charm out, and two of three units are removed.
#[test]
fn members_that_etcd_refuses_to_remove_do_not_count_on_each_other() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    w.attempts.failed.insert(StepKind::RemoveMember, "permission denied".into());
    assert_eq!(why_hook_fails(&w, &reason_of(next(&w))), None, "two of three remain");
    w.peers.leaving.insert("etcd/1".parse().unwrap());
    assert_eq!(waits_for(&w), "Leaving: permission denied");
}

fn shown(w: &World) -> String {
    alarm_first(w, reason_of(next(w))).status().to_string()
}

#[test]
fn a_departing_unit_reports_an_alarm_first_while_its_member_is_needed() {
    let mut w = leaver(&[member(0, false)], &["etcd/1"]);
    w.etcd.alarms = Reading::Known(vec![Alarm { member: None, kind: AlarmKind::NoSpace }]);
    let told = shown(&w);
    assert!(told.starts_with("blocked NOSPACE alarm: "), "{told}");
    assert!(told.ends_with("; Leaving: it is the last voting member; see the status of etcd/1"), "{told}");
    w.etcd.membership = Membership::Confirmed(vec![member(1, false)]);
    assert_eq!(alarm_first(&w, MembershipReason::Left.into()).to_string(), "Left the cluster");
}

#[test]
fn a_departing_survivor_says_how_to_recover_the_quorum() {
    let mut w = leaver(&three(), &["etcd/1", "etcd/2"]);
    w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
    assert!(!shown(&w).contains("recover-quorum"), "the others answer");
    w.etcd.health.clear();
    let told = shown(&w);
    assert!(told.starts_with("blocked UnHealthy with 3 known peers: no quorum; "), "{told}");
    assert!(
        told.ends_with(
            "recover-quorum action on the surviving unit with the latest data; Leaving: timed out"
        ),
        "{told}"
    );
    w.peers.expected = Some([w.unit.clone()].into());
    assert_eq!(shown(&w), "waiting Leaving: timed out", "the whole application is removed");
}
