//! The connections of clients to this unit's server.
//!
//! Invariants: a reset does not affect another program that listens on the same port at another address. A reset or a
//! drain affects only the running server's listeners.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd::{is_here, port_of};
use etcd_charm_ports::host::{self, Clients};
use etcd_charm_ports::paths::COMMON;
use etcd_charm_rules::state::StateFile;

use crate::member;

/// Selects those connections.
#[derive(Debug)]
pub struct ClientConnections {
    /// Where the running server accepts clients.
    pub listeners: BTreeSet<SocketAddr>,
    /// The addresses that the backup service may use. Its connection can be older than the present configuration.
    own_addresses: Vec<IpAddr>,
}

impl ClientConnections {
    /// Asks the kernel where the server listens, because its configuration file may be newer than the server.
    pub async fn find() -> Result<ClientConnections> {
        let common = Path::new(COMMON);
        let mut urls = member::endpoints(common)?;
        // While a restart is due, its mark has the URL at which the server answers until then.
        urls.extend(StateFile::RestartDue.text()?);
        let ports = BTreeSet::from_iter(urls.iter().filter_map(|url| port_of(url)));
        let pid = host::etcd_service().state().await?.main_pid.context("etcd is not running")?;
        let mut listeners = host::listeners(pid).context("cannot find etcd's listeners")?;
        listeners.retain(|listener| ports.contains(&listener.port()));
        ensure!(!listeners.is_empty(), "etcd is not listening on its client port");
        let mut own_addresses = member::certified_addresses(common);
        // The certificate may also cover a load balancer, through which all clients connect.
        own_addresses.retain(|address| is_here(*address));
        Ok(ClientConnections { listeners, own_addresses })
    }

    /// Resets the connections from other machines. The backup service's watch can still deliver the last writes of a
    /// server that is stopping.
    pub async fn reset_remote(&self) -> Result<()> {
        host::reset_connections(&self.listeners, Clients::Remote { own_addresses: &self.own_addresses }).await
    }

    /// Resets all connections, because a revoked client may run on this machine. The charm's own clients reconnect.
    pub async fn reset_all(&self) -> Result<()> {
        host::reset_connections(&self.listeners, Clients::All).await
    }
}
