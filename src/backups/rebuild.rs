//! Rebuilds a revision from a store, beside the running cluster: unpacks a full backup and, if the revision is a
//! later one, replays the log in a scratch etcd. Invariant: the result has exactly the planned revision.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Error, Result, ensure};
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};

use super::by_time::Stretch;
use super::names::{Point, Segment};
use super::plan::Plan;
use super::progress::Progress;
use super::seal::Keys;
use super::store::Store;
use super::{full, listing, room, segment};
use crate::data::restoring::archive::DATABASE;
use crate::data::restoring::{v3, versions};
use crate::etcd::{self, Client, Replay, Revision, Version};
use crate::host::files;

/// Segments that are downloaded at a time.
const AT_ONCE: usize = 8;
/// Revisions per second that even a busy machine replays.
const SLOWEST: u64 = 50;

/// The context of an error that is the fault of the backups, not of this machine or of the way to the store.
#[derive(Debug, derive_more::Display)]
pub(super) struct Unsound(pub String);

pub(crate) struct Rebuild<'a> {
    pub store: &'a Store,
    pub keys: &'a Keys,
    /// The programs of the etcd that runs here, and their version.
    pub etcd: (&'a Path, &'a Version),
    /// An empty private directory.
    pub workshop: &'a Path,
    pub progress: &'a Progress,
}

