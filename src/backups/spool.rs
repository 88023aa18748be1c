//! Segments that wait on this machine until the store takes them, so that etcd may compact meanwhile.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

use super::catalog::{Segment, Timeline, TimelineId};
use super::room;
use super::store::Store;
use crate::host::{directory, files};

/// Bytes. Beyond this nothing is recorded until there is room again; what etcd has compacted by then is a hole.
const BYTES_MAX: u64 = 1 << 30;

/// A directory with one file for each segment.
pub(super) struct Spool(pub PathBuf);

impl Spool {
    pub fn add(&self, timeline: TimelineId, segment: &Segment, object: &[u8]) -> Result<()> {
        files::make_dir(&self.0, 0o700)?;
        room::check(&self.0, object.len() as u64)?;
        ensure!(directory::size(&self.0)? < BYTES_MAX, "{} MiB of log wait for the store", BYTES_MAX >> 20);
        let path = self.path(timeline, segment);
        files::write_atomic(&path, object, 0o600)
            .with_context(|| format!("cannot write {}", path.display()))?;
        Ok(())
    }

    fn path(&self, timeline: TimelineId, segment: &Segment) -> PathBuf {
        self.0.join(format!("{timeline}_{}", segment.name()))
    }

    /// Oldest first within each timeline.
    pub fn waiting(&self) -> Result<Vec<(TimelineId, Segment)>> {
        let parse = |name: &String| {
            let (timeline, segment) = name.split_once('_')?;
            Some((TimelineId::parse(timeline)?, Segment::parse(segment)?))
        };
        Ok(files::list(&self.0)?.iter().filter_map(parse).collect())
    }

    /// Moves everything to this application's folder in the store.
    pub async fn upload(&self, store: &Store, source: &str) -> Result<()> {
        for (timeline, segment) in self.waiting()? {
            let (path, name) =
                (self.path(timeline, &segment), Timeline::empty(source, timeline).path(&segment.object()));
            store.upload(&name, File::open(&path)?, drop).await?;
            files::remove_if_exists(&path)?;
        }
        Ok(())
    }
}
