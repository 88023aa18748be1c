//! A larger quota for a full database. It needs a restart of every member, but a full database grants no
//! restart lock. So the units take turns in the order of their numbers: each publishes its server's quota,
//! and restarts once all units before it have published the new one.
//!
//! Members that stay unhealthy are skipped. A restart beside them may interrupt reads, but writes already fail.

use etcd_charm_ports::etcd::{AlarmKind, quota_bytes};

use super::{Peer, World, quota};
use crate::step::StepKind;

/// A hook skips unhealthy members once it has run for this many seconds, which outlasts a usual restart. A member that
/// takes longer to load its database is skipped too.
const GRACE_S: u64 = 20;

/// The quota of the running server in bytes, 0 for etcd's default. While a restart is due, the previously
/// published value.
pub fn quota(w: &World) -> Option<i64> {
    if w.host.server.restart_due.is_some() {
        return w.own_record().quota;
    }
    Some(w.host.valid_config()?.quota_backend_bytes)
}

/// Why this unit may not restart its server now without a lock, or `None` if it may. A unit publishes its new
/// quota when its server serves again, so units restart one at a time unless one is skipped as unhealthy.
pub fn why_not_without_lock(w: &World) -> Option<String> {
    let Some(larger) = pending_increase(w) else {
        let why = "the database is full: run the maintain action, or raise quota_backend_bytes";
        return Some(why.to_owned());
    };
    let is_unhealthy = |peer: &Peer| peer.record.member.is_some_and(|id| w.why_unhealthy(id).is_some());
    let mut before = w.staying_before().filter(|(_, peer)| peer.may_be_member() && !is_unhealthy(peer));
    let (behind, _) = before.find(|(_, peer)| peer.record.quota != Some(larger))?;
    Some(format!("the database is full: waiting until {behind} has its larger quota"))
}

/// The larger quota that the pending restart will apply.
fn pending_increase(w: &World) -> Option<i64> {
    w.host.server.restart_due?;
    let wanted = quota::wanted(w, w.options.as_ref().ok()?.quota_backend_bytes);
    // Earlier revisions of the charm did not publish their quota.
    let is_larger = w.own_record().quota.is_none_or(|own| quota_bytes(wanted) > quota_bytes(own));
    is_larger.then_some(wanted)
}

/// Whether this unit's restart is needed to end a NOSPACE alarm.
pub(super) fn is_needed(w: &World) -> bool {
    let is_full = w.etcd.alarms.known().into_iter().flatten().any(|alarm| alarm.kind == AlarmKind::NoSpace);
    is_full && pending_increase(w).is_some()
}

/// Whether that restart has also waited long enough for unhealthy members.
pub(super) fn is_urgent(w: &World) -> bool {
    is_needed(w) && w.attempts.refused(StepKind::RestartService) && w.attempts.run_age_s >= GRACE_S
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::rig::worlds::{settled, three};
    use crate::world::restart_safety::{RestartKind, restart_blocker};
    use crate::world::{Health, Reading, RestartDue};

    /// Unit `number` of three, whose configuration already has the new quota.
    fn told(number: u32, published: Option<i64>, wanted: i64) -> World {
        let mut w = settled(number, &three());
        w.options.as_mut().unwrap().quota_backend_bytes = wanted;
        w.host.server.restart_due = Some(RestartDue::default());
        if let Some(published) = published {
            w.peers.own.insert("quota-backend-bytes".to_owned(), published.to_string());
        }
        w
    }

    #[test]
    fn only_the_first_unit_with_the_old_quota_may_restart() {
        assert_eq!(why_not_without_lock(&told(0, Some(0), 4 << 30)), None);
        assert_eq!(why_not_without_lock(&told(0, None, 4 << 30)), None);
        let mut w = told(2, Some(0), 4 << 30);
        let mut take = |unit: &str| {
            let why = why_not_without_lock(&w);
            w.peers.units.get_mut(&unit.parse().unwrap()).unwrap().record.quota = Some(4 << 30);
            why
        };
        let waits =
            |unit: &str| Some(format!("the database is full: waiting until {unit} has its larger quota"));
        assert_eq!(take("etcd/0"), waits("etcd/0"));
        assert_eq!(take("etcd/1"), waits("etcd/1"));
        assert_eq!(take("etcd/1"), None);
    }

    #[test]
    fn only_a_larger_quota_for_a_full_database_stops_waiting_for_a_member_that_is_down() {
        let may_restart = |kind, change: fn(&mut World)| {
            let mut w = told(1, Some(0), 4 << 30);
            w.etcd.health.insert(three()[0].id, Health::Unhealthy("unreachable".into()));
            let alarm = etcd_charm_ports::etcd::Alarm { member: None, kind: AlarmKind::NoSpace };
            w.etcd.alarms = Reading::Known(vec![alarm]);
            w.attempts.refused.insert(StepKind::RestartService);
            w.attempts.run_age_s = GRACE_S;
            change(&mut w);
            restart_blocker(&w, kind).is_none()
        };
        assert!(may_restart(RestartKind::Plain, |_| {}));
        assert!(!may_restart(RestartKind::Change, |_| {}));
        assert!(!may_restart(RestartKind::Plain, |w| w.attempts.run_age_s -= 1), "it may be restarting");
        assert!(!may_restart(RestartKind::Plain, |w| w.etcd.alarms = Reading::Known(vec![])));
        assert!(!may_restart(RestartKind::Plain, |w| w.options.as_mut().unwrap().quota_backend_bytes = 0));
    }

    #[test]
    fn a_unit_whose_databag_cannot_be_read_may_be_restarting() {
        let mut w = told(1, Some(0), 4 << 30);
        let silent = Peer { unread: Some("permission denied".into()), ..Peer::default() };
        w.peers.units.insert("etcd/0".parse().unwrap(), silent);
        let why = "the database is full: waiting until etcd/0 has its larger quota";
        assert_eq!(why_not_without_lock(&w).as_deref(), Some(why));
    }

    #[test]
    fn other_restarts_wait_until_the_lock_works_again() {
        let is_refused =
            |w: &World| why_not_without_lock(w).is_some_and(|why| why.contains("run the maintain action"));
        assert!(is_refused(&told(0, Some(4 << 30), 4 << 30)), "it has already restarted with this quota");
        assert!(is_refused(&told(0, Some(4 << 30), 1 << 30)), "a smaller quota does not help");
        assert!(is_refused(&told(0, Some(4 << 30), 0)), "the default is 2 GiB");
        let mut w = told(0, Some(0), 4 << 30);
        w.host.server.restart_due = None;
        assert!(is_refused(&w));
    }

    #[test]
    fn the_published_quota_is_the_servers_and_not_the_files() {
        let mut w = told(0, Some(7), 4 << 30);
        assert_eq!(quota(&w), Some(7));
        w.host.server.restart_due = None;
        assert_eq!(quota(&w), Some(0));
    }
}
