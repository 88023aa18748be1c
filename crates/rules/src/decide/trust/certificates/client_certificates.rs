//! Which client certificate a related application gets: its own, so that etcd can tell who is asking. The
//! leader signs it, or requests it from the related authority, and shares it in the application's peer
//! databag. Until there is one that every member trusts, the application gets the shared certificate: nobody
//! has to wait for an authority that issues no others.
//!
//! It gets its own only from the authority that also signed this unit's certificates, and meanwhile keeps the
//! one it had if that is still trusted. It waits for the leader only with the internal CA,
//! which depends on nobody else. The shared certificate follows the same rules: a good one stays, whoever is
//! leader, and the unit that requested it keeps requesting it while it is in use.

use std::collections::BTreeSet;

use etcd_charm_ports::tls::{self, Bundle, Certificate};

use super::{ca_rotation, related_authority};
use crate::decide::services::monitoring;
use crate::reason::Warning;
use crate::relations::PairIn;
use crate::relations::authority::{Client, ServerCaRecord};
use crate::relations::certificates::{Pair, clients_asked_for};
use crate::relations::csr::CsrReplies;
use crate::world::renewal::PairState;
use crate::world::{Credentials, Related, ServerCaReply, World};

/// The pair for this consumer: its own, if that comes from the same authority as this unit's certificates,
/// since every member trusts that one. While the authority changes, the consumer keeps the pair it has as
/// long as that condition holds for it.
pub(crate) fn pair(w: &World, one: &Related) -> Option<Pair> {
    // The members do not trust this new unit's CA yet, so it repeats what the leader publishes.
    if ca_rotation::before_joining(w).is_some() {
        return None;
    }
    let for_all = w.host.shared_pair()?.clone();
    if w.inherited_relations().contains(&one.relation.tag()) {
        return Some(for_all);
    }
    let record = &w.peers.server_ca_record;
    let before = published(w, one);
    let name = Some(one.common_name());
    let is_own = |pair: &&Pair| Certificate::leaf(&pair.certificate).is_some_and(|it| it.common_name == name);
    let mut own = record.consumers.get(&one.relation.tag()).into_iter().chain(before.as_ref().filter(is_own));
    if let Some(pair) = own.find(|pair| serves(w, pair)) {
        return Some(pair.clone());
    }
    // Its own pair comes soon: the leader signs without waiting for anyone.
    if w.server_ca.is_internal() && record.is_issuer_of(&for_all.certificate) {
        return before;
    }
    Some(for_all)
}

/// The pair that this unit has given it.
pub(crate) fn published(w: &World, one: &Related) -> Option<Pair> {
    let key = |name| one.published.get(name).cloned();
    match one.endpoint.description().credentials? {
        PairIn::Keys => Some(Pair { certificate: key("client_cert")?, key: key("client_key")? }),
        PairIn::Request => monitoring::handed(w, one),
    }
}

/// Whether a client can use the pair now. Certificates change only when every member trusts the new ones' CA,
/// so the CA of this unit's own certificates is trusted everywhere. A pair overdue for renewal counts as
/// expired early if the shared one is still good.
fn serves(w: &World, pair: &Pair) -> bool {
    let (Some(shared), Some(certificates)) = (w.host.shared_pair(), &w.host.tls.certificates) else {
        return false;
    };
    let cas = tls::issuers(&shared.certificate, &certificates.trusted);
    let ends_s = |pem: &str| Certificate::leaf(pem).map_or(i64::MIN, |leaf| leaf.not_after_s);
    let is_overdue = PairState::of(&pair.certificate, w.now_s).is_overdue();
    let is_outlived = is_overdue && ends_s(&shared.certificate) > ends_s(&pair.certificate);
    !is_outlived && is_usable(w, pair, &cas.to_pem())
}

/// When a pair becomes overdue (Unix time, in seconds).
fn overdue_s(pair: &Pair) -> Option<u64> {
    u64::try_from(Certificate::leaf(&pair.certificate)?.overdue_s()).ok()
}

fn is_usable(w: &World, pair: &Pair, ca: &str) -> bool {
    tls::why_not_usable(&pair.certificate, &pair.key, ca, &[], w.now_s).is_none()
}

/// The new content of the application's databag under a related authority; the leader writes it.
pub fn to_share(w: &World) -> Option<ServerCaRecord> {
    if w.server_ca.is_internal() || !w.writes_for_application() {
        return None;
    }
    let old = &w.peers.server_ca_record;
    let before = old.certificate.as_ref().and_then(|pem| Bundle::parse(pem).ok());
    // The internal CA was replaced by a related one, and nobody trusts it any more.
    let is_left = before.is_some_and(|before| ca_rotation::is_dropped(w, &before));
    let mut record = if is_left { old.without_authority() } else { old.clone() };
    if w.sees_every_relation() {
        record.consumers.retain(|tag, _| w.may_have_client(tag));
    }
    if !w.uses_signed_clients() {
        record.client = None;
        record.consumers.clear();
    } else if w.server_ca.relation.is_some() {
        record.client = match w.server_ca.signed {
            // An authority that creates keys hands the shared pair to every unit, but not its successors.
            CsrReplies::Silent => {
                w.server_ca.renewed_client().or(record.client).filter(|pair| is_in_use(w, pair))
            }
            CsrReplies::Said(_) | CsrReplies::Unreadable(_) => {
                related_authority::client(w, &Client::Shared).to_share().or(record.client)
            }
        };
        for (tag, name) in w.client_names() {
            match own(w, &tag, &name) {
                Some(pair) => drop(record.consumers.insert(tag, pair)),
                None => drop(record.consumers.remove(&tag)),
            }
        }
    }
    Some(record)
}

