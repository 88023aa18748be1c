//! The objects of one application in a store, and their names. Pure.
//!
//! ```text
//! member-ID                                            this member uses this very store
//! origin_TIMELINE_TIME-REVISION_FINGERPRINT[_LINK_PARENT]
//! drill-TIME-BACKUP[_SCOPE].passed, .failed
//! lost, accepted-REVISION                              losses, and those that the operator has accepted
//! expired_TIMELINE_TIME-REVISION                       what is missing before this is no loss
//! TIMELINE/full/BACKUP.db.zst[.age]                    BACKUP is TIME-REVISION
//! TIMELINE/full/BACKUP.json                            written last: without it there is no backup
//! TIMELINE/full/BACKUP.db.zst[.age].suspect            its member was later found to have diverged
//! TIMELINE/log/LAST-FIRST-FROM-TO[-FINGERPRINT-CRC].zst[.age]
//! ```
//!
//! A name counts only if it is exactly what this file would write, so no name from a store is ever used as it came.

use std::fmt;

use etcd_charm_ports::etcd::{ClusterId, Revision};
use etcd_charm_ports::times;
use etcd_charm_rules::world::backups::StorePoint;
use serde::{Deserialize, Serialize};

use crate::time::Timestamp;

/// The bound for a revision in a name. No etcd gets this far, and the sum of two such revisions cannot overflow.
const REVISION_MAX: i64 = i64::MAX / 2;
/// The name of the source whose timelines are directly at the top of the store.
pub const ROOT_SOURCE: &str = ".";
/// The name of the object that says that the store has lost all backups, until the operator accepts that.
pub const LOST: &str = "lost";
/// The prefix of the object by which a member marks the store that it uses. The member's id follows.
pub const MEMBER: &str = "member-";
/// The prefix of the object that records an accepted flaw. The last revision before the flaw follows.
pub const ACCEPTED: &str = "accepted-";
/// The suffix of the object that marks another as damaged, because it was read back different from how it was written.
pub(crate) const DAMAGED: &str = ".damaged";
/// The suffix of the object that marks a full backup as suspect.
pub(crate) const SUSPECT: &str = ".suspect";

/// The name of a timeline's folder. Later timelines are greater, whatever any clock says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TimelineId {
    /// How many restores and recoveries the application had been through; `None` in format 1.
    pub era: Option<u32>,
    /// One more than the highest number that the timeline's founder knew of.
    pub number: u32,
    pub cluster: ClusterId,
    /// A random number, drawn by the only service that writes the timeline's change log. It is 0 in format 1, and for a
    /// timeline without a log.
    pub writer: u32,
}

impl TimelineId {
    pub fn parse(name: &str) -> Option<TimelineId> {
        let (cluster, number, era, writer) = match name.split('-').collect::<Vec<_>>()[..] {
            [cluster, number] => (cluster, number, None, 0),
            [cluster, number, era, writer] => (cluster, number, Some(era.parse().ok()?), hex(writer)?),
            _ => return None,
        };
        let id = TimelineId { era, number: number.parse().ok()?, cluster: cluster.parse().ok()?, writer };
        (id.to_string() == name).then_some(id)
    }

    /// Whether one service has written the timeline's change log, and has proved it to be one history.
    pub fn is_proved(&self) -> bool {
        self.writer != 0
    }
}

impl fmt::Display for TimelineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.cluster, self.number)?;
        self.era.map_or(Ok(()), |era| write!(f, "-{era}-{:08x}", self.writer))
    }
}

/// A revision and a time. It is also the id of a full backup, which had that revision by then.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display,
)]
#[display("{}-{revision}", stamp(*at))]
pub struct Point {
    pub revision: i64,
    #[serde(rename = "at_ms")]
    pub at: Timestamp,
}

impl Point {
    /// A revision of the change log, with the time by which it had happened.
    pub fn of(revision: &Revision) -> Point {
        Point { revision: revision.number, at: Timestamp::from_millis(revision.at_ms) }
    }

