//! `restore-keys undo=true`: takes back what the runs for some keys and one revision have put, by their receipts.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};

use super::{Batch, RECEIPT_DAYS, Run, changed};
use crate::actions::report::{Report, Results};
use crate::backups::put_back::{Fate, Preview, Receipts, Undo};
use crate::etcd::{Stored, Swap};

/// The revision of the last change of some keys.
type Revisions = HashMap<Vec<u8>, i64>;

/// What the runs have left in the cluster.
#[derive(Default)]
struct Traces {
    /// How many keys they have created that are unchanged.
    created: u64,
    /// The unchanged keys that they have overwritten, by the revision that has their earlier values.
    overwritten: BTreeMap<i64, Revisions>,
    /// How many keys they have created that clients have written since.
    adopted: u64,
    /// They have created a namespace.
    has_namespaces: bool,
}

impl Run<'_> {
    /// Deletes the keys that the runs for this revision have created, and gives those that they have overwritten
    /// their earlier values. Without `confirm=true` it only reports what it would do.
    pub(super) async fn undo(&self, revision: i64) -> Result<Report> {
        let receipts = self.receipts(revision).await?;
        let traces = self.traces(&receipts).await.context("nothing was changed")?;
        let Traces { created, adopted, .. } = traces;
        let overwritten = traces.overwritten.values().map(|keys| keys.len() as u64).sum::<u64>();
        ensure!(
            created + overwritten > 0,
            "nothing was changed: no key of the {} is left to take back; undo covers only unchanged keys that were put back from revision {revision} in the last {RECEIPT_DAYS} days",
            self.selection
        );
        let namespaces =
            if traces.has_namespaces { "\nNamespaces stay: delete them with kubectl." } else { "" };
        let output = format!(
            "Of the keys that all runs for revision {revision} have put back:\n  {created} were absent, and are deleted\n  {overwritten} were overwritten, and get their earlier values\n  {adopted} were written since they came back, and stay{namespaces}"
        );
        let (mut earlier, mut growth) = (Vec::new(), Preview::default());
        for (seen, keys) in &traces.overwritten {
            let directory = self.rebuild_own(*seen).await.context("nothing was changed")?;
            let note = async |batch: Batch| {
                let meant = batch.iter().filter(|(then, _)| keys.contains_key(&then.key));
                meant.for_each(|(then, _)| growth.add(then, Fate::Overwritten));
                Ok(())
            };
            self.each_batch(&directory, "measuring the earlier values", 0, note).await?;
            earlier.push((directory, keys));
        }
        if let Some(why) = growth.refusal(self.sizes().await?) {
            bail!("nothing was changed: {why}");
        }
        let mut results = Results::from([("output".to_owned(), output)]);
        if !self.given.confirm {
            results.insert("changed".to_owned(), "nothing".to_owned());
            results.insert("next".to_owned(), self.command(revision, " undo=true confirm=true"));
            return Ok(Report::of(results));
        }

        let again = "not all keys are taken back; run the same command again";
        let mut undone = self.delete_created(&receipts).await.context(again)?;
        for (directory, keys) in earlier {
            undone += self.give_back(&directory, keys).await.context(again)?;
        }
        self.check_none_too_large()?;
        let dropped = self.client.drop_receipts(&receipts.prefix).await;
        dropped.context("the keys are taken back, but their receipts stay")?;
        let wanted = (created + overwritten).max(undone);
        results.insert("changed".to_owned(), changed(undone, wanted, "taken back"));
        Ok(Report::of(results))
    }

    async fn traces(&self, receipts: &Receipts) -> Result<Traces> {
        let mut traces = Traces::default();
        let note = async |batch: Batch| {
            for now in batch.into_iter().filter_map(|(_, now)| now) {
                match receipts.undo(&now) {
                    Some(Undo::Delete) => traces.created += 1,
                    Some(Undo::Keep) => traces.has_namespaces = true,
                    Some(Undo::ValueOf(seen)) => {
                        traces.overwritten.entry(seen).or_default().insert(now.key, now.revision);
                    }
                    None => traces.adopted += u64::from(receipts.has_created(&now)),
                }
            }
            Ok(())
        };
        self.each_batch(self.scratch_dir, "comparing the keys", 0, note).await?;
        Ok(traces)
    }

    /// Returns how many keys were deleted.
    async fn delete_created(&self, receipts: &Receipts) -> Result<u64> {
        let mut deleted = 0;
        let delete = async |batch: Batch| {
            let present = batch.into_iter().filter_map(|(_, now)| now);
            let created = present.filter(|now| receipts.undo(now) == Some(Undo::Delete));
            let swaps = created.map(|now| Swap { key: now.key, seen: now.revision, value: None });
            deleted += self.client.swap(swaps.collect(), None).await?;
            Ok(())
        };
        self.each_batch(self.scratch_dir, "deleting the keys", 0, delete).await?;
        Ok(deleted)
    }

    /// Gives keys the values that were rebuilt in this directory, and returns how many got them. A key is written only
    /// if it still has the revision that `keys` has for it.
    async fn give_back(&self, directory: &Path, keys: &Revisions) -> Result<u64> {
        let mut given = 0;
        let write = async |batch: Batch| {
            let back = |then: Stored| {
                Some(Swap { seen: *keys.get(&then.key)?, key: then.key, value: Some(then.value) })
            };
            let swaps = batch.into_iter().filter_map(|(then, _)| back(then));
            given += self.swap(swaps.collect(), None).await?;
            Ok(())
        };
        self.each_batch(directory, "giving the keys their earlier values", 0, write).await?;
        Ok(given)
    }
}
