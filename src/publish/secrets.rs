//! The Juju secrets that answer requests on `etcd-client`, and the removal of secrets and their old revisions.
//!
//! Juju refuses some requests only once the hook has ended, and then fails it at every retry: a grant on a relation
//! that is being removed, and the removal of a revision that is gone. So each such request is noted on this machine
//! first. A hook that finds it there leaves it out, and lets the next one try again.

use anyhow::{Result, ensure};
use etcd_charm_ports::juju::{Context, Databag, RelationId, Tools};
use etcd_charm_ports::tls;
use etcd_charm_rules::relations::access::{Answer, Grant};
use etcd_charm_rules::state::StateFile;

/// How many notes are kept. One hook answers at most 100 requests, and removes two secrets for each that has ended.
const NOTES_MAX: usize = 400;

/// Whether this request to Juju is not noted yet. A new request is noted; a noted one is forgotten, so that the next
/// attempt counts as the first again.
fn is_first_attempt(request: String) -> Result<bool> {
    let mut all: Vec<String> = StateFile::SecretRequests.record()?.unwrap_or_default();
    let count = all.len();
    all.retain(|other| *other != request);
    let is_first = all.len() == count;
    all.splice(..0, is_first.then_some(request));
    all.truncate(NOTES_MAX);
    StateFile::SecretRequests.write_record(&all).map(|()| is_first)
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
/// mean a new user. If a first answer fails, it leaves no secrets behind.
pub(super) async fn answer(request: &Request<'_>, contents: &[Databag; 2], tools: &Tools) -> Result<Answer> {
    let before = request.grant.answer.as_ref();
    let mut secrets = before.map(|answer| answer.secrets.clone()).unwrap_or_default();
    if before.is_some() {
        for (id, content) in secrets.iter().zip(contents) {
            tools.secret_set(id, content).await?;
        }
    } else if let Err(error) = share(request, contents, &mut secrets, tools).await {
        for id in secrets.iter().filter(|id| !id.is_empty()) {
            tools.secret_remove(id, None).await?;
        }
        return Err(error);
    }
    Ok(Answer { secrets, digest: Answer::digest(contents) })
}

/// Creates the two secrets, puts their ids into `ids`, and lets the relation read them. Up to 3.6 Juju keeps the
/// secrets of a hook whose end it has refused, so they are found again by their labels.
async fn share(
    request: &Request<'_>,
    contents: &[Databag; 2],
    ids: &mut [String; 2],
    tools: &Tools,
) -> Result<()> {
    for ((id, content), kind) in ids.iter_mut().zip(contents).zip(["user", "tls"]) {
        let label = format!("etcd-client.{:.16}.{kind}", tls::serial_for(request.key));
        *id = tools.secret_put(&label, content).await?;
        if let Some(model) = request.model {
            *id = with_model(id, model);
        }
    }
    // Not every Juju says that a relation is ending, and its removal may begin later in this hook.
    let is_ending = tools.is_broken(request.relation.endpoint(), &request.grant.owner).await.unwrap_or(false);
    ensure!(!is_ending, "its relation is being removed");
    ensure!(
        is_first_attempt(format!("grant {} {}", request.key, request.epoch))?,
        "an earlier hook failed after it responded to this request; a later hook will retry"
    );
    for id in ids {
        tools.secret_grant(id, request.relation).await?;
    }
    Ok(())
}

/// A consumer in another model finds a secret only as `secret://MODEL/ID`. Juju prints that form for a new secret, but
/// only the bare id for one that is found by its label.
fn with_model(id: &str, model: &str) -> String {
    let bare = id.rsplit([':', '/']).next().unwrap_or(id);
    format!("secret://{model}/{bare}")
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
pub(super) async fn remove(id: &str, revision: Option<u64>, tools: &Tools) {
    let removed = async {
        let Some(latest) = tools.secret_revision(id).await? else { return Ok(()) };
        // Some releases of Juju 3 remove every revision whose number begins with these digits.
        let is_safe = revision.is_none_or(|old| !latest.to_string().starts_with(&old.to_string()));
        if is_safe && is_first_attempt(format!("remove {id} {}", revision.unwrap_or_default()))? {
            tools.secret_remove(id, revision).await?;
        }
        anyhow::Ok(())
    };
    if let Err(error) = removed.await {
        tracing::warn!(error = %format!("{error:#}"), "could not remove a secret that is no longer used");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_that_is_found_again_has_the_same_id_as_when_it_was_new() {
        let new = "secret://0f3a9c1e/cg8s5nt3c7ic76ba6lu0";
        assert_eq!(with_model(new, "0f3a9c1e"), new);
        assert_eq!(with_model("secret:cg8s5nt3c7ic76ba6lu0", "0f3a9c1e"), new);
    }
}
