//! The ledger in the application's peer databag: the member CA and the client CA, who has been given
//! access, and whose access has ended. It is not in etcd, so no restore sets it back.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::Changes;
use super::certificates::Pair;
use super::port_trust::{Anchor, OF_MEMBERS};
use crate::etcd::ClusterId;
use crate::juju::Databag;
use crate::tls::{Certificate, shows_only};

/// Its key.
pub const KEY: &str = "access";
/// The key of a copy without private keys. That is not encrypted, so it outlasts the loss of the Juju secret.
pub const OPEN_KEY: &str = "access-without-keys";

/// The key of a grant that another has replaced begins with this, and goes on with that one's key.
const EARLIER: &str = "earlier ";

/// The key of the grant that the one with this key has replaced.
pub fn earlier(key: &str) -> String {
    format!("{EARLIER}{key}")
}

/// The key of the grant that has replaced the one with this key, if any has.
pub fn successor(key: &str) -> Option<&str> {
    key.strip_prefix(EARLIER)
}

/// One generation of the member CA and the client CA, with their keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorities {
    /// Signs for members, and for proxies, which ask the peer port.
    pub members: Pair,
    /// Signs for clients.
    pub clients: Pair,
}

impl Authorities {
    /// What ports trust of them.
    pub fn anchor(&self) -> Anchor {
        let (members, clients) = (self.members.certificate.clone(), self.clients.certificate.clone());
        let name = Certificate::leaf(&members).and_then(|ca| ca.common_name).unwrap_or_default();
        Anchor::Own { generation: name.trim_start_matches(OF_MEMBERS).to_owned(), members, clients }
    }
}

/// The whole ledger.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct AccessList {
    /// The current generation.
    pub authorities: Option<Authorities>,
    /// Every member has trusted a member CA, so new units start with it.
    pub is_in_use: bool,
    /// Only the client CA signs for clients, or will.
    pub has_own_clients: bool,
    /// The client port has not closed yet, so the option that closes it can still be taken back.
    pub is_closing: bool,
    /// Who has access, by a key that is unique to the holder.
    pub grants: BTreeMap<String, Grant>,
    /// Serial numbers of the certificates of grants that have ended.
    pub revoked: BTreeSet<String>,
    /// The same for requests on `etcd-client`. They are kept apart, since those consumers choose their serial numbers.
    pub withdrawn: BTreeSet<String>,
    /// Grows whenever open connections have to end; each member then restarts.
    pub epoch: u64,
    /// For each relation on `etcd-client`, when its grants have changed in the last hour (Unix time, in
    /// seconds).
    pub changed_s: BTreeMap<String, Vec<u64>>,
}

/// Whom a grant is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Holder {
    /// A relation on that endpoint, by its tag.
    Db,
    /// The same.
    Proxy,
    /// The same.
    Prometheus,
    /// One request on that endpoint, by the relation's tag and the request's id.
    EtcdClient,
    /// Somebody who was named in an action.
    Person,
    /// Everybody who was not.
    Shared,
    /// A unit of this application, by its name.
    Unit,
}

/// One holder's access.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Grant {
    /// Whom it is for.
    pub holder: Holder,
    /// The common name of its certificates, which is its user in etcd.
    pub name: String,
    /// The name by which `client_prefixes` confines it.
    pub owner: String,
    /// Its newest certificate, unless that comes from the server CA.
    pub certificate: Option<String>,
    /// The key for it, if units hand that out.
    pub key: Option<String>,
    /// Of every certificate that it has had.
    pub serials: BTreeSet<String>,
    /// The prefix that it has requested on `etcd-client`.
    pub prefix: Option<String>,
    /// An entry of `client_prefixes` has allowed that prefix.
    #[serde(default)]
    pub is_allowed: bool,
    /// The secrets with which that request was answered.
    pub answer: Option<Answer>,
    /// The prefixes to which etcd was last seen to confine it, and in which cluster.
    pub confined: Option<(ClusterId, BTreeSet<String>)>,
    /// Of an earlier grant: since when its holder can use the new one on every member (Unix time, in seconds).
    #[serde(default)]
    pub told_s: Option<u64>,
    /// Of a person: for each generation, a certificate that it has issued to her and that lasts at least as long as
    /// the others.
    #[serde(default)]
    pub longest: BTreeMap<String, String>,
}

