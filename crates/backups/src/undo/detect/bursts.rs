//! Groups deletions into bursts, each of which may be one mistake, and finds the parameters that select a burst. Pure.
//!
//! A deletion belongs with the one from which it follows, however much later it comes. Others belong together if one
//! follows closely upon the other.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use etcd_charm_ports::etcd::Revision;

use super::cascade::{Cascades, ChangeKind, Event};
use super::deletions::{Deletion, Deletions, LEAP};
use crate::format::names::Point;
use crate::time::Timestamp;
use crate::undo::command::{TYPABLE_MAX, Target, Through, selecting, typable};
use crate::undo::keys::counts::Names;
use crate::undo::keys::kubernetes::Object;
use crate::undo::keys::selection::{Selection, common, directory};

/// The pause that ends a burst, and the one that ends it between keys of one directory.
const PAUSE: Duration = Duration::from_secs(5);
const DIRECTORY_PAUSE: Duration = Duration::from_secs(15);

/// Reads the log, and finds the bursts among the selected keys.
#[derive(Debug)]
pub(crate) struct Finder {
    pub selection: Selection,
    pub cascades: Cascades,
    pub deletions: Deletions,
}

/// Deletions that belong together, in the order of their first revisions.
#[derive(Debug)]
pub(crate) struct Burst<'a> {
    /// The first deletion, which `deletions` has too.
    pub head: &'a Deletion,
    pub deletions: Vec<&'a Deletion>,
}

/// The burst that a deletion in some realm would join.
struct Lane<'a> {
    burst: usize,
    last: &'a Deletion,
    at: Timestamp,
}

impl Lane<'_> {
    fn goes_on_with(&self, next: &Deletion) -> bool {
        let is_beside = directory(&self.last.key) == directory(&next.key);
        let pause = if is_beside { DIRECTORY_PAUSE } else { PAUSE };
        let leaps = self.last.count.max(next.count) >= LEAP * self.last.count.min(next.count);
        next.first.at <= self.at + pause && !leaps
    }
}

impl Finder {
    pub fn new(selection: Selection) -> Finder {
        let mut cascades = Cascades::default();
        if let Some(root) = selection.root() {
            cascades.roots.add(root);
        }
        Finder { selection, cascades, deletions: Deletions::default() }
    }

