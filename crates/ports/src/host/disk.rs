//! The disks that directories are on. A directory that does not exist yet is on the disk of its nearest
//! parent.

use std::io::Result;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fmt, fs};

use anyhow::{Context as _, bail};
use rustix::fs::{CWD, RenameFlags};
use rustix::io::Errno;

/// A name that no file has.
const ABSENT: &str = ".etcd-charm.absent";
/// Inodes that any work needs: a member's data has a few dozen files, and so has a copy of it.
pub const NEEDED_INODES: u64 = 100;

/// What is left on a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Free {
    /// Bytes that can still be written.
    pub bytes: u64,
    /// The size of the file system.
    pub total_bytes: u64,
    /// `None` if it has no fixed number of them, like Btrfs.
    pub inodes: Option<Inodes>,
}

/// The inodes of a file system. Each file takes one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inodes {
    /// Those that are not in use.
    pub free: u64,
    /// All of them.
    pub total: u64,
}

/// The directory, or its nearest parent that exists.
pub fn nearest(directory: &Path) -> &Path {
    directory.ancestors().find(|path| path.exists()).unwrap_or(directory)
}

/// What is left in a directory, which must exist.
pub fn free(directory: impl AsRef<Path>) -> Result<Free> {
    let system = rustix::fs::statvfs(directory.as_ref())?;
    Ok(Free {
        bytes: system.f_bavail.saturating_mul(system.f_frsize),
        total_bytes: system.f_blocks.saturating_mul(system.f_frsize),
        inodes: (system.f_files > 0).then_some(Inodes { free: system.f_favail, total: system.f_files }),
    })
}

/// What is missing in this place, if anything: bytes or inodes.
pub fn shortage(place: impl fmt::Display, needed_bytes: u64, free: Free) -> Option<String> {
    if free.bytes < needed_bytes {
        let needed_mib = needed_bytes.div_ceil(1 << 20);
        return Some(format!(
            "{needed_mib} MiB are needed in {place}, but only {} MiB are free",
            free.bytes >> 20
        ));
    }
    let inodes = free.inodes.filter(|inodes| inodes.free < NEEDED_INODES)?;
    Some(format!("{NEEDED_INODES} inodes are needed in {place}, but only {} are free", inodes.free))
}

/// Fails unless a directory has room for this many bytes. The error says what is missing, and ends with the `remedy`.
pub fn check(directory: impl AsRef<Path>, needed_bytes: u64, remedy: &str) -> anyhow::Result<()> {
    let place = directory.as_ref().display();
    let free = free(nearest(directory.as_ref()))
        .with_context(|| format!("cannot read the free disk space in {place}"))?;
    shortage(place, needed_bytes, free)
        .map_or(Ok(()), |shortage| bail!(NoSpace(format!("{shortage}; {remedy}"))))
}

/// The error of [`check`] for a disk with too little free space.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NoSpace(String);

/// Whether both are on one file system.
pub fn is_same(one: impl AsRef<Path>, other: impl AsRef<Path>) -> Result<bool> {
    let device = |directory: &Path| fs::metadata(nearest(directory)).map(|meta| meta.dev());
    Ok(device(one.as_ref())? == device(other.as_ref())?)
}

/// Whether a rename can move files from one to the other. It cannot between two mounts, even of one file
/// system. Linux checks that before it looks for the file, so asking changes nothing.
pub fn is_one_mount(one: impl AsRef<Path>, other: impl AsRef<Path>) -> Result<bool> {
    let [from, to] = [one.as_ref(), other.as_ref()].map(|directory| nearest(directory).join(ABSENT));
    let answer = rustix::fs::renameat_with(CWD, &from, CWD, &to, RenameFlags::NOREPLACE);
    Ok(answer != Err(Errno::XDEV) && is_same(one, other)?)
}

/// A size in text for people: `68 KiB`, `1.3 GiB`.
pub fn human(bytes: u64) -> String {
    let mut size = bytes as f64 / 1024.0;
    let mut unit = "KiB";
    for larger in ["MiB", "GiB", "TiB"] {
        if size.round() >= 1024.0 {
            size /= 1024.0;
            unit = larger;
        }
    }
    if size < 9.95 { format!("{size:.1} {unit}") } else { format!("{size:.0} {unit}") }
}

/// In the format of `du -h`, as the Python charm showed it: `68K`, `1.3G`, rounded up.
pub fn du_style(bytes: u64) -> String {
    let mut unit = 1024;
    for suffix in ["K", "M", "G"] {
        let tenths = (bytes * 10).div_ceil(unit);
        if tenths < 100 {
            return format!("{}.{}{suffix}", tenths / 10, tenths % 10);
        }
        if bytes.div_ceil(unit) < 1024 {
            return format!("{}{suffix}", bytes.div_ceil(unit));
        }
        unit *= 1024;
    }
    format!("{}T", bytes.div_ceil(unit))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::files;

    #[test]
    fn sizes_are_rounded_up_as_du_does() {
        let cases = [
            (1, "0.1K"),
            (20_481, "21K"),
            (68 << 10, "68K"),
            (1023 << 10, "1023K"),
            ((1023 << 10) + 1, "1.0M"),
            (1 << 20, "1.0M"),
            (1_395_864_371, "1.3G"),
            (10 << 30, "10G"),
            (3 << 40, "3T"),
        ];
        for (bytes, text) in cases {
            assert_eq!(du_style(bytes), text, "{bytes}");
        }
    }

    #[test]
    fn a_missing_directory_is_on_the_disk_of_its_parent() {
        let home = tempfile::tempdir().unwrap();
        let missing = home.path().join("not/yet");
        assert!(free(nearest(&missing)).unwrap().bytes > 0 && free(&missing).is_err());
        assert!(check(&missing, 1, "").is_ok());
        let refusal = check(&missing, u64::MAX, "buy a disk").unwrap_err().to_string();
        assert!(
            refusal.contains("MiB are needed in /") && refusal.ends_with(" free; buy a disk"),
            "{refusal}"
        );
        assert!(is_one_mount(home.path(), &missing).unwrap());
        assert!(!is_same("/proc", &missing).unwrap() && !is_one_mount("/proc", &missing).unwrap());
        assert!(files::list(home.path()).unwrap().is_empty());
    }

    #[test]
    fn room_means_bytes_and_inodes() {
        let with = |inodes| shortage("/srv", 1, Free { bytes: 1 << 30, total_bytes: 2 << 30, inodes });
        assert_eq!(with(Some(Inodes { free: 100, total: 400 })), None);
        assert_eq!(
            with(Some(Inodes { free: 99, total: 400 })).unwrap(),
            "100 inodes are needed in /srv, but only 99 are free"
        );
        assert_eq!(with(free("/proc").unwrap().inodes), None, "it does not count its inodes");
    }

    #[test]
    fn sizes_for_people_have_the_largest_unit_that_fits() {
        let sizes = [0, 264 << 10, (1 << 20) - 1, 154 << 20, 1300 << 20];
        assert_eq!(sizes.map(human), ["0.0 KiB", "264 KiB", "1.0 MiB", "154 MiB", "1.3 GiB"]);
    }
}
