//! The record of a `rotate-ca` request. It names what has to be replaced, so no clock and no counter is involved.

use std::collections::BTreeSet;

use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::tls::{self, Certificate};
use serde::{Deserialize, Serialize};

use super::port_trust::{Anchor, generation};

/// The CAs and keys that a requested rotation replaces. The record is empty unless such a rotation is in progress.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Retired {
    /// The IDs of the generations of the member CA and the client CA.
    pub generations: BTreeSet<String>,
    /// The certificate of the internal CA (PEM), if there is one.
    pub internal_ca: Option<String>,
    /// The digests of the servers' public keys, which the next internal CA must not sign.
    pub server_keys: BTreeSet<String>,
}

impl Retired {
    /// Whether no requested rotation is in progress.
    pub fn is_empty(&self) -> bool {
        self.generations.is_empty()
    }

    /// Whether this anchor is a retired generation.
    pub fn includes(&self, anchor: &Anchor) -> bool {
        anchor.generation().is_some_and(|id| self.generations.contains(id))
    }

    /// Whether a retired generation has issued this certificate.
    pub fn has_issued(&self, leaf: &Certificate) -> bool {
        generation(leaf).is_some_and(|id| self.generations.contains(id))
    }

    /// Whether this certificate signing request (PEM) is for a retired key.
    pub fn includes_key_of(&self, request: &str) -> bool {
        !self.server_keys.is_empty() && key_digest(request).is_some_and(|key| self.server_keys.contains(&key))
    }
}

/// The digest of the public key in a certificate signing request (PEM).
pub(crate) fn key_digest(request: &str) -> Option<String> {
    Some(hex(sha256(tls::asked(request)?.public_key)))
}
