//! The built-in store, which a cluster has without any option. The backup simulation has its limit under faults.

use std::time::Duration;

use serde_json::Value;

use super::helpers::{UNIT, await_health, checked, store};
use super::{cluster, put, text};
use crate::PRESENT;
use crate::sim::{Active, BUILT_IN_STORE as STORE, ETCDCTL, Model, wait_until};

const HEALTHY: &str = "active Healthy with 1 known peer";
const MIB: u64 = 1 << 20;

/// Overwrites the beginning of the database and of the WAL, and starts etcd again.
pub(super) const DAMAGE: &str = "systemctl stop snap.etcd.etcd
for file in $(find /var/snap/etcd/current/ -name db -o -name '*.wal'); do
    dd if=/dev/urandom of=$file bs=4k count=8 conv=notrunc status=none
done";

/// What an operator gets from three commands. The module `booted` runs this.
pub fn three_commands_give_undo_and_restore(model: &Model) {
    let units = model.units("etcd");
    for unit in &units {
        await_health(model, unit, "ok");
    }
    model.check_all();
    for unit in &units {
        assert_eq!(model.shown(unit), "active Healthy with 3 known peers");
        assert_eq!(model.shell(unit, &format!("stat -c '%U %a' {STORE}")), "root 700\n");
        assert!(model.etcd_config(unit).contains("auto-compaction-retention: 24h\n"), "{unit}");
    }
    let checks = &model.run_action(UNIT, &["checkup"])["checks"];
    assert!(text(&checks["backups-encrypted"]).contains("no encryption key"), "{checks}");
    assert!(text(&checks["backups-off-the-machines"]).contains("is lost with it"), "{checks}");

    let keys = ["/registry/namespaces/shop", "/registry/configmaps/shop/a", "/registry/secrets/shop/b"];
    for key in keys {
        put(model, &format!("{key} value"));
    }
    for key in keys.iter().rev() {
        model.etcdctl(UNIT, &format!("del {key}"));
    }
    let found = model.run_action("etcd/2", &["list-changes", "namespace=shop"]);
    model.paste(&format!("{} confirm=true", text(&found["next"]).trim()));
    assert_eq!(keys.map(|key| model.get(UNIT, key)), ["value"; 3]);

    put(model, "last-write kept");
    // The age of this write is the promise, so nothing here may wait for the store.
    std::thread::sleep(Duration::from_secs(15));
    for unit in &units {
        model.harm(unit, DAMAGE);
    }
    for unit in &units {
        model.harm(unit, "systemctl start snap.etcd.etcd || true");
    }
    let leader = model.leader();
    wait_until("the advice to restore", || {
        model
            .check_all()
            .shown(&leader)
            .contains("run the restore action on the leader, with revision=latest")
    });
    model.run_action(&leader, &["restore", "revision=latest"]);
    model.settle(3);
    for unit in &units {
        assert_eq!(model.get(unit, "last-write"), "kept", "{unit}");
    }
}

#[test]
fn the_printed_command_undoes_a_restore() {
    let model = &cluster(PRESENT, 1, &[]);
    model.settle(1);
    await_health(model, UNIT, "ok");
    let revision = store(model, "order paid");
    put(model, "order shipped");
    let restored = model.run_action(UNIT, &["restore", &format!("revision={revision}")]);
    model.settle(1);
    assert_eq!(model.get(UNIT, "order"), "paid");
    model.paste(text(&restored["restore"]["undo-command"]));
    model.settle(1);
    assert_eq!(model.get(UNIT, "order"), "shipped");
    model.assert_no_hook_failed();
}

