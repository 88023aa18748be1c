//! Several applications on `etcd-client` change their requests at the same time.

use crate::NEXT;
use crate::sim::{Active, Model, test_charm, wait_until};

const APPLICATIONS: [&str; 3] = ["shop", "stock", "billing"];

/// Sets a key in every application's databag while etcd's unit is busy, as it is during any slow hook on its machine.
/// Returns how often etcd restarts for that.
fn restarts_for(model: &Model, setting: fn(&str) -> String) -> usize {
    let before = model.restarts("etcd/0");
    let hold = "touch /run/busy; timeout 300 sh -c 'while [ -e /run/busy ]; do sleep 0.1; done'";
    let mut busy = model.start(&["exec", "--unit", "etcd/0", "--", hold]);
    wait_until("a busy unit", || model.attempt(&["ssh", "etcd/0", "ls /run/busy"]).status.success());
    for name in APPLICATIONS {
        let set = format!("relation-set -r $(relation-ids etcd-client) --app {}", setting(name));
        model.exec(&format!("{name}/0"), &set);
    }
    model.shell("etcd/0", "rm /run/busy");
    busy.wait().unwrap();
    model.wait_all_idle();
    model.settle(1);
    model.restarts("etcd/0") - before
}

#[test]
fn requests_and_withdrawals_that_are_there_together_cause_one_restart() {
    let model = Model::new(NEXT.without_waking());
    let options = ["--config", "certificate_authority=internal", "--config", "client_access=by_role"];
    model.deploy_etcd_with(1, &options);
    for name in APPLICATIONS {
        model.run(&["deploy", &test_charm("requirer"), name, "--config", "version=0"]);
        model.integrate(name, "etcd:etcd-client");
    }
    for name in APPLICATIONS {
        model.wait_for(name, Active, &format!("User {name}"));
    }
    model.wait_all_idle();
    let granted = || {
        let clients = model.run_action("etcd/0", &["list-clients"]);
        clients["output"].as_str().unwrap().matches(": etcd-client").count()
    };
    assert_eq!(granted(), APPLICATIONS.len());

    assert_eq!(restarts_for(&model, |_| "prefix=".to_owned()), 1);
    assert_eq!(granted(), 0);
    assert_eq!(restarts_for(&model, |name| format!("prefix=/{name}/")), 1);
    assert_eq!(granted(), APPLICATIONS.len());
    model.assert_no_hook_failed();
}
