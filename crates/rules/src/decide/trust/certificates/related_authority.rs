//! Certificates from a related authority that signs requests. Every unit creates its key and a request. The
//! leader also requests the client pairs, if a port accepts them: the shared one and, once the authority has shown
//! that it understands requests, one for each related application. An authority of the older protocol creates keys
//! itself: it ignores these requests, which does no harm.
//!
//! The keys are RSA: some authorities sign nothing else, and do not say so. Creating one takes up to a second,
//! so it is left until the authority has a unit, and is not done for one that creates keys.
//!
//! A request stays the same until its certificate is due, its CA has a successor or ends, or the unit's names
//! change. An unanswered request is created again only for another kind of key, and an unusable certificate is rejected, not requested again.
//! Only one that is not valid because a clock was wrong is requested again, after a day at the latest.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::cipher_suites::missing_for;
use etcd_charm_ports::times;
use etcd_charm_ports::tls::{self, KeyKind};

use super::own_request;
use crate::decide::Next;
use crate::reason::Warning;
use crate::relations::authority::{Client, OwnRequest, SHARED_NAME};
use crate::relations::csr::CsrReplies;
use crate::step::Step;
use crate::world::World;
use crate::world::renewal::successor_due_s;
use crate::world::shared_client::SharedClient;

/// The status names a request that has been open for this many seconds. A person may have to answer it.
pub(super) const OPEN_S: u64 = 600;

/// This unit's keys and requests. Failures are ignored: the authority may speak the older protocol.
pub(crate) fn make_requests(w: &World) -> Option<Next> {
    Next::unless_failed(w, step(w)?)
}

fn step(w: &World) -> Option<Step> {
    // Without the peer relation it is unknown whether a client pair already exists.
    if w.server_ca.is_internal() || w.server_ca.relation.is_none() || w.peers.relation.is_none() {
        return None;
    }
    match w.server_ca.signed {
        // It is unknown what the authority has already signed.
        CsrReplies::Unreadable(_) => return None,
        // Whichever protocol the authority speaks, a new request is what retires the keys.
        CsrReplies::Silent if w.must_retire_keys() => return own_request::make(w, key_kind(w), |_| None),
        CsrReplies::Silent if !w.server_ca.has_units || w.server_ca.created.ca.is_some() => return None,
        CsrReplies::Silent | CsrReplies::Said(_) => {}
    }
    let signed = |own: &OwnRequest| Some(w.server_ca.signed.to(&own.request)?.certificate.clone());
    let key = key_kind(w);
    if let Some(make) = own_request::make(w, key, signed) {
        return Some(make);
    }
    w.server_ca.request.as_ref()?;
    let mut make = wanted(w);
    let is_other_kind = |request| tls::asked(request).is_some_and(|asked| asked.key != key);
    make.retain(|whose, _| {
        let client = client(w, whose);
        client.wants_request() || client.awaited().is_some_and(is_other_kind)
    });
    let forget = gone(w);
    (!make.is_empty() || !forget.is_empty()).then_some(Step::RenewClientRequests { make, forget, key })
}

/// RSA, unless the operator allows only cipher suites that such a key cannot serve.
fn key_kind(w: &World) -> KeyKind {
    let suites = w.options.as_ref().map_or(&[][..], |options| &options.tls_cipher_suites);
    if !suites.is_empty() && missing_for(suites, true).is_some() { KeyKind::Ecdsa } else { KeyKind::Rsa }
}

/// Common names of all requested client pairs.
fn wanted(w: &World) -> BTreeMap<Client, String> {
    if !w.uses_signed_clients() {
        return BTreeMap::new();
    }
    let consumers = match w.server_ca.signed {
        CsrReplies::Said(_) => w.client_names(),
        // It may never answer, so nobody waits for it.
        CsrReplies::Silent | CsrReplies::Unreadable(_) => BTreeMap::new(),
    };
    let own = consumers.into_iter().map(|(tag, name)| (Client::Relation(tag), name));
    own.chain([(Client::Shared, SHARED_NAME.to_owned())]).collect()
}

/// Relations that have ended and for which this unit made a request.
fn gone(w: &World) -> BTreeSet<String> {
    let asked = w.host.tls.request.iter().flat_map(|own| own.consumers.keys());
    asked.filter(|tag| w.sees_every_relation() && !w.may_have_client(tag)).cloned().collect()
}

