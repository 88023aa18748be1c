//! What Juju knows, read once per run and in parallel, since every call starts a process.

mod addresses;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use futures_util::future::join_all;
use tokio::sync::OnceCell;

use crate::etcd::{Channel, LogEnd, Minor};
use crate::event::Event;
use crate::host::Offer;
use crate::juju::{Context, Databag, GoalState, RelationId, ToolError, Tools, UnitName};
use crate::options::{Options, WantedChannel};
use crate::relations::Endpoint;
use crate::relations::authority::{AuthorityRecord, REQUEST};
use crate::relations::ca_trust::UnitTrust;
use crate::relations::certificates::{LegacyReply, Request};
use crate::relations::cluster::{ClusterRecord, UnitRecord};
use crate::relations::csr::{CsrReplies, Refusals};
use crate::world::{Consumer, JujuFacts, Leadership, Peer, Peers, Reading, SnapdSays, Source, Unread, World};

/// Everything read from Juju in this run.
#[derive(Debug, Clone)]
pub struct Facts {
    /// The part that every [`World`] gets unchanged.
    pub juju: JujuFacts,
    pub(super) authority: AuthorityBags,
    /// The names that this unit wants to request.
    pub(super) request: Option<Request>,
    /// The attached instance of storage `data`, and its device.
    pub(super) storage: Option<(String, Reading<PathBuf>)>,
    /// The files attached as etcd's snap and its base: read once per run, and only while there is no data.
    attached: OnceCell<Option<(PathBuf, Option<PathBuf>)>>,
    /// What the store has in the operator's channel: asked once per run, and only if it matters.
    pub(super) offer: OnceCell<Option<Reading<Offer>>>,
    pub(super) snapd_says: OnceCell<SnapdSays>,
    /// Where this unit's log ends: reading it may take a while.
    pub(super) log_end: OnceCell<Reading<LogEnd>>,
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
    let (leader, config, addresses, peers, authority, consumers, storage, goal) = tokio::join!(
        tools.is_leader(),
        tools.config(),
        addresses::read(tools),
        peers(context, tools),
        authority(context, tools),
        consumers(context, tools),
        storage(tools),
        tools.goal_state(),
    );
    let goal = usable_goal(goal, unit);
    let leadership = leadership(leader.context("cannot ask Juju who is leader")?);
    let options = Options::parse(&config.context("cannot read the options")?);
    let (mut consumers, mut unread) = consumers?;
    if leadership == Leadership::Leader {
        unread.extend(read_shared(&mut consumers, context, tools).await);
    }
    let mut authority = authority?;
    unread.extend(authority.unread.take());
    for one in &unread {
        tracing::warn!("{one}");
    }
    let mut peers = peers?;
    if let Some(goal) = &goal {
        compare(&mut peers, goal, unit, tools).await;
    }
    let (addresses, unknown) = addresses?.choose(&UnitRecord::read(&peers.own), &consumers);
    let request = addresses::request(unit, &addresses, unknown.as_deref(), options.as_ref().ok());
    peers.leaving = goal.as_ref().map(dying).unwrap_or_default();
    let event = if peers.leaving.contains(unit) { event.while_leaving() } else { event };
    peers.expected = goal.map(|goal| goal.units.into_keys().collect());
    let needs_settings = leadership == Leadership::Leader || peers.application.is_empty();
    if needs_settings && context.juju.has_leader_settings() {
        peers.settings = tools.leader_get().await.context("cannot read the leader settings")?;
    }
    peers.cluster = ClusterRecord::read(&peers.application, &peers.settings);
    // Storage that is being detached must not be used any more.
    let storage = storage?.filter(|_| !matches!(event, Event::Detaching(_)));
    let juju = JujuFacts {
        event,
        unit: unit.clone(),
        version: context.juju,
        leadership,
        options,
        proxies: context.proxies.clone(),
        addresses,
        peers,
        consumers,
        unread,
        model: context.model_uuid.clone().unwrap_or_default(),
    };
    Ok(Facts {
        juju,
        authority,
        request,
        storage,
        attached: OnceCell::new(),
        offer: OnceCell::new(),
        snapd_says: OnceCell::new(),
        log_end: OnceCell::new(),
    })
}

