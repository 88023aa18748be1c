//! Replaces the Python charm of the same name on its running cluster.

mod client_view;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use self::client_view::ClientView;
use crate::certificates::SHORT_DELAY;
use crate::sim::{Active, DATA, Kind, Model, RESTART_MS, Writer, given, test_charm, wait_until};
use crate::{OLD, OLD_ETCD, PRESENT, on_kinds};

const COMMON: &str = "/var/snap/etcd/common";

on_kinds!(a_running_cluster_is_taken_over_and_keeps_running: OLD; PRESENT);

/// With Juju 2.9 and 3.6 the leader settings describe the cluster. On one the leader is refreshed last, on
/// the other first.
fn a_running_cluster_is_taken_over_and_keeps_running(kind: Kind) {
    let model = with_earlier_charm(kind.without_waking(), 3);
    model.make_consumer("consumer");
    let units = model.units("etcd");
    model.wait_all_idle();
    let (before, told_before) = (ClientView::before(&model), told(&model));
    let writer = Writer::start(&model, "consumer/0");

    let leader = model.leader();
    let (held, first) = units.iter().partition::<Vec<_>, _>(|unit| (**unit == leader) == is_old(kind));
    let busy = Vec::from_iter(held.iter().map(|unit| model.keep_busy(unit)));
    take_over(&model);
    for unit in &first {
        model.wait_for(unit, Active, "Healthy with 3 known peers");
        assert!(is_taken(&model, unit), "{unit}");
    }
    // Now two charms run on one cluster.
    for unit in &held {
        assert!(!is_taken(&model, unit), "{unit}");
    }
    assert_eq!(told(&model), told_before);
    for agent in busy {
        agent.release();
    }
    model.settle(3);
    before.assert_only_listed_changes(&model);
    for unit in &units {
        assert_taken(&model, unit, kind);
    }

    model.deploy_consumer("late");
    model.add_units(1).settle(4);
    model.assert_known_by_their_own(&["late"]);
    for unit in model.units("etcd") {
        crate::backups::built_in::assert_unprotected(&model, &unit);
    }
    let names = model.shell(
        "consumer/0",
        &format!("grep -o '\"client_cert\":\"[^\"]*' {DATA}/seen.jsonl | sort -u | wc -l"),
    );
    assert_eq!(
        (model.identity("consumer/0").as_str(), names.as_str()),
        ("client", "1\n"),
        "from every unit, always"
    );
    model.remove_units(&["etcd/1"], 3);
    writer.stop(RESTART_MS);
    model.assert_no_hook_failed();
}

/// The Python charm has no options for etcd's limits, so operators edit its file.
#[test]
fn limits_that_were_set_by_hand_hold_until_an_option_replaces_them() {
    let model = with_earlier_charm(OLD, 1);
    let edits = "quota-backend-bytes: 8589934592\nmax-request-bytes: 8388608\nunsafe-no-fsync: true";
    model.shell("etcd/0", &format!("echo '{edits}' >> {COMMON}/etcd.conf.yml"));
    take_over(&model);
    wait_until("the takeover", || is_taken(&model, "etcd/0"));
    model.settle(1);
    assert!(model.log().contains("unsafe-no-fsync: true"), "what is dropped is named");
    model.add_units(1).settle(2);
    let large = "yes | head -c 1900000 | bash -lc 'etcdctl --command-timeout 30s put large' 2>&1 || true";
    for unit in model.units("etcd") {
        assert_eq!(model.shell(&unit, large).trim(), "OK", "{unit}");
        let file = model.etcd_config(&unit);
        assert!(file.contains("\nquota-backend-bytes: 8589934592\n") && !file.contains("fsync"), "{file}");
    }
    model.configure("etcd_settings=max-request-bytes=1.5MiB").settle(2);
    assert!(model.shell("etcd/1", large).contains("request is too large"));
    model.assert_no_hook_failed();
}

/// Shell: gives the machine a public address as a cloud does, which no binding has.
const MAKE_PUBLIC: &str = r#"ip address add 203.0.113.7/32 dev lo && cd /var/lib/juju/tools/unit-etcd-0 && rm unit-get &&
    printf '#!/bin/sh\necho \\"203.0.113.7\\"\n' > unit-get && chmod 755 unit-get"#;

