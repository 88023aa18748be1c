//! The attached snap, once the leader has told all units to install it: one by one, in the order of their
//! numbers. A unit whose upgrade fails keeps its old etcd, and those with higher numbers are not upgraded.

use etcd_charm_ports::etcd::{Minor, Version};

use super::goal::{refused_snap, wanted_snap};
use super::{v2_cleanup, version_skew};
use crate::decide::Next;
use crate::decide::advice::wording;
use crate::reason::{Reason, VersionReason};
use crate::remedy::Remedy;
use crate::step::{Step, StepKind};
use crate::world::World;

/// A running voter is upgraded when it is its turn.
pub(crate) fn upgrade_in_turn(w: &World) -> Option<Next> {
    let wanted = wanted_snap(w).filter(|_| w.own_voter().is_some())?;
    // snapd copies only the usual place, and a rollback needs that copy.
    let stays = w.host.disk.place.is_elsewhere() || snap_blocker(w).is_some();
    (!stays).then(|| Next::Do(Step::InstallAttached(wanted.clone())))
}

/// For a unit without data that cannot join with what is installed. An earlier failure does not count: it may
/// have been due to the data that is gone.
pub(crate) fn instead(w: &World) -> Option<Next> {
    let wanted = wanted_snap(w)?;
    let helps = version_skew::why_not_beside(w, wanted.version.minor_version()).is_none();
    if helps { Next::unless_failed(w, Step::InstallAttached(wanted.clone())) } else { None }
}

/// Why the unit does not run the attached snap yet.
pub(crate) fn snap_blocker(w: &World) -> Option<Reason> {
    let wanted = wanted_snap(w)?;
    let name = wanted.name();
    if let Some(why) = refused_snap(w) {
        let retry = Remedy::RetryChange(w.unit.clone()).into();
        return Some(VersionReason::RolloutRolledBack { named: name, why: why.to_owned(), retry }.into());
    }
    let minor = wanted.version.minor_version();
    if let Some(next) = w.installed_minor().map(Minor::next).filter(|next| *next < minor) {
        return Some(VersionReason::AttachedSkips { name, next }.into());
    }
    if let Some(why) = v2_cleanup::why_not_yet(w, &name, minor) {
        return Some(why.into());
    }
    wording::given_up(w, &name, &[StepKind::InstallAttached]).or_else(|| {
        let is_older = |theirs: Option<&Version>| theirs.is_none_or(|theirs| *theirs < wanted.version);
        let first = version_skew::first_behind(w, is_older)?;
        Some(wording::awaited_turn(w, VersionReason::AttachedAwaitsTurn { name, first: first.clone() }))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{done, settled, three};
    use crate::state::upgrade::RefusedUpgrade;
    use crate::world::{Data, Membership, OwnServer, Peer, Service};

    /// Unit `number` of three with an attached 3.4.23.
    fn told(number: u32, rollout: &str) -> World {
        let mut w = settled(number, &three());
        w.peers.cluster.attached = rollout.parse().ok();
        w
    }

    #[test]
    fn units_are_upgraded_in_order_and_a_failed_one_tries_again_when_asked() {
        let step = |text: &str| Next::Do(Step::InstallAttached(text.parse().unwrap()));
        assert_eq!(next(&told(0, "attached 3.5.33 1")), step("attached 3.5.33 1"));
        let mut w = told(1, "attached 3.5.33 1");
        let waits = "waiting the attached snap (etcd 3.5.33): waiting until etcd/0 runs it";
        assert_eq!(done(next(&w)).to_string(), waits);
        w.peers.units.get_mut(&"etcd/0".parse().unwrap()).unwrap().record.version = "3.5.33".parse().ok();
        assert_eq!(next(&w), step("attached 3.5.33 1"));
        let silent = Peer { unread: Some("permission denied".into()), ..Peer::default() };
        w.peers.units.insert("etcd/0".parse().unwrap(), silent);
        assert_eq!(done(next(&w)).to_string(), waits, "its upgrade may have failed");

        let refused = |attempt: u32| {
            let mut w = told(0, &format!("attached 3.5.33 {attempt}"));
            w.host.software.upgrade_refused =
                Some(RefusedUpgrade::parse("the attached snap (etcd 3.5.33)\nit did not serve\n"));
            w
        };
        let told = "blocked the attached snap (etcd 3.5.33): it did not serve: fix the cause and run juju \
            run etcd/0 retry-change, or run the upgrade action on the leader to retry";
        assert_eq!(done(next(&refused(1))).to_string(), told);
        assert_eq!(next(&refused(2)), Next::Do(Step::ForgetRefusedUpgrade));
    }

    #[test]
    fn a_member_that_lost_its_data_joins_with_the_snap_of_the_others() {
        let mut w = told(2, "attached 3.5.33 1");
        w.peers.units.values_mut().for_each(|peer| peer.record.version = "3.5.33".parse().ok());
        (w.host.disk.data, w.host.server.service, w.etcd.own_server) =
            (Data::Empty, Service::Stopped, OwnServer::Down);
        w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
        assert_eq!(next(&w), Next::Do(Step::InstallAttached("attached 3.5.33 1".parse().unwrap())));
        w.peers.cluster.attached = None;
        let told = "blocked etcd 3.4.23 cannot join: the members run 3.5: install etcd 3.5 on this unit, or replace it";
        assert_eq!(done(next(&w)).to_string(), told);
    }

    #[test]
    fn the_rules_for_minor_versions_apply() {
        let w = told(0, "attached 3.4.23 1");
        assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers", "it has that version");
        let w = told(0, "attached 3.6.16 1");
        let told = "blocked the attached snap (etcd 3.6.16) skips 3.5: attach etcd 3.5, then run the upgrade \
            action on the leader";
        assert_eq!(done(next(&w)).to_string(), told);
    }
}
