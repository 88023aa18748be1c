//! `list-backups`: what the store holds, of every application. It reads only names, so it needs no key.

use anyhow::Result;

use super::Opened;
use crate::actions::report::{Report, Results};
use crate::actions::snapshot::target::human;
use crate::backups::catalog::{Source, Span, Timeline};
use crate::backups::{listing, times};
use crate::world::Host;

/// Juju keeps an action's results in one document of limited size.
const LINES_MAX: usize = 2000;

pub(in crate::actions) async fn run(host: &Host) -> Result<Report> {
    let Opened { settings, store } = Opened::of(host)?;
    let mut names = listing::sources(&store).await?;
    names.sort_by_key(|name| *name != settings.source);
    let mut lines = Vec::new();
    for name in names {
        if lines.len() <= LINES_MAX {
            lines.extend(describe(&listing::source(&store, &name).await?, name == settings.source));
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
    let mut timelines: Vec<&Timeline> = source.timelines.iter().filter(|it| !it.fulls.is_empty()).collect();
    if timelines.is_empty() {
        return Vec::new();
    }
    timelines.sort_by_key(|timeline| timeline.fulls.first().map(|full| full.id.at_ms));
    let mut lines =
        vec![format!("source {}{}", source.name, if is_own { " (this application)" } else { "" })];
    lines.extend(timelines.into_iter().flat_map(of_timeline));
    lines.push(source.drills.last().map_or("  no drill".to_owned(), |drill| {
        format!("  last drill {} at {}, from {}", drill.outcome(), times::text(drill.at_ms), drill.backup)
    }));
    lines
}

fn of_timeline(timeline: &Timeline) -> Vec<String> {
    let mut lines = vec![format!("  timeline {}", timeline.id)];
    lines.extend(timeline.fulls.iter().map(|full| {
        let size = full.bytes.map_or("its object is missing".to_owned(), human);
        format!("    backup {}  {size}{}", full.id, if full.is_encrypted { "  encrypted" } else { "" })
    }));
    let hole = |from: i64, to: i64| format!("    hole       revisions {} to {to}", from + 1);
    let mut end = None;
    for Span { from, to } in timeline.spans() {
        lines.extend(end.replace(to.revision).map(|end| hole(end, from.revision - 1)));
        let (since, until) = (times::text(from.at_ms), times::text(to.at_ms.max(from.at_ms)));
        lines.push(format!(
            "    restorable revisions {} to {}, {since} to {until}",
            from.revision, to.revision
        ));
    }
    lines.extend(
        end.zip(timeline.log_end()).filter(|(end, last)| end < last).map(|(end, last)| hole(end, last)),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backups::catalog::tests::timeline;

    #[test]
    fn spans_and_the_holes_between_and_after_them_are_shown() {
        let lines = of_timeline(&timeline(1, &[5, 25], &[(6, 15), (20, 30), (40, 41)]));
        let wanted = [
            "    restorable revisions 5 to 15, 1970-01-01T00:00:05.000Z to 1970-01-01T00:00:15.000Z",
            "    hole       revisions 16 to 24",
            "    restorable revisions 25 to 30, 1970-01-01T00:00:25.000Z to 1970-01-01T00:00:30.000Z",
            "    hole       revisions 31 to 41",
        ];
        assert_eq!(lines[3..], wanted);
    }
}
