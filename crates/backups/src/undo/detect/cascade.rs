//! What each change of the log does to its key, and from which earlier deletion it follows. Pure.
//!
//! Kubernetes often begins a deletion with a put, which marks the object, and then deletes what is in it or belongs to
//! it. A deletion has no value, and a value may be encrypted, so owners are recognized by their names: a controller
//! names what it makes after its owner.

use std::collections::HashMap;
use std::time::Duration;

use etcd_charm_ports::etcd::{Change, Revision};
use etcd_charm_rules::options::OWN_KEYS;

use crate::time::Timestamp;
use crate::undo::keys::kubernetes::{self, Content, Controller, Object, Roots};

/// For how long an encrypted put can turn out to have been a mark.
const SUSPICION: Duration = Duration::from_mins(2);
/// For how long after an object's deletion those of its dependents and its volume are expected.
const AFTERMATH: Duration = Duration::from_mins(5);
/// The most marked objects, and the most deleted owners, that are followed at a time.
const FOLLOWED_MAX: usize = 50_000;

/// What a change does to its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    Put,
    /// An encrypted put, which may be a mark.
    Suspected,
    Marked,
    Deleted,
}

/// How the removal of a key came about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cause {
    /// The revision that first marked or deleted the key.
    pub begun: i64,
    /// The revision that began the removal of its namespace, its definition or its owner.
    pub parent: Option<i64>,
    /// Controllers create and delete such objects, so without a parent their removal is routine.
    pub is_derived: bool,
}

/// A change, and what it means.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Event<'a> {
    pub change: &'a Change,
    pub object: Option<Object<'a>>,
    pub kind: ChangeKind,
    pub cause: Cause,
}

/// An object that is marked or suspected, or an owner that was deleted.
#[derive(Debug, Clone, Copy)]
struct Followed {
    cause: Cause,
    kind: ChangeKind,
    until: Timestamp,
}

impl Followed {
    /// The revision that began the whole cascade, while more of it is expected.
    fn root_cause(&self, now: Timestamp) -> Option<i64> {
        (now <= self.until).then_some(self.cause.parent.unwrap_or(self.cause.begun))
    }

    /// Whether this change of the same object is a further step of its removal.
    fn goes_on(&self, event: &Event<'_>, now: Timestamp) -> bool {
        // However long a finalizer has held an object, its last put before the deletion had the mark.
        if event.kind == ChangeKind::Deleted || self.kind == ChangeKind::Marked {
            return true;
        }
        // A marked claim or volume is rarely written again, so of two encrypted puts the first was an edit.
        let was_edit = self.cause.parent.is_none() && event.object.is_some_and(|it| it.is_storage());
        now <= self.until && !was_edit
    }
}

/// The removals that are in progress at some point of the log.
#[derive(Debug, Default)]
pub(crate) struct Cascades {
    pub roots: Roots,
    marked: HashMap<Vec<u8>, Followed>,
    owners: HashMap<Owner, Followed>,
    /// The suspected objects that were deleted. The next put creates such an object, and so is no mark.
    deleted: HashMap<Vec<u8>, Followed>,
    /// When a claim was last deleted.
    claim_deleted_at: Option<Timestamp>,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Owner {
    controller: Controller,
    /// The root, the namespace and the name.
    path: Vec<u8>,
}

impl Owner {
    fn named(name: &[u8], controller: Controller, beside: &Object<'_>) -> Owner {
        Owner { controller, path: [beside.root, beside.namespace.unwrap_or_default(), b"/", name].concat() }
    }

