//! What a member does when its storage is detached, and when the detaching hook fails.

use std::path::PathBuf;

use super::super::tests::{detaching, gets_data_of_another, mount, owner, settled_there, told};
use super::*;
use crate::decide::{next, why_hook_fails};
use crate::rig::worlds::{converge_files, member, reason_of, settled, three};
use crate::world::{Leadership, Membership, Place, Volume};

fn fails(w: &World) -> Option<String> {
    why_hook_fails(w, &reason_of(next(w)))
}

#[test]
fn detaching_storage_leaves_the_member_running() {
    let mut w = settled_there();
    w.event = Event::Detaching("data-storage-detaching".into());
    w.storage = None;
    assert!(matches!(next(&w), Next::Do(Step::MoveData { to: DATA, .. })));
    let mut back = w.clone();
    back.host.disk.place = Place::whole(DATA);
    back.host.disk.root_data = Data::Present;
    assert_eq!(next(&back), aside(SetAside::ElsewhereNow, paths::STORAGE_DATA));
    mount(&mut back, Data::Empty, owner("etcd/0", 3));
    back.storage = None;
    assert_eq!(next(&back), Next::Do(Step::UnmountStorage));
    back.host.disk.volume = Volume::default();
    converge_files(&mut back);
    assert_eq!(told(&back), "active Healthy with 3 known peers");
    w.attempts.failed.insert(StepKind::MoveData, "no space".into());
    assert_eq!(next(&w), Next::Do(Step::StopService));
    w.host.server.service = Service::Stopped;
    w.etcd.own_server = OwnServer::Down;
    assert_eq!(next(&w), Next::Do(Step::UnmountStorage));
    w.host.disk.volume = Volume::default();
    assert!(
        told(&w).starts_with("blocked etcd's data is on storage that was detached (no space)"),
        "{}",
        told(&w)
    );
}

/// Juju stores the cluster's id only if this hook succeeds.
#[test]
fn a_restored_member_moves_back_before_its_restore_is_published() {
    let mut w = detaching(&three()[..1]);
    let journal = r#"{"phase": "restored", "kept": "k", "old_cluster": null, "token": "t"}"#;
    (w.host.member.restore, w.leadership) =
        (serde_json::from_str(journal).unwrap(), crate::world::Leadership::Leader);
    w.peers.cluster.cluster = None;
    assert!(matches!(next(&w), Next::Do(Step::MoveData { to: DATA, .. })), "{:?}", next(&w));
}

#[test]
fn a_rollback_after_that_move_sets_aside_the_restored_data_where_it_is_now() {
    let kept_in = |directory: &str| PathBuf::from(directory).join("member.before");
    let mut w = detaching(&three());
    let journal = serde_json::json!({
        "phase": "restored", "kept": kept_in(paths::STORAGE_DATA), "restored": "bad", "token": "t"
    });
    w.host.member.restore = serde_json::from_value(journal).unwrap();
    w.leadership = Leadership::Follower;
    let undone = |w: &World| match next(w) {
        Next::Do(Step::UndoRestore(journal)) => (journal.kept, journal.from_nothing),
        other => panic!("{other:?}"),
    };
    assert_eq!(undone(&w), (kept_in(paths::STORAGE_DATA), false));
    (w.host.disk.place, w.host.disk.root_data) = (Place::whole(DATA), Data::Present);
    assert_eq!(next(&w), aside(SetAside::ElsewhereNow, paths::STORAGE_DATA), "killed right after the move");
    mount(&mut w, Data::Empty, owner("etcd/0", 3));
    w.storage = None;
    assert_eq!(undone(&w), (kept_in(DATA), true));
    w.event = Event::Leaving("stop".into());
    assert_eq!(undone(&w), (kept_in(DATA), true), "a departing unit");
}

#[test]
fn a_killed_move_back_starts_etcd_first() {
    let mut w = detaching(&three());
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Stopped;
    assert_eq!(next(&w), Next::Do(Step::StartService));
    let mut removed = w.clone();
    let others = three().into_iter().filter(|member| member.name != w.member_name());
    removed.etcd.membership = crate::world::Membership::Confirmed(others.collect());
    assert_eq!(next(&removed), Next::Do(Step::UnmountStorage), "a removed member is not started");
    w.attempts.failed.insert(StepKind::StartService, "it ends".into());
    assert_eq!(next(&w), Next::Do(Step::UnmountStorage), "the others can do without it");
    let mut w = gets_data_of_another(3);
    w.event = Event::Detaching("data-storage-detaching".into());
    w.storage = None;
    assert_eq!(next(&w), Next::Do(Step::UnmountStorage), "another member's data is not started");
}

