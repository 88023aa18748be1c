//! Juju secrets (3.0 and later), found by label or id. Content never appears in an argument: the agent opens the
//! file that it is given, so the content goes into a file that only this user can read and that is deleted
//! when the call ends.
//!
//! Invariant: no hook adds a secret and removes it again, which some releases of Juju reject.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::{MutexGuard, PoisonError};

use super::{Databag, ToolError, ToolErrorKind, Tools, finish, parse};
use crate::juju::names::{RelationId, bare_secret_id};

impl Tools {
    /// Adds a secret that the application owns: only the leader can add and change it, every unit can read
    /// it. Keys have at least three characters: a lower-case letter, then lower-case letters, digits and
    /// single hyphens. The content has at most 1 000 000 bytes in total. Takes effect when the hook succeeds.
    /// Returns its id.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/secret-add/>
    pub async fn secret_add(&self, label: &str, content: &Databag) -> Result<String, ToolError> {
        let id =
            self.write_secret("secret-add", &["--owner", "application", "--label", label], content).await?;
        self.added_secrets().insert(bare_secret_id(&id).to_owned());
        Ok(id)
    }

    /// Creates a new revision with this content.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/secret-set/>
    pub async fn secret_set(&self, id: &str, content: &Databag) -> Result<(), ToolError> {
        self.write_secret("secret-set", &[id], content).await.map(drop)
    }

    /// Gives the secret with this label this content, and adds it if there is none. Returns its id.
    pub async fn secret_put(&self, label: &str, content: &Databag) -> Result<String, ToolError> {
        match self.secret_id(label).await? {
            Some(id) => self.secret_set(&id, content).await.map(|()| id),
            None => self.secret_add(label, content).await,
        }
    }

    /// The newest content, by label or by id (`secret:…`); `None` if there is no such secret. A label names
    /// one of the application's own. A unit's first read of a secret makes it track that revision, which Juju then keeps.
    /// Later reads do not change the tracked revision.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/secret-get/>
    pub async fn secret_get(&self, name: &str) -> Result<Option<Databag>, ToolError> {
        self.read_secret(name, "--peek").await
    }

    /// The newest content, by label or by id. This unit tracks that revision from now on, so it no longer keeps an
    /// earlier one in Juju. Up to 3.1.6, Juju may refuse this call to the owner.
    pub async fn secret_refresh(&self, name: &str) -> Result<Option<Databag>, ToolError> {
        self.read_secret(name, "--refresh").await
    }

    async fn read_secret(&self, name: &str, flag: &str) -> Result<Option<Databag>, ToolError> {
        let args = if name.starts_with("secret:") { vec![name, flag] } else { vec!["--label", name, flag] };
        found(self.ask("secret-get", args, parse::strings).await)
    }

    /// The id of an owned secret, including `secret:`; `None` if there is none with that label.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/secret-info-get/>
    pub async fn secret_id(&self, label: &str) -> Result<Option<String>, ToolError> {
        let secrets = found(self.ask("secret-info-get", ["--label", label], parse::map).await)?;
        Ok(secrets.unwrap_or_default().keys().next().map(|id| format!("secret:{id}")))
    }

    /// The IDs of all owned secrets, including `secret:`.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/secret-ids/>
    pub async fn secret_ids(&self) -> Result<Vec<String>, ToolError> {
        let ids = self.ask("secret-ids", [], parse::list).await?;
        Ok(ids.iter().map(|id| format!("secret:{}", bare_secret_id(id))).collect())
    }

    /// The label of an owned secret; `None` if there is no such secret.
    pub async fn secret_label(&self, id: &str) -> Result<Option<String>, ToolError> {
        let secrets = found(self.ask("secret-info-get", [id], parse::map).await)?;
        let label = |info: &serde_json::Value| info.get("label")?.as_str().map(ToOwned::to_owned);
        Ok(secrets.unwrap_or_default().values().find_map(label))
    }

    /// The latest revision of an owned secret; `None` if there is no such secret.
    pub async fn secret_revision(&self, id: &str) -> Result<Option<u64>, ToolError> {
        let secrets = found(self.ask("secret-info-get", [id], parse::map).await)?;
        Ok(secrets.unwrap_or_default().values().find_map(|info| info.get("revision")?.as_u64()))
    }

    /// Lets the other side of a relation read a secret.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/secret-grant/>
    pub async fn secret_grant(&self, id: &str, relation: &RelationId) -> Result<(), ToolError> {
        self.tell("secret-grant", [id, "-r", &relation.to_string()]).await
    }

