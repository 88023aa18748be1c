//! The deletions and marks of a part of the log, without a busy cluster's routine, in bounded memory. Pure.
//!
//! Routine is what had a lease, what controllers replace while its owner stays, and what belongs to a family of keys
//! that are created and deleted in turns, such as a queue.

mod bounds;

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;
use std::time::Duration;

use super::cascade::{ChangeKind, Event};
use super::values::{Comparison, Effect, Property};
use crate::format::names::Point;
use crate::time::Timestamp;
use crate::undo::command::Target;
use crate::undo::hashed;
use crate::undo::keys::counts::Tally;
use crate::undo::keys::kubernetes::{Object, Roots};
use crate::undo::keys::selection::{common, directory, first_part, realm, shown};
use crate::undo::keys::summary::Fingerprint;
pub(crate) use bounds::Forgotten;

/// The most keys whose puts are remembered, in each of two generations.
const WRITTEN_MAX: usize = 200_000;
/// The most deleted keys of which it is noticed that they are put again.
const GONE_MAX: usize = 900_000;
/// The most families whose keys are watched coming and going.
const FAMILIES_MAX: usize = 20_000;
/// After so many turns of creation and deletion, a family's deletions are routine.
const TURNS: u32 = 3;
/// Revisions whose deletions differ by this factor do not belong together: a range was deleted amid the usual work.
const LEAP: u64 = 10;

/// One key that was marked or deleted, or all keys that one revision has deleted. If there are very many deletions, it
/// stands for a run of them in one family.
#[derive(Debug)]
pub(crate) struct Deletion {
    pub first: Point,
    /// The last mark or the deletion.
    pub last: Point,
    /// The start of the last deletion in a run; otherwise the same as `first`.
    pub last_begun: Point,
    /// The key, or the prefix that all the keys have in common.
    pub key: Vec<u8>,
    pub count: u64,
    /// The most keys that one revision has deleted.
    pub per_revision: u64,
    /// How many first parts the keys of one revision have, or those of a run of revisions that each have several. A first
    /// part counts again if other keys lie between its keys.
    pub first_parts: u64,
    /// How many of the keys were put again, or have lost their mark.
    pub back: u64,
    /// A client has created one of the keys again.
    is_recreated: bool,
    /// The hashes of the deleted values and of those that came back, combined so that equal ones cancel out.
    balance: u64,
    /// The last thing that was done to remove the key.
    pub kind: ChangeKind,
    /// The first revision of the deletion from which this one follows.
    pub parent: Option<i64>,
    pub is_derived: bool,
    /// One of the keys is an object of Kubernetes.
    pub has_objects: bool,
    /// The length of the prefix that is the key's family.
    family: usize,
    /// The length of the prefix that is the API server's root, or a plain key's realm.
    realm: usize,
    /// When the oldest of the keys was first put; `None` if the log shows no put of one of them.
    first_put: Option<Point>,
    /// Neither the log nor the baseline shows whether one of the keys had a lease.
    is_lease_unknown: bool,
    /// When the key was created, if it is a single one and the log shows that.
    pub created: Option<Point>,
}

impl Deletion {
    /// Whether keys exist again, but with other values, or with values that cannot be compared.
    pub fn is_replaced(&self) -> bool {
        self.is_recreated && self.balance != 0
    }

    pub fn family(&self) -> &[u8] {
        &self.key[..self.family]
    }

    pub fn realm(&self) -> &[u8] {
        &self.key[..self.realm]
    }

    /// The object that was removed, unless a revision has deleted several. For a run, only the name is incomplete.
    pub fn object(&self, roots: &Roots) -> Option<Object<'_>> {
        if self.per_revision == 1 { roots.object(&self.key) } else { None }
    }

    /// Whether a single revision has deleted keys with different first parts. `key` then has no whole first part.
    pub fn spans_first_parts(&self) -> bool {
        self.first_parts > 1
    }

    /// Whether one of the two has deleted far more keys in one revision than the other.
    pub fn leaps_to(&self, next: &Deletion) -> bool {
        self.per_revision.max(next.per_revision) >= LEAP * self.per_revision.min(next.per_revision)
    }

    /// Whether the target's command restores these keys.
    pub fn is_selected_by(&self, target: &Target, roots: &Roots) -> bool {
        let has_all = self.count == 1 || target.selection.has_all_below(&self.key);
        has_all && target.spans(self.first.revision) && target.has(&self.key, self.object(roots))
    }

    /// Whether one of a run's keys may begin with this longer prefix. None of them is in a narrower family.
    pub fn may_have_key_below(&self, prefix: &[u8]) -> bool {
        prefix.starts_with(&self.key) && plain_family(prefix).len() <= self.family
    }
}

