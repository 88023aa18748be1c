//! The locks in etcd by which units take turns.

use etcd_charm_ports::etcd::{self, Client, Taken};
use etcd_charm_ports::juju::UnitName;

/// What only one unit in the whole cluster may do at a time.
#[derive(Debug, Clone, Copy, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum ClusterLock {
    /// Stop its server, remove a voter that serves, or defragment the members.
    Restart,
    /// Work on the members' databases.
    Maintenance,
}

impl ClusterLock {
    /// A lock has a lease, so a holder that dies blocks others for at most this many seconds.
    pub const TTL_S: i64 = 60;

    /// Its name in etcd.
    pub fn name(self) -> &'static str {
        match self {
            ClusterLock::Restart => "etcd-charm/restart",
            ClusterLock::Maintenance => "etcd-charm/maintenance",
        }
    }

    /// Takes it for `unit`, unless somebody who `may_hold` it already does.
    pub async fn try_take(
        self,
        client: &Client,
        unit: &UnitName,
        may_hold: impl Fn(&str) -> bool,
    ) -> Result<Taken, etcd::Error> {
        client.try_lock(self.name(), &unit.to_string(), Self::TTL_S, may_hold).await
    }
}
