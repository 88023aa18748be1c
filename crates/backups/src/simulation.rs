//! Runs the decisions of the backup services against models of etcd, of the machines and of the store, without I/O.
//! A seed chooses a [`scenario`]: the deployment, and what goes wrong over some weeks. The [`oracle`] knows the true
//! history, and [`defects`] shows that it can fail.
//!
//! `BACKUP_SEEDS` says how many seeds are run, and `PROPTEST_RNG_SEED` which. `BACKUP_SEED` repeats a single one, and
//! prints what happens in it. If that seed fails, it is first shrunk to a list of faults for [`regressions`].
//! `BUILT_IN_SEED` does the same for a scenario with built-in stores.

mod cluster;
mod copied_machines;
mod defects;
mod faults;
mod oracle;
mod product;
mod regressions;
mod run;
mod scenario;
mod service;
mod shelf;
mod small_disk;
mod stage;
mod store_rules;

use self::oracle::Tally;
use self::run::Mode;
use self::scenario::Scenario;

const USUAL_SEEDS: u64 = 200;
/// So many tests share the seeds.
const PARTS: u64 = 2;
/// A test ends after so many seeds have failed.
const FAILURES_MAX: usize = 20;

pub fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap())
}

/// The first of the seeds that `PROPTEST_RNG_SEED` chooses.
pub fn first_seed() -> u64 {
    number("PROPTEST_RNG_SEED").unwrap_or(0) % 1_000_000 * 1_000_000
}

fn run_part(part: u64) {
    if let Some(seed) = number("BACKUP_SEED") {
        if seed % PARTS == part {
            explain(Scenario::draw(seed));
        }
        return;
    }
    run_seeds(seeds().filter(|seed| seed % PARTS == part), Scenario::draw, "BACKUP_SEED");
}

fn seeds() -> std::ops::Range<u64> {
    first_seed()..first_seed() + number("BACKUP_SEEDS").unwrap_or(USUAL_SEEDS)
}

/// `variable` is the one that repeats a seed.
fn run_seeds(seeds: impl Iterator<Item = u64>, draw: fn(u64) -> Scenario, variable: &str) {
    let mut tally = Tally::default();
    let mut failures = Vec::new();
    for seed in seeds {
        let verdicts = run::play(&draw(seed), None, Mode::Quick);
        tally.add(&verdicts.tally);
        if let Some(finding) = verdicts.findings.first() {
            failures.push(format!("{variable}={seed}: {finding}"));
        }
        if failures.len() == FAILURES_MAX {
            break;
        }
    }
    println!("{tally}");
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

fn explain(scenario: Scenario) {
    let scenario = scenario.shrink();
    let verdicts = run::play(&scenario, None, Mode::Narrated);
    println!("{scenario:?}\n{}", verdicts.tally);
    verdicts.assert_true(&scenario);
}

#[test]
fn the_backups_tell_the_truth_for_even_seeds() {
    run_part(0);
}

#[test]
fn the_backups_tell_the_truth_for_odd_seeds() {
    run_part(1);
}

#[test]
fn built_in_stores_stay_within_their_limit_and_are_truthful() {
    match number("BUILT_IN_SEED") {
        Some(seed) => explain(Scenario::draw_built_in(seed)),
        None => run_seeds(seeds().step_by(4), Scenario::draw_built_in, "BUILT_IN_SEED"),
    }
}
