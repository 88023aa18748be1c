//! The effects of a successful run: first everything that its tools requested, all or nothing; then the
//! agent's own records.

use crate::model::agent::{Hook, HookKind};
use crate::model::{IMPLICIT, Life, Model, Relation, application_of};

use super::context::{Context, SecretChange, is_application_owned};
use super::relations;

/// Maximum size of a unit's state in bytes (controller setting `max-charm-state-size`).
const STATE_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Delay before a secret hook that nobody acted on is repeated, in ms.
const SECRET_RETRY_MS: u64 = 300_000;

/// Applies all requests of a run. On an error the caller drops the whole change.
pub fn flush(model: &mut Model, context: &Context) -> Result<(), String> {
    let unit = context.unit.as_str();
    let application = application_of(unit).to_owned();
    if writes_for_application(model, context) && !model.is_leader(unit) {
        return Err(format!("{unit:?} is not leader of {application:?}"));
    }
    check_secrets(model, context)?;
    refresh_addresses(model, context);
    let mut written = context.writes.keys().filter_map(|(id, _)| model.relations.get(id));
    if written.any(|relation| relation.is_hidden) {
        return Err(model.version.unknown_relation_text().to_owned());
    }
    for ((id, owner), writes) in &context.writes {
        let version = model.next_version();
        let Some(relation) = model.relations.get_mut(id) else { continue };
        if *owner == application {
            relation.applications.entry(application.clone()).or_default().apply(writes, version);
        } else if let Some(member) = relation.units.get_mut(owner) {
            member.bag.apply(writes, version);
        }
    }
    flush_state(model, context)?;
    if let Some(record) = model.units.get_mut(unit) {
        context.ports.iter().for_each(|change| change.apply(&mut record.ports));
    }
    flush_storage(model, context, &application);
    model.secrets = context.secrets_view(model);
    Ok(())
}

/// Juju accepts these requests from the tools, and refuses them only now.
fn check_secrets(model: &Model, context: &Context) -> Result<(), String> {
    for change in &context.secrets {
        match change {
            SecretChange::Put(secret) => {
                let before = model.secrets.get(&secret.id).map(|old| &old.grants);
                let new =
                    secret.grants.iter().filter(|(who, _)| before.is_none_or(|all| !all.contains_key(*who)));
                let is_over = |id: &u64| model.relations.get(id).is_none_or(|one| one.life != Life::Alive);
                if let Some(id) = new.filter_map(|(_, scope)| *scope).find(is_over) {
                    return Err(format!(
                        "cannot grant access to secret in scope of \"relation-{id}\" which is not alive"
                    ));
                }
            }
            SecretChange::Remove { id, .. }
                if model.version.refuses_removal_of_new_secret() && !model.secrets.contains_key(id) =>
            {
                return Err("removing secrets: secret not found".to_owned());
            }
            // The latest patches of 3.6 and 4.0 ignore a missing revision, but earlier ones fail the hook.
            SecretChange::Remove { id, revision: Some(revision) } => {
                if model.secrets.get(id).is_some_and(|secret| !secret.revisions.contains_key(revision)) {
                    return Err(format!("secret revision {id}/{revision} not found"));
                }
            }
            SecretChange::Remove { .. } | SecretChange::TrackLatest { .. } => {}
        }
    }
    Ok(())
}

/// Whether a run has written for its application. Only the leader may do that, and the unit may have lost the
/// leadership during the run.
fn writes_for_application(model: &Model, context: &Context) -> bool {
    let mut secrets = context.secrets.iter();
    context.writes.iter().any(|((_, owner), writes)| *owner != context.unit && !writes.is_empty())
        || secrets.any(|change| match change {
            SecretChange::Put(secret) => is_application_owned(secret),
            SecretChange::Remove { id, .. } => model.secrets.get(id).is_some_and(is_application_owned),
            SecretChange::TrackLatest { .. } => false,
        })
}

