//! What a hook observes, assembled in the same way as in `src/observe`.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{
    Alarm, ClusterId, Hold, Identity, LogEnd, Member, MemberId, MemberStatus, Permission,
};
use etcd_charm_ports::host::Offer;
use etcd_charm_ports::juju::{Databag, UnitName};

use super::disk::Damage;
use super::model::{Life, Model, Run, Unit, name};
use super::raft::{Disk, Machine, Server};
use super::rejection::REJECTED;
use crate::options::WantedChannel;
use crate::relations::cluster::{ClusterRecord, UnitRecord};
use crate::rig::worlds::{self, first_hook, peer_of};
use crate::world::contact::targets;
use crate::world::history::{why_doubted, why_set_back};
use crate::world::recoveries::{Followed, followed, may_predate_recovery};
use crate::world::{
    Addresses, Data, Etcd, Health, Heard, Host, JujuFacts, Leadership, Membership, OwnServer, Peer, Peers,
    Reading, ServerCaReply, Service, TrackedChannel, World,
};

const CHANNEL: &str = "3.4/stable";
const DAMAGED: &str = "the database is invalid";

/// What Juju tells this unit when a hook starts. In its last hook a unit no longer sees any other.
pub(super) fn peers(model: &Model, unit: &Unit) -> Peers {
    let units = || model.units.values();
    let expected = Some(units().map(|one| name(one.number)).collect());
    let leaving = units().filter(|one| one.life != Life::Stays).map(|one| name(one.number)).collect();
    // Juju no longer lists a unit that is being removed, but its databag can still be read by name.
    let is_other = |one: &&Unit| one.number != unit.number && one.has_entered;
    let is_seen = |one: &&Unit| one.life == Life::Stays && unit.life != Life::Stops;
    let departing = units().filter(is_other).filter(|one| one.life != Life::Stays);
    let leads = model.leadership(unit.number) == Leadership::Leader;
    let settings =
        if leads || model.application.is_empty() { model.settings.clone() } else { Databag::new() };
    Peers {
        relation: "cluster:0".parse().ok(),
        own: unit.bag.clone(),
        cluster: ClusterRecord::read(&model.application, &settings),
        application: model.application.clone(),
        settings,
        units: units().filter(is_other).filter(is_seen).map(|one| (name(one.number), peer(one))).collect(),
        departing: departing.map(|one| (name(one.number), peer(one))).collect(),
        expected,
        leaving,
        ..Peers::default()
    }
}

fn peer(unit: &Unit) -> Peer {
    let record = UnitRecord::read(&unit.bag);
    Peer { record, ingress: Some(unit.address.clone()), ..peer_of(&name(unit.number)) }
}

/// The world in which the next decision is made.
pub(super) fn world(model: &Model, number: Machine, run: &Run) -> World {
    let unit = &model.units[&number];
    let mut w = first_hook(number);
    w.event = run.event.clone();
    w.leadership = run.leadership;
    w.peers = run.peers.clone();
    w.attempts = run.attempts.clone();
    w.now_s = model.now_s;
    if let Ok(options) = &mut w.options {
        options.heartbeat_interval_ms = run.heartbeat_ms;
        options.quota_backend_bytes = run.quota;
        options.management_port = run.peer_port;
        options.bind_to_all_interfaces = run.binds_to_all;
        options.channel = WantedChannel::Named(CHANNEL.parse().expect("a channel"));
    }
    w.addresses = Addresses {
        peer: Some(run.address.clone()),
        client: Some(run.address.clone()),
        peer_bind: Some(run.address.clone()),
        client_bind: Some(run.address.clone()),
        all: [run.address.clone()].into(),
        ..Addresses::default()
    };
    w.host = host(model, unit);
    w.server_ca.answer = w.host.tls.credentials.clone().map_or(ServerCaReply::Nothing, ServerCaReply::Usable);
    w.etcd = etcd(model, unit, &w.juju, &w.host, w.etcd);
    if w.members().is_none()
        && let Some(disk) = model.servers.disk(number)
    {
        w.host.member.log_end = Reading::Known(LogEnd { term: 1, index: length(disk) });
    }
    model.observe_full_database(&mut w);
    w.recall_finding();
    w.etcd.silent_old_members = silent_old_members(model, &w);
    w.etcd.contacts = if w.needs_contacts() {
        Reading::Known(model.contacts(&w))
    } else {
        Reading::Unknown("they were not tried".into())
    };
    if w.needs_contacts() || w.needs_links() {
        w.etcd.links = model.links(&w);
    }
    w.host.software.tracked_channel = tracked_channel(model, &w);
    if let Some(bug) = model.bug {
        bug.distort(&mut w);
    }
    w
}

