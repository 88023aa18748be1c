//! Helpers that write to a cluster with a backup store, and ask what the store can restore and how healthy it is.

use super::{cluster, put, text};
use crate::PRESENT;
use crate::sim::{Model, wait_until};

pub(super) const UNIT: &str = "etcd/0";

/// One unit whose store is a share.
pub(super) fn with_share(options: &[&str]) -> Model {
    let model = cluster(PRESENT.without_waking(), 1, options);
    model.settle(1);
    model.shell(UNIT, "mkdir /srv/b; mount -t tmpfs -o size=2g share /srv/b");
    model.configure("backup_directory=/srv/b").settle(1);
    model.await_backups(UNIT, "last drill passed");
    model
}

/// Writes, and returns the revision once the store has it.
pub(crate) fn store(model: &Model, words: &str) -> String {
    let revision = put(model, words);
    model.await_stored(UNIT, &revision);
    revision
}

/// The revision that a restore with these parameters would give, or why it is refused.
pub(super) fn checked(model: &Model, unit: &str, words: &[&str]) -> Result<String, String> {
    let (results, failure) = model.action(unit, &[&["restore", "check=true"], words].concat());
    failure.map_or_else(|| Ok(text(&results["snapshot"]["source-revision"]).to_owned()), Err)
}

/// `time=` with the present time.
pub(super) fn now(model: &Model) -> String {
    format!("time={}", model.shell(UNIT, "date --rfc-3339=ns").trim())
}

/// Waits until the state of the backups is `ok`, or names this trouble, perhaps among others.
#[track_caller]
pub fn await_health(model: &Model, unit: &str, words: &str) {
    await_any_health(model, unit, &[words]);
}

/// For a fault that has several true descriptions, of which the moment decides.
#[track_caller]
pub(super) fn await_any_health(model: &Model, unit: &str, descriptions: &[&str]) {
    wait_until(&format!("one of {descriptions:?} in the health of the backups"), || {
        let (results, _) = model.action(unit, &["health"]);
        let state = results["backups"]["state"].as_str().unwrap_or_default();
        let names = |words: &&str| if *words == "ok" { state == "ok" } else { state.contains(words) };
        descriptions.iter().any(names)
    });
}
