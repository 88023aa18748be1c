//! What an operator is told to do about members that do not answer. Invariant: a command that gives up a member is
//! named only once its ports were tried, and it shows no sign of life. `rig/check/advice.rs` has the conditions of
//! every destructive command.

use super::disasters::survey::may_have_data;
use super::members::healing;
use super::wording::voters;
use crate::etcd::{Member, PortAnswer, port_of};
use crate::juju::UnitName;
use crate::lists::distinct;
use crate::reason::{HealthReason, Reason};
use crate::world::World;
use crate::world::contact::Contact;
use crate::world::naming::{name_and_address, unit_of};
use crate::world::quorum::quorum;

const CHECK_MACHINE: &str = "check that machine; if it is lost for good, run juju remove-unit --force";
const RECOVER: &str = "if machines are lost for good, run the action recover-quorum on the best survivor";

/// Whether the unit or member with this member name was tried, and shows no sign of life.
pub(super) fn may_be_lost(w: &World, name: &str) -> bool {
    let confirmed = || voters(w.members().unwrap_or_default());
    let answering = confirmed().filter(|member| answers(w, &member.name)).count();
    // If those that answer are too few for the quorum that exists, any of the others may be part of it.
    let may_vote = confirmed().any(|member| member.name == name) && answering < quorum(confirmed().count());
    w.etcd.contacts.known().is_some() && !answers(w, name) && !may_vote && !is_paused(w, name)
}

/// The machine of a paused unit is expected to be down for a while.
fn is_paused(w: &World, name: &str) -> bool {
    w.paused_peers().any(|(unit, _)| unit.member_name() == name)
}

/// Whether this unit hears from it, directly or through raft.
fn answers(w: &World, name: &str) -> bool {
    let raft_leader = w.members().and(w.own_status()).and_then(|own| own.raft_leader);
    let is_heard = |member: &Member| w.is_healthy(member.id) || Some(member.id) == raft_leader;
    name == w.member_name()
        || w.contact(name).is_some_and(Contact::is_there)
        || w.last_known().iter().any(|member| member.name == name && is_heard(member))
}

/// The operator is removing this unit, and its server has stopped. It may never start again, and a departing unit cannot
/// publish that.
pub(super) fn has_stopped_to_leave(w: &World, unit: &UnitName) -> bool {
    let is_stopped = w.contact(&unit.member_name()).is_some_and(|it| it.are_both(PortAnswer::Refused));
    is_stopped && w.peers.leaving.contains(unit) && !is_paused(w, &unit.member_name())
}

/// The `destructive` advice if this unit may be lost, and otherwise what to check.
pub(super) fn if_lost(w: &World, unit: &UnitName, destructive: &str) -> String {
    if may_be_lost(w, &unit.member_name()) { destructive.to_owned() } else { about_living(w, unit) }
}

/// What to do about a unit whose removal does not end.
pub(super) fn about_leaver(w: &World, unit: &UnitName) -> String {
    if_lost(w, unit, &format!("if its machine is lost: juju remove-unit --force {unit}"))
}

/// What to do about a unit that stands in an action's way.
pub(super) fn about_obstacle(w: &World, unit: &UnitName) -> String {
    if_lost(w, unit, &format!("if {unit} is lost for good, remove it (juju remove-unit {unit} --force)"))
}

/// An action's words, which the checker sees in tests.
#[cfg_attr(
    not(any(test, feature = "testing")),
    expect(unused_variables, reason = "only the checker needs the world")
)]
pub(super) fn checked(w: &World, words: String) -> String {
    #[cfg(any(test, feature = "testing"))]
    super::rig::check::advice::enforce(w, &words);
    words
}

/// What to do about these unhealthy members of a cluster that has its quorum.
pub(super) fn about_members(w: &World, members: &[&Member]) -> String {
    let (lost, alive): (Vec<&Member>, Vec<&Member>) = members.iter().partition(|it| may_be_lost(w, &it.name));
    let mut all = Vec::from_iter(alive.iter().map(|it| what_to_check(w, &it.name, &unit_of(w, it))));
    if !lost.is_empty() {
        let units = Vec::from_iter(lost.iter().map(|member| unit_of(w, member)));
        all.push(format!("{CHECK_MACHINE} {}", units.join(" ")));
    }
    distinct(all, PartialEq::eq).join("; ")
}

