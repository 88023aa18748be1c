//! What statuses advise for each answer of the ports, and what the checker rejects.

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::etcd::PortAnswer::{self, Open, Refused, Rejects, Silent, Untrusted};

use crate::decide::disasters::{recovery_plan, restore_plan};
use crate::decide::next;
use crate::decide::reports::status::alarm_first;
use crate::relations::cluster::UnitRecord;
use crate::rig::check::advice::check;
use crate::rig::worlds::{answer_ports, member, reason_of, settled, three};
use crate::step::StepKind;
use crate::world::{Data, Health, Leadership, Membership, OwnServer, Reading, Service, World};

fn told(w: &World) -> String {
    alarm_first(w, reason_of(next(w))).to_string()
}

/// The world of etcd/0, to which these members are unreachable. The ports of both others answer like this.
fn without(ids: &[u64], client: PortAnswer, peer: PortAnswer) -> World {
    let mut w = settled(0, &three());
    w.etcd.health.extend(ids.iter().map(|id| (MemberId(*id), Health::Unhealthy("unreachable".into()))));
    answer_ports(&mut w, client, peer);
    w
}

fn without_quorum(answer: PortAnswer) -> World {
    let mut w = without(&[101, 102], answer, answer);
    w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
    w
}

#[test]
fn the_status_says_what_each_port_answers_and_what_to_check() {
    for (client, peer, words) in [
        (
            Silent,
            Silent,
            "(ports 2379 and 2380: no response); check that machine; if it is lost for good, run ",
        ),
        (Silent, Open, "(port 2379: no response, port 2380: open); check that no firewall blocks port 2379 "),
        (Open, Refused, "(port 2379: open, port 2380: refused); check that no firewall blocks port 2380 "),
        (Refused, Refused, "(ports 2379 and 2380: refused); see the status of etcd/2"),
        (
            Rejects,
            Open,
            "(port 2379: rejects this unit's certificate, port 2380: open); if this lasts, check ",
        ),
    ] {
        let told = told(&without(&[102], client, peer));
        assert!(told.contains(&format!("etcd/2 (10.0.0.3) unreachable {words}")), "{told}");
    }
}

#[test]
fn members_that_make_the_quorum_are_alive_although_no_port_answers() {
    let told = told(&without(&[101, 102], Silent, Silent));
    assert!(
        told.ends_with("); check that no firewall blocks ports 2379 and 2380 between the units"),
        "{told}"
    );
}

#[test]
fn a_member_that_was_not_tried_is_not_given_up() {
    let mut w = without(&[102], Silent, Silent);
    w.etcd.contacts = Reading::Unknown("they were not tried".into());
    assert!(told(&w).ends_with("unreachable; see the status of etcd/2"), "{}", told(&w));
}

#[test]
fn a_recovery_is_named_only_if_too_few_members_can_return() {
    let names_it = |w: &World| told(w).contains("recover-quorum");
    let mut w = without_quorum(Silent);
    assert!(names_it(&w));
    w.peers.units.values_mut().for_each(|peer| peer.record.sees_quorum = true);
    assert!(!names_it(&w), "this unit is only cut off");
    let mut w = without_quorum(Refused);
    assert!(!names_it(&w));
    w.peers.units.values_mut().for_each(|peer| peer.record.is_data_lost = true);
    assert!(names_it(&w), "their machines are up, but empty");
}

#[test]
fn a_paused_member_is_given_up_only_if_its_machine_is_silent_and_lost() {
    let mut w = without_quorum(Silent);
    record(&mut w, 1).is_paused = true;
    assert!(told(&w).contains(
        "then juju run etcd/1 resume; check the unreachable machines and the network; \
         if machines are lost for good, run the recover-quorum action"
    ));
    assert!(recovery_plan::afterwards(&w).contains("(juju remove-unit --force etcd/1 etcd/2)"));
    assert!(check(&w, "juju remove-unit --force etcd/1").is_err());
    assert!(check(&w, "run the recover-quorum action").is_err());
    answer_ports(&mut w, Refused, Refused);
    assert!(told(&w).ends_with("juju run etcd/1 resume"), "{}", told(&w));
    assert!(check(&w, "if it is lost for good, juju remove-unit --force etcd/1").is_err());
}

