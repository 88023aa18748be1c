//! The content of an object of the log: one protobuf message for each revision, each after its length.

use std::io::{BufRead, Read as _};

use anyhow::{Result, ensure};
use prost::Message as _;

use super::catalog::{Point, Segment};
use super::seal::{self, Keys};
use crate::etcd::Revision;

/// A segment is closed at this size, in bytes.
const FULL: usize = 4 << 20;
/// The most that is read of one, in bytes: a single revision may delete millions of keys.
pub(super) const BYTES_MAX: u64 = 256 << 20;

/// The most changes in one. An empty one takes two bytes there, but sixty-four in memory.
const CHANGES_MAX: usize = 4_000_000;

/// A revision whose changes are only counted.
#[derive(prost::Message)]
struct Counted {
    #[prost(message, repeated, tag = 3)]
    changes: Vec<()>,
}

/// A segment that is being written.
pub(super) struct Open {
    first: Point,
    last: Point,
    bytes: Vec<u8>,
}

fn point(revision: &Revision) -> Point {
    Point { revision: revision.number, at_ms: revision.at_ms }
}

impl Open {
    pub fn new(first: &Revision) -> Open {
        Open { first: point(first), last: point(first), bytes: first.encode_length_delimited_to_vec() }
    }

    /// Returns false, and adds nothing, if the revision has to start another segment.
    pub fn add(&mut self, next: &Revision) -> bool {
        let fits = next.number == self.last.revision + 1 && self.bytes.len() < FULL;
        if fits {
            self.last = point(next);
            self.bytes.extend(next.encode_length_delimited_to_vec());
        }
        fits
    }

    /// Its name, and its object.
    pub fn close(self, recipients: &[String]) -> Result<(Segment, Vec<u8>)> {
        let mut object = Vec::new();
        seal::seal(&self.bytes[..], &mut object, recipients)?;
        Ok((Segment { first: self.first, last: self.last, is_encrypted: !recipients.is_empty() }, object))
    }
}

/// The revisions in an object, which must be those that its name promises.
pub(super) fn read(object: impl BufRead, segment: &Segment, keys: &Keys) -> Result<Vec<Revision>> {
    let mut bytes = Vec::new();
    keys.open(object, segment.is_encrypted, BYTES_MAX)?.read_to_end(&mut bytes)?;
    let (mut rest, mut revisions) = (&bytes[..], Vec::new());
    let mut changes = 0;
    for number in segment.first.revision..=segment.last.revision {
        changes += Counted::decode_length_delimited(rest).map_or(0, |counted| counted.changes.len());
        ensure!(changes <= CHANGES_MAX, "it has more than {CHANGES_MAX} changes");
        let revision = Revision::decode_length_delimited(&mut rest).ok();
        let revision = revision.filter(|revision| revision.number == number && !revision.changes.is_empty());
        ensure!(revision.is_some(), "it lacks revision {number}");
        revisions.extend(revision);
    }
    ensure!(rest.is_empty(), "it has more than its name says");
    Ok(revisions)
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret as _;

    use super::*;
    use crate::etcd::Change;
    use crate::relations::s3::Secret;
    use crate::world::backups::PrivateKeys;

    fn revision(number: i64) -> Revision {
        let change = Change { key: b"a key".to_vec(), value: Some(vec![]), lease: 7, lease_ttl_s: 60 };
        Revision { number, at_ms: 5, changes: vec![change] }
    }

    #[test]
    fn a_segment_opens_only_whole_under_its_own_name_and_with_its_key() {
        let key = age::pq::Identity::generate();
        let text = format!("# a comment\r\n\"{}\"\r\n", key.to_string().expose_secret());
        let keys = Keys::load(Some(&PrivateKeys::Given(Secret(text)))).unwrap();
        for recipients in [vec![], vec![key.to_public().to_string()]] {
            let mut open = Open::new(&revision(5));
            assert!(open.add(&revision(6)) && !open.add(&revision(8)));
            let (segment, object) = open.close(&recipients).unwrap();
            assert_eq!(read(&object[..], &segment, &keys).unwrap(), [revision(5), revision(6)]);
            assert_eq!(read(&object[..], &segment, &Keys::default()).is_ok(), recipients.is_empty());
            for last in [5, 7] {
                let other = Segment { last: Point { revision: last, at_ms: 5 }, ..segment };
                assert!(read(&object[..], &other, &keys).is_err(), "{last}");
            }
            for at in (0..object.len()).rev().step_by(1 + object.len() / 100) {
                assert!(read(&object[..at], &segment, &keys).is_err(), "cut at {at}");
                let mut damaged = object.clone();
                damaged[at] ^= 0x21;
                // A few bits of a header change nothing.
                let outcome = read(&damaged[..], &segment, &keys);
                assert!(outcome.is_err() || outcome.unwrap() == [revision(5), revision(6)], "byte {at}");
            }
        }
    }
}
