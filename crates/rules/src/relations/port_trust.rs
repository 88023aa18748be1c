//! What each unit's two ports trust and need, in its peer databag. From these records alone every unit sees how far a
//! change of CAs has got, whoever is leader and whatever died on the way.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::Certificate;
use serde::{Deserialize, Serialize};

use super::Changes;

const KEY: &str = "gates";

/// The beginning of the name of the member CA; the generation follows.
pub const OF_MEMBERS: &str = "etcd members ";
/// The beginning of the name of the client CA; the generation follows.
pub const OF_CLIENTS: &str = "etcd clients ";

/// Something that a port can trust.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Anchor {
    /// The peer port trusts the server CA.
    #[serde(rename = "signer-of-members")]
    ServerCaForMembers,
    /// The client port trusts the server CA.
    #[serde(rename = "signer-of-clients")]
    ServerCaForClients,
    /// One generation of the member CA and the client CA.
    Own {
        /// The random id with which the names of both CAs end.
        generation: String,
        /// The member CA, PEM. Both ports trust it.
        members: String,
        /// The client CA, PEM. Only the client port trusts it.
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

    /// The ID of the generation, if this anchor is one.
    pub fn generation(&self) -> Option<&str> {
        let Anchor::Own { generation, .. } = self else { return None };
        Some(generation)
    }

    /// Whether this anchor is the generation that the certificate names as its issuer.
    pub fn has_issued(&self, leaf: &Certificate) -> bool {
        matches!(self, Anchor::Own { generation: own, .. } if generation(leaf) == Some(own))
    }
}

/// The generation that a certificate names as its issuer, if it does.
pub fn generation(leaf: &Certificate) -> Option<&str> {
    let name = leaf.issuer.strip_prefix("CN=")?;
    name.strip_prefix(OF_MEMBERS).or_else(|| name.strip_prefix(OF_CLIENTS))
}

/// The two notices with which `client_authority=auto` announces its move to the client CA.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Notice {
    /// Related applications will get certificates from the client CA.
    Switch,
    /// The client port will drop the server CA.
    Drop,
}

impl Notice {
    const ALL: [Notice; 2] = [Notice::Switch, Notice::Drop];

    /// The key in a unit's peer databag for the start of this notice.
    pub fn key(self) -> &'static str {
        match self {
            Notice::Switch => "switch-notice-since",
            Notice::Drop => "drop-notice-since",
        }
    }
}

/// What one unit publishes about its port trust. It is empty until the unit has the files, and for units of the Python
/// charm or of a version before 0.2.0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct UnitPortTrust {
    /// What the unit's running server trusts and will go on trusting; if none runs, what it will trust once started.
    pub trusted: Trust,
    /// A restart is due, until which the server may still trust more than `trusted`.
    pub is_restart_due: bool,
    /// `rotate-ca` has yet to replace the unit's server key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_old_server_key: bool,
    /// The server CA and the single certificates that the server trusts only until that restart.
    pub dropping: Trust,
    /// The epoch of the access list that the unit has seen; `None` until a grant on `etcd-client` has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_epoch: Option<u64>,
    /// What all members must trust for the sake of this unit or its clients.
    pub needed: Trust,
    /// The CAs of the pairs that the unit hands to related applications, and of previous pairs that they may still use.
    /// During `rotate-ca`, named clients count too.
    pub handed: Trust,
    /// Since when those applications have had their new pairs, while the previous ones are still trusted (Unix time, in
    /// seconds, by that unit's clock).
    pub told_s: Option<u64>,
    /// The tags of the relations with an earlier grant to which the unit hands the new grant's pair.
    pub replaced: BTreeSet<String>,
    /// The notices that are over by the unit's clock; `None` if it gives none. An earlier release removes this field
    /// but leaves the keys with the starts, so those count only together with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notices_over: Option<BTreeSet<Notice>>,
    /// When the unit began each notice (Unix time, in seconds). Each has a key of its own.
    #[serde(skip)]
    pub notice_starts_s: BTreeMap<Notice, u64>,
}

impl UnitPortTrust {
    /// Reads a unit's peer databag. Unreadable data counts as not published: nothing is dropped or changed because of
    /// it.
    pub fn read(bag: &Databag) -> UnitPortTrust {
        let mut read: UnitPortTrust =
            bag.get(KEY).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        if read.notices_over.is_some() {
            let start = |notice: Notice| Some((notice, bag.get(notice.key())?.parse().ok()?));
            read.notice_starts_s = Notice::ALL.into_iter().filter_map(start).collect();
        }
        read
    }

    /// The keys and values for this unit's peer databag.
    pub fn write(&self) -> Changes {
        let mut all = Changes::from([(KEY.to_owned(), Some(serde_json::json!(self).to_string()))]);
        for notice in Notice::ALL {
            all.insert(notice.key().to_owned(), self.notice_starts_s.get(&notice).map(u64::to_string));
        }
        all
    }

    /// Whether the unit has published its port trust. A unit that has done so needs at least one CA.
    pub fn are_known(&self) -> bool {
        !self.needed.is_empty()
    }
}
