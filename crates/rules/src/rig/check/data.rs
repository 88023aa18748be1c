//! Starts, configuration, and where the data is. Nothing is ever deleted: data is renamed or copied, and no
//! step removes any.

use std::path::Path;

use etcd_charm_ports::etcd::{ClusterState, Member, MemberId, Minor, OldRecords, OnDisk, Settings, Version};
use etcd_charm_ports::host::volume::Content;
use etcd_charm_ports::paths;

use super::members::{check_no_restore_alarm, is_needed, is_own};
use super::owner::{check_owner, is_named, is_on_storage};
use super::verdict::{Verdict, confirmed, demand};
use crate::event::Event;
use crate::relations::nrpe::is_own_file;
use crate::state::healed::Healed;
use crate::state::recovery::{self, Recovery};
use crate::state::restore::{Journal, Phase};
use crate::step::{Step, StepKind};
use crate::world::comparison::Divergence;
use crate::world::{Data, Mounted, OwnServer, Owner, Place, Reading, Service, SetAside, World};

fn check_counted_on(w: &World) -> Verdict {
    // The holder of the restart lock counts on a member whose removal has to wait for that lock.
    let is_counted_on = is_needed(w)
        || w.attempts.refused(StepKind::RemoveMember)
        // A member whose removal has failed still votes, and the last hook needs its server to reach the cluster.
        || w.attempts.failed(StepKind::RemoveMember).is_some()
        // Without a majority that agrees, this member may be the one with the right data.
        || matches!(w.etcd.divergence, Some(Divergence::Split(_)));
    demand(!w.event.is_leaving() || is_counted_on, "no remaining unit needs this member")
}

pub(super) fn check_start(w: &World) -> Verdict {
    check_counted_on(w)?;
    let is_recorded = w.host.disk.owner.is_some() || is_on_storage(w);
    // Juju may hide the relation from a departing unit.
    let is_known = w.peers.relation.is_some() || (w.event.is_leaving() && is_recorded);
    demand(is_known, "it is unknown whose data this is")?;
    let cannot_record =
        w.host.member.restore.is_some() || w.attempts.failed(StepKind::ClaimMachine).is_some();
    demand(is_recorded || cannot_record, "it is not recorded whose data this is")?;
    check_whole(w)?;
    check_owner(w)?;
    demand(!super::actions::is_replaced(w), "a restore has replaced this member's cluster")?;
    let file = on_disk(w);
    demand(!file.force_new_cluster, "force-new-cluster would remove the other members")?;
    let is_first = w.host.config_text().is_some_and(|file| file.contains("initial-cluster-state: new"));
    match w.host.disk.data {
        Data::Present => {
            let removed = confirmed(w).is_ok_and(|members| members.iter().all(|one| !is_own(w, one)));
            // Until the application agrees on a restored cluster, no other server's list is about that data.
            let restored = w.host.member.restore.as_ref().and_then(Journal::cluster);
            let is_unannounced = restored.is_some() && restored != w.peers.cluster.cluster;
            demand(!removed || is_unannounced, "the cluster has removed this member")
        }
        Data::Unreadable(_) => Err("the data cannot be read".into()),
        Data::Empty | Data::Partial(_) if is_first => check_bootstrap(w),
        Data::Empty | Data::Partial(_) => check_joiner(w),
    }
}

/// Only the named unit starts a cluster, and only where none was ever started.
fn check_bootstrap(w: &World) -> Verdict {
    let cluster = &w.peers.cluster;
    demand(
        cluster.bootstrap_unit.as_ref() == Some(&w.unit) && cluster.token.is_some(),
        "this unit was not named to start the cluster",
    )?;
    demand(cluster.cluster.is_none() && !cluster.inherited, "a cluster was started before")?;
    let others = w.peers.units.values().chain(w.peers.departing.values());
    let mut records = others.map(|peer| peer.record.clone()).chain([w.own_record()]);
    let claimed = records.any(|record| record.member.is_some() || record.address.is_some());
    demand(!claimed, "some unit has published a member")?;
    demand(all_are_readable(w), "a unit that cannot be read may have published a member")
}

