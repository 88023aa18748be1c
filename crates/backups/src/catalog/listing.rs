//! Reads the [`catalog`](crate::catalog) from a store.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::json;

use super::{FORMAT, Manifest, Source, Timeline, history};
use crate::format::names::{
    self, ACCEPTED, DAMAGED, Drill, Full, LOST, MEMBER, Origin, Point, Segment, TimelineId,
};
use crate::store::Store;

/// The most bytes that are read of a manifest; enough for the most recipients that the option accepts.
const MANIFEST_MAX: u64 = 64 << 10;
/// The most timelines of an application. Each costs two requests.
const TIMELINES_MAX: usize = 10_000;
/// A working change log has every revision within this time.
const CATCHING_UP: Duration = Duration::from_secs(20);

/// How much of a timeline's change log is listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    All,
    SinceLastFull,
}

/// The folders of all applications.
pub async fn sources(store: &Store) -> Result<Vec<String>> {
    let (mut folders, _) = store.children("").await?;
    folders.retain(|name| names::is_source(name));
    Ok(folders)
}

/// Lists what an application has in the store. Nothing outside that application's folder is read.
pub async fn source(store: &Store, name: &str, depth: Depth) -> Result<Source> {
    let mut source = Source { name: name.to_owned(), ..Source::default() };
    update(store, &mut source, depth).await?;
    Ok(source)
}

/// Adds to `source` what is new in the store. This misses segments that have gone, and most changes outside the newest
/// history.
pub async fn update(store: &Store, source: &mut Source, depth: Depth) -> Result<()> {
    // An error must not leave a timeline that looks as if it had been listed.
    let (mut updated, outline) = (source.clone(), outline(store, &source.name).await?);
    let stale = history::update_outline(&mut updated, outline);
    for timeline in updated.timelines.iter_mut().filter(|timeline| stale.contains(&timeline.id)) {
        let folder = source.path(&timeline.id.to_string());
        list_fulls(store, &folder, timeline).await?;
        let last_full = timeline.fulls.iter().rfind(|full| full.is_whole() && depth == Depth::SinceLastFull);
        let from = last_full.map_or(0, |full| full.id.revision).max(timeline.log_end() + 1);
        list_log(store, &folder, timeline, from).await?;
    }
    updated.sort();
    *source = updated;
    Ok(())
}

/// Lists again until the newest history can be restored up to this revision, or a working change log would have got
/// there. Running out of time is no error.
pub async fn await_revision(store: &Store, source: &mut Source, revision: i64, depth: Depth) -> Result<()> {
    let since = Instant::now();
    while history::newest(source).is_none_or(|it| it.last_restorable() < revision)
        && since.elapsed() < CATCHING_UP
    {
        tokio::time::sleep(Duration::from_secs(1)).await;
        update(store, source, depth).await?;
    }
    Ok(())
}

/// An application's own objects, and its timelines without their content.
async fn outline(store: &Store, name: &str) -> Result<Source> {
    let (folders, objects) = store.children(name).await?;
    let origins: Vec<Origin> = objects.iter().filter_map(|object| Origin::parse(object)).collect();
    let mut ids: Vec<TimelineId> = folders.iter().filter_map(|folder| TimelineId::parse(folder)).collect();
    ids.extend(origins.iter().map(|origin| origin.timeline));
    ids.sort();
    ids.dedup();
    ensure!(ids.len() <= TIMELINES_MAX, "{name} has more than {TIMELINES_MAX} timelines");
    let origin = |id| origins.iter().find(|origin| origin.timeline == id).copied();
    let after = |prefix: &'static str| objects.iter().filter_map(move |object| object.strip_prefix(prefix));
    Ok(Source {
        name: name.to_owned(),
        timelines: ids.into_iter().map(|id| Timeline { origin: origin(id), ..Timeline::empty(id) }).collect(),
        drills: objects.iter().filter_map(|object| Drill::parse(object)).collect(),
        members: after(MEMBER).filter_map(|id| id.parse().ok()).collect(),
        is_lost: objects.iter().any(|object| object == LOST),
        accepted: after(ACCEPTED).filter_map(|revision| revision.parse().ok()).collect(),
    })
}

async fn list_fulls(store: &Store, folder: &str, timeline: &mut Timeline) -> Result<()> {
    let (id, mut objects, mut manifests, mut damaged) = (timeline.id, Vec::new(), Vec::new(), Vec::new());
    let found = |name: &str, bytes| {
        objects.extend(Full::of_object(id, name, bytes));
        manifests.extend(name.strip_suffix(".json").and_then(Point::parse));
        damaged
            .extend(name.strip_suffix(DAMAGED).and_then(|name| Full::of_object(id, name, 0)).map(|it| it.id));
    };
    store.list(&format!("{folder}/full"), "", found).await?;
    manifests.sort();
    objects.sort();
    let of_manifest = |point: &Point| match objects.binary_search_by_key(point, |object| object.id) {
        Ok(place) => Full { is_damaged: damaged.contains(point), ..objects[place] },
        Err(_) => Full { timeline: id, id: *point, is_encrypted: false, bytes: None, is_damaged: false },
    };
    timeline.fulls = manifests.iter().map(of_manifest).collect();
    objects.retain(|object| manifests.binary_search(&object.id).is_err());
    timeline.unfinished = objects;
    Ok(())
}

/// Adds the segments that have this revision or a later one.
async fn list_log(store: &Store, folder: &str, timeline: &mut Timeline, from: i64) -> Result<()> {
    let (id, segments, mut damaged) = (timeline.id, &mut timeline.segments, Vec::new());
    let mut sizes = Vec::new();
    let found = |name: &str, bytes| {
        let segment = Segment::parse(id, name);
        sizes.extend(segment.map(|it| (it.last.revision, bytes)));
        segments.extend(segment);
        damaged.extend(name.strip_suffix(DAMAGED).and_then(|name| Segment::parse(id, name)));
    };
    store.list(&format!("{folder}/log"), &format!("{from:019}"), found).await?;
    sizes.sort_unstable();
    sizes.into_iter().for_each(|(last, bytes)| timeline.count(last, bytes));
    damaged.sort();
    for segment in &mut timeline.segments {
        segment.is_damaged |= damaged.binary_search(segment).is_ok();
    }
    timeline.sort();
    Ok(())
}

/// Reads a full backup's manifest. The outer error says that it cannot be fetched from the store, the inner one that
/// its content cannot be used.
pub async fn manifest(store: &Store, source: &str, full: &Full) -> Result<Result<Manifest>> {
    let name = format!("{source}/{}", full.manifest());
    let bytes = store.beginning(&name, MANIFEST_MAX).await?;
    let parse = || {
        let read = serde_json::from_slice(&bytes).map_err(|error| anyhow::Error::msg(json::why(&error)));
        let manifest: Manifest = read.with_context(|| format!("{name} is damaged"))?;
        ensure!(manifest.format <= FORMAT, "{name} has format {}: use a newer charm", manifest.format);
        Ok(manifest)
    };
    Ok(parse())
}
