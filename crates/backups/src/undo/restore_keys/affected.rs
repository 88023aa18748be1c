//! Which keys the revisions of a mistake have taken, and what the log shows that a command would miss. Pure.
//!
//! A key that was put between the start of the mistake and its own turn keeps that put. The exception is what goes with
//! its namespace, definition or owner: controllers write such objects because of the deletion, to scale them down or to
//! declare a Job failed, so they all get the values of the one revision before it. So does a record of Helm, whose put
//! is the first step of an uninstall. Kubernetes waits some seconds before it empties a marked namespace, and the puts of
//! that time are kept.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::time::Duration;

use etcd_charm_ports::etcd::{Revision, Stored};

use super::edited::Edited;
use crate::format::names::Point;
use crate::undo::command::{Target, Through};
use crate::undo::detect::bursts::{self, Burst};
use crate::undo::detect::cascade::{ChangeKind, Event};
use crate::undo::detect::deletions::{Deletion, Forgotten};
use crate::undo::detect::finder::Finder;
use crate::undo::detect::helm::Record;
use crate::undo::detect::values::{self, Baseline, Comparison};
use crate::undo::hashed;
use crate::undo::keys::counts::Names;
use crate::undo::keys::kubernetes::Roots;
use crate::undo::keys::selection::Selection;

/// Deletions within this time of the selected ones are named, since they may be part of the mistake.
const NEAR: Duration = Duration::from_mins(1);
/// An encrypted value that was written within this time before the chosen revision may have a mark.
const RECENT: Duration = Duration::from_mins(1);
/// The most keys that the revisions may take, and the most whose puts among them are noticed.
const KEYS_MAX: usize = 3_000_000;
/// The most keys that are named because they were written before they were taken.
const REWRITTEN_MAX: usize = 20_000;
/// The most bytes that are kept of the puts among the revisions.
const PUTS_BYTES_MAX: usize = 16 << 20;

/// The last put of a key before it was taken.
#[derive(Debug)]
struct Put {
    revision: i64,
    value: Vec<u8>,
    /// It was not made between the mark of a namespace and the first removal of its contents.
    may_be_reaction: bool,
}

impl Put {
    /// About how much memory it takes in a map.
    fn bytes(&self) -> usize {
        self.value.len() + 100
    }
}

/// Reads the log around a target's revisions.
#[derive(Debug)]
pub(super) struct Inspection<'a> {
    target: &'a Target,
    finder: Finder,
    affected: Affected,
    /// The last revision up to which the log is whole, from the target's revision on.
    reached: i64,
    /// The log goes on after a hole.
    has_hole: bool,
    /// The revisions of the last moments up to the target's.
    recent: VecDeque<Point>,
}

/// What the log says about a target.
#[derive(Debug, Default)]
pub(super) struct Affected {
    pub roots: Roots,
    /// The last revision of the log that was read.
    pub reached: i64,
    pub edited: Edited,
    /// Helm's command for an upgrade of which the target would undo a part.
    pub helm_command: Option<String>,
    /// The keys that were deleted or marked. It is filled only for a target with `through`.
    keys: HashSet<u64>,
    /// Some of `keys` are not namespaces.
    has_taken_contents: bool,
    /// The selected keys that were put without a lease after the target's revision.
    written: HashSet<u64>,
    /// Their last puts, where those are to come back and there is room for them.
    puts: HashMap<u64, Put>,
    puts_bytes: usize,
    /// Those of `keys` that were put after the target's revision, and before they were taken.
    rewritten: HashSet<u64>,
    /// The names of the first of those.
    pub rewritten_names: BTreeSet<Vec<u8>>,
    /// The keys that these revisions have deleted as a matter of routine, or that are excepted.
    pub routine: Names,
    /// The claims among them, each of which is named once.
    claims_left_out: HashSet<u64>,
    /// The objects that are not among `keys`, but had an encrypted put at about the same time, which may be a mark.
    pub suspected: Names,
    /// The other keys of the same deletion, and of those just before and after it.
    pub missed: Names,
    /// Further deletions that the target does not select, and that were too many to name.
    pub missed_unnamed: Option<Forgotten>,
    /// The parameters for all of the deletion, if the target has only a part.
    pub whole: Option<Target>,
    /// The first revision that is only moments older than the target's.
    pub recent: Option<i64>,
}

impl Affected {
    /// Whether the key was deleted or marked.
    pub fn is_deleted(&self, key: &[u8]) -> bool {
        self.keys.contains(&hashed(key))
    }

    /// Whether the key was put after the target's revision, and before it was taken.
    pub fn is_rewritten(&self, key: &[u8]) -> bool {
        self.rewritten.contains(&hashed(key))
    }

    pub fn count_rewritten(&self) -> u64 {
        self.rewritten.len() as u64
    }

