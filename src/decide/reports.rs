//! What the unit tells operators, related applications and monitoring.

pub(crate) mod checkup;
mod collector;
pub(crate) mod housekeeping;
pub(crate) mod monitor;
pub(crate) mod monitoring;
pub(crate) mod nagios_checks;
pub(crate) mod publication;
pub(crate) mod status;
