//! `restore-keys undo=true`: takes back what the runs for some keys and one revision have put, by their receipts. Pure.
//!
//! It gives no object its mark for deletion back, and removes no namespace, definition, claim or volume: Kubernetes
//! would then delete what is in them, also what was added since.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_ports::etcd::{Revision, Stored, Swap};

use super::affected::Affected;
use super::apply::{Pair, Run, UNKNOWN_FORMAT, add_warning, changed};
use super::backend::{Backend, growth};
use super::definitions::{StoredVersions, stored_versions};
use super::receipts::{self, AppliedChange, Receipts};
use super::writer::Writer;
use crate::undo::command::Target;
use crate::undo::detect::values::KEYS_MAX;
use crate::undo::keys::counts::Names;
use crate::undo::keys::kubernetes::{self, Content, Roots};
use crate::undo::keys::summary::Summary;
use crate::undo::{Results, hashed};

/// A revision for each of some keys.
type Revisions = HashMap<Vec<u8>, i64>;

/// What the runs have left in the cluster.
#[derive(Default)]
struct Traces {
    /// The unchanged keys that they have created.
    created: Names,
    /// The unchanged keys that they have overwritten, by the revision that has their earlier values.
    overwritten: BTreeMap<i64, Revisions>,
    /// The keys that they have put, and clients have written since.
    adopted: Names,
    /// The keys that they have put, and that no longer exist.
    deleted: Names,
    /// The objects that only `kubectl` should delete.
    kept: Names,
    /// The objects that have lost a mark, or may have.
    spared: Names,
    /// The CRDs whose overwritten values lack a version that is stored now.
    incompatible: Names,
    /// The claims that have an owner, or may have.
    owned: Names,
    /// Some of the created keys are objects that may own claims.
    has_owners: bool,
}

/// Keys that get the values that they had at one revision.
struct Earlier<K> {
    values: K,
    keys: Revisions,
}

fn differs_only_in_status(then: &Stored, now: &Stored) -> bool {
    let present = Summary::of(&now.key, &now.value);
    present.is_readable
        && !kubernetes::is_marked(&now.value)
        && !present.is_edited_since(Summary::of(&then.key, &then.value).fingerprint)
}

fn may_have_status(key: &[u8], affected: &Affected) -> bool {
    affected.roots.object(key).is_some() || affected.edited.last(key).is_some()
}

fn is_protected(key: &[u8], roots: &Roots) -> bool {
    roots.object(key).is_some_and(|it| it.is_protected())
}