    pub fn parse(name: &str) -> Option<Point> {
        let (at, number) = name.split_once('-')?;
        let point = Point { revision: revision(number)?, at: of_stamp(at)? };
        (point.to_string() == name).then_some(point)
    }

    /// This point of a timeline, as other units are told of it.
    pub fn published(self, timeline: TimelineId) -> StorePoint {
        StorePoint {
            revision: self.revision,
            at_ms: self.at.as_millis(),
            cluster: timeline.cluster,
            era: timeline.era.unwrap_or(0),
        }
    }
}

impl From<StorePoint> for Point {
    fn from(point: StorePoint) -> Point {
        Point { revision: point.revision, at: Timestamp::from_millis(point.at_ms) }
    }
}

/// A revision, and the fingerprint of its changes. A member that has both has the history that leads there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tip {
    pub revision: i64,
    pub fingerprint: u64,
}

/// Where a timeline begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub timeline: TimelineId,
    /// The timeline's change log begins after this tip.
    pub tip: Tip,
    /// When the timeline was founded.
    #[serde(rename = "at_ms")]
    pub at: Timestamp,
    pub parent: Option<TimelineId>,
    pub link: Link,
}

/// What a timeline is to its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum Link {
    /// The parent has the same tip, so all that it has up to there belongs to this history too.
    Continues,
    /// It could not be proved whether the parent is of the same history.
    Follows,
    /// The parent is known to be of another history.
    Replaces,
}

impl Origin {
    pub fn parse(name: &str) -> Option<Origin> {
        let parts: Vec<&str> = name.split('_').collect();
        let (&["origin", timeline, point, fingerprint], rest) = parts.split_first_chunk()? else {
            return None;
        };
        let Point { revision, at } = Point::parse(point)?;
        let fingerprint = hex(fingerprint)?;
        let origin = Origin {
            timeline: TimelineId::parse(timeline)?,
            tip: Tip { revision, fingerprint },
            at,
            parent: rest.get(1).and_then(|parent| TimelineId::parse(parent)),
            link: rest.first().map_or(Ok(Link::Follows), |link| link.parse()).ok()?,
        };
        (origin.to_string() == name).then_some(origin)
    }

    pub fn point(&self) -> Point {
        Point { revision: self.tip.revision, at: self.at }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "origin_{}_{}_{:016x}", self.timeline, self.point(), self.tip.fingerprint)?;
        self.parent.map_or(Ok(()), |parent| write!(f, "_{}_{parent}", self.link))
    }
}

/// Where the change log's window began when old objects were deleted. Later ones are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("expired_{timeline}_{start}")]
pub struct Expiry {
    pub timeline: TimelineId,
    /// The first revision that the window needed by the landmarks, and when it began by the clock.
    pub start: Point,
}

impl Expiry {
    pub fn parse(name: &str) -> Option<Expiry> {
        let (timeline, start) = name.strip_prefix("expired_")?.split_once('_')?;
        Some(Expiry { timeline: TimelineId::parse(timeline)?, start: Point::parse(start)? })
    }

    /// Whether the backup is not after that beginning. The order of the store must agree, since a clock may be ahead.
    pub fn covers(&self, full: &Full) -> bool {
        (full.timeline, full.id.revision) <= (self.timeline, self.start.revision)
            && full.id.at <= self.start.at
    }
}

/// A full backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Full {
    pub timeline: TimelineId,
    pub id: Point,
    pub is_encrypted: bool,
    /// The size of the backup's object; `None` if only its manifest is there.
    pub bytes: Option<u64>,
    pub is_damaged: bool,
    /// The backup may have wrong values, because its member was later found to have diverged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspect: bool,
}

impl Full {
    pub fn of_object(timeline: TimelineId, name: &str, bytes: u64) -> Option<Full> {
        let (stem, is_encrypted) = stem(name)?;
        let id = Point::parse(stem.strip_suffix(".db")?)?;
        Some(Full::new(timeline, id, is_encrypted, Some(bytes)))
    }

    /// A backup without any mark.
    pub fn new(timeline: TimelineId, id: Point, is_encrypted: bool, bytes: Option<u64>) -> Full {
        Full { timeline, id, is_encrypted, bytes, is_damaged: false, is_suspect: false }
    }

