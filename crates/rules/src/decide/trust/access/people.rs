//! What the actions for people's credentials may do.

use etcd_charm_ports::tls::{COMMON_NAME_CHARACTERS, Certificate};

use super::expiry::DAYS_MAX;
use super::{admission, grants, requests, trust, users};
use crate::relations::access::{AccessList, Grant, Holder};
use crate::relations::certificates::Pair;
use crate::relations::port_trust::{Anchor, generation};
use crate::world::World;

const KEY_PREFIX: &str = "person ";
const NOT_YET: &str =
    "the members do not trust the client CA yet; see juju status, and run this action again afterwards";

/// The shared pair, for whoever asks for credentials without a name, or why there is none yet. It is never the pair
/// that this unit has signed for the charm itself.
pub fn shared(w: &World) -> Result<Pair, String> {
    let access = &w.peers.access;
    let is_trusted =
        |pair: &Pair| Certificate::leaf(&pair.certificate).is_some_and(|it| trust::is_admitted(w, &it));
    let pair = if access.issues_for(Holder::Shared) {
        access.grants.get(grants::SHARED).and_then(|grant| grant.pair()).filter(is_trusted)
    } else {
        let is_of_server_ca =
            |pair: &Pair| Certificate::leaf(&pair.certificate).is_some_and(|it| generation(&it).is_none());
        let signed = w.host.shared_pair().ok_or(
            "the CA has not signed the shared client certificate yet; see juju status, or specify name=",
        )?;
        Some(signed.clone()).filter(is_of_server_ca)
    };
    pair.ok_or_else(|| NOT_YET.to_owned())
}

/// Checks a person's request for a pair that lasts `days`. Returns the CA that signs it and when the pair ends (Unix
/// time, in seconds), or why the request is refused.
pub fn signing_ca_and_expiry(w: &World, name: &str, days: i64) -> Result<(Pair, u64), String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._@-".contains(letter);
    if name.len() > COMMON_NAME_CHARACTERS || !name.chars().all(is_plain) {
        return Err(format!("name: {name:?}; accepted: up to 64 letters, digits, dots, hyphens, _ and @"));
    }
    if !(1..=DAYS_MAX).contains(&days) {
        return Err(format!("days: {days}; accepted: 1 to {DAYS_MAX}"));
    }
    let (access, key) = (&w.peers.access, key(name));
    if let Some(why) = requests::why_name_is_taken(w, access, &key, name) {
        return Err(format!("name: {why}; choose another"));
    }
    // The person and the application would share an entry of `client_prefixes`.
    if !access.grants.contains_key(&key) && w.related.iter().any(|one| one.application == name) {
        return Err(format!("name: {name} is a related application; choose another"));
    }
    let own = trust::current_generation(w, access)
        .filter(|own| trust::is_everywhere(w, &own.anchor()) && !access.retired.includes(&own.anchor()))
        .ok_or(NOT_YET)?;
    Ok((own.clients.clone(), w.now_s + days.unsigned_abs() * 86_400))
}

/// Refuses a certificate of the other kind than this name has so far, since only one kind has a user in etcd.
pub fn check_login(w: &World, name: &str, uses_password: bool) -> Result<(), String> {
    match w.peers.access.grants.get(&key(name)) {
        Some(grant) if grant.uses_password() != uses_password => Err(format!(
            "name: {name} already has a certificate with password-login={}; choose another name, or run revoke-client first",
            grant.uses_password()
        )),
        _ => Ok(()),
    }
}

/// Refuses a new name that the options restrict, if etcd would not enforce that. The charm restricts no password login.
pub fn check_restriction(w: &World, name: &str, uses_password: bool) -> Result<(), String> {
    match admission::why_not_person(w, name) {
        Some(refusal) if !uses_password => Err(format!("name: {name} gets no credentials: {refusal}")),
        _ => Ok(()),
    }
}

/// The key of this person's grant in the access list.
pub(super) fn key(name: &str) -> String {
    format!("{KEY_PREFIX}{name}")
}

/// Whether this is the key of a person's grant.
pub(super) fn is_key(key: &str) -> bool {
    key.starts_with(KEY_PREFIX)
}

/// The access list with this certificate added to this person's grant. The grant's own `certificate` becomes the one
/// that lasts longest, not counting those of retired CAs.
pub fn with_certificate(w: &World, name: &str, certificate: &str) -> AccessList {
    let mut access = w.peers.access.clone();
    let grant = access.grants.entry(key(name)).or_insert_with(|| first_grant(w, name));
    let mut all: Vec<String> = grant.longest.values().chain(&grant.certificate).cloned().collect();
    all.retain(|pem| !Certificate::leaf(pem).is_some_and(|leaf| access.retired.has_issued(&leaf)));
    grant.longest.clear();
    all.push(certificate.to_owned());
    all.sort_by_cached_key(|pem| Certificate::leaf(pem).map(|leaf| leaf.not_after_s));
    for pem in all {
        let issuer = Certificate::leaf(&pem).and_then(|leaf| generation(&leaf).map(str::to_owned));
        grant.longest.insert(issuer.unwrap_or_default(), pem.clone());
        grant.renew(pem, None);
    }
    if grant.certificate.as_deref() == Some(certificate) {
        grant.issued_s = Some(w.now_s);
    }
    if grant.uses_password() {
        grant.confined = None;
    }
    access
}

/// A person's first grant. If etcd refuses the name so far, the grant counts as confined already: its user is confined
/// from its creation on, so no member has to restart for that.
fn first_grant(w: &World, name: &str) -> Grant {
    let grant = Grant::new(Holder::Person, name, name);
    let is_refused = w.etcd.users.known().is_some_and(|users| users.is_on && !users.users.contains_key(name));
    let options = w.options.as_ref().ok().filter(|_| is_refused);
    Grant { confined: w.cluster().zip(options.and_then(|it| users::prefixes(&it.access, &grant))), ..grant }
}

/// The access list without the grant that `list-clients` shows by this name. Fails unless the members then refuse every
/// pair that the grant's holder was given.
pub fn revoke(w: &World, name: &str) -> Result<AccessList, String> {
    if name.is_empty() {
        return Err("name: required; the list-clients action shows the client names".to_owned());
    }
    let mut all = w.peers.access.grants.iter().filter(|(_, grant)| grant.holder != Holder::Unit);
    let Some((key, grant)) = all.find(|(key, grant)| grant.handle(key) == name) else {
        return Err(format!(
            "name: there is no client {name:?}; the list-clients action shows the client names"
        ));
    };
    if grant.holder == Holder::EtcdClient {
        return Err(format!(
            "name: {name} has no certificate that this application issued; remove its relation instead"
        ));
    }
    let is_open = !grants::current(w).has_own_clients
        || !trust::is_server_ca_dropped(w, &Anchor::ServerCaForClients)
        || (grant.holder == Holder::Proxy && !trust::is_server_ca_dropped(w, &Anchor::ServerCaForMembers));
    if is_open && grant.holder != Holder::Person {
        return Err(format!(
            "name: {name} may have a certificate from the server CA, which the members still accept; set \
             client_authority=own, and run this action again once the health action shows \"own authority\" \
             for both ports"
        ));
    }
    // To write an access list that was read without its private keys would destroy them.
    if w.peers.access.authorities.is_none() {
        return Err(NOT_YET.to_owned());
    }
    let mut access = w.peers.access.clone();
    // Juju may have discarded a hook in which this unit has already acted on a later epoch.
    access.epoch = access.epoch.max(w.host.tls.port_trust.record.epoch);
    access.revoke(key);
    Ok(access)
}
