//! Logs the start and the end of each action that changes something.

use anyhow::Result;
use serde_json::Value;
use tracing::Level;

use super::Action;
use super::call::Call;
use super::redact::redact;
use super::report::Report;

/// The text parameters whose values are logged. Any other, such as `identity` or `source`, may contain a secret.
const PUBLIC: [&str; 11] = [
    "backup-id",
    "except",
    "key",
    "keys-version",
    "name",
    "namespace",
    "prefix",
    "revision",
    "through",
    "time",
    "without",
];

/// The action with those parameters that differ from their defaults; `None` if it only looks.
pub(super) fn describe(name: &str, action: &Action) -> Option<String> {
    let given = serde_json::to_value(action).ok()?;
    if only_looks(action, &given) {
        return None;
    }
    let defaults = serde_json::to_value(name.parse::<Action>().ok()?).ok()?;
    let mut line = name.to_owned();
    for (key, value) in given.as_object()?.iter().filter(|(key, value)| defaults[*key] != **value) {
        let is_public = value.is_boolean() || value.is_number() || PUBLIC.contains(&key.as_str());
        line += &if is_public { format!(" {key}={value}") } else { format!(" {key}=<redacted>") };
    }
    Some(redact(&line, &[]).trim_end().to_owned())
}

fn only_looks(action: &Action, given: &Value) -> bool {
    use Action::*;
    match action {
        AlarmList | Checkup | CisBenchmark(_) | Debug | Health | ListBackups(_) | ListChanges(_)
        | ListClients => true,
        RecoverQuorum(_) | RemoveOldData(_) | RestoreKeys(_) | RotateCa(_) => given["confirm"] == false,
        _ => given["check"] == true,
    }
}

/// Sends the line at once, so that it has its own time, and survives if the action is killed.
pub(super) async fn start(call: Call<'_>, description: &str) {
    if let Err(error) = call.tools.log(Level::INFO, &format!("Action started: {description}")).await {
        tracing::debug!(%error, "could not log the start of the action");
    }
}

/// The message of a failure is left out, because it may quote a parameter.
pub(super) fn end(description: &str, outcome: &Result<Report>) {
    if outcome.as_ref().is_ok_and(|report| report.failure.is_none()) {
        tracing::info!("Action finished: {description}");
    } else {
        tracing::warn!("Action failed: {description}");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn logged(name: &str, given: Value) -> Option<String> {
        let action = name.parse::<Action>().unwrap().with(given.as_object().unwrap().clone());
        describe(name, &action.unwrap())
    }

    #[test]
    fn only_an_action_that_changes_something_is_logged() {
        assert_eq!(logged("defrag", json!({})).unwrap(), "defrag");
        assert_eq!(
            logged("remove-old-data", json!({"confirm": true})).unwrap(),
            "remove-old-data confirm=true"
        );
        assert_eq!(logged("remove-old-data", json!({})), None);
        assert_eq!(logged("restore", json!({"check": true})), None);
        assert_eq!(logged("health", json!({})), None);
    }

    #[test]
    fn no_secret_parameter_is_logged() {
        let given = json!({"identity": "HUSH", "source": "HUSH", "target": "https://a?sig=HUSH", "time": "AGE-SECRET-KEY-1HUSH", "revision": "latest"});
        let line = logged("restore", given).unwrap();
        assert!(line.contains("revision=\"latest\"") && !line.contains("HUSH"), "{line}");
    }
}
