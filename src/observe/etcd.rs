//! What etcd reports, on this unit and elsewhere. Every question has a time limit: a server without quorum
//! accepts connections but does not answer.
//!
//! A member list counts only if the same server has just answered a linearizable read. Any other list is
//! `Unconfirmed`: good enough for a message, never for a change. Every confirmation compares the cluster's
//! id, since an address may have been reassigned.
//!
//! Invariant: a voter is healthy only if it serves a linearizable read. Restarts, removals, the choice of a raft leader
//! and the status share this definition.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etcd_charm_backups::comparison;
use etcd_charm_ports::etcd::{
    self, Alarm, AlarmKind, Client, ClusterId, Member, MemberId, MemberStatus, Permission,
};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::world::contact::{Target, targets_among};
use etcd_charm_rules::world::history::why_doubted;
use etcd_charm_rules::world::links::Links;
use etcd_charm_rules::world::quorum::quorum;
use etcd_charm_rules::world::{
    Data, Etcd, FullDatabase, Health, Host, JujuFacts, Membership, OwnServer, Peers, Reading, Service,
    V2Store, World,
};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::{RollCall, Scope};
use crate::servers::{ClusterLock, Servers};

/// A healthy server answers in milliseconds, even on a busy machine.
const PATIENCE: Duration = Duration::from_millis(2500);
/// A voter lags if it serves no linearizable read for this long, which is enough for two attempts.
const LAG_MAX: Duration = Duration::from_secs(4);
/// With this many raft entries, a slow disk outweighs the time that it takes to connect.
const RACE_ENTRIES: usize = 5;

/// What one observation of etcd starts from.
#[derive(Clone, Copy)]
pub(super) struct Viewpoint<'a> {
    pub host: &'a Host,
    /// `None` if Juju was not asked.
    pub juju: Option<&'a JujuFacts>,
    pub scope: Scope,
    pub roll_call: &'a RollCall,
}

impl Viewpoint<'_> {
    /// Why the members that another unit's server has confirmed do not count, if so.
    fn doubt(self, members: &[Member]) -> Option<String> {
        why_doubted(self.juju?, self.host, members)
    }

    /// Where to try the other units, and the members that this unit's server remembers.
    async fn targets(self, own: Option<Client>) -> Vec<Target> {
        let members = remembered(own.as_ref()).await;
        match self.juju {
            Some(juju) => targets_among(juju, &members).into_values().collect(),
            None => members.iter().filter_map(Target::of).collect(),
        }
    }
}

pub(super) async fn look(viewpoint: Viewpoint<'_>, servers: &Servers) -> Etcd {
    let Viewpoint { host, roll_call, .. } = viewpoint;
    let unasked = Etcd {
        own_server: OwnServer::Down,
        membership: Membership::NobodyToAsk,
        permission: Permission::Granted,
        health: BTreeMap::new(),
        versions: BTreeMap::new(),
        largest_database_bytes: None,
        fragmented: BTreeSet::new(),
        full_database: None,
        maintained_by: None,
        restart_holders: BTreeMap::new(),
        links: Links::default(),
        rivals: BTreeSet::new(),
        divergence: None,
        raft_leader: None,
        contacts: Reading::Unknown("the ports were not checked".to_owned()),
        alarms: Reading::Unknown("this unit has no certificates yet".to_owned()),
        silent_old_members: BTreeSet::new(),
        users: Reading::Unknown("not queried".to_owned()),
        v2_store: V2Store::not_asked(),
    };
    let Some(credentials) = host.client_credentials() else { return unasked };
    let (own_server, own) = Box::pin(knock(host, servers, &credentials)).await;
    if viewpoint.scope == Scope::OwnServer {
        let cause = "the members were not asked".to_owned();
        let alarms = Reading::Unknown(cause.clone());
        let membership = Membership::Unconfirmed { cause, last_known: Vec::new() };
        return Etcd { own_server, membership, alarms, ..unasked };
    }
    let requests = ask_cluster(viewpoint, servers, &credentials, Etcd { own_server, ..unasked }, own.clone());
    roll_call.during(Box::pin(requests), Box::pin(viewpoint.targets(own)), host).await
}

