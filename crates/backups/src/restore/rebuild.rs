//! Rebuilds a revision from a store, beside the running cluster: unpacks a full backup and, if the revision is a later
//! one, writes a new database from it and the change log. Invariant: the result has exactly the planned revision.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Error, Result, ensure};
use etcd_charm_ports::etcd::{self, Client, Hash, Purpose, Revision, Survey, Version};
use etcd_charm_ports::host::files;
use etcd_charm_ports::paced::{Cache, PacedFile};
use tempfile::NamedTempFile;
use tokio::task::spawn_blocking;

use super::log_reader::{Reader, STEP, Unsound, blame, parts};
use super::plan::Plan;
use super::refusal::BadRequest;
use crate::catalog::{Manifest, listing};
use crate::format::codec::Keys;
use crate::format::names::{Full, Point};
use crate::progress::Progress;
use crate::snapshot::restoring::archive::DATABASE;
use crate::snapshot::restoring::{v3, versions};
use crate::store::Store;
use crate::undo::keys::selection::Selection;
use crate::{growing_file, room};

/// Bytes to read or write at a time.
const BUFFER: usize = 256 << 10;

/// Like [`Unsound`], for a full backup or its manifest.
#[derive(Debug, derive_more::Display)]
struct UnsoundBackup(String);

/// The context of an error in a segment: the last revision that can be restored without that segment.
#[derive(Debug, derive_more::Display)]
#[display("the change log can be read only up to revision {_0}")]
pub(crate) struct ReadableUpTo(pub i64);

impl ReadableUpTo {
    /// Adds this context if the segment is at fault.
    pub fn explain(self, error: Error) -> Error {
        if is_unsound(&error) { error.context(self) } else { error }
    }
}

/// Which state of a rebuilt database to hash.
#[derive(Debug, Clone, Copy)]
pub enum HashAt {
    /// Whatever etcd serves, which shows only that it can read all of the data.
    Present,
    /// Exactly the rebuilt `revision`, with its history since `compacted`.
    Revision { revision: i64, compacted: i64 },
}

/// What is needed to rebuild a revision from the store.
pub struct Rebuild<'a> {
    pub store: &'a Store,
    pub keys: &'a Keys,
    /// The directory with the programs of the etcd that runs here.
    pub programs: &'a Path,
    pub version: &'a Version,
    /// An empty private directory.
    pub scratch_dir: &'a Path,
    pub progress: &'a Progress,
}

impl Rebuild<'_> {
    pub fn reader(&self) -> Reader<'_> {
        Reader { store: self.store, keys: self.keys, scratch_dir: self.scratch_dir, progress: self.progress }
    }

    fn database(&self) -> PathBuf {
        self.scratch_dir.join(DATABASE)
    }

    /// Leaves a database of the planned revision in the scratch directory, and returns that revision with the time at
    /// which it was seen. If the change log is replayed, the database gets no earlier values, which might not fit the
    /// quota, and counts only once a real etcd has served it.
    pub async fn snapshot(&self, plan: &Plan) -> Result<Point> {
        if plan.segments.is_empty() {
            return self.unpack(plan).await.map(|()| plan.full.id);
        }
        let reached = self.write(plan, plan.revision, &Selection::All).await?;
        let served = self.run_etcd(Purpose::Start, async |client| Ok(client.confirm_quorum().await?)).await?;
        // A lease that runs out takes a revision.
        ensure!(served >= plan.revision, "etcd serves the rebuilt data at revision {served}");
        Ok(reached)
    }

    /// Leaves a database of the planned revision in the scratch directory, with the selected keys and their values from
    /// the revision `compacted` on. Returns the planned revision with the time at which it was seen.
    pub async fn write(&self, plan: &Plan, compacted: i64, selection: &Selection) -> Result<Point> {
        self.unpack(plan).await?;
        replay(self.reader(), plan, compacted, selection).await
    }

    /// The hash that a scratch etcd computes for a copy of what [`Rebuild::write`] has left.
    pub async fn hash(&self, at: HashAt) -> Result<Hash> {
        let (revision, is_compacted) = match at {
            HashAt::Present => (None, false),
            HashAt::Revision { revision, compacted } => (Some(revision), revision <= compacted),
        };
        // etcd hashes a compacted revision only while it is the present one, and an expired lease would end that.
        let needs_leases = is_compacted && etcd::has_leases(&self.database())?;
        let purpose = if needs_leases { Purpose::CheckUnchanged } else { Purpose::Check };
        self.run_etcd(purpose, async |scratch| Ok(scratch.hash_at(revision).await?)).await
    }

    async fn run_etcd<T>(&self, purpose: Purpose, work: impl AsyncFnOnce(&Client) -> Result<T>) -> Result<T> {
        self.progress.say("checking the result in a temporary etcd server");
        let bytes = self.database().metadata()?.len();
        room::check(self.scratch_dir, bytes)?;
        let patience = 2 * etcd::patience(bytes);
        let data = self.scratch_dir.join("scratch");
        v3::on_scratch(self.programs, patience, &self.database(), &data, purpose, work).await
    }

    /// Unpacks the plan's full backup, and checks that this etcd can read it.
    async fn unpack(&self, plan: &Plan) -> Result<()> {
        unpack(self.reader(), &plan.source, plan.full).await?;
        versions::check(&self.database(), Some(self.version))
    }
}

