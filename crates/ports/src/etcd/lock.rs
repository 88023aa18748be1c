//! A lock kept by the cluster itself: one key with a lease. If the holder dies, others are blocked only until
//! the lease expires. Any client can write any key, so a key without a lease, or one that names nobody who
//! could hold the lock, is not a lock.
//!
//! A snapshot and a defragmentation of one member take turns under a lease without a key, so that no snapshot
//! contains the lock. A snapshot that cannot get it goes ahead.

use std::time::{Duration, Instant};

use etcd_client::{Compare, CompareOp, KeyValue, LeaseGrantOptions, PutOptions, Txn, TxnOp, TxnOpResponse};
use tokio::task::JoinHandle;

use super::Result;
use super::client::Client;
use super::error::Error;
use super::maintenance::patience;
use super::member::MemberStatus;

/// The lease of a member's database lock, in seconds. Nobody can take it over from a run that was killed.
const DATABASE_TTL_S: i64 = 15;

/// Held until [`unlock`](Lock::unlock); renewed in the background while this value exists and the runtime
/// runs.
#[derive(Debug)]
pub struct Lock {
    client: Client,
    lease: i64,
    keeper: JoinHandle<()>,
}

/// The outcome of an attempt to take a lock.
#[derive(Debug)]
pub enum Taken {
    /// It is now held here.
    Held(Lock),
    /// Somebody else has it.
    Elsewhere(Holder),
}

/// Who has a lock.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("waiting for {by} to finish")]
pub struct Holder {
    /// The key's value.
    pub by: String,
}

/// A lock as somebody sees it who does not want to take it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockState {
    /// The holder's name.
    pub holder: String,
    /// The time since its lease was granted or renewed. A new raft leader renews all leases.
    pub lease_age: Duration,
}

/// The content of the lock's key; empty if there is none.
#[derive(Default)]
struct Found {
    by: String,
    lease: i64,
    mod_revision: i64,
}

/// A request for a lock.
struct Wish<'a> {
    name: &'a str,
    holder: &'a str,
    may_hold: &'a dyn Fn(&str) -> bool,
}

impl Wish<'_> {
    /// Whether somebody else holds it. A value that is not a lock is overwritten.
    fn is_kept_out_by(&self, found: &Found) -> bool {
        found.lease != 0 && found.by != self.holder && (self.may_hold)(&found.by)
    }
}

impl Client {
    /// Takes the lock `name` for `holder`, unless somebody else holds it; only names that `may_hold`
    /// recognizes count. The lease expires `ttl_s` seconds after the last renewal. A lock left behind under
    /// the same holder's name by a run that died is taken over, so a holder's name must be unique and its
    /// runs must not overlap (Juju's hooks do not). A full database grants no leases: [`Error::NoSpace`].
    pub async fn try_lock(
        &self,
        name: &str,
        holder: &str,
        ttl_s: i64,
        may_hold: impl Fn(&str) -> bool,
    ) -> Result<Taken> {
        let wish = Wish { name, holder, may_hold: &may_hold };
        // Waiting units poll often, and a lease is a write on every member.
        let found = self.found(name).await?.unwrap_or_default();
        if wish.is_kept_out_by(&found) {
            return Ok(Taken::Elsewhere(Holder { by: found.by }));
        }
        let granted =
            self.call("lease grant", async |mut client| client.lease_grant(ttl_s, None).await).await?;
        let lease = granted.id();
        match self.take(&wish, lease, found).await {
            Ok(None) => Ok(Taken::Held(self.keep(lease, granted.ttl()))),
            Ok(Some(found)) => {
                self.revoke(lease).await?;
                Ok(Taken::Elsewhere(Holder { by: found.by }))
            }
            Err(error) => {
                // The key may have been written; it disappears with its lease. If this fails too, the lease
                // simply expires.
                let _ = self.revoke(lease).await;
                Err(error)
            }
        }
    }