/// The founder's first start has failed before anything was written.
pub(super) fn is_never_used(w: &World) -> bool {
    w.host.member.is_log_blank && w.own_status().is_none() && check_bootstrap(w).is_ok()
}

fn all_are_readable(w: &World) -> bool {
    w.peers.units.values().all(|peer| peer.unread.is_none())
}

/// Without data, etcd starts only as a member that the cluster has added and that has never run.
fn check_joiner(w: &World) -> Verdict {
    let members = confirmed(w)?;
    let own = members.iter().find(|member| is_own(w, member));
    demand(own.is_some_and(|own| !own.is_started()), "the cluster has not added this unit")?;
    check_no_restore_alarm(w)
}

/// No upgrade and no restore is in progress.
pub(super) fn check_whole(w: &World) -> Verdict {
    demand(w.host.software.pending_upgrade.is_none(), "an upgrade is under way")?;
    let swapping = w.host.member.restore.as_ref().is_some_and(|journal| journal.phase == Phase::Swapping);
    demand(!swapping, "a restore is half done: the old or the new data may be in place")?;
    let is_recovering = w.host.member.recovery.as_ref().is_some_and(Recovery::is_half_done);
    demand(!is_recovering, "a recovery is half done: the log may contain more than the members agreed on")
}

/// Never beside a quorum of the others.
pub(super) fn check_finished_recovery(w: &World, recovery: &Recovery) -> Verdict {
    demand(w.host.member.recovery.as_ref() == Some(recovery), "no recovery is under way")?;
    demand(
        matches!(recovery.phase, recovery::Phase::Alone | recovery::Phase::Recovered),
        "the previous data is not kept yet, or is being put back",
    )?;
    demand(!recovery.is_half_done() || confirmed(w).is_err(), "a quorum of the others answers")
}

pub(super) fn check_opened_recovery(w: &World, recovery: &Recovery) -> Verdict {
    let is_proved = !recovery.is_half_done() || w.attempts.done(StepKind::ServeAlone);
    demand(is_proved, "the member has not served alone")?;
    check_finished_recovery(w, recovery)
}

/// Clients can reach the recovered member once it has its usual configuration.
pub(super) fn check_undone_recovery(w: &World, recovery: &Recovery) -> Verdict {
    let mark = w.host.member.recovery.as_ref().filter(|mark| mark.kept == recovery.kept);
    let mark = mark.ok_or("no recovery is under way")?;
    demand(mark.is_half_done() || on_disk(w).force_new_cluster, "the recovered member already serves")
}

fn on_disk(w: &World) -> OnDisk {
    w.host.valid_config().cloned().unwrap_or_default()
}

pub(super) fn check_restart(w: &World) -> Verdict {
    demand(!w.event.is_leaving(), "a leaving unit must not restart etcd")?;
    check_whole(w)
}

/// A server whose files were deleted would not start again.
pub(super) fn check_deleted(w: &World, step: &Step) -> Verdict {
    use StepKind::{
        InstallAttached, MoveData, RemoveSnap, RestartService, RollBackConfig, SwitchRelease, UpgradeSnap,
    };
    let restarts =
        [RestartService, RollBackConfig, UpgradeSnap, InstallAttached, SwitchRelease, RemoveSnap, MoveData];
    demand(
        w.host.disk.deleted.is_none() || !restarts.contains(&step.kind()),
        "only the running server has the data",
    )
}

/// etcd stops for this, and must not need the snap any more.
pub(super) fn check_snap_removal(w: &World) -> Verdict {
    demand(w.host.software.releases.current.is_some(), "etcd still runs from the snap")?;
    confirmed(w)?;
    check_restart(w)
}

