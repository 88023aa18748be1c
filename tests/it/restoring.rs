//! Snapshots are restored: in a new application, over a running cluster, and wherever the restore is killed.

use crate::sim::{Kind, Model, Writer};
use crate::{PRESENT, on_kinds};

on_kinds!(a_restore_takes_the_whole_cluster_along: OLD; ALL_WITHOUT_JUJU_4; full: NEXT);

const UNPACKED: &str = "test -e /var/snap/etcd/current/restore.new/snapshot.db";
/// The two phases of the journal.
const SWAPPING: &str = "grep -q swapping /var/lib/etcd-charm/restore.json 2>/dev/null";
const RESTORED: &str = "grep -q restored /var/lib/etcd-charm/restore.json 2>/dev/null";

/// Writes or compares many keys through the JSON gateway of this unit's own server, a hundred per request.
const KEYS: &str = r#"
import base64, http.client, json, ssl, sys
do, count, mark = sys.argv[1], int(sys.argv[2]), sys.argv[3]
common = "/var/snap/etcd/common/"
context = ssl.create_default_context(cafile=common + "ca.crt")
context.load_cert_chain(common + "client.crt", common + "client.key")
connection = http.client.HTTPSConnection("127.0.0.1", 2379, timeout=20, context=context)
def text(what): return base64.b64encode(what.encode()).decode()
def ask(call, document):
    connection.request("POST", "/v3/kv/" + call, json.dumps(document))
    answer = connection.getresponse()
    body = answer.read()
    if answer.status != 200: sys.exit(f"{answer.status} {body[:300]}")
    return json.loads(body)
for start in range(0, count, 100):
    names = [f"key/{n:08d}" for n in range(start, min(start + 100, count))]
    if do == "put":
        puts = [{"request_put": {"key": text(k), "value": text(mark + k)}} for k in names]
        ask("txn", {"success": puts})
    else:
        found = ask("range", {"key": text(names[0]), "range_end": text(names[-1] + "x")}).get("kvs", [])
        held = {base64.b64decode(kv["key"]).decode(): base64.b64decode(kv["value"]).decode() for kv in found}
        if held != {k: mark + k for k in names}: sys.exit(f"{names[0]}: {held}"[:300])
print("done")
"#;

pub fn keys(model: &Model, unit: &str, what: &str, count: usize, mark: &str) -> bool {
    let script = format!("python3 - {what} {count} {mark} <<'END'\n{KEYS}\nEND");
    let output = model.attempt(&["ssh", unit, &script]);
    String::from_utf8_lossy(&output.stdout).trim() == "done"
}

/// Takes a snapshot and copies it from the unit; returns its path on the host.
pub fn fetched_snapshot(model: &Model, unit: &str, home: &tempfile::TempDir, keys: &str) -> String {
    let results = model.run_action(unit, &["snapshot", &format!("keys-version={keys}")]);
    let path = home.path().join("snapshot.tar.gz").display().to_string();
    model.run(&["scp", &format!("{unit}:{}", results["snapshot"]["path"].as_str().unwrap()), &path]);
    path
}

