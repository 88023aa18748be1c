//! What the unit tells operators, related applications and monitoring.

pub mod application_status;
pub mod checkup;
pub mod cis;
mod collector;
pub mod diagnosis;
pub(crate) mod housekeeping;
mod ignored_options;
pub mod last_status;
pub(crate) mod link_faults;
pub(crate) mod monitor;
pub mod monitoring;
pub(crate) mod nagios_checks;
pub mod publication;
pub mod status;
pub mod warnings;
