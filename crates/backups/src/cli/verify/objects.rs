//! Downloads and checks the objects for `verify`. Only one batch of segment names is in memory at a time.

use std::io;

use anyhow::{Context as _, Result, anyhow, ensure};
use etcd_charm_ports::etcd;
use futures_util::stream::{self, StreamExt as _};
use tokio::task::spawn_blocking;

use super::Scope;
use crate::catalog::{Source, batches};
use crate::cli::failure::{self, is_damage};
use crate::format::codec::OtherKey;
use crate::format::names::{Full, Segment};
use crate::format::segment;
use crate::progress::Progress;
use crate::restore::log_reader::{Reader, Unsound};
use crate::restore::rebuild;
use crate::snapshot::restoring::archive::DATABASE;
use crate::store::{Missing, Store};

/// How many segments are checked at a time.
const AT_ONCE: usize = 8;
/// The maximum number of damaged objects that are named.
const PROBLEMS_MAX: usize = 1000;

#[derive(Clone, Copy)]
pub(super) enum Method<'a> {
    /// Streams each object through its checksum.
    Checksums,
    /// Reads each object as a restore does.
    Contents(Reader<'a>),
}

/// The result of checking the objects.
#[derive(Default)]
pub(super) struct Checked {
    pub problems: Vec<String>,
    pub omitted_problems: usize,
    pub segments: usize,
    /// The number of revisions in those segments.
    revisions: u64,
    pub without_checksum: usize,
}

/// An object, or a full backup with its manifest, in which no damage was found.
#[derive(Default)]
struct Passed {
    without_checksum: usize,
}

impl Checked {
    /// Fails if the error is not the object's fault, so that the check cannot be completed.
    fn add(&mut self, outcome: Result<Passed>) -> Result<()> {
        match outcome {
            Ok(passed) => self.without_checksum += passed.without_checksum,
            Err(error) if !is_damage(&error) => return Err(error),
            Err(_) if self.problems.len() >= PROBLEMS_MAX => self.omitted_problems += 1,
            Err(error) => self.problems.push(failure::in_words(&error)),
        }
        Ok(())
    }
}

pub(super) struct Checker<'a> {
    pub store: &'a Store,
    pub source: &'a Source,
    pub method: Method<'a>,
}

impl Checker<'_> {
    pub async fn check(&self, scope: &Scope) -> Result<Checked> {
        let mut checked = Checked::default();
        let total = scope.fulls.iter().filter_map(|full| full.bytes).fold(0, u64::saturating_add);
        let mut done: u64 = 0;
        for full in &scope.fulls {
            let progress = |bytes| {
                self.store.progress().bytes("checking the full backups", done.saturating_add(bytes), total)
            };
            progress(0);
            checked.add(self.check_full(*full, progress).await)?;
            done = done.saturating_add(full.bytes.unwrap_or(0));
        }
        let total = count_revisions(&scope.segments);
        for log in scope.segments.chunk_by(|one, next| one.timeline == next.timeline) {
            self.check_log(log, total, &mut checked).await?;
        }
        Ok(checked)
    }

    /// Lists and checks the objects behind the merged segments of one timeline.
    async fn check_log(&self, log: &[Segment], total: u64, checked: &mut Checked) -> Result<()> {
        let timeline = log[0].timeline;
        let end = log.iter().map(|segment| segment.last.revision).max().unwrap_or(0);
        let expected = checked.revisions.saturating_add(count_revisions(log));
        let mut next = Some(log[0].first.revision);
        while let Some(from) = next {
            let batch = batches::first(self.store, &self.source.name, timeline, from..=end).await?;
            next = batch.next;
            let segments = batch.segments.into_iter().filter(|segment| !segment.is_damaged);
            let check = async |segment| (segment, self.check_segment(segment).await);
            let mut checks = stream::iter(segments).map(check).buffered(AT_ONCE);
            while let Some((segment, outcome)) = checks.next().await {
                checked.add(outcome)?;
                checked.segments += 1;
                checked.revisions = checked.revisions.saturating_add(count_revisions(&[segment]));
                self.store.progress().count("checking the change log", checked.revisions, total, "revisions");
            }
        }
        if checked.revisions < expected {
            let folder = self.source.path(&format!("{timeline}/log"));
            checked.add(Err(
                anyhow!(Missing).context(format!("part of {folder} disappeared during the check"))
            ))?;
        }
        Ok(())
    }

    async fn check_full(&self, full: Full, progress: impl Fn(u64)) -> Result<Passed> {
        let name = self.source.path(&full.object());
        ensure!(!full.is_damaged, Unsound(format!("{name} is marked as damaged")));
        let manifest_name = self.source.path(&full.manifest());
        let bytes =
            full.bytes.with_context(|| Unsound(format!("the backup of {manifest_name} is missing")))?;
        let manifest = rebuild::read_manifest(self.store, &self.source.name, full).await?;
        compare(&manifest_name, manifest.manifest_crc32c, manifest.checksum())?;
        let Method::Contents(reader) = self.method else {
            let has_checksum = manifest.crc32c.is_some() || manifest.format == 1;
            ensure!(has_checksum, Unsound(format!("{manifest_name} is damaged: it has no crc32c")));
            compare(
                &name,
                manifest.crc32c,
                self.store.download(&name, &mut io::sink(), bytes, progress).await?,
            )?;
            let sums = [manifest.crc32c, manifest.manifest_crc32c];
            return Ok(Passed { without_checksum: sums.iter().filter(|sum| sum.is_none()).count() });
        };
        rebuild::unpack(Reader { progress: &Progress::default(), ..reader }, &self.source.name, full).await?;
        let database = reader.scratch_dir.join(DATABASE);
        let counted = spawn_blocking(move || etcd::count_keys(&database)).await?;
        counted.context(Unsound(format!("cannot read the keys in {name}")))?;
        Ok(Passed::default())
    }

    async fn check_segment(&self, segment: Segment) -> Result<Passed> {
        let Method::Contents(reader) = self.method else {
            let name = self.source.path(&segment.object());
            let found = self.store.download(&name, &mut io::sink(), segment::BYTES_MAX, drop).await?;
            compare(&name, segment.sums.map(|sums| sums.crc32c), found)?;
            return Ok(Passed { without_checksum: usize::from(segment.sums.is_none()) });
        };
        let quiet = Reader { progress: &Progress::default(), ..reader };
        let read = quiet.times(&self.source.name, &segment).await;
        quiet.remove(&[segment])?;
        // Retention keeps the segment that ends at the oldest backup, which no restore reads. It can outlive its key.
        let is_needed = self.source.fulls().any(|full| full.id.revision < segment.last.revision);
        if !is_needed && read.as_ref().is_err_and(|error| error.is::<OtherKey>()) {
            return Ok(Passed::default());
        }
        read.map(|_| Passed::default())
    }
}

fn compare(name: &str, written: Option<u32>, found: u32) -> Result<()> {
    let is_intact = written.is_none_or(|written| written == found);
    ensure!(is_intact, Unsound(format!("{name} is damaged: its checksum is wrong")));
    Ok(())
}

fn count_revisions(segments: &[Segment]) -> u64 {
    let counts = segments.iter().map(|segment| segment.last.revision.abs_diff(segment.first.revision) + 1);
    counts.fold(0, u64::saturating_add)
}
