//! Snapshots and maintenance as an operator runs them.

use std::process::Child;

use serde_json::Value;

use crate::incidents::assert_as_documented;
use crate::sim::{ETCDCTL, Kind, Model, Writer, wait_until};
use crate::{defragmenting, on_kinds};

on_kinds!(a_healthy_cluster_is_maintained: NEWEST_ETCD; ALL_WITHOUT_JUJU_4);
on_kinds!(a_full_database_takes_a_larger_quota: OLD; ALL_WITHOUT_JUJU_4);

/// The longest interruption that a client may see from a busy member.
const GAP_MS: u64 = 2000;

/// Shell: `put KEY` writes `/tmp/value`, and fails only if the database is full. A busy machine may be slow
/// to write or to elect a leader.
const PUT: &str = ". /etc/profile.d/etcd.sh; \
                   put() { tries=0; \
                     until told=$(etcdctl put $1 < /tmp/value 2>&1); do \
                       case $told in *'database space exceeded'*) return 1;; esac; \
                       tries=$((tries+1)); [ $tries -lt 30 ] || { echo \"$told\" >&2; exit 1; }; sleep 1; \
                     done; }";

/// One cluster serves all of these. The last one kills its machines.
fn a_healthy_cluster_is_maintained(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 3);
    a_snapshot_holds_the_data_and_is_private(&model, kind);
    a_support_bundle_has_no_secrets(&model);
    defragmenting_does_not_stop_clients(&model);
    defragmenting::beside_a_slow_disk(&model);
    defragmenting::the_port_is_closed_and_a_killed_action_leaves_nothing(&model);
    defragmenting::another_units_action_is_no_fault_but_leaves_no_lock(&model);
    defragmenting::a_failed_port_filter_is_in_the_result(&model);
    a_member_without_room_for_a_copy_is_not_defragmented(&model);
    another_units_full_disk_is_left_alone(&model);
    model.assert_no_hook_failed();
    what_cannot_be_done_is_told(&model);
}

fn a_snapshot_holds_the_data_and_is_private(model: &Model, kind: Kind) {
    for number in 0..20 {
        model.etcdctl("etcd/0", &format!("put key{number} value{number}"));
    }
    let results = model.run_action("etcd/1", &["snapshot"]);
    let snapshot = &results["snapshot"];
    let path = snapshot["path"].as_str().unwrap();
    assert!(path.starts_with("/home/ubuntu/etcd-snapshots/etcd-snapshot-20"), "{path}");
    assert_eq!(results["copy"]["cmd"], format!("juju scp etcd/1:{path} .\n"));
    assert!(snapshot["keys"].as_str().unwrap().parse::<u32>().unwrap() >= 20, "{snapshot}");
    let sum = model.shell("etcd/1", &format!("sha256sum {path}"));
    assert!(sum.starts_with(snapshot["sha256"].as_str().unwrap()), "{sum}");
    let open = model.shell("etcd/1", "find /home/ubuntu/etcd-snapshots -perm /077");
    assert_eq!(open, "", "others can read these");

    // etcdctl no longer reads files from 3.6 on; etcdutl came with 3.5.
    let tool = if kind.has_v2() { "etcdctl" } else { "etcdutl" };
    let status = model.shell(
        "etcd/1",
        &format!(
            "cd $(mktemp -d) && tar xzf {path} && /snap/etcd/current/bin/{tool} snapshot status db --write-out=json 2>/dev/null"
        ),
    );
    let status: Value = serde_json::from_str(&status).unwrap();
    let revision: i64 = snapshot["revision"].as_str().unwrap().parse().unwrap();
    assert!(status["revision"].as_i64().unwrap() >= revision, "{status} {snapshot}");
    assert!(status["totalKey"].as_u64().unwrap() >= 20, "{status}");

    let elsewhere = model.run_action("etcd/2", &["snapshot", "target=/var/backups/deep/etcd"]);
    let mode = model.shell("etcd/2", "stat -c %a /var/backups/deep/etcd");
    assert_eq!((mode.trim(), elsewhere["snapshot"]["path"].as_str().is_some()), ("700", true));
}

