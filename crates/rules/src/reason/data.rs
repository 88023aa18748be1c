//! Reasons about data and storage.

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::paths::{COMMON, DATA, STORAGE};

use super::phrases::AGAIN;
use super::table::reasons;
use crate::remedy::Advice;
use crate::world::Deleted;

reasons! {
    /// What is wrong with this unit's data, or with its storage.
    pub enum DataReason;

    DeviceNotOurs { id: String = "data/0", path: String = "/dev/sdb", what: String, remedy: String }
        Blocked: "storage {id} ({path}) holds {what} and was not touched: detach it; {remedy}to erase it: \
            blkdiscard -z {path}",
        short: "storage {id} ({path}) holds {what} and was not touched"
            | "storage {id} holds other data and was not touched",
        help: "See [how the charm handles a storage device](machines.md#how-the-charm-handles-a-storage-device).";
    StorageUnusable { id: String = "data/0", how: &'static str = "used", why: String }
        Blocked: "storage {id} cannot be {how}: {why}; detach it (juju detach-storage {id}), or {AGAIN}",
        short: "storage {id} cannot be {how}: {why}" | "storage {id} cannot be {how}",
        help: "The storage cannot be found, formatted or mounted. If the status says `cannot be read`, the storage \
            is mounted but unreadable.";
    Attaching { id: String = "data/0" }
        Waiting: "Juju is attaching storage {id}: see juju storage",
        help: "A member that is serving keeps serving, and moves its data to the storage once it is attached. A new \
            unit does not start etcd until then. If the status persists, `juju storage` shows the cloud's error.";
    DeviceMissing { id: String = "data/0" }
        Blocked: "etcd's data is on storage, but the device of {id} is missing: see juju storage, and reconnect \
            the volume in the cloud, or replace this unit",
        short: "etcd's data is on storage, but the device of {id} is missing",
        next: "see juju storage",
        help: "Juju lists the storage, but reports no device for it. The charm does not start etcd without its data. \
            After `juju attach-storage`, the status ends when Juju has attached the device.";
    MountPointTaken { id: String = "data/0", source: String = "/dev/sdc" }
        Blocked: "storage {id} cannot be used: {source} is mounted at {STORAGE}: unmount it",
        short: "storage {id} cannot be used: another device is mounted at {STORAGE}",
        help: "";
    StorageUnwritable { id: String = "data/0", error: String }
        Blocked: "storage {id} cannot be written: {error}; {AGAIN}",
        short: "storage {id} cannot be written: {error}" | "storage {id} cannot be written",
        help: "The storage is full or read-only.";
    NotAttached { unit: UnitName = "etcd/0" }
        Blocked: "etcd's data is on storage that is not attached: attach it again (juju attach-storage \
            {unit} ID), or replace this unit",
        short: "etcd's data is on storage that is not attached",
        next: "attach it again with juju attach-storage",
        help: "`juju storage` lists the storage IDs.";
    Detached { why: String, unit: UnitName = "etcd/0" }
        Blocked: "etcd's data is on storage that was detached{why}: attach it again (juju attach-storage \
            {unit} ID), or replace this unit",
        short: "etcd's data is on storage that was detached",
        next: "attach it again with juju attach-storage",
        help: "`juju storage` lists the storage IDs.";
    AnotherDevice { id: String = "data/0" }
        Blocked: "storage {id} does not have etcd's data: attach the storage that does, or replace this \
            unit",
        help: "A different device was attached. The charm has not changed anything on it.";
    NotMovedToStorage { id: String = "data/0", error: String }
        Blocked: "etcd's data was not moved to storage {id}: {error}; {AGAIN}",
        short: "etcd's data was not moved to storage {id}: {error}"
            | "etcd's data was not moved to storage {id}",
        help: "etcd keeps running with its data in the old location.";
    MayBeNeeded { id: String = "data/0", whose: String = "etcd/0", size: String = " (from a cluster of 3)" }
        Blocked: "storage {id} holds data of {whose}{size}, and without a quorum the charm cannot tell \
            whether that data is needed: bring the other members back, or detach the storage (juju \
            detach-storage {id})",
        short: "storage {id} holds data that the cluster may need, and there is no quorum",
        next: "bring the other members back",
        help: "The storage contains the data of an earlier unit, which may include writes that no other member has. \
            Writes could be lost if the charm started etcd on this data, or if it moved the data aside. Bring the \
            other members back, or [decide what to do with the \
            data](../how-to/use-storage.md#storage-with-a-previous-units-data).";
    RestoredByHand { cluster: String = "cdf818194e3a8c32", alternative: String = "", first: String = "", unit: UnitName = "etcd/0" }
        Blocked: "etcd was restored by hand (cluster {cluster}), and the charm neither manages it nor backs \
            it up. {alternative}To keep the restored data, stop all clients, {first}then follow the \
            instructions in the field named next in the output of: juju run {unit} snapshot --wait=30m",
        short: "etcd was restored by hand, and the charm neither manages it nor backs it up",
        help: "This unit's data has a new cluster ID, as happens after `etcdutl snapshot restore`. The charm leaves \
            etcd unchanged. If the previous cluster still has a quorum, the status also says how to rejoin that \
            cluster. [Save a snapshot and restore it](../how-to/restore-after-a-disaster.md#after-a-restore-with-etcdutl).";
    NotCleared { error: String }
        Blocked: "The etcd of an earlier unit cannot be removed from this machine: {error}; {AGAIN}",
        short: "The etcd of an earlier unit cannot be removed from this machine",
        help: "A previous unit left etcd installed on this machine. This unit removes that installation in order to \
            install the etcd that its own options specify. No data is changed.";
    StillInUse { error: String }
        Blocked: "Storage cannot be unmounted: {error}; stop the program that is using it (find it with \
            fuser -vm {STORAGE})",
        short: "Storage cannot be unmounted",
        next: "find the program that uses it with fuser -vm {STORAGE}",
        help: "";
    NotMovedOffStorage { why: String }
        Blocked: "etcd's data cannot be moved off its storage: {why}",
        short: "etcd's data cannot be moved off its storage",
        help: "The storage is being detached, but the cluster needs this member, or the machine's own disk does not \
            have enough free space. etcd keeps running. See [detach \
            storage](../how-to/use-storage.md#detach-storage).";
    Damaged { damage: String, why: Advice }
        Blocked: "Data directory is damaged, {damage}: etcd cannot start; {why}; keep the disk",
        short_from: why.short("Data directory is damaged, so etcd cannot start"),
        help: "The write-ahead log or the database is missing or damaged. The charm cannot replace the member, \
            either because the other members have no quorum or because it already replaced this unit's member less \
            than a day ago. See [a member with damaged \
            data](../how-to/replace-a-lost-machine.md#a-member-whose-data-is-damaged).";

    Deleted { what: Deleted = "a write-ahead log file (member/wal)", remedy: Advice }
        Blocked: "Do not restart etcd or this machine: {what} was deleted, and only the running etcd still has it; \
            {remedy}",
        short: "Do not restart etcd or this machine: {what} was deleted"
            | "Do not restart etcd or this machine: some of etcd's files were deleted",
        help: "etcd is still serving, but would not be able to start again if it stopped, so the charm does not \
            restart it. If the database was deleted, the charm rewrites it automatically. If other files were \
            deleted, the charm replaces the member, provided that the cluster has at least three members and all are \
            healthy. See [deleted files](../how-to/replace-a-lost-machine.md#deleted-data-files).";

    SetBack { sign: String = "it is from before etcd/1 joined", why: Advice }
        Blocked: "This unit's data was set back, {sign}: etcd stays stopped; {why}",
        short_from: why.short("This unit's data was set back, so etcd stays stopped"),
        help: "The machine or its disk was reverted to an earlier state, such as a VM snapshot, and the other \
            members cannot replace this unit's member yet. See [a reverted \
            machine](../how-to/replace-a-lost-machine.md#a-machine-that-was-reverted-to-an-earlier-state).";
    Unreadable { why: String }
        Blocked: "Data directory cannot be read: {why}; etcd stays stopped: check the disk",
        short: "Data directory cannot be read: {why}" | "Data directory cannot be read, so etcd stays stopped",
        next: "check the disk",
        help: "The disk is not responding, or something other than the data directory is at that path.";
    NoRoomToJoin { shortage: String = "1458 MiB are needed in /var/snap/etcd/current, but only 1024 MiB are free" }
        Blocked: "No room to join the cluster: {shortage}; free some space, or run the remove-old-data \
            action",
        short: "No room to join the cluster",
        next: "free some disk space, or run the remove-old-data action",
        help: "[Free some disk space](machines.md#free-disk-space).";
    PlaceUnknown { key: &'static str = "data-dir", usual: String = "/var/snap/etcd/current" }
        Blocked: "{COMMON}/etcd.conf.yml has lost {key}, so etcd is not started: set {key} in that file to \
            the directory that etcd last used, which is {usual} unless you moved it",
        short: "{COMMON}/etcd.conf.yml has lost {key}, so etcd is not started",
        help: "The setting's name is misspelled, or the file was emptied, truncated or deleted. The charm does not \
            fall back to the default directory, which may hold an old copy of the data. The next hook will write the \
            rest of the file.";
    NothingThere { place: String = "/srv/etcd" }
        Blocked: "etcd.conf.yml says that etcd's data is in {place}, but nothing is there: mount it or \
            restore the data there; if the data is lost for good, remove this unit and add another",
        short: "etcd.conf.yml says that etcd's data is in {place}, but nothing is there"
            | "etcd.conf.yml says that etcd's data is in a directory that is empty",
        help: "The file specifies a custom `data-dir` or `wal-dir`, and that directory is empty or not mounted. \
            [Stop the charm's repairs](../how-to/reboot.md#work-on-etcds-files) before you copy data there.";
    OnlyInUsualPlace { place: String = "/srv/etcd", keys: &'static str = "data-dir" }
        Blocked: "etcd.conf.yml says that etcd's data is in {place}, but nothing is there, while {DATA} \
            holds data: move the data to the configured location, or correct {keys} in etcd.conf.yml",
        short: "etcd.conf.yml says that etcd's data is in {place}, but it is in the default directory"
            | "etcd.conf.yml says that etcd's data is in a directory that is empty",
        help: "[Stop the charm's repairs](../how-to/reboot.md#work-on-etcds-files) before you move the data.";
    NewerInUsualPlace { place: String = "/srv/etcd", keys: &'static str = "data-dir" }
        Blocked: "etcd.conf.yml says that etcd's data is in {place}, but the data in {DATA} is newer: etcd \
            stays stopped; correct {keys} in etcd.conf.yml, or move {DATA}/member away",
        short: "etcd.conf.yml says that etcd's data is in {place}, but newer data is elsewhere"
            | "etcd.conf.yml says that etcd's data is in one directory, but another has newer data",
        help: "[Stop the charm's repairs](../how-to/reboot.md#work-on-etcds-files) before you move the data.";
    NotMovedHome { place: String = "/srv/etcd", why: String }
        Blocked: "etcd's data is in {place} and was not moved to {DATA}: {why}; {AGAIN}",
        short: "etcd's data is in {place} and was not moved to {DATA}" | "etcd's data was not moved to {DATA}",
        help: "etcd is serving from the directory that its configuration file specifies. The charm normally keeps \
            the data in its default directory, but could not move it there. If disk space is short, free some or \
            [add storage](../how-to/use-storage.md).";
    NotMovedHomeYet { place: String = "/srv/etcd", why: String }
        Waiting: "etcd's data is in {place} and was not moved to {DATA}: {why}",
        short: "etcd's data is in {place} and was not moved to {DATA} yet"
            | "etcd's data was not moved to {DATA} yet",
        help: "Moving the data requires a restart of etcd, which is not possible yet.";
    Foreign {
        place: String = "/var/snap/etcd/current", whose: String, unit: UnitName = "etcd/0", data: String
    }
        Blocked: "{place} holds data of {whose}: it is not started; remove this unit, or to start without \
            that data: juju exec --unit {unit} 'mv {data}/member {data}/member.earlier'",
        short: "{place} holds data of {whose}"
            | "{place} holds data of another owner"
            | "This machine holds etcd data of another owner",
        help: "The data on this machine belongs to another application, or to an earlier deployment of this one. See \
            [machines that already have etcd data](machines.md#machines-that-already-have-etcd-data).";
    ForeignAndRunning {
        place: String = "/var/snap/etcd/current", whose: String, unit: UnitName = "etcd/0", data: String,
        service: &'static str
    }
        Blocked: "{place} holds data of {whose}: it is not touched; remove this unit, or to start without \
            that data: juju exec --unit {unit} 'systemctl disable --now {service} && mv {data}/member \
            {data}/member.earlier'",
        short: "{place} holds data of {whose}"
            | "{place} holds data of another owner"
            | "This machine holds etcd data of another owner",
        help: "See [machines that already have etcd data](machines.md#machines-that-already-have-etcd-data).";
    Lost { id: MemberId, why: Advice }
        Blocked: "Data of member {id} is lost, and the member cannot be replaced: {why}",
        short_from: why.short(&format!("Data of member {id} is lost")),
        help: "Either the other members would lose their quorum if this member were replaced, or it was already \
            replaced less than a day ago. Bring the other members back. If the status says so, remove this unit and \
            add another.";
}
