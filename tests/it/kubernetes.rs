//! Kubernetes' own API server is etcd's client. It keeps a cache and writes through every step, and stays right
//! without a restart.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::sim::{Kind, Kubernetes, Model, wait_until};
use crate::{PRESENT, on_kinds};

on_kinds!(kubernetes_stays_right_through_a_restart_and_two_restores: NEWEST; OLD, PRESENT);

/// The second restore starts from the same revision as the first, but the API server has seen more by then.
fn kubernetes_stays_right_through_a_restart_and_two_restores(kind: Kind) {
    let model = Model::with_cluster(kind, 3);
    let mut kubernetes = Kubernetes::deploy(&model);
    let secret = json!({ "metadata": { "name": "password" } });
    kubernetes.request("POST", "/api/v1/namespaces/default/secrets", &secret);
    let kept = attach_a_snapshot(&model);

    let servers = || model.units("etcd").iter().map(|unit| model.server_pid(unit)).collect::<Vec<_>>();
    let before = servers();
    model.configure("snapshot_count=5000").settle(3);
    assert!(before.iter().zip(servers()).all(|(old, new)| *old != new), "a member was not restarted");
    kubernetes.judge("a rolling restart", 3);

    let restore = || {
        let results = model.run_action(&model.leader(), &["restore"]);
        assert!(results["restore"]["warning"].to_string().contains("these keys: one (aesgcm)"), "{results}");
        model.settle(3);
        model.assert_one_cluster();
    };
    kubernetes.go_back(kept, 3, restore);
    kubernetes.judge("a restore", 3);
    kubernetes.go_back(kept, 3, restore);
    kubernetes.finish("the same restore again", 3);
    model.assert_no_hook_failed();
}

/// Returns its revision.
fn attach_a_snapshot(model: &Model) -> u64 {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("snapshot.tar.gz").display().to_string();
    let snapshot = &model.run_action("etcd/0", &["snapshot"])["snapshot"];
    model.run(&["scp", &format!("etcd/0:{}", snapshot["path"].as_str().unwrap()), &path]);
    model.attach(&format!("snapshot={path}")).settle(3);
    snapshot["revision"].as_str().unwrap().parse().unwrap()
}

on_kinds!(etcds_compaction_beside_that_of_kubernetes_disturbs_no_watch: NEWEST; OLD, PRESENT);

/// etcd keeps more history than the API server does, as it would with a retention of hours.
fn etcds_compaction_beside_that_of_kubernetes_disturbs_no_watch(kind: Kind) {
    const COMPACTIONS: usize = 3;
    let model = Model::with_cluster(kind, 1);
    model.configure("auto_compaction_retention=7s").settle(1);
    let kubernetes = Kubernetes::deploy_with(&model, "--etcd-compaction-interval=3s");
    let mut watch = kubernetes.watch();

    let before = periodic_compactions(&model);
    let mut by_kubernetes = BTreeSet::new();
    wait_until("compactions by the API server", || {
        by_kubernetes.extend(revision_compacted_by_kubernetes(&model));
        // The first of these may be from before the watch.
        by_kubernetes.len() > COMPACTIONS
    });
    wait_until("compactions by etcd", || periodic_compactions(&model) >= before + COMPACTIONS);
    watch.assert_undisturbed();
    model.assert_no_hook_failed();
}

/// How often etcd's own compactor has finished. That includes the runs for which a client had left nothing to discard.
fn periodic_compactions(model: &Model) -> usize {
    let log = model.shell("etcd/0", "journalctl -u snap.etcd.etcd -o cat");
    log.matches("completed auto periodic compaction").count()
}

/// The revision of etcd's last compaction, if the API server has requested it.
fn revision_compacted_by_kubernetes(model: &Model) -> Option<u64> {
    let requested: u64 = model.get("etcd/0", "compact_rev_key").parse().ok()?;
    let metrics = model.shell("etcd/0", "curl -s http://127.0.0.1:2381/metrics");
    let expected = format!("etcd_debugging_mvcc_compact_revision {requested}");
    metrics.lines().any(|line| line == expected).then_some(requested)
}

mod long {
    use std::time::Duration;

    use super::*;
    use crate::certificates::{authorities, changed};
    use crate::defragmenting;
    use crate::sim::DATA;
    use crate::walking::move_to;

