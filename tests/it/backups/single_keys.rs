//! Somebody has deleted too much, and `list-changes` and `restore-keys` bring only that back.

mod get;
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
    add_store(&model);
    model
}

fn add_store(model: &Model) {
    model.shell(UNIT, "mkdir /srv/backups");
    model.configure("backup_directory=/srv/backups").settle(1);
    model.await_backups(UNIT, "restorable");
}

/// The words of a command that an action has printed, from the action's name on.
fn words(command: &Value) -> Vec<&str> {
    let all = text(command).strip_prefix("juju run etcd/0 ").unwrap_or_else(|| panic!("{command}"));
    all.split(' ').filter(|word| !word.starts_with("--wait")).collect()
}

fn follow(model: &Model, command: &Value) -> Value {
    model.run_action(UNIT, &words(command))
}

fn one_overwritten_key_comes_back_alone(model: &Model) {
    for words in ["/app/mode sound", "/app/mode-flags old", "/app/mode broken", "/app/mode-flags wanted"] {
        put(model, words);
    }
    let history = model.run_action(UNIT, &["list-changes", "key=/app/mode"]);
    assert_eq!(
        text(&history["output"]).matches("to restore the earlier value: juju run").count(),
        1,
        "{history}"
    );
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
    assert!(listed.contains("2 edited") && listed.contains("still exist:\n    /limits/gone"), "{listed}");
    put(model, "/limits/b 3");
    follow(model, &follow(model, &found["next"])["next"]);
    assert_eq!(["/limits/a", "/limits/b", "/limits/gone"].map(|key| model.get(UNIT, key)), ["1", "3", "2"]);
}

fn bad_input_changes_nothing(model: &Model, revision: &str) {
    let (revision, before) = (format!("revision={revision}"), put(model, "mark 1"));
    let cases: [(&[&str], &str); 12] = [
        (&["prefix=/app/", &revision, "edits=true"], "edits=true needs through="),
        (&["prefix=''", &revision], "specify prefix="),
        (&["namespace=never", &revision], "the namespace never had no keys"),
        (&["prefix=/app/"], "specify revision="),
        (&["key=/app/never", &revision], "did not exist at revision"),
        (&["key=/app/a", "prefix=/app/", &revision], "key cannot be combined with prefix"),
        (&[&revision, "through=soon"], "accepted: a revision, or latest"),
        (&[&revision, "through=1"], "is not after revision"),
        (&["prefix=/app/other", &revision, "through=999999999"], "the log lacks revision"),
        (&["prefix=/app/", "time=2020-01-01T00:00:00Z"], "nothing was changed"),
        (&["prefix=/app/", "revision=999999999"], "nothing was changed"),
        (&["prefix=/app/", &revision, "undo=true"], "is left to roll back"),
    ];
    for (words, why) in cases {
        let said = model.failing_action(UNIT, &[&["restore-keys", "confirm=true"], words].concat());
        assert!(said.contains(why), "{words:?}: {said}");
    }
    let said = model.failing_action(UNIT, &["list-changes", "since=9h", "until=8h"]);
    assert!(said.contains("no change log for that period"), "{said}");
    assert_eq!(put(model, "mark 2").parse(), Ok(before.parse::<u64>().unwrap() + 1));
}
