//! What is published to others, in given worlds.

use etcd_charm_ports::etcd::LogEnd;
use etcd_charm_ports::tls::{self, Authority, Validity};

use super::peers::slow_restart;
use super::{own_inquiry, publication};
use crate::relations::Changes;
use crate::relations::authority::OwnRequest;
use crate::relations::certificates::Request;
use crate::relations::cluster::SLOW_RESTART;
use crate::relations::csr::CsrReplies;
use crate::rig::worlds::*;
use crate::step::StepKind;
use crate::world::*;

/// Names and peer URLs, the same from every unit, with the credentials.
#[test]
fn a_proxy_gets_the_list_of_members() {
    let told = |own: u32| {
        let mut w = settled(own, &three());
        w.related = vec![consumer("proxy:8")];
        publication(&w, "t").unit.into_iter().find(|(id, _)| id.to_string() == "proxy:8").unwrap().1
    };
    let cluster = "etcd0=https://10.0.0.1:2380,etcd1=https://10.0.0.2:2380,etcd2=https://10.0.0.3:2380";
    assert_eq!(told(1)["cluster"].as_deref(), Some(cluster));
    assert_eq!(told(0), told(2));
    assert_eq!(told(0).len(), 4, "three credentials besides it");
}

#[test]
fn all_units_publish_the_same_to_consumers() {
    let told = |own: u32| {
        let mut w = settled(own, &three());
        w.related = vec![consumer("db:7")];
        let all = publication(&w, "t").unit;
        all.into_iter().find(|(id, _)| id.to_string() == "db:7").unwrap().1
    };
    assert_eq!(told(0), told(1));
    assert_eq!(told(1), told(2));
    let string = told(0)["connection_string"].clone().unwrap();
    assert_eq!(string, "https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379");
}

#[test]
fn consumers_keep_their_data_while_there_is_no_quorum() {
    let mut w = settled(0, &three());
    w.related = vec![consumer("db:7")];
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    assert!(publication(&w, "t").unit.iter().all(|(id, _)| id.to_string() != "db:7"));
}

#[test]
fn consumers_do_not_get_learners() {
    let mut members = three();
    members[2].learner = true;
    let mut w = settled(0, &members);
    w.related = vec![consumer("db:7")];
    let all = publication(&w, "t").unit;
    let string = all.iter().find(|(id, _)| id.to_string() == "db:7").unwrap().1["connection_string"].clone();
    assert_eq!(string.as_deref(), Some("https://10.0.0.1:2379,https://10.0.0.2:2379"));
}

#[test]
fn the_older_request_is_withdrawn_once_the_newer_one_is_understood() {
    let mut w = ready(0);
    let addresses = w.addresses.all.clone();
    w.server_ca.request = Some(Request::new(&w.unit, &addresses, &[]));
    w.host.tls.request = Some(OwnRequest {
        renews_on: None,
        retired: None,
        key: "KEY".to_owned(),
        request: "REQUEST".to_owned(),
        certificate: None,
        made_s: w.now_s,
        client: None,
        consumers: Default::default(),
    });
    let asked = |w: &World| {
        let (relation, _) = w.server_ca.relation.clone().unwrap();
        publication(w, "t").unit.into_iter().find(|(id, _)| *id == relation).map(|(_, changes)| changes)
    };
    let both = asked(&w).unwrap();
    assert!(both["common_name"].is_some() && both["certificate_signing_requests"].is_some());
    w.server_ca.published = both.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    w.server_ca.signed = CsrReplies::Unreadable("nonsense".to_owned());
    assert_eq!(asked(&w), None, "nobody knows what it understands");
    w.server_ca.signed = CsrReplies::Said(vec![]);
    let rest = asked(&w).unwrap();
    assert!(rest.contains_key("common_name") && rest.values().all(Option::is_none));
    assert!(!rest.contains_key("certificate_signing_requests"));
}

/// Unit `own` of three, whose certificate covers this address, with a cross-model relation `db:7`.
fn seen_from_elsewhere(own: u32, named: bool) -> World {
    let mut w = settled(own, &three());
    let address = format!("192.0.2.{}", own + 1);
    let validity = Validity { not_before_s: 2_000_000_000 - 60, not_after_s: 2_000_000_000 + 9_000_000 };
    let authority = Authority::create("etcd", validity).unwrap();
    let sans = if named { vec![address.clone()] } else { vec!["10.0.0.1".to_owned()] };
    let asked = tls::Request::new("etcd", &sans).unwrap();
    let credentials = w.host.tls.credentials.as_mut().unwrap();
    credentials.server_certificate = authority.sign_member(&asked.csr_pem, "etcd", &sans, validity).unwrap();
    (credentials.server_key, credentials.ca) = (asked.key_pem, authority.certificate_pem);
    w.related = vec![Related { ingress: Reading::Known(Some(address)), ..consumer("db:7") }];
    w
}

