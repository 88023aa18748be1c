//! Unpacks `.snap` files, once per content for all machines of the host. Invariant: a directory in the cache
//! is always complete, because it is renamed into place at the end.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::Done;
use crate::files;
use crate::machine::local::process::run;

/// The cache inside a machine.
const CACHE: &str = "/run/juju-sim/snaps";

/// The unpacked content of the file with this hash.
pub fn content(hash: &str) -> PathBuf {
    Path::new(CACHE).join(hash)
}

/// Unpacks a file unless that has already been done; returns its hash.
pub fn unpack(file: &Path) -> Done<String> {
    let failed = || format!("cannot open snap file \"{}\"", file.display());
    let hash = known_hash(file).with_context(failed)?;
    let directory = content(&hash);
    if !directory.exists() {
        unpack_to(&directory, file).with_context(failed)?;
    }
    Ok(hash)
}

fn unpack_to(directory: &Path, file: &Path) -> Result<()> {
    // Several machines may need the same file at the same time: one of them unpacks it.
    let lock = File::create(directory.with_extension("lock"))?;
    lock.lock()?;
    if directory.exists() {
        return Ok(());
    }
    let beside = directory.with_extension("new");
    files::remove(&beside)?;
    let mut unsquashfs = Command::new("unsquashfs");
    run(unsquashfs.args(["-no-progress", "-quiet", "-dest"]).arg(&beside).arg(file), "")?;
    Ok(fs::rename(&beside, directory)?)
}

/// Most machines install the same few files, so a link in the cache remembers the hash of each until it changes.
fn known_hash(file: &Path) -> Result<String> {
    let meta = fs::metadata(file)?;
    let name = format!("{}-{}-{}-{}.{}", meta.dev(), meta.ino(), meta.len(), meta.ctime(), meta.ctime_nsec());
    let link = Path::new(CACHE).join(name);
    if let Ok(known) = fs::read_link(&link) {
        return Ok(known.display().to_string());
    }
    let hash = hash(file)?;
    // Another machine may have been faster.
    drop(symlink(&hash, link));
    Ok(hash)
}

/// SHA-256 in hex.
pub fn hash(file: &Path) -> Result<String> {
    Ok(crate::digest::of_file(&ring::digest::SHA256, file)?)
}
