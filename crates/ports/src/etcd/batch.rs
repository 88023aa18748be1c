//! Reads and changes many keys in one request, each only if it is still as it was seen.

use etcd_client::{
    Compare, CompareOp, DeleteOptions, GetOptions, PutOptions, Txn, TxnOp, TxnOpResponse, TxnResponse,
};

use super::Result;
use super::client::Client;
use super::config::OnDisk;

/// How much one request may carry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchLimits {
    /// The most keys.
    pub keys: usize,
    /// The most bytes of keys and values. A larger key goes alone.
    pub bytes: usize,
}

impl Default for BatchLimits {
    /// By default etcd accepts 128 operations with their nested ones, and 1.5 MiB.
    fn default() -> BatchLimits {
        BatchLimits { keys: 100, bytes: 512 << 10 }
    }
}

impl BatchLimits {
    /// For a server with this configuration. Higher limits than the default ones do not make a batch larger.
    pub fn of(config: &OnDisk) -> BatchLimits {
        let mut limits = BatchLimits::default();
        if config.max_txn_ops > 0 {
            // The receipt counts as one more operation, and the nested ones together as another.
            limits.keys = config.max_txn_ops.saturating_sub(2).clamp(1, limits.keys);
        }
        if config.max_request_bytes > 0 {
            limits.bytes = limits.bytes.min(config.max_request_bytes / 3);
        }
        limits
    }
}

/// Gathers items into batches that are as large as the limits allow.
#[derive(Debug)]
pub struct Batcher<T> {
    limits: BatchLimits,
    items: Vec<T>,
    bytes: usize,
}

impl<T> Batcher<T> {
    /// An empty one.
    pub fn new(limits: BatchLimits) -> Batcher<T> {
        Batcher { limits, items: Vec::new(), bytes: 0 }
    }

    /// Adds an item that takes this many bytes of a request. If it does not fit, returns the batch before it.
    #[must_use]
    pub fn add(&mut self, bytes: usize, item: T) -> Option<Vec<T>> {
        let is_full = self.items.len() >= self.limits.keys || self.bytes + bytes > self.limits.bytes;
        let batch = if is_full { self.take() } else { None };
        self.bytes += bytes;
        self.items.push(item);
        batch
    }

    /// The items that are in no batch yet, if there are any.
    #[must_use]
    pub fn take(&mut self) -> Option<Vec<T>> {
        self.bytes = 0;
        if self.items.is_empty() { None } else { Some(std::mem::take(&mut self.items)) }
    }
}

/// A request names each key twice.
fn request_bytes(key: &[u8], value: &[u8]) -> usize {
    2 * key.len() + value.len()
}

/// A key as etcd stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
    /// Its lease, or 0.
    pub lease: i64,
    /// The revision that has created it.
    pub created: i64,
    /// The revision of its last change.
    pub revision: i64,
}

impl Stored {
    /// How many bytes of a request it takes to put the key.
    pub fn request_bytes(&self) -> usize {
        request_bytes(&self.key, &self.value)
    }
}

/// A change of one key.
#[derive(Debug)]
pub struct Swap {
    /// The key.
    pub key: Vec<u8>,
    /// The revision that its last change must have; 0 if it must be absent.
    pub seen: i64,
    /// Its new value; `None` deletes it.
    pub value: Option<Vec<u8>>,
}

impl Swap {
    /// How many bytes of a request it takes.
    pub fn request_bytes(&self) -> usize {
        request_bytes(&self.key, self.value.as_deref().unwrap_or_default())
    }
}

/// An empty key that is written together with a batch. Its revision is that of the batch, also if the answer is lost.
#[derive(Debug)]
pub struct Receipt {
    /// The key.
    pub key: String,
    /// The lease with which it ends.
    pub lease: i64,
}

impl Client {
    /// Grants a lease that nobody renews.
    pub async fn grant(&self, ttl_s: i64) -> Result<i64> {
        Ok(self.call("lease grant", async |mut client| client.lease_grant(ttl_s, None).await).await?.id())
    }

    /// The keys of the receipts below a prefix, each with its revision.
    pub async fn receipts(&self, prefix: &str) -> Result<Vec<(String, i64)>> {
        let get = TxnOp::get(prefix, Some(GetOptions::new().with_prefix()));
        let answer = self.batch("a read of keys", vec![get]).await?.op_responses();
        let Some(TxnOpResponse::Get(found)) = answer.first() else { return Ok(Vec::new()) };
        let pairs = found.kvs().iter();
        Ok(pairs.map(|it| (String::from_utf8_lossy(it.key()).into_owned(), it.mod_revision())).collect())
    }

    /// Deletes the receipts below a prefix.
    pub async fn drop_receipts(&self, prefix: &str) -> Result<()> {
        let delete = TxnOp::delete(prefix, Some(DeleteOptions::new().with_prefix()));
        self.batch("a change of keys", vec![delete]).await.map(drop)
    }

