//! The ledger as the leader will write it at the end of this hook, except for what is still to be signed. No hook
//! tells the leader of its own writes, so its rules act on this at once. Other units take the ledger as it is.
//!
//! A grant ends only when its holder is certainly gone. If that was a mistake after all, it gets another one.

use std::collections::BTreeSet;

use super::{handed, requests, trust, users};
use crate::decide::delay::Delay;
use crate::decide::rotation::who_does_not;
use crate::relations::access::{Grant, Holder, Ledger, successor};
use crate::relations::authority::SHARED_NAME;
use crate::relations::certificates::Pair;
use crate::relations::gates::{Anchor, generation};
use crate::tls::Certificate;
use crate::world::World;
use crate::world::renewal::PairState;

/// The key of the grant for the pair that is packed without a name.
pub(crate) const SHARED: &str = "shared";

/// The grants as they should be now: those in the databag, with what has begun or ended since.
pub fn current(w: &World) -> Ledger {
    let mut ledger = w.peers.ledger.clone();
    if let Some(draft) = w.host.gates.record.draft.as_ref().filter(|_| takes_draft(w)) {
        if ledger.authorities.is_none() {
            ledger.is_in_use = !draft.server_ca.contains(&Anchor::ServerCaForMembers);
            ledger.has_own_clients = !draft.server_ca.contains(&Anchor::ServerCaForClients);
        }
        ledger.authorities = Some(draft.authorities.clone());
    }
    if ledger.authorities.is_none() || !w.writes_for_application() {
        return ledger;
    }
    ledger.is_in_use |= w.host.gates.member.as_ref().is_some_and(|own| generation(own).is_some());
    ledger.is_closing &= !trust::has_left(w, &Anchor::ServerCaForClients);
    if let Ok(options) = &w.options {
        let is_own = options.access.is_own.unwrap_or(ledger.has_own_clients && !ledger.is_closing);
        ledger.is_closing = is_own && (ledger.is_closing || !ledger.has_own_clients);
        ledger.has_own_clients = is_own;
    }
    if ledger.has_own_clients && !ledger.grants.contains_key(SHARED) {
        ledger.grants.insert(SHARED.to_owned(), Grant::new(Holder::Shared, &shared_name(w), ""));
    }
    units(w, &mut ledger);
    relations(w, &mut ledger);
    requests::record(w, &mut ledger);
    earlier_grants(w, &mut ledger);
    users::record(w, &mut ledger);
    // This unit may have restarted for an epoch whose hook Juju has discarded.
    ledger.epoch = ledger.epoch.max(w.host.gates.record.epoch);
    ledger
}

/// There are none, they are due, or they are not valid yet, because a clock was wrong when they were created.
pub(super) fn wants_authorities(w: &World, ledger: &Ledger) -> bool {
    ledger
        .authorities
        .as_ref()
        .is_none_or(|own| PairState::of(&own.members.certificate, w.now_s) != PairState::Good)
}

/// Whether the authorities that were created here go into the ledger.
pub(super) fn takes_draft(w: &World) -> bool {
    let is_good = |ca: &Pair| PairState::of(&ca.certificate, w.now_s) == PairState::Good;
    let has_draft =
        w.host.gates.record.draft.as_ref().is_some_and(|draft| is_good(&draft.authorities.members));
    has_draft && w.writes_for_application() && wants_authorities(w, &w.peers.ledger)
}

/// etcd's users and roles may know the server CA's shared pair by this name.
fn shared_name(w: &World) -> String {
    let signed = w.host.credentials.as_ref().and_then(|own| Certificate::leaf(&own.client_certificate));
    signed.and_then(|leaf| leaf.common_name).unwrap_or_else(|| SHARED_NAME.to_owned())
}

/// A departing unit needs its certificates up to its last hook.
fn units(w: &World, ledger: &mut Ledger) {
    let Some(expected) = &w.peers.expected else { return };
    for unit in expected {
        let (name, serials) = (unit.to_string(), [w.unit_serial(unit.number())].into());
        ledger.grants.insert(name.clone(), Grant { serials, ..Grant::new(Holder::Unit, &name, "") });
    }
    let Some(members) = w.members() else { return };
    let is_member = |name: &str| members.iter().any(|member| member.name == name.replace('/', ""));
    for key in gone(w, ledger).into_iter().filter(|name| !is_member(name)) {
        ledger.end(&key);
    }
}

