//! Finds what may be mistakes in a part of the change log.
//!
//! `cascade` says what each change does to its key, and which deletion it follows from; `deletions` keeps those that
//! are not routine; `bursts` groups them.

pub(super) mod bursts;
pub(super) mod cascade;
pub(super) mod deletions;
pub mod log_range;