/// Attached files take precedence over the store: whoever attaches them has no store.
pub(super) async fn source(facts: &Facts, lowest: Option<Minor>, tools: &Tools) -> Option<Source> {
    let attached = facts.attached.get_or_init(|| async {
        let etcd = tools.resource("etcd").await?;
        Some((etcd, tools.resource("core").await))
    });
    match attached.await.clone() {
        Some((etcd, core)) => Some(Source::Files { etcd, core }),
        None => facts.channel(lowest).map(Source::Channel),
    }
}

/// The attached instance of storage `data`; there is at most one.
async fn storage(tools: &Tools) -> Result<Option<(String, Reading<PathBuf>)>> {
    let ids = tools.storage_ids("data").await.context("cannot list the storage")?;
    let Some(id) = ids.into_iter().next() else { return Ok(None) };
    let device = match tools.storage(&id).await {
        Ok(location) if location.as_os_str().is_empty() => {
            Reading::Unknown("it has no device yet".to_owned())
        }
        read => read.into(),
    };
    Ok(Some((id, device)))
}

/// This world, with Juju's current answers about units and leadership.
pub async fn asked_again(world: &World, tools: &Tools) -> Result<World> {
    let (leader, goal) = tokio::join!(tools.is_leader(), tools.goal_state());
    let goal = usable_goal(goal, &world.unit);
    let mut now = world.clone();
    now.juju.leadership = leadership(leader.context("cannot ask Juju who is leader")?);
    now.juju.peers.leaving = goal.as_ref().map(dying).unwrap_or_default();
    now.juju.peers.expected = goal.map(|goal| goal.units.into_keys().collect());
    Ok(now)
}

fn leadership(is_leader: bool) -> Leadership {
    if is_leader { Leadership::Leader } else { Leadership::Follower }
}

/// An answer that does not list this very unit says nothing about which units exist.
fn usable_goal(goal: Result<GoalState, ToolError>, unit: &UnitName) -> Option<GoalState> {
    let why = match goal {
        Ok(goal) if goal.units.contains_key(unit) => return Some(goal),
        Ok(_) => format!("it does not list {unit}"),
        Err(error) => error.to_string(),
    };
    tracing::warn!(why, "cannot use the goal state; no member will be removed for a missing unit");
    None
}

/// Juju 4 keeps listing units that are gone. Earlier versions no longer list a unit that is being removed,
/// although its member may still be the only one: its databag can still be read by name.
async fn compare(peers: &mut Peers, goal: &GoalState, unit: &UnitName, tools: &Tools) {
    peers.units.retain(|other, _| goal.units.contains_key(other));
    let Some(relation) = &peers.relation else { return };
    let unseen = dying(goal).into_iter().filter(|other| other != unit && !peers.units.contains_key(other));
    peers.departing = each_peer(tools, relation, unseen.collect()).await;
}

/// A departing unit runs many hooks, and only a few of them say that it is departing. The others must not
/// undo what those did. Source: the unit status `dying` in Juju's `goal-state`.
fn dying(goal: &GoalState) -> BTreeSet<UnitName> {
    goal.units.iter().filter(|(_, status)| *status == "dying").map(|(unit, _)| unit.clone()).collect()
}

async fn peers(context: &Context, tools: &Tools) -> Result<Peers> {
    let ids = listed(context, tools, "cluster").await.context("cannot list the peer relation")?;
    let Some(relation) = ids.into_iter().next() else { return Ok(Peers::default()) };
    let (own, application, units) = tokio::join!(
        tools.relation_get_own(&relation, &context.unit),
        tools.relation_get_app(&relation, context.unit.application()),
        tools.relation_units(&relation),
    );
    let units = units.context("cannot list the units of the peer relation")?;
    let application = application.context("cannot read the application's peer databag")?;
    Ok(Peers {
        own: own.context("cannot read this unit's peer databag")?,
        authority: AuthorityRecord::read(&application),
        application,
        units: each_peer(tools, &relation, units).await,
        relation: Some(relation),
        ..Peers::default()
    })
}

