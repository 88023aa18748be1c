//! `restore-keys`: puts some keys of an earlier revision back into the running cluster, as new revisions.
//!
//! The keys are rebuilt into a database of their own, and compared with the cluster at one revision. Each is written
//! only if it has not changed since then, so the action needs no lock and can be repeated. [`put_back`] decides.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Error, Result, ensure};
use serde::{Deserialize, Serialize};

use super::backups::{Opened, workshop};
use super::report::{Report, Results};
use super::restore::stored::Wish;
use super::snapshot::target::telling;
use crate::backups::progress::Progress;
use crate::backups::put_back::{self, Fate, Preview};
use crate::backups::selection::Selection;
use crate::data::restoring::archive::DATABASE;
use crate::etcd::{self, Client, Stored, Swap, quota_bytes};
use crate::juju::Tools;
use crate::world::World;

/// For one request, which has up to a hundred keys.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    prefix: String,
    namespace: String,
    overwrite: bool,
    confirm: bool,
    undo: String,
    #[serde(flatten)]
    wish: Wish,
}

/// One run of the action.
struct Run<'a> {
    world: &'a World,
    given: &'a Parameters,
    selection: Selection,
    client: Client,
    workshop: &'a Path,
    progress: &'a Progress,
    tools: &'a Tools,
}

pub(super) async fn run(world: &World, given: &Parameters, tools: &Tools) -> Result<Report> {
    let selection = Selection::parse(&given.prefix, &given.namespace).map_err(Error::msg)?;
    ensure!(
        selection != Selection::All,
        "say which keys: prefix= or namespace=; the action list-changes finds them"
    );
    ensure!(
        given.wish.names_a_state()?,
        "say from when: revision= or time=; the action list-changes finds it"
    );
    let undone = (!given.undo.is_empty()).then(|| revisions(&given.undo)).transpose()?;
    let client = Opened::of(&world.host)?.client().await?.with_timeout(PATIENCE);
    let (workshop, progress) = (workshop()?, Progress::default());
    let run = Run { world, given, selection, client, workshop: workshop.path(), progress: &progress, tools };
    let work = async {
        let rebuilt = given.wish.keys(world, &run.selection, run.workshop, run.progress, tools).await;
        let (revision, warning) = rebuilt.context("nothing was changed")?;
        let mut report = match undone {
            Some(written) => run.undo(written).await?,
            None => run.put(revision).await?,
        };
        report.results.insert("source-revision".to_owned(), revision.to_string());
        report.results.extend(warning.map(|warning| ("warning".to_owned(), warning)));
        anyhow::Ok(report)
    };
    telling(Box::pin(work), &progress, tools).await
}

/// `FIRST..LAST`, or `FIRST..` if the run was killed.
fn revisions(text: &str) -> Result<RangeInclusive<i64>> {
    let read = |(first, last): (&str, &str)| {
        let last = if last.is_empty() { i64::MAX } else { last.parse().ok()? };
        Some(first.parse().ok().filter(|first| (2..=last).contains(first))?..=last)
    };
    text.split_once("..").and_then(read).with_context(|| {
        format!("undo: {text:?}; accepted: the revisions from the result or the log of restore-keys, such as 1020..1031")
    })
}