    /// Takes the lock on the database of the member with this status. A defragmentation waits for every
    /// snapshot that streams from its member, and holds up that member's writes meanwhile, so both take it.
    /// It is a lease with an id derived from the member's, without a key, which every snapshot would contain.
    /// `None`: somebody else has held it for longer than their work should take.
    pub async fn lock_database(&self, of: &MemberStatus) -> Result<Option<Lock>> {
        let lease = (of.member.0 >> 1).cast_signed() | 1;
        let deadline = Instant::now() + patience(of.db_size_bytes);
        while Instant::now() < deadline {
            let options = Some(LeaseGrantOptions::new().with_id(lease));
            let grant =
                async |mut client: etcd_client::Client| client.lease_grant(DATABASE_TTL_S, options).await;
            match self.call("lease grant", grant).await {
                Ok(granted) => return Ok(Some(self.keep(lease, granted.ttl()))),
                Err(Error::LeaseExists) => {}
                Err(error) => return Err(error),
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        Ok(None)
    }

    fn keep(&self, lease: i64, ttl_s: i64) -> Lock {
        let keeper = tokio::spawn(keep_alive(self.clone(), lease, interval(ttl_s)));
        Lock { client: self.clone(), lease, keeper }
    }

    /// Releases the lock `name` if `holder` has it, whichever of its runs took it. Works with a full database.
    pub async fn release_lock(&self, name: &str, holder: &str) -> Result<()> {
        match self.found(name).await? {
            Some(found) if found.by == holder && found.lease != 0 => self.revoke(found.lease).await,
            _ => Ok(()),
        }
    }

    /// The current value of the lock `name`: its holder's name if it is held.
    pub async fn lock_holder(&self, name: &str) -> Result<Option<String>> {
        Ok(self.found(name).await?.filter(|found| found.lease != 0).map(|found| found.by))
    }

    /// The state of the lock `name`, if it is held.
    pub async fn lock_state(&self, name: &str) -> Result<Option<LockState>> {
        let Some(Found { by, lease, .. }) = self.found(name).await?.filter(|found| found.lease != 0) else {
            return Ok(None);
        };
        let ask = async |mut client: etcd_client::Client| client.lease_time_to_live(lease, None).await;
        let answer = self.call("lease lookup", ask).await?;
        let lease_age = Duration::from_secs(answer.granted_ttl().abs_diff(answer.ttl()));
        Ok(Some(LockState { holder: by, lease_age }))
    }

    async fn found(&self, name: &str) -> Result<Option<Found>> {
        let answer = self.call("get", async |mut client| client.get(name, None).await).await?;
        Ok(answer.kvs().first().map(Found::of))
    }

    /// `None`: the lock is now held here. Otherwise the value that was found instead.
    async fn take(&self, wish: &Wish<'_>, lease: i64, mut found: Found) -> Result<Option<Found>> {
        // Twice, since the value may have changed after it was read.
        for _ in 0..2 {
            let unchanged = Compare::mod_revision(wish.name, CompareOp::Equal, found.mod_revision);
            let put = TxnOp::put(wish.name, wish.holder, Some(PutOptions::new().with_lease(lease)));
            let txn = Txn::new().when([unchanged]).and_then([put]).or_else([TxnOp::get(wish.name, None)]);
            let answer = self.call("lock", async |mut client| client.txn(txn).await).await?;
            if answer.succeeded() {
                if !found.by.is_empty() && found.by != wish.holder {
                    let (key, value) = (wish.name, found.by);
                    tracing::warn!(key, value, "overwrote a lock key whose value was not a valid lock");
                }
                return Ok(None);
            }
            let now = answer.op_responses().into_iter().find_map(|response| match response {
                TxnOpResponse::Get(get) => get.kvs().first().map(Found::of),
                _ => None,
            });
            found = now.unwrap_or_default();
            if wish.is_kept_out_by(&found) {
                break;
            }
        }
        Ok(Some(found))
    }

    pub(super) async fn renew(&self, lease: i64) -> Result<()> {
        self.call("lease renewal", async |mut client| client.lease_keep_alive(lease).await).await.map(drop)
    }

    pub(super) async fn revoke(&self, lease: i64) -> Result<()> {
        match self.call("lease revoke", async |mut client| client.lease_revoke(lease).await).await {
            // It has already expired: nothing is held.
            Err(Error::LeaseNotFound) => Ok(()),
            outcome => outcome.map(drop),
        }
    }
}

impl Found {
    fn of(pair: &KeyValue) -> Found {
        Found {
            by: String::from_utf8_lossy(pair.value()).into_owned(),
            lease: pair.lease(),
            mod_revision: pair.mod_revision(),
        }
    }
}

impl Lock {
    /// Releases the lock. If that fails, its lease expires.
    pub async fn unlock(self) -> Result<()> {
        self.keeper.abort();
        self.client.revoke(self.lease).await
    }

    /// The same where the work is done, whatever becomes of the lock.
    pub async fn release(self) {
        if let Err(error) = self.unlock().await {
            tracing::warn!(%error, "could not release a lock; it will expire with its lease");
        }
    }
}

impl Drop for Lock {
    /// A dropped lock is no longer renewed.
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

/// Two renewals may fail before the lease is lost.
fn interval(ttl_s: i64) -> Duration {
    Duration::from_secs(u64::try_from(ttl_s / 3).unwrap_or(1).max(1))
}

/// Each renewal is a separate call, so that it survives a restart of its server.
async fn keep_alive(client: Client, lease: i64, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        if let Err(error) = client.renew(lease).await {
            tracing::debug!(%error, "could not renew the lock's lease");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_needs_a_lease_and_a_possible_holder() {
        let may_hold = |by: &str| by.starts_with("etcd/");
        let wish = Wish { name: "lock", holder: "etcd/0", may_hold: &may_hold };
        let found = |by: &str, lease| Found { by: by.to_owned(), lease, mod_revision: 7 };
        assert!(wish.is_kept_out_by(&found("etcd/1", 5)));
        assert!(!wish.is_kept_out_by(&found("etcd/1", 0)), "its lease never expires");
        assert!(!wish.is_kept_out_by(&found("rolling upgrade, ask Bob", 5)));
        assert!(!wish.is_kept_out_by(&found("etcd/0", 5)), "left by a run that was killed");
    }

    #[test]
    fn a_lease_is_renewed_three_times_before_it_expires() {
        assert_eq!(interval(60), Duration::from_secs(20));
        assert_eq!(interval(1), Duration::from_secs(1));
    }
}
