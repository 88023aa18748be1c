//! Defragments one member, online or while its server is stopped. Either way it serves nothing meanwhile.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use etcd_charm_backups::snapshot::offline_defrag;
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{Client, Error, MemberStatus, Taken, patience};
use etcd_charm_ports::host::{self, disk, files, record};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::step::{Defragmentation, Step};
use etcd_charm_rules::world::restart_safety::{may_hold_lock, why_not_restart};
use etcd_charm_rules::world::{World, room};

use super::membership::{another, own};
use super::other_voters::{self, while_all_serve};
use super::restart::{serve_again, under_restart_lock};
use super::{StepError, preload, snap};
use crate::observe;
use crate::servers::ClusterLock;

/// Time for a member to catch up with the writes that it missed.
const CATCH_UP: Duration = Duration::from_secs(60);
pub(crate) const LOOK_FIRST: &str = "run the health action, and retry once all members are healthy";
/// Has the time until which the Nagios checks in `templates/` expect the server to be down (Unix time, in seconds).
const PLANNED_STOP_FILE: &str = "/run/etcd-charm.planned-stop";
const ABANDONED: &str = "another member stopped serving, so the defragmentation was abandoned";
const INTERRUPTED: &str = "the attempt was interrupted";
const TOO_MANY_WRITES: &str = "the member missed too many writes, and received the raft leader's fragmented database; \
    choose a quieter time, or run the defrag action, which delays clients";

/// Defragments this unit's member, and records the outcome.
pub(super) async fn own_member(mode: Defragmentation, world: &World, tools: &Tools) -> Result<(), StepError> {
    let mut attempt = world.host.member.defragmentation.clone();
    let outcome = under_locks(mode, world, async |status| {
        confirm_members(world).await?;
        let progress = Reason::in_progress(Step::Defragment(mode).to_string());
        tools.status_set(&progress.status()).await.context("cannot set the status")?;
        attempt.started_s = Some(clock::now_s());
        attempt.save_with(Some(INTERRUPTED.to_owned()))?;
        shrink(mode, world, status).await
    })
    .await;
    if !matches!(outcome, Err(StepError::Retry(_)))
        && let Err(error) = attempt.save_with(outcome.as_ref().err().map(ToString::to_string))
    {
        tracing::warn!(error = %format!("{error:#}"), "could not record the outcome of the defragmentation");
    }
    outcome
}

/// The maintenance lock keeps actions away, the database's lock snapshots, and the restart lock upgrades and other
/// units. All are held through another member, which keeps serving.
async fn under_locks(
    mode: Defragmentation,
    world: &World,
    work: impl AsyncFnOnce(&MemberStatus) -> Result<(), StepError>,
) -> Result<(), StepError> {
    let status = world.own_voter().context("this unit's member is not responding")?;
    let data = Path::new(&world.host.disk.place.data);
    offline_defrag::remove_leftovers(data)?;
    if let Some(why) = why_no_room_to_defragment(mode, data, status) {
        return Err(StepError::Failed(why));
    }
    let client = another(world).await?;
    let may_hold = |name: &str| may_hold_lock(world, name);
    let maintenance = match ClusterLock::Maintenance.try_take(&client, &world.unit, may_hold).await? {
        Taken::Held(lock) => lock,
        Taken::Elsewhere(holder) => return Err(StepError::Retry(holder.to_string())),
    };
    let outcome = async {
        let saving = || StepError::Retry("a snapshot of this member is being saved".to_owned());
        let database = client.lock_database(status).await?.ok_or_else(saving)?;
        let outcome = under_restart_lock(world, async || work(status).await).await;
        database.release().await;
        outcome
    }
    .await;
    maintenance.release().await;
    outcome
}

/// A defragmentation copies the open database into a new file at its usual path. It waits for the restart lock only
/// while all members are healthy: a pause of writes costs less than what may be the last copy.
pub(super) async fn rewrite_database(world: &World) -> Result<(), StepError> {
    let status = world.own_voter().context("this unit's member is not responding")?;
    let place = &world.host.disk.place;
    if let Some(why) = why_no_room_to_defragment(Defragmentation::Online, Path::new(&place.data), status) {
        return Err(StepError::Failed(why));
    }
    // Many versions of etcd crash if they cannot create the new file.
    super::files::make_data_directories(place)?;
    let rewrite = async || {
        // Somebody may have put another database there, which etcd would overwrite.
        if record::exists(place.database())? {
            let kept = format!("{}/member.replaced-{}", place.data, world.now_s);
            files::make_dir(&kept, 0o700).with_context(|| format!("cannot create {kept}"))?;
            std::fs::hard_link(place.database(), format!("{kept}/db")).context(
                "etcd's database file was replaced by another file, and a copy of that file \
                    cannot be kept",
            )?;
        }
        defragment(&world.member_name(), &own(world).await?, status.db_size_bytes).await?;
        Ok(())
    };
    if !world.etcd.is_all_well() || why_not_restart(&observe::with_contacts(world.clone()).await).is_some() {
        return rewrite().await;
    }
    match under_restart_lock(world, &rewrite).await {
        // The server keeps running, so etcd's startup check is no reason to leave the database unlinked.
        Err(StepError::Diverged(_)) => rewrite().await,
        outcome => outcome,
    }
}

