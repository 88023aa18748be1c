//! The start, the progress and the end of a CA rotation that `rotate-ca` has requested. The request only marks CAs as
//! retired. The rules of [`rotation`](crate::decide::trust::rotation) then replace them, as they replace CAs that are due.
//!
//! Invariants: the request stays in the access list until no running server trusts a retired CA, or an old server key
//! that the rotation replaces. After `rotate-ca`, no key that was on a unit gives access, unless the preview named it.

use std::collections::BTreeSet;

use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::tls::Bundle;

use super::{grants, listing, progress};
use crate::decide::trust::ca_waits::waiting;
use crate::decide::trust::certificates::ca_rotation;
use crate::reason::{CaProgress, CaStep, CaWait};
use crate::relations::access::{AccessList, Grant, Holder};
use crate::relations::port_trust::Anchor;
use crate::relations::retired::{Retired, key_digest};
use crate::world::World;
use crate::world::naming::unit_or_name;

/// A rotation that can start now, and whom it affects.
#[derive(Debug)]
pub struct Plan {
    /// The access list with the request.
    pub access: AccessList,
    /// The related applications that get a new certificate and key.
    pub new_certificates: BTreeSet<String>,
    /// The related applications that keep their certificates, but have to load the new server CA.
    pub new_server_ca: BTreeSet<String>,
    /// The named clients, all of which need new credentials.
    pub named_clients: BTreeSet<String>,
    /// How long clients have to load their new files, in seconds.
    pub delay_s: u64,
    /// Whether the shared client certificate is replaced.
    pub replaces_shared: bool,
    /// Whether the members get new server keys.
    pub replaces_server_keys: bool,
    /// The keys that still give access afterwards.
    pub remaining_access: Option<RemainingAccess>,
}

/// Keys from a certificate provider whose access a rotation cannot end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemainingAccess {
    /// The client port trusts the provider's CA, and so every server key and client key that this CA has certified.
    ProvidersKeys,
    /// The client port of etcd 3.4 trusts the server's own key, and no provider is related that could replace it.
    ServerKeys,
}

/// Plans a rotation, or says why none can start now.
pub fn plan(w: &World) -> Result<Plan, String> {
    let mut access = w.peers.access.clone();
    if !access.retired.is_empty() {
        return Err(
            "a CA rotation is already in progress; juju status shows what it is waiting for".to_owned()
        );
    }
    let is_ready = access.authorities.is_some() && access.is_in_use && w.members().is_some();
    let Some(options) = w.options.as_ref().ok().filter(|_| is_ready) else {
        return Err("the cluster is not ready; run this action again once all units are active".to_owned());
    };
    if grants::awaits_departure(w, &grants::current(w)) {
        return Err(
            "a unit that is being removed could read the new keys; run this action again once it is gone"
                .to_owned(),
        );
    }
    access.retired = everything_in_use(w);
    let is_internal = w.server_ca.is_internal();
    let mut plan = Plan {
        new_certificates: BTreeSet::new(),
        new_server_ca: BTreeSet::new(),
        named_clients: BTreeSet::new(),
        delay_s: options.ca_change_delay_s,
        replaces_shared: is_internal || access.issues_for(Holder::Shared),
        replaces_server_keys: w.rotates_server_key(),
        remaining_access: remaining_access(w),
        access,
    };
    for grant in plan.access.grants.values() {
        let affected = match grant.holder {
            Holder::Unit | Holder::Shared => continue,
            Holder::Person => &mut plan.named_clients,
            Holder::EtcdClient if is_internal => &mut plan.new_server_ca,
            holder if is_internal || plan.access.issues_for(holder) => &mut plan.new_certificates,
            _ => continue,
        };
        affected.insert(grant.owner.clone());
    }
    Ok(plan)
}

fn remaining_access(w: &World) -> Option<RemainingAccess> {
    if w.server_ca.is_internal() {
        return None;
    }
    let access = &w.peers.access;
    if !access.has_own_clients || (access.is_migrating && listing::admits_others(w)) {
        return Some(RemainingAccess::ProvidersKeys);
    }
    let of_peers = w.peers.existing().filter_map(|(_, peer)| peer.record.version.clone());
    let has_old_etcd =
        of_peers.chain(w.installed_version()).any(|version| !version.has_gateway_certificate());
    (has_old_etcd && w.server_ca.relation.is_none()).then_some(RemainingAccess::ServerKeys)
}

