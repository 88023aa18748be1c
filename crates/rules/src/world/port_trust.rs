//! The files that decide who gets in at etcd's two ports, and with which this unit gets in at the others'.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::JujuFacts;
use crate::relations::access::Authorities;
use crate::relations::certificates::Pair;
use crate::relations::port_trust::{Anchor, Trust};
use crate::tls::{self, Certificate};

/// Those files as they were found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PortTrust {
    /// What they were made from.
    pub record: PortTrustRecord,
    /// The text of what the peer port and the client port trust.
    pub files: [String; 2],
    /// The serial numbers in the revocation list; `None` if it is missing or damaged.
    pub revoked: Option<BTreeSet<String>>,
    /// The certificate for other members, if it is there with its key.
    pub member: Option<Certificate>,
    /// The pair with which the charm connects, likewise.
    pub client: Option<Pair>,
}

/// What the files were made from. Until it has any trust, both ports use the server CA's files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct PortTrustRecord {
    /// What the ports trust.
    pub trust: Trust,
    /// The serial numbers that they refuse.
    pub revoked: BTreeSet<String>,
    /// The last epoch of the ledger for which a restart was marked.
    pub epoch: u64,
    /// The server CA's shared client pair, which is no longer in `client.crt` and `client.key`.
    pub shared: Option<Pair>,
    /// Authorities that were created here and that Juju has not stored yet.
    pub draft: Option<CaDraft>,
}

/// New authorities. They are on disk before anything is signed, so that a leader that dies continues with them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CaDraft {
    /// With their keys.
    pub authorities: Authorities,
    /// The ports that trusted the server CA when they were created.
    #[serde(rename = "signers")]
    pub server_ca: Trust,
}

/// The certificates with which this unit gets in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Identity {
    /// Copies of the server CA's.
    Copied,
    /// New ones from these authorities.
    Own(Authorities),
}

/// The next state of the files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortTrustChange {
    /// The new record.
    pub record: PortTrustRecord,
    /// The text of what the two ports trust.
    pub files: [String; 2],
    /// Other certificates, if they are due.
    pub identity: Option<Identity>,
    /// The running server needs a restart.
    pub restart: bool,
}

impl PortTrust {
    /// Whether etcd's configuration names these files, or is to.
    pub fn are_used(&self) -> bool {
        !self.record.trust.is_empty()
    }

    /// Whether a port trusts the server CA, or is to; `server_ca` says which port.
    pub fn admits(&self, server_ca: &Anchor) -> bool {
        !self.are_used() || self.record.trust.contains(server_ca)
    }

    /// Whether etcd can read the revocation list, and finds there what it should.
    pub fn has_its_list(&self) -> bool {
        !self.are_used() || self.revoked.as_ref() == Some(&self.record.revoked)
    }
}

impl JujuFacts {
    /// The serial number of every certificate that the unit with this number signs for itself. So the leader can
    /// revoke them without having seen them.
    pub fn unit_serial(&self, number: u32) -> String {
        let relation = self.peers.relation.as_ref().map(|relation| relation.number()).unwrap_or_default();
        tls::serial_for(format!("{} {relation} {}", self.model, self.unit.sibling(number)))
    }
}