fn a_snapshot_becomes_a_new_cluster(kind: Kind) {
    let count = if kind.has_v2() { 5_000 } else { 100_000 };
    let home = tempfile::tempdir().unwrap();
    let model = Model::with_cluster(kind.without_waking(), 1);
    assert!(keys(&model, "etcd/0", "put", count, "v"));
    let snapshot = fetched_snapshot(&model, "etcd/0", &home, "v3");

    model.deploy_another_etcd("fresh", &[]);
    model.integrate("fresh", "easyrsa");
    model.wait_active("fresh");
    let refusal = model.failing_action("fresh/0", &["restore"]);
    let advice = "run juju attach-resource fresh snapshot=FILE.gz, then run restore again";
    assert!(
        refusal.starts_with(&format!("no snapshot is attached, or the file is empty: {advice}")),
        "{refusal}"
    );
    model.run(&["attach-resource", "fresh", &format!("snapshot={snapshot}")]);
    model.wait_all_idle();
    a_full_disk_is_told_first(&model, "fresh/0");
    whatever_ends_it_old_or_new_data_is_whole(&model, count);
    let results = model.run_action("fresh/0", &["restore"]);
    assert_eq!(results["restore"]["hash-checked"], "true");
    assert_eq!(results["restore"]["revision-bumped"], "true", "{results}");
    assert!(keys(&model, "fresh/0", "compare", count, "v"), "keys are missing or different");
    model.run(&["add-unit", "fresh", "-n", "2"]);
    model.wait(&["fresh", "--units", "3", "--message", "Healthy with 3 known peers", "--idle"]);
    assert!(keys(&model, "fresh/2", "compare", count, "v"), "keys are missing or different");
    assert!(keys(&model, "etcd/0", "compare", count, "v"), "the old application was touched");
    model.assert_no_hook_failed();
}

fn a_full_disk_is_told_first(model: &Model, unit: &str) {
    // A drill that ended after the disk was filled would free the space of its temporary etcd.
    model.await_listing(unit, "last drill passed", |_| true);
    model.run(&["lab", "fill-disk", unit, "--free", "60000"]);
    let told = model.failing_action(unit, &["restore"]);
    assert!(told.contains("MiB for which this unit has space; free some disk space"), "{told}");
    let left =
        model.shell(unit, "cd /var/snap/etcd/current; ls; cat /var/lib/etcd-charm/restore.json || true");
    model.run(&["lab", "free-disk", unit]);
    assert_eq!(left.trim(), "member", "something was left behind");
}

/// A restore that runs out of disk space half-way or is killed there, and then runs again.
fn whatever_ends_it_old_or_new_data_is_whole(model: &Model, count: usize) {
    let whole =
        || keys(model, "fresh/0", "compare", 500, "old-") || keys(model, "fresh/0", "compare", count, "v");
    assert!(keys(model, "fresh/0", "put", 500, "old-"));
    if count > 50_000 {
        the_disk_fills_in_the_middle(model);
    }
    let built = "test -e /var/snap/etcd/current/restore.new/data/member/wal";
    let exchanged = "ls /var/snap/etcd/current | grep -q before-restore";
    for moment in [UNPACKED, built, SWAPPING, exchanged, RESTORED] {
        killed_when(model, "fresh/0", moment);
        model.check("fresh");
        model.wait_active("fresh");
        assert!(whole(), "neither the old nor the new data is whole after: {moment}");
        assert!(keys(model, "fresh/0", "put", 500, "old-"));
    }
}

const TOOL: &str = "/snap/etcd/current/bin/etcdutl";
const FILLER: &str = "/var/snap/etcd/common/more";

/// The database is unpacked, and its new data directory no longer fits: the disk fills just before etcd's tool runs.
fn the_disk_fills_in_the_middle(model: &Model) {
    let filling =
        format!("cat /dev/zero >{FILLER} 2>/dev/null; truncate -s -16M {FILLER}; exec /root/tool \"$@\"");
    model
        .shell("fresh/0", &format!("cp {TOOL} /root/tool && printf '#!/bin/sh\n{filling}\n' >/root/filling"));
    model.shell("fresh/0", &format!("chmod 755 /root/filling && mount --bind /root/filling {TOOL}"));
    model.run(&["lab", "fill-disk", "fresh/0", "--free", "240000"]);
    let told = model.failing_action("fresh/0", &["restore"]);
    assert!(told.to_lowercase().contains("no space left on device"), "{told}");
    model.run(&["lab", "free-disk", "fresh/0"]);
    let tidy = format!("umount {TOOL} && rm {FILLER} && ls /var/snap/etcd/current /var/snap/etcd/common");
    let left = model.shell("fresh/0", &tidy);
    assert!(!left.contains("restore") && !left.contains("before"), "something was left behind: {left}");
    assert!(keys(model, "fresh/0", "compare", 500, "old-"));
}

