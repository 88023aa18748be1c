//! The access list as the leader will write it at the end of this hook, except for what is still to be signed. The
//! leader's rules act on this list at once, so that they do not depend on a later hook. Other units take the access
//! list as it is in the databag.
//!
//! A unit or relation that is not seen loses its grant only once it is certainly gone. If that was a mistake after all,
//! it gets a new grant.

use std::collections::BTreeSet;

use etcd_charm_ports::tls::Certificate;

use super::{admission, handed, migration, requested_rotation, requests, trust, users};
use crate::decide::trust::delay::Delay;
use crate::decide::trust::rotation::who_does_not;
use crate::relations::access::{AccessList, CaGeneration, Grant, Holder, successor};
use crate::relations::authority::SHARED_NAME;
use crate::relations::port_trust::{Anchor, generation};
use crate::world::renewal::PairState;
use crate::world::{World, clock};

/// The key of the grant for the shared pair, which `package-client-credentials` packs when it is given no name.
pub(crate) const SHARED: &str = "shared";

/// The access list as it should be now: the one in the databag, to which the leader adds what has begun or ended since.
pub fn current(w: &World) -> AccessList {
    let mut access = w.peers.access.clone();
    if let Some(draft) = w.host.tls.port_trust.record.draft.as_ref().filter(|_| takes_draft(w)) {
        if access.authorities.is_none() {
            access.is_in_use = !draft.server_ca.contains(&Anchor::ServerCaForMembers);
            access.has_own_clients = !draft.server_ca.contains(&Anchor::ServerCaForClients);
        }
        access.authorities = Some(draft.authorities.clone());
    }
    if access.authorities.is_none() || !w.writes_for_application() {
        return access;
    }
    access.is_in_use |= w.host.tls.port_trust.member.as_ref().is_some_and(|own| generation(own).is_some());
    access.is_closing &= !trust::is_server_ca_dropped(w, &Anchor::ServerCaForClients);
    if let Ok(options) = &w.options {
        access.is_migrating &= options.access.is_own.is_none();
        let is_own = options.access.is_own.unwrap_or_else(|| migration::advance(w, &mut access));
        access.is_closing = is_own && (access.is_closing || !access.has_own_clients);
        access.has_own_clients = is_own;
    }
    if access.issues_for(Holder::Shared) && !access.grants.contains_key(SHARED) {
        access.grants.insert(SHARED.to_owned(), Grant::new(Holder::Shared, &shared_name(w), ""));
    }
    update_units(w, &mut access);
    update_relations(w, &mut access);
    requests::record(w, &mut access);
    end_earlier_grants(w, &mut access);
    requested_rotation::finish(w, &mut access);
    admission::forget_ended_relations(w, &mut access);
    users::record(w, &mut access);
    // Juju discards a failed hook's databag writes, so this unit's record may have a higher epoch than the databag.
    access.epoch = access.epoch.max(w.host.tls.port_trust.record.epoch);
    access
}

/// Whether this unit, as the leader, is about to change who may connect over `etcd-client`, or to which keys.
pub fn changes_requested_access(w: &World) -> bool {
    let requested = |access: &AccessList| {
        let grants = access.grants.iter().filter(|(_, grant)| grant.holder == Holder::EtcdClient);
        Vec::from_iter(grants.map(|(key, it)| (key.clone(), it.certificate.clone(), it.prefix.clone())))
    };
    requested(&current(w)) != requested(&w.peers.access)
}

/// Whether a new generation is needed: the access list has none, or its member CA is retired, due, unreadable, or not
/// valid yet because a clock was wrong when it was created.
pub(super) fn wants_authorities(w: &World, access: &AccessList) -> bool {
    if access.authorities.is_some() && clock::is_behind_others(w) {
        return false;
    }
    !access.authorities.as_ref().is_some_and(|own| may_stay(w, own))
}

/// Whether this generation is valid, and neither due nor retired.
fn may_stay(w: &World, generation: &CaGeneration) -> bool {
    PairState::of(&generation.members.certificate, w.now_s) == PairState::Good
        && !w.peers.access.retired.includes(&generation.anchor())
}

/// Whether the generation that was drafted on this unit goes into the access list: this unit leads, the list needs a
/// new generation, and the draft needs no replacement itself.
pub(super) fn takes_draft(w: &World) -> bool {
    let has_draft =
        w.host.tls.port_trust.record.draft.as_ref().is_some_and(|draft| may_stay(w, &draft.authorities));
    has_draft && w.writes_for_application() && wants_authorities(w, &w.peers.access)
}

/// The common name for the shared pair. It is that of the server CA's shared pair, since etcd's users and roles may
/// know that name.
fn shared_name(w: &World) -> String {
    let signed = w.host.shared_pair().and_then(|pair| Certificate::leaf(&pair.certificate));
    let name = signed.and_then(|leaf| leaf.common_name).or_else(|| w.server_ca.created.client_name());
    name.unwrap_or_else(|| SHARED_NAME.to_owned())
}

