//! Warnings about valid requests that may not have been meant. They are shown in addition to any failure of
//! the backups.

use etcd_charm_ports::times;

use crate::reason::{BackupTrouble, Warning};
use crate::world::backups::BackupReport;
use crate::world::{Etcd, Host, World};

fn report(host: &Host) -> Option<&BackupReport> {
    host.daemons.backups.as_ref()?.report.as_ref()
}

/// Whether the service's report has one of these warnings.
pub(crate) fn is_reported(host: &Host, _: &Etcd, _now_s: u64) -> bool {
    report(host).is_some_and(BackupReport::has_notice)
}

/// The warning that the cluster has lost writes, with the command that checks their restore.
pub fn lost_writes(w: &World) -> Option<Warning> {
    let lost = report(&w.host)?.lost_writes.as_ref()?;
    let application = w.unit.application();
    let check =
        format!("juju run {application}/leader restore{} check=true --wait=30m", lost.restore_parameters);
    Some(Warning::WritesLost { loss: lost.to_string(), check })
}

pub(crate) fn lower_retention(w: &World) -> Option<Warning> {
    let pending = report(&w.host)?.pending_retention?;
    let reductions = pending.reductions();
    let effects: Vec<&str> = reductions.iter().map(|reduction| reduction.effect.as_str()).collect();
    let options: Vec<&str> = reductions.iter().map(|reduction| reduction.undo.as_str()).collect();
    let trouble = BackupTrouble::LowerRetention {
        effects: effects.join(", "),
        at: times::minute(pending.at_s),
        cancel: format!("juju config {} {}", w.unit.application(), options.join(" ")),
    };
    Some(Warning::Backups { trouble })
}

pub(crate) fn store_removed(w: &World) -> Option<Warning> {
    let stopped_s = w.host.daemons.backups_stopped_s?;
    if super::are_expected(w) || w.now_s.abs_diff(stopped_s) >= times::DAY_S {
        return None;
    }
    Some(Warning::Backups { trouble: BackupTrouble::StoreRemoved { at: times::minute(stopped_s) } })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::decide::backups::tests::running;
    use crate::decide::reports::warnings;
    use crate::decide::steady;
    use crate::options::Options;
    use crate::world::backups::LostWrites;
    use crate::world::retention::{PendingRetention, Retention};

    fn retention(keep: usize, tiers: &str, window: &str) -> Retention {
        let values = json!({"backup_keep": keep, "backup_retention": tiers, "backup_log_window": window});
        let options = Options::parse(values.as_object().unwrap()).unwrap().backups;
        Retention { keep: options.keep, tiers: options.tiers, log_window_s: options.log_window_s }
    }

    /// The only warning for this report, which must end the fast path.
    fn warning(report: BackupReport) -> String {
        let mut w = running();
        let service = w.host.daemons.backups.as_mut().unwrap();
        service.report = Some(BackupReport { at_s: w.now_s, ..report });
        assert_eq!(steady::voters(&w.host, &w.etcd, w.now_s), None);
        let [warning] = &warnings::all(&w)[..] else { panic!() };
        warning.to_string()
    }

    #[test]
    fn lost_writes_are_reported_with_a_command_that_only_checks() {
        let lost = LostWrites { from: 129, to: 78, restore_parameters: " revision=129".into() };
        assert_eq!(
            warning(BackupReport { lost_writes: Some(lost), ..BackupReport::default() }),
            "the cluster went back from revision 129 to 78, and has lost writes; to check a restore of them: juju \
             run etcd/leader restore revision=129 check=true --wait=30m"
        );
    }

    #[test]
    fn a_removed_store_is_reported_for_a_day_unless_there_is_a_new_one() {
        let mut w = running();
        w.host.daemons.backups_stopped_s = Some(w.now_s + 1 - times::DAY_S);
        assert_eq!(warnings::all(&w), []);
        w.related.clear();
        w.host.daemons.backups = None;
        assert!(warnings::all(&w)[0].to_string().contains("because the store was removed"));
        w.now_s += 1;
        assert_eq!(warnings::all(&w), []);
    }

    #[test]
    fn a_lower_retention_is_announced_in_plain_units_with_the_command_that_cancels_it() {
        let earlier = retention(28, "daily=14,monthly=12", "36h");
        let pending = PendingRetention { earlier, wanted: retention(1, "daily=14", "1m"), at_s: 90_000 };
        assert_eq!(
            warning(BackupReport { pending_retention: Some(pending), ..BackupReport::default() }),
            "backups: the change log will be cut to 1 minute, backup_keep will be cut to 1 backup, monthly \
             backups will be cut from 12 to 0 at 1970-01-02 01:00 UTC; to cancel: \
             juju config etcd backup_log_window=36h backup_keep=28 backup_retention=daily=14,monthly=12"
        );
    }
}
