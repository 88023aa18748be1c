//! etcd's hash of all keys, by which members are compared with each other, and with a rebuilt database.

use super::Result;
use super::client::Client;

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
    /// etcd's `Hash` of this member's whole database as it is now. The member keeps serving meanwhile.
    ///
    /// Equal results prove that two members have the same data. Different results prove nothing, because the call takes
    /// no revision, and also covers records that sound members may store differently.
    pub async fn database_hash(&self) -> Result<u32> {
        Ok(self.call("hash", async |mut client| client.hash().await).await?.hash())
    }

    /// Makes this member read its whole database into the page cache, while it keeps serving.
    ///
    /// `HashKV` blocks the member's writes until it has read every page, which takes minutes if they come from the
    /// disk. `Hash` reads the same pages without that lock.
    pub async fn preload_database(&self) -> Result<()> {
        self.database_hash().await.map(drop)
    }

    /// This member's hash at a revision, or at its present one. Only the latter is always computed: for the revision of
    /// a compaction some versions refuse, and others give the hash from before it.
    pub async fn hash_at(&self, revision: Option<i64>) -> Result<Hash> {
        let ask = async |revision| self.call("hash", async |mut client| client.hash_kv(revision).await).await;
        let present = self.status().await?.revision;
        let earlier = revision.filter(|revision| *revision != present);
        let mut answer = ask(earlier.unwrap_or(0)).await?;
        let hashed =
            earlier.unwrap_or_else(|| answer.header().map_or(0, etcd_client::ResponseHeader::revision));
        let revision = revision.unwrap_or(hashed);
        if revision != hashed {
            answer = ask(revision).await?;
        }
        Ok(Hash { revision, compacted: answer.compact_version().max(0), hash: answer.hash() })
    }
}
