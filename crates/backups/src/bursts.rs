//! Finds bursts of changes in the change log, with bounded memory. Pure.
//!
//! A mistake in Kubernetes begins with a put, which marks an object as being deleted. So a burst of deletions begins
//! with its first deletion or mark, and the mark of a namespace always begins one.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use super::names::Point;
use super::selection::{self, Object, Selection};
use crate::etcd::{Change, Revision};
use crate::options::OWN_KEYS;

/// A burst ends after so many milliseconds without a change, or without a deletion if it has any.
const PAUSE_MS: u64 = 15_000;
/// The pause in milliseconds that ends a burst once objects were marked for deletion, which pods outlive by 30 seconds.
const GRACE_MS: u64 = 45_000;
/// The pause in milliseconds that ends a burst while a namespace is being deleted, which finalizers can hold up.
const NAMESPACE_MS: u64 = 600_000;
/// Revisions whose deletions differ by this factor do not belong together: a range was deleted amid the usual work.
const LEAP: u64 = 10;
/// The most bursts that are shown.
const SHOWN_MAX: usize = 20;
/// The most bursts that are followed at a time.
const OPEN_MAX: usize = 2000;
/// The most names that one tally tells apart.
const NAMES_MAX: usize = 100;
/// The most names that one tally shows.
const NAMES_SHOWN: usize = 4;

/// Counts changes by a name. Its [`Display`](fmt::Display) has the largest: `pods (3), secrets (2), 12 others`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    pub total: u64,
    named: BTreeMap<String, u64>,
}

impl Tally {
    pub fn add(&mut self, name: String, count: u64) {
        self.total += count;
        if self.named.len() == NAMES_MAX && !self.named.contains_key(&name) {
            let least = self.named.iter().min_by_key(|(_, count)| **count).map(|(name, _)| name.clone());
            self.named.remove(&least.unwrap_or_default());
        }
        *self.named.entry(name).or_default() += count;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut largest = Vec::from_iter(&self.named);
        largest.sort_by_key(|(_, count)| Reverse(**count));
        largest.truncate(NAMES_SHOWN);
        let rest = self.total - largest.iter().map(|(_, count)| **count).sum::<u64>();
        let words = largest.iter().map(|(name, count)| format!("{name} ({count})"));
        let words: Vec<String> = words.chain((rest > 0).then(|| format!("{rest} others"))).collect();
        f.write_str(&words.join(", "))
    }
}

/// Changes in one namespace, or below one prefix, that belong together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Burst {
    pub place: Selection,
    pub first: Point,
    pub last: Point,
    pub deletions: u64,
    /// All changes of the burst, counted by the kind of their key.
    pub kinds: Tally,
    /// The number of deletions, without those of keys that expire all the time.
    pub losses: u64,
    /// The most losses in one revision.
    peak: u64,
    /// The prefix that all lost keys have in common.
    common: Option<Vec<u8>>,
    /// When the burst last had a loss or a mark for deletion, in milliseconds since 1970.
    removal_ms: Option<u64>,
    /// The pause in milliseconds after which the burst is over.
    pause_ms: u64,
    ends_namespace: bool,
}

impl Burst {
    fn new(place: Selection, at: Point) -> Burst {
        let (deletions, kinds, losses, peak, common, removal_ms, ends_namespace) = Default::default();
        let (first, last, pause_ms) = (at, at, PAUSE_MS);
        Burst {
            place,
            first,
            last,
            deletions,
            kinds,
            losses,
            peak,
            common,
            removal_ms,
            pause_ms,
            ends_namespace,
        }
    }

    /// Counts a change into a burst that has only one revision so far.
    fn count(&mut self, Change { key, value, .. }: &Change) {
        let expires = Object::of(key).is_some_and(|it| matches!(it.resource, b"events" | b"masterleases"));
        let is_namespace = selection::is_namespace(key);
        // An encrypted namespace is rarely written for another reason.
        let is_mark =
            value.as_ref().is_some_and(|it| selection::is_being_deleted(key, it).unwrap_or(is_namespace));
        let is_loss = value.is_none() && !expires;
        self.kinds.add(selection::shown(selection::kind(key)), 1);
        self.deletions += u64::from(value.is_none());
        if is_loss {
            (self.losses, self.peak) = (self.losses + 1, self.peak + 1);
            self.narrow(key);
        }
        self.removal_ms = self.removal_ms.or((is_mark || is_loss).then_some(self.last.at_ms));
        self.ends_namespace |= is_mark && is_namespace;
        self.pause_ms = match (is_mark, is_namespace) {
            (true, true) => NAMESPACE_MS,
            (true, false) => self.pause_ms.max(GRACE_MS),
            (false, true) if is_loss => 0,
            (false, _) => self.pause_ms,
        };
    }

