//! The last attempt to defragment this unit's member, in `defrag_window` or on request.

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::StateFile;

/// The record is saved before the member stops serving, so an interrupted attempt counts as a failed one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DefragmentationRecord {
    /// When a defragmentation last took the member out of service (Unix time, in seconds).
    pub started_s: Option<u64>,
    /// Why the last attempt failed, until the file no longer needs a defragmentation.
    pub failure: Option<String>,
    /// Why a window has not tried the member although its file was fragmented.
    pub postponed: Option<String>,
}

impl DefragmentationRecord {
    /// Saves the record durably with this outcome.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn save_with(&self, failure: Option<String>) -> Result<()> {
        StateFile::Defragmentation.write_record(&DefragmentationRecord {
            started_s: self.started_s,
            failure,
            postponed: None,
        })
    }

    /// Saves why the open window has not tried the member so far.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn save_postponed(&self, why: &str) -> Result<()> {
        StateFile::Defragmentation
            .write_record(&DefragmentationRecord { postponed: Some(why.to_owned()), ..self.clone() })
    }
}
