//! What `restore-keys` does with each key of an earlier revision, and how it takes that back. Pure.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::selection::{self, Object};
use crate::etcd::Stored;
use crate::options::OWN_KEYS;

/// What becomes of a key. Its text follows a number of keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(crate) enum Fate {
    #[display("gone, to be put back")]
    Absent,
    #[display("changed since, to be overwritten")]
    Overwritten,
    #[display("there with the same value")]
    Same,
    #[display("changed since, and left as they are; overwrite=true replaces them")]
    Differs,
    #[display("left out, since they have a lease")]
    Leased,
    #[display("left out, since Kubernetes had begun to delete them")]
    Terminating,
    #[display("left out, since Kubernetes or the charm keeps them itself")]
    Managed,
}

/// Allocations and locks, which are shared by everybody and must never go back in time.
const MANAGED: [&str; 4] = [OWN_KEYS, "/registry/ranges/", "/registry/ipaddresses/", "compact_rev_key"];

impl Fate {
    /// `now`: the key in the cluster, if it is there.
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
            Some(_) => Fate::Differs,
        }
    }

    pub fn is_put(self) -> bool {
        matches!(self, Fate::Absent | Fate::Overwritten)
    }
}

/// What a run would do.
#[derive(Debug, Default)]
pub(crate) struct Preview {
    pub fates: BTreeMap<Fate, u64>,
    /// About what the database grows by.
    pub bytes: u64,
    pub has_objects: bool,
    pub services: u64,
    /// A namespace was already being deleted.
    pub is_too_late: bool,
}

impl Preview {
    pub fn add(&mut self, then: &Stored, fate: Fate) {
        *self.fates.entry(fate).or_default() += 1;
        self.is_too_late |= fate == Fate::Terminating && selection::is_namespace(&then.key);
        if fate.is_put() {
            let object = Object::of(&then.key);
            // Pages are half full at worst.
            self.bytes += 2 * (then.key.len() + then.value.len() + 64) as u64;
            self.has_objects |= object.is_some();
            self.services += u64::from(object.is_some_and(|it| it.resource == b"services"));
        }
    }

    pub fn count(&self, is_meant: impl Fn(Fate) -> bool) -> u64 {
        self.fates.iter().filter(|(fate, _)| is_meant(**fate)).map(|(_, count)| count).sum()
    }

    /// Why a database that uses this many bytes has no room for them: at its quota etcd stops all writes.
    pub fn why_no_room(&self, used_bytes: u64, quota_bytes: u64) -> Option<String> {
        let left = (quota_bytes - quota_bytes / 20).saturating_sub(used_bytes);
        (self.bytes > left).then(|| {
            format!(
                "the keys need up to {} MiB, and {} MiB are left below the quota: run the action maintain, or raise quota_backend_bytes",
                self.bytes.div_ceil(1 << 20),
                left >> 20
            )
        })
    }
}

/// Whether a run that has written these revisions has put this key, and nobody has changed it since.
pub(crate) fn was_put(then: &Stored, now: &Stored, written: &RangeInclusive<i64>) -> bool {
    Fate::of(then, Some(now), false) == Fate::Same && written.contains(&now.revision)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backups::selection::tests::object;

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
        assert!(preview.is_too_late && preview.count(Fate::is_put) == 0);
    }

    #[test]
    fn nothing_is_put_that_would_fill_the_database() {
        let mut preview = Preview::default();
        preview.add(&stored("a", &vec![0; 1 << 20], 0), Fate::Absent);
        assert_eq!(preview.why_no_room(90 << 20, 100 << 20), None);
        assert!(preview.why_no_room(93 << 20, 100 << 20).unwrap().contains("3 MiB, and 2 MiB are left"));
    }
}
