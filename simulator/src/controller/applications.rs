//! deploy, refresh, remove-application and other requests about whole applications.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::agent::Engine;
use crate::api::{Deploy, Refresh};
use crate::charm::{Charm, Declared, Metadata, OptionType, StorageSpec, names};
use crate::model::{Application, CharmRecord, IMPLICIT, JujuVersion, Model, StorageDirective};

use super::replies::application;
use super::{resources, units};

pub fn deploy(engine: &Engine, deploy: Deploy) -> Result<Value, String> {
    let charm = load(engine, &deploy.charm)?;
    let metadata = &charm.declared.metadata;
    let name = deploy.application.unwrap_or_else(|| metadata.name.clone());
    names::check_application(&name).map_err(|error| format!("{error:#}"))?;
    if engine.store.read(|model| model.applications.contains_key(&name)) {
        return Err(format!("cannot add application {name:?}: application already exists"));
    }
    let config = charm.parse_settings(&deploy.config)?;
    let storage = directives(metadata, &deploy.storage)?;
    if !deploy.attach_storage.is_empty() && deploy.units != 1 {
        return Err("AttachStorage is non-empty, but NumUnits is not 1".to_owned());
    }
    if deploy.to.is_some() && (deploy.units != 1 || !deploy.attach_storage.is_empty()) {
        return Err("--to cannot be used with -n or --attach-storage".to_owned());
    }
    let machines = match deploy.machines {
        Some(kind) => kind,
        None => engine.store.read(Model::machines)?,
    };
    engine.check_machines(machines)?;
    resources::check(&charm.declared, &deploy.resources)?;
    let mut application = Application {
        name: name.clone(),
        charm: keep(engine, &charm, &name, 0)?,
        config,
        trust: deploy.trust,
        resources: resources::keep(engine, &name, &deploy.resources, &BTreeMap::new())?,
        storage,
        bindings: deploy.bind,
        machines,
        ..Application::default()
    };
    application.announce_config();
    let count = if metadata.subordinate { 0 } else { deploy.units };
    let made = engine.store.try_update(|model| {
        model.applications.insert(name.clone(), application);
        model.add_peer_relations(&name);
        units::add_to(model, &name, count, &BTreeMap::new(), &deploy.attach_storage, deploy.to.as_slice())
    })?;
    let missing = metadata.resources.keys().filter(|resource| !deploy.resources.contains_key(*resource));
    let messages: Vec<String> =
        missing.map(|resource| format!("resource {resource:?} was not uploaded")).collect();
    Ok(json!({"application": name, "units": made, "messages": messages}))
}

/// Reads a charm, and refuses whatever the imitated Juju refuses.
fn load(engine: &Engine, path: &Path) -> Result<Charm, String> {
    let charm = Charm::load(path).map_err(|error| format!("{error:#}"))?;
    let version = engine.store.read(|model| model.version);
    if version == JujuVersion::V4_0 && charm.is_directory() {
        return Err(format!("cannot deploy {}: Juju 4 takes .charm files, not directories", path.display()));
    }
    let secret = charm.declared.options.iter().find(|(_, option)| option.kind == OptionType::Secret);
    if let (JujuVersion::V2_9, Some((option, _))) = (version, secret) {
        return Err(format!("invalid config: option {option:?} has unknown type \"secret\""));
    }
    Ok(charm)
}

/// Stores a charm's files with the model.
fn keep(engine: &Engine, charm: &Charm, application: &str, revision: u32) -> Result<CharmRecord, String> {
    let directory = engine.directory.join("charms").join(format!("{application}-{revision}"));
    // Left by an earlier application with the same name.
    let _ = std::fs::remove_dir_all(&directory);
    charm.unpack_to(&directory).map_err(|error| format!("cannot store the charm: {error:#}"))?;
    Ok(CharmRecord { directory, revision, declared: Arc::clone(&charm.declared) })
}

/// Storage directives: what was requested, and at least what the charm requires.
fn directives(
    metadata: &Metadata,
    asked: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, StorageDirective>, String> {
    if let Some(unknown) = asked.keys().find(|name| !metadata.storage.contains_key(*name)) {
        return Err(format!("charm {:?} has no store called {unknown:?}", metadata.name));
    }
    let directive = |(name, spec): (&String, &StorageSpec)| {
        let directive = match asked.get(name) {
            Some(text) => StorageDirective::parse(text, spec)
                .map_err(|error| format!("charm {:?} store {name:?}: {error}", metadata.name))?,
            None => StorageDirective::default_for(spec),
        };
        Ok((name.clone(), directive))
    };
    metadata.storage.iter().map(directive).collect()
}

pub fn refresh(engine: &Engine, refresh: &Refresh) -> Result<Value, String> {
    let (name, uploads) = (refresh.application.as_str(), &refresh.resources);
    let old = application(engine, name)?;
    let charm = load(engine, &refresh.charm)?;
    let declared = &charm.declared;
    let (old_charm, new_charm) = (&old.charm.declared.metadata.name, &declared.metadata.name);
    if new_charm != old_charm {
        return Err(format!(
            "cannot refresh {name:?}: {new_charm:?} is a different charm from {old_charm:?}"
        ));
    }
    check_relations(engine, name, declared)?;
    let config = charm.parse_settings(&refresh.config)?;
    resources::check(declared, uploads)?;
    let revision = old.charm.revision + 1;
    let record = keep(engine, &charm, name, revision)?;
    let uploads = resources::keep(engine, name, uploads, &old.resources)?;
    let storage = directives(&declared.metadata, &BTreeMap::new())?;
    engine.store.update(|model| {
        if let Some(application) = model.applications.get_mut(name) {
            application.charm = record;
            application.charm_modified_version += 1;
            application
                .config
                .retain(|option, value| declared.options.get(option).is_some_and(|spec| spec.takes(value)));
            application.config.extend(config);
            application.trust |= refresh.trust;
            application.announce_config();
            application.resources.extend(uploads);
            application.storage.retain(|store, _| declared.metadata.storage.contains_key(store));
            for (store, directive) in storage {
                application.storage.entry(store).or_insert(directive);
            }
        }
        model.add_peer_relations(name);
        if refresh.force_units {
            for unit in model.units.values_mut().filter(|unit| unit.application == name) {
                unit.agent.wants_files = unit.agent.failed_hook().is_some();
            }
        }
    });
    Ok(json!({"application": name, "revision": revision}))
}

/// A new charm must still have the endpoints that are in use.
fn check_relations(engine: &Engine, name: &str, declared: &Declared) -> Result<(), String> {
    engine.store.read(|model| {
        for relation in model.relations_of(name) {
            let Some(end) = relation.end_of(name) else { continue };
            let is_kept = declared
                .metadata
                .endpoints
                .get(&end.endpoint)
                .is_some_and(|new| new.interface == end.interface);
            if !is_kept && end.endpoint != IMPLICIT {
                return Err(format!("cannot refresh {name:?}: would break relation {:?}", relation.key()));
            }
        }
        Ok(())
    })
}

pub async fn remove(
    engine: &Engine,
    name: &str,
    force: bool,
    destroy_storage: bool,
) -> Result<Value, String> {
    application(engine, name)?;
    let members: Vec<String> = engine.store.update(|model| {
        let members = model.units_of(name).map(|unit| unit.name.clone()).collect();
        model.end_application(name, destroy_storage);
        members
    });
    for unit in members.iter().filter(|_| force) {
        units::take_away(engine, unit, destroy_storage).await?;
    }
    Ok(Value::Null)
}
