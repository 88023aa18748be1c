//! Storage `data`: a separate device for etcd's data, attached at deployment or later.
//!
//! - Only an empty device is formatted; `formatting` says which count as empty. Only a file system with the
//!   charm's label is mounted, by UUID. Anything else is left alone and reported.
//! - etcd runs on the storage or, until its data has been moved there, where it was before; never on both. It
//!   requires the mount (`RequiresMountsFor`, and a check right before it starts), so it never starts on the
//!   bare mount point.
//! - Another member's data on it is set aside if a confirmed quorum does not need it, and served if it is
//!   certainly the last copy: its member was the only voter, and no other cluster was started here. Otherwise
//!   an operator decides. Of two copies of one member's data, one is renamed.

mod data;
mod detaching;
mod elsewhere;
mod formatting;
pub(crate) mod growth;
mod joining;

pub(crate) use detaching::{is_in_use, keeps};
pub(crate) use elsewhere::{move_home, move_home_blocker, stays_note, why_not_start, why_place_is_unknown};
use etcd_charm_ports::host::volume::{Content, Device, MountUnit};
use etcd_charm_ports::paths::{self, DATA, STORAGE, STORAGE_LABEL};
pub(crate) use joining::why_no_room_to_join;

use self::data::{aside, is_set_up, move_to, serves};
use super::ownership;
use crate::decide::advice::wording::voters;
use crate::decide::members::membership;
use crate::decide::{Next, Waiting};
use crate::event::Event;
use crate::reason::{DataReason, Reason};
use crate::step::{Step, StepKind};
use crate::world::{
    Attached, AttachedDevice, Data, Inside, Membership, Owner, Reading, Service, SetAside, World,
};

/// Prevents etcd from starting without its storage.
const RULES: &str = include_str!("../../../../../templates/storage.conf");
const UNIT: &str = include_str!("../../../../../templates/media-etcd.mount");

/// What is left to do before the attached device can be used; or why it cannot be used, and what to do.
type Use = Result<Option<Step>, DataReason>;

/// Formats, mounts, guards and grows the device. A running member does not wait for it.
pub(crate) fn prepare_device(w: &World) -> Option<Next> {
    if let Event::Detaching(_) = w.event {
        return detaching::give_back(w);
    }
    match device(w) {
        Ok(step) => step.map(Next::Do).or_else(|| growth::grow(w)),
        Err(why) if needs_it(w) => Some(Next::done(why)),
        // A member whose data was never moved there must not depend on unusable storage.
        Err(_)
            if is_set_up(w) && w.host.disk.volume.mounted.is_none() && !w.host.disk.place.is_on_storage() =>
        {
            Next::unless_failed(w, Step::UnmountStorage)
        }
        Err(_) => None,
    }
}

/// The data on the storage: its owner, and leftovers of moves.
pub(crate) fn claim_and_clean_up(w: &World) -> Option<Next> {
    let Some((attached, inside)) = usable(w) else { return exchanged(w) };
    let owner = inside.owner.as_ref();
    let is_own = owner.is_some_and(|owner| ownership::is_mine_on_storage(w, owner));
    // The owner file is lost, or the Python charm wrote none, but etcd's configuration shows that the data
    // is this member's.
    let is_adopted = owner.is_none() && w.host.server.config.is_some() && w.host.disk.place.is_on_storage();
    if !is_own && !is_adopted && inside.data != Data::Empty {
        return foreign(w, attached, owner.cloned().unwrap_or_default());
    }
    if !is_own {
        let goes_on = w.attempts.failed(StepKind::ClaimStorage).is_some() && !needs_it(w);
        return (!goes_on).then(|| Next::Do(Step::ClaimStorage(claim(w, Owner::default()))));
    }
    if let Some(adopt) = adopt(w, attached) {
        return Some(adopt);
    }
    if w.host.disk.place.is_on_storage() {
        // Once the server has served from its storage, the old copy is only in the way.
        let is_in_the_way = serves(w) && w.host.disk.root_data != Data::Empty;
        return record(w, inside).or_else(|| is_in_the_way.then(|| aside(SetAside::ElsewhereNow, DATA)));
    }
    // Left behind by a move that was interrupted.
    (inside.data != Data::Empty && w.host.disk.data == Data::Present)
        .then(|| aside(SetAside::Unfinished, paths::STORAGE_DATA))
}

