//! A cluster's revisions as they happen, from one watch on all keys.
//!
//! A watch starts at the last known revision, and takes only its fingerprint. So it never asks for a future revision,
//! nor relies on the changes at a compaction, in both of which old patches send wrong events.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use etcd_client::proto::{PbEvent, PbKeyValue};
use etcd_client::{EventType, GetOptions};
use futures_util::future::try_join_all;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use super::Result;
use super::client::Client;
use super::error::Error;
use super::raw::Watch;
use super::tuning::REQUEST_BYTES_MAX;
use crate::digest::{Context, SHA256};

/// The most leases whose lifetimes are remembered.
const LEASES_MAX: usize = 50_000;
/// The most leases that are looked up at the same time. A follower forwards each lookup to the raft leader.
const LOOKUPS_MAX: usize = 64;
/// The most bytes of one revision's changes, beside the values of one request: a deletion of about 300,000 of Kubernetes' keys.
const CHANGES_BYTES_MAX: usize = 24 << 20;
/// How long the first revision may take if it must come, and if a compaction or a restore may have left nothing of it.
const FIRST: Duration = Duration::from_secs(60);
const FIRST_IF_ANY: Duration = Duration::from_secs(3);

/// Everything that one revision has changed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Revision {
    /// The key-value revision.
    #[prost(int64, tag = 1)]
    pub number: i64,
    /// It had happened by this time, in milliseconds since 1970: etcd records none.
    #[prost(uint64, tag = 2)]
    pub at_ms: u64,
    /// In their order.
    #[prost(message, repeated, tag = 3)]
    pub changes: Vec<Change>,
    /// It had not happened at this time; 0 if none is known.
    #[prost(uint64, tag = 4)]
    pub after_ms: u64,
}

/// The change of one key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Change {
    /// The key.
    #[prost(bytes = "vec", tag = 1)]
    pub key: Vec<u8>,
    /// Its new value; `None` if it was deleted.
    #[prost(bytes = "vec", optional, tag = 2)]
    pub value: Option<Vec<u8>>,
    /// Its lease, or 0.
    #[prost(int64, tag = 3)]
    pub lease: i64,
    /// The lifetime with which that was granted, in seconds; 0 if it had ended before anybody could ask.
    #[prost(int64, tag = 4)]
    pub lease_ttl_s: i64,
}

/// A revision that has arrived whole.
#[derive(Debug)]
pub struct Recorded {
    /// The key-value revision.
    pub number: i64,
    /// Of its changes, with the versions of their keys and the revisions that created them.
    pub fingerprint: u64,
    /// The field `changes` of a [`Revision`], encoded.
    pub changes: Vec<u8>,
}

/// What a watch brings.
#[derive(Debug)]
pub enum Arrival {
    /// The revision after the one before.
    Revision(Recorded),
    /// Nothing in the given time.
    Nothing,
    /// The next revision is compacted, or too large to be held.
    Gap,
}

/// An open watch.
#[derive(derive_more::Debug)]
pub struct History {
    client: Client,
    watch: Watch,
    /// Has taken in the salt.
    #[debug(skip)]
    salted: Context,
    /// The revision at which it has started, and the last one that was passed on.
    from: i64,
    last: i64,
    /// The revision whose events are arriving, and an event of the one after it.
    #[debug(skip)]
    begun: Option<(Recorded, Context)>,
    waiting: Option<PbEvent>,
    /// The size of the values in the begun revision.
    value_bytes: usize,
    /// That event is the last of its message.
    ends_message: bool,
    /// The begun revision has no more events.
    is_whole: bool,
    /// Why the server is cancelling the watch.
    cancelled: Option<String>,
    lifetimes: HashMap<i64, i64>,
}

impl Client {
    /// The revisions after this one, which the server must have reached, and this one's fingerprint. That is 0 if it
    /// has no changes, as after a restore. `None` if it is compacted. Without the `salt`, a fingerprint would let
    /// anybody test a guess at a value.
    pub async fn history(&self, from: i64, salt: &str) -> Result<Option<(History, u64)>> {
        let options =
            GetOptions::new().with_revision((from - 1).max(1)).with_serializable().with_count_only();
        let wait = match self.call("a read", async |mut client| client.get("a", Some(options)).await).await {
            _ if from == 1 => Duration::ZERO,
            Err(Error::Compacted) => FIRST_IF_ANY,
            answer => answer.map(|_| FIRST)?,
        };
        let mut history = History {
            client: self.clone(),
            watch: self.watch_from(from).await?,
            salted: Context::new(&SHA256),
            from,
            last: from - 1,
            begun: None,
            waiting: None,
            value_bytes: 0,
            ends_message: false,
            is_whole: false,
            cancelled: None,
            lifetimes: HashMap::new(),
        };
        history.salted.update(salt.as_bytes());
        let mut first = history.next(wait).await?;
        if matches!(first, Arrival::Nothing) && history.begun.is_some() {
            first = history.next(FIRST).await?;
        }
        history.last = from;
        Ok(match first {
            Arrival::Revision(first) => Some((history, first.fingerprint)),
            Arrival::Nothing if wait == FIRST || history.begun.is_some() => {
                return Err(Error::timed_out("watch", FIRST));
            }
            Arrival::Nothing => Some((history, 0)),
            // A later revision has come first.
            Arrival::Gap if history.waiting.is_some() => Some((history, 0)),
            Arrival::Gap => None,
        })
    }

