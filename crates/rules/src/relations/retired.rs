//! The records of a `rotate-ca` request. They name what has to be replaced, so no clock and no counter is involved.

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

/// The server keys that one unit has given up. The record outlasts the rotation, because a provider that creates keys
/// goes on offering the old one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RetiredKeys {
    /// The retired generations of the last rotation that the unit has acted on, which identify that rotation.
    pub rotation: BTreeSet<String>,
    /// The digests of the public keys.
    pub keys: BTreeSet<String>,
    /// The renewal that the unit had last requested from such a provider, as its Unix time in seconds.
    pub renewal_s: Option<u64>,
}

impl RetiredKeys {
    /// Whether this certificate is for a retired key.
    pub fn includes(&self, leaf: &Certificate) -> bool {
        self.keys.contains(&certified_key_digest(leaf))
    }
}

/// The digest of the public key in a certificate.
pub(crate) fn certified_key_digest(leaf: &Certificate) -> String {
    hex(sha256(&leaf.public_key))
}

/// The digest of the public key in a certificate signing request (PEM).
pub(crate) fn key_digest(request: &str) -> Option<String> {
    Some(hex(sha256(tls::asked(request)?.public_key)))
}
