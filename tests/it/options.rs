//! Options changed on a running cluster: who restarts, and what clients notice.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::sim::{Kind, Model, RESTART_MS, Writer, assert_at_most, wait_until};
use crate::{OLD, PRESENT, on_kinds};

const CONFIG: &str = "/var/snap/etcd/common/etcd.conf.yml";

fn ports_of_members(model: &Model, unit: &str, urls: &str) -> Vec<String> {
    let members = model.etcdctl(unit, "member list --write-out=json");
    let members: Value = serde_json::from_str(&members).unwrap();
    let url = |member: &Value| member[urls][0].as_str().unwrap().to_owned();
    let members = members["members"].as_array().unwrap();
    members.iter().map(|member| url(member).rsplit(':').next().unwrap().to_owned()).collect()
}

/// The ports on which etcd listens, sorted; without the metrics port.
fn listens(model: &Model, unit: &str) -> Vec<String> {
    let sockets = "ss -Hltnp | sed -n 's/.*\"etcd\".*/&/p' | awk '{print $4}' | sed 's/.*://' | grep -vx 2381 | sort -u";
    model.shell(unit, sockets).lines().map(str::to_owned).collect()
}

#[test]
fn both_ports_move_under_load() {
    let model = Model::with_quick_retries(PRESENT.without_waking());
    model.make_cluster(3);
    let writer = Writer::deploy(&model);

    let units = model.units("etcd");
    let begun = Instant::now();
    model.configure("port=3379").settle(3);
    assert_at_most(Duration::from_secs(150), begun.elapsed(), "six restarts");
    for unit in &units {
        assert_eq!(listens(&model, unit), ["2380", "3379"], "{unit}");
        let count = model.restarts(unit);
        assert!((1..=2).contains(&count), "one call to open, one to close: {unit} {count}");
    }
    model.wait_idle("consumer");
    let told = model.shell("consumer/0", "cat /var/lib/consumer/endpoints");
    assert_eq!(told.matches(":3379").count(), 3, "{told}");
    assert_eq!(model.etcdctl("etcd/1", "put root shell").trim(), "OK", "root's etcdctl follows");

    let before = [&units[0], &units[2]].map(|unit| model.restarts(unit));
    killed_between_the_clusters_word_and_the_restart(&model);
    model.add_units(1).settle(4);
    assert_eq!(ports_of_members(&model, "etcd/3", "peerURLs"), ["3380"; 4]);
    for unit in model.units("etcd") {
        assert_eq!(listens(&model, &unit), ["3379", "3380"], "{unit}");
    }
    let after = [&units[0], &units[2]].map(|unit| model.restarts(unit));
    assert_eq!(after, before.map(|count| count + 2), "one to open, one to close");
    assert!(model.has_handed_over(&units), "no raft leader handed over before its restart");
    assert!(model.log().contains("the other members may restart first"), "no raft leader waited");
    writer.stop(RESTART_MS);
}

/// The members already use the new port, the configuration has only that one, and the server has not read it
/// yet.
fn killed_between_the_clusters_word_and_the_restart(model: &Model) {
    let mut killer =
        model.kill_when("etcd/1", &format!("grep -q ^initial-advertise-peer-urls.*:3380 {CONFIG}"));
    model.configure("management_port=3380");
    assert!(killer.wait().unwrap().success(), "etcd/1 was not killed while it moved");
}

/// Options that etcd reads at its start: changing all at once causes one restart. The option, and the
/// resulting text in 3.4's configuration.
const AT_START: [(&str, &str); 14] = [
    ("heartbeat_interval=150", "heartbeat-interval: 150"),
    ("election_timeout=2000", "election-timeout: 2000"),
    ("snapshot_count=50000", "snapshot-count: 50000"),
    ("quota_backend_bytes=4294967296", "quota-backend-bytes: 4294967296"),
    ("auto_compaction_mode=revision", "auto-compaction-mode: revision"),
    ("auto_compaction_retention=5000", "auto-compaction-retention: '5000'"),
    ("etcd_settings=--max-txn-ops 256", "max-txn-ops: 256"),
    ("enable_v2=true", "enable-v2: true"),
    ("debug=true", "log-level: debug"),
    (
        "tls_cipher_suites=ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:AES128-SHA",
        "- TLS_RSA_WITH_AES_128_CBC_SHA\n",
    ),
    ("bind_with_insecure_http=true", "http://127.0.0.1:4001"),
    ("bind_to_all_interfaces=false", "https://127.0.0.1:3379"),
    ("port=3379", ":3379\n"),
    ("management_port=3380", "listen-peer-urls: https://10."),
];

