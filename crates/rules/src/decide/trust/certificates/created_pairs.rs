//! What this unit requests from an authority that creates the keys itself, and how it gets those pairs
//! renewed. Such an authority never renews anything, but signs again when the requested names change. So the
//! request for a pair that is due gains a name that says when it was made, and keeps it until the next time.
//!
//! easyrsa does this only for server certificates, which clients can use too: a client pair that is due is
//! requested as one of those. It keeps its common name, since that is its user in etcd. The pair that the
//! authority gives to everybody is never replaced; the leader requests one with the same common name, and
//! shares that.

use std::collections::BTreeMap;

use etcd_charm_ports::tls::Certificate;

use super::client_certificates;
use super::related_authority::OPEN_S;
use crate::relations::Changes;
use crate::relations::certificates::{
    NAMES_CHANGED, Pair, ask_for_clients, clients_asked_for, server_renewal_s,
};
use crate::relations::csr::CsrReplies;
use crate::world::World;
use crate::world::renewal::{PairState, wants_successor};

/// This unit's requests in the older protocol; `None` while it does not know its names.
pub(crate) fn requests(w: &World) -> Option<Changes> {
    let (created, published) = (&w.server_ca.created, &w.server_ca.published);
    let before = server_renewal_s(published);
    let server =
        renewal_for_retired_key_s(w, before).or_else(|| renewal_s(w, created.server.as_ref(), before));
    let mut all = w.server_ca.request.as_ref()?.write(server);
    let changed_s = names_changed_s(w, &all);
    all.insert(NAMES_CHANGED.to_owned(), changed_s.map(|at_s| at_s.to_string()));
    let asked = clients_asked_for(published);
    let consumer = |name: String| {
        let answer = w.server_ca.clients.get(&name).filter(|_| w.leads() && asked.contains_key(&name));
        let renewal_s = renewal_s(w, answer, asked.get(&name).copied().flatten());
        (name, renewal_s)
    };
    let mut clients: BTreeMap<_, _> = client_certificates::asks_for(w).into_iter().map(consumer).collect();
    if let Some(name) = created.client_name().filter(|_| w.leads() && w.peers.relation.is_some()) {
        let renewal_s = renewal_s(w, created.client.as_ref(), asked.get(&name).copied().flatten());
        clients.extend(renewal_s.map(|at_s| (name, Some(at_s))));
    }
    if !w.uses_signed_clients() {
        clients.clear();
    }
    all.extend(ask_for_clients(&clients));
    Some(all)
}

/// When this unit replaced an earlier request with the `wanted` one. A first request has no earlier answer to excuse.
fn names_changed_s(w: &World, wanted: &Changes) -> Option<u64> {
    let published = &w.server_ca.published;
    if wanted.get("sans")?.as_ref() != Some(published.get("sans")?) {
        return Some(w.now_s);
    }
    published.get(NAMES_CHANGED)?.parse().ok()
}

/// Until when the authority may go on offering the answer to an earlier request (Unix time, in seconds). `None` once it
/// has signed the current names, or is late.
pub(crate) fn answer_due_s(w: &World) -> Option<u64> {
    if w.server_ca.is_internal() || w.server_ca.signed != CsrReplies::Silent {
        return None;
    }
    let wanted = requests(w)?;
    let changed_s = names_changed_s(w, &wanted)?;
    if w.now_s.abs_diff(changed_s) >= OPEN_S {
        return None;
    }
    let names: Vec<String> = serde_json::from_str(wanted.get("sans")?.as_ref()?).ok()?;
    let offered = Certificate::leaf(&w.server_ca.created.server.as_ref()?.certificate)?;
    names.iter().any(|name| !offered.covers(name)).then_some(changed_s + OPEN_S)
}

/// The time for a renewal of the server's pair, unless one was requested since this unit retired its keys. The time
/// differs from `before`, or the authority would keep its answer.
fn renewal_for_retired_key_s(w: &World, before: Option<u64>) -> Option<u64> {
    let retired = w.host.retired_keys()?;
    let is_due = before.is_none() || before == retired.renewal_s;
    let at_s = if before == Some(w.now_s) { w.now_s + 1 } else { w.now_s };
    is_due.then_some(at_s)
}

