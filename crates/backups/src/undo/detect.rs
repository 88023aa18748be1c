//! Finds what may be mistakes in a part of the change log.
//!
//! The `finder` reads the log. For each change, `cascade` says which deletion it follows from, and `values` how it
//! differs from the key's previous value. `deletions` and `edits` keep what is not routine, and `helm` the writes of
//! Helm's records. Then `bursts` groups the deletions with the help of `sweeps`, `edit_bursts` adds the edits, and
//! `targets` finds the parameters that select a burst.

pub(super) mod bursts;
pub(super) mod cascade;
pub(super) mod deletions;
mod edit_bursts;
pub(super) mod edits;
pub(super) mod finder;
pub(super) mod helm;
pub mod log_range;
mod sweeps;
mod targets;
pub(super) mod values;