/// Options that cause no restart: snapd's, certificates replaced under the running server, a key unknown to
/// 3.4. The channel is another one with the same minor version.
const AT_ONCE: [&str; 9] = [
    "defrag_window=Sun 03:00",
    "snapd_refresh=4:00-7:00",
    "snap_proxy=http://10.0.0.9:3128",
    "snap_proxy_url=http://127.0.0.1:8000",
    "extra_sans=etcd.example.com",
    "tls_min_version=TLS1.2",
    "nagios_context=other",
    "nagios_servicegroups=databases",
    "channel=edge",
];

/// Options that need more than a running unit; other tests change these.
const ELSEWHERE: [&str; 15] = [
    "backup_directory",
    "backup_identity",
    "backup_keep",
    "backup_log_window",
    "backup_recipients",
    "backup_retention",
    "backup_schedule",
    "bin-source",
    "ca_change_delay",
    "certificate_authority",
    "client_access",
    "client_authority",
    "client_prefixes",
    "source-sum",
    "upgrade_window",
];

fn name(option: &str) -> &str {
    option.split('=').next().unwrap()
}

#[test]
fn every_option_is_changed_once() {
    let declared: Value = yaml_serde::from_str(include_str!("../../config.yaml")).unwrap();
    let mut declared: Vec<&str> =
        declared["options"].as_object().unwrap().keys().map(String::as_str).collect();
    let mut changed: Vec<&str> =
        AT_START.iter().map(|(option, _)| name(option)).chain(AT_ONCE.map(name)).chain(ELSEWHERE).collect();
    declared.sort_unstable();
    changed.sort_unstable();
    assert_eq!(changed, declared);
}

/// [`AT_START`] and [`AT_ONCE`] for a version: from 3.6 on there is no v2 store to enable, and before 3.4.25
/// there is no setting for the minimum TLS version.
fn options_of(kind: Kind) -> (Vec<(&'static str, &'static str)>, Vec<String>) {
    let (mut at_start, mut at_once) = (AT_START.to_vec(), AT_ONCE.to_vec());
    if !kind.has_v2() {
        at_start.retain(|(option, _)| name(option) != "enable_v2");
        at_once.push("enable_v2=true");
    }
    if !kind.is_older_than([3, 4, 25]) {
        at_once.retain(|option| name(option) != "tls_min_version");
        at_start.insert(0, ("tls_min_version=TLS1.2", "tls-min-version: TLS1.2"));
    }
    let channel = format!("channel={}", kind.channel.replace("stable", "edge"));
    let at_once = at_once.into_iter().map(|option| match name(option) {
        "channel" => channel.clone(),
        _ => option.to_owned(),
    });
    (at_start, at_once.collect())
}

on_kinds!(only_what_etcd_reads_at_its_start_restarts_it: NEWEST; OLD);

