//! What the unit tells operators, related applications and monitoring.

pub mod application_status;
pub mod checkup;
pub mod cis;
mod collector;
pub mod diagnosis;
mod ignored_options;
pub mod last_status;
pub(crate) mod link_faults;
pub mod publication;
pub mod status;
pub mod warnings;
