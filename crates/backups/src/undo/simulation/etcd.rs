//! etcd and its change log, in memory. The log has every revision, but the actions see none before the first backup.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{Change, Revision, Stored};

pub type Keys = BTreeMap<String, Stored>;

#[derive(Default)]
pub struct Etcd {
    pub keys: Keys,
    pub now_ms: u64,
    /// `list-changes` gets no earlier values.
    pub has_damaged_backup: bool,
    pub revisions: Vec<Revision>,
    /// The revision of the first backup.
    backed_up: usize,
}

pub fn text(key: &[u8]) -> &str {
    str::from_utf8(key).unwrap()
}

pub fn put(key: &str, value: Vec<u8>, lease: i64) -> Change {
    Change { key: key.into(), value: Some(value), lease, lease_ttl_s: 0 }
}

pub fn delete(key: &str) -> Change {
    Change { key: key.into(), ..Change::default() }
}

fn apply(keys: &mut Keys, revision: &Revision) {
    for Change { key, value, lease, .. } in &revision.changes {
        let earlier = keys.remove(text(key));
        if let Some(value) = value.clone() {
            let created = earlier.map_or(revision.number, |it| it.created);
            let stored =
                Stored { key: key.clone(), value, lease: *lease, created, revision: revision.number };
            keys.insert(text(key).to_owned(), stored);
        }
    }
}

impl Etcd {
    pub fn revision(&self) -> i64 {
        self.revisions.len() as i64
    }

    /// A transaction that changes nothing gets no revision.
    pub fn commit(&mut self, changes: Vec<Change>) {
        if !changes.is_empty() {
            let revision =
                Revision { number: self.revision() + 1, at_ms: self.now_ms, after_ms: self.now_ms, changes };
            apply(&mut self.keys, &revision);
            self.revisions.push(revision);
        }
    }

    pub fn back_up(&mut self) {
        self.backed_up = self.revisions.len();
    }

    pub fn log(&self) -> &[Revision] {
        &self.revisions[self.backed_up..]
    }

    /// The keys of an earlier revision, as the backups give them.
    pub fn rebuild(&self, revision: i64) -> Keys {
        let mut keys = Keys::new();
        for revision in &self.revisions[..revision as usize] {
            apply(&mut keys, revision);
        }
        keys
    }
}