/// Another unit's storage was attached while this unit was restoring.
fn exchanged(w: &World) -> Option<Next> {
    let (_, attached) = (w.host.member.restore.as_ref()?, w.storage.as_ref()?);
    let inside = w.host.disk.volume.mounted.as_ref()?.inside.known()?;
    let is_foreign = inside.owner.as_ref().is_some_and(|owner| !ownership::is_mine_on_storage(w, owner));
    (w.host.disk.place.is_on_storage() && is_foreign && inside.data != Data::Empty)
        .then(|| Next::done(another_device(&attached.id)))
}

/// A file system that was mounted here before this charm took over is recorded as the charm's, so that it is
/// recognized without its mount.
fn adopt(w: &World, attached: &Attached) -> Option<Next> {
    let device = attached.device.known()?;
    let Content::FileSystem { kind, label, uuid } = &device.content else { return None };
    if is_ours(w, &device.content) {
        return None;
    }
    // An existing label may be used in a mount table.
    let label = kind.starts_with("ext") && label.is_empty();
    Next::unless_failed(w, Step::AdoptStorage { device: device.path.clone(), uuid: uuid.clone(), label })
}

/// A file system with the charm's label, or one that it has adopted.
fn is_ours(w: &World, content: &Content) -> bool {
    let Content::FileSystem { kind, label, uuid } = content else { return false };
    (kind == "ext4" && label == STORAGE_LABEL) || w.host.disk.volume.adopted.contains(uuid)
}

/// A settled member moves its data to the storage, if no other restart is due.
pub(crate) fn move_to_storage(w: &World) -> Option<Next> {
    let (_, inside) = usable(w)?;
    let failed = w.attempts.first_failure(&[StepKind::MoveData, StepKind::ClaimStorage]);
    if w.host.disk.place.is_on_storage() || inside.data != Data::Empty || failed.is_some() {
        return None;
    }
    move_to(w, paths::STORAGE_DATA)
}

/// Why storage is attached but not used by a running member.
pub(crate) fn storage_blocker(w: &World) -> Option<DataReason> {
    if let Err(why) = device(w) {
        return Some(why);
    }
    let (attached, _) = usable(w)?;
    if let Some(error) = w.attempts.failed(StepKind::ClaimStorage) {
        return Some(DataReason::StorageUnwritable { id: attached.id.clone(), error: error.to_owned() });
    }
    let error = w.attempts.failed(StepKind::MoveData)?;
    Some(DataReason::NotMovedToStorage { id: attached.id.clone(), error: error.to_owned() })
}

/// A departing unit that has stopped releases its storage with the data on it.
pub(crate) fn leave(w: &World) -> Option<Next> {
    match w.attempts.failed(StepKind::UnmountStorage) {
        None => is_set_up(w).then_some(Next::Do(Step::UnmountStorage)),
        Some(error) => {
            w.host.disk.volume.mounted.as_ref().map(|_| Next::Done(detaching::still_in_use(error)))
        }
    }
}

/// What to record on the storage about its data: the last member's copy is the only one, and the next unit
/// that gets the storage must know.
pub(crate) fn record_owner(w: &World) -> Option<Next> {
    let (_, inside) = usable(w).filter(|_| is_recorded(w))?;
    record(w, inside)
}

/// This unit has its data on the storage, and is recorded there as its owner.
pub(crate) fn is_recorded(w: &World) -> bool {
    let owner = usable(w).and_then(|(_, inside)| inside.owner.as_ref());
    w.host.disk.place.is_on_storage() && owner.is_some_and(|owner| ownership::is_mine_on_storage(w, owner))
}

/// Its data is on attached storage that is not mounted, for example right after a boot.
pub(crate) fn is_awaited(w: &World) -> bool {
    let volume = &w.host.disk.volume;
    let is_due = w.storage.is_some() && volume.unit.is_some() && volume.mounted.is_none();
    is_due && w.host.disk.place.is_on_storage()
}

