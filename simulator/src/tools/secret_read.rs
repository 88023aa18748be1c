//! The secret tools that read: secret-get, secret-info-get and secret-ids.

use serde_json::json;

use crate::agent::context::{SecretChange, is_application_owned};
use crate::model::{JujuVersion, Model, Secret, SecretRevision};
use crate::status::format_rfc3339;
use crate::yaml;

use super::format::Printed;
use super::secret::not_found;
use super::secret_arguments::parse_id;
use super::{Answer, Call, ToolError};

/// Which revision secret-get returns. A unit's first read pins the latest revision in every mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// The revision that the unit is pinned to.
    Tracked,
    /// The latest revision.
    Peek,
    /// The latest revision, to which the unit is pinned from now on.
    Refresh,
}

/// The secret that an id or label refers to for this unit. A label is the owner's or the reader's own.
fn find(call: &Call<'_>, id: Option<&str>, label: &str) -> Option<Secret> {
    let unit = &call.context.unit;
    let mut secrets = call.store.read(|model| call.context.secrets_view(model));
    if let Some(id) = id {
        return secrets.remove(id);
    }
    secrets.into_values().find(|secret| {
        (secret.is_owned_by(unit) && secret.label == label)
            || secret.consumers.get(unit).is_some_and(|consumer| consumer.label == label)
    })
}

pub(super) fn get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let id = call.parsed.positional(0).map(parse_id).transpose()?;
    let label = call.parsed.value("label").unwrap_or_default().to_owned();
    if id.is_none() && label.is_empty() {
        return Err(ToolError::usage("require either a secret URI or label"));
    }
    let mode = match (call.parsed.is_on("peek"), call.parsed.is_on("refresh")) {
        (false, false) => Mode::Tracked,
        (true, false) => Mode::Peek,
        (false, true) => Mode::Refresh,
        (true, true) => return Err(ToolError::usage("specify one of --peek or --refresh but not both")),
    };
    call.parsed.at_most(2)?;
    let Some(secret) = find(call, id.as_deref(), &label) else {
        return Err(unknown_secret(call.version(), id.as_deref(), &label));
    };
    let revision = match read_pending(call, &secret, mode) {
        Some(revision) => revision,
        None => {
            call.store.update(|model| read_stored(model, &secret.id, &call.context.unit, mode, &label))?
        }
    };
    print(&revision, call.parsed.positional(1))
}

/// The revision that this run has added, if the call asks for it. The agent answers such a call without the
/// controller, so only a refresh pins the unit, and only once the run has succeeded.
fn read_pending(call: &mut Call<'_>, secret: &Secret, mode: Mode) -> Option<SecretRevision> {
    let stored_latest = call.store.read(|model| model.secrets.get(&secret.id).map(|stored| stored.latest));
    if let Some(stored_latest) = stored_latest {
        if mode == Mode::Tracked || stored_latest == secret.latest {
            return None;
        }
        if mode == Mode::Refresh {
            call.context.secrets.push(SecretChange::TrackLatest { id: secret.id.clone() });
        }
    }
    secret.revisions.get(&secret.latest).cloned()
}

/// The controller's part of a read. It pins the unit at once, so a failure of the run does not undo that.
fn read_stored(
    model: &mut Model,
    id: &str,
    unit: &str,
    mode: Mode,
    label: &str,
) -> Result<SecretRevision, ToolError> {
    let version = model.version;
    let secret = model.secrets.get_mut(id).ok_or_else(|| unknown_secret(version, Some(id), label))?;
    let may_read = secret.may_be_read_by(unit);
    if !may_read && !version.tracks_refused_secret_reads() {
        return Err(not_granted(version, id, unit));
    }
    if mode == Mode::Refresh || !secret.consumers.contains_key(unit) {
        secret.track_latest(unit, version);
    }
    let has_own_label = !label.is_empty() && !secret.is_owned_by(unit);
    if has_own_label && let Some(consumer) = secret.consumers.get_mut(unit) {
        label.clone_into(&mut consumer.label);
    }
    if !may_read {
        return Err(not_granted(version, id, unit));
    }
    let number = match secret.consumers.get(unit) {
        Some(consumer) if mode == Mode::Tracked => consumer.revision,
        _ => secret.latest,
    };
    secret.revisions.get(&number).cloned().ok_or_else(|| unknown_revision(version, id, number))
}

fn unknown_secret(version: JujuVersion, id: Option<&str>, label: &str) -> ToolError {
    ToolError::failed(match (version, id.map(uri)) {
        (JujuVersion::V4_0, Some(uri)) => {
            format!("getting content for secret {uri:?}: getting latest secret revision: secret not found")
        }
        (JujuVersion::V4_0, None) => format!("secret URI for consumer label {label:?} not found"),
        (_, Some(uri)) => format!("secret {uri:?} not found"),
        (_, None) => format!("consumer label {label:?} not found"),
    })
}

fn unknown_revision(version: JujuVersion, id: &str, number: u64) -> ToolError {
    let uri = uri(id);
    ToolError::failed(match version {
        JujuVersion::V4_0 => {
            format!(
                "getting content for secret {uri:?}: secret value ref for {uri:?} revision {number} not found"
            )
        }
        _ => format!("secret revision \"{id}/{number}\" not found"),
    })
}

fn not_granted(version: JujuVersion, id: &str, unit: &str) -> ToolError {
    ToolError::failed(match version {
        JujuVersion::V4_0 => {
            format!("cannot read secret {:?}: {unit:?} is not allowed to read this secret", uri(id))
        }
        _ => "permission denied".to_owned(),
    })
}

fn uri(id: &str) -> String {
    format!("secret:{id}")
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
    let label = label.unwrap_or_default();
    let secret = find(call, id.as_deref(), &label).ok_or_else(|| not_found(id.as_ref().unwrap_or(&label)))?;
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
