//! A larger quota for a full database. It needs a restart of every member, but a full database grants no
//! restart lock. So the units take turns in the order of their numbers: each publishes its server's quota,
//! and restarts once all units before it have published the new one.
//!
//! Members that stay unhealthy are skipped. A restart beside them may interrupt reads, but writes already fail.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{AlarmKind, Member, patience, quota_bytes};

use super::{Peer, World, quota};
use crate::step::StepKind;

/// A hook skips no unhealthy member until it has run for this many seconds.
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
    is_needed(w)
        && w.attempts.refused(StepKind::RestartService)
        && w.attempts.run_age_s >= GRACE_S
        && !unhealthy_voters(w).any(|member| may_be_restarting(w, member))
}

fn unhealthy_voters(w: &World) -> impl Iterator<Item = &Member> {
    w.last_known().iter().filter(|member| !member.learner && !w.is_healthy(member.id))
}

/// A server that is down on a running machine gets as long as a restart may take with this database.
fn may_be_restarting(w: &World, member: &Member) -> bool {
    let is_machine_silent = w.contact(&member.name).is_some_and(|contact| !contact.is_there());
    if is_machine_silent || w.is_member_paused(member) || w.is_lagging(member.id) {
        return false;
    }
    let timeout_s = patience(w.etcd.largest_database_bytes.unwrap_or(0)).as_secs();
    let since_s = w.host.member.no_space.unhealthy_since_s.get(&member.name);
    since_s.is_none_or(|since_s| w.now_s.abs_diff(*since_s) < timeout_s)
}

/// Since when each unhealthy member has delayed this unit's restart, or `None` if that is unknown without a quorum. The
/// unit records these times, because the wait can outlast a hook.
pub(crate) fn unhealthy_since_s(w: &World) -> Option<BTreeMap<String, u64>> {
    w.members().and(w.etcd.alarms.known())?;
    if !is_needed(w) {
        return Some(BTreeMap::new());
    }
    let recorded = &w.host.member.no_space.unhealthy_since_s;
    let since_s = |name| recorded.get(name).copied().unwrap_or(w.now_s);
    Some(unhealthy_voters(w).map(|member| (member.name.clone(), since_s(&member.name))).collect())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::PortAnswer::{Refused, Silent};

    use super::*;
    use crate::rig::worlds::{answer_ports, fill_database, settled, three};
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
            answer_ports(&mut w, Silent, Silent);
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
    fn a_member_on_a_running_machine_gets_time_to_load_its_database() {
        let mut w = told(1, Some(0), 4 << 30);
        fill_database(&mut w, 2048, 2048);
        w.etcd.largest_database_bytes = Some(2 << 30);
        w.etcd.health.insert(three()[0].id, Health::Unhealthy("unreachable".into()));
        answer_ports(&mut w, Refused, Refused);
        w.attempts.refused.insert(StepKind::RestartService);
        w.attempts.run_age_s = GRACE_S;
        assert!(!is_urgent(&w));
        for (passed_s, is_skipped) in [(0, false), (571, false), (1, true)] {
            w.now_s += passed_s;
            w.host.member.no_space.unhealthy_since_s = unhealthy_since_s(&w).unwrap();
            assert_eq!(is_urgent(&w), is_skipped, "{passed_s}");
        }
        w.etcd.health.insert(three()[0].id, Health::Healthy);
        assert_eq!(unhealthy_since_s(&w), Some(BTreeMap::new()));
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
