//! What the table of `juju status` shows of every status.

use serde_json::{Value, json};
use strum::IntoEnumIterator as _;

use super::{Frame, Short};
use crate::decide::next;
use crate::options::{Options, short_form};
use crate::reason::page::{FieldValue, Row, example};
use crate::reason::*;
use crate::rig::worlds::{reason_of, settled, three};

const APPLICATION: &str = "etcd-for-kubernetes-production";
const LONG_ERROR: &str = "rpc error: code = DeadlineExceeded desc = latest balancer error: last connection error: \
    connection error: desc = \"transport: authentication handshake failed: context deadline exceeded\"";

/// A long name in place of each name, and a long text in place of each cause, list and path.
fn long(field: &str, example: &str) -> String {
    if example.contains('…') || ["why", "remedy", "names", "units", "others", "place"].contains(&field) {
        return LONG_ERROR.to_owned();
    }
    if ["authority", "provider", "application"].contains(&field) || example == "alice" {
        return APPLICATION.to_owned();
    }
    let renamed = example.replace("etcd/", &format!("{APPLICATION}/4"));
    (0..3).fold(renamed, |text, number| {
        text.replace(&format!("etcd{number}"), &format!("{APPLICATION}4{number}"))
    })
}

/// The frame with the least room: that of a status with further problems.
fn frame(opening: &str) -> Frame {
    let closing = if opening.starts_with("Healthy") { ")" } else { "" };
    Frame { before: opening.to_owned(), after: format!("{closing} (+1 more)") }
}

fn all_rows(value: FieldValue) -> Vec<(&'static str, Vec<Row>)> {
    vec![
        ("", HealthReason::rows(value)),
        ("", DataReason::rows(value)),
        ("", StartReason::rows(value)),
        ("", MembershipReason::rows(value)),
        ("", PauseReason::rows(value)),
        ("", CertificateReason::rows(value)),
        ("", OptionReason::rows(value)),
        ("", VersionReason::rows(value)),
        // The first row only reports progress.
        ("", StepReason::rows(value).split_off(1)),
        ("the attached snap (etcd 3.6.16): ", Obstacle::rows(value)),
        ("Healthy with 3 known peers (", Warning::rows(value)),
        ("Healthy with 3 known peers (backups: ", BackupTrouble::rows(value)),
        ("Healthy with 3 known peers (access: ", AccessTrouble::rows(value)),
    ]
}

#[test]
fn every_status_fits_the_table_in_whole_phrases_even_with_long_names() {
    let mut faults = Vec::new();
    for (opening, rows) in all_rows(long) {
        for row in rows.into_iter().filter(|row| !row.has_short_from) {
            let short = row.short.unwrap_or_else(|| Short::new(&row.message));
            // etcd's own error is the only text that may be cut.
            let is_whole =
                |line: String| !line.contains('…') || line.starts_with("etcd does not start: rpc error");
            if !frame(opening).fit(row.message.clone(), &short).is_some_and(is_whole) {
                faults.push(row.message);
            }
        }
    }
    assert!(faults.is_empty(), "these need a shorter form: {faults:#?}");
}

#[test]
fn a_short_form_keeps_the_opening_word_and_names_no_destructive_command() {
    let first_word = |text: &str| text.split([' ', ':']).next().unwrap().to_owned();
    for (opening, rows) in all_rows(example) {
        for Row { message, short, .. } in rows {
            let Some(short) = short else { continue };
            if opening.is_empty() {
                assert_eq!(first_word(&short.causes[0]), first_word(&message), "{message}");
            }
            for line in short.candidates() {
                let destructive =
                    ["remove-unit", "force", "confirm=", "accept-loss", "replace-data", "blkdiscard"];
                assert!(!destructive.iter().any(|word| line.contains(word)), "{line}");
            }
        }
    }
}

#[test]
fn every_wait_of_a_ca_rotation_fits_the_table_with_its_step() {
    let frame = frame("Changing the CA: CA rotation, step 2 of 3: ");
    for Row { message, short, .. } in CaWait::rows(long) {
        let phrases = short.map_or_else(|| vec![message.clone()], |short| short.causes);
        assert!(frame.first_fitting(phrases).is_some(), "{message}");
    }
}

#[test]
fn every_backup_problem_fits_the_table() {
    let frame = frame("Healthy with 3 known peers (backups: ");
    for problem in BackupProblem::iter() {
        assert!(frame.fit(LONG_ERROR.to_owned(), &problem.short(APPLICATION)).is_some(), "{problem:?}");
    }
}

fn summary_with(options: Value) -> Option<String> {
    let mut w = settled(0, &three());
    w.options = Err(Options::parse(options.as_object().unwrap()).err()?);
    reason_of(next(&w)).status().summary
}

#[test]
fn the_table_says_what_is_wrong_with_an_option() {
    let cases = [
        (
            json!({"defrag_window": "Sunday 3am"}),
            r#"defrag_window: "Sunday 3am" is invalid; use a schedule such as "Sun 03:00""#,
        ),
        (
            json!({"backup_retention": "é".repeat(99)}),
            r#"backup_retention: "éééééééééé…" is invalid; use counts such as daily=14,weekly=8"#,
        ),
        (
            json!({"backup_schedule": "often", "backup_keep": 0}),
            r#"backup_schedule: "often" is invalid (+1 more); run the health action here"#,
        ),
        (
            json!({"client_access": "by_role", "client_authority": "relation"}),
            "client_access: the value conflicts with client_authority; run the health action here",
        ),
    ];
    for (options, expected) in cases {
        assert_eq!(summary_with(options).unwrap(), expected);
    }
}

#[test]
fn the_table_quotes_no_value_that_may_be_a_secret() {
    for option in ["backup_identity", "backup_recipients", "bin-source", "snap_proxy", "snap_proxy_url"] {
        let errors =
            Options::parse(json!({option: "AGE-SECRET-KEY:1@host"}).as_object().unwrap()).unwrap_err();
        assert_eq!(short_form(&errors), Short::new(format!("{option}: the value is invalid")));
    }
}
