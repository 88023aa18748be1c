//! Endpoint `grafana`, interface `grafana-dashboard`: the dashboard, filled in for one Prometheus.

use serde_json::{Map, Value};

use super::dashboard::{self, Source};
use super::description::{Description, Part, Role};
use super::prometheus::Origin;

pub(super) const ENDPOINT: Description =
    Description { name: "grafana", role: Role::Provides, reads: &[Part::TheirUnits], credentials: None };

/// The request without its id; `None` if the template cannot be filled in, which a test rules out.
/// `prometheus` is the application that collects the metrics, by its name here. If it is in another model,
/// Grafana knows it by its name there, which nobody reports.
pub fn request(origin: Origin<'_>, prometheus: &str) -> Option<Map<String, Value>> {
    // Prometheus' charm gives Grafana its data source under this name.
    let datasource = format!("{prometheus} - Juju generated source");
    let cluster = format!("juju_model_uuid=\"{}\",juju_application=\"{}\"", origin.model, origin.application);
    let mut filled =
        dashboard::filled(Source { datasource: &datasource, cluster: &cluster, member: "instance" })?;
    filled["title"] = format!("etcd: {}", origin.application).into();
    Some(Map::from_iter([("name".to_owned(), "etcd".into()), ("dashboard".to_owned(), filled)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dashboard_is_for_one_application_and_one_prometheus() {
        let request = request(Origin { model: "6a5d", application: "main" }, "watch").unwrap();
        assert_eq!(request["dashboard"]["title"], "etcd: main");
        let panel = &request["dashboard"]["panels"][0];
        assert_eq!(panel["datasource"], "watch - Juju generated source");
        let expression = panel["targets"][0]["expr"].as_str().unwrap();
        assert!(expression.contains("{juju_model_uuid=\"6a5d\",juju_application=\"main\"}"), "{expression}");
    }
}
