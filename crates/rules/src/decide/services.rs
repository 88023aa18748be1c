//! What the charm sets up on a unit beside etcd: its own services, monitoring, and the files for operators.

pub(crate) mod daemon;
pub(crate) mod housekeeping;
pub(crate) mod monitor;
pub mod monitoring;
pub(crate) mod nagios_checks;
pub(crate) mod waker;