/// A departing unit mounts it too if its data may be needed.
pub(crate) fn mount_awaited(w: &World) -> Option<Next> {
    let mount = device(w).ok()?.filter(|step| matches!(step, Step::MountStorage { .. }) && is_awaited(w))?;
    Some(Next::Do(mount))
}

/// A unit with its data there, or with none yet, does not start without it. A running one keeps running.
fn needs_it(w: &World) -> bool {
    let is_new = w.host.disk.data != Data::Present && w.host.server.service != Service::Running;
    w.own_status().is_none() && (w.host.disk.place.is_on_storage() || is_new)
}

/// Attached, mounted, guarded and readable.
fn usable(w: &World) -> Option<(&Attached, &Inside)> {
    if w.host.member.restore.is_some() {
        // The data is being replaced in place.
        return None;
    }
    let Ok(None) = device(w) else { return None };
    Some((w.storage.as_ref()?, w.host.disk.volume.mounted.as_ref()?.inside.known()?))
}

fn device(w: &World) -> Use {
    let Some(attached) = &w.storage else { return nothing_attached(w) };
    let id = &attached.id;
    let unusable = |how: &'static str, why: &str| {
        Err(DataReason::StorageUnusable { id: id.to_owned(), how, why: why.to_owned() })
    };
    let device = match &attached.device {
        AttachedDevice::Known(device) => device,
        AttachedDevice::NotProvisioned if w.host.disk.place.is_on_storage() => {
            return Err(DataReason::DeviceMissing { id: id.to_owned() });
        }
        AttachedDevice::NotProvisioned => return Err(DataReason::Attaching { id: id.to_owned() }),
        AttachedDevice::Unknown(why) => return unusable("used", why),
    };
    if let Some(error) = w.attempts.first_failure(&[StepKind::FormatStorage, StepKind::MountStorage]) {
        return unusable("used", &error);
    }
    match &w.host.disk.volume.mounted {
        Some(other) if other.number != device.number => {
            Err(DataReason::MountPointTaken { id: id.to_owned(), source: other.source.clone() })
        }
        Some(mounted) => match &mounted.inside {
            Reading::Unknown(why) => unusable("read", why),
            Reading::Known(_) => guarded(w, device),
        },
        None => unmounted(w, attached, device),
    }
}

fn nothing_attached(w: &World) -> Use {
    let is_set_up = is_set_up(w) && w.attempts.failed(StepKind::UnmountStorage).is_none();
    match (w.host.disk.place.is_on_storage(), &w.host.disk.volume.mounted) {
        (true, None) => Err(DataReason::NotAttached { unit: w.unit.clone() }),
        // Left by a hook that could not unmount it and was skipped. Or only its rules are left, which would
        // prevent etcd from starting where its data is.
        (false, _) if is_set_up => Ok(Some(Step::UnmountStorage)),
        _ => Ok(None),
    }
}

/// Mounted, no matter by whom; the rules for the next boot may still be missing.
fn guarded(w: &World, device: &Device) -> Use {
    let Content::FileSystem { uuid, .. } = &device.content else { return Ok(None) };
    let unit = MountUnit::new(STORAGE).text(UNIT, uuid);
    let is_done =
        w.host.disk.volume.unit.as_ref() == Some(&unit) && w.host.disk.volume.rules.as_deref() == Some(RULES);
    Ok((!is_done).then_some(Step::MountStorage { unit, rules: RULES }))
}

fn unmounted(w: &World, attached: &Attached, device: &Device) -> Use {
    let id = &attached.id;
    let expected = w.host.disk.volume.unit.as_deref().and_then(MountUnit::uuid);
    let format = Step::FormatStorage { id: id.clone(), device: device.path.clone() };
    match &device.content {
        Content::FileSystem { uuid, .. }
            if is_ours(w, &device.content) || expected == Some(uuid.as_str()) =>
        {
            if w.host.disk.place.is_on_storage() && expected.is_some_and(|expected| expected != uuid) {
                return Err(another_device(id));
            }
            let unit = MountUnit::new(STORAGE).text(UNIT, uuid);
            Ok(Some(Step::MountStorage { unit, rules: RULES }))
        }
        Content::Blank | Content::Noise | Content::Unrecognized if w.host.disk.place.is_on_storage() => {
            Err(another_device(id))
        }
        content if formatting::is_free(w, id, content) => Ok(Some(format)),
        content => Err(not_ours(id, device, content)),
    }
}