/// Neither 3.6 nor 3.7 starts on records of the old store, nor beside members that could still send them.
pub(super) fn check_version(w: &World, to: Minor) -> Verdict {
    check_restart(w)?;
    let is_downgrade = w.installed_version().is_some_and(|own| (own.major, own.minor) > (to.major, to.minor));
    let is_prepared = w.own_status().is_some_and(|own| own.downgrade_to == Some(to));
    let is_still_run = w.etcd.versions.values().any(|one| (one.major, one.minor) == (to.major, to.minor));
    demand(
        !is_downgrade || is_prepared || is_still_run,
        "an older etcd does not start on data that was not prepared for it",
    )?;
    let is_below = |one: &Version| (one.major, one.minor) < (to.major, to.minor);
    if !w.installed_version().is_some_and(|own| is_below(&own)) || !["3.6", "3.7"].contains(&&*to.to_string())
    {
        return Ok(());
    }
    let is_clear = match &w.host.member.old_records {
        Reading::Known(OldRecords::None) => true,
        Reading::Known(OldRecords::Own) => to.minor == 6,
        Reading::Known(OldRecords::Request(_) | OldRecords::Keys(_) | OldRecords::Removed(_))
        | Reading::Unknown(_) => false,
    };
    demand(is_clear, "the old store has left something here")?;
    let is_ready = |member: &Member| {
        let records = || w.peers.all().map(|peer| &peer.record);
        let told = || records().find(|record| record.member == Some(member.id));
        let version = w.etcd.versions.get(&member.id).or(told().and_then(|record| record.version.as_ref()));
        let has_moved = version.is_some_and(|one| !is_below(one));
        is_own(w, member) || has_moved || told().is_some_and(|it| it.prepared_for == Some(to))
    };
    demand(confirmed(w)?.iter().all(is_ready), "another member may still have something of the old store")
}

pub(super) fn check_config(w: &World, settings: &Settings) -> Verdict {
    demand(!w.event.is_leaving(), "a leaving unit must not change its configuration")?;
    check_settings(w, settings)
}

/// A leaving unit may go back to its earlier configuration as long as it may start its member.
pub(super) fn check_rollback(w: &World, settings: &Settings) -> Verdict {
    check_counted_on(w)?;
    check_whole(w)?;
    check_settings(w, settings)
}

fn check_settings(w: &World, settings: &Settings) -> Verdict {
    demand(!settings.force_new_cluster, "only an action may set force-new-cluster")?;
    demand(settings.name == w.member_name(), "this is another member's name")?;
    let place = Place { data: settings.data_dir.clone(), log: settings.wal_dir.clone() };
    demand(place == w.host.disk.place, "the file points away from the data")?;
    let has_voted = w.host.disk.owner.as_ref().is_some_and(|owner| owner.cluster.is_some());
    let is_lost = w.host.config_text().is_some_and(|file| !file.contains("data-dir"));
    demand(!has_voted || !is_lost || w.host.disk.runs_in.is_some(), "nothing says where the data is")?;
    demand(!(1..1 << 20).contains(&settings.quota_backend_bytes), "no database fits into this quota")?;
    match settings.initial_cluster_state {
        ClusterState::New => {
            demand(w.host.disk.data != Data::Present, "a member with data must not start a new cluster")?;
            check_bootstrap(w)
        }
        ClusterState::Existing => Ok(()),
    }
}

pub(super) fn check_move(w: &World, (from, to): (&Place, &str), settings: &Settings) -> Verdict {
    confirmed(w)?;
    check_whole(w)?;
    let votes = w.own_status().is_some_and(|own| !own.learner);
    demand(votes, "only a serving voter may move its data")?;
    let is_there = *from == w.host.disk.place && to == settings.data_dir && *from != Place::whole(to);
    demand(is_there, "the data is not moved from where it is")?;
    let inside = match (to == paths::STORAGE_DATA, &w.host.disk.volume.mounted) {
        (false, _) => &w.host.disk.root_data,
        (true, Some(Mounted { inside: Reading::Known(inside), .. })) => &inside.data,
        (true, _) => return Err("the storage cannot be read".into()),
    };
    // A separate log is moved to the database, which stays where it is.
    demand(*inside == Data::Empty || from.data == to, "there is data at the destination")
}

