//! What the leader does at the end of its run. The results go into the access list, and take effect with it when the
//! hook succeeds, so no later decision of the same run could observe them.

use std::collections::BTreeSet;

use etcd_charm_ports::juju::{Databag, RelationId, bare_secret_id};

use crate::relations::access::Answer;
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
    /// Remove the secrets of all requests on `etcd-client` that have ended, whether or not they were answered.
    RemoveSecretsExcept(SecretsInUse),
}

/// The secrets of the requests on `etcd-client` that have a grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretsInUse {
    /// The bare IDs of the secrets that consumers were given.
    pub ids: BTreeSet<String>,
    /// The labels of all those requests' secrets. A request without an answer may have secrets too.
    pub labels: BTreeSet<String>,
}

impl SecretsInUse {
    /// Whether a consumer was given this secret.
    pub fn has_id(&self, id: &str) -> bool {
        self.ids.contains(bare_secret_id(id))
    }

    /// Whether a secret that no consumer was given belongs to a request that has ended, judging by its label.
    pub fn is_left_over(&self, label: &str) -> bool {
        label.starts_with(Answer::LABEL_PREFIX) && !self.labels.contains(label)
    }
}
