//! What the action `restore` decides: whether it may run, what it builds, and after that slow work whether it
//! may still swap the data. [`super::restoring`] has what hooks do about a restore.
//!
//! The snapshot is checked and its data directory built beside the running server; then two renames swap
//! them, under a journal. Before its own member stops, a restore fences the old cluster. Without a quorum or
//! without permission there is no fence, and the action says so.

use std::path::{Path, PathBuf};

use etcd_charm_ports::etcd::{Hold, OnDisk, Permission, quota_bytes};

use super::{hold, loss, manual_restore, restoring, revision};
use crate::decide::advice;
use crate::decide::server::service;
use crate::decide::versions::outdated;
use crate::reason::Reason;
use crate::remedy::{Advice, advise};
use crate::state::restore::{Journal, Phase};
use crate::world::{ConfigFile, Data, Deleted, Heard, Peer, World, history};

/// Bytes that must be left under the quota: etcd adds a few pages of its own, and clients must be able to write.
const HEADROOM: u64 = 1 << 20;
/// No etcd has ever got this far, and a revision above it could overflow.
const REVISION_MAX: i64 = i64::MAX / 2;

/// What the rules need to know about the attached file.
#[derive(Debug, Clone, Copy)]
pub struct Snapshot {
    /// The size of its database.
    pub bytes: u64,
    /// Its key-value revision; for a backup, the highest revision that the store has of its source.
    pub revision: i64,
}

/// What is built beside the running server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The member's name.
    pub name: String,
    /// Its peer URL.
    pub peer_url: String,
    /// The configuration that it starts with.
    pub config: String,
    /// The quota in that configuration, in bytes.
    pub quota: u64,
    /// Whether that configuration serves the v2 store.
    pub serves_v2: bool,
    /// The revision at which it starts.
    pub revision: i64,
    /// How the old cluster is kept from accepting writes.
    pub fence: Fence,
    /// The hold under which the restored cluster would start. [`swap`] decides that again.
    pub hold: Option<Hold>,
}

/// How the old cluster is kept from accepting writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fence {
    /// It has no member but this unit's, which is stopped anyway, and no unit can join it.
    Needless,
    /// By an alarm, raised before this unit's member is stopped.
    Alarm,
    /// Not at all until the other units' hooks stop their members; with the reason.
    Impossible(&'static str),
}

/// What is done once the data is built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Swap {
    /// Set before anything else, because it must outlast an action that is killed after its fence.
    pub status: Reason,
    /// Written first, so that any later run lifts the fence and finishes or undoes the swap.
    pub journal: Journal,
    /// Set next.
    pub fence: Fence,
    /// Put into the restored data, once the fence is set.
    pub hold: Option<Hold>,
}

/// Why this unit could not tell the others of a restore.
pub fn why_not_here(w: &World) -> Option<String> {
    let on_the_leader = format!("run restore on {}/leader, with the same parameters", w.unit.application());
    if !w.leads() {
        return Some(format!("this unit is not the leader: {on_the_leader}"));
    }
    let is_leaving = w.event.is_leaving() || w.peers.leaving.contains(&w.unit);
    is_leaving.then(|| format!("this unit is being removed: once it is gone, {on_the_leader}"))
}

/// Why no file can be restored on this unit now.
pub fn why_not(w: &World) -> Option<String> {
    refusal(w).map(|why| why.to_string())
}

/// The same, with its remedies.
pub(crate) fn refusal(w: &World) -> Option<Advice> {
    why_not_here(w)
        .map(Advice::from)
        .or_else(|| w.refusal_while_paused())
        .or_else(|| outdated::why_data_stays(w).or_else(|| w.host.why_half_done()).map(Advice::from))
        .or_else(|| why_not_on_this_data(w))
        .or_else(|| why_others_are_busy(w))
        .map(|why| advice::checked(w, why))
}

