//! Whether a hook that has nothing left to do waits for the backup service's verdict before it sets the status.
//!
//! Invariants: the wait delays no start of etcd, and no lock is held during it. After a start of the service, a hook
//! shows the trouble that the start cannot explain. It waits for the verdict once, after its last step, only while its
//! member serves, and for at most ten seconds. A timeout adds no warning.

use crate::reason::Reason;
use crate::step::StepKind;
use crate::world::World;
use crate::world::backups::{BackupReport, REPORT_TIMEOUT_S, StoreCheck};

/// The service needs its member for a verdict, so that can also be due after the member has started or joined.
const STARTS: [StepKind; 3] = [StepKind::StartBackupService, StepKind::StartService, StepKind::Promote];

/// Whether a run that would end with this reason waits first.
pub fn is_awaited(w: &World, reason: &Reason) -> bool {
    let Some(service) = &w.host.daemons.backups else { return false };
    // Only these statuses show warnings.
    if !matches!(reason, Reason::Healthy { .. } | Reason::CaChange { .. }) || w.event.is_leaving() {
        return false;
    }
    let serves = w.own_voter().is_some_and(|own| w.is_healthy(own.member));
    if !serves || w.host.server.holds_restart_lock {
        return false;
    }
    // After a restore, the service has no member until the next hook gives it the new cluster's ID.
    let cluster = w.own_status().map(|own| own.cluster);
    if service.settings.as_ref().is_some_and(|settings| Some(settings.cluster) != cluster) {
        return false;
    }
    // The hook before this one may have started the service, and ended with a status for which it did not wait.
    // A service without a report may wait for its share instead, and must not hold up every hook.
    let is_young = service.report.is_some() && service.state.up_s.is_some_and(|up_s| up_s < REPORT_TIMEOUT_S);
    let is_due = is_young || STARTS.into_iter().any(|step| w.attempts.done(step));
    is_due && !service.report.as_ref().is_some_and(is_given)
}

/// Whether this report ends the wait. A store that has not passed its check has had a wait of its own, and is a warning
/// already.
pub fn is_given(report: &BackupReport) -> bool {
    !report.is_verdict_pending || report.store_check != StoreCheck::Passed
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::ClusterId;

    use super::*;
    use crate::decide::backups::note;
    use crate::decide::backups::tests::running;
    use crate::event::Event;
    use crate::reason::{BackupProblem, StartReason};
    use crate::rig::worlds::healthy;
    use crate::world::OwnServer;
    use crate::world::backups::{BackupService, LastingTrouble};

    type Change = fn(&mut World);

    fn service(w: &mut World) -> &mut BackupService {
        w.host.daemons.backups.as_mut().unwrap()
    }

    fn report(w: &mut World) -> &mut BackupReport {
        service(w).report.as_mut().unwrap()
    }

    /// This hook has started the service a while ago.
    fn started() -> World {
        let mut w = running();
        w.attempts.done.insert(StepKind::StartBackupService);
        let at_s = w.now_s;
        service(&mut w).state.up_s = Some(30);
        service(&mut w).report =
            Some(BackupReport { at_s, may_pass: true, is_verdict_pending: true, ..BackupReport::default() });
        w
    }

    #[test]
    fn a_hook_waits_only_after_a_start_and_while_its_member_serves() {
        let changes: [(Change, bool); 9] = [
            (|_| {}, true),
            (|w| service(w).report = None, true),
            (|w| w.attempts.done = [StepKind::Promote].into(), true),
            (|w| w.attempts.done.clear(), false),
            (|w| report(w).is_verdict_pending = false, false),
            (|w| report(w).store_check = StoreCheck::Pending, false),
            (|w| w.etcd.own_server = OwnServer::Down, false),
            (|w| w.host.server.holds_restart_lock = true, false),
            (|w| w.host.daemons.backups = None, false),
        ];
        for (number, (change, waits)) in changes.into_iter().enumerate() {
            let mut w = started();
            change(&mut w);
            assert_eq!(is_awaited(&w, &healthy(3)), waits, "change {number}");
        }
        assert!(!is_awaited(&started(), &StartReason::NotStarted.into()));

        let mut w = started();
        w.attempts.done.clear();
        service(&mut w).state.up_s = Some(0);
        assert!(is_awaited(&w, &healthy(3)), "the previous hook has just started the service");
        service(&mut w).report = None;
        assert!(!is_awaited(&w, &healthy(3)));
    }

    #[test]
    fn a_restore_does_not_wait_for_a_service_that_expects_the_replaced_cluster() {
        let mut w = started();
        service(&mut w).settings.as_mut().unwrap().cluster = ClusterId(0xdead);
        assert!(!is_awaited(&w, &healthy(3)));
    }

    #[test]
    fn a_hook_shows_only_the_trouble_that_a_start_cannot_explain() {
        let mut w = started();
        assert_eq!(note(&w), None, "a timeout adds no warning");
        report(&mut w).trouble = Some("there is no full backup".into());
        assert_eq!(note(&w), None);
        report(&mut w).lasting =
            Some(LastingTrouble { why: "cannot write".into(), problem: BackupProblem::StoreRefuses });
        assert!(note(&w).unwrap().to_string().starts_with("backups: cannot write; last backup"));
        w.juju.event = Event::UpdateStatus;
        assert!(note(&w).unwrap().to_string().starts_with("backups: there is no full backup; "));
    }
}
