//! `list-backups`: what the store holds, of every application. It reads only names, so it needs no key.

use anyhow::Result;

use super::Opened;
use crate::actions::report::{Report, Results};
use crate::actions::snapshot::target::human;
use crate::backups::catalog::Source;
use crate::backups::history::{self, History, Span};
use crate::backups::listing::{self, Depth};
use crate::backups::names::Full;
use crate::backups::times;
use crate::world::Host;

/// Juju keeps an action's results in one document of limited size.
const LINES_MAX: usize = 2000;

pub(in crate::actions) async fn run(host: &Host) -> Result<Report> {
    let Opened { settings, store } = Opened::of(host)?;
    let mut lines = describe(&listing::source(&store, &settings.source, Depth::All).await?, true);
    // What others have put into the store must not hide this application's backups, nor one another's.
    let names = listing::sources(&store).await.unwrap_or_else(|error| {
        lines.push(format!("other sources are not shown: {error:#}"));
        Vec::new()
    });
    for name in names.iter().filter(|name| **name != settings.source) {
        if lines.len() <= LINES_MAX {
            match listing::source(&store, name, Depth::All).await {
                Ok(source) => lines.extend(describe(&source, false)),
                Err(error) => lines.push(format!("{name} is not shown: {error:#}")),
            }
        }
    }
    if lines.len() > LINES_MAX {
        lines.truncate(LINES_MAX);
        lines.push("… and more".to_owned());
    }
    Ok(Report::of(Results::from([
        ("store".to_owned(), settings.location.to_string()),
        ("source".to_owned(), settings.source.clone()),
        (
            "output".to_owned(),
            if lines.is_empty() { "there are no backups".to_owned() } else { lines.join("\n") },
        ),
    ])))
}

fn describe(source: &Source, is_own: bool) -> Vec<String> {
    let mut histories = history::all(source);
    histories.retain(|history| !history.fulls.is_empty());
    let Some(newest) = histories.first() else { return Vec::new() };
    let mut lines =
        vec![format!("source {}{}", source.name, if is_own { " (this application)" } else { "" })];
    let has_encrypted = source.fulls().any(|full| full.is_encrypted);
    for (place, history) in histories.iter().enumerate().rev() {
        let parent = history.parts[0].0.origin.and_then(|origin| origin.parent);
        lines.push(format!(
            "  timeline {}{}",
            history.id(),
            parent.map_or(String::new(), |it| format!("  after {it}"))
        ));
        // Two histories may have begun as one.
        let own =
            history.fulls.iter().filter(|full| !histories[..place].iter().any(|it| it.fulls.contains(full)));
        lines.extend(own.map(|full| backup(full, has_encrypted)));
        lines.extend(spans(history));
    }
    lines.push(newest.drills().last().map_or("  no drill".to_owned(), |drill| {
        format!("  last drill {} at {}, from {}", drill.outcome(), times::text(drill.at_ms), drill.backup)
    }));
    lines
}

fn backup(full: &Full, has_encrypted: bool) -> String {
    let state = match full.bytes {
        None => return format!("    backup {}  its object is missing", full.id),
        Some(_) if full.is_damaged => "its object is damaged".to_owned(),
        Some(bytes) => human(bytes),
    };
    let plain = if has_encrypted { "  PLAIN TEXT" } else { "" };
    format!("    backup {}  {state}{}", full.id, if full.is_encrypted { "  encrypted" } else { plain })
}

fn spans(history: &History<'_>) -> Vec<String> {
    let hole = |after: i64, to: i64| match after < to {
        true => format!("    hole       revisions {} to {to}", after + 1),
        false => format!("    hole       only in the log, at revision {}", after + 1),
    };
    let (mut lines, mut end) = (Vec::new(), None);
    for Span { from, to } in history.spans() {
        lines.extend(end.replace(to.revision).map(|end| hole(end, from.revision - 1)));
        let (since, until) = (times::text(from.at_ms), times::text(to.at_ms.max(from.at_ms)));
        lines.push(format!(
            "    restorable revisions {} to {}, {since} to {until}",
            from.revision, to.revision
        ));
    }
    let last = history.timeline.log_end();
    lines.extend(end.filter(|end| *end < last).map(|end| hole(end, last)));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backups::catalog::tests::{id, source, timeline};

    #[test]
    fn spans_the_holes_between_and_after_them_and_plain_backups_are_shown() {
        let mut line = timeline(id(1), &[5, 25, 31], &[(6, 15), (20, 30), (40, 41)]);
        line.fulls[1..].iter_mut().for_each(|full| full.is_encrypted = true);
        let lines = describe(&source([line]), true);
        assert!(lines[2].ends_with("  PLAIN TEXT") && lines[3].ends_with("  encrypted"), "{lines:?}");
        let wanted = [
            "    restorable revisions 5 to 15, 1970-01-01T00:00:05.000Z to 1970-01-01T00:00:15.000Z",
            "    hole       revisions 16 to 24",
            "    restorable revisions 25 to 30, 1970-01-01T00:00:25.000Z to 1970-01-01T00:00:30.000Z",
            "    hole       only in the log, at revision 31",
            "    restorable revisions 31 to 31, 1970-01-01T00:00:31.000Z to 1970-01-01T00:00:31.000Z",
            "    hole       revisions 32 to 41",
            "  no drill",
        ];
        assert_eq!(lines[5..], wanted);
    }
}
