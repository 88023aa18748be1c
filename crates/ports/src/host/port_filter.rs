//! Temporarily closes one of this machine's TCP ports, with an nftables table of its own.
//!
//! Invariant: the kernel ends the filter unless it is renewed, so a killed process cannot leave a port closed. The table
//! cannot admit anything that the machine's firewall denies, because a packet has to pass every table.

use std::net::IpAddr;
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

/// The connections to refuse. Those to a loopback address are not affected.
#[derive(Debug)]
pub struct PortFilter {
    /// The port to close.
    pub port: u16,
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
        insist(HANDSHAKE_TIME, async || reset_connections(self.port, &[self.exempt_address]).await).await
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
        let port = self.port;
        let address = self.exempt_address;
        let family = if address.is_ipv4() { "ip" } else { "ip6" };
        format!(
            "table {TABLE} {{
                set closed_ports {{ type inet_service; flags timeout; elements = {{ {port} timeout {LIFETIME_S}s }}; }}
                chain input {{
                    type filter hook input priority 0; policy accept;
                    ip daddr 127.0.0.0/8 return
                    ip6 daddr ::1 return
                    iif lo {family} daddr {address} return
                    tcp dport @closed_ports tcp flags & (syn | ack) == syn reject with tcp reset
                }}
            }}"
        )
    }
}

/// Resets the connections to this port that are established now, except those from loopback and the exempt addresses.
pub async fn reset_connections(port: u16, exempt: &[IpAddr]) -> anyhow::Result<()> {
    let mut selection = format!("sport = :{port} and not dst 127.0.0.0/8 and not dst [::1]");
    for address in exempt {
        selection += &match address {
            IpAddr::V4(address) => format!(" and not dst {address}"),
            IpAddr::V6(address) => format!(" and not dst [{address}]"),
        };
    }
    let arguments = ["--no-header", "--tcp", "--numeric", "state", "established", &selection];
    Run::new("ss").arg("--kill").args(arguments).output().await?;
    // ss also succeeds if the kernel cannot close sockets.
    let remaining = Run::new("ss").args(arguments).output().await?;
    ensure!(remaining.text().trim().is_empty(), "ss --kill has no effect on this kernel");
    Ok(())
}

/// Deleting a table that does not exist is an error, so the transaction adds it first.
async fn replace_table(definition: &str) -> Result<(), ProcessError> {
    let script = format!("add table {TABLE}\ndelete table {TABLE}\n{definition}\n");
    Run::new("nft").args(["--file", "-"]).stdin(script).output().await.map(drop)
}