#[test]
fn the_advice_is_the_same_during_and_between_failing_startup_checks() {
    for answer in [Refused, PortAnswer::Mute] {
        let mut w = without_quorum(answer);
        record(&mut w, 1).fails_startup_check = true;
        let departing = w.unit.sibling(2);
        w.juju.peers.leaving.insert(departing);
        let status = reason_of(next(&w)).status().in_table();
        assert!(status.contains("no quorum; the members' data differs; run the health action"), "{status}");
        let advice = told(&w);
        assert!(advice.contains("keeps etcd/2 from starting, juju run etcd/0 pause force=true"), "{advice}");
    }
}

fn record(w: &mut World, number: u32) -> &mut UnitRecord {
    let unit = w.unit.sibling(number);
    &mut w.peers.units.get_mut(&unit).unwrap().record
}

#[test]
fn an_upgrade_of_ubuntu_is_completed_rather_than_resumed() {
    let mut w = without_quorum(Refused);
    record(&mut w, 1).is_paused = true;
    record(&mut w, 1).upgraded_machine = Some("4".into());
    assert!(told(&w).ends_with("juju upgrade-machine 4 complete"), "{}", told(&w));
}

#[test]
fn the_way_out_of_damage_fits_the_number_of_sound_members() {
    let mut w = without_quorum(Refused);
    w.leadership = Leadership::Leader;
    w.host.disk.data = Data::Partial("the log");
    w.host.server.service = Service::Stopped;
    w.etcd.own_server = OwnServer::Down;
    w.peers.own.insert("member-id".into(), "64".into());
    assert!(told(&w).contains("see the status of etcd/1"), "{}", told(&w));
    record(&mut w, 1).damage = Some("the database is invalid".into());
    assert!(told(&w).contains("run the recover-quorum action on etcd/2"), "{}", told(&w));
    assert!(restore_plan::why_not(&w).unwrap().contains("etcd/2 may have better"));
    record(&mut w, 2).damage = Some("the database is invalid".into());
    assert!(told(&w).contains("run the restore action on the leader"), "{}", told(&w));
    assert_eq!(restore_plan::why_not(&w), None);
}

#[test]
fn a_server_that_waits_for_its_quorum_names_expired_certificates() {
    let mut w = without_quorum(Untrusted("has expired"));
    w.etcd.own_server = OwnServer::Silent("timed out".into());
    w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: vec![] };
    let end = "etcd/2 at 10.0.0.3 (ports 2379 and 2380: its certificate has expired); if this lasts, check the units' certificates and clocks";
    assert!(told(&w).ends_with(end), "{}", told(&w));
}

#[test]
fn a_learner_and_a_voter_each_name_the_others_closed_peer_port() {
    for own in [0, 1] {
        let mut w = settled(own, &[member(0, false), member(1, true)]);
        w.attempts.failed.insert(StepKind::Promote, "it has not caught up".into());
        answer_ports(&mut w, Open, Silent);
        assert!(
            told(&w).starts_with(&format!("Cannot reach the peer port of etcd/{} ", 1 - own)),
            "{}",
            told(&w)
        );
    }
}

#[test]
fn the_checker_rejects_advice_that_gives_up_what_is_alive() {
    let (lost, alive) = (without(&[102], Silent, Silent), without(&[102], Silent, Open));
    for words in
        ["juju remove-unit --force etcd/2", "(juju remove-unit etcd/2 --force)", "etcdctl member remove 66"]
    {
        assert_eq!(check(&lost, words), Ok(()));
        assert!(check(&alive, words).is_err(), "{words}");
    }
    for words in [
        "juju remove-unit --force etcd/2 etcd/0",
        "remove them (juju remove-unit --force)",
        "juju remove-machine 2 --force",
        "juju remove-relation 1 --force",
        "run the restore action",
        "run the recover-quorum action",
        "confirm=true without=etcd/1",
        "blkdiscard -z /dev/sdb",
    ] {
        assert!(check(&lost, words).is_err(), "{words}");
    }
    assert!(check(&without_quorum(Rejects), "run the recover-quorum action").is_err());
}

#[test]
fn a_departing_member_that_has_stopped_is_not_called_a_lost_machine() {
    let mut w = without_quorum(Refused);
    w.peers.leaving = w.peers.units.keys().cloned().collect();
    assert!(
        told(&w).contains("see the status of etcd/1; if it cannot start, run the recover-quorum action"),
        "{}",
        told(&w)
    );
}