/// The units with a grant that Juju no longer lists.
fn gone(w: &World, ledger: &Ledger) -> Vec<String> {
    let is_gone = |name: &&String| name.parse().is_ok_and(|unit| !w.peers.may_exist(&unit));
    ledger
        .grants
        .iter()
        .filter(|(_, grant)| grant.holder == Holder::Unit)
        .map(|(key, _)| key)
        .filter(is_gone)
        .cloned()
        .collect()
}

/// Whether the leader has a unit's grant to end soon.
pub(super) fn awaits_departure(w: &World, ledger: &Ledger) -> bool {
    w.leads() && ledger.authorities.is_some() && !(w.peers.leaving.is_empty() && gone(w, ledger).is_empty())
}

/// A relation of the Python charm keeps the shared name, unless that would keep it from being confined.
fn relations(w: &World, ledger: &mut Ledger) {
    for (tag, grant) in &mut ledger.grants {
        let signed =
            w.peers.authority.consumers.get(tag).and_then(|pair| Certificate::leaf(&pair.certificate));
        grant.serials.extend(signed.map(|leaf| leaf.serial));
    }
    let (inherited, mut present) = (w.inherited_relations(), BTreeSet::new());
    for (one, holder) in w.related.iter().filter_map(|one| Some((one, handed::holder(one.endpoint)?))) {
        let (tag, before) = (one.relation.tag(), ledger.grants.get(&one.relation.tag()));
        let is_confined = w
            .options
            .as_ref()
            .is_ok_and(|it| it.access.prefixes_of([&one.application, &one.common_name()]).is_some());
        let name = match before {
            Some(before) if !is_confined || one.application.is_empty() => before.name.clone(),
            _ if inherited.contains(&tag) && !is_confined => shared_name(w),
            _ => one.common_name(),
        };
        if let Some(before) = before.filter(|before| before.name != name) {
            if before.certificate.is_some() && inherited.contains(&tag) {
                ledger.keep_earlier(&tag, Holder::Shared);
                ledger.grants.remove(&tag);
            }
            ledger.end(&tag);
        }
        let grant = ledger.grants.entry(tag.clone()).or_insert_with(|| Grant::new(holder, &name, ""));
        if !one.application.is_empty() {
            grant.owner.clone_from(&one.application);
        }
        present.insert(tag);
    }
    present.extend(w.unread.iter().map(|one| one.relation.tag()));
    let is_of_relation = |grant: &Grant| handed::HOLDERS.iter().any(|(_, holder)| grant.holder == *holder);
    let ended = ledger.grants.iter().filter(|(tag, grant)| is_of_relation(grant) && !present.contains(*tag));
    let ended: Vec<String> =
        ended.filter(|_| handed::knows_its_relations(w)).map(|(tag, _)| tag.clone()).collect();
    ended.iter().for_each(|tag| ledger.end(tag));
}

/// An earlier grant ends `ca_change_delay` after its holder could first use the new one on every member.
fn earlier_grants(w: &World, ledger: &mut Ledger) {
    let keys: Vec<String> = ledger.grants.keys().filter(|key| successor(key).is_some()).cloned().collect();
    for key in keys {
        let Some((tag, new)) = successor(&key).and_then(|tag| Some((tag, ledger.grants.get(tag)?))) else {
            // A leader of an earlier revision has ended the new one.
            ledger.end(&key);
            continue;
        };
        let is_usable = match (new.holder, &new.certificate) {
            (Holder::EtcdClient, Some(pem)) => trust::is_everywhere(w, &Anchor::Single(pem.clone())),
            _ => who_does_not(w, |peer| peer.gates.replaced.contains(tag)).is_none(),
        };
        let Some(grant) = ledger.grants.get_mut(&key) else { continue };
        match Delay::recorded(w, grant.told_s) {
            Some(delay) if delay.is_over(w) => ledger.end(&key),
            Some(_) => {}
            None => grant.told_s = is_usable.then_some(w.now_s),
        }
    }
}
