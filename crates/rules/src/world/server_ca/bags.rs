//! What the relation to the certificate authority contains, unchecked.

use etcd_charm_ports::juju::{Databag, RelationId, UnitName};

use crate::relations::Endpoint;
use crate::relations::certificates::LegacyReply;
use crate::relations::csr::{CsrReplies, Refusals};
use crate::world::{Reading, Related, Unread};

/// The relation to the certificate authority.
#[derive(Debug, Clone, Default)]
pub struct ServerCaBags {
    /// Its id and the application behind it.
    pub relation: Option<(RelationId, String)>,
    /// What this unit's databag on it currently contains.
    pub published: Databag,
    /// The unchecked answers in the older protocol: one per unit, and then all combined.
    pub answers: Vec<LegacyReply>,
    /// What was signed in the newer protocol, for all units, unchecked.
    pub signed: CsrReplies,
    /// What was refused.
    pub refusals: Refusals,
}

impl ServerCaBags {
    /// Takes the authority out of `related`. If its relation cannot be read, nothing is known about it and nothing
    /// is written to it.
    pub fn take(related: &mut Vec<Related>, unread: &[Unread], unit: &UnitName) -> ServerCaBags {
        const UNNAMED: &str = "the certificate authority";
        let Some(one) = related.extract_if(.., |one| one.endpoint == Endpoint::Certificates).next() else {
            let unread = unread.iter().find(|one| one.endpoint() == Some(Endpoint::Certificates));
            return unread.map_or_else(ServerCaBags::default, |one| ServerCaBags {
                relation: Some((one.relation.clone(), UNNAMED.to_owned())),
                signed: CsrReplies::Unreadable(one.why.clone()),
                ..ServerCaBags::default()
            });
        };
        let application = if one.application.is_empty() { UNNAMED.to_owned() } else { one.application };
        ServerCaBags {
            relation: Some((one.relation, application)),
            published: one.published,
            answers: LegacyReply::read_all(unit, &one.said),
            refusals: one.said_by_application.known().map(Refusals::read).unwrap_or_default(),
            signed: match &one.said_by_application {
                Reading::Known(bag) => CsrReplies::read(bag),
                // Its application may be leaving; the certificates in place stay.
                Reading::Unknown(why) => CsrReplies::Unreadable(format!("its databag cannot be read: {why}")),
            },
        }
    }
}
