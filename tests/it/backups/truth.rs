//! Faults that could make the backups say something untrue, with a real etcd. The simulation in
//! `crates/backups/src/simulation.rs` has the same in every combination.

use super::helpers::{UNIT, await_any_health, await_health, checked, now, store, with_share};
use super::{cluster, put, text};
use crate::PRESENT;
use crate::sim::{Active, Model, wait_until};

/// Shell: what the service tells Nagios.
const VERDICT: &str = "cut -d ' ' -f 2- /run/etcd-backup/nagios";

/// The id of the oldest full backup.
fn first_backup(model: &Model) -> String {
    let listed = model.await_backups(UNIT, "    backup ");
    listed.split("    backup ").nth(1).unwrap().split(' ').next().unwrap().to_owned()
}

fn a_missing_revision_is_a_hole(model: &Model) {
    let (before, lost) = (store(model, "precious old"), store(model, "precious new"));
    let time = now(model);
    assert_eq!(checked(model, UNIT, &[&time]), Ok(lost.clone()));
    model.run_action(UNIT, &["create-backup"]);
    model.shell(UNIT, &format!("rm /srv/b/*/*/log/$(printf %019d {lost})-*"));
    let told = checked(model, UNIT, &[&time]).unwrap_err();
    assert!(
        told.contains(&format!(
            "revision={before} is the last revision before the gap, and revision={lost} is the first"
        )),
        "{told}"
    );
    await_health(model, UNIT, &format!("the log lacks revisions {lost} to {lost}"));
    assert!(model.run_action(UNIT, &["create-backup", "accept-loss=true"])["backup"]["accepted"].is_string());
    await_health(model, UNIT, "ok");
}

fn with_etcd_down(model: &Model, line: &str) {
    let script = format!(
        "cd /var/snap/etcd/current; systemctl stop snap.etcd.etcd; {line}; systemctl start snap.etcd.etcd"
    );
    model.shell(UNIT, &script);
    wait_until("etcd", || model.attempt(&["ssh", UNIT, "bash -lc 'etcdctl get precious'"]).status.success());
}

/// The service is held until clients have written past the store's revision.
fn two_histories_are_never_mixed(model: &Model) {
    with_etcd_down(model, "cp -a member /root/then");
    put(model, "undone/1 x");
    let undone = store(model, "undone/2 x");
    model.shell(UNIT, "systemctl stop etcd-backup");
    with_etcd_down(model, "rm -r member; cp -a /root/then member");
    let last = ["real/1 x", "real/2 x", "real/3 x"].map(|words| put(model, words))[2].clone();
    model.shell(UNIT, "systemctl start etcd-backup");
    assert_eq!(model.await_backups(UNIT, &format!("to {last},")).matches("  timeline ").count(), 2);
    let keys = |revision: &str| {
        let results = model.run_action(UNIT, &["restore", "check=true", &format!("revision={revision}")]);
        text(&results["snapshot"]["keys"]).to_owned()
    };
    assert_eq!([keys("latest"), keys(&undone)], ["4", "3"]);
    let of_undone = model.run_action(UNIT, &["restore", "check=true", &format!("revision={undone}")]);
    assert!(text(&of_undone["warning"]).contains("may have undone this revision"), "{of_undone}");
}

fn latest_warns_of_the_writes_that_a_revert_has_lost(model: &Model) {
    store(model, "kept 1");
    with_etcd_down(model, "rm -rf /root/then; cp -a member /root/then");
    let lost = ["lost/1 x", "lost/2 x", "lost/3 x"].map(|words| store(model, words))[2].clone();
    with_etcd_down(model, "rm -r member; cp -a /root/then member");
    wait_until("the lost writes in the status", || model.check(UNIT).shown(UNIT).contains("lost writes"));
    model.run_action(UNIT, &["create-backup"]);
    let health = model.run_action(UNIT, &["health"]).to_string();
    for latest in ["revision=latest", "backup-id=latest"] {
        let results = model.run_action(UNIT, &["restore", "check=true", latest]);
        let warning = text(&results["warning"]);
        let command = &warning[warning.find("juju run").expect(warning)..warning.find("--wait").unwrap()];
        assert!(
            command.contains(&format!("revision={lost} ")) && health.contains(command),
            "{warning}\n{health}"
        );
    }
}

