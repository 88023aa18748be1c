//! Reads the change log from a store. Its segments stay packed on the disk, and are unpacked a few at a time.

use std::fs::File;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::{BufReader, Read, Seek};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Error, Result, ensure};
use etcd_charm_ports::etcd::Revision;
use etcd_charm_ports::host::files;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use tempfile::SpooledTempFile;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::task::spawn_blocking;

use super::by_time::Stretch;
use super::plan::Plan;
use super::refusal::BadRequest;
use crate::format::codec::{Keys, OtherKey};
use crate::format::names::Segment;
use crate::format::segment;
use crate::progress::Progress;
use crate::room;
use crate::store::Store;

/// How many segments are downloaded at a time. Each must arrive within a minute, which takes a megabyte a second.
const AT_ONCE: usize = 16;
/// How many segments are unpacked at a time.
const AHEAD: usize = 2;
/// How many segments [`Reader::each_revision`] passes to its unpacking thread at a time. Most segments are so small that
/// a file and a thread switch for each would cost more than unpacking it.
const BATCH: usize = 4 * AT_ONCE;
/// A segment of a batch stays in memory up to this packed size.
const IN_MEMORY_BYTES: usize = 64 << 10;
/// The unpacking thread passes revisions on once they take this much memory.
const UNPACKED_BYTES: usize = 1 << 20;
/// The room that must be left before more is downloaded or written, in bytes.
pub(crate) const STEP: u64 = (AT_ONCE * segment::FULL) as u64;

/// The context of an error that is the fault of the backups, not of this machine or of the way to the store.
#[derive(Debug, derive_more::Display)]
pub(crate) struct Unsound(pub String);

/// Downloads segments into a scratch directory, and reads their revisions.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    pub store: &'a Store,
    pub keys: &'a Keys,
    /// An empty private directory.
    pub scratch_dir: &'a Path,
    pub progress: &'a Progress,
}

impl Reader<'_> {
    /// Downloads a segment, and returns for each of its revisions between which two times it happened.
    pub async fn times(&self, source: &str, segment: &Segment) -> Result<Vec<Stretch>> {
        self.summarize(source, segment, Stretch::of).await
    }

    /// Downloads a segment, and returns for each of its revisions a digest that is equal in all units' recordings.
    pub(crate) async fn digests(&self, source: &str, segment: &Segment) -> Result<Vec<u64>> {
        self.summarize(source, segment, digest).await
    }

    async fn summarize<T>(
        &self,
        source: &str,
        segment: &Segment,
        summary: impl Fn(&Revision) -> T,
    ) -> Result<Vec<T>> {
        self.download(source, &[*segment]).await?;
        let mut all = Vec::new();
        let whole = [Part::whole(segment)];
        let take = |revisions: Vec<Revision>| {
            all.extend(revisions.iter().map(&summary));
            Ok(())
        };
        self.read(source, &whole, "reading the change log", take).await?;
        Ok(all)
    }

    /// Gives `take` each revision of these segments once, in order. Only a few segments are on the disk at a time.
    pub async fn each_revision(
        &self,
        source: &str,
        segments: &[Segment],
        mut take: impl FnMut(Revision),
    ) -> Result<()> {
        self.check_keys(segments)?;
        let (to_unpack, packed) = mpsc::channel(1);
        let (to_take, mut unpacked) = mpsc::channel(1);
        let keys = self.keys.clone();
        let unpacking = spawn_blocking(move || unpack_batches(packed, &to_take, &keys));
        let downloading = async move {
            for (done, batch) in (0..).step_by(BATCH).zip(segments.chunks(BATCH)) {
                self.progress.count("reading the change log", done, segments.len() as u64, "objects");
                // The unpacking thread closes the channel only if it fails, and then returns the error itself.
                let Ok(slot) = to_unpack.reserve().await else { break };
                slot.send(self.download_batch(source, batch).await?);
            }
            anyhow::Ok(())
        };
        let taking = async {
            let mut reached = 0;
            while let Some(revisions) = unpacked.recv().await {
                for revision in revisions {
                    if revision.number > reached {
                        reached = revision.number;
                        take(revision);
                    }
                }
            }
            unpacking.await?
        };
        tokio::try_join!(downloading, taking).map(drop)
    }

    async fn download_batch(&self, source: &str, segments: &[Segment]) -> Result<Vec<Packed>> {
        room::check(self.scratch_dir, STEP)?;
        let download = async |&segment: &Segment| {
            let name = format!("{source}/{}", segment.object());
            let mut object = tempfile::spooled_tempfile_in(IN_MEMORY_BYTES, self.scratch_dir);
            self.store.download(&name, &mut object, segment::BYTES_MAX, drop).await?;
            if object.is_rolled() {
                room::check(self.scratch_dir, STEP)?;
            }
            Ok(Packed { segment, name, object })
        };
        stream::iter(segments).map(download).buffered(AT_ONCE).try_collect().await
    }

    fn check_keys(&self, segments: &[Segment]) -> Result<()> {
        let needs_key = segments.iter().any(|segment| segment.is_encrypted);
        ensure!(!needs_key || !self.keys.public(&[]).is_empty(), BadRequest::NoKeyForLog);
        Ok(())
    }

    /// Deletes downloaded segments.
    pub(crate) fn remove(&self, segments: &[Segment]) -> Result<()> {
        for segment in segments {
            files::remove_if_exists(self.path(segment))?;
        }
        Ok(())
    }

    fn path(&self, segment: &Segment) -> PathBuf {
        self.scratch_dir.join(segment.name())
    }

    pub(crate) async fn download(&self, source: &str, segments: &[Segment]) -> Result<()> {
        self.check_keys(segments)?;
        let download = async |segment: &Segment| {
            room::check(self.scratch_dir, STEP)?;
            let mut file = File::create(self.path(segment))?;
            let name = format!("{source}/{}", segment.object());
            self.store.download(&name, &mut file, segment::BYTES_MAX, drop).await
        };
        let mut downloads = stream::iter(segments).map(download).buffer_unordered(AT_ONCE);
        let mut done = 0;
        while downloads.try_next().await?.is_some() {
            done += 1;
            self.progress.count("downloading the change log", done, segments.len() as u64, "objects");
        }
        Ok(())
    }

    /// Gives `take` the revisions of each part in turn, from its downloaded segment.
    pub(crate) async fn read(
        &self,
        source: &str,
        parts: &[Part],
        phase: &'static str,
        mut take: impl FnMut(Vec<Revision>) -> Result<()>,
    ) -> Result<()> {
        let unpack_part = |&Part { segment, first, last }: &Part| {
            let path = self.path(&segment);
            let keys = self.keys.clone();
            let name = format!("{source}/{}", segment.object());
            spawn_blocking(move || {
                let mut revisions = unpack(File::open(&path)?, &segment, &name, &keys)?;
                revisions.retain(|it| (first..=last).contains(&it.number));
                anyhow::Ok(revisions)
            })
        };
        let mut unpacked = stream::iter(parts).map(unpack_part).buffered(AHEAD);
        let mut done = 0;
        while let Some(revisions) = unpacked.try_next().await? {
            take(revisions?)?;
            done += 1;
            self.progress.count(phase, done, parts.len() as u64, "objects");
        }
        Ok(())
    }
}

