//! The Juju secrets that answer requests on `etcd-client`, and the removal of secrets and their old revisions.
//!
//! Juju refuses some requests only once the hook has ended, and then fails it at every retry: a grant on a relation
//! that is being removed, and the removal of a revision that is gone. So each such request is noted on this machine
//! first. A hook that finds it there leaves it out, and lets the next one try again.
//!
//! Invariant: no hook adds a secret and removes it again, which some releases of Juju reject. A later hook finds the
//! secrets of an ended request by their labels.

use anyhow::{Result, ensure};
use etcd_charm_ports::juju::{Context, Databag, RelationId, ToolError, Tools, bare_secret_id};
use etcd_charm_rules::relations::access::{Answer, Grant};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::step::SecretsInUse;

/// How many notes are kept. One hook answers at most 100 requests, and removes two secrets for each that has ended.
const NOTES_MAX: usize = 400;

/// Notes a request that this hook is about to make to Juju.
fn note(request: String) -> Result<()> {
    let mut all: Vec<String> = StateFile::SecretRequests.record()?.unwrap_or_default();
    all.insert(0, request);
    all.truncate(NOTES_MAX);
    StateFile::SecretRequests.write_record(&all)
}

/// Whether an earlier hook has noted this request. The note is removed, so that the next hook tries again.
fn take_note(request: &str) -> Result<bool> {
    let mut all: Vec<String> = StateFile::SecretRequests.record()?.unwrap_or_default();
    let Some(position) = all.iter().position(|other| other == request) else { return Ok(false) };
    all.remove(position);
    StateFile::SecretRequests.write_record(&all)?;
    Ok(true)
}

/// A granted request on `etcd-client`.
pub(super) struct Request<'a> {
    /// The key of its grant.
    pub key: &'a str,
    pub grant: &'a Grant,
    pub relation: &'a RelationId,
    /// The epoch of the access list, which tells this grant from an ended one with the same key.
    pub epoch: u64,
    /// This model's UUID, if the ids of secrets can name it.
    pub model: Option<&'a str>,
}

/// Writes the two secrets that answer a request. A request keeps the same secrets, since consumers take new ones to
/// mean a new user.
pub(super) async fn answer(request: &Request<'_>, contents: &[Databag; 2], tools: &Tools) -> Result<Answer> {
    let secrets = match &request.grant.answer {
        Some(before) => {
            for (id, content) in before.secrets.iter().zip(contents) {
                tools.secret_set(id, content).await?;
            }
            before.secrets.clone()
        }
        None => share(request, contents, tools).await?,
    };
    Ok(Answer { secrets, digest: Answer::digest(contents) })
}

/// Creates the two secrets, lets the relation read them, and returns their ids. A hook cannot take a new secret back, so
/// the checks come first. The secrets of a failed attempt are found by their labels: the next attempt uses them, or
/// [`remove_left_over`] removes them once the request has ended.
async fn share(request: &Request<'_>, contents: &[Databag; 2], tools: &Tools) -> Result<[String; 2]> {
    // Not every Juju says that a relation is ending, and its removal may begin later in this hook.
    let is_ending = tools.is_broken(request.relation.endpoint(), &request.grant.owner).await.unwrap_or(false);
    ensure!(!is_ending, "its relation is being removed");
    let attempt = format!("grant {} {}", request.key, request.epoch);
    ensure!(
        !take_note(&attempt)?,
        "an earlier hook failed after it responded to this request; a later hook will retry"
    );
    let [user_label, tls_label] = Answer::labels(request.key);
    let [user, tls] = contents;
    // The TLS secret comes first: if an older Juju refuses its long CA chain, no secret is left behind.
    let tls_id = tools.secret_put(&tls_label, tls).await?;
    let user_id = tools.secret_put(&user_label, user).await?;
    let ids = [user_id, tls_id].map(|id| match request.model {
        Some(model) => with_model(&id, model),
        None => id,
    });
    note(attempt)?;
    for id in &ids {
        tools.secret_grant(id, request.relation).await?;
    }
    Ok(ids)
}

/// A consumer in another model finds a secret only as `secret://MODEL/ID`. Juju prints that form for a new secret, but
/// only the bare id for one that is found by its label.
fn with_model(id: &str, model: &str) -> String {
    format!("secret://{model}/{}", bare_secret_id(id))
}

/// Removes the secrets of requests that have ended. They are found by their labels, because the access list has no ids
/// for a request that ended without an answer.
pub(super) async fn remove_left_over(in_use: &SecretsInUse, tools: &Tools) -> Result<(), ToolError> {
    for id in tools.secret_ids().await? {
        if in_use.has_id(&id) {
            continue;
        }
        if tools.secret_label(&id).await?.is_some_and(|label| in_use.is_left_over(&label)) {
            remove(&id, None, tools).await;
        }
    }
    Ok(())
}

/// The whole `secret-remove` hook. It must not also update the relations: when a hook removes a revision, Juju discards
/// that hook's other changes to the same secret.
pub async fn remove_unused_revision(context: &Context, tools: &Tools) {
    let Some((id, revision)) = &context.unused_secret else { return };
    match tools.is_leader().await {
        Ok(true) => remove(id, Some(*revision), tools).await,
        Ok(false) => {}
        Err(error) => tracing::warn!(%error, "could not remove a secret revision that is no longer used"),
    }
}

/// Removes a secret of this application's, or one revision of it. A failure only leaves it there.
async fn remove(id: &str, revision: Option<u64>, tools: &Tools) {
    let removed = async {
        let Some(latest) = tools.secret_revision(id).await? else { return Ok(()) };
        let is_safe = revision.is_none_or(|old| spares_latest(old, latest));
        let attempt = format!("remove {id} {}", revision.unwrap_or_default());
        if is_safe && !take_note(&attempt)? {
            note(attempt)?;
            tools.secret_remove(id, revision).await?;
        }
        anyhow::Ok(())
    };
    if let Err(error) = removed.await {
        tracing::warn!(error = %format!("{error:#}"), "could not remove a secret that is no longer used");
    }
}

/// Whether a request to remove this revision leaves the latest one. Revision 0 means all of them, and some releases of
/// Juju 3 remove every revision whose number begins with the given digits.
fn spares_latest(revision: u64, latest: u64) -> bool {
    revision != 0 && !latest.to_string().starts_with(&revision.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_removal_of_a_revision_can_reach_the_latest() {
        for (revision, latest, is_safe) in
            [(1, 2, true), (2, 12, true), (2, 2, false), (1, 12, false), (0, 2, false)]
        {
            assert_eq!(spares_latest(revision, latest), is_safe, "revision {revision} of {latest}");
        }
    }

    #[test]
    fn a_secret_that_is_found_again_has_the_same_id_as_when_it_was_new() {
        let new = "secret://0f3a9c1e/cg8s5nt3c7ic76ba6lu0";
        assert_eq!(with_model(new, "0f3a9c1e"), new);
        assert_eq!(with_model("secret:cg8s5nt3c7ic76ba6lu0", "0f3a9c1e"), new);
    }
}
