//! Single stories on the cluster of `rig::access`, whose oracle judges every step of them.

mod admission;
mod ca_change;
mod ca_schedule;
mod clients;
mod clock;
mod expiry;
mod migration;
mod prometheus;
mod requested_rotation;
mod revocation;

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::Certificate;

use super::{grants, listing, people, port_trust};
use crate::decide::Next;
use crate::relations::access::{AccessList, metrics_serial};
use crate::rig::access::{Cluster, server_ca, signed};
use crate::rig::check::enforce;
use crate::rig::worlds::consumer;
use crate::state::installation::Installation;
use crate::state::upgrade::PendingUpgrade;
use crate::step::Step;
use crate::world::*;

fn bag(pairs: &[(&str, &str)]) -> Databag {
    pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
}

impl Cluster {
    fn wait(&mut self, seconds: u64) {
        self.now_s += seconds;
        self.quiesce();
        assert_eq!(self.fault, None);
    }

    fn set(&mut self, option: &str, value: &str) {
        self.configure(option, value);
        self.wait(0);
    }

    /// The newest certificate of Kubernetes.
    fn given(&self) -> Certificate {
        self.clients[0].pairs.last().unwrap().leaf.clone()
    }

    /// How many members admit it at the peer port and at the client port.
    fn ports(&self, leaf: &Certificate) -> [usize; 2] {
        [0, 1].map(|port| self.admitting(port, leaf))
    }

    fn own(units: usize) -> Cluster {
        let mut cluster = Cluster::inherited(units);
        cluster.set("client_authority", "own");
        cluster.wait(600);
        cluster
    }
}

#[test]
fn a_refresh_closes_the_peer_port_with_two_restarts_each_and_leaves_the_client_port() {
    let mut cluster = Cluster::inherited(3);
    let before = cluster.given();
    cluster.wait(0);
    assert_eq!((cluster.ports(&before), cluster.restarts, cluster.given()), ([0, 3], 6, before));
    assert_eq!(cluster.world(2).host.user().as_deref(), Some("root"));
}

#[test]
fn what_a_client_had_works_until_its_time_is_over() {
    for units in [1, 3] {
        let mut cluster = Cluster::inherited(units);
        let before = cluster.given();
        cluster.set("client_authority", "own");
        assert_ne!(cluster.given(), before);
        cluster.wait(599);
        assert_eq!((cluster.admitting(1, &before), cluster.due_s()), (units, Some(cluster.now_s + 1)));
        cluster.wait(1);
        assert_eq!((cluster.ports(&before), cluster.ports(&cluster.given())), ([0, 0], [0, units]));
    }
}

#[test]
fn a_removed_relation_is_refused_for_good_and_an_unreadable_one_is_not() {
    let mut cluster = Cluster::own(3);
    let (given, restarts) = (cluster.given(), cluster.restarts);
    cluster.hide("k8s", true);
    cluster.wait(0);
    assert_eq!(cluster.admitting(1, &given), 3);
    cluster.unrelate("k8s");
    cluster.wait(0);
    assert_eq!((cluster.admitting(1, &given), cluster.restarts), (0, restarts + 3));
    // Not even the loss of the whole access list brings it back, or locks anybody out.
    cluster.application.clear();
    cluster.hook(1);
    cluster.wait(0);
    assert_eq!((cluster.admitting(1, &given), cluster.world(0).peers.access.has_own_clients), (0, true));
}

#[test]
fn a_revocation_does_not_wait_for_an_unfinished_upgrade() {
    let mut cluster = Cluster::own(1);
    let serial = cluster.given().serial;
    cluster.revoke(0).unwrap();
    let mut w = cluster.world(0).clone();
    let old = w.host.installed_snap().unwrap().clone();
    w.host.software.pending_upgrade = Some(PendingUpgrade::new(&Installation::AttachedByHand, old, None));
    let next = crate::decide::next(&w);
    assert!(matches!(&next, Next::Do(Step::WriteRevoked(all)) if all.contains(&serial)), "{next:?}");
    w.host.tls.credentials = None;
    assert_eq!(port_trust::update_revocation_list(&w), None, "etcd's directory may have been moved");
}

