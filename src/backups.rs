//! Backups in a store: full ones on a schedule, and a log of every change in between.
//!
//! The [`service`] takes them, without Juju; actions use the same parts. What is in a store is described by its
//! [`names`] alone, objects never change, and nothing that is read from a store is trusted. The rules are in the
//! files that say "Pure", and the simulation runs those: start with [`duty`] for the service, [`history`] for what a
//! store means, and [`choice`] for a restore.

pub(crate) mod bursts;
pub(crate) mod by_time;
pub(crate) mod catalog;
pub(crate) mod changes;
pub(crate) mod choice;
mod clocks;
pub(crate) mod drill;
mod duty;
pub(crate) mod flaws;
pub(crate) mod full;
pub(crate) mod history;
pub(crate) mod kinship;
mod lag;
pub(crate) mod listing;
pub(crate) mod member;
mod memory;
pub(crate) mod names;
pub(crate) mod plan;
pub(crate) mod progress;
pub(crate) mod put_back;
mod read_back;
pub(crate) mod reader;
pub(crate) mod rebuild;
pub(crate) mod remembered;
mod retention;
mod room;
pub(crate) mod seal;
pub(crate) mod segment;
pub(crate) mod selection;
pub mod service;
#[cfg(test)]
mod simulation;
mod spool;
pub(crate) mod store;
pub(crate) mod times;
mod view;
