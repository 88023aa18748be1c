//! What `restore-keys` does with each key of an earlier revision, and how it takes that back. Pure.

use std::collections::BTreeMap;

use super::bursts::Tally;
use super::selection::{self, Object, Selection};
use crate::digest::{hex, sha256};
use crate::etcd::Stored;
use crate::options::OWN_KEYS;

/// What becomes of a key. Its text follows "12 are".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Fate {
    #[display("gone, and come back")]
    Absent,
    #[display("changed, and get their earlier values")]
    Overwritten,
    #[display("there with the same value")]
    Same,
    #[display("changed, and stay so without overwrite=true")]
    Differs,
    #[display("being deleted by Kubernetes, which only overwrite=true stops")]
    Doomed,
    #[display("left out, since they have a lease")]
    Leased,
    #[display("left out, since Kubernetes had begun to delete them")]
    Terminating,
    #[display("left out, since Kubernetes or the charm keeps them itself")]
    Managed,
}

/// Allocations and locks, which are shared by everybody and must never go back in time.
const MANAGED: [&str; 4] = [OWN_KEYS, "/registry/ranges/", "/registry/ipaddresses/", "compact_rev_key"];

/// An upper bound for the bytes of one request to etcd.
const REQUEST_MAX: u64 = 4 << 20;

impl Fate {
    /// The fate of the key `then` of the earlier revision. `now` is the same key in the cluster, if it is there.
    pub fn of(then: &Stored, now: Option<&Stored>, may_overwrite: bool) -> Fate {
        match now {
            _ if then.key.is_empty() || MANAGED.iter().any(|it| then.key.starts_with(it.as_bytes())) => {
                Fate::Managed
            }
            _ if then.lease != 0 || now.is_some_and(|now| now.lease != 0) => Fate::Leased,
            _ if selection::is_being_deleted(&then.key, &then.value) == Some(true) => Fate::Terminating,
            None => Fate::Absent,
            Some(now) if now.value == then.value => Fate::Same,
            Some(_) if may_overwrite => Fate::Overwritten,
            Some(now) if selection::is_being_deleted(&now.key, &now.value) == Some(true) => Fate::Doomed,
            Some(_) => Fate::Differs,
        }
    }

    pub fn is_put(self) -> bool {
        matches!(self, Fate::Absent | Fate::Overwritten)
    }
}

/// What a run of `restore-keys` would do.
#[derive(Debug, Default)]
pub struct Preview {
    /// The kinds of the keys that have each fate.
    pub fates: BTreeMap<Fate, Tally>,
    /// About how many bytes the database grows by.
    bytes: u64,
    /// Objects of Kubernetes are among the keys that are put.
    pub has_objects: bool,
    /// Services of Kubernetes are among the keys that are put.
    pub has_services: bool,
    /// The fate of a namespace's own key, if that bears on its objects.
    pub namespace: Option<Fate>,
    /// A namespace is gone or has changed, and its value is encrypted, so a mark for deletion cannot be seen.
    pub has_unreadable_namespace: bool,
}

/// The sizes of the cluster's databases, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    pub in_use: u64,
    /// The size of the largest database file of any member.
    pub file: u64,
    pub quota: u64,
}

impl Preview {
    pub fn add(&mut self, then: &Stored, fate: Fate) {
        self.fates.entry(fate).or_default().add(selection::shown(selection::kind(&then.key)), 1);
        let is_namespace = selection::is_namespace(&then.key);
        if is_namespace && matches!(fate, Fate::Terminating | Fate::Doomed) {
            self.namespace = Some(fate);
        }
        self.has_unreadable_namespace |= is_namespace
            && fate != Fate::Same
            && selection::is_being_deleted(&then.key, &then.value).is_none();
        if fate.is_put() {
            let object = Object::of(&then.key);
            // Pages are half full at worst.
            self.bytes += 2 * (then.key.len() + then.value.len() + 64) as u64;
            self.has_objects |= object.is_some();
            self.has_services |= object.is_some_and(|it| it.resource == b"services");
        }
    }

    pub fn count(&self, is_meant: impl Fn(Fate) -> bool) -> u64 {
        self.fates.iter().filter(|(fate, _)| is_meant(**fate)).map(|(_, kinds)| kinds.total).sum()
    }

    /// Why nothing may be put; `None` if the run may go ahead. etcd stops all writes once a request and a member's file
    /// together exceed the quota.
    pub fn refusal(&self, sizes: Sizes) -> Option<String> {
        if self.namespace == Some(Fate::Doomed) {
            return Some("Kubernetes is still deleting the namespace, and would delete its objects again: wait until it is gone, or stop that with overwrite=true".to_owned());
        }
        let is_at_quota = sizes.file + self.bytes.min(REQUEST_MAX) >= sizes.quota;
        let left =
            if is_at_quota { 0 } else { (sizes.quota - sizes.quota / 20).saturating_sub(sizes.in_use) };
        (self.bytes > left).then(|| {
            format!(
                "the keys need up to {} MiB, and {} MiB are left below the quota: run the action maintain, or raise quota_backend_bytes",
                self.bytes.div_ceil(1 << 20),
                left >> 20
            )
        })
    }
}

/// What the runs for some keys of one revision have written. Each batch leaves a receipt in the same transaction, so
/// this is exact also after a run was killed, and whatever clients have written meanwhile.
#[derive(Debug)]
pub struct Receipts {
    /// The prefix of the receipts' keys. The revision at which the run read the cluster, the run's lease and the
    /// batch's number follow it.
    pub prefix: String,
    /// For the revision of each batch, the revision at which its run read the cluster.
    batches: BTreeMap<i64, i64>,
}

