//! Fetches upstream releases and switches to them.

use std::iter;

use anyhow::{Context as _, Result};
use etcd_charm_backups::shutdown;
use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::host::{self, Installed, Release, Releases};
use etcd_charm_ports::juju::{Proxies, Tools};
use etcd_charm_ports::paths::{RESTART_RULES, STORAGE_RULES};
use etcd_charm_rules::options::WantedRelease;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::relations::refusal::Subject;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::state::installation::Installation;
use etcd_charm_rules::state::upgrade::{Change, PendingUpgrade};
use etcd_charm_rules::step::StepKind;
use etcd_charm_rules::world::versions::is_first_on;
use etcd_charm_rules::world::{OwnServer, Reading, Service, World};

use super::{StepError, download, files, replace_etcd, restart, upgrade, warning};

pub(super) async fn prepare(
    wanted: &WantedRelease,
    proxies: &Proxies,
    world: &World,
    tools: &Tools,
) -> Result<(), StepError> {
    if world.installed_version().is_none() {
        let status = Reason::in_progress(format!("Installing etcd from {wanted}")).status();
        tools.status_set(&status).await.context("cannot set the status")?;
    }
    download::prepare(wanted, download::UPSTREAM, proxies, &Releases::system()).await?;
    Ok(StateFile::VerifiedSources.add_line(&wanted.fingerprint())?)
}

/// Replaces a running server while the others are healthy, under their lock. If the new release does not
/// serve, the previous one is put back.
pub(super) async fn switch(new: &Release, world: &World, tools: &Tools) -> Result<(), StepError> {
    let releases = Releases::system();
    let switch = || {
        let switched = releases.switch_to(new);
        switched.with_context(|| format!("cannot switch to the release in {}", releases.path(new).display()))
    };
    // The machine may allow more or less by now, and a refusal would be taken for the new release's fault.
    if let Some(unit) = &world.host.software.releases.unit
        && !world.attempts.refused(StepKind::SwitchRelease)
    {
        fit_sandbox(unit).await;
    }
    let (change, old) = before(world);
    match old.filter(|_| matches!(world.etcd.own_server, OwnServer::Answering(_))) {
        None => {
            if change == Change::SnapByRelease {
                take_over_service().await?;
            }
            switch()?;
        }
        Some(old) => {
            let version: Version = new.version.parse().context("cannot tell the version of the release")?;
            let minor = version.minor_version();
            upgrade::check_adopted(minor, world).await?;
            restart::under_restart_lock("Switching etcd to another release", world, tools, async || {
                warning::heed(Subject::Release, world).await?;
                upgrade::leave_for(minor, is_first_on(world, minor), world).await?;
                let target = Installation::Release(new.clone());
                let pending = PendingUpgrade { change, ..PendingUpgrade::new(&target, old.clone(), None) };
                // The link changes while nothing writes, so its age shows whether the new release has written
                // anything.
                let put = async || {
                    if change == Change::SnapByRelease {
                        take_over_service().await?;
                    } else {
                        shutdown::stop().await.context("cannot stop etcd's service")?;
                    }
                    switch()
                };
                replace_etcd::replace(pending, put, world).await
            })
            .await?;
        }
    }
    let keep: Vec<&Release> = iter::once(new).chain(&world.host.software.releases.current).collect();
    releases.keep_only(&keep).context("cannot remove older releases")?;
    Ok(())
}

/// Forgets the upgrade that was rolled back, which may have been to a release.
pub(super) async fn forget_refusal(world: &World) -> Result<()> {
    warning::withdraw(Subject::Release, world).await;
    StateFile::UpgradeRefused.remove()
}

/// What is installed now, and what installing a release replaces.
fn before(world: &World) -> (Change, Option<Installed>) {
    match (&world.host.software.releases.current, &world.host.software.snap) {
        (Some(release), _) => (Change::Etcd, Some(release.clone().into())),
        (None, Reading::Known(Some(snap))) => (Change::SnapByRelease, Some(snap.clone())),
        (None, Reading::Known(None) | Reading::Unknown(_)) => (Change::Etcd, None),
    }
}

/// The snap stays installed, but its service no longer starts. The release's service gets the same rules.
async fn take_over_service() -> Result<()> {
    let (old, new) = (host::snap_service(), host::release_service());
    shutdown::stop_and_disable().await.context("cannot stop the snap's service")?;
    for name in [RESTART_RULES, STORAGE_RULES] {
        new.copy_dropin(name, &old).context("cannot copy the service's systemd drop-ins")?;
    }
    new.daemon_reload().await
}

/// A server that needs a new unit file restarts when it is its turn.
pub(super) async fn write_unit(text: &str, world: &World) -> Result<()> {
    if world.host.server.service == Service::Running && world.host.software.releases.current.is_some() {
        files::mark_restart(world)?;
    }
    // First: no later run would do it after a crash.
    fit_sandbox(text).await;
    host::release_service().install(text)?;
    host::etcd_service().daemon_reload().await
}

/// If that fails the sandbox stays as it is, and the server's own start shows whether it works.
async fn fit_sandbox(unit: &str) {
    if let Err(error) = host::sandbox::fit(&host::release_service(), unit).await {
        tracing::warn!(error = %format!("{error:#}"), "could not determine which systemd sandbox settings \
            this machine supports");
    }
}
