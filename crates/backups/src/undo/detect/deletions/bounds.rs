//! Keeps the number of deletions bounded. Pure.
//!
//! Routine deletions go first. Then the runs within each family are merged, which loses only the names of their keys.
//! A merge across families would widen the prefix of the command. So if there are still too many, the oldest small
//! deletions are forgotten, and the output has to say that.

use std::collections::{HashMap, HashSet};

use super::{Deletion, Deletions, FAMILIES_MAX};
use crate::format::names::Point;
use crate::undo::command::Target;
use crate::undo::detect::bursts::{Burst, DIRECTORY_PAUSE, PAUSE};
use crate::undo::detect::cascade::ChangeKind;
use crate::undo::keys::kubernetes::Roots;
use crate::undo::keys::selection::{common, shown};

/// This many deletions are always kept.
const KEPT: usize = 50_000;
/// Room is made at this many, so that it is not made for each further deletion.
const DELETIONS_MAX: usize = 60_000;
/// The objects of a smaller family keep their names, which Helm's operations and the preview need.
const MERGED_OBJECTS_MIN: u64 = 100;

/// Deletions that may be part of a mistake, but of which only the number and the period are known.
#[derive(Debug, Clone, Copy, derive_more::Display)]
#[display("{count} more deletions in revisions {} to {}", first.revision, last.revision)]
pub(crate) struct Forgotten {
    pub first: Point,
    pub last: Point,
    pub count: u64,
}

impl Forgotten {
    fn with(earlier: Option<Forgotten>, deletion: &Deletion) -> Forgotten {
        let earlier = earlier.unwrap_or(Forgotten { first: deletion.first, last: deletion.last, count: 0 });
        Forgotten {
            first: earlier.first.min(deletion.first),
            last: earlier.last.max(deletion.last),
            count: earlier.count + deletion.count,
        }
    }

    /// Whether some of the deletions may belong to this burst.
    pub fn touches(&self, burst: &Burst<'_>) -> bool {
        !burst.deletions.is_empty()
            && burst.first.at <= self.last.at + DIRECTORY_PAUSE
            && self.first.at <= burst.last().at + DIRECTORY_PAUSE
    }

    /// Whether the burst is probably only the end of a mistake.
    pub fn leads_into(&self, burst: &Burst<'_>) -> bool {
        self.touches(burst) && self.first < burst.first && self.last < burst.last()
    }
}

/// What the deletions of a run have in common.
#[derive(PartialEq, Eq, Hash)]
struct RunKind {
    family: Vec<u8>,
    realm: Vec<u8>,
    spans_first_parts: bool,
    parent: Option<i64>,
    has_objects: bool,
    is_derived: bool,
    is_lease_unknown: bool,
    /// A run must be wholly inside the target or wholly outside, so that the preview can say what is left out.
    is_selected: bool,
}

impl RunKind {
    fn of(deletion: &Deletion, is_selected: bool) -> RunKind {
        let Deletion { parent, has_objects, is_derived, is_lease_unknown, .. } = *deletion;
        let (family, realm) = (deletion.family().to_vec(), deletion.realm().to_vec());
        let spans_first_parts = deletion.spans_first_parts();
        RunKind {
            family,
            realm,
            spans_first_parts,
            parent,
            has_objects,
            is_derived,
            is_lease_unknown,
            is_selected,
        }
    }
}

impl Deletion {
    fn is_continued_by(&self, next: &Deletion) -> bool {
        next.first.at <= self.last_begun.at + PAUSE && !self.leaps_to(next)
    }

    fn absorb(&mut self, next: &Deletion) {
        self.last = self.last.max(next.last);
        self.last_begun = self.last_begun.max(next.last_begun);
        self.key.truncate(common(&self.key, &next.key).len());
        self.count += next.count;
        if next.spans_first_parts() {
            self.first_parts += next.first_parts;
        }
        self.per_revision = self.per_revision.max(next.per_revision);
        self.back += next.back;
        self.is_recreated |= next.is_recreated;
        self.balance ^= next.balance;
        self.first_put = self.first_put.min(next.first_put);
        self.created = None;
    }
}

