//! What `list-changes` says about a part of the log: bursts of deletions, the likeliest mistake first, and then bursts
//! of edits, each with the command that undoes it. Pure. It shows no values.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use etcd_charm_ports::etcd::Revision;
use etcd_charm_ports::plural::counted;
use etcd_charm_ports::times;

use super::entry::{DIRECTORIES_SHOWN, Entry};
use super::field_diffs::FieldDiffs;
use super::key_history::KeyHistory;
use super::late::{self, LateChanges};
use super::ranking::Ranking;
use super::{Listing, Query, other_changes};
use crate::format::names::Point;
use crate::restore::by_time::Stretch;
use crate::undo::command::{Target, Through, Wording};
use crate::undo::detect::bursts::{self, Burst};
use crate::undo::detect::cascade::ChangeKind;
use crate::undo::detect::edits::Edit;
use crate::undo::detect::finder::Finder;
use crate::undo::detect::log_range::{self, Found};
use crate::undo::detect::values::{self, Baseline};
use crate::undo::keys::selection::{Selection, shown};
use crate::undo::restore_keys::receipts;

/// The maximum number of suspected marks that are shown, and of runs of other writes.
const SHOWN_MAX: usize = 20;
/// No further burst of edits is shown once the text has this many bytes, since Juju limits the size of a result.
const TEXT_MAX: usize = 45_000;
/// The most bytes of the whole text. Juju's result is cut at 96 KiB, and the action may add a line.
const LISTING_MAX: usize = 90_000;
/// Edits that go on for longer than this are an application's work rather than one command's.
const COMMAND_MAX: Duration = Duration::from_mins(2);
/// A run of writes ends after this long without one.
const PAUSE: Duration = Duration::from_secs(15);
/// The most runs of `restore-keys` that are remembered.
const RUNS_MAX: usize = 10_000;

pub(crate) const STOP_NOW: &str =
    "Stop every kube-controller-manager now: otherwise it will keep deleting objects and volumes.";

/// Takes in the revisions of a period, and describes them.
#[derive(Debug)]
pub(crate) struct Changes {
    query: Query,
    /// Why the values at the start of the period are unknown, if they are.
    no_baseline: Option<anyhow::Error>,
    finder: Finder,
    late: LateChanges,
    /// The writes to the selected key, if it is a single one.
    history: KeyHistory,
    /// The last runs of writes to the selected keys, unless all are selected.
    writes: VecDeque<Writes>,
    /// The prefixes of the receipts that `restore-keys` has left.
    put_back: HashSet<Vec<u8>>,
    /// The last revision that `restore-keys` has written.
    last_put_back: i64,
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

impl Changes {
    pub fn new(query: &Query, baseline: anyhow::Result<Baseline>) -> Changes {
        let mut no_baseline = None;
        let baseline = baseline.map_err(|error| no_baseline = Some(error)).ok();
        Changes {
            query: query.clone(),
            no_baseline,
            finder: Finder::new(query.selection.clone(), query.selection.clone(), baseline),
            late: LateChanges::default(),
            last_put_back: 0,
            history: KeyHistory::default(),
            writes: VecDeque::new(),
            put_back: HashSet::new(),
        }
    }

    /// Takes in the next revision.
    pub fn add(&mut self, revision: &Revision) {
        let point = Point::of(revision);
        let stretch = Stretch::of(revision);
        if !late::is_in_period(stretch, &self.query.period) {
            if let Some(baseline) = &mut self.finder.baseline {
                baseline.advance(revision);
            }
            return;
        }
        if revision.changes.iter().any(|change| self.query.selection.has(&change.key)) {
            self.late.add(stretch);
        }
        for change in &revision.changes {
            if let Selection::Key(key) = &self.query.selection {
                self.history.note_similar(key, &change.key);
            }
            let Some(prefix) = receipts::prefix_of(&change.key) else { continue };
            self.last_put_back = revision.number;
            if change.value.is_none() {
                self.put_back.remove(prefix);
            } else if self.put_back.len() < RUNS_MAX {
                self.put_back.insert(prefix.to_vec());
            }
        }
        let is_key = matches!(self.finder.selection, Selection::Key(_));
        let is_all = self.finder.selection == Selection::All;
        self.finder.add(revision, |event, comparison| {
            if is_key {
                self.history.add(point, event, comparison);
            } else if !is_all {
                note_write(&mut self.writes, point, &event.change.key, event.kind);
            }
        });
    }

