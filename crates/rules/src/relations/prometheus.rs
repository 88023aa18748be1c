//! Endpoint `prometheus`, interface `prometheus-manual`: one scrape job for all members that serve, with the
//! credentials to connect. The monitor service on each unit serves both etcd's metrics and the charm's.
//!
//! The other side writes the PEM data to files, puts their names into the `tls_config` that the job must
//! contain, and appends a number to the job's name. Earlier revisions read requests from units' databags and
//! answer them; later ones read jobs from the application's databag. Both are written, and no revision reads
//! both. Source: `interface-prometheus-manual`.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{host_of, url};
use etcd_charm_ports::juju::UnitName;
use serde_json::{Map, Value, json};

use super::Changes;
use super::certificates::Pair;
use super::databag::ended;
use super::db::{ClientData, sorted};
use super::description::{Description, PairIn, Part, Role};

pub(super) const ENDPOINT: Description = Description {
    name: "prometheus",
    role: Role::Provides,
    reads: &[Part::TheirUnits, Part::OwnApplication],
    credentials: Some(PairIn::Request),
};

/// Where the monitor service relays etcd's metrics. Every other path has the charm's metrics.
pub const ETCD_METRICS_PATH: &str = "/metrics/etcd";

/// Replaced by the other side.
const PLACEHOLDER: &str = "to-be-replaced";

const CERTIFICATE: &str = "client_cert";
const KEY: &str = "client_key";

/// In the application's databag.
const JOB: &str = "job_etcd";

/// Identifies the source of the metrics: labels on everything that is scraped, named as in other charms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin<'a> {
    /// UUID of the model; empty if Juju does not say.
    pub model: &'a str,
    /// This application.
    pub application: &'a str,
}

/// To the application's databag: the request, whichever unit made it.
pub fn job(request: Map<String, Value>) -> Changes {
    Changes::from([(JOB.to_owned(), Some(Value::Object(request).to_string()))])
}

/// The monitor service of one unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Monitor<'a> {
    /// The unit, for alerts and panels.
    pub unit: &'a UnitName,
    /// The port for Prometheus, if the unit has published it.
    pub port: Option<u16>,
}

/// The request without its id. `monitors` has the service at each address, and `usual_port` applies where that has no
/// port.
pub fn request(
    data: &ClientData,
    origin: Origin<'_>,
    usual_port: u16,
    monitors: &BTreeMap<&str, Monitor<'_>>,
) -> Map<String, Value> {
    let address = |url: &str| url.split_once("://").map_or(url, |(_, address)| address).to_owned();
    let target = |client_url: &str| {
        let host = host_of(client_url);
        let port = monitors.get(host).and_then(|monitor| monitor.port);
        address(&url(host, port.unwrap_or(usual_port)))
    };
    let labels = json!({ "juju_model_uuid": origin.model, "juju_application": origin.application });
    // etcd's metrics are a target of their own, so that `up` shows whether etcd responds. Alerts and panels know that
    // target by the address of the client port.
    let of_etcd = |client_url: &String| {
        let mut labels = labels.clone();
        labels["instance"] = address(client_url).into();
        labels["__metrics_path__"] = ETCD_METRICS_PATH.into();
        json!({ "targets": [target(client_url)], "labels": labels })
    };
    let client_urls = sorted(&data.endpoints);
    let mut groups = Vec::from_iter(client_urls.iter().map(of_etcd));
    let of_charm = Vec::from_iter(client_urls.iter().map(|client_url| target(client_url)));
    groups.push(json!({ "targets": of_charm, "labels": labels }));
    let naming = |url: &String| {
        let regex = format!(r"\Q{}\E:\d+", address(url).rsplit_once(':')?.0);
        let unit = monitors.get(host_of(url))?.unit.to_string();
        Some(
            json!({ "source_labels": ["__address__"], "regex": regex, "target_label": "juju_unit", "replacement": unit }),
        )
    };
    let job = json!({
        "relabel_configs": Vec::from_iter(client_urls.iter().filter_map(naming)),
        "scheme": "https",
        "metrics_path": "/metrics",
        "static_configs": groups,
        "tls_config": { "ca_file": PLACEHOLDER, "cert_file": PLACEHOLDER, "key_file": PLACEHOLDER },
    });
    Map::from_iter([
        ("job_name".to_owned(), "etcd".into()),
        ("job_data".to_owned(), job),
        ("ca_cert".to_owned(), ended(&data.ca).into()),
        (CERTIFICATE.to_owned(), ended(&data.certificate).into()),
        (KEY.to_owned(), ended(&data.key).into()),
    ])
}

/// The client pair in a request.
pub fn pair(request: &Map<String, Value>) -> Option<Pair> {
    let text = |key| request.get(key).and_then(Value::as_str).map(ToOwned::to_owned);
    Some(Pair { certificate: text(CERTIFICATE)?, key: text(KEY)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_server_is_a_target_by_its_address() {
        let data = ClientData {
            ca: "CA".into(),
            certificate: "CERT".into(),
            key: "KEY".into(),
            endpoints: vec!["https://[fd00::2]:2379".into(), "https://10.0.0.1:2379".into()],
            peers: BTreeMap::new(),
            version: "3.5.16".parse().unwrap(),
        };
        let unit = "etcd/1".parse().unwrap();
        let units = BTreeMap::from([("fd00::2", Monitor { unit: &unit, port: Some(2384) })]);
        let request = request(&data, Origin { model: "6a5d", application: "etcd" }, 2383, &units);
        let shared: Value =
            serde_json::from_str(job(request.clone())["job_etcd"].as_deref().unwrap()).unwrap();
        assert_eq!(shared, Value::Object(request.clone()));
        let handed = Pair { certificate: "CERT\n".into(), key: "KEY\n".into() };
        assert_eq!(pair(&request), Some(handed));
        let request = Value::Object(request);
        let groups = &request["job_data"]["static_configs"];
        assert_eq!(groups[1]["targets"], json!(["[fd00::2]:2384"]));
        assert_eq!(groups[1]["labels"]["instance"], "[fd00::2]:2379");
        assert_eq!(groups[1]["labels"]["__metrics_path__"], "/metrics/etcd");
        assert_eq!(groups[2]["targets"], json!(["10.0.0.1:2383", "[fd00::2]:2384"]));
        let named = &request["job_data"]["relabel_configs"][0];
        assert_eq!([&named["regex"], &named["replacement"]], [r"\Q[fd00::2]\E:\d+", "etcd/1"]);
        assert_eq!(request["job_data"]["scheme"], "https");
        let replaced: Vec<&String> = request["job_data"]["tls_config"].as_object().unwrap().keys().collect();
        assert_eq!(replaced, ["ca_file", "cert_file", "key_file"]);
        assert_eq!((&request["ca_cert"], &request["client_key"]), (&"CA\n".into(), &"KEY\n".into()));
    }
}
