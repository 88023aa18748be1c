//! Measures the built-in store and its disk. Sizes are those of the allocated blocks, because most segments are small.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::{disk, files};
use etcd_charm_ports::paths::backups::{BUILT_IN, COPY_PREFIX, SPOOL};
use etcd_charm_ports::paths::{DATA, OPERATOR_HOME};
use etcd_charm_rules::world::backups::Settings;

use super::limit::{Disk, Logs};
use crate::format::names::{Full, Segment, TimelineId};
use crate::room;
use crate::snapshot::restoring::swap::SCRATCH_DIR;

/// An unfinished file that has not changed for this long was left by a writer that was killed.
const WRITTEN_WITHIN: Duration = Duration::from_secs(60);

/// Measures everything but the change log. `work` is the service's directory.
pub(crate) fn disk(settings: &Settings, work: &Path) -> Result<Disk> {
    read_disk(settings, work).with_context(|| format!("cannot measure the disk of {BUILT_IN}"))
}

fn read_disk(settings: &Settings, work: &Path) -> io::Result<Disk> {
    let store = Path::new(BUILT_IN);
    // Temporary files grow and vanish at any time. They are measured on both sides of the free space, so that they never
    // lower the limit.
    let before = Temporary::measure(settings, work)?;
    let free = disk::free(store)?;
    let scratch_free = disk::free(work)?;
    let after = Temporary::measure(settings, work)?;

    let scratch_bytes = before.scratch_bytes.max(after.scratch_bytes);
    let is_work_near = disk::is_same(store, work)?;
    let mut free_bytes = free.bytes + before.beside_store_bytes.max(after.beside_store_bytes);
    if is_work_near {
        free_bytes += scratch_bytes;
    }
    let mut fulls_bytes = 0;
    for (_, folder) in timelines(settings)? {
        fulls_bytes += size(&folder.join("full"), &|name, file| !is_being_written(name, file))?;
    }
    Ok(Disk {
        total_bytes: free.total_bytes,
        free_bytes,
        scratch_free_bytes: scratch_free.bytes + scratch_bytes,
        reserve_bytes: room::reserve(store, settings.quota_bytes),
        fulls_bytes,
        inodes: free.inodes,
        spool_bytes: whole_size(&work.join(SPOOL))?,
    })
}

/// The files of backups, drills and restores that are in progress.
struct Temporary {
    /// Those in the service's directory.
    scratch_bytes: u64,
    /// The others that are on the store's disk.
    beside_store_bytes: u64,
}

impl Temporary {
    fn measure(settings: &Settings, work: &Path) -> io::Result<Temporary> {
        let mut scratch_bytes = 0;
        for name in files::list(work)?.into_iter().filter(|name| name != SPOOL) {
            scratch_bytes += whole_size(&work.join(name))?;
        }
        let mut beside_store_bytes = size_on_store_disk(&Path::new(DATA).join(SCRATCH_DIR))?;
        for (_, folder) in timelines(settings)? {
            beside_store_bytes += size(&folder.join("full"), &is_being_written)?;
        }
        Ok(Temporary { scratch_bytes, beside_store_bytes })
    }
}

/// The store's library writes to `NAME#1` first.
fn is_being_written(name: &str, file: &Metadata) -> bool {
    let age = file.modified().ok().and_then(|changed| changed.elapsed().ok());
    name.contains('#') && age.is_none_or(|age| age < WRITTEN_WITHIN)
}

/// Measures the change log, of which the part after `newest` counts as recent, and the copies of other units' stores.
pub(crate) async fn logs(settings: &Settings, newest: Option<Full>) -> Result<Logs> {
    let settings = settings.clone();
    let measured = tokio::task::spawn_blocking(move || read_logs(&settings, newest)).await?;
    measured.with_context(|| format!("cannot measure the change log in {BUILT_IN}"))
}

fn read_logs(settings: &Settings, newest: Option<Full>) -> io::Result<Logs> {
    let mut logs = Logs::default();
    for (timeline, folder) in timelines(settings)? {
        logs.files += files::list(folder.join("full"))?.len() as u64;
        let folder = folder.join("log");
        logs.files += files::list(&folder)?.len() as u64;
        // A directory with a week of names takes tens of megabytes itself.
        logs.bytes += whole_size(&folder)?;
        let is_recent = |name: &str, _: &Metadata| {
            Segment::parse(timeline, name)
                .is_some_and(|segment| newest.is_none_or(|full| segment.follows(&full)))
        };
        logs.recent_bytes += size(&folder, &is_recent)?;
    }
    for place in [BUILT_IN, OPERATOR_HOME] {
        // The sandbox may hide the operator's home, and a copy there then only lowers the limit.
        let names = files::list(place).unwrap_or_default();
        for name in names.iter().filter(|name| name.starts_with(COPY_PREFIX)) {
            logs.copies_bytes += size_on_store_disk(&Path::new(place).join(name))?;
        }
    }
    Ok(logs)
}

/// The timelines of this application, with their folders.
fn timelines(settings: &Settings) -> io::Result<Vec<(TimelineId, PathBuf)>> {
    let own = Path::new(BUILT_IN).join(&settings.source);
    let names = files::list(&own)?;
    Ok(names.iter().filter_map(|name| Some((TimelineId::parse(name)?, own.join(name)))).collect())
}

fn size_on_store_disk(path: &Path) -> io::Result<u64> {
    if !disk::is_same(BUILT_IN, path)? {
        return Ok(0);
    }
    whole_size(path)
}

fn whole_size(path: &Path) -> io::Result<u64> {
    size(path, &|_, _| true)
}

/// The space that a file or a directory tree takes, as far as `counts` accepts each name. Whatever vanishes meanwhile
/// takes none.
fn size(path: &Path, counts: &dyn Fn(&str, &Metadata) -> bool) -> io::Result<u64> {
    let Some(found) = files::absent_is_none(path.symlink_metadata())? else { return Ok(0) };
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut bytes = if counts(&name, &found) { found.blocks() * 512 } else { 0 };
    if found.is_dir() {
        for entry in files::absent_is_none(fs::read_dir(path))?.into_iter().flatten() {
            let Some(entry) = files::absent_is_none(entry)? else { break };
            bytes += size(&entry.path(), counts)?;
        }
    }
    Ok(bytes)
}
