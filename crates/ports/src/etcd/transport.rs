//! How a configuration file secures etcd's two ports.

use serde::Deserialize;

use super::config::ConfigError;
use crate::yaml;

/// The TLS settings of both ports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Transport {
    /// The client port.
    #[serde(rename = "client-transport-security")]
    pub clients: PortSecurity,
    /// The peer port.
    #[serde(rename = "peer-transport-security")]
    pub peers: PortSecurity,
}

/// The TLS settings of one port.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct PortSecurity {
    /// The server's certificate.
    pub cert_file: Option<String>,
    /// Its key.
    pub key_file: Option<String>,
    /// Whoever connects needs a certificate.
    pub client_cert_auth: bool,
    /// etcd signs a certificate for itself.
    pub auto_tls: bool,
}

impl Transport {
    /// Reads a configuration file, including the Python charm's.
    pub fn read(text: &str) -> Result<Transport, ConfigError> {
        Ok(yaml::from_str(text)?)
    }
}
