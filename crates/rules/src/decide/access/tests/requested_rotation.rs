//! What the operator sees of `rotate-ca`, and what becomes of named clients.

use crate::decide::access::requested_rotation::{plan, why_not_start};
use crate::decide::ca_change;
use crate::decide::rig::access::Cluster;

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
        "Changing the CA: CA rotation, step 2 of 3: clients have until 2033-05-18 03:53:20 UTC to load their new certificates"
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
fn the_plan_says_when_clients_keep_the_providers_certificates() {
    let mut cluster = Cluster::inherited(1);
    cluster.settle();
    let open = plan(cluster.world(0)).unwrap();
    assert!(open.admits_provider && !open.replaces_shared && open.new_certificates.is_empty());
    let closed = plan(Cluster::own(1).world(0)).unwrap();
    assert!(!closed.admits_provider && closed.replaces_shared && closed.new_certificates.contains("k8s"));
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
