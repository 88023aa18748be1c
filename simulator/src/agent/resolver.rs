//! What a unit's agent does next: the priority list of Juju's uniter as one pure function of the model.

use crate::model::agent::{Hook, HookKind, HookSecret, RelationState, Stage};
use crate::model::{IMPLICIT, Life, Model, Offer, Resolution, Unit};

use super::relations;

/// One step of an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    Hook(Hook),
    /// Treats the failed hook as done.
    Skip(Hook),
    /// Installs the new charm's files, then runs its upgrade-charm hook.
    Upgrade,
    /// Installs the new charm's files for a failed hook.
    ReplaceFiles,
    /// Runs an action.
    Action(u64),
    /// Prepares storage on the machine.
    Provision(String),
    /// Detaches storage without a hook, because the charm was never told about it.
    Release(String),
    /// Removes the unit from the model: no hook is left to run.
    Finish,
}

/// Which timers have expired.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Due {
    /// The failed hook may be retried.
    pub retry: bool,
    /// It is time for update-status.
    pub update_status: bool,
}

/// What the agent of `unit` does next; `None` if it is idle. Call `commit::settle` first.
pub fn next(model: &Model, unit: &Unit, due: Due) -> Option<Operation> {
    let agent = &unit.agent;
    if agent.removed {
        return Some(Operation::Finish);
    }
    let is_free = agent.pending.is_none();
    if is_free && let Some(operation) = urgent(model, unit) {
        return Some(operation);
    }
    if (is_free && agent.installed) || agent.failed_hook().is_some() {
        let queued = model
            .tasks
            .values()
            .find(|record| record.task.unit == unit.name && record.task.status == "pending");
        if let Some(record) = queued {
            return record.task.id.parse().ok().map(Operation::Action);
        }
    }
    if !is_free {
        return pending(unit, due);
    }
    if let Some(operation) = storage(model, unit) {
        return Some(operation);
    }
    if unit.life == Life::Dying {
        return Some(dying(model, unit));
    }
    let application = model.applications.get(&unit.application)?;
    if !agent.installed {
        // Only install waits for storage that is still attaching; later hooks run without it.
        let has_storage = model.storage_of(&unit.name).all(|one| agent.storage_attached.contains(&one.id));
        return has_storage.then(|| Operation::Hook(Hook::plain(HookKind::Install)));
    }
    if agent.charm_seen != application.charm_modified_version {
        return Some(Operation::Upgrade);
    }
    let config = model.config_fingerprint(&unit.name);
    if agent.config_seen.as_ref() != Some(&config) {
        return Some(Operation::Hook(Hook { config: Some(config), ..Hook::plain(HookKind::ConfigChanged) }));
    }
    if let Some(hook) = relation(model, unit) {
        return Some(Operation::Hook(hook));
    }
    (due.update_status && agent.started).then(|| Operation::Hook(Hook::plain(HookKind::UpdateStatus)))
}

/// Everything that comes before actions while no hook is pending.
fn urgent(model: &Model, unit: &Unit) -> Option<Operation> {
    let agent = &unit.agent;
    match agent.follow {
        Some(HookKind::ConfigChanged) => {
            let config = Some(model.config_fingerprint(&unit.name));
            return Some(Operation::Hook(Hook { config, ..Hook::plain(HookKind::ConfigChanged) }));
        }
        Some(kind) => return Some(Operation::Hook(Hook::plain(kind))),
        None => {}
    }
    if agent.rebooted && agent.started {
        return Some(Operation::Hook(Hook::plain(HookKind::Start)));
    }
    if !agent.installed || unit.life == Life::Dying {
        return None;
    }
    let created = ordered_relations(model, unit).into_iter().find(|(_, state, _)| !state.is_created);
    if let Some((id, _, offer)) = created.filter(|(_, _, offer)| !offer.is_dying) {
        return Some(Operation::Hook(relations::hook(HookKind::RelationCreated, id, &offer, None, 0)));
    }
    leadership(model, unit).or_else(|| secret(model, unit)).map(Operation::Hook)
}

fn leadership(model: &Model, unit: &Unit) -> Option<Hook> {
    if model.is_leader(&unit.name) {
        return (!unit.agent.leads).then(|| Hook::plain(HookKind::LeaderElected));
    }
    let version = model.applications.get(&unit.application)?.leader_settings_version;
    let is_told = unit.agent.leader_settings_seen == Some(version);
    (model.version.has_leader_settings() && !is_told)
        .then(|| Hook { version, ..Hook::plain(HookKind::LeaderSettingsChanged) })
}

