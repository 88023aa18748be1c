//! The file with the service's [`SavedState`], and the clocks by which that goes. Actions read both too.

use std::path::Path;

use anyhow::Result;
use etcd_charm_ports::clock;
use etcd_charm_ports::host::record;
use etcd_charm_ports::paths::backups::MEMORY;
use etcd_charm_rules::world::backups::Settings;

use crate::coordinator::clocks::{ClockReading, TimeRange};
use crate::coordinator::saved_state::SavedState;
use crate::time::{Timestamp, Uptime};

/// Reads the saved state from the directory `work`. An unreadable one counts as empty: the service then starts a
/// timeline, and deletes no change log for a window.
pub fn read(work: &Path) -> SavedState {
    let read = record::read(&work.join(MEMORY).display().to_string());
    read.inspect_err(|error| tracing::warn!("{error:#}")).ok().flatten().unwrap_or_default()
}

/// The saved state as the service has it with these settings, even if it has not saved it since it got them.
pub(crate) fn resumed(work: &Path, settings: &Settings) -> SavedState {
    let mut saved = read(work);
    saved.resume(settings, &boot(), now());
    saved
}

pub(crate) fn write(work: &Path, saved: &SavedState) -> Result<()> {
    record::write(&work.join(MEMORY).display().to_string(), saved)
}

/// The kernel's boot id, which differs after each boot of this machine.
pub(crate) fn boot() -> String {
    record::text("/proc/sys/kernel/random/boot_id").ok().flatten().unwrap_or_default()
}

pub(crate) fn now() -> ClockReading {
    ClockReading {
        uptime: Uptime::from_millis(clock::since_boot_ms()),
        wall: Timestamp::from_millis(clock::now_ms()),
    }
}

/// The time as the service would tell it.
pub(crate) fn time(work: &Path) -> TimeRange {
    read(work).time(&boot(), now())
}
