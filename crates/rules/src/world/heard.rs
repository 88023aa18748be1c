//! What the other units' machines and servers answer when each is asked directly. Only the actions that
//! replace the data need it: they must also know about members that no quorum confirms.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::MemberStatus;
use etcd_charm_ports::juju::UnitName;

/// The answers at one moment.
#[derive(Debug, Clone, Default)]
pub struct Heard {
    /// The status of each other member of this cluster, by name, or why there is none.
    pub answers: BTreeMap<String, Result<MemberStatus, String>>,
    /// The units whose machines accept or refuse a connection, whatever their servers do.
    pub there: BTreeSet<UnitName>,
    /// The key-value revision of this unit's database; 0 if it cannot be read.
    pub revision: i64,
}

impl Heard {
    /// What this unit's server answered.
    pub fn answer_of(&self, unit: &UnitName) -> Option<&MemberStatus> {
        self.answers.get(&unit.member_name())?.as_ref().ok()
    }
}
