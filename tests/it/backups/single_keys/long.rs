//! Mistakes under Kubernetes' own API server and controller manager, while routine deletions go on.

mod edits;
mod fields;
mod picture;
mod plain;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::{UNIT, follow, with_store};
use crate::NEXT;
use crate::backups::{cluster, text};
use crate::sim::{Controllers, Kubernetes, Model, wait_until};

const SHOP: &str = "/api/v1/namespaces/shop";
const WIDGETS: &str = "/apis/example.org/v1/namespaces/shop/widgets";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const NAMESPACES: &str = "/api/v1/namespaces";
const VAULT: &str = "/api/v1/namespaces/vault";
/// The directory of a volume, on the controller manager's machine. It deletes host paths only below `/tmp`.
const STORAGE: &str = "/tmp/vault-data";

/// Returns a reference to the new object.
fn create(
    kubernetes: &Kubernetes,
    path: &str,
    name: &str,
    owner: Option<&Value>,
    mut object: Value,
) -> Value {
    object["metadata"] = json!({ "name": name, "ownerReferences": Vec::from_iter(owner) });
    let mut made = Value::Null;
    // A new kind is served only after a moment.
    wait_until(&format!("{name} to be created"), || {
        made = kubernetes.request("POST", path, &object);
        assert!(made["kind"] != "Status" || made["code"] == 404, "{made}");
        made["kind"] != "Status"
    });
    json!({ "apiVersion": made["apiVersion"], "kind": made["kind"], "name": name, "uid": made["metadata"]["uid"] })
}

/// Defines the resource `KINDs.example.org`.
fn define(kubernetes: &Kubernetes, kind: &str) {
    let schema =
        json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    let version = json!({ "name": "v1", "served": true, "storage": true, "schema": schema });
    let plural = format!("{}s", kind.to_lowercase());
    let names = json!({ "plural": plural, "kind": kind });
    let spec =
        json!({ "group": "example.org", "scope": "Namespaced", "names": names, "versions": [version] });
    create(kubernetes, DEFINITIONS, &format!("{plural}.example.org"), None, json!({ "spec": spec }));
}