shows_only!(Grant, name);

/// The secrets for a request on `etcd-client`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The ids of those for the user and for TLS.
    pub secrets: [String; 2],
    /// A digest of their content.
    pub digest: String,
}

impl Answer {
    /// The digest of this content.
    pub fn digest(contents: &[Databag; 2]) -> String {
        format!("{:x}", Sha256::digest(serde_json::json!(contents).to_string()))
    }
}

impl Grant {
    /// One without a certificate.
    pub fn new(holder: Holder, name: &str, owner: &str) -> Grant {
        let (name, owner, serials) = (name.to_owned(), owner.to_owned(), BTreeSet::new());
        Grant {
            holder,
            name,
            owner,
            certificate: None,
            key: None,
            serials,
            prefix: None,
            is_allowed: false,
            answer: None,
            confined: None,
            told_s: None,
            longest: BTreeMap::new(),
        }
    }

    /// What the actions call it, given its key. A relation from the time of the Python charm shares its user with
    /// others, so it goes by the name that a new relation would have.
    pub fn handle(&self, key: &str) -> String {
        let is_of_relation = matches!(self.holder, Holder::Db | Holder::Proxy | Holder::Prometheus);
        if is_of_relation && !self.name.ends_with(key) {
            format!("{}-{key}", self.owner).trim_start_matches('-').to_owned()
        } else {
            self.name.clone()
        }
    }

    /// Its newest certificate, parsed.
    pub fn leaf(&self) -> Option<Certificate> {
        Certificate::leaf(self.certificate.as_ref()?)
    }

    /// What units hand out.
    pub fn pair(&self) -> Option<Pair> {
        Some(Pair { certificate: self.certificate.clone()?, key: self.key.clone()? })
    }

    /// Gives it another certificate; earlier ones stay valid.
    pub fn renew(&mut self, certificate: String, key: Option<String>) {
        (self.certificate, self.key) = (Some(certificate), key);
        self.serials.extend(self.leaf().map(|leaf| leaf.serial));
    }
}

impl AccessList {
    /// From the application's databag. If only the open copy can be read, the leader creates new authorities.
    pub fn read(bag: &Databag) -> AccessList {
        let read = |key: &str| serde_json::from_str(bag.get(key)?).ok();
        read(KEY).or_else(|| read(OPEN_KEY)).unwrap_or_default()
    }

    /// To the application's databag.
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
            // A leader of an earlier revision would refuse a request whose name another grant has.
            let name = format!("{} (earlier)", grant.handle(key));
            let copy = Grant { holder, name, key: None, answer: None, serials, ..grant.clone() };
            self.grants.insert(earlier(key), copy);
        }
    }

    /// Ends a grant, and the earlier one. A removed unit has had all data anyway, and a client without keys has no watch, so no
    /// member restarts to end their connections.
    pub fn end(&mut self, key: &str) {
        let Some(grant) = self.grants.remove(key) else { return };
        self.end(&earlier(key));
        let has_keys = grant.confined.as_ref().is_none_or(|(_, prefixes)| !prefixes.is_empty());
        self.epoch += u64::from(grant.holder != Holder::Unit && has_keys && !grant.serials.is_empty());
        let ended = if grant.holder == Holder::EtcdClient { &mut self.withdrawn } else { &mut self.revoked };
        ended.extend(grant.serials);
    }

    /// Whether the server CA's certificates are not to be used for this holder.
    pub fn issues_for(&self, holder: Holder) -> bool {
        match holder {
            Holder::Db | Holder::Prometheus | Holder::Shared => self.has_own_clients,
            Holder::Proxy => true,
            Holder::EtcdClient | Holder::Person | Holder::Unit => false,
        }
    }
}
