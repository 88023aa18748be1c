//! What each unit's two ports trust and need, in its peer databag. From these alone every unit sees how far a move
//! has got, whoever is leader and whatever died on the way.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::juju::Databag;
use crate::tls::Certificate;

const KEY: &str = "gates";

/// The beginning of the name of the member CA; the generation follows.
pub const OF_MEMBERS: &str = "etcd members ";
/// The same for the client CA.
pub const OF_CLIENTS: &str = "etcd clients ";

/// Something that a port can trust.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Anchor {
    /// The peer port trusts the server CA.
    #[serde(rename = "signer-of-members")]
    ServerCaForMembers,
    /// The client port does.
    #[serde(rename = "signer-of-clients")]
    ServerCaForClients,
    /// One generation of the member CA and the client CA.
    Own {
        /// The end of both names.
        generation: String,
        /// Both ports trust this one, PEM.
        members: String,
        /// Only the client port trusts this one, PEM.
        clients: String,
    },
    /// The client port trusts exactly this certificate, PEM.
    Single(String),
}

/// Everything that both ports trust.
pub type Trust = BTreeSet<Anchor>;

impl Anchor {
    /// The server CA at both ports.
    pub const SERVER_CA: [Anchor; 2] = [Anchor::ServerCaForMembers, Anchor::ServerCaForClients];

    /// Whether it is the generation that has issued this certificate.
    pub fn has_issued(&self, leaf: &Certificate) -> bool {
        matches!(self, Anchor::Own { generation: own, .. } if generation(leaf) == Some(own))
    }
}

/// The generation that a certificate names as its issuer, if it does.
pub fn generation(leaf: &Certificate) -> Option<&str> {
    let name = leaf.issuer.strip_prefix("CN=")?;
    name.strip_prefix(OF_MEMBERS).or_else(|| name.strip_prefix(OF_CLIENTS))
}

/// What one unit publishes. Empty until it has the files, and for units of an earlier charm.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct UnitPortTrust {
    /// What its running server trusts and will go on trusting; if none runs, what it will trust once started.
    pub trusted: Trust,
    /// Its server may still trust more, until a restart.
    pub is_restart_due: bool,
    /// Which ports of its server trust the server CA only until that restart.
    pub dropping: Trust,
    /// What all members must trust for its sake, or for that of its clients.
    pub needed: Trust,
    /// What its clients' certificates come from, or did a short while ago.
    pub handed: Trust,
    /// Since when they have had newer ones (Unix time, in seconds, by that unit's clock).
    pub told_s: Option<u64>,
    /// The tags of the relations with an earlier grant to which it hands the new grant's pair.
    pub replaced: BTreeSet<String>,
}

impl UnitPortTrust {
    /// From a unit's databag. Unreadable data counts as not published: nothing is dropped or changed because of it.
    pub fn read(bag: &Databag) -> UnitPortTrust {
        bag.get(KEY).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// To this unit's databag.
    pub fn write(&self) -> (String, Option<String>) {
        (KEY.to_owned(), Some(serde_json::json!(self).to_string()))
    }

    /// Whether the unit has published any.
    pub fn are_known(&self) -> bool {
        !self.needed.is_empty()
    }
}
