//! Compares the work on a store that has days of change log with the same work on a new store.

use std::thread::sleep;
use std::time::Duration;

use super::backups::{UNIT, seconds, service_peak_mib};
use super::log::{move_store_away, stored, with_directory};
use super::{COLUMNS, RECORDING, alone, median, memory_only, row, tell};
use crate::backups::put;
use crate::sim::{Bucket, Model, S3, wait_until};

const AGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/it/bench/age.py");
/// For how long the service's processor time is measured: three of its regular listings.
const WATCHED_S: u32 = 45;

#[test]
fn an_old_directory_is_compared_with_a_new_one() {
    let model = with_room_for_a_past();
    model.shell(UNIT, "mkdir /srv/aged");
    model.configure("backup_directory=/srv/aged");
    await_first_segment(&model);
    // The service would otherwise warn that the first directory's backups were not copied.
    model.run_action(UNIT, &["create-backup", "accept-loss=true"]);
    let start_with_more_days = |days| {
        age(&model, UNIT, "/srv/aged/*", days);
        model.shell(UNIT, "systemctl start etcd-backup");
        await_complete_listing(&model);
    };
    let new = processor_ms(&model);
    start_with_more_days(7);
    let old = processor_ms(&model);
    start_with_more_days(53);
    let rows = [
        row("the service's processor time a second, old directory", "ms", &[(old, new)]),
        memory_only("the service, with a directory of 60 days", service_peak_mib(&model)),
    ];
    tell(RECORDING, &COLUMNS, &rows);
}

#[test]
fn an_old_bucket_is_compared_with_a_new_one() {
    let model = with_room_for_a_past();
    model.run(&["config", "etcd", "--reset", "backup_directory"]);
    model.make_bucket(Bucket::MinioOnTrack2, None);
    await_first_segment(&model);
    let mut relay = move_store_away(&model, 150);
    model.wait_all_idle();
    let time = |words: &[&str]| median((0..3).map(|_| seconds(|| model.run_action(UNIT, words))));
    let restore = ["restore", "revision=latest", "check=true"];
    let new_restore = time(&restore);
    let new_changes = time(&["list-changes"]);
    age(&model, S3, "/srv/s3/backups/prod/*", 7);
    let old_restore = time(&restore);
    let old_changes = time(&["list-changes"]);

    // Reading the folder would take seconds. It changes only with the segment that has this write.
    let last_change = || model.shell(S3, "stat -c %y /srv/s3/backups/prod/*/*/log");
    let before = last_change();
    let first_upload = seconds(|| {
        model.shell(UNIT, "systemctl start etcd-backup");
        put(&model, "after restart");
        wait_until("the write in the store", || last_change() != before);
    });
    relay.kill().and_then(|()| relay.wait()).unwrap();
    let rows = [
        row("`restore revision=latest check=true`, old bucket", "s", &[(old_restore, new_restore)]),
        row("`list-changes`, old bucket", "s", &[(old_changes, new_changes)]),
        alone("from a restart of the service until a write is in the old bucket", first_upload, "s"),
    ];
    tell(RECORDING, &COLUMNS, &rows);
}

/// A restore raises the revision, which leaves room for earlier ones.
fn with_room_for_a_past() -> Model {
    let model = with_directory();
    model.run_action(UNIT, &["restore", "backup-id=latest"]);
    model.wait_all_idle();
    model
}

fn await_first_segment(model: &Model) {
    model.wait_all_idle();
    model.await_backups(UNIT, "last drill passed");
    stored(model, &put(model, "first write"));
}

/// Stops the service, and adds days of change log to the folder `source` on the unit `host`.
fn age(model: &Model, host: &str, source: &str, days: u32) {
    model.shell(UNIT, "systemctl stop etcd-backup; rm -f /run/etcd-backup/nagios");
    model.run(&["scp", AGE, &format!("{host}:/root/age.py")]);
    model.shell(host, &format!("python3 /root/age.py {source} {days}"));
}

/// The service does not call the backups well before it has listed all of them.
fn await_complete_listing(model: &Model) {
    wait_until("a complete listing", || {
        let report = model.shell(UNIT, "cat /run/etcd-backup/nagios || true");
        report.contains("OK:") && !report.contains("unknown")
    });
}

/// The milliseconds of processor time that the service uses in a second, while a client writes every second.
fn processor_ms(model: &Model) -> f64 {
    let line = "awk '{ print ($14 + $15) * 10 }' /proc/$(systemctl show -p MainPID --value etcd-backup)/stat";
    let used_ms = || model.shell(UNIT, line).trim().parse::<f64>().unwrap();
    let before_ms = used_ms();
    let took_s = seconds(|| {
        for _ in 0..WATCHED_S {
            put(model, "steady write");
            sleep(Duration::from_secs(1));
        }
    });
    (used_ms() - before_ms) / took_s
}
