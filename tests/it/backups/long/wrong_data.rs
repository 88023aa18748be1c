//! Backups that would give wrong data: an outdated store, a diverged member's backup, and a machine with another address.

use crate::PRESENT;
use crate::backups::built_in::DAMAGE;
use crate::backups::helpers::{UNIT, await_health, checked, store};
use crate::backups::{cluster, put, text};
use crate::network::address;
use crate::sim::{BUILT_IN_STORE, Bucket, Model, wait_until};

/// Three units whose built-in stores work, with `UNIT` as the leader.
fn three_stores(options: &[&str]) -> Model {
    let model = cluster(PRESENT.without_waking(), 3, options);
    model.settle(3);
    model.make_leader(UNIT).settle(3);
    for unit in model.units("etcd") {
        await_health(&model, &unit, "ok");
    }
    model
}

/// Pastes the commands that end with a check, and then the restore that the check prints.
fn restore_as_printed(model: &Model, commands: &str) {
    let restore = r#"eval "$(grep -o 'juju run etcd/0 restore [^"\]*' checked)""#;
    model.paste(&format!("{} --format=json >checked\n{restore}", commands.trim()));
    model.settle(3);
}

#[test]
fn the_latest_backup_is_the_one_that_another_unit_has_taken() {
    let model = &three_stores(&[]);
    put(model, "order paid");
    let id = model.run_action("etcd/2", &["create-backup"])["backup"]["id"].clone();
    store(model, "order broken");
    model.wait_all_idle();

    let (by_id, _) = model.action(UNIT, &["restore", &format!("backup-id={}", text(&id))]);
    let (latest, refusal) = model.action(UNIT, &["restore", "backup-id=latest"]);
    let refusal = refusal.unwrap();
    assert!(refusal.contains(&format!("etcd/2 has a later backup, {}", text(&id))), "{refusal}");
    assert_eq!(latest["next"], by_id["next"]);
    let own = refusal.split_once("instead: ").unwrap().1;
    model.paste(own);
    let by_copy = ["restore", &format!("backup-id={}", text(&id)), "revision=latest", "check=true"];
    model.paste(text(&model.action(UNIT, &by_copy).0["next"]).trim());
    assert!(model.failing_action(UNIT, &by_copy).contains("lacks all writes since it was made"));
    restore_as_printed(model, text(&latest["next"]));
    assert_eq!(model.get(UNIT, "order"), "paid");

    put(model, "order shipped");
    model.run_action(UNIT, &["create-backup"]);
    put(model, "order broken");
    model.run_action(UNIT, &["restore", "backup-id=latest"]);
    model.settle(3);
    assert_eq!(model.get(UNIT, "order"), "shipped");
    model.assert_no_hook_failed();
}

#[test]
fn the_latest_revision_comes_from_the_members_that_failed_last() {
    let model = &three_stores(&[]);
    store(model, "order new");
    model.harm(UNIT, DAMAGE);
    // The stores count as ending together unless they are over ten seconds apart.
    std::thread::sleep(std::time::Duration::from_secs(15));
    model.etcdctl("etcd/1", "put order paid");
    for unit in ["etcd/1", "etcd/2"] {
        let recorded = format!("etcd-backupctl get {BUILT_IN_STORE} --key order");
        wait_until("the write to be stored", || model.shell(unit, &recorded) == "paid");
    }
    for unit in ["etcd/1", "etcd/2"] {
        model.harm(unit, DAMAGE);
    }
    for unit in model.units("etcd") {
        model.harm(&unit, "systemctl start snap.etcd.etcd || true");
    }
    wait_until("the advice to restore", || model.check_all().shown(UNIT).contains("revision=latest"));

    let (results, refusal) = model.action(UNIT, &["restore", "revision=latest"]);
    assert!(refusal.unwrap().contains("has later writes"));
    restore_as_printed(model, text(&results["next"]));
    assert_eq!(model.get(UNIT, "order"), "paid");
}

#[test]
fn no_restore_starts_from_the_unchecked_backup_of_a_diverged_member() {
    let model = &three_stores(&["etcd_settings=max-txn-ops: 2000"]);
    store(model, "account sum-1111");
    let fill = ". /etc/profile.d/etcd.sh; for batch in $(seq 51); do \
        { echo; seq -f \"put $batch/%g value\" 2000; echo; echo; } | etcdctl --command-timeout=1m txn >/dev/null || exit; done";
    model.shell(UNIT, fill);
    store(model, "filled yes");
    let damage = "db=/var/snap/etcd/current/member/snap/db; for at in $(grep -abo sum-1111 $db | cut -d: -f1); do \
        printf sum-9999 | dd of=$db bs=1 seek=$at conv=notrunc status=none; done";
    model.shell(UNIT, damage);
    assert_eq!(model.get(UNIT, "account"), "sum-9999");

    let backups = || model.shell(UNIT, &format!("ls {BUILT_IN_STORE}/*/*/full/*.json | wc -l"));
    let before = backups();
    let soon = model.shell(UNIT, "date -u -d '70 seconds' +%H:%M");
    model.configure(&format!("backup_schedule={}", soon.trim()));
    wait_until("the scheduled backup", || backups() != before);
    let revision = store(model, "order paid");
    model.run_action(UNIT, &["checkup"]);
    let listed = model.await_listing(UNIT, "SUSPECT", |_| true);
    let suspect = listed.lines().find(|line| line.contains("SUSPECT")).unwrap().split_whitespace().nth(1);
    wait_until("the member to be replaced", || model.check_all().get(UNIT, "account") == "sum-1111");
    model.settle(3);

    let wanted = format!("revision={revision}");
    let named = format!("backup-id={}", suspect.unwrap());
    let warned = model.run_action(UNIT, &["restore", &wanted, &named, "check=true"]);
    assert!(text(&warned["warning"]).contains("may have wrong values"), "{warned}");
    model.run_action(UNIT, &["restore", &wanted]);
    model.settle(3);
    assert_eq!(["account", "order"].map(|key| model.get("etcd/1", key)), ["sum-1111", "paid"]);
}

#[test]
fn after_a_change_of_address_the_uploads_wait_for_a_hook_and_leave_no_gap() {
    let model = &cluster(PRESENT.without_waking(), 1, &[]);
    model.make_bucket(Bucket::MinioOnTrack2, None);
    model.settle(1);
    model.await_backups(UNIT, "last drill passed");
    let mut revisions = vec![store(model, "state before")];

    let busy = model.keep_busy(UNIT);
    let moved = format!("{}.201", address(model, UNIT).rsplit_once('.').unwrap().0);
    model.run(&["lab", "set-address", UNIT, &moved]);
    let log = || model.shell(UNIT, "journalctl -u etcd-backup -n 20");
    wait_until("the service to stop uploading", || log().contains("may be a copy"));
    revisions.push(put(model, "state meanwhile"));
    revisions.push(put(model, "state compacted"));
    let report = || model.shell(UNIT, "cat /run/etcd-backup/nagios");
    wait_until("the warning", || report().contains("the unit's next hook resumes the uploads"));
    assert_ne!(model.shell(UNIT, "ls /var/lib/etcd-charm/backups/work/spool"), "");
    model.etcdctl(UNIT, &format!("compact {}", revisions[2]));

    busy.release();
    model.settle(1);
    revisions.push(store(model, "state after"));
    for revision in revisions {
        assert_eq!(checked(model, UNIT, &[&format!("revision={revision}")]), Ok(revision));
    }
    await_health(model, UNIT, "ok");
    model.assert_no_hook_failed();
}
