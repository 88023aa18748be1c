//! What Juju knows, read once per run and in parallel, since every call starts a process.

mod addresses;
mod relations;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{Channel, LogEnd, Minor};
use etcd_charm_ports::host::Offer;
use etcd_charm_ports::juju::{Context, GoalState, RelationId, ToolError, Tools, UnitName};
use etcd_charm_rules::event::Event;
use etcd_charm_rules::options::{Options, WantedChannel};
use etcd_charm_rules::relations::access::AccessList;
use etcd_charm_rules::relations::authority::ServerCaRecord;
use etcd_charm_rules::relations::certificates::Request;
use etcd_charm_rules::relations::cluster::{ClusterRecord, UnitRecord};
use etcd_charm_rules::world::{
    JujuFacts, Leadership, Peer, Peers, Reading, ServerCaBags, SnapdSays, Source, World,
};
use futures_util::future::join_all;
use tokio::sync::OnceCell;

use crate::sealing;

/// Everything read from Juju in this run.
#[derive(Debug, Clone)]
pub struct Facts {
    /// The part that every [`World`] gets unchanged.
    pub juju: JujuFacts,
    pub(super) server_ca_bags: ServerCaBags,
    /// The names that this unit wants to request, as far as its bindings and the options say.
    pub(super) request: Option<Request>,
    /// Where clients outside the cloud reach it.
    pub(super) public_address: Reading<Option<String>>,
    pub(super) storage: Option<ListedStorage>,
    /// The files attached as etcd's snap and its base: read once per run, and only while there is no data.
    attached: OnceCell<Option<(PathBuf, Option<PathBuf>)>>,
    /// What the store has in the operator's channel: asked once per run, and only if it matters.
    pub(super) offer: OnceCell<Option<Reading<Offer>>>,
    pub(super) snapd_says: OnceCell<SnapdSays>,
    /// Where this unit's log ends: reading it may take a while.
    pub(super) log_end: OnceCell<Reading<LogEnd>>,
}

/// The instance of storage `data` that Juju lists for this unit.
#[derive(Debug, Clone)]
pub(super) struct ListedStorage {
    pub id: String,
    /// The path of its device; `None` if Juju reports that the storage is not provisioned.
    pub location: Reading<Option<PathBuf>>,
}

impl Facts {
    /// The channel for a first installation; `None` if the options are invalid. `lowest`: the lowest version
    /// of the other members.
    pub fn channel(&self, lowest: Option<Minor>) -> Option<Channel> {
        Some(match &self.juju.options.as_ref().ok()?.channel {
            // A server older than the members cannot join them.
            WantedChannel::Auto => lowest.map_or_else(Channel::first_install, Channel::stable),
            WantedChannel::Named(channel) => channel.clone(),
        })
    }
}

