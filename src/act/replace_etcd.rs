//! Replaces the running etcd with another one, whatever its source. Invariants: if the new server does not
//! become healthy, the old one is put back wherever its data allows that, and the charm does not retry on its
//! own; if the charm is killed at any point, the next run finishes the replacement or rolls it back.
//!
//! A channel, an attached snap and a release are each an `Installation`, and all take this way:
//!
//! ```text
//! old etcd serves
//!       │ restart lock taken, upgrade.json written
//!       ▼
//!   installing ──── fails ────────────────► old etcd serves; a later hook tries again
//!       │
//!       ▼
//! new etcd starts ─ becomes healthy ──────► new etcd serves
//!       │ does not: upgrade-refused written, and `back` in upgrade.json
//!       ▼
//!  rolling back ─── the data allows it ───► old etcd is started again; blocked
//!       │
//!       └────────── it does not ──────────► new etcd stays; blocked
//! ```
//!
//! [`Trial`] gives the verdict, as for a configuration. `upgrade.json` is removed in each of the four states on the right.
//!
//! Nothing starts etcd while snapd changes its snap, not even a boot after a power cut: snapd resumes copying
//! the data then, and whatever the old server wrote meanwhile would be missing from the copy. So the charm
//! disables the service first, and starts it again only once snapd reports that its change is over. If the
//! change has failed and left no revision in use, the charm enables the snap again.

use anyhow::{Context as _, Result, anyhow};
use etcd_charm_ports::host::{self, Snap, SnapError};
use etcd_charm_rules::state::upgrade::{Change, PendingUpgrade, RefusedUpgrade};
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::trial::{Start, Trial, Tried, Verdict, are_too_few};

use super::rollback::{self, RollbackUnsafe, installed};
use super::{StepError, membership, restart, restart_lock, snap, snap_revisions};
use crate::observe;

/// `put` installs the new etcd or leaves everything unchanged; afterwards the server must become healthy.
pub(super) async fn replace(
    pending: PendingUpgrade,
    put: impl AsyncFnOnce() -> Result<()>,
    world: &World,
) -> Result<(), StepError> {
    snap_revisions::rescue_newer_data(world)?;
    let is_by_snapd = is_by_snapd(&pending, world);
    if is_by_snapd && world.own_status().is_some() {
        restart_lock::prolong(world).await?;
    }
    pending.write()?;
    if is_by_snapd {
        // After a power cut snapd goes on copying the data. An old server that starts with the machine would
        // write to the original meanwhile, and the new one would lose that.
        host::etcd_service().disable().await.context("cannot prevent etcd from starting at boot")?;
    }
    if let Err(error) = put().await {
        if is_by_snapd {
            let snap = Snap::new("etcd");
            // Unless snapd says that it is over, the mark stays, and the next run learns how it ended.
            if !matches!(snap.is_changing().await, Ok(false)) {
                return Err(StepError::Retry(format!("{error:#}")));
            }
            put_into_use(&snap).await?;
        }
        let serves = start(world).await;
        PendingUpgrade::remove()?;
        let stays = serves.map(|()| format!("{error:#}; etcd {} is still running", pending.old.version));
        return Err(StepError::Failed(stays.unwrap_or_else(|_| format!("{error:#}"))));
    }
    serve_or_go_back(pending, world).await
}

/// Completes what a killed run left: snapd continues without the charm.
pub(super) async fn resume(pending: &PendingUpgrade, world: &World) -> Result<(), StepError> {
    let snap = Snap::new("etcd");
    if is_by_snapd(pending, world) {
        await_change(&snap).await?;
        put_into_use(&snap).await?;
    }
    if is_gone(&snap, world)? {
        Ok(PendingUpgrade::remove()?)
    } else if let Some(why) = &pending.back {
        go_back(pending, why, world).await
    } else if installed()?.revision == pending.old.revision {
        let serves = start(world).await;
        PendingUpgrade::remove()?;
        serves
    } else {
        serve_or_go_back(pending.clone(), world).await
    }
}

