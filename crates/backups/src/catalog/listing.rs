//! Reads the [`catalog`](crate::catalog) from a store. The simulation runs the same code on its model of a store.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::json;
use futures_util::future::try_join_all;
use futures_util::stream::{self, StreamExt as _};

pub use super::depth::Depth;
use super::folders::{Folders, LogObject};
use super::folding::Cuts;
use super::{FORMAT, Manifest, Manifests, Source, Timeline, history, mark_damaged};
use crate::format::names::{self, Full, TimelineId};
use crate::store::{Missing, Store, is_refusal};

/// The most bytes that are read of a manifest; enough for the most recipients that the option accepts.
const MANIFEST_MAX: u64 = 64 << 10;
/// A unit that records the change log has every revision in the store within this time.
pub const CATCHING_UP: Duration = Duration::from_secs(20);
/// How many timelines are listed, or manifests read, at a time.
const AT_ONCE: usize = 8;
/// After how many requests the segments of a folded source are merged.
const PAGES_PER_FOLD: usize = 8;
/// How many folders with unusual names are searched for backups. Each costs a request.
const OTHER_FOLDERS_MAX: usize = 100;

/// The folders of all applications, and any other folder that holds backups, such as a renamed copy.
pub async fn sources(store: &Store) -> Result<Vec<String>> {
    let (mut folders, _) = store.children("").await?;
    folders.retain(|name| names::is_source(name));
    if folders.iter().any(|name| TimelineId::parse(name).is_some()) {
        folders.insert(0, names::ROOT_SOURCE.to_owned());
    }
    let (mut sources, others): (Vec<_>, Vec<_>) =
        folders.into_iter().partition(|name| names::is_application_folder(name));
    for name in others.into_iter().take(OTHER_FOLDERS_MAX) {
        // Other programs' folders, such as `lost+found`, are often unreadable.
        if source(store, &name, Depth::LATEST).await.is_ok_and(|source| !source.timelines.is_empty()) {
            sources.push(name);
        }
    }
    Ok(sources)
}

/// Lists what an application has in the store. Nothing outside that application's folder is read.
pub async fn source(store: &impl Folders, name: &str, depth: Depth) -> Result<Source> {
    updated(store, Source { name: name.to_owned(), ..Source::default() }, depth).await
}

/// Like [`source`], but merges the segments as they arrive.
pub(crate) async fn folded(store: &impl Folders, name: &str, depth: Depth) -> Result<Source> {
    updated(store, Source::folded(name), depth).await
}

/// Adds to `source` what is new in the store, and what it lacks of `depth`. This misses older segments that have gone,
/// and most changes outside the newest history.
pub async fn update(store: &impl Folders, source: &mut Source, depth: Depth) -> Result<()> {
    // An error must not leave a timeline that looks as if it had been listed.
    *source = updated(store, source.clone(), depth).await?;
    Ok(())
}

/// What one of the service's regular listings asks the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Only the end of the newest log, if that has grown or ends with the cluster's `revision`: one request. A log
    /// with fewer than two segments is listed as for `News`.
    Tip { revision: i64 },
    /// Also new timelines, full backups, drills and marks: three requests.
    News,
}

/// Adds to `source` what is new within `scope`.
pub(crate) async fn poll(store: &impl Folders, source: &mut Source, scope: Scope) -> Result<()> {
    let cuts = source.is_folded.then(|| Cuts::of(source));
    if let Scope::Tip { revision } = scope
        && let Some(newest) = source.timelines.last_mut()
        && let [.., previous, _] = newest.segments[..]
    {
        let log = Log { store, source: &source.name, cuts };
        let mut extended = newest.clone();
        // The last segment alone does not show that the store was emptied: its writer uploads it again if the
        // response to the first upload was lost.
        let has_known_end = log.extend(&mut extended, previous.last.revision).await?;
        let end = extended.log_end();
        if has_known_end && !extended.is_forked && (end > newest.log_end() || end == revision) {
            *newest = extended;
            return Ok(());
        }
    }
    // All that has come since the last listing is new, even if it already lies before a full backup.
    let known = source.timelines.iter().map(Timeline::highest).max();
    update(store, source, known.map_or(Depth::LATEST, Depth::since_revision)).await
}

/// Lists again until the newest history can be restored up to this revision. Running out of time is no error.
pub async fn await_revision(
    store: &Store,
    source: &mut Source,
    revision: i64,
    depth: Depth,
    timeout: Duration,
) -> Result<()> {
    let since = Instant::now();
    while history::newest(source).is_none_or(|it| it.last_restorable() < revision)
        && since.elapsed() < timeout
    {
        tokio::time::sleep(Duration::from_secs(1)).await;
        update(store, source, depth).await?;
    }
    Ok(())
}

