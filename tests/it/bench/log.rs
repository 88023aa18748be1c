//! Compares the log, and what is rebuilt from it, with the least that the same work takes.

use super::backups::{
    BY_HAND, MEMBER, UNIT, for_large_database, restore, seconds, service_peak_mib, with_store,
};
use super::footprint::peaks;
use super::{COLUMNS, READING, RECORDING, alone, median, memory_only, row, tell, with_memory};
use crate::backups::{cluster, put};
use crate::sim::{Bucket, Kind, Model, S3, given, run_script, wait_until};
use crate::{NEWEST_ETCD, PRESENT};

const REVISIONS: u32 = 1_000_000;
/// The revisions that are written between two compactions, and those that the bare loop is timed with.
const AT_A_TIME: u32 = 100_000;
const TIMED: u32 = 10_000;

/// Kubernetes writes a segment every four seconds.
const WEEK_SEGMENTS: u32 = 151_200;
const WEEK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/it/bench/week.py");

/// Python: runs its arguments, and prints their peak of memory.
const PEAK_KIB: &str = "import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True); \
                        print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)";

const BARE_LOOP: &str = "scratch --unsafe-no-fsync --snapshot-count 10000 --max-wals 1; \
                         ./load fast https://127.0.0.1:3379 1 1 >/dev/null; begun=$(date +%s%N); \
                         ./load fast https://127.0.0.1:3379";

#[test]
fn a_restore_from_a_long_log_is_timed_beside_a_bare_loop() {
    tell(READING, &COLUMNS, &a_long_log());
}

#[test]
fn a_restore_from_a_short_log_is_timed_beside_writing_it() {
    let model = with_directory();
    copy_load(&model, UNIT);
    let mut last = String::new();
    let writing = seconds(|| last = load(&model, "fast", "60000 1"));
    stored(&model, &last);
    let check = || model.run_action(UNIT, &["restore", "check=true", "revision=latest"]);
    let replaying = median((0..3).map(|_| seconds(check)));
    let row = row("rebuilding 60,000 revisions", "s", &[(replaying, writing)]);
    tell(READING, &COLUMNS, &[row]);
}

#[test]
fn backupctl_is_timed_beside_unpacking_the_same_objects() {
    tell(READING, &COLUMNS, &[to_a_file()]);
}

#[test]
fn a_week_of_changes_is_listed_beside_unpacking_it() {
    tell(READING, &COLUMNS, &[a_week_of_changes()]);
}

#[test]
fn an_hour_of_changes_is_listed_beside_checking_a_restore() {
    let model = with_store(200);
    copy_load(&model, UNIT);
    stored(&model, &load(&model, "fast", "60000 256"));
    let mut pairs = Vec::new();
    for _ in 0..3 {
        let listing = seconds(|| assert_has_earlier_values(&model.run_action(UNIT, &["list-changes"])));
        let checking = seconds(|| model.run_action(UNIT, &["restore", "check=true", "revision=latest"]));
        pairs.push((listing, checking));
    }
    tell(READING, &COLUMNS, &[row("`list-changes` over the last hour", "s", &pairs)]);
}

#[test]
fn the_memory_of_listing_changes_is_measured_on_a_large_database() {
    let model = for_large_database();
    copy_load(&model, UNIT);
    // Two of these keys fill a page of 4 KiB, so the database has 1 GB.
    load(&model, "fill", "500000 1800");
    put(&model, "/app/settings '{\"replicas\": 1}'");
    model.shell(UNIT, "mkdir /srv/backups");
    model.configure("backup_directory=/srv/backups").await_backups(UNIT, "restorable");
    stored(&model, &put(&model, "/app/settings '{\"replicas\": 2}'"));
    let found = model.run_action(UNIT, &["list-changes"]);
    assert_has_earlier_values(&found);
    assert!(found["output"].to_string().contains("/app/settings: replicas"), "{found}");
    let listing = memory_only("`list-changes`, large database", peaks(&model)["action list-changes"]);
    tell(READING, &COLUMNS, &[listing, get_beside_restore(&model)]);
}

