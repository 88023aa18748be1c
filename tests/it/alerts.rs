//! Every alert rule fires when it should and not just before, and has its entry in the runbook.

use std::collections::BTreeSet;

use regex_lite::Regex;
use serde_json::{Value, json};

use crate::sim::{given, run_script};

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../templates/alert-rules.yaml");
const RUNBOOK: &str = include_str!("../../docs/reference/alerts.md");

/// An alert, the minute at which it is looked at, series in promtool's notation with one sample a minute, and
/// two replacements for their `?`: one that fires the alert, and one that nearly does.
type Case = (&'static str, u32, &'static [&'static str], &'static str, &'static str);

const VOTERS: &[&str] = &[
    "etcd_server_is_learner{instance='a'} 0x20",
    "etcd_server_has_leader{instance='a'} 1x20",
    "etcd_server_is_learner{instance='b'} 0x20",
    "etcd_server_has_leader{instance='b'} 1x20",
    "etcd_server_is_learner{instance='c'} ?",
];
/// The third voter has vanished, and a learner does not make up for it.
const LAST_VOTERS: &[&str] = &[
    "etcd_server_is_learner{instance='a'} 0x20",
    "etcd_server_has_leader{instance='a'} 1x20",
    "etcd_server_is_learner{instance='b'} 0x20",
    "etcd_server_has_leader{instance='b'} ?",
    "etcd_server_is_learner{instance='d'} 1x20",
    "etcd_server_has_leader{instance='d'} 1x20",
];
const HEALTHY: &[&str] =
    &["etcd_charm_member_healthy{instance='a'} 0x4", "etcd_charm_member_healthy{instance='b'} ?"];
/// Only the second line counts as failures.
const REQUESTS: &[&str] = &[
    "grpc_server_handled_total{grpc_type='unary',grpc_method='Txn',grpc_code='OK'} 0+1000x20",
    "grpc_server_handled_total{grpc_type='unary',grpc_method='Txn',grpc_code='Unavailable'} 0+?x20",
    "grpc_server_handled_total{grpc_type='unary',grpc_method='Txn',grpc_code='FailedPrecondition'} 0+20x20",
    "grpc_server_handled_total{grpc_type='bidi_stream',grpc_method='Watch',grpc_code='Unavailable'} 0+9x20",
    "grpc_server_handled_total{grpc_type='unary',grpc_method='MemberAdd',grpc_code='Unavailable'} 0+9x20",
];
const ROUND_TRIPS: &[&str] = &[
    "etcd_network_peer_round_trip_time_seconds_bucket{le='?'} 0+9x20",
    "etcd_network_peer_round_trip_time_seconds_bucket{le='+Inf'} 0+9x20",
];
const SYNCS: &[&str] = &[
    "etcd_disk_wal_fsync_duration_seconds_bucket{le='?'} 0+9x20",
    "etcd_disk_wal_fsync_duration_seconds_bucket{le='+Inf'} 0+9x20",
];
const COMMITS: &[&str] = &[
    "etcd_disk_backend_commit_duration_seconds_bucket{le='?'} 0+9x20",
    "etcd_disk_backend_commit_duration_seconds_bucket{le='+Inf'} 0+9x20",
];
const SIZE: &[&str] =
    &["etcd_mvcc_db_total_size_in_bytes{} ?x20", "etcd_server_quota_backend_bytes{} 1000x20"];
const UNUSED: &[&str] = &[
    "etcd_mvcc_db_total_size_in_bytes{} ?x20",
    "etcd_mvcc_db_total_size_in_use_in_bytes{} 400000000x20",
    "etcd_server_quota_backend_bytes{} 2000000000x20",
];
const HISTORY: &[&str] =
    &["etcd_debugging_mvcc_current_revision{} 0+9000x60", "etcd_debugging_mvcc_compact_revision{} ?"];
/// Three Patroni nodes add 24 revisions a minute.
const SLOW_HISTORY: &[&str] =
    &["etcd_debugging_mvcc_current_revision{} ?x60", "etcd_debugging_mvcc_compact_revision{} 50000x60"];
const ALARM: &[&str] = &["etcd_debugging_server_alarms{alarm_type='NOSPACE'} 1x9", "etcd_mvcc_put_total{} ?"];
const BYTES: &[&str] = &["etcd_charm_disk_free_bytes{} ?x20", "etcd_charm_disk_reserve_bytes{} 500000000x20"];
const INODES: &[&str] = &["etcd_charm_disk_free_inodes{} ?x20", "etcd_charm_disk_reserve_inodes{} 5000x20"];

/// One that lives for a few days is always close to its end.
const CERTIFICATE: &[&str] =
    &["etcd_charm_certificate_days_left{} 2x20", "etcd_charm_certificate_life_left_ratio{} ?x20"];
const WATCHED: &[&str] =
    &["etcd_server_has_leader{} 1x20", "etcd_charm_certificate_days_left{certificate='server'} ?"];

const CASES: &[Case] = &[
    ("EtcdMembersMissing", 20, VOTERS, "0 stale", "0 stale _x10 0x9"),
    ("EtcdNoQuorum", 5, LAST_VOTERS, "1 stale", "1x20"),
    ("EtcdMemberDiverged", 3, &["etcd_charm_member_diverged{} ?x3"], "1", "0"),
    ("EtcdNoLeader", 2, &["etcd_server_has_leader{} ?"], "1 0 0", "1 1 0"),
    ("EtcdMemberUnhealthy", 6, &["etcd_charm_member_healthy{} ?"], "0x6", "1 1 0x4"),
    ("EtcdMostMembersUnhealthy", 4, HEALTHY, "0x4", "1x4"),
    ("EtcdNotScraped", 6, &["up{} ?"], "0x6", "1 1 0x4"),
    ("EtcdPeerUnreachable", 20, &["etcd_network_peer_sent_failures_total{To='b'} ?"], "0+1x20", "0 9x19"),
    (
        "EtcdFrequentElections",
        14,
        &["etcd_server_leader_changes_seen_total{} ?"],
        "1 2 3 4 5x10",
        "1 2 3 4x11",
    ),
    ("EtcdRestarting", 14, &["process_start_time_seconds{} ?"], "1 2 3 4 5x10", "1 2 3 4x11"),
    ("EtcdRequestsFailing", 20, REQUESTS, "11", "10"),
    ("EtcdManyRequestsFailing", 10, REQUESTS, "54", "53"),
    ("EtcdProposalsFailing", 40, &["etcd_server_proposals_failed_total{} 0+?x40"], "310", "290"),
    ("EtcdSlowPeer", 20, ROUND_TRIPS, "0.16", "0.15"),
    ("EtcdSlowLog", 20, SYNCS, "0.512", "0.5"),
    ("EtcdVerySlowLog", 20, SYNCS, "1.024", "1"),
    ("EtcdSlowCommits", 20, COMMITS, "0.256", "0.25"),
    ("EtcdDatabaseFilling", 20, SIZE, "810", "790"),
    ("EtcdDatabaseNearlyFull", 20, SIZE, "960", "940"),
    ("EtcdDatabaseFullSoon", 20, SIZE, "510+2", "510+1"),
    ("EtcdDatabaseFullSoon", 20, SIZE, "0 510", "0 490"),
    ("EtcdDatabaseFragmented", 20, UNUSED, "1010000000", "990000000"),
    ("EtcdNeverCompacted", 60, HISTORY, "5x60", "5x50 9x9"),
    ("EtcdNeverCompacted", 60, SLOW_HISTORY, "150000+24", "148000+24"),
    ("EtcdNeverCompacted", 60, SLOW_HISTORY, "160000+1", "160000+0"),
    ("EtcdAlarm", 9, ALARM, "7x9", "7+1x9"),
    ("EtcdDiskFilling", 11, BYTES, "499999999", "500000000"),
    ("EtcdDiskFilling", 11, INODES, "4999", "5000"),
    ("EtcdDiskNearlyFull", 2, BYTES, "134217727", "134217728"),
    ("EtcdDiskNearlyFull", 2, INODES, "99", "100"),
    ("EtcdManyOpenFiles", 20, &["process_open_fds{} ?x20", "process_max_fds{} 100x20"], "81", "79"),
    ("EtcdBackupsStopped", 6, &["etcd_charm_backup_service_up{} ?"], "0x6", "1 1 0x4"),
    ("EtcdBackupsFailing", 11, &["etcd_charm_backups_failing{} ?"], "1x11", "0 0 1x9"),
    ("EtcdBackupsLost", 2, &["etcd_charm_backups_lost{} ?x2"], "1", "0"),
    ("EtcdBackupOverdue", 9, &["etcd_charm_backup_overdue_seconds{} ?x9"], "3601", "3600"),
    ("EtcdBackupLogBehind", 2, &["etcd_charm_backup_log_lag_seconds{} ?x2"], "301", "300"),
    ("EtcdDrillFailed", 2, &["etcd_charm_drill_passed{} ?x2"], "0", "1"),
    ("EtcdCertificateExpiring", 20, CERTIFICATE, "0.16", "0.17"),
    ("EtcdCertificateNearlyExpired", 20, CERTIFICATE, "0.09", "0.11"),
    ("EtcdCaChangeComing", 11, &["etcd_charm_ca_change_days_left{} ?x11"], "89", "90"),
    ("EtcdCharmMetricsMissing", 20, WATCHED, "90 stale", "90x20"),
];

/// Names and severities.
fn rules() -> Vec<(String, String)> {
    let file: Value = yaml_serde::from_str(&std::fs::read_to_string(RULES).unwrap()).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let all = file["groups"][0]["rules"].as_array().unwrap().iter();
    all.map(|rule| (text(&rule["alert"]), text(&rule["labels"]["severity"]))).collect()
}

/// One test of promtool: with this replacement, the alert fires so many times.
fn promtool_test(&(alert, minute, series, ..): &Case, replacement: &str, firing: u32) -> Value {
    let input = |line: &&str| {
        let line = line.replace('?', replacement).replace('{', "{juju_application='etcd',");
        let (name, values) = line.split_once(' ').unwrap();
        json!({ "series": name, "values": values })
    };
    let count = format!("count(ALERTS{{alertname='{alert}',alertstate='firing'}}) or vector(0)");
    let expected = [json!({ "labels": "{}", "value": firing })];
    json!({
        "interval": "1m",
        "input_series": series.iter().map(input).collect::<Vec<_>>(),
        "promql_expr_test": [{ "expr": count, "eval_time": format!("{minute}m"), "exp_samples": expected }],
    })
}

#[test]
fn every_rule_fires_and_stays_silent_under_promtool() {
    let rules = rules();
    let tested: BTreeSet<&str> = CASES.iter().map(|case| case.0).collect();
    assert_eq!(tested, rules.iter().map(|(name, _)| name.as_str()).collect());
    let both = |case: &Case| [promtool_test(case, case.3, 1), promtool_test(case, case.4, 0)];
    let mut tests: Vec<Value> = CASES.iter().flat_map(both).collect();
    // All machines have vanished.
    tests.extend(
        ["EtcdMembersMissing", "EtcdNoQuorum"].map(|name| promtool_test(&(name, 10, &[], "", ""), "", 1)),
    );
    let file = json!({ "rule_files": [RULES], "evaluation_interval": "1m", "tests": tests });
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("tests.json"), file.to_string()).unwrap();
    let promtool = given("PROMTOOL");
    let said = run_script(
        folder.path(),
        "\"$1\" test rules tests.json >&2; echo passed",
        &[promtool.to_str().unwrap()],
    );
    assert_eq!(said, "passed\n");
}

#[test]
fn the_runbook_has_one_entry_for_each_rule_with_its_severity_and_a_command() {
    let severity = Regex::new(r"(?i)\b(warning|critical)\s+after\b").unwrap();
    let mut documented = Vec::new();
    // A warning and its critical alert share an entry, which has both headings and gives their severities in order.
    for entry in RUNBOOK.split("\n\n### ").skip(1) {
        let (headings, body) = entry.split_once("\n\n").unwrap();
        assert!(body.contains("`juju"), "{headings} names no command");
        let mut severities = severity.captures_iter(body).map(|found| found[1].to_lowercase());
        for name in headings.split("\n### ") {
            documented.push((name.to_owned(), severities.next().unwrap_or_default()));
        }
    }
    assert_eq!(documented, rules());
}

mod long {
    use super::*;
    use crate::PRESENT;
    use crate::sim::{Cos, Model, wait_until};

    /// The published rules, with every minute and hour shortened to a tenth.
    fn in_quick_time(rules: &str) -> String {
        let mut rules = rules.to_owned();
        for (count, unit, seconds) in (1..=30).flat_map(|count| [(count, 'm', 6), (count, 'h', 360)]) {
            for (before, after) in [('[', ']'), ('"', '"')] {
                let quick = format!("{before}{}s{after}", count * seconds);
                rules = rules.replace(&format!("{before}{count}{unit}{after}"), &quick);
            }
        }
        rules.replace("14400", "1440")
    }

    /// The alerts of a severity that have fired since Prometheus started.
    fn fired(cos: &Cos<'_>, severity: &str) -> BTreeSet<String> {
        let query = format!("count_over_time(ALERTS{{alertstate='firing',severity='{severity}'}}[1h])");
        let series = cos.query(&[query]).remove(0);
        series.iter().map(|one| one["metric"]["alertname"].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn a_filling_database_and_backups_that_have_stopped_are_seen_while_hooks_fail() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        model.shell("etcd/0", "mkdir /srv/backups");
        model.configure("backup_directory=/srv/backups");
        model.deploy_charm("grafana", "grafana");
        model.wait_active("grafana");
        let cos = Cos::relate(&model);
        cos.start(&in_quick_time(&cos.collected("etcd/0", "rules.json")));
        wait_until("a drill to be seen", || !cos.query(&["etcd_charm_drill_passed == 1"])[0].is_empty());
        assert_eq!((fired(&cos, "warning"), fired(&cos, "critical")), Default::default());

        // The file grows in leaps, so the quota is made to fit it.
        crate::snapshots::fill(&model, 0..30, "os.urandom(1 << 20)");
        model.etcdctl("etcd/0", "defrag");
        let status: Value =
            serde_json::from_str(&model.etcdctl("etcd/0", "endpoint status -w json")).unwrap();
        let quota = status[0]["Status"]["dbSize"].as_u64().unwrap() * 100 / 85;
        model.configure(&format!("quota_backend_bytes={quota}")).wait_all_idle();
        model.shell("etcd/0", "ln -sf /bin/false /var/lib/juju/agents/unit-etcd-0/charm/dispatch");
        model.harm("etcd/0", "systemctl stop etcd-backup");
        wait_until("a warning", || fired(&cos, "warning").contains("EtcdDatabaseFilling"));
        wait_until("a page", || fired(&cos, "critical").contains("EtcdBackupsStopped"));
    }

    #[test]
    fn alerts_ignore_a_rolling_restart_but_not_one_or_two_lost_machines() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        for unit in model.units("etcd") {
            model.shell(&unit, "mkdir /srv/backups");
        }
        model.configure("backup_directory=/srv/backups").settle(3);
        model.deploy_charm("grafana", "grafana");
        model.wait_active("grafana");
        let cos = Cos::relate(&model);
        cos.start(&in_quick_time(&cos.collected("etcd/0", "rules.json")));
        let is_quiet = |query: &str| {
            let found = cos.query(&[query, "ALERTS"]);
            found[0].len() == 3 && found[1].is_empty()
        };
        wait_until("three members to report", || is_quiet("etcd_charm_member_healthy == 1"));

        model.configure("heartbeat_interval=120").settle(3);
        let restarted = "changes(process_start_time_seconds[1h]) == 1";
        wait_until("three restarts to be seen, and nothing pending", || is_quiet(restarted));
        assert_eq!((fired(&cos, "warning"), fired(&cos, "critical")), Default::default());

        // A follower, since an election could fill a minute of this quick time.
        let leader = model.raft_leader(&model.units("etcd"));
        let follower = model.units("etcd").into_iter().find(|unit| *unit != leader).unwrap();
        model.kill_machines([follower]);
        wait_until("a warning", || fired(&cos, "warning").contains("EtcdMembersMissing"));
        assert_eq!(fired(&cos, "critical"), BTreeSet::new());

        model.kill_machines([leader]);
        wait_until("a page", || fired(&cos, "critical").contains("EtcdNoQuorum"));
        assert!(fired(&cos, "critical").contains("EtcdNoLeader"));
        wait_until("its health", || fired(&cos, "warning").contains("EtcdMemberUnhealthy"));
    }
}
