//! A change of the authority as a client sees it that reads its files some time after they have changed.

use super::tests::{files_of_new_authority, install};
use super::*;
use crate::decide::reports::publication::publication;
use crate::decide::{Waiting, look_again_s};
use crate::relations::access::{Grant, Holder};
use crate::relations::ca_trust::SOURCE;
use crate::rig::worlds::{consumer, settled, three};
use crate::state::store_check::StoreCheck;
use crate::world::{Membership, Unread};

const DELAY_S: u64 = 600;

/// Writes this unit's databags, as at the end of a hook.
fn publish(w: &mut World) {
    for (relation, changes) in publication(w, "t").unit {
        let bag = match relation.endpoint() {
            "cluster" => &mut w.juju.peers.own,
            "db" => &mut w.juju.related[0].published,
            _ => continue,
        };
        for (key, value) in changes {
            match value {
                Some(value) => bag.insert(key, value),
                None => bag.remove(&key),
            };
        }
    }
}

fn others(w: &mut World, trusted: &Bundle, needed: &Bundle) {
    let trust =
        UnitTrust { trusted: Some(trusted.clone()), needed: Some(needed.clone()), packed_until_s: None };
    w.peers.units.values_mut().for_each(|peer| peer.trust = trust.clone());
}

/// A unit with a client, in the hook in which it has begun to trust both CAs, as the others already do. Also the
/// new files, and both CAs.
fn trusting_both(own: u32, members: usize) -> (World, Credentials, Bundle) {
    let (old, new) = (files_of_new_authority(), files_of_new_authority());
    let [before, after] = [&old, &new].map(|files| Bundle::parse(&files.ca).unwrap());
    let both = before.union(&after).sorted();
    let mut w = settled(own, &three()[..members]);
    w.related = vec![consumer("db:7")];
    w.host.software.store_check = Some(StoreCheck { at_s: w.now_s, channel: None, offer: None });
    install(&mut w, &old, &before);
    publish(&mut w);
    w.server_ca.answer = ServerCaReply::Usable(new.clone());
    install(&mut w, &old, &both);
    others(&mut w, &both, &both);
    (w, new, both)
}

/// Runs a hook every half minute until the rules have a step; returns it, and after how many seconds.
fn first_step(w: &mut World) -> (Option<Next>, u64) {
    let begin_s = w.now_s;
    while rotate(w).is_none() && w.now_s < begin_s + 10 * DELAY_S {
        publish(w);
        w.now_s += 30;
    }
    (rotate(w), w.now_s - begin_s)
}

#[test]
fn clients_get_time_for_the_new_ca_and_again_for_their_certificates() {
    for members in [1, 3] {
        let (mut w, new, both) = trusting_both(0, members);
        let after = Bundle::parse(&new.ca).unwrap();
        assert_eq!(first_step(&mut w), (write(&new, &both), DELAY_S));
        install(&mut w, &new, &both);
        others(&mut w, &both, &after);
        assert_eq!(first_step(&mut w), (trust(&w, &after), DELAY_S));
        assert_eq!(w.related[0].published["client_cert"], new.leaves()[1]);
        install(&mut w, &new, &after);
        publish(&mut w);
        assert_eq!((ClientsTold::read(&w.peers.own), continues_s(&w)), (None, None));
    }
}

#[test]
fn a_client_whose_relation_cannot_be_read_is_waited_for_unless_the_delay_is_zero() {
    let (mut w, new, both) = trusting_both(0, 3);
    w.unread = vec![Unread { relation: "db:8".parse().unwrap(), why: "permission denied".into() }];
    assert_eq!(first_step(&mut w).0, None);
    w.options.as_mut().unwrap().ca_change_delay_s = 0;
    assert_eq!(rotate(&w), write(&new, &both));
}

