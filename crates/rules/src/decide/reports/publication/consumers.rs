//! What this unit publishes to related applications.
//!
//! Consumers see the same data on every unit: sorted, computed from the confirmed members, and either complete or
//! missing. It does not change while nothing is certain. A relation with its own client certificate gets that one. A
//! unit that is still joining repeats what the leader publishes.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{Member, port_of, url};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::tls;

use super::{oldest_version, peer_urls};
use crate::decide::backups;
use crate::decide::reports::collector;
use crate::decide::services::{monitoring, nagios_checks};
use crate::decide::trust::access::{handed, requests};
use crate::decide::trust::certificates::ca_rotation;
use crate::relations::certificates::Pair;
use crate::relations::db::{self, ClientData};
use crate::relations::object_storage::StoreKind;
use crate::relations::{Changes, Endpoint, etcd_client, for_joiners, nrpe, proxy, spelling};
use crate::world::{Reading, Related, World};

/// What a related application gets: in this unit's databag, and in the application's. `None` leaves what is
/// there: while the data is uncertain, an older set is better than none.
pub(super) fn wanted(w: &World, one: &Related) -> (Option<Changes>, Option<Changes>) {
    match one.endpoint {
        Endpoint::Db => (for_client(w, one, db::publish), None),
        Endpoint::Proxy => (for_client(w, one, proxy::publish), None),
        // These depend on a configuration and on services that the member does not have yet.
        _ if w.is_outdated() => (None, None),
        Endpoint::EtcdClient => (None, answers(w, one)),
        Endpoint::Nrpe => (Some(nrpe::publish(&one.published, nagios_checks::offered(w))), None),
        Endpoint::Prometheus => monitoring::for_prometheus(w, one, client_data(w, one).as_ref()),
        Endpoint::Grafana => (monitoring::for_grafana(w, one), None),
        Endpoint::S3 => (None, Some(backups::request(w, StoreKind::S3))),
        Endpoint::Azure => (None, Some(backups::request(w, StoreKind::Azure))),
        Endpoint::CosAgent => (collector::wanted(w), None),
        // See `super::certificate_request`.
        Endpoint::Certificates => (None, None),
    }
}

/// The keys on `db` or `proxy`, as `write` makes them unless the consumer knows the same in another spelling.
fn for_client(w: &World, one: &Related, write: fn(&ClientData) -> Changes) -> Option<Changes> {
    let wanted = write(&client_data(w, one)?);
    let leaders = for_joiners::read(&w.peers.application, &one.relation);
    Some(spelling::as_before(wanted, leaders.as_ref(), &one.published))
}

/// What the leader publishes, until this unit knows the cluster itself. A member's own data may be newer.
pub(super) fn while_joining(w: &World, one: &Related) -> Option<Changes> {
    if w.own_record().was_member() {
        return None;
    }
    let mut copy = for_joiners::read(&w.peers.application, &one.relation)?;
    // Nobody updates the copy while the leader itself is joining, and the members may change their CA meanwhile.
    if let Some(Some(pem)) = copy.get_mut("client_ca")
        && let Ok(known) = tls::Bundle::parse(pem)
    {
        let needed = ca_rotation::needed(w);
        if !known.contains_all(&needed) {
            *pem = known.union(&needed).sorted().to_pem();
        }
    }
    Some(copy)
}

/// The copy for joining units has a client's key, so it goes with its relation.
pub(super) fn ended_copies(w: &World) -> Changes {
    let all = || w.related.iter().map(|one| &one.relation).chain(w.unread.iter().map(|one| &one.relation));
    for_joiners::remove(&w.peers.application, |tag| {
        w.sees_every_relation() && all().all(|id| id.tag() != tag)
    })
}

/// What this consumer needs, with a client certificate of its own, if a quorum has confirmed the members.
fn client_data(w: &World, one: &Related) -> Option<ClientData> {
    let endpoints = client_urls(w, one)?;
    let (Pair { certificate, key }, ca) = handed::credentials(w, one)?;
    let peers = peer_urls(w.members()?.iter().filter(|member| serves(w, member)));
    Some(ClientData { ca, certificate, key, endpoints, peers, version: oldest_version(w)? })
}

/// For the application's databag on `etcd-client`.
fn answers(w: &World, one: &Related) -> Option<Changes> {
    let access = &w.peers.access;
    let secrets =
        |(request, key)| Some((request, access.grants.get::<String>(&key)?.answer.clone()?.secrets));
    let granted: Vec<_> = requests::answerable(w, access, one)?.into_iter().filter_map(secrets).collect();
    let theirs = one.said_by_application.known()?;
    Some(etcd_client::publish(theirs, &granted, &client_urls(w, one)?, &oldest_version(w)?))
}

/// Where this consumer reaches the members that serve, if a quorum has confirmed them.
pub fn client_urls(w: &World, one: &Related) -> Option<Vec<String>> {
    let serving: Vec<&Member> = w.members()?.iter().filter(|member| serves(w, member)).collect();
    Some(endpoints(w, one, &serving)).filter(|urls| !urls.is_empty())
}

/// Where this consumer reaches each member: as published by the member's unit for this relation, otherwise as
/// listed by the cluster.
fn endpoints(w: &World, one: &Related, members: &[&Member]) -> Vec<String> {
    let tag = one.relation.tag();
    let own = reached_at(w);
    let address = |member: &Member| {
        if member.name == w.member_name() {
            return own.get(&tag);
        }
        let (_, peer) = w.peers.visible().find(|(unit, _)| unit.member_name() == member.name)?;
        peer.record.reached_at.get(&tag)
    };
    let reached = |member: &Member| {
        let told = member.client_urls.first()?;
        let there = address(member).and_then(|address| Some(url(address, port_of(told)?)));
        Some(there.unwrap_or_else(|| told.clone()))
    };
    members.iter().copied().filter_map(reached).collect()
}

/// A voter that has published itself. One that is briefly down stays in the list: every unit must publish the
/// same string, and they may disagree about a member's health.
fn serves(w: &World, member: &Member) -> bool {
    let has_unit = |all: &BTreeSet<UnitName>| all.iter().any(|unit| unit.member_name() == member.name);
    let is_orphan = w.peers.expected.as_ref().is_some_and(|all| !has_unit(all));
    !member.learner && member.is_started() && !(is_orphan && w.why_unhealthy(member.id).is_some())
}

/// Where consumers in another model reach this unit's server, by their relations' tags, once the certificate
/// covers it.
pub(super) fn reached_at(w: &World) -> BTreeMap<String, String> {
    let before = w.own_record().reached_at;
    let is_other = |address: &String| w.addresses.client.as_ref() != Some(address) && is_named(w, address);
    let address = |one: &Related| match &one.ingress {
        Reading::Known(address) => address.clone().filter(is_other),
        Reading::Unknown(_) => before.get(&one.relation.tag()).cloned(),
    };
    let read = w.related.iter().filter_map(|one| Some((one.relation.tag(), address(one)?)));
    let unread = w.unread.iter().filter_map(|one| before.get_key_value(&one.relation.tag()));
    read.chain(unread.map(|(tag, address)| (tag.clone(), address.clone()))).collect()
}

fn is_named(w: &World, address: &str) -> bool {
    let Some(own) = &w.host.tls.credentials else { return false };
    let wanted = [address.to_owned()];
    tls::why_not_usable(&own.server_certificate, &own.server_key, &own.ca, &wanted, w.now_s).is_none()
}
