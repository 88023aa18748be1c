//! Backups in a store: full ones on a schedule, and a change log with every revision in between.
//!
//! The [`service`] takes them, without Juju; actions use the same parts. What is in a store is described by its
//! [`names`] alone, objects never change, and nothing that is read from a store is trusted. The rules are in the
//! files that say "Pure", and the simulation runs those: start with [`duty`] for the service, [`history`] for what a
//! store means, and [`choice`] for a restore. [`data`] has what works on one file: snapshots, archives, and a
//! member's data.
#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "clippy checks the code without tests separately")
)]
#![allow(missing_docs, missing_debug_implementations, reason = "only the charm uses this crate")]

pub mod by_time;
pub mod catalog;
pub mod choice;
mod clocks;
pub mod data;
pub mod drill;
mod duty;
pub mod flaws;
pub mod full;
pub mod history;
pub mod kinship;
mod lag;
pub mod listing;
pub mod member;
mod memory;
pub mod names;
pub mod overview;
pub mod pack;
pub mod plan;
pub mod progress;
mod read_back;
pub mod reader;
pub mod rebuild;
pub mod remembered;
mod retention;
mod room;
pub mod segment;
pub mod service;
#[cfg(test)]
mod simulation;
mod spool;
pub mod store;
pub mod undo;
mod view;

use etcd_charm_ports::{clock, digest, etcd, host, json, juju, network, paths, process, retry, times, tls};
use etcd_charm_rules::{options, relations, state, world};
