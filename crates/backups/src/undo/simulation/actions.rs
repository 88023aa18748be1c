//! Runs a pasted command on the imitated etcd, as the actions do on the real one.

use std::cell::RefCell;
use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use etcd_charm_ports::etcd::{BatchLimits, Change, Error, Receipt, Revision, Stored, Swap};
use futures_util::FutureExt as _;

use super::etcd::{self, Etcd, text};
use crate::time::Timestamp;
use crate::undo::Results;
use crate::undo::command::{Commands, Target, Through};
use crate::undo::detect::log_range::Found;
use crate::undo::detect::values::Baseline;
use crate::undo::keys::selection::Selection;
use crate::undo::list_changes::Query;
use crate::undo::list_changes::report::Changes;
use crate::undo::restore_keys::apply::{self, Request};
use crate::undo::restore_keys::backend::{Backend, Sizes};

/// So few that most mistakes need several batches.
pub const BATCH_KEYS: usize = 7;
/// The simulated etcd rejects a transaction whose values have more bytes.
pub const VALUE_BYTES_MAX: usize = 100_000;

/// The parameters as Juju reads them from a shell's words.
fn parameters(words: &[String]) -> BTreeMap<&str, String> {
    let mut all = BTreeMap::new();
    for (name, value) in words.iter().filter_map(|word| word.split_once('=')) {
        let value =
            if value.starts_with('"') { serde_json::from_str(value).unwrap() } else { value.to_owned() };
        all.insert(name, value);
    }
    all
}

/// The results. If the action fails, `message` says why.
pub fn run(etcd: &mut Etcd, command: &str) -> Results {
    let words = shlex::split(command).unwrap();
    let all = parameters(&words);
    let given = |name: &str| all.get(name).map_or("", String::as_str);
    let selection = Selection::parse(given("prefix"), given("namespace"), given("key")).unwrap();
    let commands = Commands { unit: words[2].clone(), store: String::new() };
    if words[3] == "list-changes" {
        let query =
            Query::parse(selection, "1h", given("until"), Timestamp::from_millis(etcd.now_ms)).unwrap();
        let mut changes = Changes::new(&query, baseline(etcd, &query.selection));
        etcd.log().iter().for_each(|revision| changes.add(revision));
        let mut diffs = changes.requested_fields();
        for number in diffs.revisions() {
            diffs.add_revision(&etcd.revisions[number as usize - 1]);
        }
        return changes.describe(&Found::default(), Ok(diffs), &commands).into_results();
    }
    let through = match given("through") {
        "" => None,
        "latest" => Some(Through::Latest),
        number => Some(Through::Revision(number.parse().unwrap())),
    };
    let revision = given("revision").parse().unwrap();
    let except = Target::prefixes(given("except"));
    let request = Request {
        target: Target { selection, revision, through, edits: given("edits") == "true", except },
        overwrite: given("overwrite") == "true",
        confirm: given("confirm") == "true",
        undo: given("undo") == "true",
        commands,
        begun: etcd.revision(),
        is_own_log: true,
    };
    let unit = Unit { etcd: RefCell::new(etcd), selection: &request.target.selection };
    let mut results = Results::new();
    let outcome = apply::run(&unit, &unit.rebuild(revision), &request, &mut results).now_or_never().unwrap();
    results.extend(outcome.err().map(|error| ("message".to_owned(), format!("{error:#}"))));
    results
}

fn baseline(etcd: &Etcd, selection: &Selection) -> Result<Baseline> {
    ensure!(!etcd.has_damaged_backup, "the full backup is damaged");
    let revision = etcd.revision() - etcd.log().len() as i64;
    let mut baseline = Baseline::new(selection.clone(), revision);
    for stored in etcd.rebuild(revision).values() {
        baseline.add(stored);
    }
    Ok(baseline)
}

struct Unit<'a> {
    etcd: RefCell<&'a mut Etcd>,
    selection: &'a Selection,
}

impl Unit<'_> {
    fn rebuild(&self, revision: i64) -> Vec<Stored> {
        self.etcd.borrow().rebuild(revision).into_values().filter(|it| self.selection.has(&it.key)).collect()
    }
}

impl Backend for Unit<'_> {
    type Keys = Vec<Stored>;

    fn limits(&self) -> BatchLimits {
        BatchLimits { keys: BATCH_KEYS, bytes: VALUE_BYTES_MAX }
    }

    async fn rebuild_own(&self, revision: i64) -> Result<Vec<Stored>> {
        Ok(self.rebuild(revision))
    }

    async fn each_batch(
        &self,
        keys: &Vec<Stored>,
        _: &'static str,
        mut take: impl AsyncFnMut(Vec<Stored>) -> Result<()>,
    ) -> Result<()> {
        for batch in keys.chunks(BATCH_KEYS) {
            take(batch.to_vec()).await?;
        }
        Ok(())
    }

    async fn read_log(&self, _: i64, _: i64, take: impl FnMut(&Revision)) -> Result<()> {
        self.etcd.borrow().log().iter().for_each(take);
        Ok(())
    }

    async fn look_up(&self, keys: &[&[u8]]) -> Result<Vec<Option<Stored>>> {
        let etcd = self.etcd.borrow();
        Ok(keys.iter().map(|key| etcd.keys.get(text(key)).cloned()).collect())
    }

    async fn swap(&self, mut swaps: Vec<Swap>, receipt: Option<Receipt>) -> Result<u64> {
        assert!((1..=BATCH_KEYS).contains(&swaps.len()), "a transaction has {} keys", swaps.len());
        if swaps.iter().flat_map(|swap| &swap.value).map(Vec::len).sum::<usize>() > VALUE_BYTES_MAX {
            return Err(anyhow::Error::new(Error::RequestTooLarge).context("the transaction failed"));
        }
        let mut etcd = self.etcd.borrow_mut();
        swaps.retain(|swap| etcd.keys.get(text(&swap.key)).map_or(0, |it| it.revision) == swap.seen);
        let made = swaps.len() as u64;
        let change = |Swap { key, value, .. }| Change { key, value, ..Change::default() };
        let receipt = receipt.map(|it| etcd::put(&it.key, Vec::new(), it.lease));
        etcd.commit(swaps.into_iter().map(change).chain(receipt).collect());
        Ok(made)
    }

    async fn grant(&self, _: i64) -> Result<i64> {
        Ok(self.etcd.borrow().revision())
    }

    async fn receipts(&self, prefix: &str) -> Result<Vec<(String, i64)>> {
        let etcd = self.etcd.borrow();
        let found = etcd.keys.iter().filter(|(key, _)| key.starts_with(prefix));
        Ok(found.map(|(key, stored)| (key.clone(), stored.revision)).collect())
    }

    async fn drop_receipts(&self, prefix: &str) -> Result<()> {
        let receipts = self.receipts(prefix).await?;
        self.etcd.borrow_mut().commit(receipts.iter().map(|(key, _)| etcd::delete(key)).collect());
        Ok(())
    }

    async fn sizes(&self) -> Result<Sizes> {
        Ok(Sizes { in_use: 0, file: 0, quota: 1 << 30 })
    }

    async fn tell(&self, _: &str) {}
}