/// Incomplete data is set aside like any other, if no unit has better.
fn why_not_on_this_data(w: &World) -> Option<Advice> {
    let place = &w.host.disk.place;
    let why: Advice = match (&w.host.disk.data, loss::who_may_have_data(w)) {
        // The previous data could not be kept.
        _ if w.host.disk.deleted == Some(Deleted::Database) => w.host.why_not_stop()?.into(),
        (Data::Unreadable(_), _) => "the data on this unit cannot be read: see its status".into(),
        (Data::Partial(_), _) if w.members().is_some() && w.own_status().is_none() => {
            "the data on this unit is damaged: see its status".into()
        }
        (Data::Partial(_), Some((unit, why))) => advise!(
            "the data on this unit is damaged, and {unit} may have better data: {why}; {}",
            advice::about_holder(w, &unit)
        ),
        (Data::Empty, Some((unit, why))) if w.peers.cluster.cluster.is_some() => advise!(
            "this unit has no data, and {unit} may have some: {why}; bring it back; {}",
            advice::about_holder(w, &unit)
        ),
        (Data::Empty, _) if !loss::is_total(w) => "this unit has no member: see its status".into(),
        _ if place.is_elsewhere() && manual_restore::status(w).is_some() => {
            format!("etcd's data is in {place}: move it as this unit's status says").into()
        }
        _ if place.log.is_some() || !Journal::can_be_in(Path::new(&place.data)) => {
            format!("etcd's data is in {place}: wait until the charm has moved it to the default directory")
                .into()
        }
        (Data::Empty | Data::Partial(_) | Data::Present, _) => return None,
    };
    Some(advise!("{}, then run restore again", why))
}

fn why_others_are_busy(w: &World) -> Option<Advice> {
    // Its restored member may serve, out of this unit's sight.
    if let Some(unit) =
        restoring::fences(w).into_iter().find(|unit| *unit != w.unit && w.peers.may_exist(unit))
    {
        return Some(advise!(
            "a restore is in progress on {unit}: wait until it has finished; {}; then run restore again",
            advice::about_obstacle(w, &unit)
        ));
    }
    // A learner that is down, or has no quorum, never votes: waiting for it would not end.
    let learner = w.members()?.iter().find(|member| member.learner && w.is_healthy(member.id))?;
    Some(
        format!("{} is joining: wait until it is a voting member, then run restore again", learner.name)
            .into(),
    )
}

/// What a restore of this file builds, or why it is refused. Nothing has been changed so far.
pub fn plan(w: &World, heard: &Heard, snapshot: Snapshot) -> Result<Plan, String> {
    if let Some(why) = why_not(w) {
        return Err(why);
    }
    let file = file(w, snapshot.bytes)?;
    let OnDisk { name, initial_advertise_peer_urls, enable_v2, quota_backend_bytes, .. } =
        file.parsed().map_err(|error| error.to_string())?.clone();
    if !fits(&file, snapshot.bytes) {
        return Err(too_large(w, snapshot.bytes, quota_bytes(quota_backend_bytes)));
    }
    if !(0..REVISION_MAX).contains(&snapshot.revision) {
        let revision = snapshot.revision;
        return Err(format!(
            "the snapshot is damaged: its revision, {revision}, is impossibly high; attach another snapshot"
        ));
    }
    let peer_url = initial_advertise_peer_urls.into_iter().next();
    let plan = Plan {
        name: name.ok_or("cannot find this member's name in etcd's configuration")?,
        peer_url: peer_url.ok_or("cannot find this member's peer URL in etcd's configuration")?,
        config: file.text().to_owned(),
        quota: quota_bytes(quota_backend_bytes),
        serves_v2: enable_v2,
        revision: revision::first(w.now_s, revision::highest(w, heard).max(snapshot.revision)),
        fence: fence(w),
        hold: hold_after_fence(w),
    };
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::actions::enforce_restore(w, heard, snapshot.bytes, (&plan.config, plan.revision));
    Ok(plan)
}

