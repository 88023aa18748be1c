//! The dates that the charm prints, held against what the cluster does when they come.

use etcd_charm_ports::tls::{self, Bundle};

use super::*;
use crate::decide::trust::ca_schedule::{Cause, End, admitted_until, note, note_changes_s, packed_until};
use crate::options::CertificateAuthority;
use crate::relations::access::Holder;
use crate::rig::worlds::done;
use crate::{decide, issuing};

const DAY_S: u64 = 86_400;

fn shared_until(w: &World) -> End {
    packed_until(w, &people::shared(w).unwrap().certificate, Holder::Shared).unwrap()
}

#[test]
fn the_shared_pair_works_until_the_printed_time_which_is_announced_months_ahead() {
    let mut cluster = Cluster::own(1);
    let leaf = Certificate::leaf(&people::shared(cluster.world(0)).unwrap().certificate).unwrap();
    let end = shared_until(cluster.world(0));
    assert_eq!(end.cause, Cause::ClientCaChange);

    cluster.wait(end.at_s - cluster.now_s - 90 * DAY_S - 1);
    assert_eq!(note(cluster.world(0)), None);
    assert_eq!(note_changes_s(cluster.world(0)), Some(cluster.now_s + 1));
    cluster.wait(1);
    let status = done(decide::next(cluster.world(0))).to_string();
    assert!(status.contains("(the client CA will be rotated on 2040-01-05: plan to "), "{status}");
    let mut watched = cluster.world(0).clone();
    watched.related.push(consumer("cos-agent:9"));
    let Next::Do(Step::StartMonitor(unit)) = decide::next(&watched) else { panic!() };
    assert!(unit.contains(&format!(" ca-change={} ", end.at_s)), "{unit}");

    cluster.wait(90 * DAY_S - 1);
    assert_eq!(cluster.ports(&leaf), [0, 1]);
    cluster.wait(1);
    cluster.wait(600);
    assert_eq!(cluster.ports(&leaf), [0, 0]);
    assert_eq!(note(cluster.world(0)), None);
}

#[test]
fn a_persons_pair_outlasts_the_client_ca_but_its_archive_ends_with_the_internal_ca() {
    let mut w = Cluster::own(1).world(0).clone();
    let internal = issuing::server_ca("etcd", w.now_s).unwrap().certificate;
    w.server_ca.kind = CertificateAuthority::Internal;
    w.host.tls.certificates.as_mut().unwrap().trusted = Bundle::parse(&internal).unwrap();
    w.peers.server_ca_record.certificate = Some(internal);
    w.now_s += 2420 * DAY_S;
    let both = "the client CA will be rotated on 2040-01-05, and the server CA will be rotated on 2040-01-15";
    assert_eq!(note(&w).unwrap().to_string().split(':').next(), Some(both));

    let (ca, until_s) = people::signing_ca_and_expiry(&w, "alice", 1095).unwrap();
    let pem = issuing::client(&ca, "alice", Some(until_s)).unwrap().certificate;
    assert_eq!(admitted_until(&w, &Certificate::leaf(&pem).unwrap(), Holder::Person).at_s, until_s);
    let end = packed_until(&w, &pem, Holder::Person).unwrap();
    assert_eq!(end.cause, Cause::ServerCaChange);
    assert!(
        !w.peers.server_ca_record.wants_authority(end.at_s - 1)
            && w.peers.server_ca_record.wants_authority(end.at_s)
    );
}

#[test]
fn an_archive_that_a_change_under_way_will_break_is_promised_no_time() {
    let mut cluster = Cluster::inherited(1);
    cluster.wait(0);
    let at_once = End { at_s: cluster.now_s, cause: Cause::ServerCaChange };
    cluster.change_server_ca();
    assert_eq!(shared_until(cluster.world(0)), at_once, "it lacks the new CA");
    cluster.wait(0);
    assert_eq!(shared_until(cluster.world(0)), at_once, "its pair is from the old CA");
    cluster.wait(600);
    assert_eq!(shared_until(cluster.world(0)).cause, Cause::ServerCaDrop);
}

#[test]
fn a_certificate_from_the_server_ca_ends_with_that_ca() {
    let mut cluster = Cluster::inherited(1);
    cluster.set("client_authority", "relation");
    let mut w = cluster.world(0).clone();
    let ends_s = w.now_s + DAY_S;
    let validity = tls::Validity { not_before_s: 0, not_after_s: tls::seconds(ends_s) };
    let ca = tls::Authority::create("short-lived", validity).unwrap();
    w.host.tls.certificates.as_mut().unwrap().trusted = Bundle::parse(&ca.certificate_pem).unwrap();
    let leaf = Certificate::leaf(&signed(&ca, "client", &[]).certificate).unwrap();
    assert_eq!(admitted_until(&w, &leaf, Holder::Db), End { at_s: ends_s, cause: Cause::ServerCaLifetime });
}
