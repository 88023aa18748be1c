//! Devices, the owners of the data on them, and what happens when they come and go.

use std::path::PathBuf;

use etcd_charm_ports::juju::StatusKind;
use etcd_charm_ports::paths;

use super::*;
use crate::decide::{Next, next};
use crate::reason::AGAIN;
use crate::rig::worlds::{CLUSTER, converge_files, done, member, ready, settled, three};
use crate::step::StepKind;
use crate::world::{Leadership, Mounted, OwnServer, Place, RestartDue, SetAside, Volume};

const UUID: &str = "7e6d-1";
const ID: &str = "data/0";

fn ours(uuid: &str) -> Content {
    Content::FileSystem { kind: "ext4".into(), label: STORAGE_LABEL.into(), uuid: uuid.into() }
}

pub(super) fn attach(w: &mut World, content: Content) {
    let device = Device { path: PathBuf::from("/dev/sdb"), number: (8, 16), content };
    w.storage = Some(Attached { id: ID.into(), device: AttachedDevice::Known(device) });
}

/// Mounted and guarded, with this content.
pub(super) fn mount(w: &mut World, data: Data, owner: Option<Owner>) {
    attach(w, ours(UUID));
    w.host.disk.volume = Volume {
        mounted: Some(Mounted {
            number: (8, 16),
            source: "/dev/sdb".into(),
            inside: Reading::Known(Inside { data, owner }),
        }),
        unit: Some(MountUnit::new(STORAGE).text(UNIT, UUID)),
        rules: Some(RULES.into()),
        ..Volume::default()
    };
}

pub(super) fn owner(unit: &str, voters: usize) -> Option<Owner> {
    Some(Owner {
        unit: unit.into(),
        model: "m".into(),
        relation: "cluster:0".parse().ok(),
        cluster: Some(CLUSTER),
        voters: Some(voters),
    })
}

/// A new unit whose data directory is on storage with data of `etcd/0`.
pub(super) fn gets_data_of_another(voters: usize) -> World {
    let mut w = ready(3);
    mount(&mut w, Data::Present, owner("etcd/0", voters));
    w.host.disk.place = Place::whole(paths::STORAGE_DATA);
    w.host.disk.data = Data::Present;
    w
}

/// A settled member with its data on the storage.
pub(super) fn settled_there() -> World {
    let mut w = settled(0, &three());
    mount(&mut w, Data::Present, owner("etcd/0", 3));
    w.host.disk.place = Place::whole(paths::STORAGE_DATA);
    converge_files(&mut w);
    w
}

/// A settled member whose storage is being detached. `members`: the whole cluster.
pub(super) fn detaching(members: &[etcd_charm_ports::etcd::Member]) -> World {
    let mut w = settled(0, members);
    mount(&mut w, Data::Present, owner("etcd/0", members.len()));
    w.host.disk.place = Place::whole(paths::STORAGE_DATA);
    converge_files(&mut w);
    w.event = Event::Detaching("data-storage-detaching".into());
    w.storage = None;
    w
}

pub(super) fn told(w: &World) -> String {
    done(next(w)).to_string()
}

#[test]
fn only_empty_devices_are_formatted_and_only_the_charms_file_systems_mounted() {
    let format = Next::Do(Step::FormatStorage { id: ID.into(), device: "/dev/sdb".into() });
    let mut w = ready(0);
    attach(&mut w, Content::Blank);
    assert_eq!(next(&w), format);
    attach(&mut w, Content::Unrecognized);
    assert!(told(&w).starts_with("blocked storage data/0 (/dev/sdb) holds unknown data and was not touched"));
    for another in ["data/9 m", "data/0 n"] {
        w.host.disk.volume.formatting = Some(another.into());
        assert_ne!(next(&w), format, "another storage was being formatted");
    }
    w.host.disk.volume.formatting = Some("data/0 m".into());
    assert_eq!(next(&w), format);
    attach(&mut w, ours(UUID));
    assert!(matches!(next(&w), Next::Do(Step::MountStorage { unit, .. }) if unit.contains(UUID)));
    let ext4 =
        |label: &str| Content::FileSystem { kind: "ext4".into(), label: label.into(), uuid: UUID.into() };
    let xfs = Content::FileSystem { kind: "xfs".into(), label: STORAGE_LABEL.into(), uuid: UUID.into() };
    let others =
        ["LVM2_member", "crypto_LUKS", "partition table gpt"].map(|what| Content::Other(what.into()));
    for content in others.into_iter().chain([ext4(""), ext4("backup"), xfs]) {
        attach(&mut w, content.clone());
        assert!(
            told(&w).starts_with("blocked storage data/0 (/dev/sdb) holds "),
            "{content:?}: {}",
            told(&w)
        );
    }
    w.storage =
        Some(Attached { id: ID.into(), device: AttachedDevice::Unknown("cannot find /dev/sdb".into()) });
    assert_eq!(
        told(&w),
        format!(
            "blocked storage data/0 cannot be used: cannot find /dev/sdb; detach it (juju detach-storage data/0), or {AGAIN}"
        )
    );
}

