//! The cluster as actions reach it: through a voter that has just confirmed its quorum.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use etcd_charm_ports::etcd::{Client, ClusterId, Credentials, Member, MemberStatus};
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_rules::decide;
use etcd_charm_rules::world::{Attempts, Health, Host, Membership, OwnServer, World};

use crate::act::locks::Locks;
use crate::observe::{self, Facts, Local, Observation, Scope};
use crate::servers::Servers;

/// After losing its raft leader a cluster elects a new one within this time, if it can.
const ELECTION: Duration = Duration::from_secs(2);

pub(super) const NO_CERTIFICATES: &str = "this unit has no certificates yet; relate etcd to a certificate \
    provider and wait until the unit is active";

/// A cluster with a quorum.
#[derive(Debug)]
pub(super) struct Cluster {
    /// A voter that is up to date: this unit's own if possible.
    pub client: Client,
    credentials: Credentials,
}

/// A member and its own status, or why there is none.
pub(super) type Surveyed = (Member, Result<MemberStatus, String>);

impl Cluster {
    /// Finds a voter that confirms a quorum, which also proves that it is up to date.
    pub async fn reach(look: &Local) -> Result<Cluster> {
        let credentials = look.host.client_credentials().context(NO_CERTIFICATES)?;
        let status = look.etcd.own_server.status();
        let cluster = status.map(|status| status.cluster);
        let mut servers = Servers::remembered(&look.host, look.etcd.membership.last_known(), cluster);
        if let Some(why) = why_silent(&look.etcd.own_server) {
            ensure!(!servers.others.is_empty(), why);
            servers.own.clear();
        }
        let search = async || match servers.own_voter(&credentials).await {
            Ok(client) => Ok(client),
            Err(_) => servers.other_voter(&credentials).await.map_err(|error| error.to_string()),
        };
        let mut reached = match &look.etcd.membership {
            // The observation was the first search.
            Membership::Unconfirmed { cause, .. } => Err(cause.clone()),
            Membership::Confirmed(_) | Membership::NobodyToAsk => search().await,
        };
        if reached.is_err() && await_election(look).await {
            reached = search().await;
        }
        let client = reached.map_err(|error| {
            anyhow!(
                "the cluster has no quorum: {error}; run the health action and bring the missing machines \
                 back online"
            )
        })?;
        Ok(Cluster { client, credentials })
    }

    /// The same for a defragmentation, which would take over the restart lock that an unfinished switch to
    /// another etcd holds for this unit, and release it.
    pub async fn reach_to_defragment(look: &Local) -> Result<Cluster> {
        if let Some(why) = look.host.why_half_done().filter(|_| look.host.software.pending_upgrade.is_some())
        {
            bail!(why);
        }
        Cluster::reach(look).await
    }

    /// The cluster behind a client that is already connected.
    pub fn at(client: Client, credentials: Credentials) -> Cluster {
        Cluster { client, credentials }
    }

    pub fn client_of(&self, member: &Member) -> Result<Client> {
        let url = member.client_urls.first();
        let url =
            url.with_context(|| format!("member {} has no client URL: it has not started", member.id))?;
        Ok(Client::connect(url, &self.credentials)?)
    }

    /// All members, confirmed by a quorum, each with its own answer.
    pub async fn survey(&self) -> Result<Vec<Surveyed>> {
        self.client.confirm_quorum().await.context("cannot confirm a quorum")?;
        let members = self.client.members().await.context("cannot list the members")?;
        let asked = members.into_iter().map(|member| async {
            let status = self.status_of(&member).await.map_err(|error| error.to_string());
            (member, status)
        });
        Ok(futures_util::future::join_all(asked).await)
    }

    /// A voter that does not keep up counts as not responding.
    async fn status_of(&self, member: &Member) -> Result<MemberStatus> {
        let client = self.client_of(member)?;
        let status = client.status().await?;
        let should_serve = !member.learner && status.raft_leader.is_some();
        if should_serve && observe::voter_health(&client).await != Health::Healthy {
            bail!("reads through it fail (slow disk or network)");
        }
        Ok(status)
    }

    /// The locks that `unit` takes for an action.
    pub fn locks<'a>(&'a self, unit: &'a UnitName) -> Locks<'a> {
        Locks::Action { client: &self.client, unit }
    }
}

/// Gives the members time for an election, if a majority accepts connections. Returns whether it has, so that a second
/// search for the quorum may succeed.
pub(super) async fn await_election(look: &Local) -> bool {
    if !look.roll_call.may_elect(&look.etcd).await {
        return false;
    }
    tracing::debug!("no member has confirmed a quorum; waiting for an election");
    tokio::time::sleep(ELECTION).await;
    true
}

/// The world as a hook would find it before its first step.
pub(super) async fn current_world(facts: &Facts, tools: &Tools) -> Result<World> {
    Ok(observation(facts, Scope::Everything, tools).await?.world)
}

/// As much of that world as the `scope` covers.
pub(super) async fn observation(facts: &Facts, scope: Scope, tools: &Tools) -> Result<Observation> {
    Box::pin(observe::world(facts, tools, &Attempts::default(), scope, decide::needs_old_records)).await
}

/// This unit's own server, if it is part of a quorum.
pub(super) async fn own_client(host: &Host, cluster: Option<ClusterId>) -> Result<Client> {
    let credentials = host.client_credentials().context("this unit has no certificates; see its status")?;
    Ok(Servers::local(host, cluster).own_voter(&credentials).await?)
}

/// The name that people know a member by.
pub(super) fn name(member: &Member) -> String {
    if member.is_started() { member.name.clone() } else { format!("unstarted-{}", member.id) }
}

/// Why this unit's own server cannot speak for the cluster, and what to do about it.
pub(super) fn why_silent(own_server: &OwnServer) -> Option<String> {
    match own_server {
        OwnServer::Answering(status) => status
            .learner
            .then(|| "this unit's member is still joining; run the action on another unit".to_owned()),
        OwnServer::Silent(says) => Some(format!(
            "etcd is running on this unit but is not responding: {says}; run the action on another unit"
        )),
        OwnServer::Down => Some(
            "etcd is not running on this unit; run the action on another unit, or check juju status to see \
             what this unit is waiting for"
                .to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{member, status};

    use super::*;

    #[test]
    fn a_joining_member_does_not_speak_for_the_cluster() {
        let own = |learner| OwnServer::Answering(Box::new(status(&member(1, learner))));
        assert_eq!(why_silent(&own(false)), None);
        assert!(why_silent(&own(true)).unwrap().starts_with("this unit's member is still joining; "));
    }
}
