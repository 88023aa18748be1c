//! What the unit tells operators and related applications: statuses, warnings, databags and the findings of actions.
//!
//! `collector` has the data for COS. The monitor service, the Nagios checks and the requests to other monitoring charms
//! are in `decide/services/`. The advice about unhealthy members is in `decide/advice.rs`.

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
