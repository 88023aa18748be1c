//! `restore-keys`: puts some keys of an earlier revision back into the running cluster, as new revisions.
//!
//! The keys are rebuilt into a database of their own, and compared with the cluster at one revision. Each is written
//! only if it has not changed since then, so the action needs no lock and can be repeated. [`Fate`] decides.

mod undo;

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use super::backups::{Opened, scratch_dir};
use super::report::{Report, Results};
use super::restore::stored::StoredState;
use super::snapshot::target::telling;
use crate::backups::progress::Progress;
use crate::backups::put_back::{Fate, Preview, Receipts, Sizes};
use crate::backups::selection::{self, Selection};
use crate::data::restoring::archive::DATABASE;
use crate::etcd::{self, Client, Receipt, Stored, Swap, quota_bytes};
use crate::host::directory;
use crate::juju::Tools;
use crate::world::World;

/// The time limit for one request to etcd, which has up to a hundred keys.
const PATIENCE: Duration = Duration::from_secs(30);
/// For how many days a run can be taken back.
const RECEIPT_DAYS: i64 = 7;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    prefix: String,
    namespace: String,
    overwrite: bool,
    confirm: bool,
    undo: bool,
    #[serde(flatten)]
    stored_state: StoredState,
}

/// One run of the action.
struct Run<'a> {
    world: &'a World,
    given: &'a Parameters,
    selection: Selection,
    client: Client,
    /// The cluster's revision when the action began. A key that was written later is never overwritten.
    begun: i64,
    scratch_dir: &'a Path,
    progress: &'a Progress,
    tools: &'a Tools,
    /// The first key whose value etcd has refused as too large.
    too_large: OnceCell<String>,
}

pub(super) async fn run(world: &World, given: &Parameters, tools: &Tools) -> Result<Report> {
    let selection = Selection::parse(&given.prefix, &given.namespace).map_err(Error::msg)?;
    ensure!(
        selection != Selection::All,
        "say which keys: prefix= or namespace=; the action list-changes finds them"
    );
    ensure!(
        given.stored_state.names_a_state()?,
        "say from when: revision= or time=; the action list-changes finds it"
    );
    let client = Opened::of(&world.host)?.client().await?.with_timeout(PATIENCE);
    let begun = client.confirm_quorum().await.context("nothing was changed")?;
    let (scratch_dir, progress) = (scratch_dir()?, Progress::default());
    let run = Run {
        world,
        given,
        selection,
        client,
        begun,
        scratch_dir: scratch_dir.path(),
        progress: &progress,
        tools,
        too_large: OnceCell::new(),
    };
    let work = async {
        let rebuilt = given
            .stored_state
            .rebuild_keys(world, &run.selection, run.scratch_dir, run.progress, tools)
            .await;
        let (revision, warning) = rebuilt.context("nothing was changed")?;
        let mut report = if given.undo { run.undo(revision).await? } else { run.put(revision).await? };
        report.results.insert("source-revision".to_owned(), revision.to_string());
        report.results.extend(warning.map(|warning| ("warning".to_owned(), warning)));
        anyhow::Ok(report)
    };
    telling(Box::pin(work), &progress, tools).await
}

/// Keys as they were at an earlier revision, each with the same key as the cluster has it, if it does.
type Batch = Vec<(Stored, Option<Stored>)>;

