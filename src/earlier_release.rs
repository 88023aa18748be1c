//! Notices that a release up to 0.9.0 has run on this unit, because such a release sets the application's status.
//!
//! Those releases leave no record of having run, but each of their hooks removes or replaces one file in `/run`. This
//! release keeps that file empty, as a marker. A reboot removes the marker too, so its absence counts only if the charm
//! has also been replaced since the last hook. Attaching a resource replaces the charm, but leaves the marker.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Result;
use etcd_charm_ports::host::{files, record};
use etcd_charm_ports::juju::Context;
use serde::{Deserialize, Serialize};

use crate::reconcile::last_status;

/// Releases up to 0.8.0 cache Juju's responses here, and 0.9.0 removes the file.
const MARKER: &str = "/run/etcd-charm.answers";
/// The record is in the charm's directory, which outlasts a refresh and belongs to this unit alone.
const RECORD: &str = ".releases.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct History {
    /// The charm's program at the last hook.
    program: Option<FileIdentity>,
    ran_earlier_release: bool,
}

/// Differs if a file was created again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct FileIdentity {
    inode: u64,
    changed_s: i64,
    changed_ns: i64,
}

impl FileIdentity {
    pub fn of(path: &Path) -> Option<FileIdentity> {
        let file = std::fs::symlink_metadata(path).ok()?;
        Some(FileIdentity { inode: file.ino(), changed_s: file.ctime(), changed_ns: file.ctime_nsec() })
    }
}

/// What this unit's files show now.
struct Evidence {
    recorded: Result<Option<History>>,
    program: Option<FileIdentity>,
    has_marker: bool,
    has_last_status: bool,
}

impl Evidence {
    fn read(context: &Context) -> Evidence {
        Evidence {
            recorded: record::read(&record_path(context).display().to_string()),
            program: FileIdentity::of(&context.charm_dir.join("dispatch")),
            has_marker: matches!(files::read(MARKER), Ok(Some(content)) if content.is_empty()),
            has_last_status: last_status::exists(),
        }
    }

    fn history(&self) -> History {
        let ran_earlier_release = match &self.recorded {
            Ok(Some(last)) => last.ran_earlier_release || (last.program != self.program && !self.has_marker),
            // The peer databag also shows an earlier release, unless that release has run only the first hooks.
            Ok(None) => self.has_last_status && !self.has_marker,
            Err(_) => true,
        };
        History { program: self.program, ran_earlier_release }
    }
}

fn record_path(context: &Context) -> PathBuf {
    context.charm_dir.join(RECORD)
}

pub(crate) fn has_run(context: &Context) -> bool {
    Evidence::read(context).history().ran_earlier_release
}

/// Records what the marker shows, and then renews the marker. After a failure the next hook finds the same evidence.
pub(crate) fn note(context: &Context) {
    if let Err(error) = try_to_note(context) {
        tracing::debug!(error = %format!("{error:#}"), "could not record which releases have run");
    }
}

fn try_to_note(context: &Context) -> Result<()> {
    let evidence = Evidence::read(context);
    let history = evidence.history();
    if !matches!(&evidence.recorded, Ok(Some(recorded)) if *recorded == history) {
        let written = record::write(&record_path(context).display().to_string(), &history);
        if written.is_err() && !evidence.has_marker {
            // An earlier release's cache has keys, and the services can read it.
            files::remove_if_exists(MARKER)?;
        }
        written?;
    }
    if !evidence.has_marker {
        files::write_atomic(MARKER, b"", 0o600)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(inode: u64) -> Option<FileIdentity> {
        Some(FileIdentity { inode, changed_s: 0, changed_ns: 0 })
    }

    #[test]
    fn only_a_replaced_charm_without_the_marker_shows_an_earlier_release() {
        let cases = [
            ("another hook", 1, true, false),
            ("a reboot", 1, false, false),
            ("an attached resource, or a later release", 2, true, false),
            ("a refresh back and forward", 2, false, true),
        ];
        for (case, inode, has_marker, expected) in cases {
            for was_recorded in [false, true] {
                let recorded = Ok(Some(History { program: program(1), ran_earlier_release: was_recorded }));
                let evidence =
                    Evidence { recorded, program: program(inode), has_marker, has_last_status: true };
                assert_eq!(evidence.history().ran_earlier_release, expected || was_recorded, "{case}");
            }
        }
    }
}
