//! What members are called in messages, and which unit one without a name belongs to.

use etcd_charm_ports::etcd::{Member, host_of};
use etcd_charm_ports::juju::UnitName;

use super::comparison::Divergence;
use super::{Peer, World};

/// `etcd/2 (10.0.0.3)`
pub fn name_and_address(w: &World, member: &Member) -> String {
    let url = member.client_urls.first().or(member.peer_urls.first());
    let address = url.map_or("", |url| host_of(url));
    let name = if member.is_started() { called(w, member) } else { member.id.to_string() };
    format!("{name} ({address})")
}

/// `etcd/2`; for a member that has not started, the unit at its address: `etcd/2 (10.0.0.3)`.
pub fn called(w: &World, member: &Member) -> String {
    if member.is_started() {
        return w
            .unit
            .sibling_with_member(&member.name)
            .map_or_else(|| member.name.clone(), |unit| unit.to_string());
    }
    let unit = w.peers.visible().find(|(_, peer)| is_at_unit(member, peer));
    let at = member.peer_urls.first().map_or("", |url| host_of(url));
    format!("{} ({at})", unit.map_or_else(|| format!("member {}", member.id), |(unit, _)| unit.to_string()))
}

/// `etcd/2`, for a command. A member that no unit is known for gets a placeholder.
pub fn unit_of(w: &World, member: &Member) -> String {
    known_unit(w, member).map_or_else(|| "UNIT".to_owned(), |unit| unit.to_string())
}

/// `etcd/2`, for a report. A member that no unit is known for keeps its own name.
pub fn unit_or_name(w: &World, member: &Member) -> String {
    known_unit(w, member).map_or_else(|| called(w, member), |unit| unit.to_string())
}

/// The units of the members that a majority has found wrong.
pub(crate) fn odd_units(w: &World, divergence: &Divergence) -> Vec<String> {
    if w.last_known().is_empty() {
        let others = w.peers.visible().map(|(unit, peer)| (unit, peer.record.member));
        let published = others.chain([(&w.unit, w.own_record().member)]);
        let odd = published.filter(|(_, member)| member.is_some_and(|id| divergence.names(id)));
        return odd.map(|(unit, _)| unit.to_string()).collect();
    }
    let odd = w.last_known().iter().filter(|member| divergence.names(member.id));
    odd.map(|member| unit_of(w, member)).collect()
}

fn known_unit(w: &World, member: &Member) -> Option<UnitName> {
    let at_address =
        || w.peers.visible().find(|(_, peer)| is_at_unit(member, peer)).map(|(unit, _)| unit.clone());
    w.unit.sibling_with_member(&member.name).or_else(at_address)
}

/// A member that has not started has no name yet and is identified by its unit's address.
pub fn is_at_unit(member: &Member, peer: &Peer) -> bool {
    [&peer.ingress, &peer.record.address].into_iter().flatten().any(|address| member.is_at(address))
}