/// Reads a full backup's manifest. One that cannot be parsed is an [`UnsoundBackup`].
pub(crate) async fn read_manifest(store: &Store, source: &str, full: Full) -> Result<Manifest> {
    let manifest = listing::manifest(store, source, &full).await?;
    manifest.map_err(|error| Error::msg(UnsoundBackup(format!("{error:#}"))))
}

/// Reads a full backup's manifest, and fails unless one of the reader's keys opens that backup.
pub(crate) async fn open_manifest(reader: Reader<'_>, source: &str, full: Full) -> Result<Manifest> {
    let manifest = read_manifest(reader.store, source, full).await?;
    let object = format!("{source}/{}", full.object());
    ensure!(
        reader.keys.fit(&manifest.recipients),
        BadRequest::NoKeyForBackup { object, recipients: manifest.recipients }
    );
    Ok(manifest)
}

/// Downloads and unpacks a full backup into the scratch directory, and checks it. The three stages run concurrently.
pub(crate) async fn unpack(reader: Reader<'_>, source: &str, full: Full) -> Result<()> {
    let name = format!("{source}/{}", full.object());
    let manifest = open_manifest(reader, source, full).await?;
    let bytes = full.bytes.with_context(|| UnsoundBackup(format!("{name} is missing")))?;
    room::check(reader.scratch_dir, bytes.saturating_add(manifest.bytes.saturating_mul(2)))?;
    let object = NamedTempFile::new_in(reader.scratch_dir)?;
    let (to_object, from_object) = open_growing(object.path(), Cache::Evict)?;
    // Without its name, the file is freed as soon as it has been unpacked.
    drop(object);
    let path = reader.scratch_dir.join(DATABASE);
    let (to_database, from_database) = open_growing(&path, Cache::Keep)?;

    let keys = reader.keys.clone();
    let limit = manifest.bytes.saturating_add(1);
    let unpacking = spawn_blocking(move || {
        let mut from = keys.open(BufReader::with_capacity(BUFFER, from_object), full.is_encrypted, limit)?;
        let mut to = BufWriter::with_capacity(BUFFER, to_database);
        io::copy(&mut from, &mut to)?;
        anyhow::Ok(to.flush()?)
    });
    let hashing = spawn_blocking(move || etcd::check_snapshot(from_database));

    let mut to_object = BufWriter::with_capacity(BUFFER, to_object);
    let downloading = |done| reader.progress.bytes("downloading the full backup", done, bytes);
    let downloaded = reader.store.download(&name, &mut to_object, bytes, downloading).await;
    let flushed = to_object.flush();
    drop(to_object);

    reader.progress.say(format!("unpacking and checking {} MiB", manifest.bytes >> 20));
    // Both threads must end even after a failed download, because the caller may unpack another backup into this file.
    let unpacked = unpacking.await?;
    let hashed = hashing.await?;
    let sum = downloaded?;
    flushed?;
    let has_changed = manifest.crc32c.is_some_and(|written| written != sum);
    let checked = unpacked.and_then(|()| {
        ensure!(hashed? == (manifest.bytes, manifest.sha256), "it does not match its manifest");
        ensure!(etcd::describe(&path)?.revision == full.id.revision, "its revision does not match its name");
        Ok(())
    });
    checked.map_err(|error| {
        if is_out_of_resources(&error) {
            return error.context(format!("cannot unpack {name}"));
        }
        blame(error, has_changed).context(UnsoundBackup(format!("{name} is damaged")))
    })
}

