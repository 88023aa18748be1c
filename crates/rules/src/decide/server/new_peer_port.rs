//! A member moves to a new peer port only once every other voter has reached it there. Otherwise a firewall would take
//! the quorum away, and with it the means to move back.
//!
//! A unit publishes the URL as soon as its server listens there. The others try it at the end of their hooks, and
//! publish the result.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{Member, PortAnswer, host_of, port_of};

use super::ports;
use crate::decide::advice;
use crate::decide::advice::wording::voters;
use crate::reason::{OptionReason, PauseReason, Reason};
use crate::remedy::{Remedy, advise};
use crate::world::World;
use crate::world::naming::unit_of;

/// The URL that the other units are asked to try.
pub(crate) fn offered(w: &World) -> Option<String> {
    let Some(registered) = w.registered_peer_url() else { return w.own_record().next_peer_url };
    let wanted = ports::wanted_peer_url(w).filter(|wanted| port_of(wanted) != port_of(&registered))?;
    let is_in_file =
        w.host.valid_config()?.listen_peer_urls.iter().any(|url| port_of(url) == port_of(&wanted));
    let has_read_file =
        w.host.server.restart_due.is_none() || w.own_record().next_peer_url.as_ref() == Some(&wanted);
    // A member whose machine has lost the old address has nothing to lose by moving.
    let has_old_address = w.addresses.all.contains(host_of(&registered));
    (is_in_file && has_read_file && has_old_address).then_some(wanted)
}

/// Whether this unit has reached each URL that another one offers. A failure counts only while that member serves.
pub(crate) fn tried(w: &World) -> BTreeMap<String, bool> {
    let before = w.own_record().tried_peer_urls;
    let mut tried = BTreeMap::new();
    for (unit, peer) in w.peers.existing() {
        let Some(url) = &peer.record.next_peer_url else { continue };
        let contact = w.contact(&unit.member_name());
        if before.get(url) == Some(&true) || contact.is_some_and(|it| it.next_peer == Some(PortAnswer::Open))
        {
            tried.insert(url.clone(), true);
        } else if contact.is_some_and(|it| it.client == PortAnswer::Open) {
            tried.insert(url.clone(), false);
        }
    }
    tried
}

/// Why this member stays at its old port, although it listens on the new one too.
pub(crate) fn why_not_move(w: &World) -> Option<Reason> {
    let url = offered(w)?;
    let port = port_of(&url)?;
    let others = Vec::from_iter(voters(w.members()?).filter(|member| member.name != w.member_name()));
    if let Some(member) =
        others.iter().find(|member| has_reached(w, member, &url) == Some(false) && w.is_healthy(member.id))
    {
        let remedy = advise!("{}, or {}", Remedy::OpenPorts(vec![port]), Remedy::CorrectOption);
        return Some(OptionReason::PortOutOfReach { who: unit_of(w, member), port, remedy }.into());
    }
    let member = others.iter().find(|member| has_reached(w, member, &url) != Some(true))?;
    Some(match w.awaited_pause() {
        Some(unit) => PauseReason::AwaitsResume {
            step: format!("Moving to port {port}"),
            unit: unit.clone(),
            remedy: advice::about_pause(w, unit),
        }
        .into(),
        None => OptionReason::PortUntried { who: unit_of(w, member), port }.into(),
    })
}

/// `None` if that member's unit has not tried yet.
fn has_reached(w: &World, member: &Member, url: &str) -> Option<bool> {
    let (_, peer) = w.peers.visible().find(|(unit, _)| unit.member_name() == member.name)?;
    peer.record.tried_peer_urls.get(url).copied()
}
