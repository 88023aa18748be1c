//! Who is a member of the cluster: joining, pausing, leaving, and members whose data cannot be used.

pub mod divergence;
pub(crate) mod divergence_remedy;
pub mod etcd_users;
mod first_start;
pub(crate) mod healing;
pub mod leaving;
pub(crate) mod membership;
pub(crate) mod outvoted;
pub mod pause_plan;
pub(crate) mod paused;
pub(crate) mod set_back;
pub(crate) mod startup_check;
