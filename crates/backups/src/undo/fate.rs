//! What `restore-keys` does with each key of an earlier revision. Pure.

use etcd_charm_ports::etcd::Stored;
use etcd_charm_ports::plural::counted;
use etcd_charm_rules::options::OWN_KEYS;

use super::kubernetes::{self, Content, Object};

/// What becomes of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    Absent,
    Spared,
    Overwritten,
    Replaced,
    Same,
    Differs,
    Anew,
    Storage,
    Doomed,
    Busy,
    Leased,
    Terminating,
    Managed,
}

/// What the operator has allowed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leave {
    pub overwrite: bool,
    /// The keys are those that a mistake has deleted or marked.
    pub is_by_mistake: bool,
    /// The operator has named a single key.
    pub is_by_key: bool,
    /// The cluster's revision when the action began. A key that was written later is overwritten only to remove its mark.
    pub begun: i64,
}

impl Fate {
    /// Says that so many keys have this fate.
    pub fn heading(self, count: u64) -> String {
        match self {
            Fate::Absent => counted(count, "is gone, and comes back", "are gone, and come back"),
            Fate::Spared => counted(
                count,
                "is being deleted by Kubernetes, and loses its mark",
                "are being deleted by Kubernetes, and lose their marks",
            ),
            Fate::Overwritten => counted(
                count,
                "is changed, and gets its earlier value",
                "are changed, and get their earlier values",
            ),
            Fate::Replaced => counted(
                count,
                "is created anew, and is replaced by the earlier object",
                "are created anew, and are replaced by the earlier objects",
            ),
            Fate::Same => counted(count, "is there with the same value", "are there with the same value"),
            Fate::Differs => counted(
                count,
                "is changed, and stays so without overwrite=true",
                "are changed, and stay so without overwrite=true",
            ),
            Fate::Anew => counted(
                count,
                "is created anew, and stays so without overwrite=true",
                "are created anew, and stay so without overwrite=true",
            ),
            Fate::Storage => counted(
                count,
                "is a changed claim or volume, and stays so: only key= replaces one",
                "are changed claims or volumes, and stay so: only key= replaces one",
            ),
            Fate::Doomed => counted(
                count,
                "is being deleted by Kubernetes, which through= or overwrite=true stops",
                "are being deleted by Kubernetes, which through= or overwrite=true stops",
            ),
            Fate::Busy => counted(
                count,
                "is written while this action runs, and stays so",
                "are written while this action runs, and stay so",
            ),
            Fate::Leased => {
                counted(count, "is left out, since it has a lease", "are left out, since they have a lease")
            }
            Fate::Terminating => counted(
                count,
                "is left out, since Kubernetes had begun to delete it",
                "are left out, since Kubernetes had begun to delete them",
            ),
            Fate::Managed => counted(
                count,
                "is left out, since Kubernetes or the charm manages it",
                "are left out, since Kubernetes or the charm manages them",
            ),
        }
    }

    /// The fate of the key `then` of the earlier revision. `now` is the same key in the cluster, if it is there.
    pub fn of(then: &Stored, now: Option<&Stored>, object: Option<Object<'_>>, leave: Leave) -> Fate {
        let is_managed = then.key.is_empty()
            || then.key.starts_with(OWN_KEYS.as_bytes())
            || then.key.starts_with(b"compact_rev_key")
            || object.is_some_and(|it| it.is_allocation());
        let fate = match (now, object) {
            _ if is_managed => Fate::Managed,
            _ if then.lease != 0 || now.is_some_and(|now| now.lease != 0) => Fate::Leased,
            (_, Some(_)) if kubernetes::is_marked(&then.value) => Fate::Terminating,
            (None, _) => Fate::Absent,
            (Some(now), _) if now.value == then.value => Fate::Same,
            (Some(now), Some(object)) => Fate::of_changed_object(then, now, object, leave),
            (Some(_), None) if leave.overwrite => Fate::Overwritten,
            (Some(_), None) => Fate::Differs,
        };
        // Kubernetes keeps writing an object while it deletes it, so a mark goes however recent the last write is.
        let overwrites = matches!(fate, Fate::Overwritten | Fate::Replaced);
        if overwrites && now.is_some_and(|now| now.revision > leave.begun) { Fate::Busy } else { fate }
    }

