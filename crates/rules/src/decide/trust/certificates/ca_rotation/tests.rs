//! Single decisions during a change of the server CA. `rig::access` plays whole changes.

use etcd_charm_ports::etcd::host_of;
use etcd_charm_ports::tls::{Authority, Request, Validity};

use super::*;
use crate::decide::server::addresses;
use crate::relations::ca_trust::UnitTrust;
use crate::relations::certificates::Pair;
use crate::rig::worlds::{authority, credentials, settled, three};
use crate::world::{Membership, Service};

fn other() -> Bundle {
    Bundle::parse(include_str!("../../../../../../ports/src/tls/fixtures/ecdsa.crt")).unwrap()
}

/// The same certificates, issued by another authority.
fn of_other() -> Credentials {
    Credentials {
        ca: other().to_pem(),
        server_certificate: "new server\n".into(),
        shared: Some(Pair { certificate: "new client\n".into(), key: "key\n".into() }),
        ..credentials()
    }
}

#[test]
fn a_member_that_publishes_nothing_stops_the_change() {
    let mut w = settled(0, &three());
    w.server_ca.answer = ServerCaReply::Usable(of_other());
    w.host.tls.certificates.as_mut().unwrap().trusted = authority().union(&other()).sorted();
    let etcd2 = "etcd/2".parse().unwrap();
    for (unit, peer) in &mut w.peers.units {
        let trusted = (*unit != etcd2).then(|| authority().union(&other()));
        peer.trust = UnitTrust { trusted, ..peer.trust.clone() };
    }
    assert_eq!(rotate(&w), None);
    assert_eq!(
        awaited(&w).unwrap().to_string(),
        "Changing the CA: step 1 of 3: waiting until etcd/2 trusts the new CA"
    );
    w.peers.units.remove(&etcd2);
    assert_eq!(rotate(&w), None, "its member is still there");
}

/// Unit 0 of three has a new peer address, and a certificate for it from a CA that the others do not trust yet.
fn moved_during_a_change() -> World {
    let mut w = settled(0, &three());
    w.server_ca.answer = ServerCaReply::Usable(of_other());
    w.host.tls.certificates.as_mut().unwrap().trusted = authority().union(&other()).sorted();
    w.host.tls.port_trust.record.trust.insert(Anchor::ServerCaForClients);
    w.addresses.peer = Some("10.0.7.7".to_owned());
    w.addresses.all = ["10.0.7.7".to_owned()].into();
    w
}

#[test]
fn a_member_that_has_lost_its_address_takes_the_new_server_certificate_at_once() {
    let w = moved_during_a_change();
    let Some(Next::Do(Step::WriteCredentials(new))) = rotate(&w) else { panic!("{:?}", rotate(&w)) };
    assert_eq!(new.server_certificate, of_other().server_certificate);
    assert_eq!(new.shared, credentials().shared, "the others do not trust the new client pair yet");
}

#[test]
fn a_moved_member_needs_no_quorum_to_take_the_new_server_certificate() {
    let mut w = moved_during_a_change();
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    let Some(Next::Do(Step::WriteCredentials(new))) = rotate(&w) else { panic!("{:?}", rotate(&w)) };
    assert_eq!(new.server_certificate, of_other().server_certificate);
}

/// Its clients may use a name or another address, and still need their time to load the new CA.
#[test]
fn the_only_member_is_not_cut_off_by_a_new_address() {
    let mut w = moved_during_a_change();
    assert!(addresses::is_cut_off_until_certificate(&w));
    w.etcd.membership = Membership::Confirmed(three()[..1].to_vec());
    assert!(!addresses::is_cut_off_until_certificate(&w));
}

#[test]
fn a_moved_member_keeps_its_certificate_while_members_connect_with_server_certificates() {
    let mut w = moved_during_a_change();
    w.host.tls.port_trust.record.trust.insert(Anchor::ServerCaForMembers);
    assert_eq!(rotate(&w), None);
}

#[test]
fn a_member_that_still_has_its_old_address_waits_for_the_others() {
    let mut w = moved_during_a_change();
    let old = host_of(&w.registered_peer_url().unwrap()).to_owned();
    w.addresses.unlisted_peer = Some(old.clone());
    assert_eq!(rotate(&w), None);
    w.addresses.unlisted_peer = None;
    w.addresses.all.insert(old);
    assert_eq!(rotate(&w), None);
}