    fn narrow(&mut self, key: &[u8]) {
        let common = self.common.get_or_insert_with(|| key.to_vec());
        common.truncate(common.iter().zip(key).take_while(|(one, other)| one == other).count());
    }

    fn is_over(&self, now_ms: u64) -> bool {
        now_ms > self.removal_ms.unwrap_or(self.last.at_ms).saturating_add(self.pause_ms)
    }

    fn goes_on_with(&self, next: &Burst) -> bool {
        let begins = (next.removal_ms.is_some() && self.removal_ms.is_none())
            || (next.ends_namespace && !self.ends_namespace);
        let (low, high) = (self.peak.min(next.peak), self.peak.max(next.peak));
        let leaps = low > 0 && high >= LEAP * low && !self.ends_namespace;
        !begins && !leaps && !self.is_over(next.first.at_ms)
    }

    fn append(&mut self, next: Burst) {
        (self.last, self.removal_ms) = (next.last, next.removal_ms.or(self.removal_ms));
        // Nothing follows the deletion of a namespace's own key.
        self.pause_ms = if next.pause_ms == 0 { 0 } else { self.pause_ms.max(next.pause_ms) };
        self.deletions += next.deletions;
        (self.losses, self.peak) = (self.losses + next.losses, self.peak.max(next.peak));
        next.common.iter().for_each(|key| self.narrow(key));
        let total = self.kinds.total + next.kinds.total;
        next.kinds.named.into_iter().for_each(|(name, count)| self.kinds.add(name, count));
        self.kinds.total = total;
    }

    /// The keys to bring back: the directory that has all lost keys, if that lies within the burst's place, or else
    /// that place.
    pub fn lost(&self) -> Selection {
        let common = self.common.as_deref().unwrap_or_default();
        let directory = &common[..common.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1)];
        match !self.ends_namespace && self.place.has(&[directory, b"\0"].concat()) {
            true => Selection::Prefix(directory.to_vec()),
            false => self.place.clone(),
        }
    }
}

/// Collects the bursts among the selected keys. If all keys are selected, only bursts with losses count, each in its
/// namespace or prefix.
#[derive(Debug)]
pub struct Bursts {
    selection: Selection,
    open: BTreeMap<Selection, Burst>,
    /// The ended bursts to show: those with the most losses, and otherwise the latest.
    kept: Vec<Burst>,
    /// How many bursts have ended, including those that were not kept.
    count: usize,
}

impl Bursts {
    pub fn new(selection: Selection) -> Bursts {
        Bursts { selection, open: BTreeMap::new(), kept: Vec::new(), count: 0 }
    }

    /// Takes in the next revision.
    pub fn add(&mut self, revision: &Revision) {
        let at = Point { revision: revision.number, at_ms: revision.at_ms };
        let mut news = BTreeMap::new();
        let is_meant = |key: &[u8]| self.selection.has(key) && !key.starts_with(OWN_KEYS.as_bytes());
        for change in revision.changes.iter().filter(|change| is_meant(&change.key)) {
            let place = match &self.selection {
                Selection::All => Selection::around(&change.key),
                selection => selection.clone(),
            };
            if news.len() < OPEN_MAX || news.contains_key(&place) {
                news.entry(place.clone()).or_insert_with(|| Burst::new(place, at)).count(change);
            }
        }
        for (place, next) in news {
            match self.open.get_mut(&place) {
                Some(burst) if burst.goes_on_with(&next) => burst.append(next),
                _ if self.selection == Selection::All && next.removal_ms.is_none() => {}
                _ => self.open.insert(place, next).into_iter().for_each(|ended| self.close(ended)),
            }
        }
        if self.open.len() > OPEN_MAX {
            let mut all = Vec::from_iter(std::mem::take(&mut self.open));
            all.sort_by_key(|(_, burst)| (burst.is_over(at.at_ms), Reverse(burst.losses)));
            all.split_off(OPEN_MAX / 2).into_iter().for_each(|(_, burst)| self.close(burst));
            self.open.extend(all);
        }
    }