fn told(w: &World, relation: &str) -> Changes {
    publication(w, "t").unit.into_iter().find(|(id, _)| id.to_string() == relation).unwrap().1
}

#[test]
fn a_consumer_in_another_model_gets_reachable_addresses() {
    let mut w = seen_from_elsewhere(0, true);
    let own = told(&w, "cluster:0");
    assert_eq!(own["client-address-db-7"].as_deref(), Some("192.0.2.1"));
    assert_eq!(
        own["client-url"].as_deref(),
        Some("https://10.0.0.1:2379"),
        "for members and applications in this model"
    );
    // One unit has published it, the other not yet.
    let peer = w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap();
    peer.record.reached_at.insert("db-7".to_owned(), "192.0.2.2".to_owned());
    let string = told(&w, "db:7")["connection_string"].clone().unwrap();
    assert_eq!(string, "https://10.0.0.3:2379,https://192.0.2.1:2379,https://192.0.2.2:2379");
    w.related.push(consumer("db:8"));
    let string = told(&w, "db:8")["connection_string"].clone().unwrap();
    assert_eq!(string, "https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379");
}

#[test]
fn an_address_is_published_only_once_the_certificate_covers_it() {
    let mut w = seen_from_elsewhere(0, false);
    assert_eq!(told(&w, "cluster:0").get("client-address-db-7"), None);
    assert!(told(&w, "db:7")["connection_string"].as_ref().unwrap().starts_with("https://10.0.0.1:2379,"));
    w.peers.own.insert("client-address-db-7".to_owned(), "192.0.2.1".to_owned());
    assert_eq!(told(&w, "cluster:0")["client-address-db-7"], None, "it is withdrawn");
    w.related[0].ingress = Reading::Unknown("relation 7 not found".to_owned());
    assert_eq!(told(&w, "cluster:0").get("client-address-db-7"), None, "it stays");
}

/// A unit without a quorum publishes where its log ends. One with a quorum publishes that, since the other
/// may just be cut off.
#[test]
fn units_publish_what_choosing_a_survivor_needs() {
    let mut w = settled(0, &three());
    let told = |w: &World, key: &str| {
        let (_, changes) = publication(w, "t").unit.into_iter().next().unwrap();
        changes.get(key).cloned().flatten()
    };
    assert_eq!((told(&w, "raft-log"), told(&w, "sees-quorum")), (None, None));
    let end = LogEnd { term: 3, index: 47 };
    w.peers.units.values_mut().next().unwrap().record.log = Some(end);
    assert_eq!(told(&w, "sees-quorum"), Some("yes".to_owned()));
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    w.host.member.log_end = Reading::Known(end);
    assert_eq!((told(&w, "raft-log"), told(&w, "sees-quorum")), (Some("3 47".to_owned()), None));
}

/// Juju shows one version for the whole application: the one that any unit has set last.
#[test]
fn the_version_shown_is_the_lowest_that_serves() {
    let mut w = settled(0, &three());
    let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!() };
    own.version = "3.5.30".parse().unwrap();
    assert_eq!(publication(&w, "t").version.as_deref(), Some("3.4.23"), "the others have not upgraded yet");
    w.peers.units.values_mut().for_each(|peer| peer.record.version = "3.5.30".parse().ok());
    assert_eq!(publication(&w, "t").version.as_deref(), Some("3.5.30"));
}

/// Whoever compares logs must know which reports are older than the question.
#[test]
fn units_answer_an_inquiry_into_their_logs_until_all_have_a_quorum() {
    let mut w = settled(0, &three());
    let told = |w: &World| {
        let told = publication(w, "t").unit.into_iter().next();
        told.and_then(|(_, changes)| changes.get("log-inquiry").cloned().flatten())
    };
    assert_eq!(own_inquiry(&w), 1);
    let other = |w: &mut World, log: Option<LogEnd>| {
        let record = &mut w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record;
        (record.log, record.inquiry) = (log, Some(4));
    };
    let end = LogEnd { term: 3, index: 47 };
    other(&mut w, Some(end));
    assert_eq!(told(&w), Some("4".to_owned()), "this unit has a quorum");
    assert_eq!(own_inquiry(&w), 5, "nobody has answered this one yet");
    other(&mut w, None);
    assert_eq!(told(&w), None);
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    w.host.member.log_end = Reading::Known(end);
    assert_eq!(told(&w), Some("4".to_owned()));
    w.peers.own.insert("log-inquiry".to_owned(), "7".to_owned());
    assert_eq!((told(&w), own_inquiry(&w)), (None, 7), "it is open already");
}