/// A release replaces the snap without snapd, whose silence may be the reason for it.
fn is_by_snapd(pending: &PendingUpgrade, world: &World) -> bool {
    pending.change == Change::Etcd && world.host.software.releases.current.is_none()
}

/// Whether somebody has removed the snap since: then there is nothing to continue or to roll back.
fn is_gone(snap: &Snap, world: &World) -> Result<bool, StepError> {
    if world.host.software.releases.current.is_some() {
        return Ok(false);
    }
    // Right after a boot installed snaps may not be mounted.
    let installed = snap.installed().map_err(|error| of_snapd(error, "cannot tell what is installed"))?;
    Ok(installed.is_none())
}

/// What snapd cannot do right now is tried again later.
fn of_snapd(error: SnapError, attempt: &'static str) -> StepError {
    if error.passes() { StepError::Retry(error.to_string()) } else { anyhow!(error).context(attempt).into() }
}

/// snapd completes a change without the charm, even after a boot, when it does not answer yet.
pub(super) async fn await_change(snap: &Snap) -> Result<(), StepError> {
    let unknown = |error| of_snapd(error, "cannot tell whether snapd is changing the etcd snap");
    match snap.is_changing().await.map_err(unknown)? {
        true => Err(StepError::Retry(
            "snapd is still changing the etcd snap; if it hangs, run snap changes etcd on this unit, then snap abort ID"
                .to_owned(),
        )),
        false => Ok(()),
    }
}

/// If a change fails after snapd has taken the old revision out of use, no revision is in use, and snapd does
/// not repair that.
async fn put_into_use(snap: &Snap) -> Result<(), StepError> {
    if !matches!(snap.installed(), Err(SnapError::NotInUse { .. })) {
        return Ok(());
    }
    tracing::warn!("snapd left the etcd snap without an active revision: enabling the snap again");
    snap.enable_again().await.map_err(|error| of_snapd(error, "cannot enable the etcd snap again"))
}

pub(super) async fn start(world: &World) -> Result<(), StepError> {
    snap::start().await?;
    restart::serve_again(world).await
}

/// The new etcd is installed: either it becomes healthy or the old one is put back.
async fn serve_or_go_back(pending: PendingUpgrade, world: &World) -> Result<(), StepError> {
    let failure = start(world).await.err().map(|error| error.to_string());
    let trial = trial(failure.is_none(), world).await;
    let why = failure.unwrap_or_default();
    match trial.verdict() {
        Verdict::Accept => accept(world).await,
        Verdict::Wait if trial.start == Start::UnderWay => {
            Err(StepError::Retry("etcd is still catching up with the other members".to_owned()))
        }
        Verdict::Wait => Err(StepError::Retry(format!(
            "{why}; waiting for enough other members to respond to form a quorum"
        ))),
        Verdict::Reject => reject(pending, &why, world).await,
    }
}

/// What the start has shown, now that its time is over. `world` is from before it.
async fn trial(serves: bool, world: &World) -> Trial {
    let before = Trial::of(world, Tried::Version);
    if serves {
        return Trial { start: Start::Serves, ..before };
    }
    let has_exited = host::etcd_service().state().await.is_ok_and(|state| state.restarts > 0);
    let answers = membership::who_answers(world).await;
    let running = answers.iter().filter(|answers| **answers).count();
    Trial {
        start: Start::after_timeout(has_exited, observe::is_catching_up(world).await),
        lacks_others: are_too_few(running, answers.len()),
        ..before
    }
}

async fn accept(world: &World) -> Result<(), StepError> {
    // Otherwise snapd would refresh, and so restart, all members in the same window.
    if world.host.software.releases.current.is_none()
        && let Err(error) = Snap::new("etcd").hold().await
    {
        tracing::warn!(error = %error, "could not hold automatic refreshes of the etcd snap");
    }
    Ok(PendingUpgrade::remove()?)
}