    /// The control plane takes a minute to restart the API server: for both CAs, and for the new one alone.
    #[test]
    fn kubernetes_is_served_through_a_change_of_the_ca() {
        let model = Model::with_cluster(PRESENT, 3);
        model.run(&["model-config", "update-status-hook-interval=10s"]);
        model.check_all();
        let mut kubernetes = Kubernetes::deploy(&model);
        let before = authorities(&model);
        model.run(&["config", "etcd", "ca_change_delay=90s", "certificate_authority=internal"]);
        let is_over = || {
            let told = model.shell("consumer/0", &format!("cat {DATA}/ca.crt"));
            told != before && told.matches("BEGIN").count() == 1
        };
        assert_eq!(kubernetes.follow_relation(Duration::from_secs(60), 3, is_over), 2);
        changed(&model, &before);
        model.assert_known_by_their_own(&["consumer"]);
        kubernetes.finish("a change of the CA", 3);
        model.assert_no_hook_failed();
    }

    #[test]
    fn kubernetes_accepts_writes_through_a_scheduled_defragmentation() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        defragmenting::fragment(&model);
        let kubernetes = Kubernetes::deploy(&model);
        let before = kubernetes.refusals().len();
        defragmenting::on_schedule(&model, 50);
        // The client sends one write at a time, which each member's closed connections and the transfer of raft
        // leadership may interrupt.
        let refused = &kubernetes.refusals()[before..];
        assert!(refused.lines().count() <= 4, "{refused}");
        kubernetes.finish("a scheduled defragmentation", 3);
        model.assert_no_hook_failed();
    }

    #[test]
    fn kubernetes_fills_its_quota_and_accepts_writes_again_without_an_operator() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        for unit in model.units("etcd") {
            model.shell(&unit, "mkdir /srv/backups");
        }
        let options = ["quota_backend_bytes=33554432", "backup_directory=/srv/backups"];
        model.run(&[&["config", "etcd"][..], &options].concat());
        model.settle(3);
        let kubernetes = Kubernetes::deploy_with(&model, "--etcd-compaction-interval=1m");
        wait_until("the first compaction", || !model.get("etcd/0", "compact_rev_key").is_empty());
        kubernetes.fill_database("busy");
        // The other units continue without waiting for their own `update-status`.
        model.check("etcd/0");
        kubernetes.finish("a full database", 3);
        model.settle(3);
        assert!(model.shown("etcd/0").contains("database was full at "));
        let log = model.log();
        let mut lists = log.lines().filter(|line| line.contains("most revised keys: "));
        assert!(lists.any(|line| line.contains("/registry/configmaps/kube-public/busy: ")));
        model.assert_no_hook_failed();
    }

    /// The API server reads its endpoints once, so two of the first units stay until the quorum is lost, and one
    /// of them to the end.
    #[test]
    fn kubernetes_stays_right_through_the_life_of_a_cluster() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        let mut kubernetes = Kubernetes::deploy(&model);
        model.add_units(2).settle(5);
        kubernetes.judge("scaling out", 5);
        model.remove_units(&["etcd/1", "etcd/3"], 3);
        kubernetes.judge("scaling in", 3);
        model.run_action("etcd/0", &["maintain"]);
        kubernetes.judge("maintain", 3);
        for channel in &crate::UPGRADE_PATH[1..] {
            move_to(&model, channel);
            kubernetes.judge(&format!("the upgrade to {channel}"), 3);
        }

        recover_on_a_survivor_that_is_behind(&model, &mut kubernetes);
        model.run(&["remove-unit", "etcd/2", "etcd/4", "--force", "--no-prompt"]);
        model.add_units(2).settle(3);
        model.assert_one_cluster();
        kubernetes.finish("replacing the lost units", 3);
        model.assert_no_hook_failed();
    }

    fn recover_on_a_survivor_that_is_behind(model: &Model, kubernetes: &mut Kubernetes) {
        model.run(&["lab", "cut", "etcd/0"]);
        // From here on, the API server's cache has objects that the survivor has never seen.
        kubernetes.judge("cutting off a member", 2);
        let own = model.etcdctl("etcd/0", "endpoint status -w json");
        let own: Value = serde_json::from_str(&own).unwrap();
        let kept = own[0]["Status"]["header"]["revision"].as_u64().unwrap();
        model.kill_machines(["etcd/2", "etcd/4"]);
        model.run(&["lab", "heal", "etcd/0"]);
        kubernetes.go_back(kept, 1, || {
            model.run_action("etcd/0", &["recover-quorum", "confirm=true", "without=etcd/2,etcd/4"]);
        });
        kubernetes.judge("recovering the quorum", 1);
    }
}