fn silent_old_members(model: &Model, w: &World) -> BTreeSet<UnitName> {
    let Some(mut units) = w.units_with_old_quorum() else { return BTreeSet::new() };
    let targets = targets(w);
    let responds = |at: Machine| {
        let is_reachable = model.admits_hooks(at) && !model.servers.are_partitioned(w.unit.number(), at);
        let runs = model.servers.all.get(&at).is_some_and(|server| server.runs || server.is_starting);
        is_reachable && runs && model.servers.disk(at).map(|disk| disk.line.cluster) != w.cluster()
    };
    units.retain(|unit| {
        let target = targets.get(&unit.member_name());
        target.is_some_and(|target| !machine_at(model, &target.client).is_some_and(responds))
    });
    units
}

fn host(model: &Model, unit: &Unit) -> Host {
    let server = model.servers.all.get(&unit.number);
    let disk = server.and_then(|one| one.disk.as_ref());
    let damage = disk.and_then(|disk| disk.damage);
    let data = match damage {
        Some(Damage::Log) => Data::Partial("the log (member/wal)"),
        _ if disk.is_some() || unit.host.member.is_log_blank => Data::Present,
        _ => Data::Empty,
    };
    let service = match server {
        Some(one) if one.runs || one.is_starting => Service::Running,
        Some(one) if one.was_removed => Service::Failing("the member has been permanently removed".into()),
        Some(one) if one.is_enabled && unit.is_full => Service::Failing("no space left on device".into()),
        Some(one) if one.is_enabled && unit.is_misconfigured() => Service::Failing(REJECTED.into()),
        Some(one) if one.is_enabled && damage.is_some() => Service::Failing(DAMAGED.into()),
        Some(one) if one.failed_check => Service::Failing("found data inconsistency with peers".into()),
        _ => Service::Stopped,
    };
    let identity = disk.map(|disk| Identity { member: disk.member, cluster: disk.line.cluster });
    let is_removed = server.is_some_and(|one| one.was_removed);
    let roster = disk.map_or(unit.host.member.roster.clone(), |disk| Reading::Known(disk.roster()));
    let mut host = unit.host.clone();
    (host.member.roster, host.member.identity) = (roster, identity);
    match damage {
        Some(Damage::Log) => host.member.identity = None,
        Some(Damage::Database) => {
            host.member.roster = Reading::Unknown(DAMAGED.into());
            host.server.damage = (service == Service::Failing(DAMAGED.into())).then_some(DAMAGED);
        }
        None => {}
    }
    host.disk.deleted = server.and_then(|one| one.deleted);
    host.server.holds_restart_lock = model.left_lock == Some(unit.number);
    host.server.lifetime.reading_s = 60;
    host.server.lifetime.failed_startup_check = server.is_some_and(|one| one.failed_check);
    if service == Service::Running {
        host.server.lifetime.up_s = model.now_s - unit.started_s;
        host.server.lifetime.is_loading = unit.is_slow && !unit.is_far_behind;
        host.server.lifetime.is_catching_up = model.is_catching_up(unit.number);
    }
    (host.server.service, host.server.is_removed) = (service, is_removed);
    // systemd keeps restarting a server that exits because it was removed.
    host.server.lifetime.is_retried = is_removed && server.is_some_and(|one| one.is_enabled);
    (host.disk.root_data, host.disk.data) = (data.clone(), data);
    host
}

/// Only a voter follows the channel. During a rollout, the channel offers it the patch.
fn tracked_channel(model: &Model, w: &World) -> TrackedChannel {
    let channel = CHANNEL.parse().expect("a channel");
    if w.own_status().is_none_or(|status| status.learner) {
        return TrackedChannel::NotAsked;
    }
    let offer = Offer { version: model.store.version.clone(), revision: model.store.revision.clone() };
    match w.peers.rollout(&w.host, &channel) {
        Some(_) => TrackedChannel::Another { offer: Some(Reading::Known(offer)) },
        None => TrackedChannel::Wanted,
    }
}

