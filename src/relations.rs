//! Converts between databags and types: one file for each endpoint, and for each topic that endpoints share.
//! Pure.

pub mod authority;
pub mod ca_trust;
pub mod certificates;
pub mod cluster;
pub mod csr;
pub mod db;
pub mod grafana;
pub mod nrpe;
pub mod prometheus;
pub mod proxy;
pub mod recovery_mark;
pub mod requests;
pub mod rollout;

pub use crate::juju::Changes;
use crate::juju::Databag;

/// An endpoint that this charm provides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoint {
    /// Clients.
    Db,
    /// Clients that start from the members' peer URLs.
    Proxy,
    /// The monitoring agent on this machine.
    Nrpe,
    /// Prometheus.
    Prometheus,
    /// Grafana.
    Grafana,
}

impl Endpoint {
    /// All of them.
    pub const ALL: [Endpoint; 5] =
        [Endpoint::Db, Endpoint::Proxy, Endpoint::Nrpe, Endpoint::Prometheus, Endpoint::Grafana];

    /// Its name in `metadata.yaml`.
    pub fn name(self) -> &'static str {
        match self {
            Endpoint::Db => "db",
            Endpoint::Proxy => "proxy",
            Endpoint::Nrpe => "nrpe-external-master",
            Endpoint::Prometheus => "prometheus",
            Endpoint::Grafana => "grafana",
        }
    }

    /// Whether the other side connects to etcd with credentials from here.
    pub fn takes_credentials(self) -> bool {
        match self {
            Endpoint::Db | Endpoint::Proxy | Endpoint::Prometheus => true,
            Endpoint::Nrpe | Endpoint::Grafana => false,
        }
    }

    /// Whether the other side's data matters.
    pub fn listens(self) -> bool {
        match self {
            Endpoint::Db | Endpoint::Proxy => false,
            Endpoint::Nrpe | Endpoint::Prometheus | Endpoint::Grafana => true,
        }
    }
}

/// PEM with exactly one newline at the end, as consumers that append to it need.
fn ended(pem: &str) -> String {
    format!("{}\n", pem.trim_end())
}

/// The changes that make the keys of `wanted` in `current` correct. Other keys belong to somebody else
/// (including Juju's own addresses) and stay.
pub fn changes(current: &Databag, wanted: &Changes) -> Changes {
    let differs = |key: &String, value: &Option<String>| {
        // Juju keeps no empty values: setting one deletes the key.
        let value = value.as_deref().filter(|text| !text.is_empty());
        current.get(key).map(String::as_str) != value
    };
    wanted.iter().filter(|(key, value)| differs(key, value)).map(|(k, v)| (k.clone(), v.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_are_written_and_foreign_keys_stay() {
        let current = Databag::from([
            ("same".to_owned(), "1".to_owned()),
            ("old".to_owned(), "1".to_owned()),
            ("gone".to_owned(), "1".to_owned()),
            ("ingress-address".to_owned(), "10.0.0.1".to_owned()),
        ]);
        let wanted = Changes::from([
            ("same".to_owned(), Some("1".to_owned())),
            ("old".to_owned(), Some("2".to_owned())),
            ("gone".to_owned(), None),
            ("never".to_owned(), Some(String::new())),
        ]);
        let expected = Changes::from([("old".to_owned(), Some("2".to_owned())), ("gone".to_owned(), None)]);
        assert_eq!(changes(&current, &wanted), expected);
    }
}