/// Units whose databags cannot be read are included: they may have the only data.
async fn each_peer(tools: &Tools, relation: &RelationId, units: Vec<UnitName>) -> BTreeMap<UnitName, Peer> {
    let read = units.into_iter().map(|unit| async move {
        let read = tools.relation_get(relation, &unit).await.map(|bag| peer(&bag));
        let peer = read.unwrap_or_else(|error| {
            tracing::warn!(unit = %unit, error = %error, "cannot read a peer's databag");
            Peer { unread: Some(error.reason()), ..Peer::default() }
        });
        (unit, peer)
    });
    join_all(read).await.into_iter().collect()
}

fn peer(bag: &Databag) -> Peer {
    let ingress = bag.get("ingress-address").or_else(|| bag.get("private-address"));
    Peer {
        record: UnitRecord::read(bag),
        ingress: ingress.filter(|address| !address.is_empty()).cloned(),
        trust: UnitTrust::read(bag),
        request: bag.get(REQUEST).filter(|request| !request.is_empty()).cloned(),
        unread: None,
    }
}

/// The databags of remote units. An unreadable one, whose unit may be leaving, counts as empty.
async fn bags(tools: &Tools, relation: &RelationId, units: Vec<UnitName>) -> Vec<Databag> {
    let read = units.into_iter().map(|unit| async move {
        let bag = tools.relation_get(relation, &unit).await.unwrap_or_else(|error| {
            tracing::warn!(unit = %unit, error = %error, "cannot read a databag");
            Databag::new()
        });
        (unit, bag)
    });
    join_all(read).await.into_iter().collect::<BTreeMap<_, _>>().into_values().collect()
}

/// The relation to the certificate authority.
#[derive(Debug, Clone, Default)]
pub(super) struct AuthorityBags {
    /// Its id and the application behind it.
    pub(super) relation: Option<(RelationId, String)>,
    /// What this unit's databag on it currently contains.
    pub(super) published: Databag,
    /// The unchecked answers in the older protocol: one per unit, and then all combined.
    pub(super) answers: Vec<LegacyReply>,
    /// What was signed in the newer protocol, for all units, unchecked.
    pub(super) signed: CsrReplies,
    /// What was refused.
    pub(super) refusals: Refusals,
    unread: Option<Unread>,
}

/// If it cannot be read, nothing is known about it and nothing is written to it. An earlier readable relation
/// does not replace it, since what the latest one has signed may be in use.
async fn authority(context: &Context, tools: &Tools) -> Result<AuthorityBags> {
    let ids = alive(context, tools, "certificates").await.context("cannot list the certificates relation")?;
    // While two are related, the newer one replaces the older. Juju sorts ids as text.
    let Some(relation) = ids.into_iter().max_by_key(RelationId::number) else {
        return Ok(AuthorityBags::default());
    };
    let (published, units, application) = tokio::join!(
        tools.relation_get_own(&relation, &context.unit),
        tools.relation_units(&relation),
        tools.relation_app(&relation),
    );
    let read = published.and_then(|published| Ok((published, units?, application?)));
    let (published, units, name) = match read {
        Ok(read) => read,
        Err(error) => {
            return Ok(AuthorityBags {
                signed: CsrReplies::Unreadable(error.to_string()),
                relation: Some((relation.clone(), UNNAMED.to_owned())),
                unread: Some(unread(relation, &error)),
                ..AuthorityBags::default()
            });
        }
    };
    let (units, application) = tokio::join!(bags(tools, &relation, units), async {
        match &name {
            Some(name) => tools.relation_get_app(&relation, name).await,
            None => Ok(Databag::new()),
        }
    });
    Ok(AuthorityBags {
        published,
        answers: LegacyReply::read_all(&context.unit, &units),
        refusals: application.as_ref().map(Refusals::read).unwrap_or_default(),
        // Its application may be leaving; the certificates in place stay.
        signed: application.map_or_else(
            |error| CsrReplies::Unreadable(format!("its databag cannot be read: {error}")),
            |bag| CsrReplies::read(&bag),
        ),
        relation: Some((relation, name.unwrap_or_else(|| UNNAMED.to_owned()))),
        unread: None,
    })
}

