//! Which pair a related application gets, for each kind of authority and while one replaces another.

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::{Authority, Request, Validity};

use super::*;
use crate::decide::next;
use crate::decide::reports::publication::publication;
use crate::decide::trust::certificates::internal_authority;
use crate::options::CertificateAuthority;
use crate::relations::certificates::ask_for_clients;
use crate::rig::worlds::{consumer, done, settled, three};
use crate::world::{Credentials, InstalledCertificates, Leadership, RestartDue, Unread};

const VALIDITY: Validity =
    Validity { not_before_s: 2_000_000_000 - 60, not_after_s: 2_000_000_000 + 9 * 86_400 };

fn authority() -> Authority {
    Authority::create("etcd", VALIDITY).unwrap()
}

fn pair_of(authority: &Authority, name: &str) -> Pair {
    let asked = Request::new(name, &[]).unwrap();
    let certificate = authority.sign_client(&asked.csr_pem, name, VALIDITY).unwrap();
    Pair { certificate, key: asked.key_pem }
}

/// The files of a unit that uses this authority.
fn credentials_of(authority: &Authority, client: Pair) -> Credentials {
    Credentials {
        ca: authority.certificate_pem.clone(),
        server_certificate: client.certificate.clone(),
        server_key: client.key.clone(),
        shared: Some(client),
    }
}

/// From now on this unit's files come from this authority.
fn use_it(w: &mut World, authority: &Authority) -> Pair {
    let shared = pair_of(authority, "client");
    let files = credentials_of(authority, shared.clone());
    w.host.tls.certificates = InstalledCertificates::read(&files.ca, &files.leaves()[1..]);
    w.host.tls.credentials = Some(files);
    shared
}

/// `etcd/0`, which leads, with one consumer and files from this authority, which is of this kind.
fn world(kind: CertificateAuthority, authority: &Authority) -> (World, Pair) {
    let mut w = settled(0, &three());
    w.leadership = Leadership::Leader;
    w.server_ca.kind = kind;
    w.related = vec![consumer("db:7")];
    let shared = use_it(&mut w, authority);
    w.server_ca.answer = ServerCaReply::Usable(w.host.tls.credentials.clone().unwrap());
    (w, shared)
}

fn record(w: &mut World, pair: &Pair) {
    w.peers.server_ca_record.consumers.insert("db-7".to_owned(), pair.clone());
}

fn publish(w: &mut World, pair: &Pair) {
    for (key, text) in [("client_cert", &pair.certificate), ("client_key", &pair.key)] {
        w.related[0].published.insert(key.to_owned(), text.clone());
    }
}

fn given(w: &World) -> Option<Pair> {
    pair(w, &w.related[0])
}

#[test]
fn with_the_applications_own_authority_each_client_waits_for_its_certificate() {
    let internal = authority();
    let (mut w, _) = world(CertificateAuthority::Internal, &internal);
    w.peers.server_ca_record.certificate = Some(internal.certificate_pem.clone());
    assert_eq!(given(&w), None, "the leader has not signed yet");
    let own = pair_of(&internal, "client-db-7");
    record(&mut w, &own);
    assert_eq!(given(&w), Some(own));
}

#[test]
fn a_related_authority_does_not_have_to_know_clients() {
    let (mut w, shared) = world(CertificateAuthority::Relation, &authority());
    assert_eq!(given(&w), Some(shared.clone()), "at once");
    publish(&mut w, &shared);
    let renewed = use_it(&mut w, &authority());
    assert_eq!(given(&w), Some(renewed.clone()), "the shared pair is renewed with the files");
    for wrong in [
        Pair { certificate: "nonsense".to_owned(), key: "KEY".to_owned() },
        pair_of(&authority(), "client-db-7"),
        Pair { key: shared.key.clone(), ..renewed.clone() },
    ] {
        record(&mut w, &wrong);
        assert_eq!(given(&w), Some(renewed.clone()), "not every member would accept it");
    }
}

