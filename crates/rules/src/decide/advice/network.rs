//! Why members that are all up have no quorum: their machines have new addresses, or the network drops some packets.

use etcd_charm_ports::etcd::host_of;
use etcd_charm_ports::juju::UnitName;

use crate::decide::advice;
use crate::remedy::{Advice, Remedy, advise};
use crate::world::quorum::quorum;
use crate::world::{Service, World};

/// Whether this member and all others have left the addresses at which the cluster knows them. Registering a new
/// address takes a quorum, so waiting does not help.
pub(crate) fn have_all_moved(w: &World) -> bool {
    let Some(own_url) = w.last_known_peer_url().or(w.own_record().peer_url) else { return false };
    let has_moved = |unit: &UnitName| {
        let contact = w.contact(&unit.member_name());
        contact.is_some_and(|contact| contact.answers_elsewhere && contact.is_peer_port_closed())
    };
    let others = advice::units_with_voters(w);
    let own_host = host_of(&own_url);
    let is_elsewhere = w.addresses.peer.as_ref().is_some_and(|address| address != own_host)
        && !w.addresses.all.contains(own_host);
    is_elsewhere && w.members().is_none() && !others.is_empty() && others.iter().all(has_moved)
}

/// The confirmed command is left to the action, which first finds the member with the latest data.
pub(crate) fn about_new_addresses(w: &World) -> Advice {
    advise!(
        "all machines have new addresses, so the members cannot find each other: restore the old addresses, or {}, \
         which compares the members' data and prints the command that recovers",
        Remedy::RecoverThere(w.unit.clone())
    )
}

/// Whether a majority of the members accepts connections on both ports. This is asked only without a quorum.
pub(crate) fn is_majority_running(w: &World) -> bool {
    let units = advice::units_with_voters(w);
    let contacts = units.iter().filter_map(|unit| w.contact(&unit.member_name()));
    let others = contacts.filter(|contact| contact.fault().is_none()).count();
    let own = usize::from(w.host.server.service == Service::Running);
    others > 0 && others + own >= quorum(advice::voter_count(w, units.len() + 1))
}

/// With a wrong MTU, connections open, and then hang at the first large packet.
pub(crate) fn about_running_majority(w: &World) -> Advice {
    let error = w.host.server.lifetime.peer_error.as_ref();
    let error = error.map(|error| format!(" (etcd's last error about a peer: {error})")).unwrap_or_default();
    advise!(
        "a majority of the members is running{error}: if this lasts, {}, including the MTU",
        Remedy::CheckLink
    )
}