fn a_full_database_is_cured_by_maintain(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 3);
    model.configure("quota_backend_bytes=16777216").settle(3);
    let told = |unit: &str| {
        model.check(unit);
        model.shown(unit)
    };
    let fill = |value: u32, bytes: u32| {
        // A member too busy to report its size is asked again before anything more is written.
        let put = "size() { patiently etcdctl endpoint status -w json | grep -o 'dbSize\":[0-9]*' | cut -d: -f2; }; \
                   head -c $value /dev/zero | tr '\\0' x > /tmp/value; \
                   while [ $(size) -lt $enough ] && put key; do :; done";
        model.shell("etcd/0", &format!("{ETCDCTL}\n{PUT}; value={value}; enough={bytes}; {put}"));
    };
    // A stalled disk delays the answer to a write, not the write to the log: all 30 attempts of one `put` may
    // be stored, and fit.
    fill(400_000, 4_000_000);
    fill(200_000, 10_000_000);
    fill(100_000, 13_450_000);
    let filling = told("etcd/0");
    assert!(filling.starts_with("active Healthy with 3 known peers (database at "), "{filling}");
    // Larger values would leave so many unused pages that hooks could end the alarm.
    fill(100_000, 100_000_000);
    let listed = model.run_action("etcd/1", &["alarm-list"]);
    assert!(listed["output"].as_str().unwrap().contains("alarm:NOSPACE"), "{listed}");
    for unit in ["etcd/1", "etcd/2"] {
        let full = told(unit);
        assert!(full.starts_with("blocked NOSPACE alarm: the database is full "), "{unit}: {full}");
    }
    assert_as_documented(&model, "etcd/1", "A full database");

    // These disks have room for a copy of the data only after the compaction.
    for unit in ["etcd/1", "etcd/2"] {
        model.run(&["lab", "fill-disk", unit, "--free", "40000"]);
    }
    model.check_all().wait_idle("etcd");
    let results = model.run_action("etcd/1", &["maintain"]);
    for unit in ["etcd/1", "etcd/2"] {
        model.run(&["lab", "free-disk", unit]);
    }
    assert!(results["disarmed"].as_str().unwrap().contains("NOSPACE on member "), "{results}");
    assert!(results["advice"].as_str().unwrap().contains("auto_compaction_retention"), "{results}");
    assert!(results["usage"]["most-revised-keys"].as_str().unwrap().starts_with("key: 1"), "{results}");
    assert!(!results.to_string().contains("xxxx"), "a value is shown: {results}");
    for name in ["etcd0", "etcd1", "etcd2"] {
        let size = |key: &str| results["members"][name][key].as_str().unwrap().parse::<u64>().unwrap();
        assert!(size("after-bytes") < size("before-bytes") / 2, "{results}");
    }
    let status = model.shown("etcd/1");
    assert!(status.starts_with("active Healthy with 3 known peers"), "{status}");
    // The warnings about the filled disk last until the built-in store has resumed, and a hook has seen that.
    wait_until("the warnings to end", || told("etcd/1") == "active Healthy with 3 known peers");
    assert_eq!(model.run_action("etcd/2", &["alarm-list"])["alarms"], "none");
    model.etcdctl("etcd/2", "put key small");
    assert_eq!(model.run_action("etcd/0", &["maintain"])["disarmed"], "none");
    what_fills_the_database_is_named(&model);
    model.check_all().settle(3);
    // A new member replays the whole raft log, which has the writes that filled the database but no defragmentation.
    model.configure("quota_backend_bytes=0").settle(3);
    crate::diverging::a_member_with_other_data_is_named_and_replaced(&model);
    model.assert_no_hook_failed();
}

