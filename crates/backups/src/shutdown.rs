//! Stops and restarts etcd's service, without waiting for the watches of other machines.
//!
//! A stopping etcd closes its client port, and can then wait seven seconds for open watches, which never end by
//! themselves. So their connections are reset, and etcd completes its shutdown sooner. Invariant: the backup service
//! keeps its connection, because its watch must deliver the last writes.

use std::convert::Infallible;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{is_here, port_of};
use etcd_charm_ports::host::{self, Active, Service};
use etcd_charm_ports::paths::COMMON;
use tokio::time::sleep;

use crate::member;

/// The time that requests in flight get to finish.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Stops the server. It stays enabled, so it starts again at boot.
pub async fn stop() -> Result<()> {
    shut_down(Service::stop).await
}

/// Stops the server, and keeps it from starting at boot.
pub async fn stop_and_disable() -> Result<()> {
    shut_down(Service::disable_now).await
}

/// Stops the server if it is running, and then starts it.
pub async fn restart() -> Result<()> {
    shut_down(Service::restart).await
}

async fn shut_down(command: impl AsyncFnOnce(&Service) -> Result<()>) -> Result<()> {
    let service = host::etcd_service();
    let client_port = match ClientPort::find() {
        Ok(client_port) => client_port,
        Err(error) => {
            tracing::debug!(error = %format!("{error:#}"), "cannot find the client port to reset");
            return command(&service).await;
        }
    };
    // The command has a timeout, which also ends the resets.
    tokio::select! {
        biased;
        outcome = command(&service) => outcome,
        never = reset_while_stopping(&service, &client_port) => match never {},
    }
}

/// The port whose connections are reset.
struct ClientPort {
    number: u16,
    /// The addresses that the backup service may use. Its connection can be older than the present configuration.
    own_addresses: Vec<IpAddr>,
}

impl ClientPort {
    fn find() -> Result<ClientPort> {
        let common = Path::new(COMMON);
        let number = member::endpoints(common)?
            .iter()
            .find_map(|url| port_of(url))
            .context("etcd has no client URL")?;
        let mut own_addresses = member::certified_addresses(common);
        // The certificate may also cover a load balancer, through which all clients connect.
        own_addresses.retain(|address| is_here(*address));
        Ok(ClientPort { number, own_addresses })
    }
}

/// The reset is repeated because etcd closes its listeners one after another, so a client may connect again.
async fn reset_while_stopping(service: &Service, client_port: &ClientPort) -> Infallible {
    // systemd may do other work before it signals the server, such as reloading its units.
    sleep(POLL_INTERVAL).await;
    while !is_stopping(service).await {
        sleep(POLL_INTERVAL).await;
    }
    loop {
        sleep(GRACE_PERIOD).await;
        if is_stopping(service).await
            && let Err(error) = host::reset_connections(client_port.number, &client_port.own_addresses).await
        {
            tracing::debug!(error = %format!("{error:#}"), "cannot reset the connections to the client port");
        }
    }
}

/// Whether the old process has been told to stop, and still runs. systemd starts no new one before it has ended.
async fn is_stopping(service: &Service) -> bool {
    service.state().await.is_ok_and(|state| state.active == Active::Deactivating && state.main_pid.is_some())
}
