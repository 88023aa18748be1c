//! Chooses the compaction whose stored hashes a scheduled full backup compares. Pure.
//!
//! Since 3.5.5, etcd hashes the keys during each compaction, and keeps the last ten results in memory. It reports only
//! the latest compaction, so the service has to remember the earlier ones.

use std::collections::VecDeque;
use std::time::Duration;

use etcd_charm_ports::etcd::KeyspaceMetrics;

/// The time between two samples.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
/// A stored hash must cover all writes that are older than this. Under Kubernetes it is 10 to 15 minutes behind.
const AGE_MAX: Duration = Duration::from_secs(30 * 60);
/// A scan of this many keys delays clients only briefly, and also covers the latest writes.
pub(super) const SCANNED_KEYS_MAX: u64 = 100_000;

struct Sample {
    at: Duration,
    metrics: KeyspaceMetrics,
}

/// The recent samples of this unit's member, oldest first. Times count from the start of the service.
#[derive(Default)]
pub(crate) struct Compactions(VecDeque<Sample>);

impl Compactions {
    /// Adds a sample, and drops those that have become too old.
    pub fn record(&mut self, at: Duration, metrics: KeyspaceMetrics) {
        self.0.retain(|sample| at <= sample.at + AGE_MAX);
        self.0.push_back(Sample { at, metrics });
    }

    /// Whether a scan would delay clients noticeably, as of the last sample.
    pub fn is_scan_slow(&self) -> bool {
        self.0.back().is_some_and(|sample| sample.metrics.keys > SCANNED_KEYS_MAX)
    }

    /// The revision to compare as of the last sample, or `None` if the members should scan their keys.
    ///
    /// The latest compaction is never chosen. A member that lacks its hash would silently scan and return a different
    /// value, whereas it refuses an earlier revision.
    pub fn revision_to_compare(&self) -> Option<i64> {
        let oldest = self.0.front()?.metrics;
        let latest = self.0.back()?.metrics;
        if !self.is_scan_slow() {
            return None;
        }
        let compactions = self.0.iter().map(|sample| sample.metrics.compacted);
        compactions.filter(|revision| oldest.revision < *revision && *revision < latest.compacted).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The choice after five hours with one revision a minute, and with the latest compaction of each minute.
    fn choice(keys: u64, compacted: fn(i64) -> i64) -> Option<i64> {
        let mut compactions = Compactions::default();
        for minute in 0..=300 {
            let revision = i64::from(minute);
            let metrics = KeyspaceMetrics { keys, revision, compacted: compacted(revision).max(0) };
            compactions.record(minute * SAMPLE_INTERVAL, metrics);
        }
        compactions.revision_to_compare()
    }

    #[test]
    fn only_a_large_database_uses_the_compaction_before_the_latest() {
        let kubernetes = |minute| minute / 5 * 5 - 5;
        assert_eq!(choice(100_001, kubernetes), Some(290));
        assert_eq!(choice(100_000, kubernetes), None);
    }

    #[test]
    fn a_hash_that_lacks_the_writes_of_half_an_hour_is_not_used() {
        assert_eq!(choice(1_000_000, |_| 0), None, "nobody compacts");
        assert_eq!(choice(1_000_000, |minute| minute.min(260)), None, "the compactions have stopped");
        assert_eq!(choice(1_000_000, |minute| minute - 60), None, "the compactions keep an hour");
    }
}
