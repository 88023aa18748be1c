//! Groups edits into bursts, and joins them with the deletions of the same command. Pure.
//!
//! Most edits are deliberate, and undoing one of those loses a write. So edits by different tools never share a burst,
//! and time alone does not join them with deletions: that takes an operation of Helm, a tool that prunes after it has
//! applied, or a common transaction.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use super::bursts::{Burst, PAUSE};
use super::deletions::Deletion;
use super::edits::{Edit, MOMENT, first_of_each_key};
use super::finder::Finder;
use super::helm::{Operation, Record, Verb};
use crate::undo::keys::selection::directory;
use crate::undo::keys::summary::Tool;

/// A run of plain keys is cut where a gap is this many times as long as its usual one.
const OUTLIER: u32 = 5;
/// For so long after a burst, the encrypted writes of its objects count as their status during the rollout.
const ROLLOUT: Duration = Duration::from_secs(15);
/// An edit is compared with at most so many bursts.
const CANDIDATES_MAX: usize = 64;

/// A burst of edits while it grows.
struct Group<'a> {
    first: &'a Edit,
    last: &'a Edit,
    tool: Option<&'a Tool>,
    edits: Vec<&'a Edit>,
    keys: HashSet<&'a [u8]>,
    scopes: HashSet<&'a [u8]>,
}

impl<'a> Group<'a> {
    fn new(edit: &'a Edit, scope: &'a [u8]) -> Group<'a> {
        Group {
            first: edit,
            last: edit,
            tool: edit.tool.as_ref(),
            edits: vec![edit],
            keys: HashSet::from([&edit.key[..]]),
            scopes: HashSet::from([scope]),
        }
    }

    fn add(&mut self, edit: &'a Edit, scope: &'a [u8]) {
        if edit.last > self.last.last && !self.may_be_rollout(edit) {
            self.last = edit;
        }
        self.edits.push(edit);
        self.keys.insert(&edit.key);
        self.scopes.insert(scope);
    }

    fn may_be_rollout(&self, edit: &Edit) -> bool {
        edit.may_be_status
            && edit.first.at <= self.last.last.at + ROLLOUT
            && self.keys.contains(&edit.key[..])
    }

    fn distance(&self, edit: &Edit) -> Duration {
        let gap = self.first.first.at.since(edit.last.at).max(edit.first.at.since(self.last.last.at));
        if self.may_be_rollout(edit) { gap.min(MOMENT) } else { gap }
    }

    /// Whether the same command may have made this edit. A command writes each object once.
    fn accepts(&self, edit: &Edit, scope: &[u8]) -> bool {
        let is_repeated = edit.is_readable && self.keys.contains(&edit.key[..]);
        let pause = if edit.tool.is_some() || self.scopes.contains(scope) { PAUSE } else { MOMENT };
        self.first.realm() == edit.realm() && !is_repeated && self.distance(edit) <= pause
    }

    /// Plain keys name no tool, so only its pace tells a script from the writes around it.
    fn into_bursts(mut self) -> Vec<Burst<'a>> {
        self.edits.sort_by_key(|it| it.first);
        let mut gaps =
            Vec::from_iter(self.edits.windows(2).map(|pair| pair[1].first.at.since(pair[0].last.at)));
        gaps.sort_unstable();
        let usual = gaps.get(gaps.len().saturating_sub(1) / 2).copied().unwrap_or_default();
        let pause = MOMENT.max(OUTLIER * usual);
        let runs = self.edits.chunk_by(|one, next| one.is_object || next.first.at <= one.last.at + pause);
        runs.map(|run| Burst { edits: run.to_vec(), ..Burst::starting(run[0].first) }).collect()
    }
}

