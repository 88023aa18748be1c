//! Gives keys of the running cluster the values that they had before a mistake.
//!
//! `affected` selects the keys, `outcome` says what becomes of each, and `preview` tells the operator. [`apply`] writes
//! them, and leaves the `receipts` by which `revert` takes a run back.

mod affected;
pub mod apply;
pub mod backend;
mod outcome;
mod preview;
pub(super) mod receipts;
mod revert;