    /// These keys at a revision, in their order.
    pub async fn look_up(
        &self,
        keys: impl Iterator<Item = &[u8]>,
        revision: i64,
    ) -> Result<Vec<Option<Stored>>> {
        // etcd refuses the empty key, which only its own tool writes.
        let get = |key: &[u8]| {
            let options = GetOptions::new().with_revision(revision);
            TxnOp::get(if key.is_empty() { b"\0" } else { key }, Some(options))
        };
        let stored = |answer| {
            let TxnOpResponse::Get(mut found) = answer else { return None };
            let pair = found.take_kvs().pop()?;
            let (lease, created, revision) = (pair.lease(), pair.create_revision(), pair.mod_revision());
            let (key, value) = pair.into_key_value();
            Some(Stored { key, value, lease, created, revision })
        };
        let answer = self.batch("a read of keys", keys.map(get).collect()).await?;
        Ok(answer.op_responses().into_iter().map(stored).collect())
    }

    /// Makes each change whose key is as it was seen. Returns how many.
    pub async fn swap(&self, swaps: Vec<Swap>, receipt: Option<Receipt>) -> Result<u64> {
        if swaps.is_empty() {
            return Ok(0);
        }
        let receipt = receipt.map(|it| TxnOp::put(it.key, "", Some(PutOptions::new().with_lease(it.lease))));
        let guarded = |Swap { key, seen, value }| {
            let is_unchanged = Compare::mod_revision(key.clone(), CompareOp::Equal, seen);
            let change = match value {
                Some(value) => TxnOp::put(key, value, None),
                None => TxnOp::delete(key, None),
            };
            TxnOp::txn(Txn::new().when([is_unchanged]).and_then([change]))
        };
        let answer =
            self.batch("a change of keys", swaps.into_iter().map(guarded).chain(receipt).collect()).await?;
        let is_made = |one: &TxnOpResponse| matches!(one, TxnOpResponse::Txn(nested) if nested.succeeded());
        Ok(answer.op_responses().into_iter().filter(is_made).count() as u64)
    }

    async fn batch(&self, call: &'static str, operations: Vec<TxnOp>) -> Result<TxnResponse> {
        let send = async |client: etcd_client::Client| {
            let txn = Txn::new().and_then(operations);
            client.kv_client().max_decoding_message_size(usize::MAX).txn(txn).await
        };
        self.call(call, send).await
    }
}

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd {
    use super::*;
    use crate::etcd::test_server::{Pki, Server, on_every_version};

    #[test]
    fn an_oversized_value_is_rejected_with_a_typed_error() {
        on_every_version(async |binaries| {
            let pki = Pki::new();
            let server = Server::alone(&binaries, &pki).await;
            for bytes in [1536 << 10, 3 << 20] {
                let swap = Swap { key: b"large".into(), seen: 0, value: Some(vec![0; bytes]) };
                let outcome = server.client.swap(vec![swap], None).await;
                assert!(matches!(outcome, Err(crate::etcd::Error::RequestTooLarge)), "{outcome:?}");
            }
        });
    }

    #[test]
    fn a_key_that_has_changed_since_it_was_seen_stays() {
        on_every_version(async |binaries| {
            let pki = Pki::new();
            let server = Server::alone(&binaries, &pki).await;
            let most = BatchLimits::default().keys;
            let (client, keys) =
                (&server.client, Vec::from_iter((0..most).map(|number| vec![1, number as u8])));
            client.put(&keys[0], b"seen").await.unwrap();
            let revision = client.put(&keys[1], b"seen").await.unwrap();
            for key in &keys[1..3] {
                client.put(key, b"later").await.unwrap();
            }
            let look =
                async |revision| client.look_up(keys.iter().map(Vec::as_slice), revision).await.unwrap();
            let swap = |(key, seen): (&Vec<u8>, Option<Stored>)| Swap {
                key: key.clone(),
                seen: seen.map_or(0, |it| it.revision),
                value: Some(b"back\n\0".into()),
            };
            let swaps = keys.iter().zip(look(revision).await).map(swap).collect();
            let receipt = Receipt { key: "r/1".to_owned(), lease: client.grant(60).await.unwrap() };
            assert_eq!(client.swap(swaps, Some(receipt)).await.unwrap(), most as u64 - 2);
            assert_eq!(client.receipts("r/").await.unwrap(), [("r/1".to_owned(), revision + 3)]);
            client.drop_receipts("r/").await.unwrap();
            assert_eq!(client.receipts("r/").await.unwrap(), []);
            let values = Vec::from_iter(look(0).await.into_iter().take(4).map(|it| it.unwrap().value));
            assert_eq!(values, [&b"back\n\0"[..], b"later", b"later", b"back\n\0"]);
        });
    }
}
