//! What a unit's etcd can be replaced with. Whatever the source, there is one journal and one rollback.

use etcd_charm_ports::etcd::Channel;
use etcd_charm_ports::host::Release;
use serde::{Deserialize, Serialize};

use crate::relations::rollout::{AttachedRollout, Rollout};

/// The target of an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Installation {
    /// What the store has in a channel.
    Channel(Channel),
    /// A newer revision in the channel that the snap already follows.
    #[display("{}", _0.name())]
    Revision(Rollout),
    /// The attached snap, which the leader has told all units to install.
    #[display("{}", _0.name())]
    Attached(AttachedRollout),
    /// The attached snap, installed on this unit by the action `install`.
    #[display("the attached snap")]
    AttachedByHand,
    /// An upstream release.
    Release(Release),
    /// The release that already runs, without the snap that it has replaced.
    #[display("a machine without the etcd snap")]
    WithoutSnap,
}

impl Installation {
    /// How it appears in the charm's records.
    pub fn name(&self) -> InstallationName {
        InstallationName(self.to_string())
    }
}

/// An [`Installation`] in a record. It is compared and shown but never parsed, so a rollback does not depend
/// on which revision of the charm wrote it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(transparent)]
pub struct InstallationName(pub(super) String);

impl InstallationName {
    /// The name under which a failed removal of the replaced snap is remembered. Each attempt restarts etcd,
    /// so there is one per day.
    pub fn snap_removal(now_s: u64) -> InstallationName {
        InstallationName(format!("removal of the etcd snap on day {}", now_s / 86_400))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Marks that earlier revisions of the charm have left are matched by these names.
    #[test]
    fn records_hold_an_installation_as_its_plain_name() {
        let revision = Installation::Revision("3.4/stable 240 3.4.30 2".parse().unwrap());
        assert_eq!(serde_json::json!(revision.name()), "3.4/stable (revision 240, try 2)");
        let attached = Installation::Attached("attached 3.5.33 1".parse().unwrap());
        assert_eq!(serde_json::json!(attached.name()), "the attached snap (etcd 3.5.33)");
    }
}
