//! Mistakes among many keys that are not those of Kubernetes.

use crate::backups::single_keys::*;

#[test]
fn many_plain_keys_come_back_under_by_role_and_can_be_taken_back() {
    let model = cluster(PRESENT.without_waking(), 1, &["backup_directory=none"]);
    model.settle(1);
    assert!(model.failing_action(UNIT, &["list-changes"]).contains("has no backup store"));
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
        told.contains("100000 will be restored") && told.contains("1 will be skipped (attached to a lease)"),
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
    assert!(
        undo["changed"] == "nothing" && text(&undo["output"]).contains("2 will be skipped (changed since"),
        "{undo}"
    );
    assert_eq!(follow(&model, &undo["next"])["changed"], format!("{} keys were rolled back", KEYS - 2));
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

/// Writes 10,000 keys among 50,000 others, and deletes them again. Half of them are written just before that.
const SCATTER: &str = r#"cd /var/snap/etcd/common && python3 - <<'END'
import base64, http.client, json, ssl
tls = ssl.create_default_context(cafile="ca.crt")
tls.load_cert_chain("client.crt", "client.key")
etcd = http.client.HTTPSConnection("127.0.0.1:2379", context=tls)
def send(operation, numbers):
    for first in range(0, len(numbers), 100):
        keys = [base64.b64encode(b"/app/%05d" % n).decode() for n in numbers[first:first + 100]]
        etcd.request("POST", "/v3/kv/txn", json.dumps({"success": [{operation: {"key": key}} for key in keys]}))
        assert json.load(etcd.getresponse())["succeeded"]
send("request_put", range(60_000))
send("request_delete_range", range(0, 30_000, 6))
send("request_put", range(30_000, 60_000, 6))
send("request_delete_range", range(30_000, 60_000, 6))
END"#;

#[test]
fn scattered_keys_are_restored_in_few_transactions() {
    let model = with_store(cluster(PRESENT.without_waking(), 1, &[]));
    model.shell(UNIT, SCATTER);
    let revision = || put(&model, "mark 1").parse::<i64>().unwrap();
    let before = revision();
    let found = model.run_action(UNIT, &["list-changes"]);
    let done = model.run_action(UNIT, &[&words(&found["next"])[..], &["confirm=true"]].concat());
    assert_eq!(done["changed"], "10000 keys were restored");
    let transactions = revision() - before - 1;
    assert!(transactions <= 500, "{transactions} transactions");
}
