//! Installs and removes the waking service, and tells it which unit it serves.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::{WAKER, record};
use etcd_charm_ports::juju::UnitName;
use serde::{Deserialize, Serialize};

const UNIT_FILE: &str = include_str!("../../templates/etcd-waker.service");

/// The unit that the service wakes.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Target {
    unit: String,
    /// The charm's own program, of which the service runs a copy.
    program: PathBuf,
}

impl Target {
    fn path() -> String {
        format!("{}/target.json", WAKER.home)
    }

    pub fn read() -> Result<Target> {
        record::read(&Target::path())?.with_context(|| format!("{} is missing", Target::path()))
    }

    pub fn unit(&self) -> Result<UnitName> {
        Ok(self.unit.parse()?)
    }

    /// Whether the unit still has the charm that started the service. An earlier release would not stop it.
    pub fn has_same_charm(&self) -> bool {
        WAKER.is_copy_of(&self.program)
    }
}

/// Starts the service for this unit, in place of one that runs.
pub(crate) async fn start(unit: &UnitName) -> Result<()> {
    let program = std::env::current_exe().context("cannot find the charm's program")?;
    let target = Target { unit: unit.to_string(), program };
    WAKER.start(UNIT_FILE, None, || record::write(&Target::path(), &target)).await
}

/// Removes the service, unless it serves another unit on this machine.
pub(crate) async fn remove(unit: &UnitName) -> Result<()> {
    let target: Option<Target> = record::read(&Target::path())?;
    if target.is_none_or(|target| target.unit != unit.to_string()) {
        return Ok(());
    }
    WAKER.remove(None, || Ok(())).await
}
