//! What the status says about the backups as soon as the units are idle, without any `update-status`.

use super::{cluster, put, text};
use crate::PRESENT;
use crate::sim::{Bucket, Model, given, wait_until};

const UNIT: &str = "etcd/0";
const HEALTHY: &str = "active Healthy with 1 known peer";
const REFUSED: &str = "active Healthy with 1 known peer (backups: cannot write etcd-";
const READ_ONLY_KEY: [&str; 2] = ["access-key=READ-ACCESS-KEY", "secret-key=READ-SECRET-KEY"];
const FULL_KEY: [&str; 2] = ["access-key=NEW-ACCESS-KEY", "secret-key=NEW-SECRET-KEY"];

/// Changes an application's options, and returns the unit's status once nothing is left to do.
fn status_after(model: &Model, application: &str, options: &[&str]) -> String {
    model.run(&[&["config", application], options].concat());
    model.wait_all_idle();
    model.shown(UNIT)
}

#[track_caller]
fn assert_contains(status: &str, words: &str) {
    assert!(status.contains(words), "{status}");
}

/// Lets another application leave a backup in the bucket, and returns the name of its folder.
fn back_up_production(model: &Model) -> String {
    let options = ["--config", "certificate_authority=internal"];
    model.deploy_etcd_from(&given("ETCD_CHARM"), "production", 1, &options);
    model.deploy_bucket(Bucket::MinioOnTrack2, None);
    model.add_minio_users();
    model.wait_active("production");
    model.etcdctl("production/0", "put order 7");
    model.integrate("production", "s3-integrator").await_backups("production/0", "restorable");
    let source = text(&model.run_action("production/0", &["list-backups"])["source"]).to_owned();
    model.remove_relation("production", "s3-integrator");
    source
}

fn a_read_only_key_is_a_warning_and_prevents_no_restore(model: &Model, source: &str) {
    assert_eq!(status_after(model, "s3-integrator", &READ_ONLY_KEY), HEALTHY);
    model.integrate("etcd", "s3-integrator").wait_all_idle();
    assert_contains(&model.shown(UNIT), REFUSED);
    assert_contains(&status_after(model, "etcd", &["backup_keep=30"]), REFUSED);

    model.run_action(UNIT, &["restore", "revision=latest", &format!("source={source}")]);
    model.wait_all_idle();
    assert_eq!(model.get(UNIT, "order"), "7");
    assert_contains(&model.shown(UNIT), REFUSED);
    assert_eq!(status_after(model, "s3-integrator", &FULL_KEY), HEALTHY);
}

/// The member's marker exists, so only the service's memory can keep the warning.
fn a_read_only_key_for_a_store_in_use_shows_from_the_next_upload_on(model: &Model) {
    wait_until("the first drill", || {
        model.run_action(UNIT, &["health"])["backups"]["last-drill-passed"] == "true"
    });
    assert_eq!(status_after(model, "s3-integrator", &READ_ONLY_KEY), HEALTHY);
    put(model, "order 8");
    wait_until("the refused upload", || model.check(UNIT).shown(UNIT).contains(REFUSED));
    assert_contains(&status_after(model, "etcd", &["backup_keep=31"]), REFUSED);
    assert_eq!(status_after(model, "s3-integrator", &FULL_KEY), HEALTHY);
}

fn a_move_and_a_wrong_private_key_are_warnings(model: &Model) {
    let left = "the earlier backups were left in s3://backups/prod";
    assert_contains(&status_after(model, "s3-integrator", &["path=/moved"]), left);
    assert_contains(&status_after(model, "etcd", &["backup_keep=32"]), left);

    let recipient =
        model.shell(UNIT, "age-keygen -o /root/key 2>/dev/null; age-keygen 2>/dev/null | age-keygen -y");
    let options = ["backup_identity=/root/key", &format!("backup_recipients={}", recipient.trim())];
    assert_contains(&status_after(model, "etcd", &options), "/root/key has no key for backup_recipients");
}

#[test]
fn the_hook_that_restarts_the_backup_service_shows_its_verdict() {
    let model = cluster(PRESENT.without_waking(), 1, &[]);
    model.run(&["model-config", "update-status-hook-interval=60m"]);
    let source = back_up_production(&model);
    model.settle(1);
    a_read_only_key_is_a_warning_and_prevents_no_restore(&model, &source);
    a_read_only_key_for_a_store_in_use_shows_from_the_next_upload_on(&model);
    a_move_and_a_wrong_private_key_are_warnings(&model);
    model.assert_no_hook_failed();
}
