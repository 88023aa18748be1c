//! Prometheus can scrape what it is given, Grafana shows it, and both follow the cluster with the same
//! request. So does the collector of COS.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::on_kinds;
use crate::sim::{Active, Cos, Kind, Model, given, run_script, wait_until};

// On Juju 4.0 no hook tells a unit that it is no longer leader.
on_kinds!(prometheus_and_grafana_follow_the_cluster: OLD; NEWEST);

/// Related before there is an etcd; then another unit, another leader, another Prometheus, a rejection, one
/// unit fewer, another port, and the end.
fn prometheus_and_grafana_follow_the_cluster(kind: Kind) {
    let model = Model::new(kind);
    model.deploy_etcd(1);
    model.deploy_charm("prometheus", "first");
    model.deploy_charm("grafana", "grafana");
    model.integrate("first", "etcd");
    model.integrate("grafana", "etcd");
    model.deploy_easyrsa();
    model.integrate("etcd", "easyrsa").settle(1);
    model.wait_all_idle();
    let id = only_request(&model, "first/0", &["etcd/0"]);
    assert_eq!(scraped(&model, "first/0").len(), 1);

    model.add_units(1).settle(2);
    model.wait_all_idle();
    let targets = scraped(&model, "first/0");
    assert_eq!(targets.len(), 2);
    let cos = Cos::relate(&model);
    cos.start(&cos.collected("etcd/0", "rules.json"));
    assert_eq!(cos.collected("etcd/0", "published"), cos.collected("etcd/1", "published"));
    assert!(cos.collected("etcd/0", "rules.json").contains("vector(2)"));

    model.make_leader("etcd/1");
    model.check_all();
    model.wait_all_idle();
    assert_eq!(only_request(&model, "first/0", &["etcd/1"]), id, "another leader makes the same request");
    assert_eq!(only_request(&model, "grafana/0", &["etcd/1"]).len(), id.len());
    assert_eq!(scraped(&model, "first/0"), targets);

    model.deploy_charm("prometheus", "second");
    model.integrate("second", "etcd");
    model.wait_all_idle();
    assert_ne!(only_request(&model, "second/0", &["etcd/1"]), id, "two relations, two requests");
    assert_eq!(scraped(&model, "second/0"), targets);
    a_refusal_is_seen(&model);
    every_query_finds_data(&model, &cos);
    the_metrics_of_the_charm_and_the_log_are_there(&model);

    model.remove_units(&["etcd/1"], 1);
    model.wait_all_idle();
    assert_eq!(only_request(&model, "first/0", &["etcd/0"]), id);
    let left = scraped(&model, "first/0");
    assert!(left.len() == 1 && left.is_subset(&targets), "{left:?}");
    assert!(cos.collected("etcd/0", "rules.json").contains("vector(1)"));
    crate::debug_logging::no_value_leaves_the_unit(&model, "etcd/0", "debug=true");
    model.reset("debug");
    model.remove_relation("collector", "etcd");
    model.configure("port=3379").settle(1);
    model.wait_all_idle();
    assert_eq!(only_request(&model, "first/0", &["etcd/0"]), id);
    let moved: BTreeSet<String> = left.iter().map(|target| target.replace(":2379", ":3379")).collect();
    assert_eq!(scraped(&model, "first/0"), moved);

    model.remove_relation("second", "etcd");
    model.remove_relation("first", "etcd");
    model.settle(1);
    model.wait_all_idle();
    assert_eq!(
        model.shell("etcd/0", "ls -d /var/log/etcd* /var/lib/etcd-charm/monitor 2>/dev/null || true"),
        ""
    );
    assert!(scraped(&model, "first/0").is_empty() && scraped(&model, "second/0").is_empty());
    assert_eq!(
        model.shell("grafana/0", "ls /var/lib/grafana"),
        "",
        "a dashboard without a data source was left"
    );
    let diary = model.shell("first/0", "cat /var/lib/prometheus/seen.jsonl");
    let seen: BTreeSet<&str> = diary.split('"').filter(|word| word.len() == id.len()).collect();
    assert_eq!(seen, BTreeSet::from([id.as_str()]), "there was more than one: {diary}");
    model.assert_no_hook_failed();
}

/// The id of the only request on a unit's only relation, which must come from `askers`, one per databag.
fn only_request(model: &Model, unit: &str, askers: &[&str]) -> String {
    let shown: Value = serde_json::from_str(&model.run(&["show-unit", unit, "--format", "json"])).unwrap();
    let relations = shown[unit]["relation-info"].as_array().unwrap();
    let units = relations[0]["related-units"].as_object().unwrap();
    let mut found = BTreeMap::new();
    for (asker, databag) in units {
        let keys = databag["data"].as_object().unwrap().keys();
        found.extend(keys.filter_map(|key| Some((asker.as_str(), key.strip_prefix("request_")?.to_owned()))));
    }
    assert_eq!(found.keys().copied().collect::<Vec<_>>(), askers, "{shown}");
    found.into_values().next().unwrap()
}

