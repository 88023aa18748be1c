//! Bad input of every kind, and the exact answer to each. A unit that was given bad input keeps serving, unchanged.

mod options;

use std::fs;

use serde_json::Value;

use crate::PRESENT;
use crate::bad_archives;
use crate::sim::{Blocked, Model, given};
use options::{FREE, OPTIONS, OPTIONS_OF_JUJU, Row};

const ACTIONS: &[Row] = &[
    (
        &["restore", "time=noon"],
        "time: \"noon\"; accepted: a time with a time zone (2026-12-26T05:00:00Z, 2026-12-26 06:00 +0100), or a relative time such as 30m ago",
    ),
    (&["restore", "time=2026-12-26T05:00:00Z", "revision=5"], "specify either revision= or time=, not both"),
    (
        &["snapshot", "target=backups"],
        "target: backups is not an absolute path; accepted: a path such as /home/ubuntu/etcd-snapshots",
    ),
    (
        &["snapshot", "target=~other/backups"],
        "target: ~other/backups is not an absolute path; accepted: a path such as /home/ubuntu/etcd-snapshots",
    ),
    (
        &["snapshot", "target=/etc/hostname"],
        "target: /etc/hostname is not a directory; choose a directory, or a path where one can be created",
    ),
    (
        &["snapshot", "target=/proc/backups"],
        "target: cannot create the directory /proc/backups; choose one that this unit can write to: No such file or directory (os error 2)",
    ),
    (
        &["snapshot", "keys-version=v2"],
        "keys-version: v2 cannot be saved: the v2 store is disabled; set enable_v2=true if it holds keys, or use keys-version=v3",
    ),
    (&["compact", "revision=abc"], "revision: \"abc\" is not a whole number above 0"),
    (&["compact", "revision=0"], "revision: 0 is not a whole number above 0"),
    (&["compact", "revision=-3"], "revision: -3 is not a whole number above 0"),
    (&["compact", "revision=99999"], "revision: 99999 has not been reached; the current revision is 1"),
    (
        &["recover-quorum", "without=x"],
        "without: x is not another unit of etcd; accepted: unit names, such as etcd/1,etcd/2",
    ),
    (&["downgrade", "check=true", "cancel=true"], "check and cancel cannot both be true"),
];

/// Rejected by Juju itself because of `actions.yaml`.
const ACTIONS_OF_JUJU: &[Row] = &[
    (&["snapshot", "target=5"], "validation failed: (root).target : must be of type string, given 5"),
    (
        &["snapshot", "keys-version=v1"],
        "validation failed: (root).keys-version : must match one of the enum values [\"v3\", \"v2\"], given \"v1\"",
    ),
    (
        &["snapshot", "tarjet=/srv"],
        "validation failed: (root) : additional property \"tarjet\" is not allowed, given {\"tarjet\":\"/srv\"}",
    ),
    (
        &["compact", "revision=1.5"],
        "validation failed: (root).revision : must be of type string or integer, given 1.5",
    ),
    (
        &["compact", "physical=maybe"],
        "validation failed: (root).physical : must be of type boolean, given \"maybe\"",
    ),
    (
        &["restore", "skip-backup=perhaps"],
        "validation failed: (root).skip-backup : must be of type boolean, given \"perhaps\"",
    ),
    (
        &["recover-quorum", "confirm=5"],
        "validation failed: (root).confirm : must be of type boolean, given 5",
    ),
    (
        &["snap-upgrade", "backup=none"],
        "validation failed: (root).backup : must be of type boolean, given \"none\"",
    ),
    (
        &["defrag", "now=true"],
        "validation failed: (root) : additional property \"now\" is not allowed, given {\"now\":true}",
    ),
    (&["snapshots"], "ERROR cannot run \"snapshots\" action: not defined on unit \"etcd/0\" (not found)"),
];

/// What a broken or hostile authority writes: the key, the key whose value it gets (or text that is not PEM),
/// and the resulting status (`blocked  Certificate from easyrsa cannot be used: …`).
const AUTHORITY: &[(&str, Option<&str>, &str)] = &[
    (
        "etcd_0.server.cert",
        None,
        "server certificate: its certificate is not usable PEM: cannot find a PEM certificate in it",
    ),
    ("etcd_0.server.cert", Some("client.cert"), "server certificate: its key belongs to another certificate"),
    (
        "etcd_0.server.key",
        None,
        "server certificate: its key is not usable PEM: cannot read the private key: no items found",
    ),
    ("etcd_0.server.key", Some("client.key"), "server certificate: its key belongs to another certificate"),
    ("ca", None, "server certificate: its CA is not usable PEM: cannot find a PEM certificate in it"),
    ("ca", Some("client.cert"), "server certificate: it was not signed by the CA that came with it"),
    (
        "client.cert",
        None,
        "client certificate: its certificate is not usable PEM: cannot find a PEM certificate in it",
    ),
    ("client.cert", Some("etcd_0.server.cert"), "client certificate: its key belongs to another certificate"),
];

#[test]
fn every_answer_is_the_one_in_the_table() {
    let model = Model::with_cluster(PRESENT.without_waking(), 1);
    let pid = || model.server_pid("etcd/0");
    let mut before = pid();
    options(&model);
    actions(&model);
    assert_eq!(pid(), before, "etcd was restarted");
    // Only in this mode does the authority's client certificate count.
    model.configure("client_authority=relation").wait_all_idle();
    model.settle(1);
    before = pid();
    authority(&model);
    a_unit_of_the_cluster(&model);
    bad_archives::are_refused(&model);
    assert_eq!(pid(), before, "etcd was restarted");
    resources(&model);
    model.assert_no_hook_failed();
}

