//! Moves the clients of this unit's member to the other members, while the member keeps running and voting.
//!
//! etcd's clients send requests to a busy member for as long as they are connected to it. So a port filter refuses new
//! connections, and the established ones are closed. The filter expires if this process is killed.
//!
//! Invariant: an interrupted defragmentation leaves no member down and no port closed.

use anyhow::{Context as _, Result};
use etcd_charm_backups::client_connections::ClientConnections;
use etcd_charm_ports::etcd::tls_listener;
use etcd_charm_ports::host::PortFilter;
use etcd_charm_rules::world::World;

use super::membership::own;

/// What happened to the member's clients.
#[derive(Debug)]
pub(crate) enum Clients {
    /// They were disconnected, and could not return during the work.
    Moved,
    /// They stayed connected, for this reason.
    Stayed(String),
}

impl Clients {
    fn stay(error: &anyhow::Error) -> Clients {
        tracing::warn!("requests to this member will wait: {error:#}");
        Clients::Stayed(format!("{error:#}"))
    }
}

/// The work is also done on a machine that cannot keep clients away, because delayed requests cost less than a full
/// database.
pub(super) async fn without_clients<T>(world: &World, work: impl Future<Output = T>) -> (T, Clients) {
    let filter = match close_client_port(world).await {
        Ok(filter) => filter,
        Err(error) => {
            let clients = Clients::stay(&error.context("cannot close the client port"));
            return (work.await, clients);
        }
    };
    let clients = match filter.close_connections().await {
        Ok(()) => Clients::Moved,
        Err(error) => Clients::stay(&error.context("cannot disconnect the clients")),
    };
    (filter.hold_during(work).await, clients)
}

async fn close_client_port(world: &World) -> Result<PortFilter> {
    let listeners = ClientConnections::find().await?.listeners;
    // The charm itself cannot use loopback if the server's certificate lacks that address.
    let endpoint = tls_listener(own(world).await?.endpoint()).context("cannot find the server's address")?;
    let filter = PortFilter { listeners, exempt_address: endpoint.ip() };
    filter.apply().await?;
    Ok(filter)
}
