//! Groups deletions into bursts, each of which may be one mistake. Pure.
//!
//! A deletion belongs with the one from which it follows, however much later it comes. Others belong together if one
//! follows closely upon the other.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use super::cascade::ChangeKind;
use super::deletions::Deletion;
use super::edits::Edit;
use super::finder::Finder;
use super::helm::Operation;
use super::sweeps;
use crate::format::names::Point;
use crate::time::Timestamp;
use crate::undo::keys::counts::Names;
use crate::undo::keys::kubernetes::Object;
use crate::undo::keys::selection::directory;

/// The pause that ends a burst, and the one that ends it between keys of one directory.
pub(crate) const PAUSE: Duration = Duration::from_secs(5);
pub(super) const DIRECTORY_PAUSE: Duration = Duration::from_secs(15);

/// Deletions and edits that belong together, each in the order of their first revisions.
#[derive(Debug, Clone)]
pub(crate) struct Burst<'a> {
    pub first: Point,
    pub deletions: Vec<&'a Deletion>,
    pub edits: Vec<&'a Edit>,
    /// The operation of Helm that has made the changes.
    pub helm: Option<Operation<'a>>,
}

/// The deletions that may share a burst.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Scope<'a> {
    /// The objects below an API server's root.
    Objects(&'a [u8]),
    Realm(&'a [u8]),
    Sweep,
}

impl<'a> Scope<'a> {
    fn of(deletion: &'a Deletion, swept: &HashSet<i64>) -> Scope<'a> {
        if deletion.has_objects {
            Scope::Objects(deletion.realm())
        } else if swept.contains(&deletion.first.revision) {
            Scope::Sweep
        } else {
            Scope::Realm(deletion.realm())
        }
    }
}

/// The burst that a deletion in some scope would join.
struct Lane<'a> {
    burst: usize,
    last: &'a Deletion,
    at: Timestamp,
}

impl Lane<'_> {
    fn goes_on_with(&self, next: &Deletion) -> bool {
        let is_beside = directory(&self.last.key) == directory(&next.key);
        let pause = if is_beside { DIRECTORY_PAUSE } else { PAUSE };
        next.first.at <= self.at + pause && !self.last.leaps_to(next)
    }
}

impl Finder {
    /// The object that was removed, unless a revision has deleted several.
    pub fn object<'a>(&self, deletion: &'a Deletion) -> Option<Object<'a>> {
        deletion.object(&self.cascades.roots)
    }

    pub(super) fn is_namespace(&self, deletion: &Deletion) -> bool {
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

    /// All bursts of deletions, in the order in which they began.
    pub fn deletion_bursts(&self) -> Vec<Burst<'_>> {
        let mut plain = Vec::from_iter(self.notable());
        plain.retain(|it| !it.has_objects && !self.deletions.may_have_expired(it));
        let swept = sweeps::swept(&plain);
        // A burst also goes on after a finalizer has let an object go, since its dependents are deleted only then.
        let mut moments = Vec::from_iter(self.notable().flat_map(|it| [(it.first, it), (it.last, it)]));
        moments.sort_by_key(|(point, _)| *point);
        moments.dedup_by_key(|(point, _)| *point);
        let mut bursts: Vec<Burst<'_>> = Vec::new();
        let mut burst_of: HashMap<i64, usize> = HashMap::new();
        let mut lanes: HashMap<Scope<'_>, Lane<'_>> = HashMap::new();
        for (point, deletion) in moments {
            let known = burst_of.get(&deletion.first.revision).copied();
            let inherited = deletion.parent.and_then(|parent| burst_of.get(&parent).copied());
            let scope = Scope::of(deletion, &swept);
            let lane = lanes.get(&scope).filter(|lane| lane.goes_on_with(deletion));
            let burst = known.or(inherited).or(lane.map(|lane| lane.burst)).unwrap_or(bursts.len());
            if burst == bursts.len() {
                bursts.push(Burst::starting(deletion.first));
            }
            if known.is_none() {
                bursts[burst].deletions.push(deletion);
                burst_of.insert(deletion.first.revision, burst);
            }
            if self.may_cause_more(point, deletion) {
                // A run keeps its burst open until its end, whatever else joins the burst meanwhile.
                let open_until = lanes.get(&scope).filter(|lane| lane.burst == burst).map(|lane| lane.at);
                let at = point.at.max(deletion.last_begun.at).max(open_until.unwrap_or_default());
                lanes.insert(scope, Lane { burst, last: deletion, at });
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

    /// Whether one of those keys was created anew with another value.
    pub fn has_replacements(&self, burst: &Burst<'_>) -> bool {
        self.lasting(burst).iter().any(|it| it.is_replaced())
    }
}

impl<'a> Burst<'a> {
    pub fn starting(first: Point) -> Burst<'a> {
        Burst { first, deletions: Vec::new(), edits: Vec::new(), helm: None }
    }

    pub fn merge(&mut self, other: &Burst<'a>) {
        self.first = self.first.min(other.first);
        self.deletions.extend(&other.deletions);
        self.deletions.sort_by_key(|it| it.first);
        self.edits.extend(&other.edits);
        self.edits.sort_by_key(|it| it.first);
    }

    /// The burst without its edits and Helm's hooks; `None` if nothing is left.
    pub fn only_deletions(&self) -> Option<Burst<'a>> {
        let mut deletions = self.deletions.clone();
        deletions.retain(|it| !self.helm.is_some_and(|operation| operation.is_temporary(it)));
        let first = deletions.first()?.first;
        Some(Burst { deletions, ..Burst::starting(first) })
    }

    /// The Helm command to use instead of `restore-keys`, if the burst is an upgrade.
    pub fn helm_command(&self) -> Option<String> {
        self.helm?.command()
    }

    /// How many keys were deleted or marked.
    pub fn count(&self) -> u64 {
        self.deletions.iter().map(|it| it.count).sum()
    }

    /// Whether Kubernetes has yet to delete an object that it has marked.
    pub fn is_under_way(&self) -> bool {
        self.deletions.iter().any(|it| it.kind != ChangeKind::Deleted && it.back == 0 && !it.is_derived)
    }

    /// The start of its last deletion.
    pub fn last_begun(&self) -> Option<Point> {
        self.deletions.iter().map(|it| it.last_begun).max()
    }

    pub fn last(&self) -> Point {
        let last_edit = self.edits.last().map(|it| it.last);
        self.deletions.iter().map(|it| it.last).chain(last_edit).max().unwrap_or(self.first)
    }
}

/// The keys of these deletions: first what was deleted directly, then its contents, and last what controllers had created.
pub(crate) fn names<'a>(deletions: impl IntoIterator<Item = &'a Deletion>) -> Names {
    let rank = |deletion: &&Deletion| (deletion.is_derived, deletion.parent.is_some());
    let mut deletions = Vec::from_iter(deletions);
    deletions.sort_by_key(rank);
    // A key may be recreated and deleted again.
    let mut seen = HashSet::new();
    deletions.retain(|it| it.count > 1 || seen.insert(&it.key));
    let mut names = Names::default();
    for group in deletions.chunk_by(|one, next| rank(one) == rank(next)) {
        for deletion in group {
            names.add_many(&deletion.key, deletion.count);
        }
        names.start_next_rank();
    }
    names
}