/// Which servers are asked about the cluster.
struct Asked {
    cluster: Option<ClusterId>,
    followed: Followed,
    /// False if this unit's data may turn out not to count: its server then proves nothing.
    is_own_asked: bool,
}

/// `quiet` has the values for everything that this model does not cover.
fn etcd(model: &Model, unit: &Unit, juju: &JujuFacts, host: &Host, quiet: Etcd) -> Etcd {
    let peers = &juju.peers;
    let is_half_done =
        host.member.recovery.as_ref().is_some_and(crate::state::recovery::Recovery::is_half_done);
    let is_void = is_half_done || why_set_back(juju, host).is_some();
    let is_doubtful = is_void || may_predate_recovery(peers, host);
    let mut asked = Asked {
        cluster: peers.agreed_cluster(host),
        followed: followed(peers, host),
        is_own_asked: !is_doubtful,
    };
    let mut found = look(model, unit, (juju, host), &asked);
    let own = host.member.identity.map(|identity| identity.member);
    let is_listed = |members: &[Member]| members.iter().any(|member| Some(member.id) == own);
    if is_doubtful && !is_void && matches!(&found.1, Membership::Confirmed(all) if is_listed(all)) {
        asked.is_own_asked = true;
        found = look(model, unit, (juju, host), &asked);
    }
    let (own_server, membership) = found;
    let members = match &membership {
        Membership::Confirmed(members) => members.as_slice(),
        Membership::Unconfirmed { last_known, .. } => last_known.as_slice(),
        Membership::NobodyToAsk => &[],
    };
    let own_cluster = if let OwnServer::Answering(own) = &own_server { Some(own.cluster) } else { None };
    let cluster = asked.cluster.or(own_cluster);
    let is_confirmed = matches!(membership, Membership::Confirmed(_));
    let judged = |member: &Member| match health(model, unit, member, cluster) {
        Health::Healthy if model.stands_apart(member.id, members) => {
            Health::Unhealthy("follows another raft leader".into())
        }
        Health::Healthy if is_confirmed && model.servers.is_lagging(member.id) => Health::Lagging,
        health => health,
    };
    let health: BTreeMap<MemberId, Health> =
        members.iter().map(|member| (member.id, judged(member))).collect();
    let rivals = rivals(model, &own_server, &membership, peers);
    let is_it = |disk: &&Disk| disk.members() == members && cluster.is_none_or(|it| it == disk.line.cluster);
    let mut quorums = model.servers.all.keys().filter_map(|at| Some(model.servers.quorum_of(*at)?.1));
    let agreed = quorums.find(is_it).filter(|_| is_confirmed);
    let alarms = match agreed {
        Some(disk) => {
            let fences = disk.fences().into_iter().map(Alarm::fence);
            let hold = disk.hold().into_iter().flat_map(Hold::alarms);
            Reading::Known(fences.chain(hold).chain(model.no_space_alarm()).collect())
        }
        None => Reading::Unknown("no quorum".into()),
    };
    let permission =
        if agreed.is_some_and(Disk::is_locked_out) { Permission::Denied } else { Permission::Granted };
    let own_disk = own_server.status().and(model.servers.disk(unit.number));
    let divergence = agreed.or(own_disk).filter(|disk| !disk.is_locked_out()).and_then(Disk::finding);
    let raft_leader = agreed.and_then(|disk| model.servers.raft_leader(disk.line));
    Etcd { own_server, membership, health, divergence, raft_leader, rivals, alarms, permission, ..quiet }
}

/// What an action hears when it asks each unit directly.
pub(super) fn heard(model: &Model, w: &World) -> Heard {
    let up =
        w.peers.visible().filter_map(|(unit, _)| model.units.get(&unit.number()).filter(|it| it.is_up()));
    let up: Vec<&Unit> = up.collect();
    let answer = |unit: &&Unit| {
        let (server, disk) = serving(model, unit.number).filter(|_| model.admits_hooks(unit.number))?;
        let is_it = server.answers && w.cluster().is_none_or(|cluster| cluster == disk.line.cluster);
        is_it.then(|| (name(unit.number).member_name(), Ok(status(model, disk, unit))))
    };
    let own = model.servers.disk(w.unit.number());
    Heard {
        answers: up.iter().filter_map(answer).collect(),
        there: up.iter().map(|unit| name(unit.number)).collect(),
        revision: own.map_or(0, Disk::revision),
    }
}

