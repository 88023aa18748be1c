//! Repeats recorded revisions on a server that nobody else uses, with one transaction each.
//!
//! A lease that runs out there would delete its keys and take a revision, so every lease with keys is renewed. One
//! without keys is revoked, and granted again under its id if a later revision needs it.

use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use etcd_client::{
    DeleteOptions, GetOptions, LeaseGrantOptions, LeaseTimeToLiveOptions, PutOptions, Txn, TxnOp,
};

use super::Result;
use super::client::Client;
use super::error::Error;
use super::history::{Change, Revision};

/// How often leases are looked after. The server must grant none for less than several times as long.
const TENDING: Duration = Duration::from_secs(2);
/// The lifetime of a lease whose own is unknown, in seconds.
const UNKNOWN_TTL_S: i64 = 60;

/// From so many deletions on, a revision is tried as one deletion of a range.
const MANY: usize = 100;

/// A hash of all keys and their history at one revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("hash {hash} since revision {}", compacted.max(&1))]
pub struct Hash {
    /// The last revision that it covers.
    pub revision: i64,
    /// The revision of the last compaction, where the history begins; 0 if there was none.
    pub compacted: i64,
    /// etcd's `HashKV`.
    pub hash: u32,
}

impl Client {
    /// This member's hash at a revision, or at its present one. Only the latter is always computed: for the revision of
    /// a compaction some versions refuse, and others give the hash from before it.
    pub async fn hash_at(&self, revision: Option<i64>) -> Result<Hash> {
        let ask = async |revision| self.call("hash", async |mut client| client.hash_kv(revision).await).await;
        let mut answer = ask(0).await?;
        let present = answer.header().map_or(0, etcd_client::ResponseHeader::revision);
        let revision = revision.unwrap_or(present);
        if revision != present {
            answer = ask(revision).await?;
        }
        Ok(Hash { revision, compacted: answer.compact_version().max(0), hash: answer.hash() })
    }
}

/// A replay that has begun.
#[derive(Debug)]
pub struct Replay {
    client: Client,
    leases: BTreeMap<i64, Lease>,
    tended: Instant,
}

#[derive(Debug, Clone, Copy)]
struct Lease {
    renewed: Instant,
    /// A third of its lifetime.
    every: Duration,
}

impl Lease {
    fn new(ttl_s: i64) -> Lease {
        Lease { renewed: Instant::now(), every: Duration::from_secs(ttl_s.unsigned_abs() / 3) }
    }

    fn is_due(&self) -> bool {
        self.renewed.elapsed() >= self.every
    }
}

impl Replay {
    /// Takes over the server's leases, and disarms its alarms.
    pub async fn begin(client: &Client) -> Result<Replay> {
        for alarm in client.alarms().await? {
            client.disarm(&alarm).await?;
        }
        let listed = client.call("lease list", async |mut client| client.leases().await).await?;
        let leases = listed.leases().iter().map(|lease| (lease.id(), Lease::new(0))).collect();
        let mut replay = Replay { client: client.clone(), leases, tended: Instant::now() };
        replay.tend(Lease::is_due).await?;
        Ok(replay)
    }

    /// Fails unless the server is at exactly this revision afterwards.
    pub async fn apply(&mut self, Revision { number, changes, .. }: Revision) -> Result<()> {
        if self.tended.elapsed() >= TENDING {
            self.tend(Lease::is_due).await?;
        }
        for change in changes.iter().filter(|change| change.lease != 0) {
            self.grant(change).await?;
        }
        let txn = Txn::new().and_then(match self.as_range(&changes).await? {
            Some(deletion) => vec![deletion],
            None => operations(changes),
        });
        let send = async |client: etcd_client::Client| {
            client.kv_client().max_decoding_message_size(usize::MAX).txn(txn).await
        };
        let reached = self.client.call("replay", send).await?.header().map_or(0, |header| header.revision());
        if reached == number {
            return Ok(());
        }
        let message = format!("revision {number} has become revision {reached}");
        Err(Error::Other { call: "the replay", code: "diverged".to_owned(), message, passing: false })
    }