/// Such a unit has published nothing to peers. Its authority is the real EasyRSA.
#[test]
fn clients_of_a_unit_that_was_always_alone_see_only_the_listed_changes() {
    let model = Model::new(OLD_ETCD.without_waking());
    model.deploy_real_easyrsa("easyrsa");
    model.deploy_charm("earlier-etcd", "etcd");
    model.wait_all_blocked("Missing relation");
    model.shell("etcd/0", MAKE_PUBLIC);
    model.deploy_charm("consumer", "proxy");
    model.integrate("etcd", "easyrsa").integrate("proxy:proxy", "etcd:proxy");
    model.make_consumer("consumer");
    model.wait_all_idle();
    let before = ClientView::before(&model);

    take_over(&model);
    model.configure(SHORT_DELAY);
    wait_until("the peer port to close", || {
        model.check_all().settle(1);
        model.run_action("etcd/0", &["health"])["access"]["peer-port"] == "own authority"
    });
    model.wait_all_idle();
    assert_eq!(before.assert_only_listed_changes(&model), client_view::listed());
    let from_outside = "cd /root && curl -fsS --noproxy '*' --cacert ca.crt --cert client.crt --key client.key \
                        https://203.0.113.7:2379/version";
    assert!(model.shell("etcd/0", from_outside).contains("etcdserver"));
    let changes = model.shell("consumer/0", &format!("wc -l < {DATA}/seen.jsonl"));
    assert_eq!(changes, "1\n", "the consumer was told something else in between");
    model.assert_no_hook_failed();
}

/// An earlier revision of this charm kept its own files where etcd may write.
#[test]
fn files_of_an_earlier_revision_are_moved_once_and_ignored_afterwards() {
    let model = Model::with_quick_retries(PRESENT.without_waking());
    model.deploy_etcd_with(1, &["--config", "certificate_authority=internal"]);
    model.settle(1);
    let own = "cd /var/lib/etcd-charm && sha256sum request.json snapd-options && stat -c %a . request.json";
    let (before, pid) = (model.shell("etcd/0", own), model.server_pid("etcd/0"));
    model.shell(
        "etcd/0",
        "cd /var/lib/etcd-charm && mv request.json snapd-options /var/snap/etcd/common && rm moved-in && \
         cd /var/snap/etcd/common && mkdir before-upgrade && touch before-upgrade/saved && \
         ln -s /etc/hostname authority.json && ln -s /etc upgrade.json && ln /etc/hostname restart-due",
    );
    let check = || {
        model.check("etcd/0").settle(1);
        assert_eq!(model.shell("etcd/0", own), before);
        assert_eq!(model.server_pid("etcd/0"), pid);
    };
    check();
    let left = "cd /var/snap/etcd/common && ls -d authority.json upgrade.json restart-due request.json snapd-options \
                before-upgrade 2>/dev/null || true";
    assert_eq!(model.shell("etcd/0", left), "authority.json\nrestart-due\nupgrade.json\n");
    let here = model.shell("etcd/0", "ls /var/lib/etcd-charm /var/lib/etcd-charm/before-upgrade");
    assert!(here.contains("moved-in") && here.contains("saved"), "{here}");
    assert!(!here.contains("authority.json") && !here.contains("restart-due"), "{here}");

    // From now on nothing there is trusted, however it looks.
    let journal = r#"{"phase":"swapping","kept":"/etc/hostname","old_cluster":null,"token":"t"}"#;
    model.shell("etcd/0", &format!("echo '{journal}' > /var/snap/etcd/common/restore.json"));
    check();
    assert_eq!(
        model.shell("etcd/0", "ls /etc/hostname /var/snap/etcd/common/restore.json | wc -l").trim(),
        "2"
    );
    model.assert_no_hook_failed();
}

/// A cluster of the Python charm. With etcd 3.4 it has the default options, otherwise it listens on only one
/// address.
pub fn with_earlier_charm(kind: Kind, units: usize) -> Model {
    let model = Model::new(kind);
    deploy_earlier_charm(&model, kind, units);
    model
}

pub fn deploy_earlier_charm(model: &Model, kind: Kind, units: usize) {
    model.deploy_easyrsa();
    let charm = test_charm("earlier-etcd");
    let count = units.to_string();
    let mut arguments = vec!["deploy", &charm, "etcd", "-n", &count];
    let channel = format!("channel={}", kind.channel);
    if !is_old(kind) {
        arguments.extend(["--config", &channel, "--config", "bind_to_all_interfaces=false"]);
    }
    model.run(&arguments);
    model.integrate("etcd", "easyrsa").settle(units);
}

fn is_old(kind: Kind) -> bool {
    kind.channel == OLD.channel
}

pub fn take_over(model: &Model) {
    model.run(&["refresh", "etcd", "--path", &given("ETCD_CHARM").display().to_string()]);
}

/// Whether its configuration is this charm's.
fn is_taken(model: &Model, unit: &str) -> bool {
    model.shell(unit, &format!("cat {COMMON}/etcd.conf.yml")).contains("listen-metrics-urls")
}

