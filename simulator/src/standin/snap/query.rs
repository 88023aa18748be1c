//! `list`, `info`, `version`, `changes`: what is installed and what is available. Invariant: nothing is
//! changed here.

use std::path::Path;

use super::arguments::Arguments;
use super::meta::Meta;
use super::state::{Installed, Revision, Store, changed_snap};
use super::store::{self, Release};
use super::{Done, error};
use crate::standin::output;
use crate::standin::service::properties::timestamp;

/// Prints rows in aligned columns, separated by two spaces.
pub fn table<const COLUMNS: usize>(rows: &[[String; COLUMNS]]) {
    for line in aligned(rows) {
        output::line(&line);
    }
}

/// The lines of such a table.
pub fn aligned<Row: AsRef<[String]>>(rows: &[Row]) -> Vec<String> {
    let count = rows.iter().map(|row| row.as_ref().len()).max().unwrap_or_default();
    let mut widths = vec![0; count];
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row.as_ref()) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |row: &Row| {
        let cells: Vec<String> =
            row.as_ref().iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

pub fn list(store: &Store, arguments: &Arguments) -> Done {
    let state = store.read();
    let mut rows = vec![["Name", "Version", "Rev", "Tracking", "Publisher", "Notes"].map(str::to_owned)];
    for (name, snap) in &state.snaps {
        if arguments.words.is_empty() || arguments.words.contains(name) {
            let shown =
                snap.revisions.iter().filter(|revision| arguments.all || revision.number == snap.current);
            rows.extend(shown.map(|revision| row(name, snap, revision)));
        }
    }
    if rows.len() > 1 {
        table(&rows);
        return Ok(());
    }
    if arguments.words.is_empty() {
        output::error_line("No snaps are installed yet. Try 'snap install hello-world'.");
        return Ok(());
    }
    Err(error("no matching snaps installed"))
}

fn row(name: &str, snap: &Installed, revision: &Revision) -> [String; 6] {
    let notes = [
        (snap.classic, "classic"),
        (revision.number != snap.current || snap.disabled, "disabled"),
        (snap.held, "held"),
    ];
    let notes: Vec<&str> = notes.iter().filter(|(applies, _)| *applies).map(|(_, note)| *note).collect();
    let local = revision.number.starts_with('x');
    [
        name.to_owned(),
        revision.version.clone(),
        revision.number.clone(),
        snap.tracking.clone().unwrap_or_else(|| "-".to_owned()),
        if local { "-" } else { "canonical**" }.to_owned(),
        if notes.is_empty() { "-".to_owned() } else { notes.join(",") },
    ]
}

pub fn info(store: &Store, arguments: &Arguments) -> Done {
    let name = arguments.snap()?;
    let state = store.read();
    let releases = store::releases(Path::new(store::DIRECTORY), name).unwrap_or_default();
    let installed = state.snaps.get(name);
    let meta = match releases.last() {
        _ if installed.is_some() => state.meta(name)?,
        Some(newest) => Meta::of_file(&newest.file)?,
        None => return Err(error(format!("no snap found for \"{name}\""))),
    };
    describe(&meta);
    if let Some(tracking) = installed.and_then(|snap| snap.tracking.as_ref()) {
        output::line(&format!("tracking:  {tracking}"));
    }
    channels(&releases)?;
    if let Some(revision) = installed.map(Installed::revision).transpose()? {
        output::line(&format!("installed:           {} ({}) -", revision.version, revision.number));
    }
    Ok(())
}

/// A snap's description, as shown by `snap info`.
pub fn describe(meta: &Meta) {
    output::line(&format!("name:      {}\nsummary:   {}\npublisher: Canonical**", meta.name, meta.summary));
}

/// The releases of a snap in the store.
pub fn channels(releases: &[Release]) -> Done {
    if !releases.is_empty() {
        output::line("channels:");
    }
    for release in releases {
        let (name, version) = (format!("{}:", release.channel), Meta::of_file(&release.file)?.version);
        output::line(&format!("  {name:<18} {version} ({}) -", release.number));
    }
    Ok(())
}

/// The version of snapd to imitate. A test can set an older one, which supports less.
pub fn version() -> String {
    let given = std::fs::read_to_string("/var/lib/snapd/version").unwrap_or_default();
    if given.is_empty() { "2.63".to_owned() } else { given.trim().to_owned() }
}

pub fn versions() {
    let own = version();
    output::line(&format!("snap    {own}\nsnapd   {own}\nseries  16"));
}

/// `snap changes`, for one snap if it is named.
pub fn changes(store: &Store, arguments: &Arguments) -> Done {
    let mut rows = vec![["ID", "Status", "Spawn", "Ready", "Summary"].map(str::to_owned)];
    let named = |summary: &str| {
        arguments.words.first().is_none_or(|name| changed_snap(summary) == Some(name.as_str()))
    };
    for change in store.changes().into_iter().filter(|change| named(&change.summary)) {
        let time = timestamp(change.time_us);
        rows.push([change.id.to_string(), change.status, time.clone(), time, change.summary]);
    }
    if rows.len() == 1 {
        output::error_line("no changes found");
        return Ok(());
    }
    table(&rows);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = [["Name", "Rev"], ["etcd", "x1"]].map(|row| row.map(str::to_owned));
        assert_eq!(aligned(&rows), vec!["Name  Rev", "etcd  x1"]);
    }

    #[test]
    fn a_local_snap_tracks_no_channel_and_a_kept_revision_is_disabled() {
        let revision =
            |number: &str| Revision { number: number.into(), version: "3.4".into(), hash: String::new() };
        let snap = Installed { current: "x2".into(), ..Installed::default() };
        assert_eq!(
            row("etcd", &snap, &revision("x2")),
            ["etcd", "3.4", "x2", "-", "-", "-"].map(str::to_owned)
        );
        assert_eq!(row("etcd", &snap, &revision("x1"))[5], "disabled");
    }
}
