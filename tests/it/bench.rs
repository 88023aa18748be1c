//! How fast and how large the charm is, beside the same work by hand. `scripts/bench` runs these tests one at a time
//! and writes their results to docs/figures.md.
//!
//! A test fails if something cannot be measured, but never because of a high figure: other programs may be
//! loading the machine. This is also why both sides of a comparison take turns, and why medians are reported.

#[cfg(target_arch = "x86_64")]
mod actions;
#[cfg(target_arch = "x86_64")]
mod backups;
mod comparing;
#[cfg(target_arch = "x86_64")]
mod cost;
mod deploying;
mod footprint;
#[cfg(target_arch = "x86_64")]
mod impact;
#[cfg(target_arch = "x86_64")]
mod log;
mod snapshots;
#[cfg(target_arch = "x86_64")]
mod waking;

use crate::sim::{add_to_table, given};

/// Turns off the built-in store, whose backups of a large database would fall into a measurement of something else.
const NO_BUILT_IN_STORE: &str = "backup_directory=none";
const COLUMNS: [&str; 5] = ["what", "the charm", "compared to", "ratio", "peak memory"];
/// The tables to which several tests add rows.
const BACKUPS: &str = "backups";
#[cfg(target_arch = "x86_64")]
const READING: &str = "reading the change log";
#[cfg(target_arch = "x86_64")]
const RECORDING: &str = "recording the change log";

/// Adds a text to the results. `scripts/fill-in` puts it wherever a page has a block of this name.
fn figure(name: &str, text: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap();
    let block = format!("<!-- measured: {name} -->{text}<!-- end -->");
    // With its name on each line, a repeated test can replace its own results.
    let rows = String::from_iter(block.lines().map(|line| format!("{test}\t{line}\n")));
    add_to_table(&given("BENCH_RESULTS"), &rows);
}

/// Adds a table to the results, or more rows to the table of this name. All columns after the first contain numbers.
fn tell(name: &str, columns: &[&str], rows: &[Vec<String>]) {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let head: Vec<String> = columns.iter().map(|&column| column.to_owned()).collect();
    let ruler: Vec<String> =
        (0..columns.len()).map(|at| if at == 0 { "---" } else { "---:" }.to_owned()).collect();
    let rows: String = rows.iter().map(|row| line(row)).collect();
    figure(name, &format!("\n\n{}{}{rows}\n", line(&head), line(&ruler)));
}

/// `pairs`: the charm's figure and the other one.
fn row(what: &str, unit: &str, pairs: &[(f64, f64)]) -> Vec<String> {
    let ratio = median(pairs.iter().map(|(charm, other)| charm / other));
    vec![
        what.to_owned(),
        format!("{:.1} {unit}", median(pairs.iter().map(|pair| pair.0))),
        format!("{:.1} {unit}", median(pairs.iter().map(|pair| pair.1))),
        format!("{ratio:.3}"),
        String::new(),
    ]
}

/// The row for a figure that is compared with nothing.
fn alone(what: &str, figure: f64, unit: &str) -> Vec<String> {
    vec![what.to_owned(), format!("{figure:.0} {unit}"), String::new(), String::new(), String::new()]
}

/// The row for an operation of which only the memory is measured.
fn memory_only(what: &str, mib: f64) -> Vec<String> {
    let mut row = vec![String::new(); COLUMNS.len()];
    row[0] = what.to_owned();
    with_memory(row, mib)
}

/// Fills in the last column of a row.
fn with_memory(mut row: Vec<String>, mib: f64) -> Vec<String> {
    row[COLUMNS.len() - 1] = format!("{mib:.0} MiB");
    row
}

fn median(figures: impl IntoIterator<Item = f64>) -> f64 {
    let mut sorted: Vec<f64> = figures.into_iter().collect();
    sorted.sort_by(f64::total_cmp);
    sorted[sorted.len() / 2]
}
