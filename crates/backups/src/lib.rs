//! Backups in a store: full ones on a schedule, and a change log with every revision in between.
//!
//! The [`service`] takes them, without Juju; actions use the same parts. What is in a store is described by the names
//! of its objects alone, objects never change, and nothing that is read from a store is trusted. The rules are in the
//! files that say "Pure", and the simulation runs those: start with [`coordinator`] for the service,
//! [`catalog::history`] for what a store means, and [`restore::target`] for a restore.
#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "clippy checks the code without tests separately")
)]
#![allow(missing_docs, missing_debug_implementations, reason = "only the charm uses this crate")]

pub mod backup;
pub mod catalog;
pub mod coordinator;
pub mod format;
pub mod front;
pub mod member;
pub mod progress;
pub mod restore;
mod room;
pub mod service;
#[cfg(test)]
mod simulation;
pub mod snapshot;
pub mod store;
pub mod time;
pub mod undo;
