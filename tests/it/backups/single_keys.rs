//! Somebody has deleted too much, and `list-changes` and `restore-keys` bring only that back.

use serde_json::Value;

use super::{cluster, put, text};
use crate::PRESENT;
use crate::sim::{Model, wait_until};

const UNIT: &str = "etcd/0";
const KEYS: usize = 100_000;
/// Puts so many keys, whose values end with a newline and are no text.
const FILL: &str = r#"cd /var/snap/etcd/common && python3 - <<'END'
import base64, http.client, json, ssl
tls = ssl.create_default_context(cafile="ca.crt")
tls.load_cert_chain("client.crt", "client.key")
etcd, code = http.client.HTTPSConnection("127.0.0.1:2379", context=tls), lambda it: base64.b64encode(it).decode()
for first in range(0, 100_000, 125):
    pairs = [{"key": code(b"/app/users/%06d" % n), "value": code(b"\xff\0%d\n" % n)} for n in range(first, first + 125)]
    etcd.request("POST", "/v3/kv/txn", json.dumps({"success": [{"request_put": pair} for pair in pairs]}))
    assert json.load(etcd.getresponse())["succeeded"]
END"#;

fn with_store(model: Model) -> Model {
    model.settle(1);
    model.shell(UNIT, "mkdir /srv/backups");
    model.configure("backup_directory=/srv/backups").settle(1);
    model.await_backups(UNIT, "restorable");
    model
}

/// The words of a command that an action has printed, from the action's name on.
fn words(command: &Value) -> Vec<&str> {
    let all = text(command).strip_prefix("juju run etcd/0 ").unwrap_or_else(|| panic!("{command}"));
    all.split(' ').filter(|word| !word.starts_with("--wait")).collect()
}

fn follow(model: &Model, command: &Value) -> Value {
    model.run_action(UNIT, &words(command))
}

#[test]
fn many_plain_keys_come_back_under_by_role_and_can_be_taken_back() {
    let model = cluster(PRESENT, 1, &[]);
    model.settle(1);
    assert!(model.failing_action(UNIT, &["list-changes"]).contains("has no store"));
    model.shell(UNIT, FILL);
    model.configure("client_access=by_role");
    let model = with_store(model);
    wait_until("users", || model.action(UNIT, &["health"]).0["access"].to_string().contains("by_role"));
    assert!(model.etcdctl(UNIT, "user list").contains("root"));
    let contents = || model.etcdctl(UNIT, "--command-timeout 60s get /app/users/ --prefix | sha256sum");
    let count = || model.etcdctl(UNIT, "--command-timeout 60s get /app/users/ --prefix --keys-only | wc -w");
    let before = contents();
    let lease = model.etcdctl(UNIT, "lease grant 3000").split(' ').nth(1).unwrap().to_owned();
    let last = put(&model, &format!("/app/users/session here --lease {lease}"));
    model.etcdctl(UNIT, "--command-timeout 60s del /app/users/ --prefix");
    model.etcdctl(UNIT, &format!("compact {}", put(&model, "/app/other meanwhile")));

    let found = model.run_action(UNIT, &["list-changes"]);
    assert_eq!(found["revision-before"], *last, "{found}");
    let preview = follow(&model, &found["next"]);
    let told = text(&preview["output"]);
    assert!(
        told.contains("100000 are gone") && told.contains("1 are left out, since they have a lease"),
        "{told}"
    );
    assert_eq!(count().trim(), "0");

    let mut killer = model.kill_when(
        UNIT,
        ". /etc/profile.d/etcd.sh; sleep 0.1; etcdctl get /app/users/000000 | grep -qa users",
    );
    model.failing_action(UNIT, &words(&preview["next"]));
    assert!(killer.wait().unwrap().success());
    assert!((1..KEYS).contains(&count().trim().parse().unwrap()));
    let done = follow(&model, &preview["next"]);
    assert_eq!((contents(), model.get(UNIT, "/app/other")), (before, "meanwhile".to_owned()), "{done}");

    // A client's write stays, even if it has the value that was put back.
    put(&model, "/app/users/000001 changed");
    model.etcdctl(UNIT, "put /app/users/000002 < <(printf '\\xff\\x002\\n')");
    let undo = follow(&model, &done["undo"]);
    assert!(undo["changed"] == "nothing" && text(&undo["output"]).contains("2 were written since"), "{undo}");
    assert_eq!(follow(&model, &undo["next"])["changed"], format!("{} keys were taken back", KEYS - 2));
    assert_eq!(count().trim(), "2");

    let one = ["restore-keys", "prefix=/app/users/000001", &format!("revision={last}"), "confirm=true"];
    assert_eq!(model.run_action(UNIT, &one)["changed"], "nothing");
    let overwritten = model.run_action(UNIT, &[&one[..], &["overwrite=true"]].concat());
    assert_eq!(overwritten["put"], "1");
    follow(&model, &follow(&model, &overwritten["undo"])["next"]);
    assert_eq!(model.get(UNIT, "/app/users/000001"), "changed");
    bad_input_changes_nothing(&model, &last);
    model.assert_no_hook_failed();
}

