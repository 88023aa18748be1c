//! Which etcd runs on this unit, and how it gets to another.

pub(crate) mod attached_snap;
pub mod downgrade;
pub(crate) mod goal;
pub mod install;
pub(crate) mod old_revisions;
pub(crate) mod outdated;
pub mod release;
pub(crate) mod snapd;
pub mod upgrade;
pub mod upgrade_window;
pub mod v2_cleanup;
pub(crate) mod version_skew;