#[test]
fn a_new_unit_starts_with_what_the_cluster_uses() {
    let mut cluster = Cluster::own(3);
    let mut w = cluster.world(2).clone();
    let used = w.host.tls.port_trust.record.trust.clone();
    (w.host.tls.port_trust, w.host.disk.data, w.host.server.service) =
        (PortTrust::default(), Data::Empty, Service::Stopped);
    w.peers.own.clear();
    w.related.clear();
    let Some(Next::Do(Step::WritePortTrust(change))) = port_trust::sync_files(&w) else { panic!() };
    let own = Identity::Own(w.peers.access.authorities.clone().unwrap());
    assert_eq!((&change.record.trust, change.identity), (&used, Some(own)));
    w.host.tls.port_trust.record = change.record;
    assert_eq!(
        port_trust::update_revocation_list(&w),
        Some(Next::Do(Step::WriteRevoked([metrics_serial()].into())))
    );
}

#[test]
fn a_second_move_gets_the_whole_delay() {
    let mut cluster = Cluster::inherited(3);
    let before = cluster.given();
    cluster.relate("proxy");
    cluster.wait(0);
    cluster.wait(590);
    cluster.set("client_authority", "own");
    cluster.wait(599);
    assert_eq!(cluster.admitting(1, &before), 3);
    cluster.wait(1);
    assert_eq!(cluster.admitting(1, &before), 0);
}

#[test]
fn the_client_port_stays_open_if_the_option_is_taken_back_in_time() {
    for (seconds, admitting) in [(599, 3), (600, 0)] {
        let mut cluster = Cluster::inherited(3);
        let before = cluster.given();
        cluster.set("client_authority", "own");
        cluster.wait(seconds);
        cluster.set("client_authority", "auto");
        cluster.settle();
        assert_eq!(cluster.admitting(1, &before), admitting);
    }
}

#[test]
fn a_revocation_is_reported_only_if_the_pair_that_the_client_has_is_refused() {
    let mut cluster = Cluster::inherited(3);
    cluster.wait(0);
    assert!(cluster.revoke(0).unwrap_err().contains("client_authority=own"));
    cluster.set("client_authority", "own");
    assert!(cluster.revoke(0).unwrap_err().contains("still accept"));
    cluster.wait(600);
    let stolen = cluster.given();
    assert_eq!((stolen.common_name.as_deref(), cluster.revoke(0)), (Some("client"), Ok(())));
    cluster.wait(0);
    assert_eq!((cluster.admitting(1, &stolen), cluster.admitting(1, &cluster.given())), (0, 3));
}

#[test]
fn no_revocation_is_reported_while_a_member_has_still_to_restart() {
    let mut cluster = Cluster::inherited(3);
    cluster.set("client_authority", "own");
    cluster.now_s += 600;
    (0..3).for_each(|at| cluster.hook(at));
    cluster.stop(2);
    cluster.wait(0);
    assert!(cluster.admitting(1, &cluster.clients[0].pairs[0].leaf) > 0);
    assert!(cluster.revoke(0).unwrap_err().contains("still accept"));
}

#[test]
fn a_relation_of_the_python_charm_gets_time_to_load_the_pair_that_confines_it() {
    let mut cluster = Cluster::own(3);
    cluster.set("client_access", "by_role");
    let before = cluster.given();
    cluster.set("client_prefixes", "*=/registry/");
    cluster.wait(599);
    assert_eq!((cluster.admitting(1, &before), cluster.given().common_name), (3, Some("k8s-db-1".into())));
    cluster.wait(1);
    assert_eq!(cluster.admitting(1, &before), 0);
}

#[test]
fn a_renewed_certificate_of_a_consumer_leaves_the_one_before_its_time() {
    let mut cluster = Cluster::own(3);
    cluster.upgrade();
    cluster.relate("shop");
    cluster.set("client_access", "by_role");
    cluster.renew();
    let admitting =
        |it: &Cluster| Vec::from_iter(it.clients[1].pairs.iter().map(|pair| it.admitting(1, &pair.leaf)));
    for (seconds, expected) in [(0, [3, 3]), (599, [3, 3]), (1, [0, 3])] {
        cluster.wait(seconds);
        assert_eq!(admitting(&cluster), expected);
    }
}

