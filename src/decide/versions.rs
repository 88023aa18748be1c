//! Which etcd runs on this unit, and how it gets to another.

pub(crate) mod attached_snap;
pub(crate) mod downgrade;
pub(crate) mod goal;
pub(crate) mod install;
pub(crate) mod release;
pub(crate) mod snapd;
pub(crate) mod upgrade;
pub(crate) mod upgrade_window;
pub(crate) mod v2_cleanup;
pub(crate) mod version_skew;