    /// One deletion of a range, if that is what these many changes are. Key by key they take far more time and memory.
    async fn as_range(&self, changes: &[Change]) -> Result<Option<TxnOp>> {
        let [first, .., last] = changes else { return Ok(None) };
        let are_deletions = changes.iter().all(|change| change.value.is_none());
        if changes.len() < MANY || !are_deletions || !changes.is_sorted_by(|one, next| one.key < next.key) {
            return Ok(None);
        }
        let (key, end) = (first.key.clone(), [&last.key[..], &[0]].concat());
        let options = GetOptions::new().with_range(end.clone()).with_count_only();
        let count = self
            .client
            .call("count", async |mut client| client.get(key.clone(), Some(options)).await)
            .await?;
        let is_all = usize::try_from(count.count()) == Ok(changes.len());
        Ok(is_all.then(|| TxnOp::delete(key, Some(DeleteOptions::new().with_range(end)))))
    }

    /// Ends the replay, and keeps the server at its revision during the `work`.
    pub async fn meanwhile<T>(mut self, work: impl Future<Output = T>) -> Result<T> {
        self.tend(|_| true).await?;
        // Nothing is revoked any more: that would wait for a defragmentation, and the renewals with it.
        let renewing = async {
            loop {
                tokio::time::sleep(TENDING).await;
                for (id, lease) in self.leases.iter_mut().filter(|(_, lease)| lease.is_due()) {
                    self.client.renew(*id).await?;
                    lease.renewed = Instant::now();
                }
            }
        };
        tokio::select! {
            done = work => Ok(done),
            failed = renewing => failed,
        }
    }

    async fn grant(&mut self, &Change { lease, lease_ttl_s, .. }: &Change) -> Result<()> {
        if !self.leases.contains_key(&lease) {
            let ttl_s = if lease_ttl_s > 0 { lease_ttl_s } else { UNKNOWN_TTL_S };
            let options = Some(LeaseGrantOptions::new().with_id(lease));
            let grant = async |mut client: etcd_client::Client| client.lease_grant(ttl_s, options).await;
            self.leases.insert(lease, Lease::new(self.client.call("lease grant", grant).await?.ttl()));
        }
        Ok(())
    }

    async fn tend(&mut self, is_due: fn(&Lease) -> bool) -> Result<()> {
        let due: Vec<i64> =
            self.leases.iter().filter(|(_, lease)| is_due(lease)).map(|(id, _)| *id).collect();
        for id in due {
            let ask = async |options| {
                let ask =
                    async |mut client: etcd_client::Client| client.lease_time_to_live(id, options).await;
                self.client.call("lease lookup", ask).await
            };
            let found = match ask(Some(LeaseTimeToLiveOptions::new().with_keys())).await {
                Ok(found) if found.keys().is_empty() => {
                    self.client.revoke(id).await?;
                    self.leases.remove(&id);
                    continue;
                }
                Ok(found) => found,
                // Its keys may be too many for one message.
                Err(_) => ask(None).await?,
            };
            self.client.renew(id).await?;
            self.leases.insert(id, Lease::new(found.granted_ttl()));
        }
        self.tended = Instant::now();
        Ok(())
    }
}

fn operations(changes: Vec<Change>) -> Vec<TxnOp> {
    // One key may be changed twice in a revision only by nested transactions.
    let mut keys = HashSet::new();
    let has_twins = changes.len() > 1 && !changes.iter().all(|change| keys.insert(&change.key));
    let operation = |Change { key, value, lease, .. }| {
        let operation = match value {
            Some(value) => TxnOp::put(key, value, Some(PutOptions::new().with_lease(lease))),
            None => TxnOp::delete(key, None),
        };
        if has_twins { TxnOp::txn(Txn::new().and_then([operation])) } else { operation }
    };
    changes.into_iter().map(operation).collect()
}
