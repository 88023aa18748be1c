//! Finds the endpoints meant by the two arguments of `integrate`, and creates the relation; messages as in
//! Juju.

use crate::charm::{Endpoint, Role, Scope};

use super::{Life, MachineState, Model, Relation, RelationEnd};

/// Every application can be monitored over this endpoint without declaring it. It triggers no hooks.
pub const IMPLICIT: &str = "juju-info";

fn end(application: &str, endpoint: &Endpoint) -> RelationEnd {
    RelationEnd {
        application: application.to_owned(),
        endpoint: endpoint.name.clone(),
        role: endpoint.role,
        interface: endpoint.interface.clone(),
    }
}

fn ambiguous(left: &str, right: &str, keys: &[String]) -> String {
    let both = format!("{left} {right}");
    format!("ambiguous relation: {both:?} could refer to {}", keys.join("; "))
}

impl Model {
    /// All ends that `application` or `application:endpoint` can refer to, each with its scope.
    fn candidates(&self, name: &str) -> Result<Vec<(RelationEnd, Scope)>, String> {
        let (application, wanted) = match name.split_once(':') {
            Some((application, endpoint)) => (application, Some(endpoint)),
            None => (name, None),
        };
        if application.is_empty() || wanted.is_some_and(|wanted| wanted.is_empty() || wanted.contains(':')) {
            return Err(format!("invalid endpoint {name:?}"));
        }
        let record = self.applications.get(application);
        let record = record.ok_or_else(|| format!("application {application:?} not found"))?;
        let implicit = Endpoint {
            name: IMPLICIT.to_owned(),
            role: Role::Provider,
            interface: IMPLICIT.to_owned(),
            scope: Scope::Global,
            limit: None,
            optional: true,
        };
        let mut endpoints: Vec<&Endpoint> = record.charm.declared.metadata.endpoints.values().collect();
        endpoints.push(&implicit);
        if let Some(wanted) = wanted {
            endpoints.retain(|endpoint| endpoint.name == wanted);
            if endpoints.is_empty() {
                return Err(format!("application {application:?} has no {wanted:?} relation"));
            }
        }
        endpoints.retain(|endpoint| endpoint.role != Role::Peer);
        Ok(endpoints.into_iter().map(|endpoint| (end(application, endpoint), endpoint.scope)).collect())
    }

    /// The relations that two names can mean.
    fn possible(&self, left: &str, right: &str) -> Result<Vec<Relation>, String> {
        let (lefts, rights) = (self.candidates(left)?, self.candidates(right)?);
        let mut found = Vec::new();
        for (a, a_scope) in &lefts {
            for (b, b_scope) in &rights {
                let ends = match (a.role, b.role) {
                    (Role::Provider, Role::Requirer) => [a, b],
                    (Role::Requirer, Role::Provider) => [b, a],
                    _ => continue,
                };
                if a.interface == b.interface && a.application != b.application {
                    let ends = ends.into_iter().cloned().collect();
                    let is_container_scoped = *a_scope == Scope::Container || *b_scope == Scope::Container;
                    found.push(Relation { ends, is_container_scoped, ..Relation::default() });
                }
            }
        }
        // The implicit endpoint is used only if nothing else matches.
        let is_declared = |relation: &Relation| relation.ends.iter().all(|end| end.endpoint != IMPLICIT);
        if found.iter().any(is_declared) {
            found.retain(is_declared);
        }
        Ok(found)
    }

    /// Relates two endpoints and returns the id of the relation.
    pub fn integrate(&mut self, left: &str, right: &str) -> Result<u64, String> {
        let mut found = self.possible(left, right)?;
        if found.len() > 1 {
            let mut keys: Vec<String> =
                found.iter().map(|relation| format!("{:?}", relation.key())).collect();
            keys.sort();
            return Err(ambiguous(left, right, &keys));
        }
        let relation = found.pop().ok_or("no relations found")?;
        for name in relation.ends.iter().map(|end| &end.application) {
            if self.applications.get(name).is_some_and(|application| application.life == Life::Dying) {
                return Err(format!("application {name:?} is not alive"));
            }
        }
        if self.relations.values().any(|existing| existing.ends == relation.ends) {
            let key = relation.key();
            return Err(format!("cannot add relation {key:?}: relation {key} already exists"));
        }
        for end in &relation.ends {
            if let Some(limit) = self.reached_limit(end) {
                let RelationEnd { application, endpoint, .. } = end;
                return Err(format!(
                    "cannot add relation {:?}: establishing a new relation for {application}:{endpoint} would exceed its maximum relation limit of {limit}",
                    relation.key()
                ));
            }
        }
        Ok(self.add_relation(relation))
    }

    /// The endpoint's limit, if it has that many relations. Dying ones count, and 0 means that there is no limit.
    fn reached_limit(&self, end: &RelationEnd) -> Option<usize> {
        let metadata = &self.applications.get(&end.application)?.charm.declared.metadata;
        let limit = usize::try_from(metadata.endpoints.get(&end.endpoint)?.limit?).ok()?;
        let count = self.relations.values().filter(|relation| relation.ends.contains(end)).count();
        (1..=count).contains(&limit).then_some(limit)
    }

