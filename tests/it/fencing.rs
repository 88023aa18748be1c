//! One history at a time: a restore fences the old cluster, and a recovery of the quorum looks again before it
//! serves.

use std::process::Child;

use serde_json::Value;

use crate::PRESENT;
use crate::holding::put_once_the_hold_ends;
use crate::restoring::{fetched_snapshot, keys};
use crate::sim::{Model, wait_until};

/// Makes the starts of etcd on a unit wait until a file says how they end, except once a restore is undone.
const HOLD: &str = r#"rm -f /run/held /run/outcome
echo '! ls -d /var/snap/etcd/current/member.restored-* || exit 0
touch /run/held; until [ -s /run/outcome ]; do sleep 0.1; done; exit $(cat /run/outcome)' >/run/hold
printf '[Service]\nTimeoutStartSec=900\nExecStartPre=/bin/sh /run/hold\n' >/etc/systemd/system/snap.etcd.etcd.service.d/zz-hold.conf
systemctl daemon-reload"#;
const START: &str = "echo 0 >/run/outcome";

/// Runs an action on etcd/0 until it starts etcd.
fn held(model: &Model, words: &[&str]) -> Child {
    model.harm("etcd/0", HOLD);
    let action = model.start(&[&["run", "etcd/0", "--wait=10m"], words].concat());
    assert!(
        model.watch("etcd/0", "within 'test -e /run/held'").wait().unwrap().success(),
        "etcd was not started"
    );
    action
}

fn said(action: Child) -> String {
    let ended = action.wait_with_output().unwrap();
    String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned()
}

/// Kills a restore on etcd/0 once its data is in place, and leaves etcd stopped.
fn kill_restore_before_start(model: &Model) {
    let action = held(model, &["restore"]);
    model.harm("etcd/0", "pkill -KILL -x dispatch; systemctl stop snap.etcd.etcd");
    said(action);
}

fn refusal(model: &Model, unit: &str, words: &str) -> String {
    model.shell(unit, &format!(". /etc/profile.d/etcd.sh; ! etcdctl {words} 2>&1"))
}

fn revision(model: &Model, unit: &str) -> i64 {
    let answer: Value = serde_json::from_str(&model.etcdctl(unit, "get any -w json")).unwrap();
    answer["header"]["revision"].as_i64().unwrap()
}

/// Saves a snapshot with etcd's own tool, and attaches it.
fn attach_plain_snapshot(model: &Model, unit: &str, login: &str) {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("plain.db.gz").display().to_string();
    model.etcdctl(unit, &format!("{login} snapshot save /root/plain.db"));
    model.run(&["scp", &format!("{unit}:/root/plain.db"), &path]);
    model.attach(&format!("snapshot={path}"));
}

#[test]
fn the_old_cluster_accepts_no_write_unless_the_restore_is_undone() {
    let home = tempfile::tempdir().unwrap();
    let model = Model::with_cluster(PRESENT.without_waking(), 3);
    assert!(keys(&model, "etcd/0", "put", 200, "old-"));
    model.attach(&format!("snapshot={}", fetched_snapshot(&model, "etcd/0", &home, "v3"))).settle(3);
    assert!(keys(&model, "etcd/0", "put", 300, "new-"));
    a_check_changes_nothing(&model);

    let action = held(&model, &["restore"]);
    for write in ["put key value", "del key/ --prefix"] {
        assert!(refusal(&model, "etcd/1", write).contains("corrupt cluster"), "{write}");
    }
    let told = model.check("etcd/1").shown("etcd/1");
    assert!(told.starts_with("waiting Waiting for the restore on etcd/0: "), "{told}");
    // This one has the fence in it, as any alarm would be.
    attach_plain_snapshot(&model, "etcd/1", "");
    model.shell("etcd/0", "echo 1 >/run/outcome");
    let told = said(action);
    assert!(
        told.contains("cannot restore; rolled back to the old data, and etcd is running again"),
        "{told}"
    );
    model.etcdctl("etcd/1", "put after failing");
    model.check_all().settle(3);
    model.run_action("etcd/0", &["remove-old-data", "confirm=true"]);

    kill_restore_before_start(&model);
    assert!(refusal(&model, "etcd/1", "put key value").contains("corrupt cluster"));
    model.check("etcd/0").check_all().settle(3);
    assert!(keys(&model, "etcd/0", "compare", 300, "new-"), "the previous data is back");
    model.etcdctl("etcd/1", "put after undoing");
    model.shell("etcd/0", START);

    a_member_out_of_reach_stops_at_once(&model);
    model.note_keys(300);
}

