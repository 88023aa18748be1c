//! Generates `docs/reference/status.md`. `page.md.in` has its frame, and Juju's own status `error`.

use super::*;

/// What the page says about one reason.
pub(super) struct Row {
    pub kind: StatusKind,
    pub message: String,
    pub short: Option<Short>,
    /// One of the fields provides the short form.
    pub has_short_from: bool,
    pub help: &'static str,
}

/// Chooses the value of a field, given its name and its example.
pub(super) type FieldValue = fn(&str, &str) -> String;

pub(super) fn example(_field: &str, example: &str) -> String {
    example.to_owned()
}

/// A row of a table for each reason, with its message between `before` and `after`.
fn framed(before: &str, rows: Vec<Row>, after: &str) -> String {
    let line = |Row { kind, message, help, .. }: &Row| {
        let status = format!("{kind}: `{before}{message}{after}`");
        let cells = [status.as_str(), help].map(|cell| cell.replace('|', "\\|"));
        format!("| {} |", cells.join(" | "))
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn page() -> String {
    let lines = |rows| framed("", rows, "");
    let healthy = Reason::Healthy { voters: 3, warnings: vec![] };
    format!(
        include_str!("page.md.in"),
        head = "| status | what it means, and what to do |\n| --- | --- |",
        health = lines(HealthReason::rows(example)),
        data = lines(DataReason::rows(example)),
        start = lines(StartReason::rows(example)),
        membership = lines(MembershipReason::rows(example)),
        pauses = lines(PauseReason::rows(example)),
        certificates = lines(CertificateReason::rows(example)),
        ca_changes = framed(&format!("{}step … of 3: ", ca_change::OPENING), CaWait::rows(example), ""),
        options = lines(OptionReason::rows(example)),
        versions = lines(VersionReason::rows(example)),
        obstacles = framed("channel 3.6/stable: ", Obstacle::rows(example), ""),
        healthy = healthy,
        warnings = framed("(", Warning::rows(example), ")"),
        backups = framed("(backups: ", BackupTrouble::rows(example), ")"),
        access = framed("(access: ", AccessTrouble::rows(example), ")"),
        steps = lines(StepReason::rows(example)),
    )
}

#[test]
fn statuses_are_those_of_the_reasons() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/status.md");
    if std::env::var_os("WRITE_REFERENCE").is_some() {
        std::fs::write(path, page()).unwrap();
    }
    let found = std::fs::read_to_string(path).unwrap_or_default();
    assert!(found == page(), "docs/reference/status.md is not up to date: run scripts/reference");
}
