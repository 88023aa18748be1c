//! relation-get, relation-ids, relation-list, relation-model-get: which databags a unit may read, and as of
//! when.

use serde_json::{Value, json};

use crate::agent::context::Settings;
use crate::charm::names;
use crate::model::agent::HookKind;
use crate::model::{JujuVersion, Offer, Relation, application_of, overlay};

use super::format::Printed;
use super::{Answer, Call, ToolError};

/// The relation of a call: `-r`, or the hook's own.
pub(super) fn relation_id(call: &Call<'_>) -> Result<u64, ToolError> {
    let Some(text) = call.parsed.value("r") else {
        let current = call.context.relation().map(|relation| relation.id);
        return current.ok_or_else(|| ToolError::usage("no relation id specified"));
    };
    // Text before the last colon is ignored, as in Juju.
    let number = text.rsplit(':').next().unwrap_or(text);
    let id: u64 = number.parse().map_err(|_| call.parsed.invalid("r", "invalid relation id"))?;
    if !call.context.relations.contains_key(&id) {
        return Err(call.parsed.invalid("r", "relation not found"));
    }
    Ok(id)
}

fn known<'a>(call: &'a Call<'_>, id: u64) -> Result<&'a Offer, ToolError> {
    call.context.relations.get(&id).ok_or_else(|| ToolError::failed("relation not found"))
}

pub(super) fn get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let id = relation_id(call)?;
    call.parsed.at_most(2)?;
    let key = call.parsed.positional(0).filter(|key| *key != "-").map(str::to_owned);
    let owner = owner(call)?;
    let settings =
        if owner.contains('/') { unit_bag(call, id, &owner)? } else { application_bag(call, id, &owner)? };
    Ok(Answer::Value(Printed::Value(match key {
        Some(key) => settings.get(&key).map_or(Value::Null, |value| json!(value)),
        None => json!(settings),
    })))
}

/// The unit or application whose databag is requested.
fn owner(call: &Call<'_>) -> Result<String, ToolError> {
    let wants_application = call.parsed.is_on("app");
    let Some(name) = call.parsed.positional(1) else {
        // The hook's, even if `-r` names another relation.
        let current = call.context.relation();
        let unit = current.and_then(|current| current.remote_unit.clone()).filter(|_| !wants_application);
        let application = current.map(|current| current.remote_application.clone());
        return unit
            .or(application.filter(|name| !name.is_empty()))
            .ok_or_else(|| ToolError::usage("no unit or application specified"));
    };
    if names::split_unit(name).is_ok() {
        return Ok(if wants_application { application_of(name) } else { name }.to_owned());
    }
    if names::check_application(name).is_err() {
        return Err(ToolError::usage(format!("invalid unit name {name:?}")));
    }
    if wants_application || call.version().relation_get_takes_bare_application() {
        return Ok(name.to_owned());
    }
    Err(ToolError::usage(format!("expected unit name, got application name {name:?}")))
}

/// Runs a query on the model's record of a relation. Juju does not reveal that a relation has ended.
fn with_relation<R>(call: &Call<'_>, id: u64, look: impl FnOnce(&Relation) -> R) -> Result<R, ToolError> {
    call.store.read(|model| {
        let relation = model.relations.get(&id).filter(|relation| !relation.is_hidden);
        relation.map(look).ok_or_else(|| ToolError::failed("permission denied"))
    })
}

/// A databag of this unit or its application, with what this run has written so far.
pub(super) fn own_bag(call: &mut Call<'_>, id: u64, owner: &str) -> Result<Settings, ToolError> {
    let key = (id, owner.to_owned());
    if !call.context.caches.own_bags.contains_key(&key) {
        let settings =
            with_relation(call, id, |relation| relation.bag(owner).map(|bag| bag.settings.clone()))?;
        call.context.caches.own_bags.insert(key.clone(), settings.unwrap_or_default());
    }
    let mut settings = call.context.caches.own_bags.get(&key).cloned().unwrap_or_default();
    if let Some(writes) = call.context.writes.get(&key) {
        overlay(&mut settings, writes);
    }
    Ok(settings)
}

