//! Temporarily closes a server's TCP listeners, with an nftables table of its own.
//!
//! Invariant: the kernel ends the filter unless it is renewed, so a killed process cannot leave a port closed. The table
//! cannot admit anything that the machine's firewall denies, because a packet has to pass every table.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;

use crate::process::{ProcessError, Run};
use crate::retry::insist;

const TABLE: &str = "inet etcd_charm";
const LIFETIME_S: u64 = 20;
/// A handshake that began before the filter may still complete.
const HANDSHAKE_TIME: Duration = Duration::from_secs(1);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(4);
/// The arguments with which `ss` lists established connections.
const ESTABLISHED: [&str; 5] = ["--no-header", "--tcp", "--numeric", "state", "established"];

/// The connections to refuse. Those to a loopback address are not affected.
#[derive(Debug)]
pub struct PortFilter {
    /// The listeners to close. An unspecified address stands for every address.
    pub listeners: BTreeSet<SocketAddr>,
    /// Another address at which this machine's own programs can still connect.
    pub exempt_address: IpAddr,
}

impl PortFilter {
    /// Whether this machine has the nftables package.
    pub fn is_installed() -> bool {
        Path::new("/usr/sbin/nft").exists()
    }

    /// Refuses new connections. Replaces an earlier filter atomically.
    pub async fn apply(&self) -> Result<(), ProcessError> {
        replace_table(&self.table()).await
    }

    /// Resets the established connections, so that their clients notice at once.
    pub async fn close_connections(&self) -> anyhow::Result<()> {
        let clients = Clients::Remote { own_addresses: &[self.exempt_address] };
        let close_all = async || {
            reset_connections(&self.listeners, clients).await?;
            let remaining = established(&selection(&self.listeners, clients)).await?;
            ensure!(remaining.is_empty(), "clients can still connect");
            Ok(())
        };
        insist(HANDSHAKE_TIME, close_all).await
    }

    /// Renews the filter until `work` is done, and then removes it.
    pub async fn hold_during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        let result = loop {
            if let Ok(result) = tokio::time::timeout(RENEWAL_INTERVAL, &mut work).await {
                break result;
            }
            if let Err(error) = self.apply().await {
                tracing::warn!(%error, "could not renew the port filter");
            }
        };
        PortFilter::remove().await;
        result
    }

    /// Removes the filter's table, if there is one. A failure is only logged, because the filter expires.
    pub async fn remove() {
        if let Err(error) = replace_table("").await {
            tracing::warn!(%error, "could not remove the port filter; it expires within {LIFETIME_S} s");
        }
    }

    fn table(&self) -> String {
        let ports = BTreeSet::from_iter(self.listeners.iter().map(SocketAddr::port));
        let elements =
            Vec::from_iter(ports.iter().map(|port| format!("{port} timeout {LIFETIME_S}s"))).join(", ");
        let refusals = Vec::from_iter(self.listeners.iter().map(refusal)).join("\n");
        let exempt = destination(self.exempt_address);
        format!(
            "table {TABLE} {{
                set closed_ports {{ type inet_service; flags timeout; elements = {{ {elements} }}; }}
                chain input {{
                    type filter hook input priority 0; policy accept;
                    ip daddr 127.0.0.0/8 return
                    ip6 daddr ::1 return
                    iif lo {exempt} return
                    {refusals}
                }}
            }}"
        )
    }
}

/// The nftables rule that refuses new connections to this listener, until its port expires from the set.
fn refusal(listener: &SocketAddr) -> String {
    let address = if listener.ip().is_unspecified() { String::new() } else { destination(listener.ip()) };
    let port = listener.port();
    format!(
        "{address} tcp dport {port} tcp dport @closed_ports tcp flags & (syn | ack) == syn reject with tcp reset"
    )
}

fn destination(address: IpAddr) -> String {
    let family = if address.is_ipv4() { "ip" } else { "ip6" };
    format!("{family} daddr {address}")
}

/// Whose connections are meant.
#[derive(Debug, Clone, Copy)]
pub enum Clients<'a> {
    /// Every client's.
    All,
    /// Those that come neither from loopback nor from one of this machine's addresses.
    Remote {
        /// Those addresses.
        own_addresses: &'a [IpAddr],
    },
}

/// The filter for `ss` that selects the connections of these clients to these listeners.
fn selection(listeners: &BTreeSet<SocketAddr>, clients: Clients<'_>) -> String {
    let accepted_by = |listener: &SocketAddr| {
        if listener.ip().is_unspecified() {
            format!("sport = :{}", listener.port())
        } else {
            format!("src {listener}")
        }
    };
    let accepted = Vec::from_iter(listeners.iter().map(accepted_by)).join(" or ");
    let Clients::Remote { own_addresses } = clients else { return format!("( {accepted} )") };
    let mut selection = format!("( {accepted} ) and not dst 127.0.0.0/8 and not dst [::1]");
    for address in own_addresses {
        selection += &match address {
            IpAddr::V4(address) => format!(" and not dst {address}"),
            IpAddr::V6(address) => format!(" and not dst [{address}]"),
        };
    }
    selection
}

/// Resets the connections of these clients to these listeners that are established now.
pub async fn reset_connections(listeners: &BTreeSet<SocketAddr>, clients: Clients<'_>) -> anyhow::Result<()> {
    let selection = selection(listeners, clients);
    let before = established(&selection).await?;
    Run::new("ss").arg("--kill").args(ESTABLISHED).arg(&selection).output().await?;
    // ss also succeeds if the kernel cannot close sockets. Clients may have connected again, but from other ports.
    ensure!(established(&selection).await?.is_disjoint(&before), "ss --kill has no effect on this kernel");
    Ok(())
}

/// The two endpoints of each selected connection. `ss` prints them after the sizes of the queues.
async fn established(selection: &str) -> Result<BTreeSet<String>, ProcessError> {
    let listing = Run::new("ss").args(ESTABLISHED).arg(selection).output().await?;
    let endpoints = |line: &str| Vec::from_iter(line.split_whitespace().skip(2)).join(" ");
    Ok(listing.text().lines().map(endpoints).collect())
}

/// Deleting a table that does not exist is an error, so the transaction adds it first.
async fn replace_table(definition: &str) -> Result<(), ProcessError> {
    let script = format!("add table {TABLE}\ndelete table {TABLE}\n{definition}\n");
    Run::new("nft").args(["--file", "-"]).stdin(script).output().await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wildcard_listener_selects_every_address() {
        let listeners = ["[::]:3379", "10.0.0.1:2379"].map(|text| text.parse().unwrap()).into();
        let selected = selection(&listeners, Clients::Remote { own_addresses: &[] });
        assert!(selected.starts_with("( src 10.0.0.1:2379 or sport = :3379 ) and not "), "{selected}");
        let table = PortFilter { listeners, exempt_address: [127, 0, 0, 1].into() }.table();
        assert!(table.contains(" ip daddr 10.0.0.1 tcp dport 2379 "), "{table}");
        assert!(table.contains("\n tcp dport 3379 "), "{table}");
    }
}
