//! Lists the changes that get no undo command: creations, and edits that a controller may have made. Pure.

use super::entry::{BURST_DIRECTORIES_SHOWN, names};
use super::field_diffs::FieldDiffs;
use super::report::period;
use crate::undo::command::Wording;
use crate::undo::detect::bursts::PAUSE;
use crate::undo::detect::edits::{Edit, Edits};

/// The maximum number of commands whose creations get a heading of their own.
const COMMANDS_SHOWN: usize = 8;

pub(super) fn creations(edits: &Edits) -> Vec<String> {
    let (by_people, others): (Vec<_>, Vec<_>) =
        edits.creations.newest_first().into_iter().partition(|it| it.is_by_person());
    let mut lines = Vec::new();
    if !by_people.is_empty() {
        lines.push(
            "Created objects, newest first. To remove one, use kubectl or the tool that created it:"
                .to_owned(),
        );
    }
    let mut commands = by_people
        .chunk_by(|newer, older| newer.tool == older.tool && newer.first.at <= older.first.at + PAUSE);
    for created in commands.by_ref().take(COMMANDS_SHOWN) {
        lines.extend(heading(created));
        lines.extend(names(created).lines(BURST_DIRECTORIES_SHOWN));
    }
    let rest = Vec::from_iter(commands.flatten().copied().chain(others));
    let keys = if by_people.is_empty() { "Keys" } else { "Other keys" };
    lines.extend(names(&rest).under(&format!("{keys} that were created and still exist:")));
    lines
}

fn heading(newest_first: &[&Edit]) -> Option<String> {
    let newest = newest_first.first()?;
    let period = period(newest_first.last()?.first, newest.first);
    Some(format!("{period}  {} created, by {}", newest_first.len(), newest.tool.as_ref()?))
}

pub(super) fn uncertain_edits(edits: &Edits, diffs: &FieldDiffs, wording: &dyn Wording) -> Vec<String> {
    let uncertain = edits.uncertain.newest_first();
    let Some(newest) = uncertain.first() else { return Vec::new() };
    let heading = format!(
        "Edits that either a controller or a person may have made, the newest at {} (use {} to get undo commands):",
        newest.first.at,
        wording.parameter("key")
    );
    diffs.names(&uncertain).under(&heading)
}
