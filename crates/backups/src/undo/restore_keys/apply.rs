//! A run of `restore-keys`: puts keys of an earlier revision back into the running cluster, as new revisions. Pure.
//!
//! Each key is compared with the cluster as it is then, so no compaction can overtake a run. It is written only if it
//! is still as it was compared, so a run needs no lock and can be repeated.

use std::cell::OnceCell;

use anyhow::{Context as _, Error, Result, bail, ensure};
use etcd_charm_ports::etcd::{Batcher, Stored, Swap};
use etcd_charm_ports::plural::counted;

use super::affected::{Affected, Inspection};
use super::backend::Backend;
use super::outcome::{KeyOutcome, OverwritePolicy};
use super::preview::Preview;
use super::receipts::{self, Receipts};
use super::writer::{ReceiptSeries, Writer};
use crate::undo::Results;
use crate::undo::command::{Commands, Target, Through};
use crate::undo::detect::values::Baseline;
use crate::undo::keys::selection::Selection;

const UNCHANGED: &str = "nothing was changed";
pub(super) const UNKNOWN_FORMAT: &str =
    "the charm cannot read the format of some objects; after the restore, check them for a deletionTimestamp";

/// What the operator has asked for.
#[derive(Debug)]
pub struct Request {
    pub target: Target,
    pub overwrite: bool,
    pub confirm: bool,
    pub undo: bool,
    pub commands: Commands,
    /// The cluster's revision when the action began.
    pub begun: i64,
    /// The backups are this cluster's own, so their log leads up to its present.
    pub is_own_log: bool,
}

/// One run of the action.
pub(super) struct Run<'a, B: Backend> {
    pub backend: &'a B,
    /// The selected keys at the target's revision.
    pub keys: &'a B::Keys,
    pub request: &'a Request,
    /// The first key whose value etcd has refused as too large.
    pub too_large: OnceCell<String>,
}

/// A key as it was at an earlier revision, and as the cluster has it, if it does.
pub(super) struct Pair {
    pub then: Stored,
    pub now: Option<Stored>,
}

/// Does what is asked, given the selected keys as they were at the target's revision. What it adds to `results` is
/// worth showing also if it fails.
pub async fn run<B: Backend>(
    backend: &B,
    keys: &B::Keys,
    request: &Request,
    results: &mut Results,
) -> Result<()> {
    let run = Run { backend, keys, request, too_large: OnceCell::new() };
    let outcome = if request.undo { run.take_back(results).await } else { run.put_back(results).await };
    if request.confirm
        && let Some(output) = results.get_mut("output")
    {
        output.insert_str(0, "This was the plan when the action began.\n");
    }
    outcome
}