fn a_check_changes_nothing(model: &Model) {
    let state = || (model.agreed(), model.server_pid("etcd/0"), revision(model, "etcd/0"));
    let before = state();
    let results = model.run_action("etcd/0", &["restore", "check=true"]);
    let said =
        ["etcd-version", "keys", "users", "alarms", "quota-bytes"].map(|key| &results["snapshot"][key]);
    assert_eq!(said, ["3.5", "200", "off", "none", "2147483648"], "{results}");
    let plan = results["plan"].as_str().unwrap();
    let steps = [
        "first stop all clients, because",
        "\nthe old cluster will be fenced",
        "join the new cluster: etcd/1, etcd/2\n",
    ];
    assert!(steps.iter().all(|step| plan.contains(step)), "{plan}");
    let (elsewhere, failure) = model.action("etcd/1", &["restore", "check=true"]);
    assert_eq!(elsewhere["snapshot"], results["snapshot"]);
    assert!(failure.is_some_and(|why| why.starts_with("this unit is not the leader")));
    assert_eq!(state(), before);
    assert_eq!(model.shell("etcd/0", "ls /var/snap/etcd/current").trim(), "member");
}

fn a_member_out_of_reach_stops_at_once(model: &Model) {
    let before = revision(model, "etcd/0");
    model.run(&["lab", "cut", "etcd/2"]);
    let results = model.run_action("etcd/0", &["restore"]);
    assert_eq!(results["restore"]["disarmed"], "CORRUPT (set by a restore on unit 0 to block writes)");
    assert!(revision(model, "etcd/0") > before);
    put_once_the_hold_ends(model, "after restoring");
    model.wait(&[
        "etcd/2",
        "--status",
        "waiting",
        "--message",
        "the restored cluster does not respond",
        "--idle",
    ]);
    // A server without its peers may hang while it shuts down, and is then killed.
    let state = model.shell("etcd/2", "systemctl is-active snap.etcd.etcd || true");
    assert!(["inactive", "failed"].contains(&state.trim()), "{state}");
    model.run(&["lab", "heal", "etcd/2"]);
    model.check_all().settle(3);
    assert!(keys(model, "etcd/2", "compare", 300, "new-"));
    assert_eq!(model.get("etcd/2", "after"), "restoring");
}

mod long {
    use super::*;

    #[test]
    fn a_restore_of_two_units_accepts_no_write_while_a_new_leader_can_undo_it() {
        let model = Model::with_cluster(PRESENT.without_waking(), 2);
        attach_plain_snapshot(&model, "etcd/0", "");
        model.settle(2);
        model.etcdctl("etcd/0", "put after saving");
        kill_restore_before_start(&model);
        model.shell("etcd/0", &format!("{START}; systemctl start snap.etcd.etcd"));
        let read = || model.etcdctl("etcd/0", "get after 2>&1 || true");
        wait_until("the restored data", || read().is_empty());
        assert!(refusal(&model, "etcd/0", "put key value").contains("corrupt cluster"));

        model.make_leader("etcd/1").check_all().settle(2);
        assert_eq!(model.get("etcd/0", "after"), "saving");
        model.etcdctl("etcd/0", "put after undoing");
    }

