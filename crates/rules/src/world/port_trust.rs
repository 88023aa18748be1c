//! The files that decide who gets in at etcd's two ports, and with which this unit gets in at the others'.

use std::collections::BTreeSet;

use etcd_charm_ports::tls::{self, Certificate};
use serde::{Deserialize, Serialize};

use super::JujuFacts;
use crate::relations::access::CaGeneration;
use crate::relations::certificates::Pair;
use crate::relations::port_trust::{Anchor, Trust};

/// This unit's port trust files, as they were found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PortTrust {
    /// The record from which the files were written.
    pub record: PortTrustRecord,
    /// The text of the two trust files: first the peer port's, then the client port's.
    pub files: [String; 2],
    /// The serial numbers in the revocation list; `None` if it is missing or damaged.
    pub revoked: Option<BTreeSet<String>>,
    /// The certificate that this unit shows to other members, if it is there with its key.
    pub member: Option<Certificate>,
    /// The pair with which the charm connects, if its certificate and its key are there and match.
    pub client: Option<Pair>,
}

/// The record from which the port trust files are written. While its `trust` is empty, both ports use the server CA's
/// files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct PortTrustRecord {
    /// What the ports trust.
    pub trust: Trust,
    /// The serial numbers that the ports refuse.
    pub revoked: BTreeSet<String>,
    /// The serial numbers that the access list had only withdrawn. They are refused no longer than that list says so,
    /// since Juju may have discarded the hook that withdrew them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub withdrawn: BTreeSet<String>,
    /// The last epoch of the access list for which a restart was marked.
    pub epoch: u64,
    /// The epoch of the last revocation after which the server has started.
    pub restarted_epoch: u64,
    /// The epoch of the last revocation for which the clients' connections were reset.
    pub reset_epoch: u64,
    /// The server CA's shared client pair, which is no longer in `client.crt` and `client.key`.
    pub shared: Option<Pair>,
    /// A generation that was created on this unit, and that Juju has not stored yet.
    pub draft: Option<CaDraft>,
}

/// A new generation of the member CA and the client CA. It is on disk before anything is signed, so that a leader that
/// dies continues with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CaDraft {
    /// The two CAs, with their keys.
    pub authorities: CaGeneration,
    /// The ports that trusted the server CA when the generation was created.
    #[serde(rename = "signers")]
    pub server_ca: Trust,
}

/// The certificates with which this unit gets in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Identity {
    /// Copies of the server certificate and of the server CA's shared client pair.
    Copied,
    /// New pairs, which this unit signs with this member CA and this client CA.
    Own(CaGeneration),
}

/// The next state of the port trust files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortTrustChange {
    /// The new record.
    pub record: PortTrustRecord,
    /// The text of the two trust files: first the peer port's, then the client port's.
    pub files: [String; 2],
    /// New certificates for this unit; `None` if it keeps those that it has.
    pub identity: Option<Identity>,
    /// The running server needs a restart.
    pub restart: bool,
}

impl PortTrust {
    /// Whether etcd's configuration names the port trust files, or is going to.
    pub fn files_are_used(&self) -> bool {
        !self.record.trust.is_empty()
    }

    /// Whether this unit's files let a port trust the server CA; `server_ca` says which port. Without port trust, both
    /// ports do.
    pub fn admits(&self, server_ca: &Anchor) -> bool {
        !self.files_are_used() || self.record.trust.contains(server_ca)
    }

    /// Whether the revocation list can be read and has the recorded serial numbers, or none is needed.
    pub fn has_its_list(&self) -> bool {
        !self.files_are_used() || self.revoked.as_ref() == Some(&self.record.revoked)
    }
}

impl JujuFacts {
    /// The serial number of every certificate that the unit with this number signs for itself. It is computed, so the
    /// leader can revoke those certificates without having seen them.
    pub fn unit_serial(&self, number: u32) -> String {
        let relation = self.peers.relation.as_ref().map(|relation| relation.number()).unwrap_or_default();
        tls::serial_for(format!("{} {relation} {}", self.model, self.unit.sibling(number)))
    }
}