#[test]
fn a_new_leader_leads_to_the_backups_of_an_older_unit() {
    let model = &cluster(PRESENT.without_waking(), 1, &[]);
    model.settle(1);
    await_health(model, UNIT, "ok");
    let revision = store(model, "/shop/order paid");
    model.etcdctl(UNIT, "del /shop/order");
    model.add_units(1).settle(2);
    let leader = "etcd/1";
    model.make_leader(leader).settle(2);
    await_health(model, leader, "ok");

    let listed = model.run_action(leader, &["list-changes", "prefix=/shop/"]);
    assert!(text(&listed["output"]).contains("juju run etcd/0 list-changes prefix=/shop/ "), "{listed}");
    let listed = model.run_action(leader, &["list-backups"]);
    assert!(text(&listed["other-units"]).contains("juju run etcd/0 list-backups"), "{listed}");
    assert_eq!(model.run_action(UNIT, &["list-backups"])["other-units"], Value::Null);

    let wanted = format!("revision={revision}");
    let (results, refusal) =
        model.action(leader, &["restore-keys", "prefix=/shop/", &wanted, "confirm=true"]);
    assert!(refusal.unwrap().contains("first save them with juju run etcd/1 snapshot"));
    assert_eq!(
        text(&results["next"]).trim(),
        format!("juju run etcd/0 restore-keys prefix=/shop/ {wanted} --wait=30m")
    );

    let (results, refusal) = model.action(leader, &["restore", &wanted]);
    assert!(refusal.unwrap().contains("the backups on etcd/0 began earlier"));
    let copy_and_check = text(&results["next"]).trim();
    model.paste(&format!(
        "{copy_and_check} --format=json >checked\n\
         [ \"$(ls)\" = checked ]\n\
         eval \"$(grep -o 'juju run etcd/1 restore [^\"\\]*' checked)\""
    ));
    model.settle(2);
    assert_eq!(model.get(UNIT, "/shop/order"), "paid");
    for unit in [UNIT, leader] {
        assert_eq!(model.shell(unit, "ls /home/ubuntu"), "", "{unit} has an intermediate file");
    }
    model.run_action(UNIT, &["restore-keys", "prefix=/shop/", &wanted]);
    let removed = model.run_action(leader, &["remove-old-data", "confirm=true"]);
    assert!(text(&removed["copies"]).contains(&format!("{STORE}/copy-of-etcd0-")), "{removed}");
    assert_eq!(model.shell(leader, &format!("ls {STORE} | wc -l")), "1\n");

    // The leader's store ends before this write, which only the other unit records.
    await_health(model, leader, "ok");
    model.run(&["lab", "fill-disk", leader, "--free", "1000000"]);
    await_health(model, leader, "paused");
    let later = store(model, "/shop/order shipped");
    let (results, refusal) = model.action(leader, &["restore", "revision=latest"]);
    let refusal = refusal.unwrap();
    assert!(
        refusal.contains("was paused") && refusal.contains("the backups on etcd/0 may have"),
        "{refusal}"
    );
    assert!(text(&results["next"]).contains("restore revision=latest source=copy-of-etcd0-"), "{results}");
    let own = refusal.split_once("juju run etcd/1 restore revision=").unwrap().1.split(' ').next().unwrap();
    assert!(own < later.as_str(), "{refusal}");
    assert_eq!(checked(model, leader, &[&format!("revision={own}")]), Ok(own.to_owned()));
    model.assert_no_hook_failed();
}

fn stored_bytes(model: &Model) -> u64 {
    let sizes = model.shell(UNIT, &format!("du -s --block-size=1 {STORE} 2>/dev/null; true"));
    sizes.split_whitespace().next().unwrap().parse().unwrap()
}

/// Overwrites one key with random values, and compacts, so that the database stays small.
fn write_mib(model: &Model, mib: u64) -> String {
    let put = "head -c 1048576 /dev/urandom >/tmp/value && patiently sh -c 'etcdctl put churn </tmp/value' >/dev/null";
    model.shell(UNIT, &format!("{ETCDCTL}\nfor _ in $(seq {mib}); do {put} || exit; done"));
    let revision = store(model, "last small");
    model.etcdctl(UNIT, &format!("compact --physical {revision}"));
    revision
}

#[test]
fn neither_a_nightly_job_nor_a_mistyped_quota_deletes_history() {
    let model = &cluster(PRESENT.without_waking(), 1, &[]);
    model.settle(1);
    await_health(model, UNIT, "ok");
    let early = store(model, "state early");
    // Without later backups, the first would stay because it is the newest.
    for words in ["state later", "state last"] {
        store(model, words);
        model.run_action(UNIT, &["create-backup"]);
    }
    let assert_history_is_kept = || {
        await_health(model, UNIT, "ok");
        assert_eq!(checked(model, UNIT, &[&format!("revision={early}")]), Ok(early.clone()));
    };

    model.run(&["lab", "fill-disk", UNIT, "--free", "1000000"]);
    await_health(model, UNIT, "paused");
    model.run(&["lab", "free-disk", UNIT]);
    assert_history_is_kept();

    model.configure("quota_backend_bytes=85899345920");
    await_health(model, UNIT, "lower quota_backend_bytes");
    model.reset("quota_backend_bytes").settle(1);
    assert_history_is_kept();
}

