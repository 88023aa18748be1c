//! What the operator sees of `rotate-ca`, and what becomes of named clients.

use crate::decide::trust::access::requested_rotation::{RemainingAccess, plan, why_not_start};
use crate::decide::trust::ca_change;
use crate::rig::access::Cluster;

fn progress(cluster: &mut Cluster) -> String {
    ca_change::progress(cluster.world(0)).map(|progress| progress.to_string()).unwrap_or_default()
}

#[test]
fn only_a_named_client_with_new_credentials_outlasts_the_rotation() {
    let mut cluster = Cluster::own(3);
    cluster.pack("alice");
    cluster.pack("dave");
    cluster.rotate_ca();
    cluster.stop(2);
    cluster.wait(0);
    assert!(progress(&mut cluster).starts_with("Changing the CA: CA rotation, step 1 of 3: "));
    assert!(plan(cluster.world(0)).unwrap_err().contains("already in progress"));
    cluster.is_stuck = false;
    cluster.wait(0);
    assert_eq!(
        progress(&mut cluster),
        "Changing the CA: CA rotation, step 2 of 3: clients have until 2033-05-18 03:53:20 UTC to load their new \
         certificates; the change continues after that"
    );
    cluster.pack("alice");
    cluster.wait(600);
    assert_eq!(progress(&mut cluster), "");
    assert_eq!(Vec::from_iter(plan(cluster.world(0)).unwrap().named_clients), ["alice"]);
    let admitted = cluster.clients[1..].iter().map(|person| cluster.ports(&person.pairs[0].leaf));
    assert_eq!(Vec::from_iter(admitted), [[0, 0], [0, 0], [0, 3]]);
}

#[test]
fn named_clients_get_the_delay_without_a_related_application() {
    for units in [1, 3] {
        let mut cluster = Cluster::own(units);
        cluster.unrelate("k8s");
        cluster.pack("alice");
        cluster.wait(0);
        let old = cluster.clients[1].pairs[0].leaf.clone();
        cluster.rotate_ca();
        for seconds in [0, 599] {
            cluster.wait(seconds);
            assert!(progress(&mut cluster).contains("step 2 of 3: clients have until "));
            assert_eq!(cluster.ports(&old), [0, units]);
            cluster.pack("alice");
        }
        cluster.wait(1);
        assert_eq!((progress(&mut cluster), cluster.ports(&old)), (String::new(), [0, 0]));
    }
}

#[test]
fn the_plan_says_which_keys_keep_their_access() {
    let mut cluster = Cluster::inherited(1);
    cluster.settle();
    let open = plan(cluster.world(0)).unwrap();
    assert_eq!(open.remaining_access, Some(RemainingAccess::ProvidersKeys));
    assert!(!open.replaces_server_keys && !open.replaces_shared && open.new_certificates.is_empty());
    let mut w = Cluster::own(1).world(0).clone();
    let closed = plan(&w).unwrap();
    assert_eq!(closed.remaining_access, None);
    assert!(closed.replaces_server_keys && closed.replaces_shared && closed.new_certificates.contains("k8s"));
    w.server_ca.relation = None;
    assert_eq!(plan(&w).unwrap().remaining_access, Some(RemainingAccess::ServerKeys));
}

/// Its CAs are replaced, and only the provider's answer is missing.
fn with_silent_provider() -> Cluster {
    let mut cluster = Cluster::own(3);
    cluster.is_provider_silent = true;
    let old = cluster.given();
    cluster.rotate_ca();
    cluster.wait(0);
    assert!(progress(&mut cluster).contains("; also waiting for a new server key from easyrsa; "));
    cluster.wait(600);
    assert_eq!(cluster.ports(&old), [0, 0]);
    cluster
}

#[test]
fn a_silent_provider_delays_only_the_server_keys() {
    let mut cluster = with_silent_provider();
    let waits = "waiting Changing the CA: CA rotation, step 3 of 3: waiting for a new server key from easyrsa; if it \
        cannot issue one: juju config etcd certificate_authority=internal";
    assert_eq!(cluster.status(1), waits);
    cluster.is_provider_silent = false;
    cluster.wait(0);
    assert_eq!(cluster.status(1), "active Healthy with 3 known peers");
}

#[test]
fn a_rotation_ends_when_the_provider_is_removed() {
    let mut cluster = with_silent_provider();
    cluster.theft.server_certificates.clear();
    cluster.units.iter_mut().for_each(|unit| unit.world.server_ca.relation = None);
    cluster.wait(0);
    assert!(cluster.status(1).starts_with("blocked Missing relation to certificate authority."));
}

#[test]
fn a_rotation_can_be_planned_but_not_started_while_a_member_is_down() {
    let mut cluster = Cluster::own(3);
    assert_eq!(why_not_start(cluster.world(0)), None);
    cluster.stop(2);
    let why = why_not_start(cluster.world(0)).unwrap();
    assert!(why.starts_with("etcd/2 is down") && why.contains("stolen, remove its unit first"), "{why}");
    assert!(plan(cluster.world(0)).is_ok());
}

#[test]
fn no_rotation_starts_while_a_departing_unit_could_read_the_new_keys() {
    let mut w = Cluster::own(3).world(0).clone();
    w.peers.leaving.insert("etcd/2".parse().unwrap());
    assert!(plan(&w).unwrap_err().starts_with("a unit that is being removed"));
}
