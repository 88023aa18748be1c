//! The metrics of a server that explain why it is slow or unreachable. Its counters begin at zero when it starts.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};

use super::client::Client;
use super::member::MemberId;
use crate::network;

/// The number of syncs of the write-ahead log.
pub(super) const SYNC_COUNT: &str = "etcd_disk_wal_fsync_duration_seconds_count";
/// The number of those that took about a second or less.
const FAST_SYNC_COUNT: &str = "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"1.024\"}";

/// One reading of a server's metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServerMetrics {
    /// When the server started, by its own clock (Unix time, in seconds).
    pub started_s: u64,
    /// How often it has learned of a new raft leader, including the first.
    pub leader_changes: u64,
    /// How many syncs of its write-ahead log took more than a second.
    pub slow_syncs: u64,
    /// Its resident memory, which includes the mapped pages of the database.
    pub memory_bytes: u64,
    /// The number of open watches.
    pub watchers: u64,
}

impl ServerMetrics {
    fn parse(text: &str) -> Result<ServerMetrics> {
        let number = |series: &str| number(text, series);
        Ok(ServerMetrics {
            started_s: number("process_start_time_seconds")?,
            leader_changes: number("etcd_server_leader_changes_seen_total")?,
            slow_syncs: number(SYNC_COUNT)?.saturating_sub(number(FAST_SYNC_COUNT)?),
            memory_bytes: number("process_resident_memory_bytes")?,
            watchers: number("etcd_debugging_mvcc_watcher_total")?,
        })
    }
}

/// The extent of a server's keys and of their history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyspaceMetrics {
    /// The number of keys.
    pub keys: u64,
    /// The current revision.
    pub revision: i64,
    /// The revision of the latest compaction; 0 if there was none.
    pub compacted: i64,
}

/// A server's open files, most of which are connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenFiles {
    /// How many are open.
    pub count: u64,
    /// The limit. etcd stops accepting clients 150 below it.
    pub limit: u64,
}

impl OpenFiles {
    /// Asks the plain listener for metrics, which still responds when the client port accepts no more connections.
    pub async fn read(url: &str) -> Result<OpenFiles> {
        let text = network::http_get(url, "/metrics").await?;
        Ok(OpenFiles { count: number(&text, "process_open_fds")?, limit: number(&text, "process_max_fds")? })
    }
}

fn number(text: &str, series: &str) -> Result<u64> {
    let found = value(text, series).map(|value| value as u64);
    found.with_context(|| format!("the member does not report {series}"))
}

/// The value of one series in Prometheus' text format.
pub(super) fn value(text: &str, series: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

/// `None` if the text has no such series: etcd creates it with the first connection to a peer.
fn active_peers(text: &str, member: MemberId) -> Option<BTreeSet<MemberId>> {
    let prefix = format!("etcd_network_active_peers{{Local=\"{member}\",Remote=\"");
    let mut series = text.lines().filter_map(|line| line.strip_prefix(&prefix)).peekable();
    series.peek()?;
    let mut active = BTreeSet::new();
    for line in series {
        let (peer, count) = line.split_once("\"} ")?;
        if count.parse::<f64>().ok()? > 0.0 {
            active.insert(peer.parse().ok()?);
        }
    }
    Some(active)
}

impl Client {
    /// The members to which this server has raft connections. `None` if it does not say, or is not `member`.
    pub async fn active_peers(&self, member: MemberId) -> Result<Option<BTreeSet<MemberId>>> {
        Ok(active_peers(&self.metrics().await?, member))
    }

    /// The size of all raft messages that this server has received from a member since it started.
    pub async fn bytes_received_from(&self, sender: MemberId) -> Result<u64> {
        let series = format!("etcd_network_peer_received_bytes_total{{From=\"{sender}\"}}");
        // etcd creates the series with the first message.
        Ok(value(&self.metrics().await?, &series).unwrap_or(0.0) as u64)
    }

    /// Reads the metrics of the server's keys, which scans none of them.
    pub async fn keyspace_metrics(&self) -> Result<KeyspaceMetrics> {
        let text = self.metrics().await?;
        Ok(KeyspaceMetrics {
            keys: number(&text, "etcd_debugging_mvcc_keys_total")?,
            revision: number(&text, "etcd_debugging_mvcc_current_revision")?.try_into()?,
            compacted: number(&text, "etcd_debugging_mvcc_compact_revision")?.try_into()?,
        })
    }

    /// The memory that the server holds apart from mapped files, such as its database.
    pub async fn private_memory_bytes(&self) -> Result<u64> {
        let text = self.metrics().await?;
        let obtained = number(&text, "go_memstats_sys_bytes")?;
        Ok(obtained.saturating_sub(number(&text, "go_memstats_heap_released_bytes")?))
    }

    /// Counts the leases, for which etcd has no metric.
    pub async fn lease_count(&self) -> Result<usize> {
        Ok(self.call("lease list", async |mut client| client.leases().await).await?.leases().len())
    }

    /// Reads the server's metrics, which needs no quorum.
    pub async fn server_metrics(&self) -> Result<ServerMetrics> {
        ServerMetrics::parse(&self.metrics().await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn active_peers_are_unknown_unless_that_member_reports_them() {
        let text = "etcd_network_active_peers{Local=\"a1\",Remote=\"b2\"} 1\n\
            etcd_network_active_peers{Local=\"a1\",Remote=\"c3\"} 0\n";
        assert_eq!(active_peers(text, MemberId(0xa1)), Some([MemberId(0xb2)].into()));
        assert_eq!(active_peers(text, MemberId(0xb2)), None);
        assert_eq!(active_peers(&text.replace("} 0", "} x"), MemberId(0xa1)), None);
    }
}