/// Takes an empty database with a quota of 16 MiB.
fn what_fills_the_database_is_named(model: &Model) {
    const KEYS: u32 = 69;
    let mut stored = 0;
    let mut results = Value::Null;
    // The pages that the writes leave free may fill the file before all keys are in it.
    while stored < KEYS {
        let fill = format!(
            "{PUT}; head -c 200000 /dev/zero | tr '\\0' x > /tmp/value; n={stored}; \
             while [ $n -lt {KEYS} ] && put /registry/scans/$n; do n=$((n+1)); done; echo $n"
        );
        let reached = model.shell("etcd/0", &fill).trim().parse().unwrap();
        assert!(reached > stored, "no room after {stored} keys: {results}");
        stored = reached;
        results = model.run_action("etcd/0", &["maintain"]);
    }
    assert!(results["advice"].as_str().unwrap().starts_with("live keys use"), "{results}");
    assert!(results["largest-prefixes"].as_str().unwrap().contains("/registry/scans/: 13 MiB"), "{results}");
    model.etcdctl("etcd/0", "del --prefix /registry/scans/");
    model.etcdctl("etcd/0", "put after deletion");
    assert!(model.run_action("etcd/0", &["maintain"])["largest-prefixes"].is_null());
}

/// The database is full of keys that are still needed, so compaction does not help, and a full database
/// grants no restart lock.
fn a_full_database_takes_a_larger_quota(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 2);
    model.configure("quota_backend_bytes=4194304").settle(2);
    // Larger values would leave so many unused pages that a defragmentation could end the alarm.
    let fill = "head -c 30000 /dev/zero | tr '\\0' x > /tmp/value; n=0; \
                while [ $n -lt 200 ] && put key$n; do n=$((n+1)); done; echo $n";
    let acknowledged: u32 = model.shell("etcd/0", &format!("{PUT}; {fill}")).trim().parse().unwrap();
    assert!(acknowledged < 200, "it took {acknowledged} of them");
    let alarms = || model.run_action("etcd/1", &["alarm-list"])["alarms"].to_string();
    assert!(alarms().contains("NOSPACE"));
    let usage = &model.run_action("etcd/0", &["checkup"])["usage"];
    assert!(usage["largest-prefixes"].as_str().unwrap().starts_with("(no prefix): "), "{usage}");
    // A write that timed out may have been stored as well.
    let held = || {
        model.etcdctl("etcd/0", "get key --prefix --keys-only | grep -c key").trim().parse::<u32>().unwrap()
    };
    let full = held();
    assert!(full >= acknowledged, "{full} of {acknowledged}");

    model.configure("quota_backend_bytes=8388608").settle(2);
    for unit in ["etcd/0", "etcd/1"] {
        let left = model.shell(
            unit,
            "grep quota /var/snap/etcd/common/etcd.conf.yml; ls /var/lib/etcd-charm/restart-due 2>/dev/null || true",
        );
        assert_eq!(left.trim(), "quota-backend-bytes: 8388608", "{unit}");
    }
    assert_eq!(alarms(), "\"none\"");
    model.etcdctl("etcd/1", "put more yes");
    assert_eq!(held(), full);
    let size = model.etcdctl("etcd/1", "get key0 --print-value-only | tr -d '\\n' | wc -c");
    assert_eq!(size.trim(), "30000");
    at_once_is_one_after_the_other(&model);
    hooks_end_the_alarm_once_a_client_has_compacted(&model);
    hooks_compact_only_what_the_change_log_has_recorded(&model);
    assert_eq!(held(), full);
    model.check_all().settle(2);
    model.assert_no_hook_failed();
}

