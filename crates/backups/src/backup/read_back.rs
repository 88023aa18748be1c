//! Reads back what the change log's window needs, so that damage is known before a restore. That needs no key.

use std::io;

use anyhow::Result;

use crate::catalog::{Source, listing};
use crate::format::names::{DAMAGED, Full, Point, Segment, TimelineId};
use crate::format::segment;
use crate::store::{Missing, Store};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Object {
    Full(Full),
    Segment(Segment),
}

impl Object {
    /// The object's position in the order in which a round reads.
    pub fn place(&self) -> (TimelineId, Point) {
        match self {
            Object::Full(full) => (full.timeline, full.id),
            Object::Segment(segment) => (segment.timeline, segment.last),
        }
    }
}

/// The objects that a round has left to read after the position `after`, the next one last. Format 1 is left out, since
/// it has no checksums to compare.
pub(crate) fn left(source: &Source, after: Option<(TimelineId, Point)>) -> Vec<Object> {
    let mut all = Vec::new();
    for timeline in source.timelines.iter().filter(|timeline| timeline.id.is_proved()) {
        // Full backups from before the change log are left out: they are kept only to make up the count.
        let logged = timeline.segments.first().map(|segment| segment.first.revision - 1);
        let first = logged.or(timeline.fulls.last().map(|full| full.id.revision));
        let fulls = timeline.fulls.iter().filter(|full| full.is_whole() && Some(full.id.revision) >= first);
        all.extend(fulls.copied().map(Object::Full));
        all.extend(timeline.segments.iter().filter(|it| !it.is_damaged).copied().map(Object::Segment));
    }
    all.retain(|object| Some(object.place()) > after);
    all.sort_unstable_by_key(|object| std::cmp::Reverse(object.place()));
    all
}

/// Marks the object in the store if it is damaged, and returns whether it is. An object that has gone counts as not
/// damaged, since listings show that loss anyway.
pub(crate) async fn check(store: &Store, source: &str, object: Object) -> Result<bool> {
    let (name, bytes) = match object {
        Object::Segment(segment) => (format!("{source}/{}", segment.object()), segment::BYTES_MAX),
        Object::Full(full) => (format!("{source}/{}", full.object()), full.bytes.unwrap_or(0)),
    };
    let checked = async {
        // A mark is for good, so the object is read twice: a fault in transit must not cause one.
        for _ in 0..2 {
            let sum = match object {
                Object::Segment(segment) => segment.sums.map(|(_, sum)| sum),
                Object::Full(full) => {
                    listing::manifest(store, source, &full).await?.ok().and_then(|it| it.crc32c)
                }
            };
            if Some(store.download(&name, &mut io::sink(), bytes, drop).await?) == sum {
                return Ok(false);
            }
        }
        tracing::error!("{name} is damaged");
        store.put(&format!("{name}{DAMAGED}"), Vec::new()).await.map(|()| true)
    };
    checked.await.or_else(|error| if error.is::<Missing>() { Ok(false) } else { Err(error) })
}
