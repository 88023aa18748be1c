//! The field paths that undo prints, compared with what `kubectl get -o json` shows under a real API server.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{UNIT, define};
use crate::NEXT;
use crate::backups::single_keys::add_store;
use crate::backups::{cluster, put, text};
use crate::sim::{Kubernetes, wait_until};

/// Each case has an object's key, its manifest without metadata, and a JSON merge patch.
const CASES: &str = include_str!("fields.json");
/// JSON omits these fields while they are false, but protobuf stores them.
const ALWAYS_STORED: [&str; 2] = [".spec.paused", ".spec.unschedulable"];

/// The paths that differ between two JSON values. This shares no code with the charm.
fn differences(path: &str, before: &Value, after: &Value, found: &mut BTreeSet<String>) {
    match (before, after) {
        (Value::Object(one), Value::Object(other)) => {
            for name in one.keys().chain(other.keys()) {
                let step = if name.contains(['.', '/']) { format!("[{name:?}]") } else { format!(".{name}") };
                differences(&format!("{path}{step}"), &before[name], &after[name], found);
            }
        }
        (Value::Array(one), Value::Array(other)) => {
            // An item without a name is identified by its position.
            let counterpart = |list: &[Value], index: usize, item: &Value| match item.get("name") {
                Some(name) => list.iter().find(|it| it["name"] == *name).cloned(),
                None => list.get(index).cloned(),
            };
            for (index, item) in other.iter().enumerate() {
                let earlier = counterpart(one, index, item).unwrap_or_default();
                differences(&format!("{path}[{index}]"), &earlier, item, found);
            }
            for (index, item) in one.iter().enumerate() {
                if counterpart(other, index, item).is_none() {
                    differences(&format!("{path}[{index}]"), item, &Value::Null, found);
                }
            }
        }
        _ if before == after => {}
        _ => {
            let change = match (before, after) {
                (Value::Null, _) if !ALWAYS_STORED.contains(&path) => "added",
                (_, Value::Null) => "removed",
                _ => "changed",
            };
            found.insert(format!("{} ({change})", path.trim_start_matches('.')));
        }
    }
}

/// The objects without their status and bookkeeping fields.
fn objects(kubernetes: &Kubernetes) -> Vec<Value> {
    let list: Value =
        serde_json::from_str(&kubernetes.client("kubectl get -f objects.json -o json")).unwrap();
    let mut objects = list["items"].as_array().unwrap().clone();
    for object in &mut objects {
        object["status"] = Value::Null;
        object["metadata"]["generation"] = Value::Null;
        object["metadata"]["resourceVersion"] = Value::Null;
        object["metadata"]["annotations"]["deprecated.daemonset.template.generation"] = Value::Null;
    }
    objects
}

fn create_objects(kubernetes: &Kubernetes, cases: &[Value]) {
    define(kubernetes, "Widget");
    wait_until("the custom resource", || kubernetes.client("kubectl api-resources").contains("widgets"));
    for case in cases {
        let mut object = case["object"].clone();
        object["metadata"] = json!({ "name": "it", "labels": { "app": "it", "pool": "a" } });
        kubernetes.shell(&format!("echo '{object}' >> objects.json"));
    }
    kubernetes.client("kubectl create -f objects.json");
}

fn printed_paths(output: &str, key: &str) -> BTreeSet<String> {
    let line = output.lines().find_map(|line| line.strip_prefix(&format!("    /registry/{key}: ")));
    line.unwrap_or_else(|| panic!("no fields of {key} in\n{output}"))
        .split(", ")
        .map(|it| it.replace(" since)", ")"))
        .collect()
}

#[test]
fn the_printed_paths_are_the_differences_that_kubectl_shows() {
    let cases: Vec<Value> = serde_json::from_str(CASES).unwrap();
    let model = cluster(NEXT, 1, &[]);
    model.settle(1);
    let kubernetes = Kubernetes::deploy(&model);
    kubernetes.install_clients();
    create_objects(&kubernetes, &cases);
    let before = objects(&kubernetes);
    // The earlier values are only in the full backup, and the later ones only in the log.
    add_store(&model);
    let revision = format!("revision={}", put(&model, "mark 1"));
    for case in &cases {
        let kind = text(&case["object"]["kind"]);
        kubernetes.client(&format!("kubectl patch {kind} it --type=merge -p '{}'", case["patch"]));
    }
    let after = objects(&kubernetes);

    let listed = model.run_action(UNIT, &["list-changes"]);
    let preview = model.run_action(UNIT, &["restore-keys", &revision, "through=latest", "edits=true"]);
    let by_backupctl = model.shell(UNIT, "etcd-backupctl list-changes /srv/backups");
    for output in [text(&listed["output"]), text(&preview["output"]), &by_backupctl] {
        eprintln!("{output}");
        assert!(!output.contains("sesame"));
        for (index, case) in cases.iter().enumerate() {
            let mut expected = BTreeSet::new();
            differences("", &before[index], &after[index], &mut expected);
            assert_eq!(printed_paths(output, text(&case["key"])), expected);
        }
    }
    kubernetes.finish("field paths", 1);
    model.assert_no_hook_failed();
}