/// The leader is not the unit that started the cluster, and the restore is killed half-way.
fn a_restore_takes_the_whole_cluster_along(kind: Kind) {
    let home = tempfile::tempdir().unwrap();
    let model = Model::with_cluster(kind.without_waking(), 3);
    let written = Writer::deploy(&model).pause();
    let followers_first = model.failing_action("etcd/1", &["restore"]);
    assert!(followers_first.starts_with("this unit is not the leader"), "{followers_first}");
    model.make_leader("etcd/1").settle(3);
    assert!(keys(&model, "etcd/0", "put", 500, "old-"));
    let snapshot = fetched_snapshot(&model, "etcd/1", &home, "v3");
    model.attach(&format!("snapshot={snapshot}")).settle(3);

    for moment in [SWAPPING, RESTORED] {
        assert!(keys(&model, "etcd/1", "put", 500, "new-"));
        killed_when(&model, "etcd/1", moment);
        model.check_all().settle(3);
        let holds =
            |mark| ["etcd/0", "etcd/1", "etcd/2"].iter().all(|unit| keys(&model, unit, "compare", 500, mark));
        assert!(holds("old-") || holds("new-"), "neither the old nor the new data is whole after: {moment}");
    }

    told_by_the_databag_alone(&model);
    assert!(keys(&model, "etcd/1", "put", 500, "new-"));
    let results = model.run_action("etcd/1", &["restore", "skip-backup=false"]);
    assert!(
        results["restore"]["backup"].as_str().unwrap().starts_with("/home/ubuntu/etcd-snapshot-"),
        "{results}"
    );
    model.settle(3);
    for unit in ["etcd/0", "etcd/1", "etcd/2"] {
        assert!(keys(&model, unit, "compare", 500, "old-"), "{unit}");
    }
    model.note_keys(500);
    let kept = model.shell("etcd/1", "ls -d /var/lib/etcd-charm/kept/member.before-restore-*/wal");
    assert!(!kept.is_empty());
    written.verify();
    model.paste(results["restore"]["undo-command"].as_str().unwrap());
    model.settle(3);
    assert!(keys(&model, "etcd/0", "compare", 500, "new-"), "the printed commands undo the restore");
    model.assert_no_hook_failed();
}

/// All units were told, and leadership moves while the restored server is silent: nothing is rolled back.
fn told_by_the_databag_alone(model: &Model) {
    assert!(keys(model, "etcd/1", "put", 500, "new-"));
    model.run_action("etcd/1", &["restore"]);
    model.make_leader("etcd/0");
    model.shell("etcd/1", "kill -KILL $(systemctl show -p MainPID --value snap.etcd.etcd)");
    model.check("etcd/1");
    model.make_leader("etcd/1");
    model.check_all().settle(3);
    for unit in ["etcd/0", "etcd/1", "etcd/2"] {
        assert!(keys(model, unit, "compare", 500, "old-"), "{unit}");
    }
}

/// Watched on the unit itself, since the moments are short.
fn killed_when(model: &Model, unit: &str, moment: &str) {
    let mut watch = model.kill_when(unit, moment);
    let mut action = model.start(&["run", unit, "restore"]);
    assert!(watch.wait().unwrap().success(), "the action was not killed at this moment: {moment}");
    action.wait().unwrap();
}

/// Requests a key in the v2 store from a unit; `what` has further arguments for curl.
pub fn v2_key(model: &Model, unit: &str, what: &str) -> String {
    let common = "/var/snap/etcd/common";
    let command = format!(
        "cd {common} && curl -sS --cacert ca.crt --cert client.crt --key client.key \
         https://127.0.0.1:2379/v2/keys/old {what}"
    );
    model.shell(unit, &command)
}

