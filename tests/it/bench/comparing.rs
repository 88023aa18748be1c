//! Compares `checkup`, which hashes every member, with etcdctl.

use std::time::Instant;

use super::footprint::peaks;
use super::{BACKUPS, COLUMNS, NO_BUILT_IN_STORE, median, row, tell, with_memory};
use crate::PRESENT;
use crate::backups::cluster;
use crate::sim::Model;
use crate::snapshots::fill;

const MIB: u64 = 2048;
const MIB_AT_A_TIME: u64 = 512;
const TIMES: usize = 5;

/// etcd keeps its last 5,000 writes in memory until it restarts, and three such copies would not fit on one machine.
fn filled_cluster() -> Model {
    let model =
        cluster(PRESENT, 3, &["quota_backend_bytes=4294967296", "snapshot_count=100", NO_BUILT_IN_STORE]);
    model.settle(3);
    for part in 0..MIB / MIB_AT_A_TIME {
        let first = part * MIB_AT_A_TIME;
        fill(&model, first..first + MIB_AT_A_TIME, "os.urandom(1 << 20)");
        for unit in model.units("etcd") {
            model.run_action(&unit, &["restart"]);
        }
    }
    model
}

#[test]
fn the_comparison_of_members_is_timed_beside_etcdctl() {
    let model = filled_cluster();
    let mut action = Vec::new();
    let mut by_hand = Vec::new();
    for _ in 0..TIMES {
        let begun = Instant::now();
        assert_eq!(model.run_action("etcd/0", &["checkup"])["checks"]["same-data"], "ok");
        action.push(begun.elapsed().as_secs_f64());
        let begun = Instant::now();
        model.etcdctl("etcd/0", "--command-timeout=5m endpoint hashkv --cluster");
        by_hand.push(begun.elapsed().as_secs_f64());
    }
    let [action, by_hand] = [action, by_hand].map(median);
    let timed = row(&format!("`checkup`, 3 × {MIB} MiB"), "s", &[(action, by_hand)]);
    tell(BACKUPS, &COLUMNS, &[with_memory(timed, peaks(&model)["action checkup"])]);
}
