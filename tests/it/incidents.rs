//! Compares what an operator sees during a common incident with its example in `tests/it/incidents.md`. The tests
//! that stage the incidents call [`assert_as_documented`]; `WRITE_PAGES=1` writes the real output into the page.

use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

use regex_lite::Regex;

use crate::pages::output::masked;
use crate::sim::Model;

/// Time for an election to end, or for a service to notice the incident.
const SETTLE: Duration = Duration::from_secs(150);

/// Begins the table of members, which is compared only if the example shows it.
const TABLE: &str = "\nUnit ";

/// What differs between runs, in addition to what [`masked`] hides.
const VARYING: &[(&str, &str)] = &[
    (r"\betcd/?\d+", "<unit>"),
    (r"\b(leader|follower) 3\.", "<role> 3."),
    (r"\b3\.\d+\.\d+", "<version>"),
    (r"\d+%", "<percent>"),
    // The backup service reports whichever of its tasks has failed first, and how far it had come.
    (r"backups: .*https://", "backups: <task> https://"),
    (r"; last backup: .*", ""),
];

const BACKUP_WARNING: &str = "warning: backups: ";

/// Runs `update-status` and `health` on the unit, and compares their output with the section of this name.
#[track_caller]
pub fn assert_as_documented(model: &Model, unit: &str, heading: &str) {
    let path = format!("{}/tests/it/incidents.md", crate::PROJECT);
    let deadline = Instant::now() + SETTLE;
    loop {
        let mut seen = screen(model, unit);
        // Other tests may write their own sections at the same time.
        let lock = fs::File::open(&path).unwrap();
        lock.lock().unwrap();
        let mut page = fs::read_to_string(&path).unwrap();
        let example = example_in(&page, heading);
        if !page[example.clone()].contains(TABLE)
            && let Some(table) = seen.find(TABLE)
        {
            seen.truncate(table + 1);
        }
        // What the built-in store reports during an incident depends on what its service was doing at the time.
        if !page[example.clone()].contains(BACKUP_WARNING) {
            seen = seen.split_inclusive('\n').filter(|line| !line.starts_with(BACKUP_WARNING)).collect();
        }
        if comparable(&page[example.clone()]) == comparable(&seen) {
            return;
        }
        if crate::documentation::is_writing() {
            page.replace_range(example, &seen);
            return fs::write(&path, page).unwrap();
        }
        assert!(
            Instant::now() < deadline,
            "{heading}: the page shows\n{}\nbut {unit} shows\n{seen}",
            &page[example]
        );
    }
}

/// The unit's line in the status table, and the lines that `health` prints before its results.
fn screen(model: &Model, unit: &str) -> String {
    model.check(unit).wait_idle(unit);
    let status = model.run(&["status", unit]);
    let line = |start: &str| status.lines().find(|line| line.starts_with(start)).unwrap();
    let state = line(unit).split_whitespace().nth(1).unwrap();
    let message = line(unit)[line("Unit ").find("Message").unwrap()..].trim_end_matches("...").trim_end();
    let mut screen = format!("{unit}  {state}  {message}\n\n");

    let output = model.attempt(&["run", "--wait=5m", unit, "health"]);
    let printed = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    // The warnings about slow disks and elections depend on the test host's load.
    let from_load = Regex::new(r"^warning: etcd/\d+ (takes|has taken|has seen) ").unwrap();
    for logged in Regex::new(r"(?m)^\d\d:\d\d:\d\d (.*\n)").unwrap().captures_iter(&printed) {
        if !from_load.is_match(&logged[1]) {
            screen += &logged[1];
        }
    }
    screen
}

fn example_in(page: &str, heading: &str) -> Range<usize> {
    let after = |start: usize, text: &str| start + page[start..].find(text).expect(text) + text.len();
    let start = after(after(0, &format!("\n## {heading}\n")), "```text\n");
    start..start + page[start..].find("```").unwrap()
}

fn comparable(screen: &str) -> Vec<String> {
    let mask = |text: String, (pattern, mask): &(&str, &str)| {
        Regex::new(pattern).unwrap().replace_all(&text, *mask).into_owned()
    };
    let mut lines = Vec::from_iter(screen.lines().map(|line| VARYING.iter().fold(masked(line), mask)));
    // Tests choose the affected member by its role, so it may be in any row of the table.
    let table =
        lines.iter().position(|line| line.starts_with("Unit ")).map_or(lines.len(), |heading| heading + 1);
    lines[table..].sort();
    lines
}
