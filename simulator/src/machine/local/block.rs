//! Block devices: loop devices on sparse files that are stored with the model. Invariant: a loop device is
//! only detached while it is backed by a file of this model.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::process::run;
use crate::files;

/// How long to wait for a detachment that the kernel has deferred.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// The file behind the device with this name.
pub fn backing_file(model_dir: &Path, name: &str) -> PathBuf {
    model_dir.join("blocks").join(format!("{}.img", name.replace('/', "-")))
}

/// Attaches the file of `size_mib` MiB (created if missing) to a loop device, or returns the one that is
/// already backed by it.
pub fn attach(file: &Path, size_mib: u64) -> Result<PathBuf> {
    if let Some(device) = devices_of(|backing| backing == file).into_iter().next() {
        return Ok(device);
    }
    files::create_directory(file.parent().unwrap_or(Path::new("/")))?;
    let opened = files::append(file)?;
    if opened.metadata().context("cannot measure the block device")?.len() == 0 {
        opened.set_len(size_mib * 1024 * 1024).context("cannot create the block device")?;
    }
    let device = run(Command::new("losetup").args(["--find", "--show"]).arg(file), "");
    Ok(PathBuf::from(device.context("cannot create a loop device")?.trim()))
}

/// Detaches the loop devices that are backed by this file.
pub fn detach(file: &Path) -> Result<()> {
    detach_each(devices_of(|backing| backing == file))
}

/// Detaches the loop devices that are backed by any file in `directory`, and waits for that to take effect. The kernel
/// defers it while another process, such as `blkid`, has a device open, and completes it by itself after this wait too.
pub async fn detach_all_under(directory: &Path) -> Result<()> {
    let attached = || devices_of(|backing| backing.starts_with(directory));
    detach_each(attached())?;
    let begin = Instant::now();
    while !attached().is_empty() && begin.elapsed() < RELEASE_TIMEOUT {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// The loop devices that programs created for files on the disk of a running machine, given its first
/// process. Ask before the machine ends: afterwards the kernel reuses the disk's device number.
pub fn made_inside(first: Option<u32>) -> Result<Vec<PathBuf>> {
    // Asking costs a process, and usually there are no such devices.
    if devices_of(|_| true).is_empty() {
        return Ok(Vec::new());
    }
    // A file that every machine has on its own disk.
    let Some(first) = first else { return Ok(Vec::new()) };
    let file = PathBuf::from(format!("/proc/{first}/root/etc/hostname"));
    let Ok(metadata) = fs::metadata(file) else { return Ok(Vec::new()) };
    let columns = ["--list", "--noheadings", "--output", "NAME,BACK-MAJ:MIN"];
    let list = run(Command::new("losetup").args(columns), "").context("cannot list the loop devices")?;
    let device = metadata.dev();
    let number = format!("{}:{}", nix::sys::stat::major(device), nix::sys::stat::minor(device));
    Ok(backed_by(&list, &number))
}

/// The devices in a list of `NAME MAJOR:MINOR` lines whose file is on that device.
fn backed_by(list: &str, number: &str) -> Vec<PathBuf> {
    let pairs = list.lines().filter_map(|line| line.split_once(char::is_whitespace));
    pairs.filter(|(_, backing)| backing.trim() == number).map(|(name, _)| PathBuf::from(name)).collect()
}

/// Detaches these loop devices.
pub fn detach_each(devices: Vec<PathBuf>) -> Result<()> {
    for device in devices {
        let detached = run(Command::new("losetup").arg("--detach").arg(&device), "");
        if devices_of(|_| true).contains(&device) {
            detached.with_context(|| format!("cannot detach {}", device.display()))?;
        }
    }
    Ok(())
}

/// Loop devices with a matching file, from `/sys/block/loop*/loop/backing_file`.
fn devices_of(wanted: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir("/sys/block") else { return Vec::new() };
    let mut devices = Vec::new();
    for entry in entries.flatten() {
        let Ok(text) = fs::read_to_string(entry.path().join("loop/backing_file")) else { continue };
        // The kernel marks files that have been deleted.
        let shown = text.trim_end().trim_end_matches(" (deleted)");
        if wanted(Path::new(shown)) {
            devices.push(Path::new("/dev").join(entry.file_name()));
        }
    }
    devices
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loop_devices_on_the_same_disk_are_found() {
        let list = "/dev/loop0         0:111 \n/dev/loop1       254:0 \n/dev/loop12 0:1110\n";
        assert_eq!(backed_by(list, "0:111"), vec![PathBuf::from("/dev/loop0")]);
    }

    #[test]
    fn a_storage_name_becomes_a_file_name() {
        assert_eq!(backing_file(Path::new("/m"), "data/0"), PathBuf::from("/m/blocks/data-0.img"));
    }
}
