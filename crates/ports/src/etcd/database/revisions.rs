//! The key-value revisions in a database: how they are stored, how far it is compacted, and raising that.
//!
//! Source: `restore` in etcd's `server/storage/mvcc/kvstore.go`. A server starts at the revision of its last
//! record or of its last compaction, whichever is higher.
//!
//! Where etcd's tool cannot raise the revision, the recorded compaction is overwritten in place.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::pages::{Pages, damaged};

/// The bucket with a record for each change of a key, named by its revision.
pub(super) const RECORDS: &[u8] = b"key";
/// The last compaction that was begun, and the last one that was completed; both in bucket `meta`.
pub(super) const COMPACTIONS: [&[u8]; 2] = [b"scheduledCompactRev", b"finishedCompactRev"];

/// A stored revision consists of its number, `_`, and the number of the change within its transaction. That of
/// a deletion ends with `t`.
pub(super) struct Revision {
    pub number: i64,
    pub sub: i64,
    pub is_deletion: bool,
}

impl Revision {
    pub fn read(bytes: &[u8]) -> io::Result<Revision> {
        let parts = || {
            let (number, rest) = bytes.split_first_chunk()?;
            let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
            let (number, sub) = (i64::from_be_bytes(*number), i64::from_be_bytes(*sub));
            matches!(mark, [] | [b't']).then_some(Revision { number, sub, is_deletion: !mark.is_empty() })
        };
        parts().ok_or_else(|| damaged("a revision cannot be read"))
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mark: &[u8] = if self.is_deletion { b"t" } else { b"" };
        [&self.number.to_be_bytes()[..], b"_", &self.sub.to_be_bytes(), mark].concat()
    }
}

/// 0 if there is no record.
pub(super) fn of_last_key(pages: &Pages) -> io::Result<i64> {
    pages.last_key(RECORDS)?.map_or(Ok(0), |key| Ok(Revision::read(&key)?.number))
}

/// Up to which revision records may be missing; 0 if it was never compacted.
pub(super) fn compacted(pages: &Pages) -> io::Result<i64> {
    Ok(compactions(pages)?.into_iter().map(|(number, _)| number).max().unwrap_or(0))
}

/// The revision of the last compaction that was completed, or that [`raise_revision`] has recorded; 0 if there is none.
pub(super) fn finished_compaction(pages: &Pages) -> io::Result<i64> {
    let [_, finished] = COMPACTIONS;
    pages.value(b"meta", finished)?.map_or(Ok(0), |value| Ok(Revision::read(&value.bytes)?.number))
}

/// Those of [`COMPACTIONS`] that exist: the revision, and its position in the file.
fn compactions(pages: &Pages) -> io::Result<Vec<(i64, u64)>> {
    let mut found = Vec::new();
    for name in COMPACTIONS {
        if let Some(value) = pages.value(b"meta", name)? {
            found.push((Revision::read(&value.bytes)?.number, value.at));
        }
    }
    Ok(found)
}

/// Records that the database is compacted up to `revision`, unless it is compacted further: etcd then serves at
/// least that revision, and refuses all earlier ones. No key changes. Returns `false`, and changes nothing, if no
/// compaction was ever completed, since only existing values can be overwritten in place. It is safe to repeat.
///
/// No server may have the file open, and it must have no digest at its end. The log knows nothing of this
/// change. So the database must contain all of the log's writes, and a raft snapshot must exist, so that
/// members that join get the database instead of the whole log.
pub fn raise_revision(database: &Path, revision: i64) -> io::Result<bool> {
    let found = compactions(&Pages::open(database)?)?;
    if found.len() < COMPACTIONS.len() {
        return Ok(false);
    }
    let file = OpenOptions::new().write(true).open(database)?;
    for (_, at) in found.into_iter().filter(|(number, _)| *number < revision) {
        file.write_all_at(&revision.to_be_bytes(), at)?;
    }
    file.sync_all()?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::super::describe;
    use super::super::fixtures::{file, put, revision};
    use super::*;

    fn compacted_to(scheduled: Option<u8>, finished: Option<u8>) -> Vec<u8> {
        let values = [(COMPACTIONS[1], finished), (COMPACTIONS[0], scheduled)];
        let meta = values.iter().filter_map(|(name, main)| Some((name.to_vec(), revision((*main)?))));
        file(&[("key", vec![put(5, "a"), put(9, "b")]), ("meta", meta.collect())])
    }

    #[test]
    fn only_completed_compactions_are_raised_and_none_is_lowered() {
        let home = tempfile::tempdir().unwrap();
        let database = home.path().join("db");
        for (before, is_raised, after, served) in [
            (compacted_to(Some(5), Some(5)), true, compacted_to(Some(50), Some(50)), 50),
            (compacted_to(Some(70), Some(5)), true, compacted_to(Some(70), Some(50)), 70),
            (compacted_to(Some(20), None), false, compacted_to(Some(20), None), 20),
            (compacted_to(None, None), false, compacted_to(None, None), 9),
        ] {
            std::fs::write(&database, before).unwrap();
            assert_eq!(raise_revision(&database, 50).unwrap(), is_raised);
            assert!(std::fs::read(&database).unwrap() == after, "{served}");
            let contents = describe(&database).unwrap();
            assert_eq!((contents.revision, contents.last_key_revision), (served, 9));
        }
    }
}
