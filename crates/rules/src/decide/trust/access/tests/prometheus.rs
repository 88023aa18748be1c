//! Prometheus gets a certificate that only the monitor service accepts.

use super::*;
use crate::decide::trust::access::handed;
use crate::issuing;
use crate::rig::access::steps::record_access;

const TAG: &str = "prometheus-9";

/// The leader's world after the hook that relates Prometheus.
fn with_prometheus(cluster: &mut Cluster) -> World {
    let mut w = cluster.world(0).clone();
    w.related.push(consumer("prometheus:9"));
    record_access(&mut w);
    w
}

#[test]
fn no_member_admits_prometheus_even_before_its_next_hook() {
    for mode in ["own", "relation"] {
        let mut cluster = Cluster::inherited(3);
        cluster.configure("client_authority", mode);
        cluster.settle();
        let w = with_prometheus(&mut cluster);
        let (pair, _) = handed::credentials(&w, w.related.last().unwrap()).unwrap();
        assert_eq!(Some(&pair), w.peers.access.grants[TAG].pair().as_ref(), "{mode}");
        assert_eq!(cluster.ports(&Certificate::leaf(&pair.certificate).unwrap()), [0, 0], "{mode}");
        assert_eq!(listed(&w, "client-prometheus"), "client-prometheus-9: metrics only", "{mode}");
        assert_eq!(port_trust::sync_files(&w), None, "{mode}");
    }
}

#[test]
fn the_certificate_from_an_earlier_release_is_rejected_and_the_shared_one_is_not() {
    let mut cluster = Cluster::inherited(1);
    cluster.wait(0);
    let mut w = with_prometheus(&mut cluster);
    let shared = Certificate::leaf(&w.host.shared_pair().unwrap().certificate).unwrap().serial;
    let ca = w.peers.access.authorities.clone().unwrap().clients;
    let pair = issuing::client(&ca, "client-prometheus-9", None).unwrap();
    let earlier = Certificate::leaf(&pair.certificate).unwrap().serial;
    let grant = w.peers.access.grants.get_mut(TAG).unwrap();
    grant.renew(pair.certificate, Some(pair.key));
    grant.serials.insert(shared);
    let revoked = Step::WriteRevoked([earlier, metrics_serial()].into());
    assert_eq!(port_trust::update_revocation_list(&w), Some(Next::Do(revoked)));
}

#[test]
fn removing_prometheus_restarts_no_member() {
    let mut w = with_prometheus(&mut Cluster::own(1));
    w.related.pop();
    let access = grants::current(&w);
    assert!(!access.grants.contains_key(TAG));
    assert_eq!(access.epoch, w.peers.access.epoch);
}
