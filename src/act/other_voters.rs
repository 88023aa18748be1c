//! Watches the other voters while this unit's member is out of service, because it is needed if one of them fails.

use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, Client};
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::world::World;
use futures_util::future::try_join_all;

use super::membership::credentials;

const QUORUM_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// An election or a single slow read is not a failure.
const READ_RETRY_TIME: Duration = Duration::from_secs(4);

pub(super) fn clients(world: &World) -> Result<Vec<Client>> {
    let name = world.member_name();
    let members = world.members().unwrap_or_default();
    let mut clients = Vec::new();
    for member in members.iter().filter(|member| !member.learner && member.name != name) {
        let url = member.client_urls.first().context("a member has not started")?;
        clients.push(Client::connect(url, &credentials(world)?)?.of_cluster(world.cluster()));
    }
    Ok(clients)
}

async fn confirm_all_serve(clients: &[Client]) -> Result<(), etcd::Error> {
    let read_all = async || try_join_all(clients.iter().map(Client::confirm_quorum)).await;
    insist(READ_RETRY_TIME, read_all).await.map(drop)
}

/// Cancels `work` when reads through one of these clients keep failing.
pub(super) async fn while_all_serve<T>(
    clients: &[Client],
    work: impl Future<Output = T>,
) -> Result<T, etcd::Error> {
    tokio::select! {
        result = work => Ok(result),
        error = first_failed_read(clients) => Err(error),
    }
}

/// Does not return while all of these members serve.
async fn first_failed_read(clients: &[Client]) -> etcd::Error {
    loop {
        if let Err(error) = confirm_all_serve(clients).await {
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