/// How a key is taken back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Undo {
    Delete,
    /// The key is a namespace, and stays: objects that were created in it since could otherwise never be removed.
    Keep,
    /// The key gets the value that it had at this revision.
    ValueOf(i64),
}

impl Receipts {
    pub fn of(selection: &Selection, revision: i64) -> Receipts {
        let keys = hex(sha256(match selection {
            Selection::All => Vec::new(),
            Selection::Prefix(prefix) => [b"prefix=", &prefix[..]].concat(),
            Selection::Namespace(name) => [b"namespace=", &name[..]].concat(),
        }));
        Receipts {
            prefix: format!("{OWN_KEYS}put-back/{revision}-{}/", &keys[..16]),
            batches: BTreeMap::new(),
        }
    }

    /// The key of the receipt for a batch of a run that read the cluster at the revision `seen`. The lease tells
    /// apart runs that did so at once.
    pub fn key(&self, seen: i64, lease: i64, batch: u64) -> String {
        format!("{}{seen}/{lease:x}-{batch}", self.prefix)
    }

    /// Adds a receipt that was found in the cluster, with the revision at which it was written.
    pub fn add(&mut self, key: &str, revision: i64) {
        let seen = key.strip_prefix(&self.prefix).and_then(|rest| rest.split('/').next()?.parse().ok());
        self.batches.extend(seen.map(|seen| (revision, seen)));
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Whether one of the runs has created this key, whoever has written it since.
    pub fn has_created(&self, now: &Stored) -> bool {
        self.batches.contains_key(&now.created)
    }

    /// How this key is taken back; `None` unless one of the runs has put it, and nobody has changed it since.
    pub fn undo(&self, now: &Stored) -> Option<Undo> {
        let seen = *self.batches.get(&now.revision)?;
        Some(match now.created == now.revision {
            true if selection::is_namespace(&now.key) => Undo::Keep,
            true => Undo::Delete,
            false => Undo::ValueOf(seen),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::selection::tests::object;

    fn stored(key: &str, value: &[u8], lease: i64) -> Stored {
        Stored { key: key.into(), value: value.into(), lease, created: 5, revision: 5 }
    }

    #[test]
    fn only_keys_that_are_safe_to_bring_back_are_put() {
        let (plain, other) = (stored("a", b"1", 0), stored("a", b"2", 0));
        let fates = |then: &Stored, now: Option<&Stored>| {
            [false, true].map(|overwrite| Fate::of(then, now, overwrite))
        };
        assert_eq!([fates(&plain, None), fates(&plain, Some(&plain))], [[Fate::Absent; 2], [Fate::Same; 2]]);
        assert_eq!(fates(&plain, Some(&other)), [Fate::Differs, Fate::Overwritten]);
        let leased = stored("a", b"3", 7);
        assert_eq!([fates(&leased, None), fates(&plain, Some(&leased))], [[Fate::Leased; 2]; 2]);
        for key in ["etcd-charm/restart", "/registry/ranges/servicenodeports", ""] {
            assert_eq!(fates(&stored(key, b"", 0), None), [Fate::Managed; 2]);
        }
        let (marked, mut preview) =
            (stored("/registry/namespaces/shop", &object(true), 0), Preview::default());
        preview.add(&marked, Fate::of(&marked, None, true));
        assert_eq!((preview.namespace, preview.count(Fate::is_put)), (Some(Fate::Terminating), 0));
    }

    const ROOMY: Sizes = Sizes { in_use: 90 << 20, file: 97 << 20, quota: 100 << 20 };

    #[test]
    fn nothing_is_put_into_a_namespace_that_is_still_being_deleted() {
        let [then, now] =
            [false, true].map(|is_marked| stored("/registry/namespaces/shop", &object(is_marked), 0));
        for overwrite in [false, true] {
            let mut preview = Preview::default();
            preview.add(&then, Fate::of(&then, Some(&now), overwrite));
            assert_eq!(preview.refusal(ROOMY).is_none(), overwrite);
        }
    }

    #[test]
    fn only_what_a_batch_has_written_is_taken_back() {
        let mut receipts = Receipts::of(&Selection::Prefix("a".into()), 3);
        for (seen, revision) in [(8, 10), (20, 21)] {
            receipts.add(&receipts.key(seen, 7, 0), revision);
        }
        let undo = |created, revision| receipts.undo(&Stored { created, revision, ..stored("a", b"1", 0) });
        assert_eq!([undo(10, 10), undo(2, 21)], [Some(Undo::Delete), Some(Undo::ValueOf(20))]);
        assert_eq!([undo(10, 11), undo(15, 15)], [None, None]);
        let namespace = Stored { created: 10, revision: 10, ..stored("/registry/namespaces/shop", b"1", 0) };
        assert_eq!(receipts.undo(&namespace), Some(Undo::Keep));
        assert_ne!(receipts.key(8, 1, 0), receipts.key(8, 2, 0));
        assert_ne!(receipts.prefix, Receipts::of(&Selection::Namespace("a".into()), 3).prefix);
    }

    #[test]
    fn nothing_is_put_that_would_fill_the_database() {
        let mut preview = Preview::default();
        preview.add(&stored("a", &vec![0; 1 << 20], 0), Fate::Absent);
        assert_eq!(preview.refusal(ROOMY), None);
        assert!(
            preview
                .refusal(Sizes { in_use: 93 << 20, ..ROOMY })
                .unwrap()
                .contains("3 MiB, and 2 MiB are left")
        );
        assert!(preview.refusal(Sizes { in_use: 0, file: 99 << 20, ..ROOMY }).is_some());
    }
}