/// A plain key's directory, up to the first part that looks like an id, as in `/jobs/17/state`.
fn plain_family(key: &[u8]) -> &[u8] {
    let mut end = 0;
    for part in directory(key).split_inclusive(|byte| b"/:".contains(byte)) {
        let digits = part.iter().filter(|byte| byte.is_ascii_digit()).count();
        let is_first = end <= 1;
        if !is_first && (digits >= 3 || part[0].is_ascii_digit()) {
            break;
        }
        end += part.len();
    }
    &key[..end]
}

/// The prefix that a key shares with those that the same program makes: an object's name ends with a generated part.
fn family<'a>(key: &'a [u8], object: Option<Object<'_>>) -> &'a [u8] {
    let Some(object) = object else { return plain_family(key) };
    let generated = object.name.iter().rev().position(|byte| b"-.".contains(byte)).unwrap_or(0);
    &key[..key.len() - generated]
}

#[derive(Debug, Clone, Copy)]
struct Written {
    first: Point,
    has_lease: bool,
    /// The first put has created the key.
    is_new: bool,
}

#[derive(Debug, Default)]
struct Family {
    /// How often a key was first put after the last turn, and then deleted.
    turns: u32,
    /// The revision of the last turn, or else of the first deletion.
    turned: i64,
    deletions: u64,
    /// The deletions of keys whose put the log shows.
    of_new_keys: u64,
    /// The fewest keys that one revision has deleted.
    fewest: u64,
    longest_life: Duration,
    /// The lives of all of its new keys together, and when the last of them ended.
    lives: Duration,
    last_at: Timestamp,
    puts_with_lease: u64,
    puts_without_lease: u64,
}

/// Collects the deletions of consecutive revisions.
#[derive(Debug, Default)]
pub(crate) struct Deletions {
    /// By their first revisions.
    pub all: BTreeMap<i64, Deletion>,
    /// The deletions that were routine and are not in `all`, by resource or directory.
    pub routine: Tally,
    /// The families of the routine deletions that were dropped from `all`, each with the revisions of those.
    pub dropped_routine: BTreeMap<Vec<u8>, RangeInclusive<i64>>,
    /// The other deletions that were dropped from `all`.
    pub forgotten: Option<Forgotten>,
    /// The forgotten deletions that the finder's target does not select.
    pub forgotten_unselected: Option<Forgotten>,
    /// Deletions up to this time were forgotten, or their keys' return was not noticed, for want of memory.
    pub overflow_at: Option<Timestamp>,
    begun_at: Option<Timestamp>,
    /// The first revision of the deletion whose keys the current revision has deleted.
    ending: Option<i64>,
    /// The hash of the first part of the last key that was deleted.
    last_first_part: u64,
    written: HashMap<u64, Written>,
    written_earlier: HashMap<u64, Written>,
    /// The deletion of each key that is deleted or marked.
    gone: HashMap<u64, i64>,
    /// The deletion of each key that a client has created again.
    recreated: HashMap<u64, i64>,
    families: HashMap<u64, Family>,
}