impl Run<'_> {
    /// Gives `take` the rebuilt keys in batches, each with what the cluster has at this revision.
    async fn each_batch(
        &self,
        (phase, revision): (&'static str, i64),
        mut take: impl AsyncFnMut(Vec<(Stored, Option<Stored>)>) -> Result<()>,
    ) -> Result<()> {
        let (path, (send, mut batches)) = (self.workshop.join(DATABASE), tokio::sync::mpsc::channel(1));
        let (total, mut done) = (path.metadata()?.len(), 0);
        let reading = tokio::task::spawn_blocking(move || {
            etcd::each_batch(&path, |batch| send.blocking_send(batch).is_ok())
        });
        while let Some(batch) = batches.recv().await {
            done += batch.iter().map(|it| (it.key.len() + it.value.len() + 48) as u64).sum::<u64>();
            let found = self.client.look_up(batch.iter().map(|it| &it.key[..]), revision).await?;
            take(batch.into_iter().zip(found).collect()).await?;
            self.progress.bytes(phase, done.min(total), total);
        }
        reading.await?.context("cannot read the rebuilt keys")
    }

    /// The command that repeats this one for that revision, with more parameters.
    fn command(&self, revision: i64, more: &str) -> String {
        let (application, keys) =
            (self.world.unit.application(), self.selection.parameter().unwrap_or_default());
        let store = self.given.wish.own_words();
        format!(
            "juju run {application}/leader restore-keys {keys} revision={revision}{store}{more} confirm=true --wait=30m"
        )
    }

    async fn put(&self, revision: i64) -> Result<Report> {
        let (seen, overwrite) = (self.client.confirm_quorum().await?, self.given.overwrite);
        let mut preview = Preview::default();
        let note = async |batch: Vec<(Stored, Option<Stored>)>| {
            batch.iter().for_each(|(then, now)| preview.add(then, Fate::of(then, now.as_ref(), overwrite)));
            Ok(())
        };
        self.each_batch(("comparing the keys", seen), note).await.context("nothing was changed")?;
        let (selection, wanted) = (&self.selection, preview.count(Fate::is_put));
        ensure!(
            !preview.fates.is_empty(),
            "nothing was changed: the {selection} had no keys at revision {revision}; check its name, or find an earlier revision with list-changes"
        );
        let mut results = Results::from([("output".to_owned(), describe(&preview, selection, revision))]);
        let quota = quota_bytes(self.world.host.valid_config().map_or(0, |file| file.quota_backend_bytes));
        if let Some(why) =
            preview.why_no_room(self.client.status().await?.db_in_use_bytes.unsigned_abs(), quota)
        {
            return Ok(Report { results, failure: Some(format!("nothing was changed: {why}")) });
        }
        if !self.given.confirm || wanted == 0 {
            let more = if overwrite { " overwrite=true" } else { "" };
            results.extend((wanted > 0).then(|| ("next".to_owned(), self.command(revision, more))));
            results.insert("changed".to_owned(), "nothing".to_owned());
            return Ok(Report::of(results));
        }

        let undo = |last: &str| self.command(revision, &format!(" undo={}..{last}", seen + 1));
        self.tools
            .progress(&format!("if this is interrupted, repeat it, or take it back: {}", undo("")))
            .await;
        let (mut put, mut last) = (0, seen + 1);
        let write = async |batch: Vec<(Stored, Option<Stored>)>| {
            let meant =
                batch.into_iter().filter(|(then, now)| Fate::of(then, now.as_ref(), overwrite).is_put());
            let (made, reached) =
                self.swap(meant.map(|(then, now)| swap(then.key, now.as_ref(), Some(then.value)))).await?;
            (put, last) = (put + made, last.max(reached));
            Ok(())
        };
        let outcome = self.each_batch(("putting the keys back", seen), write).await;
        let last = if outcome.is_ok() { last.to_string() } else { String::new() };
        results.extend([("put".to_owned(), put.to_string()), ("undo".to_owned(), undo(&last))]);
        if outcome.is_ok() {
            results.insert("changed".to_owned(), changed(put, wanted, "put back"));
            results.extend(
                preview.has_objects.then(|| ("next".to_owned(), "start the controller managers".to_owned())),
            );
        }
        Ok(Report::ended(results, outcome.context("not all keys are back; run the same command again")))
    }

    async fn swap(&self, swaps: impl Iterator<Item = Swap>) -> Result<(u64, i64)> {
        let swaps: Vec<Swap> = swaps.collect();
        if swaps.is_empty() { Ok((0, 0)) } else { Ok(self.client.swap(swaps).await?) }
    }

    /// Deletes the keys that the run which has written these revisions has created, and gives those that it has
    /// overwritten their values from before it.
    async fn undo(&self, written: RangeInclusive<i64>) -> Result<Report> {
        let (confirm, mut overwritten, mut created, mut undone) = (self.given.confirm, HashMap::new(), 0, 0);
        let delete = async |batch: Vec<(Stored, Option<Stored>)>| {
            let put = batch
                .into_iter()
                .filter_map(|(then, now)| now.filter(|now| put_back::was_put(&then, now, &written)));
            let (new, old): (Vec<Stored>, Vec<Stored>) = put.partition(|now| written.contains(&now.created));
            overwritten.extend(old.into_iter().map(|now| (now.key, now.revision)));
            created += new.len() as u64;
            undone += self
                .swap(new.iter().filter(|_| confirm).map(|now| swap(now.key.clone(), Some(now), None)))
                .await?
                .0;
            Ok(())
        };
        let again = "not all keys are taken back; run the same command again";
        self.each_batch(("comparing the keys", 0), delete).await.context(again)?;
        let (count, before) = (overwritten.len() as u64, written.start() - 1);
        if confirm && count > 0 {
            let wish = self.given.wish.of_this_cluster(before);
            wish.keys(self.world, &self.selection, self.workshop, self.progress, self.tools)
                .await
                .context(again)?;
            let write = async |batch: Vec<(Stored, Option<Stored>)>| {
                let back = |then: Stored| {
                    Some(Swap { seen: *overwritten.get(&then.key)?, key: then.key, value: Some(then.value) })
                };
                undone += self.swap(batch.into_iter().filter_map(|(then, _)| back(then))).await?.0;
                Ok(())
            };
            self.each_batch(("giving the keys their earlier values", 0), write).await.context(again)?;
        }
        let output = format!(
            "Of the keys that were put back and have not changed since:\n  {created} were absent, to be deleted\n  {count} were overwritten, to get their values of revision {before}"
        );
        let changed = if confirm {
            changed(undone, created + count, "taken back")
        } else {
            "nothing; add confirm=true".to_owned()
        };
        Ok(Report::of(Results::from([("output".to_owned(), output), ("changed".to_owned(), changed)])))
    }
}

fn swap(key: Vec<u8>, now: Option<&Stored>, value: Option<Vec<u8>>) -> Swap {
    Swap { key, seen: now.map_or(0, |now| now.revision), value }
}

fn changed(made: u64, wanted: u64, what: &str) -> String {
    match wanted - made {
        0 => format!("{made} keys were {what}"),
        left => format!("{made} keys were {what}; {left} were written meanwhile, and are left as they are"),
    }
}

fn describe(preview: &Preview, selection: &Selection, revision: i64) -> String {
    let head = format!("At revision {revision} the {selection} had {} keys:", preview.count(|_| true));
    let fates = preview.fates.iter().map(|(fate, count)| format!("  {count} {fate}"));
    let notes = [
        (
            preview.is_too_late,
            "WARNING: the namespace was already being deleted then. Find an earlier revision with list-changes.",
        ),
        (
            preview.has_objects,
            "Every kube-controller-manager must be stopped meanwhile: it may delete objects that come back.",
        ),
        (
            preview.services > 0,
            "Services come back: afterwards look for the events ClusterIPAlreadyAllocated and PortAlreadyAllocated.",
        ),
    ];
    let notes = notes.into_iter().filter(|(holds, _)| *holds).map(|(_, note)| note.to_owned());
    [head].into_iter().chain(fates).chain(notes).collect::<Vec<_>>().join("\n")
}
