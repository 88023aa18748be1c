//! Compares backups, restores and the log with doing the same by hand, or not at all. The store is MinIO with TLS.

use std::time::Instant;

use super::snapshots::RECORDS;
use super::{median, tell, verdict};
use crate::backups::{cluster, put};
use crate::sim::{Bucket, Kind, Model, S3, given, wait_until};
use crate::snapshots::fill;
use crate::{COMING_ETCD, PRESENT};

const COLUMNS: [&str; 6] = ["what", "the charm", "beside", "ratio", "target", "met"];
const UNIT: &str = "etcd/0";
const MEMBER: &str = "https://127.0.0.1:2379";
const REVISIONS: u32 = 100_000;

/// Shell: `s3 ARGUMENT…` is curl with the store's keys, and `scratch ARGUMENT…` starts a second etcd and waits until
/// it accepts a write.
const BY_HAND: &str = r#"set -e; . /etc/profile.d/etcd.sh; . /root/s3/client; cd /root
s3() { curl -fsS --noproxy '*' --cacert s3/ca.crt --aws-sigv4 aws:amz:us-east-1:s3 --user "$user" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"; }
scratch() {
    (unset ETCDCTL_ENDPOINTS; c=/var/snap/etcd/common; exec /snap/etcd/current/bin/etcd --data-dir data "$@" \
        --listen-client-urls https://127.0.0.1:3379 --advertise-client-urls https://127.0.0.1:3379 \
        --listen-peer-urls http://127.0.0.1:3380 --quota-backend-bytes -1 --client-cert-auth \
        --cert-file $c/server.crt --key-file $c/server.key --trusted-ca-file $c/ca.crt) >/dev/null 2>&1 &
    trap "kill -9 $!; rm -rf data by-hand.db" EXIT
    for attempt in $(seq 600); do
        ETCDCTL_ENDPOINTS=https://127.0.0.1:3379 etcdctl put first write >/dev/null 2>&1 && return; sleep 0.1
    done
    return 1
}
"#;
const BACK_UP: &str = "etcdctl snapshot save by-hand.db >/dev/null 2>&1; gzip by-hand.db; \
                       s3 -T by-hand.db.gz $url/backups/by-hand.db.gz; rm by-hand.db.gz";
const RESTORE: &str = "s3 $url/backups/by-hand.db.gz | gunzip > by-hand.db; \
                       /snap/etcd/current/bin/etcdutl snapshot restore by-hand.db --data-dir data 2>/dev/null; scratch";
const BARE_LOOP: &str = "scratch --unsafe-no-fsync --snapshot-count 10000 --max-wals 1 --heartbeat-interval 1000 \
                         --election-timeout 10000; ./load fast https://127.0.0.1:3379";

#[test]
fn a_small_database_is_timed_beside_the_same_work_by_hand() {
    tell("backups of 200 MiB", &COLUMNS, &full_backups(200, 3));
}

#[test]
fn a_large_database_is_timed_beside_the_same_work_by_hand() {
    tell("backups of 2 GiB", &COLUMNS, &full_backups(2048, 1));
}

#[test]
fn the_log_is_timed_beside_a_bare_loop_and_beside_no_log() {
    tell("the log", &COLUMNS, &the_log());
}

#[test]
fn a_large_deletion_is_timed_beside_a_bare_watcher() {
    tell("a large deletion", &COLUMNS, &[PRESENT, COMING_ETCD].map(large_deletion).concat());
}

/// Once the service has done its first backup and drill, and is idle.
fn with_store(mib: u64) -> Model {
    // Otherwise etcd's log keeps all large values, and the machine has no room for a drill.
    let count = if mib > 0 { "snapshot_count=100" } else { "snapshot_count=auto" };
    let model = cluster(PRESENT, 1, &["quota_backend_bytes=4294967296", "backup_schedule=yearly", count]);
    model.settle(1);
    fill(&model, 0..mib, RECORDS);
    model.make_bucket(Bucket::MinioOnTrack2, None);
    model.await_backups(UNIT, "restorable");
    model.await_backups(UNIT, "last drill passed");
    for name in ["client", "ca.crt"] {
        let text = model.shell(S3, &format!("cat /etc/s3-server/{name}"));
        model.shell(UNIT, &format!("mkdir -p /root/s3; cat > /root/s3/{name} <<'END'\n{text}\nEND"));
    }
    model
}

fn seconds<T>(work: impl FnOnce() -> T) -> f64 {
    let begun = Instant::now();
    work();
    begun.elapsed().as_secs_f64()
}

/// `pairs`: the charm's figure and the other one; `at_most`: the target for their ratio.
fn row(what: &str, unit: &str, pairs: &[(f64, f64)], at_most: f64) -> Vec<String> {
    let ratio = median(pairs.iter().map(|(charm, other)| charm / other));
    vec![
        what.to_owned(),
        format!("{:.1} {unit}", median(pairs.iter().map(|pair| pair.0))),
        format!("{:.1} {unit}", median(pairs.iter().map(|pair| pair.1))),
        format!("{ratio:.2}"),
        format!("at most {at_most:.2}"),
        verdict(ratio <= at_most, &format!("{ratio:.2}")),
    ]
}

fn memory(model: &Model, what: &str) -> Vec<String> {
    let line = "awk '/VmHWM/ { print $2 }' /proc/$(systemctl show -p MainPID --value etcd-backup)/status";
    let mib = model.shell(UNIT, line).trim().parse::<f64>().unwrap() / 1024.0;
    let (what, figure) = (format!("the service's peak memory, {what}"), format!("{mib:.0} MiB"));
    vec![
        what,
        figure.clone(),
        String::new(),
        String::new(),
        "under 64 MiB".to_owned(),
        verdict(mib < 64.0, &figure),
    ]
}

/// Each side is timed this many `times`.
fn full_backups(mib: u64, times: usize) -> [Vec<String>; 3] {
    let model = with_store(mib);
    let memory = memory(&model, &format!("{mib} MiB"));
    let by_hand = |lines| seconds(|| model.shell(UNIT, &format!("{BY_HAND}{lines}")));
    let action = |words: &[&str]| seconds(|| model.run_action(UNIT, words));
    let backups: Vec<_> = (0..times).map(|_| (action(&["create-backup"]), by_hand(BACK_UP))).collect();
    let id = model.run_action(UNIT, &["list-backups"])["output"].to_string();
    let id = format!("backup-id={}", id.split("    backup ").nth(1).unwrap().split(' ').next().unwrap());
    let restore = |_| {
        // After a restore the service would take a backup beside the next run.
        model.shell(
            UNIT,
            "systemctl stop etcd-backup; rm -rf /var/lib/etcd-charm/kept /var/snap/etcd/current/member.*",
        );
        let hand = by_hand(RESTORE);
        let charm = action(&["restore", &id]) + seconds(|| model.etcdctl(UNIT, "put first write"));
        model.wait_all_idle();
        (charm, hand)
    };
    let restores: Vec<_> = (0..times).map(restore).collect();
    [
        row(&format!("full backup, {mib} MiB"), "s", &backups, 1.0 / 3.0),
        row(&format!("restore by id, {mib} MiB"), "s", &restores, 1.5),
        memory,
    ]
}

fn the_log() -> [Vec<String>; 4] {
    let model = with_store(0);
    model.run(&["scp", &given("BENCH_LOAD").display().to_string(), &format!("{UNIT}:/root/load")]);
    let load = |words: String| model.shell(UNIT, &format!("/root/load {words}")).trim().to_owned();
    let write = |count| load(format!("fast {MEMBER} {count} 64"));
    let stored = |revision: String| model.await_backups(UNIT, &format!("to {revision},"));
    stored(write(REVISIONS));
    let drill = seconds(|| model.run_action(UNIT, &["verify-backup"]));
    let bare = seconds(|| model.shell(UNIT, &format!("{BY_HAND}{BARE_LOOP} {REVISIONS} 1")));

    let percentile = |verb| {
        model.shell(UNIT, &format!("systemctl {verb} etcd-backup"));
        if verb == "start" {
            stored(write(1));
        }
        load(format!("steady {MEMBER} 8000")).parse::<f64>().unwrap()
    };
    let memory = memory(&model, "under the log");
    let percentiles: Vec<_> = (0..3).map(|_| (percentile("start"), percentile("stop"))).collect();
    percentile("start");
    let delay =
        (0..3).map(|_| write(1)).map(|revision| (seconds(|| stored(revision)), 10.0)).collect::<Vec<_>>();
    [
        row("replay of 100,000 revisions", "s", &[(drill, bare)], 1.3),
        row("99th percentile at 1,000 writes a second", "ms", &percentiles, 1.15),
        row("from a write until the store lists it", "s", &delay, 1.0),
        memory,
    ]
}

fn large_deletion(kind: Kind) -> Vec<Vec<String>> {
    let model = cluster(kind, 1, &["backup_schedule=yearly"]);
    model.settle(1);
    model.make_bucket(Bucket::MinioOnTrack2, None);
    model.await_backups(UNIT, "last drill passed");
    model.run(&["scp", &given("BENCH_LOAD").display().to_string(), &format!("{UNIT}:/root/load")]);
    let fill = |words| model.shell(UNIT, &format!("/root/load fill {MEMBER} {words}")).trim().to_owned();
    let stored = |revision: &str| model.await_backups(UNIT, &format!("to {revision},"));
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
        delays.push((delay_s, 10.0));
        costs.push((cost_s, bare_s));
    }
    model.shell(UNIT, "systemctl stop etcd-backup");
    fill("200000 1");
    model.etcdctl(UNIT, "--command-timeout 60s del /registry/ --prefix");
    let last = fill("1000 200000");
    model.shell(UNIT, "systemctl start etcd-backup");
    assert!(!stored(&last).contains("hole"));
    let version = kind.channel.trim_end_matches("/stable");
    vec![
        row(&format!("until the store lists it, {version}"), "s", &delays, 1.0),
        row(&format!("etcd's processor time, {version}"), "s", &costs, 2.0),
        memory(&model, &format!("catching up, {version}")),
    ]
}
