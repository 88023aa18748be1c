//! The fence stops the old cluster's writes, but its other members serve reads until their units learn of the restore.
//! Until the announcement, a new leader would also have the restore rolled back. So the restored cluster starts under a
//! hold, which rejects its writes.
//!
//! Invariants: after the restored cluster's first write, the old one serves no linearizable read. The hold is lifted
//! only once too few old members respond for any quorum that they could still form, or by an operator. No hook lifts it
//! before Juju has stored the restore's announcement. Unless an operator lifts the hold, the restored cluster accepts
//! no write while the fenced cluster keeps its quorum, or while another unit could have the restore rolled back.

use etcd_charm_ports::etcd::{Hold, Member, Permission};
use etcd_charm_ports::juju::UnitName;

use crate::decide::Next;
use crate::decide::advice::wording;
use crate::reason::{HealthReason, Reason};
use crate::remedy::{Remedy, joined};
use crate::step::Step;
use crate::world::World;
use crate::world::quorum::quorum;

/// The old cluster's quorum falls as its units leave, which the fence does not prevent. It cannot fall below this,
/// because the stopped member of the restoring unit remains a voter.
const SMALLEST_OLD_QUORUM: u8 = 2;

/// The hold for a restore that fences this cluster. A cluster that is itself on hold passes that on.
pub(super) fn plan(w: &World) -> Option<Hold> {
    w.hold().into_iter().chain(for_other_voters(w)).reduce(Hold::and)
}

/// The hold for a restore that awaits no old member, which ends with the announcement. Until then, another unit that
/// became the leader would have the restore rolled back. An application with one unit needs no hold.
pub(super) fn until_announced(w: &World) -> Option<Hold> {
    let is_only_unit = w.peers.expected.as_ref().is_some_and(|all| all.iter().eq([&w.unit]));
    (!is_only_unit).then(|| Hold { quorum: SMALLEST_OLD_QUORUM, awaited: [w.unit.number()].into() })
}

fn for_other_voters(w: &World) -> Option<Hold> {
    let voters = Vec::from_iter(wording::voters(w.members()?));
    let quorum = quorum(voters.len());
    let healthy =
        Vec::from_iter(voters.iter().filter(|voter| voter.name != w.member_name() && w.is_healthy(voter.id)));
    if healthy.len() < quorum {
        return None;
    }
    // No hook stops a member without a unit, so that many fewer of the others complete the quorum.
    let without_unit = healthy.iter().filter(|voter| other_unit(w, voter).is_none()).count();
    if without_unit >= quorum {
        return None;
    }
    let needed = SMALLEST_OLD_QUORUM.saturating_sub(without_unit.try_into().ok()?).max(1);
    // A voter that is down may return before its unit has run a hook.
    let awaited = voters.iter().filter_map(|voter| other_unit(w, voter)).map(UnitName::number).collect();
    Some(Hold { quorum: needed, awaited })
}

fn other_unit<'a>(w: &'a World, member: &Member) -> Option<&'a UnitName> {
    let mut units = w.peers.visible().map(|(unit, _)| unit).chain(w.peers.expected.iter().flatten());
    units.find(|unit| **unit != w.unit && unit.member_name() == member.name)
}

/// Lifts the hold once the old members have no quorum. Any unit does this, before it rejoins.
pub(super) fn lift(w: &World) -> Option<Next> {
    w.hold()?;
    if w.etcd.permission != Permission::Granted || w.units_with_old_quorum().is_some() {
        return None;
    }
    Next::unless_failed(w, Step::LiftHold)
}

/// The status while the cluster is on hold.
pub fn status(w: &World) -> Option<Reason> {
    w.hold()?;
    let remedy = Remedy::LiftHold(serving_unit(w).clone()).into();
    let reason = match w.units_with_old_quorum() {
        Some(units) => HealthReason::WritesHeld { units: joined(units, " and "), remedy },
        None => HealthReason::HoldAwaitsHook { remedy },
    };
    Some(reason.into())
}

/// A unit with a voter of the restored cluster: this one if possible.
fn serving_unit(w: &World) -> &UnitName {
    if w.own_voter().is_some_and(|own| Some(own.cluster) == w.cluster()) {
        return &w.unit;
    }
    let mut healthy = wording::voters(w.last_known()).filter(|voter| w.is_healthy(voter.id));
    healthy.find_map(|voter| other_unit(w, voter)).unwrap_or(&w.unit)
}

