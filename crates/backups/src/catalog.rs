//! What a store holds of one application, as told by the [`names`](crate::format::names) of its objects. Pure.

pub(crate) mod audit;
pub(crate) mod batches;
pub(crate) mod deletion;
mod depth;
pub mod flaws;
pub mod folders;
pub(crate) mod folding;
pub mod history;
pub mod inventory;
pub mod keys;
pub mod listing;
pub mod overview;
pub(crate) mod retention;
pub(crate) mod suspects;
mod tiers;

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{MemberId, Minor, UsersVersion, Version};
use etcd_charm_rules::world::retention::Retention;
use serde::{Deserialize, Serialize};

use crate::format::names::{Drill, Expiry, Full, Origin, Point, Segment, TimelineId, Tip};
use crate::time::Timestamp;

/// The version of the store's layout that this charm writes, as recorded in each manifest.
pub(crate) const FORMAT: u32 = 2;

/// What a full backup says about itself; readable without a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Manifest {
    pub format: u32,
    /// Size of the snapshot, unpacked.
    pub bytes: u64,
    /// SHA-256 of the unpacked snapshot.
    pub sha256: String,
    /// CRC-32C of the object; not in format 1.
    pub crc32c: Option<u32>,
    pub etcd_version: String,
    /// The public keys to which the backup is encrypted.
    pub recipients: Vec<String>,
    /// The state of etcd's users and roles in the snapshot; earlier releases did not record it.
    pub users: Option<UsersVersion>,
    /// The result of [`Manifest::checksum`] when the manifest was written; earlier releases did not record it.
    pub manifest_crc32c: Option<u32>,
    /// The delayed retention that an operator has applied by requesting this backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_retention: Option<Retention>,
    /// The member whose snapshot this is; earlier releases did not record it.
    pub supplier: Option<Supplier>,
}

/// The member from which a full backup was taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Supplier {
    pub member: MemberId,
    /// A scan just before the snapshot has found that a majority has the same keys and values.
    pub is_confirmed: bool,
}

/// The manifests of those full backups of which they could be read.
pub type Manifests = BTreeMap<Full, Manifest>;

impl Manifest {
    /// The checksum of the fields that a restore depends on. Without the private key, nothing else shows their damage.
    pub fn checksum(&self) -> u32 {
        let Manifest { format, bytes, sha256, etcd_version, recipients, .. } = self;
        crc32c::crc32c(
            format!("{format} {bytes} {sha256} {etcd_version} {}", recipients.join(" ")).as_bytes(),
        )
    }

    pub fn minor(&self) -> Option<Minor> {
        self.etcd_version.parse().ok().map(|version: Version| version.minor_version())
    }

    /// The scope that a drill of this backup has; `None` if the version of etcd cannot be parsed.
    pub fn scope(&self) -> Option<u32> {
        self.minor().map(|minor| scope(&self.recipients, minor))
    }
}

/// The checksum of recipients and a minor version that is recorded as [`Drill::scope`].
pub(crate) fn scope(recipients: &[String], minor: Minor) -> u32 {
    crc32c::crc32c(format!("{minor} {}", recipients.join(" ")).as_bytes())
}

/// Everything that one application has in its folder in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Source {
    pub name: String,
    /// The application's timelines, oldest first.
    pub timelines: Vec<Timeline>,
    pub drills: Vec<Drill>,
    /// The members that have marked this store as the one that they use.
    pub members: Vec<MemberId>,
    /// The store has lost all backups, and the operator has not accepted that.
    pub is_lost: bool,
    /// The flaws that the operator has accepted, each by the last revision before it.
    pub accepted: Vec<i64>,
    /// How far the change log has been deleted on time.
    pub expiries: Vec<Expiry>,
    /// Listings [merge](folding) the segments.
    pub is_folded: bool,
}

impl Source {
    /// The highest revision of any timeline, including those that a restore has replaced.
    pub fn highest_revision(&self) -> i64 {
        self.timelines.iter().map(Timeline::highest).max().unwrap_or(0)
    }

    /// A source that is not listed yet, and whose segments will be merged.
    pub(crate) fn folded(name: &str) -> Source {
        Source { name: name.to_owned(), is_folded: true, ..Source::default() }
    }

    /// Whether older parts of the change log are not listed. They look like holes.
    pub(crate) fn is_partial(&self) -> bool {
        self.timelines.iter().any(|timeline| timeline.listed_from > 0)
    }

