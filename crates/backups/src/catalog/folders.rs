//! The three kinds of request from which every [`listing`](super::listing) is made, and how a store answers them.

use std::ops::ControlFlow;

use anyhow::{Result, ensure};

use super::{Source, Timeline};
use crate::format::names::{
    ACCEPTED, DAMAGED, Drill, Expiry, Full, LOST, MEMBER, Origin, Point, SUSPECT, Segment, TimelineId,
};
use crate::store::{self, Store};

/// The most timelines of an application. Each costs two requests.
const TIMELINES_MAX: usize = 10_000;

/// An object in the folder of a change log.
#[derive(Debug, Clone, Copy)]
pub enum LogObject {
    Segment {
        segment: Segment,
        bytes: u64,
    },
    /// The mark that this segment is damaged. It follows the segment.
    Damaged(Segment),
}

/// The folders of a store, or of the simulation's model of one. `source` is the name of an application's folder.
#[expect(async_fn_in_trait, reason = "the charm's tasks all run on one thread")]
pub trait Folders {
    /// How many names one request returns.
    const PAGE: usize;

    /// An application's own objects, and its timelines without their content.
    async fn outline(&self, source: &str) -> Result<Source>;

    /// Replaces the timeline's full backups, finished or not, with those in the store.
    async fn list_fulls(&self, source: &str, timeline: &mut Timeline) -> Result<()>;

    /// Gives `found` the objects whose last revision is `from` or later, in the order of that revision.
    async fn list_log(
        &self,
        source: &str,
        timeline: TimelineId,
        from: i64,
        found: impl FnMut(LogObject) -> ControlFlow<()>,
    ) -> Result<()>;
}

impl Folders for Store {
    const PAGE: usize = store::PAGE;

    async fn outline(&self, source: &str) -> Result<Source> {
        let (folders, objects) = self.children(source).await?;
        let origins: Vec<Origin> = objects.iter().filter_map(|object| Origin::parse(object)).collect();
        let mut ids: Vec<TimelineId> =
            folders.iter().filter_map(|folder| TimelineId::parse(folder)).collect();
        ids.extend(origins.iter().map(|origin| origin.timeline));
        ids.sort();
        ids.dedup();
        ensure!(ids.len() <= TIMELINES_MAX, "{source} has more than {TIMELINES_MAX} timelines");
        let origin = |id| origins.iter().find(|origin| origin.timeline == id).copied();
        let after =
            |prefix: &'static str| objects.iter().filter_map(move |object| object.strip_prefix(prefix));
        Ok(Source {
            name: source.to_owned(),
            timelines: ids
                .into_iter()
                .map(|id| Timeline { origin: origin(id), ..Timeline::empty(id) })
                .collect(),
            drills: objects.iter().filter_map(|object| Drill::parse(object)).collect(),
            members: after(MEMBER).filter_map(|id| id.parse().ok()).collect(),
            is_lost: objects.iter().any(|object| object == LOST),
            accepted: after(ACCEPTED).filter_map(|revision| revision.parse().ok()).collect(),
            expiries: objects.iter().filter_map(|object| Expiry::parse(object)).collect(),
            is_folded: false,
        })
    }

    async fn list_fulls(&self, source: &str, timeline: &mut Timeline) -> Result<()> {
        let id = timeline.id;
        let mut objects = Vec::new();
        let mut manifests = Vec::new();
        let mut damaged = Vec::new();
        let mut suspect = Vec::new();
        let found = |name: &str, bytes| {
            if let Some(backup) = name.strip_suffix(".json") {
                manifests.extend(Point::parse(backup));
            } else if let Some(object) = name.strip_suffix(DAMAGED) {
                damaged.extend(Full::of_object(id, object, 0).map(|full| full.id));
            } else if let Some(object) = name.strip_suffix(SUSPECT) {
                suspect.extend(Full::of_object(id, object, 0).map(|full| full.id));
            } else {
                objects.extend(Full::of_object(id, name, bytes));
            }
            ControlFlow::Continue(())
        };
        self.list(&format!("{source}/{id}/full"), "", found).await?;
        manifests.sort();
        objects.sort();
        let of_manifest = |point: &Point| match objects.binary_search_by_key(point, |object| object.id) {
            Ok(place) => Full {
                is_damaged: damaged.contains(point),
                is_suspect: suspect.contains(point),
                ..objects[place]
            },
            Err(_) => Full::new(id, *point, false, None),
        };
        timeline.fulls = manifests.iter().map(of_manifest).collect();
        objects.retain(|object| manifests.binary_search(&object.id).is_err());
        timeline.unfinished = objects;
        Ok(())
    }

    async fn list_log(
        &self,
        source: &str,
        timeline: TimelineId,
        from: i64,
        mut found: impl FnMut(LogObject) -> ControlFlow<()>,
    ) -> Result<()> {
        let parse = |name: &str, bytes| {
            let object = match name.strip_suffix(DAMAGED) {
                Some(name) => Segment::parse(timeline, name).map(LogObject::Damaged),
                None => Segment::parse(timeline, name).map(|segment| LogObject::Segment { segment, bytes }),
            };
            object.map_or(ControlFlow::Continue(()), &mut found)
        };
        self.list(&format!("{source}/{timeline}/log"), &format!("{from:019}"), parse).await
    }
}