#[test]
fn every_unit_says_until_when_and_looks_again_then() {
    for own in [0, 2] {
        let (mut w, ..) = trusting_both(own, 3);
        let until_s = w.now_s + DELAY_S;
        let told = "Changing the CA: step 1 of 3: clients have until 2033-05-18 03:43:20 UTC to load the new CA; \
            the change continues after that";
        for _ in 0..2 {
            assert_eq!(awaited(&w).unwrap().to_string(), told);
            assert_eq!(look_again_s(&w), Some(until_s));
            publish(&mut w);
            w.now_s += 100;
        }
    }
}

/// A client may read that unit.
#[test]
fn the_time_begins_when_the_last_unit_has_told_its_clients() {
    let (mut w, new, both) = trusting_both(0, 3);
    let after = Bundle::parse(&new.ca).unwrap();
    others(&mut w, &both.without(&after), &both);
    assert_eq!(first_step(&mut w).0, None);
    others(&mut w, &both, &both);
    assert_eq!(first_step(&mut w).1, DELAY_S);
    install(&mut w, &new, &both);
    assert_eq!(first_step(&mut w).0, None, "the others still hand out the old certificate");
    others(&mut w, &both, &after);
    assert_eq!(first_step(&mut w).1, DELAY_S);
}

/// Juju passes nothing on before a hook ends.
#[test]
fn even_without_a_delay_clients_are_told_in_an_earlier_hook() {
    let (mut w, new, both) = trusting_both(0, 1);
    w.options.as_mut().unwrap().ca_change_delay_s = 0;
    assert_eq!(rotate(&w), None);
    let mut without_clients = w.clone();
    publish(&mut w);
    assert_eq!(rotate(&w), write(&new, &both));
    w.options.as_mut().unwrap().ca_change_delay_s = 10;
    assert!(matches!(rotate(&w), Some(Next::Wait(Waiting::Clients(_)))), "too short for another hook");
    without_clients.related.clear();
    without_clients.options.as_mut().unwrap().ca_change_delay_s = DELAY_S;
    assert_eq!(rotate(&without_clients), write(&new, &both));
}

/// No hook follows on a single unit.
#[test]
fn without_a_delay_only_related_applications_need_an_earlier_hook() {
    let (mut w, new, both) = trusting_both(0, 1);
    let certificate = Some(new.server_certificate.clone());
    let alice = Grant { certificate, ..Grant::new(Holder::Person, "alice", "alice") };
    w.peers.access.grants.insert("alice".into(), alice);
    w.peers.own.insert(SOURCE.into(), "internal".into());
    let related = std::mem::take(&mut w.juju.related);
    assert_eq!(rotate(&w), None, "the named client gets the delay");
    w.options.as_mut().unwrap().ca_change_delay_s = 0;
    assert_eq!(rotate(&w), write(&new, &both));
    w.related = related;
    assert_eq!(rotate(&w), None);
}

#[test]
fn the_time_ends_before_the_old_certificates_do() {
    let (mut w, ..) = trusting_both(0, 3);
    w.host.tls.certificates.as_mut().unwrap().not_after_s = w.now_s + 660;
    assert_eq!(first_step(&mut w).1, 60);
}

#[test]
fn the_time_survives_a_lost_quorum_but_not_a_wrong_clock_or_another_change() {
    let (mut begun, new, both) = trusting_both(0, 3);
    publish(&mut begun);
    begun.now_s += 300;
    let mut w = begun.clone();
    w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
    publish(&mut w);
    w.etcd.membership = begun.etcd.membership.clone();
    assert_eq!(first_step(&mut w), (write(&new, &both), 300));

    let mut w = begun.clone();
    w.now_s -= 86_400;
    assert_eq!(first_step(&mut w).1, DELAY_S);

    let (mut w, ..) = trusting_both(0, 3);
    publish(&mut w);
    (w.peers.own, w.now_s) = (begun.peers.own.clone(), begun.now_s);
    assert_eq!(first_step(&mut w).1, DELAY_S);
}

#[test]
fn invalid_options_do_not_shorten_the_time() {
    let (mut w, ..) = trusting_both(0, 3);
    w.options = Err(vec![]);
    assert_eq!(first_step(&mut w).0, None);
}
