//! Fills a [`World`]. Juju's facts are read once per run; the host's and etcd's again after every step, since
//! steps change them.

mod access;
mod attached_snap;
mod catching_up;
mod channel;
mod contacts;
mod daemons;
mod etcd;
mod heard;
mod host;
mod inherited;
mod juju;
mod kept;
mod links;
mod old_members;
mod place;
mod roll_call;
mod service;
mod snapd;
mod storage;
pub(crate) mod usage;
mod v2_store;

pub(crate) use access::{ask_users, may_have_users};
use anyhow::{Context as _, Result};
pub use attached_snap::{AttachedSnap, attached_snap};
pub use catching_up::is_catching_up;
pub use channel::{offer, with_other_sources};
pub use contacts::{with_contacts, with_contacts_after};
pub(crate) use daemons::{backup_report, key_file_at};
pub use etcd::{fastest, health_now, serves_reads, status_at, status_of, voter_health};
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{Member, MemberStatus, patience};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::state::recovery::Recovery;
use etcd_charm_rules::world::history::why_set_back;
use etcd_charm_rules::world::recoveries::may_predate_recovery;
use etcd_charm_rules::world::{
    Attempts, Data, Etcd, Host, JujuFacts, Membership, Reading, ServerCa, ServerCaFacts, World, trial,
    versions,
};
pub use heard::heard;
pub use juju::{Facts, asked_again, facts, is_dying, is_staying};
pub(crate) use kept::settled_path;
pub use links::links_now;
pub use place::{adopted_version, configured_room, has_users, old_records};
pub use roll_call::RollCall;
pub use service::{last_exit, log_excerpt, log_excerpt_since_start};
pub(crate) use service::{time_to_elect, time_to_read};
pub use v2_store::{clusters_v2_store, own_v2_store};

use self::etcd::Viewpoint;
use crate::servers::{Servers, own_endpoints};

/// How much of etcd is observed. Each scope includes those before it, unless it says otherwise. Hooks observe everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The status of this unit's own server. The membership is unconfirmed, because nobody is asked for it.
    OwnServer,
    /// The membership, the alarms and any recorded divergence, none of which waits for a lost minority.
    Quorum,
    /// Each member's status and health, but not the list of alarms, which costs an entry in the raft log.
    Passive,
    /// Each member's status and health, and whatever else the rules need, except for etcd's users.
    Members,
    /// On the leader, also etcd's users, each of which costs an entry in the raft log.
    Everything,
}

/// A world that has just been observed.
#[derive(Debug)]
pub struct Observation {
    /// The world.
    pub world: World,
    /// The members that were lost meanwhile.
    pub roll_call: RollCall,
}

/// This machine and its server, without asking Juju.
#[derive(Debug, Clone)]
pub struct Local {
    /// This machine.
    pub host: Host,
    /// etcd as this unit's own server sees it.
    pub etcd: Etcd,
    /// The members that were lost during this observation.
    pub roll_call: RollCall,
}

impl Local {
    /// A member's current status. A member that has not responded during this observation is not waited for again.
    pub async fn status_of(&self, member: &Member) -> Option<MemberStatus> {
        self.etcd.versions.get(&member.id)?;
        status_of(member, &self.host).await
    }
}

impl From<&World> for Local {
    fn from(world: &World) -> Local {
        Local { host: world.host.clone(), etcd: world.etcd.clone(), roll_call: RollCall::default() }
    }
}

/// Observes only this machine.
pub async fn machine() -> Result<Host> {
    host::look().await.context("cannot inspect this machine")
}

/// Observes only this machine and its own server.
pub async fn local(scope: Scope) -> Result<Local> {
    let mut host = machine().await?;
    let roll_call = RollCall::default();
    let viewpoint = Viewpoint { host: &host, juju: None, scope, roll_call: &roll_call };
    let mut etcd = Box::pin(etcd::look(viewpoint, &Servers::local(&host, None))).await;
    service::judge(&mut host, &mut etcd).await;
    Ok(Local { host, etcd, roll_call })
}

/// A server proves nothing if its data may turn out not to count, and neither do members that predate a
/// recovery of the quorum, or data that was set back.
async fn look(juju: &JujuFacts, host: &Host, scope: Scope, roll_call: &RollCall) -> Etcd {
    let is_half_done = host.member.recovery.as_ref().is_some_and(Recovery::is_half_done);
    let is_void = is_half_done || why_set_back(juju, host).is_some();
    let is_doubtful = is_void || may_predate_recovery(&juju.peers, host);
    let mut servers = Servers::published(juju, host);
    let mut viewpoint = Viewpoint { host, juju: Some(juju), scope, roll_call };
    if is_doubtful {
        servers.own.clear();
        // Only the other members can say whether this unit's server counts.
        viewpoint.scope = scope.max(Scope::Quorum);
    }
    let mut etcd = Box::pin(etcd::look(viewpoint, &servers)).await;
    let own = host.member.identity.map(|identity| identity.member);
    // It has joined since, and the hook that would have published that was interrupted.
    let is_listed = |members: &[Member]| members.iter().any(|member| Some(member.id) == own);
    if is_doubtful && !is_void && matches!(&etcd.membership, Membership::Confirmed(all) if is_listed(all)) {
        servers.own = own_endpoints(host);
        etcd = Box::pin(etcd::look(viewpoint, &servers)).await;
    }
    if scope >= Scope::Members {
        etcd.rivals = Box::pin(etcd::rivals(&etcd, host, &juju.peers)).await;
    }
    etcd
}