fn only_what_etcd_reads_at_its_start_restarts_it(kind: Kind) {
    let model = Model::new(kind.without_waking());
    model.deploy_easyrsa();
    // With an own authority for clients, 3.4 restarts for a new server certificate.
    model.deploy_etcd_with(
        1,
        if kind.channel == OLD.channel { crate::certificates::SIGNERS_CLIENTS } else { &[] },
    );
    model.integrate("etcd", "easyrsa").settle(1);
    let (at_start, at_once) = options_of(kind);
    let restarts = |before: usize| model.restarts("etcd/0") - before;
    let settle = |arguments: &[&str]| {
        model.run(&[&["config", "etcd"], arguments].concat());
        model.settle(1);
    };
    a_store_proxy(&model);
    settle(&at_once.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(restarts(0), 0, "{at_once:?}");
    what_snapd_was_told(&model);
    a_slip_elsewhere_takes_no_name_from_the_certificate(&model);
    let names: Vec<&str> = at_once.iter().map(|option| name(option)).collect();
    model.reset(&format!("{},heartbeat_interval", names.join(","))).settle(1);
    assert_eq!(model.shell("etcd/0", "snap get system refresh.retain"), "3\n", "the operator has set it");
    assert_eq!(told(&model, "proxy.http"), None);

    model.configure("quota_backend_bytes=8192");
    model.wait_all_blocked("quota_backend_bytes: 8192 bytes are too few");
    model.etcdctl("etcd/0", "put still writable");
    suites_for_another_key_lock_nobody_out(&model);

    let (management_port, others) = at_start.split_last().unwrap();
    settle(&others.iter().map(|(option, _)| *option).collect::<Vec<_>>());
    assert_eq!(restarts(0), 1, "{others:?}");
    let file = model.shell("etcd/0", &format!("cat {CONFIG}"));
    for (option, line) in others {
        assert!(file.contains(line), "{option}: {file}");
    }
    settle(&[management_port.0]);
    assert_eq!(restarts(1), 2, "one to open, one to close");
    assert_eq!(ports_of_members(&model, "etcd/0", "peerURLs"), ["3380"]);
    model.reset(&at_start.iter().map(|(option, _)| name(option)).collect::<Vec<_>>().join(",")).settle(1);
    assert_eq!(restarts(3), 2);
    assert_eq!(listens(&model, "etcd/0"), ["2379", "2380"]);
    model.assert_no_hook_failed();
}

fn suites_for_another_key_lock_nobody_out(model: &Model) {
    let in_common = |command: &str| model.shell("etcd/0", &format!("cd /var/snap/etcd/common; {command}"));
    let has_rsa_key = in_common("openssl x509 -in server.crt -noout -text").contains("rsaEncryption");
    let other = if has_rsa_key { "ECDSA" } else { "RSA" };
    model.configure(&format!("tls_cipher_suites=TLS_ECDHE_{other}_WITH_AES_128_GCM_SHA256"));
    model.wait_all_blocked("tls_cipher_suites: no modern suite for the server's ");
    let curl = "curl -fsS --tls-max 1.2 --cacert ca.crt --cert client.crt --key client.key";
    assert!(in_common(&format!("{curl} https://127.0.0.1:2379/version")).contains("etcdserver"));
}

/// A store proxy on the unit itself: snapd only asks it for its identity.
fn a_store_proxy(model: &Model) {
    let serve = "mkdir -p /srv/store/v2/auth/store && \
                 printf 'type: store\\nauthority-id: juju-sim\\nstore: of-this-house\\n\\nsigned\\n' > /srv/store/v2/auth/store/assertions; \
                 setsid python3 -m http.server 8000 --directory /srv/store >/dev/null 2>&1 </dev/null &";
    model.shell("etcd/0", serve);
    model.shell("etcd/0", "snap set system refresh.retain=3");
    wait_until("the store proxy", || !model.shell("etcd/0", "ss -Hltn sport = :8000").is_empty());
}

fn a_slip_elsewhere_takes_no_name_from_the_certificate(model: &Model) {
    model.configure("heartbeat_interval=0");
    model.wait_all_blocked("heartbeat_interval: ");
    let asked = "relation-get -r $(relation-ids certificates) sans etcd/0";
    let asked = model.run(&["exec", "--unit", "etcd/0", "--", "bash", "-c", asked]);
    assert!(asked.contains("etcd.example.com"), "{asked}");
}

fn what_snapd_was_told(model: &Model) {
    assert_eq!(told(model, "refresh.timer").as_deref(), Some("4:00-7:00"), "one unit has the whole window");
    assert_eq!(told(model, "proxy.http").as_deref(), Some("http://10.0.0.9:3128"));
    assert_eq!(told(model, "proxy.store").as_deref(), Some("of-this-house"));
}

fn told(model: &Model, key: &str) -> Option<String> {
    let value = model.shell("etcd/0", &format!("snap get system {key} 2>/dev/null || true"));
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

mod full {
    #[test]
    fn both_ports_move_under_load() {
        super::both_ports_move_under_load();
    }
}

mod long {
    use super::*;

    /// etcd draws the time of the election at random, and it exceeds a minute in four cases of five.
    #[test]
    fn a_single_member_keeps_the_longest_election_timeout() {
        let model = Model::with_cluster(crate::PRESENT.without_waking(), 1);
        model.configure("election_timeout=50000").settle(1);
        assert!(model.etcd_config("etcd/0").contains("election-timeout: 50000"));
        assert!(!model.log().contains("did not become healthy"));
    }
}
