//! Backups in a store: full ones on a schedule, and a change log with every revision in between.
//!
//! The [`service`] takes them, without Juju; actions use the same parts. What is in a store is described by the names
//! of its objects alone, objects never change, and nothing that is read from a store is trusted. The rules are in the
//! files that say "Pure", and the simulation runs those: start with [`coordinator`] for the service,
//! [`catalog::history`] for what a store means, and [`restore::target`] for a restore.
//!
//! # Example
//!
//! This does what `etcd-backupctl restore --revision 3` does, with a store in a directory:
//!
//! ```
//! use etcd_charm_backups::format::codec::Keys;
//! use etcd_charm_backups::restore::log_reader::Reader;
//! use etcd_charm_backups::restore::request::{self, Whose};
//! use etcd_charm_backups::restore::snapshot_file;
//! use etcd_charm_backups::restore::target::{Target, Until};
//! use etcd_charm_backups::store::Store;
//! use etcd_charm_rules::world::backups::Location;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> anyhow::Result<()> {
//! # let temporary = tempfile::tempdir()?;
//! # let home = temporary.path();
//! # tar::Archive::new(flate2::read::GzDecoder::new(std::fs::File::open("tests/store-2.tar.gz")?)).unpack(home)?;
//! let location = Location::Directory(home.join("store").display().to_string());
//! let store = Store::open(&location, &Default::default())?;
//! let keys = Keys::parse(&std::fs::read_to_string(home.join("key"))?, "the file")?;
//! let scratch = tempfile::tempdir_in(home)?;
//! let reader = Reader { store: &store, keys: &keys, scratch_dir: scratch.path(), progress: store.progress() };
//!
//! let target = Target { until: Until::Revision(3), backup: None };
//! let source = request::find(&store, Whose::Only, target.backup, target.depth()).await?;
//! let choice = request::plan(reader, &source, target, None).await?;
//! let snapshot = snapshot_file::write(reader, &choice.plan, &home.join("snapshot.db")).await?;
//! assert_eq!(snapshot.contents.revision, 3);
//! # Ok(())
//! # }
//! ```
#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "clippy checks the code without tests separately")
)]
#![allow(
    missing_docs,
    missing_debug_implementations,
    reason = "only the charm and its command line use this crate"
)]

pub mod backup;
pub mod built_in;
pub mod catalog;
pub mod cli;
pub mod client_connections;
pub mod comparison;
pub mod coordinator;
pub mod format;
pub mod front;
mod growing_file;
pub mod member;
pub mod progress;
pub mod restore;
mod room;
pub mod service;
pub mod shutdown;
#[cfg(test)]
mod simulation;
pub mod snapshot;
pub mod store;
pub mod time;
pub mod undo;
