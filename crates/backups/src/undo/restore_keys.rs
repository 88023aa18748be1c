//! Gives keys of the running cluster the values that they had before a mistake.
//!
//! `affected` and `edited` select the keys, `outcome` says what becomes of each, and `preview` tells the operator, with
//! the `hazards`. [`apply`] writes the keys, and leaves the `receipts` by which `revert` takes a run back.

mod affected;
pub mod apply;
pub mod backend;
mod definitions;
mod edited;
mod hazards;
mod outcome;
mod preview;
pub(super) mod receipts;
mod revert;
mod writer;