/// Takes two units whose database is half full.
fn hooks_end_the_alarm_once_a_client_has_compacted(model: &Model) {
    forget_recoveries(model);
    overfill_and_compact(model);
    model.check_all().settle(2);
    model.etcdctl("etcd/1", "put after recovery");
    assert!(model.shown("etcd/0").contains("database was full at "));
    assert!(model.log().contains("the database was full; largest prefixes: (no prefix): "));

    // A second alarm within the hour is left to the operator.
    overfill_and_compact(model);
    model.check_all().wait_all_blocked("NOSPACE alarm: ");
    model.run_action("etcd/1", &["defrag"]);
    model.run_action("etcd/1", &["alarm-disarm"]);
    assert!(model.shown("etcd/1").starts_with("active "));
}

/// Takes two units whose database is half full. Each gets a backup directory of its own.
fn hooks_compact_only_what_the_change_log_has_recorded(model: &Model) {
    let signal_services = |signal: &str| {
        on_all_units(model, &format!("kill -{signal} $(systemctl show -p MainPID --value etcd-backup)"));
    };
    forget_recoveries(model);
    on_all_units(model, "mkdir /srv/backups");
    model.run(&["config", "etcd", "backup_directory=/srv/backups"]);
    model.settle(2);
    model.await_backups("etcd/0", "restorable");
    signal_services("STOP");
    // With this key, the database counts as one that Kubernetes compacts.
    let unrecorded = crate::backups::put(model, "compact_rev_key 1");
    let read = format!("get compact_rev_key --rev {unrecorded} --print-value-only 2>&1 || true");
    overfill(model);
    model.check("etcd/0");
    assert_eq!(model.etcdctl("etcd/0", &read), "1\n");
    let status = model.shown("etcd/0");
    assert!(status.contains("the change log has not reached revision"), "{status}");

    signal_services("CONT");
    model.check("etcd/0").settle(2);
    assert!(model.etcdctl("etcd/0", &read).contains("has been compacted"));
}

/// Hooks take each step of a recovery at most once an hour.
fn forget_recoveries(model: &Model) {
    on_all_units(model, "rm -f /var/lib/etcd-charm/nospace.json");
}

fn on_all_units(model: &Model, command: &str) {
    for unit in model.units("etcd") {
        model.shell(&unit, command);
    }
}

/// After the compaction, etcd still reports the freed pages as in use.
fn overfill_and_compact(model: &Model) {
    overfill(model);
    model.run_action("etcd/0", &["compact"]);
}

/// Raises NOSPACE by rewriting one key.
pub fn overfill(model: &Model) {
    let fill = "head -c 100000 /dev/zero | tr '\\0' x > /tmp/value; \
                for n in $(seq 200); do put busy || exit 0; done; exit 1";
    model.shell("etcd/0", &format!("{PUT}; {fill}"));
}

/// Juju runs one thing at a time on a unit.
fn at_once_is_one_after_the_other(model: &Model) {
    let order = ["run", "--wait=5m", "etcd/0", "snapshot", "--format", "json"];
    let path = |run: Child| {
        let output = run.wait_with_output().unwrap();
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
        answer["etcd/0"]["results"]["snapshot"]["path"]
            .as_str()
            .unwrap_or_else(|| panic!("{answer}"))
            .to_owned()
    };
    let [first, second] = [model.start(&order), model.start(&order)].map(path);
    assert_ne!(first, second);
    model.shell("etcd/0", &format!("tar tzf {first} >/dev/null && tar tzf {second} >/dev/null"));
}

fn defragmenting_does_not_stop_clients(model: &Model) {
    let writer = Writer::deploy(model);
    let leader = model.raft_leader(&model.units("etcd"));
    let compacted = model.run_action("etcd/0", &["compact", "physical=true"]);
    assert_eq!(compacted["already-compacted"], "false");
    let results = model.run_action(&leader, &["defrag"]);
    assert_eq!(results["members"].as_object().unwrap().len(), 3, "{results}");
    assert_ne!(model.raft_leader(&model.units("etcd")), leader, "leadership was handed over");
    let advice = || model.run_action(&leader, &["maintain"])["advice"].clone();
    assert!(advice().to_string().contains("auto_compaction_retention"));
    model.etcdctl("etcd/0", "put /registry/namespaces/kube-system new");
    assert_eq!(advice(), Value::Null, "Kubernetes will compact by itself");
    let (_, command) = results["advice"].as_str().unwrap().split_once("to avoid that: ").unwrap();
    defragmenting::on_request(model, command);
    writer.stop(GAP_MS);
}

