//! What fills a database. etcd's API tells the size of a value only by sending it, so this reads the file, a page at a
//! time, and keeps nothing but names and sums.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher as _;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use super::keys::content;
use super::pages::Pages;
use super::revisions::RECORDS;

/// Deep enough for a custom resource of Kubernetes, `/registry/GROUP/KIND/`.
const LEVELS: usize = 3;
/// Further prefixes of a level count only towards the levels above.
const PREFIXES_MAX: usize = 50_000;
/// The number of keys whose revisions are counted at a time.
const KEYS_MAX: usize = 50_000;
const NAME_BYTES_MAX: usize = 200;

/// How much of a database one prefix or key takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Share {
    /// Keys and values, with their earlier revisions.
    pub bytes: u64,
    /// After a compaction, one for each key.
    pub records: u64,
}

impl Share {
    fn add_record(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        self.records += 1;
    }
}

/// What takes the space in a database. Names are escaped, and the largest entry of each list comes first.
#[derive(Debug)]
pub struct Usage {
    /// By bytes. The empty prefix stands for the keys that are in no folder.
    pub largest_prefixes: Vec<(String, Share)>,
    /// The keys with several revisions, by their number. Among very many keys, some of a key's revisions may be missed.
    pub most_revised_keys: Vec<(String, Share)>,
    /// Why the oldest records are not counted: the timeout has passed, or their pages could not be read.
    pub cut_short: Option<io::Error>,
}

/// At most `count` prefixes and `count` keys of this database. The newest revisions are counted first, because they
/// show the busy keys.
pub fn usage(database: &Path, count: usize, timeout: Duration) -> io::Result<Usage> {
    let deadline = Instant::now() + timeout;
    let mut levels: [BTreeMap<Vec<u8>, Share>; LEVELS] = Default::default();
    let mut keys = KeyCounts::default();
    // A file that cannot be opened is an error, not a scan that was cut short.
    Pages::open(database)?;
    let walked = Pages::walk_live_bucket(database, RECORDS, &mut |record| {
        if Instant::now() >= deadline {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let Some(key) = content(&record)?.key else { return Ok(()) };
        for (level, prefix) in levels.iter_mut().zip(folders(&key)) {
            if level.len() < PREFIXES_MAX || level.contains_key(prefix) {
                level.entry(prefix.to_vec()).or_default().add_record(record.value.len());
            }
        }
        keys.add_record(&key, record.value.len());
        Ok(())
    });
    let revised = keys.0.into_values().filter(|(_, share)| share.records > 1);
    Ok(Usage {
        largest_prefixes: largest(levels.into_iter().flatten(), count, |share| share.bytes),
        most_revised_keys: largest(revised, count, |share| share.records),
        cut_short: walked.err(),
    })
}

/// The shortened names and the shares of the keys with the most revisions, by the hashes of their full names.
#[derive(Default)]
struct KeyCounts(HashMap<u64, (Vec<u8>, Share)>);

impl KeyCounts {
    fn add_record(&mut self, key: &[u8], bytes: usize) {
        if self.0.len() == KEYS_MAX {
            self.forget_quieter_half();
        }
        let hash = self.0.hasher().hash_one(key);
        let (_, share) = self.0.entry(hash).or_insert_with(|| (shortened(key), Share::default()));
        share.add_record(bytes);
    }

    fn forget_quieter_half(&mut self) {
        let mut counts = Vec::from_iter(self.0.values().map(|(_, share)| share.records));
        let median = *counts.select_nth_unstable(KEYS_MAX / 2).1;
        self.0.retain(|_, (_, share)| share.records > median);
    }
}

fn shortened(key: &[u8]) -> Vec<u8> {
    if key.len() <= NAME_BYTES_MAX {
        return key.to_vec();
    }
    [&key[..NAME_BYTES_MAX], b"..."].concat()
}

fn largest(
    entries: impl Iterator<Item = (Vec<u8>, Share)>,
    count: usize,
    size: fn(&Share) -> u64,
) -> Vec<(String, Share)> {
    let mut entries = Vec::from_iter(entries);
    entries
        .sort_unstable_by(|one, other| size(&other.1).cmp(&size(&one.1)).then_with(|| one.0.cmp(&other.0)));
    entries.into_iter().take(count).map(|(name, share)| (name.escape_ascii().to_string(), share)).collect()
}

fn folders(key: &[u8]) -> Vec<&[u8]> {
    let ends = (1..key.len().min(NAME_BYTES_MAX)).filter(|at| key[*at] == b'/');
    let all = Vec::from_iter(ends.map(|at| &key[..=at]));
    if all.is_empty() { vec![&[]] } else { all }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{file, put};
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(600);

    fn usage_of(records: Vec<(Vec<u8>, Vec<u8>)>, timeout: Duration) -> Usage {
        let database = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&database, file(&[("key", records)])).unwrap();
        usage(database.path(), 9, timeout).unwrap()
    }

    fn counts(entries: &[(String, Share)]) -> Vec<(&str, u64)> {
        entries.iter().map(|(name, share)| (name.as_str(), share.records)).collect()
    }

    #[test]
    fn prefixes_are_ranked_by_bytes_and_not_by_keys() {
        let large = format!("/r/scans/{}", "x".repeat(100));
        let records = vec![put(2, "/r/pods/a"), put(3, "/r/pods/b"), put(4, &large), put(5, "flat")];
        let found = usage_of(records, TIMEOUT);
        assert_eq!(counts(&found.largest_prefixes), [("/r/", 3), ("/r/scans/", 1), ("/r/pods/", 2), ("", 1)]);
    }

    #[test]
    fn keys_with_several_revisions_are_ranked_by_their_number() {
        let keys = ["a", "b\n", "once", "b\n", "a", "b\n"];
        let found = usage_of((2..).zip(keys).map(|(revision, key)| put(revision, key)).collect(), TIMEOUT);
        assert_eq!(counts(&found.most_revised_keys), [("b\\n", 3), ("a", 2)]);
    }

    #[test]
    fn a_busy_key_is_found_among_more_keys_than_are_tracked() {
        let mut keys = KeyCounts::default();
        for number in 0..3 * KEYS_MAX {
            keys.add_record(&number.to_be_bytes(), 1);
            if number >= 2 * KEYS_MAX && number % 100 == 50 {
                keys.add_record(b"busy", 1);
            }
            assert!(keys.0.len() <= KEYS_MAX);
        }
        assert_eq!(counts(&largest(keys.0.into_values(), 1, |share| share.records)), [("busy", 500)]);
    }

    #[test]
    fn a_timeout_is_reported() {
        let found = usage_of(vec![put(2, "a")], Duration::ZERO);
        assert_eq!(found.cut_short.unwrap().kind(), io::ErrorKind::TimedOut);
    }
}