fn get_beside_restore(model: &Model) -> Vec<String> {
    model.shell(UNIT, "systemctl stop etcd-backup");
    let measured = format!("TMPDIR=/root python3 -c '{PEAK_KIB}' etcd-backupctl");
    let get = format!("{measured} get /srv/backups --key /app/settings 2>/dev/null");
    let restore = format!("{measured} restore /srv/backups --output /root/s.db");
    let mut pairs = Vec::new();
    let mut printed = String::new();
    for _ in 0..3 {
        let getting = seconds(|| printed = model.shell(UNIT, &get));
        pairs.push((getting, seconds(|| model.shell(UNIT, &restore))));
        model.shell(UNIT, "rm /root/s.db");
    }
    let peak_kib: f64 = printed.strip_prefix(r#"{"replicas": 2}"#).unwrap().trim().parse().unwrap();
    with_memory(row("`etcd-backupctl get`, compared to `restore`", "s", &pairs), peak_kib / 1024.0)
}

/// Without them `list-changes` would have left out a part of its work.
fn assert_has_earlier_values(found: &serde_json::Value) {
    assert!(!found["output"].to_string().contains("the earlier values of"), "{found}");
}

#[test]
fn the_delay_of_the_log_is_measured() {
    tell(RECORDING, &COLUMNS, &[the_log()]);
}

#[test]
fn a_large_deletion_is_timed_beside_a_bare_watcher() {
    tell(RECORDING, &COLUMNS, &[PRESENT, NEWEST_ETCD].map(large_deletion).concat());
}

/// One unit whose service has done its first backup and drill, in /srv/backups.
pub fn with_directory() -> Model {
    let model = cluster(PRESENT, 1, &["backup_schedule=yearly"]);
    model.settle(1);
    model.shell(UNIT, "mkdir /srv/backups");
    model.configure("backup_directory=/srv/backups").await_backups(UNIT, "last drill passed");
    model
}

fn copy_load(model: &Model, unit: &str) {
    model.run(&["scp", &given("BENCH_LOAD").display().to_string(), &format!("{unit}:/root/load")]);
}

/// Returns what it prints.
fn load(model: &Model, what: &str, words: &str) -> String {
    model.shell(UNIT, &format!("/root/load {what} {MEMBER} {words}")).trim().to_owned()
}

pub fn stored(model: &Model, revision: &str) -> String {
    model.await_backups(UNIT, &format!("to {revision},"))
}

/// From now on each request to the store takes this much longer.
pub fn move_store_away(model: &Model, delay_ms: u32) -> std::process::Child {
    copy_load(model, S3);
    let endpoint = model.run(&["config", "s3-integrator", "endpoint"]);
    let (host, port) = endpoint.trim().rsplit_once(':').unwrap();
    let relay = model.start(&["ssh", S3, &format!("/root/load relay 9030 {port} {delay_ms}")]);
    model.run(&["config", "s3-integrator", &format!("endpoint={host}:9030")]);
    wait_until("the other endpoint", || {
        model.action(UNIT, &["list-backups"]).0["store"].to_string().contains("9030")
    });
    relay
}

/// Returns the last revision, once the store has it.
fn write_a_million(model: &Model) -> String {
    copy_load(model, UNIT);
    let mut last = String::new();
    for _ in 0..REVISIONS / AT_A_TIME {
        last = load(model, "fast", &format!("{AT_A_TIME} 256"));
        stored(model, &last);
        model.etcdctl(UNIT, &format!("--command-timeout 120s compact {last}"));
    }
    last
}

fn a_long_log() -> Vec<Vec<String>> {
    let home = tempfile::tempdir().unwrap();
    let recipient = run_script(home.path(), "age-keygen -o key 2>/dev/null; age-keygen -y key", &[]);
    let model = with_store(200);
    model.run(&["scp", &home.path().join("key").display().to_string(), &format!("{UNIT}:/root/key")]);
    let recipients = format!("backup_recipients={}", recipient.trim());
    model.run(&["config", "etcd", &recipients, "backup_identity=/root/key", "snapshot_count=auto"]);
    model.settle(1);
    model.await_backups(UNIT, "encrypted");
    let backup = model.run_action(UNIT, &["create-backup"])["backup"].clone();
    let id = format!("backup-id={}", backup["id"].as_str().unwrap());
    let last = write_a_million(&model);
    let revision = format!("revision={last}");
    load(&model, "fill", "1000000 1");
    let many = format!("revision={}", put(&model, "after all"));
    stored(&model, many.trim_start_matches("revision="));
    model.shell(UNIT, "systemctl stop etcd-backup");
    let finding = seconds(|| model.run_action(UNIT, &["list-changes", "since=1d"]));
    model.run_action(UNIT, &["restore-keys", "prefix=load/1", &revision]);
    model.run_action(UNIT, &["restore", "check=true", &id, &many]);
    let most = peaks(&model);
    let line = format!("{BY_HAND}{BARE_LOOP} {TIMED} 1 >/dev/null; echo $(($(date +%s%N) - begun))");
    let bare = model.shell(UNIT, &line).trim().parse::<f64>().unwrap() / 1e9 * f64::from(REVISIONS / TIMED);

    let whole = restore(&model, &[&id, &revision]);
    let mut relay = move_store_away(&model, 30);
    let far = restore(&model, &[&id, &revision]);
    relay.kill().and_then(|()| relay.wait()).unwrap();
    vec![
        row("restore of a million revisions", "s", &[(whole, bare)]),
        row("the same from a store 30 ms away, compared to a near one", "s", &[(far, whole)]),
        memory_only("rebuilding that log and a million more keys", most["action restore"]),
        with_memory(alone("`list-changes` over the same", finding, "s"), most["action list-changes"]),
        memory_only("`restore-keys` over the same", most["action restore-keys"]),
    ]
}

fn a_week_of_changes() -> Vec<String> {
    let model = with_directory();
    model.shell(UNIT, "systemctl stop etcd-backup");
    model.run(&["scp", WEEK, &format!("{UNIT}:/root/week.py")]);
    model.shell(UNIT, &format!("python3 /root/week.py /srv/backups/week {WEEK_SEGMENTS}"));
    let week = seconds(|| {
        let found = model.run_action(UNIT, &["list-changes", "since=8d", "source=week"]);
        assert!(found["next"].to_string().contains("namespace=shop"), "{found}");
        assert_has_earlier_values(&found);
    });
    let unpack =
        "cp -r /srv/backups/week/*/log /root/log && zstd -qdcr /root/log >/dev/null && rm -r /root/log";
    let by_hand = seconds(|| model.shell(UNIT, unpack));
    let timed = row("`list-changes` over a week", "s", &[(week, by_hand)]);
    with_memory(timed, peaks(&model)["action list-changes"])
}

fn the_log() -> Vec<String> {
    let model = with_directory();
    copy_load(&model, UNIT);
    let write = || load(&model, "fast", "1 1");
    stored(&model, &load(&model, "fast", "20000 16"));
    let delay = median((0..3).map(|_| write()).map(|it| seconds(|| stored(&model, &it))));
    with_memory(alone("from a write until the store lists it", delay, "s"), service_peak_mib(&model))
}

fn large_deletion(kind: Kind) -> Vec<Vec<String>> {
    let model = cluster(kind, 1, &["backup_schedule=yearly"]);
    model.settle(1);
    model.make_bucket(Bucket::MinioOnTrack2, None);
    model.await_backups(UNIT, "last drill passed");
    copy_load(&model, UNIT);
    let fill = |words| load(&model, "fill", words);
    let stored = |revision: &str| stored(&model, revision);
    let used_s = || {
        let line =
            format!("awk '{{ print ($14 + $15) / 100 }}' /proc/{}/stat", model.server_pid(UNIT).trim());
        model.shell(UNIT, &line).trim().parse::<f64>().unwrap()
    };
    // Returns the seconds from the answer to the last write until `arrive` has returned, and etcd's processor time.
    let delete = |arrive: &mut dyn FnMut(&str)| {
        let before_s = used_s();
        model.etcdctl(UNIT, "--command-timeout 60s del /registry/ --prefix");
        let revision = put(&model, "after all");
        (seconds(|| arrive(&revision)), used_s() - before_s)
    };
    let (mut delays, mut costs) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        stored(&fill("200000 1"));
        let (delay_s, cost_s) = delete(&mut |revision| drop(stored(revision)));
        model.shell(UNIT, "systemctl stop etcd-backup; rm -f /root/watching");
        fill("200000 1");
        let mut watcher = model.start(&["ssh", UNIT, &format!("/root/load watch {MEMBER} >/dev/null")]);
        wait_until("a watch", || model.shell(UNIT, "ls /root").contains("watching"));
        let (_, bare_s) = delete(&mut |_| assert!(watcher.wait().unwrap().success()));
        model.shell(UNIT, "systemctl start etcd-backup");
        delays.push(delay_s);
        costs.push((cost_s, bare_s));
    }
    model.shell(UNIT, "systemctl stop etcd-backup");
    fill("200000 1");
    model.etcdctl(UNIT, "--command-timeout 60s del /registry/ --prefix");
    let last = fill("1000 200000");
    model.shell(UNIT, "systemctl start etcd-backup");
    assert!(!stored(&last).contains("hole"));
    let version = kind.channel.trim_end_matches("/stable");
    let delay = format!("from a large deletion until the store lists it, etcd {version}");
    vec![
        with_memory(alone(&delay, median(delays), "s"), service_peak_mib(&model)),
        row(&format!("the server's processor time, etcd {version}"), "s", &costs),
    ]
}

