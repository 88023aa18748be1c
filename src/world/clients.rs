//! Everyone who connects with credentials from here, and by which name.

use std::collections::BTreeMap;

use super::{Related, World};
use crate::tls::COMMON_NAME_CHARACTERS;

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
    /// Common names of everyone who connects, by the relation's tag.
    pub fn client_names(&self) -> BTreeMap<String, String> {
        let clients = self.related.iter().filter(|one| one.endpoint.takes_credentials());
        clients.map(|one| (one.relation.tag(), one.common_name())).collect()
    }

    /// Whether the relation with this tag has a client pair, or may have one. A relation that cannot be read
    /// keeps what it has.
    pub fn may_have_client(&self, tag: &str) -> bool {
        self.client_names().contains_key(tag) || self.unread.iter().any(|one| one.relation.tag() == tag)
    }

    /// A unit that is still starting may not see every relation.
    pub fn sees_every_relation(&self) -> bool {
        self.own_status().is_some_and(|own| !own.learner)
    }
}