    /// Removes one revision of a secret, or else all of it. Either way, Juju discards this run's other changes to the
    /// secret. Fails for a secret that this run has added.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/secret-remove/>
    pub async fn secret_remove(&self, id: &str, revision: Option<u64>) -> Result<(), ToolError> {
        if self.added_secrets().contains(bare_secret_id(id)) {
            return Err(ToolError { tool: "secret-remove".to_owned(), kind: ToolErrorKind::NewSecret });
        }
        let revision = revision.map(|revision| format!("--revision={revision}"));
        self.tell("secret-remove", [id].into_iter().chain(revision.as_deref())).await
    }

    fn added_secrets(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.added_secrets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn write_secret(&self, tool: &str, args: &[&str], content: &Databag) -> Result<String, ToolError> {
        let write = || {
            // Mode 0600 from the start; deleted when dropped.
            let mut file = tempfile::Builder::new().prefix("secret-").tempfile_in(&self.private_directory)?;
            let pairs = content.iter().map(|(key, value)| (key.as_str(), value.as_str()));
            file.write_all(parse::mapping(pairs).as_bytes())?;
            file.flush()?;
            Ok(file)
        };
        let failed = |error| ToolError { tool: tool.to_owned(), kind: ToolErrorKind::PrivateFile(error) };
        let file = write().map_err(failed)?;
        let output = finish(tool, self.run(tool).args(args).arg("--file").arg(file.path())).await?;
        Ok(output.text().trim().to_owned())
    }
}

/// Distinguishes "there is none" from other errors.
fn found<T>(answer: Result<T, ToolError>) -> Result<Option<T>, ToolError> {
    match answer {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake::FakeTools;
    use super::*;

    #[tokio::test]
    async fn secret_content_is_passed_in_a_private_temporary_file() {
        let fake = FakeTools::new();
        let seen = fake.directory().join("seen");
        let script = format!(
            "for last; do :; done; cat \"$last\" > '{0}'; stat -c ' %a' \"$last\" >> '{0}'; \
             echo secret:cg8s5nt3c7ic76ba6lu0",
            seen.display()
        );
        let fake = fake.tool("secret-add", &script);
        let content = Databag::from([("ca-key".to_owned(), "-----BEGIN\nx\n".to_owned())]);
        fake.tools().secret_add("ca", &content).await.unwrap();
        let text = std::fs::read_to_string(seen).unwrap();
        assert_eq!(text, "{\"ca-key\":\"-----BEGIN\\nx\\n\"} 600\n");
        let call = fake.calls().remove(0);
        assert!(!call.contains("BEGIN"), "{call}");
        let file = call.rsplit('|').next().unwrap();
        assert!(file.starts_with('/') && !std::path::Path::new(file).exists(), "{file}");
    }

    #[tokio::test]
    async fn a_run_does_not_remove_a_secret_that_it_has_added() {
        let fake =
            FakeTools::new().tool("secret-add", "echo secret://0f3a9c1e/new").tool("secret-remove", "exit 0");
        let tools = fake.tools();
        tools.secret_add("ca", &Databag::new()).await.unwrap();
        let refusal = tools.clone().secret_remove("secret:new", None).await.unwrap_err();
        assert!(matches!(refusal.kind, ToolErrorKind::NewSecret), "{refusal}");
        tools.secret_remove("secret:old", None).await.unwrap();
        assert_eq!(fake.calls()[1..], ["secret-remove|secret:old"]);
    }

    #[tokio::test]
    async fn a_secret_is_found_by_its_label_or_absent() {
        let fake = FakeTools::new()
            .tool("secret-get", r#"case "$*" in *old*) echo 'ERROR secret "old" not found' >&2; exit 1;; esac
                echo '{"ca-key":"k"}'"#)
            .tool("secret-info-get", r#"echo '{"cg8s5nt3c7ic76ba6lu0":{"revision":2,"label":"ca","owner":"application","rotation":"never"}}'"#);
        let tools = fake.tools();
        assert_eq!(tools.secret_get("ca").await.unwrap().unwrap()["ca-key"], "k");
        assert_eq!(fake.calls(), ["secret-get|--format=json|--label|ca|--peek"]);
        assert_eq!(tools.secret_get("old").await.unwrap(), None);
        tools.secret_get("secret:cg8s5nt3c7ic76ba6lu0").await.unwrap().unwrap();
        let labelled: Vec<bool> = fake.calls().iter().map(|call| call.contains("--label")).collect();
        assert_eq!(labelled, [true, true, false], "an id is not a label");
        assert_eq!(tools.secret_id("ca").await.unwrap().unwrap(), "secret:cg8s5nt3c7ic76ba6lu0");
    }
}
