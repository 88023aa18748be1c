//! A copy of what the leader publishes on `db` and `proxy`, in the application's peer databag. A unit cannot read
//! its peers' databags on those relations, and consumers such as Kubernetes' charms read one arbitrary unit: with
//! the copy a new unit has an answer from its first relation hook on.

use etcd_charm_ports::juju::{Databag, RelationId};

use super::{Changes, db};

/// The relation's tag follows.
const PREFIX: &str = "published-";

/// For a unit's databag on this relation; `None` if there is no copy that can be read.
pub fn read(application: &Databag, relation: &RelationId) -> Option<Changes> {
    serde_json::from_str(application.get(&format!("{PREFIX}{}", relation.tag()))?).ok()
}

/// The client URLs in the copies for all `db` relations.
pub fn client_urls(application: &Databag) -> Vec<String> {
    let texts = application.iter().filter(|(key, _)| key.starts_with(PREFIX));
    let copies = texts.filter_map(|(_, text)| serde_json::from_str::<Changes>(text).ok());
    let lists = copies.filter_map(|mut copy| copy.remove(db::CONNECTION_STRING)?);
    lists.flat_map(|list| Vec::from_iter(list.split(',').map(str::to_owned))).collect()
}

/// To the application's databag.
pub fn write(relation: &RelationId, published: &Changes) -> (String, Option<String>) {
    (format!("{PREFIX}{}", relation.tag()), Some(serde_json::json!(published).to_string()))
}

/// Removes the copies for relations that have ended, by their tags.
pub fn remove(application: &Databag, has_ended: impl Fn(&str) -> bool) -> Changes {
    let ended = application.keys().filter(|key| key.strip_prefix(PREFIX).is_some_and(&has_ended));
    ended.map(|key| (key.clone(), None)).collect()
}