/// A client pair, and this unit's part in it.
pub(crate) fn client<'a>(w: &'a World, whose: &Client) -> SharedClient<'a> {
    let own = w.host.tls.request.as_ref();
    SharedClient::new(whose, &w.peers.server_ca_record, own, &w.server_ca.signed, w.leads(), w.now_s)
}

/// The requests that this unit makes, in PEM.
pub(crate) fn requests(w: &World) -> Vec<&str> {
    let own = w.host.tls.request.as_ref().map(|own| own.request.as_str());
    let clients = wanted(w).into_keys().filter_map(|whose| client(w, &whose).request());
    own.into_iter().chain(clients).collect()
}

/// When this unit made the oldest request that is still unanswered (Unix time, in seconds).
fn open_since_s(w: &World) -> Option<u64> {
    if w.server_ca.is_internal() || w.server_ca.created.ca.is_some() || w.why_unread("certificates").is_some()
    {
        return None;
    }
    let own = w.host.tls.request.as_ref()?;
    let server = w.server_ca.signed.to(&own.request).is_none().then_some(own.made_s);
    let awaited = wanted(w).into_keys().filter(|whose| client(w, whose).awaited().is_some());
    awaited.filter_map(|whose| Some(own.client(&whose)?.made_s)).chain(server).min()
}

pub(crate) fn note(w: &World) -> Option<Warning> {
    let since_s = open_since_s(w).filter(|since_s| w.now_s >= since_s + OPEN_S)?;
    Some(Warning::RequestOpen { authority: w.server_ca.signer().to_owned(), since: times::day(since_s) })
}

/// When an open request gets its warning, or an answer is due by its own lifetime or its CA's (Unix time, in seconds).
pub(crate) fn due_s(w: &World) -> Option<u64> {
    let own = w.host.tls.request.as_ref()?;
    let signed = &w.server_ca.signed;
    let answer = signed.to(&own.request);
    let server = answer.and_then(|answer| signed.ca_due_s(&answer.certificate, own.made_s));
    // The fast path watches only the certificate in use, and an answer may wait for months during a notice.
    let unused = answer.and_then(|answer| successor_due_s(&answer.certificate, own.made_s, w.now_s));
    let clients = wanted(w).into_keys().filter_map(|whose| client(w, &whose).ca_due_s());
    let warning = open_since_s(w).map(|since_s| since_s + OPEN_S);
    clients.chain(server).chain(unused).chain(warning).filter(|at_s| *at_s > w.now_s).min()
}

/// Whose certificate is in use here although the authority, which answers others, has withdrawn it.
pub(crate) fn withdrawn(w: &World) -> Option<String> {
    let CsrReplies::Said(_) = w.server_ca.signed else { return None };
    let (own, files) = (w.host.tls.request.as_ref()?, w.host.tls.credentials.as_ref()?);
    if own.key.trim() == files.server_key.trim() && w.server_ca.signed.to(&own.request).is_none() {
        return Some("the server".to_owned());
    }
    let clients = wanted(w).into_iter().find(|(whose, _)| client(w, whose).is_withdrawn());
    clients.map(|(_, name)| format!("the client {name:?}"))
}

