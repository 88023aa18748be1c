//! `dispatch` is killed at its hook tool calls and steps during everything an operator does. Juju retries the
//! hooks; the cluster must recover without help and lose no acknowledged write. `sim/kills.rs` describes which
//! calls.

use crate::sim::{Kind, Model, Writer};
use crate::{NEWEST, OLD, PRESENT, certificates, defragmenting, on_kinds, restoring, upgrading};

on_kinds!(killed_at_every_call_while_a_cluster_forms_and_grows: NEWEST; ALL);

/// The longest interruption that a client may see while servers restart or leave; a hook that is killed
/// repeatedly takes longer.
const GAP_MS: u64 = 8000;

/// Hooks are killed as soon as there is a unit.
fn killed_at_every_call_while_a_cluster_forms_and_grows(kind: Kind) {
    let model = Model::new(kind.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd(1);
    model.kill_every_hook(&["etcd/0"], STEP);
    model.integrate("etcd", "easyrsa").settle(1);
    let writer = Writer::deploy(&model);
    model.add_units(1);
    model.kill_every_hook(&["etcd/1"], STEP);
    model.settle(2);
    all_came_right(&model);
    writer.stop(GAP_MS);
}

/// Where a sample is enough, hooks are killed at one in this many calls, so that a scenario takes half a
/// minute.
const STEP: u32 = 9;
/// The same for long hooks, such as those without a quorum.
const LONG_STEP: u32 = 27;

/// Changes a cluster while a client writes and every hook of all units is killed at one call after another.
fn killed_while(kind: Kind, work: impl FnOnce(&Model)) {
    let model = Model::with_cluster(kind.without_waking(), 3);
    let writer = Writer::deploy(&model);
    model.kill_every_hook(&model.units("etcd"), STEP);
    work(&model);
    all_came_right(&model);
    writer.stop(GAP_MS);
}

/// Stops killing hooks and checks the result.
fn all_came_right(model: &Model) {
    model.spare_hooks();
    model.assert_one_cluster();
    model.assert_hooks_were_killed();
    model.assert_no_hook_failed();
}

mod long {
    use super::*;

    #[test]
    fn killed_at_every_call_while_a_unit_is_removed() {
        killed_while(PRESENT, |model| model.remove_units(&["etcd/1"], 2));
    }

    #[test]
    fn killed_at_every_call_while_the_only_unit_is_replaced() {
        let model = Model::with_cluster(NEWEST.without_waking(), 1);
        let writer = Writer::deploy(&model);
        model.kill_every_hook(&["etcd/0"], STEP);
        model.add_units(1).kill_every_hook(&["etcd/1"], STEP);
        model.run(&["remove-unit", "etcd/0", "--no-prompt"]);
        model.settle(1);
        assert_eq!(model.units("etcd"), ["etcd/1"]);
        model.spare_hooks();
        model.assert_one_cluster();
        model.assert_hooks_were_killed();
        model.assert_hooks_only_refused_to_leave();
        writer.stop(GAP_MS);
    }

    #[test]
    fn killed_at_every_call_while_a_cluster_upgrades() {
        killed_while(OLD, |model| {
            model.configure("channel=3.5/stable").settle(3);
            for unit in model.units("etcd") {
                assert!(upgrading::version(model, &unit).starts_with("3.5."), "{unit}");
            }
        });
    }

    #[test]
    fn killed_at_every_call_while_another_authority_takes_over() {
        killed_while(PRESENT, |model| {
            let before = certificates::authorities(model);
            model.run(&["config", "etcd", certificates::SHORT_DELAY, "certificate_authority=internal"]);
            certificates::changed(model, &before);
            model.assert_known_by_their_own(&["consumer"]);
        });
    }

    #[test]
    fn killed_at_every_call_while_an_option_restarts_all_members() {
        killed_while(PRESENT, |model| {
            model.configure("heartbeat_interval=150").settle(3);
            for unit in model.units("etcd") {
                let runs =
                    model.shell(&unit, "cat /var/snap/etcd/common/etcd.conf.yml; ls /var/lib/etcd-charm");
                assert!(
                    runs.contains("heartbeat-interval: 150") && !runs.contains("restart-due"),
                    "{unit}: {runs}"
                );
            }
        });
    }

    #[test]
    fn killed_at_every_call_while_the_members_are_defragmented() {
        killed_while(PRESENT, |model| {
            model.spare_hooks();
            defragmenting::fragment(model);
            model.kill_every_hook(&model.units("etcd"), STEP);
            defragmenting::on_schedule(model, 50);
        });
    }

    /// The action is killed too, and so are the hooks of the earlier members, which join the recovered one.
    #[test]
    fn killed_at_every_call_while_a_lost_quorum_is_rebuilt() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        assert!(restoring::keys(&model, "etcd/0", "put", 500, "kept-"));
        model.kill_machines(["etcd/1", "etcd/2"]);
        model.kill_every_hook(&model.units("etcd"), LONG_STEP);
        let finished_by_a_hook = |told: &str| told.starts_with("a quorum of the 1 member is responding");
        let words = ["recover-quorum", "confirm=true", "without=etcd/1,etcd/2"];
        model.insist("etcd/0", &words, finished_by_a_hook);
        model.start_machines(["etcd/1", "etcd/2"]).settle(3);
        all_came_right(&model);
        for unit in model.units("etcd") {
            assert!(restoring::keys(&model, &unit, "compare", 500, "kept-"), "{unit}");
        }
        model.note_keys(500);
    }

    /// The action is killed too; the operator runs it again.
    #[test]
    fn killed_at_every_call_while_a_snapshot_is_restored() {
        let home = tempfile::tempdir().unwrap();
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        assert!(restoring::keys(&model, "etcd/0", "put", 500, "old-"));
        let snapshot = restoring::fetched_snapshot(&model, "etcd/0", &home, "v3");
        model.attach(&format!("snapshot={snapshot}")).settle(3);
        assert!(restoring::keys(&model, "etcd/0", "put", 500, "new-"));
        let units = model.units("etcd");
        model.kill_every_hook(&units, STEP);
        let finished_first =
            |told: &str| told.starts_with("an interrupted restore or recovery had to be finished");
        model.insist("etcd/0", &["restore"], finished_first);
        model.settle(3);
        all_came_right(&model);
        for unit in &units {
            assert!(restoring::keys(&model, unit, "compare", 500, "old-"), "{unit}");
        }
        model.note_keys(500);
    }

    /// `make test-versions` kills hooks at only some calls, so `make faults` repeats the other versions.
    mod killed_at_every_call_while_a_cluster_forms_and_grows {
        use crate::crashes::killed_at_every_call_while_a_cluster_forms_and_grows as scenario;

        crate::versions::tests_on!(ALL except NEWEST);
    }
}