/// The times and the lifetimes of leases are left out, because they depend on when a unit has recorded the revision.
fn digest(revision: &Revision) -> u64 {
    let mut hasher = DefaultHasher::new();
    for change in &revision.changes {
        (&change.key, &change.value, change.lease).hash(&mut hasher);
    }
    hasher.finish()
}

/// A downloaded segment.
struct Packed {
    segment: Segment,
    name: String,
    object: SpooledTempFile,
}

/// Runs until one of the channels is closed.
fn unpack_batches(
    mut batches: Receiver<Vec<Packed>>,
    unpacked: &Sender<Vec<Revision>>,
    keys: &Keys,
) -> Result<()> {
    let mut pending = Vec::new();
    let mut bytes = 0;
    for Packed { segment, name, object } in std::iter::from_fn(|| batches.blocking_recv()).flatten() {
        let revisions = unpack(object, &segment, &name, keys)?;
        for change in revisions.iter().flat_map(|it| &it.changes) {
            bytes += size_of_val(change) + change.key.len() + change.value.as_ref().map_or(0, Vec::len);
        }
        pending.extend(revisions);
        if bytes >= UNPACKED_BYTES {
            unpacked.blocking_send(std::mem::take(&mut pending))?;
            bytes = 0;
        }
    }
    Ok(unpacked.blocking_send(pending)?)
}

fn unpack(mut object: impl Read + Seek, segment: &Segment, name: &str, keys: &Keys) -> Result<Vec<Revision>> {
    object.rewind()?;
    let read = segment::read(BufReader::new(&mut object), segment, keys);
    let read = read.map_err(|error| blame(error, has_changed(object, segment)));
    read.with_context(|| Unsound(format!("cannot use {name}")))
}

/// Why an object does not open. Damage to an encrypted one's header looks like another key, but changes its checksum.
pub(super) fn blame(error: Error, has_changed: bool) -> Error {
    if has_changed && error.is::<OtherKey>() { Error::msg("its checksum is wrong") } else { error }
}

fn has_changed(mut object: impl Read + Seek, segment: &Segment) -> bool {
    let mut bytes = Vec::new();
    let is_read = object.rewind().and_then(|()| object.read_to_end(&mut bytes)).is_ok();
    is_read && segment.sums.is_some_and(|sums| sums.crc32c != crc32c::crc32c(&bytes))
}

/// A segment, and the first and the last of its revisions that count: those of format 1 may overlap.
pub(crate) struct Part {
    segment: Segment,
    first: i64,
    last: i64,
}

impl Part {
    fn whole(segment: &Segment) -> Part {
        Part { segment: *segment, first: segment.first.revision, last: segment.last.revision }
    }
}

/// The parts of a plan's segments that `needed` accepts, given their first and last revisions.
pub(crate) fn parts(plan: &Plan, needed: impl Fn(i64, i64) -> bool) -> Vec<Part> {
    let mut parts = Vec::new();
    let mut first = plan.full.id.revision + 1;
    for &segment in &plan.segments {
        let last = segment.last.revision.min(plan.revision);
        if needed(first, last) {
            parts.push(Part { segment, first, last });
        }
        first = segment.last.revision + 1;
    }
    parts
}
