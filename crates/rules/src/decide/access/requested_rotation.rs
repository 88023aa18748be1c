//! The start, the progress and the end of a CA rotation that `rotate-ca` has requested. The request only marks CAs as
//! retired. The rules of [`rotation`](crate::decide::rotation) then replace them, as they replace CAs that are due.
//!
//! Invariant: the request stays in the access list until no running server trusts a retired CA.

use std::collections::BTreeSet;

use etcd_charm_ports::tls::Bundle;

use super::{grants, handed, listing, trust};
use crate::decide::certificates::ca_rotation;
use crate::decide::rotation::{who_does_not, who_does_not_trust};
use crate::reason::Warning;
use crate::relations::access::{AccessList, Holder};
use crate::relations::port_trust::{Anchor, Trust};
use crate::relations::retired::{Retired, key_digest};
use crate::world::naming::unit_or_name;
use crate::world::{Peer, World};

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
    /// Whether the shared client certificate is replaced.
    pub replaces_shared: bool,
    /// Whether the client port goes on accepting the certificates of a related provider.
    pub admits_provider: bool,
}

/// Plans a rotation, or says why none can start now.
pub fn plan(w: &World) -> Result<Plan, String> {
    let mut access = w.peers.access.clone();
    if !access.retired.is_empty() {
        return Err(
            "a CA rotation is already in progress; juju status shows what it is waiting for".to_owned()
        );
    }
    if access.authorities.is_none() || !access.is_in_use || w.members().is_none() || w.options.is_err() {
        return Err("the cluster is not ready; run this action again once all units are active".to_owned());
    }
    if grants::awaits_departure(w, &grants::current(w)) {
        return Err(
            "a unit that is being removed could read the new keys; run this action again once it is gone"
                .to_owned(),
        );
    }
    access.retired = everything_in_use(w);
    let is_internal = w.authority.is_internal();
    let mut plan = Plan {
        new_certificates: BTreeSet::new(),
        new_server_ca: BTreeSet::new(),
        named_clients: BTreeSet::new(),
        replaces_shared: is_internal || access.has_own_clients,
        admits_provider: !is_internal && listing::admits_others(w),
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

/// Why a rotation must not start now, although it can be planned: it would wait for a member that is down, and hand the
/// new keys to that member's machine when it returns.
pub fn why_not_start(w: &World) -> Option<String> {
    if !w.peers.access.retired.is_empty() {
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
    let own_request = w.host.tls.request.as_ref().filter(|_| w.authority.is_internal());
    let requests = w.peers.all().filter_map(|peer| peer.request.as_deref());
    let requests = requests.chain(own_request.map(|own| own.request.as_str()));
    Retired {
        generations: anchors.iter().filter_map(Anchor::generation).map(str::to_owned).collect(),
        internal_ca: w.peers.authority.certificate.clone(),
        server_keys: requests.filter_map(key_digest).collect(),
    }
}

/// What a requested rotation is waiting for.
#[derive(Debug, derive_more::Display)]
enum Awaited {
    #[display("step 1 of 3: waiting for the leader to create new CAs")]
    NewCas,
    #[display("step 1 of 3: waiting for {_0} to trust the new CAs")]
    Trust(String),
    #[display("step 2 of 3: waiting for clients to load new certificates")]
    Clients,
    #[display("step 2 of 3: waiting for {_0} to stop using the old CAs")]
    Use(String),
    #[display("step 3 of 3: waiting for {_0} to drop the old CAs")]
    Restart(String),
    #[display("step 3 of 3: waiting for members to drop the old server CA")]
    ServerCa,
    #[display("step 3 of 3: waiting for the leader's next update-status")]
    Confirmation,
}

/// `None` once no member trusts a retired CA.
fn awaited(w: &World, access: &AccessList) -> Option<Awaited> {
    let retired = &access.retired;
    let goal = access.authorities.as_ref().map(|current| current.anchor());
    let Some(goal) = goal.filter(|goal| !retired.includes(goal)) else { return Some(Awaited::NewCas) };
    if !trust::trusted_by_own_server(w).contains(&goal) {
        return Some(Awaited::Trust(w.unit.to_string()));
    }
    if let Some(name) = who_does_not_trust(w, &Trust::from([goal])) {
        return Some(Awaited::Trust(name));
    }
    let has_retired = |trust: &Trust| trust.iter().any(|anchor| retired.includes(anchor));
    if has_retired(&handed::still_in_use(w, access).0) {
        return Some(Awaited::Clients);
    }
    if let Some(name) = who_does_not(w, |peer| !has_retired(&peer.port_trust.needed)) {
        return Some(Awaited::Use(name));
    }
    if has_retired(&w.host.tls.port_trust.record.trust) || w.host.server.restart_due.is_some() {
        return Some(Awaited::Restart(w.unit.to_string()));
    }
    let has_dropped = |peer: &Peer| !has_retired(&peer.port_trust.trusted) && !peer.port_trust.is_restart_due;
    if let Some(name) = who_does_not(w, has_dropped) {
        return Some(Awaited::Restart(name));
    }
    let internal_ca = Bundle::parse(retired.internal_ca.as_ref()?).ok()?;
    (!ca_rotation::is_dropped(w, &internal_ca)).then_some(Awaited::ServerCa)
}

/// Removes a completed request from the leader's access list, together with the named clients that it has locked out.
pub(super) fn finish(w: &World, access: &mut AccessList) {
    // A single unit can rotate within one hook, but would return to the old CAs if Juju did not store the new ones.
    let is_stored = !w.peers.authority.is_retired && w.peers.access.authorities == access.authorities;
    if access.retired.is_empty() || !is_stored || awaited(w, access).is_some() {
        return;
    }
    let retired = std::mem::take(&mut access.retired);
    // The restarts have closed these clients' connections, so the epoch stays as it is.
    access.grants.retain(|_, grant| {
        grant.holder != Holder::Person || !grant.leaf().is_some_and(|leaf| retired.has_issued(&leaf))
    });
}

/// The progress, for the status.
pub(crate) fn note(w: &World) -> Option<Warning> {
    if w.peers.access.retired.is_empty() {
        return None;
    }
    let access = grants::current(w);
    if access.retired.is_empty() {
        return None;
    }
    let progress = awaited(w, &access).unwrap_or(Awaited::Confirmation).to_string();
    Some(Warning::CaRotation { progress })
}
