//! What this unit publishes: its databags, ports and version, as a pure function of the [`World`].
//!
//! - Units publish where their server is, not where an option wants it: port, client URL and firewall rule
//!   change after the restart.
//! - Consumers see the same data on every unit: sorted, computed from the confirmed members, and either
//!   complete or missing. It does not change while nothing is certain. A relation with its own client
//!   certificate gets that one. A unit that is still joining repeats what the leader publishes.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{ClusterId, LogEnd, Member, Version, port_of, url};
use etcd_charm_ports::juju::{RelationId, UnitName};
use etcd_charm_ports::tls;

use super::{application_status, collector, monitoring, nagios_checks};
use crate::decide::access::{handed, port_trust, requests};
use crate::decide::backups;
use crate::decide::certificates::{ca_rotation, created_pairs, related_authority, server_ca_progress};
use crate::decide::data::ownership;
use crate::decide::disasters::{loss, recovery_marks, restoring, revision};
use crate::decide::members::{healing, leaving};
use crate::decide::server::{
    defragmentation, fallback, new_peer_address, new_peer_port, no_space, ports, service,
};
use crate::decide::versions::{release, upgrade_window, v2_cleanup};
use crate::relations::authority::REQUEST;
use crate::relations::certificates::Pair;
use crate::relations::cluster::{ClusterRecord, RECOVERY, SLOW_RESTART, UnitRecord, leader_settings};
use crate::relations::csr::{self, CsrReplies};
use crate::relations::db::{self, ClientData};
use crate::relations::object_storage::StoreKind;
use crate::relations::{Changes, Endpoint, PairIn, changes, etcd_client, for_joiners, nrpe, proxy, spelling};
use crate::state::snapd_options;
use crate::step::StepKind;
use crate::world::by_hand::ByHand;
use crate::world::{
    Data, Reading, Related, V2Store, World, clock, history, quota_restart, recoveries, versions,
};

/// After a run of this many seconds, other units may have stopped waiting for its restart. Well below their
/// patience, since their hooks may have begun earlier.
const SLOW_S: u64 = 25;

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
    /// Leader settings for units of the earlier charm (leader, Juju before 4).
    pub settings: Changes,
    /// The client ports to open; others that were opened before are closed. Empty leaves them as they are.
    pub ports: BTreeSet<u16>,
    /// Workload version: the lowest one that serves. Juju shows one for the whole application, the last that
    /// any unit has set.
    pub version: Option<String>,
}

/// `token`: a new unique string, in case this run names the unit that starts the cluster.
pub fn publication(w: &World, token: &str) -> Publication {
    if ownership::foreign(w).is_some() {
        return Publication::default();
    }
    if w.event.is_leaving() {
        return Publication { unit: while_leaving(w).into_iter().collect(), ..Publication::default() };
    }
    let (mut told, mut shared, mut copies) = (Vec::new(), Vec::new(), ended_copies(w));
    let mut tells_clients = false;
    for one in &w.related {
        let (own, for_all) = wanted(w, one);
        if one.endpoint.description().credentials == Some(PairIn::Keys) {
            copies.extend(own.as_ref().map(|own| for_joiners::write(&one.relation, own)));
            tells_clients |= own.as_ref().is_some_and(|own| !changes(&one.published, own).is_empty());
        }
        let own = own.or_else(|| while_joining(w, one));
        let differing = |(current, wanted)| (one.relation.clone(), changes(current, wanted));
        told.extend(Some(&one.published).zip(own.as_ref()).map(differing));
        shared.extend(one.shared.as_ref().zip(for_all.as_ref()).map(differing));
    }
    let cluster = for_peers(w, tells_clients);
    let mut unit: Vec<_> = cluster.into_iter().chain(certificate_request(w)).chain(told).collect();
    unit.retain(|(_, changes)| !changes.is_empty());
    shared.retain(|(_, changes)| !changes.is_empty());
    Publication {
        unit,
        application: application(w, token, copies),
        shared,
        settings: settings(w).unwrap_or_default(),
        ports: open_ports(w),
        version: oldest_version(w).or_else(|| w.installed_version()).map(|version| version.to_string()),
    }
}

/// This unit's databag on the peer relation.
fn for_peers(w: &World, tells_clients: bool) -> Option<(RelationId, Changes)> {
    // For the internal CA.
    let request = w.host.tls.request.as_ref().filter(|_| w.authority.is_internal());
    let request = (REQUEST.to_owned(), request.map(|own| own.request.clone()));
    let member = own_record(w).write(&w.own_record()).into_iter();
    let trust = ca_rotation::own(w).write().into_iter().chain(ca_rotation::clients_told(w, tells_clients));
    let own = member
        .chain([request])
        .chain(slow_restart(w))
        .chain(trust)
        .chain(server_ca_progress::record(w))
        .chain(port_trust::to_publish(w).map(|own| own.write()))
        .collect();
    Some((w.peers.relation.clone()?, changes(&w.peers.own, &own)))
}