/// This world with the current state of its members, including their ports and links.
pub async fn with_current_members(world: &World) -> World {
    let roll_call = RollCall::default();
    let etcd = Box::pin(look(&world.juju, &world.host, Scope::Members, &roll_call)).await;
    Box::pin(with_contacts_after(World { etcd, ..world.clone() }, &roll_call)).await
}

/// The current world. It is an error only if this machine's files or service cannot be read at all.
/// Searching etcd's log takes a while, so that is done only for a world that `needs_old_records`.
pub async fn world(
    facts: &Facts,
    tools: &Tools,
    attempts: &Attempts,
    scope: Scope,
    needs_old_records: fn(&World) -> bool,
) -> Result<Observation> {
    let mut roll_call = RollCall::default();
    let mut host = host::look().await?;
    if host.server.config.is_none() {
        host.server.taken_ports = host::taken_ports();
    }
    host.daemons.key_file =
        daemons::key_file(facts.juju.options.as_ref().ok(), host.daemons.backups.as_ref()).await;
    if host.disk.data == Data::Present {
        host.member.roster = place::roster(&host.disk.place).await;
    }
    let (snapd_says, mut etcd) = tokio::join!(
        snapd::look(facts, &host, attempts),
        Box::pin(look(&facts.juju, &host, scope, &roll_call))
    );
    host.software.snapd_says = snapd_says;
    let is_for_rules = scope >= Scope::Members;
    if is_for_rules && host.disk.data == Data::Present && !matches!(etcd.membership, Membership::Confirmed(_))
    {
        host.member.log_end = facts.log_end.get_or_init(|| place::log_end(&host.disk.place)).await.clone();
    }
    service::judge(&mut host, &mut etcd).await;
    if is_for_rules {
        etcd.v2_store = v2_store::look(&host, &etcd.own_server).await;
        host.software.tracked_channel = channel::tracked(facts, &host, &etcd).await;
    }
    let now_s = clock::now_s();
    let about_server_ca = ServerCaFacts {
        juju: &facts.juju,
        bags: &facts.server_ca_bags,
        request: facts.request.as_ref(),
        public_address: &facts.public_address,
    };
    let mut world = World {
        server_ca: ServerCa::new(&about_server_ca, &host, now_s),
        now_s,
        machine_up_s: clock::monotonic_us() / 1_000_000,
        booted_s: clock::booted_s(),
        juju: facts.juju.clone(),
        storage: storage::attached(facts.storage.as_ref()).await,
        host,
        etcd,
        attempts: attempts.clone(),
    };
    world.recall_finding();
    if !is_for_rules {
        return Ok(Observation { world, roll_call });
    }
    world.etcd.silent_old_members = Box::pin(old_members::silent(&world)).await;
    if world.needs_links() {
        world.etcd.links = links_now(&world).await;
    }
    if scope == Scope::Everything {
        world.etcd.users = access::users(&world).await;
    }
    let lowest = versions::lowest(&world);
    if may_install(&world.host, lowest.is_some()) && !facts.juju.event.is_leaving() {
        world.host.software.source = juju::source(facts, lowest, tools).await;
    }
    if world.host.disk.data == Data::Present && world.own_status().is_none() && !world.was_started() {
        world.host.member.is_log_blank = place::is_log_blank(&world.host.disk.place).await;
    }
    // A member that joins, or has fallen far behind, has to load the others' database instead of its own.
    let lifetime = &mut world.host.server.lifetime;
    lifetime.reading_s =
        lifetime.reading_s.max(patience(world.etcd.largest_database_bytes.unwrap_or(0)).as_secs());
    lifetime.reading_s += time_to_elect().as_secs();
    if trial::is_overdue(&world) {
        world.host.server.lifetime.is_catching_up = is_catching_up(&world).await;
        // That check may have slept.
        roll_call = RollCall::default();
    }
    let is_trial_due = trial::needs_ports(&world);
    if is_trial_due {
        world.host.server.lifetime.is_loading = contacts::is_loading(&world.host).await;
    }
    if is_trial_due || world.is_full_with_unhealthy_member() || world.may_follow_move() {
        world = with_contacts_after(world, &roll_call).await;
    }
    if needs_old_records(&world) {
        world.host.member.old_records = old_records(&world).await;
    }
    Ok(Observation { world, roll_call })
}

/// As long as there is no data, another version can still be installed, to match the members or to replace an
/// outdated one.
fn may_install(host: &Host, has_members: bool) -> bool {
    match &host.software.snap {
        Reading::Known(None) => host.software.releases.current.is_none(),
        Reading::Known(Some(snap)) => {
            let is_outdated = host.installed_version().is_some_and(|version| version.is_outdated());
            host.disk.data == Data::Empty && !snap.is_from_file() && (has_members || is_outdated)
        }
        Reading::Unknown(_) => false,
    }
}
