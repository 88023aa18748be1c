//! Finds a mistake in the change log, and undoes it in the running cluster. Pure. The actions `list-changes` and
//! `restore-keys` supply the I/O, and the simulation runs the same code on generated clusters.
//!
//! Invariant: whoever pastes the printed commands gets back all that the mistake took and loses nothing else, or is
//! told beforehand what differs.
//!
//! The log is read in three steps. `cascade` says what each change does to its key, and which deletion it follows
//! from; `removals` keeps those that are not routine; `bursts` groups them. [`changes`] lists the bursts. A command
//! names a burst by its revisions, from which `taken` selects the keys, and [`put_back`] gives them the values that
//! they had before the mistake.

mod bursts;
mod cascade;
pub mod changes;
pub mod command;
mod fate;
mod key_history;
mod kubernetes;
pub mod period;
mod preview;
pub mod put_back;
mod receipts;
mod removals;
pub mod selection;
#[cfg(test)]
mod simulation;
pub mod site;
mod take_back;
mod taken;
pub mod tally;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};

/// An action's results, by their keys.
pub type Results = BTreeMap<String, String>;

/// Stands for a key in maps that may have millions of them.
fn hashed(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}
