//! Restores from a store. The operator's [`target`] becomes a revision, if need be [`by_time`], and then a [`plan`] of
//! objects. [`rebuild`] makes a database of those, with the [`log_reader`]. Callers begin with [`request`].
//! `snapshot_file` writes the result as a snapshot, without any etcd.

pub(crate) mod ambiguity;
pub mod by_time;
pub mod clients;
pub mod log_reader;
pub mod plan;
pub mod rebuild;
pub(crate) mod records;
pub mod refusal;
pub mod request;
pub mod snapshot_file;
pub mod target;
pub mod users;
