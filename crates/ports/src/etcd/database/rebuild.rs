//! Writes the database that etcd would have after some more revisions and a compaction, without a server.
//!
//! The earlier database and the revisions are read twice. [`Survey`] finds each key's last change up to the compaction.
//! [`Rebuilt`] then writes those changes, unless they are deletions, and all later ones. Both inputs are in the order
//! of their revisions already, so nothing is sorted and no value is kept: memory grows only with the number of keys.
//!
//! Source: etcd's `server/storage/mvcc` and `server/lease`.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;

use prost::Message as _;

use super::keys::{BUCKETS_MAX, content};
use super::pages::{Pages, damaged};
use super::revisions::{self, COMPACTIONS, RECORDS};
use super::writer::Writer;
use super::{ALARMS, alarm};
use crate::digest::sha256;
use crate::etcd::history::{Change, Revision};
use crate::etcd::records::{KeyValue, Lease, decode};

const LEASES: &[u8] = b"lease";
const META: &[u8] = b"meta";
/// The lifetime of a lease whose own is unknown, in seconds.
const UNKNOWN_TTL_S: i64 = 60;

/// What is known of a key that exists.
#[derive(Debug, Clone, Copy)]
struct Live {
    /// The revision of its last change, and the number of that change within it.
    last: (i64, i64),
    created: i64,
    version: i64,
}

/// The keys that exist, by 128 bits of their SHA-256.
#[derive(Debug, Default)]
struct Keys(HashMap<[u8; 16], Live>);

fn hashed(key: &[u8]) -> [u8; 16] {
    sha256(key).first_chunk().copied().unwrap_or_default()
}

impl Keys {
    /// Takes in a record of the earlier database.
    fn take(&mut self, at: &revisions::Revision, record: &KeyValue) {
        let key = hashed(record.key.as_deref().unwrap_or_default());
        let live = Live { last: (at.number, at.sub), created: record.created, version: record.version };
        if at.is_deletion {
            self.0.remove(&key);
        } else {
            self.0.insert(key, live);
        }
    }

    /// Applies a change, and returns the key's state afterwards.
    fn apply(&mut self, number: i64, sub: i64, change: &Change) -> Option<Live> {
        if change.value.is_none() {
            self.0.remove(&hashed(&change.key));
            return None;
        }
        let live =
            self.0.entry(hashed(&change.key)).or_insert(Live { last: (0, 0), created: number, version: 0 });
        (live.last, live.version) = ((number, sub), live.version.saturating_add(1));
        Some(*live)
    }

    /// The key's state if this is its last change.
    fn survivor(&self, key: &[u8], number: i64, sub: i64) -> Option<Live> {
        self.0.get(&hashed(key)).copied().filter(|live| live.last == (number, sub))
    }
}

/// The first pass.
#[derive(Debug)]
pub struct Survey<F> {
    is_wanted: F,
    base: Pages,
    compacted: i64,
    keys: Keys,
}

impl<F: Fn(&[u8]) -> bool> Survey<F> {
    /// Reads the earlier database. History is dropped up to the revision `compacted`, or as far as it is there already;
    /// so are the keys up to then that are not wanted.
    pub fn of(base: &Path, compacted: i64, is_wanted: F) -> io::Result<Survey<F>> {
        let (base, mut keys) = (Pages::open(base)?, Keys::default());
        let compacted = compacted.max(revisions::compacted(&base)?);
        base.walk_bucket(RECORDS, &mut |item| {
            let (at, record) = (revisions::Revision::read(item.key)?, content(&item)?);
            if at.number <= compacted && is_wanted(record.key.as_deref().unwrap_or_default()) {
                keys.take(&at, &record);
            }
            Ok(())
        })?;
        Ok(Survey { is_wanted, base, compacted, keys })
    }

    /// Whether it has to see the revisions from this one on.
    pub fn needs(&self, first: i64) -> bool {
        first <= self.compacted
    }

    /// Takes in the next revision.
    pub fn add(&mut self, revision: &Revision) {
        for (sub, change) in (0..).zip(&revision.changes).filter(|_| revision.number <= self.compacted) {
            if (self.is_wanted)(&change.key) {
                self.keys.apply(revision.number, sub, change);
            }
        }
    }

