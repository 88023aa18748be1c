//! The unit that was set back, and the others beside it.

use etcd_charm_ports::etcd::{ClusterId, Identity, LogEnd, MemberId, Roster};
use etcd_charm_ports::juju::UnitName;

use crate::decide::reports::publication::publication;
use crate::decide::{Next, next};
use crate::event::Event;
use crate::relations::cluster::UnitRecord;
use crate::rig::worlds::*;
use crate::step::Step;
use crate::world::history::{why_doubted, why_set_back};
use crate::world::{Data, Health, Leadership, Membership, OwnServer, Reading, Service, SetAside, World};

const STOP: Next = Next::Do(Step::StopService);

fn unit(number: u32) -> UnitName {
    format!("etcd/{number}").parse().unwrap()
}

fn publish(w: &mut World, record: &UnitRecord) {
    let written = record.write(&UnitRecord::default()).into_iter();
    w.peers.own = written.filter_map(|(key, value)| Some((key, value?))).collect();
}

fn told(w: &World, key: &str) -> Option<String> {
    publication(w, "t").unit.into_iter().find_map(|(_, mut changes)| changes.remove(key)).flatten()
}

/// One of three units, whose database has these voters and has heard of these members.
fn with_roster(own: u32, voters: &[u64], known: &[u64]) -> World {
    let mut w = settled(own, &three());
    publish(&mut w, &peer_of(&unit(own)).record);
    w.host.member.identity = Some(Identity { member: member(own, false).id, cluster: CLUSTER });
    let ids = |all: &[u64]| all.iter().copied().map(MemberId).collect();
    w.host.member.roster =
        Reading::Known(Roster { voters: ids(voters), known: ids(known), ..Roster::default() });
    w
}

/// Its server runs on data from when it was alone, and nobody else answers.
fn founder() -> World {
    let mut w = with_roster(0, &[100], &[100]);
    w.etcd.own_server = OwnServer::Silent("it was not asked".into());
    w.etcd.membership = Membership::Unconfirmed { cause: "no answer".into(), last_known: vec![] };
    w
}

