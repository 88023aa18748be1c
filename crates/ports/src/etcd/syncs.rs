//! How long a server takes to sync its write-ahead log. Its metrics add up all syncs since its start, so only the
//! difference between two readings shows how its disk is doing now.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use super::client::Client;
use super::metrics::{SYNC_COUNT, value};
use crate::retry::poll;

/// This many syncs are caused, so that a single slow one weighs less.
const SAMPLES: usize = 5;
/// No further sync is caused after this time.
const SAMPLING: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(250);

/// What a measurement has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncTime {
    /// The mean time of the syncs that ended meanwhile.
    Mean(Duration),
    /// No sync has ended within this time.
    NoneWithin(Duration),
}

/// All syncs since the server's start.
#[derive(Debug, Clone, Copy)]
struct Totals {
    count: f64,
    seconds: f64,
}

impl Totals {
    fn parse(metrics: &str) -> Option<Totals> {
        Some(Totals {
            count: value(metrics, SYNC_COUNT)?,
            seconds: value(metrics, "etcd_disk_wal_fsync_duration_seconds_sum")?,
        })
    }

    fn mean_since(self, earlier: Totals) -> Option<Duration> {
        let count = self.count - earlier.count;
        if count < 1.0 {
            return None;
        }
        Duration::try_from_secs_f64((self.seconds - earlier.seconds) / count).ok()
    }
}

impl Client {
    /// Times the server's syncs, and waits up to `limit` for the first. It changes no data, but needs a raft leader.
    pub async fn sync_time(&self, limit: Duration) -> Result<SyncTime> {
        let before = self.sync_totals().await?;
        let begun = Instant::now();
        for _ in 0..SAMPLES {
            // An idle server syncs nothing, but this request goes through its log, even if the answer comes too late.
            if self.alarms().await.is_err() || begun.elapsed() > SAMPLING {
                break;
            }
        }
        let mean =
            poll(limit, PAUSE, async || self.sync_totals().await.map(|now| now.mean_since(before))).await?;
        Ok(mean.map_or(SyncTime::NoneWithin(limit), SyncTime::Mean))
    }

    async fn sync_totals(&self) -> Result<Totals> {
        Totals::parse(&self.metrics().await?).context("the member's metrics do not include disk sync times")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_life_of_fast_syncs_does_not_hide_slow_ones() {
        let read = |sum: &str, count: &str| {
            let name = "etcd_disk_wal_fsync_duration_seconds";
            Totals::parse(&format!("# TYPE {name} histogram\n{name}_sum {sum}\n{name}_count {count}\n"))
                .unwrap()
        };
        let before = read("1000.5", "1e+06");
        assert_eq!(read("1001.5", "1.000005e+06").mean_since(before), Some(Duration::from_millis(200)));
        assert_eq!(before.mean_since(before), None);
        assert_eq!(read("0.1", "3").mean_since(before), None, "it has restarted");
    }
}