fn secret(model: &Model, unit: &Unit) -> Option<Hook> {
    let now = model.now_ms();
    let hook = |kind, id: &str, label: &str, revision| Hook {
        secret: Some(HookSecret { id: id.to_owned(), label: label.to_owned(), revision }),
        ..Hook::plain(kind)
    };
    let owned = || model.secrets.values().filter(|secret| model.manages_secret(secret, &unit.name));
    for secret in owned() {
        let expired =
            secret.revisions.iter().find(|(_, content)| content.expires_ms.is_some_and(|at| at <= now));
        if let Some((revision, _)) = expired {
            return Some(hook(HookKind::SecretExpired, &secret.id, &secret.label, *revision));
        }
    }
    for secret in owned() {
        if secret.rotation.is_some_and(|rotation| rotation.next_ms <= now) {
            return Some(hook(HookKind::SecretRotate, &secret.id, &secret.label, secret.latest));
        }
    }
    for secret in model.secrets.values() {
        if let Some(consumer) = secret.consumers.get(&unit.name)
            && consumer.told_revision != secret.latest
        {
            let label = if secret.is_owned_by(&unit.name) { &secret.label } else { &consumer.label };
            return Some(hook(HookKind::SecretChanged, &secret.id, label, secret.latest));
        }
    }
    for secret in owned() {
        if let Some(revision) = secret.revision_to_remove(&unit.name) {
            return Some(hook(HookKind::SecretRemove, &secret.id, &secret.label, revision));
        }
    }
    None
}

fn pending(unit: &Unit, due: Due) -> Option<Operation> {
    let pending = unit.agent.pending.as_ref()?;
    let hook = pending.hook.clone();
    match (pending.stage, unit.resolution) {
        (Stage::Queued, _) | (Stage::Failed, Some(Resolution::Retry)) => Some(Operation::Hook(hook)),
        (Stage::Failed, Some(Resolution::Skip)) => Some(Operation::Skip(hook)),
        (Stage::Failed, None) if unit.agent.wants_files => Some(Operation::ReplaceFiles),
        (Stage::Failed, None) => due.retry.then_some(Operation::Hook(hook)),
        (Stage::Running, _) => None,
    }
}

fn storage(model: &Model, unit: &Unit) -> Option<Operation> {
    let hook = |kind, id: &str| Operation::Hook(Hook { storage: Some(id.to_owned()), ..Hook::plain(kind) });
    for instance in model.storage_of(&unit.name) {
        let is_attached = unit.agent.storage_attached.contains(&instance.id);
        let is_ready = instance.reported_location().is_some();
        match (instance.life, is_attached) {
            (Life::Alive, false) if is_ready && unit.life == Life::Alive => {
                return Some(hook(HookKind::StorageAttached, &instance.id));
            }
            (Life::Dying, true) => return Some(hook(HookKind::StorageDetaching, &instance.id)),
            (Life::Dying, false) => return Some(Operation::Release(instance.id.clone())),
            _ => {}
        }
    }
    model.storage_to_provision(unit).map(|instance| Operation::Provision(instance.id.clone()))
}

fn dying(model: &Model, unit: &Unit) -> Operation {
    let agent = &unit.agent;
    if !agent.installed {
        return Operation::Finish;
    }
    if let Some(hook) = relation(model, unit) {
        return Operation::Hook(hook);
    }
    if agent.started && !agent.stopped {
        return Operation::Hook(Hook::plain(HookKind::Stop));
    }
    Operation::Hook(Hook::plain(HookKind::Remove))
}

/// The unit's relations that have hooks, in the order in which they are processed.
fn ordered_relations<'a>(model: &Model, unit: &'a Unit) -> Vec<(u64, &'a RelationState, Offer)> {
    let mut found: Vec<_> = unit
        .agent
        .relations
        .iter()
        .filter_map(|(id, state)| Some((*id, state, model.offer(*id, &unit.name, &state.members)?)))
        .filter(|(_, _, offer)| offer.endpoint != IMPLICIT)
        .collect();
    if model.version.peers_last() {
        found.sort_by_key(|(id, state, offer)| (offer.is_peer && !state.is_recalled, *id));
    }
    found
}

fn relation(model: &Model, unit: &Unit) -> Option<Hook> {
    let is_leaving = unit.life == Life::Dying;
    let mut hook = ordered_relations(model, unit)
        .into_iter()
        .filter(|(_, state, _)| state.is_created)
        .find_map(|(id, state, offer)| relations::next(id, state, &offer, is_leaving))?;
    if let (HookKind::RelationDeparted, Some(relation)) = (hook.kind, &mut hook.relation) {
        let application = model.applications.get(&unit.application);
        let stays = !is_leaving && application.is_some_and(|application| application.life == Life::Alive);
        relation.departing_unit = if stays { relation.remote_unit.clone() } else { Some(unit.name.clone()) };
    }
    Some(hook)
}

#[cfg(test)]
mod tests {
    use super::super::commit;
    use super::*;
    use crate::model::{JujuVersion, Rotation, RotationName, SecretOwner, testing};

    /// Runs a unit's hooks, all successfully, until it is idle or gone.
    fn drain(model: &mut Model, unit: &str) -> Vec<String> {
        let mut ran = Vec::new();
        loop {
            commit::settle(model, unit);
            match next(model, &model.units[unit], Due::default()) {
                Some(Operation::Hook(hook)) => {
                    if hook.kind == HookKind::LeaderElected {
                        model.units.get_mut(unit).unwrap().agent.leads = true;
                    }
                    commit::finish(model, unit, &hook);
                    ran.push(hook.name());
                }
                Some(Operation::Finish) | None => return ran,
                Some(other) => panic!("{other:?}"),
            }
        }
    }

