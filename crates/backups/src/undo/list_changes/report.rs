//! What `list-changes` says about a part of the log: bursts of deletions, the likeliest mistake first, each with the
//! command that undoes it. Pure. It shows no values.

use std::cmp::Reverse;
use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use etcd_charm_ports::etcd::Revision;
use etcd_charm_ports::times;

use super::Listing;
use super::key_history::KeyHistory;
use crate::format::names::Point;
use crate::time::Timestamp;
use crate::undo::command::{Target, Through, Wording};
use crate::undo::detect::bursts::{self, Burst, Finder};
use crate::undo::detect::cascade::ChangeKind;
use crate::undo::detect::log_range::Found;
use crate::undo::keys::counts::Names;
use crate::undo::keys::selection::{Selection, shown};
use crate::undo::restore_keys::receipts;

/// The most bursts of deletions that are shown, and the most runs of other writes.
const SHOWN_MAX: usize = 20;
/// The most directories that are shown of each.
const DIRECTORIES_SHOWN: usize = 4;
/// A run of writes ends after this long without one.
const PAUSE: Duration = Duration::from_secs(15);
/// The most runs of `restore-keys` that are remembered.
const RUNS_MAX: usize = 10_000;

pub(crate) const STOP_NOW: &str = "Stop every kube-controller-manager now: it goes on deleting, volumes too.";

/// Takes in the revisions of a period, and describes them.
#[derive(Debug)]
pub struct Changes {
    finder: Finder,
    /// The writes to the selected key, if it is a single one.
    history: KeyHistory,
    /// The last runs of writes to the selected keys, unless all are selected.
    writes: VecDeque<Writes>,
    /// The prefixes of the receipts that `restore-keys` has left.
    put_back: HashSet<Vec<u8>>,
}

/// Writes without a pause.
#[derive(Debug)]
struct Writes {
    first: Point,
    last: Point,
    puts: u64,
    deletions: u64,
    /// The first few different keys.
    keys: Vec<Vec<u8>>,
}

/// A burst, as it is listed.
struct Entry<'a> {
    burst: &'a Burst<'a>,
    target: Target,
    /// `restore-keys` has run for it, and that was not taken back.
    was_put_back: bool,
    /// Nothing of it is left to bring back.
    is_settled: bool,
}

impl Changes {
    pub fn new(selection: Selection) -> Changes {
        Changes {
            finder: Finder::new(selection),
            history: KeyHistory::default(),
            writes: VecDeque::new(),
            put_back: HashSet::new(),
        }
    }

    /// Takes in the next revision.
    pub fn add(&mut self, revision: &Revision) {
        let point = Point::of(revision);
        let mut is_put_back = false;
        for change in &revision.changes {
            let Some(prefix) = receipts::prefix_of(&change.key) else { continue };
            is_put_back = true;
            if change.value.is_none() {
                self.put_back.remove(prefix);
            } else if self.put_back.len() < RUNS_MAX {
                self.put_back.insert(prefix.to_vec());
            }
        }
        let is_key = matches!(self.finder.selection, Selection::Key(_));
        let is_all = self.finder.selection == Selection::All;
        self.finder.add(revision, |event| {
            if is_key {
                self.history.add(point, event, is_put_back);
            } else if !is_all {
                note_write(&mut self.writes, point, &event.change.key, event.kind);
            }
        });
    }

    /// The period began at `since`, and `found` says what the log lacks of it.
    pub fn describe(&self, since: Timestamp, found: &Found, wording: &dyn Wording) -> Listing {
        let selection = &self.finder.selection;
        let mut listing = match selection {
            Selection::Key(_) => self.history.listing(selection, wording),
            _ => self.listing(since, wording),
        };
        if listing.lines.is_empty() {
            listing.lines.push(format!(
                "The log has no changes of the {selection}{}.",
                selection.hint(&wording.parameter("prefix"))
            ));
        }
        // A hole may hide the largest deletion of all, so it is named first.
        let place = if found.before_hole.is_some() { 0 } else { listing.lines.len() };
        listing.lines.splice(place..place, found.gaps.iter().cloned());
        listing.revision_before = listing.revision_before.or(found.before_hole);
        listing
    }

    fn listing(&self, since: Timestamp, wording: &dyn Wording) -> Listing {
        let mut bursts = self.finder.bursts();
        bursts.sort_by_cached_key(|it| {
            Reverse((it.is_under_way(), self.finder.has_losses(it), self.finder.weight(it), it.head.first))
        });
        let mut entries = Vec::from_iter(bursts.iter().take(SHOWN_MAX).map(|burst| self.entry(burst)));
        entries.sort_by_key(|entry| entry.is_settled);

        let mut listing = Listing::default();
        if let Some(first) = entries.first().filter(|entry| !entry.is_settled) {
            if first.burst.is_under_way() {
                listing.lines.push(format!("A deletion is under way. {STOP_NOW}"));
            }
            if first.burst.head.first.at < since + Duration::from_secs(1) {
                listing.lines.push(format!(
                    "The first deletion may have begun earlier: look further back with {}.",
                    wording.parameter("since")
                ));
            }
            listing.revision_before = Some(first.target.revision);
            listing.next = wording.way_back(&first.target, false);
        }
        listing.lines.extend(entries.iter().flat_map(|entry| entry.lines(wording)));
        listing.lines.extend(self.suspicions(wording));
        if bursts.len() > SHOWN_MAX {
            listing.lines.push(format!("{} smaller bursts are not shown.", bursts.len() - SHOWN_MAX));
        }
        if bursts.is_empty() && (self.finder.selection == Selection::All || !self.writes.is_empty()) {
            listing.lines.push("The log shows no deletion that looks like a mistake.".to_owned());
        }
        listing.lines.extend(self.routine());
        if let Some(at) = self.finder.deletions.overflow_at {
            listing.lines.push(format!(
                "WARNING: up to {at} there were too many deletions to follow each. Narrow it down with {}, {} or {}.", wording.parameter("until"), wording.parameter("prefix"), wording.parameter("namespace")
            ));
        }
        if !self.writes.is_empty() {
            listing.lines.push(format!(
                "The last writes ({} lists those of one key, with the way back):",
                wording.parameter("key")
            ));
            listing.lines.extend(self.writes.iter().map(Writes::line));
        }
        listing
    }

