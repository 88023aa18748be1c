//! A burst as it is listed: what it has changed, what is left of that, and the commands that undo it. Pure.

use std::collections::HashSet;

use super::field_diffs::FieldDiffs;
use super::report::period;
use crate::undo::command::{Target, Through, Wording};
use crate::undo::detect::bursts::{self, Burst};
use crate::undo::detect::cascade::ChangeKind;
use crate::undo::detect::edits::Edit;
use crate::undo::detect::finder::Finder;
use crate::undo::detect::helm::Verb;
use crate::undo::keys::counts::Names;
use crate::undo::restore_keys::receipts;

/// The most directories that are shown of a burst's own changes, and of the changes beside it.
pub(super) const BURST_DIRECTORIES_SHOWN: usize = 8;
pub(super) const DIRECTORIES_SHOWN: usize = 4;

const UNKNOWN_RELEASE: &str = "  The log does not show which release was deployed before. Find it with the helm history command above, and roll back to it with Helm.";
const ROLLBACK_LIMITS: &str =
    "  A Helm rollback has no preview, also undoes later upgrades, and may fail if keys are restored first.";

pub(super) struct Entry<'a> {
    finder: &'a Finder,
    pub burst: &'a Burst<'a>,
    pub target: Target,
    /// `restore-keys` has run for it, and that was not taken back.
    pub was_put_back: bool,
    /// Nothing of it is left to bring back.
    pub is_settled: bool,
}

impl<'a> Entry<'a> {
    /// `edits` has all bursts of edits, and `runs` the prefixes of the receipts that `restore-keys` has left.
    pub fn new(
        finder: &'a Finder,
        burst: &'a Burst<'a>,
        edits: &[Burst<'a>],
        runs: &HashSet<Vec<u8>>,
    ) -> Entry<'a> {
        let target = finder.target(burst);
        let has_run = |target: &Target| runs.contains(receipts::prefix(target).as_bytes());
        // The operator may have chosen the command that also undoes the edits beside this burst.
        let mut adjacent = edits.iter().filter(|it| finder.is_adjacent(it, burst));
        let was_put_back = !runs.is_empty()
            && (has_run(&target) || adjacent.any(|it| has_run(&joint_target(finder, burst, it))));
        let has_damage =
            finder.has_losses(burst) || finder.has_replacements(burst) || finder.has_lasting_edits(burst);
        let is_settled = !has_damage || (was_put_back && !burst.is_under_way());
        Entry { finder, burst, target, was_put_back, is_settled }
    }

    pub fn command(&self, wording: &dyn Wording) -> Option<String> {
        self.burst.helm_command().or_else(|| wording.way_back(&self.target, self.is_replacement()))
    }

    /// Whether every deleted key was recreated, as by `kubectl replace --force`, so that only overwriting restores anything.
    /// Overwriting a namespace, a CRD, storage or an owner of PVCs can destroy data, and is never the first command.
    fn is_replacement(&self) -> bool {
        let mut objects = self.burst.deletions.iter().filter_map(|it| self.finder.object(it));
        self.burst.edits.is_empty()
            && self.finder.has_replacements(self.burst)
            && !self.finder.has_losses(self.burst)
            && !objects.any(|it| it.is_protected() || it.may_own_claims())
    }

    pub fn lines(&self, diffs: &FieldDiffs, wording: &dyn Wording) -> Vec<String> {
        let burst = self.burst;
        let edited = diffs.names(&burst.edits);
        let mut lines = vec![self.heading(edited.total)];
        lines.extend(bursts::names(burst.deletions.iter().copied()).lines(BURST_DIRECTORIES_SHOWN));
        lines.extend(edited.lines(BURST_DIRECTORIES_SHOWN));
        lines.extend(self.command(wording).map(|it| format!("  {it}")));
        if let Some(Verb::Upgrade(from)) = burst.helm.map(|it| it.verb) {
            lines.extend(self.upgrade_advice(from, wording));
        } else {
            lines.extend(self.bystanders());
            lines.extend(self.other_deletions());
            lines.extend(self.forgotten_deletions(wording));
            if self.finder.has_replacements(burst) {
                let heading = "  Some keys were recreated with different values. To replace those too:";
                let command = wording.way_back(&self.target, true);
                lines.extend(self.alternative(vec![heading.to_owned()], command, wording));
            }
        }
        if let Some(deletions) = burst.only_deletions()
            && burst.helm.map_or(self.target.edits, |it| it.command().is_some())
        {
            let heading = "  To undo only the deletions:";
            let command = wording.way_back(&self.finder.target(&deletions), false);
            lines.extend(self.alternative(vec![heading.to_owned()], command, wording));
        }
        lines
    }

    fn upgrade_advice(&self, deployed: Option<u32>, wording: &dyn Wording) -> Vec<String> {
        let mut lines = Vec::new();
        if deployed.is_none() {
            lines.push(UNKNOWN_RELEASE.to_owned());
        }
        lines.push(ROLLBACK_LIMITS.to_owned());
        if let Some(command) = wording.snapshot_before(&self.target) {
            lines.push("  To get a snapshot from before the upgrade:".to_owned());
            lines.push(format!("  {command}"));
        }
        lines
    }

