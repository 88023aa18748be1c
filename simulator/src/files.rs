//! Files and directories, with errors that name them.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// `None` for what does not exist.
pub fn if_exists<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads a JSON document; `None` if there is no such file.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let failed = || format!("cannot read {}", path.display());
    let bytes = if_exists(fs::read(path)).with_context(failed)?;
    bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose().with_context(failed)
}

/// Writes a JSON document to a temporary file and renames it, so that what is on disk is always complete.
pub fn write_json<T: Serialize>(path: &Path, value: &T) -> Result<()> {
    let beside = path.with_extension("new");
    let bytes = serde_json::to_vec_pretty(value)?;
    fs::write(&beside, bytes)
        .and_then(|()| fs::rename(&beside, path))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// Replaces a file as snapd does: a power cut leaves the old content or the new, and afterwards only the new.
pub fn write_durably(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    let directory = path.parent().unwrap_or(Path::new("/"));
    let beside = path.with_added_extension("new");
    let write = || {
        fs::write(&beside, bytes)?;
        fs::set_permissions(&beside, Permissions::from_mode(mode))?;
        File::open(&beside)?.sync_all()?;
        fs::rename(&beside, path)?;
        File::open(directory)?.sync_all()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// [`write_durably`] for a JSON document.
pub fn write_json_durably<T: Serialize>(path: &Path, value: &T) -> Result<()> {
    write_durably(path, &serde_json::to_vec_pretty(value)?, 0o644)
}

/// Writes out all changes to the file system that has this path.
pub fn sync_disk(path: &Path) -> Result<()> {
    let failed = || format!("cannot sync {}", path.display());
    let opened = File::open(path).with_context(failed)?;
    rustix::fs::syncfs(opened).with_context(failed)
}

/// Opens a file to append to it, created if missing.
pub fn append(path: &Path) -> Result<File> {
    let opened = OpenOptions::new().create(true).append(true).open(path);
    opened.with_context(|| format!("cannot write {}", path.display()))
}

/// Creates a directory with its parents, if missing.
pub fn create_directory(path: &Path) -> Result<()> {
    fs::create_dir_all(path).with_context(|| format!("cannot create {}", path.display()))
}

/// Removes a file, a link or a whole directory, if it exists.
pub fn remove(path: &Path) -> Result<()> {
    let is_directory = path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir());
    let removed = if is_directory { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    if_exists(removed).map(drop).with_context(|| format!("cannot remove {}", path.display()))
}

/// The subdirectories of a directory; empty if it does not exist.
pub fn subdirectories(path: &Path) -> Result<Vec<PathBuf>> {
    let failed = || format!("cannot list {}", path.display());
    let mut found = Vec::new();
    for entry in if_exists(fs::read_dir(path)).with_context(failed)?.into_iter().flatten() {
        // The whole directory may be removed meanwhile.
        if let Some(entry) = if_exists(entry).with_context(failed)?
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
        {
            found.push(entry.path());
        }
    }
    Ok(found)
}