    #[test]
    fn a_snapshot_with_users_on_takes_all_units_along() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        assert!(keys(&model, "etcd/0", "put", 200, "old-"));
        for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
            model.etcdctl("etcd/0", words);
        }
        attach_plain_snapshot(&model, "etcd/0", "--user root:secret");
        let results = model.run_action("etcd/0", &["restore"]);
        // The charm is the user root, so it needs no admission and can set the fence.
        let warning = results["restore"]["warning"].as_str().unwrap();
        assert!(
            results["restore"]["admitted"].is_null() && !warning.contains("cannot be fenced"),
            "{results}"
        );
        model.check_all().settle(3);
        assert_eq!(model.get("etcd/2", "key/00000199"), "old-key/00000199");
        model.note_keys(200);
    }

    #[test]
    fn a_snapshot_above_the_quota_waits_for_a_larger_one() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        model.harm("etcd/0", "head -c 600000 /dev/urandom | base64 >/root/value");
        (0..12).for_each(|key| drop(model.etcdctl("etcd/0", &format!("put large/{key} </root/value"))));
        attach_plain_snapshot(&model, "etcd/0", "");
        model.etcdctl("etcd/0", "del large/ --prefix");
        model.run_action("etcd/0", &["maintain"]);
        model.configure("quota_backend_bytes=6000000").settle(1);
        let told = model.failing_action("etcd/0", &["restore"]);
        let advice = told.split_once("juju config etcd ").and_then(|(_, rest)| rest.split_once(','));
        model.etcdctl("etcd/0", "put still serving");
        model.configure(advice.unwrap_or_else(|| panic!("{told}")).0).settle(1);
        model.run_action("etcd/0", &["restore"]);
        model.etcdctl("etcd/0", "put after restoring");
        assert_eq!(model.etcdctl("etcd/0", "get large/ --prefix --keys-only").split_whitespace().count(), 12);
        model.note_keys(12);
    }

    #[test]
    fn the_survivor_of_a_fenced_cluster_is_recovered_and_then_disarmed() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        attach_plain_snapshot(&model, "etcd/0", "");
        model.settle(3);
        assert!(keys(&model, "etcd/0", "put", 200, "new-"));
        let mut action = held(&model, &["restore"]);
        model.kill_machines(["etcd/0", "etcd/2"]);
        action.kill().unwrap();
        action.wait().unwrap();

        let told = model.check("etcd/1").shown("etcd/1");
        assert!(told.contains("Waiting for the restore on etcd/0"), "{told}");
        assert!(told.contains("run the recover-quorum action"), "{told}");
        let told = model.failing_action("etcd/1", &["recover-quorum"]);
        let (_, advised) = told.split_once("on etcd/1 again with ").unwrap_or_else(|| panic!("{told}"));
        let words = Vec::from_iter(["recover-quorum"].into_iter().chain(advised.split(' ')));
        model.run_action("etcd/1", &words);

        let told = model.check("etcd/1").shown("etcd/1");
        assert!(told.ends_with("run the alarm-disarm action here"), "{told}");
        model.run_action("etcd/1", &["alarm-disarm"]);
        model.etcdctl("etcd/1", "put after disarming");
        assert!(keys(&model, "etcd/1", "compare", 200, "new-"));
        model.note_keys(200);
    }

    #[test]
    fn a_quorum_that_returns_during_a_recovery_keeps_its_writes() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        let others = ["etcd/1", "etcd/2"];
        for unit in others {
            model.harm(
                unit,
                &format!("{HOLD}; systemctl stop snap.etcd.etcd; systemctl start --no-block snap.etcd.etcd"),
            );
        }
        model.check_all();
        model.failing_action("etcd/0", &["recover-quorum"]);
        model.wait_all_idle();
        let told = model.failing_action("etcd/0", &["recover-quorum", "confirm=true"]);
        assert!(told.contains("etcd/0 and etcd/1 and etcd/2 are up and have their data"), "{told}");

        let words = ["recover-quorum", "confirm=true", "without=etcd/1,etcd/2"];
        let action = held(&model, &words);
        for unit in others {
            model.shell(unit, START);
        }
        model.etcdctl("etcd/1", "put during recovery");
        model.shell("etcd/0", START);
        let told = said(action);
        assert!(
            told.contains("rolled back to the previous data: the other members have a quorum again"),
            "{told}"
        );
        model.check_all().settle(3);
        assert_eq!(model.get("etcd/0", "during"), "recovery");
        model.note_keys(1);
    }
}