/// Which of this unit's requests the authority does not sign, and why.
pub(crate) fn refused(w: &World) -> Option<String> {
    let own = w.host.tls.request.as_ref()?;
    if let Some(why) = w.server_ca.refusals.of(&own.request) {
        return Some(format!("the certificate request of {}: {why}", w.unit));
    }
    if w.server_ca.refusals.no_addresses && w.server_ca.signed.to(&own.request).is_none() {
        return Some(format!("IP addresses in certificates, and {} needs them", w.unit));
    }
    wanted(w).into_iter().find_map(|(whose, name)| {
        let why = w.server_ca.refusals.of(client(w, &whose).request()?)?;
        Some(format!("the certificate request of the client {name:?}: {why}"))
    })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::Databag;
    use etcd_charm_ports::tls::{Authority, Request, Validity};
    use serde_json::json;

    use super::*;
    use crate::relations::authority::ClientRequest;
    use crate::relations::certificates::Pair;
    use crate::rig::worlds::{consumer, ready, settled, three};
    use crate::step::StepKind;
    use crate::world::Leadership;

    const LIFE_S: i64 = 9000;

    /// A unit that knows its names and has created nothing yet.
    fn fresh(leadership: Leadership) -> World {
        let mut w = ready(0);
        w.leadership = leadership;
        let addresses = w.addresses.all.clone();
        w.server_ca.request =
            Some(crate::relations::certificates::Request::new(&w.unit, &addresses, &["machine".to_owned()]));
        w
    }

    /// A request for an RSA key other than the one `before`.
    fn rsa(name: &str, sans: &[String], before: Option<&String>) -> Request {
        let keys = [
            include_str!("../../../../../ports/src/tls/fixtures/rsa.pkcs8.key"),
            include_str!("../../../../../ports/src/tls/fixtures/rsa-other.key"),
        ];
        let mut all = keys.into_iter().map(|key| Request::for_key(key, name, sans).unwrap());
        all.find(|made| Some(&made.key_pem) != before).unwrap()
    }

    fn perform(w: &mut World, step: &Step) {
        let own = match step {
            Step::MakeRequest { common_name, sans, key } => {
                let made = match key {
                    KeyKind::Rsa => rsa(common_name, sans, w.host.tls.request.as_ref().map(|own| &own.key)),
                    KeyKind::Ecdsa => Request::new(common_name, sans).unwrap(),
                };
                w.with_request(made)
            }
            Step::RenewClientRequests { make, forget, key } => {
                let mut own = w.host.tls.request.clone().unwrap();
                own.consumers.retain(|tag, _| !forget.contains(tag));
                for (whose, name) in make {
                    let made = match key {
                        KeyKind::Rsa => rsa(name, &[], own.client(whose).map(|own| &own.key)),
                        KeyKind::Ecdsa => Request::new(name, &[]).unwrap(),
                    };
                    let request = ClientRequest { key: made.key_pem, request: made.csr_pem, made_s: w.now_s };
                    own.set_client(whose, request);
                }
                own
            }
            other => panic!("{other}"),
        };
        w.host.tls.request = Some(own);
    }

    /// Creates everything that is due; returns the kinds of the steps.
    fn settle(w: &mut World) -> Vec<StepKind> {
        let mut names = Vec::new();
        while let Some(Next::Do(step)) = make_requests(w) {
            names.push(step.kind());
            perform(w, &step);
        }
        names
    }

    /// The authority answers every request of this unit.
    fn answer(w: &mut World, authority: &Authority) {
        let begin_s = i64::try_from(w.now_s).unwrap();
        let validity = Validity { not_before_s: begin_s - 60, not_after_s: begin_s + LIFE_S };
        let sign = |request: &str| {
            let certificate = authority.sign_member(request, "any", &[], validity).unwrap();
            json!({"ca": authority.certificate_pem, "certificate_signing_request": request,
                   "certificate": certificate, "chain": []})
        };
        let all: Vec<_> = requests(w).into_iter().map(sign).collect();
        w.server_ca.signed =
            CsrReplies::read(&Databag::from([("certificates".to_owned(), json!(all).to_string())]));
    }

    fn shared(w: &World) -> Option<Pair> {
        client(w, &Client::Shared).to_share()
    }

    fn authority() -> Authority {
        let validity = Validity { not_before_s: 1_900_000_000, not_after_s: 2_100_000_000 };
        Authority::create("csr", validity).unwrap()
    }

    #[test]
    fn every_unit_requests_once_and_the_leader_also_for_clients() {
        let mut follower = fresh(Leadership::Follower);
        assert_eq!(settle(&mut follower), [StepKind::MakeRequest]);
        assert_eq!(requests(&follower).len(), 1);
        let mut leader = fresh(Leadership::Leader);
        assert_eq!(settle(&mut leader), [StepKind::MakeRequest, StepKind::RenewClientRequests]);
        let shown: Vec<String> = requests(&leader).into_iter().map(str::to_owned).collect();
        assert_eq!(shown.len(), 2);
        leader.now_s += 10 * 365 * 86_400;
        assert!(settle(&mut leader).is_empty(), "an authority of the older protocol never answers");
        assert_eq!(requests(&leader), shown);
        leader.server_ca.request.as_mut().unwrap().sans.insert("etcd.example.com".to_owned());
        assert_eq!(settle(&mut leader), [StepKind::MakeRequest], "a new name needs a new request");
    }

    #[test]
    fn certificates_are_renewed_once_after_two_thirds_of_their_life() {
        let (mut w, authority) = (fresh(Leadership::Leader), authority());
        settle(&mut w);
        answer(&mut w, &authority);
        w.peers.server_ca_record.client = shared(&w);
        assert!(w.peers.server_ca_record.client.is_some() && shared(&w).is_none());
        w.now_s += LIFE_S.unsigned_abs() / 3 * 2 - 1;
        assert!(settle(&mut w).is_empty());
        w.now_s += 1;
        let old: Vec<String> = requests(&w).into_iter().map(str::to_owned).collect();
        assert_eq!(settle(&mut w), [StepKind::MakeRequest, StepKind::RenewClientRequests]);
        assert!(requests(&w).iter().all(|request| !old.contains(&(*request).to_owned())) && old.len() == 2);
        let before = w.peers.server_ca_record.client.clone();
        assert_eq!(shared(&w), None, "not answered yet");
        answer(&mut w, &authority);
        w.peers.server_ca_record.client = shared(&w);
        assert!(w.peers.server_ca_record.client.is_some() && w.peers.server_ca_record.client != before);
        assert!(settle(&mut w).is_empty());
    }

    #[test]
    fn no_request_is_created_if_nobody_would_sign_it() {
        let mut w = fresh(Leadership::Leader);
        w.server_ca.relation = None;
        assert_eq!(make_requests(&w), None);
        let mut w = fresh(Leadership::Leader);
        w.peers.relation = None;
        assert_eq!(make_requests(&w), None);
        let mut w = fresh(Leadership::Leader);
        w.server_ca.signed = CsrReplies::Unreadable("nonsense".to_owned());
        assert_eq!(make_requests(&w), None, "it may have signed already");
        let mut w = fresh(Leadership::Leader);
        w.server_ca.has_units = false;
        assert_eq!(make_requests(&w), None);
        let mut w = fresh(Leadership::Leader);
        w.server_ca.created.ca = Some("PEM".to_owned());
        assert_eq!(make_requests(&w), None, "it creates the keys");
        let mut w = fresh(Leadership::Leader);
        w.attempts
            .failed
            .insert(StepKind::MakeRequest, "cannot create a certificate signing request".to_owned());
        assert_eq!(make_requests(&w), None, "the older protocol may still work");
    }

    fn kinds(w: &World) -> Vec<KeyKind> {
        requests(w).into_iter().map(|request| tls::asked(request).unwrap().key).collect()
    }

    /// An earlier revision of the charm has made them.
    #[test]
    fn ecdsa_keys_give_way_to_rsa_at_once_if_unanswered_and_otherwise_when_due() {
        let mut w = fresh(Leadership::Leader);
        settle(&mut w);
        let own = w.host.tls.request.as_mut().unwrap();
        let client = own.client.as_mut().unwrap();
        for (key, request) in [(&mut own.key, &mut own.request), (&mut client.key, &mut client.request)] {
            let asked = tls::asked(request).unwrap();
            let made = Request::new(&asked.common_name, &asked.sans).unwrap();
            (*key, *request) = (made.key_pem, made.csr_pem);
        }
        let mut unanswered = w.clone();
        settle(&mut unanswered);
        assert_eq!(kinds(&unanswered), [KeyKind::Rsa; 2]);
        answer(&mut w, &authority());
        w.peers.server_ca_record.client = shared(&w);
        assert!(settle(&mut w).is_empty() && kinds(&w) == [KeyKind::Ecdsa; 2]);
        w.now_s += LIFE_S.unsigned_abs() / 3 * 2;
        settle(&mut w);
        assert_eq!(kinds(&w), [KeyKind::Rsa; 2]);
    }

    #[test]
    fn the_keys_fit_the_operators_cipher_suites() {
        let mut w = fresh(Leadership::Leader);
        let only = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256".to_owned();
        w.options.as_mut().unwrap().tls_cipher_suites = vec![only];
        settle(&mut w);
        assert_eq!(kinds(&w), [KeyKind::Ecdsa; 2]);
    }

    #[test]
    fn a_certificate_that_arrives_expired_is_not_requested_again() {
        let (mut w, authority) = (fresh(Leadership::Leader), authority());
        settle(&mut w);
        w.now_s -= LIFE_S.unsigned_abs() + 1;
        answer(&mut w, &authority);
        w.now_s += LIFE_S.unsigned_abs() + 1;
        assert!(settle(&mut w).is_empty());
    }

    #[test]
    fn applications_get_their_own_requests_once_the_authority_understands_requests() {
        let (mut w, authority) = (fresh(Leadership::Leader), authority());
        let member = settled(0, &three());
        (w.etcd, w.related) = (member.etcd, vec![consumer("db:7"), consumer("db:8")]);
        assert_eq!(settle(&mut w), [StepKind::MakeRequest, StepKind::RenewClientRequests]);
        assert_eq!(requests(&w).len(), 2, "it may only support the older protocol");
        answer(&mut w, &authority);
        assert_eq!(settle(&mut w), [StepKind::RenewClientRequests]);
        assert_eq!(requests(&w).len(), 4);
        let db_7 = Client::Relation("db-7".to_owned());
        assert_eq!(client(&w, &db_7).to_share(), None, "not answered yet");
        answer(&mut w, &authority);
        let pair = client(&w, &db_7).to_share().unwrap();
        w.peers.server_ca_record.client = shared(&w);
        w.peers.server_ca_record.consumers.insert("db-7".to_owned(), pair.clone());
        w.related.pop();
        assert_eq!(settle(&mut w), [StepKind::RenewClientRequests], "one is gone");
        assert_eq!((requests(&w).len(), w.host.tls.request.as_ref().unwrap().consumers.len()), (3, 1));
        // The next leader keeps what is good and requests nothing; this one keeps its requests.
        w.leadership = Leadership::Follower;
        assert_eq!(requests(&w).len(), 3);
        let mut next = fresh(Leadership::Leader);
        next.leadership = Leadership::Leader;
        (next.peers, next.server_ca.signed) = (w.peers.clone(), w.server_ca.signed.clone());
        next.related = w.related.clone();
        assert_eq!(settle(&mut next), [StepKind::MakeRequest]);
        w.peers.server_ca_record.consumers.clear();
        assert_eq!(requests(&w).len(), 2, "another pair is in use");
    }

    #[test]
    fn a_revoked_certificate_is_reported() {
        let (mut w, authority) = (fresh(Leadership::Leader), authority());
        settle(&mut w);
        answer(&mut w, &authority);
        w.peers.server_ca_record.client = shared(&w);
        w.host.tls.credentials.as_mut().unwrap().server_key = w.host.tls.request.clone().unwrap().key;
        assert_eq!(withdrawn(&w), None);
        let all = w.server_ca.signed.clone();
        w.server_ca.signed = CsrReplies::Said(vec![]);
        assert_eq!(withdrawn(&w).as_deref(), Some("the server"));
        w.host.tls.credentials.as_mut().unwrap().server_key = "of another authority".to_owned();
        assert_eq!(withdrawn(&w).as_deref(), Some("the client \"client\""));
        w.server_ca.signed = CsrReplies::Silent;
        assert_eq!(withdrawn(&w), None, "another authority, which has not answered anyone yet");
        w.server_ca.signed = all;
        assert_eq!(withdrawn(&w), None);
    }

    #[test]
    fn a_rejection_is_reported_in_the_authoritys_words() {
        let refuse = |w: &mut World, bag: serde_json::Value| {
            let text = |(key, value): (&String, &serde_json::Value)| (key.clone(), value.to_string());
            let bag = bag.as_object().unwrap().iter().map(text).collect::<Databag>();
            w.server_ca.refusals = crate::relations::csr::Refusals::read(&bag);
            w.server_ca.signed = CsrReplies::read(&bag);
        };
        let mut w = fresh(Leadership::Follower);
        w.host.tls.credentials = None;
        w.server_ca.answer = crate::world::ServerCaReply::Nothing;
        while let Some(Next::Do(step)) = make_requests(&w) {
            perform(&mut w, &step);
        }
        let own = w.host.tls.request.as_ref().unwrap().request.clone();
        let error = json!({"code": 102, "name": "DOMAIN_NOT_ALLOWED", "message": "not that one"});
        refuse(&mut w, json!({"request_errors": [{"csr": own, "error": error}]}));
        let told = crate::rig::worlds::done(crate::decide::next(&w)).to_string();
        assert!(
            told.starts_with("blocked easyrsa rejected the certificate request of etcd/0: DOMAIN_NOT_ALLOWED (102): not that one; "),
            "{told}"
        );
        refuse(&mut w, json!({"capabilities": {"supports_ip_sans": false}}));
        let told = crate::rig::worlds::done(crate::decide::next(&w)).to_string();
        assert!(told.starts_with("blocked easyrsa rejected IP addresses in certificates, "), "{told}");
        refuse(&mut w, json!({"capabilities": {}}));
        assert_eq!(refused(&w), None);
    }
}
