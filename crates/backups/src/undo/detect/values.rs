//! The fingerprints of the keys' present values, with which each put is compared. Pure.
//!
//! The log has no previous values. Without a baseline from a full backup, the first put of a key may be its creation,
//! an edit or a write of its status.

use std::collections::HashMap;

use etcd_charm_ports::etcd::{Revision, Stored};

use super::cascade::{ChangeKind, Event};
use super::helm::{Record, is_disposable_hook};
use crate::restore::records;
use crate::undo::keys::kubernetes::{Content, Object, Roots};
use crate::undo::keys::selection::Selection;
use crate::undo::keys::summary::{Fingerprint, Summary, Tool};
use crate::undo::{fields, hashed};

/// The most keys whose values are known.
pub(crate) const KEYS_MAX: usize = 900_000;

/// What a change has done to the key's value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Effect {
    /// A deletion, a mark, or a put of a key that is not followed.
    #[default]
    Other,
    /// The previous value is not known.
    Unknown,
    Created,
    /// At most the status has changed.
    Unchanged,
    /// A controller or an autoscaler has changed the content.
    Automatic,
    /// The content of an object that controllers write has changed, and no known tool is recorded as the author.
    MaybeAutomatic,
    /// An edit of a key that is edited all the time.
    Frequent,
    Edited,
    /// A write of `restore-keys`.
    PutBack,
}

/// A rare property of a value that matters when the value is replaced or deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Property {
    /// The object says that the API server or Helm deletes it automatically.
    Disposable,
    /// This Helm record is readable, and says that its revision is not the deployed one.
    UndeployedRelease,
    /// The key is deleted when its lease ends.
    Leased,
}

impl Property {
    fn find(object: Option<Object<'_>>, value: &[u8], lease: i64) -> Option<Property> {
        if lease != 0 {
            return Some(Property::Leased);
        }
        let object = object?;
        if Record::of(object).is_some() {
            let status = Content::of(value)?.label("status")?;
            return (status != b"deployed").then_some(Property::UndeployedRelease);
        }
        (object.is_automanaged(value) || is_disposable_hook(value)).then_some(Property::Disposable)
    }
}

/// A change beside the key's previous value.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    pub effect: Effect,
    pub before: Option<Fingerprint>,
    pub after: Option<Fingerprint>,
    pub tool: Option<Tool>,
    pub is_readable: bool,
    /// The revision that wrote the previous value, if that is known and the new value may have fields.
    pub previous_revision: Option<i64>,
    pub previous_property: Option<Property>,
}

/// What is remembered about a key's current value.
#[derive(Debug, Clone, Copy)]
struct Known {
    fingerprint: Fingerprint,
    /// The revision that wrote the value, from which it can be read again.
    revision: i64,
}

/// The values of the selected keys at one revision.
#[derive(Debug)]
pub(crate) struct Values {
    pub revision: i64,
    /// A key that has no fingerprint does not exist.
    pub is_complete: bool,
    /// There were more than [`KEYS_MAX`] keys.
    pub has_overflowed: bool,
    selection: Selection,
    fingerprints: HashMap<u64, Known>,
    /// Few values have a property, so a separate map keeps the entries of `fingerprints` small.
    properties: HashMap<u64, Property>,
}

/// The values from which the reading of the log starts, while they are collected.
#[derive(Debug)]
pub(crate) struct Baseline {
    pub values: Values,
    pub roots: Roots,
}

impl Baseline {
    pub fn new(selection: Selection, revision: i64) -> Baseline {
        let values = Values { revision, is_complete: true, ..Values::unknown(selection) };
        Baseline { values, roots: Roots::default() }
    }

    /// Takes in a database's record of a key's value, or of its deletion.
    pub fn add(&mut self, record: &Stored) {
        self.set(&record.key, records::value(record), record.lease, record.revision);
    }

    fn set(&mut self, key: &[u8], value: Option<&[u8]>, lease: i64, revision: i64) {
        self.roots.learn(key, value.unwrap_or_default());
        let object = self.roots.object(key);
        if self.values.follows(key, object) {
            self.values.replace_property(key, object, value, lease);
            let known =
                value.map(|value| Known { fingerprint: Summary::of(key, value).fingerprint, revision });
            self.values.replace(key, known);
        }
    }

    /// Moves on to this revision, if it is the next.
    pub fn advance(&mut self, revision: &Revision) {
        if revision.number != self.values.revision + 1 {
            return;
        }
        self.values.revision = revision.number;
        for change in &revision.changes {
            self.set(&change.key, change.value.as_deref(), change.lease, revision.number);
        }
    }
}