/// With config-changed the agent also updates the address keys in the unit's databags.
fn refresh_addresses(model: &mut Model, context: &Context) {
    if context.hook.as_ref().is_none_or(|hook| hook.kind != HookKind::ConfigChanged) {
        return;
    }
    let settings = model.address_settings(&context.unit);
    let ids: Vec<u64> = model.relations.keys().copied().collect();
    for id in ids {
        let version = model.next_version();
        let member = model.relations.get_mut(&id).and_then(|relation| relation.units.get_mut(&context.unit));
        if let Some(member) = member.filter(|member| member.in_scope) {
            // This also overwrites what the charm itself has written to these keys.
            member.bag.apply(&settings, version);
        }
    }
}

fn flush_state(model: &mut Model, context: &Context) -> Result<(), String> {
    let Some(state) = &context.state else { return Ok(()) };
    let size: usize = state.iter().map(|(key, value)| key.len() + value.len()).sum();
    if size > STATE_BYTES_MAX {
        return Err(format!("max allowed charm state size ({STATE_BYTES_MAX}) exceeded"));
    }
    if let Some(record) = model.units.get_mut(&context.unit) {
        record.state.clone_from(state);
    }
    Ok(())
}

fn flush_storage(model: &mut Model, context: &Context, application: &str) {
    for (name, count) in &context.storage {
        let Some(record) = model.applications.get(application) else { continue };
        let Some(spec) = record.charm.declared.metadata.storage.get(name).cloned() else { continue };
        let default = crate::model::StorageDirective::default_for(&spec);
        let directive = record.storage.get(name).cloned().unwrap_or(default);
        for _ in 0..*count {
            model.create_storage(&context.unit, name, &spec, &directive);
        }
    }
}

/// Marks a hook as done, so that the agent does not run it again.
pub fn finish(model: &mut Model, unit: &str, hook: &Hook) {
    let now = model.now_ms();
    finish_outside(model, unit, hook, now);
    let Some(record) = model.units.get_mut(unit) else { return };
    let agent = &mut record.agent;
    agent.pending = None;
    agent.context = None;
    record.resolution = None;
    if agent.follow == Some(hook.kind) {
        agent.follow = None;
    }
    match hook.kind {
        HookKind::Install => agent.installed = true,
        HookKind::ConfigChanged => {
            agent.config_seen.clone_from(&hook.config);
            if !agent.started {
                agent.follow = Some(HookKind::Start);
            }
        }
        HookKind::Start => {
            agent.started = true;
            if !record.workload_was_set {
                record.announce("unknown", "", now);
            }
        }
        HookKind::UpgradeCharm => {
            agent.charm_seen = hook.version;
            agent.follow = Some(HookKind::ConfigChanged);
        }
        HookKind::LeaderSettingsChanged => agent.leader_settings_seen = Some(hook.version),
        HookKind::Stop => {
            agent.stopped = true;
            record.announce("maintenance", "", now);
        }
        HookKind::Remove => {
            agent.removed = true;
            record.announce("terminated", "", now);
        }
        HookKind::StorageAttached => agent.storage_attached.extend(hook.storage.clone()),
        HookKind::StorageDetaching => {
            if let Some(id) = &hook.storage {
                agent.storage_attached.remove(id);
            }
        }
        _ => {}
    }
    finish_relation(model, unit, hook);
}

/// What a finished hook changes outside its agent's records.
fn finish_outside(model: &mut Model, unit: &str, hook: &Hook, now: u64) {
    if let (HookKind::StorageDetaching, Some(id)) = (hook.kind, &hook.storage) {
        model.release_storage(id);
    }
    let Some(told) = &hook.secret else { return };
    let Some(secret) = model.secrets.get_mut(&told.id) else { return };
    match hook.kind {
        HookKind::SecretChanged => {
            if let Some(consumer) = secret.consumers.get_mut(unit) {
                consumer.told_revision = told.revision;
            }
        }
        HookKind::SecretRotate => {
            let has_rotated = secret.latest != told.revision;
            if let Some(rotation) = &mut secret.rotation {
                let delay = if has_rotated { rotation.name.interval_ms() } else { SECRET_RETRY_MS };
                rotation.next_ms = now + delay;
            }
        }
        HookKind::SecretExpired => {
            if let Some(revision) = secret.revisions.get_mut(&told.revision) {
                revision.expires_ms = Some(now + SECRET_RETRY_MS);
            }
        }
        HookKind::SecretRemove => {
            secret.obsolete.entry(told.revision).or_default().insert(unit.to_owned());
        }
        _ => {}
    }
}

