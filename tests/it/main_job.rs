//! What the charm is for, from the deployment to an undone deletion. These are the models of `make test`, so they need
//! nothing but the demo's build and its two versions of etcd.

use serde_json::Value;

use crate::restoring::{fetched_snapshot, keys};
use crate::sim::{BUILT_IN_STORE, Model, RESTART_MS, Writer};
use crate::upgrading::version;
use crate::{OLD_ETCD, PRESENT, actions};

const UNITS: [&str; 3] = ["etcd/0", "etcd/1", "etcd/2"];
const KEYS: usize = 300;

#[test]
fn three_units_serve_their_clients_through_a_restore_and_an_upgrade() {
    let model = Model::with_cluster(OLD_ETCD, 3);
    model.deploy_consumer("consumer");
    assert_healthy(&model);
    actions::credentials_are_packed_privately_and_work(&model);
    a_snapshot_comes_back_on_all_units(&model);
    another_channel_loses_no_write(&model);
    assert_healthy(&model);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

fn assert_healthy(model: &Model) {
    let results = model.run_action("etcd/1", &["health"]);
    let output = results["output"].as_str().unwrap();
    assert_eq!(output.matches(" is healthy: got healthy result").count(), UNITS.len(), "{output}");
    assert_eq!(output.lines().last(), Some("cluster is healthy"), "{output}");
}

fn a_snapshot_comes_back_on_all_units(model: &Model) {
    let home = tempfile::tempdir().unwrap();
    assert!(keys(model, "etcd/0", "put", KEYS, "saved-"));
    let snapshot = fetched_snapshot(model, "etcd/0", &home, "v3");
    assert!(keys(model, "etcd/0", "put", KEYS, "later-"));

    model.attach(&format!("snapshot={snapshot}")).wait_all_idle();
    model.run_action(&model.leader(), &["restore"]);
    model.settle(3);
    for unit in UNITS {
        assert!(keys(model, unit, "compare", KEYS, "saved-"), "{unit} lacks the snapshot's keys");
    }
}

fn another_channel_loses_no_write(model: &Model) {
    model.wait_active("consumer");
    let writer = Writer::start(model, "consumer/0");
    model.configure(&format!("channel={}", PRESENT.channel)).settle(3);
    for unit in UNITS {
        let running = version(model, unit);
        assert!(running.starts_with("3.5."), "{unit} runs {running}");
    }
    writer.stop(RESTART_MS);
}

#[test]
fn a_backup_is_drilled_and_brings_deleted_keys_back() {
    let model = Model::new(PRESENT);
    model.deploy_etcd_with(1, &["--config", "certificate_authority=internal"]);
    model.settle(1);
    assert!(keys(&model, "etcd/0", "put", KEYS, "precious-"));
    model.await_listing("etcd/0", "last drill passed", |store| store == BUILT_IN_STORE);

    assert_eq!(model.etcdctl("etcd/0", "del key/ --prefix").trim(), KEYS.to_string());
    model.etcdctl("etcd/0", "put other meanwhile");
    let found = model.run_action("etcd/0", &["list-changes"]);
    let preview = paste(&model, &found["next"]);
    assert_eq!(model.get("etcd/0", "key/00000000"), "", "a preview changes nothing");
    paste(&model, &preview["next"]);

    assert!(keys(&model, "etcd/0", "compare", KEYS, "precious-"), "keys are missing or different");
    assert_eq!(model.get("etcd/0", "other"), "meanwhile");
    model.assert_no_hook_failed();
}

/// Runs a command that an action has printed, and returns its results.
fn paste(model: &Model, command: &Value) -> Value {
    let words = shlex::split(command.as_str().unwrap()).unwrap();
    let words: Vec<&str> =
        words.iter().map(String::as_str).filter(|word| !word.starts_with("--wait")).collect();
    let ["juju", "run", unit, action @ ..] = words.as_slice() else { panic!("{command} runs no action") };
    model.run_action(unit, action)
}
