//! Reads all records of keys in a database, with constant memory.
//!
//! Source: `KeyValue` in etcd's `kv.proto`.

use std::collections::HashSet;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;

use super::pages::{Item, Pages, damaged};
use super::revisions::{RECORDS, Revision, compacted};
use crate::digest::sha256;
use crate::etcd::batch::{BatchLimits, Batcher, Stored};
use crate::etcd::records::{KeyValue, decode};

/// etcd has about a dozen.
pub(super) const BUCKETS_MAX: usize = 100;
/// Bytes of a database whose keys are counted together: at most some 300,000.
const SHARE: u64 = 16 << 20;
/// Well below the usual limit of open files.
const SHARES_MAX: u64 = 512;

/// What a record says. The one with which etcd's tool bumps the revision has no key.
pub(super) fn content(record: &Item<'_>) -> io::Result<KeyValue> {
    decode(record.value).map_err(|_| damaged("the record of a key cannot be read"))
}

/// Reads every page that is in use, and fails unless all fit together. That finds a file that is truncated, or was
/// copied while etcd reused its pages, but no changed byte inside a value. Returns the first revision after the
/// last compaction of which there is no record, if there are later ones: etcd would serve such a database.
pub fn verify(database: &Path) -> io::Result<Option<i64>> {
    let pages = Pages::open(database)?;
    let mut left = pages.bytes()?;
    // The first write gets revision 2.
    let (mut last, mut gap) = (compacted(&pages)?.max(1), None);
    let mut buckets = 0;
    pages.walk(&pages.root()?, &mut |bucket| {
        buckets += 1;
        let top = pages.bucket(bucket.key)?.filter(|_| buckets <= BUCKETS_MAX);
        pages.walk(
            &top.ok_or_else(|| damaged("its buckets are not those of an etcd database"))?,
            &mut |item| {
                let rest = left.checked_sub((item.key.len() + item.value.len()) as u64);
                left = rest.ok_or_else(|| damaged("its pages overlap"))?;
                if bucket.key == RECORDS {
                    let revision = revision_of(&item)?;
                    gap = gap.or((revision.saturating_sub(last) > 1).then(|| last + 1));
                    last = last.max(revision);
                }
                Ok(())
            },
        )
    })?;
    Ok(gap)
}

/// A record repeats the revision under which it is stored, unless it is a deletion or has no key.
fn revision_of(record: &Item<'_>) -> io::Result<i64> {
    let Revision { number, is_deletion, .. } = Revision::read(record.key)?;
    let KeyValue { key, revision, .. } = content(record)?;
    if key.is_some() && !is_deletion && revision != number {
        return Err(damaged("the record of a key belongs to another revision"));
    }
    Ok(number)
}

/// Gives `take` the keys of a database that has no history, as many at a time as fit into one request, until it returns
/// false.
pub fn each_batch(
    database: &Path,
    limits: BatchLimits,
    mut take: impl FnMut(Vec<Stored>) -> bool,
) -> io::Result<()> {
    let pages = Pages::open(database)?;
    let mut batcher = Batcher::new(limits);
    let mut pass = |batch: Option<Vec<Stored>>| match batch.is_none_or(&mut take) {
        true => Ok(()),
        false => Err(io::Error::from(io::ErrorKind::Interrupted)),
    };
    pages.walk_bucket(RECORDS, &mut |record| {
        let KeyValue { key, value, lease, created, revision, .. } = content(&record)?;
        let stored = Stored { key: key.unwrap_or_default(), value, lease, created, revision };
        pass(batcher.add(stored.request_bytes(), stored))
    })?;
    pass(batcher.take())
}

/// How many keys etcd would serve. That takes a set of all keys, which may not fit in memory: so their hashes
/// are dealt out to nameless files beside the database, 17 bytes for each record, and each file is counted alone.
pub fn count_keys(database: &Path) -> io::Result<u64> {
    inspect_keys(database, &mut |_, _| {})
}

/// Takes a key and its new value, or `None` for its deletion.
type See<'a> = &'a mut dyn FnMut(&[u8], Option<&[u8]>);

/// Like [`count_keys`], and shows `see` every change in the database's history, in order.
pub fn inspect_keys(database: &Path, see: See<'_>) -> io::Result<u64> {
    count_in_shares(database, SHARE, see)
}

pub(super) fn count_in_shares(database: &Path, share: u64, see: See<'_>) -> io::Result<u64> {
    let pages = Pages::open(database)?;
    let Some(top) = pages.bucket(RECORDS)? else { return Ok(0) };
    let create = |_| tempfile::tempfile_in(database.parent().unwrap_or(database)).map(BufWriter::new);
    let shares = pages.bytes()?.div_ceil(share).clamp(1, SHARES_MAX);
    let mut files = (0..shares).map(create).collect::<io::Result<Vec<_>>>()?;
    pages.walk(&top, &mut |record| {
        let KeyValue { key: Some(key), value, .. } = content(&record)? else { return Ok(()) };
        let is_deletion = Revision::read(record.key)?.is_deletion;
        see(&key, (!is_deletion).then_some(&value));
        let hash = sha256(key);
        let file = &mut files[usize::from(u16::from_le_bytes([hash[30], hash[31]])) % shares as usize];
        file.write_all(&hash[..16])?;
        file.write_all(&[u8::from(is_deletion)])
    })?;
    let mut count = 0;
    for file in files {
        let mut file = file.into_inner()?;
        let records = file.stream_position()? / 17;
        file.rewind()?;
        let (mut file, mut live) = (BufReader::new(file), HashSet::new());
        for _ in 0..records {
            let mut record = [0; 17];
            file.read_exact(&mut record)?;
            let [hash @ .., is_deletion] = record;
            if is_deletion == 0 {
                live.insert(hash);
            } else {
                live.remove(&hash);
            }
        }
        count += live.len() as u64;
    }
    Ok(count)
}
