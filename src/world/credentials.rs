//! The credential files of etcd and its clients.

use std::fmt;

use crate::tls::Certificate;

/// The five credential files of etcd and its clients, PEM, each ending with a newline.
#[derive(Clone, PartialEq, Eq)]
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
    /// The name by which etcd's users and roles know this charm, if its certificate has one.
    pub fn user(&self) -> Option<String> {
        Certificate::leaf(&self.client_certificate)?.common_name
    }
}

impl From<&Credentials> for crate::etcd::Credentials {
    /// The part that this charm's own client needs.
    fn from(pem: &Credentials) -> crate::etcd::Credentials {
        crate::etcd::Credentials {
            ca_pem: pem.ca.clone().into_bytes(),
            cert_pem: pem.client_certificate.clone().into_bytes(),
            key_pem: pem.client_key.clone().into_bytes(),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(…)")
    }
}
