//! Changes to the cluster through etcd's API.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use etcd_charm_backups::service::diverged;
use etcd_charm_ports::etcd::{self, Client, Credentials, Member, MemberId, Taken};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::backups;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::state::healed::Healed;
use etcd_charm_rules::step::Removal;
use etcd_charm_rules::world::consistency::Planned;
use etcd_charm_rules::world::orphans::may_retire;
use etcd_charm_rules::world::restart_safety::removal_needs_lock;
use etcd_charm_rules::world::{Health, World, quorum};
use futures_util::future::join_all;

use super::{StepError, compare_before, comparing, restart_lock};
use crate::observe;
use crate::servers::Servers;

/// Time for a member to learn of a new raft leader, or to serve a read under it.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Changes go through a server with a quorum behind it: this unit's own if it votes, otherwise another's.
pub(super) async fn cluster(world: &World) -> Result<Client, StepError> {
    Ok(Servers::voters(world).any_voter(&credentials(world)?).await?)
}

/// Whether each of the other voters answers at all, even without a quorum.
pub(super) async fn who_answers(world: &World) -> Vec<bool> {
    let ask = |url: String| async move { observe::status_at(&url, &world.host).await.is_ok() };
    join_all(Servers::voters(world).others.into_iter().map(ask)).await
}

pub(super) fn credentials(world: &World) -> Result<Credentials, StepError> {
    Ok(world.host.client_credentials().context("cannot reach etcd without credentials")?)
}

pub(super) async fn add_learner(world: &World, peer_url: &str) -> Result<(), StepError> {
    // The note about this unit's earlier member must not be taken for one about the next.
    StateFile::Dispensable.remove()?;
    let client = cluster(world).await?;
    compare_before(Planned::Join, world).await?;
    match client.add_learner(peer_url).await {
        Ok(_) => {
            // Another member may be leaving 3.4: it wrote its last key before this addition, and may take
            // minutes to download its next version.
            if let Err(error) = client.save_index().await {
                tracing::debug!(%error, "could not write a key after adding a member");
            }
            Ok(())
        }
        // etcd requires that every voter has been connected for 5 s. Right after a join that is usually not
        // yet the case.
        Err(etcd::Error::UnhealthyCluster) => {
            Err(StepError::Retry("Joining: waiting until all members have been connected for 5 s".to_owned()))
        }
        Err(error) => Err(error.into()),
    }
}

