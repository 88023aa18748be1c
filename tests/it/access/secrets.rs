//! The secrets that answer consumers on `etcd-client`, where Juju refuses what the leader asks for.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::PRESENT;
use crate::sim::{Active, Model, wait_until};

const TOOLS: &str = "/var/lib/juju/tools/unit-etcd-0";

/// Runs these lines of shell in front of a hook tool; without any, it is the plain tool again.
fn put_before(model: &Model, tool: &str, lines: &str) {
    let script = format!("#!/bin/sh\n{lines}\nexec {TOOLS}/real/{tool} \"$@\"");
    let keep = format!("[ -e real/{tool} ] || ln -s \"$(readlink -f {tool})\" real/{tool}");
    model.shell(
        "etcd/0",
        &format!("cd {TOOLS}; mkdir -p real; {keep}; rm {tool}; cat >{tool} <<'END'\n{script}\nEND\nchmod +x {tool}"),
    );
}

/// The ids of the secrets that answer requests.
fn answers(model: &Model) -> Vec<String> {
    let all: Value = serde_json::from_str(&model.run(&["secrets", "--format=json"])).unwrap();
    let is_answer =
        |secret: &Value| secret["label"].as_str().is_some_and(|it| it.starts_with("etcd-client."));
    let own =
        all.as_object().unwrap().iter().filter(|(_, secret)| secret["owner"] == "etcd" && is_answer(secret));
    own.map(|(id, _)| id.clone()).collect()
}

#[test]
fn the_leader_gets_past_what_juju_refuses_and_nothing_piles_up() {
    let model = Model::with_quick_retries(PRESENT);
    model.deploy_etcd_with(
        1,
        &["--config", "certificate_authority=internal", "--config", "client_access=by_role"],
    );
    model.deploy_charm("requirer", "shop");
    model.settle(1);

    // The relation is removed while the leader answers, and this Juju's goal state does not say so.
    put_before(&model, "goal-state", &format!("{TOOLS}/real/goal-state \"$@\" | sed s/broken/joined/; exit"));
    put_before(&model, "secret-grant", "touch /tmp/granting; until [ -e /tmp/go ]; do sleep 0.1; done");
    model.integrate("shop", "etcd:etcd-client");
    wait_until("the grant", || model.attempt(&["ssh", "etcd/0", "ls /tmp/granting"]).status.success());
    model.remove_relation("shop", "etcd:etcd-client");
    model.shell("etcd/0", "touch /tmp/go");
    wait_until("Juju's refusal", || model.log().contains("which is not alive"));
    wait_until("the end of the relation", || {
        !model.run(&["status", "--relations"]).contains("etcd:etcd-client")
    });
    model.settle(1);
    assert_eq!(answers(&model), [""; 0]);

    // An older Juju refuses a long value.
    put_before(
        &model,
        "secret-add",
        "for last; do :; done; ! grep -q tls-ca $last || { echo ERROR too large >&2; exit 2; }",
    );
    model.integrate("shop", "etcd:etcd-client");
    model.wait_for("etcd/0", Active, "shop is not served: cannot use secret-add: too large");
    model.check_all().wait_all_idle();
    assert_eq!(answers(&model), [""; 0]);
    put_before(&model, "secret-add", "");
    model.check_all().wait_for("shop", Active, "User shop");

    // The user's secret has the URLs.
    model.configure("port=2479");
    wait_until("only the newest revisions to be left", || {
        model.check_all().wait_all_idle();
        let revisions = |id: &String| {
            let shown = model.run(&["show-secret", id, "--revisions", "--format=json"]);
            let shown = serde_json::from_str::<Value>(&shown).unwrap();
            Vec::from_iter(
                shown[id]["revisions"].as_array().unwrap().iter().map(|it| it["revision"].as_u64()),
            )
        };
        answers(&model).iter().flat_map(revisions).collect::<BTreeSet<_>>() == [Some(1), Some(2)].into()
            && answers(&model).iter().all(|id| revisions(id).len() == 1)
    });
}
