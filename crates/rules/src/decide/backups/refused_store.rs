//! The `blocked` status for a backup store that refuses its new settings.
//!
//! Invariant: the status replaces only `Healthy`, and only when it is shown. No rule sees it, so it holds up no
//! operation and hides no fault of the cluster.

use crate::reason::{BackupTrouble, HealthReason, Reason, Short, Warning};
use crate::world::World;

/// The status that Juju shows for a run that has ended with this reason.
pub fn shown(w: &World, reason: &Reason) -> Reason {
    blocked(w, reason).unwrap_or_else(|| reason.clone())
}

fn blocked(w: &World, reason: &Reason) -> Option<Reason> {
    let Reason::Healthy { voters, warnings } = reason else { return None };
    let refusal = w.host.daemons.backups.as_ref()?.refusal(w.now_s)?;
    let repeats_refusal =
        |warning: &Warning| matches!(warning, Warning::Backups { trouble: BackupTrouble::Reported { .. } });
    let warnings: Vec<Warning> =
        warnings.iter().filter(|warning| !repeats_refusal(warning)).cloned().collect();
    let others = if warnings.is_empty() { String::new() } else { format!(" (+{} more)", warnings.len()) };
    let cause = refusal.problem.short(super::provider(w)).cause();
    let refused = HealthReason::StoreRefused {
        why: refusal.why.clone(),
        unit: w.unit.to_string(),
        cluster: Reason::Healthy { voters: *voters, warnings }.to_string(),
        summary: Short::new(format!("No backups: {cause}{others}"))
            .then("fix it, then run hooks/update-status"),
    };
    Some(refused.into())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::StatusKind;

    use super::*;
    use crate::reason::BackupProblem;
    use crate::rig::worlds::{settled, three};
    use crate::world::backups::{BackupReport, BackupService, StoreCheck, StoreFailure};

    fn with_failure(needs_correction: bool) -> World {
        let mut w = settled(0, &three());
        let problem = BackupProblem::CredentialsRejected;
        let store_check = StoreCheck::Failed(StoreFailure {
            why: "wrong key".into(),
            problem,
            needs_correction,
            attempts: 1,
        });
        let report = BackupReport { at_s: w.now_s, may_pass: true, store_check, ..BackupReport::default() };
        w.host.daemons.backups = Some(BackupService { report: Some(report), ..BackupService::default() });
        w
    }

    #[test]
    fn a_refusal_replaces_only_healthy_and_keeps_the_other_warnings() {
        let w = with_failure(true);
        let warnings = vec![super::super::note(&w).unwrap(), Warning::KeptCopies { mib: 900, percent: 30 }];
        let status = shown(&w, &Reason::Healthy { voters: 3, warnings: warnings.clone() }).status();
        assert_eq!(status.kind, StatusKind::Blocked);
        assert_eq!(status.message.matches("wrong key").count(), 1, "{status}");
        assert!(
            status.message.ends_with(&format!("Healthy with 3 known peers ({})", warnings[1])),
            "{status}"
        );

        let waiting = Reason::in_progress("Installing etcd".into());
        assert_eq!(shown(&w, &waiting), waiting);
    }

    #[test]
    fn any_other_failure_is_a_warning_in_the_same_hook() {
        let w = with_failure(false);
        let healthy = Reason::Healthy { voters: 3, warnings: vec![super::super::note(&w).unwrap()] };
        assert_eq!(shown(&w, &healthy).to_string(), "Healthy with 3 known peers (backups: wrong key)");
    }
}