impl<B: Backend> Run<'_, B> {
    /// Deletes the keys that the runs have created, and gives those that they have overwritten their earlier values.
    /// Without `confirm=true` it only reports what it would do.
    pub(super) async fn take_back(&self, results: &mut Results) -> Result<()> {
        let target = &self.request.target;
        let receipts = self.receipts().await?;
        let revision = target.revision;
        // The receipts say which keys are meant, so the log is read only to learn which are objects, and which were edited.
        let through = if target.edits { target.through } else { None };
        let affected = self.inspect(&Target { through, ..target.clone() }, results).await?;
        let roots = &affected.roots;
        let mut traces = self.traces(&receipts, &affected, results).await.context("nothing was changed")?;
        let mut earlier = Vec::new();
        let mut overwritten = Names::default();
        let mut bytes = 0;
        let mut has_unknown_formats = false;
        for (seen, mut keys) in std::mem::take(&mut traces.overwritten) {
            let values = self.backend.rebuild_own(seen).await.context("nothing was changed")?;
            let note = async |batch: Vec<Stored>| {
                for then in batch {
                    if !keys.contains_key(&then.key) {
                        continue;
                    }
                    if roots.object(&then.key).is_some() && kubernetes::is_marked(&then.value) {
                        keys.remove(&then.key);
                        traces.spared.add(&then.key);
                    } else if self.lacks_stored_version(&then, roots).await? {
                        keys.remove(&then.key);
                        traces.incompatible.add(&then.key);
                    } else {
                        overwritten.add(&then.key);
                        bytes += growth(&then);
                        has_unknown_formats |=
                            roots.object(&then.key).is_some() && kubernetes::has_unknown_format(&then.value);
                    }
                }
                Ok(())
            };
            self.backend.each_batch(&values, "measuring the earlier values", note).await?;
            earlier.push(Earlier { values, keys });
        }
        results.insert("output".to_owned(), describe(revision, &traces, &overwritten));
        if has_unknown_formats {
            add_warning(results, UNKNOWN_FORMAT);
        }
        let wanted = traces.created.total + overwritten.total;
        ensure!(
            wanted > 0,
            "nothing was changed: no key of the {} is left to roll back; undo covers only unchanged keys \
             that were restored from revision {revision} in the last {} days",
            target.selection,
            receipts::DAYS
        );
        if let Some(why) = self.backend.sizes().await?.refusal(bytes) {
            bail!("nothing was changed: {why}");
        }
        if !self.request.confirm {
            results.insert("changed".to_owned(), "nothing".to_owned());
            self.offer(results, "next", " undo=true confirm=true");
            return Ok(());
        }

        let again = "not all keys were rolled back; run the same command again";
        let mut undone = self.delete_created(&receipts, roots).await.context(again)?;
        for earlier in &earlier {
            undone += self.give_back(earlier).await.context(again)?;
        }
        self.check_none_too_large()?;
        let dropped = self.backend.drop_receipts(&receipts.prefix).await;
        dropped.context(
            "the keys were rolled back, but the records that restore-keys keeps for undo=true could not be \
             deleted",
        )?;
        results.insert("changed".to_owned(), changed(undone, wanted, "rolled back"));
        Ok(())
    }

    async fn lacks_stored_version(&self, then: &Stored, roots: &Roots) -> Result<bool> {
        if !roots.object(&then.key).is_some_and(|it| it.is_definition()) {
            return Ok(false);
        }
        let now = self.backend.look_up(&[&then.key]).await?.pop().flatten();
        Ok(now.is_some_and(|now| stored_versions(&now.value, &then.value) == StoredVersions::Undefined))
    }

    /// Whether the value that a run has replaced was encrypted, and may have had a mark.
    fn may_have_spared(&self, then: &Stored, now: &Stored, affected: &Affected) -> bool {
        let target = &self.request.target;
        // Finalizers often hold custom resources.
        let may_be_held =
            affected.roots.object(&then.key).is_some_and(|it| it.is_protected() || it.group.is_some());
        let was_deleted =
            if target.edits { affected.is_deleted(&then.key) } else { target.through.is_some() };
        let is_suspect = was_deleted || may_be_held;
        is_suspect && then.created == now.created && kubernetes::is_encrypted(&then.value)
    }

    /// The hashes of the keys that the runs have written, each with the revision that has its
    /// previous value. Controllers update the status right after such a write, and then only the log shows it.
    async fn written(&self, receipts: &Receipts, affected: &Affected) -> Result<HashMap<u64, i64>> {
        let mut keys = HashMap::new();
        let Some(batches) = receipts.revisions() else { return Ok(keys) };
        if !self.request.is_own_log {
            return Ok(keys);
        }
        let note = |revision: &Revision| {
            let Some(seen) = receipts.seen_before(revision.number) else { return };
            for change in &revision.changes {
                if keys.len() < KEYS_MAX || may_have_status(&change.key, affected) {
                    keys.insert(hashed(&change.key), seen);
                }
            }
        };
        self.backend.read_log(batches.start() - 1, *batches.end(), note).await?;
        Ok(keys)
    }

    async fn traces(
        &self,
        receipts: &Receipts,
        affected: &Affected,
        results: &mut Results,
    ) -> Result<Traces> {
        let roots = &affected.roots;
        let written = match self.written(receipts, affected).await {
            // Without edits=true, the receipts alone identify most keys.
            Err(error) if !self.request.target.edits => {
                let warning = format!("objects whose status has changed will be skipped: {error:#}");
                add_warning(results, &warning);
                HashMap::new()
            }
            written => written?,
        };
        let mut traces = Traces::default();
        let note = async |pairs: Vec<Pair>| {
            for Pair { then, now } in pairs {
                let Some(now) = now else {
                    if written.contains_key(&hashed(&then.key)) {
                        traces.deleted.add(&then.key);
                    }
                    continue;
                };
                let object = roots.object(&now.key);
                let is_claim = object.is_some_and(|it| it.is_claim());
                if is_claim && Content::of(&now.value).is_none_or(|claim| claim.has_owner()) {
                    traces.owned.add(&now.key);
                }
                match receipts.applied_change(&now) {
                    Some(AppliedChange::Created) if is_protected(&now.key, roots) => {
                        traces.kept.add(&now.key)
                    }
                    Some(AppliedChange::Created) => {
                        traces.created.add(&now.key);
                        traces.has_owners |= object.is_some_and(|it| it.may_own_claims());
                    }
                    Some(AppliedChange::Replaced(_)) if self.may_have_spared(&then, &now, affected) => {
                        traces.spared.add(&now.key)
                    }
                    Some(AppliedChange::Replaced(seen)) => {
                        traces.overwritten.entry(seen).or_default().insert(now.key, now.revision);
                    }
                    None if receipts.has_created(&now) => traces.adopted.add(&now.key),
                    None => match written.get(&hashed(&now.key)) {
                        Some(seen)
                            if now.created <= *seen
                                && may_have_status(&now.key, affected)
                                && differs_only_in_status(&then, &now) =>
                        {
                            traces.overwritten.entry(*seen).or_default().insert(now.key, now.revision);
                        }
                        Some(_) => traces.adopted.add(&now.key),
                        None => {}
                    },
                }
            }
            Ok(())
        };
        self.each_pair("comparing the keys", Some, note).await?;
        Ok(traces)
    }

    /// Returns how many keys were deleted.
    async fn delete_created(&self, receipts: &Receipts, roots: &Roots) -> Result<u64> {
        let mut writer = Writer::new(self, None);
        let delete = async |pairs: Vec<Pair>| {
            for now in pairs.into_iter().filter_map(|pair| pair.now) {
                if receipts.applied_change(&now) == Some(AppliedChange::Created) {
                    writer.add(Swap { key: now.key, seen: now.revision, value: None }).await?;
                }
            }
            Ok(())
        };
        let unprotected = |then: Stored| if is_protected(&then.key, roots) { None } else { Some(then) };
        self.each_pair("deleting the keys", unprotected, delete).await?;
        writer.flush().await?;
        Ok(writer.made)
    }

    /// Returns how many keys got their earlier values. A key is written only if it is still as it was seen.
    async fn give_back(&self, Earlier { values, keys }: &Earlier<B::Keys>) -> Result<u64> {
        let mut writer = Writer::new(self, None);
        let write = async |batch: Vec<Stored>| {
            for then in batch {
                if let Some(&seen) = keys.get(&then.key) {
                    writer.add(Swap { seen, key: then.key, value: Some(then.value) }).await?;
                }
            }
            Ok(())
        };
        self.backend.each_batch(values, "reverting the keys to their earlier values", write).await?;
        writer.flush().await?;
        Ok(writer.made)
    }
}

fn describe(revision: i64, traces: &Traces, overwritten: &Names) -> String {
    let mut lines = vec![format!("Of the keys that were restored from revision {revision}:")];
    let lists = [
        (&traces.created, "will be deleted (absent before the restore)"),
        (overwritten, "will be reverted (overwritten by the restore)"),
        (&traces.adopted, "will be skipped (changed since the restore)"),
        (&traces.deleted, "will be skipped (deleted since the restore)"),
        (&traces.spared, "will be skipped (possibly marked for deletion before the restore)"),
        (
            &traces.incompatible,
            "will be skipped (the CRD from before the restore lacks a version in which objects are now stored)",
        ),
        (&traces.kept, "will be skipped (only kubectl can safely delete a namespace, CRD, PVC or PV)"),
    ];
    for (names, prediction) in lists {
        lines.extend(names.under(&format!("  {} {prediction}:", names.total)));
    }
    if traces.has_owners {
        let heading = "WARNING: Kubernetes will delete these PVCs and their data if their owners are among the deleted keys:";
        lines.extend(traces.owned.under(heading));
    }
    lines.join("\n")
}
