//! Secrets (Juju 3 and later): content by revision, owners, readers, and the revision that each reader
//! is pinned to. Invariant: a consumer's pinned revision exists or was removed by the owner.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{JujuVersion, Model, application_of};

/// Who a secret belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecretOwner {
    /// All units of the application may read it; its leader manages it.
    Application(String),
    Unit(String),
    /// A user secret: the operator manages it, and no unit.
    Model,
}

/// How often a secret is due for rotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    pub name: RotationName,
    /// When secret-rotate is due, in ms on the model's clock.
    pub next_ms: u64,
}

/// Juju's rotation policies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RotationName {
    Hourly,
    Daily,
    Weekly,
    Monthly,
    Quarterly,
    Yearly,
}

impl RotationName {
    /// The interval in ms.
    pub fn interval_ms(self) -> u64 {
        const HOUR_MS: u64 = 3_600_000;
        HOUR_MS
            * match self {
                Self::Hourly => 1,
                Self::Daily => 24,
                Self::Weekly => 24 * 7,
                Self::Monthly => 24 * 30,
                Self::Quarterly => 24 * 91,
                Self::Yearly => 24 * 365,
            }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretRevision {
    /// Keys, and values in base64.
    pub content: BTreeMap<String, String>,
    /// When secret-expired is due, in ms on the model's clock.
    pub expires_ms: Option<u64>,
    /// In ms on the model's clock.
    #[serde(default)]
    pub created_ms: u64,
}

impl SecretRevision {
    /// The content with its values as text.
    pub fn decoded(&self) -> BTreeMap<String, String> {
        let text = |value| String::from_utf8_lossy(&STANDARD.decode(value).unwrap_or_default()).into_owned();
        self.content.iter().map(|(key, value)| (key.clone(), text(value))).collect()
    }
}

/// A reader's view of a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consumer {
    pub revision: u64,
    /// The reader's own name for the secret.
    pub label: String,
    /// The newest revision that a secret-changed hook reported to it.
    pub told_revision: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    pub id: String,
    pub owner: SecretOwner,
    /// The owner's name for it.
    pub label: String,
    pub description: String,
    pub rotation: Option<Rotation>,
    pub revisions: BTreeMap<u64, SecretRevision>,
    pub latest: u64,
    /// Applications and units that may read it, with the relation that each grant depends on, if any.
    pub grants: BTreeMap<String, Option<u64>>,
    pub consumers: BTreeMap<String, Consumer>,
    /// The revisions that Juju has found without a reader, each with the units that have run secret-remove for it.
    #[serde(default)]
    pub obsolete: BTreeMap<u64, BTreeSet<String>>,
    /// Whether revisions are removed once nobody reads them; only user secrets have this.
    #[serde(default)]
    pub auto_prunes: bool,
    /// In ms on the model's clock.
    #[serde(default)]
    pub created_ms: u64,
    #[serde(default)]
    pub updated_ms: u64,
}

impl Secret {
    /// A secret with a new id and no revision yet.
    pub fn new(owner: SecretOwner, now_ms: u64) -> Self {
        Self {
            id: new_id(),
            owner,
            label: String::new(),
            description: String::new(),
            rotation: None,
            revisions: BTreeMap::new(),
            latest: 0,
            grants: BTreeMap::new(),
            consumers: BTreeMap::new(),
            obsolete: BTreeMap::new(),
            auto_prunes: false,
            created_ms: now_ms,
            updated_ms: now_ms,
        }
    }

    /// Adds a revision, unless the content is empty or that of the latest one. An expiry applies to whichever
    /// revision is then the latest.
    pub fn update(&mut self, content: BTreeMap<String, String>, expires_ms: Option<u64>, now_ms: u64) {
        self.updated_ms = now_ms;
        let is_same = self.revisions.get(&self.latest).is_some_and(|latest| latest.content == content);
        if !content.is_empty() && !is_same {
            self.latest += 1;
            let revision = SecretRevision { content, expires_ms, created_ms: now_ms };
            self.revisions.insert(self.latest, revision);
        } else if let Some(latest) = self.revisions.get_mut(&self.latest).filter(|_| expires_ms.is_some()) {
            latest.expires_ms = expires_ms;
        }
        self.prune();
    }