fn a_damaged_full_backup_leads_to_an_earlier_one(model: &Model) {
    let earlier = format!("backup-id={}", text(&model.run_action(UNIT, &["create-backup"])["backup"]["id"]));
    store(model, "between 1");
    let newest = model.run_action(UNIT, &["create-backup"]);
    let last = store(model, "after 2");
    let object = format!("/srv/b/{}", text(&newest["backup"]["object"]));
    model.shell(UNIT, &format!("printf XXXXXXXX | dd of={object} bs=1 seek=200 conv=notrunc status=none"));
    let told = checked(model, UNIT, &["revision=latest"]).unwrap_err();
    assert!(told.contains("is damaged") && told.contains("add its backup-id="), "{told}");
    assert_eq!(checked(model, UNIT, &["revision=latest", &earlier]), Ok(last));
}

fn a_drill_passes_after_a_compaction_and_beside_foreign_files(model: &Model) {
    model.etcdctl(UNIT, &format!("compact --physical {}", store(model, "compacted yes")));
    model.shell(
        UNIT,
        r#"cd /srv/b; ln -s . loop; touch "$(printf 'Icon\r')" "$(printf '\334b')"; seq 10200 | xargs touch"#,
    );
    let last = model.run_action(UNIT, &["create-backup"]);
    let first = first_backup(model);
    for (id, is_compared) in [(text(&last["backup"]["id"]), "true"), (&first, "false")] {
        let drill = &model.run_action(UNIT, &["verify-backup", &format!("backup-id={id}")])["drill"];
        assert_eq!(
            ["backup-id", "outcome", "hash-compared"].map(|key| text(&drill[key])),
            [id, "passed", is_compared]
        );
    }
    assert!(checked(model, UNIT, &["backup-id=latest"]).is_ok());
    assert!(!text(&model.run_action(UNIT, &["list-backups"])["output"]).contains("not shown"));
}

/// The change log stands still for this long when one unit takes over from another.
fn a_drill_waits_for_a_log_that_is_interrupted_for_half_a_minute(model: &Model) {
    model.shell(
        UNIT,
        r#"service=$(systemctl show -p MainPID --value etcd-backup); kill -STOP "$service"
        setsid sh -c "sleep 30; kill -CONT $service" </dev/null >/dev/null 2>&1 &"#,
    );
    put(model, "interrupted yes");
    assert_eq!(model.run_action(UNIT, &["verify-backup"])["drill"]["outcome"], "passed");
}

fn a_full_backup_follows_a_revision_that_is_too_large(model: &Model) {
    let line = "for n in $(seq 200); do etcdctl put large/$n$(printf %0130000d 0) x; done >/dev/null";
    model.shell(UNIT, &format!("bash -lc '{line}'"));
    let before = store(model, "before all");
    model.etcdctl(UNIT, "del large/ --prefix");
    store(model, "after all");
    assert_eq!(model.shell(UNIT, "ls -d /srv/b/*/origin_* 2>/dev/null | grep -v loop").lines().count(), 3);
    assert_eq!(checked(model, UNIT, &[&format!("revision={before}")]), Ok(before));
}

fn a_full_backup_follows_a_change_of_users(model: &Model) {
    let before = store(model, "users off");
    put(model, "users soon");
    for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
        model.etcdctl(UNIT, words);
    }
    let check =
        |revision: &str| model.run_action(UNIT, &["restore", "check=true", &format!("revision={revision}")]);
    assert!(
        text(&check(&before)["warning"])
            .contains("enabled in the cluster, but disabled in the restored data")
    );
    wait_until("a backup with users", || {
        model.shell(UNIT, "cat /srv/b/etcd-*/*/full/*.json").contains(r#""is-on": true"#)
    });
    assert_eq!(check("latest")["snapshot"]["users"], "on");
}

