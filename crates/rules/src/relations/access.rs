//! The access list in the application's peer databag: the member CA and the client CA, who has been given access, and
//! whose access has ended. The list is not in etcd, so no restore sets it back.
//!
//! Invariant: etcd never admits Prometheus. Its certificates have a serial number that is always in the revocation
//! list.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::{Certificate, serial_for, shows_only};
use serde::{Deserialize, Serialize};

use super::Changes;
use super::certificates::Pair;
use super::port_trust::{Anchor, OF_MEMBERS};
use super::retired::Retired;

/// The databag key of the access list.
pub const KEY: &str = "access";
/// The databag key of a copy without private keys. The copy is not sealed, so it outlasts the loss of the Juju secret.
pub const OPEN_KEY: &str = "access-without-keys";

/// The prefix of the key of an earlier grant, one that another has replaced. The key of that other grant follows.
const EARLIER: &str = "earlier ";
/// The end of the name of an earlier grant.
pub(crate) const EARLIER_SUFFIX: &str = " (earlier)";

/// The key under which the predecessor of the grant with this key is kept.
pub fn earlier(key: &str) -> String {
    format!("{EARLIER}{key}")
}

/// For the key of an earlier grant, the key of the grant that has replaced it; `None` for any other key.
pub fn successor(key: &str) -> Option<&str> {
    key.strip_prefix(EARLIER)
}

/// Who holds the grant with this key: the key itself, without the mark of an earlier grant and without a request's id.
fn client_of(key: &str) -> &str {
    let key = successor(key).unwrap_or(key);
    key.split_once('/').map_or(key, |(tag, _)| tag)
}

/// The serial number of every certificate for Prometheus. It is always in the revocation list, so no member admits such
/// a certificate even for a moment. The monitor service does not read that list.
pub fn metrics_serial() -> String {
    serial_for("metrics only")
}

/// One generation of the member CA and the client CA, with their keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaGeneration {
    /// The member CA. It signs for members, and for proxies, which connect to the peer port.
    pub members: Pair,
    /// The client CA. It signs for clients.
    pub clients: Pair,
}

impl CaGeneration {
    /// This generation as the ports trust it: the two certificates, without their keys.
    pub fn anchor(&self) -> Anchor {
        let (members, clients) = (self.members.certificate.clone(), self.clients.certificate.clone());
        let name = Certificate::leaf(&members).and_then(|ca| ca.common_name).unwrap_or_default();
        Anchor::Own { generation: name.trim_start_matches(OF_MEMBERS).to_owned(), members, clients }
    }
}

/// The whole access list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct AccessList {
    /// The current generation.
    pub authorities: Option<CaGeneration>,
    /// Every member has trusted a member CA, so new units start with it.
    pub is_in_use: bool,
    /// Only the client CA signs for clients, or will once the client port has dropped the server CA.
    pub has_own_clients: bool,
    /// The client port is to drop the server CA but has not done so on all members, so resetting `client_authority`
    /// still takes that back.
    pub is_closing: bool,
    /// `client_authority=auto` has moved related applications to the client CA, and the client port has yet to drop the
    /// server CA.
    pub is_migrating: bool,
    /// Who has access, by a key that is unique to the holder.
    pub grants: BTreeMap<String, Grant>,
    /// Serial numbers of the certificates of grants that have ended.
    pub revoked: BTreeSet<String>,
    /// Serial numbers of the certificates of ended grants on `etcd-client`. They are kept apart from `revoked`, since
    /// those consumers choose their own serial numbers.
    pub withdrawn: BTreeSet<String>,
    /// The people and the remaining relations that have had credentials under a grant that has ended, by the key of
    /// the person's grant or by the relation's tag.
    pub former_clients: BTreeSet<String>,
    /// Grows whenever open connections have to end; each member then restarts.
    pub epoch: u64,
    /// The epoch of the last revocation of a client. A member that cannot restart for it resets its connections.
    pub revocation_epoch: u64,
    /// For each relation on `etcd-client`, when its grants have changed in the last hour (Unix time, in
    /// seconds).
    pub changed_s: BTreeMap<String, Vec<u64>>,
    /// What the `rotate-ca` action is replacing.
    #[serde(skip_serializing_if = "Retired::is_empty")]
    pub retired: Retired,
}