fn look(
    model: &Model,
    unit: &Unit,
    (juju, host): (&JujuFacts, &Host),
    asked: &Asked,
) -> (OwnServer, Membership) {
    let own_server = own_server(model, unit, asked.is_own_asked);
    let own = match &own_server {
        OwnServer::Answering(own) if asked.cluster.is_none_or(|cluster| cluster == own.cluster) => Some(own),
        _ => None,
    };
    if own.is_some_and(|own| !own.learner && !model.servers.is_lagging(own.member))
        && let Some((_, disk)) = model.servers.quorum_of(unit.number)
    {
        let members = disk.members();
        return (own_server, Membership::Confirmed(members));
    }
    let others: Vec<Machine> = endpoints(model, &juju.peers, asked).collect();
    if others.is_empty() && own.is_none() {
        return (own_server, Membership::NobodyToAsk);
    }
    let own_cluster = if let OwnServer::Answering(own) = &own_server { Some(own.cluster) } else { None };
    let cluster = asked.cluster.or(own_cluster);
    let reachable = others.into_iter().filter(|other| !model.servers.are_partitioned(unit.number, *other));
    let mut lists = reachable.filter_map(|other| confirmed_by(model, other, cluster));
    let membership = match lists.find(|members| why_doubted(juju, host, members).is_none()) {
        Some(members) => Membership::Confirmed(members),
        None => Membership::Unconfirmed {
            cause: "no server proves a quorum".into(),
            last_known: own_cluster
                .and_then(|_| Some(model.servers.disk(unit.number)?.members()))
                .unwrap_or_default(),
        },
    };
    (own_server, membership)
}

fn own_server(model: &Model, unit: &Unit, is_asked: bool) -> OwnServer {
    let Some(server) = model.servers.all.get(&unit.number).filter(|server| server.runs || server.is_starting)
    else {
        return OwnServer::Down;
    };
    match &server.disk {
        Some(disk) if server.answers && is_asked => OwnServer::Answering(Box::new(status(model, disk, unit))),
        _ => OwnServer::Silent("it waits for its quorum".into()),
    }
}

fn length(disk: &Disk) -> u64 {
    u64::try_from(disk.log.len()).unwrap_or(u64::MAX)
}

fn status(model: &Model, disk: &Disk, unit: &Unit) -> MemberStatus {
    let own = disk.members().into_iter().find(|member| member.id == disk.member);
    let fences = disk.fences().into_iter().filter_map(|unit| Alarm::fence(unit).member);
    MemberStatus {
        member: disk.member,
        cluster: disk.line.cluster,
        version: unit.version.parse().expect("a version"),
        raft_leader: model.servers.raft_leader(disk.line).filter(|_| !model.servers.is_cut_off(unit.number)),
        raft_index: length(disk),
        raft_applied_index: length(disk),
        learner: own.is_some_and(|own| own.learner),
        revision: disk.revision(),
        errors: fences.map(|id| format!("memberID:{} alarm:CORRUPT ", id.0)).collect(),
        ..worlds::status(&worlds::member(0, false))
    }
}

/// The machines at the client URLs that other units publish for this cluster. `Machine::MAX` stands for one
/// that is out of reach: it is asked too, and does not answer.
fn endpoints<'a>(model: &'a Model, peers: &'a Peers, asked: &'a Asked) -> impl Iterator<Item = Machine> + 'a {
    let counts = move |record: &&UnitRecord| match (record.cluster, asked.cluster) {
        (Some(theirs), Some(wanted)) => theirs == wanted,
        _ => true,
    };
    let records = peers.all().map(|peer| &peer.record).filter(counts);
    let records = records.filter(|record| asked.followed.counts(record));
    records
        .filter_map(|record| record.client_url.as_ref())
        .map(|url| machine_at(model, url).unwrap_or(Machine::MAX))
}