fn finish_relation(model: &mut Model, unit: &str, hook: &Hook) {
    let Some(relation) = &hook.relation else { return };
    let Some(record) = model.units.get_mut(unit) else { return };
    if let Some(state) = record.agent.relations.get_mut(&relation.id) {
        relations::advance(state, hook);
    }
    if hook.kind == HookKind::RelationBroken {
        record.agent.relations.remove(&relation.id);
        let was_container_scoped =
            model.relations.get(&relation.id).is_some_and(|ended| ended.is_container_scoped);
        model.leave_scope(relation.id, unit);
        if was_container_scoped {
            end_loose_subordinate(model, unit);
        }
    }
}

/// A subordinate unit is removed when nothing connects it to its principal any more.
fn end_loose_subordinate(model: &mut Model, unit: &str) {
    let Some(record) = model.units.get(unit).filter(|record| record.principal.is_some()) else { return };
    let is_tied = record.agent.relations.keys().any(|id| {
        model
            .relations
            .get(id)
            .is_some_and(|relation| relation.is_container_scoped && relation.life == Life::Alive)
    });
    if !is_tied {
        model.end_unit(unit, false);
    }
}

/// Updates an agent with changes that the controller reports but no hook announces: lost leadership, new
/// relations, and relations that ended before their first hook. Returns whether anything changed.
pub fn settle(model: &mut Model, unit: &str) -> bool {
    let leads = model.is_leader(unit);
    let Some(record) = model.units.get_mut(unit) else { return false };
    let mut changed = false;
    if record.agent.leads && !leads {
        record.agent.leads = false;
        changed = true;
    }
    if record.agent.rebooted && !record.agent.started {
        record.agent.rebooted = false;
        changed = true;
    }
    if !record.agent.installed {
        return changed;
    }
    let (is_alive, application, is_free) =
        (record.life == Life::Alive, record.application.clone(), record.agent.pending.is_none());
    let known = record.agent.relations.clone();
    let has_hooks =
        |relation: &Relation| relation.end_of(&application).is_none_or(|end| end.endpoint != IMPLICIT);
    for (id, state) in &known {
        let is_over = model.relations.get(id).is_none_or(|relation| {
            relation.life == Life::Dying && !(state.is_created && has_hooks(relation))
        });
        if is_over && is_free {
            if let Some(record) = model.units.get_mut(unit) {
                record.agent.relations.remove(id);
            }
            model.leave_scope(*id, unit);
            changed = true;
        }
    }
    if !is_alive {
        return changed;
    }
    let entered: Vec<u64> = model
        .relations_of(&application)
        .filter(|relation| relation.life == Life::Alive && !known.contains_key(&relation.id))
        .map(|relation| relation.id)
        .collect();
    for id in entered {
        model.enter_scope(id, unit);
        if let Some(record) = model.units.get_mut(unit) {
            record.agent.relations.insert(id, Default::default());
        }
        model.add_subordinate_if_due(id, unit);
        changed = true;
    }
    changed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{SecretOwner, testing};

    #[test]
    fn only_the_leader_changes_secrets_of_its_application() {
        let mut model = testing::model(&["{name: web}"]);
        let owners = [SecretOwner::Application("web".to_owned()), SecretOwner::Unit("web/1".to_owned())];
        let [shared, own] = owners.map(|owner| SecretChange::Put(Box::new(testing::secret(owner))));
        (0..2).for_each(|_| drop(testing::add_unit(&mut model, "web")));
        let mut may = |unit: &str, change: &SecretChange| {
            let (unit, secrets) = (unit.to_owned(), vec![change.clone()]);
            flush(&mut model, &Context { unit, secrets, ..Context::default() }).is_ok()
        };
        assert!(may("web/0", &shared) && !may("web/1", &shared));
        assert!(may("web/1", &own));
    }
}