    /// The comparisons that [`Changes::describe`] will display. The caller supplies their values.
    pub fn requested_fields(&self) -> FieldDiffs {
        let mut diffs = FieldDiffs::default();
        if let Selection::Key(key) = &self.finder.selection {
            self.history.request_fields(key, &mut diffs);
            return diffs;
        }
        let ranking = Ranking::new(&self.finder);
        for burst in ranking.shown_deletions().into_iter().chain(ranking.shown_edits()) {
            diffs.request_edits(&burst.edits);
        }
        diffs.request_edits(&self.finder.edits.uncertain.newest_first());
        diffs
    }

    /// `found` says what the log lacks of the period.
    pub fn describe(
        &self,
        found: &Found,
        diffs: anyhow::Result<FieldDiffs>,
        wording: &dyn Wording,
    ) -> Listing {
        let failure = diffs.as_ref().err().map(|error| wording.error(error));
        let diffs = diffs.unwrap_or_default();
        let selection = &self.finder.selection;
        let mut listing = match selection {
            Selection::Key(key) => self.history.listing(key, &diffs, wording),
            _ => self.listing(&diffs, wording),
        };
        if listing.lines.is_empty() {
            let values = self.finder.baseline.as_ref().map_or(&self.finder.values, |it| &it.values);
            let hint = if values.is_empty() && !found.segments.is_empty() {
                selection.hint(&wording.parameter("prefix"))
            } else {
                String::new()
            };
            listing
                .lines
                .push(format!("The log has no changes to the {selection} {}{hint}.", self.searched(wording)));
            listing.lines.extend(self.history.suggestions());
        } else if matches!(selection, Selection::Key(_)) && listing.next.is_none() {
            listing.lines.push(format!("The log shows nothing to undo {}.", self.searched(wording)));
        }
        let mut warnings =
            if matches!(selection, Selection::Key(_)) { Vec::new() } else { self.overflows(wording) };
        warnings.extend(self.unknown_values(wording));
        warnings.extend(failure.map(|why| format!("WARNING: cannot show the changed fields: {why}.")));
        let late = self.late.warnings();
        let room =
            LISTING_MAX.saturating_sub(text_bytes(&warnings) + text_bytes(&late) + text_bytes(&found.gaps));
        cut(&mut listing.lines, room, wording);
        listing.lines.extend(warnings);
        listing.lines.splice(..0, late);
        self.withdraw_late_offer(&mut listing);
        // A hole may hide the largest deletion of all, so it is named first.
        let place = if found.before_hole.is_some() { 0 } else { listing.lines.len() };
        listing.lines.splice(place..place, found.gaps.iter().cloned());
        listing.revision_before = listing.revision_before.or(found.before_hole);
        listing
    }

    /// A command for late changes stays in the list, but is never the next one: it may also undo deliberate changes.
    fn withdraw_late_offer(&self, listing: &mut Listing) {
        listing.has_late_changes = !self.late.is_empty();
        let offered = listing.revision_before.zip(listing.last_undone);
        if offered.is_some_and(|(before, last)| self.late.affect(before + 1, last)) {
            listing.revision_before = None;
            listing.next = None;
        }
    }

    /// The period, and how to widen it.
    fn searched(&self, wording: &dyn Wording) -> String {
        format!(
            "{}; use {} to look further back",
            log_range::describe(&self.query.period),
            wording.parameter("since")
        )
    }

    fn unknown_values(&self, wording: &dyn Wording) -> Option<String> {
        let edits = &self.finder.edits;
        if edits.unknown == 0 {
            return None;
        }
        let why = match &self.no_baseline {
            Some(error) => wording.error(error),
            None if self.finder.values.has_overflowed => format!(
                "there are over {} keys; narrow it down with {}",
                values::KEYS_MAX,
                wording.parameter("prefix")
            ),
            None => "they cannot be rebuilt from a full backup and the change log".to_owned(),
        };
        Some(format!(
            "WARNING: edits up to {} may be missing, since the earlier values of {} are unknown: {why}.",
            edits.last_unknown_at,
            counted(edits.unknown, "write", "writes")
        ))
    }