impl Deletions {
    /// Takes in the next change of the revision `point`.
    pub fn add(&mut self, point: Point, event: &Event<'_>, comparison: &Comparison) {
        self.begun_at.get_or_insert(point.at);
        let key = hashed(&event.change.key);
        let cause = event.cause;
        self.follow_recreated(key, comparison);
        let goes_on = self.update_earlier(point, key, event, comparison);
        if event.kind == ChangeKind::Put {
            return self.note_put(point, key, event, comparison.effect);
        }
        let written = self.written.remove(&key).or(self.written_earlier.remove(&key));
        if event.kind == ChangeKind::Suspected {
            self.note_put(point, key, event, comparison.effect);
        }
        if goes_on {
            return;
        }
        let had_lease = event.object.is_some_and(|it| it.expires())
            || written.is_some_and(|it| it.has_lease)
            || comparison.previous_property == Some(Property::Leased);
        let is_routine = had_lease || (cause.is_derived && cause.parent.is_none());
        if !is_routine {
            self.note_deletion(point, key, event, written);
            if let Some(deletion) = self.all.get_mut(&point.revision) {
                deletion.balance ^= share(key, comparison.before);
                deletion.is_lease_unknown |= written.is_none() && comparison.before.is_none();
            }
        } else if event.kind == ChangeKind::Deleted {
            self.routine.add(kind(&event.change.key, event.object), 1);
        }
    }

    /// A key that was created anew may still get its deleted value, from a client or from `restore-keys`.
    fn follow_recreated(&mut self, key: u64, comparison: &Comparison) {
        let Some(deletion) = self.recreated.get(&key).and_then(|begun| self.all.get_mut(begun)) else {
            return;
        };
        if comparison.after.is_some() {
            deletion.balance ^= share(key, comparison.before) ^ share(key, comparison.after);
        }
        let is_put_back = comparison.effect == Effect::PutBack;
        if is_put_back && deletion.count == 1 {
            deletion.is_recreated = false;
        }
        if is_put_back || comparison.after.is_none() || deletion.balance == 0 {
            self.recreated.remove(&key);
        }
    }

    /// Notes a change of a key that is deleted or marked. Returns whether it is a further step of the same deletion.
    fn update_earlier(&mut self, point: Point, key: u64, event: &Event<'_>, comparison: &Comparison) -> bool {
        let Some(deletion) = self.gone.get(&key).and_then(|begun| self.all.get_mut(begun)) else {
            return false;
        };
        if event.kind != ChangeKind::Put && deletion.first.revision == event.cause.begun {
            deletion.last = point;
            deletion.kind = event.kind;
            self.ending = (event.kind == ChangeKind::Deleted).then_some(event.cause.begun);
            return true;
        }
        match event.kind {
            ChangeKind::Deleted => deletion.kind = ChangeKind::Deleted,
            _ => {
                deletion.back += 1;
                deletion.balance ^= share(key, comparison.after);
                if deletion.kind == ChangeKind::Deleted && comparison.effect != Effect::PutBack {
                    deletion.is_recreated = true;
                    if self.recreated.len() < WRITTEN_MAX {
                        self.recreated.insert(key, deletion.first.revision);
                    }
                }
            }
        }
        self.gone.remove(&key);
        false
    }

    fn note_put(&mut self, point: Point, key: u64, event: &Event<'_>, effect: Effect) {
        if event.object.is_some_and(|it| it.expires()) {
            return;
        }
        if self.written.len() >= WRITTEN_MAX {
            self.written_earlier = std::mem::take(&mut self.written);
        }
        let has_lease = event.change.lease != 0;
        let fresh = Written { first: point, has_lease, is_new: effect == Effect::Created };
        let written = self.written_earlier.get(&key).copied().unwrap_or(fresh);
        self.written.entry(key).or_insert(written).has_lease = has_lease;
        if event.object.is_none() {
            let family = self.family_mut(hashed(plain_family(&event.change.key)));
            family.puts_with_lease += u64::from(has_lease);
            family.puts_without_lease += u64::from(!has_lease);
        }
    }

    fn family_mut(&mut self, family: u64) -> &mut Family {
        if self.families.len() >= FAMILIES_MAX {
            self.families.retain(|_, it| it.turns > 0);
            if self.families.len() > FAMILIES_MAX / 2 {
                self.families.clear();
            }
        }
        self.families.entry(family).or_default()
    }

