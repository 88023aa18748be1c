//! Finds the parameters that select a burst, and as little else as they can. Pure.

use std::collections::{BTreeSet, HashSet};

use super::bursts::Burst;
use super::deletions::Deletion;
use super::finder::Finder;
use crate::undo::command::{TYPABLE_MAX, Target, Through, selecting, typable};
use crate::undo::keys::kubernetes::{Object, Roots};
use crate::undo::keys::selection::{Selection, common, directory, first_part};

impl Finder {
    pub fn target(&self, burst: &Burst<'_>) -> Target {
        let own = Own::of(burst, &self.cascades.roots);
        let is_of_namespace = burst.deletions.first().is_some_and(|it| self.is_namespace(it));
        let selection = self.narrowest(&own, is_of_namespace);
        let first = burst.first.revision;
        let last_deletion = burst.last_begun().map_or(first, |it| it.revision);
        let last = burst.edits.last().map_or(first, |it| it.last.revision).max(last_deletion);
        let edits = !burst.edits.is_empty();
        let is_open = burst.is_under_way() && is_of_namespace && selection.root().is_some() && !edits;
        let through = if is_open { Through::Latest } else { Through::Revision(last) };
        let mut target =
            Target { selection, revision: first - 1, through: Some(through), edits, except: Vec::new() };
        if !is_open {
            target.except = self.beside(&own, &target, last);
        }
        target
    }

    fn narrowest(&self, own: &Own<'_>, is_of_namespace: bool) -> Selection {
        let shared = own.keys.iter().copied().reduce(|shared, key| common(shared, key)).unwrap_or_default();
        let mut choices = Vec::new();
        if own.ranges.is_empty() {
            if own.keys.len() == 1 && own.runs.is_empty() && !is_of_namespace {
                choices.push(Selection::Key(shared.to_vec()));
            }
            let first = own.keys.first().and_then(|key| self.cascades.roots.object(key));
            if let Some(Object { root, namespace: Some(name), .. }) = first {
                let namespace = Selection::Namespace { root: root.into(), name: name.into() };
                if own.keys.iter().all(|key| namespace.has(key)) {
                    choices.push(namespace);
                }
            }
        }
        if self.selection.has_all_below(directory(shared)) {
            choices.push(Selection::Prefix(directory(shared).into()));
        }
        let typable = choices.into_iter().find(|it| selecting(it).is_some());
        typable.unwrap_or_else(|| self.selection.clone())
    }

    /// Prefixes for the other keys that were being changed during the burst, as many as a command has room for.
    fn beside(&self, own: &Own<'_>, target: &Target, last: i64) -> Vec<String> {
        // For each of those keys, the prefixes that would except it, the widest first.
        let mut others: Vec<Vec<&[u8]>> = Vec::new();
        if target.edits {
            let edits = self.edits.within(target.revision + 1..=last);
            others.extend(edits.filter(|it| target.selection.has(&it.key)).map(|it| vec![&it.key[..]]));
        }
        for (revision, other) in self.deletions.all.range(..=last) {
            let is_over = other.last.revision <= target.revision;
            if is_over || own.deletions.contains(revision) || !target.selection.has(&other.key) {
                continue;
            }
            // A namespace's objects are excepted with it.
            let parent = other.parent.and_then(|parent| self.deletions.all.get(&parent));
            let namespace = parent.filter(|it| self.is_namespace(it));
            let application = if other.has_objects { other.realm() } else { first_part(&other.key) };
            let narrower = namespace.into_iter().chain([other]).flat_map(|it| [it.family(), &it.key[..]]);
            others.push([application].into_iter().chain(narrower).collect());
        }
        for (family, revisions) in &self.deletions.dropped_routine {
            if *revisions.start() <= last
                && *revisions.end() > target.revision
                && target.selection.has(family)
            {
                others.push(vec![first_part(family), family]);
            }
        }
        let mut prefixes = BTreeSet::new();
        let mut bytes = 0;
        for choices in others {
            let mut fitting =
                choices.into_iter().filter(|prefix| !own.has_key_below(prefix)).filter_map(typable);
            let Some(prefix) = fitting.find(|text| !text.contains(',')) else { continue };
            if bytes + prefix.len() < TYPABLE_MAX && prefixes.insert(prefix) {
                bytes += prefix.len() + 1;
            }
        }
        prefixes.into_iter().map(str::to_owned).collect()
    }
}

/// What a burst's command must select, and must not except.
#[derive(Default)]
struct Own<'a> {
    /// The first revisions of its deletions.
    deletions: HashSet<i64>,
    /// Its keys, and the prefixes of `ranges` and `runs`.
    keys: BTreeSet<&'a [u8]>,
    /// The keys of the namespaces that those are in.
    namespaces: BTreeSet<Vec<u8>>,
    /// The prefixes of the keys that it has changed several at a time.
    ranges: Vec<&'a [u8]>,
    /// Its merged deletions of single keys.
    runs: Vec<&'a Deletion>,
}

impl<'a> Own<'a> {
    fn of(burst: &Burst<'a>, roots: &Roots) -> Own<'a> {
        let mut own = Own::default();
        for deletion in &burst.deletions {
            own.deletions.insert(deletion.first.revision);
            own.add(&deletion.key, deletion.per_revision, roots);
            if deletion.per_revision == 1 && deletion.count > 1 {
                own.runs.push(deletion);
            }
        }
        for edit in &burst.edits {
            own.add(&edit.key, edit.count, roots);
        }
        own
    }

    fn add(&mut self, key: &'a [u8], count: u64, roots: &Roots) {
        self.keys.insert(key);
        if count > 1 {
            self.ranges.push(key);
        } else {
            self.namespaces.extend(roots.object(key).and_then(|it| it.namespace_key()));
        }
    }

    fn has_key_below(&self, prefix: &'a [u8]) -> bool {
        self.keys.range(prefix..).next().is_some_and(|key| key.starts_with(prefix))
            || self.namespaces.range(prefix.to_vec()..).next().is_some_and(|key| key.starts_with(prefix))
            || self.ranges.iter().any(|range| prefix.starts_with(range))
            || self.runs.iter().any(|run| run.may_have_key_below(prefix))
    }
}