    pub fn add_peer_relations(&mut self, application: &str) {
        let Some(record) = self.applications.get(application) else { return };
        let endpoints = record.charm.declared.metadata.endpoints.values();
        let peers = endpoints.filter(|endpoint| endpoint.role == Role::Peer);
        let ends: Vec<RelationEnd> = peers.map(|endpoint| end(application, endpoint)).collect();
        for end in ends {
            if !self.relations.values().any(|relation| relation.ends.contains(&end)) {
                self.add_relation(Relation { ends: vec![end], ..Relation::default() });
            }
        }
    }

    fn add_relation(&mut self, relation: Relation) -> u64 {
        let id = self.sequence.relations;
        self.sequence.relations += 1;
        self.relations.insert(id, Relation { id, ..relation });
        id
    }

    /// Starts removing a relation; its units run their last hooks first.
    pub fn remove_relation(&mut self, left: &str, right: &str, force: bool) -> Result<(), String> {
        let (lefts, rights) = (self.candidates(left)?, self.candidates(right)?);
        let fits = |end: &RelationEnd, ends: &[(RelationEnd, Scope)]| ends.iter().any(|(it, _)| it == end);
        let is_meant = |relation: &&Relation| match relation.ends.as_slice() {
            [a, b] => (fits(a, &lefts) && fits(b, &rights)) || (fits(b, &lefts) && fits(a, &rights)),
            _ => false,
        };
        let found: Vec<&Relation> = self.relations.values().filter(is_meant).collect();
        match found.as_slice() {
            [] => {
                let both = format!("{left} {right}");
                Err(format!("relation {both:?} not found"))
            }
            [relation] => {
                let id = relation.id;
                let cannot_leave = |unit: &&String| {
                    self.units.get(*unit).is_some_and(|unit| unit.agent.failed_hook().is_some())
                        || self.machine(unit).is_some_and(|machine| machine.state == MachineState::Down)
                };
                let stuck: Vec<String> = relation.units.keys().filter(cannot_leave).cloned().collect();
                self.end_relation(id);
                for unit in stuck.iter().filter(|_| force) {
                    self.leave_scope(id, unit);
                }
                Ok(())
            }
            several => {
                let keys: Vec<String> =
                    several.iter().map(|relation| format!("{:?}", relation.key())).collect();
                Err(ambiguous(left, right, &keys))
            }
        }
    }

    /// Marks a relation as dying, or drops it if no unit ever entered it.
    pub fn end_relation(&mut self, id: u64) {
        if let Some(relation) = self.relations.get_mut(&id) {
            relation.life = Life::Dying;
        }
        self.drop_relation_if_over(id);
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing;

    #[test]
    fn an_endpoint_takes_no_more_relations_than_its_limit() {
        let mut model = testing::model(&[
            "{name: db, provides: {sql: {interface: sql, limit: 1}}}",
            "{name: web, requires: {store: sql}}",
            "{name: shop, requires: {store: sql}}",
        ]);
        model.integrate("web", "db").unwrap();
        let refusal = model.integrate("shop", "db").unwrap_err();
        assert!(refusal.ends_with("for db:sql would exceed its maximum relation limit of 1"), "{refusal}");
        model.remove_relation("web", "db", false).unwrap();
        model.integrate("shop", "db").unwrap();
    }

    #[test]
    fn endpoints_are_found_and_refused_as_juju_does() {
        let mut model = testing::model(&[
            "{name: db, provides: {sql: sql, admin: sql}}",
            "{name: web, requires: {store: sql, cache: redis}, peers: {ring: ring}}",
            "{name: log, requires: {juju-info: {interface: juju-info, scope: container}}, subordinate: true}",
        ]);
        let refused = |model: &mut super::Model, left: &str, right: &str| {
            model.integrate(left, right).unwrap_err().to_string()
        };
        assert_eq!(
            refused(&mut model, "web", "db"),
            "ambiguous relation: \"web db\" could refer to \"web:store db:admin\"; \"web:store db:sql\""
        );
        assert_eq!(refused(&mut model, "web", "nothing"), "application \"nothing\" not found");
        assert_eq!(refused(&mut model, "web:cache", "db"), "no relations found");
        assert_eq!(refused(&mut model, "web:none", "db"), "application \"web\" has no \"none\" relation");
        assert_eq!(refused(&mut model, "web:", "db"), "invalid endpoint \"web:\"");
        let id = model.integrate("web", "db:sql").unwrap();
        assert_eq!(model.relations[&id].key(), "web:store db:sql");
        assert_eq!(
            refused(&mut model, "db:sql", "web"),
            "cannot add relation \"web:store db:sql\": relation web:store db:sql already exists"
        );
        let id = model.integrate("log", "web").unwrap();
        assert!(model.relations[&id].is_container_scoped);
        assert_eq!(model.remove_relation("web", "log:juju-info", false), Ok(()));
        assert!(!model.relations.contains_key(&id), "nobody had entered");
        assert!(model.remove_relation("web", "log", false).unwrap_err().to_string().contains("not found"));
    }
}
