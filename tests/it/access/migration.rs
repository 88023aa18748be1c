//! After a refresh from the Python charm, `client_authority=auto` ends the access of the server CA's clients.

use crate::OLD_ETCD;
use crate::network::address;
use crate::sim::{Active, DATA, Model, Writer, wait_until};
use crate::taking_over::{take_over, with_earlier_charm};

const FIRST_NOTICE: &str = "related applications will get new client certificates on ";
const SECOND_NOTICE: &str = "client certificates from the server CA will stop working on ";

#[test]
fn a_refreshed_cluster_locks_a_removed_application_out_after_two_notices() {
    let model = with_earlier_charm(OLD_ETCD.without_waking(), 1);
    model.make_consumer("removed");
    let writer = Writer::deploy(&model);
    model.shell("removed/0", &format!("cp -r {DATA} /root/kept"));
    let before = model.told("consumer/0", "db");
    take_over(&model);
    model.remove_relation("removed", "etcd");
    model.configure("ca_change_delay=0").wait_for("etcd", Active, FIRST_NOTICE);
    for action in ["health", "checkup"] {
        let results = model.action("etcd/0", &[action]).0.to_string();
        for mode in ["own", "relation"] {
            assert!(results.contains(&format!("juju config etcd client_authority={mode}")), "{results}");
        }
    }

    model.configure("client_authority=relation");
    wait_until("the notice to end", || !model.shown("etcd/0").contains(FIRST_NOTICE));
    let_notice_pass(&model, "switch-notice-since");
    model.reset("client_authority").wait_for("etcd", Active, FIRST_NOTICE);
    model.wait_all_idle();
    assert_eq!(model.told("consumer/0", "db"), before);

    let_notice_pass(&model, "switch-notice-since");
    model.wait_for("etcd", Active, SECOND_NOTICE);
    model.wait_all_idle();
    assert_ne!(model.told("consumer/0", "db"), before);
    assert!(gets_in(&model, "consumer/0", DATA));
    assert!(gets_in(&model, "removed/0", "/root/kept"));
    writer.assert_working();

    let_notice_pass(&model, "drop-notice-since");
    model.settle(1);
    assert!(!gets_in(&model, "removed/0", "/root/kept"));
    assert!(gets_in(&model, "consumer/0", DATA));
    assert!(!model.shown("etcd/0").contains("certificates"), "{}", model.shown("etcd/0"));
    writer.assert_working();
    writer.pause().verify();
    model.assert_no_hook_failed();
}

/// Moves the start of a notice 14 days back, and runs a check. That must be a full one, as it is when the time has come.
fn let_notice_pass(model: &Model, key: &str) {
    model.wait_all_idle();
    let backdate = format!("relation-set -r $(relation-ids cluster) {key}=$(date -d '14 days ago' +%s)");
    model.exec("etcd/0", &format!("{backdate} && rm -f /run/etcd-charm.status"));
    model.check_all().wait_all_idle();
}

fn gets_in(model: &Model, unit: &str, directory: &str) -> bool {
    let curl = "curl -fsS --noproxy '*' --cacert ca.crt --cert client.crt --key client.key";
    let line = format!("cd {directory} && {curl} https://{}:2379/version", address(model, "etcd/0"));
    model.attempt(&["ssh", unit, &line]).status.success()
}
