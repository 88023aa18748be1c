//! Actions: parameters in, results out. An action fails through `action-fail` and exit code 0: with another
//! exit code Juju replaces the message with its own.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::{ToolError, Tools, parse, pieces, shown};

const MESSAGE_BYTES: usize = 4 * 1024;
const PROGRESS_BYTES: usize = 32 * 1024;
/// Maximum length of a single result; with its key it must stay below 128 KiB.
const RESULT_BYTES: usize = 96 * 1024;

impl Tools {
    /// The parameters, with the schema's defaults.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/action-get/>
    pub async fn action_parameters(&self) -> Result<Map<String, Value>, ToolError> {
        self.ask("action-get", [], parse::map).await
    }

    /// Sets results. Keys are dotted paths; `stdout` and `stderr` are reserved for Juju. A very long result
    /// is truncated.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/action-set/>
    pub async fn action_set(&self, results: &BTreeMap<String, String>) -> Result<(), ToolError> {
        if results.is_empty() {
            return Ok(());
        }
        let shown = |value: &String| shown::cut(&shown::result(value), RESULT_BYTES);
        let results = results.iter().map(|(key, value)| format!("{}={}", accepted(key), shown(value)));
        self.tell("action-set", results).await
    }

    /// Marks the action as failed; the last message is used. The program must still exit with 0.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/action-fail/>
    pub async fn action_fail(&self, message: &str) -> Result<(), ToolError> {
        self.tell("action-fail", ["--", &shown::line(message, MESSAGE_BYTES)]).await
    }

    /// Shows a line to the operator while the action runs. If Juju refuses, the work goes on without it.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/action-log/>
    pub async fn progress(&self, line: &str) {
        for piece in pieces(&shown::text(line), PROGRESS_BYTES) {
            if let Err(error) = self.tell("action-log", ["--", piece]).await {
                return tracing::debug!(%error, line, "could not show the action's progress");
            }
        }
    }
}

/// Juju rejects all results if a part of one key contains anything but lower-case letters, digits and
/// hyphens, or begins or ends with a hyphen. Members that somebody has added by hand may have any name.
fn accepted(key: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '-' };
    let parts = key.split('.').map(|part| part.chars().map(plain).collect::<String>());
    let parts = parts.map(|part| match part.trim_matches('-') {
        "" => "unnamed".to_owned(),
        part => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::super::fake::FakeTools;
    use super::accepted;

    #[test]
    fn a_members_name_cannot_make_juju_reject_the_results() {
        for (key, told) in [
            ("members.etcd0.db-size-bytes", "members.etcd0.db-size-bytes"),
            ("members.Infra_1.id", "members.infra-1.id"),
            ("members._é_.id", "members.unnamed.id"),
        ] {
            assert_eq!(accepted(key), told);
        }
    }

    #[tokio::test]
    async fn an_action_reads_parameters_and_reports_in_single_calls() {
        let fake = FakeTools::new()
            .tool("action-get", r#"echo '{"target":"/home/ubuntu","skip-backup":true}'"#)
            .tool("action-set", "exit 0")
            .tool("action-fail", "exit 0")
            .tool("action-log", "exit 0");
        let tools = fake.tools();
        assert_eq!(tools.action_parameters().await.unwrap()["skip-backup"], true);
        let results = ["snapshot.path", "snapshot.size"].map(|key| (key.to_owned(), " a=b\n".to_owned()));
        tools.action_set(&results.into()).await.unwrap();
        tools.action_fail("-f").await.unwrap();
        tools.progress("half done").await;
        let long = "x".repeat(200_000);
        tools.action_set(&[("long".to_owned(), format!("\0{long}"))].into()).await.unwrap();
        tools.action_fail(&format!("cannot read\n{long}:\0 why")).await.unwrap();
        assert_eq!(
            fake.calls()[1..4],
            [
                "action-set|snapshot.path= a=b\n|snapshot.size= a=b\n",
                "action-fail|--|-f",
                "action-log|--|half done",
            ]
        );
        assert!(fake.calls()[4].starts_with("action-set|long= xxx") && fake.calls()[4].ends_with('…'));
        assert_eq!(fake.calls()[5], format!("action-fail|--|cannot read {}…: why", &long[..60]));
    }
}
