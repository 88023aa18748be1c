//! All that clients can see of a cluster, by topic. A refresh from the Python charm may change only the topics that
//! `docs/how-to/refresh.md` lists.

use std::collections::{BTreeMap, BTreeSet};

use super::{COMMON, members};
use crate::sim::{DATA, Model};

/// Shell: how the consumer's first pair is treated at a URL, given after it.
const CURL: &str = "curl -s -o /dev/null -w '%{http_code}\\n' -m 60 --http1.1 --noproxy '*' \
                    --cacert /root/ca.crt --cert /root/client.crt --key /root/client.key";

/// Shell: the suites of TLS 1.2 that the client port accepts, of those that the Python charm offers.
const SUITES: &str = "for suite in AES128-GCM-SHA256 AES256-GCM-SHA384 CHACHA20-POLY1305; do
    openssl s_client -connect $address:2379 -tls1_2 -cipher ECDHE-RSA-$suite:ECDHE-ECDSA-$suite \
        -cert /root/client.crt -key /root/client.key </dev/null 2>/dev/null | grep -o 'Cipher is .*'
done";

/// Shell: the size of the database, and whether requests just below and above etcd's usual limit are accepted.
const LIMITS: &str = "curl -s --noproxy '*' --cacert /root/ca.crt --cert /root/client.crt --key /root/client.key \
    https://$address:2379/metrics | grep ^etcd_server_quota_backend_bytes
for bytes in 1500000 1600000; do
    head -c $bytes /dev/zero | tr '\\0' x | /snap/etcd/current/bin/etcdctl --endpoints $address:2379 --command-timeout 60s \
        --cacert /root/ca.crt --cert /root/client.crt --key /root/client.key put large 2>&1 | tail -n 1
done";

/// What was seen, by topic.
pub struct ClientView {
    topics: BTreeMap<&'static str, String>,
    /// By unit, the names in the certificate that its server presents.
    names: BTreeMap<String, BTreeSet<String>>,
}

impl ClientView {
    /// Gives each etcd unit the pair that `consumer/0` has now, and looks with that from then on.
    pub fn before(model: &Model) -> ClientView {
        for name in ["ca.crt", "client.crt", "client.key"] {
            let text = model.shell("consumer/0", &format!("base64 -w0 {DATA}/{name}"));
            for unit in model.units("etcd") {
                model.shell(&unit, &format!("echo {text} | base64 -d > /root/{name}"));
            }
        }
        ClientView::now(model)
    }

    fn now(model: &Model) -> ClientView {
        let units = model.units("etcd");
        let on = |unit: &str, line: &str| {
            model.shell(unit, &format!("address=$(hostname -I | cut -d' ' -f1)\n{line}\ntrue"))
        };
        let on_each = |line: &str| units.iter().map(|unit| on(unit, line)).collect::<String>();
        let status = model.status();
        let opened = |unit: &String| status["applications"]["etcd"]["units"][unit]["open-ports"].to_string();
        let mut topics = BTreeMap::from([
            ("the relation `db`", format!("{:?}", model.told("consumer/0", "db"))),
            ("the members", format!("{:?}", members(model, &units[0]))),
            ("the version", on_each("snap list etcd | awk '/^etcd/ {print $2, $3, $4}'")),
            ("the exposed ports", units.iter().map(opened).collect()),
            ("the client port", on_each(&format!("{CURL} https://$address:2379/version"))),
            ("the peer port", on_each(&format!("{CURL} https://$address:2380/members"))),
            ("port 4001", on_each(&format!("{CURL} http://127.0.0.1:4001/version"))),
            ("port 2381", on_each(&format!("{CURL} http://127.0.0.1:2381/health"))),
            (
                "all other ports",
                on_each("ss -ltnH | awk '{print $4}' | grep -vE ':(4001|2381)$' | sed 's/.*://' | sort -u"),
            ),
            ("the v2 API", on_each(&format!("{CURL} https://$address:2379/v2/keys/"))),
            (
                "the JSON gateway",
                on_each(&format!("{CURL} -d '{{}}' https://$address:2379/v3/maintenance/status")),
            ),
            ("the cipher suites", on_each(SUITES)),
            ("the limits", on_each(LIMITS)),
            (
                "the paths",
                on_each(&format!(
                    "cd {COMMON}; ls ca.crt client.* server.* etcd.conf.yml ../current/member/snap/db"
                )),
            ),
            ("the server CA", on_each(&format!("openssl x509 -noout -fingerprint -in {COMMON}/ca.crt"))),
            (
                "`client.crt` on a unit",
                on_each(&format!("openssl x509 -noout -subject -in {COMMON}/client.crt")),
            ),
            (
                "the keys on a unit",
                on_each(&format!("stat -c '%a %U' {COMMON}/client.key {COMMON}/server.key")),
            ),
        ]);
        if !model.units("proxy").is_empty() {
            let mut told = model.told("proxy/0", "proxy");
            let cluster: Vec<_> = told.iter_mut().map(|bag| bag.remove("cluster")).collect();
            topics.insert("the members on `proxy`", format!("{cluster:?}"));
            topics.insert("the certificates on `proxy`", format!("{told:?}"));
        }
        let presented = "openssl s_client -connect $address:2379 -cert /root/client.crt -key /root/client.key </dev/null \
                         2>/dev/null | openssl x509 -noout -ext subjectAltName | tail -n +2";
        let names =
            |unit: &String| on(unit, presented).split(',').map(|name| name.trim().to_owned()).collect();
        ClientView { topics, names: units.iter().map(|unit| (unit.clone(), names(unit))).collect() }
    }

    /// Asserts that no name is lost and that only topics in the manual's list have changed since; returns those.
    pub fn assert_only_listed_changes(&self, model: &Model) -> BTreeSet<&'static str> {
        let now = ClientView::now(model);
        for (unit, before) in &self.names {
            assert!(
                before.len() > 2 && before.is_subset(&now.names[unit]),
                "{unit}: {before:?}, then {:?}",
                now.names[unit]
            );
        }
        let (listed, mut changed) = (listed(), BTreeSet::new());
        for (topic, before) in &self.topics {
            let after = &now.topics[topic];
            assert!(!before.is_empty(), "nothing was seen of {topic}");
            if before != after {
                assert!(
                    listed.contains(topic),
                    "the manual does not list {topic}: {before:?}, then {after:?}"
                );
                changed.insert(*topic);
            }
        }
        changed
    }
}

/// The first column of the manual's table.
pub fn listed() -> BTreeSet<&'static str> {
    let page = include_str!("../../../docs/how-to/refresh.md");
    let (_, table) = page.split_once("| what changes | how |\n| --- | --- |\n").unwrap();
    table.lines().map_while(|row| Some(row.strip_prefix("| ")?.split_once(" | ")?.0)).collect()
}