fn bad_input_changes_nothing(model: &Model, revision: &str) {
    let (revision, before) = (format!("revision={revision}"), put(model, "mark 1"));
    let cases: [(&[&str], &str); 6] = [
        (&["prefix=''", &revision], "say which keys"),
        (&["namespace=never", &revision], "the namespace never had no keys"),
        (&["prefix=/app/"], "say from when"),
        (&["prefix=/app/", "time=2020-01-01T00:00:00Z"], "nothing was changed"),
        (&["prefix=/app/", "revision=999999999"], "nothing was changed"),
        (&["prefix=/app/", &revision, "undo=true"], "is left to take back"),
    ];
    for (words, why) in cases {
        let said = model.failing_action(UNIT, &[&["restore-keys", "confirm=true"], words].concat());
        assert!(said.contains(why), "{words:?}: {said}");
    }
    let said = model.failing_action(UNIT, &["list-changes", "since=9h", "until=8h"]);
    assert!(said.contains("no log of that time"), "{said}");
    assert_eq!(put(model, "mark 2").parse(), Ok(before.parse::<u64>().unwrap() + 1));
}

mod long {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use serde_json::json;

    use super::*;
    use crate::NEXT;
    use crate::sim::Kubernetes;

    const SHOP: &str = "/api/v1/namespaces/shop";
    const WIDGETS: &str = "/apis/example.org/v1/namespaces/shop/widgets";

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

    fn furnish(kubernetes: &Kubernetes) {
        let create = |path: &str, name, owner, object| create(kubernetes, path, name, owner, object);
        let version = json!({ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": { "type": "object" } } });
        let names = json!({ "plural": "widgets", "kind": "Widget" });
        let kind = json!({ "spec": { "group": "example.org", "scope": "Namespaced", "names": names, "versions": [version] } });
        create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "widgets.example.org", None, kind);
        create("/api/v1/namespaces", "shop", None, json!({}));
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
        let (map, other) = (
            create(&maps, "middle", Some(&top), json!({})),
            create(&secrets, "middle", Some(&top), secret()),
        );
        create(&secrets, "bottom", Some(&map), secret());
        create(&maps, "bottom", Some(&other), json!({}));
    }

    /// The UID of the namespace and of each of its objects that is not being deleted.
    fn uids(kubernetes: &Kubernetes) -> BTreeMap<String, Value> {
        let core =
            ["configmaps", "secrets", "services", "serviceaccounts", "pods"].map(|it| format!("{SHOP}/{it}"));
        let apps = ["deployments", "replicasets"].map(|it| format!("/apis/apps/v1/namespaces/shop/{it}"));
        let mut all = BTreeMap::new();
        for path in core.into_iter().chain(apps).chain([WIDGETS, SHOP].map(str::to_owned)) {
            let answer = kubernetes.request("GET", &path, &Value::Null);
            let objects = answer["items"].as_array().cloned().unwrap_or(vec![answer]);
            let living = objects
                .iter()
                .map(|it| &it["metadata"])
                .filter(|it| it["uid"].is_string() && it["deletionTimestamp"].is_null());
            all.extend(living.map(|it| (format!("{path}/{}", text(&it["name"])), it["uid"].clone())));
        }
        all
    }

    #[test]
    fn three_commands_bring_back_a_namespace_while_another_is_written() {
        let model = with_store(cluster(NEXT, 1, &[]));
        let kubernetes = Kubernetes::deploy_with(&model, "--etcd-compaction-interval=5s");
        let controllers = kubernetes.start_controllers();
        furnish(&kubernetes);
        // The controllers add a ReplicaSet, two pods, a service account and a ConfigMap.
        wait_until("the controllers' objects", || uids(&kubernetes).len() == 13);
        let before = uids(&kubernetes);
        let stored = model.etcdctl(UNIT, "get /registry/secrets/shop/bottom | grep -ac k8s:enc:aesgcm");
        assert_eq!(stored.trim(), "1");

        kubernetes.request("DELETE", SHOP, &Value::Null);
        wait_until("the namespace to go", || kubernetes.request("GET", SHOP, &Value::Null)["code"] == 404);
        let past = format!("get a --rev {} 2>&1 || true", kubernetes.wait_for_objects());
        wait_until("a compaction", || model.etcdctl(UNIT, &past).contains("has been compacted"));

        let found = model.run_action(UNIT, &["list-changes"]);
        let preview = follow(&model, &found["next"]);
        eprintln!("{}\n{}", text(&found["output"]), text(&preview["output"]));
        assert!(text(&preview["output"]).contains("Stop every kube-controller-manager"));
        controllers.stop();
        follow(&model, &preview["next"]);
        let controllers = kubernetes.start_controllers();
        std::thread::sleep(Duration::from_secs(60));
        assert_eq!(uids(&kubernetes), before);
        let secret = kubernetes.request("GET", &format!("{SHOP}/secrets/bottom"), &Value::Null);
        assert_eq!(secret["data"]["word"], "c2VzYW1l");

        // The controllers did run, and take the chains for what they were.
        kubernetes.request("DELETE", &format!("{WIDGETS}/top"), &Value::Null);
        wait_until("the chains to be collected", || uids(&kubernetes).len() == before.len() - 5);
        controllers.stop();
        kubernetes.finish("restore-keys", 1);
        model.assert_no_hook_failed();
    }
}
