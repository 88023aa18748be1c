//! What only the store knows: the store number of each of snapd's revisions. Invariant: written before snapd
//! is asked for a change, so that a later process can tell a store file from an operator's.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};

use super::super::Done;
use crate::files;

/// Store numbers (`230`) by snapd's revision (`x1`), for one snap.
pub type Numbers = BTreeMap<String, String>;

/// The whole record.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    pub snaps: BTreeMap<String, Numbers>,
    /// A change requested from snapd whose result has not been seen yet.
    pub pending: Option<Pending>,
}

/// A release that is being installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    pub name: String,
    pub number: String,
    /// The channel to track.
    pub tracking: String,
    /// snapd's revisions before the change: a current revision that is not among them is the new one.
    pub before: Vec<String>,
    /// `install-snap` or `refresh-snap`, as snapd calls it.
    pub kind: String,
}

/// The file that holds the record.
#[derive(Debug)]
pub struct Records {
    path: PathBuf,
}

impl Records {
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }

    /// The record; empty if nothing has been written yet.
    pub fn read(&self) -> Done<Record> {
        Ok(files::read_json(&self.path)?.unwrap_or_default())
    }

    pub fn write(&self, record: &Record) -> Done {
        Ok(files::write_json_durably(&self.path, record)?)
    }

    /// Waits for the lock, which must be held while making a change. Every process that has the file open
    /// holds it too.
    pub fn lock(&self) -> Done<File> {
        let file = self.lock_file()?;
        file.lock().context("cannot lock the snap store")?;
        Ok(file)
    }

    /// `None` if a change is in progress.
    pub fn try_lock(&self) -> Done<Option<File>> {
        let file = self.lock_file()?;
        Ok(file.try_lock().is_ok().then_some(file))
    }

    fn lock_file(&self) -> Done<File> {
        files::create_directory(self.path.parent().unwrap_or(Path::new("/")))?;
        Ok(files::append(&self.path.with_extension("lock"))?)
    }
}
