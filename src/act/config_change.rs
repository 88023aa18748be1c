//! Writes etcd's configuration so that the change can be rolled back, and rolls it back. Invariant: the file that last
//! worked is in the record before it is replaced.

use anyhow::{Context as _, Result};
use etcd_charm_backups::shutdown;
use etcd_charm_ports::etcd::{Settings, Version};
use etcd_charm_ports::host;
use etcd_charm_rules::relations::refusal::Subject;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::state::config_change::{ConfigChange, Outcome};
use etcd_charm_rules::world::changes::begun_by;
use etcd_charm_rules::world::trial::Tried;
use etcd_charm_rules::world::{Service, World, by_hand};

use super::first_answer::KeepsExiting;
use super::{StepError, files, restart, warning};

/// The mark for the due restart is written before the file, so that no crash can lose it.
pub(super) fn write(settings: &Settings, version: &Version, restart: bool, world: &World) -> Result<()> {
    let text = settings.render(version);
    if restart {
        files::check_new_ports(&text, world)?;
    }
    if let Some(change) = begun_by(world, &text) {
        note(&change)?;
    }
    if world.host.server.config.is_none() {
        for port in &world.host.server.taken_ports {
            StateFile::TakenPorts.add_line(&port.to_string())?;
        }
    }
    if restart {
        files::mark_outdated(world)?;
    }
    // Before the write, since nothing is left of them afterwards.
    for setting in by_hand::dropped(world.host.config_text().unwrap_or_default(), &text) {
        tracing::warn!(setting, "a manually edited setting no longer applies; see the etcd_settings option");
    }
    files::write_settings(&text)
}

pub(super) fn note(change: &ConfigChange) -> Result<()> {
    StateFile::ConfigChange.write_record(change)
}

/// Something else needs the restart too, so taking the change back must not cancel it.
pub(super) fn share_restart(world: &World) -> Result<()> {
    match &world.host.server.change {
        Some(change) if change.is_only_cause => {
            note(&ConfigChange { is_only_cause: false, ..change.clone() })
        }
        _ => Ok(()),
    }
}

pub(super) async fn end(cancels_restart: bool, world: &World) -> Result<()> {
    if cancels_restart {
        StateFile::RestartDue.remove()?;
    }
    warning::withdraw(Subject::Configuration, world).await;
    StateFile::ConfigChange.remove()
}

/// The server does not serve, so no other member depends on it, and this needs no lock.
pub(super) async fn roll_back(
    settings: &Settings,
    version: &Version,
    world: &World,
) -> Result<(), StepError> {
    // If the run were killed after the write, nothing would show that a running server has not read its file.
    if world.host.server.service == Service::Running {
        shutdown::stop().await.context("cannot stop etcd's service")?;
    }
    files::write_settings(&settings.render(version))?;
    let started = restart_anew().await;
    let is_started = started.is_ok();
    let serves = match started {
        Ok(()) => restart::await_service(world).await,
        Err(error) => Err(error),
    };
    let Err(error) = serves else { return Ok(()) };
    if let Some(change) = &world.host.server.change
        && (!is_started || error.is::<KeepsExiting>())
    {
        note(&change.postponed())?;
    }
    Err(error.context("etcd is not serving requests with this configuration yet").into())
}

/// The exits on the rejected file must not count against the earlier one.
async fn restart_anew() -> Result<()> {
    host::etcd_service().reset_failed().await?;
    shutdown::restart().await.context("cannot restart etcd's service")?;
    StateFile::RestartDue.remove()
}

/// Lets the next run try again what this unit has rolled back.
///
/// # Errors
/// The record cannot be changed.
pub async fn reopen(tried: Tried, world: &World) -> Result<()> {
    match (tried, &world.host.server.change) {
        (Tried::Configuration, Some(change)) => note(&change.with(Outcome::Open)),
        (Tried::Configuration, None) => Ok(()),
        (Tried::Version, _) => super::release::forget_refusal(world).await,
    }
}
