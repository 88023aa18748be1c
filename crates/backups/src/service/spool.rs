//! Segments that wait on this machine until the store takes them, so that etcd may compact meanwhile.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use etcd_charm_ports::host::{files, record};

use crate::format::names::{Segment, TimelineId};
use crate::room;
use crate::store::Writer;

/// The most bytes that may wait. Beyond this nothing is recorded until there is room again; what etcd has compacted by
/// then is a hole.
const BYTES_MAX: u64 = 1 << 30;

/// A directory with one file for each segment, which only one process uses.
pub(crate) struct Spool {
    directory: PathBuf,
    /// The segments in the directory, with their sizes in bytes.
    waiting: RefCell<BTreeMap<Segment, u64>>,
}

impl Spool {
    pub fn open(directory: PathBuf) -> Result<Spool> {
        files::make_dir(&directory, 0o700)?;
        let mut waiting = BTreeMap::new();
        for name in files::list(&directory)? {
            let parse = |(timeline, segment)| Segment::parse(TimelineId::parse(timeline)?, segment);
            match name.split_once('_').and_then(parse) {
                Some(segment) => drop(waiting.insert(segment, directory.join(&name).metadata()?.len())),
                // A kill has left this file half written.
                None if name.ends_with(".new") => files::remove_if_exists(directory.join(name))?,
                None => {}
            }
        }
        Ok(Spool { directory, waiting: RefCell::new(waiting) })
    }

    /// Fails if the disk has no room for this many bytes, or the spool has reached its limit. A store may lower that to
    /// `limit_bytes`.
    pub fn check_room(&self, bytes: u64, limit_bytes: u64) -> Result<()> {
        room::check(&self.directory, bytes)?;
        let used: u64 = self.waiting.borrow().values().sum();
        ensure!(
            used < BYTES_MAX.min(limit_bytes),
            "{} MiB of the change log are waiting to be uploaded",
            used >> 20
        );
        Ok(())
    }

    pub fn add(&self, segment: &Segment, object: &[u8]) -> Result<()> {
        record::write_file(self.path(segment), object, 0o600)?;
        self.waiting.borrow_mut().insert(*segment, object.len() as u64);
        Ok(())
    }

    fn path(&self, segment: &Segment) -> PathBuf {
        self.directory.join(format!("{}_{}", segment.timeline, segment.name()))
    }

    /// The waiting segments, oldest first.
    pub fn waiting(&self) -> Vec<Segment> {
        self.waiting.borrow().keys().copied().collect()
    }

    /// The size of a waiting segment.
    pub fn size(&self, segment: &Segment) -> u64 {
        self.waiting.borrow().get(segment).copied().unwrap_or(0)
    }

    pub fn remove(&self, segment: &Segment) -> Result<()> {
        files::remove_if_exists(self.path(segment))?;
        self.waiting.borrow_mut().remove(segment);
        Ok(())
    }

    /// Moves a segment to this application's folder in the store.
    pub async fn upload(&self, segment: &Segment, writer: Writer<'_>, source: &str) -> Result<()> {
        match File::open(self.path(segment)) {
            Ok(file) => writer.append(&format!("{source}/{}", segment.object()), file).await?,
            // Somebody has deleted the file, which the store will show as a hole.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
        self.remove(segment)
    }
}
