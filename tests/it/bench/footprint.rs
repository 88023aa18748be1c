//! The peak memory of each hook and action on a cluster with backups, and the size of the package.

use std::collections::BTreeMap;

use serde_json::Value;

use super::figure;
use crate::PRESENT;
use crate::sim::{Model, given};

/// The peak memory of each hook and action (`action NAME`) of a model so far, in MiB. Each run reports it in
/// its last log line.
pub fn peaks(model: &Model) -> BTreeMap<String, f64> {
    let mut peaks = BTreeMap::new();
    for line in model.log().lines() {
        let Some((_, told)) = line.split_once("end event=").filter(|_| line.ends_with(" kB")) else {
            continue;
        };
        let (event, memory) = told.split_once(" peak_memory=").unwrap();
        let kib: f64 = memory.trim_end_matches(" kB").parse().unwrap();
        let most: &mut f64 = peaks.entry(event.to_owned()).or_default();
        *most = most.max(kib / 1024.0);
    }
    assert!(!peaks.is_empty(), "no run has logged its memory");
    peaks
}

#[test]
fn peak_memory_of_hooks_and_actions_is_measured() {
    let model = Model::with_cluster(PRESENT, 3);
    model.deploy_consumer("consumer");
    for unit in model.units("etcd") {
        model.shell(&unit, "mkdir /srv/backups");
    }
    model.configure("backup_directory=/srv/backups").await_backups("etcd/0", "restorable");
    model.configure("port=3379").settle(3);
    model.check_all();
    let actions: Value = yaml_serde::from_str(include_str!("../../../actions.yaml")).unwrap();
    // An action that has nothing to do here still uses the memory that it takes to find out.
    for action in actions.as_object().unwrap().keys() {
        model.action("etcd/0", &[action]);
    }
    model.run(&["remove-unit", "etcd/1", "--no-prompt"]);
    model.settle(2);
    let peaks = peaks(&model);
    figure("peak memory", &format!("{:.0} MiB", peaks.into_values().fold(0.0, f64::max)));
}

#[test]
fn the_size_of_the_package_is_measured() {
    let packed = given("ETCD_CHARM").metadata().unwrap().len() as f64 / f64::from(1 << 20);
    figure("package", &format!("{packed:.1} MiB"));
}
