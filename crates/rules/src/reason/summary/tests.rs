//! What the table of `juju status` shows of every status.

use etcd_charm_ports::juju::Status;

use crate::reason::{HealthReason, Reason, StepReason, Warning, page};

const APPLICATION: &str = "etcd-for-kubernetes-production";
const LONG_ERROR: &str = "rpc error: code = DeadlineExceeded desc = latest balancer error: last connection error: \
    connection error: desc = \"transport: authentication handshake failed: context deadline exceeded\"";
const DESTRUCTIVE: &str = "if it is lost for good, juju remove-unit --force etcd/2";
/// Text that occurs only in instructions and their conditions.
const INSTRUCTIONS: [&str; 17] = [
    "juju ",
    "ctl ",
    "blkdiscard",
    " action ",
    "=true",
    "=false",
    "channel=",
    ": set ",
    "run the",
    "if it is",
    "remove th",
    "replace ",
    "delete ",
    "detach ",
    "attach ",
    " move ",
    "the option",
];

/// A documented message with names of every length, and with errors or advice for its placeholders.
fn variants(example: &str) -> Vec<String> {
    let advised =
        example.replace(": …", &format!(": {DESTRUCTIVE}")).replace("; …", &format!("; {DESTRUCTIVE}"));
    let mut all = Vec::new();
    for message in [example, &advised] {
        for error in ["EOF", LONG_ERROR] {
            for length in 4..=APPLICATION.len() {
                let name = &APPLICATION[..length];
                let mut message = message.replace('…', error);
                for number in 0..3 {
                    message = message.replace(&format!("etcd/{number}"), &format!("{name}/4{number}"));
                    message = message.replace(&format!("etcd{number}"), &format!("{name}4{number}"));
                }
                all.push(message);
            }
        }
    }
    all
}

/// Checks a status whose most urgent problem has the message `first`, which follows `opening`.
fn assert_usable(reason: &Reason, opening: &str, first: &str, has_more: bool) {
    let status = reason.status();
    let table = status.in_table();
    assert_eq!(Status::full_message(&status.shown()), reason.to_string());
    if table == reason.to_string() {
        return;
    }
    let (visible, rest) = table.split_once("; run the health action here").expect(&table);
    assert_eq!(rest.trim_start(), "...");
    assert_eq!(visible.ends_with(" (+1 more)"), has_more, "{table}");
    let visible = visible.trim_end_matches(" (+1 more)").strip_prefix(opening).expect(&table);
    if visible.starts_with(first) {
        return;
    }
    let problem = visible.trim_end_matches([')', '…']);
    let first_word = first.split([' ', ':']).next().unwrap();
    assert!(first.starts_with(problem) && problem.starts_with(first_word), "{table}");
    let problem = problem.trim_start_matches("The action health");
    assert!(!INSTRUCTIONS.iter().any(|words| problem.contains(words)), "{table}");
}

#[test]
fn every_status_shows_its_problem_and_a_complete_next_step() {
    let page = page::page();
    let rows = page.lines().filter(|line| line.starts_with("| "));
    let examples = Vec::from_iter(rows.filter_map(|row| row.split('`').nth(1)));
    assert!(examples.len() > 200);
    for message in examples.into_iter().flat_map(variants) {
        if let Some(warning) = message.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
            // This warning begins with a field, which can hold the text of any other.
            let first = Warning::WindowSpent { option: format!("{warning};") };
            for warnings in [vec![first.clone()], vec![first.clone(), Warning::PlainHttp]] {
                let has_more = warnings.len() > 1;
                let reason = Reason::Healthy { voters: 3, warnings };
                assert_usable(&reason, "Healthy with 3 known peers (", warning, has_more);
            }
        } else {
            let first = Reason::from(StepReason::Pending { what: message.clone() });
            assert_usable(&first, "", &message, false);
            assert_usable(&Reason::from(HealthReason::NoSpace).after(Some(first)), "", &message, true);
        }
    }
}

#[test]
fn a_summary_keeps_as_much_of_the_problem_as_fits() {
    let summary = |what: String| Reason::from(StepReason::Pending { what }).status().summary.unwrap();
    let sick = "UnHealthy with 3 known peers: etcd1 (10.213.0.12) unreachable";
    assert_eq!(
        summary(format!("{sick} (ports 2379 and 2380: no response); {DESTRUCTIVE}")),
        format!("{sick}…; run the health action here")
    );
    assert_eq!(
        summary(format!("etcd does not start: {LONG_ERROR}")),
        "etcd does not start: rpc error: code = DeadlineExceeded desc = latest balancer error…; run the health \
         action here"
    );
    let value = summary(format!("channel: {}", "é".repeat(100)));
    assert_eq!(value, format!("channel: {}…; run the health action here", "é".repeat(38)));
}
