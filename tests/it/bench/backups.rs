//! Compares full backups and their restores with doing the same by hand. The store is MinIO with TLS.

use std::time::Instant;

use super::snapshots::RECORDS;
use super::{BACKUPS, COLUMNS, NO_BUILT_IN_STORE, row, tell, with_memory};
use crate::PRESENT;
use crate::backups::cluster;
use crate::sim::{Bucket, Model, S3};
use crate::snapshots::fill;

pub const UNIT: &str = "etcd/0";
pub const MEMBER: &str = "https://127.0.0.1:2379";

/// Shell: `s3 ARGUMENT…` is curl with the store's keys, and `scratch ARGUMENT…` starts a second etcd and waits until
/// it accepts a write.
pub const BY_HAND: &str = r#"set -e; . /etc/profile.d/etcd.sh; . /root/s3/client; cd /root
s3() { curl -fsS --noproxy '*' --cacert s3/ca.crt --aws-sigv4 aws:amz:us-east-1:s3 --user "$user" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"; }
scratch() {
    (unset ETCDCTL_ENDPOINTS; c=/var/snap/etcd/common; exec /snap/etcd/current/bin/etcd --data-dir data "$@" \
        --listen-client-urls https://127.0.0.1:3379 --advertise-client-urls https://127.0.0.1:3379 \
        --listen-peer-urls http://127.0.0.1:3380 --quota-backend-bytes -1 --client-cert-auth \
        --cert-file $c/server.crt --key-file $c/server.key --trusted-ca-file $c/client-ca.crt) >/dev/null 2>&1 &
    trap "kill -9 $!; rm -rf data by-hand.db" EXIT
    until=$(($(date +%s) + 180))
    while [ $(date +%s) -lt $until ]; do
        curl -s -o /dev/null --noproxy '*' http://127.0.0.1:3380/version &&
            ETCDCTL_ENDPOINTS=https://127.0.0.1:3379 etcdctl put first write >/dev/null 2>&1 && return; sleep 0.1
    done
    return 1
}
"#;
/// Like the charm, this compresses with level 1 of zstd on three threads.
const BACK_UP: &str = "etcdctl snapshot save by-hand.db >/dev/null 2>&1; zstd -q -1 -T3 --rm by-hand.db; \
                       s3 -T by-hand.db.zst $url/backups/by-hand.db.zst; rm by-hand.db.zst";
const RESTORE: &str = "s3 $url/backups/by-hand.db.zst | zstd -qd > by-hand.db; \
                       /snap/etcd/current/bin/etcdutl snapshot restore by-hand.db --data-dir data 2>/dev/null; scratch";

#[test]
fn a_large_database_is_timed_beside_the_same_work_by_hand() {
    tell(BACKUPS, &COLUMNS, &full_backups(2048));
}

/// One unit with room for a database of several GiB, and no backup store yet.
pub fn for_large_database() -> Model {
    // Otherwise etcd's log keeps all large values, and the machine has no room for a drill.
    let short_log = "snapshot_count=100";
    let options = ["quota_backend_bytes=4294967296", "backup_schedule=yearly", short_log, NO_BUILT_IN_STORE];
    let model = cluster(PRESENT, 1, &options);
    model.settle(1);
    model
}

/// Once the service has done its first backup and drill, and is idle.
pub fn with_store(mib: u64) -> Model {
    let model = for_large_database();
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

pub fn seconds<T>(work: impl FnOnce() -> T) -> f64 {
    let begun = Instant::now();
    work();
    begun.elapsed().as_secs_f64()
}

pub fn service_peak_mib(model: &Model) -> f64 {
    let line = "awk '/VmHWM/ { print $2 }' /proc/$(systemctl show -p MainPID --value etcd-backup)/status";
    model.shell(UNIT, line).trim().parse::<f64>().unwrap() / 1024.0
}

/// After a restore the service would take a backup beside the next run.
fn clear(model: &Model) {
    model.wait_all_idle();
    model.shell(
        UNIT,
        "systemctl stop etcd-backup; rm -rf /var/lib/etcd-charm/kept /var/snap/etcd/current/member.*",
    );
}

/// The seconds until the first write after a restore with these parameters.
pub fn restore(model: &Model, parameters: &[&str]) -> f64 {
    clear(model);
    let words = [&["restore"], parameters].concat();
    seconds(|| (model.run_action(UNIT, &words), model.etcdctl(UNIT, "put first write")))
}

fn full_backups(mib: u64) -> [Vec<String>; 2] {
    let model = with_store(mib);
    let peak_mib = service_peak_mib(&model);
    let by_hand = |lines| seconds(|| model.shell(UNIT, &format!("{BY_HAND}{lines}")));
    let action = |words: &[&str]| seconds(|| model.run_action(UNIT, words));
    // The first run also pays for memory that a virtual machine has not used before.
    let backups = [(); 3].map(|()| (action(&["create-backup"]), by_hand(BACK_UP)));
    let id = model.run_action(UNIT, &["list-backups"])["output"].to_string();
    let id = format!("backup-id={}", id.split("    backup ").nth(1).unwrap().split(' ').next().unwrap());
    let restores = [(); 3].map(|()| {
        let charm = restore(&model, &[&id]);
        clear(&model);
        (charm, by_hand(RESTORE))
    });
    [
        with_memory(row(&format!("full backup, {mib} MiB"), "s", &backups), peak_mib),
        row(&format!("restore by id, {mib} MiB"), "s", &restores),
    ]
}