    fn of(object: &Object<'_>) -> Option<Owner> {
        Some(Owner::named(object.name, object.owns_through()?, object))
    }
}

impl Cascades {
    /// Takes in the next change; `None` if it is of one of the charm's own keys.
    pub fn read<'a>(&mut self, revision: &Revision, change: &'a Change) -> Option<Event<'a>> {
        if change.key.starts_with(OWN_KEYS.as_bytes()) {
            return None;
        }
        if let Some(value) = &change.value {
            self.roots.learn(&change.key, value);
        }
        let object = self.roots.object(&change.key);
        let kind = if change.value.is_some() { ChangeKind::Put } else { ChangeKind::Deleted };
        let cause = Cause { begun: revision.number, parent: None, is_derived: false };
        let mut event = Event { change, object, kind, cause };
        let Some(object) = object else { return Some(event) };
        if kind == ChangeKind::Put {
            self.notice_new_namespace(&object);
        }
        let now = Timestamp::from_millis(revision.at_ms);
        // An API server changes one key in a revision, so any other is the work of a person or of `restore-keys`.
        if revision.changes.len() == 1 {
            self.interpret(&mut event, &object, now);
        }
        self.follow(&event, &object, now);
        Some(event)
    }

    /// A namespace gets its service account just after its creation, so the encrypted put before that was no mark.
    fn notice_new_namespace(&mut self, put: &Object<'_>) {
        if put.is("serviceaccounts")
            && put.name == b"default"
            && let Some(namespace) = put.namespace_key()
            && self.marked.get(&namespace).is_some_and(|it| it.kind == ChangeKind::Suspected)
        {
            self.marked.remove(&namespace);
        }
    }

    /// Whether an encrypted put is of an object that is always marked before its deletion, or whose deletion is due.
    fn may_be_mark(&self, change: &Change, object: &Object<'_>, now: Timestamp) -> bool {
        change.lease == 0
            && !self.deleted.contains_key(&change.key)
            && (object.is_protected() || self.parent(object, now).is_some())
    }

    fn interpret(&self, event: &mut Event<'_>, object: &Object<'_>, now: Timestamp) {
        let value = event.change.value.as_deref();
        match value {
            None => {}
            Some(value) if kubernetes::is_encrypted(value) && self.may_be_mark(event.change, object, now) => {
                event.kind = ChangeKind::Suspected;
            }
            Some(value) if kubernetes::is_marked(value) => event.kind = ChangeKind::Marked,
            Some(_) => return,
        }
        if let Some(earlier) = self.marked.get(&event.change.key).filter(|it| it.goes_on(event, now)) {
            event.cause = earlier.cause;
            return;
        }
        let content = value.and_then(Content::of);
        let is_bare_pod = object.is("pods") && content.is_some_and(|it| !it.has_owner());
        let follows_claim = self.claim_deleted_at.is_some_and(|at| now <= at + AFTERMATH);
        let is_reclaimed = object.is_volume() && follows_claim && !content.is_some_and(Content::is_bound);
        event.cause.parent = self.parent(object, now);
        event.cause.is_derived =
            (object.made_by().is_some() && !is_bare_pod) || is_reclaimed || object.is_allocation();
    }

    /// The revision that began the removal of what this object is in or belongs to.
    fn parent(&self, object: &Object<'_>, now: Timestamp) -> Option<i64> {
        for container in [object.namespace_key(), object.definition_key()].into_iter().flatten() {
            if let Some(revision) = self.marked.get(&container).and_then(|it| it.root_cause(now)) {
                return Some(revision);
            }
        }
        let controller = object.made_by()?;
        let mut name = object.name;
        // Each controller appends one part to the name, and a pod may have a ReplicaSet or a Job in between.
        let generations = if object.is("pods") { 2 } else { 1 };
        for _ in 0..=generations {
            let owner = self.owners.get(&Owner::named(name, controller, object));
            if let Some(revision) = owner.and_then(|it| it.root_cause(now)) {
                return Some(revision);
            }
            name = &name[..name.iter().rposition(|byte| *byte == b'-')?];
        }
        None
    }

    fn follow(&mut self, event: &Event<'_>, object: &Object<'_>, now: Timestamp) {
        let key = &event.change.key;
        let lasting =
            |duration: Duration| Followed { cause: event.cause, kind: event.kind, until: now + duration };
        match event.kind {
            ChangeKind::Put => {
                self.marked.remove(key);
                self.deleted.remove(key);
            }
            ChangeKind::Deleted => {
                if let Some(suspected) = self.marked.remove(key).filter(|it| it.kind == ChangeKind::Suspected)
                {
                    remember(&mut self.deleted, key.clone(), suspected);
                }
            }
            ChangeKind::Marked => remember(&mut self.marked, key.clone(), lasting(Duration::MAX)),
            ChangeKind::Suspected => remember(&mut self.marked, key.clone(), lasting(SUSPICION)),
        }
        match (Owner::of(object), event.kind) {
            (Some(owner), ChangeKind::Put) => {
                self.owners.remove(&owner);
            }
            (Some(owner), ChangeKind::Marked | ChangeKind::Deleted) => {
                remember(&mut self.owners, owner, lasting(AFTERMATH))
            }
            _ => {}
        }
        if event.kind == ChangeKind::Deleted && object.is_claim() {
            self.claim_deleted_at = Some(now);
        }
    }
}

/// If too many are followed, the older half is forgotten first.
fn remember<K: Eq + std::hash::Hash>(all: &mut HashMap<K, Followed>, key: K, followed: Followed) {
    if all.len() >= FOLLOWED_MAX {
        let mut begun = Vec::from_iter(all.values().map(|it| it.cause.begun));
        let middle = *begun.select_nth_unstable(FOLLOWED_MAX / 2).1;
        // The namespace or definition whose objects these are is older than all of them.
        all.retain(|_, it| it.cause.begun > middle || Some(it.cause.begun) == followed.cause.parent);
    }
    all.insert(key, followed);
}