/// Everything that this charm needs to know from Juju. If a hook tool fails in a way that nothing later in
/// this run could fix, Juju has to retry the hook.
pub async fn facts(context: &Context, event: Event, tools: &Tools) -> Result<Facts> {
    let unit = &context.unit;
    let (leader, config, cluster, related, storage, goal, public_address) = tokio::join!(
        tools.is_leader(),
        tools.config(),
        cluster(context, tools),
        relations::read(context, tools),
        storage(tools),
        tools.goal_state(),
        addresses::public(tools),
    );
    let goal = usable_goal(goal, unit);
    let leadership = leadership(leader.context("cannot ask Juju which unit is the leader")?);
    let options = Options::parse(&config.context("cannot read the options")?);
    let (mut related, mut unread) = related?;
    if leadership == Leadership::Leader {
        unread.extend(relations::read_shared(&mut related, unit, tools).await);
    }
    let authority = ServerCaBags::take(&mut related, &unread, unit);
    for one in &unread {
        tracing::warn!("{one}");
    }
    let leaving = goal.as_ref().map(dying).unwrap_or_default();
    let event = if leaving.contains(unit) { event.while_leaving() } else { event };
    let (peers, addresses) = cluster?;
    let mut peers = match peers {
        // Juju 4 deletes the relation of an application's last unit at once if that unit is blocked, and goes on
        // listing it.
        Err(error)
            if event.is_leaving() && error.downcast_ref().is_some_and(ToolError::may_mean_ended_relation) =>
        {
            Peers::default()
        }
        read => read?,
    };
    if let Some(goal) = &goal {
        compare(&mut peers, goal, unit, tools).await;
    }
    let (addresses, unknown) = addresses.choose(&UnitRecord::read(&peers.own), &related);
    let request = addresses::request(unit, &addresses, unknown.as_deref(), options.as_ref().ok());
    peers.leaving = leaving;
    open(&mut peers, &event, tools).await?;
    peers.expected = goal.map(|goal| goal.into_keys().collect());
    let needs_settings = leadership == Leadership::Leader || peers.application.is_empty();
    if needs_settings && context.juju.has_leader_settings() {
        peers.settings = tools.leader_get().await.context("cannot read the leader settings")?;
    }
    peers.cluster = ClusterRecord::read(&peers.application, &peers.settings);
    // Storage that is being detached must not be used any more.
    let storage = storage?.filter(|_| !matches!(event, Event::Detaching(_)));
    let juju = JujuFacts {
        secrets: secrets::read(context, options.as_ref().ok(), &related, leadership, tools).await,
        event,
        unit: unit.clone(),
        version: context.juju,
        leadership,
        options,
        proxies: context.proxies.clone(),
        addresses,
        peers,
        related,
        unread,
        model: context.model_uuid.clone().unwrap_or_default(),
        zone: context.zone.clone(),
        model_name: context.model_name.clone().unwrap_or_default(),
    };
    Ok(Facts {
        juju,
        server_ca_bags: authority,
        request,
        public_address,
        storage,
        attached: OnceCell::new(),
        offer: OnceCell::new(),
        snapd_says: OnceCell::new(),
        log_end: OnceCell::new(),
    })
}

/// Reads what is sealed in the application's databag. A departing unit needs none of it, and may no longer be
/// allowed to read the application's secrets.
async fn open(peers: &mut Peers, event: &Event, tools: &Tools) -> Result<()> {
    peers.exposed = sealing::exposed(&peers.application);
    let opened = sealing::open(&mut peers.application, tools).await;
    peers.server_ca_record = ServerCaRecord::read(&peers.application);
    peers.access = AccessList::read(&peers.application);
    if event.is_leaving() { Ok(()) } else { opened }
}

/// Attached files take precedence over the store: whoever attaches them has no store.
pub(super) async fn source(facts: &Facts, lowest: Option<Minor>, tools: &Tools) -> Option<Source> {
    let attached = facts.attached.get_or_init(|| async {
        let etcd = tools.optional_resource("etcd").await?;
        Some((etcd, tools.optional_resource("core").await))
    });
    match attached.await.clone() {
        Some((etcd, core)) => Some(Source::Files { etcd, core }),
        None => facts.channel(lowest).map(Source::Channel),
    }
}

/// The attached instance of storage `data`; there is at most one.
async fn storage(tools: &Tools) -> Result<Option<ListedStorage>> {
    let ids = tools.storage_ids("data").await.context("cannot list the storage")?;
    let Some(id) = ids.into_iter().next() else { return Ok(None) };
    let location = tools.storage(&id).await.into();
    Ok(Some(ListedStorage { id, location }))
}

/// This world, with Juju's current answers about units and leadership.
pub async fn asked_again(world: &World, tools: &Tools) -> Result<World> {
    let (leader, goal) = tokio::join!(tools.is_leader(), tools.goal_state());
    let goal = usable_goal(goal, &world.unit);
    let mut now = world.clone();
    now.juju.leadership = leadership(leader.context("cannot ask Juju which unit is the leader")?);
    now.juju.peers.leaving = goal.as_ref().map(dying).unwrap_or_default();
    now.juju.peers.expected = goal.map(|goal| goal.into_keys().collect());
    Ok(now)
}

