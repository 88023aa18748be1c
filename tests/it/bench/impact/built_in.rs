//! Measures what a client notices of the backups that every new cluster takes by default.

use std::time::Duration;

use super::{Bench, CLIENT_UNIT, IDLE_TIME, OPERATION_TIMEOUT, Table, deploy_with, endpoints};
use crate::OLD_ETCD;
use crate::backups::helpers::await_health;
use crate::backups::scheduled::{SCANS, on_all};
use crate::sim::wait_within;

const LIVE_MIB: u64 = 512;
/// With pages of 4 KiB, this makes a million keys.
const KEYS_PER_PAGE: u64 = 8;
/// The time for the hooks to apply the schedule, and for the client to connect.
const LEAD_S: u64 = 30;

#[test]
fn a_client_is_timed_during_the_scheduled_backups_of_the_built_in_stores() {
    let model = &deploy_with(OLD_ETCD, 3, &[]);
    let mut table = Table::default();
    let mut bench = Bench { model, endpoints: endpoints(model), table: &mut table };
    // Each unit drills ten minutes after the one before, which would fall into a measurement.
    for unit in model.units("etcd") {
        await_health(model, &unit, "ok");
        model.run_action(&unit, &["verify-backup"]);
    }
    model.shell(CLIENT_UNIT, &bench.client_command("fill", &format!("/live/ {LIVE_MIB} {KEYS_PER_PAGE}")));
    for unit in model.units("etcd") {
        model.run_action(&unit, &["create-backup"]);
    }
    bench.measure("idle, with each unit recording the change log", || std::thread::sleep(IDLE_TIME));

    let now_s: u64 = model.shell("etcd/0", "date +%s").trim().parse().unwrap();
    let minute = (now_s + LEAD_S).div_ceil(60);
    model.configure(&format!("backup_schedule={} {} * * *", minute % 60, minute / 60 % 24)).wait_idle("etcd");
    let scans = on_all(model, SCANS);
    bench.measure("three scheduled built-in backups, with the waits for their turns", || {
        wait_within("the scheduled backups", OPERATION_TIMEOUT, || {
            std::thread::sleep(Duration::from_secs(2));
            on_all(model, "journalctl -u etcd-backup -n 50").matches("it was scheduled").count() == 3
        });
    });
    assert_eq!(on_all(model, SCANS), scans, "a member has scanned its keys");
    table.publish("impact of the built-in store");
}