/// The internal CA and its key should be deleted, and nothing has been created in its place.
pub fn forgets_authority(w: &World, record: &ServerCaRecord) -> bool {
    w.peers.server_ca_record.certificate.is_some() && record.certificate.is_none()
}

/// This consumer's pair, if it is to be shared.
fn own(w: &World, tag: &str, name: &str) -> Option<Pair> {
    let shared = w.peers.server_ca_record.consumers.get(tag);
    let ServerCaReply::Usable(offered) = &w.server_ca.answer else { return shared.cloned() };
    let new = match w.server_ca.signed {
        CsrReplies::Said(_) => related_authority::client(w, &Client::Relation(tag.to_owned())).to_share(),
        CsrReplies::Silent => {
            let made = made(w, name).filter(|pair| is_usable(w, pair, &offered.ca));
            made.filter(|pair| is_fresh(w, pair) || !shared.is_some_and(|pair| is_good(w, pair))).cloned()
        }
        CsrReplies::Unreadable(_) => None,
    };
    new.or_else(|| shared.filter(|pair| is_in_use(w, pair)).cloned())
}

/// It comes from the current authority, or from the one that is still in use. While that is uncertain, every
/// pair counts as in use.
fn is_in_use(w: &World, pair: &Pair) -> bool {
    let ServerCaReply::Usable(offered) = &w.server_ca.answer else { return true };
    is_usable(w, pair, &current_cas(w, offered)) || serves(w, pair)
}

/// The client whose pair from the authority cannot be used, and why, for the operator. That client keeps
/// another pair.
pub(crate) fn refused(w: &World) -> Option<Warning> {
    let ServerCaReply::Usable(offered) = &w.server_ca.answer else { return None };
    if w.server_ca.is_internal() || !w.leads() || !w.uses_signed_clients() {
        return None;
    }
    let answered = |tag: &str, name: &str| match w.server_ca.signed {
        CsrReplies::Said(_) => related_authority::client(w, &Client::Relation(tag.to_owned())).answered(),
        CsrReplies::Silent => made(w, name).cloned(),
        CsrReplies::Unreadable(_) => None,
    };
    w.client_names().into_iter().find_map(|(tag, name)| {
        let shared = w.peers.server_ca_record.consumers.get(&tag);
        let new = answered(&tag, &name).filter(|_| !shared.is_some_and(|pair| is_good(w, pair)))?;
        let why = tls::why_not_usable(&new.certificate, &new.key, &current_cas(w, offered), &[], w.now_s)?;
        Some(Warning::ClientCertificate { name, why: why.to_string() })
    })
}

/// What an authority of the older protocol has created for a request that still exists.
fn made<'a>(w: &'a World, name: &str) -> Option<&'a Pair> {
    w.server_ca.clients.get(name).filter(|_| clients_asked_for(&w.server_ca.published).contains_key(name))
}

/// The CAs of this unit's answer and of all others, as PEM.
fn current_cas(w: &World, offered: &Credentials) -> String {
    offered.ca.clone() + &w.server_ca.signed.cas().to_pem()
}

fn is_fresh(w: &World, pair: &Pair) -> bool {
    !PairState::of(&pair.certificate, w.now_s).is_due()
}

/// A pair that needs no replacement, as far as is known now.
fn is_good(w: &World, pair: &Pair) -> bool {
    match &w.server_ca.answer {
        ServerCaReply::Usable(offered) => is_usable(w, pair, &current_cas(w, offered)) && is_fresh(w, pair),
        ServerCaReply::Nothing | ServerCaReply::Incomplete(_) | ServerCaReply::Refused(_) => true,
    }
}

/// The common names that this unit requests from an authority of the older protocol. The leader requests what
/// is not shared yet; a unit repeats its request as long as the answer is in use.
pub(crate) fn asks_for(w: &World) -> BTreeSet<String> {
    let asked = clients_asked_for(&w.server_ca.published);
    let wants = |tag: &str, name: &str| {
        let shared = w.peers.server_ca_record.consumers.get(tag);
        let is_used = shared.is_some_and(|pair| made(w, name).is_some_and(|made| made.key == pair.key));
        if asked.contains_key(name) {
            return w.leads() || is_used;
        }
        w.leads() && w.peers.relation.is_some() && !shared.is_some_and(|pair| is_good(w, pair))
    };
    w.client_names().into_iter().filter(|(tag, name)| wants(tag, name)).map(|(_, name)| name).collect()
}

/// When this unit has to check the client pairs again (Unix time, in seconds). The leader renews them when
/// they are due; if nobody has, every unit replaces a pair before it expires.
pub(crate) fn renewal_s(w: &World) -> Option<u64> {
    let record = &w.peers.server_ca_record;
    let renews = w.server_ca.is_internal() || matches!(w.server_ca.signed, CsrReplies::Said(_));
    let all = record.client.iter().chain(record.consumers.values()).filter(|_| renews && w.leads());
    let due = all.filter_map(|pair| u64::try_from(Certificate::leaf(&pair.certificate)?.due_s()).ok());
    let own = w.related.iter().filter_map(|one| pair(w, one)).filter(|own| Some(own) != w.host.shared_pair());
    let late = own.filter_map(|own| overdue_s(&own));
    due.chain(late).min()
}

#[cfg(test)]
mod tests;