    fn of_changed_object(then: &Stored, now: &Stored, object: Object<'_>, leave: Leave) -> Fate {
        let uid = |stored: &Stored| Content::of(&stored.value)?.uid();
        let is_anew = match (uid(then), uid(now)) {
            (Some(earlier), Some(later)) => earlier != later,
            _ => then.created != now.created,
        };
        let is_marked = kubernetes::is_marked(&now.value)
            || (leave.is_by_mistake && kubernetes::is_encrypted(&now.value));
        if is_marked && !is_anew {
            return if leave.overwrite || leave.is_by_mistake { Fate::Spared } else { Fate::Doomed };
        }
        // Kubernetes deletes a volume whose claim has been replaced by another.
        if object.is_storage() && !leave.is_by_key {
            return Fate::Storage;
        }
        match (is_anew, leave.overwrite) {
            (true, true) => Fate::Replaced,
            (true, false) => Fate::Anew,
            (false, true) => Fate::Overwritten,
            (false, false) => Fate::Differs,
        }
    }

    pub fn is_put(self) -> bool {
        self == Fate::Absent || self.replaces()
    }

    /// Whether a value that the cluster has is replaced.
    pub fn replaces(self) -> bool {
        matches!(self, Fate::Spared | Fate::Overwritten | Fate::Replaced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::undo::kubernetes::Roots;

    const PLAIN: Leave = Leave { overwrite: false, is_by_mistake: false, is_by_key: false, begun: 9 };

    fn stored(key: &str, value: &str, lease: i64) -> Stored {
        Stored { key: key.into(), value: value.into(), lease, created: 5, revision: 5 }
    }

    /// Without and with `overwrite=true`.
    fn fates(then: &Stored, now: Option<&Stored>, leave: Leave) -> [Fate; 2] {
        let object = Roots::default().object(&then.key);
        [false, true].map(|overwrite| Fate::of(then, now, object, Leave { overwrite, ..leave }))
    }

    #[test]
    fn only_keys_that_are_safe_to_bring_back_are_put() {
        let fates = |then: &Stored, now: Option<&Stored>| fates(then, now, PLAIN);
        let plain = stored("a", "1", 0);
        let other = stored("a", "2", 0);
        assert_eq!([fates(&plain, None), fates(&plain, Some(&plain))], [[Fate::Absent; 2], [Fate::Same; 2]]);
        assert_eq!(fates(&plain, Some(&other)), [Fate::Differs, Fate::Overwritten]);
        assert_eq!(fates(&plain, Some(&Stored { revision: 10, ..other })), [Fate::Differs, Fate::Busy]);
        let leased = stored("a", "3", 7);
        assert_eq!([fates(&leased, None), fates(&plain, Some(&leased))], [[Fate::Leased; 2]; 2]);
        for key in ["etcd-charm/restart", "/registry/ranges/servicenodeports", ""] {
            assert_eq!(fates(&stored(key, "", 0), None), [Fate::Managed; 2]);
        }
        let marked = stored("/registry/namespaces/shop", r#"{"metadata":{"deletionTimestamp":"now"}}"#, 0);
        assert_eq!(fates(&marked, None), [Fate::Terminating; 2]);
        let unmarked = stored("/registry/namespaces/shop", r#"{"metadata":{}}"#, 0);
        assert_eq!(fates(&unmarked, Some(&marked)), [Fate::Doomed, Fate::Spared]);
    }

    #[test]
    fn a_claim_that_was_created_anew_is_replaced_only_by_its_key() {
        let pair = |key| {
            (
                stored(key, "k8s:enc:old", 0),
                Stored { created: 7, revision: 7, ..stored(key, "k8s:enc:new", 0) },
            )
        };
        let (then, now) = pair("/registry/persistentvolumeclaims/shop/data");
        assert_eq!(fates(&then, Some(&now), Leave { is_by_mistake: true, ..PLAIN }), [Fate::Storage; 2]);
        assert_eq!(
            fates(&then, Some(&now), Leave { is_by_key: true, ..PLAIN }),
            [Fate::Anew, Fate::Replaced]
        );
        let (then, now) = pair("/registry/secrets/shop/data");
        assert_eq!(fates(&then, Some(&now), PLAIN), [Fate::Anew, Fate::Replaced]);
    }
}