fn furnish(kubernetes: &Kubernetes) {
    let create = |path: &str, name, owner, object| create(kubernetes, path, name, owner, object);
    define(kubernetes, "Widget");
    create(NAMESPACES, "shop", None, json!({}));
    let labels = json!({ "app": "web" });
    let pod = json!({ "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "web", "image": "none" }] } });
    let deployment =
        json!({ "spec": { "replicas": 2, "selector": { "matchLabels": labels }, "template": pod } });
    create("/apis/apps/v1/namespaces/shop/deployments", "web", None, deployment);
    create(
        &format!("{SHOP}/services"),
        "web",
        None,
        json!({ "spec": { "selector": labels, "ports": [{ "port": 80 }] } }),
    );
    let top = create(WIDGETS, "top", None, json!({ "apiVersion": "example.org/v1", "kind": "Widget" }));
    let (maps, secrets) = (format!("{SHOP}/configmaps"), format!("{SHOP}/secrets"));
    let secret = || json!({ "stringData": { "word": "sesame" } });
    let (map, other) =
        (create(&maps, "middle", Some(&top), json!({})), create(&secrets, "middle", Some(&top), secret()));
    create(&secrets, "bottom", Some(&map), secret());
    create(&maps, "bottom", Some(&other), json!({}));
}

/// The UID of each object at these paths that is not being deleted.
fn uids(kubernetes: &Kubernetes, paths: &[String]) -> BTreeMap<String, Value> {
    let mut all = BTreeMap::new();
    for path in paths {
        let answer = kubernetes.get(path);
        for object in answer["items"].as_array().cloned().unwrap_or(vec![answer]) {
            let metadata = &object["metadata"];
            if metadata["uid"].is_string() && metadata["deletionTimestamp"].is_null() {
                let name = format!("{path} {} {}", metadata["namespace"], metadata["name"]);
                all.insert(name, metadata["uid"].clone());
            }
        }
    }
    all
}

/// Runs the three commands, with the controller manager stopped for the last. Returns the output of the first.
fn undo(model: &Model, controllers: &mut Controllers) -> String {
    let found = model.run_action(UNIT, &["list-changes"]);
    eprintln!("{}", text(&found["output"]));
    let preview = follow(model, &found["next"]);
    eprintln!("{}", text(&preview["output"]));
    assert!(text(&preview["output"]).contains("Stop every kube-controller-manager"));
    controllers.stop();
    follow(model, &preview["next"]);
    controllers.start();
    text(&found["output"]).to_owned()
}

#[test]
fn three_commands_undo_each_mistake_in_a_busy_kubernetes() {
    let model = with_store(cluster(NEXT, 1, &[]));
    let kubernetes = Kubernetes::deploy_with(&model, "--etcd-compaction-interval=5s");
    let mut controllers = kubernetes.start_controllers();
    kubernetes.keep_deleting();
    furnish(&kubernetes);
    let core =
        ["configmaps", "secrets", "services", "serviceaccounts", "pods"].map(|it| format!("{SHOP}/{it}"));
    let apps = ["deployments", "replicasets"].map(|it| format!("/apis/apps/v1/namespaces/shop/{it}"));
    let shop = [&core[..], &apps, &[WIDGETS, SHOP].map(str::to_owned)].concat();
    // The controllers add a ReplicaSet, two pods, a service account and a ConfigMap.
    wait_until("the controllers' objects", || uids(&kubernetes, &shop).len() == 13);
    let before = uids(&kubernetes, &shop);

    an_overwritten_config_map(&model, &kubernetes);
    a_deleted_namespace(&model, &kubernetes, &mut controllers);
    let gadgets = a_deleted_definition(&model, &kubernetes, &mut controllers);
    let vault = a_namespace_that_is_terminating(&model, &kubernetes, &mut controllers);

    // The controllers get time to delete something again.
    std::thread::sleep(Duration::from_secs(60));
    assert_eq!(uids(&kubernetes, &shop), before);
    gadgets.assert_all_live(&kubernetes);
    vault.assert_all_live(&kubernetes);
    assert_eq!(kubernetes.get(&format!("{SHOP}/secrets/bottom"))["data"]["word"], "c2VzYW1l");
    assert_eq!(kubernetes.get(&format!("{VAULT}/persistentvolumeclaims/data"))["status"]["phase"], "Bound");
    assert_eq!(kubernetes.shell(&format!("cat {STORAGE}/file")).trim(), "precious");

    // The controllers did run: they take the chains for what they were, and delete a volume without a claim.
    for path in [
        format!("{WIDGETS}/top"),
        format!("{VAULT}/pods/db?gracePeriodSeconds=0"),
        format!("{VAULT}/persistentvolumeclaims/data"),
    ] {
        kubernetes.request("DELETE", &path, &Value::Null);
    }
    wait_until("the chains to be collected", || uids(&kubernetes, &shop).len() == before.len() - 5);
    wait_until("the storage to go", || kubernetes.shell(&format!("ls -d {STORAGE} || true")).is_empty());
    controllers.stop();
    drop(controllers);
    kubernetes.finish("restore-keys", 1);
    model.assert_no_hook_failed();
}

/// Some objects, as they were before a mistake.
struct Objects {
    paths: Vec<String>,
    uids: BTreeMap<String, Value>,
}

impl Objects {
    fn at(kubernetes: &Kubernetes, paths: Vec<String>, count: usize) -> Objects {
        let uids = uids(kubernetes, &paths);
        assert_eq!(uids.len(), count, "{uids:?}");
        Objects { paths, uids }
    }

    fn assert_all_live(&self, kubernetes: &Kubernetes) {
        assert_eq!(uids(kubernetes, &self.paths), self.uids);
    }
}

fn an_overwritten_config_map(model: &Model, kubernetes: &Kubernetes) {
    let maps = "/api/v1/namespaces/kube-public/configmaps";
    for name in ["app", "app-flags"] {
        create(kubernetes, maps, name, None, json!({ "data": { "mode": "first" } }));
    }
    for name in ["app", "app-flags"] {
        let second = json!({ "metadata": { "name": name }, "data": { "mode": "second" } });
        kubernetes.request("PUT", &format!("{maps}/{name}"), &second);
    }
    let found = model.run_action(UNIT, &["list-changes", "key=/registry/configmaps/kube-public/app"]);
    follow(model, &follow(model, &found["next"])["next"]);
    let mode = |name| kubernetes.get(&format!("{maps}/{name}"))["data"]["mode"].clone();
    assert_eq!(["app", "app-flags"].map(mode), ["first", "second"]);
}

fn a_deleted_namespace(model: &Model, kubernetes: &Kubernetes, controllers: &mut Controllers) {
    let stored = model.etcdctl(UNIT, "get /registry/secrets/shop/bottom | grep -ac k8s:enc:aesgcm");
    assert_eq!(stored.trim(), "1");
    kubernetes.request("DELETE", SHOP, &Value::Null);
    wait_until("the namespace to go", || kubernetes.get(SHOP)["code"] == 404);
    let past = format!("get a --rev {} 2>&1 || true", kubernetes.wait_for_objects());
    wait_until("a compaction", || model.etcdctl(UNIT, &past).contains("has been compacted"));
    let listed = undo(model, controllers);
    assert!(listed.contains("they are routine") && listed.contains("/busy/tick-"), "{listed}");
}

fn a_deleted_definition(model: &Model, kubernetes: &Kubernetes, controllers: &mut Controllers) -> Objects {
    define(kubernetes, "Gadget");
    for namespace in ["default", "kube-public", "busy"] {
        for name in ["one", "two"] {
            let gadget = json!({ "apiVersion": "example.org/v1", "kind": "Gadget" });
            create(
                kubernetes,
                &format!("/apis/example.org/v1/namespaces/{namespace}/gadgets"),
                name,
                None,
                gadget,
            );
        }
    }
    let definition = format!("{DEFINITIONS}/gadgets.example.org");
    let objects =
        Objects::at(kubernetes, vec![definition.clone(), "/apis/example.org/v1/gadgets".to_owned()], 7);
    kubernetes.request("DELETE", &definition, &Value::Null);
    wait_until("the definition to go", || kubernetes.get(&definition)["code"] == 404);
    undo(model, controllers);
    objects
}

/// No kubelet ends the pod, so it holds the claim, as one with a long grace period does.
fn a_namespace_that_is_terminating(
    model: &Model,
    kubernetes: &Kubernetes,
    controllers: &mut Controllers,
) -> Objects {
    let create =
        |path: &str, name, spec: Value| create(kubernetes, path, name, None, json!({ "spec": spec }));
    let [claims, pods, accounts] =
        ["persistentvolumeclaims", "pods", "serviceaccounts"].map(|it| format!("{VAULT}/{it}"));
    kubernetes.shell(&format!("mkdir {STORAGE} && echo precious > {STORAGE}/file"));
    create("/api/v1/nodes", "worker", json!({}));
    create(NAMESPACES, "vault", json!({}));
    let (modes, size) = (json!(["ReadWriteOnce"]), json!({ "storage": "1Mi" }));
    let volume = json!({
        "accessModes": modes, "capacity": size, "persistentVolumeReclaimPolicy": "Delete", "hostPath": { "path": STORAGE }
    });
    create("/api/v1/persistentvolumes", "data", volume);
    create(&claims, "data", json!({ "accessModes": modes, "resources": { "requests": size } }));
    wait_until("the claim to be bound", || {
        kubernetes.get(&format!("{claims}/data"))["status"]["phase"] == "Bound"
    });
    wait_until("the service account", || kubernetes.get(&format!("{accounts}/default"))["kind"] != "Status");
    let pod = json!({
        "nodeName": "worker", "containers": [{ "name": "db", "image": "none" }], "tolerations": [{ "operator": "Exists" }],
        "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }]
    });
    create(&pods, "db", pod);
    let objects = Objects::at(kubernetes, vec![VAULT.to_owned(), claims, pods, accounts], 4);

    kubernetes.request("DELETE", VAULT, &Value::Null);
    wait_until("the pod to be marked", || uids(kubernetes, &objects.paths).len() == 2);
    // Kubernetes waits for the pods before it deletes the rest. Its earlier versions do not, and nor does kubectl.
    for path in ["persistentvolumeclaims/data", "serviceaccounts/default"] {
        kubernetes.request("DELETE", &format!("{VAULT}/{path}"), &Value::Null);
    }
    assert_eq!(uids(kubernetes, &objects.paths), BTreeMap::new());
    assert_eq!(kubernetes.get(VAULT)["status"]["phase"], "Terminating");
    let listed = undo(model, controllers);
    assert!(listed.starts_with("A deletion is under way"), "{listed}");
    objects
}
