//! Compares the members' data, for `checkup` and `replace-data`.

use anyhow::{Context as _, Result};
use etcd_charm_backups::comparison;
use etcd_charm_ports::etcd::Client;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::comparison::Comparison;

use super::cluster::NO_CERTIFICATES;
use crate::servers::Servers;

pub(super) async fn voter(world: &World) -> Result<Client> {
    let credentials = world.host.client_credentials().context(NO_CERTIFICATES)?;
    Ok(Servers::voters(world).any_voter(&credentials).await?)
}

pub(super) async fn compare(world: &World, tools: &Tools) -> Result<Comparison> {
    let client = voter(world).await?;
    tools.progress("comparing the members").await;
    Box::pin(comparison::run(&client)).await.context("cannot compare the members")
}
