//! A client in the sequences for access, with every pair that it has ever held.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::juju::{Databag, RelationId};
use etcd_charm_ports::tls::Certificate;

use super::etcd::Rights;
use crate::rig::worlds::consumer;
use crate::world::{Reading, Related, SecretContent, Unread, World};

/// The default of `ca_change_delay`.
pub(super) const DELAY_S: u64 = 600;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    IsHanded(RelationId),
    Asks(RelationId),
    Person,
}

/// A pair that a client has had. It may keep a copy for ever.
#[derive(Debug, Clone)]
pub(crate) struct Held {
    pub leaf: Certificate,
    /// The CAs that came with it, by which the client knows the servers.
    pub cas: Option<BTreeSet<String>>,
    /// The unit whose databag has it.
    pub unit: Option<usize>,
    /// Until when a client that follows its relation may use it.
    pub until_s: u64,
    /// All members have let it in.
    pub has_worked: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Client {
    pub name: String,
    pub kind: Kind,
    pub is_gone: bool,
    pub is_hidden: bool,
    /// It has asked for the name or the keys of `shop`.
    pub is_after_shop: bool,
    /// Its databag and its certificate, on `etcd-client`.
    pub said: (Databag, String),
    pub pairs: Vec<Held>,
    /// The serial numbers that the operator has taken from it.
    pub lost: BTreeSet<String>,
    /// The prefixes to which it was seen to be confined, as the operator still wants.
    pub limit: Option<Rights>,
    /// What it may have been watching at each member since that has started.
    pub watches: [Rights; 3],
}

impl Client {
    pub fn new(name: &str, kind: Kind) -> Client {
        let (name, said, pairs, lost) = (name.to_owned(), Default::default(), Vec::new(), BTreeSet::new());
        Client {
            name,
            kind,
            is_gone: false,
            is_hidden: false,
            is_after_shop: false,
            said,
            pairs,
            lost,
            limit: None,
            watches: Default::default(),
        }
    }

    pub fn take(&mut self, pem: &str) {
        let held = |leaf| Held { leaf, cas: None, unit: None, until_s: u64::MAX, has_worked: false };
        self.pairs.extend(Certificate::leaf(pem).map(held));
    }

    /// The certificate before gets its time, and any before that one none.
    pub fn ask(&mut self, bag: Databag, pem: &str, now_s: u64) {
        self.pairs
            .iter_mut()
            .for_each(|pair| pair.until_s = if pair.until_s == u64::MAX { now_s + DELAY_S } else { 0 });
        self.take(pem);
        self.said = (bag, pem.to_owned());
    }

    /// Adds its relation to the world of a unit with these databags.
    pub fn show(&self, w: &mut World, published: &BTreeMap<RelationId, Databag>) {
        let (Kind::IsHanded(relation) | Kind::Asks(relation), false) = (&self.kind, self.is_gone) else {
            return;
        };
        if self.is_hidden {
            return w
                .juju
                .unread
                .push(Unread { relation: relation.clone(), why: "permission denied".into() });
        }
        let secret = Ok([("mtls-cert".to_owned(), self.said.1.clone())].into());
        w.juju.secrets.insert(format!("secret:{}", self.name), SecretContent(secret));
        w.juju.related.push(Related {
            application: self.name.clone(),
            published: published.get(relation).cloned().unwrap_or_default(),
            said_by_application: Reading::Known(self.said.0.clone()),
            ..consumer(&relation.to_string())
        });
    }
}
