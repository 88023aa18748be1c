//! The credential files of etcd and its clients.

use crate::relations::certificates::Pair;

/// What the server CA issues for a unit: PEM, each ending with a newline.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("Credentials(…)")]
pub struct Credentials {
    /// Trusted authorities.
    pub ca: String,
    /// Server and peer certificate, followed by its chain.
    pub server_certificate: String,
    /// Its key.
    pub server_key: String,
    /// Client certificate.
    pub client_certificate: String,
    /// Its key.
    pub client_key: String,
}

impl Credentials {
    /// The server CA's shared client pair.
    pub fn shared(&self) -> Pair {
        Pair { certificate: self.client_certificate.clone(), key: self.client_key.clone() }
    }
}