#[test]
fn storage_without_a_device_is_awaited_unless_it_has_the_data() {
    let without_device = |mut w: World| {
        w.storage = Some(Attached { id: ID.into(), device: AttachedDevice::NotProvisioned });
        w
    };
    let attaching = "waiting Juju is attaching storage data/0: see juju storage";
    assert_eq!(told(&without_device(ready(0))), attaching, "a new unit does not start elsewhere");
    assert_eq!(told(&without_device(settled(0, &three()))), attaching, "a member keeps serving");
    let missing = "blocked etcd's data is on storage, but the device of data/0 is missing";
    let mut w = without_device(settled_there());
    assert!(told(&w).starts_with(missing), "{}", told(&w));
    (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
    (w.host.disk.volume.mounted, w.host.disk.data) = (None, Data::Empty);
    assert!(told(&w).starts_with(missing), "{}", told(&w));
}

/// As the Python charm left it: mounted, with an unlabelled file system.
#[test]
fn an_already_mounted_file_system_is_adopted_and_remembered() {
    let file_system = |kind: &str, label: &str| Content::FileSystem {
        kind: kind.into(),
        label: label.into(),
        uuid: UUID.into(),
    };
    for (kind, label, gets_one) in [("ext4", "", true), ("ext4", "theirs", false), ("xfs", "", false)] {
        let mut w = settled(0, &three());
        mount(&mut w, Data::Empty, owner("etcd/0", 3));
        attach(&mut w, file_system(kind, label));
        let adopt = Step::AdoptStorage { device: "/dev/sdb".into(), uuid: UUID.into(), label: gets_one };
        assert_eq!(next(&w), Next::Do(adopt), "{kind} {label}");
        w.host.disk.volume.adopted.insert(UUID.into());
        assert!(matches!(next(&w), Next::Do(Step::MoveData { .. })), "{kind} {label}");
        // Detached and attached again, with its mount unit.
        w.host.disk.volume = Volume { adopted: w.host.disk.volume.adopted, ..Volume::default() };
        assert!(matches!(next(&w), Next::Do(Step::MountStorage { .. })), "{kind} {label}");
        // Adopted by a revision that recorded nothing: only its mount unit names it.
        w.host.disk.volume =
            Volume { unit: Some(MountUnit::new(STORAGE).text(UNIT, UUID)), ..Volume::default() };
        assert!(matches!(next(&w), Next::Do(Step::MountStorage { .. })), "{kind} {label}");
        w.host.disk.volume = Volume::default();
        assert!(told(&w).contains("was not touched"), "{kind} {label}: {}", told(&w));
    }
}

#[test]
fn a_running_member_continues_beside_an_unusable_device_and_says_so() {
    let mut w = settled(0, &three());
    attach(&mut w, Content::Other("LVM2_member".into()));
    assert!(told(&w).starts_with("blocked storage data/0 (/dev/sdb) holds LVM2_member"), "{}", told(&w));
    w.host.server.service = Service::Stopped;
    w.etcd.own_server = OwnServer::Down;
    assert_eq!(next(&w), Next::Do(Step::StartService), "its data is elsewhere");
    w.host.disk.volume.rules = Some(RULES.into());
    assert_eq!(next(&w), Next::Do(Step::UnmountStorage), "the old rules would keep etcd from starting");
}

#[test]
fn without_its_storage_a_member_is_not_started() {
    let mut w = settled_there();
    assert_eq!(told(&w), "active Healthy with 3 known peers");
    w.host.disk.volume.mounted = None;
    w.host.disk.data = Data::Empty;
    w.host.server.service = Service::Stopped;
    w.etcd.own_server = OwnServer::Down;
    assert!(matches!(next(&w), Next::Do(Step::MountStorage { .. })));
    let mut leaving = w.clone();
    leaving.event = Event::Leaving("stop".into());
    leaving.etcd.membership = Membership::NobodyToAsk;
    assert!(matches!(next(&leaving), Next::Do(Step::MountStorage { .. })), "others may need its data");
    for wrong in [Content::Blank, Content::Noise, Content::Unrecognized, ours("another")] {
        attach(&mut w, wrong);
        assert!(told(&w).starts_with("blocked storage data/0 does not have etcd's data"), "{}", told(&w));
    }
    w.storage = None;
    assert!(told(&w).starts_with("blocked etcd's data is on storage that is not attached"), "{}", told(&w));
}

#[test]
fn a_settled_member_moves_its_data_once_and_cleans_up() {
    let mut w = settled(0, &three());
    w.host.disk.root_data = Data::Present;
    mount(&mut w, Data::Empty, None);
    assert!(matches!(next(&w), Next::Do(Step::ClaimStorage(new)) if new.unit == "etcd/0"));
    mount(&mut w, Data::Empty, owner("etcd/0", 3));
    let Next::Do(Step::MoveData { to, settings, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
    assert_eq!((to, settings.data_dir.as_str()), (paths::STORAGE_DATA, paths::STORAGE_DATA));
    w.attempts.failed.insert(StepKind::MoveData, "no space".into());
    assert_eq!(told(&w), format!("blocked etcd's data was not moved to storage data/0: no space; {AGAIN}"));
    w.attempts.failed.clear();
    mount(&mut w, Data::Present, owner("etcd/0", 3));
    let unfinished = aside(SetAside::Unfinished, paths::STORAGE_DATA);
    assert_eq!(next(&w), unfinished, "killed before etcd's file named the new place");
    let mut w = settled_there();
    w.host.disk.root_data = Data::Present;
    assert_eq!(next(&w), aside(SetAside::ElsewhereNow, DATA));
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Stopped;
    assert_eq!(next(&w), Next::Do(Step::StartService), "not before it has served from there");
}

#[test]
fn a_killed_move_starts_etcd_first() {
    let mut w = settled(0, &three());
    mount(&mut w, Data::Empty, owner("etcd/0", 3));
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Stopped;
    assert_eq!(next(&w), Next::Do(Step::StartService));
}

#[test]
fn another_members_data_is_set_aside_only_with_a_confirmed_quorum() {
    let mut w = gets_data_of_another(3);
    w.peers.cluster.cluster = Some(CLUSTER);
    w.etcd.membership = Membership::Confirmed(three());
    assert_eq!(next(&w), aside(SetAside::OfAnother, paths::STORAGE_DATA));
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
    let question = "blocked storage data/0 holds data of etcd/0 (from a cluster of 3), and without a quorum \
        the charm cannot tell whether that data is needed";
    assert!(told(&w).starts_with(question), "{}", told(&w));
    w.etcd.membership = Membership::NobodyToAsk;
    assert!(told(&w).starts_with(question), "{}", told(&w));
}

/// Juju 4.0.1 numbers the units of a new application from 0 again.
#[test]
fn data_of_an_earlier_unit_with_the_same_name_is_not_started() {
    let mut w = gets_data_of_another(3);
    let earlier = Owner { relation: "cluster:7".parse().ok(), ..owner("etcd/3", 3).unwrap() };
    mount(&mut w, Data::Present, Some(earlier));
    w.peers.cluster.bootstrap_unit = "etcd/0".parse().ok();
    assert_eq!(told(&w), "waiting Waiting for etcd/0 to start the cluster");
    w.peers.cluster.cluster = Some(CLUSTER);
    assert!(told(&w).starts_with("blocked storage data/0 holds data of an earlier etcd/3 (from a cluster "));
    w.etcd.membership = Membership::Confirmed(three());
    assert_eq!(next(&w), aside(SetAside::OfAnother, paths::STORAGE_DATA));
}

#[test]
fn the_last_copy_of_the_data_is_served() {
    let mut w = gets_data_of_another(1);
    w.peers.cluster.cluster = Some(CLUSTER);
    assert!(
        matches!(next(&w), Next::Do(Step::ClaimStorage(new)) if new.unit == "etcd/3" && new.voters == Some(1))
    );
    mount(&mut w, Data::Present, owner("etcd/3", 1));
    converge_files(&mut w);
    assert_eq!(next(&w), Next::Do(Step::StartService));
    let config = w.host.config_text().unwrap();
    assert!(config.contains("existing") && config.contains(paths::STORAGE_DATA), "{config}");
}

#[test]
fn the_last_copy_of_another_cluster_is_not_served() {
    let mut w = gets_data_of_another(1);
    w.peers.cluster.cluster = Some(etcd_charm_ports::etcd::ClusterId(0xbad));
    assert_eq!(done(next(&w)).kind, StatusKind::Blocked);
    mount(&mut w, Data::Present, None);
    w.peers.cluster.cluster = Some(CLUSTER);
    assert_eq!(done(next(&w)).kind, StatusKind::Blocked, "nobody knows whose it is");
}

#[test]
fn a_new_application_serves_the_attached_data_instead_of_starting_empty() {
    let mut w = gets_data_of_another(1);
    w.leadership = Leadership::Leader;
    assert_eq!(told(&w), "waiting Preparing to start the cluster");
    w.peers.cluster.bootstrap_unit = "etcd/3".parse().ok();
    w.peers.cluster.token = Some("token".into());
    assert!(matches!(next(&w), Next::Do(Step::ClaimStorage(_))));
    let mut w = gets_data_of_another(2);
    w.peers.cluster.bootstrap_unit = "etcd/3".parse().ok();
    w.peers.cluster.token = Some("token".into());
    assert_eq!(done(next(&w)).kind, StatusKind::Blocked, "there may be another copy");
}

#[test]
fn the_storage_records_the_number_of_voters_and_is_unmounted_last() {
    let mut w = settled_there();
    w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
    assert!(matches!(next(&w), Next::Do(Step::ClaimStorage(new)) if new.voters == Some(2)));
    let alone = [member(0, false)];
    let mut w = settled(0, &alone);
    mount(&mut w, Data::Present, owner("etcd/0", 3));
    w.host.disk.place = Place::whole(paths::STORAGE_DATA);
    w.event = Event::Leaving("data-storage-detaching".into());
    assert!(matches!(next(&w), Next::Do(Step::ClaimStorage(new)) if new.voters == Some(1)));
    mount(&mut w, Data::Present, owner("etcd/0", 1));
    assert_eq!(next(&w), Next::Do(Step::StopService));
    w.host.server.service = Service::Stopped;
    w.etcd.own_server = OwnServer::Down;
    w.etcd.membership = Membership::NobodyToAsk;
    assert_eq!(next(&w), Next::Do(Step::UnmountStorage));
}

#[test]
fn full_storage_neither_holds_up_a_departing_unit_nor_stops_other_rules() {
    let full = |w: &mut World| w.attempts.failed.insert(StepKind::ClaimStorage, "no space".into());
    let blocked = format!("blocked storage data/0 cannot be written: no space; {AGAIN}");
    let mut w = settled(0, &three());
    mount(&mut w, Data::Empty, None);
    full(&mut w);
    assert_eq!(told(&w), blocked, "it has just been attached");
    let mut w = settled_there();
    w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
    full(&mut w);
    assert_eq!(told(&w), blocked);
    w.host.server.restart_due = Some(RestartDue::default());
    assert_eq!(next(&w), Next::Do(Step::RestartService));
    let mut w = detaching(&[member(0, false)]);
    mount(&mut w, Data::Present, owner("etcd/0", 3));
    w.event = Event::Leaving("data-storage-detaching".into());
    full(&mut w);
    assert_eq!(next(&w), Next::Do(Step::StopService), "the application is removed");
}

#[test]
fn a_refresh_removes_the_mounts_dependency_on_a_file_system_check() {
    let mut w = settled(0, &three());
    mount(&mut w, Data::Present, owner("etcd/0", 3));
    w.host.disk.place = Place::whole(paths::STORAGE_DATA);
    let installed = w.host.disk.volume.unit.as_mut().unwrap();
    *installed = installed.replace("[Unit]\n", "[Unit]\nWants=systemd-fsck@sdb.service\n");
    let Next::Do(Step::MountStorage { unit, .. }) = next(&w) else { panic!() };
    assert!(!unit.contains("fsck"), "{unit}");
}