/// Why `alarm-disarm` must not run on this unit: it would lift the fence of a cluster that has been replaced.
pub fn why_not_disarm(w: &World) -> Option<String> {
    if !super::restoring::is_replaced(w) {
        return None;
    }
    let refusal = "nothing was changed: a restore has replaced this member's cluster, so any write that it accepted \
        would be lost; this unit will rejoin in its next hook";
    if w.hold().is_none() {
        return Some(format!(
            "{refusal}; if the restored cluster rejects writes, run this action on the unit that restored it"
        ));
    }
    let remedy = Remedy::LiftHold(serving_unit(w).clone());
    Some(format!("{refusal}; to let the restored cluster accept writes now: {remedy}"))
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::{ClusterId, MemberId};

    use super::*;
    use crate::decide::next;
    use crate::decide::reports::status::alarm_first;
    use crate::rig::worlds::{CLUSTER, member, settled};
    use crate::world::{Health, Membership, Reading};

    fn voters(count: u32) -> Vec<Member> {
        (0..count).map(|number| member(number, false)).collect()
    }

    /// The restored member is on etcd/0, and alone.
    fn held(own: u32, count: u32) -> World {
        let mut w = settled(own, &voters(count));
        let hold = plan(&settled(0, &voters(count))).unwrap();
        w.etcd.alarms = Reading::Known(hold.alarms().collect());
        w.etcd.membership = Membership::Confirmed(voters(1));
        w
    }

    #[test]
    fn a_hold_is_planned_only_if_the_other_healthy_voters_are_a_quorum() {
        let planned = |count, down: &[u64]| {
            let mut w = settled(0, &voters(count));
            for number in down {
                w.etcd.health.insert(MemberId(100 + number), Health::Unhealthy("unreachable".into()));
            }
            plan(&w)
        };
        assert_eq!((planned(1, &[]), planned(2, &[]), planned(3, &[2])), (None, None, None));
        assert_eq!(planned(3, &[0]), Some(Hold { quorum: 2, awaited: [1, 2].into() }));
        assert_eq!(planned(5, &[4]), Some(Hold { quorum: 2, awaited: [1, 2, 3, 4].into() }));
    }

    #[test]
    fn a_voter_without_a_unit_counts_towards_the_old_quorum() {
        let mut w = settled(0, &voters(5));
        w.peers.units.retain(|unit, _| unit.number() != 4);
        w.peers.expected.as_mut().unwrap().retain(|unit| unit.number() != 4);
        assert_eq!(plan(&w), Some(Hold { quorum: 1, awaited: [1, 2, 3].into() }));
    }

    #[test]
    fn a_second_restore_inherits_the_hold() {
        assert_eq!(plan(&held(0, 3)), Some(Hold { quorum: 2, awaited: [1, 2].into() }));
    }

    #[test]
    fn the_status_names_the_awaited_units_until_too_few_old_members_respond() {
        let mut w = held(0, 5);
        w.etcd.silent_old_members.insert(w.unit.sibling(2));
        let Next::Done(reason) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(
            alarm_first(&w, reason).to_string(),
            "Waiting for the old members on etcd/1 and etcd/3 and etcd/4 to stop: they still serve the discarded data, so \
             the restored cluster rejects writes; to accept writes now: juju run etcd/0 alarm-disarm"
        );
        w.etcd.silent_old_members.insert(w.unit.sibling(1));
        w.peers.units.retain(|unit, _| unit.number() != 3);
        assert_eq!(lift(&w), None, "a unit that this one has not seen yet may still serve");
        w.etcd.silent_old_members.insert(w.unit.sibling(4));
        assert_eq!(next(&w), Next::Do(Step::LiftHold));
    }

    #[test]
    fn a_member_of_the_replaced_cluster_names_the_unit_that_can_lift_the_hold() {
        let mut w = held(1, 3);
        assert_eq!(why_not_disarm(&w), None);
        w.peers.cluster.cluster = Some(ClusterId(0xd2));
        w.peers.cluster.replaced.insert(CLUSTER);
        assert!(why_not_disarm(&w).unwrap().ends_with("accept writes now: juju run etcd/0 alarm-disarm"));
        assert_eq!(next(&w), Next::Do(Step::StopService));
    }
}
