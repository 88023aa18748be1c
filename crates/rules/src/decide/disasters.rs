//! Restores and recoveries of the quorum: what the actions decide, and what hooks do afterwards.

pub mod hold;
pub(crate) mod loss;
pub mod manual_restore;
pub(crate) mod recovering;
pub(crate) mod recovery_marks;
pub mod recovery_plan;
pub mod restore_impact;
pub mod restore_plan;
pub(crate) mod restoring;
pub mod revision;
pub mod survey;