/// The archive is one from `etcdctl backup`, like the Python charm's.
fn a_backup_of_v2_keys_comes_back(kind: Kind) {
    let home = tempfile::tempdir().unwrap();
    let model = Model::with_cluster(kind, 1);
    model.configure("enable_v2=true").settle(1);
    let curl = |unit: &str, what: &str| v2_key(&model, unit, what);
    curl("etcd/0", "-X PUT -d value=kept");
    let path = fetched_snapshot(&model, "etcd/0", &home, "v2");

    let snapshot = format!("snapshot={path}");
    model.deploy_another_etcd("fresh", &["--resource", &snapshot]);
    model.integrate("fresh", "easyrsa");
    model.wait_active("fresh");
    let (_, told) = model.action("fresh/0", &["restore"]);
    assert!(told.is_some_and(|told| told.contains("set enable_v2=true, wait until the unit is active")));
    model.run(&["config", "fresh", "enable_v2=true"]);
    model.wait_active("fresh");
    model.run_action("fresh/0", &["restore"]);
    model.run(&["add-unit", "fresh", "-n", "2"]);
    model.wait(&["fresh", "--units", "3", "--message", "Healthy with 3 known peers", "--idle"]);
    for unit in ["fresh/0", "fresh/2"] {
        assert!(curl(unit, "").contains(r#""value":"kept""#), "{unit}");
    }

    curl("etcd/0", "-X DELETE");
    model.attach(&snapshot).settle(1);
    let (results, failure) = model.action("etcd/0", &["restore"]);
    if kind.channel.starts_with("3.4") {
        assert_eq!(failure, None, "{results}");
        assert!(curl("etcd/0", "").contains(r#""value":"kept""#));
    } else {
        assert!(failure.is_some_and(|told| told.contains("was taken from this cluster")), "{results}");
    }
    model.assert_no_hook_failed();
}

/// The only unit with data loses it, twice: first the store is left, then only a snapshot.
#[test]
fn a_cluster_that_lost_all_data_starts_from_the_store_or_a_snapshot() {
    let home = tempfile::tempdir().unwrap();
    let model = Model::with_cluster(PRESENT.without_waking(), 1);
    let written = Writer::deploy(&model).pause();
    assert!(keys(&model, "etcd/0", "put", 500, "v"));
    let snapshot = fetched_snapshot(&model, "etcd/0", &home, "v3");
    let lose_all = || {
        model.shell("etcd/0", "systemctl stop snap.etcd.etcd && rm -r /var/snap/etcd/current/member");
        let told = model.check("etcd/0").shown("etcd/0");
        assert!(told.starts_with("blocked All data of the cluster is lost"), "{told}");
        assert!(told.contains("list-backups action, then restore revision=latest here"), "{told}");
    };
    model.shell("etcd/0", "mkdir /srv/backups");
    model.configure("backup_directory=/srv/backups").settle(1);
    model.run_action("etcd/0", &["create-backup"]);
    lose_all();
    assert!(model.run_action("etcd/0", &["list-backups"])["output"].to_string().contains("restorable"));
    model.run_action("etcd/0", &["restore", "revision=latest"]);
    model.reset("backup_directory").settle(1);
    assert!(keys(&model, "etcd/0", "compare", 500, "v"));

    lose_all();
    model.add_units(1);
    model.attach(&format!("snapshot={snapshot}"));
    model.wait_all_idle();
    let told = model.shown("etcd/1");
    assert!(told.contains("run the restore action on the leader"), "{told}");
    model.run_action("etcd/0", &["restore"]);
    model.settle(2);
    for unit in ["etcd/0", "etcd/1"] {
        assert!(keys(&model, unit, "compare", 500, "v"), "{unit}");
    }
    written.verify();
    model.assert_no_hook_failed();
}

mod long {
    use super::*;

    on_kinds!(a_snapshot_becomes_a_new_cluster: NEXT; ALL_WITHOUT_JUJU_4);

    on_kinds!(a_backup_of_v2_keys_comes_back: OLD; PRESENT);
}