/// What the leader publishes, until this unit knows the cluster itself. A member's own data may be newer.
fn while_joining(w: &World, one: &Related) -> Option<Changes> {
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
fn ended_copies(w: &World) -> Changes {
    let all = || w.related.iter().map(|one| &one.relation).chain(w.unread.iter().map(|one| &one.relation));
    for_joiners::remove(&w.peers.application, |tag| {
        w.sees_every_relation() && all().all(|id| id.tag() != tag)
    })
}

/// Without this, a rolling restart of large databases would pause after each member until the next
/// `update-status`, and the others would report a restore until then although its fence is lifted.
fn slow_restart(w: &World) -> Option<(String, Option<String>)> {
    let starts = [StepKind::RestartService, StepKind::MoveData];
    let was_slow = w.attempts.run_age_s >= SLOW_S && starts.into_iter().any(|step| w.attempts.done(step));
    // The others may have tried a new peer port just while the server was down.
    let was_missed = w.attempts.done(StepKind::RestartService) && w.own_record().next_peer_url.is_some();
    // The next member of a defragmentation window would wait for `update-status` too.
    let ends_turn = w.attempts.done(StepKind::Defragment) || no_space::has_progressed(w);
    let wakes = was_slow || was_missed || ends_turn || w.attempts.done(StepKind::LiftFence);
    (wakes || is_back_after_boot(w)).then(|| (SLOW_RESTART.to_owned(), Some(w.now_s.to_string())))
}

/// The others advise removing a machine that is down, and no hook tells them of its return. Each boot is announced only
/// once, or two rebooted units would wake each other for ever.
fn is_back_after_boot(w: &World) -> bool {
    let Some(booted_s) = w.booted_s else { return false };
    let announced_s = w.peers.own.get(SLOW_RESTART).and_then(|value| value.parse::<u64>().ok());
    let serves = w.members().is_some() && w.own_voter().is_some_and(|own| w.is_healthy(own.member));
    serves && announced_s.is_none_or(|announced_s| announced_s < booted_s)
}

/// All that a departing unit publishes: its member, if nobody could join it otherwise; its recovery,
/// without which the members that it has replaced would serve again; and whether it is paused.
fn while_leaving(w: &World) -> Option<(RelationId, Changes)> {
    let wanted = if owes_its_member(w) {
        own_record(w).write(&w.own_record())
    } else {
        let recovered = recoveries::recovered(&w.host).filter(|_| !w.had_another_owner());
        let recovered = recovered.map(|mark| (RECOVERY.to_owned(), Some(mark.to_string())));
        recovered.into_iter().chain([UnitRecord::write_paused(w.is_paused())]).collect()
    };
    Some((w.peers.relation.clone()?, changes(&w.peers.own, &wanted))).filter(|(_, news)| !news.is_empty())
}

/// Whether the remaining units cannot go on until this departing unit has published its member or its recovery.
pub(crate) fn owes_news(w: &World) -> bool {
    owes_its_member(w) || recovery_marks::is_unpublished(w)
}

/// The remaining units need this departing unit's member, and no databag leads them to the cluster.
fn owes_its_member(w: &World) -> bool {
    let is_news = w.own_voter().is_some_and(|own| w.own_record().member != Some(own.member));
    let is_current =
        |record: &UnitRecord| record.cluster.is_none_or(|it| !w.peers.cluster.replaced.contains(&it));
    let is_unknown = !w.peers.all().any(|peer| peer.record.client_url.is_some() && is_current(&peer.record));
    is_news
        && is_unknown
        && w.peers.relation.is_some()
        && w.host.member.restore.is_none()
        && leaving::is_needed(w)
}

/// In both protocols, until the authority has shown that it understands the newer one.
fn certificate_request(w: &World) -> Option<(RelationId, Changes)> {
    let (relation, _) = w.authority.relation.clone().filter(|_| !w.authority.is_internal())?;
    // An authority may revoke the certificate in use when it signs the next one.
    if w.is_outdated() && w.host.tls.credentials.is_some() {
        return None;
    }
    let older = created_pairs::requests(w)?;
    let older: Changes = match &w.authority.signed {
        CsrReplies::Silent => older,
        // An authority that understands requests must not create keys.
        CsrReplies::Said(_) => older.into_keys().map(|key| (key, None)).collect(),
        // What it understands is unknown at the moment, so the requests stay as they are.
        CsrReplies::Unreadable(_) => return None,
    };
    let newer = csr::write(related_authority::requests(w));
    let wanted = older.into_iter().chain([newer]).collect();
    Some((relation, changes(&w.authority.published, &wanted)))
}

/// What a related application gets: in this unit's databag, and in the application's. `None` leaves what is
/// there: while the data is uncertain, an older set is better than none.
fn wanted(w: &World, one: &Related) -> (Option<Changes>, Option<Changes>) {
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
        // See `certificate_request`.
        Endpoint::Certificates => (None, None),
    }
}