    fn two_units(version: JujuVersion) -> Model {
        let mut model = testing::model(&[
            "{name: web, peers: {a-ring: ring}, provides: {site: http}}",
            "{name: client, requires: {http: http}}",
        ]);
        model.version = version;
        for application in ["web", "web", "client"] {
            testing::add_unit(&mut model, application);
        }
        model.integrate("web", "client").unwrap();
        for _ in 0..3 {
            for unit in ["web/0", "web/1", "client/0"] {
                drain(&mut model, unit);
            }
        }
        model
    }

    #[test]
    fn peers_come_last_since_juju_3_5() {
        for (version, first) in
            [(JujuVersion::V2_9, "a-ring-relation-departed"), (JujuVersion::V3_6, "site-relation-departed")]
        {
            let mut model = two_units(version);
            model.end_unit("web/1", false);
            let last = drain(&mut model, "web/1");
            assert_eq!(last[0], first);
            let mut sorted = last.clone();
            sorted.sort();
            assert_eq!(
                sorted,
                [
                    "a-ring-relation-departed",
                    "remove",
                    "site-relation-broken",
                    "site-relation-departed",
                    "stop"
                ]
            );
            assert_eq!(last[3..], ["stop", "remove"]);
        }
    }

    #[test]
    fn a_restarted_agent_treats_its_peer_relation_like_any_other() {
        let mut model = two_units(JujuVersion::V3_6);
        model.units.get_mut("web/1").unwrap().agent.restart();
        assert_eq!(drain(&mut model, "web/1"), [""; 0]);
        model.end_unit("web/1", false);
        assert_eq!(
            drain(&mut model, "web/1"),
            [
                "a-ring-relation-departed",
                "a-ring-relation-broken",
                "site-relation-departed",
                "site-relation-broken",
                "stop",
                "remove"
            ]
        );
    }

    #[test]
    fn juju_4_does_not_notify_peers_of_a_removal() {
        let mut model = two_units(JujuVersion::V4_0);
        model.end_unit("web/1", false);
        drain(&mut model, "web/1");
        model.drop_unit("web/1");
        assert_eq!(drain(&mut model, "web/0"), [""; 0]);
        assert_eq!(drain(&mut model, "client/0"), ["http-relation-departed"]);
        assert!(model.units["web/0"].agent.relations[&0].members.contains_key("web/1"));
        testing::add_unit(&mut model, "web");
        drain(&mut model, "web/2");
        assert!(!model.units["web/2"].agent.relations[&0].members.contains_key("web/1"));
    }

    #[test]
    fn a_unit_that_was_never_installed_leaves_without_a_hook() {
        let mut model = testing::model(&["{name: web}"]);
        let unit = testing::add_unit(&mut model, "web");
        model.end_unit(&unit, false);
        assert_eq!(next(&model, &model.units[&unit], Due::default()), Some(Operation::Finish));
    }

    #[test]
    fn a_departing_unit_still_learns_of_a_reboot_but_not_of_its_secrets() {
        let mut model = two_units(JujuVersion::V3_6);
        let mut secret = testing::secret(SecretOwner::Unit("web/1".to_owned()));
        secret.rotation = Some(Rotation { name: RotationName::Daily, next_ms: 0 });
        model.secrets.insert(secret.id.clone(), secret);
        model.units.get_mut("web/1").unwrap().agent.rebooted = true;
        let first = |model: &Model| match next(model, &model.units["web/1"], Due::default()) {
            Some(Operation::Hook(hook)) => hook.name(),
            other => panic!("{other:?}"),
        };
        model.end_unit("web/1", false);
        assert_eq!(first(&model), "start");
        model.units.get_mut("web/1").unwrap().agent.rebooted = false;
        assert_eq!(first(&model), "site-relation-departed");
        model.units.get_mut("web/1").unwrap().life = Life::Alive;
        assert_eq!(first(&model), "secret-rotate");
    }

    #[test]
    fn a_failed_hook_blocks_everything_but_actions() {
        let mut model = two_units(JujuVersion::V3_6);
        let hook = Hook::plain(HookKind::UpdateStatus);
        let pending = crate::model::agent::Pending {
            hook: hook.clone(),
            stage: Stage::Failed,
            failures: 1,
            failed_ms: 0,
        };
        model.units.get_mut("web/0").unwrap().agent.pending = Some(pending);
        model.end_unit("web/1", false);
        let ask =
            |model: &Model, retry| next(model, &model.units["web/0"], Due { retry, update_status: true });
        assert_eq!(ask(&model, false), None);
        assert_eq!(ask(&model, true), Some(Operation::Hook(hook.clone())));
        model.units.get_mut("web/0").unwrap().resolution = Some(Resolution::Skip);
        assert_eq!(ask(&model, false), Some(Operation::Skip(hook)));
    }
}