/// New recipients make the service take a full backup, which must not apply the lower retention yet.
fn a_tier_keeps_the_first_backup_of_its_period(model: &Model) {
    let first = first_backup(model);
    let key = model.shell(UNIT, "age-keygen 2>/dev/null | age-keygen -y");
    let recipients = format!("backup_recipients={}", key.trim());
    model.run(&[
        "config",
        "etcd",
        "backup_keep=1",
        "backup_log_window=0",
        "backup_retention=yearly=2",
        &recipients,
    ]);
    model.wait_for(UNIT, Active, "to cancel: juju config etcd backup_log_window=7d backup_keep=28");
    let count = || model.await_backups(UNIT, "  encrypted").matches("    backup ").count();
    let before = count();
    assert!(before > 4);
    let routine = model.run_action(UNIT, &["create-backup", "accept-loss=true"]);
    assert!(routine["backup"]["retention-applied"].is_null(), "{routine}");
    assert_eq!(count(), before + 1);
    model.check(UNIT).wait_for(UNIT, Active, "to cancel: ");

    let applied = model.run_action(UNIT, &["create-backup", "apply-retention=true"]);
    let cut = text(&applied["backup"]["retention-applied"]);
    assert!(cut.starts_with("backup_keep=1 ") && cut.contains("as requested; deleted "), "{cut}");
    assert!(!model.status().to_string().contains("to cancel"));
    // The first encrypted backup stays too, and another one if a year has just begun.
    wait_until("old backups to go", || count() <= 4);
    assert!(checked(model, UNIT, &[&format!("backup-id={first}")]).is_ok());
}

/// A disk that is smaller than the reserve that the charm keeps free refuses every backup.
fn only_a_full_store_ends_the_delay_of_a_lower_retention(model: &Model) {
    model.shell(UNIT, "head -c 1000000 /dev/urandom | bash -lc 'etcdctl put large'");
    for _ in 0..5 {
        model.run_action(UNIT, &["create-backup"]);
    }
    model.run_action(UNIT, &["verify-backup"]);
    model.run(&["config", "etcd", "backup_keep=1", "backup_log_window=0"]);
    model.wait_for(UNIT, Active, "to cancel: ");
    let count = || model.await_backups(UNIT, "    backup ").matches("    backup ").count();
    let before = count();

    let scratch = "/var/lib/etcd-charm/backups/work";
    model.shell(UNIT, &format!("cp -a {scratch} /root/work; mount -t tmpfs -o size=8m full {scratch}"));
    model.shell(UNIT, &format!("cp -a /root/work/. {scratch}"));
    let (results, failure) = model.action(UNIT, &["create-backup"]);
    assert!(failure.unwrap().contains("enlarge that disk"));
    assert!(results["backup"].is_null(), "{results}");
    model.shell(UNIT, &format!("umount -l {scratch}"));
    assert_eq!(count(), before);

    model.shell(UNIT, "mount -o remount,size=64m /srv/b");
    let failure = model.failing_action(UNIT, &["create-backup"]);
    assert_eq!(count(), before, "no deletion can free enough: {failure}");

    let needed = failure.split(" MiB are needed").next().unwrap().rsplit(' ').next().unwrap();
    let used = model.shell(UNIT, "df --output=used -BM /srv/b | tr -dc 0-9");
    let size_mib = needed.parse::<u64>().unwrap() + used.parse::<u64>().unwrap() - 2;
    model.shell(UNIT, &format!("mount -o remount,size={size_mib}m /srv/b"));
    let results = model.run_action(UNIT, &["create-backup"]);
    let cut = text(&results["backup"]["retention-applied"]);
    assert!(cut.contains("because the store was full; deleted "), "{cut}");
    assert!(count() < before);
}

