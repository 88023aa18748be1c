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

/// The start of a message: its cause, without the next step; all of it if another one has the same cause.
fn heading<'a>(message: &'a str, all: &'a [Row]) -> &'a str {
    let cause = |message: &'a str| {
        let is_whole = |start: &&str| start.matches('(').count() == start.matches(')').count();
        message.match_indices("; ").map(|(end, _)| &message[..end]).find(is_whole).unwrap_or(message)
    };
    let is_unique = all.iter().filter(|row| cause(&row.message) == cause(message)).count() == 1;
    if is_unique { cause(message) } else { message }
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
        certificates = lines(CertificateReason::rows()),
        options = lines(OptionReason::rows()),
        versions = lines(VersionReason::rows()),
        obstacles = framed("channel 3.6/stable: ", Obstacle::rows(), ""),
        healthy = healthy,
        warnings = framed(&format!("{healthy} ("), Warning::rows(), ")"),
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