async fn updated<F: Folders>(store: &F, mut source: Source, depth: Depth) -> Result<Source> {
    let outline = store.outline(&source.name).await?;
    let stale = merge_outline(&mut source, outline);
    for some in source.timelines.chunks_mut(AT_ONCE) {
        let wanted = some.iter_mut().filter(|timeline| stale.contains(&timeline.id));
        try_join_all(wanted.map(|timeline| store.list_fulls(&source.name, timeline))).await?;
    }

    // A page of revisions costs at most one more request.
    let first_revision = |timeline| depth.first_revision(&source, timeline, F::PAGE as i64);
    let firsts: Vec<i64> = source.timelines.iter().map(first_revision).collect();
    let log = Log { store, source: &source.name, cuts: source.is_folded.then(|| Cuts::of(&source)) };
    // Whole logs are listed one by one, since each takes memory meanwhile.
    let at_once = if depth == Depth::All { 1 } else { AT_ONCE };
    let mut begun = Vec::new();
    for (timeline, first) in source.timelines.iter_mut().zip(firsts) {
        if timeline.may_have_log() && (stale.contains(&timeline.id) || first < timeline.listed_from) {
            begun.push(log.update(timeline, first));
        }
        if begun.len() == at_once {
            try_join_all(begun.drain(..)).await?;
        }
    }
    try_join_all(begun).await?;
    source.sort();
    Ok(source)
}

/// Updates `known` from `outline`, which has the timelines without their content. Returns the timelines whose content
/// has to be listed: new ones, and those of the newest history that may have grown.
fn merge_outline(known: &mut Source, mut outline: Source) -> Vec<TimelineId> {
    let mut stale = Vec::new();
    for timeline in &mut outline.timelines {
        match known.timelines.iter().position(|it| it.id == timeline.id) {
            Some(at) => *timeline = Timeline { origin: timeline.origin, ..known.timelines.swap_remove(at) },
            None => stale.push(timeline.id),
        }
    }
    outline.timelines.sort_by_key(|timeline| timeline.id);
    *known = Source { is_folded: known.is_folded, ..outline };
    let has_new_ones = !stale.is_empty();
    let Some(newest) = history::newest(known) else { return stale };
    // A part that has ended before the last full backup may lack its log for good, because that has expired.
    let last_full = newest.whole_fulls().next_back().map_or(0, |full| full.id.revision);
    for history::Part { timeline, last } in newest.parts {
        let has_expired = timeline.segments.is_empty() && !timeline.fulls.is_empty() && last < last_full;
        let lacks_end = timeline.tip().is_none_or(|tip| tip.revision < last);
        if has_new_ones || lacks_end && !has_expired {
            stale.push(timeline.id);
        }
    }
    stale
}

/// Lists the change logs of one application.
struct Log<'a, F> {
    store: &'a F,
    source: &'a str,
    /// Where segments stay apart, if the others are merged.
    cuts: Option<Cuts>,
}

impl<F: Folders> Log<'_, F> {
    /// Makes the timeline's log current, from the revision `first` on at least.
    async fn update(&self, timeline: &mut Timeline, first: i64) -> Result<()> {
        let is_deep_enough = !timeline.segments.is_empty() && timeline.listed_from <= first;
        if is_deep_enough && self.extend(timeline, timeline.log_end()).await? {
            return Ok(());
        }
        timeline.restart_log(first);
        self.extend(timeline, first).await?;
        // A log that ends long before its last full backup must still show its tip.
        if timeline.segments.is_empty() && first > 0 {
            timeline.restart_log(0);
            self.extend(timeline, 0).await?;
        }
        Ok(())
    }

    /// Lists from the revision `from` on, and adds the segments after the timeline's last one. Returns whether the store
    /// still has that segment, and the one that ends with `from`.
    async fn extend(&self, timeline: &mut Timeline, from: i64) -> Result<bool> {
        let id = timeline.id;
        let known_end = timeline.log_end();
        let mut missing_ends = BTreeSet::from([from, known_end]);
        let from = from.max(timeline.listed_from);
        let found = |object| {
            match object {
                LogObject::Damaged(segment) => mark_damaged(&mut timeline.segments, segment),
                LogObject::Segment { segment, .. } if segment.last.revision <= known_end => {
                    missing_ends.remove(&segment.last.revision);
                }
                LogObject::Segment { segment, bytes } => {
                    if self.cuts.is_some() && timeline.objects.is_multiple_of(PAGES_PER_FOLD * F::PAGE) {
                        self.tidy(timeline);
                    }
                    timeline.count(segment.last.revision, bytes);
                    timeline.segments.push(segment);
                }
            }
            ControlFlow::Continue(())
        };
        self.store.list_log(self.source, id, from, found).await?;
        self.tidy(timeline);
        Ok(missing_ends.is_empty())
    }

    fn tidy(&self, timeline: &mut Timeline) {
        timeline.sort();
        if let Some(cuts) = &self.cuts {
            cuts.fold(timeline);
        }
    }
}

/// Reads the manifests of all whole full backups, except those that are damaged or that the store withholds, as an
/// archive does.
pub async fn manifests(store: &Store, source: &Source) -> Result<Manifests> {
    let total = source.fulls().count() as u64;
    let read = async |full: &Full| (*full, manifest(store, &source.name, full).await);
    let mut reads = stream::iter(source.fulls()).map(read).buffered(AT_ONCE);
    let mut manifests = Manifests::new();
    while let Some((full, read)) = reads.next().await {
        match read {
            Ok(parsed) => manifests.extend(parsed.map(|manifest| (full, manifest))),
            Err(error) if is_refusal(&error) || error.is::<Missing>() => {}
            Err(error) => return Err(error),
        }
        store.progress().count("reading", manifests.len() as u64, total, "manifests");
    }
    Ok(manifests)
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
