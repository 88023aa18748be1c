//! The edits and creations of a part of the log, in bounded memory. Pure.
//!
//! The edits of a key that is written all the time, such as a counter or a heartbeat, are routine.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use super::cascade::{ChangeKind, Event};
use super::values::{Comparison, Effect};
use crate::format::names::Point;
use crate::time::Timestamp;
use crate::undo::hashed;
use crate::undo::keys::counts::Names;
use crate::undo::keys::selection::{common, realm};
use crate::undo::keys::summary::{Fingerprint, Tool};

/// The maximum number of edits that are kept, of keys in a [`Latest`], and of keys whose streaks are followed.
const EDITS_MAX: usize = 30_000;
const LATEST_MAX: usize = 10_000;
const STREAKS_MAX: usize = 50_000;
/// The pause that ends a key's streak of edits. A key that is written once a minute stays within it.
const STREAK_PAUSE: Duration = Duration::from_secs(70);
/// A streak is routine after so many edits, or after so many rounds that begin at least `ROUND` apart.
const STREAK_EDITS: u32 = 30;
const STREAK_ROUNDS: u32 = 8;
const ROUND: Duration = Duration::from_secs(5);
/// A program makes its next write within this time.
pub(super) const MOMENT: Duration = Duration::from_secs(1);

/// An edit or creation of one key. If there are very many, it stands for a run of edits of plain keys.
#[derive(Debug)]
pub(crate) struct Edit {
    pub first: Point,
    pub last: Point,
    /// The key, or the prefix that all the keys have in common.
    pub key: Vec<u8>,
    pub count: u64,
    pub tool: Option<Tool>,
    pub before: Fingerprint,
    /// The revision that wrote the previous value, if the fields can be compared.
    pub previous_revision: Option<i64>,
    pub is_object: bool,
    pub is_readable: bool,
    /// The object is encrypted, so this may be a write of its status.
    pub may_be_status: bool,
    /// The length of the prefix that is the API server's root, or a plain key's realm.
    realm: usize,
}

impl Edit {
    fn new(point: Point, event: &Event<'_>, comparison: &Comparison) -> Edit {
        let key = &event.change.key;
        let value = event.change.value.as_deref().unwrap_or_default();
        Edit {
            first: point,
            last: point,
            key: key.clone(),
            count: 1,
            tool: comparison.tool.clone(),
            before: comparison.before.unwrap_or_default(),
            previous_revision: comparison.previous_revision,
            is_object: event.object.is_some(),
            is_readable: comparison.is_readable,
            may_be_status: event.object.is_some_and(|it| it.may_hide_status(value)),
            realm: event.object.map_or(realm(key), |it| it.root).len(),
        }
    }

    pub fn realm(&self) -> &[u8] {
        &self.key[..self.realm]
    }

    pub fn is_by_person(&self) -> bool {
        self.tool.as_ref().is_some_and(Tool::acts_for_people)
    }

    /// Adds the next edit to this run, if it belongs to it.
    fn absorb(&mut self, next: &Edit) -> bool {
        if self.is_object
            || next.is_object
            || self.realm() != next.realm()
            || next.first.at > self.last.at + MOMENT
        {
            return false;
        }
        self.key.truncate(common(&self.key, &next.key).len());
        self.count += next.count;
        self.previous_revision = None;
        self.last = next.last;
        true
    }
}

/// The edits of one key without a long pause.
#[derive(Debug, Default)]
struct Streak {
    first_revision: i64,
    last_at: Timestamp,
    round_at: Timestamp,
    rounds: u32,
    edits: u32,
}

impl Streak {
    fn is_routine(&self) -> bool {
        self.edits >= STREAK_EDITS || self.rounds >= STREAK_ROUNDS
    }

    fn add(&mut self, point: Point) {
        if self.edits == 0 || point.at > self.last_at + STREAK_PAUSE {
            *self = Streak { first_revision: point.revision, ..Streak::default() };
        }
        if point.at >= self.round_at + ROUND {
            self.round_at = point.at;
            self.rounds += 1;
        }
        self.edits = self.edits.saturating_add(1);
        self.last_at = point.at;
    }
}

/// The latest write of some kind to each key that still exists.
#[derive(Debug, Default)]
pub(crate) struct Latest {
    by_key: HashMap<u64, Edit>,
    /// Some writes up to this time were dropped to bound the memory.
    pub overflow_at: Option<Timestamp>,
}

impl Latest {
    /// When the collection is full, it keeps the writes of people first, and then the newest.
    fn insert(&mut self, edit: Edit) {
        self.by_key.insert(hashed(&edit.key), edit);
        if self.by_key.len() < LATEST_MAX {
            return;
        }
        let mut ranks =
            Vec::from_iter(self.by_key.iter().map(|(key, it)| (it.is_by_person(), it.first, *key)));
        for (_, point, key) in ranks.select_nth_unstable(LATEST_MAX / 2).0 {
            self.by_key.remove(key);
            self.overflow_at = self.overflow_at.max(Some(point.at));
        }
    }