/// Adds the cluster's responses to what is `known` about this unit's server, for which `own` is the client.
async fn ask_cluster(
    viewpoint: Viewpoint<'_>,
    servers: &Servers,
    credentials: &etcd::Credentials,
    known: Etcd,
    own: Option<Client>,
) -> Etcd {
    let (own_server, roll_call) = (&known.own_server, viewpoint.roll_call);
    let (membership, asked, permission) =
        Box::pin(membership(own_server, own.clone(), servers, credentials, viewpoint)).await;
    let is_confirmed = matches!(membership, Membership::Confirmed(_));
    let cluster = counting(servers, own_server);
    let answers = Box::pin(async {
        if viewpoint.scope < Scope::Passive {
            return Default::default();
        }
        answers(&membership, cluster, own_server.status().cloned().zip(own), credentials, roll_call).await
    });
    let alarms = Box::pin(async {
        if viewpoint.scope == Scope::Passive {
            return Reading::Unknown("they were not listed".to_owned());
        }
        alarms(asked.as_ref(), &membership, roll_call).await
    });
    let recorded = async {
        match (&asked, cluster, permission) {
            (Some(client), Some(cluster), Permission::Granted) => {
                comparison::recorded(client, cluster, membership.last_known()).await
            }
            _ => Ok(None),
        }
    };
    let in_quorum = asked.clone().filter(|_| is_confirmed);
    let ((health, statuses), mut alarms, recorded, earlier_holder) =
        tokio::join!(answers, alarms, Box::pin(recorded), Box::pin(restart_holder(in_quorum.as_ref())));
    let divergence = recorded.unwrap_or_else(|error| {
        alarms = Reading::Unknown(error.to_string());
        None
    });
    let is_full = alarms.known().into_iter().flatten().any(|alarm| alarm.kind == AlarmKind::NoSpace);
    let full_database = match &asked {
        Some(client) if is_full => Some(Box::pin(full_database(client, &statuses)).await),
        _ => None,
    };
    let has_unhealthy = health.values().any(|health| *health != Health::Healthy);
    // Asking a member that is down takes long enough for a restart to begin or to end.
    let later_holder = Box::pin(restart_holder(in_quorum.as_ref().filter(|_| has_unhealthy))).await;
    // Like the alarms, the lock can be read only through a quorum.
    let may_have_quorum = is_confirmed || alarms.known().is_some();
    let maintained_by = Box::pin(maintained_by(asked.filter(|_| has_unhealthy && may_have_quorum))).await;
    let mut healthy = statuses.values().filter(|status| health.get(&status.member) == Some(&Health::Healthy));
    Etcd {
        raft_leader: healthy.find_map(|status| status.raft_leader),
        health,
        versions: statuses.iter().map(|(id, status)| (*id, status.version.clone())).collect(),
        largest_database_bytes: statuses.values().filter_map(|one| one.db_size_bytes.try_into().ok()).max(),
        fragmented: statuses.values().filter(|one| one.is_fragmented()).map(|one| one.member).collect(),
        full_database,
        alarms,
        divergence,
        maintained_by,
        restart_holders: earlier_holder.into_iter().chain(later_holder).collect(),
        membership,
        permission,
        ..known
    }
}

async fn full_database(client: &Client, statuses: &BTreeMap<MemberId, MemberStatus>) -> FullDatabase {
    FullDatabase {
        file_bytes: statuses.iter().map(|(id, status)| (*id, status.db_size_bytes.unsigned_abs())).collect(),
        in_use_bytes: statuses
            .iter()
            .map(|(id, status)| (*id, status.db_in_use_bytes.unsigned_abs()))
            .collect(),
        is_compacted_by_kubernetes: client.is_compacted_by_kubernetes().await.into(),
    }
}

