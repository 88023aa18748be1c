//! The configurations that make a member the only one of its cluster (etcd's `force-new-cluster`).
//!
//! Each start with it removes all other members again. So its listeners are on loopback only: nobody can join
//! while it is in place, and repeating it changes nothing, however often a crash makes etcd start with it.
//!
//! The first of them is written before the log is recorded as committed: an ordinary start on such a log
//! would tell the other members what they never agreed on.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

use super::config::{ClientTls, ConfigError, OnDisk, read_config};
use super::url::port_of;
use crate::yaml;

/// Prefix for every line of the configuration that was replaced.
const KEPT: &str = "#~ ";

/// The same configuration for that one start. The replaced one is kept in it as comments.
pub fn start_alone(config: &str) -> Result<String, ConfigError> {
    let config = replaced_by_start_alone(config).unwrap_or_else(|| config.to_owned());
    let OnDisk { listen_client_urls, listen_peer_urls, .. } = read_config(&config)?;
    let mut keys: BTreeMap<String, Value> = yaml::from_str(&config)?;
    keys.insert("force-new-cluster".to_owned(), true.into());
    keys.insert("listen-client-urls".to_owned(), on_loopback(&listen_client_urls).into());
    keys.insert("listen-peer-urls".to_owned(), on_loopback(&listen_peer_urls).into());
    let kept: String = config.lines().map(|line| format!("{KEPT}{line}\n")).collect();
    Ok(format!("{kept}{}", yaml::to_string(&keys)?))
}

/// The configuration that [`start_alone`] has replaced; `None` for any other text.
pub fn replaced_by_start_alone(config: &str) -> Option<String> {
    let kept = config.lines().filter_map(|line| line.strip_prefix(KEPT));
    let kept: String = kept.map(|line| format!("{line}\n")).collect();
    (!kept.is_empty()).then_some(kept)
}

/// What a private server is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Its data will serve afterwards.
    Prepare,
    /// It only shows that etcd starts on the data, which is then thrown away. Short leases may run out at once.
    Start,
    /// It is asked what it has, and its data is thrown away. Short leases may run out at once here too.
    Check,
    /// Like `Check`, but no lease runs out soon. In return, it takes up to ten seconds to elect itself.
    CheckUnchanged,
}

/// The configuration of a private server on the data in `data`: alone in its cluster, on loopback at
/// `[client, peer]`, and with `tls` for both. It owes nothing to the member's own configuration, which etcd
/// may have written. The member gets its name and client URLs back at its next start.
pub fn start_private(
    data: &Path,
    tls: &ClientTls,
    [client, peer]: [u16; 2],
    purpose: Purpose,
) -> Result<String, ConfigError> {
    let (client, peer) = (loopback(client), loopback(peer));
    let mut keys = json!({
        "name": "private",
        "data-dir": data.display().to_string(),
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "initial-cluster": format!("private={peer}"),
        "initial-cluster-state": "existing",
        "force-new-cluster": true,
        "strict-reconfig-check": false,
        // No quota, so it raises no alarm of its own.
        "quota-backend-bytes": -1,
        "enable-grpc-gateway": false,
        "client-transport-security": tls.keys(),
        "peer-transport-security": tls.keys(),
        "logger": "zap",
        "log-outputs": ["stderr"],
        "log-level": "warn",
    });
    let tuning: &[(&str, Value)] = match purpose {
        Purpose::Prepare => &[
            ("heartbeat-interval", 50.into()),
            ("election-timeout", 500.into()),
            // Every other entry is followed by a raft snapshot.
            ("snapshot-count", 1.into()),
        ],
        Purpose::Start | Purpose::Check => &[
            // Even a lone member waits for up to an election timeout before it serves.
            ("heartbeat-interval", 10.into()),
            ("election-timeout", 100.into()),
            ("unsafe-no-fsync", true.into()),
        ],
        Purpose::CheckUnchanged => &[
            // No lease is shorter than one and a half election timeouts.
            ("heartbeat-interval", 1000.into()),
            ("election-timeout", 10_000.into()),
            ("unsafe-no-fsync", true.into()),
        ],
    };
    for (key, value) in tuning {
        keys[key] = value.clone();
    }
    Ok(yaml::to_string(&keys)?)
}

/// The address of a loopback listener with TLS.
pub fn loopback(port: u16) -> String {
    format!("https://127.0.0.1:{port}")
}

/// The port of the first TLS address, on loopback.
fn on_loopback(urls: &[String]) -> String {
    let port = urls.iter().filter(|url| url.starts_with("https://")).find_map(|url| port_of(url));
    port.map(loopback).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "# Written by the charm\nname: etcd0\nlisten-client-urls: https://10.0.0.1:2379,https://127.0.0.1:2379\n\
                          listen-peer-urls: https://0.0.0.0:2380\nsnapshot-count: 100000\nclient-transport-security:\n  key-file: /k\n";

    #[test]
    fn only_the_listeners_change_and_nobody_else_can_connect() {
        let alone = start_alone(CONFIG).unwrap();
        let on_disk = read_config(&alone).unwrap();
        assert!(on_disk.force_new_cluster);
        assert_eq!(on_disk.listen_client_urls, ["https://127.0.0.1:2379"]);
        assert_eq!(on_disk.listen_peer_urls, ["https://127.0.0.1:2380"]);
        assert_eq!(on_disk.name.as_deref(), Some("etcd0"));
        let keys: BTreeMap<String, Value> = yaml::from_str(&alone).unwrap();
        assert_eq!(keys["snapshot-count"], 100_000);
        assert_eq!(keys["client-transport-security"]["key-file"], "/k");
    }

    #[test]
    fn a_private_server_is_closed_to_other_machines_and_authorities() {
        let tls = ClientTls { certificate: "/c".into(), key: "/k".into(), gateway: None, ca: "/a".into() };
        let private = start_private(Path::new("/d"), &tls, [7, 8], Purpose::Prepare).unwrap();
        let on_disk = read_config(&private).unwrap();
        assert_eq!(on_disk.listen_client_urls, ["https://127.0.0.1:7"]);
        assert_eq!(on_disk.listen_peer_urls, ["https://127.0.0.1:8"]);
        let keys: BTreeMap<String, Value> = yaml::from_str(&private).unwrap();
        for listener in ["client-transport-security", "peer-transport-security"] {
            assert_eq!(keys[listener]["trusted-ca-file"], "/a");
            assert_eq!(keys[listener]["client-cert-auth"], true);
        }
    }

    #[test]
    fn the_replaced_configuration_is_restored_exactly() {
        let alone = start_alone(CONFIG).unwrap();
        assert_eq!(replaced_by_start_alone(&alone).as_deref(), Some(CONFIG));
        assert_eq!(start_alone(&alone).unwrap(), alone, "repeating it changes nothing");
        assert_eq!(replaced_by_start_alone(CONFIG), None);
        assert!(start_alone("- a list").is_err());
    }
}
