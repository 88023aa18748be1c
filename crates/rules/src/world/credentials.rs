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
    /// The shared client pair. A unit has it only while a port trusts the server CA, or is about to.
    pub shared: Option<Pair>,
}

impl Credentials {
    /// The server's pair.
    pub fn server(&self) -> Pair {
        Pair { certificate: self.server_certificate.clone(), key: self.server_key.clone() }
    }

    /// The same with another pair for the server.
    #[must_use]
    pub fn with_server(&self, pair: Pair) -> Credentials {
        Credentials { server_certificate: pair.certificate, server_key: pair.key, ..self.clone() }
    }

    /// The server's certificate, and then the shared client's if there is one.
    pub fn leaves(&self) -> Vec<&str> {
        let mut all = vec![self.server_certificate.as_str()];
        all.extend(self.shared.as_ref().map(|pair| pair.certificate.as_str()));
        all
    }
}
