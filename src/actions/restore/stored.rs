//! A restore from the store: reads what the operator wishes for, and rebuilds that as a snapshot in the workshop.

use std::path::Path;

use anyhow::{Context as _, Error, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::actions::backups::Opened;
use crate::actions::compact;
use crate::actions::snapshot::target::telling;
use crate::backups::catalog::{Point, Timeline};
use crate::backups::progress::Progress;
use crate::backups::rebuild::Rebuild;
use crate::backups::{drill, listing, times};
use crate::data::restoring::archive::DATABASE;
use crate::decide::backups::plan::{self, Plan};
use crate::juju::Tools;
use crate::options::moment;
use crate::world::World;
use crate::world::backups::Settings;
use crate::{clock, etcd, host};

const LATEST: &str = "latest";

/// The parameters that name something in the store.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Wish {
    backup_id: String,
    revision: Value,
    time: String,
    source: String,
    identity: String,
}

impl Default for Wish {
    fn default() -> Wish {
        let (backup_id, time, source, identity) = Default::default();
        Wish { backup_id, revision: "".into(), time, source, identity }
    }
}

/// How far the log is replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Until {
    /// Not at all.
    Backup,
    Revision(i64),
    /// In milliseconds since 1970.
    Time(u64),
    End,
}

/// What was rebuilt.
pub(super) struct Rebuilt {
    /// Result keys and their values.
    pub facts: Vec<(&'static str, String)>,
    pub warning: Option<String>,
}

impl Wish {
    /// Whether it names anything in the store; otherwise the attached file is meant.
    pub fn is_given(&self) -> Result<bool> {
        let is_given = self.until()? != Until::Backup || !self.backup_id.is_empty();
        ensure!(
            is_given || (self.source.is_empty() && self.identity.is_empty()),
            "say what to restore from the store too: backup-id=, revision=, time=, or revision=latest"
        );
        Ok(is_given)
    }

    fn until(&self) -> Result<Until> {
        if !self.time.is_empty() {
            ensure!(self.revision == "", "give either revision or time");
            let time = &self.time;
            let at_ms = moment::parse(time, clock::now_ms()).with_context(|| {
                format!("time: {time:?}; accepted: a time with its zone (2026-12-26T05:00:00Z, 2026-12-26 06:00 +0100), or one such as 30m ago")
            })?;
            let now = times::text(clock::now_ms());
            ensure!(
                at_ms <= clock::now_ms(),
                "time: {time} has not come; it is {now}, and revision=latest restores the last state"
            );
            return Ok(Until::Time(at_ms));
        }
        if self.revision.as_str().is_some_and(|text| text.eq_ignore_ascii_case(LATEST)) {
            return Ok(Until::End);
        }
        Ok(compact::revision(&self.revision)?.map_or(Until::Backup, Until::Revision))
    }

    /// The full backup that it names, unless that is the latest.
    fn backup(&self) -> Result<Option<Point>> {
        let id = &self.backup_id;
        if id.is_empty() || id.eq_ignore_ascii_case(LATEST) {
            return Ok(None);
        }
        // The name of its object will do too.
        let name = id.rsplit('/').next().unwrap_or(id);
        let point = Point::parse(name.split(".db").next().unwrap_or(name).trim_end_matches(".json"));
        point
            .map(Some)
            .with_context(|| format!("backup-id: {id:?}; accepted: latest, or an id from list-backups"))
    }

    /// Leaves the snapshot in the workshop.
    pub async fn rebuild(&self, world: &World, workshop: &Path, tools: &Tools) -> Result<Rebuilt> {
        let (opened, progress) = (Opened::of(&world.host)?, Progress::default());
        let (until, backup) = (self.until()?, self.backup()?);
        let version = world.installed_version().context("etcd is not installed on this unit yet")?;
        let keys = opened.keys(&self.identity, tools).await?;
        let (mut timelines, others) = self.timelines(&opened, backup).await?;
        let warning = match until {
            Until::Backup => None,
            _ => catch_up(&opened, &mut timelines, until, world).await?,
        };
        let etcd = (&*host::etcd_programs(), &version);
        let rebuild = Rebuild { store: &opened.store, keys: &keys, etcd, workshop, progress: &progress };
        let plan = choose(&rebuild, opened.settings, &timelines, (until, backup)).await?;
        let reached = telling(rebuild.snapshot(&plan), &progress, tools).await?;
        // On the day of the disaster the new application has backups too, and they are the latest.
        if self.source.is_empty() && backup.is_none() && !others.is_empty() {
            ensure!(
                etcd::count_keys(&workshop.join(DATABASE))? > 0,
                "that backup of this application has no keys: name another in source= ({}), or confirm with source={}",
                others.join(", "),
                opened.settings.source
            );
        }
        let facts = vec![
            ("source", plan.timeline.source.clone()),
            ("backup-id", plan.full.id.to_string()),
            ("replayed-revisions", (plan.revision - plan.full.id.revision).to_string()),
            ("source-revision", reached.revision.to_string()),
            ("source-time", times::text(reached.at_ms)),
        ];
        Ok(Rebuilt { facts, warning })
    }