/// The disk has the 128 MiB that must stay free, but no room for a copy of the data too.
fn a_member_without_room_for_a_copy_is_not_defragmented(model: &Model) {
    let fill =
        "head -c 1000000 /dev/zero | tr '\\0' x > /tmp/value; for n in $(seq 8); do put /large/$n; done";
    model.shell("etcd/2", &format!("{ETCDCTL}\n{PUT}; {fill}"));
    // etcd writes to its database in batches, so the last values would still use up disk space. A snapshot ends the batch.
    model.run_action("etcd/2", &["snapshot"]);
    model.run(&["lab", "fill-disk", "etcd/2", "--free", "134000"]);
    let file = defragmenting::created(model, "etcd/2");
    let message = model.failing_action("etcd/2", &defragmenting::LOCAL);
    assert!(message.contains("disk space"), "{message}");
    assert_eq!(defragmenting::created(model, "etcd/2"), file);
    model.run(&["lab", "free-disk", "etcd/2"]);
}

fn another_units_full_disk_is_left_alone(model: &Model) {
    model.run(&["lab", "fill-disk", "etcd/2", "--free", "15000"]);
    model.check("etcd/2").wait_idle("etcd");
    let files = || ["etcd/1", "etcd/2"].map(|unit| defragmenting::created(model, unit));
    let [with_space, without_space] = files();
    let message = model.failing_action("etcd/0", &["defrag"]);
    assert!(message.starts_with("cannot defragment etcd/2: that unit has reported too little"), "{message}");
    assert_ne!(files()[0], with_space);
    assert_eq!(files()[1], without_space);
}

fn what_cannot_be_done_is_told(model: &Model) {
    let message = model.failing_action("etcd/0", &["snapshot", "target=backups"]);
    assert!(message.starts_with("target: backups is not an absolute path"), "{message}");
    let message = model.failing_action("etcd/0", &["snapshot", "target=/etc/hostname"]);
    assert!(message.starts_with("target: /etc/hostname is not a directory"), "{message}");
    let message = model.failing_action("etcd/0", &["snapshot", "target=/proc/snapshots"]);
    assert!(message.contains("choose one that this unit can write to"), "{message}");
    let message = model.failing_action("etcd/0", &["compact", "revision=999999"]);
    assert!(message.starts_with("revision: 999999 has not been reached"), "{message}");

    model.kill_machines(["etcd/2"]);
    let message = model.failing_action("etcd/0", &["maintain"]);
    assert!(message.contains("etcd/2 unreachable"), "{message}");
    assert_eq!(model.run_action("etcd/0", &["alarm-list"])["count"], "0");
    model.kill_machines(["etcd/1"]);
    let message = model.failing_action("etcd/0", &["defrag"]);
    assert!(message.starts_with("the cluster has no quorum: "), "{message}");
    let results = model.run_action("etcd/0", &["snapshot"]);
    let warning = results["snapshot"]["warning"].as_str().unwrap_or_default();
    assert!(warning.starts_with("the cluster has no quorum"), "{results}");
}