impl Finder {
    /// All bursts of deletions, of edits, and of both.
    pub fn bursts(&self) -> Vec<Burst<'_>> {
        let mut deletions =
            BTreeMap::from_iter(self.deletion_bursts().into_iter().map(|it| (it.first.revision, it)));
        let mut bursts = Vec::new();
        let mut by_helm = HashSet::new();
        for operation in self.helm.operations() {
            bursts.extend(self.helm_burst(operation, &mut deletions, &mut by_helm));
        }
        let edits = self.edits.notable().filter(|it| !by_helm.contains(&it.first.revision));
        for mut burst in self.group(edits) {
            let end = burst.last().at + PAUSE;
            let mut candidates =
                deletions.range(burst.first.revision..).take_while(|(_, it)| it.first.at <= end);
            let joined =
                candidates.find(|(_, it)| self.is_pruning(it, &burst) || is_same_transaction(it, &burst));
            if let Some(joined) = joined.map(|(first, _)| *first).and_then(|first| deletions.remove(&first)) {
                burst.merge(&joined);
            }
            bursts.push(burst);
        }
        bursts.extend(deletions.into_values());
        bursts
    }

    /// An object's namespace, or a plain key's directory.
    fn scope<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        self.cascades.roots.object(key).map_or(directory(key), |it| it.namespace.unwrap_or_default())
    }

    /// An edit without a tool, such as that of an encrypted Secret, joins the nearest apply, or else others like it.
    fn group<'a>(&self, edits: impl Iterator<Item = &'a Edit>) -> Vec<Burst<'a>> {
        let (named, unnamed): (Vec<_>, Vec<_>) = edits.partition(|it| it.tool.is_some());
        let mut groups = self.chain(named);
        let mut rest = Vec::new();
        for edit in unnamed {
            let scope = self.scope(&edit.key);
            let begun = groups.partition_point(|it| it.first.first.at <= edit.last.at + PAUSE);
            let candidates = groups[..begun].iter_mut().rev().take(CANDIDATES_MAX);
            let applies = candidates
                .filter(|it| it.tool.is_some_and(Tool::applies_manifests) && it.accepts(edit, scope));
            match applies.min_by_key(|it| it.distance(edit)) {
                Some(group) => group.add(edit, scope),
                None => rest.push(edit),
            }
        }
        groups.extend(self.chain(rest));
        groups.into_iter().flat_map(Group::into_bursts).collect()
    }

    /// Groups the edits of each tool that follow closely upon each other.
    fn chain<'a>(&self, edits: Vec<&'a Edit>) -> Vec<Group<'a>> {
        let mut groups: Vec<Group<'a>> = Vec::new();
        for edit in edits {
            let scope = self.scope(&edit.key);
            let candidates = groups.iter_mut().rev().take(CANDIDATES_MAX);
            let fitting = candidates.filter(|it| it.tool == edit.tool.as_ref() && it.accepts(edit, scope));
            match fitting.min_by_key(|it| it.distance(edit)) {
                Some(group) => group.add(edit, scope),
                None => groups.push(Group::new(edit, scope)),
            }
        }
        groups
    }

    /// Whether these deletions are the last step of an apply: of other objects in the namespaces that it has edited.
    fn is_pruning(&self, deletions: &Burst<'_>, apply: &Burst<'_>) -> bool {
        let last = apply.edits.iter().rfind(|it| it.tool.as_ref().is_some_and(Tool::applies_manifests));
        if last.is_none_or(|last| deletions.first.revision < last.last.revision) {
            return false;
        }
        let keys: HashSet<&[u8]> = apply.edits.iter().map(|it| &it.key[..]).collect();
        let scopes: HashSet<&[u8]> = keys.iter().map(|key| self.scope(key)).collect();
        requested(deletions).all(|deletion| {
            self.object(deletion).is_some_and(|it| !it.is_namespace() && !it.is_definition())
                && last.is_some_and(|it| it.realm() == deletion.realm())
                && scopes.contains(self.scope(&deletion.key))
                && !keys.contains(&deletion.key[..])
        })
    }

    /// Takes an operation's bursts out of `deletions`, and adds the revisions of its edits to `claimed`.
    fn helm_burst<'a>(
        &'a self,
        operation: Operation<'a>,
        deletions: &mut BTreeMap<i64, Burst<'a>>,
        claimed: &mut HashSet<i64>,
    ) -> Option<Burst<'a>> {
        let mut burst = Burst { helm: Some(operation), ..Burst::starting(operation.first) };
        let first = operation.first.revision;
        // Somebody else's deletion just before may have begun the burst.
        let earlier = deletions.range(..first).next_back();
        let during = deletions.range(first..).take_while(|(_, it)| operation.spans(it.first));
        let own = earlier.into_iter().chain(during).filter(|(_, it)| self.is_deleted_by(operation, it));
        for first in Vec::from_iter(own.map(|(first, _)| *first)) {
            burst.merge(&deletions.remove(&first)?);
        }
        if matches!(operation.verb, Verb::Uninstall | Verb::MaybeUninstall) && burst.deletions.is_empty() {
            return None;
        }
        for edit in self.edits.within(first..=i64::MAX).take_while(|it| operation.spans(it.first)) {
            if self.is_edited_by(operation, edit)
                && claimed.insert(edit.first.revision)
                && !burst.deletions.iter().any(|it| it.key == edit.key)
            {
                burst.edits.push(edit);
            }
        }
        let has_changes = !burst.edits.is_empty() || !burst.deletions.is_empty();
        (has_changes && operation.verb != Verb::Install).then_some(burst)
    }

    fn is_deleted_by(&self, operation: Operation<'_>, burst: &Burst<'_>) -> bool {
        let during = requested(burst).filter(|it| operation.spans(it.first));
        let objects = Vec::from_iter(during.filter_map(|it| self.object(it)));
        if !objects.iter().any(|it| operation.release.is_beside(*it) && !it.is_namespace()) {
            return false;
        }
        match operation.verb {
            Verb::Install => false,
            // A rollback would not bring back what was in a namespace or on a volume, so those deletions stand alone.
            Verb::Upgrade(_) => {
                let is_hook = requested(burst).all(|it| operation.is_temporary(it));
                (is_hook || self.follows_step_of(operation, burst))
                    && objects.len() == requested(burst).count()
                    && !burst.is_under_way()
                    && !objects.iter().any(|it| it.is_protected())
            }
            Verb::Uninstall => true,
            // Hooks clean up too, but have no workloads or Services.
            Verb::MaybeUninstall => objects.iter().any(|it| it.owns_through().is_some()),
        }
    }

    /// Helm deletes right after it has applied. A deletion while it only waits for the rollout is somebody else's.
    fn follows_step_of(&self, operation: Operation<'_>, burst: &Burst<'_>) -> bool {
        let earlier = self.edits.within(operation.first.revision..=burst.first.revision);
        let step = earlier.filter(|it| self.is_edited_by(operation, it)).last();
        burst.first.at <= step.map_or(operation.first, |it| it.last).at + PAUSE
    }

    fn is_edited_by(&self, operation: Operation<'_>, edit: &Edit) -> bool {
        let Some(object) = self.cascades.roots.object(&edit.key) else { return false };
        if let Some(record) = Record::of(object) {
            return record.release == *operation.release;
        }
        matches!(operation.verb, Verb::Upgrade(_))
            && edit.tool.as_ref().map_or(operation.release.is_beside(object), Tool::is_helm)
    }

    /// Whether one of the edited keys may still exist with other content than before.
    pub fn has_lasting_edits(&self, burst: &Burst<'_>) -> bool {
        first_of_each_key(&burst.edits).iter().any(|edit| match self.values.get(&edit.key) {
            _ if edit.count > 1 => true,
            Some(now) => now.hash() != edit.before.hash(),
            None => !self.values.is_complete,
        })
    }

    /// Whether these edits were made at the time and in the place of those deletions, so that both may be one mistake.
    pub fn is_adjacent(&self, edits: &Burst<'_>, deletions: &Burst<'_>) -> bool {
        let Some(last) = deletions.deletions.last() else { return false };
        if edits.helm.is_some() {
            return false;
        }
        if edits.last().at + PAUSE < deletions.first.at {
            return false;
        }
        if deletions.last_begun().is_none_or(|it| edits.first.at > it.at + PAUSE) {
            return false;
        }
        let scopes: HashSet<&[u8]> = requested(deletions).map(|it| self.scope(&it.key)).collect();
        edits
            .edits
            .iter()
            .any(|it| it.realm() == last.realm() && (!it.is_object || scopes.contains(self.scope(&it.key))))
    }
}

/// The deletions that do not follow from another.
fn requested<'a>(burst: &Burst<'a>) -> impl Iterator<Item = &'a Deletion> {
    burst.deletions.iter().copied().filter(|it| it.parent.is_none())
}

fn is_same_transaction(deletions: &Burst<'_>, edits: &Burst<'_>) -> bool {
    edits.edits.iter().all(|edit| deletions.deletions.binary_search_by_key(&edit.last, |it| it.first).is_ok())
}
