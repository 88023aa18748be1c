//! All that a store holds, as lines or as JSON. It is made of names and manifests, so it needs no key.

use anyhow::Result;
use etcd_charm_ports::etcd::Version;
use serde_json::{Value, json};

use super::history::{self, History};
use super::keys::Legend;
use super::overview::{self, Kind, Range};
use super::{Manifests, Source, listing};
use crate::format::names::{Drill, Full, Point, TimelineId};
use crate::store::Store;

/// What one application has in a store.
pub struct Inventory {
    /// The source, without its change log.
    source: Source,
    manifests: Manifests,
    /// The histories that have a full backup, oldest first.
    histories: Vec<Summary>,
    last_drill: Option<Drill>,
}

struct Summary {
    id: TimelineId,
    parent: Option<TimelineId>,
    version: Option<Version>,
    /// The full backups that no later history has too.
    fulls: Vec<Full>,
    ranges: Vec<Range>,
}

impl Inventory {
    /// Sums up a source that is listed completely.
    pub async fn of(store: &Store, mut source: Source) -> Result<Inventory> {
        let mut manifests = listing::manifests(store, &source).await?;
        manifests.retain(|_, manifest| manifest.manifest_crc32c.is_none_or(|sum| sum == manifest.checksum()));
        let mut all = history::all(&source);
        all.retain(|history| !history.fulls.is_empty());
        let mut histories = Vec::new();
        for (place, history) in all.iter().enumerate().rev() {
            let mut fulls = history.fulls.clone();
            fulls.retain(|full| !all[..place].iter().any(|later| later.fulls.contains(full)));
            histories.push(Summary {
                id: history.id(),
                parent: history.root().origin.and_then(|origin| origin.parent),
                version: version(history, &manifests),
                fulls,
                ranges: overview::ranges(history, &all, &manifests),
            });
        }
        let last_drill = all.first().and_then(|newest| newest.drills().pop());
        for timeline in &mut source.timelines {
            timeline.segments = Vec::new();
        }
        Ok(Inventory { source, manifests, histories, last_drill })
    }

    pub fn is_empty(&self) -> bool {
        self.histories.is_empty()
    }

    /// The newest full backup of the newest history that can be restored.
    pub fn newest_backup(&self) -> Option<Point> {
        let is_usable =
            |full: &&Full| self.manifests.contains_key(full) && self.source.failed_drill(full).is_none();
        self.histories
            .last()?
            .fulls
            .iter()
            .filter(|full| full.is_whole())
            .rfind(is_usable)
            .map(|full| full.id)
    }

    /// The last range without a gap that the newest history can restore.
    pub fn restorable(&self) -> Option<Range> {
        self.histories.last()?.ranges.iter().rfind(|range| matches!(range.kind, Kind::Restorable)).copied()
    }

    /// Each history with its full backups and ranges, then the keys and the last drill. `own` is the source that asks.
    pub fn lines(&self, own: Option<&str>) -> Vec<String> {
        let Some(newest) = self.histories.last() else { return Vec::new() };
        let name = self.source.name.as_str();
        let mut lines =
            vec![format!("source {name}{}", if own == Some(name) { " (this application)" } else { "" })];
        let legend = Legend::of(&self.manifests);
        for history in &self.histories {
            let mut head = format!("  timeline {}", history.id);
            head.extend(history.parent.map(|parent| format!("  after {parent}")));
            head.extend(history.version.as_ref().map(|version| format!("  etcd {version}")));
            lines.push(if history.id == newest.id { head + "  (the newest)" } else { head });
            lines.extend(history.fulls.iter().map(|full| self.backup_line(full, &legend)));
            lines.extend(overview::range_lines(&history.ranges));
        }
        lines.extend(legend.lines());
        lines.push(self.last_drill.map_or("  no drill".to_owned(), |drill| {
            format!("  last drill {} at {}, from {}", drill.outcome(), drill.at, drill.backup)
        }));
        lines
    }

    fn backup_line(&self, full: &Full, legend: &Legend<'_>) -> String {
        let mut line = overview::backup(&self.source, full);
        match self.manifests.get(full) {
            Some(manifest) => line.extend(legend.label(manifest).map(|label| format!("  {label}"))),
            None if full.is_whole() => line += "  MANIFEST UNREADABLE",
            None => {}
        }
        line
    }

    pub fn to_json(&self) -> Value {
        let timelines: Value = self.histories.iter().map(|history| self.history_json(history)).collect();
        let last_drill = self.last_drill.map(|drill| {
            json!({"outcome": drill.outcome(), "time": drill.at.to_string(), "backup": drill.backup.to_string()})
        });
        json!({"name": self.source.name, "timelines": timelines, "last-drill": last_drill})
    }

    fn history_json(&self, history: &Summary) -> Value {
        json!({
            "id": history.id.to_string(),
            "after": history.parent.map(|parent| parent.to_string()),
            "etcd-version": history.version.as_ref().map(ToString::to_string),
            "backups": history.fulls.iter().map(|full| self.backup_json(full)).collect::<Value>(),
            "ranges": history.ranges.iter().map(range_json).collect::<Value>(),
        })
    }

    fn backup_json(&self, full: &Full) -> Value {
        json!({
            "id": full.id.to_string(),
            "revision": full.id.revision,
            "time": full.id.at.to_string(),
            "size-bytes": full.bytes,
            "encrypted": full.is_encrypted,
            "recipients": self.manifests.get(full).map(|manifest| &manifest.recipients),
            "whole": full.is_whole(),
            "suspect": full.is_suspect,
            "drill-failed": self.source.failed_drill(full).is_some(),
        })
    }
}

fn range_json(range: &Range) -> Value {
    json!({
        "kind": range.kind.to_string(),
        "from": {"revision": range.from.revision, "time": range.from.at.to_string()},
        "to": {"revision": range.to.revision, "time": range.to.at.max(range.from.at).to_string()},
    })
}

fn version(history: &History<'_>, manifests: &Manifests) -> Option<Version> {
    manifests.get(history.whole_fulls().next_back()?)?.etcd_version.parse().ok()
}