/// Whether Juju confirms that this unit is not being removed.
pub async fn is_staying(unit: &UnitName, tools: &Tools) -> bool {
    tools.goal_state().await.is_ok_and(|goal| goal.contains_key(unit) && !dying(&goal).contains(unit))
}

/// Whether Juju confirms that this unit is being removed.
pub async fn is_dying(unit: &UnitName, tools: &Tools) -> bool {
    tools.goal_state().await.is_ok_and(|goal| dying(&goal).contains(unit))
}

fn leadership(is_leader: bool) -> Leadership {
    if is_leader { Leadership::Leader } else { Leadership::Follower }
}

/// An answer that does not list this very unit says nothing about which units exist.
fn usable_goal(goal: Result<GoalState, ToolError>, unit: &UnitName) -> Option<GoalState> {
    let why = match goal {
        Ok(goal) if goal.contains_key(unit) => return Some(goal),
        Ok(_) => format!("it does not list {unit}"),
        Err(error) => error.to_string(),
    };
    tracing::warn!(why, "cannot use the goal state; members whose units seem to be gone will not be removed");
    None
}

/// Juju 4 keeps listing units that are gone. Earlier versions no longer list a unit that is being removed,
/// although its member may still be the only one: its databag can still be read by name.
async fn compare(peers: &mut Peers, goal: &GoalState, unit: &UnitName, tools: &Tools) {
    peers.units.retain(|other, _| goal.contains_key(other));
    let Some(relation) = &peers.relation else { return };
    let unseen = dying(goal).into_iter().filter(|other| other != unit && !peers.units.contains_key(other));
    peers.departing = each_peer(tools, relation, unseen.collect()).await;
}

/// A departing unit runs many hooks, and only a few of them say that it is departing. The others must not
/// undo what those did. Source: the unit status `dying` in Juju's `goal-state`.
fn dying(goal: &GoalState) -> BTreeSet<UnitName> {
    goal.iter().filter(|(_, status)| *status == "dying").map(|(unit, _)| unit.clone()).collect()
}

/// The other units and this unit's addresses: the questions about both name the peer relation.
async fn cluster(context: &Context, tools: &Tools) -> Result<(Result<Peers>, addresses::Bindings)> {
    let ids = relations::listed(context, tools, "cluster").await.context("cannot list the peer relation")?;
    let own = context.relation.as_ref().map(|relation| &relation.id);
    let (peers, addresses) =
        tokio::join!(peers(ids.first().cloned(), context, tools), addresses::read(own, ids.first(), tools));
    Ok((peers, addresses?))
}

async fn peers(relation: Option<RelationId>, context: &Context, tools: &Tools) -> Result<Peers> {
    let Some(relation) = relation else { return Ok(Peers::default()) };
    let (own, application, units) = tokio::join!(
        tools.relation_get_own(&relation, &context.unit),
        tools.relation_get_app(&relation, context.unit.application()),
        tools.relation_units(&relation),
    );
    let units = units.context("cannot list the units of the peer relation")?;
    let application = application.context("cannot read the application's peer databag")?;
    Ok(Peers {
        own: own.context("cannot read this unit's peer databag")?,
        application,
        units: each_peer(tools, &relation, units).await,
        relation: Some(relation),
        ..Peers::default()
    })
}

/// Units whose databags cannot be read are included: they may have the only data.
async fn each_peer(tools: &Tools, relation: &RelationId, units: Vec<UnitName>) -> BTreeMap<UnitName, Peer> {
    let read = units.into_iter().map(|unit| async move {
        let read = tools.relation_get(relation, &unit).await.map(|bag| Peer::read(&bag));
        let peer = read.unwrap_or_else(|error| {
            tracing::warn!(unit = %unit, error = %error, "cannot read a peer's databag");
            Peer { unread: Some(error.reason()), ..Peer::default() }
        });
        (unit, peer)
    });
    join_all(read).await.into_iter().collect()
}

#[cfg(test)]
mod tests;
