//! The internal CA: no relation, and no dependence on any single unit.

use crate::incidents::assert_as_documented;
use crate::on_kinds;
use crate::sim::{Kind, Model, Writer};

on_kinds!(certificates_come_from_the_application_itself: OLD; ALL);

const COMMON: &str = "/var/snap/etcd/common";

fn certificates_come_from_the_application_itself(kind: Kind) {
    let model = Model::with_quick_retries(kind.without_waking());
    model.deploy_etcd(1);
    model.wait_all_blocked("Missing relation");
    assert_as_documented(&model, "etcd/0", "A missing relation");
    let steps = model.run_action("etcd/0", &["checkup"])["steps"].to_string();
    assert!(steps.starts_with("\"1. certificates: Missing relation"), "{steps}");
    assert!(!steps.contains("can connect"), "{steps}");
    // The hook is killed repeatedly while it creates the authority and passes it to Juju: the result must
    // still be one authority.
    model.kill_hooks("etcd/0", &["--hook", "config-changed", "--call", "7", "--step", "7", "--after"]);
    model.configure("certificate_authority=internal").settle(1);
    model.assert_hooks_were_killed();
    let authority = || model.shell("etcd/1", &format!("cat {COMMON}/ca.crt"));
    model.add_units(1);
    model.deploy_consumer("consumer");
    model.settle(2);
    model.wait_active("consumer");
    let first = authority();
    let shown = model.run(&["show-unit", "etcd/0"]);
    assert_eq!(shown.contains("authority-key"), kind.juju == "2.9", "later ones have secrets");

    // The unit that created it is removed, and nothing is lost: the next leader signs for a new unit.
    let writer = Writer::start(&model, "consumer/0");
    model.remove_units(&["etcd/0"], 1);
    model.add_units(1).settle(2);
    assert_eq!(authority(), first);
    let mut keys = Vec::new();
    for unit in model.units("etcd") {
        assert_eq!(model.shell(&unit, &format!("cat {COMMON}/ca.crt")), first, "{unit}");
        let files = model.shell(&unit, &format!("stat -c '%a %n' {COMMON}/*.key /var/lib/etcd-charm/*.json"));
        assert!(files.lines().all(|line| line.starts_with("600 ")), "{files}");
        assert!(!files.contains("authority.json"), "Juju has it: {files}");
        keys.push(model.shell(&unit, &format!("sha256sum < {COMMON}/server.key")));
    }
    assert_ne!(keys[0], keys[1], "every unit has its own key");
    writer.stop(2500);
    each_application_is_known_by_a_certificate_of_its_own(&model);
    model.assert_no_hook_failed();
}

/// One for each relation, the same from every unit, and removed with it.
fn each_application_is_known_by_a_certificate_of_its_own(model: &Model) {
    model.make_consumer("other");
    model.assert_known_by_their_own(&["consumer", "other"]);
    let listed =
        || model.run_action("etcd/1", &["list-clients"])["output"].to_string().matches(": db,").count();
    assert_eq!(listed(), 2);
    model.remove_relation("other", "etcd");
    model.wait_all_idle();
    assert_eq!(listed(), 1);
}
