//! Whom etcd trusts and admits, and how its CAs change.
//!
//! [`certificates`] covers the server CA, and [`access`] the member CA, the client CA and the clients. The other modules
//! are shared by the changes of all three CAs. Start with `rotation`,
//! which has the steps and the invariant of any change.

pub mod access;
pub mod ca_change;
pub mod ca_schedule;
pub(crate) mod ca_waits;
pub mod certificates;
pub(crate) mod delay;
pub(crate) mod rotation;
