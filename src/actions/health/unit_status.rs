//! The unit's status in the `health` action: keeps it consistent with the action's verdict, and prints it in full.

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::record;
use etcd_charm_ports::juju::{Status, StoredStatus};
use etcd_charm_rules::reason::{HealthReason, Reason, Warning};

use crate::actions::call::Call;
use crate::actions::report::{Results, grouped};
use crate::reconcile::{fast_path, remembered};

/// This file exists from a failure that has changed the status until the next success.
const FAILED: &str = "/run/etcd-charm.health-failed";

/// Blocks an active unit after a failure, and undoes that after a success. Returns the resulting status.
pub(super) async fn update(failure: Option<&str>, call: Call<'_>) -> Result<StoredStatus> {
    if failure.is_none() && record::exists(FAILED)? {
        call.tell_what_stands_now().await;
        record::remove(FAILED)?;
    }
    let stored = call.tools.status_get().await?;
    let Some(why) = failure.filter(|_| stored.is_active()) else { return Ok(stored) };
    remembered::forget()?;
    fast_path::forget()?;
    let status = Reason::from(HealthReason::HealthActionFailed { why: why.to_owned() }).status();
    call.tools.status_set(&status).await.context("cannot update the status")?;
    record::write_file(FAILED, "", 0o600)?;
    Ok(StoredStatus::from(&status))
}

/// The full status, and the current `warnings` that it lacks: only an active status has any.
pub(super) fn results(stored: Result<StoredStatus>, warnings: &[Warning]) -> Results {
    let stored = stored.unwrap_or_else(|error| StoredStatus {
        state: "unknown".to_owned(),
        message: format!("{error:#}; see juju status --format=yaml"),
    });
    let message = Status::full_message(&stored.message);
    let mut others = Vec::from_iter(warnings.iter().map(Warning::to_string));
    others.retain(|warning| !message.contains(warning));
    let mut all = vec![("state", stored.state), ("message", message.to_owned())];
    if !others.is_empty() {
        all.push(("other-warnings", others.join("\n")));
    }
    grouped("status", all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_warning_is_printed_once_whatever_the_status() {
        let warnings = vec![Warning::Filling { percent: 85 }, Warning::PlainHttp];
        let printed = |reason: &Reason| results(Ok((&reason.status()).into()), &warnings);
        let active = Reason::Healthy { voters: 3, warnings: warnings.clone() };
        assert_eq!(printed(&active)["status.message"], active.to_string());
        assert_eq!(printed(&active).get("status.other-warnings"), None);
        let blocked = printed(&HealthReason::NoSpace.into());
        assert_eq!(blocked["status.state"], "blocked");
        assert_eq!(blocked["status.other-warnings"], format!("{}\n{}", warnings[0], warnings[1]));
    }
}
