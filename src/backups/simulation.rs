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

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap())
}

#[test]
fn the_oracle_finds_mixed_histories_wrong_times_and_false_health() {
    let mut found = std::collections::BTreeMap::new();
    for seed in 0..number("BACKUP_SEEDS").unwrap_or(USUAL_SEEDS) {
        for lie in
            run::run(seed, false).into_iter().map(|(lie, _)| lie).collect::<std::collections::BTreeSet<_>>()
        {
            *found.entry(lie).or_insert(0) += 1;
        }
    }
    println!("{found:?}");
    use oracle::Lie::*;
    assert!([Mixture, StaleLatest, WrongTime, Deleted, FalseGreen].iter().all(|lie| found.contains_key(lie)));
}