/// A member may have been added while this unit waited for the locks.
async fn confirm_members(world: &World) -> Result<(), StepError> {
    let client = own(world).await?;
    client.confirm_quorum().await?;
    if Some(client.members().await?.len()) != world.members().map(<[_]>::len) {
        return Err(StepError::Retry("the members have changed".to_owned()));
    }
    Ok(())
}

async fn shrink(mode: Defragmentation, world: &World, status: &MemberStatus) -> Result<(), StepError> {
    let after = match mode {
        Defragmentation::Online => {
            defragment(&world.member_name(), &own(world).await?, status.db_size_bytes).await?
        }
        Defragmentation::Offline => in_planned_stop(world, status).await?,
    };
    tracing::info!(before_bytes = status.db_size_bytes, after_bytes = after, "defragmented");
    Ok(())
}

/// Keeps Nagios quiet for as long as the defragmentation and the start may take. Returns the new size.
async fn in_planned_stop(world: &World, before: &MemberStatus) -> Result<i64, StepError> {
    let deadline_s = clock::now_s() + 2 * patience(before.db_size_bytes).as_secs();
    record::write_file(PLANNED_STOP_FILE, deadline_s.to_string(), 0o644)?;
    let outcome = while_stopped(world, before).await;
    record::remove(PLANNED_STOP_FILE)?;
    outcome
}

/// Returns the new size. The service stays enabled and the database is whole at all times, so after an interruption
/// the next boot or hook simply starts the server.
async fn while_stopped(world: &World, before: &MemberStatus) -> Result<i64, StepError> {
    let data = Path::new(&world.host.disk.place.data);
    let stop = async || host::etcd_service().stop().await.context("cannot stop etcd's service");
    let others = other_voters::clients(world)?;
    let programs = host::etcd_programs();
    let timeout = patience(before.db_size_bytes);
    stop().await?;
    let watched = while_all_serve(&others, offline_defrag::run(&programs, data, timeout)).await;
    // A server that somebody else has started meanwhile is waiting for the old file, and must never get it.
    stop().await?;
    let is_abandoned = watched.is_err();
    let replaced = watched.context(ABANDONED).flatten();
    let replaced = replaced.map(drop).inspect_err(|error| tracing::warn!("{error:#}"));
    if !is_abandoned {
        preload::other_members(world).await;
    }
    snap::start_service(world).await?;
    serve_again(world).await?;
    replaced?;
    let after = own(world).await?.status().await?;
    if after.is_fragmented() {
        return Err(StepError::Failed(TOO_MANY_WRITES.to_owned()));
    }
    Ok(after.db_size_bytes)
}

/// etcd writes a second database with the data in use, and it stops if the disk is full.
pub(crate) fn why_no_room_to_defragment(
    mode: Defragmentation,
    data: &Path,
    status: &MemberStatus,
) -> Option<String> {
    let spare_bytes = match mode {
        Defragmentation::Online => room::DEFRAGMENTATION_SPARE_BYTES,
        // The server must be able to start beside the copy that an interrupted run has left.
        Defragmentation::Offline => room::SPARE_BYTES,
    };
    let needed = status.db_in_use_bytes.unsigned_abs() + spare_bytes;
    let exists = data.metadata().with_context(|| format!("cannot read {}; check the disk", data.display()));
    let checked =
        exists.and_then(|_| disk::check(data, needed, "free some disk space on this unit and retry"));
    checked.err().map(|why| format!("{why:#}"))
}

/// Returns the new size. Never retried automatically: after a timeout the server is still defragmenting, and a
/// second request would queue behind the first.
pub(crate) async fn defragment(name: &str, client: &Client, before: i64) -> Result<i64> {
    let limit = patience(before);
    match client.defragment(limit).await {
        Ok(()) => {}
        Err(Error::TimedOut { .. }) => bail!(
            "{name} did not finish within {} s and is still defragmenting; wait until the health action \
             shows it as healthy, then retry",
            limit.as_secs()
        ),
        Err(error) => bail!("cannot defragment {name}: {error}; check its disk and its log"),
    }
    // A linearizable read is answered only once everything before it has been applied.
    let caught_up = insist(CATCH_UP, async || client.confirm_quorum().await).await;
    caught_up.with_context(|| {
        format!("{name} was defragmented but did not catch up within {} s; {LOOK_FIRST}", CATCH_UP.as_secs())
    })?;
    let after = client.status().await.with_context(|| format!("cannot read the database size of {name}"))?;
    Ok(after.db_size_bytes)
}