/// Why a rotation must not start now, although it can be planned: it would wait for a member that is down, and hand the
/// new keys to that member's machine when it returns.
pub fn why_not_start(w: &World) -> Option<String> {
    if w.is_rotating() {
        return None;
    }
    let down = w.last_known().iter().filter(|member| !w.is_healthy(member.id) && !w.is_lagging(member.id));
    let names = Vec::from_iter(down.map(|member| unit_or_name(w, member)));
    let verb = match names.len() {
        0 => return None,
        1 => "is",
        _ => "are",
    };
    Some(format!(
        "{} {verb} down, and the rotation needs every member; if a machine was stolen, remove its unit first, or it \
         will get the new keys; otherwise bring the member back, and run this action again",
        names.join(", ")
    ))
}

/// All CAs and server keys that the charm can replace. Older generations may still be trusted for named clients.
fn everything_in_use(w: &World) -> Retired {
    let record = &w.host.tls.port_trust.record;
    let mut anchors = record.trust.clone();
    anchors.extend(w.peers.access.authorities.as_ref().map(|current| current.anchor()));
    anchors.extend(record.draft.as_ref().map(|draft| draft.authorities.anchor()));
    anchors.extend(w.peers.all().flat_map(|peer| &peer.port_trust.trusted | &peer.port_trust.needed));
    let own_request = w.host.tls.request.as_ref().filter(|_| w.server_ca.is_internal());
    let requests = w.peers.all().filter_map(|peer| peer.request.as_deref());
    let requests = requests.chain(own_request.map(|own| own.request.as_str()));
    Retired {
        generations: anchors.iter().filter_map(Anchor::generation).map(str::to_owned).collect(),
        internal_ca: w.peers.server_ca_record.certificate.clone(),
        server_keys: requests.filter_map(key_digest).collect(),
    }
}

/// What the rotation waits for; `None` once no member trusts a retired CA or an old server key.
fn awaited(w: &World, access: &AccessList) -> Option<CaProgress> {
    let retired = &access.retired;
    if let Some(progress) = progress::of_replacement(w, access, |anchor| retired.includes(anchor)) {
        return Some(progress);
    }
    if let Some(unit) = unit_with_old_server_key(w) {
        return Some(match awaited_provider(w) {
            Some(wait) => waiting(w, CaStep::Drop, wait),
            None => waiting(w, CaStep::Switch, CaWait::Use { name: unit.to_string() }),
        });
    }
    let internal_ca = Bundle::parse(retired.internal_ca.as_ref()?).ok()?;
    let wait = CaWait::Drop { name: "every member".to_owned() };
    (!ca_rotation::is_dropped(w, &internal_ca)).then(|| waiting(w, CaStep::Drop, wait))
}

fn unit_with_old_server_key(w: &World) -> Option<&UnitName> {
    if w.keeps_old_server_key() {
        return Some(&w.unit);
    }
    w.peers.existing().find(|(_, peer)| peer.port_trust.keeps_old_server_key).map(|(unit, _)| unit)
}

/// The wait for the provider, until every unit uses a different server key.
pub(crate) fn awaited_provider(w: &World) -> Option<CaWait> {
    let (_, provider) =
        w.server_ca.relation.as_ref().filter(|_| w.is_rotating() && !w.server_ca.is_internal())?;
    unit_with_old_server_key(w)?;
    Some(CaWait::ServerKey { provider: provider.clone(), application: w.unit.application().to_owned() })
}

/// Removes a completed request from the leader's access list, together with the named clients that it has locked out.
pub(super) fn finish(w: &World, access: &mut AccessList) {
    // A single unit can rotate within one hook, but would return to the old CAs if Juju did not store the new ones.
    let is_stored = !w.peers.server_ca_record.is_retired && w.peers.access.authorities == access.authorities;
    if access.retired.is_empty() || !is_stored || awaited(w, access).is_some() {
        return;
    }
    let retired = std::mem::take(&mut access.retired);
    // The restarts have closed these clients' connections, so the epoch stays as it is.
    let is_locked_out = |_: &String, grant: &mut Grant| {
        grant.holder == Holder::Person && grant.leaf().is_some_and(|leaf| retired.has_issued(&leaf))
    };
    access.former_clients.extend(access.grants.extract_if(.., is_locked_out).map(|(key, _)| key));
}

/// The progress, for as long as the request is in the access list.
pub(crate) fn progress(w: &World) -> Option<CaProgress> {
    if !w.is_rotating() {
        return None;
    }
    let access = grants::current(w);
    if access.retired.is_empty() {
        return None;
    }
    Some(awaited(w, &access).unwrap_or_else(|| waiting(w, CaStep::Drop, CaWait::Leader)))
}
