//! No new restricted client gets credentials on an etcd that cannot restrict it.

use super::*;
use crate::decide::trust::access::admission;
use crate::reason::Flag;

/// Three units on etcd 3.4 that restrict every client but Kubernetes.
fn restricting() -> Cluster {
    let mut cluster = Cluster::own(3);
    cluster.configure("client_access", "by_role");
    cluster.set("client_prefixes", "*=/sandbox/ k8s=* shop=/shop/");
    cluster
}

fn has_credentials(cluster: &mut Cluster, name: &str) -> bool {
    listing::clients(cluster.world(0), &Reading::Unknown(String::new()))
        .iter()
        .any(|it| it.handle.starts_with(name))
}

#[test]
fn a_new_relation_is_admitted_once_its_restriction_is_lifted() {
    let mut cluster = restricting();
    cluster.relate("calico");
    cluster.wait(0);
    assert!(cluster.clients[1].pairs.is_empty());
    let expected = "calico gets no credentials: etcd 3.4.23 cannot restrict a \
        client to key prefixes; upgrade all members to 3.5.33 or later, or lift the restriction by adding calico=* \
        to client_prefixes";
    let warning = admission::refused(cluster.world(0)).unwrap();
    assert_eq!(warning.to_string(), expected);
    assert!(warning.has(Flag::EndsByHook));
    cluster.set("client_prefixes", "*=/sandbox/ k8s=* calico=*");
    assert!(!cluster.clients[1].pairs.is_empty());
}

#[test]
fn new_clients_are_admitted_only_once_every_member_is_upgraded() {
    let mut cluster = restricting();
    cluster.relate("shop");
    cluster.wait(0);
    let warning = admission::refused(cluster.world(0)).unwrap().to_string();
    assert!(warning.ends_with("upgrade all members to 3.5.33 or later"), "{warning}");
    assert!(!has_credentials(&mut cluster, "shop"));
    assert_eq!(people::check_restriction(cluster.world(0), "patroni", true), Ok(()));

    cluster.upgrade();
    let mut mixed = cluster.world(0).clone();
    mixed.peers.units.values_mut().next().unwrap().record.version = "3.5.32".parse().ok();
    assert!(people::check_restriction(&mixed, "alice", false).unwrap_err().contains("etcd 3.5.32 cannot"));
    cluster.wait(0);
    assert!(has_credentials(&mut cluster, "shop"));
    assert_eq!(people::check_restriction(cluster.world(0), "alice", false), Ok(()));
}

#[test]
fn an_invalid_option_admits_no_client_that_may_be_restricted() {
    let mut cluster = restricting();
    cluster.configure("snapshot_count", "many");
    cluster.relate("calico");
    cluster.wait(0);
    assert!(!has_credentials(&mut cluster, "calico"));
}

#[test]
fn existing_clients_are_restricted_and_replaced_and_the_leak_is_reported() {
    let mut cluster = Cluster::own(3);
    cluster.relate("calico");
    cluster.pack("alice");
    cluster.wait(0);
    cluster.configure("client_access", "by_role");
    cluster.set("client_prefixes", "*=/sandbox/");
    cluster.settle();
    for at in 0..3 {
        cluster.revoke(at).unwrap();
    }
    cluster.pack("alice");
    cluster.wait(0);
    for name in ["k8s", "calico", "alice"] {
        let listed = listed(cluster.world(0), name);
        assert!(listed.ends_with("only /sandbox/ (but can watch all keys on etcd 3.4.23)"), "{listed}");
    }
    let expected = "active Healthy with 3 known peers (restricted clients can watch all keys on etcd 3.4.23: upgrade \
        to 3.5.33 or later)";
    assert_eq!(cluster.status(1), expected);
}

#[test]
fn prometheus_is_never_refused() {
    let mut w = restricting().world(0).clone();
    w.related.push(consumer("prometheus:9"));
    assert!(grants::current(&w).grants.contains_key("prometheus-9"));
}
