//! Reads back what the change log's window needs, so that damage is known before a restore. That needs no key.

use std::io;

use anyhow::Result;
use etcd_charm_rules::world::backups::Settings;

use crate::catalog::folders::Folders;
use crate::catalog::{Source, batches, listing};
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

/// The next objects of a round.
#[derive(Debug, Default)]
pub(crate) struct Unread {
    /// The next one is last.
    pub objects: Vec<Object>,
    /// The round goes on after these.
    pub has_more: bool,
}

/// Lists the next objects of a round after the position `after`. The segments of `source` may be merged. Format 1 is
/// left out, since it has no checksums to compare.
pub(crate) async fn unread(
    store: &impl Folders,
    source: &Source,
    after: Option<(TimelineId, Point)>,
) -> Result<Unread> {
    let mut unread = Unread::default();
    for timeline in source.timelines.iter().filter(|timeline| timeline.id.is_proved()) {
        let from = match after {
            Some((reached, _)) if timeline.id < reached => continue,
            Some((reached, point)) if timeline.id == reached => point.revision,
            _ => 0,
        };
        if !unread.objects.is_empty() {
            unread.has_more = true;
            break;
        }
        let batch = batches::first(store, &source.name, timeline.id, from..=i64::MAX).await?;
        let end = batch.next.unwrap_or(i64::MAX);
        // Full backups from before the change log are left out: they are kept only to make up the count.
        let logged = timeline.segments.first().map(|segment| segment.first.revision - 1);
        let first = logged.or(timeline.fulls.last().map(|full| full.id.revision)).unwrap_or(0);
        let fulls =
            timeline.fulls.iter().filter(|full| full.is_whole() && (first..end).contains(&full.id.revision));
        unread.objects.extend(fulls.copied().map(Object::Full));
        unread.objects.extend(batch.segments.into_iter().map(Object::Segment));
        unread.objects.retain(|object| Some(object.place()) > after);
        unread.has_more = batch.next.is_some();
    }
    unread.objects.sort_unstable_by_key(|object| std::cmp::Reverse(object.place()));
    Ok(unread)
}

/// Marks the object in the store if it is damaged, and returns whether that is news. An object that has gone counts as not
/// damaged, since listings show that loss anyway.
pub(crate) async fn check(store: &Store, settings: &Settings, object: Object) -> Result<bool> {
    let source = &settings.source;
    let (name, bytes) = match object {
        Object::Segment(segment) if segment.is_damaged => return Ok(false),
        Object::Segment(segment) => (format!("{source}/{}", segment.object()), segment::BYTES_MAX),
        Object::Full(full) => (format!("{source}/{}", full.object()), full.bytes.unwrap_or(0)),
    };
    let checked = async {
        // A mark is for good, so the object is read twice: a fault in transit must not cause one.
        for _ in 0..2 {
            let sum = match object {
                Object::Segment(segment) => segment.sums.map(|sums| sums.crc32c),
                Object::Full(full) => {
                    listing::manifest(store, source, &full).await?.ok().and_then(|it| it.crc32c)
                }
            };
            if Some(store.download(&name, &mut io::sink(), bytes, drop).await?) == sum {
                return Ok(false);
            }
        }
        tracing::error!("{name} is damaged");
        store.writer(settings).put(&format!("{name}{DAMAGED}"), Vec::new()).await.map(|()| true)
    };
    checked.await.or_else(|error| if error.is::<Missing>() { Ok(false) } else { Err(error) })
}
