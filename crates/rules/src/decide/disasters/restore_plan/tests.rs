//! Tests of what the action `restore` decides.

use etcd_charm_ports::etcd::{Alarm, Identity, Member, MemberId};
use etcd_charm_ports::host::Installed;

use super::*;
use crate::rig::worlds::{CLUSTER, member, settled, three};
use crate::state::installation::Installation;
use crate::state::upgrade::PendingUpgrade;
use crate::world::{Health, Leadership, Membership, OwnServer, Reading};

const SMALL: Snapshot = Snapshot { bytes: 1 << 20, revision: 40 };

fn leader(members: &[Member]) -> World {
    let mut w = settled(0, members);
    w.leadership = Leadership::Leader;
    w
}

fn planned(w: &World) -> Result<Plan, String> {
    plan(w, &Heard::default(), SMALL)
}

fn swapped(w: &World, built: &Plan) -> Result<Swap, String> {
    swap(w, &Heard::default(), built, "member.before-restore-1".into(), "t".to_owned())
}

fn without_quorum(w: &mut World) {
    w.etcd.membership =
        Membership::Unconfirmed { cause: "no quorum".into(), last_known: w.last_known().to_vec() };
}

/// snapd may be copying the data, and a rollback would mistake the restored data for the old etcd's.
#[test]
fn nothing_is_restored_while_etcd_is_being_replaced() {
    let mut w = leader(&three());
    assert_eq!(why_not(&w), None);
    let old = Installed { revision: "230".into(), version: "3.4.23".into() };
    w.host.software.pending_upgrade =
        Some(PendingUpgrade::new(&Installation::Channel("3.5/stable".parse().unwrap()), old, None));
    assert!(why_not(&w).unwrap().starts_with("an upgrade of etcd has not finished on this unit"));
}

#[test]
fn a_joining_member_delays_a_restore_only_while_it_can_be_promoted() {
    let mut w = leader(&[member(0, false), member(1, false), member(2, true)]);
    assert!(why_not(&w).unwrap().starts_with("etcd2 is joining"));
    let mut down = w.clone();
    down.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
    assert_eq!(why_not(&down), None);
    without_quorum(&mut w);
    assert_eq!(why_not(&w), None);
}

#[test]
fn the_replaced_cluster_is_known_even_if_its_server_is_silent() {
    let mut w = leader(&three());
    let built = planned(&w).unwrap();
    let old = |w: &World| swapped(w, &built).unwrap().journal.old_cluster;
    assert_eq!(old(&w), Some(CLUSTER.to_string()));
    w.etcd.own_server = OwnServer::Silent("it waits for its quorum".into());
    assert_eq!(old(&w), None);
    w.host.member.identity = Some(Identity { member: MemberId(7), cluster: CLUSTER });
    assert_eq!(old(&w), Some(CLUSTER.to_string()));
}

#[test]
fn other_members_are_fenced_or_the_operator_is_told_why_not() {
    let fence = |w: &World| planned(w).unwrap().fence;
    let mut alone = leader(&three()[..1]);
    assert_eq!(fence(&alone), Fence::Alarm);
    alone.etcd.permission = Permission::Denied;
    assert_eq!(fence(&alone), Fence::Needless);
    let mut w = leader(&three());
    assert_eq!(fence(&w), Fence::Alarm);
    w.etcd.permission = Permission::Denied;
    assert_eq!(fence(&w), Fence::Impossible("etcd authentication locks the charm out"));
    without_quorum(&mut w);
    assert_eq!(fence(&w), Fence::Impossible("no quorum responds"));
}

#[test]
fn what_has_changed_while_the_data_was_built_counts() {
    let mut w = leader(&three());
    without_quorum(&mut w);
    let built = planned(&w).unwrap();
    assert_eq!(swapped(&leader(&three()), &built).unwrap().fence, Fence::Alarm, "the quorum is back");
    let told = swapped(&w, &planned(&leader(&three())).unwrap()).unwrap_err();
    assert!(told.starts_with("the old cluster can no longer be fenced (no quorum"), "{told}");
    let ahead = Heard { revision: built.revision, ..Heard::default() };
    let told = swap(&w, &ahead, &built, "member.1".into(), "t".to_owned()).unwrap_err();
    assert!(told.starts_with("the cluster has reached revision"), "{told}");
    w.juju.peers.leaving.insert(w.juju.unit.clone());
    assert!(swapped(&w, &built).unwrap_err().starts_with("this unit is being removed"));
    w.leadership = Leadership::Follower;
    assert!(swapped(&w, &built).unwrap_err().starts_with("this unit is not the leader"));
}

#[test]
fn no_restore_begins_beside_that_of_a_former_leader() {
    let mut w = leader(&three());
    w.etcd.alarms = Reading::Known(vec![Alarm::fence(1)]);
    assert!(why_not(&w).unwrap().starts_with("a restore is in progress on etcd/1"));
    w.peers.expected.as_mut().unwrap().remove(&"etcd/1".parse().unwrap());
    assert_eq!(why_not(&w), None);
}

#[test]
fn a_snapshot_above_the_quota_is_refused_with_a_quota_that_works() {
    let (mut w, large) = (leader(&three()), Snapshot { bytes: 2 << 30, ..SMALL });
    // No hook rewrites the configuration of this server.
    w.etcd.own_server = OwnServer::Silent("it waits for its quorum".into());
    without_quorum(&mut w);
    let told = plan(&w, &Heard::default(), large).unwrap_err();
    let advised = told.split_once("juju config etcd quota_backend_bytes=").unwrap().1.split(',').next();
    w.options.as_mut().unwrap().quota_backend_bytes = advised.unwrap().parse().unwrap();
    assert_eq!(plan(&w, &Heard::default(), large).unwrap().quota, 3136 << 20);
    assert_eq!(
        Some(planned(&w).unwrap().config.as_str()),
        w.host.config_text(),
        "a small one changes nothing"
    );
}

#[test]
fn the_restored_revision_is_above_the_snapshots_own() {
    let w = leader(&three());
    let from =
        |revision| plan(&w, &Heard::default(), Snapshot { revision, ..SMALL }).map(|plan| plan.revision);
    assert_eq!(from(4_000_000_000_000_000), Ok(4_000_001_000_000_000));
    assert!(from(i64::MAX - 5).unwrap_err().starts_with("the snapshot is damaged"));
}