fn told(model: &Model) -> BTreeSet<BTreeMap<String, String>> {
    model.told("consumer/0", "db").into_iter().collect()
}

fn members(model: &Model, unit: &str) -> Vec<(String, String, String)> {
    let address = model.shell(unit, "hostname -I").split_whitespace().next().unwrap().to_owned();
    let list = format!(
        "ETCDCTL_API=3 etcd.etcdctl --endpoints https://{address}:2379 --cacert {COMMON}/ca.crt \
         --cert {COMMON}/client.crt --key {COMMON}/client.key member list --write-out=json"
    );
    let list: Value = serde_json::from_str(&model.shell(unit, &list)).unwrap();
    let text = |value: &Value| value.to_string();
    let one = |member: &Value| (text(&member["ID"]), text(&member["name"]), text(&member["peerURLs"]));
    let mut all: Vec<_> = list["members"].as_array().unwrap().iter().map(one).collect();
    all.sort();
    all
}

/// What this charm has added, and that each server was restarted only for that.
fn assert_taken(model: &Model, unit: &str, kind: Kind) {
    let certificate = model.shell(unit, &format!("openssl x509 -noout -text -in {COMMON}/server.crt"));
    assert!(certificate.contains("127.0.0.1"), "{unit}: {certificate}");
    let modes = model.shell(unit, &format!("stat -c %a {COMMON}/server.key {COMMON}/client.key"));
    assert_eq!(modes, "600\n600\n", "{unit}");
    assert!(model.shell(unit, "snap list etcd").contains("held"), "{unit}");
    model.etcdctl(unit, "endpoint health");
    let file = model.shell(unit, &format!("cat {COMMON}/etcd.conf.yml"));
    assert!(file.contains("initial-cluster-state: existing"), "{unit}: {file}");
    assert_eq!(file.contains("0.0.0.0"), is_old(kind), "{unit}: {file}");
    assert!((2..=3).contains(&model.restarts(unit)), "{unit}");
    assert_eq!(model.run_action(unit, &["health"])["access"]["peer-port"], "own authority");
    assert_nothing_is_left(model, unit);
}

/// What the Python charm left and nobody needs any more is gone. A manually stopped server stays stopped,
/// although that charm's service checked every second.
fn assert_nothing_is_left(model: &Model, unit: &str) {
    let left = "ls -d /usr/bin/cdk-service-kicker /etc/systemd/system/cdk-service-kicker.service \
                /etc/systemd/system/*/cdk-service-kicker.service /etc/cron.d/check_etcd-alarms \
                /usr/lib/nagios/plugins/check_etcd-alarms.py /var/lib/nagios/etcd-alarm-list.txt \
                /etc/systemd/system/snap.etcd.etcd.service.d/always-restart.conf \
                /usr/local/share/ca-certificates/etcd.crt /etc/ssl/certs/etcd.pem \
                /root/.bash_aliases /home/ubuntu/.bash_aliases 2>/dev/null || true";
    assert_eq!(model.shell(unit, left), "", "{unit}");
    let verify = format!("openssl verify -untrusted {COMMON}/server.crt {COMMON}/server.crt");
    assert!(model.shell(unit, &verify).contains(": OK"), "{unit} still trusts the CA in use");
    assert_eq!(model.shell(unit, "pgrep -f bin/cdk-service-kicke[r] || true"), "", "{unit}");
    let log = model.log();
    let told = "Removing the Python charm's /etc/systemd/system/cdk-service-kicker.service";
    assert!(log.lines().any(|line| line.contains(told)), "{unit}");
}

/// In the middle of a cluster's life, nobody starts a server that was stopped on purpose.
#[test]
fn after_a_takeover_nothing_restarts_a_stopped_server() {
    let model = with_earlier_charm(OLD.without_waking(), 1);
    take_over(&model);
    model.settle(1);
    assert_nothing_is_left(&model, "etcd/0");
    model.shell("etcd/0", "systemctl stop snap.etcd.etcd; sleep 4");
    assert_eq!(model.shell("etcd/0", "pgrep -x etcd || true"), "");
    model.check("etcd/0").settle(1);

    // Other people's files are reported and left alone.
    model.shell(
        "etcd/0",
        "printf '[Service]\\nExecStart=/bin/systemctl restart snap.etcd.etcd\\n' > /etc/systemd/system/watchdog.service; \
         systemctl daemon-reload",
    );
    model.configure("heartbeat_interval=150");
    let named = "etcd is also started by watchdog.service";
    model.wait_for("etcd/0", Active, named);
    model.shell("etcd/0", "test -e /etc/systemd/system/watchdog.service");
    model.assert_no_hook_failed();
}
