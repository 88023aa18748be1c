//! What must be true of acknowledged writes and of the API server's lists. Each function returns the faults
//! that it finds.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

/// Where Kubernetes keeps the writer's ConfigMaps.
pub const OBJECTS: &str = "/registry/configmaps/default/";
/// No test writes this much: a revision that is so far ahead belongs to another history.
const LEAP: u64 = 1_000_000;

/// Keys with their revisions, which Kubernetes calls resource versions.
pub type Keys = BTreeMap<String, u64>;

/// An acknowledged write. Lists of these are in the order of their acknowledgements.
#[derive(Debug, Clone, Deserialize)]
pub struct Write {
    /// The URL of the API server, or of the member that was asked.
    pub by: String,
    pub key: String,
    pub revision: u64,
    /// The highest revision that had been acknowledged to any writer when this one was sent.
    pub seen: u64,
    pub at_ms: u64,
}

impl Write {
    pub fn is_object(&self) -> bool {
        self.key.starts_with(OBJECTS)
    }

    pub fn is_in(&self, keys: &Keys) -> bool {
        keys.get(&self.key) == Some(&self.revision)
    }
}

/// The writes that an operator has chosen to give up.
#[derive(Debug, Clone, Copy)]
pub struct Span {
    /// The last revision that is kept: the snapshot's, or the survivor's.
    pub kept: u64,
    /// The position of the first write that the new history has acknowledged.
    pub opened: usize,
}

impl Span {
    /// For an action that began after `begun` writes. A write belongs to the new history if its revision has
    /// leapt or if it is still there; either sign alone would trust the charm.
    pub fn find(writes: &[Write], begun: usize, kept: u64, held: &Keys) -> Option<Span> {
        let highest = writes[..begun].iter().map(|write| write.revision).max()?;
        let is_new = |write: &Write| write.revision > highest + LEAP || write.is_in(held);
        Some(Span { kept, opened: begun + writes[begun..].iter().position(is_new)? })
    }
}

fn fault<T: std::fmt::Debug>(what: &str, cases: &[T]) -> Option<String> {
    let (first, last) = (cases.first()?, cases.last()?);
    Some(format!("{what}: {}, from {first:?} to {last:?}", cases.len()))
}

/// Every write outside the spans is held, and revisions only grow.
pub fn of_writes(writes: &[Write], given_up: &[Span], held: &Keys) -> Vec<String> {
    let is_owed = |at: usize, write: &Write| {
        !given_up.iter().any(|span| at < span.opened && write.revision > span.kept)
    };
    let owed = writes.iter().enumerate().filter(|(at, write)| is_owed(*at, write)).map(|(_, write)| write);
    let (objects, plain): (Vec<_>, Vec<_>) =
        owed.filter(|write| !write.is_in(held)).partition(|write| write.is_object());
    let mut used = BTreeSet::new();
    let twice: Vec<_> = writes.iter().filter(|write| !used.insert(write.revision)).collect();
    let backwards: Vec<_> = writes.iter().filter(|write| write.revision <= write.seen).collect();
    let faults = [
        fault("acknowledged writes are missing (Kubernetes' objects)", &objects),
        fault("acknowledged writes are missing (sent to single members)", &plain),
        fault("revisions were acknowledged twice", &twice),
        fault("revisions went backwards", &backwards),
    ];
    faults.into_iter().flatten().collect()
}

/// A list equals etcd's objects. Objects are created meanwhile and never changed, so it has all that etcd had
/// before, and none that etcd lacks afterwards.
pub fn of_list(name: &str, before: &Keys, list: &Keys, after: &Keys) -> Vec<String> {
    let only_in = |one: &Keys, other: &Keys| -> Vec<String> {
        let objects = one.iter().filter(|(key, _)| key.starts_with(OBJECTS));
        objects.filter(|(key, at)| other.get(*key) != Some(at)).map(|(key, _)| key.clone()).collect()
    };
    let faults = [
        fault(&format!("the {name} list hides objects"), &only_in(before, list)),
        fault(&format!("the {name} list has objects that etcd lacks"), &only_in(list, after)),
    ];
    faults.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: u64 = 5 * LEAP;

    /// One write after the other, with these revisions.
    fn writes(revisions: &[u64]) -> Vec<Write> {
        let write = |(at, &revision): (usize, &u64)| {
            let seen = revisions[..at].iter().copied().max().unwrap_or(0);
            Write { by: String::new(), key: format!("{OBJECTS}{at}"), revision, seen, at_ms: 0 }
        };
        revisions.iter().enumerate().map(write).collect()
    }

    fn keys(writes: &[Write], positions: &[usize]) -> Keys {
        positions.iter().map(|&at| (writes[at].key.clone(), writes[at].revision)).collect()
    }

    /// A snapshot of revision 1 is restored after the second write; these writes are held afterwards.
    fn restored(revisions: &[u64], held: &[usize]) -> String {
        let writes = writes(revisions);
        let held = keys(&writes, held);
        of_writes(&writes, &[Span::find(&writes, 2, 1, &held).unwrap()], &held).join("\n")
    }

    #[test]
    fn only_writes_between_the_snapshot_and_the_new_history_may_be_lost() {
        assert_eq!(restored(&[1, 2, 3, NEW, NEW + 1], &[0, 3, 4]), "");
        let in_the_snapshot = restored(&[1, 2, 3, NEW], &[3]);
        let by_the_old_cluster = restored(&[1, 2, NEW, 3], &[0, 2]);
        let by_the_new_cluster = restored(&[1, 2, NEW, NEW + 1], &[0, 3]);
        for told in [in_the_snapshot, by_the_old_cluster, by_the_new_cluster] {
            assert!(told.starts_with("acknowledged writes are missing (Kubernetes' objects): 1,"), "{told}");
        }
    }

    #[test]
    fn a_new_history_must_not_use_the_revisions_of_the_old_one() {
        let told = restored(&[1, 2, 3, 2], &[0, 3]);
        assert!(told.contains("acknowledged twice: 1,") && told.contains("went backwards: 1,"), "{told}");
    }

    #[test]
    fn a_list_may_differ_from_etcd_only_by_what_is_created_meanwhile() {
        let writes = writes(&[1, 2, 3, 4]);
        let judged = |list: &[usize]| {
            of_list("cached", &keys(&writes, &[0]), &keys(&writes, list), &keys(&writes, &[0, 2, 3]))
                .join("\n")
        };
        assert_eq!(judged(&[0, 2]), "");
        assert!(judged(&[2]).starts_with("the cached list hides objects: 1,"));
        assert!(judged(&[0, 1]).starts_with("the cached list has objects that etcd lacks: 1,"));
    }
}