    fn note_deletion(&mut self, point: Point, key: u64, event: &Event<'_>, written: Option<Written>) {
        let first_put = written.map(|it| it.first);
        let name = &event.change.key;
        if self.gone.len() >= GONE_MAX {
            self.gone.clear();
            self.overflow_at = Some(point.at);
        }
        self.gone.insert(key, point.revision);
        self.ending = (event.kind == ChangeKind::Deleted).then_some(point.revision);
        let previous_first_part = std::mem::replace(&mut self.last_first_part, hashed(first_part(name)));
        if let Some(deletion) = self.all.get_mut(&point.revision) {
            deletion.first_parts += u64::from(previous_first_part != self.last_first_part);
            deletion.key.truncate(common(&deletion.key, name).len());
            deletion.count += 1;
            deletion.per_revision += 1;
            deletion.family = plain_family(&deletion.key).len();
            deletion.realm = deletion.realm.min(deletion.key.len());
            deletion.first_put = deletion.first_put.min(first_put);
            deletion.created = None;
            deletion.has_objects |= event.object.is_some();
            return;
        }
        let deletion = Deletion {
            first: point,
            last: point,
            last_begun: point,
            key: name.clone(),
            count: 1,
            per_revision: 1,
            first_parts: 1,
            back: 0,
            is_recreated: false,
            balance: 0,
            kind: event.kind,
            parent: event.cause.parent,
            is_derived: event.cause.is_derived,
            has_objects: event.object.is_some(),
            family: family(name, event.object).len(),
            realm: event.object.map_or(realm(name), |it| it.root).len(),
            first_put,
            is_lease_unknown: false,
            created: written.filter(|it| it.is_new).map(|it| it.first),
        };
        self.all.insert(point.revision, deletion);
    }

    /// Ends a revision, once all of its changes are added.
    pub fn end_revision(&mut self, point: Point) {
        let ended = self.ending.take().and_then(|begun| self.all.get(&begun));
        let Some(deletion) = ended.filter(|it| !it.is_derived) else { return };
        let count = deletion.per_revision;
        let first_put = deletion.first_put;
        let family = self.family_mut(hashed(deletion.family()));
        if family.deletions == 0 {
            family.turned = point.revision;
            family.fewest = count;
        }
        family.deletions += 1;
        family.fewest = family.fewest.min(count);
        if let Some(put) = first_put {
            family.of_new_keys += 1;
            let life = point.at.since(put.at);
            family.longest_life = family.longest_life.max(life);
            family.lives = family.lives.saturating_add(life);
            family.last_at = point.at;
            if put.revision > family.turned {
                family.turns += 1;
                family.turned = point.revision;
            }
        }
    }

    /// Whether keys like this one come and go all the time, or it follows from the deletion of such a key.
    pub fn is_churn(&self, deletion: &Deletion) -> bool {
        let top = deletion.parent.and_then(|parent| self.all.get(&parent)).unwrap_or(deletion);
        let Some(family) = self.families.get(&hashed(top.family())) else { return false };
        // The keys that are deleted first were put before the log that is read.
        let begun = self.begun_at.unwrap_or_default();
        let is_early = top.first.at <= begun + 2 * family.longest_life;
        // An edit looks like a creation, but the keys that were only edited have lived for much of the log.
        let watched = family.last_at.since(begun);
        let mean_life = family.lives / u32::try_from(family.of_new_keys.max(1)).unwrap_or(u32::MAX);
        family.turns >= TURNS
            && mean_life <= watched / TURNS
            && 2 * family.of_new_keys >= family.deletions
            && top.per_revision < LEAP * family.fewest
            && (top.first_put.is_some() || is_early)
    }

    /// Whether the keys probably had a lease. If their last put is unknown, their family tells.
    pub fn may_have_expired(&self, deletion: &Deletion) -> bool {
        let Some(family) = self.families.get(&hashed(deletion.family())) else { return false };
        deletion.is_lease_unknown
            && family.puts_without_lease == 0
            && deletion.per_revision <= family.puts_with_lease
    }
}

/// What a key with this value adds to a deletion's balance.
fn share(key: u64, value: Option<Fingerprint>) -> u64 {
    value.map_or(0, |it| it.hash().wrapping_mul(key | 1))
}

/// What a key is counted under: its resource, or else its family.
fn kind(key: &[u8], object: Option<Object<'_>>) -> String {
    shown(object.map_or(plain_family(key), |it| it.resource))
}