#[test]
fn the_server_certificate_is_trusted_only_for_the_gateway_of_3_4() {
    let mut w = Cluster::own(1).world(0).clone();
    let server = w.host.tls.credentials.as_ref().unwrap().server_certificate.clone();
    assert!(w.host.tls.port_trust.files[1].contains(&server));
    w.host.software.snap = Reading::Known(Some(etcd_charm_ports::host::Installed {
        revision: "x2".into(),
        version: "3.5.21".into(),
    }));
    let Some(Next::Do(Step::WritePortTrust(change))) = port_trust::sync_files(&w) else { panic!() };
    assert!(change.restart && !change.files[1].contains(&server));
}

#[test]
fn revocations_and_grants_outlast_the_loss_of_the_keys() {
    let mut cluster = Cluster::own(1);
    cluster.revoke(0).unwrap();
    let before = AccessList::read(&cluster.application);
    cluster.lose_secret();
    let w = cluster.world(0);
    assert!(!before.revoked.is_empty() && w.peers.access.revoked == before.revoked);
    assert!(w.peers.access.authorities.is_none() && w.peers.access.grants.keys().eq(before.grants.keys()));
    assert!(people::revoke(w, "client").is_err());
}

#[test]
fn a_change_of_the_server_ca_ends_all_connections_once_the_clients_have_had_their_time() {
    let mut cluster = Cluster::own(3);
    // etcd 3.4 restarts for every new server certificate anyway.
    let snap = etcd_charm_ports::host::Installed { revision: "x2".into(), version: "3.5.21".into() };
    for unit in &mut cluster.units {
        unit.world.host.software.snap = Reading::Known(Some(snap.clone()));
    }
    cluster.wait(0);
    cluster.restarts = 0;
    cluster.change_server_ca();
    cluster.wait(0);
    assert_eq!(cluster.restarts, 0);
    cluster.wait(600);
    assert_eq!(cluster.restarts, 3);
}

/// The user and the rights that `list-clients` shows for this application.
fn listed(w: &World, application: &str) -> String {
    let all = listing::clients(w, &w.etcd.users);
    let client = all.iter().find(|client| client.handle.starts_with(application)).unwrap();
    format!("{}: {}", client.user, client.rights)
}

#[test]
fn a_client_is_listed_as_confined_only_if_it_is() {
    let mut cluster = Cluster::own(1);
    cluster.upgrade();
    cluster.relate("calico");
    cluster.relate("proxy");
    cluster.configure("client_access", "by_role");
    cluster.set("client_prefixes", "calico=/calico/ proxy=/proxy/");
    assert_eq!(listed(cluster.world(0), "calico"), "calico-db-2: only /calico/");
    assert!(listed(cluster.world(0), "proxy").contains(": not restricted"));

    let mut w = cluster.world(0).clone();
    w.etcd.users = Reading::Unknown("timed out".into());
    assert!(listed(&w, "calico").contains("unconfirmed"));
    cluster.users.is_on = false;
    assert!(listed(cluster.world(0), "calico").contains(": not restricted"));
    cluster.users.is_on = true;
    cluster.users.users.get_mut("calico-db-2").unwrap().insert("root".into());
    assert!(listed(cluster.world(0), "calico").contains(": not restricted"));
}

/// The server CA of this cluster issues no pairs for single relations.
#[test]
fn a_client_that_falls_back_to_the_shared_pair_is_listed_with_that_user() {
    let mut cluster = Cluster::inherited(1);
    cluster.wait(0);
    cluster.relate("calico");
    cluster.wait(0);
    let w = cluster.world(0);
    assert_eq!(w.peers.access.grants["db-2"].name, "calico-db-2");
    assert_eq!(listed(w, "calico"), "client: not restricted");
}
