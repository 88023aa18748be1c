//! `etcd-backupctl verify`. It checks each object, and goes on after damage.

mod completeness;
mod objects;
#[cfg(test)]
mod tests;

use anyhow::{Error, Result, ensure};
use etcd_charm_ports::clock;
use etcd_charm_ports::plural::counted;
use serde_json::json;

use self::objects::{Checked, Checker, Method};
use super::Output;
use super::arguments::Verify;
use super::failure::Failure;
use super::session::{Scratch, Session};
use crate::catalog::flaws::{self, Flaw};
use crate::catalog::listing::{self, Depth};
use crate::catalog::{Source, history};
use crate::format::names::{Full, Point, Segment};
use crate::restore::refusal::{BadRequest, Unavailable};
use crate::restore::target::{Target, Until, backup_id};
use crate::restore::{plan, request};
use crate::time::Timestamp;

/// The objects to read, and what their names already show to be wrong.
struct Scope {
    fulls: Vec<Full>,
    /// The change log as merged segments, because the names of a long log would not fit into memory.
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
    let name = request::find(&session.store, session.whose(), backup, Depth::LATEST).await?.name;
    let source = listing::folded(&session.store, &name, Depth::All).await?;
    let now = Timestamp::from_millis(clock::now_ms());
    let scope = if given.backup.is_some() { Scope::of_backup(&source, backup)? } else { Scope::all(&source) };
    ensure!(!scope.fulls.is_empty(), Unavailable::NoBackup);
    let scratch = if given.checksums_only { None } else { Some(Scratch::temporary()?) };
    let method = scratch.as_ref().map_or(Method::Checksums, |it| Method::Contents(session.reader(it)));
    let checked = Checker { store: &session.store, source: &source, method }.check(&scope).await;
    let checked = checked.map_err(suggest_checksums)?;

    let mut problems = checked.problems.clone();
    problems.extend(scope.flaws.iter().map(Flaw::to_string));
    if backup.is_none() {
        problems.extend(flaws::unreachable_log(&source).map(|log| log.to_string()));
        problems.extend(completeness::recorded_loss(&source));
    }
    problems.extend(given.max_age.and_then(|max_age| completeness::staleness(&source, max_age, now)));
    let mut warnings = completeness::doubts(&source, now);
    // This check promises that no object is missing, so it cannot pass while one may be.
    if given.checksums_only && given.backup.is_none() {
        problems.append(&mut warnings);
    }
    warnings.extend(completeness::running_upload(&source, now).map(|full| {
        format!(
            "{} is ignored: either the backup is unfinished or its manifest is lost",
            source.path(&full.object())
        )
    }));

    let count = problems.len() + checked.omitted_problems;
    if checked.omitted_problems > 0 {
        problems.push(format!("{} more objects are damaged or missing", checked.omitted_problems));
    }
    let lines = report(given, &source, &scope, &checked, &problems);
    let failure = (count > 0).then(|| Failure::Problems(count).into());
    Ok(Output { lines, warnings, failure, ..Output::default() })
}

fn suggest_checksums(error: Error) -> Error {
    if matches!(error.downcast_ref(), Some(BadRequest::NoKeyForBackup { .. } | BadRequest::NoKeyForLog)) {
        return error.context("a private key is missing (--checksums-only needs none)");
    }
    error
}

fn report(
    given: &Verify,
    source: &Source,
    scope: &Scope,
    checked: &Checked,
    problems: &[String],
) -> Vec<String> {
    let not_checked = not_checked(given, checked);
    let outcome = if problems.is_empty() { "passed" } else { "failed" };
    let last = history::all(source).iter().find_map(|history| history.spans().pop()).map(|span| span.to);
    let mut lines = Vec::new();
    if given.json {
        let backups: Vec<String> = scope.fulls.iter().map(|full| full.id.to_string()).collect();
        let result = json!({
            "source": source.name,
            "backups": backups,
            "log-objects": checked.segments,
            "last-revision": last.map(|last| last.revision),
            "last-time": last.map(|last| last.at.to_string()),
            "not-checked": not_checked,
            "problems": problems,
            "outcome": outcome,
        });
        lines.push(format!("{result:#}"));
    } else {
        let fulls = counted(scope.fulls.len(), "full backup", "full backups");
        let segments = counted(checked.segments, "object", "objects");
        lines.push(format!("source: {}", source.name));
        lines.push(format!("checked: {fulls} and {segments} of the change log"));
        lines.extend(not_checked.iter().map(|what| format!("not checked: {what}")));
        lines.extend(last.map(|last| format!("last: revision {} at {}", last.revision, last.at)));
        lines.extend(problems.iter().map(|problem| format!("problem: {problem}")));
        lines.push(format!("outcome: {outcome}"));
    }
    lines
}

fn not_checked(given: &Verify, checked: &Checked) -> Vec<String> {
    let mut all = vec!["whether the oldest backups or the end of the change log are missing".to_owned()];
    if given.checksums_only {
        all.push("whether the objects can be decrypted and contain valid data".to_owned());
    }
    if checked.without_checksum > 0 {
        let objects = counted(checked.without_checksum, "object", "objects");
        all.push(format!("{objects} that an earlier version wrote without a checksum"));
    }
    if given.backup.is_some() {
        all.push("the other full backups and their change log".to_owned());
    }
    all
}
