//! What a store holds, as told by the names of its objects. Pure.
//!
//! ```text
//! SOURCE/member-ID                             this member writes to this very store
//! SOURCE/drill-TIME-BACKUP.passed, .failed
//! SOURCE/TIMELINE/full/BACKUP.db.zst[.age]     BACKUP is TIME-REVISION
//! SOURCE/TIMELINE/full/BACKUP.json             written last: without it there is no backup
//! SOURCE/TIMELINE/log/LAST-FIRST-FROM-TO.zst[.age]
//! ```
//!
//! A name counts only if it is exactly what this file would write, so no name from a store is ever used as it came.

use serde::{Deserialize, Serialize};

use super::times::{of_stamp, stamp};
use crate::etcd::{ClusterId, MemberId};

/// The format of a store, in each manifest.
pub(crate) const FORMAT: u32 = 1;
/// No etcd gets this far, and sums of such revisions cannot overflow.
const REVISION_MAX: i64 = i64::MAX / 2;

/// One history of one cluster: within it a revision always means the same data. A restore starts another cluster;
/// the number rises if a cluster is found behind its own backups.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display,
)]
#[display("{cluster}-{number}")]
pub(crate) struct TimelineId {
    pub cluster: ClusterId,
    pub number: u32,
}

impl TimelineId {
    pub fn parse(name: &str) -> Option<TimelineId> {
        let (cluster, number) = name.split_once('-')?;
        let id = TimelineId { cluster: cluster.parse().ok()?, number: number.parse().ok()? };
        (id.to_string() == name).then_some(id)
    }
}

/// A revision and when it was seen. It is also the id of a full backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}-{revision}", stamp(*at_ms))]
pub(crate) struct Point {
    pub revision: i64,
    pub at_ms: u64,
}

impl Point {
    pub fn parse(name: &str) -> Option<Point> {
        let (at, number) = name.split_once('-')?;
        let point = Point { revision: revision(number)?, at_ms: of_stamp(at)? };
        (point.to_string() == name).then_some(point)
    }
}

fn revision(text: &str) -> Option<i64> {
    text.parse().ok().filter(|number| (1..REVISION_MAX).contains(number))
}

fn suffix(is_encrypted: bool) -> &'static str {
    if is_encrypted { ".zst.age" } else { ".zst" }
}

/// The name before that suffix, and whether the object is encrypted.
fn stem(name: &str) -> Option<(&str, bool)> {
    [true, false].into_iter().find_map(|it| Some((name.strip_suffix(suffix(it))?, it)))
}

/// A full backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Full {
    pub id: Point,
    pub is_encrypted: bool,
    /// The size of its object; `None` if only its manifest is there.
    pub bytes: Option<u64>,
}

impl Full {
    pub fn of_object(name: &str, bytes: u64) -> Option<Full> {
        let (stem, is_encrypted) = stem(name)?;
        Some(Full { id: Point::parse(stem.strip_suffix(".db")?)?, is_encrypted, bytes: Some(bytes) })
    }

    pub fn object(&self) -> String {
        format!("full/{}.db{}", self.id, suffix(self.is_encrypted))
    }

    pub fn manifest(&self) -> String {
        format!("full/{}.json", self.id)
    }
}

/// What a full backup says about itself; readable without a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Manifest {
    pub format: u32,
    /// Size of the snapshot, unpacked.
    pub bytes: u64,
    /// SHA-256 of the same.
    pub sha256: String,
    pub etcd_version: String,
    /// The public keys to which it is encrypted.
    pub recipients: Vec<String>,
}

/// An object of the log: whole revisions without a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Segment {
    pub first: Point,
    pub last: Point,
    pub is_encrypted: bool,
}

impl Segment {
    pub fn parse(name: &str) -> Option<Segment> {
        let (stem, is_encrypted) = stem(name)?;
        let [last, first, from, to] = stem.split('-').collect::<Vec<_>>()[..] else { return None };
        let point = |number, at| Some(Point { revision: revision(number)?, at_ms: of_stamp(at)? });
        let segment = Segment { first: point(first, from)?, last: point(last, to)?, is_encrypted };
        (segment.name() == name && segment.first.revision <= segment.last.revision).then_some(segment)
    }

    /// It starts with the last revision, so that a store can list the segments that go beyond a revision.
    pub fn name(&self) -> String {
        let Segment { first, last, is_encrypted } = *self;
        let (from, to) = (stamp(first.at_ms), stamp(last.at_ms));
        format!("{:019}-{:019}-{from}-{to}{}", last.revision, first.revision, suffix(is_encrypted))
    }

    pub fn object(&self) -> String {
        format!("log/{}", self.name())
    }
}

/// The outcome of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("drill-{}-{backup}.{}", stamp(*at_ms), self.outcome())]
pub(crate) struct Drill {
    pub at_ms: u64,
    /// The full backup that it started from.
    pub backup: Point,
    pub has_passed: bool,
}

impl Drill {
    pub fn parse(name: &str) -> Option<Drill> {
        let (rest, outcome) = name.strip_prefix("drill-")?.rsplit_once('.')?;
        let (at, backup) = rest.split_once('-')?;
        let drill =
            Drill { at_ms: of_stamp(at)?, backup: Point::parse(backup)?, has_passed: outcome == "passed" };
        (drill.to_string() == name).then_some(drill)
    }

    pub fn outcome(&self) -> &'static str {
        if self.has_passed { "passed" } else { "failed" }
    }
}

/// The name of a member's mark.
pub(crate) fn mark(member: MemberId) -> String {
    format!("member-{member}")
}

