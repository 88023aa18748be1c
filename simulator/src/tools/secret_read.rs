//! The secret tools that read: secret-get, secret-info-get and secret-ids.

use serde_json::json;

use crate::agent::context::{SecretChange, apply_secret_changes, is_application_owned};
use crate::model::{Secret, SecretRevision};
use crate::status::format_rfc3339;
use crate::yaml;

use super::format::Printed;
use super::secret::not_found;
use super::secret_arguments::parse_id;
use super::{Answer, Call, ToolError};

/// The secret that an id or label refers to for this unit. A label is the owner's or the reader's own.
fn find(call: &Call<'_>, id: Option<&str>, label: Option<&str>) -> Result<Secret, ToolError> {
    let unit = &call.context.unit;
    call.store.read(|model| {
        let secrets = call.context.secrets_view(model);
        if let Some(id) = id {
            return secrets.get(id).cloned().ok_or_else(|| not_found(id));
        }
        let label = label.unwrap_or_default();
        let has_label = |secret: &&Secret| {
            (secret.is_owned_by(unit) && secret.label == label)
                || secret.consumers.get(unit).is_some_and(|consumer| consumer.label == label)
        };
        let found = secrets.values().find(has_label).cloned();
        found.ok_or_else(|| not_found(label))
    })
}

pub(super) fn get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let label = call.parsed.value("label").map(str::to_owned);
    let mut words = call.parsed.positionals.iter();
    // With a label, the first argument may already be the key.
    let first = words.as_slice().first();
    let id = match first {
        Some(word) if label.is_none() || word.starts_with("secret:") || parse_id(word).is_ok() => {
            words.next();
            Some(parse_id(word)?)
        }
        _ => None,
    };
    let key = words.next().cloned();
    if id.is_none() && label.is_none() {
        return Err(ToolError::usage("require either a secret URI or label"));
    }
    let (peek, refresh) = (call.parsed.is_on("peek"), call.parsed.is_on("refresh"));
    if peek && refresh {
        return Err(ToolError::usage("specify one of --peek or --refresh but not both"));
    }
    let secret = find(call, id.as_deref(), label.as_deref())?;
    let unit = call.context.unit.clone();
    if !secret.may_be_read_by(&unit) {
        return Err(ToolError::failed("permission denied"));
    }
    let consumer = secret.consumers.get(&unit);
    let pinned = consumer.map(|consumer| consumer.revision);
    let revision = match pinned {
        Some(revision) if !peek && !refresh => revision,
        _ => secret.latest,
    };
    let known_label = consumer.map(|consumer| consumer.label.clone()).unwrap_or_default();
    let own_label = id.as_ref().and(label).unwrap_or(known_label.clone());
    if !peek && (pinned != Some(revision) || own_label != known_label) {
        track(call, &secret.id, revision, own_label);
    }
    let missing = || not_found(&format!("{}/{revision}", secret.id));
    print(secret.revisions.get(&revision).ok_or_else(missing)?, key.as_deref())
}

/// Juju tracks a revision from the moment of the read, even if the hook then fails. Only an owner's read of its own
/// pending change waits for the end of the hook.
fn track(call: &mut Call<'_>, id: &str, revision: u64, label: String) {
    let pin = SecretChange::Pin { id: id.to_owned(), revision, label };
    let mut pending = call.context.secrets.iter();
    if pending.any(|change| matches!(change, SecretChange::Put(secret) if secret.id == id)) {
        call.context.secrets.push(pin);
        return;
    }
    call.store.update(|model| apply_secret_changes(&mut model.secrets, &[pin], &call.context.unit));
}

fn print(revision: &SecretRevision, key: Option<&str>) -> Result<Answer, ToolError> {
    let decoded = revision.decoded();
    let Some(key) = key else { return Ok(Answer::Value(Printed::Value(json!(decoded)))) };
    let (name, content) =
        key.strip_suffix("#base64").map_or((key, &decoded), |name| (name, &revision.content));
    let value =
        content.get(name).ok_or_else(|| ToolError::failed(format!("secret key value {name:?} not found")))?;
    Ok(Answer::Value(Printed::Value(json!(value))))
}

pub(super) fn info_get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    call.parsed.at_most(1)?;
    let label = call.parsed.value("label").map(str::to_owned);
    let id = match (call.parsed.positional(0), &label) {
        (Some(text), _) => Some(parse_id(text)?),
        (None, Some(_)) => None,
        (None, None) => return Err(ToolError::usage("require either a secret URI or label")),
    };
    let secret = find(call, id.as_deref(), label.as_deref())?;
    if !call.store.read(|model| model.manages_secret(&secret, &call.context.unit)) {
        return Err(not_found(&secret.id));
    }
    let owner = if is_application_owned(&secret) { "application" } else { "unit" };
    let mut info = json!({
        "revision": secret.latest, "label": secret.label, "owner": owner,
        "rotation": secret.rotation.map_or("never".to_owned(), |rotation| yaml::word(&rotation.name)),
    });
    if !secret.description.is_empty() {
        info["description"] = json!(secret.description);
    }
    if let Some(rotation) = secret.rotation {
        info["rotates"] = json!(format_rfc3339(rotation.next_ms));
    }
    if let Some(at) = secret.revisions.get(&secret.latest).and_then(|latest| latest.expires_ms) {
        info["expiry"] = json!(format_rfc3339(at));
    }
    if !secret.grants.is_empty() {
        info["access"] = call.store.read(|model| secret.access(&model.uuid));
    }
    Ok(Answer::Value(Printed::Value(json!({ secret.id: info }))))
}

pub(super) fn ids(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    call.parsed.at_most(0)?;
    let ids: Vec<String> = call.store.read(|model| {
        let secrets = call.context.secrets_view(model);
        let managed = secrets.values().filter(|secret| model.manages_secret(secret, &call.context.unit));
        managed.map(|secret| secret.id.clone()).collect()
    });
    Ok(Answer::Value(if ids.is_empty() { Printed::NilStrings } else { Printed::Strings(ids) }))
}
