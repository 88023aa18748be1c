//! `etcd-backupctl verify`. It reads each object as a restore does, and goes on after damage.

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd;
use etcd_charm_ports::plural::counted;
use futures_util::stream::{self, StreamExt as _};
use serde_json::json;
use tokio::task::spawn_blocking;

use super::Output;
use super::arguments::Verify;
use super::failure::{self, Failure, is_damage};
use super::session::{Scratch, Session};
use crate::catalog::flaws::{self, Flaw};
use crate::catalog::listing::Depth;
use crate::catalog::{Source, history};
use crate::format::names::{Full, Point, Segment};
use crate::progress::Progress;
use crate::restore::log_reader::{Reader, Unsound};
use crate::restore::refusal::Unavailable;
use crate::restore::target::{Target, Until, backup_id};
use crate::restore::{plan, rebuild, request};
use crate::snapshot::restoring::archive::DATABASE;
use crate::time::Timestamp;

/// How many segments are checked at a time.
const AT_ONCE: usize = 8;

/// The objects to read, and what their names already show to be wrong.
struct Scope {
    fulls: Vec<Full>,
    segments: Vec<Segment>,
    flaws: Vec<Flaw>,
}

impl Scope {
    /// Segments that are marked as damaged are left out: they show as holes, which the operator can accept.
    fn all(source: &Source) -> Scope {
        let timelines = source.timelines.iter();
        let segments = timelines.clone().flat_map(|timeline| &timeline.segments);
        Scope {
            fulls: timelines.flat_map(|timeline| &timeline.fulls).copied().collect(),
            segments: segments.filter(|segment| !segment.is_damaged).copied().collect(),
            flaws: flaws::evident(source),
        }
    }

    /// The full backup with this id, or else the last, with its change log up to the next.
    fn of_backup(source: &Source, backup: Option<Point>) -> Result<Scope> {
        let histories = Target { until: Until::Backup, backup }.histories(source);
        let history = plan::last_history(&histories)?;
        let full = history.fulls.iter().rfind(|full| backup.is_none_or(|id| id == full.id));
        let full = *full.ok_or(Unavailable::NoBackup)?;
        let first = full.id.revision;
        let next = history.full_after(full.id).map_or(history.timeline.highest(), |next| next.id.revision);
        let mut flaws = flaws::evident(source);
        flaws.retain(|flaw| flaw.after == first || (first..next).contains(&flaw.after));
        let segments = history.chain(first).take_while(|segment| segment.first.revision <= next).collect();
        Ok(Scope { fulls: vec![full], segments, flaws })
    }
}

pub(super) async fn run(session: &Session<'_>, given: &Verify) -> Result<Output> {
    let backup = backup_id(given.backup.as_deref().unwrap_or_default())?;
    let source = request::find(&session.store, session.whose(), backup, Depth::All).await?;
    let scope = if given.backup.is_some() { Scope::of_backup(&source, backup)? } else { Scope::all(&source) };
    ensure!(!scope.fulls.is_empty(), Unavailable::NoBackup);
    let scratch = Scratch::temporary()?;
    let mut problems = damage(session.reader(&scratch), &source.name, &scope).await?;
    problems.extend(scope.flaws.iter().map(Flaw::to_string));
    if backup.is_none() {
        problems.extend(flaws::unreachable_log(&source).map(|log| log.to_string()));
    }

    let outcome = if problems.is_empty() { "passed" } else { "failed" };
    let last = history::all(&source).iter().find_map(|history| history.spans().pop()).map(|span| span.to);
    let mut lines = Vec::new();
    if given.json {
        let backups: Vec<String> = scope.fulls.iter().map(|full| full.id.to_string()).collect();
        let result = json!({
            "source": source.name,
            "backups": backups,
            "log-objects": scope.segments.len(),
            "last-revision": last.map(|last| last.revision),
            "last-time": last.map(|last| last.at.to_string()),
            "problems": problems,
            "outcome": outcome,
        });
        lines.push(format!("{result:#}"));
    } else {
        let fulls = counted(scope.fulls.len(), "full backup", "full backups");
        let segments = counted(scope.segments.len(), "object", "objects");
        lines.push(format!("source: {}", source.name));
        lines.push(format!("checked: {fulls} and {segments} of the change log"));
        lines.extend(last.map(|last| format!("last: revision {} at {}", last.revision, last.at)));
        lines.extend(problems.iter().map(|problem| format!("problem: {problem}")));
        lines.push(format!("outcome: {outcome}"));
    }
    let failure = (!problems.is_empty()).then(|| Failure::Problems(problems.len()).into());
    Ok(Output { lines, warnings: doubts(&source), failure, ..Output::default() })
}

/// What a sound store can have too, but may be a loss.
fn doubts(source: &Source) -> Vec<String> {
    let evident = flaws::evident(source);
    let mut doubts = Vec::new();
    for flaw in flaws::since(&history::all(source), None, Timestamp::ZERO) {
        if !evident.contains(&flaw) && !source.accepted.contains(&flaw.after) {
            doubts.push(format!("{flaw}: those revisions have either expired or been lost"));
        }
    }
    for full in source.timelines.iter().flat_map(|timeline| &timeline.unfinished) {
        doubts.push(format!(
            "{} is ignored: either the backup is unfinished or its manifest is lost",
            source.path(&full.object())
        ));
    }
    doubts
}

/// What is wrong with the objects. An error means that they could not all be checked.
async fn damage(reader: Reader<'_>, source: &str, scope: &Scope) -> Result<Vec<String>> {
    let quiet = Reader { progress: &Progress::default(), ..reader };
    let mut problems = Vec::new();
    for (done, full) in (0..).zip(&scope.fulls) {
        reader.progress.count("checking", done, scope.fulls.len() as u64, "full backups");
        problems.extend(problem(check_full(quiet, source, *full).await)?);
    }
    let mut done = 0;
    // Two timelines may have segments of the same name, which must not be on the disk together.
    for log in scope.segments.chunk_by(|one, next| one.timeline == next.timeline) {
        let mut checks =
            stream::iter(log).map(|segment| check_segment(quiet, source, *segment)).buffered(AT_ONCE);
        while let Some(checked) = checks.next().await {
            problems.extend(problem(checked)?);
            done += 1;
            reader.progress.count("checking the change log", done, scope.segments.len() as u64, "objects");
        }
    }
    Ok(problems)
}

fn problem(checked: Result<()>) -> Result<Option<String>> {
    match checked {
        Err(error) if is_damage(&error) => Ok(Some(failure::in_words(&error))),
        checked => checked.map(|()| None),
    }
}

async fn check_full(reader: Reader<'_>, source: &str, full: Full) -> Result<()> {
    let name = format!("{source}/{}", full.object());
    ensure!(!full.is_damaged, Unsound(format!("{name} is marked as damaged")));
    rebuild::unpack(reader, source, full).await?;
    let database = reader.scratch_dir.join(DATABASE);
    let counted = spawn_blocking(move || etcd::count_keys(&database)).await?;
    counted.map(drop).context(Unsound(format!("cannot read the keys in {name}")))
}

async fn check_segment(reader: Reader<'_>, source: &str, segment: Segment) -> Result<()> {
    let read = reader.times(source, &segment).await;
    reader.remove(&[segment])?;
    read.map(drop)
}
