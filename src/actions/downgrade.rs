//! `downgrade`: prepares the cluster for the previous minor version. etcd itself does that and nothing
//! restarts; the units switch once an option names that version. If one already does, no hook would follow, so the
//! action starts the switch.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use etcd_charm_ports::etcd::{Channel, Client, Downgrade, Minor, Version};
use etcd_charm_ports::retry::{insist, poll};
use etcd_charm_rules::decide::versions::downgrade;
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::cluster::{self, Cluster, NO_CERTIFICATES, own_client};
use super::report::{Report, Results};
use super::upgrade;
use crate::{act, publish};

/// etcd checks every few seconds whether all members have agreed.
const PATIENCE: Duration = Duration::from_secs(60);
/// After an upgrade or a cancelled downgrade, etcd refuses until the cluster has adopted its members' version.
const ADOPTED_BY: Duration = Duration::from_secs(15);

const AGAIN_OR_CANCEL: &str =
    "run this action again to continue, or run it with cancel=true to keep the current version";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    pub check: bool,
    cancel: bool,
}

pub(super) async fn run(call: Call<'_>, world: &World, parameters: &Parameters) -> Result<Report> {
    let Parameters { check: only_look, cancel } = *parameters;
    let tools = call.tools;
    // Cancelling changes something, which a check must not.
    ensure!(!(only_look && cancel), "check and cancel cannot both be true");
    let output = |text: String| Ok(Report::of(Results::from([("output".to_owned(), text)])));
    if cancel {
        client(world).await?.downgrade(Downgrade::Cancel).await.context("cannot cancel the downgrade")?;
        return output("the cluster will keep its current version".to_owned());
    }
    let to = downgrade::target(world).map_err(|why| anyhow!(why))?;
    let is_prepared = downgrade::is_prepared(world, to);
    if !is_prepared {
        let client = client(world).await?;
        let is_new = is_new(&client, to, world.installed_version()).await?;
        if only_look {
            return Ok(Report::of(Results::from([
                ("output".to_owned(), format!("all members can be downgraded to {to}")),
                (
                    "next".to_owned(),
                    format!("juju run {}/leader downgrade --wait=30m", world.unit.application()),
                ),
            ])));
        }
        if is_new {
            tools.progress("saving a snapshot").await;
            if let Err(error) = act::save_snapshot(world).await {
                bail!("{error}; nothing was changed");
            }
            client.downgrade(Downgrade::Prepare(to)).await.with_context(|| refuses(to))?;
        }
        tools.progress(&format!("etcd is preparing its members for {to}")).await;
    }
    if downgrade::is_wanted(world, to) {
        if only_look {
            return output(format!("the members are prepared for {to}, which the options already name"));
        }
        start_switch(call, world, to).await?;
        return output(format!(
            "the members are prepared for {to}, which the options already name; follow the switch with juju status"
        ));
    }
    if !is_prepared && !reaches(&client(world).await?, |prepared| prepared == Some(to)).await? {
        bail!("etcd has not prepared its data for {to} yet; {AGAIN_OR_CANCEL}");
    }
    if !only_look {
        upgrade::withdraw(world, tools).await?;
    }
    output(format!(
        "the members are prepared for {to}: {}; to keep the current version, run this action with \
         cancel=true",
        next(world, to)
    ))
}

async fn start_switch(call: Call<'_>, world: &World, to: Minor) -> Result<()> {
    await_all_members(world, to).await?;
    upgrade::withdraw(world, call.tools).await?;
    publish::wake_peers(world, call.tools).await?;
    call.tell_what_stands_now().await;
    Ok(())
}

/// A unit asks only its own member, and stays `blocked` until its next hook if that is not prepared yet.
async fn await_all_members(world: &World, to: Minor) -> Result<()> {
    let credentials = world.host.client_credentials().context(NO_CERTIFICATES)?;
    let cluster = Cluster::at(client(world).await?, credentials);
    let are_prepared = async || {
        for (member, status) in cluster.survey().await? {
            let name = cluster::name(&member);
            let status = status.map_err(|why| anyhow!("{name} does not respond: {why}"))?;
            // An `update-status` on another unit may have switched its member meanwhile.
            let has_switched = status.version.minor_version() == to;
            ensure!(has_switched || status.downgrade_to == Some(to), "{name} is not prepared yet");
        }
        Ok(())
    };
    let waited = insist(PATIENCE, are_prepared).await;
    waited.map_err(|error| anyhow!("etcd has not prepared its data for {to}: {error:#}; {AGAIN_OR_CANCEL}"))
}

/// Whether etcd still has to be asked to prepare. An earlier run may have asked without seeing the end.
async fn is_new(client: &Client, to: Minor, installed: Option<Version>) -> Result<bool> {
    if client.downgrade_target().await? == Some(to) {
        return Ok(false);
    }
    let installed = installed.map(|version| version.minor_version());
    if !reaches(client, |downgrade_to| downgrade_to.is_none() || downgrade_to != installed).await? {
        bail!("etcd has not finished the previous downgrade yet; run this action again in a minute");
    }
    insist(ADOPTED_BY, async || client.downgrade(Downgrade::Check(to)).await)
        .await
        .with_context(|| refuses(to))?;
    Ok(true)
}

fn refuses(to: Minor) -> String {
    format!("etcd refuses to downgrade to {to}")
}

/// What makes the units switch.
fn next(world: &World, to: Minor) -> String {
    if world.host.software.releases.current.is_some() {
        return format!("set bin-source to an upstream release of etcd {to}");
    }
    format!(
        "set channel={}, or attach an etcd {to} snap and run the install action on one unit at a time",
        Channel::stable(to)
    )
}

async fn client(world: &World) -> Result<Client> {
    let client = own_client(&world.host, world.cluster()).await;
    client.context("etcd on this unit is not part of a working quorum; see the unit's status")
}

/// Whether the member's downgrade reaches this state in time.
async fn reaches(client: &Client, state: impl Fn(Option<Minor>) -> bool) -> Result<bool> {
    let ask = async || anyhow::Ok(state(client.status().await?.downgrade_to).then_some(()));
    Ok(poll(PATIENCE, Duration::from_millis(500), ask).await?.is_some())
}

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod across_versions {
    use etcd_charm_ports::etcd::test_server::{Pki, Server, all_binaries, eventually};

    use super::*;

    #[tokio::test]
    async fn a_downgrade_that_is_under_way_is_continued() {
        let pki = Pki::new();
        for binaries in all_binaries() {
            let minor = binaries.version.minor_version();
            let Some(to) = minor.previous().filter(|_| minor.minor >= 6) else { continue };
            let server = Server::alone(&binaries, &pki).await;
            assert!(is_new(&server.client, to, Some(binaries.version.clone())).await.unwrap());
            eventually(|| server.client.downgrade(Downgrade::Prepare(to))).await.unwrap();
            assert!(!is_new(&server.client, to, Some(binaries.version.clone())).await.unwrap());
        }
    }
}
