//! What the leader does at the end of its run. The results go into the access list, and take effect with it when the
//! hook succeeds, so no later decision of the same run could observe them.

use etcd_charm_ports::juju::{Databag, RelationId};

use crate::relations::certificates::Pair;

/// One change that the leader makes at the end of its run. `grant` is a key in the access list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LastStep {
    /// Give a grant a new pair.
    Sign {
        /// Which.
        grant: String,
        /// Its common name.
        name: String,
        /// The CA that signs.
        ca: Pair,
    },
    /// Create or update the two secrets that answer a request on `etcd-client`.
    Answer {
        /// Which.
        grant: String,
        /// The relation that may read them.
        relation: RelationId,
        /// Those for the user and for TLS.
        contents: [Databag; 2],
    },
    /// Remove a secret of a request that has ended.
    RemoveSecret(String),
}