    /// Names the largest of these bursts of edits that may be part of the same mistake, with the command for all of it.
    pub fn adjacent(&self, edits: &[Burst<'a>], wording: &dyn Wording) -> Vec<String> {
        if self.is_settled {
            return Vec::new();
        }
        let candidates = edits
            .iter()
            .filter(|it| self.finder.is_adjacent(it, self.burst) && self.finder.has_lasting_edits(it));
        let Some(beside) = candidates.max_by_key(|it| it.edits.len()) else { return Vec::new() };
        let heading = "  These keys were edited at the same time, and will be skipped by the command above. If they are part of the mistake, use instead:";
        let mut lines = vec![heading.to_owned()];
        lines.extend(names(&beside.edits).lines(DIRECTORIES_SHOWN));
        let target = joint_target(self.finder, self.burst, beside);
        self.alternative(lines, wording.way_back(&target, false), wording)
    }

    /// The lines and the command after them; nothing if that is the entry's own command.
    fn alternative(
        &self,
        mut lines: Vec<String>,
        command: Option<String>,
        wording: &dyn Wording,
    ) -> Vec<String> {
        if command == self.command(wording) {
            return Vec::new();
        }
        lines.extend(command.map(|it| format!("  {it}")));
        lines
    }

    /// The other edits that the command selects, since `except` cannot name them without one of the burst's own keys.
    fn bystanders(&self) -> Vec<String> {
        let Target { revision, through: Some(through), edits: true, .. } = self.target else {
            return Vec::new();
        };
        let mut own: HashSet<&[u8]> = self.burst.edits.iter().map(|it| &it.key[..]).collect();
        own.extend(self.burst.deletions.iter().map(|it| &it.key[..]));
        let roots = &self.finder.cascades.roots;
        let mut others = Vec::from_iter(self.finder.edits.within(revision + 1..=through.last()));
        others.retain(|it| !own.contains(&it.key[..]) && self.target.has(&it.key, roots.object(&it.key)));
        names(&others).under("  WARNING: this command also selects these unrelated edits:")
    }

    /// The deliberate deletions of others that a command for plain keys selects, since `except` cannot name them all.
    fn other_deletions(&self) -> Vec<String> {
        let Some(last) = self.burst.last_begun() else { return Vec::new() };
        if self.burst.deletions.iter().any(|it| it.has_objects) {
            return Vec::new();
        }
        let own: HashSet<i64> = self.burst.deletions.iter().map(|it| it.first.revision).collect();
        let deletions = &self.finder.deletions;
        let during = deletions.all.range(self.burst.first.revision..=last.revision);
        let mut others = Vec::from_iter(during.map(|(_, deletion)| deletion));
        others.retain(|it| !own.contains(&it.first.revision));
        others.retain(|it| it.is_selected_by(&self.target, &self.finder.cascades.roots));
        others.retain(|it| !deletions.is_churn(it) && !deletions.may_have_expired(it));
        bursts::names(others).under("  WARNING: this command also selects these unrelated deletions:")
    }

    /// Says what the command may leave out, and gives one that leaves out nothing.
    fn forgotten_deletions(&self, wording: &dyn Wording) -> Vec<String> {
        let Some(forgotten) = self.finder.deletions.forgotten else { return Vec::new() };
        if !forgotten.touches(self.burst) {
            return Vec::new();
        }
        let target = Target {
            selection: self.finder.selection.clone(),
            revision: forgotten.first.min(self.burst.first).revision - 1,
            through: Some(Through::Revision(forgotten.last.max(self.burst.last()).revision)),
            edits: false,
            except: Vec::new(),
        };
        let mut lines = vec![format!(
            "  WARNING: this may be only a part of the deletion, since {forgotten} were too many to track. To restore those too, and every other key that was deleted meanwhile:"
        )];
        lines.extend(wording.way_back(&target, false).map(|it| format!("  {it}")));
        lines
    }

    fn heading(&self, edited: u64) -> String {
        let burst = self.burst;
        let deletions = burst.deletions.iter().filter(|deletion| deletion.kind == ChangeKind::Deleted);
        let deleted: u64 = deletions.map(|deletion| deletion.count).sum();
        let marked = burst.count() - deleted;
        let back: u64 = burst.deletions.iter().map(|it| it.back).sum();
        let mut parts = Vec::new();
        if !burst.deletions.is_empty() {
            parts.push(format!("{deleted} deleted"));
        }
        for (count, what) in
            [(marked, "marked for deletion"), (back, "written again since"), (edited, "edited")]
        {
            if count > 0 {
                parts.push(format!("{count} {what}"));
            }
        }
        parts.extend(self.tool().map(|tool| format!("by {tool}")));
        if self.was_put_back {
            parts.push("restore-keys has run (its preview shows what is left)".to_owned());
        } else if self.is_settled && edited > 0 {
            parts.push("changed back or deleted since".to_owned());
        }
        format!("{}  {}", period(burst.first, burst.last()), parts.join(", "))
    }

    fn tool(&self) -> Option<String> {
        let Some(operation) = self.burst.helm else {
            return self.burst.edits.iter().find_map(|it| it.tool.as_ref()).map(ToString::to_string);
        };
        let verb =
            if matches!(operation.verb, Verb::Upgrade(_)) { "upgrade or rollback" } else { "uninstall" };
        Some(format!("helm {verb} of {}", operation.release.name))
    }
}

/// The parameters that select a burst together with the edits beside it.
fn joint_target<'a>(finder: &Finder, burst: &Burst<'a>, edits: &Burst<'a>) -> Target {
    let mut both = edits.clone();
    both.merge(burst);
    finder.target(&both)
}

/// The keys without their fields.
pub(super) fn names(edits: &[&Edit]) -> Names {
    FieldDiffs::default().names(edits)
}