#[test]
fn during_a_change_of_the_authority_clients_keep_a_trusted_certificate() {
    let (old, new) = (authority(), authority());
    for kind in [CertificateAuthority::Relation, CertificateAuthority::Internal] {
        let (mut w, shared) = world(kind, &old);
        let own = pair_of(&old, "client-db-7");
        publish(&mut w, &own);
        let next = pair_of(&new, "client-db-7");
        record(&mut w, &next);
        w.peers.server_ca_record.certificate = Some(new.certificate_pem.clone());
        assert_eq!(given(&w), Some(own.clone()), "members may not trust the new one yet");
        w.related[0].published.clear();
        assert_eq!(given(&w), Some(shared), "a new consumer does not wait for the rotation");
        publish(&mut w, &own);
        use_it(&mut w, &new);
        assert_eq!(given(&w), Some(next));
    }
}

#[test]
fn prometheus_gets_no_certificate_from_the_server_ca() {
    let ca = authority();
    let (mut w, _) = world(CertificateAuthority::Internal, &ca);
    w.related = vec![consumer("prometheus:7")];
    assert_eq!(w.client_names(), [].into());
    w.peers.server_ca_record.consumers.insert("prometheus-7".to_owned(), pair_of(&ca, "client-prometheus-7"));
    assert!(publication(&w, "t").unit.iter().all(|(id, _)| id.to_string() != "prometheus:7"));
}

/// An authority of the older protocol answers whoever has asked.
fn says(w: &mut World, pair: &Pair) {
    let asked = ask_for_clients(&asks_for(w).into_iter().map(|name| (name, None)).collect());
    w.server_ca.published =
        asked.into_iter().filter_map(|(key, text)| Some((key, text?))).collect::<Databag>();
    w.server_ca.clients.insert("client-db-7".to_owned(), pair.clone());
}

fn shared_by(w: &World) -> Option<Pair> {
    to_share(w).unwrap().consumers.remove("db-7")
}

#[test]
fn the_leader_requests_once_and_its_successor_keeps_valid_certificates() {
    let related = authority();
    let (mut w, _) = world(CertificateAuthority::Relation, &related);
    assert_eq!(asks_for(&w), BTreeSet::from(["client-db-7".to_owned()]));
    let (one, two) = (pair_of(&related, "client-db-7"), pair_of(&related, "client-db-7"));
    w.server_ca.clients.insert("client-db-7".to_owned(), one.clone());
    assert_eq!(shared_by(&w), None, "this unit did not request it");
    says(&mut w, &one);
    assert_eq!(shared_by(&w), Some(one.clone()));
    record(&mut w, &one);
    assert_eq!(asks_for(&w).len(), 1, "the unit that requested it keeps requesting it");
    says(&mut w, &two);
    assert_eq!(shared_by(&w), Some(two.clone()), "it was replaced");
    w.leadership = Leadership::Follower;
    assert!(to_share(&w).is_none() && asks_for(&w).is_empty(), "its answer is not in use");
    let (mut next, _) = world(CertificateAuthority::Relation, &related);
    next.server_ca.answer = w.server_ca.answer.clone();
    record(&mut next, &one);
    assert!(asks_for(&next).is_empty());
    assert_eq!(shared_by(&next), Some(one));
    next.now_s += 7 * 86_400;
    assert_eq!(asks_for(&next).len(), 1, "two thirds of its lifetime are over");
}

