//! Stops and restarts etcd's service, without waiting for the watches of other machines.
//!
//! A stopping etcd closes its client port, and can then wait seven seconds for open watches, which never end by
//! themselves. So their connections are reset, and etcd completes its shutdown sooner. Invariant: the backup service
//! keeps its connection, because its watch must deliver the last writes.
//!
//! etcd gets no signal except systemd's.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Result;
use etcd_charm_ports::host::{self, Active, Service};
use tokio::time::sleep;

use crate::client_connections::ClientConnections;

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
    let connections = match ClientConnections::find().await {
        Ok(connections) => connections,
        Err(error) => {
            tracing::debug!(error = %format!("{error:#}"), "cannot find the client port to reset");
            return command(&service).await;
        }
    };
    // The command has a timeout, which also ends the resets.
    tokio::select! {
        biased;
        outcome = command(&service) => outcome,
        never = reset_while_stopping(&service, &connections) => match never {},
    }
}

/// The reset is repeated because etcd closes its listeners one after another, so a client may connect again.
async fn reset_while_stopping(service: &Service, connections: &ClientConnections) -> Infallible {
    // systemd may do other work before it signals the server, such as reloading its units.
    sleep(POLL_INTERVAL).await;
    while !is_stopping(service).await {
        sleep(POLL_INTERVAL).await;
    }
    loop {
        sleep(GRACE_PERIOD).await;
        if is_stopping(service).await
            && let Err(error) = connections.reset_remote().await
        {
            tracing::debug!(error = %format!("{error:#}"), "cannot reset the connections to the client port");
        }
    }
}

/// Whether the old process has been told to stop, and still runs. systemd starts no new one before it has ended.
async fn is_stopping(service: &Service) -> bool {
    service.state().await.is_ok_and(|state| state.active == Active::Deactivating && state.main_pid.is_some())
}