/// An authority whose name Juju does not report.
const UNNAMED: &str = "the certificate authority";

fn unread(relation: RelationId, error: &ToolError) -> Unread {
    Unread { relation, why: error.reason() }
}

/// Those that can be read, and those that cannot.
async fn consumers(context: &Context, tools: &Tools) -> Result<(Vec<Consumer>, Vec<Unread>)> {
    let all = Endpoint::ALL.into_iter().map(|endpoint| consumers_of(endpoint, context, tools));
    let read: Result<Vec<_>> = join_all(all).await.into_iter().collect();
    let (mut consumers, mut unread) = (Vec::new(), Vec::new());
    for one in read?.into_iter().flatten() {
        match one {
            Ok(consumer) => consumers.push(consumer),
            Err(one) => unread.push(one),
        }
    }
    Ok((consumers, unread))
}

/// The application's databags, where used; only the leader may read them. Unreadable ones stay unchanged.
async fn read_shared(consumers: &mut [Consumer], context: &Context, tools: &Tools) -> Vec<Unread> {
    let mut failed = Vec::new();
    for one in consumers.iter_mut().filter(|one| one.endpoint == Endpoint::Prometheus) {
        match tools.relation_get_app(&one.relation, context.unit.application()).await {
            Ok(bag) => one.shared = Some(bag),
            // Leadership was lost since it was checked.
            Err(error) if error.is_permission_denied() => {}
            Err(error) => failed.push(unread(one.relation.clone(), &error)),
        }
    }
    failed
}

async fn consumers_of(
    endpoint: Endpoint,
    context: &Context,
    tools: &Tools,
) -> Result<Vec<Result<Consumer, Unread>>> {
    let name = endpoint.name();
    let ids = alive(context, tools, name).await;
    let ids = ids.with_context(|| format!("cannot list who is related to {name}"))?;
    let read = ids.into_iter().map(|relation| async move {
        let read = consumer(endpoint, relation.clone(), context, tools).await;
        read.map_err(|error| unread(relation, &error))
    });
    Ok(join_all(read).await)
}

async fn consumer(
    endpoint: Endpoint,
    relation: RelationId,
    context: &Context,
    tools: &Tools,
) -> Result<Consumer, ToolError> {
    let (published, application, ingress) = tokio::join!(
        tools.relation_get_own(&relation, &context.unit),
        tools.relation_app(&relation),
        addresses::ingress(tools, endpoint, &relation),
    );
    let units = if endpoint.listens() { tools.relation_units(&relation).await? } else { Vec::new() };
    Ok(Consumer {
        endpoint,
        published: published?,
        shared: None,
        said: bags(tools, &relation, units).await,
        application: application?.unwrap_or_default(),
        ingress,
        relation,
    })
}

/// The relations of an endpoint, except the one that this hook ends, which may still be listed.
async fn alive(context: &Context, tools: &Tools, endpoint: &str) -> Result<Vec<RelationId>, ToolError> {
    let ids = listed(context, tools, endpoint).await?;
    let ending = context.relation.as_ref().filter(|_| context.hook.ends_with("-relation-broken"));
    Ok(ids.into_iter().filter(|id| ending.is_none_or(|relation| relation.id != *id)).collect())
}

/// A unit that is being installed has no relations yet.
async fn listed(context: &Context, tools: &Tools, endpoint: &str) -> Result<Vec<RelationId>, ToolError> {
    if context.hook == "hooks/install" {
        return Ok(Vec::new());
    }
    tools.relation_ids(endpoint).await
}

#[cfg(test)]
mod tests;
