//! Compares the action `snapshot` with etcdctl and gzip.

use std::time::Instant;

use super::footprint::peaks;
use super::{BACKUPS, COLUMNS, NO_BUILT_IN_STORE, row, tell, with_memory};
use crate::PRESENT;
use crate::sim::Model;
use crate::snapshots::fill;

/// The size of the database in MiB, and how often it is saved.
const SIZES: [(u64, usize); 2] = [(200, 3), (2048, 1)];

/// Text like the records of a container platform: gzip reduces it to a third.
pub const RECORDS: &str = r#""".join('{"uid":"%s","name":"pod-%d","phase":"Running","address":"10.1.%d.%d"}\n'
    % (os.urandom(16).hex(), n, n % 250, n % 199) for n in range(12000))[:1 << 20].encode()"#;

/// etcdctl can only write to a file, so gzip has to run after it. The action uses the same level.
const BY_HAND: &str = "set -e; . /etc/profile.d/etcd.sh; etcdctl snapshot save /root/by-hand.db >/dev/null 2>&1; \
                       gzip -2 /root/by-hand.db; rm /root/by-hand.db.gz";

#[test]
fn snapshots_are_timed_beside_etcdctl_and_gzip() {
    let model = Model::new(PRESENT);
    model.deploy_easyrsa();
    model.deploy_etcd_with(1, &["--config", "quota_backend_bytes=4294967296", "--config", NO_BUILT_IN_STORE]);
    model.integrate("etcd", "easyrsa").settle(1);
    let mut there = 0;
    let rows = SIZES.map(|(size, times)| {
        fill(&model, there..size, RECORDS);
        there = size;
        let pairs: Vec<(f64, f64)> = (0..times).map(|_| pair(&model)).collect();
        with_memory(row(&format!("`snapshot`, {size} MiB"), "s", &pairs), peaks(&model)["action snapshot"])
    });
    tell(BACKUPS, &COLUMNS, &rows);
}

fn pair(model: &Model) -> (f64, f64) {
    let begun = Instant::now();
    let (results, failure) = model.action("etcd/0", &["snapshot"]);
    let action = begun.elapsed().as_secs_f64();
    assert_eq!(failure, None, "{results}");
    model.shell("etcd/0", "rm -r /home/ubuntu/etcd-snapshots");
    let begun = Instant::now();
    model.shell("etcd/0", BY_HAND);
    (action, begun.elapsed().as_secs_f64())
}