impl Deletions {
    /// Makes room if too many deletions are kept. `target` has the parameters of `restore-keys`, if that is running.
    pub fn stay_bounded(&mut self, roots: &Roots, target: Option<&Target>) {
        if self.all.len() < DELETIONS_MAX {
            return;
        }
        self.drop_routine();
        let is_selected = |it: &Deletion| target.is_some_and(|target| it.is_selected_by(target, roots));
        let merged = if self.all.len() > KEPT { self.merge_runs(roots, is_selected) } else { HashMap::new() };
        if self.all.len() > KEPT {
            self.forget_oldest(is_selected);
        }
        for by_key in [&mut self.gone, &mut self.recreated] {
            by_key.retain(|_, begun| {
                *begun = merged.get(begun).copied().unwrap_or(*begun);
                self.all.contains_key(begun)
            });
        }
    }

    fn drop_routine(&mut self) {
        let churn =
            Vec::from_iter(self.all.values().filter(|it| self.is_churn(it)).map(|it| it.first.revision));
        for deletion in churn.iter().filter_map(|revision| self.all.remove(revision)) {
            let family = deletion.family();
            self.routine.add(shown(family), deletion.count);
            let last = deletion.last.revision;
            if let Some(revisions) = self.dropped_routine.get_mut(family) {
                *revisions = *revisions.start()..=last.max(*revisions.end());
            } else if self.dropped_routine.len() < FAMILIES_MAX {
                self.dropped_routine.insert(family.to_vec(), deletion.first.revision..=last);
            }
        }
    }

    /// The first revisions of the deletions from which others follow. Each says where a large deletion began.
    fn parents(&self) -> HashSet<i64> {
        self.all.values().filter_map(|it| it.parent).collect()
    }

    /// The first revisions of the finished deletions whose names are not needed.
    fn mergeable(&self, roots: &Roots) -> Vec<i64> {
        let parents = self.parents();
        let mut sizes: HashMap<&[u8], u64> = HashMap::new();
        for deletion in self.all.values().filter(|it| it.has_objects) {
            *sizes.entry(deletion.family()).or_default() += deletion.count;
        }
        let is_mergeable = |deletion: &&Deletion| {
            deletion.kind == ChangeKind::Deleted
                && !parents.contains(&deletion.first.revision)
                && !deletion.object(roots).is_some_and(|it| it.is_protected())
                && (!deletion.has_objects || sizes[deletion.family()] >= MERGED_OBJECTS_MIN)
        };
        self.all.values().filter(is_mergeable).map(|it| it.first.revision).collect()
    }

    /// Returns, for the first revision of each deletion that has joined a run, the first revision of that run.
    fn merge_runs(&mut self, roots: &Roots, is_selected: impl Fn(&Deletion) -> bool) -> HashMap<i64, i64> {
        let mut merged = HashMap::new();
        let mut open: HashMap<RunKind, i64> = HashMap::new();
        for revision in self.mergeable(roots) {
            let Some(next) = self.all.remove(&revision) else { continue };
            let begun = open.entry(RunKind::of(&next, is_selected(&next))).or_insert(revision);
            match self.all.get_mut(begun) {
                Some(run) if run.is_continued_by(&next) => {
                    run.absorb(&next);
                    merged.insert(revision, *begun);
                }
                _ => {
                    *begun = revision;
                    self.all.insert(revision, next);
                }
            }
        }
        merged
    }

    fn forget_oldest(&mut self, is_selected: impl Fn(&Deletion) -> bool) {
        let parents = self.parents();
        let rank = |it: &Deletion| (parents.contains(&it.first.revision), it.count, it.first);
        let mut ranks = Vec::from_iter(self.all.values().map(rank));
        ranks.sort_unstable();
        for (_, _, first) in &ranks[..ranks.len() - KEPT] {
            let Some(deletion) = self.all.remove(&first.revision) else { continue };
            self.overflow_at = self.overflow_at.max(Some(deletion.last.at));
            self.forgotten = Some(Forgotten::with(self.forgotten, &deletion));
            if !is_selected(&deletion) {
                self.forgotten_unselected = Some(Forgotten::with(self.forgotten_unselected, &deletion));
            }
        }
    }
}