fn another_device(id: &str) -> DataReason {
    DataReason::AnotherDevice { id: id.to_owned() }
}

fn not_ours(id: &str, device: &Device, content: &Content) -> DataReason {
    let path = device.path.display();
    let (what, remedy) = match content {
        Content::FileSystem { kind, .. } if kind == "ext4" => {
            (kind.as_str(), format!("to use it as it is: e2label {path} {STORAGE_LABEL}; "))
        }
        Content::FileSystem { kind, .. } => (kind.as_str(), String::new()),
        Content::Other(what) => (what.as_str(), String::new()),
        Content::Unrecognized | Content::Noise | Content::Blank => ("unknown data", String::new()),
    };
    DataReason::DeviceNotOurs { id: id.to_owned(), path: path.to_string(), what: what.to_owned(), remedy }
}

/// This unit's owner record, with what its server knows now.
fn claim(w: &World, known: Owner) -> Owner {
    Owner {
        relation: w.peers.relation.clone().or(known.relation),
        cluster: w.own_status().map(|status| status.cluster).or(known.cluster),
        voters: w.members().map(|members| voters(members).count()).or(known.voters),
        ..ownership::claim_of(w)
    }
}

/// Keeps the owner file on the storage up to date. It may lag behind by one step: with one more voter than it
/// says, every write still needs this member. So a full disk prevents nothing else.
fn record(w: &World, inside: &Inside) -> Option<Next> {
    let relation = inside.owner.as_ref().and_then(|owner| owner.relation.clone());
    let wanted = claim(w, Owner { relation, ..Owner::default() });
    if !serves(w) || inside.owner.as_ref() == Some(&wanted) {
        return None;
    }
    Next::unless_failed(w, Step::ClaimStorage(wanted))
}

/// The storage contains data that this unit has not written.
fn foreign(w: &World, attached: &Attached, owner: Owner) -> Option<Next> {
    if !w.host.disk.place.is_on_storage() && w.host.disk.data == Data::Present {
        w.own_status().and(w.members())?;
        return Some(aside(SetAside::OfAnother, paths::STORAGE_DATA));
    }
    let question = || question(w, &attached.id, &owner);
    match &w.etcd.membership {
        // systemd keeps trying to start it there.
        Membership::Confirmed(_) if !w.host.server.service.is_stopped() => Some(Next::Do(Step::StopService)),
        Membership::Confirmed(_) => Some(aside(SetAside::OfAnother, paths::STORAGE_DATA)),
        Membership::Unconfirmed { .. } => Some(Next::Wait(Waiting::Members(question()))),
        Membership::NobodyToAsk if is_turn(w) => Some(if is_last_copy(w, &owner) {
            Next::Do(Step::ClaimStorage(claim(w, owner)))
        } else {
            Next::Done(question())
        }),
        Membership::NobodyToAsk => Some(membership::bootstrap(w)),
    }
}

/// Only the named unit starts a cluster where there was none.
fn is_turn(w: &World) -> bool {
    let cluster = &w.peers.cluster;
    w.was_started() || (cluster.bootstrap_unit.as_ref() == Some(&w.unit) && cluster.token.is_some())
}

/// The member was the only one when this was last recorded, so no write was ever acknowledged without it. Any
/// cluster started here before must have been the same one. etcd has the last word: it serves such data only
/// if its own member list agrees.
fn is_last_copy(w: &World, owner: &Owner) -> bool {
    let same = owner.cluster.is_some() && owner.cluster == w.peers.cluster.cluster;
    owner.voters == Some(1) && (!w.was_started() || same)
}

fn question(w: &World, id: &str, owner: &Owner) -> Reason {
    let whose = match owner.unit.as_str() {
        "" => "an unknown member".to_owned(),
        unit if unit == w.unit.to_string() => format!("an earlier {unit}"),
        unit => unit.to_owned(),
    };
    let size = owner.voters.map(|voters| format!(" (from a cluster of {voters})")).unwrap_or_default();
    DataReason::MayBeNeeded { id: id.to_owned(), whose, size }.into()
}

#[cfg(test)]
mod tests;