    /// A key of the target's revision with the later put that it is to keep, if there is one.
    pub fn revised(&self, then: Stored) -> Stored {
        match self.puts.get(&hashed(&then.key)) {
            Some(put) if self.is_revised(&then.key) => {
                Stored { value: put.value.clone(), revision: put.revision, ..then }
            }
            _ => then,
        }
    }

    /// Whether the key comes back with a later value than that of the target's revision.
    pub fn is_revised(&self, key: &[u8]) -> bool {
        self.puts.contains_key(&hashed(key)) && self.edited.last(key).is_none()
    }

    fn forget_put(&mut self, key: u64) {
        self.puts_bytes -= self.puts.remove(&key).map_or(0, |put| put.bytes());
    }

    fn note_put(&mut self, key: u64, event: &Event<'_>, revision: i64) {
        if self.keys.contains(&key) || event.change.lease != 0 || self.written.len() >= KEYS_MAX {
            return;
        }
        if event.object.and_then(Record::of).is_some() {
            return;
        }
        self.written.insert(key);
        self.forget_put(key);
        let value = event.change.value.clone().unwrap_or_default();
        let put = Put { revision, value, may_be_reaction: self.has_taken_contents || self.keys.is_empty() };
        let may_be_mark = event.object.is_some_and(|it| it.may_hide_mark(&put.value));
        if !may_be_mark && self.puts_bytes + put.bytes() <= PUTS_BYTES_MAX {
            self.puts_bytes += put.bytes();
            self.puts.insert(key, put);
        }
    }

    /// Takes in a change of a selected key in one of the target's revisions.
    fn note(&mut self, target: &Target, event: &Event<'_>, comparison: &Comparison, revision: i64) {
        let name = &event.change.key;
        let cause = event.cause;
        let key = hashed(name);
        if event.kind == ChangeKind::Put {
            if target.edits && !self.keys.contains(&key) {
                self.edited.note(target, event, comparison);
            }
            return self.note_put(key, event, revision);
        }
        let is_by_controller = cause.is_derived && !cause.parent.is_some_and(|parent| target.spans(parent));
        let is_named = matches!(target.selection, Selection::Key(_));
        if (is_by_controller && !is_named) || !target.has(name, event.object) {
            let is_deleted = event.kind == ChangeKind::Deleted;
            // A claim may be marked in these revisions, and deleted only after them.
            let is_claim = event.object.is_some_and(|it| it.is_claim());
            if is_claim && self.claims_left_out.len() < KEYS_MAX {
                if self.claims_left_out.insert(key) {
                    self.routine.add(name);
                }
            } else if is_deleted {
                self.routine.add(name);
            }
            if is_deleted {
                self.forget_put(key);
            }
            return;
        }
        let is_new = self.keys.len() < KEYS_MAX && self.keys.insert(key);
        let may_be_edit = event.kind == ChangeKind::Suspected && revision > target.revision + 1;
        self.has_taken_contents |= !event.object.is_some_and(|it| it.is_namespace());
        let may_be_reaction = self.puts.get(&key).is_some_and(|put| put.may_be_reaction);
        if may_be_edit || (is_new && cause.parent.is_some() && may_be_reaction) {
            self.forget_put(key);
        }
        let is_rewritten = may_be_edit || (is_new && self.written.contains(&key));
        if !is_rewritten || self.rewritten.len() >= KEYS_MAX {
            return;
        }
        self.rewritten.insert(key);
        if self.rewritten_names.len() < REWRITTEN_MAX {
            self.rewritten_names.insert(name.clone());
        }
    }
}

