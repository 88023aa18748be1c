//! Power cuts that lose unsynced pages. Each scenario repeats one piece of work, and cuts the power of all members just
//! before the charm's first sync in it, then before its second, and so on.

use crate::sim::{Model, Writer, wait_until};
use crate::{PRESENT, restoring, upgrading};

/// The unit whose syncs are counted.
const UNIT: &str = "etcd/0";
/// No hook or action of these scenarios syncs so often.
const SYNCS_MAX: usize = 200;

/// Makes each hook and action hang before the sync whose number is in `/run/hold-at`. A boot empties `/run`.
const WRAP_DISPATCH: &str = r#"cd /var/lib/juju/agents/unit-etcd-0/charm && mkdir real && mv dispatch real/ && cat >dispatch <<'END'
#!/bin/sh
[ -e /run/hold-at ] || exec "$JUJU_CHARM_DIR/real/dispatch"
exec strace -o /run/syncs -y -e trace=fsync -e signal=none -e "inject=fsync:delay_enter=600s:when=$(cat /run/hold-at)" \
    "$JUJU_CHARM_DIR/real/dispatch"
END
chmod 755 dispatch"#;

fn cluster(units: u32, more: &[&str]) -> Model {
    let model = Model::with_quick_retries(PRESENT.without_waking());
    model.run(&["model-config", "disks=ext4"]);
    model.deploy_etcd_with(units, &[&["--config", "certificate_authority=internal"], more].concat());
    model.settle(units as usize);
    model.run(&["model-config", "disks=memory"]);
    model
}

/// How a piece of work has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    PowerCut,
    /// It had fewer syncs than the one at which the power was to fail.
    Finished,
}

/// Runs a command of Juju, cuts the power before the sync with this number, and waits until the cluster is healthy.
fn cut_before(model: &Model, sync: usize, command: &[&str]) -> Ending {
    let units = model.units("etcd");
    model.shell(UNIT, &format!(": >/run/syncs; echo {sync} >/run/hold-at"));
    let mut running = model.start(command);
    let mut held = None;
    wait_until(&format!("sync {sync}, or the end of {command:?}"), || {
        let syncs = model.shell(UNIT, "grep ^fsync /run/syncs || true");
        held = syncs.lines().nth(sync - 1).map(str::to_owned);
        held.is_some() || running.try_wait().unwrap().is_some() && is_idle(model)
    });
    let ending = match held {
        Some(call) => {
            eprintln!("power cut {sync}, before {call}");
            model.kill_machines(&units);
            model.start_machines(&units);
            Ending::PowerCut
        }
        None => {
            model.shell(UNIT, "rm /run/hold-at");
            Ending::Finished
        }
    };
    running.wait_with_output().unwrap();
    model.settle(units.len());
    ending
}

fn is_idle(model: &Model) -> bool {
    model.attempt(&["lab", "wait", "--idle", "--timeout", "500ms"]).status.success()
}

/// Calls `round` with the number of each sync, until the work has none with that number.
fn for_each_sync(model: &Model, mut round: impl FnMut(usize) -> Ending) {
    model.wait_all_idle();
    model.shell(UNIT, WRAP_DISPATCH);
    let last = (1..=SYNCS_MAX).find(|sync| round(*sync) == Ending::Finished);
    assert!(last.expect("the syncs do not end") > 2, "the work has not even synced a file and its directory");
}

#[test]
fn the_power_fails_at_every_sync_while_an_option_restarts_all_members() {
    let model = cluster(3, &["--storage", "data=loop,2G"]);
    let writer = Writer::deploy(&model);
    for_each_sync(&model, |sync| {
        let interval_ms = 100 + sync;
        let ending =
            cut_before(&model, sync, &["config", "etcd", &format!("heartbeat_interval={interval_ms}")]);
        for unit in model.units("etcd") {
            let config = model.etcd_config(&unit);
            assert!(config.contains(&format!("heartbeat-interval: {interval_ms}")), "{unit}: {config}");
        }
        writer.wait_for(writer.acknowledged());
        ending
    });
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

#[test]
fn the_power_fails_at_every_sync_while_a_member_is_defragmented() {
    let model = cluster(3, &[]);
    let writer = Writer::deploy(&model);
    let members = model.member_ids(UNIT);
    for_each_sync(&model, |sync| {
        let ending = cut_before(&model, sync, &["run", UNIT, "defrag", "local=true", "--wait", "10m"]);
        assert_eq!(model.member_ids(UNIT), members, "the member was replaced");
        writer.wait_for(writer.acknowledged());
        ending
    });
    assert!(model.log().contains("defragmented before_bytes="));
    writer.pause().verify();
    assert_eq!(model.run_action(UNIT, &["checkup"])["checks"]["same-data"], "ok");
    model.assert_no_hook_failed();
}

#[test]
fn the_power_fails_at_every_sync_while_the_only_member_gets_another_etcd() {
    let model = cluster(1, &[]);
    let writer = Writer::deploy(&model);
    for_each_sync(&model, |sync| {
        let before = upgrading::version(&model, UNIT);
        let channel = ["channel=3.5/stable", "channel=3.5/candidate"][sync % 2];
        let ending = cut_before(&model, sync, &["config", "etcd", channel]);
        assert_ne!(upgrading::version(&model, UNIT), before);
        writer.wait_for(writer.acknowledged());
        ending
    });
    writer.pause().verify();
    model.assert_no_hook_failed();
}

/// Each cut must leave either the data from before the restore or the snapshot's, whole.
#[test]
fn the_power_fails_at_every_sync_while_a_snapshot_is_restored() {
    let home = tempfile::tempdir().unwrap();
    let model = cluster(1, &[]);
    assert!(restoring::keys(&model, UNIT, "put", 500, "old-"));
    let snapshot = restoring::fetched_snapshot(&model, UNIT, &home, "v3");
    model.attach(&format!("snapshot={snapshot}")).settle(1);
    for_each_sync(&model, |sync| {
        assert!(restoring::keys(&model, UNIT, "put", 500, "new-"));
        let ending = cut_before(&model, sync, &["run", UNIT, "restore", "--wait", "10m"]);
        if !restoring::keys(&model, UNIT, "compare", 500, "old-") {
            assert_eq!(ending, Ending::PowerCut);
            assert!(restoring::keys(&model, UNIT, "compare", 500, "new-"), "the data is neither old nor new");
        }
        ending
    });
    model.note_keys(500);
    model.assert_no_hook_failed();
}
