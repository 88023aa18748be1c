//! Secrets from the operator's point of view: they manage user secrets, and can see those of charms too.

use serde_json::{Map, Value, json};

use crate::agent::Engine;
use crate::api::SecretRequest;
use crate::model::{Model, Secret, SecretOwner, SecretRevision, unit_tag};
use crate::status::format_rfc3339;
use crate::tools::parse_secret_id;
use crate::yaml;

use super::replies::no_application;

pub fn carry_out(engine: &Engine, request: SecretRequest) -> Result<Value, String> {
    let version = engine.store.read(|model| model.version);
    if !version.has_secrets() {
        return Err(format!("Juju {version} has no secrets"));
    }
    let store = &engine.store;
    match request {
        SecretRequest::Add { name, info, content } => store.try_update(|model| {
            check_name(model, &name, None)?;
            let (now, description) = (model.now_ms(), info.unwrap_or_default());
            let mut secret = Secret { label: name, description, ..Secret::new(SecretOwner::Model, now) };
            secret.update(content, None, now);
            let uri = format!("secret:{}", secret.id);
            model.secrets.insert(secret.id.clone(), secret);
            Ok(uri.into())
        }),
        SecretRequest::Update { secret, name, info, content, auto_prune } => {
            change(engine, &secret, |model, secret| {
                if let Some(name) = name {
                    check_name(model, &name, Some(&secret.id))?;
                    secret.label = name;
                }
                if let Some(info) = info {
                    secret.description = info;
                }
                secret.auto_prunes = auto_prune.unwrap_or(secret.auto_prunes);
                secret.update(content, None, model.now_ms());
                Ok(())
            })
        }
        SecretRequest::Grant { secret, applications, granted } => change(engine, &secret, |model, secret| {
            for application in applications {
                if !model.applications.contains_key(&application) {
                    return Err(no_application(&application));
                }
                if granted {
                    secret.grants.insert(application, None);
                } else {
                    secret.grants.remove(&application);
                }
            }
            Ok(())
        }),
        SecretRequest::Remove { secret, revision } => change(engine, &secret, |_, secret| {
            if let Some(number) = revision {
                revision_of(secret, number)?;
            }
            secret.revisions.retain(|kept, _| revision.is_some_and(|number| number != *kept));
            secret.latest = secret.revisions.keys().copied().max().unwrap_or_default();
            Ok(())
        }),
        SecretRequest::List { owner } => Ok(store.read(|model| list(model, owner.as_deref()))),
        SecretRequest::Show { secret, reveal, revision, revisions } => {
            store.read(|model| show(model, find(model, &secret)?, reveal, revision, revisions))
        }
    }
}

fn named<'a>(model: &'a Model, name: &str) -> Option<&'a Secret> {
    model.secrets.values().find(|secret| secret.owner == SecretOwner::Model && secret.label == name)
}

fn find<'a>(model: &'a Model, text: &str) -> Result<&'a Secret, String> {
    let by_id = parse_secret_id(text).ok().and_then(|id| model.secrets.get(&id));
    by_id.or_else(|| named(model, text)).ok_or_else(|| format!("secret {text:?} not found"))
}

fn revision_of(secret: &Secret, number: u64) -> Result<&SecretRevision, String> {
    secret
        .revisions
        .get(&number)
        .ok_or_else(|| format!("secret revision \"{}/{number}\" not found", secret.id))
}

/// `own` is the id of the secret that is to have the name.
fn check_name(model: &Model, name: &str, own: Option<&str>) -> Result<(), String> {
    if name.is_empty() {
        return Err("the name of a secret must not be empty".to_owned());
    }
    match named(model, name) {
        Some(other) if Some(other.id.as_str()) != own => {
            Err(format!("secret with name {name:?} already exists"))
        }
        _ => Ok(()),
    }
}

/// Changes a user secret; it is removed with its last revision.
fn change(
    engine: &Engine,
    text: &str,
    change: impl FnOnce(&Model, &mut Secret) -> Result<(), String>,
) -> Result<Value, String> {
    engine.store.try_update(|model| {
        let mut secret = find(model, text)?.clone();
        if secret.owner != SecretOwner::Model {
            return Err(format!("cannot change secret {text:?}: it belongs to a charm"));
        }
        change(model, &mut secret)?;
        if secret.revisions.is_empty() {
            model.secrets.remove(&secret.id);
        } else {
            model.secrets.insert(secret.id.clone(), secret);
        }
        Ok(Value::Null)
    })
}

fn list(model: &Model, owner: Option<&str>) -> Value {
    let tag = |secret: &Secret| match &secret.owner {
        SecretOwner::Application(name) => format!("application-{name}"),
        SecretOwner::Unit(name) => unit_tag(name),
        SecretOwner::Model => format!("model-{}", model.uuid),
    };
    let wanted = model.secrets.values().filter(|secret| owner.is_none_or(|owner| tag(secret) == owner));
    wanted.map(|secret| (secret.id.clone(), Value::Object(summary(secret)))).collect()
}

/// What both `secrets` and `show-secret` print. Juju leaves out what is empty.
fn summary(secret: &Secret) -> Map<String, Value> {
    let (owner, label_key) = match &secret.owner {
        SecretOwner::Application(name) | SecretOwner::Unit(name) => (name.as_str(), "label"),
        SecretOwner::Model => ("<model>", "name"),
    };
    let expires_ms = secret.revisions.get(&secret.latest).and_then(|latest| latest.expires_ms);
    let entries = [
        ("revision", json!(secret.latest)),
        ("expires", json!(expires_ms.map(format_rfc3339))),
        ("rotation", json!(secret.rotation.map(|rotation| yaml::word(&rotation.name)))),
        ("rotates", json!(secret.rotation.map(|rotation| format_rfc3339(rotation.next_ms)))),
        ("owner", json!(owner)),
        ("description", json!(secret.description)),
        (label_key, json!(secret.label)),
        ("created", json!(format_rfc3339(secret.created_ms))),
        ("updated", json!(format_rfc3339(secret.updated_ms))),
    ];
    let present = entries.into_iter().filter(|(_, value)| !value.is_null() && value != "");
    present.map(|(key, value)| (key.to_owned(), value)).collect()
}

fn show(
    model: &Model,
    secret: &Secret,
    reveal: bool,
    revision: Option<u64>,
    revisions: bool,
) -> Result<Value, String> {
    let mut shown = Value::Object(summary(secret));
    if reveal {
        let latest = json!(revision_of(secret, secret.latest)?.content).to_string();
        shown["checksum"] = crate::digest::sha256(latest).into();
        shown["content"] = json!({"Data": revision_of(secret, revision.unwrap_or(secret.latest))?.decoded()});
    }
    if revisions {
        let row = |(number, revision): (&u64, &SecretRevision)| {
            let time = format_rfc3339(revision.created_ms);
            json!({"revision": number, "backend": "internal", "created": time, "updated": time})
        };
        shown["revisions"] = secret.revisions.iter().map(row).collect();
    }
    if !secret.grants.is_empty() {
        shown["access"] = secret.access(&model.uuid);
    }
    Ok(json!({&secret.id: shown}))
}