/// The data that etcd runs on stays, unless a quorum confirms that its member is no longer needed.
pub(super) fn check_set_aside(w: &World, why: SetAside, place: &Place) -> Verdict {
    demand(w.host.software.pending_upgrade.is_none(), "an upgrade is under way")?;
    if place.data != w.host.disk.place.data {
        let lives_elsewhere =
            w.host.disk.data == Data::Present || matches!(w.etcd.own_server, OwnServer::Answering(_));
        return demand(lives_elsewhere, "this may be the only copy");
    }
    let is_down = matches!(w.host.server.service, Service::Stopped | Service::Missing);
    demand(is_down, "etcd is running on it")?;
    demand(w.host.member.restore.is_none(), "a restore is under way")?;
    if why == SetAside::NeverUsed && is_never_used(w) {
        return Ok(());
    }
    let members = confirmed(w)?;
    match why {
        SetAside::MemberRemoved => {
            let listed = members.iter().any(|member| is_own(w, member));
            demand(!listed, "the cluster still has this member")
        }
        SetAside::ClusterRestored => {
            let (own, wanted) = (w.own_record().cluster, w.peers.cluster.cluster);
            let differs = own.is_some() && wanted.is_some() && own != wanted;
            demand(differs || super::actions::is_replaced(w), "it belongs to the current cluster")
        }
        SetAside::SetBack => super::members::check_set_back(w),
        SetAside::OfAnother => demand(check_owner(w).is_err(), "it is this unit's own data"),
        SetAside::Unfinished | SetAside::ElsewhereNow | SetAside::Damaged | SetAside::NeverUsed => {
            Err("it is the data that etcd runs on".into())
        }
    }
}

pub(super) fn check_format(w: &World, id: &str, device: &Path) -> Verdict {
    let attached =
        w.storage.as_ref().filter(|attached| attached.id == id).ok_or("the storage is not attached")?;
    let found = attached.device.known().ok_or("the device cannot be read")?;
    demand(found.path == device, "this is another device")?;
    demand(!is_on_storage(w), "etcd's data is on storage")?;
    demand(w.host.disk.volume.mounted.is_none(), "a file system is mounted")?;
    let mark = w.host.disk.volume.formatting.as_deref().and_then(|mark| mark.split_once(' '));
    let begun = mark == Some((id, w.model.as_str()));
    let is_it = |mark: &String| mark.split_once(' ') == Some((id, w.model.as_str()));
    let was_used = w.host.disk.volume.used.iter().any(is_it) || w.host.disk.volume.unit.is_some();
    match found.content {
        Content::Blank => Ok(()),
        Content::Noise => demand(begun || !was_used, "its random bytes may be this unit's data"),
        Content::Unrecognized => demand(begun, "the device may hold data"),
        Content::FileSystem { .. } | Content::Other(_) => Err("the device has a signature".into()),
    }
}

pub(super) fn check_unmount(w: &World) -> Verdict {
    let runs_there = is_on_storage(w) && w.host.server.service == Service::Running;
    let is_asked_for = w.event.is_leaving() || matches!(w.event, Event::Detaching(_));
    demand(
        !runs_there || (is_asked_for && w.attempts.failed(StepKind::StopService).is_some()),
        "etcd is running on it",
    )
}

