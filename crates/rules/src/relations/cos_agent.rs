//! Endpoint `cos-agent`, interface `cos_agent`: what the collector on this machine scrapes, and the alert
//! rules and the dashboard that it passes on to COS.
//!
//! The collector takes rules and dashboards from any one unit, so nothing here names a unit. Source: the charm
//! library `grafana_agent.v0.cos_agent`.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_charm_ports::yaml;
use serde_json::{Value, json};

use super::Changes;
use super::dashboard::{self, Source};
use super::description::{Description, Role};
use super::prometheus::Origin;

pub(super) const ENDPOINT: Description =
    Description { name: "cos-agent", role: Role::Provides, reads: &[], credentials: None };

/// The alert rules, from a file that a plain Prometheus can load as it is.
static RULES: LazyLock<Option<Value>> =
    LazyLock::new(|| yaml::from_str(include_str!("../../../../templates/alert-rules.yaml")).ok());
/// The matcher with which the file of rules selects its cluster.
const PLAIN_MATCHER: &str = "juju_application=\"etcd\"";
/// How the file of rules writes the number of voters.
const PLAIN_VOTERS: &str = "vector(3)";

static DASHBOARD: LazyLock<Option<String>> = LazyLock::new(encoded_dashboard);
/// The dashboard's uid. COS keeps only a uid of 40 hex digits, and of the dashboards with one uid it shows the highest
/// `version`.
const DASHBOARD_UID: &str = "7c1e5b0d94a3f6288be04d17c9a25f30e6d8b471";

/// The cluster to watch.
#[derive(Debug, Clone, Copy)]
pub struct Watched<'a> {
    /// The UUID of the cluster's model, and its application.
    pub origin: Origin<'a>,
    /// The name of the cluster's model.
    pub model_name: &'a str,
    /// How many voters the cluster has, running or not.
    pub voters: usize,
    /// Where each member serves metrics to its own machine, as `host:port`.
    pub target: &'a str,
    /// The port on loopback with the charm's own metrics.
    pub charm_port: u16,
}

/// The changes to this unit's databag: scrape jobs, alert rules and the dashboard. `None` if a template cannot be
/// filled in, which a test rules out.
pub fn publish(watched: Watched<'_>) -> Option<Changes> {
    let job = |name: &str, target: &str| {
        json!({
            "job_name": format!("{}_{name}", watched.origin.application),
            "metrics_path": "/metrics",
            "static_configs": [{ "targets": [target] }],
        })
    };
    let own = format!("127.0.0.1:{}", watched.charm_port);
    let config = json!({
        "metrics_scrape_jobs": [job("members", watched.target), job("charm", &own)],
        "metrics_alert_rules": { "groups": [rule_group(watched)?] },
        "log_alert_rules": {},
        "log_slots": [],
        "dashboards": [DASHBOARD.as_ref()?],
    });
    Some(Changes::from([("config".to_owned(), Some(config.to_string()))]))
}

/// The alert rules for this cluster, each with its Juju labels. A rule without these labels would get the collector's,
/// and match none of etcd's series.
fn rule_group(watched: Watched<'_>) -> Option<Value> {
    let Watched { origin: Origin { model: uuid, application }, model_name, voters, .. } = watched;
    let topology = [("juju_model", model_name), ("juju_model_uuid", uuid), ("juju_application", application)];
    let matchers = topology.map(|(label, value)| format!("{label}=\"{value}\"")).join(",");
    let mut rules = RULES.as_ref()?.pointer("/groups/0/rules")?.as_array()?.clone();
    for rule in &mut rules {
        let expression = rule["expr"].as_str()?.replace(PLAIN_MATCHER, &matchers);
        rule["expr"] = expression.replace(PLAIN_VOTERS, &format!("vector({voters})")).into();
        for (label, value) in topology.into_iter().chain([("juju_charm", "etcd")]) {
            rule["labels"][label] = value.into();
        }
    }
    // The collector keeps a name of this form.
    let name = format!("{model_name}_{uuid:.8}_{application}_members_rules").replace('-', "_");
    Some(json!({ "name": name, "rules": rules }))
}

/// The dashboard as base64 of an XZ stream. COS defines the variables that it uses.
fn encoded_dashboard() -> Option<String> {
    let labels = ["juju_model", "juju_model_uuid", "juju_application"];
    let cluster = labels.map(|label| format!("{label}=~\"${label}\"")).join(",");
    let source = Source { datasource: "${prometheusds}", cluster: &cluster, member: "juju_unit" };
    let mut filled = dashboard::filled(source)?;
    filled["uid"] = DASHBOARD_UID.into();
    filled["tags"].as_array_mut()?.push("charm: etcd".into());
    let mut stream = Vec::new();
    lzma_rs::xz_compress(&mut filled.to_string().as_bytes(), &mut stream).ok()?;
    Some(STANDARD.encode(stream))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rule_selects_and_names_this_cluster() {
        let origin = Origin { model: "6a5d2c1e-77aa", application: "main-db" };
        let watched =
            Watched { origin, model_name: "prod", voters: 5, target: "127.0.0.1:2381", charm_port: 2382 };
        let group = rule_group(watched).unwrap();
        assert_eq!(group["name"], "prod_6a5d2c1e_main_db_members_rules");
        let selected = r#"{juju_model="prod",juju_model_uuid="6a5d2c1e-77aa",juju_application="main-db""#;
        for rule in group["rules"].as_array().unwrap() {
            let expression = rule["expr"].as_str().unwrap();
            assert!(expression.contains(selected), "{rule}");
            assert_eq!(expression.matches('{').count(), expression.matches(selected).count(), "{rule}");
            let labels = json!({
                "juju_model": "prod", "juju_model_uuid": "6a5d2c1e-77aa", "juju_application": "main-db",
                "juju_charm": "etcd", "severity": rule["labels"]["severity"].as_str().unwrap(),
            });
            assert_eq!(rule["labels"], labels);
        }
        assert_eq!(group.to_string().matches("vector(5)").count(), 3, "{group}");
    }
}
