//! The content of an object of the change log: one protobuf message for each revision, each after its length.

use std::io::{BufRead, Read as _};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd::{Recorded, Revision};
use prost::Message as _;

use super::codec::{self, Keys};
use super::names::{Point, Segment, Sums, TimelineId};
use crate::time::Timestamp;

/// A segment with several revisions has at most this many bytes.
pub(crate) const FULL: usize = 4 << 20;
/// The most bytes that are read of a segment. One of format 1 can be that long; [`Recorded`] revisions are shorter.
pub(crate) const BYTES_MAX: u64 = 256 << 20;

/// The most changes in a segment. An empty change takes two bytes there, but sixty-four in memory.
const CHANGES_MAX: usize = 4_000_000;

/// A revision whose changes are only counted.
#[derive(prost::Message)]
struct Counted {
    #[prost(message, repeated, tag = 3)]
    changes: Vec<()>,
}

/// A segment that is being written.
pub(crate) struct Open {
    first: Point,
    last: Point,
    fingerprint: u64,
    bytes: Vec<u8>,
}

impl Open {
    /// A segment of one revision, which has happened between these two times.
    pub fn new(
        Recorded { number, fingerprint, mut changes }: Recorded,
        after: Timestamp,
        at: Timestamp,
    ) -> Open {
        // The fields of a message may come in any order, so the changes stay where they are.
        let head =
            Revision { number, at_ms: at.as_millis(), after_ms: after.as_millis(), changes: Vec::new() };
        head.encode_raw(&mut changes);
        let mut length = Vec::new();
        prost::encoding::encode_varint(changes.len() as u64, &mut length);
        changes.splice(..0, length);
        let first = Point { revision: number, at: after };
        let last = Point { revision: number, at };
        Open { first, last, fingerprint, bytes: changes }
    }

    /// Appends the segment `next`, or returns it if both together would be too large.
    pub fn append(&mut self, next: Open) -> Option<Open> {
        if self.bytes.len() + next.bytes.len() > FULL {
            return Some(next);
        }
        self.first.at = self.first.at.min(next.first.at);
        self.last = Point { at: self.last.at.max(next.last.at), ..next.last };
        self.fingerprint = next.fingerprint;
        self.bytes.extend(next.bytes);
        None
    }

    /// Packs the segment, and returns its description and the bytes of its object.
    pub fn close(self, timeline: TimelineId, recipients: &[String]) -> Result<(Segment, Vec<u8>)> {
        let mut object = Vec::new();
        codec::pack(&self.bytes[..], &mut object, recipients)?;
        let first = self.first;
        let last = self.last;
        let sums = Some(Sums { fingerprint: self.fingerprint, crc32c: crc32c::crc32c(&object) });
        let is_encrypted = !recipients.is_empty();
        Ok((Segment { timeline, first, last, sums, is_encrypted, is_damaged: false }, object))
    }
}

/// The revisions in an object, which must be those that its name promises.
pub fn read(object: impl BufRead, segment: &Segment, keys: &Keys) -> Result<Vec<Revision>> {
    let mut bytes = Vec::new();
    keys.open(object, segment.is_encrypted, BYTES_MAX)?.read_to_end(&mut bytes)?;
    let mut rest = &bytes[..];
    let mut revisions = Vec::new();
    let mut changes = 0;
    for number in segment.first.revision..=segment.last.revision {
        changes += Counted::decode_length_delimited(rest).map_or(0, |counted| counted.changes.len());
        ensure!(changes <= CHANGES_MAX, "it has more than {CHANGES_MAX} changes");
        let revision = Revision::decode_length_delimited(&mut rest).ok();
        let revision = revision.filter(|revision| revision.number == number && !revision.changes.is_empty());
        let mut revision = revision.with_context(|| format!("it is missing revision {number}"))?;
        // Format 1 knows only when a revision has arrived.
        if !segment.timeline.is_proved() {
            revision.after_ms = revision.at_ms;
        }
        revisions.push(revision);
    }
    ensure!(rest.is_empty(), "it contains more data than its name indicates");
    Ok(revisions)
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret as _;
    use etcd_charm_ports::etcd::Change;
    use etcd_charm_rules::relations::object_storage::Secret;
    use etcd_charm_rules::world::backups::PrivateKeys;

    use super::*;

    fn revision(number: i64) -> Revision {
        let change = Change { key: b"a key".to_vec(), value: Some(vec![]), lease: 7, lease_ttl_s: 60 };
        Revision { number, at_ms: 5, after_ms: 4, changes: vec![change] }
    }

    fn open(number: i64) -> Open {
        let changes = Revision { changes: revision(number).changes, ..Revision::default() }.encode_to_vec();
        Open::new(
            Recorded { number, fingerprint: 1, changes },
            Timestamp::from_millis(4),
            Timestamp::from_millis(5),
        )
    }

    #[test]
    fn a_segment_opens_only_whole_under_its_own_name_and_with_its_key() {
        let key = age::pq::Identity::generate();
        let text = format!("# a comment\r\n\"{}\"\r\n", key.to_string().expose_secret());
        let keys = Keys::load(Some(&PrivateKeys::Given(Secret(text)))).unwrap();
        for recipients in [vec![], vec![key.to_public().to_string()]] {
            let mut both = open(5);
            assert!(both.append(open(6)).is_none());
            let (segment, object) = both.close(crate::catalog::tests::id(1), &recipients).unwrap();
            assert_eq!(read(&object[..], &segment, &keys).unwrap(), [revision(5), revision(6)]);
            assert_eq!(read(&object[..], &segment, &Keys::default()).is_ok(), recipients.is_empty());
            for last in [5, 7] {
                let other =
                    Segment { last: Point { revision: last, at: Timestamp::from_millis(5) }, ..segment };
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
