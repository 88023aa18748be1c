//! Rebuilds a revision from a store, beside the running cluster: unpacks a full backup and, if the revision is a
//! later one, replays the log in a scratch etcd. Invariant: the result has exactly the planned revision.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};

use super::catalog::{Point, Segment, Timeline};
use super::progress::Progress;
use super::seal::Keys;
use super::store::Store;
use super::{full, listing, room, segment};
use crate::data::restoring::archive::DATABASE;
use crate::data::restoring::{v3, versions};
use crate::decide::backups::plan::Plan;
use crate::etcd::{self, Client, Replay, Revision, Version};
use crate::host::files;

/// Segments that are downloaded at a time.
const AT_ONCE: usize = 8;
/// Revisions per second that even a busy machine replays.
const SLOWEST: u64 = 50;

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
    pub async fn snapshot(&self, plan: &Plan<'_>) -> Result<Point> {
        self.unpack(plan).await?;
        if plan.segments.is_empty() {
            return Ok(plan.full.id);
        }
        let save = async |client: &Client| {
            // The restored cluster starts without history, which might not fit its quota.
            self.progress.say("compacting the rebuilt data");
            client.compact(plan.revision, true).await?;
            client.defragment(etcd::patience(client.status().await?.db_size_bytes)).await?;
            full::save(client, (&self.database(), 1), self.progress).await
        };
        let (reached, _) = self.replay(plan, save).await?;
        let revision = etcd::describe(&self.database())?.revision;
        ensure!(revision == plan.revision, "the rebuilt data is at revision {revision}; try again");
        Ok(reached)
    }

    /// Puts the plan's full backup into the workshop, and checks it.
    pub async fn unpack(&self, plan: &Plan<'_>) -> Result<()> {
        let Plan { timeline, full, .. } = *plan;
        let manifest = listing::manifest(self.store, timeline, &full).await??;
        let name = timeline.path(&full.object());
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
        unpacked.await?.with_context(|| format!("{name} is damaged"))?;
        versions::check(&self.database(), Some(self.etcd.1))
    }

    /// Starts a scratch etcd on what [`Rebuild::unpack`] has left, brings it to the planned revision, and does the
    /// `work` there. Returns when that revision was seen too.
    pub async fn replay<T>(
        &self,
        plan: &Plan<'_>,
        work: impl AsyncFnOnce(&Client) -> Result<T>,
    ) -> Result<(Point, T)> {
        let Plan { timeline, full, .. } = *plan;
        // All of it first: leases run out in the scratch etcd while it waits.
        self.progress.say(format!("downloading {} objects of the log", plan.segments.len()));
        let downloads = stream::iter(&plan.segments).map(|segment| self.download(timeline, segment));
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
                    self.read(timeline, segment)?.into_iter().filter(|it| needed.contains(&it.number))
                {
                    reached = Point { revision: revision.number, at_ms: revision.at_ms };
                    let applied = replay.apply(revision).await;
                    applied.with_context(|| format!("cannot replay {}", timeline.path(&segment.object())))?;
                }
            }
            Ok((reached, replay.meanwhile(work(client)).await??))
        };
        self.progress.say("starting a scratch etcd");
        v3::on_scratch((self.etcd.0, patience), &self.database(), &self.workshop.join("scratch"), replayed)
            .await
    }

    /// The last revision of a segment that was seen by this time.
    pub async fn seen_by(&self, timeline: &Timeline, segment: &Segment, at_ms: u64) -> Result<i64> {
        self.download(timeline, segment).await?;
        let seen = self.read(timeline, segment)?.into_iter().take_while(|revision| revision.at_ms <= at_ms);
        Ok(seen.last().map_or(0, |revision| revision.number))
    }

    async fn download(&self, timeline: &Timeline, segment: &Segment) -> Result<()> {
        room::check(self.workshop, segment::BYTES_MAX)?;
        let mut file = File::create(self.workshop.join(segment.name()))?;
        let name = timeline.path(&segment.object());
        self.store.download(&name, (&mut file, segment::BYTES_MAX), drop).await.map(drop)
    }

    /// Reads a downloaded segment, once.
    fn read(&self, timeline: &Timeline, segment: &Segment) -> Result<Vec<Revision>> {
        let path = self.workshop.join(segment.name());
        let revisions = segment::read(BufReader::new(File::open(&path)?), segment, self.keys);
        files::remove_if_exists(&path)?;
        revisions.with_context(|| format!("cannot use {}", timeline.path(&segment.object())))
    }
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
