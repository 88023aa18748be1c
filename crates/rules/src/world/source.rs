//! Where etcd's snap comes from.

use std::path::PathBuf;

use etcd_charm_ports::etcd::Channel;

/// Where etcd's snap comes from.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Source {
    /// The store.
    Channel(Channel),
    /// Files that the operator attached: `etcd`, and its base `core` if given.
    #[display("the attached resource")]
    Files {
        /// The `etcd` resource.
        etcd: PathBuf,
        /// The `core` resource.
        core: Option<PathBuf>,
    },
}
