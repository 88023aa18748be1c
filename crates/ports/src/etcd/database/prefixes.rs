//! What fills a database. etcd's API tells the size of a value only by sending it, so this reads the file, a page at a
//! time, and keeps nothing but prefixes and sums.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::keys::content;
use super::pages::Pages;
use super::revisions::RECORDS;

/// Deep enough for a custom resource of Kubernetes, `/registry/GROUP/KIND/`.
const LEVELS: usize = 3;
/// Further prefixes of a level count only towards the levels above.
const PREFIXES_MAX: usize = 50_000;
const PREFIX_BYTES_MAX: usize = 200;

/// How much of a database one prefix takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Share {
    /// Keys and values, with their earlier revisions.
    pub bytes: u64,
    /// After a compaction, one for each key.
    pub records: u64,
}

/// The prefixes of a database.
#[derive(Debug)]
pub struct Prefixes {
    /// The largest first. The empty prefix stands for the keys that are in no folder.
    pub largest: Vec<(String, Share)>,
    /// Why the last records are not counted. A running server may reuse their pages meanwhile.
    pub cut_short: Option<io::Error>,
}

/// At most `count` prefixes of this database.
pub fn largest_prefixes(database: &Path, count: usize) -> io::Result<Prefixes> {
    let mut levels: [BTreeMap<Vec<u8>, Share>; LEVELS] = Default::default();
    let walked = Pages::open(database)?.walk_bucket(RECORDS, &mut |record| {
        let Some(key) = content(&record)?.key else { return Ok(()) };
        for (level, prefix) in levels.iter_mut().zip(folders(&key)) {
            if level.len() < PREFIXES_MAX || level.contains_key(prefix) {
                let share = level.entry(prefix.to_vec()).or_default();
                share.bytes += record.value.len() as u64;
                share.records += 1;
            }
        }
        Ok(())
    });
    let all = levels.into_iter().flatten().map(|(prefix, share)| (prefix.escape_ascii().to_string(), share));
    let mut largest = Vec::from_iter(all);
    largest.sort_by_key(|(_, share)| Reverse(share.bytes));
    largest.truncate(count);
    Ok(Prefixes { largest, cut_short: walked.err() })
}

fn folders(key: &[u8]) -> Vec<&[u8]> {
    let ends = (1..key.len().min(PREFIX_BYTES_MAX)).filter(|at| key[*at] == b'/');
    let all = Vec::from_iter(ends.map(|at| &key[..=at]));
    if all.is_empty() { vec![&[]] } else { all }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{file, put};
    use super::*;

    #[test]
    fn prefixes_are_ranked_by_bytes_and_not_by_keys() {
        let large = format!("/r/scans/{}", "x".repeat(100));
        let records = vec![put(2, "/r/pods/a"), put(3, "/r/pods/b"), put(4, &large), put(5, "flat")];
        let database = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&database, file(&[("key", records)])).unwrap();
        let found = largest_prefixes(database.path(), 9).unwrap();
        let counts =
            Vec::from_iter(found.largest.iter().map(|(prefix, share)| (prefix.as_str(), share.records)));
        assert_eq!(counts, [("/r/", 3), ("/r/scans/", 1), ("/r/pods/", 2), ("", 1)]);
    }
}
