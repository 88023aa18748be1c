//! `upgrade`: upgrades the whole application to what the store now has in the channel that it follows, or to
//! the snap that is now attached. The action only records this in the application's databag; each unit then
//! upgrades by the same rules as for another channel, in the order of the unit numbers.

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::etcd::{Channel, Version};
use etcd_charm_ports::host::Installed;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::versions::{downgrade, upgrade, v2_cleanup};
use etcd_charm_rules::options::WantedChannel;
use etcd_charm_rules::reason::VersionReason;
use etcd_charm_rules::relations::cluster::ROLLOUT;
use etcd_charm_rules::relations::rollout::{AttachedRollout, Rollout};
use etcd_charm_rules::world::{Reading, World};
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::install;
use super::report::{Report, Results};
use crate::observe;

/// What the units are told to do.
struct Request {
    /// For the application's databag.
    text: String,
    version: Version,
    /// Which units it affects, and what the store offers or the operator has attached.
    results: Results,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    pub check: bool,
}

pub(super) async fn run(call: Call<'_>, world: &World, parameters: &Parameters) -> Result<Report> {
    let (only_look, tools) = (parameters.check, call.tools);
    let snap = world.host.installed_snap();
    let attached = snap.filter(|snap| snap.is_from_file() && world.host.software.releases.current.is_none());
    let Request { text, version, mut results } = match attached {
        Some(installed) => to_attached(world, installed, tools).await?,
        None => to_offer(world, tools).await?,
    };
    if only_look && results.contains_key("moves") {
        results.insert(
            "next".to_owned(),
            format!("juju run {}/leader upgrade --wait=30m", world.unit.application()),
        );
    } else if results.contains_key("moves") {
        let relation = world.peers.relation.as_ref();
        let relation = relation.context("Juju does not list the peer relation; run the action again")?;
        let change = [(ROLLOUT.to_owned(), Some(text))].into();
        tools.relation_set_app(relation, &change).await.context("cannot notify the other units")?;
        tools.progress(&format!("all units will switch to etcd {version}, one at a time")).await;
        results.insert("next".to_owned(), "use juju status to watch each unit upgrade".to_owned());
        // What the leader writes triggers no hook on its own unit.
        call.tell_what_stands_now().await;
    } else if let Some(earlier) = &world.peers.cluster.attached
        && earlier.version > version
        && !only_look
    {
        withdraw(world, tools).await?;
        results.insert("cancelled".to_owned(), format!("the upgrade to etcd {}", earlier.version));
        call.tell_what_stands_now().await;
    }
    Ok(Report::of(results))
}

/// Units with an attached snap upgrade to the one that is attached now.
async fn to_attached(world: &World, installed: &Installed, tools: &Tools) -> Result<Request> {
    let version = observe::attached_snap(world.unit.application(), tools).await?.version;
    let minor = version.minor_version();
    install::check(installed, &version, downgrade::may_go_back(world, minor))?;
    let mut with_log = world.clone();
    if minor.needs_v2_cleanup() {
        with_log.host.member.old_records = observe::old_records(world).await;
    }
    let first =
        match v2_cleanup::why_not_yet(&with_log, &format!("the attached snap is etcd {version}"), minor) {
            // The units prepare once they are told.
            Some(VersionReason::Preparing { .. }) => {
                Some(format!("each unit may restart one extra time, to clear old v2 records for {minor}"))
            }
            Some(why) => bail!(why),
            None => None,
        };
    let before = world.peers.cluster.attached.as_ref().filter(|before| before.version == version);
    let attempt = before.map_or(1, |before| before.attempt.saturating_add(1));
    let wanted = AttachedRollout { version: version.clone(), attempt };
    let own = wanted.concerns(installed).then_some(installed);
    let offered = version.to_string();
    let up_to_date = format!(
        "all units already run the attached version, etcd {version}; to install another build of that \
         version, run the install action on each unit"
    );
    let mut results = plan(world, own, &version, &offered, up_to_date);
    results.insert("offered.version".to_owned(), offered);
    results.extend(first.map(|first| ("first".to_owned(), first)));
    Ok(Request { text: wanted.to_string(), version, results })
}

