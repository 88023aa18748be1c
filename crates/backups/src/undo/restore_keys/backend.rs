//! What `restore-keys` needs from the backup store and the running cluster. Pure.

use anyhow::Result;
use etcd_charm_ports::etcd::{BatchLimits, Receipt, Revision, Stored, Swap};

/// An upper bound for the bytes of one request to etcd.
const REQUEST_MAX: u64 = 4 << 20;

/// The action implements it with the store and etcd, and the simulation in memory.
#[allow(async_fn_in_trait, reason = "nothing here is sent to another thread")]
pub trait Backend {
    /// The selected keys as they were at one revision.
    type Keys;

    /// How much one request to the cluster may carry.
    fn limits(&self) -> BatchLimits;

    /// Rebuilds the selected keys as this cluster had them at a revision.
    async fn rebuild_own(&self, revision: i64) -> Result<Self::Keys>;

    /// Gives `take` the keys, as many at a time as fit into one request. `phase` names the work for the operator.
    async fn each_batch(
        &self,
        keys: &Self::Keys,
        phase: &'static str,
        take: impl AsyncFnMut(Vec<Stored>) -> Result<()>,
    ) -> Result<()>;

    /// Gives `take` the revisions that the log has after `after` and up to `last`, and those around them.
    async fn read_log(&self, after: i64, last: i64, take: impl FnMut(&Revision)) -> Result<()>;

    /// These keys as the cluster has them now, in their order.
    async fn look_up(&self, keys: &[&[u8]]) -> Result<Vec<Option<Stored>>>;

    /// Makes each change whose key is as it was seen. Returns how many.
    async fn swap(&self, swaps: Vec<Swap>, receipt: Option<Receipt>) -> Result<u64>;

    async fn grant(&self, ttl_s: i64) -> Result<i64>;

    /// The keys below a prefix, each with its revision.
    async fn receipts(&self, prefix: &str) -> Result<Vec<(String, i64)>>;

    async fn drop_receipts(&self, prefix: &str) -> Result<()>;

    async fn sizes(&self) -> Result<Sizes>;

    /// Shows a line to the operator at once.
    async fn tell(&self, line: &str);
}

/// The sizes of the cluster's databases, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    pub in_use: u64,
    /// The size of the largest database file of any member.
    pub file: u64,
    pub quota: u64,
}

/// About how many bytes the database grows by if this key is put. Pages are half full at worst.
pub(super) fn growth(stored: &Stored) -> u64 {
    2 * (stored.key.len() + stored.value.len() + 64) as u64
}

impl Sizes {
    /// Why the database may not grow by so many bytes. etcd stops all writes once a request and a member's file
    /// together exceed the quota.
    pub(super) fn refusal(self, bytes: u64) -> Option<String> {
        let is_at_quota = self.file + bytes.min(REQUEST_MAX) >= self.quota;
        let left = if is_at_quota { 0 } else { (self.quota - self.quota / 20).saturating_sub(self.in_use) };
        (bytes > left).then(|| {
            format!(
                "the keys need up to {} MiB, and {} MiB are left below the quota: run compact and then defrag local=true on all units (maintain during a NOSPACE alarm), or raise quota_backend_bytes",
                bytes.div_ceil(1 << 20),
                left >> 20
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_put_that_would_fill_the_database() {
        let roomy = Sizes { in_use: 90 << 20, file: 97 << 20, quota: 100 << 20 };
        let bytes = (2 << 20) + 1;
        assert_eq!(roomy.refusal(bytes), None);
        assert!(
            Sizes { in_use: 93 << 20, ..roomy }.refusal(bytes).unwrap().contains("3 MiB, and 2 MiB are left")
        );
        assert!(Sizes { in_use: 0, file: 99 << 20, ..roomy }.refusal(bytes).is_some());
    }
}