/// A unit claims storage for itself, and another unit's data only if it certainly is the last copy.
pub(super) fn check_claim(w: &World, owner: &Owner) -> Verdict {
    demand(owner.is(&w.unit, &w.model), "the claim names another unit")?;
    let Some(Mounted { inside: Reading::Known(inside), .. }) = &w.host.disk.volume.mounted else {
        return Err("the storage cannot be read".into());
    };
    let Some(before) = inside.owner.as_ref().filter(|_| inside.data != Data::Empty) else { return Ok(()) };
    if is_named(w, before) {
        return Ok(());
    }
    let same = before.cluster.is_some() && before.cluster == w.peers.cluster.cluster;
    let begun = w.peers.cluster.cluster.is_some()
        || w.peers.units.values().any(|peer| peer.record.member.is_some())
        || !all_are_readable(w);
    demand(before.voters == Some(1) && (same || !begun), "this may not be the last copy")
}

/// Only data that etcd cannot use is given up.
pub(super) fn check_damaged(w: &World, member: MemberId, place: &Place) -> Verdict {
    demand(*place == w.host.disk.place, "this is not where etcd has its data")?;
    let is_broken = match w.host.disk.data {
        Data::Partial(_) => true,
        Data::Present => {
            w.host.server.damage.is_some() && matches!(w.host.server.service, Service::Failing(_))
        }
        Data::Empty | Data::Unreadable(_) => false,
    };
    demand(is_broken, "the data is not damaged")?;
    let today = |healed: &Healed| healed.member != member && w.now_s.abs_diff(healed.at_s) < 86_400;
    demand(!w.host.member.healed.as_ref().is_some_and(today), "a member was already replaced today")
}

/// A file system that somebody mounted at the charm's mount point becomes the charm's.
pub(super) fn check_adopt(w: &World, device: &Path, uuid: &str) -> Verdict {
    let attached = w.storage.as_ref().ok_or("the storage is not attached")?;
    let found = attached.device.known().ok_or("the device cannot be read")?;
    let is_it = matches!(&found.content, Content::FileSystem { uuid: found, .. } if found == uuid);
    demand(found.path == device && is_it && w.host.disk.volume.mounted.is_some(), "this is another device")
}

/// Only a mounted file system survives a power cut while it grows.
pub(super) fn check_growth(w: &World, device: &Path) -> Verdict {
    let attached = w.storage.as_ref().ok_or("the storage is not attached")?;
    let found = attached.device.known().ok_or("the device cannot be read")?;
    let mounted = w.host.disk.volume.mounted.as_ref().ok_or("the storage is not mounted")?;
    demand(found.path == device && found.number == mounted.number, "this is another device")
}

/// The machine's record names this unit.
pub(super) fn check_machine(w: &World, owner: &Owner) -> Verdict {
    demand(owner.is(&w.unit, &w.model), "the record names another unit")
}

/// Only copies are moved, never the data that etcd runs on.
pub(super) fn check_put_away(w: &World, paths: &[String]) -> Verdict {
    let is_used = |path: &String| Path::new(&w.host.disk.place.data).starts_with(path);
    demand(!paths.iter().any(is_used), "etcd is running on it")
}

pub(super) fn check_removed_revisions(w: &World, numbers: &[String]) -> Verdict {
    demand(w.host.software.pending_upgrade.is_none(), "a rollback may need the previous revision")?;
    demand(w.host.disk.deleted.is_none(), "the data in use was deleted")?;
    demand(w.own_status().is_some() && w.members().is_some(), "the data in use may not serve")?;
    let mut inactive = w.host.software.inactive_revisions.known().into_iter().flatten();
    let removes_newer = inactive.any(|revision| revision.may_be_newer && numbers.contains(&revision.number));
    demand(!removes_newer, "it may have the only copy of some writes")
}

pub(super) fn check_removed_files(paths: &[String]) -> Verdict {
    let is_own = |path: &String| {
        let path = Path::new(path);
        let name = |part: Option<&std::ffi::OsStr>| part.and_then(std::ffi::OsStr::to_str).map(str::to_owned);
        let directory = path.parent().and_then(Path::to_str);
        directory.zip(name(path.file_name())).is_some_and(|(directory, file)| is_own_file(directory, &file))
    };
    demand(paths.iter().all(is_own), "this is not one of the charm's files")
}