/// A learner cannot be asked to promote itself. A follower would forward the request to the raft leader, but
/// without the user of the certificate, so that fails while users and roles are on.
pub(super) async fn promote(world: &World, member: MemberId) -> Result<(), StepError> {
    // The voters that it joined have left. Waiting would only hold up the hooks that introduce their successors.
    if world.own_voter().is_none() && Servers::voters(world).others.is_empty() {
        return Err(StepError::Failed("no member has published its address yet".to_owned()));
    }
    let voter = cluster(world).await?;
    let leader =
        voter.status().await?.raft_leader.and_then(|id| world.members()?.iter().find(|one| one.id == id));
    let client = match leader.and_then(|leader| leader.client_urls.first()) {
        Some(url) => Client::connect(url, &credentials(world)?)?,
        None => voter,
    };
    match client.promote(member).await {
        // Another run got there first.
        Ok(()) | Err(etcd::Error::NotALearner) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn remove(
    member: MemberId,
    reason: Removal,
    world: &World,
    tools: &Tools,
) -> Result<(), StepError> {
    match reason {
        Removal::DataLost | Removal::FilesDeleted => Healed::damaged(member, world.now_s).begin()?,
        // What Juju said at the start of a long run may be older than the newest members.
        Removal::UnitGone => {
            let now = observe::asked_again(world, tools).await?;
            if !may_retire(&now, member) {
                return Err(StepError::Failed(
                    "Juju now lists the member's unit, or another unit has become the leader".to_owned(),
                ));
            }
        }
        Removal::NeverHeardOf if !is_silent(&cluster(world).await?, member).await? => return Ok(()),
        Removal::Diverged
        | Removal::Outvoted
        | Removal::NeverHeardOf
        | Removal::Leaving
        | Removal::GivesWay => {}
    }
    let client = cluster(world).await?;
    let lock = if removal_needs_lock(world, member) { take_lock(&client, world).await? } else { None };
    let removed = remove_now(member, reason, &client, world).await;
    // An unfinished switch to another etcd still needs it.
    if lock.is_some() && world.host.software.pending_upgrade.is_none() {
        restart_lock::release(world).await;
    }
    removed
}

/// A member must be able to go even if the cluster grants no lock. Then no other member starts a restart
/// either, except for a larger quota.
async fn take_lock(client: &Client, world: &World) -> Result<Option<etcd::Lock>, StepError> {
    match restart_lock::take(client, world).await {
        Ok(Taken::Held(lock)) => Ok(Some(lock)),
        Ok(Taken::Elsewhere(holder)) => Err(StepError::Retry(holder.to_string())),
        Err(error) if error.grants_no_lock() => Ok(None),
        Err(error) => Err(StepError::Retry(error.to_string())),
    }
}

async fn remove_now(
    member: MemberId,
    reason: Removal,
    client: &Client,
    world: &World,
) -> Result<(), StepError> {
    if let Some(change) = Planned::of_removal(reason) {
        compare_before(change, world).await?;
    }
    if reason == Removal::Outvoted {
        comparing::confirm_outvoted(member, world).await?;
    }
    // The last holder of the lock may have left, or may not be back from its restart.
    if removal_needs_lock(world, member) {
        let (members, health) = (world.members().unwrap_or_default(), observe::health_now(world).await);
        let links = observe::links_now(world).await;
        if let Some(why) = quorum::why_not_remove(member, members, &health, &links) {
            return Err(StepError::Retry(why));
        }
    }
    if matches!(reason, Removal::Diverged | Removal::Outvoted) {
        diverged::request_marks(Path::new(backups::WORK), member)?;
    }
    if reason == Removal::Outvoted {
        Healed::outvoted(member, world.now_s).begin()?;
    }
    match client.remove(member).await {
        Ok(()) | Err(etcd::Error::MemberNotFound) => {}
        Err(error) => return Err(error.into()),
    }
    // In its last hooks a departing unit may have nobody left to ask, and an action cannot wait for the other units to
    // confirm the removal.
    if matches!(reason, Removal::Leaving | Removal::Diverged | Removal::Outvoted | Removal::FilesDeleted) {
        StateFile::Dispensable.write_record(&member)?;
    }
    Ok(())
}

/// Asks again right before the removal: the learner may have started meanwhile.
async fn is_silent(client: &Client, member: MemberId) -> Result<bool, etcd::Error> {
    client.prove_quorum().await?;
    let members = client.members().await?;
    Ok(members.iter().any(|one| one.id == member && one.learner && !one.is_started()))
}

pub(super) async fn move_peer_url(world: &World, member: MemberId, peer_url: &str) -> Result<(), StepError> {
    Ok(cluster(world).await?.update_peer_urls(member, &[peer_url.to_owned()]).await?)
}

/// Transfers raft leadership to the fastest of the candidates, if there are any. Only the leader itself can do that.
pub(super) async fn move_leadership(world: &World, candidates: &[MemberId]) -> Result<(), StepError> {
    let members = Vec::from_iter(world.last_known().iter().filter(|member| candidates.contains(&member.id)));
    if members.is_empty() {
        return Ok(());
    }
    move_leadership_from(&own(world).await?, world, &members).await
}

/// Asks `leader`, which may be another unit's member, to transfer raft leadership to the fastest of the candidates.
pub(crate) async fn move_leadership_from(
    leader: &Client,
    world: &World,
    candidates: &[&Member],
) -> Result<(), StepError> {
    let Some(to) = observe::fastest(candidates, &credentials(world)?).await else { return Ok(()) };
    match leader.move_leader(to).await {
        Ok(()) => {
            tracing::info!("transferred raft leadership to member {to}");
            await_followers(world, to).await;
        }
        // An election got there first: another member leads, as intended.
        Err(etcd::Error::NotLeader) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// A member with a slow disk learns of the new leader a moment later, and a check of the members' health would take that
/// for a fault. This only gives the healthy members time: the caller's next check judges them.
async fn await_followers(world: &World, leader: MemberId) {
    let healthy = world.last_known().iter().filter(|member| world.is_healthy(member.id));
    let waits = healthy.map(async |member| {
        let follows = async || match observe::status_of(member, &world.host).await {
            Some(status) if status.raft_leader != Some(leader) => Err(()),
            Some(_) | None => Ok(()),
        };
        if insist(NEW_LEADER_TIMEOUT, follows).await.is_err() {
            tracing::debug!("member {} does not follow the new raft leader yet", member.id);
        }
    });
    join_all(waits).await;
}

/// Confirms that the others have a quorum under the raft leader to which this member has just handed over. The metrics
/// may not show a link that has broken recently, but a read through a member proves its link to the leader.
pub(super) async fn confirm_successor(world: &World) -> Result<(), StepError> {
    let Some((own, members)) = world.own_status().zip(world.members()) else { return Ok(()) };
    let why_needed = |health: &_| quorum::why_not_stop(own.member, members, health, &world.etcd.links);
    // Some stops are allowed although the others have no quorum, such as in a cluster of two.
    if world.leadership_successors().is_empty() || why_needed(&world.etcd.health).is_some() {
        return Ok(());
    }
    let others = members
        .iter()
        .filter(|member| member.id != own.member && !member.learner && world.is_healthy(member.id));
    let reads = others.map(async |member| {
        observe::serves_reads(member, &world.host, NEW_LEADER_TIMEOUT)
            .await
            .then_some((member.id, Health::Healthy))
    });
    let serving = join_all(reads).await.into_iter().flatten().collect();
    let Some(why) = why_needed(&serving) else { return Ok(()) };
    Err(StepError::Retry(format!(
        "after the transfer of raft leadership, {why}; check the network between them"
    )))
}

/// This unit's own server, with or without a quorum.
pub(super) async fn own(world: &World) -> Result<Client, StepError> {
    let servers = Servers::local(&world.host, world.own_status().map(|status| status.cluster));
    let client = servers.own_server(&credentials(world)?).await?;
    client.ok_or_else(|| StepError::Retry("cannot reach this unit's own server".to_owned()))
}

/// Another unit's server with a quorum behind it.
pub(super) async fn another(world: &World) -> Result<Client, StepError> {
    Ok(Servers::voters(world).other_voter(&credentials(world)?).await?)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;
    use etcd_charm_rules::rig::worlds::{member, settled, three};
    use etcd_charm_rules::world::Leadership;
    use etcd_charm_rules::world::Membership;

    use super::*;

    /// The leader was busy for minutes, and did not know of etcd/2 when it began.
    #[tokio::test]
    async fn juju_is_asked_again_before_a_member_without_a_unit_is_removed() {
        let mut w = settled(0, &three());
        w.leadership = Leadership::Leader;
        w.peers.expected = Some(["etcd/0", "etcd/1"].map(|unit| unit.parse().unwrap()).into());
        let member = three()[2].id;
        assert!(may_retire(&w, member));
        let all = r#"{"units":{"etcd/0":{"status":"active"},"etcd/1":{"status":"active"},"etcd/2":{"status":"active"}}}"#;
        let without = r#"{"units":{"etcd/0":{"status":"active"},"etcd/1":{"status":"active"}}}"#;
        for (units, leads) in [(all, "true"), (without, "false")] {
            let fake = FakeTools::new().tool("goal-state", &format!("echo '{units}'"));
            let fake = fake.tool("is-leader", &format!("echo {leads}"));
            let refused = remove(member, Removal::UnitGone, &w, &fake.tools()).await;
            let Err(StepError::Failed(why)) = refused else { panic!("{refused:?}") };
            assert!(why.starts_with("Juju now lists the member's unit"), "{why}");
        }
    }

    #[tokio::test]
    async fn a_learner_that_knows_no_voter_does_not_hold_up_the_next_hook() {
        let learner = member(1, true);
        let mut w = settled(1, &[member(0, false), learner.clone()]);
        w.peers.units.clear();
        w.etcd.membership = Membership::Unconfirmed { cause: String::new(), last_known: Vec::new() };
        let outcome = promote(&w, learner.id).await;
        assert!(
            matches!(&outcome, Err(StepError::Failed(why)) if why.starts_with("no member ")),
            "{outcome:?}"
        );
    }
}