/// Whether this can be the folder of an application.
pub(crate) fn is_source(name: &str) -> bool {
    let is_usual = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=200).contains(&name.len()) && name.bytes().all(is_usual)
}

/// Everything of one application.
#[derive(Debug, Clone, Default)]
pub(crate) struct Source {
    pub name: String,
    pub timelines: Vec<Timeline>,
    /// Oldest first.
    pub drills: Vec<Drill>,
    pub members: Vec<MemberId>,
}

/// The backups of one history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timeline {
    pub source: String,
    pub id: TimelineId,
    /// Sorted.
    pub fulls: Vec<Full>,
    /// Objects without a manifest: being written, or left by a writer that was killed.
    pub unfinished: Vec<Full>,
    /// Sorted; they may overlap.
    pub segments: Vec<Segment>,
}

/// Revisions of which each can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    pub from: Point,
    pub to: Point,
}

impl Timeline {
    pub fn empty(source: &str, id: TimelineId) -> Timeline {
        Timeline { source: source.to_owned(), id, fulls: vec![], unfinished: vec![], segments: vec![] }
    }

    /// The name of one of its objects in the store.
    pub fn path(&self, object: &str) -> String {
        format!("{}/{}/{object}", self.source, self.id)
    }

    /// The segments that continue after this revision, up to the first hole.
    pub fn chain(&self, mut revision: i64) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(move |segment| {
            let continues = segment.first.revision <= revision + 1 && segment.last.revision > revision;
            if continues {
                revision = segment.last.revision;
            }
            continues
        })
    }

    /// How far the log leads from there.
    pub fn reach(&self, from: Point) -> Point {
        self.chain(from.revision).last().map_or(from, |segment| segment.last)
    }

    /// Between two spans is a hole.
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for Full { id, .. } in self.fulls.iter().filter(|full| full.bytes.is_some()) {
            match spans.last_mut() {
                Some(span) if id.revision < span.to.revision => {}
                Some(span) if id.revision <= span.to.revision + 1 => span.to = self.reach(*id),
                _ => spans.push(Span { from: *id, to: self.reach(*id) }),
            }
        }
        spans
    }

    /// The highest revision that can be restored.
    pub fn restorable(&self) -> Option<i64> {
        self.spans().last().map(|span| span.to.revision)
    }

    /// The last revision in the log.
    pub fn log_end(&self) -> Option<i64> {
        self.segments.iter().map(|segment| segment.last.revision).max()
    }

    /// Every full backup, and both ends of every segment.
    pub fn points(&self) -> impl Iterator<Item = Point> {
        let ends = self.segments.iter().flat_map(|segment| [segment.first, segment.last]);
        self.fulls.iter().map(|full| full.id).chain(ends)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Revision N is seen N seconds after 1970.
    pub(crate) fn point(revision: i64) -> Point {
        Point { revision, at_ms: revision as u64 * 1000 }
    }

    pub(crate) fn timeline(number: u32, fulls: &[i64], segments: &[(i64, i64)]) -> Timeline {
        let full = |revision: &i64| Full { id: point(*revision), is_encrypted: false, bytes: Some(1) };
        let segment = |(first, last): &(i64, i64)| Segment {
            first: point(*first),
            last: point(*last),
            is_encrypted: false,
        };
        let mut timeline = Timeline::empty("etcd-1", TimelineId { cluster: ClusterId(0xc), number });
        timeline.fulls = fulls.iter().map(full).collect();
        timeline.segments = segments.iter().map(segment).collect();
        timeline.fulls.sort();
        timeline.segments.sort();
        timeline
    }

    #[test]
    fn names_are_read_back_and_others_are_ignored() {
        let segment = Segment { first: point(5), last: point(9), is_encrypted: true };
        let name =
            "0000000000000000009-0000000000000000005-19700101T000005.000Z-19700101T000009.000Z.zst.age";
        assert_eq!((segment.name().as_str(), Segment::parse(name)), (name, Some(segment)));
        for other in
            [name.replacen('0', "", 1), name.replace("9-", "4-"), format!("../{name}"), String::new()]
        {
            assert_eq!(Segment::parse(&other), None, "{other}");
        }
        let full = Full::of_object("19700101T000005.000Z-5.db.zst", 7).unwrap();
        assert_eq!(full, Full { id: point(5), is_encrypted: false, bytes: Some(7) });
        assert_eq!(Point::parse("19700101T000005.000Z-9223372036854775807"), None);
        let drill = Drill { at_ms: 1, backup: point(5), has_passed: false };
        assert_eq!(Drill::parse("drill-19700101T000000.001Z-19700101T000005.000Z-5.failed"), Some(drill));
        assert_eq!(TimelineId::parse("c-01"), None);
        assert!(is_source("etcd-6a5d2c1e-0") && !is_source("..") && !is_source("a/b"));
    }

    #[test]
    fn a_span_ends_at_a_hole_and_only_a_full_backup_starts_another() {
        let spans = |timeline: Timeline| -> Vec<(i64, i64)> {
            timeline.spans().iter().map(|span| (span.from.revision, span.to.revision)).collect()
        };
        let log = [(3, 10), (8, 12), (9, 9), (13, 15), (20, 30)];
        assert_eq!(spans(timeline(1, &[], &log)), []);
        assert_eq!(spans(timeline(1, &[5, 11], &log)), [(5, 15)]);
        assert_eq!(spans(timeline(1, &[1, 5, 19], &log)), [(1, 1), (5, 15), (19, 30)]);
    }
}
