//! Tests of what the action `recover-quorum` decides.

use etcd_charm_ports::etcd::{Alarm, LogEnd, MemberId, MemberStatus, Roster};

use super::*;
use crate::rig::worlds::{CLUSTER, member, settled, status, three};
use crate::state::recovery::{Phase, Recovery};
use crate::world::{Membership, OwnServer, Reading};

/// etcd/0 of a larger cluster. Only etcd/1 is left besides it, with a shorter log.
fn survivor() -> World {
    let mut w = settled(0, &three()[..2]);
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
    w.host.member.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
    w.peers.own.insert("log-inquiry".into(), "1".into());
    for peer in w.peers.units.values_mut() {
        (peer.record.log, peer.record.inquiry) = (Some(LogEnd { term: 2, index: 9 }), Some(1));
    }
    w
}

fn consent(is_confirmed: bool, without: &[&str]) -> Consent {
    Consent { is_confirmed, without: without.iter().map(|unit| unit.parse().unwrap()).collect() }
}

/// No other machine answers.
fn refused(w: &World, is_confirmed: bool, without: &[&str]) -> Option<String> {
    plan(w, &Heard::default(), &consent(is_confirmed, without)).err().map(|why| why.to_string())
}

fn there(units: &[&str]) -> Heard {
    Heard { there: units.iter().map(|unit| unit.parse().unwrap()).collect(), ..Heard::default() }
}

#[test]
fn only_the_survivor_with_the_latest_log_is_recovered_and_only_with_consent() {
    let mut w = survivor();
    assert_eq!(refused(&w, true, &[]), None);
    assert!(refused(&w, false, &[]).unwrap().ends_with("again with confirm=true"));
    let other: UnitName = "etcd/1".parse().unwrap();
    w.peers.units.get_mut(&other).unwrap().record.log = Some(LogEnd { term: 3, index: 1 });
    assert!(refused(&w, true, &[]).unwrap().contains("run recover-quorum on etcd/1 instead"));
    assert_eq!(refused(&w, true, &["etcd/1"]), None, "its data is given up");
    w.peers.units.get_mut(&other).unwrap().unread = Some("permission denied".into());
    assert!(refused(&w, true, &[]).unwrap().contains("the write-ahead log of etcd/1 cannot be compared"));
    assert_eq!(refused(&w, true, &["etcd/1"]), None);
}

#[test]
fn no_second_quorum_is_recovered_while_the_unit_of_the_first_exists() {
    let mut w = survivor();
    let other: UnitName = "etcd/1".parse().unwrap();
    w.peers.units.get_mut(&other).unwrap().record.mark = "1 etcd/1 64".parse().ok();
    let told = refused(&w, true, &["etcd/1"]).unwrap();
    assert!(told.contains("already been recovered on etcd/1: bring etcd/1 back"), "{told}");
    w.peers.expected.as_mut().unwrap().remove(&other);
    assert_eq!(refused(&w, true, &[]), None);
}

#[test]
fn a_recovery_that_was_just_finished_does_not_count_as_unfinished() {
    let mut w = settled(0, &three()[..1]);
    assert_eq!(why_not_here(&w), None);
    let (kept, mark) = ("member.before-recovery-1".into(), "1 etcd/0".parse().unwrap());
    w.host.member.recovery =
        Some(Recovery { phase: Phase::Recovered, kept, mark, premises: Premises::default() });
    let told = why_not_here(&w).unwrap();
    assert!(told.starts_with("the interrupted recovery has finished"), "{told}");
    w.etcd.membership = Membership::NobodyToAsk;
    let told = why_not_here(&w).unwrap();
    assert!(told.starts_with("a recovery has not finished"), "{told}");
}

/// From here, lost machines and a broken network look the same.
#[test]
fn a_unit_that_may_only_be_cut_off_makes_no_second_cluster() {
    let mut w = settled(0, &three());
    w.host.member.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    let lost = ["etcd/1", "etcd/2"];
    let told = refused(&w, true, &[]).unwrap();
    assert!(told.contains("etcd/1 and etcd/2 are unreachable, but may have a quorum"), "{told}");
    assert!(told.ends_with("run the action on etcd/0 again with confirm=true without=etcd/1,etcd/2"));
    assert_eq!(refused(&w, true, &lost), None, "the operator says that they are lost");
    w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.sees_quorum = true;
    let told = refused(&w, true, &lost).unwrap();
    assert!(told.starts_with("nothing was changed: etcd/1 reports a quorum"), "{told}");
}

/// After a power cut the servers read their databases for minutes, and none of them answers.
#[test]
fn servers_that_are_only_slow_to_start_are_waited_for() {
    let planned = |count: u64, without: &[&str]| {
        let (mut w, voters) = (survivor(), BTreeSet::from_iter((100..100 + count).map(MemberId)));
        w.host.member.roster = Reading::Known(Roster { known: voters.clone(), voters, ..Roster::default() });
        plan(&w, &there(&["etcd/1"]), &consent(true, without))
    };
    let told = planned(3, &[]).unwrap_err();
    assert!(
        told.contains("etcd/0 and etcd/1 are up and have their data, so they will form a quorum"),
        "{told}"
    );
    assert!(told.ends_with("confirm=true without=etcd/1"), "{told}");
    assert!(planned(3, &["etcd/1"]).is_ok(), "its server cannot start");
    assert!(planned(5, &[]).is_ok(), "the units of three members are gone");
}

#[test]
fn nothing_opens_once_a_member_has_come_back() {
    let mut w = survivor();
    let (nobody, machine) = (Heard::default(), there(&["etcd/1"]));
    let at = |raft_index| {
        let answer = MemberStatus { raft_index, raft_leader: None, ..status(&member(1, false)) };
        Heard { answers: [("etcd1".to_owned(), Ok(answer))].into(), ..machine.clone() }
    };
    for same in [&nobody, &machine, &at(9)] {
        assert_eq!(why_not_open(&w, same, same), None);
    }
    assert_eq!(why_not_open(&w, &at(9), &nobody), None, "another one is lost");
    for (before, now) in [(&nobody, &machine), (&machine, &at(9)), (&at(9), &at(11))] {
        assert!(why_not_open(&w, before, now).unwrap().starts_with("etcd/1 has come back in the meantime"));
    }
    w.etcd.membership = Membership::Confirmed(three());
    assert!(why_not_open(&w, &machine, &machine).unwrap().contains("have a quorum again"));
}

#[test]
fn a_restore_is_not_mistaken_for_a_lost_quorum() {
    let mut w = survivor();
    let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!("it is settled") };
    own.errors = vec![format!("memberID:{} alarm:CORRUPT ", Alarm::fence(1).member.unwrap().0)];
    assert!(refused(&w, true, &[]).unwrap().contains("a restore is in progress on etcd/1"));
    assert_eq!(refused(&w, true, &["etcd/1"]), None);
    w.peers.cluster.replaced.insert(CLUSTER);
    assert!(refused(&w, true, &["etcd/1"]).unwrap().contains("belongs to the cluster from before a restore"));
}

#[test]
fn damaged_members_are_neither_waited_for_nor_given_up_unasked() {
    let mut w = survivor();
    w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.damage = Some("it is invalid".into());
    let told = plan(&w, &there(&["etcd/1"]), &consent(true, &[])).unwrap_err();
    assert!(told.contains("the data of etcd/1 is damaged") && told.ends_with("without=etcd/1"), "{told}");
    assert!(plan(&w, &there(&["etcd/1"]), &consent(true, &["etcd/1"])).is_ok());
}
