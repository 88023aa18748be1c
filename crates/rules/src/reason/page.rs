//! Generates `docs/reference/status.md`. `page.md.in` has its frame, and the few statuses that no rule
//! decides: Juju's `error`, and the progress of a step.

use super::*;

/// What the page says about one reason.
pub(super) struct Row {
    pub kind: StatusKind,
    pub message: String,
    pub meaning: &'static str,
    pub remedy: &'static str,
}

/// The first clauses of a message: enough to say something, and to tell it from the others.
fn heading<'a>(message: &'a str, all: &[Row]) -> &'a str {
    let ends = message.match_indices([';', ':', ',']).filter(|(end, _)| message[end + 1..].starts_with(' '));
    let is_enough = |start: &&str| {
        let is_whole = start.matches('(').count() == start.matches(')').count();
        let is_cause = message[start.len()..].starts_with(';') || start.len() >= 40;
        is_whole && is_cause && all.iter().filter(|row| row.message.starts_with(start)).count() == 1
    };
    ends.map(|(end, _)| &message[..end]).find(is_enough).unwrap_or(message)
}

/// A section for each reason, with its message between `before` and `after`.
fn framed(before: &str, rows: Vec<Row>, after: &str) -> String {
    let section = |Row { kind, message, meaning, remedy }: &Row| {
        format!(
            "### {}\n\n`{}  {before}{message}{after}`\n\n- **Meaning:** {meaning}\n- **What to do:** {remedy}",
            heading(message, &rows),
            kind
        )
    };
    rows.iter().map(section).collect::<Vec<_>>().join("\n\n")
}

fn page() -> String {
    let lines = |rows| framed("", rows, "");
    let healthy = Reason::Healthy { voters: 3, warnings: vec![] };
    format!(
        include_str!("page.md.in"),
        health = lines(HealthReason::rows()),
        data = lines(DataReason::rows()),
        start = lines(StartReason::rows()),
        membership = lines(MembershipReason::rows()),
        pauses = lines(PauseReason::rows()),
        certificates = lines(CertificateReason::rows()),
        options = lines(OptionReason::rows()),
        versions = lines(VersionReason::rows()),
        obstacles = framed("channel 3.6/stable: ", Obstacle::rows(), ""),
        healthy = healthy,
        warnings = framed(&format!("{healthy} ("), Warning::rows(), ")"),
        backups = framed(&format!("{healthy} (backups: "), BackupTrouble::rows(), ")"),
        access = framed(&format!("{healthy} (access: "), AccessTrouble::rows(), ")"),
        steps = lines(StepReason::rows()),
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