fn a_full_disk_pauses_the_store_until_there_is_space(model: &Model) {
    model.shell(UNIT, &format!("fallocate -l 200m {STORE}/filler"));
    await_health(model, UNIT, "paused");
    model.check_all().wait_for(UNIT, Active, "backup_directory=none");
    assert!(model.shell(UNIT, "cat /run/etcd-backup/nagios").contains(" WARNING: paused"));
    let calls: Value = serde_json::from_str(&model.check_all().run(&["lab", "calls", "etcd"])).unwrap();
    let last = calls[UNIT].as_array().unwrap().last().unwrap();
    assert_eq!(last["calls"].as_array().unwrap().len(), 1, "a pause keeps the fast path: {last}");

    put(model, "unrecorded 1");
    put(model, "unrecorded 2");
    let compacted = model.run_action(UNIT, &["compact"]);
    assert_eq!(compacted["warning"], Value::Null, "{compacted}");

    model.shell(UNIT, &format!("rm {STORE}/filler"));
    let revision = store(model, "recorded again");
    assert_eq!(checked(model, UNIT, &["revision=latest"]), Ok(revision));
    await_health(model, UNIT, "ok");
    assert_eq!(model.check_all().shown(UNIT), HEALTHY);
}

#[test]
fn a_configured_store_replaces_the_built_in_one_and_none_turns_it_off() {
    let model = &cluster(PRESENT.without_waking(), 1, &[]);
    model.settle(1);
    await_health(model, UNIT, "ok");
    let early = store(model, "state early");
    let restores_early =
        || assert_eq!(checked(model, UNIT, &[&format!("revision={early}")]), Ok(early.clone()));
    let uses = |path: &str| {
        await_health(model, UNIT, "ok");
        assert_eq!(model.run_action(UNIT, &["health"])["backups"]["store"], path);
        assert_eq!(model.check_all().shown(UNIT), HEALTHY);
    };

    model.configure("backup_directory=/srv/typo").settle(1);
    assert_eq!(model.run_action(UNIT, &["remove-old-data", "confirm=true"])["mib"], "0");
    model.reset("backup_directory").settle(1);
    uses(STORE);
    restores_early();

    model.shell(UNIT, "mkdir /srv/b");
    model.configure("backup_directory=/srv/b").settle(1);
    uses("/srv/b");
    assert!(text(&model.run_action(UNIT, &["remove-old-data"])["copies"]).starts_with(STORE));
    model.reset("backup_directory").wait_for(UNIT, Active, "because the store was removed");
    let refusal = model.failing_action(UNIT, &["list-changes"]);
    assert!(refusal.starts_with("etcd may still have the keys"), "{refusal}");
    model.paste(refusal.rsplit(": ").next().unwrap());
    model.settle(1);
    uses(STORE);
    restores_early();

    model.configure("backup_directory=none").settle(1);
    assert_eq!(model.shown(UNIT), HEALTHY);
    model.shell(UNIT, &format!("! systemctl is-active etcd-backup && mkdir {STORE}/other-1"));
    assert_eq!(model.shell(UNIT, &format!("ls {STORE} | wc -l")), "2\n");
    model.shell(
        UNIT,
        r#"echo '{"retired-s": 1}' >/var/lib/etcd-charm/built-in-store.json; rm /run/etcd-charm.status"#,
    );
    model.check_all();
    assert_eq!(model.shell(UNIT, &format!("ls {STORE}")), "other-1\n");
    model.assert_no_hook_failed();
}

mod long {
    use super::*;
    use crate::sim::{given, released_charm};
    use crate::versions::PREVIOUS_RELEASE;

    /// The last release without a built-in store.
    const WITHOUT_STORE: &str = "0.11.0";

    fn refresh(model: &Model, charm: &std::path::Path) {
        model.run(&["refresh", "etcd", "--path", &charm.display().to_string()]);
        model.settle(1);
    }

    /// Asserts that the running charm's `etcd-backupctl` restores `state early` from the store's files. The charm's
    /// locks may have added revisions after this one.
    fn assert_files_restore(model: &Model, revision: &str) {
        model.shell(UNIT, "cp /var/lib/juju/agents/unit-etcd-0/charm/dispatch /root/etcd-backupctl");
        assert_eq!(model.shell(UNIT, &format!("/root/etcd-backupctl get {STORE} --key state")), "early");
        model.shell(UNIT, &format!("/root/etcd-backupctl restore {STORE} --output /root/s.db"));
        let status = model.shell(UNIT, "/snap/etcd/current/bin/etcdutl snapshot status /root/s.db -w json");
        let status: Value = serde_json::from_str(&status).unwrap();
        assert!(status["revision"].as_u64().unwrap() >= revision.parse().unwrap(), "{status}");
    }

