//! Prepares the other members for the start of this unit's server after a storage move.
//!
//! A starting server makes the others hash their data, which blocks their clients until every page has been read. The
//! comparison before the stop has cached those pages, but the kernel may have evicted them since.

use anyhow::Result;
use etcd_charm_ports::etcd::{self, Client};
use etcd_charm_rules::world::World;
use futures_util::future::try_join_all;

use super::other_voters::{self, while_all_serve};

/// Makes the other voters load their databases into the page cache. It gives up as soon as one of them does not serve,
/// because the cluster may then need this member's vote.
pub(super) async fn other_members(world: &World) {
    if let Err(error) = preload_all(world).await {
        tracing::info!(error = %format!("{error:#}"), "could not preload the other members' databases; continuing");
    }
}

async fn preload_all(world: &World) -> Result<()> {
    let clients = other_voters::clients(world)?;
    // A single other voter has no quorum until this member is back.
    if clients.len() >= 2 {
        while_all_serve(&clients, try_join_all(clients.iter().map(preload))).await??;
    }
    Ok(())
}

async fn preload(client: &Client) -> Result<(), etcd::Error> {
    let timeout = etcd::patience(client.status().await?.db_size_bytes);
    client.clone().with_timeout(timeout).preload_database().await
}