/// What to do without a quorum. A recovery is named only if the members that may serve again are too few for one.
pub(super) fn about_quorum(w: &World) -> String {
    if w.etcd.contacts.known().is_none() {
        return "check the other members".to_owned();
    }
    if let Some(unit) = w.awaited_pause() {
        return about_living(w, unit);
    }
    let others = units_with_voters(w);
    let mut remedies = Vec::new();
    for unit in others.iter().filter(|unit| !has_stopped_to_leave(w, unit)) {
        match w.peers.visible().find(|(other, _)| *other == unit) {
            Some((_, peer)) if peer.record.is_data_lost => {}
            Some((_, peer)) if peer.record.sees_quorum => {
                return format!("{unit} reports a quorum: {}", about_living(w, unit));
            }
            _ if may_be_lost(w, &unit.member_name()) => {}
            _ => remedies.push(about_living(w, unit)),
        }
    }
    let alive = remedies.len() + usize::from(healing::damage(w).is_none());
    if alive < quorum(voter_count(w, others.len() + 1)) {
        return RECOVER.to_owned();
    }
    if remedies.is_empty() { see_log(w) } else { distinct(remedies, PartialEq::eq).join("; ") }
}

/// How many members vote, given the `units` that may have one. If this unit's server does not answer, its database may
/// lack promotions, and Juju the units that were removed.
pub(super) fn voter_count(w: &World, units: usize) -> usize {
    match voters(w.last_known()).count() {
        0 => w.host.member.roster.known().map_or(0, |roster| roster.voters.len()).max(units),
        remembered => remembered,
    }
}

/// The other units that have a voter. The server's list goes before the databags, which a departing unit cannot read.
fn units_with_voters(w: &World) -> Vec<UnitName> {
    if w.last_known().is_empty() {
        let published = w.peers.visible().filter(|(unit, peer)| may_have_data(w, unit, peer));
        // Juju was asked when the hook began, and a unit may have left since.
        let is_removed = |id| w.host.member.roster.known().is_some_and(|roster| roster.removed.contains(&id));
        let remaining = published.filter(|(_, peer)| !peer.record.member.is_some_and(is_removed));
        return remaining.map(|(unit, _)| unit.clone()).collect();
    }
    let units = voters(w.last_known()).filter_map(|member| unit_of(w, member).parse().ok());
    units.filter(|unit| *unit != w.unit && w.peers.may_exist(unit)).collect()
}

/// The harmless next step for a unit that may be alive.
fn about_living(w: &World, unit: &UnitName) -> String {
    what_to_check(w, &unit.member_name(), &unit.to_string())
}

/// The same by member name, since a member may have no unit.
fn what_to_check(w: &World, name: &str, unit: &str) -> String {
    use PortAnswer::{HangsUp, Mute, Open, Refused, Rejects, Silent, Untrusted};
    if name == w.member_name() {
        return see_log(w);
    }
    if is_paused(w, name) {
        return format!("{unit} is paused: juju run {unit} resume");
    }
    let see_status = format!("see the status of {unit}");
    let Some(contact) = w.contact(name) else { return see_status };
    let client = port_of(&contact.target.client).unwrap_or_default();
    let peer = port_of(&contact.target.peer).unwrap_or_default();
    let closed = match (contact.client, contact.peer) {
        (Rejects | Untrusted(_) | HangsUp, _) | (_, Rejects | Untrusted(_) | HangsUp) => {
            return "if this lasts, check the units' certificates and clocks".to_owned();
        }
        (Open | Mute, Open | Mute) => return see_status,
        (Refused, Refused) => return format!("{see_status}, and if its etcd runs, check its firewall"),
        (Silent, Silent) => format!("ports {client} and {peer}"),
        (Silent, _) | (Refused, Open | Mute) => format!("port {client}"),
        (_, Silent | Refused) => format!("port {peer}"),
    };
    format!("check that no firewall closes {closed} between the units")
}

fn see_log(w: &World) -> String {
    format!("see juju exec --unit {} -- journalctl -u {} -n 50", w.unit, w.host.service_name())
}

/// A member whose peer port is out of reach although its client port serves, if that keeps it or this unit's member
/// from taking part. Nothing else would name it: the list of the sick has only voters that fail their health check.
pub(super) fn closed_peer_port(w: &World) -> Option<Reason> {
    let members = w.members()?;
    let own = w.own_entry(members)?;
    let is_left_out = own.learner || !w.is_healthy(own.id);
    let mut suspects = members.iter().filter(|it| it.learner || (is_left_out && w.is_healthy(it.id)));
    suspects.find_map(|member| {
        let contact = w.contact(&member.name).filter(|it| it.client == PortAnswer::Open)?;
        if matches!(contact.peer, PortAnswer::Open | PortAnswer::Mute) {
            return None;
        }
        let remedy = what_to_check(w, &member.name, &unit_of(w, member));
        Some(
            HealthReason::PeerPortClosed {
                who: name_and_address(member),
                ports: contact.to_string(),
                remedy,
            }
            .into(),
        )
    })
}

#[cfg(test)]
mod tests;