/// etcd's configuration stays as it is, unless there is no member, or the snapshot needs a larger quota from
/// the options: no hook rewrites the file of a server that waits for its quorum.
fn file(w: &World, bytes: u64) -> Result<ConfigFile, String> {
    let wanted = service::own_file(w).map(ConfigFile::new);
    match (&w.host.disk.data, &w.host.server.config) {
        (Data::Empty, _) => wanted
            .ok_or_else(|| "this unit has no address, or an option is invalid: see its status".to_owned()),
        (_, None) => Err("this unit has never run etcd: see its status, then run restore again".to_owned()),
        (_, Some(file)) if fits(file, bytes) => Ok(file.clone()),
        (_, Some(file)) => Ok(wanted.filter(|wanted| fits(wanted, bytes)).unwrap_or_else(|| file.clone())),
    }
}

fn fits(file: &ConfigFile, bytes: u64) -> bool {
    bytes.saturating_add(HEADROOM) <= quota_bytes(file.legible().quota_backend_bytes)
}

/// The advised quota leaves the database two thirds full at most, so that the status does not warn at once.
fn too_large(w: &World, bytes: u64, quota: u64) -> String {
    let advised = (bytes + bytes / 2 + HEADROOM).next_multiple_of(64 << 20);
    format!(
        "the snapshot's database is {bytes} bytes, too large for the quota of {quota}, so etcd would reject \
         all writes; nothing was changed: juju config {} quota_backend_bytes={advised}, then run restore \
         again",
        w.unit.application()
    )
}

/// A cluster of one is fenced too: other units may join it until its member has stopped.
fn fence(w: &World) -> Fence {
    // After a rollback this unit's hooks would change nothing, so they could not lift a fence.
    if manual_restore::status(w).is_some() && w.peers.all().any(Peer::may_be_member) {
        return Fence::Impossible("this unit was restored by hand");
    }
    let own = w.own_status().map(|own| own.member);
    match w.members() {
        Some(_) if w.etcd.permission == Permission::Granted => Fence::Alarm,
        Some(members) if members.iter().all(|member| Some(member.id) == own) => Fence::Needless,
        Some(_) => Fence::Impossible("etcd authentication locks the charm out"),
        None if w.host.disk.data == Data::Empty || !w.peers.all().any(Peer::may_be_member) => Fence::Needless,
        None => Fence::Impossible("no quorum responds"),
    }
}

/// Waiting for the old members would not help against an old cluster that still accepts writes.
fn hold_after_fence(w: &World) -> Option<Hold> {
    let for_old_members = match fence(w) {
        Fence::Alarm => hold::plan(w),
        Fence::Needless | Fence::Impossible(_) => None,
    };
    for_old_members.or_else(|| hold::until_announced(w))
}

/// What the operator is told if no fence is set, for this reason.
pub fn unfenced(why: &str) -> String {
    format!(
        "the old cluster cannot be fenced to block writes ({why}): any writes that its other members \
         acknowledge before their units learn of the restore will be lost"
    )
}

/// The second look, in the world as it is once the data is built. `kept` is a free name for the previous data,
/// and `token` the one that the data was built with.
pub fn swap(w: &World, heard: &Heard, built: &Plan, kept: PathBuf, token: String) -> Result<Swap, String> {
    if let Some(why) = why_not(w) {
        return Err(why);
    }
    let highest = revision::highest(w, heard);
    if highest >= built.revision {
        return Err(format!("the cluster has reached revision {highest} in the meantime: run restore again"));
    }
    // The operator was not warned, and building the data may have stalled the cluster for a moment.
    if let (Fence::Alarm, Fence::Impossible(why)) = (built.fence, fence(w)) {
        return Err(format!("the old cluster can no longer be fenced ({why}): run restore again"));
    }
    let journal = Journal {
        recipients: Vec::new(),
        phase: Phase::Swapping,
        kept,
        old_cluster: w.own_cluster().map(|cluster| cluster.to_string()),
        token,
        restored: None,
        was_set_back: history::why_set_back(w, &w.host).is_some(),
        from_nothing: w.host.disk.data == Data::Empty,
        follows_manual_restore: manual_restore::status(w).is_some(),
    };
    let status = Reason::stopping("Restoring the data");
    let swap = Swap { status, journal, fence: fence(w), hold: hold_after_fence(w) };
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::actions::enforce_swap(w, heard, built.revision, swap.fence != Fence::Needless);
    Ok(swap)
}

#[cfg(test)]
mod tests;