    fn close(&mut self, burst: Burst) {
        if self.selection != Selection::All || burst.losses > 0 {
            self.count += 1;
            self.kept.push(burst);
            self.kept.sort_by_key(|burst| Reverse((burst.losses, burst.last)));
            self.kept.truncate(SHOWN_MAX);
        }
    }

    /// The bursts to show, in their order, and how many others there are.
    pub fn finish(mut self) -> (Vec<Burst>, usize) {
        std::mem::take(&mut self.open).into_values().for_each(|burst| self.close(burst));
        self.kept.sort_by_key(|burst| burst.first);
        let others = self.count - self.kept.len();
        (self.kept, others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::selection::tests::object;

    /// Each change is a revision of its own: its second, its key below `/registry/`, and whether it is a put.
    fn bursts(selection: Selection, changes: &[(u64, &str, Option<bool>)]) -> (Vec<Burst>, usize) {
        let mut all = Bursts::new(selection);
        for (number, (at_s, key, is_mark)) in (1..).zip(changes) {
            let change = Change {
                key: format!("/registry/{key}").into(),
                value: is_mark.map(object),
                ..Change::default()
            };
            all.add(&Revision { number, at_ms: at_s * 1000, after_ms: 0, changes: vec![change] });
        }
        all.finish()
    }

    #[test]
    fn the_deletion_of_a_namespace_begins_with_its_mark_however_busy_it_is() {
        let changes = [
            (0, "leases/shop/a", Some(false)),
            (2, "pods/shop/old", None),
            (3, "configmaps/other/a", Some(false)),
            (4, "namespaces/shop", Some(true)),
            (5, "leases/shop/a", Some(false)),
            (9, "pods/shop/a", None),
            (9, "events/other/a", None),
            (80, "pods/shop/b", None),
            (81, "namespaces/shop", Some(true)),
            (81, "namespaces/shop", None),
            (99, "pods/shop/again", Some(false)),
        ];
        let spans = |selection| {
            Vec::from_iter(
                bursts(selection, &changes)
                    .0
                    .iter()
                    .map(|it| (it.first.revision, it.last.revision, it.deletions)),
            )
        };
        assert_eq!(spans(Selection::All), [(2, 2, 1), (4, 10, 3)]);
        assert_eq!(
            spans(Selection::Namespace("shop".into())),
            [(1, 1, 0), (2, 2, 1), (4, 10, 3), (11, 11, 0)]
        );
        assert_eq!(
            bursts(Selection::All, &changes).0[1].kinds.to_string(),
            "namespaces (3), pods (2), leases (1)"
        );
    }

    #[test]
    fn a_deleted_range_stands_out_from_a_queue_beside_it() {
        let mut all = Bursts::new(Selection::All);
        for number in 1..100 {
            let (directory, count) = if number == 70 { ("users", 200) } else { ("queue", 1) };
            let deletion =
                |one| Change { key: format!("/app/{directory}/{number}{one}").into(), ..Change::default() };
            all.add(&Revision {
                number,
                at_ms: number as u64,
                after_ms: 0,
                changes: (0..count).map(deletion).collect(),
            });
        }
        let largest = all.finish().0.into_iter().max_by_key(|burst| burst.losses).unwrap();
        assert_eq!((largest.first.revision, largest.lost()), (70, Selection::Prefix("/app/users/".into())));
    }

    #[test]
    fn the_largest_burst_is_among_the_few_that_are_shown() {
        let keys: Vec<String> = (0..3 * OPEN_MAX).map(|number| format!("pods/ns-{number}/a")).collect();
        let mut changes = vec![(0, "pods/shop/a", None), (0, "pods/shop/b", None)];
        changes.extend(keys.iter().map(|key| (1, key.as_str(), None)));
        let (shown, others) = bursts(Selection::All, &changes);
        assert_eq!((shown[0].losses, shown.len(), others), (2, SHOWN_MAX, 3 * OPEN_MAX + 1 - SHOWN_MAX));
    }
}
