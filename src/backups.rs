//! Backups in a store: full ones on a schedule, and a log of every change in between.
//!
//! The [`service`] takes them, without Juju; actions use the same parts. What is in a store is described by its
//! names alone ([`catalog`]), objects never change, and a second writer does no harm. Nothing that is read from a
//! store is trusted. `crate::decide::backups` has the rules.

pub(crate) mod catalog;
pub(crate) mod drill;
pub(crate) mod full;
pub(crate) mod listing;
pub(crate) mod member;
pub(crate) mod progress;
pub(crate) mod rebuild;
mod recorder;
mod room;
pub(crate) mod seal;
mod segment;
pub mod service;
#[cfg(test)]
mod simulation;
mod spool;
pub(crate) mod store;
pub(crate) mod times;