/// Others upgrade to what the store now has. A repeated request counts as a new one.
async fn to_offer(world: &World, tools: &Tools) -> Result<Request> {
    let (channel, installed) = followed(world)?;
    tools.progress(&format!("checking which version the snap store has in {channel}")).await;
    let offer = match observe::offer(channel).await {
        Some(Reading::Known(offer)) => offer,
        Some(Reading::Unknown(why)) => {
            bail!("cannot tell which version the snap store has in {channel}: {why}")
        }
        None => {
            bail!(
                "{channel} is a branch, and the snap store does not report the versions in branches: set \
                 another channel"
            )
        }
    };
    if let Some(why) = upgrade::why_no_rollout(world, offer.clone()) {
        bail!(why);
    }
    let revision = offer.revision.parse::<u64>();
    let revision =
        revision.with_context(|| format!("the snap store has no numbered revision in {channel}"))?;
    let version: Version = offer.version.parse()?;
    let before = world.peers.cluster.rollout.as_ref();
    let before = before.filter(|before| before.channel == *channel && before.revision == revision);
    let attempt = before.map_or(1, |before| before.attempt.saturating_add(1));
    let wanted = Rollout { channel: channel.clone(), revision, version: version.clone(), attempt };
    let own = wanted.concerns(channel, installed).then_some(installed);
    let offered = format!("{version} (revision {revision})");
    let up_to_date = format!("all units are up to date with {channel}: etcd {offered}");
    let mut results = plan(world, own, &version, &offered, up_to_date);
    results.extend([
        ("channel".to_owned(), channel.to_string()),
        ("offered.version".to_owned(), version.to_string()),
        ("offered.revision".to_owned(), revision.to_string()),
    ]);
    Ok(Request { text: wanted.to_string(), version, results })
}

/// The channel that the snap follows, and the installed version.
fn followed(world: &World) -> Result<(&Channel, &Installed)> {
    if let Some(release) = &world.host.software.releases.current {
        bail!(
            "this unit runs etcd {} from bin-source: set bin-source to another upstream release, and all \
             units will switch to it",
            release.version
        );
    }
    let installed = install::installed_snap(world)?;
    let Ok(options) = &world.options else { bail!("an option is invalid: see the unit's status") };
    match &options.channel {
        WantedChannel::Named(channel) => Ok((channel, installed)),
        WantedChannel::Auto => {
            let version: Version = installed.version.parse()?;
            let channel = Channel::stable(version.minor_version());
            bail!("channel=auto does not track a channel: set channel={channel}, then retry")
        }
    }
}

/// Which units will be upgraded, from which version to which. `own`: what this unit has, if it will be
/// upgraded. `offered`: the version, and its name in the output. `up_to_date`: the output if no unit will be
/// upgraded.
fn plan(
    world: &World,
    own: Option<&Installed>,
    version: &Version,
    offered: &str,
    up_to_date: String,
) -> Results {
    let own = own.map(|installed| (&world.unit, installed.version.clone()));
    // Only the versions of the others are known.
    let others = world.peers.units.iter().filter_map(|(unit, peer)| {
        let theirs = peer.record.version.as_ref().filter(|theirs| *theirs < version)?;
        Some((unit, theirs.to_string()))
    });
    let mut moves: Vec<_> = own.into_iter().chain(others).collect();
    moves.sort_by_key(|(unit, _)| unit.number());
    if moves.is_empty() {
        let others = world.peers.units.values().filter_map(|peer| peer.record.version.clone());
        let is_older = world.installed_version().into_iter().chain(others).any(|theirs| theirs > *version);
        let newer = || format!("nothing to upgrade: some units run a newer etcd than {offered}");
        return [("output".to_owned(), if is_older { newer() } else { up_to_date })].into();
    }
    let units: Vec<String> = moves.iter().map(|(unit, _)| unit.to_string()).collect();
    let lines: Vec<String> =
        moves.iter().map(|(unit, from)| format!("{unit}: {from} to {offered}")).collect();
    [("moves".to_owned(), units.join(" ")), ("output".to_owned(), lines.join("\n"))].into()
}

/// Units that are to keep their etcd, or to get an older one, must not follow an earlier request.
pub(super) async fn withdraw(world: &World, tools: &Tools) -> Result<()> {
    let cluster = &world.peers.cluster;
    let is_told = cluster.rollout.is_some() || cluster.attached.is_some();
    let Some(relation) = world.peers.relation.as_ref().filter(|_| is_told) else { return Ok(()) };
    let change = [(ROLLOUT.to_owned(), None)].into();
    tools.relation_set_app(relation, &change).await.context("cannot withdraw the previous upgrade request")
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;
    use etcd_charm_rules::rig::worlds::{settled, three};

    use super::*;

    #[test]
    fn units_with_a_newer_version_are_not_called_up_to_date() {
        let output = |version: &str| {
            let offered = version.parse().unwrap();
            plan(&settled(0, &three()), None, &offered, version, "all are up to date".into())
                .remove("output")
                .unwrap()
        };
        assert_eq!(output("3.4.23"), "all are up to date");
        assert_eq!(output("3.4.9"), "nothing to upgrade: some units run a newer etcd than 3.4.9");
    }

    #[tokio::test]
    async fn a_downgrade_withdraws_the_last_upgrade() {
        let juju = FakeTools::new().tool("relation-set", "grep -qx '{\"upgrade\":\"\"}'");
        let mut w = settled(0, &three());
        withdraw(&w, &juju.tools()).await.unwrap();
        assert!(juju.calls().is_empty(), "nobody was told to upgrade");
        w.peers.cluster.attached = "attached 3.6.16 1".parse().ok();
        withdraw(&w, &juju.tools()).await.unwrap();
        assert_eq!(juju.calls(), ["relation-set|-r|cluster:0|--app|--file|-"]);
    }
}