fn a_support_bundle_has_no_secrets(model: &Model) {
    let results = model.run_action("etcd/0", &["debug"]);
    let path = results["path"].as_str().unwrap();
    let unpack = format!("d=$(mktemp -d) && tar xzf {path} -C $d && cat $d/*");
    let text = model.shell("etcd/0", &unpack);
    for word in [
        "unit: etcd/0",
        "members, confirmed by a quorum",
        "addresses: ",
        "member/snap/db",
        "\"level\":\"info\"",
    ] {
        assert!(text.contains(word), "{word}: {text}");
    }
    assert!(!text.contains("PRIVATE KEY"));
    let secrets = "cd /var/snap/etcd/common && sed -n 's/^initial-cluster-token: *//p' etcd.conf.yml | tr -d \"'\\\"\"; \
                   sed -n 2,4p server.key; sed -n 2,4p client.key";
    let secrets = model.shell("etcd/0", secrets);
    assert!(secrets.lines().count() >= 5, "{secrets}");
    for secret in secrets.lines().filter(|secret| !secret.is_empty()) {
        assert!(!text.contains(secret), "{secret} is in the bundle");
    }
    let mode = model.shell("etcd/0", &format!("stat -c %a {path}"));
    assert_eq!(mode.trim(), "600");
}

mod long {
    use super::*;
    use crate::PRESENT;

    /// An election is called after at most twice `election_timeout`.
    const ELECTION_MS: u64 = 2000;

    #[test]
    fn a_fragmented_cluster_of_500_mib_is_defragmented_by_itself_under_load() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        model.configure("snapshot_count=100").settle(3);
        crate::snapshots::fill(&model, 0..500, "os.urandom(1 << 14) * 64");
        // What stays: large4, large40 to large49 and large400 to large499.
        for digit in [0, 1, 2, 3, 5, 6, 7, 8, 9] {
            model.etcdctl("etcd/0", &format!("del large{digit} --prefix"));
        }
        model.run_action("etcd/0", &["compact", "physical=true"]);
        let units = model.units("etcd");
        let writer = Writer::deploy(&model);
        model.check_all().settle(3);
        assert!(
            units.iter().all(|unit| defragmenting::database_mib(&model, unit) >= 500),
            "the option is off by default"
        );
        let leader = model.raft_leader(&units);

        defragmenting::on_schedule(&model, 150);
        writer.stop(ELECTION_MS);
        // A hook sends its log when it ends, several lines in one entry: the leader's handover comes first in its own.
        model.settle(3);
        let log = model.log();
        let is_done =
            |entry: &&str| entry.contains(".juju-log ") && entry.contains("defragmented before_bytes=");
        let done: Vec<&str> = log.split("\nunit-").filter(is_done).collect();
        assert!(done.len() == 3 && done[2].starts_with(&leader.replace('/', "-")), "{leader}: {done:?}");
        assert_eq!(model.etcdctl("etcd/1", "get large --prefix --keys-only | grep -c large"), "111\n");
        model.assert_no_hook_failed();
    }

    /// The last member returns with a full file after the others have ended the alarm.
    fn hooks_end_nospace_without_a_member_and_after_its_return(kind: Kind) {
        let model = Model::with_cluster(kind.without_waking(), 3);
        model.configure("quota_backend_bytes=8000000").settle(3);
        overfill_and_compact(&model);
        model.kill_machines(["etcd/2"]);
        wait_until("the alarm to end", || {
            model.check("etcd/0").check("etcd/1");
            !model.etcdctl("etcd/0", "alarm list").contains("NOSPACE")
        });
        model.etcdctl("etcd/0", "put during absence");
        model.start_machines(["etcd/2"]);
        wait_until("the returned member's file to shrink", || {
            model.shell("etcd/2", &format!("{PUT}; yes | head -c 1400000 > /tmp/value; put large || true"));
            model.check_all();
            model.shown("etcd/2").contains("database was full at ")
        });
        model.settle(3);
        model.etcdctl("etcd/2", "put after return");
        assert_eq!(model.run_action("etcd/0", &["checkup"])["checks"]["same-data"], "ok");
        model.assert_no_hook_failed();
    }

    on_kinds!(hooks_end_nospace_without_a_member_and_after_its_return: NEWEST_ETCD; ALL_WITHOUT_JUJU_4);
    on_kinds!(a_full_database_is_cured_by_maintain: NEXT; ALL_WITHOUT_JUJU_4);
}
