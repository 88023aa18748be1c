//! The file with the service's [`Memory`], and the clocks by which that goes. Actions read both too.

use std::path::Path;

use anyhow::Result;

use super::clocks::{Moment, Time};
use super::memory::Memory;
use crate::clock;
use crate::host::record;
use crate::paths::backups::MEMORY;

/// Reads the memory from the directory `work`. An unreadable one counts as empty: the service then starts a timeline,
/// and deletes no change log for a window.
pub fn read(work: &Path) -> Memory {
    let read = record::read(&work.join(MEMORY).display().to_string());
    read.inspect_err(|error| tracing::warn!("{error:#}")).ok().flatten().unwrap_or_default()
}

pub(super) fn write(work: &Path, memory: &Memory) -> Result<()> {
    record::write(&work.join(MEMORY).display().to_string(), memory)
}

/// The kernel's boot id, which differs after each boot of this machine.
pub(super) fn boot() -> String {
    record::text("/proc/sys/kernel/random/boot_id").ok().flatten().unwrap_or_default()
}

pub(super) fn now() -> Moment {
    Moment { up_ms: clock::since_boot_ms(), wall_ms: clock::now_ms() }
}

/// The time as the service would tell it.
pub(super) fn time(work: &Path) -> Time {
    read(work).time(&boot(), now())
}
