//! The changed fields of the edits that are displayed. Pure.
//!
//! The first pass over the log keeps only hashes and revisions. A second pass reads the few values that are needed.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use etcd_charm_ports::etcd::Revision;

use crate::undo::detect::edits::{Edit, first_of_each_key};
use crate::undo::fields;
use crate::undo::keys::counts::{DETAILED_MAX, Names};

/// The maximum total size of the values that wait for their counterparts.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// The revisions that wrote two values of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Versions {
    pub before: i64,
    pub after: i64,
}

#[derive(Debug)]
enum State {
    Requested,
    Pending { revision: i64, value: Vec<u8> },
    Compared(Option<String>),
}

#[derive(Debug, Default)]
pub(crate) struct FieldDiffs {
    by_key: HashMap<Vec<u8>, BTreeMap<Versions, State>>,
    pending_bytes: usize,
}

impl FieldDiffs {
    pub(super) fn request(&mut self, key: &[u8], versions: Versions) {
        self.by_key.entry(key.to_vec()).or_default().insert(versions, State::Requested);
    }

    /// Requests what [`FieldDiffs::names`] will display for these edits.
    pub(super) fn request_edits(&mut self, edits: &[&Edit]) {
        for (key, versions) in displayed_versions(edits) {
            self.request(key, versions);
        }
    }

    /// The revisions whose values are requested.
    pub fn revisions(&self) -> BTreeSet<i64> {
        self.by_key.values().flat_map(BTreeMap::keys).flat_map(|it| [it.before, it.after]).collect()
    }

    pub fn add_revision(&mut self, revision: &Revision) {
        for change in &revision.changes {
            if let Some(value) = &change.value {
                self.add_value(&change.key, value, revision.number);
            }
        }
    }

    /// Takes in a value and the revision that wrote it. Values may come in any order, and more than once.
    pub fn add_value(&mut self, key: &[u8], value: &[u8], revision: i64) {
        for (versions, state) in self.by_key.get_mut(key).into_iter().flatten() {
            if revision != versions.before && revision != versions.after {
                continue;
            }
            match state {
                State::Requested if self.pending_bytes + value.len() <= PENDING_BYTES_MAX => {
                    self.pending_bytes += value.len();
                    *state = State::Pending { revision, value: value.to_vec() };
                }
                State::Pending { revision: pending, value: other } if *pending != revision => {
                    self.pending_bytes -= other.len();
                    let (before, after) =
                        if revision == versions.after { (&other[..], value) } else { (value, &other[..]) };
                    *state = State::Compared(fields::describe(key, before, after));
                }
                _ => {}
            }
        }
    }

    pub(super) fn get(&self, key: &[u8], versions: Versions) -> Option<String> {
        match self.by_key.get(key)?.get(&versions)? {
            State::Compared(text) => text.clone(),
            _ => Some("(fields not compared; narrow the search to see them)".to_owned()),
        }
    }

    /// The edited keys, each with the fields that these edits have changed together.
    pub(super) fn names(&self, edits: &[&Edit]) -> Names {
        let displayed = displayed_versions(edits);
        let mut names = Names::default();
        for edit in first_of_each_key(edits) {
            match displayed.get(&edit.key[..]) {
                Some(versions) if edit.count == 1 => {
                    names.add_detailed(&edit.key, || self.get(&edit.key, *versions))
                }
                _ => names.add_many(&edit.key, edit.count),
            }
        }
        names
    }
}

/// For the first few keys that have fields, the versions before their first edit and after their last.
fn displayed_versions<'a>(edits: &[&'a Edit]) -> HashMap<&'a [u8], Versions> {
    let mut displayed: HashMap<&[u8], Versions> = HashMap::new();
    for edit in edits {
        let after = edit.last.revision;
        if let Some(versions) = displayed.get_mut(&edit.key[..]) {
            versions.after = after;
        } else if displayed.len() < DETAILED_MAX
            && let Some(before) = edit.previous_revision
        {
            displayed.insert(&edit.key, Versions { before, after });
        }
    }
    displayed
}
