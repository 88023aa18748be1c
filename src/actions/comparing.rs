//! Compares the members' data for an action, and reports what an action has found.

use anyhow::{Context as _, Result};
use etcd_charm_backups::comparison;
use etcd_charm_ports::etcd::Client;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::comparison::Comparison;

use super::call::Call;
use super::cluster::NO_CERTIFICATES;
use crate::observe::{self, Scope};
use crate::servers::Servers;

pub(super) async fn voter(world: &World) -> Result<Client> {
    let credentials = world.host.client_credentials().context(NO_CERTIFICATES)?;
    Ok(Servers::voters(world).any_voter(&credentials).await?)
}

pub(super) async fn compare(world: &World, tools: &Tools) -> Result<Comparison> {
    let client = voter(world).await?;
    tools.progress("comparing the members' data").await;
    Box::pin(comparison::run_promptly(&client)).await.context("cannot compare the members' data")
}

/// Updates the status if the finding has changed since `before`. Returns whether the members' data is known to differ.
pub(super) async fn report_new_finding(call: Call<'_>, before: &World) -> bool {
    let finding = observe::local(Scope::Quorum).await.ok().and_then(|now| now.etcd.divergence);
    if finding.is_some() && finding != before.etcd.divergence {
        call.tell_what_stands_now().await;
    }
    finding.is_some()
}