#[test]
fn a_client_certificate_is_dropped_with_its_relation_or_its_trust_but_never_in_doubt() {
    let (old, new) = (authority(), authority());
    let (mut w, _) = world(CertificateAuthority::Relation, &old);
    let own = pair_of(&old, "client-db-7");
    record(&mut w, &own);
    w.server_ca.answer = ServerCaReply::Refused("nonsense".to_owned());
    assert_eq!(shared_by(&w), Some(own.clone()));
    let offered = credentials_of(&new, pair_of(&new, "client"));
    w.server_ca.answer = ServerCaReply::Usable(offered);
    assert_eq!(shared_by(&w), Some(own.clone()), "it is in use");
    assert_eq!(asks_for(&w).len(), 1);
    let next = pair_of(&new, "client-db-7");
    says(&mut w, &next);
    assert_eq!(shared_by(&w), Some(next));
    w.server_ca.clients.clear();
    use_it(&mut w, &new);
    assert_eq!(shared_by(&w), None, "no member trusts it");
    w.peers.server_ca_record.client = Some(own.clone());
    assert_eq!(to_share(&w).unwrap().client, None, "nor this shared one, signed by another authority");
    w.server_ca.answer = ServerCaReply::Incomplete("the CA certificate");
    assert!(to_share(&w).unwrap().client.is_some());
    w.server_ca.relation = None;
    assert_eq!(shared_by(&w), Some(own));
    w.related.clear();
    assert_eq!(shared_by(&w), None);
    assert!(asks_for(&w).is_empty());
}

#[test]
fn the_applications_own_authority_is_forgotten_once_no_unit_trusts_it() {
    let (internal, related) = (authority(), authority());
    let (mut w, _) = world(CertificateAuthority::Relation, &related);
    w.peers.server_ca_record.certificate = Some(internal.certificate_pem.clone());
    w.peers.server_ca_record.issued.insert("etcd_0".to_owned(), "PEM".to_owned());
    let left = Bundle::parse(&internal.certificate_pem).unwrap();
    let units: Vec<_> = w.peers.units.keys().cloned().collect();
    let is_kept = |w: &World| {
        let record = to_share(w).unwrap();
        assert_eq!(forgets_authority(w, &record), record.certificate.is_none());
        record.certificate.is_some() && !record.issued.is_empty()
    };
    assert!(!is_kept(&w));
    for part in [0, 1] {
        let mut w = w.clone();
        let trust = &mut w.peers.units.get_mut(&units[1]).unwrap().trust;
        *[&mut trust.trusted, &mut trust.needed][part] = Some(left.clone());
        assert!(is_kept(&w), "one unit is behind");
        w.peers.units.get_mut(&units[1]).unwrap().trust = Default::default();
        assert!(is_kept(&w), "one unit has published nothing");
    }
    w.host.server.restart_due = Some(RestartDue::default());
    assert!(is_kept(&w), "this unit's server has read the older file");
}

#[test]
fn the_leader_runs_again_when_the_first_certificate_is_due() {
    let related = authority();
    let (mut w, _) = world(CertificateAuthority::Relation, &related);
    record(&mut w, &pair_of(&related, "client-db-7"));
    let late_s = 1_999_999_940 + (9 * 86_400 + 60) / 6 * 5;
    assert_eq!(renewal_s(&w), Some(late_s), "its renewal is timed with the other created pairs");
    w.server_ca.signed = CsrReplies::Said(vec![]);
    assert_eq!(renewal_s(&w), Some(1_999_999_940 + (9 * 86_400 + 60) / 3 * 2));
    w.leadership = Leadership::Follower;
    assert_eq!(renewal_s(&w), Some(late_s));
}

#[test]
fn a_certificate_that_nobody_renews_is_replaced_before_it_expires() {
    let related = authority();
    let (mut w, shared) = world(CertificateAuthority::Relation, &related);
    let own = pair_of(&related, "client-db-7");
    record(&mut w, &own);
    w.now_s += 8 * 86_400;
    assert_eq!(given(&w), Some(own.clone()), "the shared one ends at the same time");
    let asked = Request::new("client-db-7", &[]).unwrap();
    let shorter = Validity { not_after_s: VALIDITY.not_after_s - 60, ..VALIDITY };
    let certificate = related.sign_client(&asked.csr_pem, "client-db-7", shorter).unwrap();
    record(&mut w, &Pair { certificate, key: asked.key_pem });
    assert_eq!(given(&w), Some(shared));
    assert_eq!(renewal_s(&w), None, "there is nothing left to do");
}