    #[test]
    fn a_refresh_starts_no_store_and_no_compaction() {
        let model = &Model::new(PRESENT);
        let internal = ["--config", "certificate_authority=internal"];
        model.deploy_etcd_from(&released_charm(WITHOUT_STORE), "etcd", 1, &internal);
        model.settle(1);
        let server = model.server_pid(UNIT);
        refresh(model, &given("ETCD_CHARM"));
        assert_unprotected(model, UNIT);
        assert_eq!(model.server_pid(UNIT), server);
        let checks = &model.run_action(UNIT, &["checkup"])["checks"];
        model.paste(text(&checks["backups-taken"]).rsplit(": ").next().unwrap());
        await_health(model, UNIT, "ok");
    }

    #[test]
    fn the_store_keeps_recording_through_a_step_back_and_forward() {
        let model = &cluster(PRESENT, 1, &[]);
        model.settle(1);
        await_health(model, UNIT, "ok");
        let early = store(model, "state early");
        refresh(model, &released_charm(PREVIOUS_RELEASE));
        assert_eq!(model.get(UNIT, "state"), "early");
        assert_files_restore(model, &early);
        let meanwhile = store(model, "state meanwhile");
        assert_eq!(checked(model, UNIT, &[&format!("revision={early}")]), Ok(early.clone()));
        let waker = || model.shell(UNIT, "systemctl is-active etcd-waker; true");
        wait_until("the waking service to remove itself", || waker() != "active\n");
        refresh(model, &given("ETCD_CHARM"));
        let later = store(model, "state later");
        for revision in [early, meanwhile, later] {
            assert_eq!(checked(model, UNIT, &[&format!("revision={revision}")]), Ok(revision));
        }
        await_health(model, UNIT, "ok");
        assert_eq!(model.check_all().shown(UNIT), HEALTHY);
        model.assert_no_hook_failed();
    }

    #[test]
    fn a_small_disk_limits_the_store_and_a_full_one_pauses_it() {
        // A tenth of the disk is the limit. The rest of it covers the reserve.
        const LIMIT_MIB: u64 = 60;
        // The database file can grow to three times this size, and a backup of over half the limit pauses the store.
        const ROUND_MIB: u64 = 5;
        let model = &Model::new(PRESENT.without_waking());
        model.deploy_etcd(1);
        model.wait_all_blocked("Missing relation");
        model.shell(
            UNIT,
            &format!("mkdir -p {STORE} && mount -t tmpfs -o size={}m small {STORE}", 10 * LIMIT_MIB),
        );
        model.configure("certificate_authority=internal").settle(1);
        await_health(model, UNIT, "ok");

        let sample = format!(
            "until [ -e /tmp/done ]; do du -s --block-size=1 {STORE} 2>/dev/null; sleep 0.1; done | sort -n | tail -1 | cut -f1"
        );
        let sampler = model.start(&["ssh", UNIT, &sample]);
        let first = store(model, "first write");
        let mut largest_backup = 0;
        for _ in 0..3 * LIMIT_MIB / ROUND_MIB {
            let revision = write_mib(model, ROUND_MIB);
            assert_eq!(checked(model, UNIT, &["revision=latest"]), Ok(revision));
            let sizes = model.shell(UNIT, &format!("stat -c %s {STORE}/*/*/full/*.zst 2>/dev/null; true"));
            largest_backup = sizes.lines().map(|size| size.parse().unwrap()).fold(largest_backup, u64::max);
        }
        model.shell(UNIT, "touch /tmp/done");
        let peak: u64 =
            String::from_utf8(sampler.wait_with_output().unwrap().stdout).unwrap().trim().parse().unwrap();
        assert!(peak > LIMIT_MIB * MIB / 2, "the store has used only {peak} bytes");
        assert!(peak <= LIMIT_MIB * MIB + largest_backup, "{peak} bytes, with backups of {largest_backup}");
        wait_until("the store to be within its limit", || stored_bytes(model) <= LIMIT_MIB * MIB);
        assert!(
            checked(model, UNIT, &[&format!("revision={first}")])
                .unwrap_err()
                .contains("no full backup at or before")
        );
        await_health(model, UNIT, "ok");
        assert_eq!(model.check_all().shown(UNIT), HEALTHY);
        model.shell(UNIT, &format!("etcd-backupctl verify {STORE}"));

        a_full_disk_pauses_the_store_until_there_is_space(model);
        model.assert_no_hook_failed();
    }
}

/// Asserts that the unit has neither of a new cluster's defaults.
pub fn assert_unprotected(model: &Model, unit: &str) {
    model.shell(unit, &format!("! systemctl is-active etcd-backup && ! test -e {STORE}"));
    assert!(!model.etcd_config(unit).contains("auto-compaction-retention: 24h"), "{unit}");
}