/// Its disk is full, and the others only see that it does not trust the new CA.
#[test]
fn a_unit_that_cannot_write_its_files_says_so() {
    let mut w = settled(0, &three());
    w.server_ca.answer = ServerCaReply::Usable(of_other());
    assert!(matches!(rotate(&w), Some(Next::Do(Step::WriteTrusted { .. }))));
    w.attempts.failed.insert(StepKind::WriteTrusted, "no space left on device".into());
    let told = "waiting Writing the trusted certificate authorities: no space left on device";
    assert_eq!((rotate(&w), failure(&w).unwrap().status().to_string()), (None, told.to_owned()));
}

#[test]
fn a_member_with_an_expired_certificate_switches_at_once() {
    let mut w = settled(0, &three());
    w.server_ca.answer = ServerCaReply::Usable(of_other());
    w.host.tls.certificates.as_mut().unwrap().not_after_s = w.now_s - 1;
    assert_eq!(rotate(&w), Some(Next::Do(Step::StopService)));
    w.host.server.service = Service::Stopped;
    let Some(Next::Do(Step::WriteCredentials(new))) = rotate(&w) else { panic!("{:?}", rotate(&w)) };
    assert_eq!(Bundle::parse(&new.ca).unwrap(), authority().union(&other()).sorted());
    w.host.server.service = Service::Running;
    w.attempts.failed.insert(StepKind::WriteCredentials, "no space left on device".into());
    assert!(!matches!(rotate(&w), Some(Next::Do(Step::StopService))), "it would only start and stop again");
}

/// All units share it, so it expires everywhere at the same time.
#[test]
fn members_stop_one_after_the_other_if_only_the_clients_certificate_has_expired() {
    let until = |not_after_s| Validity { not_before_s: 1_900_000_000, not_after_s };
    let authority = Authority::create("old", until(2_100_000_000)).unwrap();
    let asked = Request::new("etcd-1", &[]).unwrap();
    let old = Credentials {
        server_certificate: authority
            .sign_member(&asked.csr_pem, "etcd-1", &[], until(2_100_000_000))
            .unwrap(),
        shared: Some(Pair {
            certificate: authority.sign_client(&asked.csr_pem, "client", until(1_999_999_999)).unwrap(),
            key: asked.key_pem.clone(),
        }),
        server_key: asked.key_pem,
        ca: authority.certificate_pem,
    };
    let new = files_of_new_authority();
    let [before, after] = [&old, &new].map(|files| Bundle::parse(&files.ca).unwrap());
    let mut w = settled(1, &three());
    w.etcd.membership = Membership::Unconfirmed { cause: "bad certificate".into(), last_known: vec![] };
    install(&mut w, &old, &before);
    w.server_ca.answer = ServerCaReply::Usable(new.clone());
    assert_eq!(rotate(&w), None);
    let told = "Changing the CA: step 1 of 3: waiting until etcd/0 trusts the new CA";
    assert_eq!(awaited(&w).unwrap().to_string(), told);
    let etcd0: UnitName = "etcd/0".parse().unwrap();
    let silent = Peer { unread: Some("permission denied".into()), ..Peer::default() };
    let mut first = w.peers.units.insert(etcd0.clone(), silent).unwrap();
    assert_eq!(awaited(&w).unwrap().to_string(), told, "it may be the one that has stopped");
    first.trust.trusted = Some(before.union(&after));
    w.peers.units.insert(etcd0, first);
    assert_eq!(rotate(&w), Some(Next::Do(Step::StopService)));
    w.host.server.service = Service::Stopped;
    let Some(Next::Do(Step::WriteCredentials(files))) = rotate(&w) else { panic!("{:?}", rotate(&w)) };
    assert_eq!(files.server_certificate, old.server_certificate, "the others trust no other yet");
    assert_eq!(files.shared, new.shared);
}

/// Its own certificates are valid, but etcd rejects whatever that CA has signed: no quorum can agree on
/// anything. The CA has expired, or was created while a clock was ahead.
#[test]
fn a_member_whose_ca_is_not_valid_switches_at_once() {
    for (begin_s, end_s) in [(1_900_000_000, 1_999_999_999), (2_000_000_001, 2_100_000_000)] {
        let (old, new) = (files_of_authority(begin_s, end_s), files_of_new_authority());
        let mut w = settled(0, &three());
        w.etcd.membership = Membership::Unconfirmed { cause: "bad certificate".into(), last_known: vec![] };
        install(&mut w, &old, &Bundle::parse(&old.ca).unwrap());
        assert!(w.host.tls.certificates.as_ref().unwrap().not_after_s > w.now_s);
        w.server_ca.answer = ServerCaReply::Usable(new);
        assert_eq!(rotate(&w), Some(Next::Do(Step::StopService)));
    }
}