#[test]
fn the_hook_fails_while_the_storage_is_in_use() {
    let mut w = detaching(&three());
    w.etcd.own_server = OwnServer::Silent("no raft leader".into());
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    assert!(matches!(next(&w), Next::Wait(Waiting::Start(_))));
    assert!(fails(&w).unwrap().ends_with("juju resolved --no-retry etcd/0"), "{:?}", fails(&w));
    w.attempts.run_age_s = 60;
    assert!(
        fails(&w)
            .unwrap()
            .contains("there is no quorum to confirm that the cluster can do without this member"),
        "{:?}",
        fails(&w)
    );
    w.etcd.membership = Membership::Confirmed(three());
    assert_eq!(next(&w), Next::Do(Step::StopService), "they can do without it");
    // What cannot be unmounted.
    let mut w = settled(0, &three());
    w.event = Event::Detaching("data-storage-detaching".into());
    mount(&mut w, Data::Empty, owner("etcd/0", 3));
    w.storage = None;
    w.attempts.failed.insert(StepKind::UnmountStorage, "target is busy".into());
    assert!(
        fails(&w).unwrap().contains(
            "target is busy; stop the program that is using it (find it with fuser -vm /media/etcd"
        )
    );
    w.event = Event::Look("config-changed".into());
    assert_eq!(fails(&w), None, "any other hook");
    w.attempts.failed.clear();
    assert_eq!(next(&w), Next::Do(Step::UnmountStorage), "it is tried again");
    w.host.disk.volume.unit = None;
    w.event = Event::Detaching("data-storage-detaching".into());
    w.host.disk.volume.rules = None;
    assert_eq!(fails(&w), None, "what others mount there is theirs");
}

#[test]
fn data_that_cannot_move_stays_where_the_quorum_needs_it() {
    let alone = [member(0, false)];
    let mut w = detaching(&alone);
    assert!(matches!(next(&w), Next::Do(Step::MoveData { .. })));
    w.attempts.failed.insert(StepKind::MoveData, "no space".into());
    let told = "no space; only 0 of the other 0 voting members passed the health check, but a quorum needs 1";
    assert!(fails(&w).unwrap().contains(told), "{:?}", fails(&w));
    let mut w = detaching(&three());
    w.attempts.failed.insert(StepKind::MoveData, "waiting for etcd/1 to finish".into());
    w.attempts.refused.insert(StepKind::MoveData);
    assert!(fails(&w).unwrap().contains("waiting for etcd/1 to finish"), "it gets its turn");
    w.attempts.refused.clear();
    assert_eq!(next(&w), Next::Do(Step::StopService));
    w.etcd
        .health
        .insert(etcd_charm_ports::etcd::MemberId(101), crate::world::Health::Unhealthy("stopped".into()));
    assert!(fails(&w).unwrap().contains("only 1 of the other 2 voting members passed the health check"));
    let mut w = detaching(&three());
    let serde_json::Value::Object(values) = serde_json::json!({"port": 0}) else { panic!() };
    w.options = crate::options::Options::parse(&values);
    assert!(fails(&w).unwrap().contains("port: 0 is not a port"), "a typo must not cost a member");
}

#[test]
fn a_departing_members_storage_stays_while_the_quorum_needs_it() {
    let mut w = detaching(&three());
    w.event = Event::Leaving("data-storage-detaching".into());
    w.juju.peers.leaving.insert(w.juju.unit.clone());
    w.etcd
        .health
        .insert(etcd_charm_ports::etcd::MemberId(102), crate::world::Health::Unhealthy("gone".into()));
    w.attempts.run_age_s = 60;
    assert!(matches!(next(&w), Next::Wait(Waiting::Leave(_))));
    assert!(
        fails(&w).unwrap().contains("Leaving: only 1 of the other 2 voting members passed the health check")
    );
    // Its unit is gone too, and no other hook of a leader that waits here would remove that member.
    w.leadership = Leadership::Leader;
    w.peers.expected.as_mut().unwrap().remove(&"etcd/2".parse().unwrap());
    assert!(matches!(next(&w), Next::Do(Step::RemoveMember { member, .. }) if member.0 == 102));
    // The whole application is removed.
    w.leadership = Leadership::Follower;
    w.peers.leaving = w.peers.expected.clone().unwrap();
    assert_eq!(next(&w), Next::Do(Step::StopService));
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    assert_eq!(next(&w), Next::Do(Step::StopService));
    w.attempts.run_age_s = 0;
    assert!(matches!(next(&w), Next::Wait(Waiting::Leave(_))), "the others may still remove it");
    w.etcd.own_server = OwnServer::Silent("no raft leader".into());
    assert!(matches!(next(&w), Next::Wait(Waiting::Leave(_))), "it may be needed in a moment");
}
