//! What the charm sets up on a unit beside etcd: its own services, monitoring, and the files for operators.
//!
//! `daemon` is the rule that the charm's three services share. `waker` and `monitor` say whether their services run, and
//! `decide/backups.rs` does so for the backup service. `monitoring` has the requests to monitoring charms, and
//! `decide/reports/collector.rs` has the data for COS.

pub(crate) mod daemon;
pub(crate) mod housekeeping;
pub(crate) mod monitor;
pub mod monitoring;
pub(crate) mod nagios_checks;
pub(crate) mod waker;
