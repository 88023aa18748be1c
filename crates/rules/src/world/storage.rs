//! Storage `data` as this charm uses it: where it is mounted, how the charm recognizes its file systems, and
//! whose data is on them. The machine's own disk has the same owner record.
//!
//! The charm recognizes a file system by its label: it labels devices that were empty, and an operator can
//! label others. One that was mounted before this charm took over is adopted, and recognized by its UUID from
//! then on.

use std::collections::BTreeSet;
use std::fmt;

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_ports::host::volume::Device;
use etcd_charm_ports::juju::{RelationId, UnitName};

use super::{Data, Reading};

/// What Juju has attached to this unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attached {
    /// The instance, such as `data/0`.
    pub id: String,
    /// Its device, in its current state.
    pub device: AttachedDevice,
}

/// The device of the storage that Juju lists for this unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttachedDevice {
    /// Probed in this run.
    Known(Device),
    /// Juju reports no device: it is still attaching the storage, or the device has vanished.
    NotProvisioned,
    /// It could not be found or probed, with the cause as text.
    Unknown(String),
}

impl AttachedDevice {
    /// The device, if it was probed.
    pub fn known(&self) -> Option<&Device> {
        match self {
            AttachedDevice::Known(device) => Some(device),
            AttachedDevice::NotProvisioned | AttachedDevice::Unknown(_) => None,
        }
    }
}

/// How storage is used on this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Volume {
    /// What is mounted at [`STORAGE`](etcd_charm_ports::paths::STORAGE).
    pub mounted: Option<Mounted>,
    /// The text of the mount unit.
    pub unit: Option<String>,
    /// The rules that prevent etcd from starting without its storage.
    pub rules: Option<String>,
    /// UUIDs of file systems that were mounted here before this charm took over and that it uses.
    pub adopted: BTreeSet<String>,
    /// The marks of the instances that were ever mounted here.
    pub used: BTreeSet<String>,
    /// The mark of the instance that was found empty and is being formatted.
    pub formatting: Option<String>,
    /// The bytes of the device beyond the end of the mounted file system, if that is of a kind that the charm can grow.
    pub unused_bytes: Option<u64>,
}

/// What is mounted at [`STORAGE`](etcd_charm_ports::paths::STORAGE).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mounted {
    /// Major and minor number of its device.
    pub number: (u64, u64),
    /// What it was mounted from, as text.
    pub source: String,
    /// What is on it.
    pub inside: Reading<Inside>,
}

/// The content of a mounted file system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inside {
    /// The state of [`STORAGE_DATA`](etcd_charm_ports::paths::STORAGE_DATA).
    pub data: Data,
    /// Its owner; `None` if the file is missing.
    pub owner: Option<Owner>,
}

/// Whose data is on a file system, and what its server last knew.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Owner {
    /// The unit, such as `etcd/0`.
    pub unit: String,
    /// UUID of its model; empty if Juju did not say.
    pub model: String,
    /// The peer relation of its application, if recorded: no other application ever has the same one.
    pub relation: Option<RelationId>,
    /// The cluster.
    pub cluster: Option<ClusterId>,
    /// How many members voted, this one included.
    pub voters: Option<usize>,
}

impl Owner {
    /// From the file's text. Unreadable values are omitted, and then nothing is certain.
    pub fn parse(text: &str) -> Owner {
        let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        Owner {
            unit: value("unit").unwrap_or_default().to_owned(),
            model: value("model").unwrap_or_default().to_owned(),
            relation: value("relation").and_then(|id| id.parse().ok()),
            cluster: value("cluster").and_then(|id| id.parse().ok()),
            voters: value("voters").and_then(|count| count.parse().ok()),
        }
    }

    /// Whether it is this unit in this model.
    pub fn is(&self, unit: &UnitName, model: &str) -> bool {
        self.unit == unit.to_string() && self.model == model
    }
}

impl fmt::Display for Owner {
    /// The file's text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# Written by the etcd charm: whose data this is.")?;
        write!(f, "unit={}\nmodel={}\n", self.unit, self.model)?;
        if let Some(relation) = &self.relation {
            writeln!(f, "relation={relation}")?;
        }
        if let Some(cluster) = self.cluster {
            writeln!(f, "cluster={cluster}")?;
        }
        match self.voters {
            Some(voters) => writeln!(f, "voters={voters}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_record_can_be_read_back() {
        let owner = Owner {
            unit: "etcd/3".into(),
            model: "0a1b".into(),
            relation: "cluster:3".parse().ok(),
            cluster: Some(ClusterId(0xc1)),
            voters: Some(3),
        };
        assert_eq!(Owner::parse(&owner.to_string()), owner);
        let new = Owner { relation: None, cluster: None, voters: None, ..owner };
        assert_eq!(Owner::parse(&new.to_string()), new);
        assert!(new.is(&"etcd/3".parse().unwrap(), "0a1b"));
        assert!(!new.is(&"etcd/3".parse().unwrap(), "another model"));
        assert_eq!(Owner::parse("voters=many\nnonsense"), Owner::default());
    }
}
