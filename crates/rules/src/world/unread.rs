//! A relation that Juju lists but does not let this unit read. Invariant: it counts neither as absent nor as
//! empty, so nothing that depends on it is withdrawn.
//!
//! The status names it. Only the peer relation is needed by every hook; if that is unreadable the hook fails,
//! and Juju retries it.
//!
//! An unreadable relation does not affect other relations, except that it delays a CA rotation.

use etcd_charm_ports::juju::RelationId;

use crate::relations::Endpoint;

/// A relation that Juju lists but does not let this unit read, as after `juju remove-saas --force`.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display(
    "relation {relation} cannot be read: {why}; if its other side is gone: juju remove-relation {} --force",
    relation.number()
)]
pub struct Unread {
    /// The relation.
    pub relation: RelationId,
    /// Juju's words.
    pub why: String,
}

impl Unread {
    /// Its endpoint, unless it is the peer relation.
    pub fn endpoint(&self) -> Option<Endpoint> {
        Endpoint::named(self.relation.endpoint())
    }
}
