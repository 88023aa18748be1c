//! This unit's server: its configuration, its starts, where it listens, its defragmentation, and the end of a NOSPACE
//! alarm.

pub(crate) mod addresses;
pub(crate) mod blame;
pub mod defragmentation;
pub(crate) mod fallback;
pub mod maintenance_plan;
pub mod metrics;
pub(crate) mod new_peer_address;
pub(crate) mod new_peer_port;
pub(crate) mod no_space;
pub mod ports;
pub mod retry;
pub(crate) mod service;
pub(crate) mod starting;
pub(crate) mod tuning;
pub(crate) mod warnings;
