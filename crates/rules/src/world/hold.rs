//! The old members for which a restored cluster holds its writes.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::Hold;
use etcd_charm_ports::juju::UnitName;

use super::World;

impl World {
    /// The hold that a quorum has confirmed. It knows the old members by the numbers of their units.
    pub fn hold(&self) -> Option<Hold> {
        self.members()?;
        Hold::of(self.etcd.alarms.known()?)
    }

    /// The units on which an old member may still respond, if they are enough for its quorum. A unit that has not been
    /// asked counts.
    pub fn units_with_old_quorum(&self) -> Option<BTreeSet<UnitName>> {
        let hold = self.hold()?;
        let units = hold.awaited.iter().map(|number| self.unit.sibling(*number));
        let units = BTreeSet::from_iter(units.filter(|unit| self.may_run_old_member(unit)));
        (units.len() >= usize::from(hold.quorum)).then_some(units)
    }

    fn may_run_old_member(&self, unit: &UnitName) -> bool {
        // A member of the restored cluster runs only after its unit has stopped the old one.
        if self.last_known().iter().any(|member| member.name == unit.member_name()) {
            return false;
        }
        if *unit == self.unit {
            return !self.host.server.service.is_stopped() && self.own_cluster() != self.cluster();
        }
        let is_visible = self.peers.visible().any(|(visible, _)| visible == unit);
        (is_visible || self.peers.may_exist(unit)) && !self.etcd.silent_old_members.contains(unit)
    }
}