    /// Like `insert`, but the fields are compared with the value before the key's first write here, so that a later write
    /// does not hide what an earlier one has changed.
    fn extend(&mut self, mut edit: Edit) {
        if let Some(earlier) = self.by_key.get(&hashed(&edit.key)) {
            edit.previous_revision = earlier.previous_revision;
        }
        self.insert(edit);
    }

    pub fn newest_first(&self) -> Vec<&Edit> {
        let mut all = Vec::from_iter(self.by_key.values());
        all.sort_by_key(|it| (Reverse(it.first), &it.key));
        all
    }
}

/// Collects the edits of consecutive revisions.
#[derive(Debug, Default)]
pub(crate) struct Edits {
    all: Vec<Edit>,
    pub creations: Latest,
    /// The edits that are in no burst, because a controller may have made them.
    pub uncertain: Latest,
    /// The keys that are edited all the time.
    pub frequent: Names,
    /// How many puts could not be compared with a previous value, and when the last was made.
    pub unknown: u64,
    pub last_unknown_at: Timestamp,
    /// Edits up to this time were forgotten for want of memory.
    pub overflow_at: Option<Timestamp>,
    streaks: HashMap<u64, Streak>,
    /// The revisions in which a key's edits have turned out to be routine.
    routine: HashMap<u64, RangeInclusive<i64>>,
}

impl Edits {
    /// Takes in the next change, and corrects its effect if it is a routine edit.
    pub fn add(&mut self, point: Point, event: &Event<'_>, comparison: &mut Comparison) {
        let key = &event.change.key;
        let is_by_person = comparison.tool.as_ref().is_some_and(Tool::is_command_line);
        match comparison.effect {
            Effect::Edited if !is_by_person && self.extends_routine(point, key) => {
                comparison.effect = Effect::Frequent
            }
            Effect::Edited => self.all.push(Edit::new(point, event, comparison)),
            Effect::Created => self.creations.insert(Edit::new(point, event, comparison)),
            Effect::MaybeAutomatic => self.uncertain.extend(Edit::new(point, event, comparison)),
            Effect::Unknown => {
                self.unknown += 1;
                self.last_unknown_at = point.at;
            }
            _ if event.kind == ChangeKind::Deleted => {
                let key = hashed(key);
                self.creations.by_key.remove(&key);
                self.uncertain.by_key.remove(&key);
            }
            _ => {}
        }
        self.bound_edits();
    }

    fn extends_routine(&mut self, point: Point, name: &[u8]) -> bool {
        if self.streaks.len() >= STREAKS_MAX {
            self.streaks.retain(|_, it| it.edits > 1 && point.at <= it.last_at + STREAK_PAUSE);
            if self.streaks.len() > STREAKS_MAX / 2 {
                self.streaks.clear();
            }
        }
        let key = hashed(name);
        let streak = self.streaks.entry(key).or_default();
        streak.add(point);
        if !streak.is_routine() {
            return false;
        }
        if let Some(revisions) = self.routine.get_mut(&key) {
            *revisions = *revisions.start()..=point.revision;
        } else if self.routine.len() < STREAKS_MAX {
            self.routine.insert(key, streak.first_revision..=point.revision);
            self.frequent.add(name);
        }
        true
    }

    fn is_routine(&self, edit: &Edit) -> bool {
        let revisions = self.routine.get(&hashed(&edit.key));
        revisions.is_some_and(|it| it.contains(&edit.first.revision))
            && !edit.tool.as_ref().is_some_and(Tool::is_command_line)
    }

    /// The edits that are not routine, in their order.
    pub fn notable(&self) -> impl Iterator<Item = &Edit> {
        self.all.iter().filter(|edit| !self.is_routine(edit))
    }

    /// The edits that began in these revisions, and were not known to be routine then.
    pub fn within(&self, revisions: RangeInclusive<i64>) -> impl Iterator<Item = &Edit> {
        let start = self.all.partition_point(|it| it.first.revision < *revisions.start());
        self.all[start..].iter().take_while(move |it| it.first.revision <= *revisions.end())
    }

    /// Makes room: routine edits go first, then plain keys lose their names, and then the oldest edits go.
    fn bound_edits(&mut self) {
        if self.all.len() < EDITS_MAX {
            return;
        }
        let mut all = std::mem::take(&mut self.all);
        all.retain(|edit| !self.is_routine(edit));
        if all.len() > EDITS_MAX / 2 {
            all.dedup_by(|next, run| run.absorb(next));
        }
        if let Some(last) = all.drain(..all.len().saturating_sub(EDITS_MAX / 2)).next_back() {
            self.overflow_at = Some(last.last.at);
        }
        self.all = all;
    }
}

/// The first of these edits for each key.
pub(crate) fn first_of_each_key<'a>(edits: &[&'a Edit]) -> Vec<&'a Edit> {
    let mut seen = HashSet::new();
    edits.iter().copied().filter(|it| it.count > 1 || seen.insert(&it.key)).collect()
}
