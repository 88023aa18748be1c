//! Somebody has deleted too much, and `list-changes` and `restore-keys` bring only that back.

mod long;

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
    for words in ["/limits/a 1", "/limits/b 1", "/limits/gone 1"] {
        put(&model, words);
    }
    model.etcdctl(UNIT, "del /limits/gone");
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
        told.contains("100000 are gone") && told.contains("1 is left out, since it has a lease"),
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

    let one = ["restore-keys", "key=/app/users/000001", &format!("revision={last}"), "confirm=true"];
    assert_eq!(model.run_action(UNIT, &one)["changed"], "nothing");
    let overwritten = model.run_action(UNIT, &[&one[..], &["overwrite=true"]].concat());
    assert_eq!(overwritten["put"], "1");
    follow(&model, &follow(&model, &overwritten["undo"])["next"]);
    assert_eq!(model.get(UNIT, "/app/users/000001"), "changed");
    one_overwritten_key_comes_back_alone(&model);
    edits_of_keys_in_the_full_backup_are_undone(&model);
    bad_input_changes_nothing(&model, &last);
    model.assert_no_hook_failed();
}

fn one_overwritten_key_comes_back_alone(model: &Model) {
    for words in ["/app/mode sound", "/app/mode-flags old", "/app/mode broken", "/app/mode-flags wanted"] {
        put(model, words);
    }
    let history = model.run_action(UNIT, &["list-changes", "key=/app/mode"]);
    assert_eq!(text(&history["output"]).matches("before it: juju run").count(), 1, "{history}");
    let preview = follow(model, &history["next"]);
    assert!(!format!("{history}{preview}").contains("broken"), "{history}{preview}");
    follow(model, &preview["next"]);
    assert_eq!(["/app/mode", "/app/mode-flags"].map(|key| model.get(UNIT, key)), ["sound", "wanted"]);
}

/// The full backup has these keys, and in its history one that was deleted.
fn edits_of_keys_in_the_full_backup_are_undone(model: &Model) {
    model.etcdctl(UNIT, "txn < <(echo; printf 'put /limits/%s 2\\n' a b gone; echo; echo)");
    let found = model.run_action(UNIT, &["list-changes", "prefix=/limits/"]);
    let listed = text(&found["output"]);
    assert!(listed.contains("2 edited") && listed.contains("1 was created with them"), "{listed}");
    put(model, "/limits/b 3");
    follow(model, &follow(model, &found["next"])["next"]);
    assert_eq!(["/limits/a", "/limits/b", "/limits/gone"].map(|key| model.get(UNIT, key)), ["1", "3", "2"]);
}

fn bad_input_changes_nothing(model: &Model, revision: &str) {
    let (revision, before) = (format!("revision={revision}"), put(model, "mark 1"));
    let cases: [(&[&str], &str); 12] = [
        (&["prefix=/app/", &revision, "edits=true"], "edits=true needs through="),
        (&["prefix=''", &revision], "say which keys"),
        (&["namespace=never", &revision], "the namespace never had no keys"),
        (&["prefix=/app/"], "say from when"),
        (&["key=/app/never", &revision], "did not exist at revision"),
        (&["key=/app/a", "prefix=/app/", &revision], "give key without prefix"),
        (&[&revision, "through=soon"], "accepted: a revision, or latest"),
        (&[&revision, "through=1"], "is not after revision"),
        (&["prefix=/app/other", &revision, "through=999999999"], "the log lacks revision"),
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