fn unit_bag(call: &mut Call<'_>, id: u64, unit: &str) -> Result<Settings, ToolError> {
    if unit == call.context.unit {
        return own_bag(call, id, unit);
    }
    let (is_related, key, found) = with_relation(call, id, |relation| {
        let is_related = relation.end_of(application_of(unit)).is_some();
        (is_related, relation.key(), relation.bag(unit).map(|bag| bag.settings.clone()))
    })?;
    let version = call.version();
    if !is_related && version < JujuVersion::V4_0 {
        return Err(ToolError::failed("permission denied"));
    }
    let is_member = known(call, id)?.units.contains_key(unit);
    let context = &mut *call.context;
    let bags = if is_member { &mut context.member_bags } else { &mut context.caches.other_bags };
    let cache_key = (id, unit.to_owned());
    if let Some(settings) = bags.get(&cache_key) {
        return Ok(settings.clone());
    }
    let settings = found.ok_or_else(|| match version {
        JujuVersion::V4_0 => ToolError::failed("relation unit not found"),
        _ => ToolError::failed(format!(
            "cannot read settings for unit {unit:?} in relation {key:?}: unit {unit:?}: settings not found"
        )),
    })?;
    bags.insert(cache_key, settings.clone());
    Ok(settings)
}

fn application_bag(call: &mut Call<'_>, id: u64, application: &str) -> Result<Settings, ToolError> {
    let is_own = application == application_of(&call.context.unit);
    let is_peer = known(call, id)?.is_peer;
    if is_own && call.is_leader() {
        return own_bag(call, id, application);
    }
    if is_own && !is_peer && call.version().hides_own_app_bag_from_followers() {
        return Err(ToolError::failed("permission denied"));
    }
    let cache_key = (id, application.to_owned());
    if let Some(settings) = call.context.caches.other_bags.get(&cache_key) {
        return Ok(settings.clone());
    }
    let (is_related, found) = with_relation(call, id, |relation| {
        let bag = relation.bag(application).map(|bag| bag.settings.clone());
        (relation.end_of(application).is_some(), bag)
    })?;
    if !is_related {
        return Err(ToolError::failed("permission denied"));
    }
    let settings = found.unwrap_or_default();
    call.context.caches.other_bags.insert(cache_key, settings.clone());
    Ok(settings)
}

pub(super) fn ids(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    call.parsed.at_most(1)?;
    let current = call.context.relation().map(|current| current.endpoint.clone());
    let endpoint = match call.parsed.positional(0) {
        Some(name) => name.to_owned(),
        None => current.ok_or_else(|| ToolError::usage(no_endpoint_text(call)))?,
    };
    let hides_broken = call.version().hides_broken_relations();
    // A departing unit still counts as a member until its hook has succeeded.
    let is_departure = call.context.hook.as_ref().is_some_and(|hook| hook.kind == HookKind::RelationDeparted);
    let departed_from = call.context.relation().filter(|_| is_departure).map(|current| current.id);
    let is_broken = |id: u64, known: &Offer| {
        known.is_dying && known.units.is_empty() && !known.is_peer && departed_from != Some(id)
    };
    let mut ids: Vec<String> = call
        .context
        .relations
        .iter()
        .filter(|(_, known)| known.endpoint == endpoint)
        .filter(|(id, known)| !(hides_broken && is_broken(**id, known)))
        .map(|(id, _)| format!("{endpoint}:{id}"))
        .collect();
    ids.sort();
    Ok(Answer::Value(Printed::Strings(ids)))
}

fn no_endpoint_text(call: &Call<'_>) -> &'static str {
    if call.version() == JujuVersion::V2_9 {
        "no relation name specified"
    } else {
        "no endpoint name specified"
    }
}

pub(super) fn list(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let id = relation_id(call)?;
    call.parsed.at_most(0)?;
    let known = known(call, id)?;
    Ok(Answer::Value(if call.parsed.is_on("app") {
        Printed::Value(json!(known.remote_application))
    } else {
        Printed::Strings(known.units.keys().cloned().collect())
    }))
}

pub(super) fn model_get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    relation_id(call)?;
    call.parsed.at_most(0)?;
    let uuid = call.store.read(|model| model.uuid.clone());
    Ok(Answer::Value(Printed::Value(json!({ "uuid": uuid }))))
}