/// The keys on `db` or `proxy`, as `write` makes them unless the consumer knows the same in another spelling.
fn for_client(w: &World, one: &Related, write: fn(&ClientData) -> Changes) -> Option<Changes> {
    let wanted = write(&client_data(w, one)?);
    let leaders = for_joiners::read(&w.peers.application, &one.relation);
    Some(spelling::as_before(wanted, leaders.as_ref(), &one.published))
}

/// A unit publishes its member once it votes; a member that is briefly down is still a member.
fn own_record(w: &World) -> UnitRecord {
    let Some(status) = w.own_voter() else {
        let record = last_record(w);
        return UnitRecord {
            mark: recoveries::recovered(&w.host).or(record.mark.clone()),
            log: log_end(w, &record),
            inquiry: inquiry(w, &record),
            sees_quorum: false,
            sees_future_ca: clock::sees_future_ca(w),
            ran_earlier_release: w.ran_earlier_release,
            is_data_lost: loss::is_own(w) || is_set_back(w),
            is_paused: w.is_paused(),
            damage: healing::damage_of_voter(w),
            fails_startup_check: w.host.fails_startup_check(),
            divergence: w.published_finding(),
            upgraded_machine: w.host.server.upgraded_machine.clone(),
            inherited: w.inherited_relations(),
            refused_config: fallback::own_refusal(w).cloned(),
            refused_release: release::own_refusal(w),
            inherited_names: w.peers.inherited_names(&w.host),
            ..record
        };
    };
    let peer_url = ports::peer_url(w);
    let mut tried_peer_urls = new_peer_port::tried(w);
    tried_peer_urls.extend(new_peer_address::reached(w).into_iter().map(|url| (url, true)));
    UnitRecord {
        address: w.addresses.client.clone(),
        peer_move: new_peer_address::own_move(w, peer_url.as_deref()),
        peer_url,
        next_peer_url: new_peer_port::offered(w),
        tried_peer_urls,
        client_url: client_url(w),
        member: Some(status.member),
        cluster: Some(status.cluster),
        version: Some(status.version.clone()),
        quota: quota_restart::quota(w),
        defrag_limit_bytes: defragmentation::disk_limit_bytes(w, status.member),
        set_by_hand: ByHand::found(w).line(),
        serves_v2: w.etcd.v2_store != V2Store::Off,
        prepared_for: v2_cleanup::ready_for(w),
        mark: recovery_marks::of_voter(w),
        log: log_end(w, &w.own_record()),
        inquiry: inquiry(w, &w.own_record()),
        sees_quorum: sees_quorum(w),
        sees_future_ca: clock::sees_future_ca(w),
        ran_earlier_release: w.ran_earlier_release,
        is_data_lost: false,
        is_paused: false,
        damage: None,
        fails_startup_check: false,
        divergence: w.published_finding(),
        upgraded_machine: None,
        removed: history::removed(w).unwrap_or_else(|| w.own_record().removed),
        reached_at: reached_at(w),
        zone: w.zone.clone(),
        refused_config: fallback::own_refusal(w).cloned(),
        refused_release: release::own_refusal(w),
        inherited: w.inherited_relations(),
        inherited_names: w.peers.inherited_names(&w.host),
    }
}

/// What this unit has published, and its member even if Juju has discarded the hook in which it began to
/// vote: without a quorum it may have the last copy of the data.
fn last_record(w: &World) -> UnitRecord {
    let (record, voter) = (w.own_record(), ownership::voter(w));
    UnitRecord {
        member: record.member.or(voter.map(|own| own.member)),
        cluster: record.cluster.or(voter.map(|own| own.cluster)),
        ..record
    }
}

/// Such data must not be taken for the best survivor's, however long its log has grown since.
fn is_set_back(w: &World) -> bool {
    history::why_set_back(w, &w.host).is_some()
}

/// Where a member's log ends, for whoever has to choose among survivors. If it cannot be read now, the
/// published value stays.
fn log_end(w: &World, before: &UnitRecord) -> Option<LogEnd> {
    let has_voted = w.own_status().is_some() || before.was_member();
    if w.members().is_some() || w.host.disk.data != Data::Present || !has_voted || is_set_back(w) {
        return None;
    }
    match &w.host.member.log_end {
        Reading::Known(end) => Some(*end),
        Reading::Unknown(_) => before.log,
    }
}

/// A unit without a quorum may just be cut off from the others, and must then not become a cluster of its
/// own.
fn sees_quorum(w: &World) -> bool {
    w.members().is_some() && w.peers.all().any(|peer| peer.record.log.is_some())
}