    /// An update within a hook. Juju merges it with that hook's earlier ones, which are what this secret has beyond
    /// the `stored` one: the last content and the last expiry make at most one revision.
    pub fn amend(
        &mut self,
        stored: Option<&Secret>,
        mut content: BTreeMap<String, String>,
        mut expires_ms: Option<u64>,
        now_ms: u64,
    ) {
        let original = stored.and_then(|stored| stored.revisions.get(&self.latest));
        if self.revisions.get(&self.latest) != original
            && let Some(pending) = self.revisions.remove(&self.latest)
        {
            match original {
                Some(original) => drop(self.revisions.insert(self.latest, original.clone())),
                None => self.latest -= 1,
            }
            expires_ms = expires_ms.or(pending.expires_ms);
            if content.is_empty() {
                content = pending.content;
            }
        }
        self.update(content, expires_ms, now_ms);
    }

    /// Pins a unit to the latest revision.
    pub fn track_latest(&mut self, unit: &str, version: JujuVersion) {
        let first = Consumer { revision: self.latest, label: String::new(), told_revision: 1 };
        let consumer = self.consumers.entry(unit.to_owned()).or_insert(first);
        let has_advanced = consumer.revision != self.latest;
        consumer.revision = self.latest;
        if !version.announces_tracked_revision() {
            consumer.told_revision = self.latest;
        }
        if has_advanced || version.finds_obsolete_revisions_on_every_refresh() {
            self.mark_obsolete();
        }
        self.prune();
    }

    /// Marks the revisions that nobody reads. Juju looks for them after an update or a refresh, but not when a
    /// reader is removed.
    pub fn mark_obsolete(&mut self) {
        for revision in self.unread_revisions() {
            self.obsolete.entry(revision).or_default();
        }
    }

    /// The oldest obsolete revision for which this unit has not run secret-remove.
    pub fn revision_to_remove(&self, unit: &str) -> Option<u64> {
        let is_due = |revision: &u64| self.obsolete.get(revision).is_some_and(|told| !told.contains(unit));
        self.revisions.keys().copied().find(is_due)
    }

    /// Removes the revisions that nobody reads, if the operator has asked for that.
    pub fn prune(&mut self) {
        if self.auto_prunes {
            let unread = self.unread_revisions();
            self.revisions.retain(|revision, _| !unread.contains(revision));
        }
    }

    /// The grants as Juju lists them.
    pub fn access(&self, model_uuid: &str) -> Value {
        let grant = |(subject, relation): (&String, &Option<u64>)| {
            let kind = if subject.contains('/') { "unit" } else { "application" };
            let target = format!("{kind}-{}", subject.replace('/', "-"));
            let scope = relation.map_or_else(|| format!("model-{model_uuid}"), |id| format!("relation-{id}"));
            json!({"target": target, "scope": scope, "role": "view"})
        };
        self.grants.iter().map(grant).collect()
    }

    /// Whether the unit belongs to the owner and so needs no grant.
    pub fn is_owned_by(&self, unit: &str) -> bool {
        match &self.owner {
            SecretOwner::Unit(owner) => owner == unit,
            SecretOwner::Application(owner) => owner == application_of(unit),
            SecretOwner::Model => false,
        }
    }

    pub fn may_be_read_by(&self, unit: &str) -> bool {
        self.is_owned_by(unit)
            || self.grants.contains_key(unit)
            || self.grants.contains_key(application_of(unit))
    }

    /// The revisions that no reader is pinned to, except the latest.
    fn unread_revisions(&self) -> Vec<u64> {
        let read: BTreeSet<u64> = self.consumers.values().map(|consumer| consumer.revision).collect();
        self.revisions
            .keys()
            .copied()
            .filter(|revision| *revision != self.latest && !read.contains(revision))
            .collect()
    }
}

impl Model {
    /// Whether this unit runs the owner's secret hooks: the owning unit, or the leader of the owning
    /// application.
    pub fn manages_secret(&self, secret: &Secret, unit: &str) -> bool {
        match &secret.owner {
            SecretOwner::Unit(owner) => owner == unit,
            SecretOwner::Application(owner) => owner == application_of(unit) && self.is_leader(unit),
            SecretOwner::Model => false,
        }
    }

