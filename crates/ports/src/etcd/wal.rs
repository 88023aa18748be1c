//! A member's write-ahead log, read for what etcd does not report: whose it is, where it ends, which version
//! the cluster has agreed on, and what the old store has left in it. The charm writes to it only before a
//! member starts alone, to record that everything in it is committed, or to raise alarms.
//!
//! A member's recorded commit index lags behind what it has acknowledged, since it is flushed only with the
//! next write. A start with `force-new-cluster` discards all entries after it, including acknowledged ones.
//! If the database already has them, 3.5 also skips removing the other members there, and 3.6 would count
//! them again. Raft itself would keep these entries: a survivor that is elected commits everything in its
//! log.
//!
//! A raft leader applies entries while it is still writing them to its log, so after a power cut the database
//! may contain more than the log. Started alone on that, etcd would leave a gap in the log and never start
//! again, ignore the next writes, or refuse to start, depending on its version (etcd's change 22686). So empty
//! entries replace the missing ones, whose effect is in the database.
//!
//! Reading a log can fail while its last record is being written.

mod agreed_version;
mod alarms;
mod end;
mod identity;
mod log;
mod old_records;
mod request;
mod start;
mod torn;

pub use agreed_version::agreed_version;
#[cfg(any(test, feature = "testing"))]
pub use agreed_version::tests::log_that_sets;
pub use alarms::raise_at_start;
pub use end::{is_log_blank, log_end, raft_snapshot};
pub use identity::{Identity, identity, lacks_headers};
pub use log::LogEnd;
pub use old_records::{OldRecords, has_v2_keys, old_records};
pub use start::lacks_raft_snapshot;
pub use torn::cut_torn_end;

use std::fs::OpenOptions;
use std::io::{Result, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use self::log::{ENTRY, Log, STATE, last_file};
use super::database::consistent_index;
use super::records::{Entry, State, odd};

/// No disk holds back more entries than this.
const LOST_MAX: u64 = 10_000;

/// Records in the log in `directory` that all its entries are committed, including those that only the
/// member's `database` has; its server must not be running. Returns how many were not. It is safe to repeat. A
/// crash halfway leaves the log unchanged or with an incomplete last record, which etcd truncates. A log with
/// an unknown format is not changed.
pub fn commit_all(directory: &Path, database: &Path) -> Result<u64> {
    let (path, first) = last_file(directory)?;
    let mut log = Log::new(first).read(&path)?;
    let State { term, vote, commit } = log.state.take().ok_or_else(|| odd("it has no state"))?;
    let known = log.last.max(log.snapshot.map_or(0, |snapshot| snapshot.index));
    // If it cannot be read, etcd itself will say so.
    let applied = consistent_index(database).unwrap_or(0);
    if applied > known.saturating_add(LOST_MAX) {
        return Err(odd("the database is far ahead of the log"));
    }
    let last = if applied > known { applied } else { log.last };
    let missing = last.saturating_sub(commit);
    if missing > 0 {
        let lost = known + 1..=applied;
        let empty = |index| log.next_frame(ENTRY, &Entry { term, index, ..Entry::default() });
        let mut frames: Vec<u8> = lost.flat_map(empty).collect();
        frames.extend(log.next_frame(STATE, &State { term, vote, commit: last }));
        append(&path, log.end, &frames)?;
    }
    Ok(missing)
}

/// Writes frames durably at the position `end` of a log file, where its zeros begin.
fn append(path: &Path, end: u64, frames: &[u8]) -> Result<()> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    file.seek(SeekFrom::Start(end))?;
    file.write_all(frames)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::log::SUM;
    use super::log::tests::{frame, message};
    use super::*;
    use crate::etcd::database::tests::file_with;

    /// A log whose last entry is 9 and whose recorded commit index is 7, and an earlier file.
    fn written_log(directory: &Path) -> (PathBuf, Vec<u8>) {
        std::fs::write(directory.join("0000000000000000-0000000000000000.wal"), "older").unwrap();
        std::fs::write(directory.join("1.tmp"), "allotted").unwrap();
        let path = directory.join("0000000000000001-0000000000000008.wal");
        let mut sum = 0;
        let mut file = frame(&mut sum, SUM, &[]);
        for (kind, numbers) in [(STATE, [3, 5, 7]), (ENTRY, [0, 3, 8]), (ENTRY, [0, 3, 9])] {
            file.extend(frame(&mut sum, kind, &message(numbers)));
        }
        let written = file.clone();
        file.resize(4096, 0);
        std::fs::write(&path, file).unwrap();
        (path, written)
    }

    #[test]
    fn the_whole_log_is_recorded_as_committed_once() {
        let home = tempfile::tempdir().unwrap();
        let (path, written) = written_log(home.path());
        let commit_all = |directory: &Path| commit_all(directory, &home.path().join("db"));
        assert_eq!(commit_all(home.path()).unwrap(), 2);
        let after = std::fs::read(&path).unwrap();
        assert_eq!((after.len(), &after[..written.len()]), (4096, &*written));
        assert_eq!(commit_all(home.path()).unwrap(), 0);
        assert_eq!(std::fs::read(&path).unwrap(), after);
    }

    /// After a power cut, on a disk that had written the database first.
    #[test]
    fn entries_that_only_the_database_has_are_replaced_by_empty_ones() {
        let home = tempfile::tempdir().unwrap();
        let (path, written) = written_log(home.path());
        let database = home.path().join("db");
        let contains = |index: &str| {
            std::fs::write(&database, file_with("meta", "consistent_index", index)).unwrap();
            commit_all(home.path(), &database)
        };
        assert!(contains("\0\0\0\u{1}\0\0\0\0").is_err(), "it belongs to another log");
        assert_eq!(contains("\0\0\0\0\0\0\0\u{b}").unwrap(), 4);
        let after = std::fs::read(&path).unwrap();
        assert_eq!((after.len(), &after[..written.len()]), (4096, &*written));
        assert_eq!(log_end(home.path()).unwrap(), LogEnd { term: 3, index: 11 });
        assert_eq!(contains("\0\0\0\0\0\0\0\u{b}").unwrap(), 0);
        assert_eq!(std::fs::read(&path).unwrap(), after);
    }

    #[test]
    fn an_unknown_log_format_is_left_unchanged() {
        let home = tempfile::tempdir().unwrap();
        let commit_all = |directory: &Path| commit_all(directory, &home.path().join("db"));
        let (path, written) = written_log(home.path());
        let whole = std::fs::read(&path).unwrap();
        for place in [9, 20, written.len() - 9, written.len() + 20] {
            let mut damaged = whole.clone();
            damaged[place] ^= 0x55;
            std::fs::write(&path, &damaged).unwrap();
            assert!(commit_all(home.path()).is_err(), "{place}");
            assert_eq!(std::fs::read(&path).unwrap(), damaged);
        }
        std::fs::remove_file(&path).unwrap();
        assert!(commit_all(home.path()).is_err());
        assert!(commit_all(&home.path().join("none")).is_err());
    }
}