    async fn granted_lifetime(&self, lease: i64) -> Result<i64> {
        let ask = async |mut client: etcd_client::Client| client.lease_time_to_live(lease, None).await;
        Ok(self.call("lease lookup", ask).await?.granted_ttl())
    }
}

impl History {
    /// What comes within `wait`.
    pub async fn next(&mut self, wait: Duration) -> Result<Arrival> {
        let until = Instant::now() + wait;
        loop {
            if let Some((recorded, sum)) = self.begun.take_if(|_| self.is_whole) {
                self.last = recorded.number;
                self.value_bytes = 0;
                let fingerprint = sum.finish().as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes);
                return Ok(Arrival::Revision(Recorded { fingerprint, ..recorded }));
            }
            if let Some(event) = self.waiting.take() {
                if !self.add(event).await? {
                    return Ok(Arrival::Gap);
                }
                continue;
            }
            let received = match self.watch.field() {
                Ok(Some((field, _))) if field.compact_revision > 0 => return Ok(Arrival::Gap),
                Ok(Some((mut field, is_last))) => {
                    if field.canceled || !field.cancel_reason.is_empty() {
                        self.cancelled = Some(field.cancel_reason);
                    }
                    self.waiting = field.events.pop();
                    self.ends_message = is_last;
                    self.cancelled.take_if(|_| is_last).map_or(Ok(()), |why| Err(Status::cancelled(why)))
                }
                Ok(None) => match timeout_at(until, self.watch.receive()).await {
                    Ok(received) => received,
                    Err(_) => return Ok(Arrival::Nothing),
                },
                Err(status) => Err(status),
            };
            if let Err(status) = received {
                return self.client.call("the watch", async |_| Err(status.into())).await;
            }
        }
    }

    /// Adds the event to its revision, or leaves it waiting if it ends the one before. Returns false at a gap.
    async fn add(&mut self, event: PbEvent) -> Result<bool> {
        let number = event.kv.as_ref().map_or(0, |pair| pair.mod_revision);
        // The changes of the first revision may come after it was taken to have none.
        if number <= self.last {
            return Ok(true);
        }
        if number > self.last + 1 {
            (self.waiting, self.is_whole) = (Some(event), true);
            return Ok(self.begun.is_some());
        }
        let is_put = event.r#type == EventType::Put as i32;
        let PbKeyValue { key, value, lease, version, create_revision, .. } = event.kv.unwrap_or_default();
        let lease_ttl_s = if number > self.from { self.lifetime(lease).await? } else { 0 };
        let fresh = || (Recorded { number, fingerprint: 0, changes: Vec::new() }, self.salted.clone());
        let (recorded, sum) = self.begun.get_or_insert_with(fresh);
        let numbers = [number, key.len() as i64, value.len() as i64, lease, version, create_revision];
        sum.update(numbers.map(i64::to_be_bytes).as_flattened());
        sum.update(&key);
        sum.update(&value);
        self.value_bytes += value.len();
        if number > self.from {
            let change = Change { key, value: is_put.then_some(value), lease, lease_ttl_s };
            prost::encoding::message::encode(3, &change, &mut recorded.changes);
        }
        // No revision goes on in another message.
        self.is_whole = self.ends_message;
        Ok(recorded.changes.len() <= CHANGES_BYTES_MAX + self.value_bytes.min(REQUEST_BYTES_MAX))
    }

    async fn lifetime(&mut self, lease: i64) -> Result<i64> {
        if let Some(known) = self.lifetimes.get(&lease).copied().or((lease == 0).then_some(0)) {
            return Ok(known);
        }
        // Thousands of services may register at once, and a round trip for each would hold up the change log.
        let mut leases = HashSet::from([lease]);
        self.watch.peek_leases(|next| {
            if next != 0 && !self.lifetimes.contains_key(&next) {
                leases.insert(next);
            }
            leases.len() < LOOKUPS_MAX
        });
        let found = try_join_all(leases.iter().map(|lease| self.client.granted_lifetime(*lease))).await?;
        if self.lifetimes.len() >= LEASES_MAX {
            self.lifetimes.clear();
        }
        self.lifetimes.extend(leases.into_iter().zip(found));
        Ok(self.lifetimes[&lease])
    }
}