fn the_log_waits_through_a_restart_a_compaction_and_the_removal_of_the_store(model: &Model) {
    store(model, "first 1");
    // A hook records that the share has replaced the built-in store, which would otherwise resume after the reset.
    model.check(UNIT);
    model.shell(
        UNIT,
        "systemctl stop etcd-backup; rm -r /run/etcd-backup; mkdir /srv/away; mount --bind /srv/b /srv/away",
    );
    model.shell(UNIT, "umount /srv/b; rmdir /srv/b; systemctl start etcd-backup");
    let wanted = put(model, "second 2");
    assert!(model.run_action(UNIT, &["compact"])["warning"].is_null());
    model.reset("backup_directory").wait_for(
        UNIT,
        Active,
        "wait in /var/lib/etcd-charm/waiting-log for a new backup store",
    );
    model.shell(UNIT, "mkdir /srv/b; mount --bind /srv/away /srv/b");
    model.configure("backup_directory=/srv/b").settle(1);
    store(model, "third 3");
    assert_eq!(checked(model, UNIT, &[&format!("revision={wanted}")]), Ok(wanted));
}

/// A drill that fails is followed by a full backup, and by a round of reading back.
fn a_damaged_segment_is_found(model: &Model) {
    let revision = store(model, "damaged soon");
    model.shell(UNIT, &format!("truncate -s -1 /srv/b/*/*/log/$(printf %019d {revision})-*"));
    let told = model.failing_action(UNIT, &["verify-backup"]);
    assert!(told.starts_with("the restore drill failed") && told.contains("/log/"), "{told}");
    let listed = model.await_backups(UNIT, &format!("only in the log, at revision {revision}"));
    let failed = listed.lines().find(|line| line.ends_with("DRILL FAILED")).expect(&listed);
    let id = format!("backup-id={}", failed.split_whitespace().nth(1).unwrap());
    assert!(
        model
            .failing_action(UNIT, &["verify-backup", &id])
            .contains("an earlier drill of this backup failed")
    );
    assert!(text(&model.run_action(UNIT, &["restore", "check=true", &id])["warning"]).contains("has failed"));
    assert_eq!(model.run_action(UNIT, &["verify-backup"])["drill"]["replayed-revisions"], "0");
    await_health(model, UNIT, "the drill of the backup");
}

fn an_unmounted_share_is_critical_until_it_is_accepted(model: &Model) {
    model.shell(UNIT, "umount -l /srv/b");
    put(model, "meanwhile 4");
    await_health(model, UNIT, "the store has lost all backups");
    assert!(model.shell(UNIT, VERDICT).starts_with("CRITICAL: the store has lost"));
    assert!(model.failing_action(UNIT, &["create-backup"]).contains("accept-loss=true"));
    assert_eq!(model.shell(UNIT, "ls /srv/b"), "", "nothing is written to the mount point");
    model.run_action(UNIT, &["create-backup", "accept-loss=true"]);
    store(model, "afterwards 5");
    await_health(model, UNIT, "ok");
}

mod long {
    use super::*;
    use crate::sim::{Bucket, S3};

    fn with_bucket(units: u32, bucket: Bucket) -> Model {
        let model = cluster(PRESENT.without_waking(), units, &[]);
        model.settle(units as usize);
        // Its full backups are uploaded in parts.
        crate::snapshots::fill(&model, 0..12, "os.urandom(1 << 20)");
        model.make_bucket(bucket, None);
        model.await_backups(UNIT, "last drill passed");
        await_health(&model, UNIT, "ok");
        model
    }