/// The machine whose server answers at a URL.
pub(super) fn machine_at(model: &Model, url: &str) -> Option<Machine> {
    let is_there = |unit: &&Unit| unit.is_up() && url.starts_with(&format!("https://{}:", unit.address));
    model.units.values().find(is_there).map(|unit| unit.number)
}

/// Another voter that proves a quorum of this unit's cluster.
pub(super) fn another_voter(model: &Model, w: &World) -> Option<Machine> {
    let followed = followed(&w.peers, &w.host);
    let told = w
        .peers
        .all()
        .filter(|peer| followed.counts(&peer.record))
        .filter_map(|peer| peer.record.client_url.as_ref());
    let listed = || w.members().unwrap_or_default().iter().filter(|member| !member.learner);
    let is_well = |member: &&Member| member.name != w.member_name() && w.is_healthy(member.id);
    let mut urls: Vec<&String> = listed().filter(is_well).flat_map(|member| &member.client_urls).collect();
    if urls.is_empty() {
        urls.extend(told.chain(listed().flat_map(|member| &member.client_urls)));
    }
    let mut machines = urls.into_iter().filter_map(|url| machine_at(model, url));
    let own = w.unit.number();
    machines.find(|machine| *machine != own && confirmed_by(model, *machine, w.cluster()).is_some())
}

/// A server that others can reach.
fn serving(model: &Model, machine: Machine) -> Option<(&Server, &Disk)> {
    let server = model.servers.all.get(&machine).filter(|server| server.runs && !server.is_alone)?;
    Some((server, server.disk.as_ref()?))
}

/// The member list, if the server there proves a quorum. A learner cannot, and a server of another cluster
/// does not count.
fn confirmed_by(model: &Model, machine: Machine, cluster: Option<ClusterId>) -> Option<Vec<Member>> {
    let (_, own) = serving(model, machine).filter(|_| model.admits_hooks(machine))?;
    let (_, disk) = model.servers.quorum_of(machine)?;
    let members = disk.members();
    let votes = members.iter().any(|member| member.id == own.member && !member.learner);
    let is_it = cluster.is_none_or(|cluster| cluster == own.line.cluster);
    (votes && is_it && !model.servers.is_lagging(own.member)).then_some(members)
}

fn health(model: &Model, asker: &Unit, member: &Member, cluster: Option<ClusterId>) -> Health {
    let Some(url) = member.client_urls.first() else { return Health::Unhealthy("has not started".into()) };
    let machine = machine_at(model, url).filter(|at| *at == asker.number || model.admits_hooks(*at));
    let machine = machine.filter(|at| !model.servers.are_partitioned(asker.number, *at));
    let found = machine.and_then(|machine| serving(model, machine));
    match found.filter(|(server, _)| server.answers) {
        None => Health::Unhealthy("unreachable".into()),
        Some((_, disk)) if disk.member != member.id || cluster.is_some_and(|it| it != disk.line.cluster) => {
            Health::Unhealthy("unreachable, another member answers there".into())
        }
        Some(_) if machine.is_some_and(|at| model.servers.quorum_of(at).is_some()) => Health::Healthy,
        Some(_) => Health::Unhealthy("sees no raft leader".into()),
    }
}

/// Units that serve the same cluster with their members, while this unit serves it without them.
fn rivals(
    model: &Model,
    own_server: &OwnServer,
    membership: &Membership,
    peers: &Peers,
) -> BTreeSet<UnitName> {
    let (OwnServer::Answering(own), Membership::Confirmed(members)) = (own_server, membership) else {
        return BTreeSet::new();
    };
    let lists = |members: &[Member], id: MemberId| members.iter().any(|member| member.id == id);
    let is_rival = |peer: &Peer| {
        let is_stranger = peer.record.member.is_some_and(|id| !lists(members, id));
        let url = peer.record.client_url.as_ref().filter(|_| is_stranger)?;
        let theirs = confirmed_by(model, machine_at(model, url)?, Some(own.cluster))?;
        (peer.record.cluster == Some(own.cluster) && lists(&theirs, peer.record.member?)).then_some(())
    };
    peers.units.iter().filter(|(_, peer)| is_rival(peer).is_some()).map(|(unit, _)| unit.clone()).collect()
}