/// The files that a new authority would give to a unit.
pub(super) fn files_of_new_authority() -> Credentials {
    files_of_authority(1_900_000_000, 2_100_000_000)
}

/// The same from an authority with this lifetime, which need not be that of its certificates.
fn files_of_authority(not_before_s: i64, not_after_s: i64) -> Credentials {
    let life = Validity { not_before_s: 1_900_000_000, not_after_s: 2_100_000_000 };
    let authority = Authority::create("new", Validity { not_before_s, not_after_s }).unwrap();
    let asked = Request::new("etcd-0", &[]).unwrap();
    let certificate = authority.sign_member(&asked.csr_pem, "etcd-0", &[], life).unwrap();
    Credentials {
        ca: authority.certificate_pem,
        server_certificate: certificate.clone(),
        server_key: asked.key_pem.clone(),
        shared: Some(Pair { certificate, key: asked.key_pem }),
    }
}

/// Gives this unit these files, and trust in these authorities.
pub(super) fn install(w: &mut World, files: &Credentials, trusted: &Bundle) {
    let files = Credentials { ca: trusted.to_pem(), ..files.clone() };
    w.host.tls.certificates = InstalledCertificates::of(&files);
    w.host.tls.credentials = Some(files);
}

#[test]
fn half_written_files_are_completed_without_a_quorum() {
    let (old, new) = (files_of_new_authority(), files_of_new_authority());
    let both = [&old, &new].map(|files| Bundle::parse(&files.ca).unwrap());
    let both = both[0].union(&both[1]).sorted();
    let mut w = settled(0, &three());
    w.server_ca.answer = ServerCaReply::Usable(new.clone());
    w.etcd.membership = Membership::Unconfirmed { cause: "wrong key".into(), last_known: vec![] };
    let trust = UnitTrust { trusted: Some(both.clone()), needed: Some(both.clone()), packed_until_s: None };
    w.peers.units.values_mut().for_each(|peer| peer.trust = trust.clone());
    install(&mut w, &old, &both);
    assert_eq!(rotate(&w), None, "the others may not trust the new certificates yet");
    let server_key = Credentials { server_key: new.server_key.clone(), ..old.clone() };
    let mut client_key = old;
    client_key.shared.as_mut().unwrap().key = new.server_key.clone();
    for half in [server_key, client_key] {
        install(&mut w, &half, &both);
        assert_eq!(rotate(&w), write(&new, &both));
    }
}

/// It may be about to join with a certificate from the old CA.
#[test]
fn the_old_ca_stays_trusted_while_a_units_databag_cannot_be_read() {
    let (old, new) = (files_of_new_authority(), files_of_new_authority());
    let [before, after] = [&old, &new].map(|files| Bundle::parse(&files.ca).unwrap());
    let both = before.union(&after).sorted();
    let mut w = settled(0, &three());
    install(&mut w, &new, &both);
    w.server_ca.answer = ServerCaReply::Usable(new);
    let told = UnitTrust { trusted: Some(both), needed: Some(after.clone()), packed_until_s: None };
    w.peers.units.values_mut().for_each(|peer| peer.trust = told.clone());
    assert_eq!(rotate(&w), trust(&w, &after));
    let etcd3: UnitName = "etcd/3".parse().unwrap();
    w.peers.expected.as_mut().unwrap().insert(etcd3.clone());
    w.peers.units.insert(etcd3, Peer { unread: Some("permission denied".into()), ..Peer::default() });
    assert_eq!(rotate(&w), None);
    let waits = "Changing the CA: step 2 of 3: waiting until etcd/3 uses the new CA";
    assert_eq!(awaited(&w).unwrap().to_string(), waits);
}

#[test]
fn a_new_ca_that_comes_together_with_the_old_one_is_still_new() {
    let (old, new) = (files_of_new_authority(), files_of_new_authority());
    let [before, after] = [&old, &new].map(|files| Bundle::parse(&files.ca).unwrap());
    let both = before.union(&after).sorted();
    let mut w = settled(0, &three());
    w.server_ca.answer = ServerCaReply::Usable(Credentials { ca: both.to_pem(), ..new.clone() });
    install(&mut w, &old, &both);
    let trust = UnitTrust { trusted: Some(before.clone()), needed: Some(before), packed_until_s: None };
    w.peers.units.values_mut().for_each(|peer| peer.trust = trust.clone());
    assert_eq!(rotate(&w), None, "the others do not trust it yet");
    w.peers.units.values_mut().for_each(|peer| peer.trust.trusted = Some(both.clone()));
    assert_eq!(rotate(&w), write(&new, &both));
}
