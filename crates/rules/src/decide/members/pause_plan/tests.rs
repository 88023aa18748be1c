//! Pauses, as the actions and the hooks see them.

use etcd_charm_ports::etcd::{Member, PortAnswer};

use super::*;
use crate::decide::disasters::{recovery_plan, restore_plan};
use crate::decide::reports::status::alarm_first;
use crate::decide::{next, why_hook_fails};
use crate::event::{Event, LeavingHook};
use crate::rig::worlds::{answer_ports, done, free, member, settled, three};
use crate::step::Removal;
use crate::world::{Health, Heard, Leadership, Membership, OwnServer, RestartDue};

const PAUSED: &str = "etcd/0 is paused; to start its member again: juju run etcd/0 resume";

fn cluster(voters: u32) -> World {
    let members: Vec<Member> = (0..voters).map(|number| member(number, false)).collect();
    let mut w = settled(0, &members);
    w.peers.own.insert("member-id".into(), members[0].id.to_string());
    w
}

fn take_down(w: &mut World, number: u32) {
    w.etcd.health.insert(member(number, false).id, Health::Unhealthy("unreachable".into()));
}

fn beside_a_pause(voters: u32) -> World {
    let mut w = cluster(voters);
    take_down(&mut w, 1);
    w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.is_paused = true;
    answer_ports(&mut w, PortAnswer::Refused, PortAnswer::Refused);
    w
}

fn paused() -> World {
    let mut w = cluster(3);
    take_down(&mut w, 0);
    w.leadership = Leadership::Leader;
    w.host.server.is_paused = true;
    w.host.server.service = Service::Stopped;
    w.host.disk.runs_in = None;
    w.etcd.own_server = OwnServer::Down;
    w
}

fn lose_quorum(w: &mut World) {
    take_down(w, 2);
    w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
}

#[test]
fn only_force_pauses_a_member_that_is_needed_or_could_not_return() {
    let mut full = cluster(3);
    full.host.disk.room.free = free(1 << 20);
    let mut lost = cluster(3);
    lose_quorum(&mut lost);
    for (w, cause) in [
        (cluster(1), "fewer than three voting members"),
        (cluster(2), "fewer than three voting members"),
        (beside_a_pause(3), "a quorum needs 2; resume etcd/1 first"),
        (lost, "no quorum responds"),
        (full, "1 MiB are free"),
    ] {
        let why = pause(&w, false).unwrap_err();
        assert!(why.contains(cause) && why.ends_with("juju run etcd/0 pause force=true"), "{why}");
        assert!(pause(&w, true).is_ok());
    }
}

#[test]
fn five_voters_spare_two_and_raft_leadership_goes_to_one_that_serves() {
    let mut w = beside_a_pause(5);
    let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!("it serves") };
    own.raft_leader = Some(own.member);
    assert_eq!(
        pause(&w, false),
        Ok(Pause { leader_candidates: (2..5).map(|it| member(it, false).id).collect() })
    );
}

#[test]
fn an_upgrade_of_ubuntu_pauses_no_member_that_can_never_be_spared() {
    assert_eq!([1, 2, 3].map(|voters| pauses_for_upgrade(&cluster(voters))), [false, false, true]);
}

#[test]
fn neither_a_hook_nor_another_action_starts_a_paused_member() {
    let w = paused();
    assert_eq!(done(next(&w)).message, PAUSED);
    for refusal in
        [restart(&w).err(), restore_plan::why_not(&w), recovery_plan::why_not(&w).map(|why| why.to_string())]
    {
        assert_eq!(refusal.unwrap(), "this unit is paused; resume it first: juju run etcd/0 resume");
    }
}

#[test]
fn a_pause_that_has_not_stopped_the_server_ends() {
    let mut w = cluster(3);
    w.host.server.is_paused = true;
    assert_eq!(next(&w), Next::Do(Step::EndPause));
}

#[test]
fn a_paused_unit_keeps_its_certificates_current() {
    let mut w = paused();
    w.host.tls.certificates = None;
    assert!(matches!(next(&w), Next::Do(Step::WriteCredentials(_))));
}

#[test]
fn a_departing_unit_accepts_only_a_forced_pause_without_a_quorum() {
    let mut w = cluster(3);
    w.event = Event::Leaving(LeavingHook::Stop);
    assert_eq!(pause(&w, true).unwrap_err(), BEING_REMOVED);
    lose_quorum(&mut w);
    assert_eq!(pause(&w, false).unwrap_err(), BEING_REMOVED);
    assert_eq!(restart(&w).unwrap_err(), BEING_REMOVED);
    assert!(pause(&w, true).is_ok());
}

#[test]
fn a_paused_unit_leaves_unless_its_member_is_needed() {
    let mut w = paused();
    w.event = Event::Leaving(LeavingHook::Stop);
    let removal = Step::RemoveMember { member: member(0, false).id, reason: Removal::Leaving };
    assert_eq!(next(&w), Next::Do(removal));
    lose_quorum(&mut w);
    let Next::Done(reason) = next(&w) else { panic!("it has nothing to do") };
    assert!(why_hook_fails(&w, &reason).unwrap().contains(PAUSED));
}

#[test]
fn the_others_show_the_pause_and_put_their_restarts_off() {
    let mut w = beside_a_pause(3);
    assert_eq!(done(next(&w)).message, "Healthy with 3 known peers (paused: etcd/1)");
    assert!(restart(&w).unwrap_err().ends_with("juju run etcd/1 resume"));
    w.host.server.restart_due = Some(RestartDue::default());
    let waits = "Waiting for etcd/1, which is paused (next step: Restarting etcd): juju run etcd/1 resume";
    assert_eq!(done(next(&w)).message, waits);
}

#[test]
fn a_quorum_that_is_lost_during_a_pause_is_not_recovered_but_resumed() {
    let mut w = beside_a_pause(3);
    lose_quorum(&mut w);
    let Return::Stuck(reason) = progress(&w) else { panic!("waiting does not help") };
    let told = alarm_first(&w, reason).to_string();
    assert!(told.ends_with("juju run etcd/1 resume") && !told.contains("recover-quorum"), "{told}");
    let consent = recovery_plan::Consent { is_confirmed: true, ..Default::default() };
    let heard = Heard { there: ["etcd/1".parse().unwrap()].into(), ..Heard::default() };
    let refusal = recovery_plan::plan(&w, &heard, &consent).unwrap_err();
    assert!(refusal.ends_with("juju run etcd/1 resume"), "{refusal}");
}

#[test]
fn a_recovery_names_the_way_past_a_paused_machine_that_never_returns() {
    let mut w = beside_a_pause(3);
    lose_quorum(&mut w);
    let mut consent = recovery_plan::Consent::default();
    let refusal = recovery_plan::plan(&w, &Heard::default(), &consent).unwrap_err();
    assert!(refusal.contains("juju run etcd/1 resume") && refusal.ends_with("without=etcd/1"), "{refusal}");
    consent.without.insert("etcd/1".parse().unwrap());
    let refusal = recovery_plan::plan(&w, &Heard::default(), &consent).unwrap_err();
    assert!(!refusal.contains("paused"), "{refusal}");
}

#[test]
fn restart_starts_a_stopped_member_unless_it_is_paused() {
    let mut w = cluster(3);
    assert!(!needs_only_start(&w));
    w.host.server.service = Service::Stopped;
    assert!(needs_only_start(&w));
    w.host.server.is_paused = true;
    assert!(!needs_only_start(&w));
}