    /// How many whole pages the listed segments fill in this kind of store.
    pub(crate) fn pages<F: folders::Folders>(&self) -> u32 {
        self.timelines.iter().map(|timeline| (timeline.objects / F::PAGE) as u32).sum()
    }

    /// The full name in the store of an object in this folder.
    pub fn path(&self, object: &str) -> String {
        format!("{}/{object}", self.name)
    }

    pub fn timeline(&self, id: TimelineId) -> Option<&Timeline> {
        self.timelines.iter().rfind(|timeline| timeline.id == id)
    }

    /// The whole full backups of all timelines, oldest first.
    pub fn fulls(&self) -> impl DoubleEndedIterator<Item = &Full> {
        self.timelines.iter().flat_map(|timeline| &timeline.fulls).filter(|full| full.is_whole())
    }

    /// The last drill of this backup, if it has failed.
    pub fn failed_drill(&self, full: &Full) -> Option<&Drill> {
        let last = self.drills.iter().filter(|drill| drill.backup == full.id).max();
        last.filter(|drill| !drill.has_passed)
    }

    /// Whether all before this backup has once been older than the window, however long that is now.
    pub(crate) fn has_expired_before(&self, full: &Full) -> bool {
        self.expiries.iter().any(|expiry| expiry.covers(full))
    }

    /// Drops the empty timelines and sorts the others. Those of format 1 have nothing but their times to go by.
    pub fn sort(&mut self) {
        self.timelines
            .retain(|timeline| timeline.points().next().is_some() || !timeline.unfinished.is_empty());
        self.timelines.sort_by_cached_key(|timeline| match timeline.id.era {
            Some(_) => (Some(Timestamp::MAX), timeline.id),
            None => (timeline.points().map(|point| point.at).max(), timeline.id),
        });
    }
}

/// The objects in one timeline's folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeline {
    pub id: TimelineId,
    pub origin: Option<Origin>,
    /// The full backups that have a manifest, sorted.
    pub fulls: Vec<Full>,
    /// Objects without a manifest: being written, or left by a writer that was killed.
    pub unfinished: Vec<Full>,
    /// The segments of the change log, sorted. In format 1 they may overlap.
    pub segments: Vec<Segment>,
    /// The timeline's writer has recorded a revision twice, so its machine was set back while it ran.
    pub is_forked: bool,
    /// Segments that end before this revision are not listed.
    pub listed_from: i64,
    /// How many segments were listed, merged or not.
    pub objects: usize,
    /// The size of the change log in coarse stretches.
    pub log_sizes: Vec<LogSize>,
}

/// The size of a stretch of change log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogSize {
    pub last_revision: i64,
    pub bytes: u64,
}

/// Marks `damaged` among segments that are listed up to its last revision.
fn mark_damaged(segments: &mut [Segment], damaged: Segment) {
    for segment in segments.iter_mut().rev().take_while(|it| it.last.revision == damaged.last.revision) {
        segment.is_damaged |= *segment == damaged;
    }
}

impl Timeline {
    pub fn empty(id: TimelineId) -> Timeline {
        Timeline {
            id,
            origin: None,
            fulls: Vec::new(),
            unfinished: Vec::new(),
            segments: Vec::new(),
            is_forked: false,
            listed_from: 0,
            objects: 0,
            log_sizes: Vec::new(),
        }
    }

    /// Whether the timeline has a writer, or is of format 1.
    fn may_have_log(&self) -> bool {
        self.id.is_proved() || self.id.era.is_none()
    }

    /// Forgets the change log, which is about to be listed from this revision on.
    fn restart_log(&mut self, listed_from: i64) {
        self.segments.clear();
        self.is_forked = false;
        self.listed_from = listed_from;
        self.objects = 0;
        self.log_sizes.clear();
    }

    /// Counts the next segment, as 4 KiB at least, since even the smallest takes a block and a request.
    pub(crate) fn count(&mut self, last_revision: i64, bytes: u64) {
        let open_stretch = self.log_sizes.pop_if(|size| size.bytes < 16 << 20);
        let bytes = bytes.max(4 << 10).saturating_add(open_stretch.map_or(0, |size| size.bytes));
        self.log_sizes.push(LogSize { last_revision, bytes });
        self.objects += 1;
    }

