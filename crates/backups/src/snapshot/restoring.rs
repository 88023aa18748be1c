//! Restoring a database from outside: what is accepted ([`archive`]) by which etcd ([`versions`]), how a
//! member's data is built from a database ([`v3`]) or a backup of the v2 store ([`v2`]), and how it replaces
//! the previous data ([`swap`]). A journal ([`etcd_charm_rules::state::restore`]) tells a later run how far an
//! interrupted swap has got.
//!
//! The previous data is renamed, never deleted, and whatever happens, one of the two ends up in the member's
//! directory.

pub mod archive;
mod bounded;
pub mod large_values;
pub mod swap;
pub mod v2;
pub mod v3;
pub mod versions;