    #[test]
    fn a_store_that_hangs_and_a_service_that_keeps_dying_are_reported() {
        let model = with_bucket(1, Bucket::SeaweedOnTrack1);
        let signal =
            |name| model.shell(S3, &format!("kill -{name} $(systemctl show -p MainPID --value s3-server)"));
        signal("STOP");
        await_any_health(&model, UNIT, &["the store has not responded", "no response within"]);
        signal("CONT");
        await_health(&model, UNIT, "ok");

        let line = "until [ -e /root/enough ]; do pid=$(systemctl show -p MainPID --value etcd-backup); \
                    [ $pid = 0 ] || { sleep 3; kill -9 $pid; touch /root/killed; }; sleep 0.2; done";
        let mut killer = model.start(&["ssh", UNIT, line]);
        wait_until("a kill", || model.shell(UNIT, "ls /root").contains("killed"));
        put(&model, "never stored");
        let behind = ["the log is behind", "the log is far behind", "the store has not responded"];
        await_any_health(&model, UNIT, &behind);
        model.shell(UNIT, "touch /root/enough");
        killer.wait().unwrap();
        await_health(&model, UNIT, "ok");
    }

    /// Moves a stopped member's applied index past a write, as a crash of etcd 3.5.0 to 3.5.2 could.
    fn miss_a_write(model: &Model, unit: &str) {
        model.run_action(unit, &["pause"]);
        put(model, "missed 1");
        let index =
            model.etcdctl(UNIT, "endpoint status -w fields | sed -n 's/^.RaftIndex. : //p' | head -1");
        let script = format!(
            "import re\n\
             db = open('/var/snap/etcd/current/member/snap/db', 'r+b')\n\
             for key in list(re.finditer(b'consistent_index', db.read())): \
             db.seek(key.end()); db.write(({}).to_bytes(8, 'big'))\n\
             db.close()",
            index.trim()
        );
        model.shell(unit, &format!("/usr/bin/python3 -c \"{script}\""));
        // The action may already report the divergence.
        model.action(unit, &["resume"]);
    }

    #[test]
    fn a_member_that_has_missed_a_write_is_reported_and_displaces_no_backups() {
        let model = with_bucket(3, Bucket::MinioOnTrack2);
        crate::diverging::use_up_replacement(&model, "etcd/1");
        miss_a_write(&model, "etcd/1");
        wait_until("the member to be named", || model.check(UNIT).shown(UNIT).contains("etcd/1 differs"));
        assert!(model.failing_action("etcd/1", &["create-backup"]).contains("is not used for backups"));
        let listed = model.await_backups(UNIT, &format!("to {},", put(&model, "later 2")));
        assert!(!listed.contains("  after "), "{listed}");
        assert_eq!(model.run_action(UNIT, &["verify-backup"])["drill"]["outcome"], "passed");

        model.run_action("etcd/1", &["replace-data"]);
        model.check_all().settle(3);
        await_health(&model, "etcd/1", "ok");
    }

    #[test]
    fn an_old_majority_that_returns_after_a_recovery_stops_its_backups() {
        let model = with_bucket(3, Bucket::MinioOnTrack2);
        model.make_leader(UNIT).wait_all_idle();
        let (lost, status) = (["etcd/1", "etcd/2"], model.status());
        model.kill_machines(lost);
        model.check(UNIT).run_action(UNIT, &["recover-quorum", "confirm=true", "without=etcd/1,etcd/2"]);
        let revision = store(&model, "state new");
        // Their hooks do not run, as while the controller is away.
        model.run(&["model-config", "automatically-retry-hooks=false"]);
        for unit in lost {
            let address = text(&status["applications"]["etcd"]["units"][unit]["public-address"]);
            model.shell(UNIT, &format!("ip route add blackhole {address}"));
            model.kill_hooks(unit, &[]);
        }
        model.start_machines(lost);
        let report = |unit| model.attempt(&["ssh", unit, VERDICT]).stdout;
        wait_until("both to stop", || {
            lost.map(report).iter().all(|told| told.starts_with(b"CRITICAL: this member predates"))
        });
        assert_eq!(model.await_backups(UNIT, "restorable").matches("  timeline ").count(), 2);
        assert_eq!(checked(&model, UNIT, &["revision=latest"]), Ok(revision));
    }

