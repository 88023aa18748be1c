//! Changes for which Juju runs no hook: a reset option under Juju 4.0, and the grant or removal of a secret.

use crate::backups::cluster;
use crate::sim::{Active, run_script};
use crate::{NEWEST, PRESENT};

const UNIT: &str = "etcd/0";

#[test]
fn an_option_that_is_reset_under_juju_4_0_takes_effect_in_the_next_update_status() {
    let model = cluster(NEWEST.without_waking(), 1, &["port=2479"]);
    model.settle(1);
    // The first check is the daily one, and the second prepares the fast path.
    for _ in 0..2 {
        model.check(UNIT).wait_idle(UNIT);
    }
    let listens_on = |port: &str| model.etcdctl(UNIT, "member list").contains(&format!(":{port}, "));
    model.run(&["config", "etcd", "--reset", "port"]);
    model.check(UNIT).settle(1);
    assert!(listens_on("2379"), "the reset was ignored");
    model.configure("port=2479").check(UNIT).settle(1);
    assert!(listens_on("2479"), "the earlier value was ignored");
    model.assert_no_hook_failed();
}

#[test]
fn a_key_is_used_as_soon_as_it_is_granted_and_each_unreadable_secret_has_its_remedy() {
    let home = tempfile::tempdir().unwrap();
    let recipient = run_script(home.path(), "age-keygen -o key 2>/dev/null; age-keygen -y key", &[]);
    let model = cluster(PRESENT.without_waking(), 1, &[&format!("backup_recipients={}", recipient.trim())]);
    model.settle(1);
    let key = format!("key#file={}", home.path().join("key").display());
    let secret = model.run(&["add-secret", "backup-key", &key]);
    let grant = format!("juju grant-secret {} etcd", secret.trim());
    model.configure(&format!("backup_identity={}", secret.trim())).wait_for(UNIT, Active, &grant);
    model.run_action(UNIT, &["create-backup"]);
    let restore = ["restore", "backup-id=latest", "check=true"];
    let refusal = model.failing_action(UNIT, &restore);
    assert!(refusal.contains("encrypted"), "{refusal}");

    model.paste(&grant);
    model.run_action(UNIT, &restore);
    model.run_action(UNIT, &["verify-backup"]);

    model.run(&["remove-secret", "backup-key"]);
    model.check(UNIT).wait_for(UNIT, Active, "add the key again with juju add-secret");
    model.configure("backup_identity=secret:zzzzzzzzzzzzzzzzzzzz");
    model.wait_for(UNIT, Active, "(the ID is not valid): use an ID from juju secrets");
    model.assert_no_hook_failed();
}
