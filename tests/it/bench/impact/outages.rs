//! Measures the operations during which no member accepts writes.

use super::{Bench, FIRST_UNIT, RESTART_WITH_DEFAULTS, RUNS, Table, add_backup_store, await_healthy, deploy};
use crate::backups::helpers::await_health;
use crate::sim::Model;

const TABLE: &str = "outages";

#[test]
fn a_client_is_timed_during_a_restore() {
    let mut table = Table::default();
    let model = &deploy(3);
    let mut bench = Bench::filled(model, &mut table);
    add_backup_store(model);
    let leader = model.leader();
    for run in 1..=RUNS {
        bench.measure("restore of three members from a full backup", || {
            model.run_action(&leader, &["restore", "backup-id=latest"]);
            await_healthy(model, 3);
        });
        if run < RUNS {
            prepare_next_restore(model, &leader);
        }
    }
    table.publish(TABLE);
}

/// Frees the disks, and waits for the backup that follows a restore, which would fall into the next measurement.
fn prepare_next_restore(model: &Model, leader: &str) {
    for unit in model.units("etcd") {
        model.run_action(&unit, &["remove-old-data", "confirm=true"]);
        await_health(model, &unit, "ok");
    }
    model.run_action(leader, &["create-backup"]);
}

#[test]
fn a_client_is_timed_during_a_restart_of_a_single_member() {
    let mut table = Table::default();
    let model = &deploy(1);
    let mut bench = Bench::filled(model, &mut table);
    bench.measure("restart of a single member", || await_healthy(model.configure("snapshot_count=10001"), 1));
    bench.measure("baseline: that restart by hand", || drop(model.shell(FIRST_UNIT, RESTART_WITH_DEFAULTS)));
    table.publish(TABLE);
}
