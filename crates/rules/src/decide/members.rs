//! Who is a member of the cluster: joining, leaving, and members whose data cannot be used.

pub mod etcd_users;
pub(crate) mod healing;
pub mod leaving;
pub(crate) mod membership;
pub(crate) mod set_back;