/// Creates a file that one stage of [`unpack`] writes while the next one reads it.
fn open_growing(path: &Path, cache: Cache) -> io::Result<(impl Write + use<>, impl Read + use<>)> {
    let writer = PacedFile::new(File::create(path)?, cache);
    let reader = PacedFile::new(File::open(path)?, cache);
    Ok(growing_file::connect(writer, reader))
}

/// The part of [`Rebuild::write`] that follows [`unpack`].
pub(crate) async fn replay(
    reader: Reader<'_>,
    plan: &Plan,
    compacted: i64,
    selection: &Selection,
) -> Result<Point> {
    reader.download(&plan.source, &plan.segments).await?;
    let base = reader.scratch_dir.join("base");
    let path = reader.scratch_dir.join(DATABASE);
    std::fs::rename(&path, &base)?;
    let bytes = base.metadata()?.len();
    let from = base.clone();
    let only = selection.clone();
    let damaged = |error: io::Error| match error.kind() {
        io::ErrorKind::InvalidData => {
            Error::new(error).context(UnsoundBackup(format!("{} is damaged", plan.path(&plan.full.object()))))
        }
        _ => Error::new(error).context("cannot write the rebuilt database"),
    };

    reader.progress.say("reading the full backup");
    let mut survey = spawn_blocking(move || Survey::of(&from, compacted, move |key| only.has(key)))
        .await?
        .map_err(damaged)?;
    let mut reached = plan.full.id;
    let first = parts(plan, |first, _| survey.needs(first));
    let take = |revisions: Vec<Revision>| {
        for revision in &revisions {
            reached = reached.max(Point::of(revision));
            survey.add(revision);
        }
        Ok(())
    };
    let read = reader.read(&plan.source, &first, "reading the change log", take).await;
    read.map_err(|error| ReadableUpTo(reached.revision).explain(error))?;

    reader.progress.say("writing the keys from the full backup");
    room::check(reader.scratch_dir, bytes)?;
    let mut rebuilt = spawn_blocking(move || survey.write(&path)).await?.map_err(damaged)?;
    let second = parts(plan, |first, last| rebuilt.needs(first, last));
    let take = |revisions: Vec<Revision>| {
        room::check(reader.scratch_dir, STEP)?;
        for revision in revisions {
            reached = reached.max(Point::of(&revision));
            rebuilt.add(revision).map_err(damaged)?;
        }
        Ok(())
    };
    reader.read(&plan.source, &second, "writing the keys from the change log", take).await?;
    spawn_blocking(move || rebuilt.finish()).await?.map_err(damaged)?;

    reader.remove(&plan.segments)?;
    files::remove_if_exists(base)?;
    let revision = etcd::describe(&reader.scratch_dir.join(DATABASE))?.revision;
    ensure!(revision == plan.revision, "the rebuilt data is at revision {revision}; retry");
    Ok(reached)
}

/// Whether the full backup is at fault, and not the change log, so that an earlier full backup may help.
pub fn is_full_backup_unsound(error: &Error) -> bool {
    error.is::<UnsoundBackup>() && !is_out_of_resources(error)
}

/// Whether the backups are at fault. An intact object also fails to open if this machine runs out of memory.
pub(crate) fn is_unsound(error: &Error) -> bool {
    (error.is::<Unsound>() || error.is::<UnsoundBackup>()) && !is_out_of_resources(error)
}

fn is_out_of_resources(error: &Error) -> bool {
    use io::ErrorKind::{FileTooLarge, OutOfMemory, QuotaExceeded, StorageFull};

    let mut kinds = error.chain().filter_map(|cause| cause.downcast_ref().map(io::Error::kind));
    kinds.any(|kind| matches!(kind, StorageFull | QuotaExceeded | FileTooLarge | OutOfMemory))
}
