//! The secrets that answer consumers on `etcd-client`, where Juju refuses what the leader asks for.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::NEXT;
use crate::sim::{Active, Kind, Model, wait_until};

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

/// One unit of etcd, and a consumer that is not related yet.
fn model_with_shop(kind: Kind) -> Model {
    let model = Model::with_quick_retries(kind.without_waking());
    model.deploy_etcd_with(
        1,
        &["--config", "certificate_authority=internal", "--config", "client_access=by_role"],
    );
    model.deploy_charm("requirer", "shop");
    model.settle(1);
    model
}

fn wait_for_file(model: &Model, path: &str) {
    wait_until(path, || model.attempt(&["ssh", "etcd/0", &format!("ls {path}")]).status.success());
}

fn wait_until_unrelated(model: &Model) {
    wait_until("the end of the relation", || {
        !model.run(&["status", "--relations"]).contains("etcd:etcd-client")
    });
    model.settle(1);
}

/// Juju 4.0 also rejects a hook that adds a secret and removes it again.
#[test]
fn the_leader_gets_past_what_juju_refuses_and_nothing_piles_up() {
    let model = model_with_shop(Kind { juju: "4.0", ..NEXT });

    // The relation is removed while the leader answers, and this Juju's goal state does not say so.
    put_before(&model, "goal-state", &format!("{TOOLS}/real/goal-state \"$@\" | sed s/broken/joined/; exit"));
    put_before(&model, "secret-grant", "touch /tmp/granting; until [ -e /tmp/go ]; do sleep 0.1; done");
    model.integrate("shop", "etcd:etcd-client");
    wait_for_file(&model, "/tmp/granting");
    model.remove_relation("shop", "etcd:etcd-client");
    model.shell("etcd/0", "touch /tmp/go");
    wait_until("Juju's refusal", || model.log().contains("which is not alive"));
    wait_until_unrelated(&model);
    assert_eq!(answers(&model), [""; 0]);

    // The request ends after a hook has added only one of its secrets.
    put_before(&model, "secret-add", "case $* in *.user*) echo ERROR no space >&2; exit 1; esac");
    model.integrate("shop", "etcd:etcd-client");
    model.wait_for("etcd/0", Active, "shop is not served: cannot use secret-add: no space");
    model.check_all().wait_all_idle();
    assert_eq!(answers(&model).len(), 1);
    put_before(&model, "secret-add", "");
    put_before(&model, "secret-grant", "echo ERROR no grant >&2; exit 1");
    model.check_all().wait_all_idle();
    assert_eq!(answers(&model).len(), 2, "the next attempt uses the secret that exists");
    // Juju 3.6 keeps the secrets of a hook that it rejects, although the access list may not have their request.
    model.exec("etcd/0", "secret-add --label etcd-client.4000000000000000.user username=unknown");
    model.remove_relation("shop", "etcd:etcd-client");
    wait_until_unrelated(&model);
    assert_eq!(answers(&model), [""; 0]);
    put_before(&model, "secret-grant", "");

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

#[test]
fn a_consumer_learns_of_a_change_that_happens_during_secret_remove() {
    let model = model_with_shop(NEXT);
    model.integrate("shop", "etcd:etcd-client").wait_for("shop", Active, "User shop");
    model.settle(1);
    let uris = || {
        let uris_in = |id: &String| {
            let shown = model.run(&["show-secret", id, "--reveal", "--format=json"]);
            let shown = serde_json::from_str::<Value>(&shown).unwrap();
            shown[id]["content"]["Data"]["uris"].as_str().map(ToOwned::to_owned)
        };
        answers(&model).iter().find_map(uris_in).unwrap()
    };
    let of_first_member = uris();

    // A second member makes the first revision unused. It leaves again while the leader is in the hook about that.
    let hold = "touch /tmp/removing; until [ -e /tmp/go ]; do sleep 0.1; done";
    put_before(&model, "is-leader", &format!("if [ \"$JUJU_HOOK_NAME\" = secret-remove ]; then {hold}; fi"));
    model.add_units(1);
    wait_for_file(&model, "/tmp/removing");
    assert_eq!(uris().split(',').count(), 2);
    model.run(&["remove-unit", "etcd/1", "--no-prompt"]);
    wait_until("the second member to leave", || model.member_ids("etcd/0").len() == 1);
    model.shell("etcd/0", "touch /tmp/go");
    model.settle(1);
    assert_eq!(uris(), of_first_member);

    // The hook also leaves the cache and the fast path's record as they are.
    let files = "stat -c '%i %y' /run/etcd-charm.secrets/answers /run/etcd-charm.status";
    let hook = format!(
        "JUJU_DISPATCH_PATH=hooks/secret-remove JUJU_SECRET_ID=secret:{} JUJU_SECRET_REVISION=1 ./dispatch",
        "0".repeat(20)
    );
    let unchanged = format!("before=$({files}) && {hook} >&2 && test \"$({files})\" = \"$before\"");
    // The first check of the day leaves no record.
    model.check_all().check_all();
    model.exec("etcd/0", &unchanged);

    model.remove_relation("shop", "etcd:etcd-client");
    wait_until_unrelated(&model);
    assert_eq!(answers(&model), [""; 0]);

    // A full check removes a secret that an earlier hook has left behind, but not the charm's own secrets.
    model.exec("etcd/0", "secret-add --label etcd-client.4000000000000000.tls tls=unknown");
    model.exec("etcd/0", "rm -f /run/etcd-charm.status && hooks/update-status");
    assert_eq!(answers(&model), [""; 0]);
    model.exec("etcd/0", "secret-info-get --label certificate-authority");
    model.exec("etcd/0", "secret-info-get --label sealing-key");
    model.assert_no_hook_failed();
}
