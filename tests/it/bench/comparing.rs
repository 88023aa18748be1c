//! Compares `checkup`, which hashes every member, with etcdctl.

use std::time::Instant;

use super::{median, tell};
use crate::PRESENT;
use crate::sim::Model;
use crate::snapshots::fill;

const MIB: u64 = 2048;
const TIMES: usize = 5;

#[test]
fn the_comparison_of_members_is_timed_beside_etcdctl() {
    let model = Model::new(PRESENT);
    model.deploy_etcd_with(
        3,
        &["--config", "quota_backend_bytes=4294967296", "--config", "certificate_authority=internal"],
    );
    model.settle(3);
    fill(&model, 0..MIB, "os.urandom(1 << 20)");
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
    let row = vec![
        format!("3 × {MIB} MiB"),
        format!("{action:.2}"),
        format!("{by_hand:.2}"),
        format!("{:.2}", action / by_hand),
    ];
    tell("comparing", &["databases", "`checkup` (s)", "by hand (s)", "ratio"], &[row]);
}