    pub fn is_whole(&self) -> bool {
        self.bytes.is_some() && !self.is_damaged
    }

    pub fn object(&self) -> String {
        format!("{}/full/{}.db{}", self.timeline, self.id, suffix(self.is_encrypted))
    }

    pub(crate) fn suspect_mark(&self) -> String {
        format!("{}{SUSPECT}", self.object())
    }

    pub fn manifest(&self) -> String {
        format!("{}/full/{}.json", self.timeline, self.id)
    }
}

/// An object of the change log: whole revisions without a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Segment {
    pub timeline: TimelineId,
    /// The first revision, with a time before which none of the revisions had happened. In format 1 the time is when
    /// the first arrived.
    pub first: Point,
    /// The last revision, with a time by which all of the revisions had happened.
    pub last: Point,
    /// `None` in format 1.
    pub sums: Option<Sums>,
    pub is_encrypted: bool,
    pub is_damaged: bool,
}

/// The checksums in a segment's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{fingerprint:016x}-{crc32c:08x}")]
pub struct Sums {
    /// The fingerprint of the last revision.
    pub fingerprint: u64,
    /// The CRC-32C of the object.
    pub crc32c: u32,
}

impl Segment {
    /// Whether a restore from this full backup may need the segment.
    pub(crate) fn follows(&self, full: &Full) -> bool {
        (self.timeline, self.last.revision) > (full.timeline, full.id.revision)
    }

    pub fn parse(timeline: TimelineId, name: &str) -> Option<Segment> {
        let (stem, is_encrypted) = stem(name)?;
        let parts: Vec<&str> = stem.split('-').collect();
        let (&[last, first, from, to], rest) = parts.split_first_chunk()?;
        let sums = match rest {
            [fingerprint, crc32c] => Some(Sums { fingerprint: hex(fingerprint)?, crc32c: hex(crc32c)? }),
            _ => None,
        };
        let first = Point { revision: revision(first)?, at: of_stamp(from)? };
        let last = Point { revision: revision(last)?, at: of_stamp(to)? };
        let segment = Segment { timeline, first, last, sums, is_encrypted, is_damaged: false };
        (segment.name() == name && first.revision <= last.revision).then_some(segment)
    }

    /// The segment's name within its folder. It starts with the last revision, so that a store can list the segments
    /// that go beyond a revision.
    pub fn name(&self) -> String {
        let Segment { first, last, sums, is_encrypted, .. } = *self;
        let from = stamp(first.at);
        let to = stamp(last.at);
        let sums = sums.map_or(String::new(), |sums| format!("-{sums}"));
        format!("{:019}-{:019}-{from}-{to}{sums}{}", last.revision, first.revision, suffix(is_encrypted))
    }

    pub fn object(&self) -> String {
        format!("{}/log/{}", self.timeline, self.name())
    }

    pub fn tip(&self) -> Option<Tip> {
        self.sums.map(|Sums { fingerprint, .. }| Tip { revision: self.last.revision, fingerprint })
    }
}

/// The outcome of a drill. Those of later backups are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Drill {
    /// The full backup that the drill started from.
    pub backup: Point,
    pub at: Timestamp,
    /// A checksum of that backup's recipients and minor version; the drill counts only for those. Not in format 1.
    pub scope: Option<u32>,
    pub has_passed: bool,
}

impl Drill {
    pub fn parse(name: &str) -> Option<Drill> {
        let (rest, outcome) = name.strip_prefix("drill-")?.rsplit_once('.')?;
        let (rest, scope) = rest.split_once('_').map_or((rest, None), |(rest, scope)| (rest, hex(scope)));
        let (at, backup) = rest.split_once('-')?;
        let backup = Point::parse(backup)?;
        let at = of_stamp(at)?;
        let drill = Drill { backup, at, scope, has_passed: outcome == "passed" };
        (drill.to_string() == name).then_some(drill)
    }

    pub fn outcome(&self) -> &'static str {
        if self.has_passed { "passed" } else { "failed" }
    }
}

