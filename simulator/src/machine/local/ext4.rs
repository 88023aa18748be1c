//! Disks that lose their unsynced pages in a power cut. Invariant: a file system is shut down only after it was
//! seen to be on one of the machine's own loop devices.

use std::fs::{self, File, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::fcntl::OFlag;
use nix::mount::MsFlags;

use super::block;
use super::disk::DISK_KIB;
use super::process::{DEATH_LIMIT, complaint, run};

/// By default ext4 hides a missing sync: it commits every five seconds, and writes a file out before it is renamed.
const UNFORGIVING: &str = "commit=600,noauto_da_alloc";

/// The loop device for the disk in this file, which is created if it is missing.
pub fn attach(file: &Path) -> Result<PathBuf> {
    if !file.exists() {
        run(Command::new("xfs_io").arg("-V"), "").context("disks=ext4 needs xfs_io: install xfsprogs")?;
        let unfinished = file.with_extension("new");
        let mut mkfs = Command::new("mkfs.ext4");
        mkfs.args(["-qF", "-E", "lazy_journal_init=1"]).arg(&unfinished).arg(format!("{DISK_KIB}k"));
        run(&mut mkfs, "").context("cannot format the disk")?;
        fs::rename(unfinished, file).context("cannot create the disk")?;
    }
    block::attach(file, 0)
}

/// Mounts the disk, which replays its journal after a power cut.
pub fn mount(device: &Path, target: &Path) -> Result<()> {
    nix::mount::mount(Some(device), target, Some("ext4"), MsFlags::empty(), Some(UNFORGIVING))
        .with_context(|| format!("cannot mount {} at {}", device.display(), target.display()))
}

/// Makes the file system on `device` drop all that it has not written yet, if the process `viewer` has it mounted.
pub fn shut_down(device: &Path, viewer: u32) -> Result<()> {
    let failed = || format!("cannot cut the power of {}", device.display());
    let mut findmnt = Command::new("findmnt");
    findmnt.args(["--first-only", "--noheadings", "--output", "TARGET", "--task", &viewer.to_string()]);
    let found = findmnt.arg("--source").arg(device).output().with_context(failed)?;
    ensure!(found.stderr.is_empty(), "{}: {}", failed(), complaint(&found.stderr));
    let target = String::from_utf8_lossy(&found.stdout);
    let Some(target) = target.lines().next() else { return Ok(()) };
    let top = File::open(format!("/proc/{viewer}/root{target}")).with_context(failed)?;
    let is_on_device = top.metadata()?.dev() == fs::metadata(device)?.rdev();
    ensure!(is_on_device, "{}: another file system covers {target}", failed());
    // xfs_io serves ext4 too. It gets the open directory, since a path could lead to the host's disk by now.
    let mut xfs_io = Command::new("xfs_io");
    xfs_io.args(["-x", "-c", "shutdown", "/proc/self/fd/0"]).stdin(top);
    let output = xfs_io.output().with_context(failed)?;
    ensure!(output.status.success(), "{}: {}", failed(), complaint(&output.stderr));
    Ok(())
}

/// Waits until no mount holds the device. Until then a new mount would get the file system that was shut down.
pub async fn wait_until_free(device: &Path) -> Result<()> {
    let deadline = Instant::now() + DEATH_LIMIT;
    loop {
        match OpenOptions::new().read(true).custom_flags(OFlag::O_EXCL.bits()).open(device) {
            Err(error) if error.kind() == ErrorKind::ResourceBusy && Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            opened => {
                return opened.map(drop).with_context(|| format!("cannot release {}", device.display()));
            }
        }
    }
}
