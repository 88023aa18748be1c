//! What the actions for people's credentials may do.

use super::{ledger, requests, trust};
use crate::relations::access::{Holder, Ledger};
use crate::relations::certificates::Pair;
use crate::relations::gates::generation;
use crate::tls::{COMMON_NAME_CHARACTERS, Certificate};
use crate::world::World;

/// Three years. A CA has more than that left when its successor is created.
const DAYS_MAX: i64 = 1095;

const NOT_YET: &str = "the members do not trust the application's own authority yet; see juju status, and run this action again afterwards";

/// The pair for whoever is not named. It is never the charm's own.
pub fn shared(w: &World) -> Result<Pair, String> {
    let ledger = &w.peers.ledger;
    let is_trusted =
        |pair: &Pair| Certificate::leaf(&pair.certificate).is_some_and(|it| trust::is_admitted(w, &it));
    let pair = if ledger.has_own_clients {
        ledger.grants.get(ledger::SHARED).and_then(|grant| grant.pair()).filter(is_trusted)
    } else {
        let is_signers =
            |pair: &Pair| Certificate::leaf(&pair.certificate).is_some_and(|it| generation(&it).is_none());
        w.host.credentials.as_ref().map(|signed| signed.shared()).filter(is_signers)
    };
    pair.ok_or_else(|| NOT_YET.to_owned())
}

/// The key of this person's grant, the CA that signs, and when the pair ends (Unix time, in seconds).
pub fn admit(w: &World, name: &str, days: i64) -> Result<(String, Pair, u64), String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._@-".contains(letter);
    if name.len() > COMMON_NAME_CHARACTERS || !name.chars().all(is_plain) {
        return Err(format!("name: {name:?}; accepted: up to 64 letters, digits, dots, hyphens, _ and @"));
    }
    if !(1..=DAYS_MAX).contains(&days) {
        return Err(format!("days: {days}; accepted: 1 to {DAYS_MAX}"));
    }
    let (ledger, key) = (&w.peers.ledger, format!("person {name}"));
    if let Some(why) = requests::why_name_is_taken(w, ledger, &key, name) {
        return Err(format!("name: {why}; choose another"));
    }
    // They would share an entry of client_prefixes.
    if !ledger.grants.contains_key(&key) && w.related.iter().any(|one| one.application == name) {
        return Err(format!("name: {name} is a related application; choose another"));
    }
    let own = trust::goal(w, ledger).filter(|own| trust::is_everywhere(w, &own.anchor())).ok_or(NOT_YET)?;
    Ok((key, own.clients.clone(), w.now_s + days.unsigned_abs() * 86_400))
}

/// The ledger without the grant of this name. Relations from the time of the Python charm have the shared pair's name
/// but not its key, and stay.
pub fn revoke(w: &World, name: &str) -> Result<Ledger, String> {
    if name.is_empty() {
        return Err("name: needed; the action list-clients shows the names".to_owned());
    }
    let mut ledger = w.peers.ledger.clone();
    let named =
        w.peers.ledger.grants.iter().filter(|(_, grant)| grant.name == name && grant.holder != Holder::Unit);
    let mut meant = named.filter(|(key, grant)| {
        matches!(grant.holder, Holder::Shared | Holder::Person | Holder::EtcdClient)
            || name.ends_with(key.as_str())
    });
    if let Some((key, grant)) = meant.next() {
        if grant.holder == Holder::EtcdClient || grant.certificate.is_none() {
            return Err(format!(
                "name: {name} has no certificate of this application's; remove its relation instead"
            ));
        }
        ledger.end(key);
    }
    if ledger == w.peers.ledger {
        return Err(format!("name: there is no client {name:?}; the action list-clients shows their names"));
    }
    Ok(ledger)
}
