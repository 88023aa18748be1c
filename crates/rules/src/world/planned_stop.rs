//! Which members are down because their units are restarting them.
//!
//! Invariants: this only chooses the words of reports. For every change, such a member is as unhealthy as any other. A
//! planned restart is not reported as a fault, unless it is overdue.

use std::time::Duration;

use etcd_charm_ports::etcd::{Member, PortAnswer, patience};
use etcd_charm_ports::juju::UnitName;

use super::{Etcd, World};

/// A lock excuses its holder for this many startup timeouts: for a download, for snapd's copy, and for the start.
const TIMEOUTS_MAX: u32 = 3;

impl Etcd {
    /// After this time, a planned stop of a member is overdue.
    pub(crate) fn planned_stop_limit(&self) -> Duration {
        TIMEOUTS_MAX * patience(self.largest_database_bytes.unwrap_or(0))
    }

    /// The units that hold the restart lock and are not overdue. An ordinary lock ends with its holder's own timeouts,
    /// but the lock of a snap refresh outlives its hook by up to an hour.
    pub(crate) fn timely_restart_holders(&self) -> impl Iterator<Item = &UnitName> {
        let limit = self.planned_stop_limit();
        self.restart_holders.iter().filter(move |(_, age)| **age <= limit).map(|(unit, _)| unit)
    }
}

impl World {
    /// The other units that hold the restart lock and are not overdue.
    pub(crate) fn units_in_turn(&self) -> impl Iterator<Item = &UnitName> {
        self.etcd.timely_restart_holders().filter(|unit| **unit != self.unit)
    }

    /// The unit of this member, if its restart explains why the member does not serve.
    pub fn restarting_unit(&self, member: &Member) -> Option<&UnitName> {
        self.members()?;
        if self.is_healthy(member.id) || self.is_leaving(member) || self.is_member_paused(member) {
            return None;
        }
        // A machine whose etcd is stopped still refuses connections.
        if self.contact(&member.name).is_some_and(|contact| contact.are_both(PortAnswer::Silent)) {
            return None;
        }
        self.units_in_turn().find(|unit| unit.member_name() == member.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{answer_ports, done, settled, three};
    use crate::step::StepKind;
    use crate::world::{Health, Membership, RestartDue};

    /// The member of etcd/2 is stopping.
    fn with_lock(holder: &str, age_s: u64) -> World {
        let mut w = settled(0, &three());
        w.etcd.health.insert(three()[2].id, Health::Unhealthy("unreachable".into()));
        w.etcd.restart_holders.insert(holder.parse().unwrap(), Duration::from_secs(age_s));
        answer_ports(&mut w, PortAnswer::Refused, PortAnswer::Open);
        w
    }

    #[test]
    fn the_others_wait_for_the_holder_of_the_restart_lock() {
        let mut w = with_lock("etcd/2", 180);
        assert_eq!(done(next(&w)).to_string(), "waiting Waiting for etcd/2 to restart");
        answer_ports(&mut w, PortAnswer::Refused, PortAnswer::Refused);
        w.host.server.restart_due = Some(RestartDue::default());
        w.attempts.failed.insert(StepKind::RestartService, "waiting for etcd/2 to finish".into());
        assert!(done(next(&w)).to_string().starts_with("waiting Waiting to restart etcd: "));
    }

    #[test]
    fn the_restart_lock_hides_no_fault() {
        let mut dead_machine = with_lock("etcd/2", 0);
        answer_ports(&mut dead_machine, PortAnswer::Silent, PortAnswer::Silent);
        let mut second_member = with_lock("etcd/2", 0);
        second_member.etcd.health.insert(three()[1].id, Health::Lagging);
        let mut no_quorum = with_lock("etcd/2", 0);
        no_quorum.etcd.membership =
            Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
        for w in [with_lock("etcd/2", 181), with_lock("etcd/1", 0), dead_machine, second_member, no_quorum] {
            let status = done(next(&w)).to_string();
            assert!(status.starts_with("blocked UnHealthy with 3 known peers: "), "{status}");
        }
    }
}