    /// Sorts the segments, and marks all from a fork on as damaged: nobody can tell which of those belong together.
    pub fn sort(&mut self) {
        self.segments.sort();
        self.segments.dedup();
        let fork = self.segments.windows(2).position(|pair| pair[1].first.revision <= pair[0].last.revision);
        if self.id.is_proved()
            && let Some(fork) = fork
        {
            for segment in &mut self.segments[fork..] {
                segment.is_damaged = true;
            }
            self.is_forked = true;
        }
    }

    /// The last revision of the last segment; 0 if there is none.
    pub fn log_end(&self) -> i64 {
        self.segments.iter().map(|segment| segment.last.revision).max().unwrap_or(0)
    }

    /// The tip of the last undamaged segment, or else of the origin. `None` for a timeline without fingerprints, whose
    /// history no member can prove to have.
    pub fn tip(&self) -> Option<Tip> {
        if !self.id.is_proved() {
            return None;
        }
        let logged = self.segments.iter().rev().filter(|segment| !segment.is_damaged).find_map(Segment::tip);
        logged.or(self.origin.map(|origin| origin.tip))
    }

    /// The timeline's origin, every full backup, and the end of every segment: revisions that had happened by a time.
    pub fn points(&self) -> impl Iterator<Item = Point> {
        let ends = self.segments.iter().map(|segment| segment.last);
        self.origin.iter().map(Origin::point).chain(self.fulls.iter().map(|full| full.id)).chain(ends)
    }

    /// The highest revision that any object of this timeline names.
    pub fn highest(&self) -> i64 {
        self.points().map(|point| point.revision).max().unwrap_or(0)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use etcd_charm_ports::etcd::ClusterId;

    use super::*;
    use crate::format::names::{Link, Sums};

    /// Runs a listing on a model of a store, which never waits or fails.
    pub fn at_once<T>(listing: impl Future<Output = anyhow::Result<T>>) -> T {
        futures_util::FutureExt::now_or_never(listing).unwrap().unwrap()
    }

    /// Revision N happens N seconds after 1970.
    pub fn point(revision: i64) -> Point {
        Point { revision, at: Timestamp::from_secs(revision as u64) }
    }

    /// The fingerprint of revision N is N.
    pub fn tip(revision: i64) -> Tip {
        Tip { revision, fingerprint: revision as u64 }
    }

    pub fn id(number: u32) -> TimelineId {
        TimelineId { era: Some(0), number, cluster: ClusterId(0xc), writer: 1 }
    }

    pub fn timeline(id: TimelineId, fulls: &[i64], segments: &[(i64, i64)]) -> Timeline {
        let is_encrypted = false;
        let is_damaged = false;
        let full = |at: &i64| Full::new(id, point(*at), is_encrypted, Some(1));
        let segment = |&(first, last): &(i64, i64)| {
            let sums = id.is_proved().then_some(Sums { fingerprint: last as u64, crc32c: 0 });
            Segment { timeline: id, first: point(first), last: point(last), sums, is_encrypted, is_damaged }
        };
        let fulls = fulls.iter().map(full).collect();
        let segments = segments.iter().map(segment).collect();
        let mut timeline = Timeline { fulls, segments, ..Timeline::empty(id) };
        timeline.sort();
        timeline
    }

    /// Makes it continue the timeline with the number before its own.
    pub(crate) fn continuing(revision: i64, timeline: Timeline) -> Timeline {
        let parent = Some(id(timeline.id.number - 1));
        let at = point(revision).at;
        let origin = Origin { timeline: timeline.id, tip: tip(revision), at, parent, link: Link::Continues };
        Timeline { origin: Some(origin), ..timeline }
    }

    pub fn source(timelines: impl Into<Vec<Timeline>>) -> Source {
        Source { name: "etcd-1".to_owned(), timelines: timelines.into(), ..Source::default() }
    }

    /// The same manifest for all full backups.
    pub fn manifests(source: &Source) -> Manifests {
        source.fulls().map(|full| (*full, crate::coordinator::tests::manifest())).collect()
    }

    #[test]
    fn a_log_that_forks_ends_before_the_fork() {
        let forked = timeline(id(1), &[1], &[(2, 3), (4, 9), (4, 5), (6, 12)]);
        assert_eq!((forked.is_forked, forked.tip(), forked.highest()), (true, Some(tip(3)), 12));
        let of_format_1 = timeline(TimelineId::parse("c-1").unwrap(), &[1], &[(4, 9), (4, 5)]);
        assert!(!of_format_1.is_forked, "it has several writers");
    }
}
