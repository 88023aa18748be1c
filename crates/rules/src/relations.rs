//! Converts between databags and types: one file for each endpoint, and for each topic that endpoints share.
//! Pure.

pub mod access;
pub mod authority;
pub mod azure;
pub mod ca_trust;
pub mod certificates;
pub mod cluster;
pub mod cos_agent;
pub mod csr;
mod dashboard;
mod databag;
pub mod db;
mod description;
pub mod etcd_client;
pub mod for_joiners;
pub mod grafana;
pub mod nrpe;
pub mod object_storage;
pub mod port_trust;
pub mod prometheus;
pub mod proxy;
pub mod recipients;
pub mod recovery_mark;
pub mod refusal;
pub mod requests;
pub mod retired;
pub mod rollout;
pub mod s3;
pub mod spelling;
#[cfg(test)]
mod stored_names;

pub use databag::{PLAIN, changes, is_plain};
pub use description::{Description, PairIn, Part, Role};
pub use etcd_charm_ports::juju::Changes;
use object_storage::StoreKind;
use strum::VariantArray;

/// Every endpoint but the peer relation's; each is described in its own file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
#[allow(missing_docs, reason = "see each one's file")]
pub enum Endpoint {
    Db,
    Proxy,
    EtcdClient,
    Nrpe,
    Prometheus,
    Grafana,
    CosAgent,
    Certificates,
    S3,
    Azure,
}

impl Endpoint {
    /// All of them.
    pub const ALL: &[Endpoint] = Endpoint::VARIANTS;

    /// What its file says about it.
    pub fn description(self) -> &'static Description {
        match self {
            Endpoint::Db => &db::ENDPOINT,
            Endpoint::Proxy => &proxy::ENDPOINT,
            Endpoint::EtcdClient => &etcd_client::ENDPOINT,
            Endpoint::Nrpe => &nrpe::ENDPOINT,
            Endpoint::Prometheus => &prometheus::ENDPOINT,
            Endpoint::Grafana => &grafana::ENDPOINT,
            Endpoint::CosAgent => &cos_agent::ENDPOINT,
            Endpoint::Certificates => &certificates::ENDPOINT,
            Endpoint::S3 => &s3::ENDPOINT,
            Endpoint::Azure => &azure::ENDPOINT,
        }
    }

    /// The kind of backup store that the other side offers, if it offers one.
    pub fn store_kind(self) -> Option<StoreKind> {
        match self {
            Endpoint::S3 => Some(StoreKind::S3),
            Endpoint::Azure => Some(StoreKind::Azure),
            Endpoint::Db
            | Endpoint::Proxy
            | Endpoint::EtcdClient
            | Endpoint::Nrpe
            | Endpoint::Prometheus
            | Endpoint::Grafana
            | Endpoint::CosAgent
            | Endpoint::Certificates => None,
        }
    }

    /// Whether the other side offers a backup store.
    pub fn offers_store(self) -> bool {
        self.store_kind().is_some()
    }

    /// The one with this name.
    pub fn named(name: &str) -> Option<Endpoint> {
        Endpoint::ALL.iter().copied().find(|endpoint| endpoint.name() == name)
    }

    /// Its name in `metadata.yaml`.
    pub fn name(self) -> &'static str {
        self.description().name
    }

    /// Whether the other side connects to etcd with credentials from here.
    pub fn takes_credentials(self) -> bool {
        self.description().credentials.is_some()
    }
}
