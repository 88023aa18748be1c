//! Chooses the bursts that are listed, and their order. Pure.

use std::cmp::Reverse;

use crate::format::names::Point;
use crate::undo::detect::bursts::Burst;
use crate::undo::detect::finder::Finder;
use crate::undo::keys::selection::shown;

/// The maximum number of bursts of deletions that are shown.
const DELETIONS_SHOWN: usize = 20;
/// The newest bursts of edits are shown, and the largest of the others.
const NEWEST_EDITS_SHOWN: usize = 15;
const LARGEST_EDITS_SHOWN: usize = 5;

pub(super) struct Ranking<'a> {
    /// The bursts with deletions, the likeliest mistake first.
    pub deletions: Vec<Burst<'a>>,
    /// The other bursts and Helm's upgrades, the newest first.
    pub edits: Vec<Burst<'a>>,
}

struct Change<'a> {
    point: Point,
    what: &'static str,
    key: &'a [u8],
    /// The start of its burst.
    start: Point,
}

impl<'a> Ranking<'a> {
    pub fn new(finder: &'a Finder) -> Ranking<'a> {
        let (mut deletions, mut edits): (Vec<_>, Vec<_>) = finder
            .bursts()
            .into_iter()
            .partition(|it| !it.deletions.is_empty() && it.helm_command().is_none());
        deletions.sort_by_cached_key(|it| {
            let has_losses = finder.has_losses(it);
            let has_damage = has_losses || finder.has_replacements(it);
            Reverse((it.is_under_way(), has_damage, finder.weight(it), has_losses, it.first))
        });
        edits.sort_by_key(|it| Reverse(it.first));
        Ranking { deletions, edits }
    }

    /// The likeliest mistakes, and always the newest burst.
    pub fn shown_deletions(&self) -> Vec<&Burst<'a>> {
        let mut shown = Vec::from_iter(self.deletions.iter().take(DELETIONS_SHOWN));
        let newest = self.deletions.iter().enumerate().max_by_key(|(_, it)| it.first);
        if let Some((DELETIONS_SHOWN.., newest)) = newest {
            shown.push(newest);
        }
        shown
    }

    /// Points to the newest edit, deletion or creation, unless it is in the first burst of the list, which starts at `top`.
    pub fn newest_change(&self, finder: &Finder, top: Point) -> Option<String> {
        let mut changes = Vec::new();
        for burst in self.deletions.iter().chain(&self.edits) {
            let start = burst.first;
            for edit in &burst.edits {
                changes.push(Change { point: edit.last, what: "edit", key: &edit.key, start });
            }
            // What Kubernetes deletes in consequence is no further change by anybody.
            for deletion in burst.deletions.iter().filter(|it| it.parent.is_none()) {
                changes.push(Change {
                    point: deletion.last_begun,
                    what: "deletion",
                    key: &deletion.key,
                    start,
                });
            }
        }
        if let Some(it) = finder.edits.creations.newest_first().into_iter().find(|it| it.is_by_person()) {
            changes.push(Change { point: it.first, what: "creation", key: &it.key, start: it.first });
        }
        let Change { point, what, key, start } = changes.into_iter().max_by_key(|it| it.point)?;
        if start == top {
            return None;
        }
        Some(format!(
            "Newest change: the {what} of {} at {}, revision {}.",
            shown(key),
            point.at,
            point.revision
        ))
    }

    pub fn shown_edits(&self) -> Vec<&Burst<'a>> {
        let mut shown = Vec::from_iter(&self.edits);
        let older = &mut shown[NEWEST_EDITS_SHOWN.min(self.edits.len())..];
        older.sort_by_cached_key(|it| Reverse(it.edits.iter().map(|edit| edit.count).sum::<u64>()));
        shown.truncate(NEWEST_EDITS_SHOWN + LARGEST_EDITS_SHOWN);
        shown.sort_by_key(|it| Reverse(it.first));
        shown
    }
}