    #[test]
    fn a_time_at_which_a_unit_with_its_own_disk_was_cut_off_is_refused_there() {
        let model = cluster(PRESENT.without_waking(), 3, &[]);
        model.settle(3);
        model.run(&["exec", "--application", "etcd", "--", "mkdir", "/srv/b"]);
        model.configure("backup_directory=/srv/b").make_leader("etcd/2").settle(3);
        let before = store(&model, "precious old");
        model.await_backups("etcd/2", &format!("to {before},"));
        model.run(&["lab", "cut", "etcd/2"]);
        wait_until("a write", || {
            model.attempt(&["ssh", UNIT, "bash -lc 'etcdctl put precious new'"]).status.success()
        });
        let after = store(&model, "more x");
        await_health(&model, UNIT, "ok");
        std::thread::sleep(std::time::Duration::from_secs(12));
        let time = now(&model);
        model.run(&["lab", "heal", "etcd/2"]);
        model.await_backups("etcd/2", &format!("to {after},"));
        let told = checked(&model, "etcd/2", &[&time]).unwrap_err();
        assert!(
            told.contains(&format!(
                "revision={before} had been written by then, and revision={after} may have been"
            )),
            "{told}"
        );
    }

    #[test]
    fn a_restore_gives_the_true_state_or_an_error() {
        let model = with_share(&[]);
        a_missing_revision_is_a_hole(&model);
        two_histories_are_never_mixed(&model);
        a_drill_passes_after_a_compaction_and_beside_foreign_files(&model);
        a_drill_waits_for_a_log_that_is_interrupted_for_half_a_minute(&model);
        a_full_backup_follows_a_revision_that_is_too_large(&model);
        a_full_backup_follows_a_change_of_users(&model);
        a_tier_keeps_the_first_backup_of_its_period(&model);
        model.assert_no_hook_failed();
    }

    #[test]
    fn everyday_commands_neither_delete_early_nor_hide_lost_writes() {
        let model = with_share(&[]);
        a_damaged_full_backup_leads_to_an_earlier_one(&model);
        latest_warns_of_the_writes_that_a_revert_has_lost(&model);
        only_a_full_store_ends_the_delay_of_a_lower_retention(&model);
        model.assert_no_hook_failed();
    }

    #[test]
    fn the_service_remembers_and_reports_what_it_cannot_do() {
        let model = with_share(&[]);
        the_log_waits_through_a_restart_a_compaction_and_the_removal_of_the_store(&model);
        a_damaged_segment_is_found(&model);
        an_unmounted_share_is_critical_until_it_is_accepted(&model);
        model.shell(UNIT, "age-keygen -o /root/key 2>/dev/null");
        let other = model.shell(UNIT, "age-keygen 2>/dev/null | age-keygen -y");
        store(&model, "plain 5");
        let last_plain =
            format!("backup-id={}", text(&model.run_action(UNIT, &["create-backup"])["backup"]["id"]));
        // The service records this write only when it starts again, and so encrypts it to the new recipient.
        model.shell(UNIT, "systemctl stop etcd-backup; . /etc/profile.d/etcd.sh; etcdctl put encrypted 6");
        model.run(&[
            "config",
            "etcd",
            "backup_identity=/root/key",
            &format!("backup_recipients={}", other.trim()),
        ]);
        await_health(&model, UNIT, "backup_identity: /root/key has no key for backup_recipients");
        assert!(model.await_backups(UNIT, "  encrypted").contains("PLAIN TEXT"));
        let told = model.failing_action(UNIT, &["verify-backup", &last_plain]);
        assert!(
            told.starts_with("the restore drill could not run")
                && told.contains("both the old and the new key"),
            "{told}"
        );
        model.assert_no_hook_failed();
    }
}
