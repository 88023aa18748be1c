//! A cluster's revisions as they happen, from one watch on all keys.
//!
//! A watch starts at the last known revision and skips it. So it never asks for a future revision, nor relies on
//! the revision of a compaction, in both of which old patches send wrong events.

use std::collections::HashMap;
use std::time::Duration;

use etcd_client::{EventType, WatchOptions, WatchResponse, WatchStream};

use super::Result;
use super::client::Client;
use super::error::Error;

/// The most leases whose lifetimes are remembered.
const LEASES_MAX: usize = 50_000;

/// Everything that one revision has changed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Revision {
    /// The key-value revision.
    #[prost(int64, tag = 1)]
    pub number: i64,
    /// When it arrived here, in milliseconds since 1970: etcd records no time.
    #[prost(uint64, tag = 2)]
    pub at_ms: u64,
    /// In their order.
    #[prost(message, repeated, tag = 3)]
    pub changes: Vec<Change>,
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

/// An open watch.
#[derive(Debug)]
pub struct History {
    client: Client,
    stream: WatchStream,
    /// Revisions up to this one were passed on, or are compacted.
    after: i64,
    /// Revisions of a response that has not ended yet.
    begun: Vec<Revision>,
    lifetimes: HashMap<i64, i64>,
}

impl Client {
    /// The revisions after this one, which the server must have reached.
    pub async fn history(&self, after: i64) -> Result<History> {
        let stream = self.watch_from(after).await?;
        Ok(History { client: self.clone(), stream, after, begun: Vec::new(), lifetimes: HashMap::new() })
    }

    async fn watch_from(&self, revision: i64) -> Result<WatchStream> {
        // Without fragments, a watch that catches up gets a thousand revisions in one message.
        let options = WatchOptions::new().with_all_keys().with_start_revision(revision).with_fragment();
        self.call("watch", async |client| client.watch_client().watch("", Some(options)).await).await
    }
}

impl History {
    /// The next whole revisions in order; none if there are none within `wait`. Those that were compacted before
    /// they could be read are left out.
    pub async fn next(&mut self, wait: Duration, now_ms: impl Fn() -> u64) -> Result<Vec<Revision>> {
        let waiting = self.client.clone().with_timeout(wait);
        let response = match waiting.call("watch", async |_| self.stream.message().await).await {
            Err(Error::TimedOut(..)) => return Ok(Vec::new()),
            response => response?.ok_or_else(|| ended("the server has closed it"))?,
        };
        if response.compact_revision() > 0 {
            self.after = self.after.max(response.compact_revision());
            self.begun.clear();
            self.stream = self.client.watch_from(self.after).await?;
        } else if response.canceled() {
            return Err(ended(response.cancel_reason()));
        } else {
            self.add(&response, now_ms()).await?;
        }
        // Only the last revision of a fragment may go on in the next one.
        let whole = self.begun.len().saturating_sub(usize::from(response.0.fragment));
        let revisions: Vec<Revision> = self.begun.drain(..whole).collect();
        self.after = revisions.last().map_or(self.after, |last| last.number);
        Ok(revisions)
    }

    async fn add(&mut self, response: &WatchResponse, at_ms: u64) -> Result<()> {
        for event in response.events() {
            let Some(pair) = event.kv().filter(|pair| pair.mod_revision() > self.after) else { continue };
            let change = Change {
                key: pair.key().to_vec(),
                value: (event.event_type() == EventType::Put).then(|| pair.value().to_vec()),
                lease: pair.lease(),
                lease_ttl_s: self.lifetime(pair.lease()).await?,
            };
            match self.begun.last_mut().filter(|last| last.number == pair.mod_revision()) {
                Some(last) => last.changes.push(change),
                None => {
                    self.begun.push(Revision { number: pair.mod_revision(), at_ms, changes: vec![change] })
                }
            }
        }
        Ok(())
    }

    async fn lifetime(&mut self, lease: i64) -> Result<i64> {
        if let Some(known) = self.lifetimes.get(&lease).copied().or((lease == 0).then_some(0)) {
            return Ok(known);
        }
        let ask = async |mut client: etcd_client::Client| client.lease_time_to_live(lease, None).await;
        let granted = self.client.call("lease lookup", ask).await?.granted_ttl();
        if self.lifetimes.len() >= LEASES_MAX {
            self.lifetimes.clear();
        }
        self.lifetimes.insert(lease, granted);
        Ok(granted)
    }
}

fn ended(why: &str) -> Error {
    Error::Other { call: "the watch", code: "cancelled".to_owned(), message: why.to_owned(), passing: true }
}
