//! A client's 99th percentile beside a service that keeps processors and disk busy, with and without the priority
//! that etcd gets. On a booted machine, since only real systemd applies it.

use super::{median, tell};
use crate::PRESENT;
use crate::backups::cluster;
use crate::sim::{Kind, given};

const UNIT: &str = "etcd/0";
const COMPUTES: &str =
    "systemd-run sh -c 'for i in $(seq $(($(nproc) * 4))); do sha256sum /dev/zero & done; wait'";
const WRITES: &str = "systemd-run sh -c 'while :; do dd if=/dev/zero of=/var/tmp/neighbour bs=1M count=32 conv=fdatasync status=none; done'";
/// The client stands for one on another machine, which the neighbour does not hold up.
const CLIENT: &str = "systemd-run --quiet --pipe --wait -p CPUWeight=10000 -p Nice=-20 -p CPUSchedulingPolicy=other \
                      /root/load steady https://127.0.0.1:2379 5000";
/// The tests run as batch jobs, which never interrupt another process.
const BOTH: &str = "[Service]\nCPUSchedulingPolicy=other\n";
const WITHOUT: &str = "CPUWeight=\nIOWeight=\nNice=0\nIOSchedulingPriority=4\n";

#[test]
fn a_client_is_timed_beside_a_busy_neighbour() {
    let model = cluster(Kind { machines: Some("full"), ..PRESENT }, 1, &[]);
    model.settle(1);
    model.run(&["scp", &given("BENCH_LOAD").display().to_string(), &format!("{UNIT}:/root/load")]);
    let percentile = |drop_in: &str| {
        let apply = "> /etc/systemd/system/snap.etcd.etcd.service.d/other.conf; systemctl daemon-reload";
        model.shell(UNIT, &format!("printf '{BOTH}{drop_in}' {apply}; systemctl restart snap.etcd.etcd"));
        model.etcdctl(UNIT, "put ready yes");
        model.shell(UNIT, CLIENT).trim().parse::<f64>().unwrap()
    };
    let row = |what: &str| {
        let pairs: Vec<_> = (0..3).map(|_| (percentile(""), percentile(WITHOUT))).collect();
        vec![
            what.to_owned(),
            format!("{:.1} ms", median(pairs.iter().map(|pair| pair.0))),
            format!("{:.1} ms", median(pairs.iter().map(|pair| pair.1))),
            format!("{:.2}", median(pairs.iter().map(|(with, without)| with / without))),
        ]
    };
    let has = "cd /proc/$(pgrep -x etcd) && echo $(cut -d' ' -f19 stat) $(cat oom_score_adj) $(ionice -p $(pgrep -x etcd))";
    // Without CAP_SYS_RESOURCE nobody gets protection from the out-of-memory killer.
    let allowed = model.shell(UNIT, "echo -999 >/proc/self/oom_score_adj; cat /proc/self/oom_score_adj");
    assert_eq!(model.shell(UNIT, has), format!("-10 {} best-effort: prio 0\n", allowed.trim()));
    let mut rows = vec![row("alone")];
    for (neighbour, what) in [(COMPUTES, "the neighbour computes"), (WRITES, "it also writes")] {
        model.shell(UNIT, neighbour);
        rows.push(row(what));
    }
    let columns = ["99th percentile at 1,000 writes a second", "with priority", "without", "ratio"];
    tell("a busy neighbour", &columns, &rows);
}