impl Run<'_> {
    /// Gives `take` the keys that were rebuilt in this directory, batch by batch, each with the cluster's key at
    /// `revision`; 0 means the current revision. `phase` names the work in the progress messages.
    async fn each_batch(
        &self,
        directory: &Path,
        phase: &'static str,
        revision: i64,
        mut take: impl AsyncFnMut(Batch) -> Result<()>,
    ) -> Result<()> {
        let (path, (send, mut batches)) = (directory.join(DATABASE), tokio::sync::mpsc::channel(1));
        let limits = self.world.host.valid_config().map(etcd::BatchLimits::of).unwrap_or_default();
        let (total, mut done) = (path.metadata()?.len(), 0);
        let reading = tokio::task::spawn_blocking(move || {
            etcd::each_batch(&path, limits, |batch| send.blocking_send(batch).is_ok())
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
        let (unit, keys) = (&self.world.unit, self.selection.parameter().unwrap_or_default());
        let store = self.given.stored_state.as_arguments();
        format!("juju run {unit} restore-keys {keys} revision={revision}{store}{more} --wait=30m")
    }

    /// The receipts that earlier runs for these keys and this revision have left in etcd, by which they are taken back.
    async fn receipts(&self, revision: i64) -> Result<Receipts> {
        let mut receipts = Receipts::of(&self.selection, revision);
        self.client.receipts(&receipts.prefix).await?.iter().for_each(|(key, at)| receipts.add(key, *at));
        Ok(receipts)
    }

    /// Rebuilds the keys as this cluster had them at a revision, and returns their directory.
    async fn rebuild_own(&self, revision: i64) -> Result<PathBuf> {
        let (directory, stored_state) =
            (self.scratch_dir.join(revision.to_string()), self.given.stored_state.of_this_cluster(revision));
        std::fs::create_dir(&directory)?;
        stored_state.rebuild_keys(self.world, &self.selection, &directory, self.progress, self.tools).await?;
        Ok(directory)
    }

    fn fate(&self, then: &Stored, now: Option<&Stored>) -> Fate {
        Fate::of(then, now, self.given.overwrite && now.is_some_and(|now| now.revision <= self.begun))
    }

    /// What would become of each key, compared with the cluster at the revision `seen`. Changes nothing.
    async fn preview(&self, seen: i64) -> Result<Preview> {
        let mut preview = Preview::default();
        let note = async |batch: Batch| {
            batch.iter().for_each(|(then, now)| preview.add(then, self.fate(then, now.as_ref())));
            Ok(())
        };
        self.each_batch(self.scratch_dir, "comparing the keys", seen, note).await?;
        Ok(preview)
    }

    /// The sizes that say whether more keys fit into the quota.
    async fn sizes(&self) -> Result<Sizes> {
        let own = self.client.status().await?;
        Ok(Sizes {
            in_use: own.db_in_use_bytes.unsigned_abs(),
            file: own.db_size_bytes.unsigned_abs().max(self.world.etcd.largest_database_bytes.unwrap_or(0)),
            quota: quota_bytes(self.world.host.valid_config().map_or(0, |file| file.quota_backend_bytes)),
        })
    }

    /// Puts back the keys that were rebuilt for `revision`. Without `confirm=true` it only reports what it would do.
    async fn put(&self, revision: i64) -> Result<Report> {
        let (seen, selection) = (self.client.confirm_quorum().await?, &self.selection);
        let preview = self.preview(seen).await.context("nothing was changed")?;
        ensure!(
            !preview.fates.is_empty(),
            "nothing was changed: the {selection} had no keys at revision {revision}; check its name, or find an earlier revision with list-changes"
        );
        let (wanted, undo) = (preview.count(Fate::is_put), self.command(revision, " undo=true"));
        let output = describe(&preview, selection, revision, self.given.confirm);
        let mut results = Results::from([("output".to_owned(), output)]);
        if let Some(why) = preview.refusal(self.sizes().await?) {
            return Ok(Report { results, failure: Some(format!("nothing was changed: {why}")) });
        }
        let receipts = self.receipts(revision).await?;
        if !self.given.confirm || wanted == 0 {
            let more = if self.given.overwrite { " overwrite=true confirm=true" } else { " confirm=true" };
            let is_sound = wanted > 0 && preview.namespace.is_none();
            results.extend(is_sound.then(|| ("next".to_owned(), self.command(revision, more))));
            results.extend((!receipts.is_empty()).then(|| ("undo".to_owned(), undo)));
            results.insert("changed".to_owned(), "nothing".to_owned());
            return Ok(Report::of(results));
        }
        if preview.fates.contains_key(&Fate::Overwritten) {
            let why =
                "nothing was changed: overwrite=true needs the present values in the store, for undo=true";
            directory::remove_if_exists(&self.rebuild_own(seen).await.context(why)?)?;
        }

        self.tools.progress(&format!("if this is interrupted, repeat it, or take it back: {undo}")).await;
        let mut put = 0;
        let outcome = self.write(&receipts, seen, &mut put).await;
        results.extend([("put".to_owned(), put.to_string()), ("undo".to_owned(), undo)]);
        if outcome.is_ok() {
            results.insert("changed".to_owned(), changed(put, wanted, "put back"));
            results.extend(
                preview.has_objects.then(|| ("next".to_owned(), "start the controller managers".to_owned())),
            );
        }
        Ok(Report::ended(results, outcome))
    }

    /// Puts the keys that have not changed since the revision `seen`, and counts them in `put`.
    async fn write(&self, receipts: &Receipts, seen: i64, put: &mut u64) -> Result<()> {
        let (lease, mut batches) = (self.client.grant(RECEIPT_DAYS * 86_400).await?, 0);
        let write = async |mut batch: Batch| {
            batch.retain(|(then, now)| self.fate(then, now.as_ref()).is_put());
            let swaps = batch.into_iter().map(|(then, now)| Swap {
                key: then.key,
                seen: now.map_or(0, |now| now.revision),
                value: Some(then.value),
            });
            batches += 1;
            let receipt = Receipt { key: receipts.key(seen, lease, batches), lease };
            *put += self.swap(swaps.collect(), Some(receipt)).await?;
            Ok(())
        };
        let again = "not all keys are back; run the same command again";
        self.each_batch(self.scratch_dir, "putting the keys back", seen, write).await.context(again)?;
        self.check_none_too_large()
    }

    /// Makes the swaps, and returns how many were made. A value that only just fitted into a plain put must not hold
    /// up the keys after it, so its key is noted and left out.
    async fn swap(&self, swaps: Vec<Swap>, receipt: Option<Receipt>) -> Result<u64> {
        let only = (swaps.len() == 1).then(|| selection::shown(&swaps[0].key));
        match (self.client.swap(swaps, receipt).await, only) {
            (Err(error), Some(key)) if error.to_string().contains("too large") => {
                self.too_large.get_or_init(|| key);
                Ok(0)
            }
            (made, _) => Ok(made?),
        }
    }

    fn check_none_too_large(&self) -> Result<()> {
        let Some(key) = self.too_large.get() else { return Ok(()) };
        bail!("keys such as {key} are too large for a guarded request, and are not back; all others are")
    }
}

fn changed(made: u64, wanted: u64, what: &str) -> String {
    match wanted - made {
        0 => format!("{made} keys were {what}"),
        left => format!("{made} keys were {what}; {left} were written meanwhile, and are left as they are"),
    }
}

fn describe(preview: &Preview, selection: &Selection, revision: i64, is_confirmed: bool) -> String {
    let head = format!("At revision {revision} the {selection} had {} keys:", preview.count(|_| true));
    let fates = preview.fates.iter().map(|(fate, kinds)| format!("  {} are {fate}: {kinds}", kinds.total));
    let notes = [
        (
            preview.namespace == Some(Fate::Terminating),
            "WARNING: the namespace was already being deleted then. Find an earlier revision with list-changes.",
        ),
        (
            preview.has_unreadable_namespace,
            "The namespace's value is encrypted, so it is unknown whether Kubernetes had begun to delete it, or is doing so now.",
        ),
        (
            preview.has_objects && !is_confirmed,
            "Stop every kube-controller-manager first: it may delete objects that come back.",
        ),
        (
            preview.has_services,
            "Services come back: afterwards look for the events ClusterIPAlreadyAllocated and PortAlreadyAllocated.",
        ),
    ];
    let notes = notes.into_iter().filter(|(holds, _)| *holds).map(|(_, note)| note.to_owned());
    [head].into_iter().chain(fates).chain(notes).collect::<Vec<_>>().join("\n")
}