impl<'a> Inspection<'a> {
    pub fn new(target: &'a Target, baseline: Baseline) -> Inspection<'a> {
        let mut finder = Finder::new(Selection::All, target.selection.clone(), Some(baseline));
        finder.target = Some(target.clone());
        Inspection {
            target,
            finder,
            affected: Affected::default(),
            reached: target.revision,
            has_hole: false,
            recent: VecDeque::new(),
        }
    }

    /// Takes in the next revision.
    pub fn add(&mut self, revision: &Revision) {
        let target = self.target;
        if revision.number <= target.revision {
            let point = Point::of(revision);
            self.recent.push_back(point);
            let old = self.recent.iter().take_while(|earlier| earlier.at + RECENT < point.at).count();
            self.recent.drain(..old);
        } else if revision.number == self.reached + 1 {
            self.reached = revision.number;
        } else {
            self.has_hole = true;
        }
        let is_meant = target.through.is_some() && target.spans(revision.number);
        self.finder.add(revision, |event, comparison| {
            if is_meant && target.selection.has(&event.change.key) {
                self.affected.note(target, event, comparison, revision.number);
            }
        });
    }

    /// Fails if the log lacks one of the target's revisions. `present` is the cluster's revision, if these are its
    /// backups.
    pub fn finish(mut self, present: Option<i64>) -> Result<Affected, String> {
        let is_whole = match self.target.through {
            None => true,
            Some(Through::Revision(last)) => self.reached >= last,
            Some(Through::Latest) => !self.has_hole && present.is_none_or(|present| self.reached >= present),
        };
        let remedy = "omit through= to restore all missing keys of a prefix or namespace instead";
        if !is_whole {
            return Err(format!("the log lacks revision {}; {remedy}", self.reached + 1));
        }
        if self.affected.keys.len() >= KEYS_MAX {
            return Err(format!("these revisions have deleted over {KEYS_MAX} keys; {remedy}"));
        }
        if self.affected.edited.has_overflowed {
            return Err(format!(
                "edits=true compares at most {} keys; specify a longer prefix",
                values::KEYS_MAX
            ));
        }
        self.compare_with_bursts();
        self.affected.helm_command = self.helm_command();
        self.affected.reached = self.reached;
        self.affected.roots = self.finder.cascades.roots;
        self.affected.recent = self.recent.front().map(|point| point.revision);
        Ok(self.affected)
    }

    fn helm_command(&self) -> Option<String> {
        let mut changes = Vec::from_iter(
            self.finder.deletions.all.values().filter(|it| self.covers(it)).map(|it| (it.first, &it.key)),
        );
        if self.target.edits || self.target.through.is_none() {
            changes.extend(
                self.finder
                    .edits
                    .notable()
                    .filter(|it| self.target.spans(it.first.revision))
                    .map(|it| (it.first, &it.key)),
            );
        }
        for operation in self.finder.helm.operations() {
            let Some(command) = operation.command() else { continue };
            let during = changes.iter().filter(|(point, _)| operation.spans(*point));
            let mut objects = during.filter_map(|(_, key)| self.finder.cascades.roots.object(key));
            if objects.any(|it| operation.release.is_beside(it) && !it.is_protected()) {
                return Some(command);
            }
        }
        None
    }

    fn covers(&self, deletion: &Deletion) -> bool {
        deletion.is_selected_by(self.target, &self.finder.cascades.roots)
    }

    /// The deletions at about the time of these, except the routine of other families.
    fn near(&self, covered: &[&Deletion]) -> Vec<&Deletion> {
        if self.target.through.is_none() {
            return Vec::new();
        }
        let Some(from) = covered.iter().map(|it| it.first.at).min() else { return Vec::new() };
        let to = covered.iter().map(|it| it.last.at).max().unwrap_or(from);
        let families: HashSet<&[u8]> = covered.iter().map(|it| it.family()).collect();
        let deletions = &self.finder.deletions;
        let mut near = Vec::new();
        for deletion in deletions.all.values() {
            if deletion.last.at + NEAR < from || deletion.first.at > to + NEAR {
                continue;
            }
            let is_routine = deletions.is_churn(deletion) || deletions.may_have_expired(deletion);
            if !is_routine || families.contains(deletion.family()) {
                near.push(deletion);
            }
        }
        near
    }

    /// The parameters for all of a burst's deletions, and for the edits that the current target reverts.
    fn whole_target(&self, deletions: &Burst<'_>) -> Target {
        let mut burst = deletions.clone();
        let last = self.target.through.map_or(self.target.revision, Through::last);
        for edit in self.finder.edits.within(self.target.revision + 1..=last) {
            let is_reverted = edit.count > 1 || self.affected.edited.last(&edit.key).is_some();
            if self.target.edits && is_reverted {
                burst.first = burst.first.min(edit.first);
                burst.edits.push(edit);
            }
        }
        self.finder.target(&burst)
    }

    /// Finds what is still gone of the bursts that the target has a part of, and of the deletions beside them.
    fn compare_with_bursts(&mut self) {
        let is_left = |it: &&Deletion| it.back < it.count && !self.covers(it);
        let bursts = self.finder.deletion_bursts();
        let covered = Vec::from_iter(self.finder.deletions.all.values().filter(|it| self.covers(it)));
        let mut missed = Vec::new();
        let mut whole = None;
        for burst in &bursts {
            if !burst.deletions.iter().any(|it| self.covers(it)) || !burst.deletions.iter().any(is_left) {
                continue;
            }
            missed.extend(burst.deletions.iter().copied().filter(is_left));
            let may_be_part = self.finder.deletions.forgotten.is_some_and(|it| it.touches(burst));
            if whole.is_none() && !may_be_part {
                whole = Some(self.whole_target(burst));
            }
        }
        let mut suspected = Vec::new();
        for deletion in self.near(&covered).into_iter().filter(is_left) {
            match deletion.kind {
                ChangeKind::Suspected => suspected.push(deletion),
                _ => missed.push(deletion),
            }
        }
        missed.sort_by_key(|it| it.first);
        missed.dedup_by_key(|it| it.first);
        let missed = bursts::names(missed);
        let suspected = bursts::names(suspected);
        self.affected.missed = missed;
        if self.target.through.is_some() {
            self.affected.missed_unnamed = self.finder.deletions.forgotten_unselected;
        }
        self.affected.suspected = suspected;
        self.affected.whole = whole.filter(|whole| whole != self.target);
    }
}