impl fmt::Display for Drill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scope = self.scope.map_or(String::new(), |scope| format!("_{scope:08x}"));
        write!(f, "drill-{}-{}{scope}.{}", stamp(self.at), self.backup, self.outcome())
    }
}

/// Whether this can name a source. A copy of an application's folder may have been renamed.
pub fn is_source(name: &str) -> bool {
    let has_invalid_character = name.contains(|c: char| c == '/' || c.is_control());
    (1..=255).contains(&name.len()) && name != ".." && !name.starts_with('-') && !has_invalid_character
}

/// Whether the charm could have given this name to an application's folder.
pub fn is_application_folder(name: &str) -> bool {
    let is_usual = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    is_source(name) && name.bytes().all(is_usual)
}

fn stamp(at: Timestamp) -> String {
    times::stamp(at.as_millis())
}

fn of_stamp(text: &str) -> Option<Timestamp> {
    times::of_stamp(text).map(Timestamp::from_millis)
}

fn revision(text: &str) -> Option<i64> {
    text.parse().ok().filter(|number| (1..REVISION_MAX).contains(number))
}

fn hex<T: TryFrom<u64>>(text: &str) -> Option<T> {
    u64::from_str_radix(text, 16).ok()?.try_into().ok()
}

fn suffix(is_encrypted: bool) -> &'static str {
    if is_encrypted { ".zst.age" } else { ".zst" }
}

/// The name without `.zst` or `.zst.age`, and whether the object is encrypted.
fn stem(name: &str) -> Option<(&str, bool)> {
    match name.strip_suffix(suffix(true)) {
        Some(stem) => Some((stem, true)),
        None => Some((name.strip_suffix(suffix(false))?, false)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIME: &str = "19700101T000005.000Z";

    #[test]
    fn names_of_both_formats_are_read_back_and_others_are_ignored() {
        let [old, new] = ["c-7", "c-2-0-0000beef"].map(|name| TimelineId::parse(name).unwrap());
        assert!(old < new && !old.is_proved() && new.is_proved());
        assert_eq!(["c-01", "c-1-0", "c-1-0-beef"].map(TimelineId::parse), [None; 3]);

        let name = format!("0000000000000000009-0000000000000000005-{TIME}-{TIME}");
        assert_eq!(Segment::parse(old, &format!("{name}.zst")).unwrap().tip(), None);
        let name = format!("{name}-00000000000000ab-000000cd.zst.age");
        let segment = Segment::parse(new, &name).unwrap();
        assert_eq!(segment.sums, Some(Sums { fingerprint: 0xab, crc32c: 0xcd }));
        assert_eq!(segment.object(), format!("{new}/log/{name}"));
        let others =
            [name.replacen('0', "", 1), name.replacen("9-", "4-", 1), format!("../{name}"), String::new()];
        assert_eq!(others.map(|other| Segment::parse(new, &other)), [None; 4]);

        assert_eq!(Full::of_object(old, &format!("{TIME}-5.db.zst"), 7).unwrap().id.revision, 5);
        assert_eq!(Point::parse(&format!("{TIME}-9223372036854775807")), None);
        let scope = |scope| Drill::parse(&format!("drill-{TIME}-{TIME}-5{scope}.failed")).map(|it| it.scope);
        assert_eq!(["", "_0000000a", "_a"].map(scope), [Some(None), Some(Some(10)), None]);
        let link = |link| Origin::parse(&format!("origin_{new}_{TIME}-5_00000000000000ab{link}"));
        let links = ["", "_follows_c-7", "_continues_c-7", "_continues"].map(link);
        let wanted = [Some((None, false)), Some((Some(old), false)), Some((Some(old), true)), None];
        assert_eq!(links.map(|origin| origin.map(|it| (it.parent, it.link == Link::Continues))), wanted);
        let expiry = format!("expired_{new}_{TIME}-5");
        assert_eq!(Expiry::parse(&expiry).unwrap().to_string(), expiry);
        assert!(is_source("etcd-6a5d2c1e-0") && !is_source("..") && !is_source("a/b"));
    }
}
