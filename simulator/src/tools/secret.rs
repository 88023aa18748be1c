//! The secret tools that write: secret-add, -set, -remove, -grant and -revoke. Changes are collected and take
//! effect when the hook succeeds; only the id is returned at once.

use crate::agent::context::SecretChange;
use crate::model::{Rotation, Secret, SecretOwner, application_of};

use super::relation::relation_id;
use super::{Answer, Call, ToolError, secret_arguments};

pub(super) fn not_found(secret: &str) -> ToolError {
    ToolError::failed(format!("secret {secret:?} not found"))
}

/// A secret managed by the caller, including the changes of this run.
fn managed(call: &Call<'_>, id: &str) -> Result<Secret, ToolError> {
    call.store.read(|model| {
        let secret = call.context.secrets_view(model).remove(id);
        let secret = secret.ok_or_else(|| not_found(id))?;
        let manages = model.manages_secret(&secret, &call.context.unit);
        if manages { Ok(secret) } else { Err(ToolError::failed("permission denied")) }
    })
}

fn given_id(call: &Call<'_>) -> Result<String, ToolError> {
    secret_arguments::parse_id(call.parsed.first("missing secret URI")?)
}

fn put(call: &mut Call<'_>, secret: Secret) {
    call.context.secrets.push(SecretChange::Put(Box::new(secret)));
}

fn check_label(call: &Call<'_>, label: &str, id: Option<&str>) -> Result<(), ToolError> {
    let is_taken = !label.is_empty()
        && call.store.read(|model| {
            call.context.secrets_view(model).values().any(|other| {
                other.label == label && Some(other.id.as_str()) != id && other.is_owned_by(&call.context.unit)
            })
        });
    if is_taken {
        return Err(ToolError::failed(format!("secret with label {label:?} already exists")));
    }
    Ok(())
}

pub(super) fn add(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let content = secret_arguments::content(call, &call.parsed.positionals.clone())?;
    if content.is_empty() {
        return Err(ToolError::usage("missing secret value or filename"));
    }
    let unit = call.context.unit.clone();
    let owner = match call.parsed.value("owner").unwrap_or("application") {
        "application" => SecretOwner::Application(application_of(&unit).to_owned()),
        "unit" => SecretOwner::Unit(unit),
        other => return Err(ToolError::usage(format!("secret owner {other:?} not valid"))),
    };
    let now = call.store.read(|model| model.now_ms());
    let rotation = secret_arguments::rotation(call)?.flatten();
    let expires_ms = secret_arguments::expiry_ms(call, now)?;
    if matches!(owner, SecretOwner::Application(_)) && !call.is_leader() {
        return Err(ToolError::failed("this unit is not the leader"));
    }
    let label = call.parsed.value("label").unwrap_or_default().to_owned();
    check_label(call, &label, None)?;
    let mut secret = Secret {
        label,
        description: call.parsed.value("description").unwrap_or_default().to_owned(),
        rotation: rotation.map(|name| Rotation { name, next_ms: now + name.interval_ms() }),
        ..Secret::new(owner, now)
    };
    secret.update(content, expires_ms, now);
    let printed = call.store.read(|model| format!("secret://{}/{}\n", model.uuid, secret.id));
    put(call, secret);
    Ok(Answer::Text(printed))
}

pub(super) fn set(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let id = given_id(call)?;
    let words = call.parsed.positionals.get(1..).unwrap_or_default().to_vec();
    let content = secret_arguments::content(call, &words)?;
    managed(call, &id)?;
    // In Juju, an update cancels this run's removals of the secret's revisions.
    call.context.secrets.retain(|change| !(change.is_removal() && change.id() == id));
    let mut secret = managed(call, &id)?;
    let now = call.store.read(|model| model.now_ms());
    if let Some(label) = call.parsed.value("label") {
        check_label(call, label, Some(&id))?;
        label.clone_into(&mut secret.label);
    }
    if let Some(description) = call.parsed.value("description") {
        description.clone_into(&mut secret.description);
    }
    if let Some(rotation) = secret_arguments::rotation(call)? {
        secret.rotation = rotation.map(|name| Rotation { name, next_ms: now + name.interval_ms() });
    }
    let expires_ms = secret_arguments::expiry_ms(call, now)?;
    let stored = call.store.read(|model| model.secrets.get(&id).cloned());
    secret.amend(stored.as_ref(), content, expires_ms, now);
    put(call, secret);
    Ok(Answer::Nothing)
}

pub(super) fn remove(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let id = given_id(call)?;
    call.parsed.at_most(1)?;
    let number = call.parsed.value("revision").unwrap_or("0");
    let number: u64 = number.parse().map_err(|_| call.parsed.invalid("revision", "parse error"))?;
    // Revision 0 stands for the whole secret.
    let revision = (number != 0).then_some(number);
    managed(call, &id)?;
    // In Juju, a removal discards this run's other changes to the secret, even if it removes only one revision.
    call.context.secrets.retain(|change| change.is_removal() || change.id() != id);
    call.context.secrets.push(SecretChange::Remove { id, revision });
    Ok(Answer::Nothing)
}

pub(super) fn grant(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let id = given_id(call)?;
    let relation = relation_id(call)?;
    let mut secret = managed(call, &id)?;
    let remote = call.context.relations.get(&relation).map(|known| known.remote_application.clone());
    let subject = match call.parsed.value("unit") {
        Some(unit) => unit.to_owned(),
        None => remote.ok_or_else(|| ToolError::failed("relation not found"))?,
    };
    secret.grants.insert(subject, Some(relation));
    put(call, secret);
    Ok(Answer::Nothing)
}

pub(super) fn revoke(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let id = given_id(call)?;
    let subject = call.parsed.value("unit").or_else(|| call.parsed.value("app")).map(str::to_owned);
    let subject = match subject {
        Some(subject) => subject,
        None => {
            let relation = relation_id(call)?;
            call.context
                .relations
                .get(&relation)
                .map(|known| known.remote_application.clone())
                .unwrap_or_default()
        }
    };
    let mut secret = managed(call, &id)?;
    // Revoking an application's grant also revokes those of its units.
    secret.grants.retain(|granted, _| *granted != subject && application_of(granted) != subject);
    put(call, secret);
    Ok(Answer::Nothing)
}
