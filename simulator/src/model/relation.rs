//! Relations: their members, and the databags of units and applications. Invariant: a databag's version
//! changes exactly when its content does.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::charm::Role;

use super::{Life, Model};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bag {
    /// Keys and values; values are never empty.
    pub settings: BTreeMap<String, String>,
    /// 0 until first written, then different after each change.
    pub version: u64,
}

impl Bag {
    /// Applies writes (an empty value deletes the key) and returns whether anything changed; if so, `version`
    /// becomes the databag's version.
    pub fn apply(&mut self, writes: &BTreeMap<String, String>, version: u64) -> bool {
        let mut settings = self.settings.clone();
        overlay(&mut settings, writes);
        if settings == self.settings {
            return false;
        }
        self.settings = settings;
        self.version = version;
        true
    }
}

/// Applies writes to settings; an empty value deletes its key.
pub fn overlay(settings: &mut BTreeMap<String, String>, writes: &BTreeMap<String, String>) {
    for (key, value) in writes {
        if value.is_empty() {
            settings.remove(key);
        } else {
            settings.insert(key.clone(), value.clone());
        }
    }
}

/// One side of a relation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelationEnd {
    pub application: String,
    pub endpoint: String,
    pub role: Role,
    pub interface: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RelationUnit {
    /// Its databag, which outlives the unit.
    pub bag: Bag,
    /// Whether it has entered the relation and not left it.
    pub in_scope: bool,
    /// Whether the other units are notified that it is leaving.
    pub is_departing: bool,
    /// Whether the unit is gone and the others were never notified (Juju 4.0).
    pub is_ghost: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Relation {
    pub id: u64,
    /// One end for a peer relation, otherwise two.
    pub ends: Vec<RelationEnd>,
    /// Whether it relates only units on the same machine (principal and subordinate).
    pub is_container_scoped: bool,
    pub life: Life,
    /// The controller no longer answers questions about it, as after `remove-saas --force`; agents still know
    /// it.
    #[serde(default)]
    pub is_hidden: bool,
    /// `network-get` answers for it as for a relation to another model.
    #[serde(default)]
    pub is_cross_model: bool,
    /// Units that ever entered it.
    pub units: BTreeMap<String, RelationUnit>,
    pub applications: BTreeMap<String, Bag>,
}

impl Relation {
    pub fn is_peer(&self) -> bool {
        self.ends.len() == 1
    }

    /// The end of an application. If both ends are the same application, the first.
    pub fn end_of(&self, application: &str) -> Option<&RelationEnd> {
        self.ends.iter().find(|end| end.application == application)
    }

    /// The other end as `application` sees it; its own for a peer relation.
    pub fn remote_end_of(&self, application: &str) -> Option<&RelationEnd> {
        if self.is_peer() {
            return self.end_of(application);
        }
        self.ends.iter().find(|end| end.application != application)
    }

    /// The databag of a unit or an application.
    pub fn bag(&self, owner: &str) -> Option<&Bag> {
        self.units.get(owner).map(|member| &member.bag).or_else(|| self.applications.get(owner))
    }

    /// `etcd:cluster` or `easyrsa:client etcd:certificates`, as in Juju's messages.
    pub fn key(&self) -> String {
        let mut names: Vec<String> =
            self.ends.iter().map(|end| format!("{}:{}", end.application, end.endpoint)).collect();
        if let [first, second] = self.ends.as_slice()
            && first.role == Role::Provider
            && second.role == Role::Requirer
        {
            names.reverse();
        }
        names.join(" ")
    }

    /// How many units are in it, not counting ghosts.
    pub fn count_in_scope(&self) -> usize {
        self.units.values().filter(|unit| unit.in_scope && !unit.is_ghost).count()
    }
}

/// What the controller reports to one unit about one relation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Offer {
    /// Remote units in scope, with the versions of their databags.
    pub units: BTreeMap<String, u64>,
    /// The version of the remote application's databag (for peers the unit's own); 0 until it is written.
    pub application_version: u64,
    pub is_dying: bool,
    pub is_peer: bool,
    /// Name of this unit's endpoint.
    pub endpoint: String,
    /// The remote application; for peers the unit's own.
    pub remote_application: String,
}

