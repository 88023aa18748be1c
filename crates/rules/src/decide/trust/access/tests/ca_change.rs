//! The status during a change of CAs.

use crate::decide::next;
use crate::decide::trust::ca_change::packs_old_server_ca;
use crate::rig::access::Cluster;
use crate::rig::worlds::done;
use crate::world::ServerCaReply;

impl Cluster {
    pub(super) fn status(&mut self, at: usize) -> String {
        done(next(self.world(at))).to_string()
    }
}

#[test]
fn closing_the_client_port_is_waiting_until_its_last_restart() {
    let mut cluster = Cluster::inherited(3);
    cluster.wait(0);
    cluster.set("client_authority", "own");
    for at in 0..3 {
        let status = cluster.status(at);
        assert!(status.starts_with("waiting Changing the CA: step 2 of 3: clients have until "), "{status}");
    }
    cluster.wait(600);
    assert_eq!(cluster.status(1), "active Healthy with 3 known peers");
}

#[test]
fn opening_the_client_port_is_waiting_only_until_its_last_restart() {
    let mut cluster = Cluster::own(3);
    cluster.configure("client_authority", "relation");
    cluster.hook(0);
    assert_eq!(
        cluster.status(0),
        "waiting Changing the CA: step 1 of 3: waiting until etcd/1 trusts the new CA"
    );
    cluster.wait(0);
    let status = cluster.status(0);
    assert!(
        status.starts_with("active Healthy with 3 known peers (Changing the CA: step 2 of 3: "),
        "{status}"
    );
}

#[test]
fn the_report_keeps_the_warnings_and_follows_a_blocked_status() {
    let mut cluster = Cluster::own(3);
    cluster.rotate_ca();
    cluster.wait(0);
    let mut w = cluster.world(0).clone();
    w.host.disk.kept.percent = 11;
    let status = done(next(&w));
    assert!(status.message.ends_with("run the remove-old-data action)"), "{status}");
    assert_eq!(
        status.summary.unwrap(),
        "Changing the CA: CA rotation, step 2 of 3: clients have until 2033-05-18 03:53:20 UTC to reload (+1 more)"
    );
    w.server_ca.relation = None;
    let status = done(next(&w)).to_string();
    assert!(
        status.starts_with("blocked Missing relation") && status.contains("CA rotation, step 2"),
        "{status}"
    );
}

#[test]
fn named_clients_get_the_delay_only_in_a_requested_change_of_the_server_ca() {
    for is_requested in [true, false] {
        let mut cluster = Cluster::own(3);
        cluster.unrelate("k8s");
        cluster.pack("alice");
        cluster.wait(0);
        let server = |cluster: &mut Cluster| cluster.world(2).host.tls.credentials.as_ref().unwrap().server();
        let before = server(&mut cluster);
        cluster.change_server_ca();
        for unit in cluster.units.iter_mut().filter(|_| is_requested) {
            unit.world.server_ca.relation = Some(("certificates:9".parse().unwrap(), "vault".to_owned()));
        }
        cluster.wait(0);
        cluster.wait(580);
        assert_eq!(server(&mut cluster) == before, is_requested);
        assert_eq!(packs_old_server_ca(cluster.world(0)), is_requested);
        cluster.wait(20);
        assert_ne!(server(&mut cluster), before);
        assert_eq!(cluster.status(2), "active Healthy with 3 known peers");
    }
}

#[test]
fn only_a_new_provider_that_has_not_answered_keeps_the_unit_waiting() {
    let mut w = Cluster::own(3).world(1).clone();
    w.server_ca.answer = ServerCaReply::Nothing;
    assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers");
    w.server_ca.relation = Some(("certificates:9".parse().unwrap(), "vault".to_owned()));
    let waits = "waiting Changing the CA: step 1 of 3: waiting for a certificate from vault";
    assert_eq!(done(next(&w)).to_string(), waits);
}
