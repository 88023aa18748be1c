//! Runs the decisions of the backup services against models of etcd, of the machines and of the store, without I/O.
//! A seed chooses the deployment and what goes wrong over some weeks; the [`oracle`] knows the true history.
//!
//! `BACKUP_SEEDS` says how many seeds are run, and `PROPTEST_RNG_SEED` which. `BACKUP_SEED` repeats a single one and
//! prints what happens in it.

mod cluster;
mod faults;
mod oracle;
mod run;
mod service;
mod shelf;
mod stage;

const USUAL_SEEDS: u64 = 300;
/// So many tests share the seeds.
const PARTS: u64 = 2;

pub fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap())
}

/// The first of the seeds that `PROPTEST_RNG_SEED` chooses.
pub fn first_seed() -> u64 {
    number("PROPTEST_RNG_SEED").unwrap_or(0) % 1_000_000 * 1_000_000
}

fn run_part(part: u64) {
    let (first, count) = (first_seed(), number("BACKUP_SEEDS"));
    let told = number("BACKUP_SEED");
    let seeds = told.map_or(first..first + count.unwrap_or(USUAL_SEEDS), |seed| seed..seed + 1);
    let lies = seeds.filter(|seed| seed % PARTS == part).filter_map(|seed| {
        let (lie, what) = run::run(seed, told.is_some()).into_iter().next()?;
        Some(format!("BACKUP_SEED={seed}: {lie:?}: {what}"))
    });
    let lies: Vec<String> = lies.take(20).collect();
    assert!(lies.is_empty(), "\n{}", lies.join("\n"));
}

#[test]
fn the_backups_tell_the_truth_for_even_seeds() {
    run_part(0);
}

#[test]
fn the_backups_tell_the_truth_for_odd_seeds() {
    run_part(1);
}

/// Each needs a set-back at just the wrong moment, which the usual seeds do not have: in the first two the store has
/// lost the change log, and in the third another unit has recorded the undone write in the middle of a segment.
#[test]
fn the_backups_tell_the_truth_after_rare_set_backs() {
    for seed in [121_210_001_509, 121_210_003_705, 121_210_004_944] {
        assert_eq!(run::run(seed, false), [], "BACKUP_SEED={seed}");
    }
}

/// The store is emptied and the operator accepts that. Then the disks are set back to a copy from before the loss.
#[test]
fn a_unit_that_is_set_back_may_report_an_accepted_loss_again() {
    assert_eq!(run::run(373_496_003_107, false), []);
}