/// When the renewal of this pair was requested: now, or `before`. If the answer is missing, or is due when it
/// arrives, the request is repeated after two thirds of the time that was left.
fn renewal_s(w: &World, pair: Option<&Pair>, before: Option<u64>) -> Option<u64> {
    let is_due = pair.is_some_and(|pair| match before {
        Some(asked_s) => wants_successor(&pair.certificate, asked_s, w.now_s),
        None => is_past_due(w, &pair.certificate),
    });
    if is_due { Some(w.now_s) } else { before }
}

fn is_past_due(w: &World, certificate: &str) -> bool {
    let state = PairState::of(certificate, w.now_s);
    state.is_due() && state != PairState::Unreadable
}

/// When the first pair that this unit has to get renewed is due (Unix time, in seconds).
pub(crate) fn due_s(w: &World) -> Option<u64> {
    if w.server_ca.is_internal() || w.server_ca.signed != CsrReplies::Silent {
        return None;
    }
    let created = &w.server_ca.created;
    let mut all = Vec::from_iter(&created.server);
    if w.leads() && w.uses_signed_clients() {
        all.extend(created.client.iter().chain(w.peers.server_ca_record.consumers.values()));
    }
    all.into_iter().filter_map(|pair| u64::try_from(Certificate::leaf(&pair.certificate)?.due_s()).ok()).min()
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::tls::{self, Authority, Validity};

    use super::*;
    use crate::decide::look_again_s;
    use crate::decide::trust::certificates;
    use crate::relations::certificates::Request;
    use crate::rig::worlds::{consumer, settled, three};
    use crate::world::{Leadership, ServerCaReply};

    const LIFE_S: u64 = 900;

    /// A pair that was signed this long ago.
    fn pair(w: &World, name: &str, age_s: u64) -> Pair {
        let begin_s = w.now_s - age_s;
        let life =
            Validity { not_before_s: tls::seconds(begin_s), not_after_s: tls::seconds(begin_s + LIFE_S) };
        let asked = tls::Request::new(name, &[]).unwrap();
        let certificate = Authority::create("ca", life).unwrap().sign_client(&asked.csr_pem, name, life);
        Pair { certificate: certificate.unwrap(), key: asked.key_pem }
    }

    /// The authority has just answered every request.
    fn answered(leadership: Leadership) -> World {
        let mut w = settled(0, &three());
        (w.leadership, w.related) = (leadership, vec![consumer("db:7")]);
        w.server_ca.request = Some(Request::new(&w.unit, &w.addresses.all, &[]));
        publish(&mut w);
        answer(&mut w, 0);
        w
    }

    fn answer(w: &mut World, age_s: u64) {
        w.server_ca.created.server = Some(pair(w, "etcd-0", age_s));
        w.server_ca.created.client = Some(pair(w, "global-client", age_s));
        w.server_ca.clients.insert("client-db-7".to_owned(), pair(w, "client-db-7", age_s));
    }

    /// Whether the requests have changed.
    fn publish(w: &mut World) -> bool {
        let bag = requests(w).unwrap().into_iter().filter_map(|(key, text)| Some((key, text?))).collect();
        std::mem::replace(&mut w.server_ca.published, bag) != w.server_ca.published
    }

    #[test]
    fn every_pair_is_requested_again_under_its_common_name_when_it_is_due() {
        let mut w = answered(Leadership::Leader);
        for _ in 0..2 {
            assert!(look_again_s(&w).unwrap() <= w.now_s + 600 && due_s(&w) == Some(w.now_s + 600));
            w.now_s += 599;
            assert!(!publish(&mut w));
            w.now_s += 1;
            assert!(publish(&mut w));
            let (bag, name) = (&w.server_ca.published, format!("renewal-{}.invalid", w.now_s));
            assert!(bag["sans"].ends_with(&format!(r#""localhost","{name}"]"#)), "{bag:?}");
            let clients =
                serde_json::json!({"client-db-7": {"sans": [name]}, "global-client": {"sans": [name]}});
            assert_eq!(bag["cert_requests"], clients.to_string());
            assert!(!bag.contains_key("client_cert_requests"), "the authority would answer both in turn");
            w.now_s += 5;
            assert!(!publish(&mut w), "it has not answered yet");
            answer(&mut w, 0);
            assert!(!publish(&mut w), "without the name it would sign once more");
        }
    }

    #[test]
    fn a_follower_renews_only_its_server_pair() {
        let mut w = answered(Leadership::Follower);
        w.now_s += 600;
        assert!(publish(&mut w) && w.server_ca.published["sans"].contains("renewal-"));
        assert!(clients_asked_for(&w.server_ca.published).is_empty());
    }

    /// Its clock is behind, or it has given the old pair again.
    #[test]
    fn an_answer_that_is_due_already_causes_no_stream_of_requests() {
        for (age_s, pause_s) in [(600, 200), (2 * LIFE_S, 86_400)] {
            let mut w = answered(Leadership::Leader);
            answer(&mut w, age_s);
            assert!(publish(&mut w));
            answer(&mut w, age_s);
            w.now_s += pause_s - 1;
            assert!(!publish(&mut w));
            w.now_s += 1;
            assert!(publish(&mut w));
        }
    }

    #[test]
    fn only_a_requested_pair_is_shared() {
        let mut w = answered(Leadership::Leader);
        assert_eq!(w.server_ca.renewed_client(), None, "every unit gets it from the authority");
        let renewed = w.server_ca.created.client.clone().unwrap();
        w.server_ca.clients.insert("global-client".to_owned(), renewed.clone());
        assert_eq!(w.server_ca.renewed_client(), Some(renewed));
        w.server_ca.answer = ServerCaReply::Refused("it has expired".to_owned());
        assert_eq!(w.server_ca.renewed_client(), None);
    }

    /// The authority still offers a certificate without the name that this unit has just added to its request.
    fn with_new_name() -> World {
        let mut w = answered(Leadership::Follower);
        w.server_ca.request.as_mut().unwrap().sans.insert("balancer.example.com".to_owned());
        w.server_ca.answer = ServerCaReply::Refused("it does not cover balancer.example.com".to_owned());
        assert_eq!(answer_due_s(&w), Some(w.now_s + OPEN_S));
        assert!(publish(&mut w));
        w
    }

    #[test]
    fn an_earlier_answer_blocks_the_unit_only_once_the_authority_is_late() {
        let mut w = with_new_name();
        w.now_s += OPEN_S - 1;
        // A pair that is due would cause another request.
        answer(&mut w, 0);
        assert!(!publish(&mut w), "the time of the request stays");
        assert_eq!(certificates::trouble(&w), None);
        assert_eq!(answer_due_s(&w), Some(w.now_s + 1));
        w.now_s += 1;
        assert!(certificates::trouble(&w).unwrap().to_string().contains("cannot be used"));
    }

    #[test]
    fn a_faulty_answer_to_the_new_request_blocks_the_unit_at_once() {
        let mut w = with_new_name();
        let names = Vec::from_iter(w.server_ca.request.clone().unwrap().sans);
        let life =
            Validity { not_before_s: tls::seconds(w.now_s), not_after_s: tls::seconds(w.now_s + LIFE_S) };
        let asked = tls::Request::new("etcd-0", &names).unwrap();
        let signed =
            Authority::create("ca", life).unwrap().sign_member(&asked.csr_pem, "etcd-0", &names, life);
        w.server_ca.created.server.as_mut().unwrap().certificate = signed.unwrap();
        w.server_ca.answer = ServerCaReply::Refused("its key belongs to another certificate".to_owned());
        assert!(certificates::trouble(&w).unwrap().to_string().contains("cannot be used"));
    }
}