    fn listing(&self, diffs: &FieldDiffs, wording: &dyn Wording) -> Listing {
        let ranking = Ranking::new(&self.finder);
        let mut listing = self.list_deletions(&ranking, diffs, wording);
        if listing.revision_before.is_none()
            && self.finder.deletions.forgotten.is_none()
            && (self.finder.selection == Selection::All || !self.writes.is_empty())
        {
            let further = if listing.lines.is_empty() { "" } else { "further " };
            listing.lines.push(format!(
                "The log shows no {further}deletion that looks like a mistake {}.",
                self.searched(wording)
            ));
        }
        listing.lines.extend(self.suspicions(wording));
        self.list_edits(&ranking, diffs, &mut listing, wording);
        listing.lines.extend(other_changes::creations(&self.finder.edits));
        listing.lines.extend(other_changes::uncertain_edits(&self.finder.edits, diffs, wording));
        listing.lines.extend(self.routine());
        let key = wording.parameter("key");
        let frequent = format!(
            "Edits of these keys are not listed, because they are written constantly ({key} lists them):"
        );
        listing.lines.extend(self.finder.edits.frequent.under(&frequent));
        if !self.writes.is_empty() {
            listing
                .lines
                .push(format!("Recent writes ({key} lists the writes to one key, with undo commands):"));
            listing.lines.extend(self.writes.iter().map(Writes::line));
        }
        listing
    }

    fn overflows(&self, wording: &dyn Wording) -> Vec<String> {
        let [until, prefix, namespace] = ["until", "prefix", "namespace"].map(|name| wording.parameter(name));
        let edits = &self.finder.edits;
        let overflows = [
            (self.finder.deletions.overflow_at, "deletions"),
            (edits.overflow_at.max(edits.uncertain.overflow_at), "edits"),
            (edits.creations.overflow_at, "creations"),
        ];
        let mut lines = Vec::new();
        for (overflow_at, what) in overflows {
            let Some(at) = overflow_at else { continue };
            lines.push(format!(
                "WARNING: up to {at} there were too many {what} to track. Narrow the search with {until}, {prefix} or {namespace}."
));
        }
        lines
    }

    fn entries<'a>(&'a self, bursts: Vec<&'a Burst<'a>>, ranking: &Ranking<'a>) -> Vec<Entry<'a>> {
        bursts
            .into_iter()
            .map(|burst| Entry::new(&self.finder, burst, &ranking.edits, &self.put_back))
            .collect()
    }

    fn list_deletions(&self, ranking: &Ranking<'_>, diffs: &FieldDiffs, wording: &dyn Wording) -> Listing {
        let mut entries = self.entries(ranking.shown_deletions(), ranking);
        entries.sort_by_key(|entry| entry.is_settled);

        let mut listing = Listing::default();
        if let Some(first) = entries.first().filter(|entry| !entry.is_settled) {
            if first.burst.is_under_way() {
                listing.lines.push(format!("A deletion is under way. {STOP_NOW}"));
            }
            self.offer(first, &mut listing, wording);
        }
        if let Some(top) = entries.first().map(|it| it.burst).or(ranking.edits.first()) {
            listing.lines.extend(ranking.newest_change(&self.finder, top.first));
        }
        for entry in &entries {
            if has_room(&listing) {
                listing.lines.extend(entry.lines(diffs, wording));
                listing.lines.extend(entry.adjacent(&ranking.edits, wording));
            } else {
                listing.lines.extend(entry.lines(&FieldDiffs::default(), wording));
            }
        }
        let hidden = ranking.deletions.len() - entries.len();
        if hidden > 0 {
            listing.lines.push(format!(
                "{} not shown.",
                counted(hidden as u64, "smaller burst is", "smaller bursts are")
            ));
        }
        listing
    }

    /// Makes the entry's command the next one, unless it would undo only the end of the mistake.
    fn offer(&self, entry: &Entry<'_>, listing: &mut Listing, wording: &dyn Wording) {
        if self.finder.deletions.forgotten.is_some_and(|it| it.leads_into(entry.burst)) {
            return;
        }
        if entry.burst.first.at < *self.query.period.start() + Duration::from_secs(1) {
            let since = wording.parameter("since");
            listing
                .lines
                .push(format!("The first burst may have begun earlier: look further back with {since}."));
        }
        listing.revision_before = Some(entry.target.revision);
        listing.last_undone = Some(entry.burst.last());
        listing.next = entry.command(wording);
    }

