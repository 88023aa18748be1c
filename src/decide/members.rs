//! Who is a member of the cluster: joining, leaving, and members whose data cannot be used.

pub(crate) mod etcd_users;
pub(crate) mod healing;
pub(crate) mod leaving;
pub(crate) mod membership;
pub(crate) mod set_back;