async fn reject(pending: PendingUpgrade, why: &str, world: &World) -> Result<(), StepError> {
    // Both come before the rollback, so that a run killed during it neither retries the new etcd forever nor
    // starts it where its data no longer is.
    RefusedUpgrade::record(
        &pending.target,
        &format!("the new etcd did not become healthy and was rolled back: {why}"),
    )?;
    let pending = PendingUpgrade { back: Some(why.to_owned()), ..pending };
    pending.write()?;
    go_back(&pending, why, world).await
}

async fn go_back(pending: &PendingUpgrade, why: &str, world: &World) -> Result<(), StepError> {
    let old = &pending.old;
    if let Err(error) = rollback::put_back(pending, world).await {
        if error.is::<RollbackUnsafe>() {
            let stays = format!("the new etcd is not healthy, and rolling back is unsafe: {error:#}");
            RefusedUpgrade::record(&pending.target, &stays)?;
            PendingUpgrade::remove()?;
            return Err(StepError::Failed(stays));
        }
        // The mark stays, so the next run starts the rollback again.
        let (revision, version) = (&old.revision, &old.version);
        let failed = format!("{why}; rolling back to revision {revision} ({version}) also failed: {error:#}");
        return Err(StepError::Failed(failed));
    }
    // The snap must not keep following a channel that was rolled back: naming that channel again is a new
    // request.
    if let Some(followed) = &pending.followed
        && let Err(error) = Snap::new("etcd").switch(followed).await
    {
        tracing::warn!(error = %error, followed, "could not switch the snap back to its previous channel");
    }
    let serves = start(world).await;
    PendingUpgrade::remove()?;
    Err(StepError::Failed(match serves {
        Ok(()) => why.to_owned(),
        Err(error) => {
            let old = format!("etcd {} is not healthy after the rollback: {error}", old.version);
            RefusedUpgrade::record(
                &pending.target,
                &format!("the new etcd did not become healthy: {why}; {old}"),
            )?;
            format!("{why}; {old}")
        }
    }))
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::{FakeSnapd, Installed, Release};
    use etcd_charm_rules::rig::worlds::{settled, three};
    use etcd_charm_rules::state::installation::Installation;

    use super::*;

    /// snapd 2.57: the link is gone, and the snap still counts as enabled.
    #[tokio::test]
    async fn a_refresh_that_leaves_no_revision_in_use_does_not_leave_the_unit_without_etcd() {
        let snapd = FakeSnapd::new();
        snapd.install("230", "version: 3.4.23\n");
        let enable = "[ -e disabled ] && ln -s 230 etcd/current";
        snapd.program(&format!(
            "case $1 in refresh) rm etcd/current; exit 1 ;; disable) touch disabled ;; enable) {enable} ;; esac"
        ));
        let snap = snapd.snap();
        assert!(snap.refresh("3.5/stable").await.is_err());
        assert!(matches!(snap.installed(), Err(SnapError::NotInUse { .. })));
        put_into_use(&snap).await.unwrap();
        assert_eq!(snap.installed().unwrap().unwrap().revision, "230");
        let told = "echo 'error: cannot disable \"etcd\": snap \"etcd\" already disabled' >&2; exit 1";
        snapd.program(&format!(
            "case $1 in refresh) rm etcd/current; exit 1 ;; disable) {told} ;; enable) {enable} ;; esac"
        ));
        assert!(snap.refresh("3.5/stable").await.is_err());
        put_into_use(&snap).await.unwrap();
        assert_eq!(snap.installed().unwrap().unwrap().revision, "230");
    }

    /// A broken snapd is a reason to run a release, and etcd is stopped while the two are exchanged.
    #[test]
    fn a_release_replaces_the_snap_whatever_state_snapd_is_in() {
        let mut w = settled(0, &three());
        let old = Installed { revision: "230".into(), version: "3.5.16".into() };
        let pending = PendingUpgrade::new(&Installation::Channel("3.5/stable".parse().unwrap()), old, None);
        assert!(is_by_snapd(&pending, &w));
        assert!(!is_by_snapd(&PendingUpgrade { change: Change::SnapByRelease, ..pending.clone() }, &w));
        w.host.software.releases.current = Some(Release::new("3.5.33", "abcdef0123456789"));
        assert!(!is_by_snapd(&pending, &w));
    }
}
