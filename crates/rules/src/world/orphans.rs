//! Members whose unit is gone. Asked when their removal is decided, and again right before it.

use etcd_charm_ports::etcd::{Member, MemberId, Permission};
use etcd_charm_ports::juju::UnitName;

use super::naming::is_at_unit;
use super::{World, quorum};

/// If the member of a departing unit has been silent for this many seconds, it will not remove itself.
pub const OUT_OF_REACH_S: u64 = 15;

/// Whether the leader may remove this member because its unit is gone. If unhealthy members prevent that, the
/// status says so.
pub fn may_retire(w: &World, member: MemberId) -> bool {
    let may_act = w.leads() && w.host.member.restore.is_none() && w.etcd.permission == Permission::Granted;
    let members = w.members().unwrap_or_default();
    let found = members.iter().find(|one| one.id == member);
    may_act
        && found.is_some_and(|one| is_orphan(w, one))
        && quorum::why_not_remove(member, members, &w.etcd.health, &w.etcd.links).is_none()
}

/// A started member belongs to the unit with its name. One that never started has no name: it is an orphan
/// only if every unit that Juju expects is visible and readable, and none of them has its address.
fn is_orphan(w: &World, member: &Member) -> bool {
    let Some(expected) = &w.peers.expected else { return false };
    let is_own = w.own_entry(std::slice::from_ref(member)).is_some();
    if is_own || !expected.contains(&w.unit) {
        return false;
    }
    if member.is_started() {
        let unit = expected.iter().find(|unit| unit.member_name() == member.name);
        // Its machine will not remove it.
        let is_silent = w.why_unhealthy(member.id).is_some() && w.attempts.run_age_s >= OUT_OF_REACH_S;
        return unit.is_none_or(|unit| w.peers.leaving.contains(unit) && is_silent);
    }
    // A unit that is being removed no longer joins.
    let joins = |unit: &&UnitName| **unit != w.unit && !w.peers.leaving.contains(*unit);
    let is_visible = |unit: &UnitName| w.peers.units.get(unit).is_some_and(|peer| peer.unread.is_none());
    let all_visible = expected.iter().filter(joins).all(is_visible);
    let wanted_by_a_unit = w.is_here(member) || w.peers.units.values().any(|peer| is_at_unit(member, peer));
    all_visible && !wanted_by_a_unit
}
