//! The metrics of a server that explain why it is slow. Its counters begin at zero when it starts.

use anyhow::{Context as _, Result};

use super::client::Client;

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
        let number = |series: &str| {
            let found = value(text, series).map(|value| value as u64);
            found.with_context(|| format!("the member does not report {series}"))
        };
        Ok(ServerMetrics {
            started_s: number("process_start_time_seconds")?,
            leader_changes: number("etcd_server_leader_changes_seen_total")?,
            slow_syncs: number(SYNC_COUNT)?.saturating_sub(number(FAST_SYNC_COUNT)?),
            memory_bytes: number("process_resident_memory_bytes")?,
            watchers: number("etcd_debugging_mvcc_watcher_total")?,
        })
    }
}

/// The value of one series in Prometheus' text format.
pub(super) fn value(text: &str, series: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

impl Client {
    /// Reads the server's metrics, which needs no quorum.
    pub async fn server_metrics(&self) -> Result<ServerMetrics> {
        ServerMetrics::parse(&self.metrics().await?)
    }
}
