//! Prepares the other members for the start of this unit's server after a defragmentation or a storage move.
//!
//! A starting server makes the others hash their data, which blocks their clients until every page has been read. The
//! comparison before the stop has cached those pages, but the kernel may have evicted them since.

use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, Client, Member};
use etcd_charm_rules::world::World;
use futures_util::future::try_join_all;

use super::membership::credentials;

const QUORUM_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Makes the other voters load their databases into the page cache. It gives up as soon as one of them does not serve,
/// because the cluster may then need this member's vote.
pub(super) async fn other_members(world: &World) {
    let name = world.member_name();
    let members = world.members().unwrap_or_default();
    let others = Vec::from_iter(members.iter().filter(|member| !member.learner && member.name != name));
    // A single other voter has no quorum until this member is back.
    if others.len() < 2 {
        return;
    }
    if let Err(error) = preload_all(&others, world).await {
        tracing::info!(error = %format!("{error:#}"), "could not preload the other members' databases; continuing");
    }
}

async fn preload_all(members: &[&Member], world: &World) -> Result<()> {
    let credentials = credentials(world)?;
    let mut clients = Vec::new();
    for member in members {
        let url = member.client_urls.first().context("a member has not started")?;
        clients.push(Client::connect(url, &credentials)?.of_cluster(world.cluster()));
    }
    while_all_serve(&clients, try_join_all(clients.iter().map(preload))).await??;
    Ok(())
}

async fn preload(client: &Client) -> Result<(), etcd::Error> {
    let timeout = etcd::patience(client.status().await?.db_size_bytes);
    client.clone().with_timeout(timeout).preload_database().await
}

/// Cancels `work` when a read through one of these clients fails.
async fn while_all_serve<T>(clients: &[Client], work: impl Future<Output = T>) -> Result<T, etcd::Error> {
    tokio::select! {
        result = work => Ok(result),
        error = first_failed_read(clients) => Err(error),
    }
}

/// Does not return while all of these members serve.
async fn first_failed_read(clients: &[Client]) -> etcd::Error {
    loop {
        if let Err(error) = try_join_all(clients.iter().map(Client::confirm_quorum)).await {
            return error;
        }
        tokio::time::sleep(QUORUM_CHECK_INTERVAL).await;
    }
}

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd {
    use etcd_charm_ports::etcd::test_server::{Pki, Server, binaries};

    use super::*;

    #[tokio::test]
    async fn slow_work_is_cancelled_when_a_member_stops_serving() {
        let pki = Pki::new();
        let mut server = Server::alone(&binaries()[0], &pki).await;
        let clients = [server.client.clone()];
        let work = async {
            server.kill().await;
            tokio::time::sleep(etcd::patience(0)).await;
        };
        assert!(while_all_serve(&clients, work).await.is_err());
    }
}