/// The targets, each of which has just reported that it has a leader.
fn scraped(model: &Model, prometheus: &str) -> BTreeSet<String> {
    let lines = model.shell(prometheus, "scrape");
    let answered = |line: &str| {
        let mut words = line.splitn(3, ' ');
        let (job, target, said) = (words.next().unwrap(), words.next().unwrap(), words.next().unwrap());
        assert!(job.starts_with("etcd-") && said == "etcd_server_has_leader 1", "{lines}");
        target.to_owned()
    };
    lines.lines().map(answered).collect()
}

fn queries(dashboard: &str) -> Vec<String> {
    let dashboard: Value = serde_json::from_str(dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    targets.map(|target| target["expr"].as_str().unwrap().to_owned()).collect()
}

/// A query for each metric that the rules use, except those that a healthy member lacks.
fn metrics_of_rules(rules: &str) -> Vec<String> {
    let before = rules.split("{juju_model=").filter_map(|part| part.rsplit(['(', ' ', '"']).next());
    let mut names: BTreeSet<&str> = before.filter(|name| !name.contains('}')).collect();
    assert!(
        names.remove("etcd_debugging_server_alarms") && names.remove("etcd_network_peer_sent_failures_total")
    );
    // There is no store here.
    names.retain(|name| !name.starts_with("etcd_charm_backup") && !name.starts_with("etcd_charm_drill"));
    names.iter().map(|name| format!("count({name})")).collect()
}

/// Those of both dashboards, with a few series each. Round trips come last: etcd measures them every 30 s.
fn every_query_finds_data(model: &Model, cos: &Cos<'_>) {
    // What Grafana puts in for "All".
    let variables = ["$juju_model_uuid", "$juju_model", "$juju_application"];
    let of_cos = variables
        .iter()
        .fold(cos.collected("etcd/0", "dashboard.json"), |text, name| text.replace(name, ".*"));
    clusters_stay_apart_in_a_shared_prometheus(&queries(&of_cos));
    let all =
        [queries(&of_cos), queries(&model.shell("grafana/0", "cat /var/lib/grafana/etcd.json"))].concat();
    assert!(all.len() > 50, "{all:?}");
    let mut open = [all, metrics_of_rules(&cos.collected("etcd/0", "rules.json"))].concat();
    wait_until("every query to find one to eight series", || {
        let mut found = cos.query(&open).into_iter();
        open.retain(|_| !(1..=8).contains(&found.next().unwrap().len()));
        eprintln!("without data, or with too much: {open:?}");
        open.is_empty()
    });
    // The rules select the same series: none of them misses a member.
    wait_until("no alert about members", || {
        cos.query(&["ALERTS{alertname=~'EtcdMembersMissing|EtcdNoQuorum'}"])[0].is_empty()
    });
}

/// Two models have an application `etcd`, and one also has another program with a gRPC server. Each query must return one
/// series for each etcd.
fn clusters_stay_apart_in_a_shared_prometheus(queries: &[String]) {
    let selector = regex_lite::Regex::new(r"(\w+)\{").unwrap();
    let text = queries.join(" ");
    let metrics = BTreeSet::from_iter(selector.captures_iter(&text).map(|found| found[1].to_owned()));
    let mut series = Vec::new();
    for (uuid, application) in [("east", "etcd"), ("west", "etcd"), ("east", "loki")] {
        for metric in metrics.iter().filter(|metric| application == "etcd" || !metric.starts_with("etcd_")) {
            let labels = format!(
                "juju_model='prod',juju_model_uuid='{uuid}',juju_application='{application}',juju_unit='{application}/0'"
            );
            let name = format!("{metric}{{{labels},grpc_type='unary',grpc_code='Internal',le='+Inf'}}");
            series.push(json!({ "series": name, "values": "1x10" }));
        }
    }
    let expected = [json!({ "labels": "{}", "value": 2 })];
    let counts = queries.iter().map(
        |query| json!({ "expr": format!("count({query})"), "eval_time": "9m", "exp_samples": expected }),
    );
    let test =
        json!({ "interval": "1m", "input_series": series, "promql_expr_test": Vec::from_iter(counts) });
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("tests.json"), json!({ "tests": [test] }).to_string()).unwrap();
    run_script(folder.path(), "\"$1\" test rules tests.json >&2", &[given("PROMTOOL").to_str().unwrap()]);
}

fn the_metrics_of_the_charm_and_the_log_are_there(model: &Model) {
    let own = model.shell("first/0", "cat /var/lib/prometheus/scraped-*:2383");
    assert_eq!(own.matches("\netcd_charm_backups_configured 1\n").count(), 2, "{own}");
    let stranger = "curl -sk --noproxy '*' https://127.0.0.1:2383/metrics || echo refused";
    assert_eq!(model.shell("etcd/0", stranger), "refused\n");
    let journal = "journalctl -u snap.etcd.etcd -o cat | cmp - /var/log/etcd-charm/etcd.log || true";
    wait_until("the copy to have each line of the log once", || {
        model.shell("etcd/1", &format!("({journal}) 2>&1")).is_empty()
    });
}

fn a_refusal_is_seen(model: &Model) {
    model.run(&["config", "second", "refusal=no room"]);
    let refused = "Healthy with 2 known peers (second rejected the prometheus request: no room)";
    model.wait_for("etcd/1", Active, refused);
    model.run(&["config", "second", "refusal="]);
    model.wait_all_idle();
    assert!(!model.run(&["status"]).contains("rejected"), "it accepts again");
}
