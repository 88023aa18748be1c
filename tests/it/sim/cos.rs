//! COS in small: a collector beside each unit of etcd, and a real Prometheus that gets their samples.

use serde_json::Value;

use super::{Model, given, test_charm, wait_until};

/// Prometheus runs on the machine of this unit, which the model must have.
const UNIT: &str = "grafana/0";
/// Each machine gets a copy, since it does not see a checkout in a temporary directory.
const PROGRAM: &str = "/usr/local/bin/prometheus";

/// The central Prometheus.
pub struct Cos<'a> {
    model: &'a Model,
    address: String,
}

impl Cos<'_> {
    /// Relates the collectors, and waits until they have taken in what etcd publishes.
    pub fn relate(model: &Model) -> Cos<'_> {
        let shown = &model.status()["applications"]["grafana"]["units"][UNIT]["public-address"];
        let address = format!("{}:9090", shown.as_str().unwrap());
        for unit in model.units("etcd").iter().map(String::as_str).chain([UNIT]) {
            model.run(&["scp", &given("PROMETHEUS").display().to_string(), &format!("{unit}:{PROGRAM}")]);
            model.shell(unit, &format!("chmod +x {PROGRAM}"));
        }
        let program = format!("program={PROGRAM}");
        let receiver = format!("send-to=http://{address}/api/v1/write");
        model.run(&["deploy", &test_charm("collector"), "--config", &program, "--config", &receiver]);
        model.integrate("collector", "etcd");
        model.wait_all_idle();
        Cos { model, address }
    }

    /// A file that the collector beside this unit has made of the relation's data.
    pub fn collected(&self, unit: &str, file: &str) -> String {
        self.model.shell(unit, &format!("cat /var/lib/collector/{file}"))
    }

    /// Starts Prometheus with these rules. It forgets a series after 30 s, a tenth of its default.
    pub fn start(&self, rules: &str) {
        let address = &self.address;
        let script = format!(
            "set -e; mkdir /var/lib/cos; cd /var/lib/cos; printf %s {} >rules.json
            echo '{{global: {{evaluation_interval: 3s}}, rule_files: [rules.json]}}' >settings.yaml
            printf '[Service]\\nTimeoutStopSec=3\\nExecStart=%s\\n' '{PROGRAM} --config.file=/var/lib/cos/settings.yaml \
            --storage.tsdb.path=/var/lib/cos/data --web.listen-address={address} --query.lookback-delta=30s \
            --enable-feature=remote-write-receiver' >/etc/systemd/system/cos.service
            systemctl daemon-reload; systemctl start cos",
            shlex::try_quote(rules).unwrap(),
        );
        self.model.shell(UNIT, &script);
        let ready = format!("curl -sf --noproxy '*' http://{address}/-/ready || true");
        wait_until("Prometheus to be ready", || self.model.shell(UNIT, &ready).contains("Ready"));
    }

    /// The series that each query finds now.
    pub fn query(&self, queries: &[impl AsRef<str>]) -> Vec<Vec<Value>> {
        let request = |query: &str| {
            let query = shlex::try_quote(query).unwrap();
            format!("-sS --noproxy '*' --data-urlencode query={query} http://{}/api/v1/query", self.address)
        };
        let requests: Vec<String> = queries.iter().map(|query| request(query.as_ref())).collect();
        let text = self.model.shell(UNIT, &format!("curl {}", requests.join(" --next ")));
        let series =
            |answer: Value| answer["data"]["result"].as_array().unwrap_or_else(|| panic!("{answer}")).clone();
        let found: Vec<_> =
            serde_json::Deserializer::from_str(&text).into_iter().map(|one| series(one.unwrap())).collect();
        assert_eq!(found.len(), queries.len(), "{text}");
        found
    }
}
