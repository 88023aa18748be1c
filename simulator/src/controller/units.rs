//! add-unit, remove-unit, resolved, exec, and the location of a unit's machine.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::oneshot;

use crate::agent::{AgentRequest, Engine, UnitRuntime};
use crate::machine::Machine;
use crate::model::{Life, Model, Resolution, StorageDirective};

use super::replies::{no_application, no_unit};

pub fn add(
    engine: &Engine,
    application: &str,
    count: u32,
    storage: &BTreeMap<String, String>,
    attach: &[String],
    machines: &[String],
) -> Result<Value, String> {
    let made = engine.store.try_update(|model| {
        let record = model.applications.get(application).ok_or_else(|| no_application(application))?;
        if record.charm.declared.metadata.subordinate {
            return Err("cannot add unit to a subordinate application".to_owned());
        }
        if record.life == Life::Dying {
            return Err(format!("cannot add unit to application {application:?}: application is not alive"));
        }
        let specs = &record.charm.declared.metadata.storage;
        let mut directives = BTreeMap::new();
        for (name, text) in storage {
            let spec = specs.get(name).ok_or_else(|| format!("charm storage {name:?} not found"))?;
            directives.insert(name.clone(), StorageDirective::parse(text, spec)?);
        }
        add_to(model, application, count, &directives, attach, machines)
    })?;
    Ok(json!({ "units": made }))
}

/// Adds units to the model; their agents start automatically. The first ones go to these existing machines.
pub fn add_to(
    model: &mut Model,
    application: &str,
    count: u32,
    storage: &BTreeMap<String, StorageDirective>,
    attach: &[String],
    machines: &[String],
) -> Result<Vec<String>, String> {
    if !attach.is_empty() && count != 1 {
        return Err("--attach-storage cannot be used with -n".to_owned());
    }
    if let Some(missing) = machines.iter().find(|machine| !model.machines.contains_key(*machine)) {
        return Err(format!("machine {missing:?} not found"));
    }
    let mut machines = machines.iter();
    let mut made = Vec::new();
    for _ in 0..count {
        let unit = match machines.next() {
            Some(machine) => model.add_unit_on(application, machine.clone(), None, storage, attach),
            None => model.add_unit(application, storage, attach),
        };
        let unit = unit.ok_or_else(|| no_application(application))?;
        for id in attach {
            model.attach_storage(&unit, id)?;
        }
        made.push(unit);
    }
    Ok(made)
}

pub async fn remove(
    engine: &Engine,
    names: &[String],
    force: bool,
    destroy_storage: bool,
) -> Result<Value, String> {
    engine.store.try_update(|model: &mut Model| {
        for name in names {
            let unit = model.units.get(name).ok_or_else(|| no_unit(name))?;
            if unit.principal.is_some() {
                return Err(format!("unit {name:?} is a subordinate, to remove use remove-relation"));
            }
        }
        for name in names.iter().filter(|_| !force) {
            model.end_unit(name, destroy_storage);
        }
        Ok(())
    })?;
    if force {
        for name in names {
            take_away(engine, name, destroy_storage).await?;
        }
    }
    Ok(Value::Null)
}

/// Removes a unit and its machine without its cooperation. It cannot give up leadership, so the others wait
/// until the lease expires.
pub async fn take_away(engine: &Engine, name: &str, destroy_storage: bool) -> Result<(), String> {
    let machine = engine.store.update(|model| {
        for instance in model.storage.values_mut().filter(|instance| instance.unit.as_deref() == Some(name)) {
            instance.destroy |= destroy_storage;
        }
        let subordinates: Vec<String> = model.subordinates_of(name).map(|unit| unit.name.clone()).collect();
        for subordinate in subordinates {
            model.drop_unit(&subordinate);
        }
        model.drop_unit(name)
    });
    match machine {
        Some(machine) => engine.destroy_machine(&machine).await.map_err(|error| format!("{error:#}")),
        None => Ok(()),
    }
}

pub fn resolve(engine: &Engine, name: &str, no_retry: bool) -> Result<Value, String> {
    engine.store.try_update(|model| {
        let unit = model.units.get_mut(name).ok_or_else(|| no_unit(name))?;
        if unit.agent.failed_hook().is_none() {
            return Err(format!("unit {name:?} is not in an error state"));
        }
        unit.resolution = Some(if no_retry { Resolution::Skip } else { Resolution::Retry });
        Ok(Value::Null)
    })
}

pub async fn exec(
    engine: &Engine,
    name: &str,
    command: Vec<String>,
    timeout_ms: u64,
) -> Result<Value, String> {
    let runtime = agent(engine, name)?;
    let (reply, answer) = oneshot::channel();
    let timeout = Duration::from_millis(timeout_ms);
    // An agent that has ended drops the request, and with it the sender of the answer.
    let _ = runtime.requests.send(AgentRequest::Exec { command, timeout, reply });
    answer.await.map_err(|_| agent_ended(&runtime.unit))?
}

/// The agent of a unit, which may be named as in [`real_name`].
pub fn agent(engine: &Engine, name: &str) -> Result<Arc<UnitRuntime>, String> {
    let name = real_name(engine, name)?;
    engine.runtime(&name).ok_or_else(|| format!("unit {name:?} has no agent"))
}

/// The answer of an agent that has ended.
pub fn agent_ended(unit: &str) -> String {
    format!("the agent of unit {unit:?} has ended")
}

/// The machine of a unit, which may be named as in [`real_name`].
pub async fn machine(engine: &Engine, name: &str) -> Result<Arc<Machine>, String> {
    let name = real_name(engine, name)?;
    let machine = engine.machine_of(&name).await.map_err(|error| format!("{error:#}"))?;
    machine.ok_or_else(|| no_unit(&name))
}

/// `name` is the number of a machine, or a unit as in [`real_name`].
pub async fn locate(engine: &Engine, name: &str) -> Result<Value, String> {
    let (machine, shown) = if name.contains('/') {
        let name = real_name(engine, name)?;
        (machine(engine, &name).await?, format!("the machine of unit {name:?}"))
    } else {
        let found = engine.machine(name).await.map_err(|error| format!("{error:#}"))?;
        (found.ok_or_else(|| format!("machine {name} not found"))?, format!("machine {name}"))
    };
    let pid = machine.init_pid().ok_or_else(|| format!("{shown} is down"))?;
    Ok(json!({"machine": machine.spec().id, "init-pid": pid}))
}

/// The unit that a name refers to: itself, or for `etcd/leader` the leader.
pub fn real_name(engine: &Engine, name: &str) -> Result<String, String> {
    engine.store.read(|model| {
        if let Some(application) = name.strip_suffix("/leader") {
            let record = model.applications.get(application).ok_or_else(|| no_application(application))?;
            let lease = record.lease.as_ref();
            return lease
                .map(|lease| lease.holder.clone())
                .ok_or_else(|| format!("could not determine leader for {application:?}"));
        }
        if model.units.contains_key(name) { Ok(name.to_owned()) } else { Err(no_unit(name)) }
    })
}
