//! The unit's status in the `health` action: keeps it consistent with the action's verdict, and prints it in full.

use anyhow::Result;
use etcd_charm_ports::juju::{Status, StatusKind, StoredStatus, Tools};
use etcd_charm_rules::decide::reports::diagnosis::{Diagnosis, Reported};
use etcd_charm_rules::decide::reports::last_status::LastStatus;
use etcd_charm_rules::decide::reports::warnings;
use etcd_charm_rules::reason::{HealthReason, Reason, Warning};
use etcd_charm_rules::world::World;

use crate::actions::call::Call;
use crate::actions::report::{Results, grouped};
use crate::reconcile::{fast_path, last_status, remembered};

/// The status that Juju has for this unit.
pub(in crate::actions) struct UnitStatus {
    stored: StoredStatus,
    facts: LastStatus,
    /// A hook has set this status, and not this action.
    is_from_hook: bool,
}

impl UnitStatus {
    /// Reads the status. If the cluster is healthy, this first replaces a status that an earlier failure has set.
    pub async fn read(call: Call<'_>, is_healthy: bool) -> UnitStatus {
        if is_healthy && last_status::read().is_from_health {
            call.tell_what_stands_now().await;
        }
        UnitStatus::stored(call.tools).await
    }

    /// Reads the status without changing it.
    pub async fn stored(tools: &Tools) -> UnitStatus {
        let stored = match tools.status_get().await {
            Ok(stored) => stored,
            Err(error) => return UnitStatus::unknown(&error.into()),
        };
        let facts = last_status::recall(&stored);
        UnitStatus { is_from_hook: !facts.is_from_health, facts, stored }
    }

    fn unknown(error: &anyhow::Error) -> UnitStatus {
        let message = format!("{error:#}; see juju status --format=yaml");
        UnitStatus::without_hook(StoredStatus { state: "unknown".to_owned(), message })
    }

    fn without_hook(stored: StoredStatus) -> UnitStatus {
        UnitStatus { stored, facts: LastStatus::default(), is_from_hook: false }
    }

    fn message(&self) -> &str {
        Status::full_message(&self.stored.message)
    }

    /// A refused backup store blocks the unit, but is no fault of the cluster.
    fn reports_no_fault(&self) -> bool {
        self.stored.is_active() || self.facts.is_cluster_healthy
    }

    /// The problem that the last hook has reported, if any.
    pub fn reported(&self) -> Option<Reported> {
        if !self.is_from_hook || self.reports_no_fault() || self.message().is_empty() {
            return None;
        }
        Some(Reported { message: self.message().into(), is_observable: self.facts.is_observable })
    }

    /// The warnings about work that has failed in the last hook.
    pub fn failed_work(&self) -> &[String] {
        &self.facts.failed_work
    }

    /// The diagnosed status, unless the last hook has reported the same.
    pub fn news(&self, diagnosis: &Diagnosis) -> Option<String> {
        let current = diagnosis.status.as_ref()?.status().line();
        (!self.is_from_hook || current != self.message()).then_some(current)
    }

    /// Shows the failure in the status, unless a hook has reported a problem there.
    pub async fn block(&mut self, diagnosis: &Diagnosis, why: &str, tools: &Tools) {
        let is_own = !self.is_from_hook && self.stored.state == "blocked";
        if !self.reports_no_fault() && !is_own {
            return;
        }
        let diagnosed = diagnosis.status.clone().filter(|reason| reason.kind() == StatusKind::Blocked);
        let reason =
            diagnosed.unwrap_or_else(|| HealthReason::HealthActionFailed { why: why.to_owned() }.into());
        *self = match set(&reason, tools).await {
            Ok(stored) => UnitStatus::without_hook(stored),
            Err(error) => UnitStatus::unknown(&error.context("cannot update the status")),
        };
    }

    /// The full status, and the current warnings that it lacks: only an active status has any.
    pub fn results(&self, world: Option<&World>) -> Results {
        let mut others = world.map(warnings::all).unwrap_or_default();
        others.retain(|warning| !self.facts.has_warning(warning));
        let mut all = vec![("state", self.stored.state.clone()), ("message", self.message().to_owned())];
        if !others.is_empty() {
            all.push(("other-warnings", Vec::from_iter(others.iter().map(Warning::to_string)).join("\n")));
        }
        grouped("status", all)
    }
}

async fn set(reason: &Reason, tools: &Tools) -> Result<StoredStatus> {
    remembered::forget()?;
    fast_path::forget()?;
    let status = reason.status();
    tools.status_set(&status).await?;
    last_status::remember(&LastStatus::from_health(reason));
    Ok(StoredStatus::from(&status))
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{settled, three};
    use etcd_charm_rules::world::{Health, OwnServer};

    use super::*;

    fn set_by_hook(world: &World, reason: &Reason) -> UnitStatus {
        UnitStatus {
            stored: (&reason.status()).into(),
            facts: LastStatus::of(world, reason),
            is_from_hook: true,
        }
    }

    #[test]
    fn only_a_problem_that_no_hook_has_seen_is_news() {
        let mut world = settled(0, &three());
        let status = set_by_hook(&world, &HealthReason::NoSpace.into());
        assert_eq!(status.news(&Diagnosis::of(&world, None)), None);
        world.etcd.health.insert(three()[2].id, Health::Unhealthy("unreachable".into()));
        let diagnosis = Diagnosis::of(&world, None);
        assert!(status.news(&diagnosis).unwrap().starts_with("UnHealthy with 3 known peers: etcd/2 "));
        assert_eq!(set_by_hook(&world, diagnosis.status.as_ref().unwrap()).news(&diagnosis), None);
    }

    #[test]
    fn a_warning_whose_figures_have_changed_is_not_another_warning() {
        let with_database = |mib: i64| {
            let mut world = settled(0, &three());
            let OwnServer::Answering(own) = &mut world.etcd.own_server else { panic!() };
            own.db_size_bytes = mib << 20;
            world
        };
        let (earlier, now) = (with_database(1800), with_database(1900));
        let active = Reason::Healthy { voters: 3, warnings: warnings::all(&earlier) };
        let printed = |reason: &Reason| set_by_hook(&earlier, reason).results(Some(&now));
        assert_eq!(printed(&active)["status.message"], active.to_string());
        assert_eq!(printed(&active).get("status.other-warnings"), None);
        assert!(
            printed(&HealthReason::NoSpace.into())["status.other-warnings"].starts_with("database at 92%")
        );
    }

    #[test]
    fn a_warning_about_a_failed_step_is_kept_for_the_action() {
        let failed = Warning::Monitor { why: "no space left on device".into() };
        let active = Reason::Healthy { voters: 3, warnings: vec![failed.clone()] };
        assert_eq!(set_by_hook(&settled(0, &three()), &active).failed_work(), [failed.to_string()]);
    }
}