    fn list_edits(
        &self,
        ranking: &Ranking<'_>,
        diffs: &FieldDiffs,
        listing: &mut Listing,
        wording: &dyn Wording,
    ) {
        let count = ranking.edits.len();
        if count == 0 {
            return;
        }
        let entries = self.entries(ranking.shown_edits(), ranking);
        if listing.revision_before.is_none()
            && entries.len() == count
            && let Some(only) = self.only_candidate(&entries)
        {
            self.offer(only, listing, wording);
        }
        listing
            .lines
            .push("Edits, newest first. Most are deliberate, so choose by time, tool and fields:".to_owned());
        let mut hidden = count;
        for entry in &entries {
            if has_room(listing) {
                listing.lines.extend(entry.lines(diffs, wording));
                hidden -= 1;
            }
        }
        if hidden > 0 {
            let [until, namespace] = ["until", "namespace"].map(|name| wording.parameter(name));
            let bursts = counted(hidden as u64, "earlier burst of edits is", "earlier bursts of edits are");
            listing.lines.push(format!("{bursts} not shown: narrow it down with {until} or {namespace}."));
        }
    }

    /// The burst of edits that can be offered without a guess: no other could be meant, and the operator has not passed
    /// it over for another run of `restore-keys`.
    fn only_candidate<'e, 'a>(&self, entries: &'e [Entry<'a>]) -> Option<&'e Entry<'a>> {
        let mut open = entries.iter().filter(|it| !it.was_put_back);
        let only = open.next()?;
        let burst = only.burst;
        let edits = &self.finder.edits;
        let is_later = |it: &Edit| it.is_by_person() && it.first.at > burst.last().at + bursts::PAUSE;
        if edits.creations.newest_first().into_iter().any(is_later) {
            return None;
        }
        let knows_all = edits.overflow_at.is_none()
            && self.finder.deletions.forgotten.is_none()
            && self.finder.values.is_complete;
        let is_alone = open.next().is_none() && knows_all;
        let is_one_command = burst.helm.is_some() || burst.last().at <= burst.first.at + COMMAND_MAX;
        (is_alone && is_one_command && !only.is_settled && burst.first.revision > self.last_put_back)
            .then_some(only)
    }

    /// The last encrypted puts that may be marks, although nothing has been deleted yet.
    fn suspicions(&self, wording: &dyn Wording) -> Vec<String> {
        let unconfirmed = self.finder.unconfirmed();
        let newest_first = self.finder.deletions.all.values().rev();
        let mut suspected =
            newest_first.filter(|it| it.back == 0 && unconfirmed.contains(&it.first.revision));
        let mut lines = Vec::new();
        for deletion in suspected.by_ref().take(SHOWN_MAX) {
            let burst = Burst { deletions: vec![deletion], ..Burst::starting(deletion.first) };
            let target = Target { through: Some(Through::Latest), ..self.finder.target(&burst) };
            let at = deletion.first.at;
            let key = shown(&deletion.key);
            lines.push(format!(
                "{at}  an encrypted write that may have started a deletion; if kubectl shows Terminating, stop every kube-controller-manager"
            ));
            lines.push(format!("    {key}"));
            lines.extend(wording.way_back(&target, false).map(|it| format!("  {it}")));
        }
        let heading = format!(
            "These keys had such a write earlier ({} lists the writes to one key):",
            wording.parameter("key")
        );
        lines.extend(bursts::names(suspected).under(&heading));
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

fn has_room(listing: &Listing) -> bool {
    text_bytes(&listing.lines) < TEXT_MAX
}

fn text_bytes(lines: &[String]) -> usize {
    lines.iter().map(|line| line.len() + 1).sum()
}

/// Drops the end of a list that has more than `room` bytes. No command is parted from the warnings below it.
fn cut(lines: &mut Vec<String>, room: usize, wording: &dyn Wording) {
    if text_bytes(lines) <= room {
        return;
    }
    while text_bytes(lines) > room {
        let heading = lines.iter().rposition(|line| !line.starts_with(' '));
        lines.truncate(heading.unwrap_or(0));
    }
    let [since, until, prefix] = ["since", "until", "prefix"].map(|name| wording.parameter(name));
    lines.push(format!("WARNING: the rest of the list is too long to show. Narrow the search with {since}, {until} or {prefix}."));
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
            "{}  {} written, {} deleted: {}",
            period(self.first, self.last),
            self.puts,
            self.deletions,
            keys.join(", ")
        )
    }
}

pub(super) fn period(first: Point, last: Point) -> String {
    if first.revision == last.revision {
        return format!("{}  revision {}", first.at, first.revision);
    }
    let lasted = times::lasting(last.at.since(first.at).as_secs());
    format!("{} for {lasted}  revisions {} to {}", first.at, first.revision, last.revision)
}