    /// Begins the second pass, and writes what stays of the earlier database's keys to a new file.
    ///
    /// A raised revision only marks the history as compacted. etcd keeps those records until its next compaction, and
    /// hashes them whenever no key exists. So without a further compaction they stay here too.
    pub fn write(self, path: &Path) -> io::Result<Rebuilt> {
        let Survey { is_wanted, base, compacted, mut keys } = self;
        let compacts = compacted > revisions::finished_compaction(&base)?;
        let mut kept: Vec<i64> = keys.0.values().map(|live| live.last.0).collect();
        kept.sort_unstable();
        let (mut writer, mut leases) = (Writer::create(path, base.order)?, BTreeMap::new());
        base.walk_bucket(RECORDS, &mut |item| {
            let (at, record) = (revisions::Revision::read(item.key)?, content(&item)?);
            let key = record.key.as_deref().unwrap_or_default();
            if at.number > compacted {
                keys.take(&at, &record);
            } else if !is_wanted(key) || (compacts && keys.survivor(key, at.number, at.sub).is_none()) {
                return Ok(());
            }
            leases.insert(record.lease.cast_unsigned(), 0);
            writer.put(item.key, item.value)
        })?;
        Ok(Rebuilt { base, compacted, keys, kept, writer, leases })
    }
}

/// The second pass.
#[derive(Debug)]
pub struct Rebuilt {
    base: Pages,
    compacted: i64,
    keys: Keys,
    /// The revisions up to the compaction of which a change stays, sorted.
    kept: Vec<i64>,
    writer: Writer,
    /// The leases of the written records, each with its lifetime in seconds if a revision has named one.
    leases: BTreeMap<u64, i64>,
}

impl Rebuilt {
    /// Whether it has to see any of these revisions.
    pub fn needs(&self, first: i64, last: i64) -> bool {
        let next = self.kept.get(self.kept.partition_point(|kept| *kept < first));
        last > self.compacted || next.is_some_and(|next| *next <= last)
    }

    /// Writes what stays of the next revision.
    pub fn add(&mut self, Revision { number, changes, .. }: Revision) -> io::Result<()> {
        for (sub, change) in (0..).zip(changes) {
            let live = match number > self.compacted {
                true => self.keys.apply(number, sub, &change),
                false => self.keys.survivor(&change.key, number, sub),
            };
            if live.is_none() && number <= self.compacted {
                continue;
            }
            let mut record = KeyValue { key: Some(change.key), ..KeyValue::default() };
            if let Some(Live { created, version, .. }) = live {
                let (value, lease) = (change.value.unwrap_or_default(), change.lease);
                record = KeyValue { created, revision: number, version, value, lease, ..record };
                let ttl_s = self.leases.entry(lease.cast_unsigned()).or_default();
                *ttl_s = if change.lease_ttl_s > 0 { change.lease_ttl_s } else { *ttl_s };
            }
            let at = revisions::Revision { number, sub, is_deletion: live.is_none() };
            self.writer.put(&at.to_bytes(), &record.encode_to_vec())?;
        }
        Ok(())
    }

    /// Writes the leases, records the compaction, and copies everything else except the alarms that a restore has set.
    /// The file is not synced.
    pub fn finish(self) -> io::Result<()> {
        let Rebuilt { base, compacted, mut writer, mut leases, .. } = self;
        writer.end_bucket(RECORDS)?;
        leases.remove(&0);
        base.walk_bucket(LEASES, &mut |item| {
            let Lease { id, ttl_s } = decode(item.value).map_err(|_| damaged("a lease cannot be read"))?;
            leases.get_mut(&id.cast_unsigned()).into_iter().filter(|it| **it == 0).for_each(|it| *it = ttl_s);
            Ok(())
        })?;
        for (id, ttl_s) in leases {
            let lease = Lease { id: id.cast_signed(), ttl_s: if ttl_s > 0 { ttl_s } else { UNKNOWN_TTL_S } };
            writer.put(&id.to_be_bytes(), &lease.encode_to_vec())?;
        }
        writer.end_bucket(LEASES)?;

        let mut meta = BTreeMap::new();
        base.walk_bucket(META, &mut |item| {
            meta.insert(item.key.to_vec(), item.value.to_vec());
            Ok(())
        })?;
        let at = revisions::Revision { number: compacted, sub: 0, is_deletion: false }.to_bytes();
        meta.extend(
            COMPACTIONS.map(|name| (name.to_vec(), at.clone())).into_iter().filter(|_| compacted > 0),
        );
        meta.iter().try_for_each(|(key, value)| writer.put(key, value))?;
        writer.end_bucket(META)?;

        let mut count = 0;
        base.walk(&base.root()?, &mut |bucket| {
            count += 1;
            if count > BUCKETS_MAX {
                return Err(damaged("its buckets are not those of an etcd database"));
            }
            if [RECORDS, LEASES, META].contains(&bucket.key) {
                return Ok(());
            }
            base.walk_bucket(bucket.key, &mut |item| {
                if bucket.key == ALARMS && alarm(item.key)?.is_some_and(|alarm| alarm.is_set_by_restore()) {
                    return Ok(());
                }
                writer.put(item.key, item.value)
            })?;
            writer.end_bucket(bucket.key)
        })?;
        writer.finish()
    }
}
