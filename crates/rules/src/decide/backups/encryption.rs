//! Which keys this unit's backups are encrypted to, and the warning while `backup_recipients` no longer names them.

use etcd_charm_ports::times;

use crate::reason::{BackupTrouble, Warning};
use crate::relations::recipients::Recipients;
use crate::world::World;

/// The recipients that apply now, which the leader records.
pub(crate) fn recipients(w: &World) -> Recipients {
    let Ok(options) = &w.options else { return last_known(w) };
    let recipients = last_known(w).with_options(&options.backups, w.now_s);
    // The other units follow the leader's record, so that their own clocks cannot end encryption early.
    if w.leads() { recipients.unless_expired(w.now_s) } else { recipients }
}

fn last_known(w: &World) -> Recipients {
    if let Some(journal) = &w.host.member.restore
        && !journal.recipients.is_empty()
    {
        return Recipients::Restored(journal.recipients.clone());
    }
    // The option may be emptied before the leader has recorded it, for example together with a refresh.
    if w.peers.cluster.recipients == Recipients::Unrecorded
        && let Some(settings) = w.host.daemons.backups.as_ref().and_then(|service| service.settings.as_ref())
        && !settings.recipients.is_empty()
    {
        return Recipients::Configured(settings.recipients.clone());
    }
    w.peers.cluster.recipients.clone()
}

/// When the leader ends encryption (Unix time, in seconds).
pub(crate) fn ends_s(w: &World) -> Option<u64> {
    recipients(w).ends_s()
}

pub(crate) fn note(w: &World) -> Option<Warning> {
    if !w.options.as_ref().ok()?.backups.recipients.is_empty() {
        return None;
    }
    let period = match recipients(w) {
        Recipients::Configured(_) => "while backup_identity is set".to_owned(),
        Recipients::Ending { at_s, .. } => format!("until encryption ends at {}", times::minute(at_s)),
        Recipients::Unrecorded | Recipients::Restored(_) | Recipients::Ended => return None,
    };
    Some(Warning::Backups { trouble: BackupTrouble::NoRecipients { period } })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::times::DAY_S;

    use super::*;
    use crate::decide::backups::tests::running;
    use crate::decide::reports::publication::publication;
    use crate::decide::{Next, backups};
    use crate::options::{Backups, KeyPlace};
    use crate::relations::cluster::ClusterRecord;
    use crate::step::Step;
    use crate::world::Leadership;

    fn options(w: &mut World) -> &mut Backups {
        &mut w.juju.options.as_mut().unwrap().backups
    }

    /// Runs a hook after so many seconds, and returns whether the service then encrypts.
    fn encrypts_after(w: &mut World, seconds: u64) -> bool {
        w.now_s += seconds;
        if let Some(Next::Do(Step::StartBackupService(settings))) = backups::sync_service(w) {
            w.host.daemons.backups.as_mut().unwrap().settings = Some(*settings);
        }
        for (key, value) in publication(w, "token").application.into_iter().flat_map(|(_, changes)| changes) {
            w.peers.application.insert(key, value.unwrap_or_default());
        }
        w.peers.cluster.recipients = ClusterRecord::read(&w.peers.application, &w.peers.settings).recipients;
        w.host.daemons.backups.as_ref().unwrap().settings.as_ref().unwrap().recipients == ["age1"]
    }

    fn emptied(leadership: Leadership) -> World {
        let mut w = running();
        w.leadership = leadership;
        options(&mut w).recipients = vec!["age1".into()];
        assert!(encrypts_after(&mut w, 0) && note(&w).is_none());
        options(&mut w).recipients.clear();
        assert!(encrypts_after(&mut w, 9 * DAY_S));
        w
    }

    #[test]
    fn an_empty_option_ends_encryption_after_a_day_of_warnings() {
        let mut w = emptied(Leadership::Leader);
        let end = times::minute(w.now_s + DAY_S);
        assert!(encrypts_after(&mut w, DAY_S - 1));
        assert!(note(&w).unwrap().to_string().contains(&format!("until encryption ends at {end}")));
        assert!(!encrypts_after(&mut w, 1) && note(&w).is_none());
    }

    #[test]
    fn the_day_begins_only_once_the_identity_is_reset_too() {
        let mut w = emptied(Leadership::Leader);
        options(&mut w).identity = Some(KeyPlace::File("/root/key".into()));
        assert!(encrypts_after(&mut w, 30 * DAY_S));
        assert!(note(&w).unwrap().to_string().contains("while backup_identity is set"));
        options(&mut w).identity = None;
        assert!(encrypts_after(&mut w, 0));
        assert!(encrypts_after(&mut w, DAY_S - 1));
        assert!(!encrypts_after(&mut w, 1));
    }

    #[test]
    fn none_ends_encryption_at_once_and_a_later_reset_does_not_resume_it() {
        let mut w = emptied(Leadership::Leader);
        for wants_plain in [true, false] {
            options(&mut w).wants_plain = wants_plain;
            assert!(!encrypts_after(&mut w, 0) && note(&w).is_none());
        }
    }

    #[test]
    fn a_unit_keeps_its_keys_until_the_leader_ends_encryption() {
        let mut w = emptied(Leadership::Follower);
        assert!(encrypts_after(&mut w, 2 * DAY_S));
        w.peers.cluster.recipients = Recipients::Ended;
        assert!(!encrypts_after(&mut w, 0));
    }

    #[test]
    fn the_keys_that_an_earlier_version_recorded_after_a_restore_never_expire() {
        let mut w = running();
        w.leadership = Leadership::Leader;
        w.peers.application.insert("backup-recipients".into(), "age1".into());
        encrypts_after(&mut w, 0);
        for seconds in [0, 30 * DAY_S] {
            assert!(encrypts_after(&mut w, seconds) && note(&w).is_none());
        }
    }
}
