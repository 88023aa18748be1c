//! Requests to the monitoring charms. Only the leader makes them, since otherwise every member would request
//! the same job. The next leader uses the same id, and a unit that is no longer leader withdraws its request.
//!
//! The id is derived from model, application and relation, so nothing is remembered. No hook tells a former
//! leader of the change, so the fast path asks who is leader on units that have made a request. Until then
//! the same request exists twice, never two different ones.
//!
//! Prometheus has credentials for the monitor service, so a change of CAs waits for it; its later charm finds the request in the
//! application's databag. A rejection is not etcd's problem: the leader stays active and names it in its
//! message while it lasts.

use etcd_charm_ports::etcd::host_of;
use etcd_charm_ports::juju::one_line;

use super::monitor;
use crate::reason::Warning;
use crate::relations::certificates::Pair;
use crate::relations::db::ClientData;
use crate::relations::prometheus::{Monitor, Origin};
use crate::relations::requests::{self, RequestId};
use crate::relations::{Changes, Endpoint, grafana, prometheus};
use crate::world::{Related, World};

/// How much of another charm's message fits in a status.
const REASON_BYTES: usize = 120;

/// For this unit's databag and the application's; the latter belongs to whoever is leader, so it is never
/// withdrawn. `None` leaves the current content, since nothing better is known.
pub(crate) fn for_prometheus(
    w: &World,
    one: &Related,
    data: Option<&ClientData>,
) -> (Option<Changes>, Option<Changes>) {
    if !w.leads() {
        return (Some(requests::withdraw(&one.published)), None);
    }
    let others = w.peers.existing().filter_map(|(unit, peer)| {
        let host = host_of(peer.record.client_url.as_deref()?);
        Some((host, Monitor { unit, port: peer.record.monitor_port }))
    });
    let own = w.addresses.client.as_deref().map(|host| (host, Monitor { unit: &w.unit, port: None }));
    let monitors = others.chain(own).collect();
    let request = data
        .zip(monitor::ports(w))
        .map(|(data, ports)| prometheus::request(data, origin(w), ports.remote, &monitors));
    (
        request.clone().map(|request| requests::ask(&one.published, id(w, one), request)),
        request.map(prometheus::job),
    )
}

/// For this unit's databag, likewise.
pub(crate) fn for_grafana(w: &World, one: &Related) -> Option<Changes> {
    match watcher(w).filter(|_| w.leads()) {
        Some(watcher) if watcher.application.is_empty() => None,
        Some(watcher) => Some(requests::ask(
            &one.published,
            id(w, one),
            grafana::request(origin(w), &watcher.application)?,
        )),
        None if w.leads() && w.why_unread(Endpoint::Prometheus.name()).is_some() => None,
        None => Some(requests::withdraw(&one.published)),
    }
}

/// Whether this unit has made requests for the application, which it must withdraw when it is no longer
/// leader.
pub fn has_open_requests(w: &World) -> bool {
    w.leads() && askable(w).next().is_some()
}

/// Which charm rejected a request, and why, for the operator.
pub(crate) fn refused(w: &World) -> Option<Warning> {
    askable(w).filter(|_| w.leads()).find_map(|one| {
        let reason = one_line(&requests::refusal(&one.said, id(w, one))?, REASON_BYTES);
        Some(Warning::RequestRejected { who: one.application.clone(), endpoint: one.endpoint.name(), reason })
    })
}

/// The client pair that this unit has given to Prometheus.
pub(crate) fn handed(w: &World, one: &Related) -> Option<Pair> {
    prometheus::pair(&requests::asked(&one.published, id(w, one))?)
}

fn askable(w: &World) -> impl Iterator<Item = &Related> {
    w.related.iter().filter(|one| matches!(one.endpoint, Endpoint::Prometheus | Endpoint::Grafana))
}

fn id(w: &World, one: &Related) -> RequestId {
    requests::id(&w.model, w.unit.application(), &one.relation)
}

/// The Prometheus that the dashboard shows: if there are several, the one related first.
fn watcher(w: &World) -> Option<&Related> {
    let all = w.related.iter().filter(|one| one.endpoint == Endpoint::Prometheus);
    all.min_by_key(|one| one.relation.number())
}

pub(crate) fn origin(w: &World) -> Origin<'_> {
    Origin { model: &w.model, application: w.unit.application() }
}

#[cfg(test)]
mod tests;