fn options(model: &Model) {
    let channel = "channel=3.5/stable";
    let mut set: Vec<&str> = Vec::new();
    for (settings, answer) in OPTIONS {
        let names: Vec<&str> = settings.iter().filter_map(|setting| setting.split('=').next()).collect();
        let mut arguments = vec!["config", "etcd"];
        arguments.extend(*settings);
        if !names.contains(&"channel") {
            arguments.push(channel);
        }
        set.retain(|name| !names.contains(name) && *name != "channel");
        let reset = set.join(",");
        if !reset.is_empty() {
            arguments.extend(["--reset", &reset]);
        }
        model.run(&arguments);
        blocked(model, answer);
        set = names;
    }
    model.reset(&set.join(",")).settle(1);
    for (settings, answer) in OPTIONS_OF_JUJU {
        let output = model.attempt(&[&["config", "etcd"], *settings].concat());
        assert!(!output.status.success());
        assert_eq!(String::from_utf8_lossy(&output.stderr).trim(), *answer, "{settings:?}");
    }
}

fn blocked(model: &Model, answer: &str) {
    model.wait_all_blocked(answer);
    assert_eq!(model.shown("etcd/0"), format!("blocked {answer}"));
}

fn actions(model: &Model) {
    for (words, answer) in ACTIONS.iter().chain(ACTIONS_OF_JUJU) {
        let arguments = [&["run", "etcd/0", "--format", "json"], *words].concat();
        let output = model.attempt(&arguments);
        let said = match serde_json::from_slice::<Value>(&output.stdout) {
            Ok(answer) => answer["etcd/0"]["message"].as_str().unwrap_or_default().to_owned(),
            Err(_) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        };
        assert_eq!(said, *answer, "{words:?}");
    }
    let snapshots = model.shell("etcd/0", "ls -d /home/ubuntu/etcd-snapshots 2>/dev/null || true");
    assert_eq!(snapshots, "", "a refused action left something behind");
}

const KEYS: [&str; 5] = ["etcd_0.server.cert", "etcd_0.server.key", "ca", "client.cert", "client.key"];

fn authority(model: &Model) {
    let on_easyrsa = |script: &str| {
        let script = format!("set -e; cd /root; r=$(relation-ids client); {script}");
        model.run(&["exec", "--unit", "easyrsa/0", "--", "bash", "-c", &script])
    };
    on_easyrsa(&format!(
        "for key in {}; do relation-get -r $r $key easyrsa/0 > keep.$key; done; echo nonsense > keep.nonsense",
        KEYS.join(" ")
    ));
    let set = |changed: Option<(&str, &str)>| {
        let value =
            |key: &str| changed.filter(|(name, _)| *name == key).map_or(key.to_owned(), |c| c.1.to_owned());
        let pairs: Vec<String> =
            KEYS.iter().map(|key| format!("\"{key}=$(cat keep.{})\"", value(key))).collect();
        on_easyrsa(&format!("relation-set -r $r {}", pairs.join(" ")));
    };
    for (key, from, answer) in AUTHORITY {
        set(Some((key, from.unwrap_or("nonsense"))));
        blocked(
            model,
            &format!(
                "Certificate from easyrsa cannot be used: {answer}; fix the cause and the next hook will retry"
            ),
        );
    }
    set(None);
    model.settle(1);
}

/// Unreadable values from another unit or another revision of the charm count as missing.
fn a_unit_of_the_cluster(model: &Model) {
    let on_etcd = |script: &str| {
        let script = format!("set -e; r=$(relation-ids cluster); {script}");
        model.run(&["exec", "--unit", "etcd/0", "--", "bash", "-c", &script])
    };
    on_etcd("relation-set -r $r member-id=none client-url=none peer-url=ftp://none etcd-version=new");
    on_etcd("relation-set -r $r --app cluster-id=none token=");
    model.run(&["refresh", "etcd", "--path", &given("ETCD_CHARM").display().to_string()]);
    model.settle(1);
    let own = on_etcd("relation-get -r $r - etcd/0; relation-get -r $r --app - etcd");
    assert!(!own.contains("none") && own.contains("token:"), "{own}");
}

fn resources(model: &Model) {
    let home = tempfile::tempdir().unwrap();
    let path = |name: &str| home.path().join(name).display().to_string();
    fs::write(path("text.snap"), "no snap").unwrap();
    fs::write(path("empty.snap"), "").unwrap();
    model.deploy_another_etcd("other", &["--resource", &format!("etcd={}", path("text.snap"))]);
    model.wait_for("other", Blocked, "Cannot install etcd: ");
    model.run(&["attach-resource", "other", &format!("etcd={}", path("empty.snap"))]);
    let relation = "Missing relation to certificate authority.";
    model.wait_for("other", Blocked, relation);
    let version = model.status()["applications"]["other"]["version"].clone();
    assert!(version.as_str().unwrap_or("3.5").starts_with("3.5"), "{version}");
}

#[test]
fn every_option_and_parameter_has_its_row() {
    let rows = || OPTIONS.iter().chain(OPTIONS_OF_JUJU);
    let settings: Vec<&str> = rows().flat_map(|(settings, _)| *settings).copied().collect();
    let config: Value = yaml_serde::from_str(include_str!("../../config.yaml")).unwrap();
    for name in config["options"].as_object().unwrap().keys() {
        let is_set = settings.iter().any(|setting| setting.split('=').next() == Some(name));
        assert_ne!(is_set, FREE.contains(&name.as_str()), "{name}");
    }
    assert!(rows().count() + ACTIONS.len() + ACTIONS_OF_JUJU.len() + AUTHORITY.len() >= 40);
}