/// Gives each expected unit a grant, and ends the grant of a unit once both the unit and its member are gone. A
/// departing unit needs its certificates up to its last hook.
fn update_units(w: &World, access: &mut AccessList) {
    let Some(expected) = &w.peers.expected else { return };
    for unit in expected {
        let (name, serials) = (unit.to_string(), [w.unit_serial(unit.number())].into());
        access.grants.insert(name.clone(), Grant { serials, ..Grant::new(Holder::Unit, &name, "") });
    }
    let Some(members) = w.members() else { return };
    let is_member = |name: &str| members.iter().any(|member| member.name == name.replace('/', ""));
    for key in gone(w, access).into_iter().filter(|name| !is_member(name)) {
        access.end(&key);
    }
}

/// The units that have a grant, but that Juju no longer lists.
fn gone(w: &World, access: &AccessList) -> Vec<String> {
    let is_gone = |name: &&String| name.parse().is_ok_and(|unit| !w.peers.may_exist(&unit));
    let units = access.grants.iter().filter(|(_, grant)| grant.holder == Holder::Unit);
    units.map(|(key, _)| key).filter(is_gone).cloned().collect()
}

/// Whether the leader has a unit's grant to end soon.
pub(super) fn awaits_departure(w: &World, access: &AccessList) -> bool {
    w.leads() && access.authorities.is_some() && !(w.peers.leaving.is_empty() && gone(w, access).is_empty())
}

/// Gives each relation on `db`, `proxy` and `prometheus` a grant, and ends the grants of relations that are gone.
///
/// A relation of the Python charm keeps the shared name, unless that would keep it from being confined. It then gets a
/// grant under its own name, and its previous pair stays valid as an earlier grant.
fn update_relations(w: &World, access: &mut AccessList) {
    for (tag, grant) in &mut access.grants {
        let signed =
            w.peers.server_ca_record.consumers.get(tag).and_then(|pair| Certificate::leaf(&pair.certificate));
        grant.serials.extend(signed.map(|leaf| leaf.serial));
    }
    let (inherited, mut present) = (w.inherited_relations(), BTreeSet::new());
    for (one, holder) in w.related.iter().filter_map(|one| Some((one, handed::holder(one.endpoint)?))) {
        if admission::why_not_relation(w, access, one).is_some() {
            continue;
        }
        let (tag, before) = (one.relation.tag(), access.grants.get(&one.relation.tag()));
        let names = [&one.common_name(), &one.application];
        let is_confined = w.options.as_ref().is_ok_and(|it| it.access.prefixes_of(names).is_some());
        let name = match before {
            Some(before) if !is_confined || one.application.is_empty() => before.name.clone(),
            // Prometheus has no user in etcd, so its name has no effect.
            _ if holder == Holder::Prometheus => {
                before.map_or_else(|| one.common_name(), |it| it.name.clone())
            }
            // Invalid options do not say whether it may have the shared name, and with it all rights.
            None if inherited.contains(&tag) && w.options.is_err() => continue,
            _ if inherited.contains(&tag) && !is_confined => shared_name(w),
            _ => one.common_name(),
        };
        if let Some(before) = before.filter(|before| before.name != name) {
            if before.certificate.is_some() && inherited.contains(&tag) {
                access.keep_earlier(&tag, Holder::Shared);
                access.grants.remove(&tag);
            }
            access.end(&tag);
        }
        let grant = access.grants.entry(tag.clone()).or_insert_with(|| Grant::new(holder, &name, ""));
        if !one.application.is_empty() {
            grant.owner.clone_from(&one.application);
        }
        present.insert(tag);
    }
    present.extend(w.unread.iter().map(|one| one.relation.tag()));
    let is_of_relation = |grant: &Grant| handed::HOLDERS.iter().any(|(_, holder)| grant.holder == *holder);
    let ended = access.grants.iter().filter(|(tag, grant)| is_of_relation(grant) && !present.contains(*tag));
    let ended: Vec<String> =
        ended.filter(|_| handed::knows_its_relations(w)).map(|(tag, _)| tag.clone()).collect();
    ended.iter().for_each(|tag| access.revoke(tag));
}

/// Ends each earlier grant `ca_change_delay` after its holder could first use the new grant on every member, and
/// records when that time begins.
fn end_earlier_grants(w: &World, access: &mut AccessList) {
    let keys: Vec<String> = access.grants.keys().filter(|key| successor(key).is_some()).cloned().collect();
    for key in keys {
        let Some((tag, new)) = successor(&key).and_then(|tag| Some((tag, access.grants.get(tag)?))) else {
            // A leader with an earlier revision of the charm has ended the new grant.
            access.end(&key);
            continue;
        };
        let is_usable = match (new.holder, &new.certificate) {
            (Holder::EtcdClient, Some(pem)) => trust::is_everywhere(w, &Anchor::Single(pem.clone())),
            _ => who_does_not(w, |peer| peer.port_trust.replaced.contains(tag)).is_none(),
        };
        let Some(grant) = access.grants.get_mut(&key) else { continue };
        match Delay::recorded(w, grant.told_s) {
            Some(delay) if delay.is_over(w) => access.end(&key),
            Some(_) => {}
            None => grant.told_s = is_usable.then_some(w.now_s),
        }
    }
}
