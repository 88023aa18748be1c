//! A unit whose machine was off around the mistake, and which has recorded all that it missed at its return.

use std::ops::RangeInclusive;

use super::cluster::Cluster;
use super::printed::{Section, sections};
use super::{USUAL_SEEDS, actions, oracle, scenes};
use crate::simulation::{first_seed, number};
use crate::undo::Results;

const LIST: &str = "juju run etcd/0 list-changes";

/// Dates the revisions from `off_ms` on as that unit would, and returns them.
fn record_late(cluster: &mut Cluster, off_ms: u64) -> RangeInclusive<i64> {
    let etcd = &mut cluster.etcd;
    etcd.now_ms += 30_000;
    let first = etcd.revisions.partition_point(|revision| revision.at_ms < off_ms);
    for revision in &mut etcd.revisions[first..] {
        revision.after_ms = off_ms;
        revision.at_ms = etcd.now_ms;
    }
    first as i64 + 1..=etcd.revision()
}

/// Whether the list has a command for a burst with one of the keys that the mistake has deleted.
fn offers_undo(cluster: &Cluster, listed: &Results) -> bool {
    let has_loss = |entry: &Section| {
        let mut touched = cluster.touched.iter();
        touched.any(|(key, it)| {
            it.is_taken && !it.is_edited && entry.names(key) && oracle::spans(entry, it.revision)
        })
    };
    sections(&listed["output"]).iter().any(|it| it.is_entry() && !it.has_only_edits() && has_loss(it))
}

/// The last revision that a command undoes.
fn through(command: &str) -> i64 {
    let given = command.split(' ').find_map(|word| word.strip_prefix("through="));
    given.and_then(|revision| revision.parse().ok()).unwrap_or(i64::MAX)
}

fn check(seed: u64) -> Result<(), String> {
    let cluster = &mut scenes::stage(seed).cluster;
    let on_time = actions::run(&mut cluster.etcd, LIST);
    let off_ms = cluster.erred_ms.saturating_sub(cluster.random.u64(..120_000));
    let late = record_late(cluster, off_ms);
    for command in [LIST.to_owned(), format!("{LIST} until=20s")] {
        let listed = actions::run(&mut cluster.etcd, &command);
        let output = &listed["output"];
        if !output.lines().next().is_some_and(|line| line.contains("recorded late")) {
            return Err(format!("{command} does not begin with the warning:\n{output}"));
        }
        if let Some(next) = listed.get("next").filter(|next| through(next) >= *late.start()) {
            return Err(format!("{command} offers {next}, although {late:?} are late"));
        }
        if offers_undo(cluster, &on_time) && !offers_undo(cluster, &listed) {
            return Err(format!("{command} has no undo for the mistake:\n{output}"));
        }
    }
    Ok(())
}

#[test]
fn late_changes_are_listed_under_a_warning_with_their_undo_but_are_never_next() {
    let seeds = first_seed()..first_seed() + number("UNDO_SEEDS").unwrap_or(USUAL_SEEDS);
    let failed = seeds.filter_map(|seed| Some(format!("seed {seed}: {}", check(seed).err()?)));
    let failures = Vec::from_iter(failed.take(8));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
