//! Everyone who connects with credentials from here, and by which name.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::juju::RelationId;
use etcd_charm_ports::tls::{COMMON_NAME_CHARACTERS, Certificate};

use super::{Related, World};
use crate::relations::Endpoint;

impl Related {
    /// What its client certificate is for: `my-app-db-7`.
    pub fn common_name(&self) -> String {
        let tag = self.relation.tag();
        let room = COMMON_NAME_CHARACTERS.saturating_sub(tag.len() + 1);
        let application: String = self.application.chars().take(room).collect();
        if application.is_empty() { tag } else { format!("{application}-{tag}") }
    }
}

impl World {
    /// The tags of the relations that the Python charm has served. They keep the shared client certificate:
    /// etcd's users and roles may know them by its name, and another certificate would restart their clients.
    /// Each unit finds them until it has published a member id and no etcd is outdated, and repeats what the others
    /// have found.
    pub fn inherited_relations(&self) -> BTreeSet<String> {
        let own = self.own_record();
        let is_taking_over = self.peers.is_taking_over() || self.is_outdated();
        let has_shared = |one: &&Related| {
            let given = one.published.get("client_cert").and_then(|pem| Certificate::leaf(pem));
            given.is_some_and(|given| given.common_name != Some(one.common_name()))
        };
        let served =
            self.related.iter().filter(|one| is_taking_over && has_shared(one)).map(|one| &one.relation);
        let unread = self.unread.iter().filter(|_| is_taking_over).map(|one| &one.relation);
        let known = self.peers.all().flat_map(|peer| &peer.record.inherited).cloned();
        served.chain(unread).map(RelationId::tag).chain(known).chain(own.inherited).collect()
    }

    /// Common names of everyone who gets a pair of their own from the server CA, by the relation's tag.
    pub fn client_names(&self) -> BTreeMap<String, String> {
        let is_client =
            |one: &&Related| one.endpoint.takes_credentials() && one.endpoint != Endpoint::Prometheus;
        let clients = self.related.iter().filter(is_client);
        let (named, inherited) =
            (clients.map(|one| (one.relation.tag(), one.common_name())), self.inherited_relations());
        named.filter(|(tag, _)| !inherited.contains(tag)).collect()
    }

    /// Whether the relation with this tag has a client pair, or may have one. A relation that cannot be read
    /// keeps what it has.
    pub fn may_have_client(&self, tag: &str) -> bool {
        self.client_names().contains_key(tag) || self.unread.iter().any(|one| one.relation.tag() == tag)
    }

    /// A unit that is still starting may not see every relation.
    pub fn sees_every_relation(&self) -> bool {
        self.own_voter().is_some()
    }
}