/// If the lock cannot be read, the member that is down is reported as unhealthy.
async fn maintained_by(client: Option<Client>) -> Option<UnitName> {
    client?.lock_holder(ClusterLock::Maintenance.name()).await.ok()??.parse().ok()
}

/// The unit that holds the restart lock, and the age of its lease. An unreadable lock excuses no member.
async fn restart_holder(client: Option<&Client>) -> Option<(UnitName, Duration)> {
    let lock = client?.lock_state(ClusterLock::Restart.name()).await.ok()??;
    Some((lock.holder.parse().ok()?, lock.lease_age))
}

/// Units that claim to be members of this very cluster, are not listed by its quorum here, and confirm a
/// quorum that lists them. Whether that lists this unit's member makes no difference.
pub(super) async fn rivals(etcd: &Etcd, host: &Host, peers: &Peers) -> BTreeSet<UnitName> {
    let (OwnServer::Answering(own), Membership::Confirmed(members)) = (&etcd.own_server, &etcd.membership)
    else {
        return BTreeSet::new();
    };
    let Some(credentials) = host.client_credentials() else { return BTreeSet::new() };
    let is_listed = |id: MemberId| members.iter().any(|member| member.id == id);
    let strangers = peers.units.iter().filter(|(_, peer)| {
        peer.record.cluster == Some(own.cluster) && peer.record.member.is_some_and(|id| !is_listed(id))
    });
    let asked = strangers.map(|(unit, peer)| async {
        let url = [peer.record.client_url.clone()?];
        let client = etcd::reach(&url, &credentials, Some(own.cluster)).await.ok()?;
        let theirs = client.with_timeout(PATIENCE).members().await.ok()?;
        theirs.iter().any(|member| Some(member.id) == peer.record.member).then(|| unit.clone())
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Asks this unit's own server for its status. From 3.5.28 to 3.5.31 and from 3.6.9 to 3.6.11, with users and
/// roles on, it answers only users with all permissions: to others it is silent but can still confirm its
/// quorum.
async fn knock(
    host: &Host,
    servers: &Servers,
    credentials: &etcd::Credentials,
) -> (OwnServer, Option<Client>) {
    if host.server.service != Service::Running {
        return (OwnServer::Down, None);
    }
    let (mut says, mut refuses) = ("it has no configuration yet".to_owned(), None);
    for endpoint in &servers.own {
        match ask_status(endpoint, credentials).await {
            Ok((status, client)) => return (OwnServer::Answering(Box::new(status)), Some(client)),
            Err(error) => {
                if matches!(error, etcd::Error::Denied) {
                    refuses = client(endpoint, credentials).ok().map(|one| one.of_cluster(servers.cluster));
                }
                says = error.to_string();
            }
        }
    }
    if host.disk.data == Data::Empty { (OwnServer::Down, None) } else { (OwnServer::Silent(says), refuses) }
}

pub(super) fn client(endpoint: &str, credentials: &etcd::Credentials) -> Result<Client, etcd::Error> {
    Ok(Client::connect(endpoint, credentials)?.with_timeout(PATIENCE))
}

async fn ask_status(
    endpoint: &str,
    credentials: &etcd::Credentials,
) -> Result<(MemberStatus, Client), etcd::Error> {
    let client = client(endpoint, credentials)?;
    Ok((client.status().await?, client))
}

/// Whether a member serves a read through the quorum within this time. One whose disk hangs still reports its status,
/// with the raft leader that it heard of last.
pub async fn serves_reads(member: &Member, host: &Host, limit: Duration) -> bool {
    let Some((url, credentials)) = member.client_urls.first().zip(host.client_credentials()) else {
        return false;
    };
    insist(limit, async || client(url, &credentials)?.prove_quorum().await).await.is_ok()
}

/// A member's own status, if it answers.
pub async fn status_of(member: &Member, host: &Host) -> Option<MemberStatus> {
    status_at(member.client_urls.first()?, host).await.ok()
}

/// The status of the server at a client URL, or why it does not answer.
pub async fn status_at(url: &str, host: &Host) -> Result<MemberStatus, String> {
    let credentials = host.client_credentials().ok_or("this unit has no certificates yet")?;
    ask_status(url, &credentials).await.map(|(status, _)| status).map_err(|error| error.to_string())
}

/// The cluster whose answers count: that of this unit's server only while the application has not agreed on
/// one, since after a restore the server may still belong to the old one.
fn counting(servers: &Servers, own_server: &OwnServer) -> Option<ClusterId> {
    servers.cluster.or_else(|| Some(own_server.status()?.cluster))
}

/// The members, according to a server that confirms its quorum within the same question, and what this charm
/// is permitted to do there.
async fn membership(
    own_server: &OwnServer,
    own: Option<Client>,
    servers: &Servers,
    credentials: &etcd::Credentials,
    viewpoint: Viewpoint<'_>,
) -> (Membership, Option<Client>, Permission) {
    let cluster = counting(servers, own_server);
    let (own_counts, is_learner) = match own_server.status() {
        Some(status) => (cluster == Some(status.cluster), status.learner),
        None => (own.is_some(), false),
    };
    let mut cause = String::new();
    // A learner answers no linearizable read.
    if let Some(client) = own.clone().filter(|_| own_counts && !is_learner) {
        match confirmed(client).await {
            Ok(found) => return found,
            Err(error) => cause = format!("this unit's etcd: {error}"),
        }
    }
    if servers.others.is_empty() && !own_counts {
        return (Membership::NobodyToAsk, None, Permission::Granted);
    }
    if !servers.others.is_empty() {
        match confirmed_by_another(servers.others.clone(), cluster, credentials, viewpoint).await {
            Ok(found) => return found,
            Err(why) => cause = why,
        }
    }
    let last_known = remembered(own.as_ref()).await;
    (Membership::Unconfirmed { cause, last_known }, own, Permission::Granted)
}

/// The members that this unit's server lists, even without a quorum.
async fn remembered(own: Option<&Client>) -> Vec<Member> {
    match own {
        Some(client) => client.members().await.unwrap_or_default(),
        None => Vec::new(),
    }
}

/// The first confirmation that is not in doubt. If there is none, a doubt explains more than an error.
async fn confirmed_by_another(
    mut urls: Vec<String>,
    cluster: Option<ClusterId>,
    credentials: &etcd::Credentials,
    viewpoint: Viewpoint<'_>,
) -> Result<(Membership, Option<Client>, Permission), String> {
    let mut doubted: Option<String> = None;
    // Each round takes one URL away, and fails if none is left.
    loop {
        let failed = |error: etcd::Error| doubted.clone().unwrap_or_else(|| error.to_string());
        let until_lost = |url| viewpoint.roll_call.until_lost(url);
        let client =
            etcd::reach_unless_lost(&urls, credentials, cluster, until_lost).await.map_err(failed)?;
        let found = confirmed(client.clone()).await.map_err(failed)?;
        let Some(why) = viewpoint.doubt(found.0.last_known()) else { return Ok(found) };
        urls.retain(|url| url != client.endpoint());
        doubted = Some(format!("{}: {why}", client.endpoint()));
    }
}

/// In every version of etcd the list itself is a local read; a linearizable one on the same connection
/// confirms it.
async fn confirmed(client: Client) -> Result<(Membership, Option<Client>, Permission), etcd::Error> {
    let permission = client.prove_quorum().await?;
    Ok((Membership::Confirmed(client.members().await?), Some(client), permission))
}

/// The health of these members, and the status of those that answer.
async fn answers(
    membership: &Membership,
    cluster: Option<ClusterId>,
    own: Option<(MemberStatus, Client)>,
    credentials: &etcd::Credentials,
    roll_call: &RollCall,
) -> (BTreeMap<MemberId, Health>, BTreeMap<MemberId, MemberStatus>) {
    let members = membership.last_known();
    let answer = async |status: MemberStatus, client: Client| {
        (Box::pin(judge(&status, &client, membership)).await, Some(status))
    };
    let unhealthy = |why: &str| (Health::Unhealthy(why.to_owned()), None);
    let own_id = own.as_ref().map(|(status, _)| status.member);
    let own = async {
        let (status, client) = own?;
        Some((status.member, answer(status, client).await))
    };
    let others = members.iter().filter(|member| Some(member.id) != own_id);
    let asked = others.map(async |member| {
        let health = match member.client_urls.first() {
            None => unhealthy("has not started"),
            Some(url) => match roll_call.unless_lost(url, Box::pin(ask_status(url, credentials))).await {
                Some(Ok((status, client))) => match stranger(&status, member, cluster) {
                    Some(who) => unhealthy(&format!("unreachable, because {who} responds at its address")),
                    None => answer(status, client).await,
                },
                Some(Err(etcd::Error::Denied)) => unhealthy("does not report its status"),
                Some(Err(_)) | None => unhealthy("unreachable"),
            },
        };
        (member.id, health)
    });
    let (others, own) = tokio::join!(join_all(asked), own);
    let all: Vec<_> = others.into_iter().chain(own).collect();
    let statuses: Vec<&MemberStatus> = all.iter().filter_map(|(_, (_, status))| status.as_ref()).collect();
    let by_member = statuses.iter().map(|status| (status.member, (*status).clone())).collect();
    let apart =
        apart(members, &statuses).map(|id| (id, Health::Unhealthy("follows another raft leader".to_owned())));
    (all.iter().map(|(id, (health, _))| (*id, health.clone())).chain(apart).collect(), by_member)
}

/// The members that name another raft leader than most of the voters do.
fn apart(members: &[Member], statuses: &[&MemberStatus]) -> impl Iterator<Item = MemberId> {
    let voters: Vec<MemberId> = members.iter().filter(|one| !one.learner).map(|one| one.id).collect();
    let named =
        || statuses.iter().filter(|one| voters.contains(&one.member)).filter_map(|one| one.raft_leader);
    let agreed =
        named().find(|leader| named().filter(|other| other == leader).count() >= quorum(voters.len()));
    let differs =
        move |one: &&&MemberStatus| one.raft_leader.zip(agreed).is_some_and(|(own, agreed)| own != agreed);
    statuses.iter().filter(differs).map(|one| one.member)
}

/// What this world's members answer now: one may have been stopped for a restart since, and not be back yet.
pub async fn health_now(world: &World) -> BTreeMap<MemberId, Health> {
    let Some(credentials) = world.host.client_credentials() else { return BTreeMap::new() };
    if world.members().is_none() {
        return BTreeMap::new();
    }
    let (own_server, client) = knock(&world.host, &Servers::local(&world.host, None), &credentials).await;
    let own = own_server.status().cloned().zip(client);
    Box::pin(answers(&world.etcd.membership, world.cluster(), own, &credentials, &RollCall::default()))
        .await
        .0
}

/// The member that applies a few raft entries first, or the first member if none does. Listing the alarms goes through
/// raft, so it waits for the member's disk and network, but it changes no data and works on a full database.
pub async fn fastest(members: &[&Member], credentials: &etcd::Credentials) -> Option<MemberId> {
    let race = members.iter().map(async |member| {
        let client = client(member.client_urls.first()?, credentials).ok()?;
        for _ in 0..RACE_ENTRIES {
            client.alarms().await.ok()?;
        }
        Some(member.id)
    });
    let winner = FuturesUnordered::from_iter(race).filter_map(std::future::ready).next().await;
    winner.or(members.first().map(|member| member.id))
}

/// Who answers at the member's address, if it is not the member.
fn stranger(status: &MemberStatus, member: &Member, cluster: Option<ClusterId>) -> Option<String> {
    if cluster.is_some_and(|cluster| cluster != status.cluster) {
        return Some(format!("another cluster ({})", status.cluster));
    }
    (status.member != member.id).then(|| format!("another member ({})", status.member))
}

/// The definition of a healthy member. Its status is not enough, because a member that is minutes behind still names the
/// raft leader. Only voters serve linearizable reads, and only while there is a quorum.
async fn judge(status: &MemberStatus, client: &Client, membership: &Membership) -> Health {
    if status.raft_leader.is_none() {
        return Health::Unhealthy("sees no raft leader".to_owned());
    }
    let Membership::Confirmed(members) = membership else { return Health::Healthy };
    let votes = members.iter().any(|member| member.id == status.member && !member.learner);
    if votes { voter_health(client).await } else { Health::Healthy }
}

/// Whether a voter that follows the raft leader of a quorum keeps up with it.
pub async fn voter_health(client: &Client) -> Health {
    let client = client.clone().with_timeout(PATIENCE);
    let read = async || match client.prove_quorum().await {
        Ok(_) => Ok(Health::Healthy),
        // The server has stopped since it reported its status.
        Err(etcd::Error::Unreachable(..)) => Ok(Health::Unhealthy("unreachable".to_owned())),
        Err(error) => Err(error),
    };
    insist(LAG_MAX, read).await.unwrap_or(Health::Lagging)
}

/// Listing the alarms goes through raft, so it needs a quorum.
async fn alarms(
    client: Option<&Client>,
    membership: &Membership,
    roll_call: &RollCall,
) -> Reading<Vec<Alarm>> {
    let Some(client) = client else { return Reading::Unknown("no member can be reached".to_owned()) };
    let Membership::Unconfirmed { last_known, .. } = membership else { return client.alarms().await.into() };
    match roll_call.unless_quorum_is_lost(last_known, Box::pin(client.alarms())).await {
        Some(listed) => listed.into(),
        None => Reading::Unknown("too many members do not respond".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It was healthy when this run looked, and has not come back from its own restart.
    #[tokio::test]
    async fn members_are_asked_again_before_another_one_restarts() {
        use etcd_charm_rules::rig::worlds::{settled, three};
        let mut members = three();
        for member in &mut members {
            member.client_urls = vec!["https://127.0.0.1:1".into()];
        }
        let mut w = settled(0, &members[..2]);
        w.host.server.service = Service::Stopped;
        assert_eq!(w.etcd.health[&members[1].id], Health::Healthy);
        let now = health_now(&w).await;
        assert_ne!(now[&members[0].id], Health::Healthy, "this unit's own member is asked again too");
        assert_eq!(now[&members[1].id], Health::Unhealthy("unreachable".into()));
    }

    #[test]
    fn a_reassigned_address_makes_no_member_healthy() {
        use etcd_charm_rules::rig::worlds::{CLUSTER, member, status};
        let (own, other) = (member(0, false), member(1, false));
        assert_eq!(stranger(&status(&own), &own, Some(CLUSTER)), None);
        assert_eq!(stranger(&status(&own), &own, None), None);
        assert_eq!(stranger(&status(&other), &own, None), Some("another member (65)".to_owned()));
        let known = Some(ClusterId(0xd2));
        assert_eq!(stranger(&status(&own), &own, known), Some("another cluster (c1)".to_owned()));
    }

    #[test]
    fn a_member_that_names_another_raft_leader_than_the_quorum_stands_apart() {
        use etcd_charm_rules::rig::worlds::{status, three};
        let found = |leaders: [Option<u64>; 3]| {
            let named = |(member, leader): (&Member, Option<u64>)| MemberStatus {
                raft_leader: leader.map(MemberId),
                ..status(member)
            };
            let all: Vec<MemberStatus> = three().iter().zip(leaders).map(named).collect();
            apart(&three(), &all.iter().collect::<Vec<_>>()).collect::<Vec<_>>()
        };
        assert_eq!(found([Some(100), Some(101), Some(101)]), [MemberId(100)]);
        assert_eq!(found([None, Some(101), Some(101)]), []);
        assert_eq!(found([Some(100), Some(101), None]), [], "an election is under way");
    }
}