#[test]
fn an_unusable_client_certificate_is_reported() {
    let related = authority();
    let (mut w, shared) = world(CertificateAuthority::Relation, &related);
    assert_eq!(refused(&w), None);
    says(&mut w, &Pair { key: shared.key, ..pair_of(&related, "client-db-7") });
    let why = "client certificate for client-db-7 cannot be used: its key belongs to another certificate";
    assert_eq!(refused(&w).unwrap().to_string(), why);
    record(&mut w, &pair_of(&related, "client-db-7"));
    assert_eq!(refused(&w), None, "a good one is in use");
}

#[test]
fn common_names_identify_the_client_and_fit_the_limit() {
    let mut w = settled(0, &three());
    let long = Related { application: "a".repeat(90), ..consumer("proxy:12") };
    let unknown = Related { application: String::new(), ..consumer("db:8") };
    w.related = vec![consumer("db:7"), long, unknown, consumer("nrpe-external-master:9")];
    let names = w.client_names();
    assert_eq!(names["db-7"], "client-db-7");
    assert_eq!(names["db-8"], "db-8");
    assert_eq!(names["proxy-12"].len(), 64);
    assert_eq!(names.len(), 3, "an agent does not connect");
}

#[test]
fn an_unreadable_relation_keeps_its_certificate_and_is_reported() {
    let internal = authority();
    for kind in [CertificateAuthority::Internal, CertificateAuthority::Relation] {
        let (mut w, _) = world(kind, &internal);
        w.peers.server_ca_record.certificate = Some(internal.certificate_pem.clone());
        record(&mut w, &pair_of(&internal, "client-db-7"));
        let shares = |w: &World| match kind {
            CertificateAuthority::Internal => internal_authority::to_issue(w).map(|issue| issue.record),
            CertificateAuthority::Relation => to_share(w),
        };
        w.related.clear();
        assert!(!shares(&w).unwrap().consumers.contains_key("db-7"), "{kind:?}: the relation has ended");
        assert!(!w.has_clients());
        w.unread = vec![Unread { relation: "db:7".parse().unwrap(), why: "permission denied".to_owned() }];
        assert!(shares(&w).unwrap().consumers.contains_key("db-7"), "{kind:?}");
        assert!(w.has_clients());
    }
    let mut w = settled(0, &three());
    w.unread = vec![Unread { relation: "db:7".parse().unwrap(), why: "permission denied".to_owned() }];
    assert_eq!(
        done(next(&w)).to_string(),
        "active Healthy with 3 known peers (relation db:7 cannot be read: permission denied; \
         if its other side is gone: juju remove-relation 7 --force)"
    );
}

/// etcd's users and roles may know it by that name.
#[test]
fn a_relation_of_the_earlier_charm_keeps_the_shared_certificate() {
    let signer = authority();
    for kind in [CertificateAuthority::Relation, CertificateAuthority::Internal] {
        let (mut w, shared) = world(kind, &signer);
        w.peers.server_ca_record.certificate = Some(signer.certificate_pem.clone());
        let own = pair_of(&signer, "client-db-7");
        record(&mut w, &own);
        publish(&mut w, &shared);
        let mut later = w.clone();
        assert_eq!(given(&later), Some(own), "this charm has given it the shared one for the time being");
        w.peers.own = [("db-ingress-address".to_owned(), "10.0.0.1".to_owned())].into();
        w.related.push(consumer("db:8"));
        assert_eq!(given(&w), Some(shared.clone()));
        assert_eq!(w.client_names().into_keys().collect::<Vec<_>>(), ["db-8"]);
        let (_, told) = publication(&w, "t").unit.remove(0);
        w.peers.own.extend(told.into_iter().filter_map(|(key, value)| Some((key, value?))));
        assert!(w.own_record().member.is_some());
        assert_eq!(given(&w), Some(shared.clone()), "after the takeover");
        later.peers.units.values_mut().next().unwrap().record = w.own_record();
        assert_eq!(given(&later), Some(shared), "on a unit that was added since");
    }
}
