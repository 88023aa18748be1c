//! Reads the [`catalog`] from a store.

use anyhow::{Context as _, Result, ensure};

use super::catalog::{self, Drill, FORMAT, Full, Manifest, Point, Segment, Source, Timeline, TimelineId};
use super::store::Store;
use crate::etcd::Client;
use crate::json;

/// Bytes; enough for the most recipients that the option accepts.
const MANIFEST_MAX: u64 = 64 << 10;

/// The folders of all applications.
pub(crate) async fn sources(store: &Store) -> Result<Vec<String>> {
    let (mut folders, _) = store.children("").await?;
    folders.retain(|name| catalog::is_source(name));
    Ok(folders)
}

/// An application's drills and members, and its timelines without their content.
pub(crate) async fn outline(store: &Store, name: &str) -> Result<Source> {
    let (folders, objects) = store.children(name).await?;
    let ids = folders.iter().filter_map(|folder| TimelineId::parse(folder));
    let member = |object: &String| object.strip_prefix("member-")?.parse().ok();
    let mut drills: Vec<Drill> = objects.iter().filter_map(|object| Drill::parse(object)).collect();
    drills.sort();
    Ok(Source {
        name: name.to_owned(),
        timelines: ids.map(|id| Timeline::empty(name, id)).collect(),
        drills,
        members: objects.iter().filter_map(member).collect(),
    })
}

/// Everything of an application.
pub(crate) async fn source(store: &Store, name: &str) -> Result<Source> {
    let mut source = outline(store, name).await?;
    for timeline in &mut source.timelines {
        update(store, timeline, 0).await?;
    }
    Ok(source)
}

/// Lists the full backups again, and the segments beyond those that are known to continue the last of them. Segments
/// beyond the revision `trusted` are listed again anyway.
pub(crate) async fn update(store: &Store, timeline: &mut Timeline, trusted: i64) -> Result<()> {
    let (mut objects, mut manifests) = (Vec::new(), Vec::new());
    let found = |name: &str, bytes| {
        objects.extend(Full::of_object(name, bytes));
        manifests.extend(name.strip_suffix(".json").and_then(Point::parse));
    };
    store.list(&timeline.path("full"), "", found).await?;
    let known = timeline.log_end().min(timeline.restorable()).unwrap_or(0).min(trusted);
    let mut segments = Vec::new();
    let after = format!("{:019}", known + 1);
    store.list(&timeline.path("log"), &after, |name, _| segments.extend(Segment::parse(name))).await?;

    manifests.sort();
    objects.sort();
    let of_manifest = |id: &Point| match objects.binary_search_by_key(id, |object| object.id) {
        Ok(place) => objects[place],
        Err(_) => Full { id: *id, is_encrypted: false, bytes: None },
    };
    timeline.fulls = manifests.iter().map(of_manifest).collect();
    objects.retain(|object| manifests.binary_search(&object.id).is_err());
    timeline.unfinished = objects;
    timeline.segments.retain(|segment| segment.last.revision <= known);
    timeline.segments.extend(segments);
    timeline.segments.sort();
    Ok(())
}

/// The timeline that the cluster of this server continues, and its revision now. `known`: the last answer, if any;
/// see [`update`] for the other.
pub(crate) async fn current(
    store: &Store,
    source: &Source,
    client: &Client,
    (known, trusted): (Option<Timeline>, i64),
) -> Result<(Timeline, i64)> {
    let cluster = client.status().await?.cluster;
    let own = source.timelines.iter().chain(&known).filter(|timeline| timeline.id.cluster == cluster);
    let first = || Timeline::empty(&source.name, TimelineId { cluster, number: 1 });
    let mut timeline = own.max_by_key(|timeline| timeline.id).cloned().unwrap_or_else(first);
    update(store, &mut timeline, trusted).await?;
    // Read after the store, so it can be lower only if the cluster's data was set back.
    let revision = client.confirm_quorum().await?;
    if timeline.points().any(|point| point.revision > revision) {
        let number = timeline.id.number.checked_add(1).context("the store has too many timelines")?;
        timeline = Timeline::empty(&source.name, TimelineId { cluster, number });
    }
    Ok((timeline, revision))
}

/// The outer error: the store does not answer. The inner one: the manifest cannot be used.
pub(crate) async fn manifest(store: &Store, timeline: &Timeline, full: &Full) -> Result<Result<Manifest>> {
    let name = timeline.path(&full.manifest());
    let bytes = store.beginning(&name, MANIFEST_MAX).await?;
    let parse = || {
        let read = serde_json::from_slice(&bytes).map_err(|error| anyhow::Error::msg(json::why(&error)));
        let manifest: Manifest = read.with_context(|| format!("{name} is damaged"))?;
        ensure!(manifest.format == FORMAT, "{name} has format {}: use a newer charm", manifest.format);
        Ok(manifest)
    };
    Ok(parse())
}
