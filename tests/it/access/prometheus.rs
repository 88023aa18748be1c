//! The real Prometheus scrapes the job that the charm sends, with a certificate that etcd rejects.

use serde_json::Value;

use crate::PRESENT;
use crate::backups::cluster;
use crate::network::address;
use crate::sim::{Model, given, wait_until};

const UNIT: &str = "prometheus/0";
const RULES: &str = include_str!("../../../templates/alert-rules.yaml");

#[test]
fn prometheus_gets_metrics_and_no_keys_and_notices_a_stopped_etcd() {
    let model = cluster(PRESENT.without_waking(), 1, &["client_authority=relation"]);
    model.deploy_charm("prometheus", "prometheus");
    model.integrate("prometheus", "etcd").settle(1);
    model.wait_all_idle();
    assert_eq!(open_ports(&model), r#"["2379/tcp","2383/tcp"]"#);
    start_prometheus(&model);
    let address = address(&model, "etcd/0");
    let of_etcd = format!(r#"instance="{address}:2379",juju_unit="etcd/0""#);
    let of_charm = format!(r#"instance="{address}:2383",juju_unit="etcd/0""#);
    await_series(&model, &format!("etcd_server_has_leader{{{of_etcd}}} == 1"));
    await_series(&model, &format!("etcd_charm_member_healthy{{{of_charm}}} == 1"));

    let curl = "curl -fsS --noproxy '*' --cacert ca_cert --cert client_cert --key client_key";
    let gets = |place: &str| {
        let line = format!("cd /var/lib/prometheus/etcd-*/ && {curl} https://{address}:{place}");
        model.attempt(&["ssh", UNIT, &line]).status.success()
    };
    assert!(gets("2383/metrics/etcd"));
    assert!(!gets("2379/version"), "etcd admits Prometheus");

    model.shell("etcd/0", "systemctl stop snap.etcd.etcd");
    await_series(&model, &format!(r#"ALERTS{{alertname="EtcdNotScraped",alertstate="firing",{of_etcd}}}"#));
    await_series(&model, &format!("up{{{of_charm}}} == 1"));

    model.check_all().settle(1);
    let server = model.server_pid("etcd/0");
    model.remove_relation("prometheus", "etcd");
    wait_until("the monitor's port to close", || open_ports(&model) == r#"["2379/tcp"]"#);
    model.settle(1);
    assert_eq!(model.server_pid("etcd/0"), server);
    model.assert_no_hook_failed();
}

fn open_ports(model: &Model) -> String {
    model.status()["applications"]["etcd"]["units"]["etcd/0"]["open-ports"].to_string()
}

/// Runs Prometheus on its unit's jobs, with the charm's alert rules. Alerts fire after seconds instead of minutes.
fn start_prometheus(model: &Model) {
    model.run(&[
        "scp",
        &given("PROMETHEUS").display().to_string(),
        &format!("{UNIT}:/usr/local/bin/prometheus"),
    ]);
    let rules = RULES.replace("for: 5m", "for: 2s");
    let script = format!(
        r#"set -e; chmod +x /usr/local/bin/prometheus; mkdir /srv/real; cd /srv/real; printf %s {} >rules.yaml
        echo "{{global: {{scrape_interval: 2s, evaluation_interval: 2s}}, rule_files: [rules.yaml], \
            scrape_configs: $(cat /var/lib/prometheus/jobs.json)}}" >settings.yaml
        printf '[Service]\nTimeoutStopSec=3\nExecStart=%s\n' '/usr/local/bin/prometheus {}' >/etc/systemd/system/real.service
        systemctl daemon-reload; systemctl start real"#,
        shlex::try_quote(&rules).unwrap(),
        "--config.file=/srv/real/settings.yaml --storage.tsdb.path=/srv/real/data --web.listen-address=127.0.0.1:9090",
    );
    model.shell(UNIT, &script);
}

fn await_series(model: &Model, query: &str) {
    let request = format!(
        "curl -s --noproxy '*' --data-urlencode 'query={query}' http://127.0.0.1:9090/api/v1/query || true"
    );
    wait_until(query, || {
        let response: Value = serde_json::from_str(&model.shell(UNIT, &request)).unwrap_or_default();
        response["data"]["result"].as_array().is_some_and(|series| series.len() == 1)
    });
}