#[test]
fn only_a_slow_restart_wakes_the_other_units() {
    let wakes = |step: StepKind, run_age_s: u64| {
        let mut w = settled(0, &three());
        w.attempts = Attempts { done: [step].into(), run_age_s, ..Attempts::default() };
        publication(&w, "t").unit.iter().any(|(_, changes)| changes.contains_key("slow-restart"))
    };
    assert!(wakes(StepKind::RestartService, 50) && wakes(StepKind::MoveData, 50));
    assert!(!wakes(StepKind::RestartService, 5));
    assert!(wakes(StepKind::Defragment, 5));
    assert!(!wakes(StepKind::WriteConfig, 50), "units that only wait would wake each other forever");
}

/// It started the cluster in a hook that Juju has discarded.
#[test]
fn a_departing_founder_publishes_its_member_for_those_who_need_it() {
    let mut w = settled(0, &three()[..1]);
    w.event = crate::event::Event::Leaving("cluster-relation-departed".into());
    w.peers.leaving = [w.unit.clone()].into();
    assert_eq!(publication(&w, "t").unit, [], "nobody stays");
    w.peers.expected.as_mut().unwrap().insert("etcd/1".parse().unwrap());
    let fails = |w: &World| crate::decide::why_hook_fails(w, &reason_of(crate::decide::next(w))).is_some();
    let told = publication(&w, "t").unit.remove(0).1;
    assert_eq!(told["client-url"].as_deref(), Some("https://10.0.0.1:2379"));
    assert!(!fails(&w), "Juju would discard it");
    let mut last = w.clone();
    last.event = crate::event::Event::Leaving("stop".into());
    assert!(fails(&last), "its machine would go");
    w.peers.own = told.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    assert!(fails(&w) && publication(&w, "t").unit.is_empty());
}

/// It has neither certificates nor etcd, and Juju has shown it no other unit yet.
#[test]
fn a_joining_unit_publishes_what_the_leader_does() {
    let mut leader = settled(0, &three());
    leader.leadership = Leadership::Leader;
    leader.related = vec![consumer("db:7"), consumer("proxy:8")];
    let (relation, agreed) = publication(&leader, "t").application.unwrap();
    let agreed: etcd_charm_ports::juju::Databag =
        agreed.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    let mut new = first_hook(3);
    (new.peers.relation, new.peers.application) = (Some(relation), agreed.clone());
    new.related = leader.related.clone();
    for relation in ["db:7", "proxy:8"] {
        assert_eq!(told(&new, relation), told(&leader, relation));
    }
    new.peers.own.insert("member-id".to_owned(), "67".to_owned());
    assert!(
        publication(&new, "t").unit.iter().all(|(id, _)| id.endpoint() != "db"),
        "a member keeps its own"
    );

    leader.peers.application = agreed;
    leader.related.clear();
    leader.unread = vec![Unread { relation: "db:7".parse().unwrap(), why: "denied".into() }];
    let ended = Changes::from([("published-proxy-8".to_owned(), None)]);
    assert_eq!(publication(&leader, "t").application.unwrap().1, ended);
}

/// The Python charm's pair ends without a newline; that of earlier revisions of this charm ends with one.
#[test]
fn a_refresh_rewrites_nothing_that_a_consumer_has() {
    for (relation, end) in [("db:7", ""), ("db:7", "\n"), ("proxy:8", "")] {
        let mut w = settled(0, &three());
        w.related = vec![consumer(relation)];
        let told =
            |w: &World| publication(w, "t").unit.into_iter().find(|(id, _)| id.to_string() == relation);
        for (key, value) in told(&w).unwrap().1 {
            let reversed: Vec<&str> = value.as_deref().unwrap().trim_end().rsplit(',').collect();
            let end = if key.starts_with("client_") { end } else { "" };
            w.related[0].published.insert(key, reversed.join(",") + end);
        }
        assert_eq!(told(&w), None, "{relation}");
    }
}

/// Only the leader settings show that the Python charm has run it.
#[test]
fn the_consumers_of_a_unit_that_was_always_alone_are_inherited() {
    let mut w = settled(0, &[member(0, false)]);
    let shared = include_str!("../../../../../ports/src/tls/fixtures/rsa.crt");
    w.related = vec![consumer("db:7")];
    w.related[0].published.insert("client_cert".into(), shared.into());
    w.peers.cluster.inherited = true;
    assert!(w.inherited_relations().is_empty(), "a unit that joins later only repeats what the leader says");
    w.peers.cluster.cluster = None;
    assert_eq!(w.inherited_relations(), ["db-7".to_owned()].into());
    assert!(w.client_names().is_empty());
}

#[test]
fn a_member_that_serves_after_a_boot_wakes_its_peers_once() {
    let mut w = settled(0, &three());
    w.booted_s = Some(w.now_s - 30);
    w.juju.peers.own.insert(SLOW_RESTART.into(), (w.now_s - 31).to_string());
    let mut down = w.clone();
    down.etcd.own_server = OwnServer::Down;
    assert_eq!(slow_restart(&down), None);

    let (key, value) = slow_restart(&w).unwrap();
    w.peers.own.insert(key, value.unwrap());
    w.now_s += 5;
    assert_eq!(slow_restart(&w), None);
}