impl Rebuild<'_> {
    fn database(&self) -> PathBuf {
        self.workshop.join(DATABASE)
    }

    /// Leaves a snapshot of the planned revision in the workshop, and returns when that revision was seen.
    pub async fn snapshot(&self, plan: &Plan) -> Result<Point> {
        self.unpack(plan).await?;
        if plan.segments.is_empty() {
            return Ok(plan.full.id);
        }
        let save = async |client: &Client| {
            // The restored cluster starts without history, which might not fit its quota.
            self.progress.say("compacting the rebuilt data");
            client.compact(plan.revision, true).await?;
            client.defragment(etcd::patience(client.status().await?.db_size_bytes)).await?;
            full::save(client, (&self.database(), 1), self.progress, || ()).await
        };
        let (reached, _) = self.replay(plan, save).await?;
        let revision = etcd::describe(&self.database())?.revision;
        ensure!(revision == plan.revision, "the rebuilt data is at revision {revision}; try again");
        Ok(reached)
    }

    /// Puts the plan's full backup into the workshop, and checks it.
    pub async fn unpack(&self, plan: &Plan) -> Result<()> {
        let (full, name) = (plan.full, plan.path(&plan.full.object()));
        let manifest = listing::manifest(self.store, &plan.source, &full).await?;
        let manifest = manifest.map_err(|error| Error::msg(Unsound(format!("{error:#}"))))?;
        let bytes = full.bytes.with_context(|| format!("{name} is missing"))?;
        ensure!(
            self.keys.fit(&manifest.recipients),
            "{name} is encrypted, and none of the given private keys opens it: name the Juju secret or the file with the key for {} in identity=",
            manifest.recipients.join(" or ").escape_debug()
        );
        room::check(self.workshop, bytes.saturating_add(manifest.bytes.saturating_mul(2)))?;
        let mut object = BufWriter::with_capacity(1 << 18, tempfile::tempfile_in(self.workshop)?);
        let downloading = |done| self.progress.bytes("downloading the full backup", done, bytes);
        self.store.download(&name, (&mut object, bytes), downloading).await?;

        self.progress.say(format!("unpacking and checking {} MiB", manifest.bytes >> 20));
        let (mut object, keys, path) = (object.into_inner()?, self.keys.clone(), self.database());
        let unpacked = tokio::task::spawn_blocking(move || {
            io::Seek::rewind(&mut object)?;
            let from = BufReader::with_capacity(1 << 18, object);
            let from = keys.open(from, full.is_encrypted, manifest.bytes.saturating_add(1))?;
            let found = etcd::check_snapshot(Copying { from, to: File::create(&path)? })?;
            ensure!(
                found == (manifest.bytes, manifest.sha256),
                "it is not the snapshot that its manifest names"
            );
            ensure!(
                etcd::describe(&path)?.revision == full.id.revision,
                "it has another revision than its name"
            );
            Ok(())
        });
        unpacked.await?.map_err(|error| match is_disk_full(&error) {
            true => error.context(format!("cannot unpack {name}")),
            false => error.context(Unsound(format!("{name} is damaged"))),
        })?;
        versions::check(&self.database(), Some(self.etcd.1))
    }

    /// Starts a scratch etcd on what [`Rebuild::unpack`] has left, brings it to the planned revision, and does the
    /// `work` there. Returns when that revision was seen too.
    pub async fn replay<T>(
        &self,
        plan: &Plan,
        work: impl AsyncFnOnce(&Client) -> Result<T>,
    ) -> Result<(Point, T)> {
        let (source, full) = (plan.source.as_str(), plan.full);
        // All of it first: leases run out in the scratch etcd while it waits.
        self.progress.say(format!("downloading {} objects of the log", plan.segments.len()));
        let downloads = stream::iter(&plan.segments).map(|segment| self.download(source, segment));
        downloads.buffer_unordered(AT_ONCE).try_collect::<()>().await?;

        let (count, bytes) = (plan.revision - full.id.revision, self.database().metadata()?.len());
        let patience =
            2 * etcd::patience(bytes.cast_signed()) + Duration::from_secs(count.unsigned_abs() / SLOWEST);
        let replayed = async |client: &Client| {
            files::remove_if_exists(self.database())?;
            let (mut replay, mut reached) = (Replay::begin(client).await?, full.id);
            for segment in &plan.segments {
                room::check(self.workshop, segment::BYTES_MAX)?;
                self.progress
                    .say(format!("replayed {} of {count} revisions", reached.revision - full.id.revision));
                let needed = reached.revision + 1..=plan.revision;
                for revision in
                    self.read(source, segment)?.into_iter().filter(|it| needed.contains(&it.number))
                {
                    reached = Point { revision: revision.number, at_ms: revision.at_ms };
                    replay.apply(revision).await.map_err(|error| {
                        let what = format!("cannot replay {}", plan.path(&segment.object()));
                        match error.is_retryable() {
                            true => Error::new(error).context(what),
                            false => Error::new(error).context(Unsound(what)),
                        }
                    })?;
                }
            }
            Ok((reached, replay.meanwhile(work(client)).await??))
        };
        self.progress.say("starting a scratch etcd");
        v3::on_scratch((self.etcd.0, patience), &self.database(), &self.workshop.join("scratch"), replayed)
            .await
    }

    /// When each revision of a segment has happened.
    pub async fn times(&self, source: &str, segment: &Segment) -> Result<Vec<Stretch>> {
        self.download(source, segment).await?;
        let stretch = |Revision { number: revision, at_ms, after_ms, .. }| Stretch {
            // Format 1 knows only when a revision has arrived.
            first: Point { revision, at_ms: if segment.timeline.is_proved() { after_ms } else { at_ms } },
            last: Point { revision, at_ms },
        };
        Ok(self.read(source, segment)?.into_iter().map(stretch).collect())
    }

    async fn download(&self, source: &str, segment: &Segment) -> Result<()> {
        room::check(self.workshop, segment::BYTES_MAX)?;
        let mut file = File::create(self.workshop.join(segment.name()))?;
        let name = format!("{source}/{}", segment.object());
        self.store.download(&name, (&mut file, segment::BYTES_MAX), drop).await.map(drop)
    }

    /// Reads a downloaded segment, once.
    fn read(&self, source: &str, segment: &Segment) -> Result<Vec<Revision>> {
        let path = self.workshop.join(segment.name());
        let revisions = segment::read(BufReader::new(File::open(&path)?), segment, self.keys);
        files::remove_if_exists(&path)?;
        revisions.with_context(|| Unsound(format!("cannot use {source}/{}", segment.object())))
    }
}

fn is_disk_full(error: &Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|it| it.kind() == io::ErrorKind::StorageFull)
}

/// Writes what is read through it.
struct Copying<R> {
    from: R,
    to: File,
}

impl<R: Read> Read for Copying<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.from.read(buffer)?;
        self.to.write_all(&buffer[..count]).map(|()| count)
    }
}