    /// Takes in the next revision. `watch` sees each change of a selected key.
    pub fn add(&mut self, revision: &Revision, mut watch: impl FnMut(&Event<'_>)) {
        let point = Point::of(revision);
        for change in &revision.changes {
            if !self.selection.has(&change.key) {
                self.cascades.roots.learn(&change.key, change.value.as_deref().unwrap_or_default());
            } else if let Some(event) = self.cascades.read(revision, change) {
                self.deletions.add(point, &event);
                watch(&event);
            }
        }
        self.deletions.end_revision(point);
        self.deletions.stay_bounded();
    }

    /// The object that was removed, if it was a single one.
    pub fn object<'a>(&self, deletion: &'a Deletion) -> Option<Object<'a>> {
        if deletion.count == 1 { self.cascades.roots.object(&deletion.key) } else { None }
    }

    fn is_namespace(&self, deletion: &Deletion) -> bool {
        self.object(deletion).is_some_and(|it| it.is_namespace())
    }

    /// The encrypted puts that have not turned out to be marks: neither their keys nor what depends on them was deleted.
    pub fn unconfirmed(&self) -> HashSet<i64> {
        let all = &self.deletions.all;
        let suspected = all.values().filter(|it| it.kind == ChangeKind::Suspected && it.parent.is_none());
        let mut unconfirmed = HashSet::from_iter(suspected.map(|it| it.first.revision));
        let deleted = all.values().filter(|it| it.kind == ChangeKind::Deleted && !it.is_derived);
        for parent in deleted.filter_map(|it| it.parent) {
            unconfirmed.remove(&parent);
        }
        unconfirmed
    }

    /// The deletions that are neither routine nor only suspected.
    fn notable(&self) -> impl Iterator<Item = &Deletion> {
        let unconfirmed = self.unconfirmed();
        self.deletions.all.values().filter(move |deletion| {
            let begun = deletion.parent.unwrap_or(deletion.first.revision);
            !unconfirmed.contains(&begun) && !self.deletions.is_churn(deletion)
        })
    }

    /// All bursts, in the order in which they began.
    pub fn bursts(&self) -> Vec<Burst<'_>> {
        // A burst also goes on after a finalizer has let an object go, since its dependents are deleted only then.
        let mut moments = Vec::from_iter(self.notable().flat_map(|it| [(it.first, it), (it.last, it)]));
        moments.sort_by_key(|(point, _)| *point);
        moments.dedup_by_key(|(point, _)| *point);
        let mut bursts: Vec<Burst<'_>> = Vec::new();
        let mut burst_of: HashMap<i64, usize> = HashMap::new();
        let mut lanes: HashMap<&[u8], Lane<'_>> = HashMap::new();
        for (point, deletion) in moments {
            let known = burst_of.get(&deletion.first.revision).copied();
            let inherited = deletion.parent.and_then(|parent| burst_of.get(&parent).copied());
            let lane = lanes.get(deletion.realm()).filter(|lane| lane.goes_on_with(deletion));
            let burst = known.or(inherited).or(lane.map(|lane| lane.burst)).unwrap_or(bursts.len());
            if burst == bursts.len() {
                bursts.push(Burst { head: deletion, deletions: Vec::new() });
            }
            if known.is_none() {
                bursts[burst].deletions.push(deletion);
                burst_of.insert(deletion.first.revision, burst);
            }
            if self.may_cause_more(point, deletion) {
                lanes.insert(deletion.realm(), Lane { burst, last: deletion, at: point.at });
            }
        }
        bursts
    }

    /// Whether the next deletion may be due to this step. What a namespace or a controller deletes is known already.
    fn may_cause_more(&self, point: Point, deletion: &Deletion) -> bool {
        let parent = deletion.parent.and_then(|parent| self.deletions.all.get(&parent));
        let is_in_namespace = parent.is_some_and(|it| self.is_namespace(it));
        let ends_namespace = point != deletion.first && self.is_namespace(deletion);
        !(deletion.is_derived || is_in_namespace || ends_namespace)
    }

    /// The burst's deletions, without those of keys that controllers would replace or that have probably expired.
    fn lasting<'a>(&self, burst: &Burst<'a>) -> Vec<&'a Deletion> {
        let mut lasting = burst.deletions.clone();
        lasting.retain(|deletion| !deletion.is_derived && !self.deletions.may_have_expired(deletion));
        lasting
    }

    /// How many keys the burst has taken that nothing replaces.
    pub fn weight(&self, burst: &Burst<'_>) -> u64 {
        self.lasting(burst).iter().map(|it| it.count).sum()
    }

    /// Whether one of those keys is still gone or marked.
    pub fn has_losses(&self, burst: &Burst<'_>) -> bool {
        self.lasting(burst).iter().any(|it| it.back < it.count)
    }

    /// The parameters that select the burst, and as little else as they can.
    pub fn target(&self, burst: &Burst<'_>) -> Target {
        let selection = self.narrowest(burst);
        let first = burst.head.first.revision;
        let last = burst.deletions.last().map_or(first, |it| it.first.revision);
        let is_open = burst.is_under_way() && self.is_namespace(burst.head) && selection.root().is_some();
        let through = if is_open { Through::Latest } else { Through::Revision(last) };
        let mut target =
            Target { selection, revision: first - 1, through: Some(through), except: Vec::new() };
        if !is_open {
            target.except = self.beside(burst, &target, last);
        }
        target
    }

    fn narrowest(&self, burst: &Burst<'_>) -> Selection {
        let head = burst.head;
        let shared = burst.deletions.iter().fold(&head.key[..], |shared, it| common(shared, &it.key));
        let mut choices = Vec::new();
        if burst.count() == 1 && !self.is_namespace(head) {
            choices.push(Selection::Key(head.key.clone()));
        }
        if let Some(Object { root, namespace: Some(name), .. }) = self.object(head) {
            let namespace = Selection::Namespace { root: root.into(), name: name.into() };
            if burst.deletions.iter().all(|deletion| deletion.count == 1 && namespace.has(&deletion.key)) {
                choices.push(namespace);
            }
        }
        if self.selection.has_all_below(directory(shared)) {
            choices.push(Selection::Prefix(directory(shared).into()));
        }
        let typable = choices.into_iter().find(|it| selecting(it).is_some());
        typable.unwrap_or_else(|| self.selection.clone())
    }

    /// Prefixes for the other keys that were being removed during the burst, as many as a command has room for.
    fn beside(&self, burst: &Burst<'_>, target: &Target, last: i64) -> Vec<String> {
        let own = Own::of(burst, self);
        let mut prefixes = BTreeSet::new();
        let mut bytes = 0;
        for (revision, other) in self.deletions.all.range(..=last) {
            let is_over = other.last.revision <= target.revision;
            if is_over || own.revisions.contains(revision) || !target.selection.has(&other.key) {
                continue;
            }
            // A namespace's objects are excepted with it.
            let parent = other.parent.and_then(|parent| self.deletions.all.get(&parent));
            let namespace = parent.filter(|it| self.is_namespace(it));
            let widest_first = namespace.into_iter().chain([other]).flat_map(|it| [it.family(), &it.key[..]]);
            let mut fitting = widest_first.filter(|prefix| !own.has_key_below(prefix)).filter_map(typable);
            let Some(prefix) = fitting.find(|text| !text.contains(',')) else { continue };
            if bytes + prefix.len() < TYPABLE_MAX && prefixes.insert(prefix) {
                bytes += prefix.len() + 1;
            }
        }
        prefixes.into_iter().map(str::to_owned).collect()
    }
}