impl Model {
    pub fn relations_of<'a>(&'a self, application: &'a str) -> impl Iterator<Item = &'a Relation> + 'a {
        self.relations.values().filter(move |relation| relation.end_of(application).is_some())
    }

    /// What the controller reports to `unit` about `relation` now. `known` are the members that its agent
    /// knows.
    pub fn offer(&self, relation: u64, unit: &str, known: &BTreeMap<String, u64>) -> Option<Offer> {
        let relation = self.relations.get(&relation)?;
        let application = &self.units.get(unit)?.application;
        let own_end = relation.end_of(application)?;
        let remote_end = relation.remote_end_of(application)?;
        let is_visible = |name: &str, member: &RelationUnit| {
            let is_of_remote = application_of(name) == remote_end.application && name != unit;
            let is_here = !relation.is_container_scoped || self.are_attached(unit, name);
            let stays =
                member.in_scope && !member.is_departing && (!member.is_ghost || known.contains_key(name));
            is_of_remote && is_here && stays
        };
        let units = relation
            .units
            .iter()
            .filter(|(name, member)| is_visible(name, member))
            .map(|(name, member)| (name.clone(), member.bag.version))
            .collect();
        let bag = relation.applications.get(&remote_end.application);
        Some(Offer {
            units,
            application_version: bag.map_or(0, |bag| bag.version),
            is_dying: relation.life == Life::Dying,
            is_peer: relation.is_peer(),
            endpoint: own_end.endpoint.clone(),
            remote_application: remote_end.application.clone(),
        })
    }

    /// Whether one of two units is the other's subordinate.
    fn are_attached(&self, left: &str, right: &str) -> bool {
        let is_principal = |of: &str, principal: &str| {
            self.units.get(of).is_some_and(|unit| unit.principal.as_deref() == Some(principal))
        };
        is_principal(left, right) || is_principal(right, left)
    }

    /// The address keys that the agent maintains in a unit's own databags.
    pub fn address_settings(&self, unit: &str) -> BTreeMap<String, String> {
        let Some(address) = self.address_of(unit) else { return BTreeMap::new() };
        let mut settings = BTreeMap::from([
            ("ingress-address".to_owned(), address.to_string()),
            ("egress-subnets".to_owned(), format!("{address}/32")),
        ]);
        if self.version.has_private_address() {
            settings.insert("private-address".to_owned(), address.to_string());
        }
        settings
    }

    /// Enters a unit into a relation: from now on the others see it, with a new databag.
    pub fn enter_scope(&mut self, relation: u64, unit: &str) {
        let settings = self.address_settings(unit);
        let version = self.next_version();
        if let Some(relation) = self.relations.get_mut(&relation) {
            let bag = Bag { settings, version };
            relation
                .units
                .insert(unit.to_owned(), RelationUnit { bag, in_scope: true, ..RelationUnit::default() });
        }
    }

    /// Removes a unit from a relation; a dying relation ends with its last unit.
    pub fn leave_scope(&mut self, relation: u64, unit: &str) {
        if let Some(relation) = self.relations.get_mut(&relation)
            && let Some(member) = relation.units.get_mut(unit)
        {
            member.in_scope = member.is_ghost;
        }
        self.drop_relation_if_over(relation);
    }

    /// Drops a dying relation that has no units any more.
    pub fn drop_relation_if_over(&mut self, id: u64) {
        let is_over = |relation: &Relation| relation.life == Life::Dying && relation.count_in_scope() == 0;
        if !self.relations.get(&id).is_some_and(is_over) {
            return;
        }
        self.relations.remove(&id);
        // A grant lasts as long as its relation.
        for secret in self.secrets.values_mut() {
            secret.grants.retain(|_, relation| *relation != Some(id));
        }
    }
}

/// `etcd/0` → `etcd`.
pub fn application_of(unit: &str) -> &str {
    unit.split_once('/').map_or(unit, |(application, _)| application)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn an_empty_value_deletes_and_equal_values_change_nothing() {
        let mut bag = Bag::default();
        assert!(bag.apply(&map(&[("a", "1"), ("b", "2")]), 5));
        assert!(!bag.apply(&map(&[("a", "1"), ("c", "")]), 6));
        assert_eq!(bag.version, 5);
        assert!(bag.apply(&map(&[("a", "")]), 7));
        assert_eq!((bag.settings, bag.version), (map(&[("b", "2")]), 7));
    }
}
