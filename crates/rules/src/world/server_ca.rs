//! The certificate authority as this unit sees it, and what it has answered.

mod bags;
mod demands;
mod reply;
mod retired_keys;
mod uses;

use std::collections::BTreeMap;

pub use bags::ServerCaBags;
use etcd_charm_ports::juju::{Databag, RelationId};
use etcd_charm_ports::tls;
pub use reply::ServerCaFacts;

use super::{Credentials, World};
use crate::options::CertificateAuthority;
use crate::relations::authority::OwnRequest;
use crate::relations::certificates::{LegacyReply, Pair, Request};
use crate::relations::csr::{CsrReplies, Refusals};

/// The certificate authority as this unit sees it.
#[derive(Debug, Clone)]
pub struct ServerCa {
    /// Who signs.
    pub kind: CertificateAuthority,
    /// The relation, if there is one: its id and the application behind it.
    pub relation: Option<(RelationId, String)>,
    /// Whether a unit of that application has joined the relation.
    pub has_units: bool,
    /// What this unit's databag on it currently contains.
    pub published: Databag,
    /// The names that this unit wants to request; `None` while it has no address, or while addresses or
    /// options cannot be read. An earlier request then stays.
    pub request: Option<Request>,
    /// What the related authority has signed for the requests of all units.
    pub signed: CsrReplies,
    /// What it has refused to sign, and why.
    pub refusals: Refusals,
    /// Its answer in the older protocol, unchecked, with the newest shared pair; the other client pairs follow.
    pub created: LegacyReply,
    /// The client pairs that it has created in the older protocol for this unit's requests, by common name.
    pub clients: BTreeMap<String, Pair>,
    /// Its answer.
    pub answer: ServerCaReply,
}

impl ServerCa {
    /// Whether this application signs its own certificates.
    pub fn is_internal(&self) -> bool {
        self.kind == CertificateAuthority::Internal
    }

    /// The shared pair, if the authority has created it for this unit's own request: other units get it from
    /// the leader.
    pub fn renewed_client(&self) -> Option<Pair> {
        let ServerCaReply::Usable(_) = self.answer else { return None };
        self.created.client.clone().filter(|pair| self.clients.values().any(|own| own == pair))
    }

    /// Who signs, for messages.
    pub fn signer(&self) -> &str {
        let related =
            self.relation.as_ref().map_or("the certificate authority", |(_, application)| application);
        if self.is_internal() { "the application's leader" } else { related }
    }
}

impl World {
    /// This unit's requests once `made` has replaced the one for its server.
    pub fn with_request(&self, made: tls::Request) -> OwnRequest {
        let before = self.host.tls.request.as_ref();
        let renews_on = before.and_then(|own| match self.server_ca.signed.to(&own.request) {
            Some(_) => self.server_ca.relation.as_ref().map(|(relation, _)| relation.tag()),
            None => own.renews_on.clone(),
        });
        OwnRequest {
            renews_on,
            retired: self.next_retired_keys(),
            key: made.key_pem,
            request: made.csr_pem,
            certificate: None,
            made_s: self.now_s,
            client: before.and_then(|own| own.client.clone()),
            consumers: before.map(|own| own.consumers.clone()).unwrap_or_default(),
        }
    }
}

/// The authority's answer, checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerCaReply {
    /// Nothing for this very unit yet.
    Nothing,
    /// Not complete yet; with what is missing.
    Incomplete(&'static str),
    /// It cannot be used; with the reason.
    Refused(String),
    /// It can be used.
    Usable(Credentials),
}
