//! Endpoint `db`, interface `etcd`: everything that a consumer needs to connect. Flat strings in each unit's
//! own databag, the same on all units, since a consumer reads any one of them.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::juju::Databag;

use super::Changes;
use super::databag::ended;
use super::description::{Description, PairIn, Part, Role};

pub(super) const ENDPOINT: Description = Description {
    name: "db",
    role: Role::Provides,
    reads: &[Part::Ingress],
    credentials: Some(PairIn::Keys),
};

/// The key with the client URLs, separated by commas.
pub(super) const CONNECTION_STRING: &str = "connection_string";

/// The key with the client certificate.
const CLIENT_CERT: &str = "client_cert";

/// A complete set of client data. There is no incomplete one, because consumers misinterpret a partial set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientData {
    /// PEM bundle; ends with a newline (consumers append to it).
    pub ca: String,
    /// PEM.
    pub certificate: String,
    /// PEM, unencrypted: the interface offers no other way.
    pub key: String,
    /// Client URLs of the voters.
    pub endpoints: Vec<String>,
    /// Names of the same voters and their peer URLs.
    pub peers: BTreeMap<String, String>,
    /// Only the version, `3.5.16`: consumers check whether it starts with `3.`.
    pub version: Version,
}

/// To this unit's databag.
pub fn publish(data: &ClientData) -> Changes {
    let endpoints = sorted(&data.endpoints).join(",");
    with_credentials(data, vec![(CONNECTION_STRING, endpoints), ("version", data.version.to_string())])
}

/// `keys`, and the three keys for credentials that `db` and `proxy` have in common.
pub(super) fn with_credentials(data: &ClientData, mut keys: Vec<(&str, String)>) -> Changes {
    let pems = [("client_ca", &data.ca), (CLIENT_CERT, &data.certificate), ("client_key", &data.key)];
    keys.extend(pems.map(|(key, pem)| (key, ended(pem))));
    keys.into_iter().map(|(key, value)| (key.to_owned(), Some(value))).collect()
}

/// Whether a unit's databag on `db` or `proxy` has the client data, which is always written as a whole.
pub fn is_published(bag: &Databag) -> bool {
    bag.contains_key(CLIENT_CERT)
}

/// Without duplicates, whatever the order of the members: consumers compare the text and restart if it
/// differs.
pub(super) fn sorted(endpoints: &[String]) -> Vec<String> {
    let mut sorted = endpoints.to_vec();
    sorted.sort();
    sorted.dedup();
    sorted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_string_does_not_depend_on_the_order_of_members() {
        let urls = |list: &[&str]| list.iter().map(|url| (*url).to_owned()).collect::<Vec<_>>();
        let one = sorted(&urls(&["https://10.0.0.2:2379", "https://10.0.0.10:2379"]));
        let other = sorted(&urls(&["https://10.0.0.10:2379", "https://10.0.0.2:2379"]));
        assert_eq!(one, ["https://10.0.0.10:2379", "https://10.0.0.2:2379"]);
        assert_eq!(one, other);
    }

    #[test]
    fn every_key_is_there_and_pem_ends_with_one_newline() {
        let data = ClientData {
            ca: "CA".into(),
            certificate: "CERT\n".into(),
            key: "KEY\n\n".into(),
            endpoints: vec!["https://10.0.0.1:2379".into()],
            peers: BTreeMap::new(),
            version: "3.4.23".parse().unwrap(),
        };
        let full = publish(&data);
        assert_eq!(full["client_ca"].as_deref(), Some("CA\n"));
        assert_eq!(full["client_key"].as_deref(), Some("KEY\n"));
        assert_eq!(full["version"].as_deref(), Some("3.4.23"));
        assert!(full.values().all(Option::is_some));
    }
}