    /// When the next secret of the model becomes due, in ms on the model's clock.
    pub fn next_secret_due_ms(&self) -> Option<u64> {
        let now = self.now_ms();
        self.secrets
            .values()
            .flat_map(|secret| {
                let rotation = secret.rotation.map(|rotation| rotation.next_ms);
                let expiries = secret.revisions.values().filter_map(|revision| revision.expires_ms);
                rotation.into_iter().chain(expiries)
            })
            .filter(|due| *due > now)
            .min()
    }
}

const ID_ALPHABET: &[u8; 32] = b"0123456789abcdefghijklmnopqrstuv";

/// An id is 12 bytes in base 32. Its last character holds a single bit, so it is one of these.
const ID_ENDINGS: &[u8; 2] = b"0g";

const ID_LENGTH: usize = 20;

/// Whether Juju accepts this text as a secret's id.
pub fn is_secret_id(text: &str) -> bool {
    let Some((last, rest)) = text.as_bytes().split_last() else { return false };
    text.len() == ID_LENGTH && ID_ENDINGS.contains(last) && rest.iter().all(|byte| ID_ALPHABET.contains(byte))
}

fn new_id() -> String {
    let mut bits = uuid::Uuid::new_v4().as_u128();
    let mut id = String::with_capacity(ID_LENGTH);
    for _ in 1..ID_LENGTH {
        let digit = usize::try_from(bits & 31).unwrap_or_default();
        id.push(char::from(ID_ALPHABET[digit]));
        bits >>= 5;
    }
    id.push(char::from(ID_ENDINGS[usize::from(bits & 1 == 1)]));
    id
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(value: &str) -> BTreeMap<String, String> {
        [("key".to_owned(), value.to_owned())].into()
    }

    #[test]
    fn only_the_encoding_of_twelve_bytes_is_an_id() {
        for id in ["9m4e2mr0ui3e8a215n4g", "9m4e2mr0ui3e8a215n40", &new_id()] {
            assert!(is_secret_id(id), "{id}");
        }
        for text in ["", "9m4e2mr0ui3e8a215n4b", "wm4e2mr0ui3e8a215n4g", "9m4e2mr0ui3e8a215ng"] {
            assert!(!is_secret_id(text), "{text}");
        }
    }

    #[test]
    fn the_removal_of_its_last_reader_does_not_make_a_revision_obsolete() {
        for (version, after_refresh) in [(JujuVersion::V3_6, None), (JujuVersion::V4_0, Some(1))] {
            let mut secret = Secret::new(SecretOwner::Application("web".to_owned()), 0);
            secret.update(content("first"), None, 0);
            secret.track_latest("web/1", version);
            secret.update(content("second"), None, 0);
            secret.mark_obsolete();
            secret.track_latest("web/0", version);
            secret.consumers.remove("web/1");
            assert_eq!(secret.revision_to_remove("web/0"), None, "{version}");

            secret.track_latest("web/0", version);
            assert_eq!(secret.revision_to_remove("web/0"), after_refresh, "{version}");
        }
    }

    #[test]
    fn the_updates_of_one_hook_make_one_revision() {
        let mut stored = Secret::new(SecretOwner::Model, 0);
        stored.update(content("draft"), Some(10), 0);
        stored.amend(None, content("first"), None, 0);
        assert_eq!((stored.latest, stored.revisions[&1].expires_ms), (1, Some(10)));

        let mut secret = stored.clone();
        secret.amend(Some(&stored), BTreeMap::new(), Some(99), 1);
        secret.amend(Some(&stored), content("second"), None, 1);
        secret.amend(Some(&stored), content("third"), None, 1);
        assert_eq!((secret.latest, &secret.revisions[&1]), (2, &stored.revisions[&1]));
        assert_eq!(secret.revisions[&2].content, content("third"));
        assert_eq!(secret.revisions[&2].expires_ms, Some(99));
    }
}
