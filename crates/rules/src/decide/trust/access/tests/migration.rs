//! `client_authority=auto` ends in `own`, after two notices.

use etcd_charm_ports::times;

use super::*;
use crate::decide::trust::access::requested_rotation::{RemainingAccess, plan};
use crate::decide::trust::ca_schedule::{Cause, admitted_until};
use crate::relations::access::Holder;
use crate::relations::port_trust::{Notice, UnitPortTrust};

const NOTICE_S: u64 = 14 * 86_400;

/// A cluster right after its refresh, and the certificate that Kubernetes had before.
fn refreshed(units: usize) -> (Cluster, Certificate) {
    let mut cluster = Cluster::inherited(units);
    let old = cluster.given();
    cluster.wait(0);
    (cluster, old)
}

fn assert_announces(cluster: &mut Cluster, words: &str) {
    let expected = format!("{words} on {}", times::day(cluster.now_s + NOTICE_S));
    for at in 0..cluster.units.len() {
        let status = cluster.status(at);
        assert!(status.starts_with("active Healthy"), "{status}");
        assert!(status.contains(&expected), "{status}");
        assert!(!status.contains("Changing the CA"), "{status}");
    }
}

#[test]
fn clients_switch_after_the_first_notice_and_the_server_ca_is_dropped_after_the_second() {
    for units in [1, 3] {
        let (mut cluster, old) = refreshed(units);
        assert_announces(&mut cluster, "will get new client certificates");
        assert_eq!(cluster.due_s(), Some(cluster.now_s + NOTICE_S));
        let end = admitted_until(cluster.world(0), &old, Holder::Shared);
        assert_eq!((end.at_s, end.cause), (cluster.now_s + 2 * NOTICE_S, Cause::ServerCaDrop));
        cluster.wait(NOTICE_S - 1);
        assert_eq!(cluster.given(), old);

        let restarts = cluster.restarts;
        cluster.wait(1);
        assert_ne!(cluster.given(), old);
        assert_announces(&mut cluster, "will stop working");
        let shared = Certificate::leaf(&people::shared(cluster.world(0)).unwrap().certificate).unwrap();
        assert_eq!(plan(cluster.world(0)).unwrap().remaining_access, Some(RemainingAccess::ProvidersKeys));
        cluster.wait(NOTICE_S - 1);
        assert_eq!((cluster.admitting(1, &old), cluster.restarts), (units, restarts));

        cluster.wait(1);
        let admitting = [&old, &shared, &cluster.given()].map(|leaf| cluster.admitting(1, leaf));
        assert_eq!((admitting, cluster.restarts), ([0, units, units], restarts + units));
        assert!(!cluster.status(0).contains('('), "{}", cluster.status(0));
    }
}

#[test]
fn relation_keeps_the_old_certificates_and_a_return_to_auto_begins_anew() {
    let (mut cluster, old) = refreshed(3);
    cluster.wait(NOTICE_S - 1);
    cluster.set("client_authority", "relation");
    cluster.wait(3 * NOTICE_S);
    assert_eq!(cluster.given(), old);
    assert_eq!(cluster.status(0), "active Healthy with 3 known peers");
    cluster.set("client_authority", "auto");
    assert_announces(&mut cluster, "will get new client certificates");
}

#[test]
fn own_during_the_second_notice_still_gives_clients_their_delay() {
    let (mut cluster, old) = refreshed(3);
    cluster.wait(NOTICE_S);
    cluster.set("client_authority", "own");
    cluster.wait(599);
    assert_eq!(cluster.admitting(1, &old), 3);
    cluster.wait(1);
    assert_eq!(cluster.admitting(1, &old), 0);
}

#[test]
fn a_date_passes_only_when_a_majority_says_so() {
    let (mut cluster, old) = refreshed(3);
    cluster.set("ca_change_delay", "0");
    for (at, has_switched) in [(0, false), (2, true)] {
        cluster.units[at].world.peers.own.insert(Notice::Switch.key().to_owned(), "1".to_owned());
        cluster.wait(0);
        assert_eq!(cluster.given() != old, has_switched);
    }
}

#[test]
fn the_days_begin_anew_after_an_earlier_release_has_run() {
    let (mut cluster, _) = refreshed(3);
    cluster.now_s += 3 * NOTICE_S;
    for unit in &mut cluster.units {
        let bag = &mut unit.world.peers.own;
        let rewritten = UnitPortTrust { notices_over: None, ..UnitPortTrust::read(bag) };
        bag.insert("gates".to_owned(), serde_json::json!(rewritten).to_string());
    }
    cluster.wait(0);
    assert_announces(&mut cluster, "will get new client certificates");
}

#[test]
fn the_switch_waits_for_a_member_that_is_down() {
    let (mut cluster, old) = refreshed(3);
    cluster.stop(2);
    cluster.wait(2 * NOTICE_S);
    assert_eq!(cluster.given(), old);
    cluster.is_stuck = false;
    cluster.wait(0);
    assert_announces(&mut cluster, "will stop working");
}

#[test]
fn the_drop_waits_for_another_change_of_ca() {
    let (mut cluster, old) = refreshed(3);
    cluster.wait(NOTICE_S);
    cluster.wait(NOTICE_S - 1);
    cluster.rotate_ca();
    cluster.wait(1);
    assert!(cluster.world(0).is_rotating());
    assert!(!cluster.world(0).peers.access.has_own_clients);
    cluster.settle();
    assert_eq!(cluster.admitting(1, &old), 0);
}