impl<B: Backend> Run<'_, B> {
    /// Gives `take` the keys of the target's revision that `choose` returns, in full batches.
    pub async fn each_pair(
        &self,
        phase: &'static str,
        choose: impl Fn(Stored) -> Option<Stored>,
        mut take: impl AsyncFnMut(Vec<Pair>) -> Result<()>,
    ) -> Result<()> {
        let mut batcher = Batcher::new(self.backend.limits());
        let gather = async |stored: Vec<Stored>| {
            for then in stored.into_iter().filter_map(&choose) {
                if let Some(batch) = batcher.add(then.request_bytes(), then) {
                    take(self.pair_up(batch).await?).await?;
                }
            }
            Ok(())
        };
        self.backend.each_batch(self.keys, phase, gather).await?;
        let Some(rest) = batcher.take() else { return Ok(()) };
        take(self.pair_up(rest).await?).await
    }

    async fn pair_up(&self, batch: Vec<Stored>) -> Result<Vec<Pair>> {
        let keys: Vec<&[u8]> = batch.iter().map(|then| &then.key[..]).collect();
        let found = self.backend.look_up(&keys).await?;
        Ok(batch.into_iter().zip(found).map(|(then, now)| Pair { then, now }).collect())
    }

    /// Sets a result to the command that repeats this one, with more parameters.
    pub fn offer(&self, results: &mut Results, key: &str, more: &str) {
        let command = self.request.commands.restore_keys(&self.request.target, more);
        results.extend(command.map(|command| (key.to_owned(), command)));
    }

    /// The receipts that earlier runs for these keys and this revision have left in etcd.
    pub async fn receipts(&self) -> Result<Receipts> {
        let prefix = receipts::prefix(&self.request.target);
        let found = self.backend.receipts(&prefix).await?;
        Ok(Receipts::new(prefix, &found))
    }

    /// Reads the log around the target's revisions. Only `through` needs it; otherwise it is a check, and what is in
    /// its way becomes a warning.
    pub async fn inspect(&self, target: &Target, results: &mut Results) -> Result<Affected> {
        let mut baseline = Baseline::new(target.selection.clone(), target.revision);
        let learn = async |batch: Vec<Stored>| {
            for stored in &batch {
                baseline.add(stored);
            }
            Ok(())
        };
        self.backend.each_batch(self.keys, "reading the keys", learn).await?;
        let mut inspection = Inspection::new(target, baseline);
        let last = target.through.map_or(target.revision, |through| through.last());
        let read = self.backend.read_log(target.revision, last, |revision| inspection.add(revision)).await;
        match read {
            Err(error) if target.through.is_none() => {
                let warning = format!("the keys could not be checked against the log: {error:#}");
                add_warning(results, &warning);
            }
            read => read?,
        }
        let present = self.request.is_own_log.then_some(self.request.begun);
        inspection.finish(present).map_err(Error::msg)
    }

    /// Gives `take` the keys that are meant, with the values that they are to get.
    async fn each_meant(
        &self,
        phase: &'static str,
        affected: &Affected,
        take: impl AsyncFnMut(Vec<Pair>) -> Result<()>,
    ) -> Result<()> {
        let target = &self.request.target;
        let choose = |then: Stored| {
            let key = &then.key;
            let is_affected =
                target.through.is_none() || affected.is_deleted(key) || affected.edited.last(key).is_some();
            if !is_affected || !target.has(key, affected.roots.object(key)) {
                return None;
            }
            Some(affected.revised(then))
        };
        self.each_pair(phase, choose, take).await
    }

    fn outcome(&self, Pair { then, now }: &Pair, affected: &Affected) -> KeyOutcome {
        let Request { target, overwrite, begun, .. } = self.request;
        let policy = OverwritePolicy {
            overwrite: *overwrite,
            is_by_mistake: target.through.is_some(),
            is_by_key: matches!(target.selection, Selection::Key(_)),
            begun: *begun,
        };
        let object = affected.roots.object(&then.key);
        match affected.edited.last(&then.key) {
            Some(edit) if !affected.is_deleted(&then.key) => {
                KeyOutcome::of_edited(then, now.as_ref(), object, edit, policy)
            }
            _ => KeyOutcome::of(then, now.as_ref(), object, policy),
        }
    }

    /// What would become of each key. Changes nothing.
    async fn preview(&self, affected: &Affected) -> Result<Preview> {
        let mut preview = Preview::new(affected);
        let note = async |pairs: Vec<Pair>| {
            for pair in &pairs {
                preview.add(&pair.then, pair.now.as_ref(), self.outcome(pair, affected), affected);
            }
            Ok(())
        };
        self.each_meant("comparing the keys", affected, note).await?;
        for claim in std::mem::take(&mut preview.claims) {
            let volume = self.backend.look_up(&[&claim.volume]).await?.pop().flatten();
            preview.check_claim(&claim, volume.as_ref());
        }
        Ok(preview)
    }

    /// Puts the keys back. Without `confirm=true` it only reports what it would do.
    async fn put_back(&self, results: &mut Results) -> Result<()> {
        let Request { target, confirm, commands, begun, .. } = self.request;
        let affected = self.inspect(target, results).await.context(UNCHANGED)?;
        let preview = self.preview(&affected).await.context(UNCHANGED)?;
        results.insert("output".to_owned(), preview.describe(target, &affected, *confirm));
        if preview.has_unknown_formats() {
            add_warning(results, UNKNOWN_FORMAT);
        }
        let whole = affected.whole.as_ref().and_then(|whole| commands.restore_keys(whole, ""));
        results.extend(whole.map(|command| ("whole-deletion".to_owned(), command)));
        if preview.is_doomed {
            let open = Target { through: Some(Through::Latest), ..target.clone() };
            results.extend(commands.restore_keys(&open, "").map(|command| ("next".to_owned(), command)));
        }
        self.check(&preview).await?;

        let receipts = self.receipts().await?;
        if preview.count(KeyOutcome::needs_overwrite) > 0 {
            self.offer(results, "overwrite", " overwrite=true");
        }
        let wanted = preview.count(KeyOutcome::is_put);
        if !confirm || wanted == 0 {
            self.offer_confirmation(&preview, &affected, results);
            if !receipts.is_empty() {
                self.offer(results, "undo", " undo=true");
            }
            results.insert("changed".to_owned(), "nothing".to_owned());
            return Ok(());
        }
        if preview.count(KeyOutcome::replaces) > 0 {
            let why = "nothing was changed: the backup store must have the current values first, so that undo=true can restore them";
            self.backend.rebuild_own(*begun).await.context(why)?;
        }

        self.offer(results, "undo", " undo=true");
        if let Some(undo) = results.get("undo") {
            self.backend
                .tell(&format!("if this action is interrupted, run it again, or roll it back with: {undo}"))
                .await;
        }
        let mut put = 0;
        let outcome = self.write(&affected, &receipts, &mut put).await;
        results.insert("put".to_owned(), put.to_string());
        outcome?;
        results.insert(
            "changed".to_owned(),
            changed(put, wanted + preview.count(|it| it == KeyOutcome::Busy), "restored"),
        );
        if target.edits && put < wanted {
            // Running controllers may have written a status between the comparison and the put.
            self.offer(results, "next", if self.request.overwrite { " overwrite=true" } else { "" });
        } else if preview.has_objects {
            results.insert("next".to_owned(), "start the controller managers".to_owned());
        }
        Ok(())
    }

    /// Offers the command that does what the preview has shown. Only a deletion that is still under way stays open-ended.
    fn offer_confirmation(&self, preview: &Preview, affected: &Affected, results: &mut Results) {
        if !preview.is_sound() {
            return;
        }
        let mut target = self.request.target.clone();
        if target.through == Some(Through::Latest) && (target.edits || !preview.is_under_way()) {
            target.through = Some(Through::Revision(affected.reached));
        }
        let more = if self.request.overwrite { " overwrite=true confirm=true" } else { " confirm=true" };
        results.extend(
            self.request.commands.restore_keys(&target, more).map(|command| ("next".to_owned(), command)),
        );
    }

    /// Fails if nothing may be put.
    async fn check(&self, preview: &Preview) -> Result<()> {
        let Target { selection, revision, through, edits, .. } = &self.request.target;
        let lack = match (selection, through) {
            (_, Some(last)) if *edits => format!(
                "revisions {} to {last} did not edit or delete anything in the {selection}",
                revision + 1
            ),
            (_, Some(last)) => format!(
                "revisions {} to {last} did not delete anything in the {selection} (edits=true undoes edits too)",
                revision + 1
            ),
            (Selection::Key(_), None) => format!("the {selection} did not exist at revision {revision}"),
            (_, None) => format!("the {selection} had no keys at revision {revision}"),
        };
        ensure!(
            !preview.outcomes.is_empty(),
            "{UNCHANGED}: {lack}; check its name, or find another revision with list-changes{}",
            selection.hint("prefix=")
        );
        ensure!(
            !preview.is_doomed,
            "{UNCHANGED}: Kubernetes is still deleting, and would delete the objects again. Stop every kube-controller-manager now, to save the volumes; then run the command shown as next"
        );
        match self.backend.sizes().await?.refusal(preview.bytes) {
            Some(why) => bail!("{UNCHANGED}: {why}"),
            None => Ok(()),
        }
    }

    /// Puts the keys, and counts them in `put`.
    async fn write(&self, affected: &Affected, receipts: &Receipts, put: &mut u64) -> Result<()> {
        let lease = self.backend.grant(receipts::DAYS * 86_400).await?;
        let mut writer = Writer::new(self, Some(ReceiptSeries { receipts, lease }));
        let write = async |mut pairs: Vec<Pair>| {
            pairs.retain(|pair| self.outcome(pair, affected).is_put());
            for Pair { then, now } in pairs {
                let seen = now.map_or(0, |now| now.revision);
                writer.add(Swap { key: then.key, seen, value: Some(then.value) }).await?;
            }
            Ok(())
        };
        let mut written = self.each_meant("restoring the keys", affected, write).await;
        if written.is_ok() {
            written = writer.flush().await;
        }
        *put = writer.made;
        written.context("not all keys were restored; run the same command again")?;
        self.check_none_too_large()
    }

    pub fn check_none_too_large(&self) -> Result<()> {
        let Some(key) = self.too_large.get() else { return Ok(()) };
        bail!(
            "keys such as {key} exceed etcd's request size limit and were skipped; all other keys were written. Raise max-request-bytes and run the same command again"
        )
    }
}

pub(super) fn add_warning(results: &mut Results, warning: &str) {
    let all = results.entry("warning".to_owned()).or_default();
    if !all.is_empty() {
        all.push_str("; ");
    }
    all.push_str(warning);
}

/// The result `changed`.
pub(super) fn changed(made: u64, wanted: u64, what: &str) -> String {
    let keys = counted(made, "key was", "keys were");
    match wanted.saturating_sub(made) {
        0 => format!("{keys} {what}"),
        1 => format!("{keys} {what}; 1 was skipped because a client wrote it in the meantime"),
        left => format!("{keys} {what}; {left} were skipped because clients wrote them in the meantime"),
    }
}
