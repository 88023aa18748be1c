//! A member that cannot restart after a revocation resets its clients' connections.

use std::time::Duration;

use super::*;
use crate::decide::{Waiting, next};
use crate::event::Event;
use crate::rig::worlds::three;
use crate::step::StepKind;

/// Three units with Kubernetes and the person `alice`.
fn with_alice() -> Cluster {
    let mut cluster = Cluster::own(3);
    cluster.pack("alice");
    cluster.wait(0);
    cluster.restarts = 0;
    cluster
}

#[test]
fn beside_a_lost_member_each_revocation_causes_one_reset_and_a_later_restart() {
    let mut cluster = with_alice();
    cluster.stop(2);
    cluster.revoke(1).unwrap();
    cluster.wait(0);
    assert_eq!((cluster.resets, cluster.restarts), (2, 0));
    assert!(cluster.clients[1].watches[..2].iter().all(|watch| watch.is_empty()));
    cluster.unrelate("k8s");
    cluster.wait(300);
    assert_eq!((cluster.resets, cluster.restarts), (4, 0));
    cluster.is_stuck = false;
    cluster.wait(0);
    assert_eq!((cluster.resets, cluster.restarts), (4, 3));
}

#[test]
fn an_invalid_option_does_not_keep_a_revoked_client_connected() {
    let mut cluster = with_alice();
    cluster.set("snapshot_count", "many");
    cluster.revoke(1).unwrap();
    cluster.wait(0);
    assert_eq!((cluster.resets, cluster.restarts), (3, 0));
}

#[test]
fn a_revocation_that_has_had_its_restart_causes_no_reset_later() {
    let mut cluster = with_alice();
    cluster.revoke(1).unwrap();
    cluster.wait(0);
    cluster.stop(2);
    cluster.units[0].world.host.server.restart_due = Some(RestartDue::default());
    cluster.wait(0);
    assert_eq!((cluster.resets, cluster.restarts), (0, 3));
}

#[test]
fn the_end_of_a_renewed_certificate_is_no_revocation() {
    let mut cluster = Cluster::own(3);
    cluster.upgrade();
    cluster.relate("shop");
    cluster.set("client_access", "by_role");
    cluster.renew();
    cluster.wait(0);
    let before = cluster.world(0).peers.access.epoch;
    cluster.wait(600);
    let access = &cluster.world(0).peers.access;
    assert_eq!((access.epoch, access.revocation_epoch), (before + 1, 0));
}

/// The leader's world when its restart for a revocation has just been refused, because etcd/2 is down.
fn refused() -> World {
    let mut cluster = with_alice();
    cluster.stop(2);
    cluster.revoke(1).unwrap();
    while cluster.units[0].world.host.server.restart_due.is_none() {
        cluster.advance(0, true);
    }
    let mut w = cluster.world(0).clone();
    w.attempts.refused.insert(StepKind::RestartService);
    w
}

#[test]
fn no_run_keeps_trying_to_restart_beside_a_lost_member() {
    let mut w = refused();
    let Next::Do(Step::ResetConnections { epoch }) = next(&w) else { panic!("{:?}", next(&w)) };
    w.host.tls.port_trust.record.reset_epoch = epoch;
    assert!(matches!(next(&w), Next::Wait(Waiting::Members(_))));
    w.event = Event::Action("revoke-client".into());
    w.attempts.refused.clear();
    assert!(matches!(next(&w), Next::Done(_)), "an action does not even try");
}

#[test]
fn the_turn_of_another_member_causes_no_reset() {
    let mut w = refused();
    w.etcd.restart_holders.insert("etcd/2".parse().unwrap(), Duration::from_secs(5));
    assert_eq!(next(&w), Next::Do(Step::RestartService));
    w.attempts.failed.insert(StepKind::RestartService, "waiting for etcd/2 to finish".into());
    assert!(matches!(next(&w), Next::Done(_)));
    w.etcd.health.insert(three()[1].id, Health::Unhealthy("unreachable".into()));
    assert!(matches!(next(&w), Next::Do(Step::ResetConnections { .. })));
}