/// Whom a grant is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Holder {
    /// A relation on `db`. The grant's key is the relation's tag.
    Db,
    /// A relation on `proxy`. The grant's key is the relation's tag.
    Proxy,
    /// A relation on `prometheus`. The grant's key is the relation's tag.
    Prometheus,
    /// One request on `etcd-client`. The grant's key has the relation's tag and the request's id.
    EtcdClient,
    /// Somebody who was named in an action.
    Person,
    /// Everybody who uses the shared pair, which an action hands out when it is given no name.
    Shared,
    /// A unit of this application. The grant's key is the unit's name.
    Unit,
}

/// One holder's access.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Grant {
    /// The kind of holder that the grant is for.
    pub holder: Holder,
    /// The common name of the holder's certificates, which is also its user in etcd.
    pub name: String,
    /// The related application or the person, by whose name `client_prefixes` confines the grant; otherwise empty.
    pub owner: String,
    /// The holder's current certificate, PEM, unless that comes from the server CA.
    pub certificate: Option<String>,
    /// The private key of that certificate, if units hand it out.
    pub key: Option<String>,
    /// The serial numbers of all certificates that the holder has had under this grant.
    pub serials: BTreeSet<String>,
    /// The prefix that the holder has requested on `etcd-client`.
    pub prefix: Option<String>,
    /// An entry of `client_prefixes` has allowed that prefix.
    #[serde(default)]
    pub is_allowed: bool,
    /// The secrets with which that request was answered.
    pub answer: Option<Answer>,
    /// The cluster in which etcd was last seen to confine the holder, and the prefixes; `None` if it is not confined.
    pub confined: Option<(ClusterId, BTreeSet<String>)>,
    /// Of an earlier grant: since when its holder can use the new one on every member (Unix time, in seconds).
    #[serde(default)]
    pub told_s: Option<u64>,
    /// Of a person's grant: for each generation, the certificate that lasts longest of those that it has issued to that
    /// person.
    #[serde(default)]
    pub longest: BTreeMap<String, String>,
    /// Of a person's grant: when `certificate` was issued (Unix time, in seconds). The certificate does not say,
    /// because it is backdated to the start of its CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issued_s: Option<u64>,
}

shows_only!(Grant, name);

/// The secrets for a request on `etcd-client`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The ids of the two secrets: first the one for the user, then the one for TLS.
    pub secrets: [String; 2],
    /// A digest of their content.
    pub digest: String,
}

impl Answer {
    /// How the label of every answer's secret begins, in all releases of the charm.
    pub const LABEL_PREFIX: &str = "etcd-client.";

    /// The labels of the two secrets for the grant with this key.
    pub fn labels(key: &str) -> [String; 2] {
        ["user", "tls"].map(|kind| format!("{}{:.16}.{kind}", Answer::LABEL_PREFIX, serial_for(key)))
    }

    /// The digest of this content.
    pub fn digest(contents: &[Databag; 2]) -> String {
        hex(sha256(serde_json::json!(contents).to_string()))
    }
}

impl Grant {
    /// A grant that has no certificate yet.
    pub fn new(holder: Holder, name: &str, owner: &str) -> Grant {
        Grant {
            holder,
            name: name.to_owned(),
            owner: owner.to_owned(),
            certificate: None,
            key: None,
            serials: BTreeSet::new(),
            prefix: None,
            is_allowed: false,
            answer: None,
            confined: None,
            told_s: None,
            longest: BTreeMap::new(),
            issued_s: None,
        }
    }

    /// The name by which the actions know the grant with this key. A relation from the time of the Python charm shares
    /// its user with others, so it goes by the name that a new relation would have.
    pub fn handle(&self, key: &str) -> String {
        let is_of_relation = matches!(self.holder, Holder::Db | Holder::Proxy | Holder::Prometheus);
        if is_of_relation && !self.name.ends_with(key) {
            format!("{}-{key}", self.owner).trim_start_matches('-').to_owned()
        } else {
            self.name.clone()
        }
    }