/// What a burst's command must not except.
struct Own<'a> {
    revisions: HashSet<i64>,
    /// Its keys, and those of the namespaces that they are in.
    keys: BTreeSet<Vec<u8>>,
    /// The prefixes of the keys that it has deleted several at a time.
    ranges: Vec<&'a [u8]>,
}

impl<'a> Own<'a> {
    fn of(burst: &Burst<'a>, finder: &Finder) -> Own<'a> {
        let mut own = Own { revisions: HashSet::new(), keys: BTreeSet::new(), ranges: Vec::new() };
        for &deletion in &burst.deletions {
            own.revisions.insert(deletion.first.revision);
            own.keys.insert(deletion.key.clone());
            own.keys.extend(finder.object(deletion).and_then(|it| it.namespace_key()));
            if deletion.count > 1 {
                own.ranges.push(&deletion.key);
            }
        }
        own
    }

    fn has_key_below(&self, prefix: &[u8]) -> bool {
        let next = self.keys.range(prefix.to_vec()..).next();
        next.is_some_and(|key| key.starts_with(prefix))
            || self.ranges.iter().any(|range| prefix.starts_with(range))
    }
}

impl Burst<'_> {
    /// How many keys were deleted or marked.
    pub fn count(&self) -> u64 {
        self.deletions.iter().map(|it| it.count).sum()
    }

    /// Whether Kubernetes has yet to delete an object that it has marked.
    pub fn is_under_way(&self) -> bool {
        self.deletions.iter().any(|it| it.kind != ChangeKind::Deleted && it.back == 0 && !it.is_derived)
    }

    pub fn last(&self) -> Point {
        self.deletions.iter().map(|it| it.last).max().unwrap_or(self.head.last)
    }
}

/// The keys of these deletions.
pub(crate) fn names<'a>(deletions: impl IntoIterator<Item = &'a Deletion>) -> Names {
    let mut names = Names::default();
    for deletion in deletions {
        match deletion.count {
            1 => names.add(&deletion.key),
            count => names.add_below(&deletion.key, count),
        }
    }
    names
}
