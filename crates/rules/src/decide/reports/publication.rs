//! What this unit publishes: its databags, ports and version, as a pure function of the [`World`].
//!
//! Units publish where their server is, not where an option wants it: port, client URL and firewall rule change after
//! the restart.

mod consumers;
mod peers;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{Member, Version, port_of};
use etcd_charm_ports::juju::RelationId;

pub use self::consumers::client_urls;
pub(crate) use self::peers::owes_news;
pub use self::peers::own_inquiry;
use crate::decide::data::ownership;
use crate::decide::server::{ports, service};
use crate::decide::services::monitor;
use crate::decide::trust::certificates::{created_pairs, related_authority};
use crate::event::Event;
use crate::relations::csr::{self, CsrReplies};
use crate::relations::{Changes, PairIn, changes, for_joiners};
use crate::waking::WakeReason;
use crate::world::{World, versions};

/// What to write, already reduced to differences. All of it takes effect when the hook succeeds, except the
/// leader settings and the version, which do so at once.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Publication {
    /// This unit's databags: peer relation, certificate request, consumers.
    pub unit: Vec<(RelationId, Changes)>,
    /// The application's databag on the peer relation (leader only).
    pub application: Option<(RelationId, Changes)>,
    /// The application's databags on other relations (leader only).
    pub shared: Vec<(RelationId, Changes)>,
    /// Leader settings for units of the Python charm (leader, Juju before 4).
    pub settings: Changes,
    /// The ports to open, for clients and for Prometheus; others that were opened before are closed. Empty leaves them as they are.
    pub ports: BTreeSet<u16>,
    /// Workload version: the lowest one that serves. Juju shows one for the whole application, the last that
    /// any unit has set.
    pub version: Option<String>,
}

/// Whether this run must publish nothing but its status. Without a quorum, the other members may have been stopped by
/// hand, and any hook on their units would start them. A woken run therefore causes none, unless it follows a killed
/// action or has to report that its own data is damaged.
pub fn is_withheld(w: &World) -> bool {
    let Event::Woken(reason) = w.event else { return false };
    let has_other_members = w.peers.units.values().any(|peer| peer.record.was_member());
    let is_exempt = reason == WakeReason::KilledAction || peers::has_new_damage(w);
    has_other_members && w.members().is_none() && !is_exempt
}

/// `token`: a new unique string, in case this run names the unit that starts the cluster.
pub fn publication(w: &World, token: &str) -> Publication {
    if ownership::foreign(w).is_some() {
        return Publication::default();
    }
    if w.event.is_leaving() {
        return Publication { unit: peers::while_leaving(w).into_iter().collect(), ..Publication::default() };
    }
    let (mut told, mut shared, mut copies) = (Vec::new(), Vec::new(), consumers::ended_copies(w));
    let mut tells_clients = false;
    for one in &w.related {
        let (own, for_all) = consumers::wanted(w, one);
        if one.endpoint.description().credentials == Some(PairIn::Keys) {
            copies.extend(own.as_ref().map(|own| for_joiners::write(&one.relation, own)));
            tells_clients |= own.as_ref().is_some_and(|own| !changes(&one.published, own).is_empty());
        }
        let own = own.or_else(|| consumers::while_joining(w, one));
        let differing = |(current, wanted)| (one.relation.clone(), changes(current, wanted));
        told.extend(Some(&one.published).zip(own.as_ref()).map(differing));
        shared.extend(one.shared.as_ref().zip(for_all.as_ref()).map(differing));
    }
    let cluster = peers::for_peers(w, tells_clients);
    let mut unit: Vec<_> = cluster.into_iter().chain(certificate_request(w)).chain(told).collect();
    unit.retain(|(_, changes)| !changes.is_empty());
    shared.retain(|(_, changes)| !changes.is_empty());
    Publication {
        unit,
        application: peers::application(w, token, copies),
        shared,
        settings: peers::settings(w).unwrap_or_default(),
        ports: open_ports(w),
        version: oldest_version(w).or_else(|| w.installed_version()).map(|version| version.to_string()),
    }
}

/// In both protocols, until the authority has shown that it understands the newer one.
fn certificate_request(w: &World) -> Option<(RelationId, Changes)> {
    let (relation, _) = w.server_ca.relation.clone().filter(|_| !w.server_ca.is_internal())?;
    // An authority may revoke the certificate in use when it signs the next one.
    if w.is_outdated() && w.host.tls.credentials.is_some() {
        return None;
    }
    let older = created_pairs::requests(w)?;
    let older: Changes = match &w.server_ca.signed {
        CsrReplies::Silent => older,
        // An authority that understands requests must not create keys.
        CsrReplies::Said(_) => older.into_keys().map(|key| (key, None)).collect(),
        // What it understands is unknown at the moment, so the requests stay as they are.
        CsrReplies::Unreadable(_) => return None,
    };
    let newer = csr::write(related_authority::requests(w));
    let wanted = older.into_iter().chain([newer]).collect();
    Some((relation, changes(&w.server_ca.published, &wanted)))
}

/// During a port change clients use both the old and the new one.
fn open_ports(w: &World) -> BTreeSet<u16> {
    let Some(told) = client_url(w).and_then(|url| port_of(&url)) else { return BTreeSet::new() };
    let mut all = BTreeSet::from([told]);
    if w.host.server.restart_due.is_none() {
        all.extend(ports::client_ports(&w.host));
    }
    all.extend(monitor::scraped_port(w));
    all
}

/// Where clients reach this unit's server as it runs now. An option that it has not followed yet changes
/// nothing.
fn client_url(w: &World) -> Option<String> {
    let own = w.own_status()?.member;
    let member = w.members().and_then(|members| members.iter().find(|member| member.id == own));
    member
        .and_then(|member| member.client_urls.first().cloned())
        .or_else(|| w.own_record().client_url)
        .or_else(|| service::client_url(w))
}

/// By the members' names.
fn peer_urls<'a>(members: impl Iterator<Item = &'a Member>) -> BTreeMap<String, String> {
    members.filter_map(|member| Some((member.name.clone(), member.peer_urls.first()?.clone()))).collect()
}

/// A cluster offers what its oldest member offers, and units in the middle of an upgrade agree on that.
fn oldest_version(w: &World) -> Option<Version> {
    let staying = w.peers.units.values();
    let departing = w.peers.departing.values().filter(|peer| versions::member_of(w, peer).is_some());
    let others = staying.chain(departing).filter_map(|peer| peer.record.version.clone());
    others.chain(w.own_status().map(|status| status.version.clone())).min()
}
