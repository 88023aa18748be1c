//! The connections between running members that fail, for reports and statuses. The cluster may serve in spite of
//! them, but it tolerates fewer failures.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::Member;

use crate::decide::server::new_peer_address;
use crate::decide::wording::voters;
use crate::reason::{OptionReason, Reason};
use crate::remedy::{Advice, Remedy, advise, joined};
use crate::world::World;
use crate::world::naming::unit_or_name;

/// The world must have its contacts.
pub(super) fn all(w: &World) -> Vec<Advice> {
    broken_links(w).into_iter().chain(closed_ports(w)).collect()
}

/// The status of a restart that waits in vain for such a connection.
pub(crate) fn restart_blocker(w: &World) -> Option<Reason> {
    // The connections of a member that restarts come and go.
    if w.units_in_turn().next().is_some() {
        return None;
    }
    Some(OptionReason::RestartNeedsLink { fault: all(w).into_iter().next()? }.into())
}

fn broken_links(w: &World) -> Option<Advice> {
    let links = &w.etcd.links;
    let is_running = |member: &&Member| links.0.contains_key(&member.id) || links.is_connected(member.id);
    let broken = links.broken_among(&Vec::from_iter(voters(w.members()?).filter(is_running)));
    if broken.is_empty() {
        return None;
    }
    let pairs = broken.iter().map(|pair| pair.map(|member| unit_or_name(w, member)).join(" and "));
    let pairs = joined(pairs, ", or between ");
    Some(advise!("there is no connection between {pairs}, although they are running; {}", Remedy::CheckLink))
}

fn closed_ports(w: &World) -> Option<Advice> {
    let closed = w.closed_peer_ports();
    let port = closed.first()?.port;
    let units =
        joined(BTreeSet::from_iter(closed.iter().map(|closed| unit_or_name(w, closed.member))), " and ");
    let own = &w.unit;
    let has_moved = new_peer_address::note(w).is_some();
    let bind_back = if has_moved { ", or bind the cluster endpoint back to its previous space" } else { "" };
    Some(advise!(
        "{own} cannot open a connection to the peer port of {units}, so it would be unable to reconnect after a restart; \
         {}{bind_back}",
        Remedy::OpenPorts(vec![port])
    ))
}