    /// The timelines to choose from, and the names of the other applications in the store.
    async fn timelines(
        &self,
        opened: &Opened<'_>,
        backup: Option<Point>,
    ) -> Result<(Vec<Timeline>, Vec<String>)> {
        let Opened { settings, store } = opened;
        let mut others = listing::sources(store).await?;
        let named = self.source.trim_matches('/');
        ensure!(
            named.is_empty() || others.iter().any(|name| name == named),
            "source: the store has no {named:?}; list-backups shows what it has"
        );
        let first = if named.is_empty() { &settings.source } else { named };
        others.retain(|name| name != first);
        let mut timelines = listing::source(store, first).await?.timelines;
        let Some(id) = backup else { return Ok((timelines, others)) };
        let mut rest = others.iter().filter(|_| named.is_empty());
        loop {
            timelines.retain(|timeline| timeline.fulls.iter().any(|full| full.id == id));
            match rest.next() {
                _ if !timelines.is_empty() => return Ok((timelines, Vec::new())),
                Some(name) => timelines = listing::source(store, name).await?.timelines,
                None => bail!(
                    "backup-id: the store has no backup {id}, or not its manifest {id}.json; list-backups shows what it has"
                ),
            }
        }
    }
}

/// The last seconds of a living cluster may still be on their way to the store. Returns a warning if they do not
/// arrive and may be wanted.
async fn catch_up(
    opened: &Opened<'_>,
    timelines: &mut [Timeline],
    until: Until,
    world: &World,
) -> Result<Option<String>> {
    let Some(own) = world.own_status() else { return Ok(None) };
    let living = timelines.iter_mut().filter(|timeline| timeline.id.cluster == own.cluster);
    let Some(timeline) = living.max_by_key(|timeline| timeline.id) else { return Ok(None) };
    let wanted = match until {
        Until::Revision(revision) => revision.min(own.revision),
        Until::Time(at_ms) if timeline.points().any(|point| point.at_ms > at_ms) => return Ok(None),
        _ => own.revision,
    };
    let has_it =
        opened.settings.log_window_s > 0 && drill::await_log(&opened.store, timeline, wanted).await?;
    let lacks = !has_it && timeline.restorable() < Some(wanted);
    Ok(lacks
        .then(|| format!("the cluster had reached revision {}, which the store does not have", own.revision)))
}

async fn choose<'a>(
    rebuild: &Rebuild<'_>,
    settings: &Settings,
    timelines: &'a [Timeline],
    (until, mut backup): (Until, Option<Point>),
) -> Result<Plan<'a>> {
    let timeline = match until {
        Until::Revision(revision) => plan::timeline_with(timelines, revision),
        Until::Time(at_ms) => plan::timeline_at(timelines, at_ms),
        Until::Backup | Until::End => plan::timeline_at(timelines, u64::MAX),
    };
    let timeline = timeline.map_err(Error::msg)?;
    let revision = match until {
        Until::Backup => backup.or(timeline.fulls.last().map(|full| full.id)).map_or(0, |id| id.revision),
        Until::Revision(revision) => revision,
        // Not the end of the last span: a hole before the end has to be named.
        Until::End => plan::seen_by(timeline, u64::MAX).0,
        Until::Time(at_ms) => {
            let living = (timeline.source == settings.source).then_some(settings.cluster);
            if let Some(why) = plan::why_replaced((timeline, timelines), living, at_ms) {
                bail!(why);
            }
            backup = backup.or(plan::full_by(timeline, at_ms));
            let (mut revision, open) = plan::seen_by(timeline, at_ms);
            for segment in &open {
                revision = revision.max(rebuild.seen_by(timeline, segment, at_ms).await?);
            }
            plan::why_time_is_unknown(timeline, revision, at_ms)
                .map_or(Ok(revision), |why| Err(Error::msg(why)))?
        }
    };
    plan::to_revision(timeline, revision, backup).map_err(Error::msg)
}
