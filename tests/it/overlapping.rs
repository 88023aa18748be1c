//! An impatient operator. Each round issues several commands without waiting for their effect, while at most one machine
//! has a fault. The cluster must then become healthy by itself.
//!
//! `PROPTEST_RNG_SEED` is the seed. `TEST_ROUNDS` is the number of rounds, or the rounds themselves, as in
//! `port add-unit, cut ca`.

mod command;
mod operator;

use std::time::Instant;

use self::command::Command;
use self::operator::Operator;
use crate::UPGRADE_PATH;
use crate::sim::{Bucket, Kind, Model, Writer, wait_until};

const DEFAULT_ROUNDS: &str = "5";
/// A new address during a change of the binding chains several startup timeouts and waits for the restart lock, each of
/// about a minute.
const REBINDING_TIMEOUT: &str = "15m";

fn rounds(mut rng: fastrand::Rng) -> Vec<Vec<Command>> {
    let wanted = std::env::var("TEST_ROUNDS").unwrap_or_else(|_| DEFAULT_ROUNDS.to_owned());
    if let Ok(count) = wanted.parse::<usize>() {
        return (0..count).map(|_| command::random_round(&mut rng)).collect();
    }
    let parse =
        |word: &str| word.parse().unwrap_or_else(|_| panic!("TEST_ROUNDS: there is no command {word}"));
    wanted.split(',').map(|round| round.split_whitespace().map(parse).collect()).collect()
}

/// `channel` is the index in [`UPGRADE_PATH`] of the version that is deployed.
fn the_cluster_recovers_from_overlapping_commands(channel: usize) {
    let seed: u64 = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = fastrand::Rng::with_seed(seed.wrapping_mul(UPGRADE_PATH.len() as u64) + channel as u64);
    let rounds = rounds(rng.fork());
    let model = Model::with_quick_retries(Kind { channel: UPGRADE_PATH[channel], ..crate::PRESENT });
    model.make_cluster(3);
    model.configure("ca_change_delay=10s");
    model.make_bucket(Bucket::MinioOnTrack2, None);
    model.await_backups("etcd/0", "restorable");
    let writer = Writer::deploy(&model);
    let mut operator = Operator::new(&model, rng, channel);
    let mut played = Vec::new();
    for round in rounds {
        let begun = Instant::now();
        played.push(Vec::from_iter(round.iter().map(Command::to_string)).join(" "));
        eprintln!(
            "round {}; to repeat: PROPTEST_RNG_SEED={seed} TEST_ROUNDS='{}'",
            played.len(),
            played.join(", ")
        );
        operator.play(&round);
        if round.contains(&Command::NewAddress) && round.contains(&Command::Bind) {
            model.run(&["lab", "wait", "--idle", "--timeout", REBINDING_TIMEOUT]);
        }
        await_health(&model, operator.units);
        model.assert_hooks_only_refused_to_leave();
        writer.assert_working();
        assert_consistent(&model, UPGRADE_PATH[operator.channel]);
        eprintln!(
            "round {} passed on {} after {:.0?}",
            played.len(),
            UPGRADE_PATH[operator.channel],
            begun.elapsed()
        );
    }
    writer.pause().verify();
}

/// Only `update-status` helps the cluster, and it must still be healthy after one more of those.
fn await_health(model: &Model, units: usize) {
    let healthy = format!("active Healthy with {units} known peers");
    let mut healthy_checks = 0;
    wait_until("all units to be healthy", || {
        model.wait_all_idle();
        model.check_all().wait_all_idle();
        let statuses = Vec::from_iter(model.units("etcd").iter().map(|unit| model.shown(unit)));
        let is_healthy = |status: &String| {
            let unfinished = ["(access:", "(backups:", "(Changing the CA:"];
            status.starts_with(&healthy) && !unfinished.iter().any(|warning| status.contains(warning))
        };
        healthy_checks =
            if statuses.len() == units && statuses.iter().all(is_healthy) { healthy_checks + 1 } else { 0 };
        healthy_checks == 2
    });
}

fn assert_consistent(model: &Model, channel: &str) {
    let leader = model.leader();
    model.assert_one_cluster();
    assert_eq!(model.run_action(&leader, &["checkup"])["checks"]["same-data"], "ok");
    assert_eq!(model.run_action(&leader, &["verify-backup"])["drill"]["outcome"], "passed");
    for member in model.run_action(&leader, &["health"])["members"].as_object().unwrap().values() {
        assert!(member["version"].as_str().unwrap().starts_with(&channel[..3]), "{member}");
    }
}

mod long {
    use super::the_cluster_recovers_from_overlapping_commands as scenario;

    crate::versions::tests_on_upgrade_path!();
}