fn stopped(mut w: World) -> World {
    (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
    w
}

fn is_set_aside(w: &World) -> bool {
    matches!(next(w), Next::Do(Step::MoveDataAside { why: SetAside::SetBack, .. }))
}

#[test]
fn a_founder_that_was_set_back_stops_and_joins_again_once_the_others_can_do_without_it() {
    assert_eq!(next(&founder()), STOP);
    let mut w = stopped(founder());
    let status = done(next(&w)).to_string();
    assert!(status.starts_with("blocked This unit's data was set back, it is from before etcd/1 joined"));
    w.host.member.log_end = Reading::Known(LogEnd { term: 9, index: 9999 });
    assert_eq!(told(&w, "raft-log"), None, "it must not be taken for the best survivor");
    assert_eq!(told(&w, "member-data").as_deref(), Some("lost"));
    assert!(
        crate::decide::disasters::recovery_plan::why_not(&w).is_some_and(|why| why.contains("was reverted"))
    );
    w.etcd.membership = Membership::Confirmed(three());
    assert!(is_set_aside(&w));
    w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
    assert!(done(next(&w)).message.contains("only 1 of the other 2 voting members"));
}

#[test]
fn a_departing_unit_that_was_set_back_does_not_serve_either() {
    let mut w = founder();
    (w.event, w.leadership) = (Event::Leaving("stop".into()), Leadership::Leader);
    w.peers.leaving = [unit(0)].into();
    assert_eq!(next(&w), STOP);
    assert!(matches!(next(&stopped(w)), Next::Wait(_)));
}

#[test]
fn data_that_explains_every_published_member_was_not_set_back() {
    let is_set_back = |w: &World| why_set_back(w, &w.host).is_some();
    assert!(!is_set_back(&with_roster(0, &[100], &[100, 101, 102])), "it has removed them");
    assert!(!is_set_back(&with_roster(0, &[100, 101], &[100, 101])), "it was down while etcd/2 joined");
    assert!(!is_set_back(&with_roster(2, &[100], &[100])), "it is receiving the log");
    assert!(is_set_back(&with_roster(0, &[100], &[100, 101])), "etcd/1 was a learner then");
    let mut w = founder();
    w.peers.departing = std::mem::take(&mut w.peers.units);
    assert!(is_set_back(&w), "departing units are members too");
    w.peers.departing.values_mut().for_each(|peer| peer.record.is_data_lost = true);
    assert!(!is_set_back(&w), "it is the last copy");
    let mut w = founder();
    w.peers.units.values_mut().for_each(|peer| peer.record.cluster = Some(ClusterId(0xb0)));
    assert!(!is_set_back(&w), "they have not followed its restore yet");
    let mut w = founder();
    publish(&mut w, &UnitRecord { mark: "1 etcd/0".parse().ok(), ..peer_of(&unit(0)).record });
    assert!(!is_set_back(&w), "they have not followed its recovery yet");
    let mut w = founder();
    w.host.member.roster = Reading::Unknown("I/O error".into());
    assert!(!is_set_back(&w));
}

/// The record of the machine's owner was set back too.
#[test]
fn a_machine_from_before_a_restore_stops_and_joins_again() {
    let (mut w, earlier) = (founder(), ClusterId(0xb0));
    w.host.member.identity = Some(Identity { member: MemberId(7), cluster: earlier });
    w.host.disk.owner.as_mut().unwrap().cluster = Some(earlier);
    assert_eq!(next(&w), STOP);
    let mut w = stopped(w);
    let mut alone = w.clone();
    alone.peers.units.clear();
    let status = done(next(&alone)).message;
    assert!(
        status.contains("before a restore") && status.ends_with("restore action on the leader"),
        "{status}"
    );
    w.etcd.membership = Membership::Confirmed(three());
    assert!(is_set_aside(&w));
}

#[test]
fn the_data_of_an_earlier_member_makes_way_for_a_new_one() {
    let mut w = stopped(with_roster(1, &[7, 100, 102], &[7, 100, 102]));
    w.host.member.identity = Some(Identity { member: MemberId(7), cluster: CLUSTER });
    assert!(is_set_aside(&w));
    // With another member that a recovery has replaced, it would have a quorum.
    let mark = "1 etcd/0 7,8".parse().ok();
    w.peers.units.values_mut().for_each(|peer| peer.record.mark.clone_from(&mark));
    publish(&mut w, &UnitRecord { mark, ..peer_of(&unit(1)).record });
    (w.host.server.service, w.etcd.membership) = (Service::Running, founder().etcd.membership);
    assert_eq!(next(&w), STOP);
}

#[test]
fn a_list_without_a_published_voter_counts_only_once_its_removal_is_published() {
    let doubts = |w: &World, members: &[_]| why_doubted(w, &w.host, members).is_some();
    let all = [100, 101, 102];
    let (alone, pair) = (&three()[..1], &[member(0, false), member(2, false)]);
    let mut w = stopped(with_roster(1, &all, &all));
    assert!(!doubts(&w, &three()) && doubts(&w, alone) && doubts(&w, pair));
    assert!(doubts(&w, &[member(0, false), member(1, true), member(2, false)]), "it has voted");
    w.host.disk.data = Data::Empty;
    assert!(!doubts(&w, pair), "it has nothing to lose");
    assert!(doubts(&w, alone), "but it must not join that one");
    w.host.disk.data = Data::Present;

    // An operator has removed its member by hand.
    let mut other = with_roster(0, &[100, 102], &all);
    assert_eq!(told(&other, "removed-members"), None);
    other.etcd.membership = Membership::Confirmed(pair.to_vec());
    assert_eq!(told(&other, "removed-members").as_deref(), Some("65"));
    w.peers.units.get_mut(&unit(0)).unwrap().record.removed = [MemberId(101)].into();
    assert!(!doubts(&w, pair));
    other.host.member.roster = with_roster(0, &[100, 102], &[100, 102]).host.member.roster;
    assert_eq!(told(&other, "removed-members"), None, "it has never heard of that member");
}

#[test]
fn a_leader_with_a_rival_retires_no_member() {
    let mut w = settled(0, &three());
    w.leadership = Leadership::Leader;
    w.peers.expected = Some([0, 1, 3].map(unit).into());
    assert!(matches!(next(&w), Next::Do(Step::RemoveMember { .. })));
    w.etcd.rivals.insert(unit(3));
    assert!(done(next(&w)).message.contains("each serve as a separate cluster"));
}

#[test]
fn data_that_was_restored_by_hand_was_not_set_back() {
    let mut w = with_roster(0, &[100, 101, 102], &[100, 101, 102]);
    w.host.member.identity = Some(Identity { member: MemberId(7), cluster: ClusterId(0xd2) });
    assert_eq!(why_set_back(&w, &w.host), None);
    w.peers.cluster.replaced.insert(ClusterId(0xd2));
    assert_eq!(why_set_back(&w, &w.host).as_deref(), Some("it is from before a restore"));
}

/// It had joined as a learner and was left alone, on an etcd that does not record promotions.
#[test]
fn a_lone_member_that_was_set_back_need_not_be_the_founder() {
    let w = with_roster(1, &[], &[100, 101]);
    assert_eq!(why_set_back(&w, &w.host).as_deref(), Some("it is from before etcd/2 joined"));
}
