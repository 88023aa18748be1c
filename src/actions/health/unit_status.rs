//! The unit's status in the `health` action: keeps it consistent with the action's verdict, and prints it in full.

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::record;
use etcd_charm_ports::juju::{Status, StoredStatus};
use etcd_charm_rules::decide::reports::status;
use etcd_charm_rules::reason::{HealthReason, Reason, Warning};
use etcd_charm_rules::world::World;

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

/// The current problem with its remedy, if the stored status does not give it. A healthy verdict is never printed,
/// because the stored status may report a step that has failed.
pub(super) fn diagnosis(stored: &StoredStatus, world: &World) -> Option<String> {
    let problem = status::diagnosis(world).filter(|reason| !matches!(reason, Reason::Healthy { .. }))?;
    Some(problem.to_string()).filter(|text| text != Status::full_message(&stored.message))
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
    use etcd_charm_rules::decide::rig::worlds::{settled, three};
    use etcd_charm_rules::world::Health;

    use super::*;

    #[test]
    fn a_problem_that_no_hook_has_seen_is_diagnosed() {
        let mut world = settled(0, &three());
        let stored = StoredStatus::from(&Reason::from(HealthReason::NoSpace).status());
        assert_eq!(diagnosis(&stored, &world), None);
        world.etcd.health.insert(three()[2].id, Health::Unhealthy("unreachable".into()));
        assert!(diagnosis(&stored, &world).unwrap().starts_with("UnHealthy with 3 known peers: etcd2 "));
        let updated = StoredStatus::from(&status::diagnosis(&world).unwrap().status());
        assert_eq!(diagnosis(&updated, &world), None);
    }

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
