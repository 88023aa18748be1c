//! The locks that members take in etcd itself, and clients that write to the same keys.

use crate::PRESENT;
use crate::sim::{Model, Writer};

const RESTART: &str = "etcd-charm/restart";

/// `lease`: of the lock, which etcd/0 holds.
fn a_voter_leaves_under_the_lock(model: &Model, lease: &str) {
    model.run(&["remove-unit", "etcd/2", "--no-prompt"]);
    model.wait(&["etcd/2", "--message", "waiting for etcd/0 to finish"]);
    assert_eq!(model.member_ids("etcd/0").len(), 3);
    model.etcdctl("etcd/0", &format!("lease revoke {lease}"));
    model.settle(2);
    assert_eq!(model.get("etcd/0", RESTART), "");
}

fn a_voter_leaves_a_cluster_that_grants_no_lock(model: &Model) {
    let raise = r#". /etc/profile.d/etcd.sh; curl -sS --fail --noproxy '*' --cacert $ETCDCTL_CACERT \
        --cert $ETCDCTL_CERT --key $ETCDCTL_KEY https://127.0.0.1:2379/v3/maintenance/alarm \
        -d '{"action":"ACTIVATE","memberID":"1","alarm":"NOSPACE"}'"#;
    assert!(model.shell("etcd/0", raise).contains("NOSPACE"));
    model.run(&["remove-unit", "etcd/1", "--no-prompt"]);
    model.wait(&["etcd", "--units", "1"]);
    assert!(!model.log().contains("cannot write: the database is full"));
    assert_eq!(model.member_ids("etcd/0").len(), 1);
}

#[test]
fn the_lock_of_a_hook_that_was_killed_after_its_restart_is_released() {
    let model = Model::with_quick_retries(PRESENT.without_waking());
    model.make_cluster(2);
    let due = "test -e /var/lib/etcd-charm/restart-due";
    let old = format!("test -d /proc/{}", model.server_pid("etcd/1").trim());
    let mut killer = model.kill_when("etcd/1", &format!("! {old} && ! {due}"));
    model.configure("debug=true");
    assert!(killer.wait().unwrap().success(), "etcd/1 was not killed");
    model.settle(2);
    assert_eq!(model.get("etcd/0", RESTART), "");
    assert!(!model.log().contains("Restarting etcd: not done"), "etcd/0 waited for the lease to expire");
}

/// Every member runs with this log level.
fn all_follow(model: &Model, level: &str) {
    for unit in ["etcd/0", "etcd/1", "etcd/2"] {
        let file = model.shell(unit, "grep ^log-level /var/snap/etcd/common/etcd.conf.yml");
        assert!(file.contains(level), "{unit}: {file}");
        let due = model.shell(unit, "ls /var/lib/etcd-charm/restart-due 2>/dev/null || true");
        assert_eq!(due, "", "{unit} has not restarted");
    }
}

mod long {
    use super::*;

    #[test]
    fn no_client_keeps_members_from_restarting_and_a_missing_unit_is_named() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        let writer = Writer::deploy(&model);
        // Written without a lease, it would stay forever.
        model.etcdctl("etcd/0", &format!("put {RESTART} etcd/1"));
        model.configure("debug=true").settle(3);
        all_follow(&model, "debug");

        let held = |value: &str| {
            let granted = model.etcdctl("etcd/0", "lease grant 600");
            let lease = granted.split_whitespace().nth(1).unwrap().to_owned();
            model.etcdctl("etcd/0", &format!("put {RESTART} {value} --lease={lease}"));
            lease
        };
        held("by-hand");
        model.configure("debug=false").settle(3);
        all_follow(&model, "info");

        // A unit that is missing cannot take over its own lock.
        let written = writer.pause_after(|| model.kill_machines(["etcd/2"]));
        let lease = held("etcd/2");
        model.configure("debug=true");
        // The status names the machine that needs attention, and the log the lock.
        let named = "no response); check that machine";
        model.wait(&["etcd/0", "etcd/1", "--status", "blocked", "--message", named, "--idle"]);
        assert!(model.log().contains("waiting for etcd/2 to finish"));
        model.etcdctl("etcd/0", &format!("lease revoke {lease}"));
        model.start_machines(["etcd/2"]);
        model.wait_idle("etcd/2");
        for unit in ["etcd/0", "etcd/1", "etcd/2"] {
            model.check(unit);
        }
        model.settle(3);
        all_follow(&model, "debug");
        written.verify();
        model.assert_no_hook_failed();

        a_voter_leaves_under_the_lock(&model, &held("etcd/0"));
        a_voter_leaves_a_cluster_that_grants_no_lock(&model);
    }
}
