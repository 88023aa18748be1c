//! What the runs of `restore-keys` for some keys of one revision have written. Pure.
//!
//! Each batch leaves a receipt in the same transaction, so this is exact also after a run was killed, and whatever
//! clients have written meanwhile.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::etcd::Stored;
use etcd_charm_rules::options::OWN_KEYS;

use crate::undo::command::Target;
use crate::undo::keys::kubernetes::REGISTRY;
use crate::undo::keys::selection::Selection;

/// For how many days a run can be taken back.
pub(crate) const DAYS: i64 = 7;
const DIRECTORY: &str = "put-back/";

/// The prefix of the receipts for this selection and revision. The revision at which the run read the cluster, the
/// run's lease and the batch's number follow it.
pub(crate) fn prefix(target: &Target) -> String {
    let keys = hex(sha256(match &target.selection {
        Selection::All => Vec::new(),
        Selection::Prefix(prefix) => [b"prefix=", &prefix[..]].concat(),
        Selection::Namespace { root, name } if root == REGISTRY => [b"namespace=", &name[..]].concat(),
        Selection::Namespace { root, name } => [b"namespace=", &root[..], name].concat(),
        Selection::Key(key) => [b"key=", &key[..]].concat(),
    }));
    format!("{OWN_KEYS}{DIRECTORY}{}-{}/", target.revision, &keys[..16])
}

/// The [`prefix`] of a key that is a receipt.
pub(crate) fn prefix_of(key: &[u8]) -> Option<&[u8]> {
    let rest = key.strip_prefix(OWN_KEYS.as_bytes())?.strip_prefix(DIRECTORY.as_bytes())?;
    Some(&key[..=key.len() - rest.len() + rest.iter().position(|byte| *byte == b'/')?])
}

#[derive(Debug)]
pub(crate) struct Receipts {
    pub prefix: String,
    /// For the revision of each batch, the revision at which its run read the cluster.
    batches: BTreeMap<i64, i64>,
}

/// What a run has done to a key that nobody has changed since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AppliedChange {
    Created,
    /// It has replaced the value that the key had at this revision.
    Replaced(i64),
}

impl Receipts {
    /// `found` has the keys below the prefix, each with the revision at which it was written.
    pub fn new(prefix: String, found: &[(String, i64)]) -> Receipts {
        let seen = |key: &str| key.strip_prefix(&prefix)?.split('/').next()?.parse().ok();
        let batches = found.iter().filter_map(|(key, revision)| Some((*revision, seen(key)?))).collect();
        Receipts { prefix, batches }
    }

    /// The key of the receipt for a batch of a run that read the cluster at the revision `seen`. The lease tells
    /// apart runs that did so at once.
    pub fn key(&self, seen: i64, lease: i64, batch: u64) -> String {
        format!("{}{seen}/{lease:x}-{batch}", self.prefix)
    }

    /// The revisions of the first batch and of the last.
    pub fn revisions(&self) -> Option<RangeInclusive<i64>> {
        Some(*self.batches.keys().next()?..=*self.batches.keys().next_back()?)
    }

    /// The revision at which a run read the cluster, if this one is a batch of it.
    pub fn seen_before(&self, revision: i64) -> Option<i64> {
        self.batches.get(&revision).copied()
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Whether one of the runs has created this key, whoever has written it since.
    pub fn has_created(&self, now: &Stored) -> bool {
        self.batches.contains_key(&now.created)
    }

    /// `None` unless one of the runs has put the key, and nobody has changed it since.
    pub fn applied_change(&self, now: &Stored) -> Option<AppliedChange> {
        let seen = self.seen_before(now.revision)?;
        Some(if now.created == now.revision { AppliedChange::Created } else { AppliedChange::Replaced(seen) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_batch_has_written_is_taken_back() {
        let receipts =
            Receipts::new("r/".to_owned(), &[("r/8/7-0".to_owned(), 10), ("r/20/7-0".to_owned(), 21)]);
        let applied_change = |created, revision| {
            receipts.applied_change(&Stored {
                key: b"a".into(),
                value: Vec::new(),
                lease: 0,
                created,
                revision,
            })
        };
        assert_eq!(
            [applied_change(10, 10), applied_change(2, 21)],
            [Some(AppliedChange::Created), Some(AppliedChange::Replaced(20))]
        );
        assert_eq!([applied_change(10, 11), applied_change(15, 15)], [None, None]);
        assert_ne!(receipts.key(8, 1, 0), receipts.key(8, 2, 0));
    }

    /// A run of an earlier revision of the charm can still be taken back after a refresh.
    #[test]
    fn receipts_keep_their_names() {
        let of = |name, namespace| {
            let selection = Selection::parse(name, namespace, "").unwrap();
            prefix(&Target { selection, revision: 3, through: None, edits: false, except: Vec::new() })
        };
        assert_eq!(of("a", ""), "etcd-charm/put-back/3-91d0cb4eea1d74d6/");
        assert_eq!(of("", "a"), "etcd-charm/put-back/3-b2814f92d49c7853/");
        assert_eq!(prefix_of(format!("{}8/7-0", of("a", "")).as_bytes()), Some(of("a", "").as_bytes()));
    }
}
