//! `defrag`: returns unused space in the databases to the disk. One member at a time and the raft leader
//! last, since a member serves nothing meanwhile; only while all members are healthy and none is joining, unless
//! the database is full; under the restart lock, and never while a snapshot streams from that member.

pub(super) mod local;

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use etcd_charm_ports::etcd::{AlarmKind, Client, Error, Lock, Member, MemberId, MemberStatus};
use etcd_charm_ports::host::disk::human;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::decide::server::defragmentation;
use serde::{Deserialize, Serialize};

use super::call::{Call, Seen};
use super::cluster::{Cluster, Exclusive, Surveyed, Targets, name, release, why_no_room};
use super::report::{Report, Results};
use crate::act::{self, LOOK_FIRST};
use crate::observe;
use crate::servers::ClusterLock;

/// Time for an election.
const SETTLE: Duration = Duration::from_secs(60);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    local: bool,
}

pub(super) async fn run(call: Call<'_>, seen: &Seen, given: &Parameters) -> Result<Report> {
    let world = &seen.world;
    // The clients of a single member have no other member to use, so `local` makes no difference.
    let is_alone = world.own_voter().is_some() && world.last_known().len() == 1;
    if given.local && !is_alone {
        return Box::pin(local::run(call, seen)).await;
    }
    let cluster = Cluster::reach_to_defragment(&observe::local().await?).await?;
    let exclusive = cluster.exclusively(&world.unit).await?;
    let mut report = roll(&cluster, &exclusive, call.tools).await;
    exclusive.release().await;
    if given.local {
        call.tell_what_stands_now().await;
    }
    if !is_alone && let Some(command) = defragmentation::local_command(world) {
        let advice =
            format!("requests to a member wait while this action defragments it; to avoid that: {command}");
        report.results.insert("advice".to_owned(), advice);
        // Scripts read the command from this key, although no member goes offline.
        report.results.insert("offline-command".to_owned(), command);
    }
    Ok(report)
}

/// Defragments all members, as far as possible. Reports the sizes before and after by member, and the lines that
/// etcdctl prints.
pub(super) async fn roll(cluster: &Cluster, exclusive: &Exclusive, tools: &Tools) -> Report {
    let (mut results, mut lines) = (Results::new(), Vec::new());
    let outcome = async {
        // A member that serves nothing is as good as down.
        let lock = cluster.take(ClusterLock::Restart, &exclusive.unit).await?;
        let outcome = each(cluster, exclusive, tools, &mut results, &mut lines).await;
        release(lock).await;
        outcome
    }
    .await;
    results.insert("output".to_owned(), lines.join("\n"));
    Report::ended(results, outcome)
}

async fn each(
    cluster: &Cluster,
    exclusive: &Exclusive,
    tools: &Tools,
    results: &mut Results,
    lines: &mut Vec<String>,
) -> Result<()> {
    let Targets { members: surveyed, skipped } = targets(cluster).await?;
    if !skipped.is_empty() {
        let advice =
            "a skipped member may raise the alarm again when it returns; its unit will then defragment it";
        results.insert("skipped".to_owned(), format!("{}\n{advice}", skipped.join("\n")));
    }
    if let Some(why) = cluster.own.as_ref().and_then(|own| why_no_room(own, &surveyed)) {
        bail!("{why}");
    }
    for id in order(&surveyed) {
        let (member, status) = find(&surveyed, id)?;
        let lock = lock_database(cluster, member, status).await?;
        let endpoint = in_turn(cluster, exclusive, tools, id, results).await;
        release(lock).await;
        lines.push(format!("Finished defragmenting etcd member[{}]", endpoint?));
    }
    Ok(())
}

/// Records the member's sizes and returns its endpoint.
async fn in_turn(
    cluster: &Cluster,
    exclusive: &Exclusive,
    tools: &Tools,
    id: MemberId,
    results: &mut Results,
) -> Result<String> {
    exclusive.check(cluster).await?;
    // Checked again before each member: a minute-old answer protects nobody.
    let surveyed = targets(cluster).await?.members;
    let (member, status) = find(&surveyed, id)?;
    let (name, before, client) = (name(member), status.db_size_bytes, cluster.client_of(member)?);
    let others = Vec::from_iter(surveyed.iter().map(|(member, _)| member).filter(|other| other.id != id));
    if status.raft_leader == Some(id)
        && let Some(heir) = cluster.next_leader(&others).await
    {
        hand_over(&client, heir).await.with_context(|| {
            format!("cannot defragment {name}: it is still the raft leader; run the action again")
        })?;
    }
    let size = human(u64::try_from(before).unwrap_or(0));
    tools.progress(&format!("defragmenting {name}, {size}")).await;
    let after = act::defragment(&name, &client, before).await?;
    results.insert(format!("members.{name}.before-bytes"), before.to_string());
    results.insert(format!("members.{name}.after-bytes"), after.to_string());
    Ok(client.endpoint().to_owned())
}

fn find(surveyed: &[Surveyed], id: MemberId) -> Result<(&Member, &MemberStatus)> {
    match surveyed.iter().find(|(member, _)| member.id == id) {
        Some((member, Ok(status))) => Ok((member, status)),
        _ => bail!("member {id} has left the cluster or stopped responding; run the action again"),
    }
}

/// Waits for a snapshot of this member to end. A full database grants no lock, but has no writes to hold up.
async fn lock_database(cluster: &Cluster, member: &Member, status: &MemberStatus) -> Result<Option<Lock>> {
    let name = name(member);
    match cluster.client.lock_database(status).await {
        Ok(Some(lock)) => Ok(Some(lock)),
        Ok(None) => bail!(
            "cannot defragment {name} while a snapshot of it is being saved; run the action again once that has finished"
        ),
        Err(Error::NoSpace) => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot lock the database of {name}")),
    }
}

pub(super) async fn targets(cluster: &Cluster) -> Result<Targets> {
    let surveyed = cluster.survey().await?;
    let alarms = cluster.client.alarms().await.context("cannot list the alarms")?;
    let is_full = alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace && alarm.fenced_by().is_none());
    let refusal = |why| anyhow!("cannot defragment now: {why}; {LOOK_FIRST}");
    let targets = Targets::choose(surveyed, is_full).map_err(refusal)?;
    if !is_full && let Some(why) = cluster.why_one_is_needed(&targets).await {
        return Err(refusal(why));
    }
    Ok(targets)
}

/// By name, with the raft leader last.
fn order(surveyed: &[Surveyed]) -> Vec<MemberId> {
    let leads = |(member, status): &Surveyed| {
        status.as_ref().is_ok_and(|status| status.raft_leader == Some(member.id))
    };
    let mut sorted: Vec<&Surveyed> = surveyed.iter().collect();
    sorted.sort_by_key(|surveyed| (leads(surveyed), surveyed.0.name.clone()));
    sorted.into_iter().map(|(member, _)| member.id).collect()
}

/// Asks the raft leader to transfer leadership, and waits until it has.
async fn hand_over(leader: &Client, heir: MemberId) -> Result<()> {
    match leader.clone().with_timeout(Duration::from_secs(10)).move_leader(heir).await {
        // An election got there first.
        Ok(()) | Err(Error::NotLeader) => {}
        Err(error) => return Err(error.into()),
    }
    let has_followed = async || {
        let status = leader.status().await?;
        status
            .raft_leader
            .filter(|id| *id != status.member)
            .context("no other member has become the raft leader")
    };
    insist(SETTLE, has_followed).await.map(drop)
}
