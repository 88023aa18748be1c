//! Full disks and a full database.

use crate::faults::{GAP_MS, cluster};
use crate::sim::{Model, Writer, wait_until};

/// Makes the database grow, then counts the server's restarts. Small writes fit into space that etcd already has.
const GROW: &str = ". /etc/profile.d/etcd.sh; head -c 700000 /dev/zero | tr '\\0' x | \
    etcdctl --command-timeout=1s put big >/dev/null 2>&1; systemctl show -p NRestarts --value snap.etcd.etcd";

/// Fills the disks of these units until a server keeps exiting, then waits until all members are healthy again.
fn disks_are_full(model: &Model, full: &[String]) {
    for unit in full {
        model.run(&["lab", "fill-disk", unit]);
    }
    wait_until("a server to exit twice", || {
        full.iter().any(|unit| model.shell(unit, GROW).trim().parse::<u32>().unwrap() >= 2)
    });
    for unit in full {
        model.run(&["lab", "free-disk", unit]);
    }
    // systemd starts the servers by itself; the next regular check reports it. A unit whose server has exited
    // several times adds a note about that to its status.
    wait_until("all members", || {
        model.check_all();
        model.units("etcd").iter().all(|unit| is_healthy_but_for_exits(&model.shown(unit)))
    });
    model.settle(3);
}

fn is_healthy_but_for_exits(status: &str) -> bool {
    let mut parts = status.split(" (");
    parts.next() == Some("active Healthy with 3 known peers")
        && parts.all(|note| note.starts_with("etcd has exited "))
}

#[test]
fn the_disk_of_one_member_is_full_for_a_while() {
    let model = cluster(3);
    let leader = model.raft_leader(&model.units("etcd"));
    let writer = Writer::start(&model, "consumer/0");
    disks_are_full(&model, &[leader]);
    writer.stop(GAP_MS);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

#[test]
fn the_disks_of_all_members_are_full_for_a_while() {
    let model = cluster(3);
    let writer = Writer::start(&model, "consumer/0");
    disks_are_full(&model, &model.units("etcd"));
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

const QUOTA: &str = "quota_backend_bytes=16777216";
/// Writes one value repeatedly until the database accepts no more. A larger value would leave so many unused pages that
/// hooks could end the alarm.
const FILL: &str = ". /etc/profile.d/etcd.sh; head -c 100000 /dev/zero | tr '\\0' x > /tmp/value; n=0; \
    until etcdctl put big < /tmp/value 2>&1 | grep -q 'database space exceeded'; do \
        n=$((n+1)); [ $n -lt 400 ] || exit 1; \
    done";

#[test]
fn a_database_that_is_full_everywhere_is_maintained_under_a_writer() {
    let model = cluster(3);
    model.configure(QUOTA).settle(3);
    let writer = Writer::start(&model, "consumer/0");
    model.harm("etcd/0", FILL);
    model.check_all();
    for unit in model.units("etcd") {
        let told = model.shown(&unit);
        assert!(told.starts_with("blocked NOSPACE alarm: the database is full "), "{unit}: {told}");
    }
    model.run_action("etcd/1", &["maintain"]);
    model.check_all().settle(3);
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

#[test]
fn restarts_for_a_larger_quota_wait_for_a_member_that_starts_slowly() {
    let model = cluster(3);
    model.configure(QUOTA).settle(3);
    let slow_start = "printf '[Service]\\nExecStartPre=/bin/sleep 40\\n' \
        > /etc/systemd/system/snap.etcd.etcd.service.d/slow.conf && systemctl daemon-reload";
    model.shell("etcd/0", slow_start);
    model.harm("etcd/0", FILL);
    let quota = "curl -s -m 5 http://127.0.0.1:2381/metrics | grep ^etcd_server_quota_backend_bytes || true";
    model.configure("quota_backend_bytes=64000000");
    wait_until("the first member to stop", || model.shell("etcd/0", quota).is_empty());
    model.check("etcd/1");
    let [second, first] = ["etcd/1", "etcd/0"].map(|unit| model.shell(unit, quota).contains("6.4e+07"));
    assert!(first || !second, "etcd/1 restarted while etcd/0 was down");
    model.settle(3);
    model.etcdctl("etcd/2", "put after yes");
    model.assert_no_hook_failed();
}

/// The machine that is off has the first turn to restart.
#[test]
fn a_full_database_gets_a_larger_quota_while_a_machine_is_off() {
    let model = Model::with_cluster(crate::PRESENT.without_waking(), 3);
    model.configure(QUOTA).settle(3);
    model.kill_machines(["etcd/0"]);
    model.harm("etcd/1", FILL);
    model.configure("quota_backend_bytes=64000000");
    let quota = "curl -s http://127.0.0.1:2381/metrics | grep ^etcd_server_quota_backend_bytes || true";
    for unit in ["etcd/1", "etcd/2"] {
        wait_until("the larger quota", || model.shell(unit, quota).contains("6.4e+07"));
    }
    wait_until("the alarm to end", || !model.etcdctl("etcd/1", "alarm list").contains("NOSPACE"));
    model.etcdctl("etcd/1", "put after yes");

    // The member returns with the old quota, so it may raise the alarm again before its own restart.
    model.start_machines(["etcd/0"]);
    wait_until("the larger quota", || model.shell("etcd/0", quota).contains("6.4e+07"));
    model.check_all().settle(3);
    assert_eq!(model.run_action("etcd/0", &["checkup"])["checks"]["same-data"], "ok");
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}
