//! Applications that use etcd: how they are deployed, and what they are given.

use std::collections::BTreeMap;

use serde_json::Value;

use super::driver::Model;
use super::wait::wait_until;

/// Where a consumer stores what it was given and what it writes.
pub const DATA: &str = "/var/lib/consumer";

impl Model {
    pub fn deploy_consumer(&self, name: &str) {
        self.deploy_charm("consumer", name);
        self.integrate(&format!("{name}:db"), "etcd:db");
    }

    /// Deploys a consumer and waits until it can use etcd.
    #[track_caller]
    pub fn make_consumer(&self, name: &str) {
        self.deploy_consumer(name);
        self.wait_active(name);
    }

    /// The name in a consumer's certificate; empty while it has none.
    pub fn identity(&self, unit: &str) -> String {
        let file = format!("{DATA}/client.crt");
        let look = format!("test ! -e {file} || openssl x509 -noout -subject -in {file}");
        let subject = self.shell(unit, &look);
        subject.trim().trim_start_matches("subject=CN = ").to_owned()
    }

    /// Waits until these consumers, with one unit each, have their own certificates, the same from every etcd
    /// unit.
    pub fn assert_known_by_their_own(&self, consumers: &[&str]) {
        let last = format!(
            "import json; last = {{}}
for line in open('{DATA}/seen.jsonl'):
    said = json.loads(line); last[said['unit']] = said['client_cert'] + said['client_key']
print(len(set(last.values())))"
        );
        for name in consumers {
            let unit = format!("{name}/0");
            wait_until("a certificate of its own from all units", || {
                self.identity(&unit).starts_with(&format!("{name}-db-"))
                    && self.shell(&unit, &format!("python3 -c \"{last}\"")) == "1\n"
            });
        }
    }

    /// What each etcd unit publishes to a client's unit on an endpoint; without the addresses, which are
    /// Juju's.
    pub fn told(&self, client: &str, endpoint: &str) -> Vec<BTreeMap<String, String>> {
        let shown = self.run(&["show-unit", client, "--format", "json"]);
        let shown: Value = serde_json::from_str(&shown).unwrap();
        let relations = shown[client]["relation-info"].as_array().unwrap();
        let relation = relations.iter().find(|relation| relation["endpoint"] == endpoint).unwrap();
        let units = relation["related-units"].as_object().unwrap().values();
        let own = |unit: &Value| {
            let all: BTreeMap<String, String> = serde_json::from_value(unit["data"].clone()).unwrap();
            let is_of_juju = |key: &str| key.ends_with("-address") || key == "egress-subnets";
            all.into_iter().filter(|(key, _)| !is_of_juju(key)).collect()
        };
        units.map(own).collect()
    }
}