    fn entry<'a>(&self, burst: &'a Burst<'a>) -> Entry<'a> {
        let target = self.finder.target(burst);
        let was_put_back = self.put_back.contains(receipts::prefix(&target).as_bytes());
        let is_settled = !self.finder.has_losses(burst) || (was_put_back && !burst.is_under_way());
        Entry { burst, target, was_put_back, is_settled }
    }

    /// The last encrypted puts that may be marks, although nothing has been deleted yet.
    fn suspicions(&self, wording: &dyn Wording) -> Vec<String> {
        let unconfirmed = self.finder.unconfirmed();
        let newest_first = self.finder.deletions.all.values().rev();
        let suspected = newest_first.filter(|it| it.back == 0 && unconfirmed.contains(&it.first.revision));
        let mut lines = Vec::new();
        for deletion in suspected.take(DIRECTORIES_SHOWN) {
            let burst = Burst { head: deletion, deletions: vec![deletion] };
            let target = Target { through: Some(Through::Latest), ..self.finder.target(&burst) };
            let at = deletion.first.at;
            let key = shown(&deletion.key);
            lines.push(format!(
                "{at}  an encrypted put; if kubectl shows Terminating, stop every kube-controller-manager"
            ));
            lines.push(format!("    {key}"));
            lines.extend(wording.way_back(&target, false).map(|it| format!("  {it}")));
        }
        lines
    }

    fn routine(&self) -> Option<String> {
        let deletions = &self.finder.deletions;
        let mut routine = deletions.routine.clone();
        for deletion in
            deletions.all.values().filter(|it| it.kind == ChangeKind::Deleted && deletions.is_churn(it))
        {
            routine.add(shown(deletion.family()), deletion.count);
        }
        (routine.total > 0).then(|| format!("Not listed, since they are routine: deletions of {routine}."))
    }
}

impl Entry<'_> {
    fn lines(&self, wording: &dyn Wording) -> Vec<String> {
        let burst = self.burst;
        let first = self.burst.head.first;
        let deletions = burst.deletions.iter().filter(|deletion| deletion.kind == ChangeKind::Deleted);
        let deleted: u64 = deletions.map(|deletion| deletion.count).sum();
        let mut line = format!("{}  {deleted} deleted", period(first, burst.last()));
        let marked = burst.count() - deleted;
        if marked > 0 {
            line += &format!(", {marked} marked for deletion");
        }
        let back: u64 = burst.deletions.iter().map(|it| it.back).sum();
        if back > 0 {
            line += &format!(", {back} written again since");
        }
        if self.was_put_back {
            line += ", restore-keys has run (its preview shows what is left)";
        }
        let names: Names = bursts::names(burst.deletions.iter().copied());
        let mut lines = [vec![line], names.lines(DIRECTORIES_SHOWN)].concat();
        lines.extend(wording.way_back(&self.target, false).map(|it| format!("  {it}")));
        lines
    }
}

fn note_write(writes: &mut VecDeque<Writes>, point: Point, key: &[u8], kind: ChangeKind) {
    if writes.back().is_none_or(|run| point.at > run.last.at + PAUSE) {
        writes.drain(..writes.len().saturating_sub(SHOWN_MAX - 1));
        writes.push_back(Writes { first: point, last: point, puts: 0, deletions: 0, keys: Vec::new() });
    }
    let Some(run) = writes.back_mut() else { return };
    run.last = point;
    match kind {
        ChangeKind::Deleted => run.deletions += 1,
        _ => run.puts += 1,
    }
    if run.keys.len() <= DIRECTORIES_SHOWN && !run.keys.iter().any(|known| known == key) {
        run.keys.push(key.to_vec());
    }
}

impl Writes {
    fn line(&self) -> String {
        let mut keys = Vec::from_iter(self.keys.iter().take(DIRECTORIES_SHOWN).map(|key| shown(key)));
        if self.keys.len() > DIRECTORIES_SHOWN {
            keys.push("others".to_owned());
        }
        format!(
            "{}  {} put, {} deleted: {}",
            period(self.first, self.last),
            self.puts,
            self.deletions,
            keys.join(", ")
        )
    }
}

fn period(first: Point, last: Point) -> String {
    let lasted = times::lasting(last.at.since(first.at).as_secs());
    format!("{} for {lasted}  revisions {} to {}", first.at, first.revision, last.revision)
}
