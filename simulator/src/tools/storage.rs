//! storage-get, storage-list and storage-add.

use serde_json::json;

use crate::charm::StorageKind;
use crate::model::{JujuVersion, Model, StorageInstance};

use super::format::Printed;
use super::{Answer, Call, ToolError};

/// Storage that a unit can use.
struct Attachment {
    kind: StorageKind,
    location: String,
}

fn attachment(model: &Model, unit: &str, id: &str) -> Result<Attachment, String> {
    let instance = model.storage_of(unit).find(|instance| instance.id == id);
    let instance = instance.ok_or_else(|| format!("storage {id:?} not found"))?;
    let location = instance.reported_location().ok_or_else(|| not_provisioned(model, unit, instance))?;
    Ok(Attachment { kind: instance.kind, location: location.to_owned() })
}

/// The controller's message about storage that is still attaching, or whose device has vanished.
fn not_provisioned(model: &Model, unit: &str, instance: &StorageInstance) -> String {
    let id = &instance.id;
    if model.version == JujuVersion::V4_0 {
        let attachment = format!("storage attachment \"storage-{}\" for unit {unit:?}", id.replace('/', "-"));
        return match instance.kind {
            StorageKind::Block => format!("{attachment} not provisioned"),
            StorageKind::Filesystem => format!("mount point for {attachment} missing"),
        };
    }
    if instance.is_missing {
        return format!("storage {id} not provisioned");
    }
    let kind = if instance.kind == StorageKind::Block { "volume" } else { "filesystem" };
    let machine = model.units.get(unit).map_or("", |unit| &unit.machine);
    let number = id.rsplit('/').next().unwrap_or_default();
    let attachment = format!("{kind} attachment \"{machine}/{number}\" on \"machine {machine}\"");
    format!("getting {kind} attachment info: {attachment} not provisioned")
}

/// The storage of a call: `-s`, or the hook's own. Juju looks it up while it parses the command line, so every
/// error is a usage error.
fn chosen(call: &Call<'_>) -> Result<Attachment, ToolError> {
    let look_up = |id: &str| call.store.read(|model| attachment(model, &call.context.unit, id));
    let Some(id) = call.parsed.value("s") else {
        let current = call.context.hook.as_ref().and_then(|hook| hook.storage.as_deref());
        let found = current.and_then(|id| look_up(id).ok());
        return found.ok_or_else(|| ToolError::usage("no storage instance specified"));
    };
    let is_well_formed =
        id.split_once('/').is_some_and(|(name, number)| !name.is_empty() && number.parse::<u64>().is_ok());
    if !is_well_formed {
        return Err(call.parsed.invalid("s", &format!("invalid storage ID {id:?}")));
    }
    look_up(id).map_err(|error| call.parsed.invalid("s", &error))
}

pub(super) fn get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let Attachment { kind, location } = chosen(call)?;
    call.parsed.at_most(1)?;
    Ok(Answer::Value(Printed::Value(match call.parsed.positional(0) {
        None => json!({"kind": kind, "location": location}),
        Some("kind") => json!(kind),
        Some("location") => json!(location),
        Some(other) => return Err(ToolError::failed(format!("invalid storage attribute {other:?}"))),
    })))
}

pub(super) fn list(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    call.parsed.at_most(1)?;
    let (store, unit) = (call.store, call.context.unit.clone());
    let ids = call.context.caches.storage.get_or_insert_with(|| {
        store.read(|model| model.storage_of(&unit).map(|instance| instance.id.clone()).collect())
    });
    let wanted = call.parsed.positional(0);
    let is_wanted = |id: &&String| wanted.is_none_or(|name| id.split('/').next() == Some(name));
    Ok(Answer::Value(Printed::Strings(ids.iter().filter(is_wanted).cloned().collect())))
}

pub(super) fn add(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    call.parsed.first("storage add requires a storage directive")?;
    let mut wishes = Vec::new();
    for word in &call.parsed.positionals {
        let (name, count) = word.split_once('=').unwrap_or((word, "1"));
        let count: u32 = count
            .parse()
            .ok()
            .filter(|count| *count > 0)
            .ok_or_else(|| ToolError::usage(format!("only count can be specified for {name:?}")))?;
        wishes.push((name.to_owned(), count));
    }
    let unit = call.context.unit.clone();
    call.store.read(|model| {
        let application = model.application(&unit);
        for (name, count) in &wishes {
            let spec =
                application.and_then(|application| application.charm.declared.metadata.storage.get(name));
            let Some(spec) = spec else {
                return Err(ToolError::failed(format!("charm storage {name:?} not found")));
            };
            let total = model.count_storage(&unit, name).saturating_add(*count);
            spec.check_count(total).map_err(ToolError::failed)?;
        }
        Ok(())
    })?;
    call.context.storage.extend(wishes);
    Ok(Answer::Nothing)
}