impl Values {
    pub fn unknown(selection: Selection) -> Values {
        Values {
            revision: 0,
            is_complete: false,
            has_overflowed: false,
            selection,
            fingerprints: HashMap::new(),
            properties: HashMap::new(),
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<Fingerprint> {
        self.fingerprints.get(&hashed(key)).map(|it| it.fingerprint)
    }

    pub fn is_empty(&self) -> bool {
        self.fingerprints.is_empty()
    }

    /// After a hole in the log, no value is known any longer.
    pub fn begin_revision(&mut self, revision: i64) {
        if revision != self.revision + 1 {
            self.fingerprints.clear();
            self.properties.clear();
            self.is_complete = false;
        }
        self.revision = revision;
    }

    fn is_single_key(&self) -> bool {
        matches!(self.selection, Selection::Key(_))
    }

    fn follows(&self, key: &[u8], object: Option<Object<'_>>) -> bool {
        let is_ephemeral = object.map_or(key.starts_with(b"compact_rev_key"), |it| it.is_ephemeral());
        (self.is_single_key() || !is_ephemeral) && self.selection.has(key)
    }

    /// Returns what was known about the previous value.
    fn replace(&mut self, key: &[u8], known: Option<Known>) -> Option<Known> {
        let key = hashed(key);
        let Some(known) = known else { return self.fingerprints.remove(&key) };
        if self.fingerprints.len() >= KEYS_MAX && !self.fingerprints.contains_key(&key) {
            self.is_complete = false;
            self.has_overflowed = true;
            return None;
        }
        self.fingerprints.insert(key, known)
    }

    /// Returns the property of the previous value.
    fn replace_property(
        &mut self,
        key: &[u8],
        object: Option<Object<'_>>,
        value: Option<&[u8]>,
        lease: i64,
    ) -> Option<Property> {
        match value.and_then(|value| Property::find(object, value, lease)) {
            Some(property) if self.properties.len() < KEYS_MAX => {
                self.properties.insert(hashed(key), property)
            }
            _ if self.properties.is_empty() => None,
            _ => self.properties.remove(&hashed(key)),
        }
    }

    /// Takes in the next change.
    pub fn compare(&mut self, event: &Event<'_>) -> Comparison {
        let key = &event.change.key;
        if !self.follows(key, event.object) {
            return Comparison::default();
        }
        let previous_property =
            self.replace_property(key, event.object, event.change.value.as_deref(), event.change.lease);
        let Some(value) = &event.change.value else {
            let before = self.replace(key, None).map(|it| it.fingerprint);
            return Comparison { before, previous_property, ..Comparison::default() };
        };
        let summary = Summary::of(key, value);
        let after = Some(summary.fingerprint);
        let previous =
            self.replace(key, Some(Known { fingerprint: summary.fingerprint, revision: self.revision }));
        let before = previous.map(|it| it.fingerprint);
        let previous_revision =
            if fields::may_have_fields(value) { previous.map(|it| it.revision) } else { None };
        let tool = summary.tool_since(before.unwrap_or_default()).cloned();
        let effect = match before {
            _ if event.kind != ChangeKind::Put || event.change.lease != 0 => Effect::Other,
            Some(before) if before.hash() == summary.fingerprint.hash() => Effect::Unchanged,
            None if !self.is_complete => Effect::Unknown,
            None if self.is_single_key() => Effect::Created,
            _ if tool.as_ref().is_some_and(Tool::is_control_plane) => Effect::Automatic,
            // A readable object without an owner is nobody's routine, whatever its kind.
            None if (summary.is_managed || !summary.is_readable)
                && self.may_be_automatic(event, &summary, tool.as_ref()) =>
            {
                Effect::Automatic
            }
            None => Effect::Created,
            Some(_) if self.may_be_automatic(event, &summary, tool.as_ref()) => Effect::MaybeAutomatic,
            Some(_) => Effect::Edited,
        };
        Comparison {
            effect,
            before,
            after,
            tool,
            is_readable: summary.is_readable,
            previous_revision,
            previous_property,
        }
    }

    /// What controllers keep up to date counts as edited only if a person's tool has left its name.
    fn may_be_automatic(&self, event: &Event<'_>, summary: &Summary, tool: Option<&Tool>) -> bool {
        let is_managed = summary.is_managed || event.object.is_some_and(|it| it.is_shared_with_controllers());
        is_managed && !tool.is_some_and(Tool::acts_for_people) && !self.is_single_key()
    }
}
