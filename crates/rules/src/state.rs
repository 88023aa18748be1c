//! What this charm remembers on this machine and nothing else knows: one directory, private to root.
//! Invariant: etcd, which may write to its own directories, cannot reach it, so everything read here was
//! written by this charm.
//!
//! Each kind of record that tells a later run how to continue has its own file here: an [`upgrade`], a
//! [`config_change`], a [`restore`], a [`recovery`] of the quorum, and a member that was replaced because its data was
//! damaged ([`healed`]).
//!
//! Records of earlier revisions are moved here once, before anything else, and only if they are plain files
//! owned by root. A record that names data or a revision is checked each time it is read, and links are never
//! followed.
//!
//! Records read and write their own files, but never for a rule. Each function that does I/O is exempt from the crate's
//! ban, and is itself banned in `clippy.toml`.

pub mod config_change;
pub mod defragmentation;
mod file;
pub mod healed;
pub mod installation;
pub mod no_space;
pub mod recovery;
pub mod restore;
pub mod snapd_options;
pub mod store_check;
pub mod upgrade;

pub use file::{BEFORE_UPGRADE, HOME, StateFile, before_upgrade, kept, scratch, set_aside_earlier};