/// The last inquiry that this unit has seen, while it publishes anything that answers it. A log that was
/// reported before that may have grown since, if there was a quorum for a while.
fn inquiry(w: &World, before: &UnitRecord) -> Option<u64> {
    let answers = sees_quorum(w) || log_end(w, before).is_some();
    last_inquiry(w).max(before.inquiry).filter(|_| answers)
}

fn last_inquiry(w: &World) -> Option<u64> {
    w.peers.all().filter_map(|peer| peer.record.inquiry).max()
}

/// The number of this unit's inquiry: the open one, or one that nobody has answered yet.
pub fn own_inquiry(w: &World) -> u64 {
    w.own_record().inquiry.unwrap_or_else(|| last_inquiry(w).unwrap_or(0).saturating_add(1))
}

/// Where consumers in another model reach this unit's server, by their relations' tags, once the certificate
/// covers it.
fn reached_at(w: &World) -> BTreeMap<String, String> {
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

/// During a port change clients use both the old and the new one.
fn open_ports(w: &World) -> BTreeSet<u16> {
    let told = client_url(w).and_then(|url| port_of(&url));
    let listened = told.filter(|_| w.host.server.restart_due.is_none()).map(|_| ports::client_ports(&w.host));
    told.into_iter().chain(listened.unwrap_or_default()).collect()
}

/// What the leader writes for all units.
fn application(w: &World, token: &str, mut wanted: Changes) -> Option<(RelationId, Changes)> {
    let relation = w.peers.relation.clone().filter(|_| w.leads())?;
    wanted.extend(cluster_record(w, token)?.write());
    wanted.extend(application_status::record(w));
    let changes = changes(&w.peers.application, &wanted);
    (!changes.is_empty()).then_some((relation, changes))
}

/// The leader names the unit that starts the cluster, before anything is started, and records that it was
/// started.
fn cluster_record(w: &World, token: &str) -> Option<ClusterRecord> {
    let agreed = &w.peers.cluster;
    if let Some(cluster) = started_cluster(w) {
        let journal = w.host.member.restore.as_ref();
        let restored = journal.map(|journal| journal.token.clone());
        return Some(ClusterRecord {
            recipients: backups::encryption::recipients(w),
            cluster: Some(cluster),
            replaced: restoring::replaced(w, cluster),
            revision_ceiling: revision::ceiling(w),
            mark: recovery_marks::agreed(w),
            rollout: upgrade_window::rollout(w).or_else(|| agreed.rollout.clone()),
            token: restored.or_else(|| agreed.token.clone()),
            ..agreed.clone()
        });
    }
    // No unit was named yet, or the named unit is gone.
    let is_open = agreed.bootstrap_unit.as_ref().is_none_or(|unit| !w.peers.may_exist(unit));
    (is_open && !w.was_started() && w.host.member.restore.is_none()).then(|| ClusterRecord {
        token: Some(token.to_owned()),
        bootstrap_unit: Some(w.unit.clone()),
        ..ClusterRecord::default()
    })
}

/// Once written it stays, whoever is leader, until a restore replaces the cluster.
fn started_cluster(w: &World) -> Option<ClusterId> {
    let agreed = restoring::cluster(w);
    if agreed.is_some() || w.host.member.restore.is_some() {
        return agreed;
    }
    let own = w.own_voter().map(|own| own.cluster);
    own.or_else(|| w.peers.all().find_map(|peer| peer.record.cluster))
}

fn settings(w: &World) -> Option<Changes> {
    w.own_voter().filter(|_| w.juju.version.has_leader_settings() && w.leads())?;
    let urls = peer_urls(w.members()?.iter().filter(|member| member.is_started() && !member.learner));
    let (token, timer) =
        (w.peers.cluster.token.as_ref()?, w.host.software.snapd.options.get(snapd_options::TIMER));
    Some(changes(&w.peers.settings, &leader_settings(token, &client_url(w)?, &urls, timer)))
}

/// By the members' names.
fn peer_urls<'a>(members: impl Iterator<Item = &'a Member>) -> BTreeMap<String, String> {
    members.filter_map(|member| Some((member.name.clone(), member.peer_urls.first()?.clone()))).collect()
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
    let secrets = |(wish, key)| Some((wish, access.grants.get::<String>(&key)?.answer.clone()?.secrets));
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

/// A cluster offers what its oldest member offers, and units in the middle of an upgrade agree on that.
fn oldest_version(w: &World) -> Option<Version> {
    let staying = w.peers.units.values();
    let departing = w.peers.departing.values().filter(|peer| versions::member_of(w, peer).is_some());
    let others = staying.chain(departing).filter_map(|peer| peer.record.version.clone());
    others.chain(w.own_status().map(|status| status.version.clone())).min()
}

#[cfg(test)]
mod tests;