    /// The holder's current certificate, parsed.
    pub fn leaf(&self) -> Option<Certificate> {
        Certificate::leaf(self.certificate.as_ref()?)
    }

    /// Whether the holder logs in with a password. Its certificate has no common name, so the grant has no user.
    pub fn uses_password(&self) -> bool {
        self.holder == Holder::Person && self.leaf().is_some_and(|leaf| leaf.common_name.is_none())
    }

    /// The pair that units hand out, if the grant has both a certificate and its key.
    pub fn pair(&self) -> Option<Pair> {
        Some(Pair { certificate: self.certificate.clone()?, key: self.key.clone()? })
    }

    /// Makes this the grant's current certificate; earlier ones stay valid.
    pub fn renew(&mut self, certificate: String, key: Option<String>) {
        (self.certificate, self.key) = (Some(certificate), key);
        self.serials.extend(self.leaf().map(|leaf| leaf.serial));
    }
}

impl AccessList {
    /// Reads the access list from the application's databag. If only the copy without keys can be read, the list has no
    /// authorities, and the leader creates new ones.
    pub fn read(bag: &Databag) -> AccessList {
        let read = |key: &str| serde_json::from_str(bag.get(key)?).ok();
        read(KEY).or_else(|| read(OPEN_KEY)).unwrap_or_default()
    }

    /// The changes to the application's databag that store the access list and its copy without keys.
    pub fn write(&self) -> Changes {
        let mut open = AccessList { authorities: None, ..self.clone() };
        open.grants.values_mut().for_each(|grant| grant.key = None);
        [(KEY, self), (OPEN_KEY, &open)]
            .map(|(key, it)| (key.to_owned(), Some(serde_json::json!(it).to_string())))
            .into()
    }

    /// Keeps a copy of a grant that is about to change, so that its certificates work until its holder has had time to
    /// load the new one. A grant has only one such copy.
    pub fn keep_earlier(&mut self, key: &str, holder: Holder) {
        self.end(&earlier(key));
        if let Some(grant) = self.grants.get_mut(key) {
            let serials = std::mem::take(&mut grant.serials);
            // A leader with an earlier revision of the charm would refuse a request whose name another grant has.
            let name = format!("{}{EARLIER_SUFFIX}", grant.handle(key));
            let copy = Grant { holder, name, key: None, answer: None, serials, ..grant.clone() };
            self.grants.insert(earlier(key), copy);
        }
    }

    /// Ends a grant and its earlier grant, and has their certificates refused. The epoch grows, so that the members
    /// restart and open connections end. That is not needed for a removed unit, which has had all data anyway, nor for
    /// Prometheus, which etcd never admits.
    pub fn end(&mut self, key: &str) {
        let Some(grant) = self.grants.remove(key) else { return };
        self.end(&earlier(key));
        let is_client = !matches!(grant.holder, Holder::Unit | Holder::Prometheus);
        if is_client && !grant.serials.is_empty() {
            self.epoch += 1;
            self.former_clients.insert(client_of(key).to_owned());
        }
        let ended = if grant.holder == Holder::EtcdClient { &mut self.withdrawn } else { &mut self.revoked };
        ended.extend(grant.serials);
    }

    /// Ends a grant whose holder must lose its access, unlike one that has only been given another certificate.
    pub fn revoke(&mut self, key: &str) {
        let before = self.epoch;
        self.end(key);
        if self.epoch > before {
            self.revocation_epoch = self.epoch;
        }
    }

    /// Whether the person with this key, or the relation with this tag, has a grant or has had credentials.
    pub fn knows(&self, client: &str) -> bool {
        self.former_clients.contains(client) || self.grants.keys().any(|key| client_of(key) == client)
    }

    /// Whether the leader signs pairs for this kind of holder with the member CA or the client CA, at the end of its
    /// hooks. People get theirs from an action, units sign their own, and consumers on `etcd-client` bring theirs.
    pub fn issues_for(&self, holder: Holder) -> bool {
        match holder {
            Holder::Db | Holder::Shared => self.has_own_clients || self.is_migrating,
            Holder::Proxy | Holder::Prometheus => true,
            Holder::EtcdClient | Holder::Person | Holder::Unit => false,
        }
    }
}
