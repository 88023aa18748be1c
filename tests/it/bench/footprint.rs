//! The peak memory of each hook and action on a cluster with backups, and the size of the package.

use std::collections::BTreeMap;
use std::fs::File;

use serde_json::Value;

use super::{figure, median, tell};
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
    let rows = [("hooks", false), ("actions", true)].map(|(kind, are_actions)| {
        let runs = || peaks.iter().filter(|(run, _)| run.starts_with("action ") == are_actions);
        let (largest, most) = runs().max_by(|one, other| one.1.total_cmp(other.1)).unwrap();
        vec![
            format!("{} {kind}", runs().count()),
            format!("{:.1}", median(runs().map(|(_, mib)| *mib))),
            format!("{most:.1} (`{}`)", largest.trim_start_matches("action ")),
        ]
    });
    tell("memory", &["runs", "median (MiB)", "most (MiB)"], &rows);
    figure("peak memory", &format!("{:.1} MiB", peaks.values().copied().fold(0.0, f64::max)));
}

#[test]
fn the_size_of_the_package_is_measured() {
    let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    let package = File::open(given("ETCD_CHARM")).unwrap();
    let packed = mib(package.metadata().unwrap().len());
    let binary = mib(zip::ZipArchive::new(package).unwrap().by_name("dispatch").unwrap().size());
    let rows = [
        vec!["package".to_owned(), format!("{packed:.2}")],
        vec!["`dispatch`, the static binary in it".to_owned(), format!("{binary:.2}")],
    ];
    tell("size", &["file", "MiB"], &rows);
    figure("package", &format!("{packed:.1} MiB"));
}