fn to_a_file() -> Vec<String> {
    let model = with_directory();
    let recipient = model.shell(UNIT, "age-keygen -o /root/key 2>/dev/null; age-keygen -y /root/key");
    model.configure(&format!("backup_recipients={}", recipient.trim())).await_backups(UNIT, "encrypted");
    let backup = model.run_action(UNIT, &["create-backup"])["backup"].clone();
    let last = write_a_million(&model);
    model.shell(UNIT, "systemctl stop etcd-backup");
    let tool = format!(
        "rm -f /root/s.db; python3 -c '{PEAK_KIB}' etcd-backupctl restore /srv/backups --identity /root/key \
         --backup {} --revision {last} --output /root/s.db | tail -1",
        backup["id"]
    );
    let by_hand = format!(
        "cd /srv/backups; for object in {} */*/log/*.age; do age -d -i /root/key $object; done | zstd -qd >/dev/null",
        backup["object"]
    );
    let mut pairs = Vec::new();
    let mut peak_kib = String::new();
    for _ in 0..3 {
        let restoring = seconds(|| peak_kib = model.shell(UNIT, &tool));
        pairs.push((restoring, seconds(|| model.shell(UNIT, &by_hand))));
    }
    let timed = row("`etcd-backupctl restore` of a million revisions", "s", &pairs);
    with_memory(timed, peak_kib.trim().parse::<f64>().unwrap() / 1024.0)
}
