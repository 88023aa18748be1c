//! What controllers remember about machines, one JSON file each.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::process::ProcessId;
use crate::machine::{DiskKind, MachineKind, Sending};

/// One machine.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    /// Host name inside.
    pub hostname: String,
    /// Current address.
    pub address: Ipv4Addr,
    /// Its kind.
    #[serde(default)]
    pub kind: MachineKind,
    /// The kind of its disk.
    #[serde(default)]
    pub disk: DiskKind,
    /// The process that it lives and dies with while it is on: the first process of a light machine, the
    /// nspawn process of a full one.
    pub keeper: Option<ProcessId>,
    /// Its interface at the switch, in the holder's network namespace.
    pub port: String,
    /// Whether that interface is plugged in.
    pub connected: bool,
    /// What happens to the packets it sends.
    #[serde(default)]
    pub sending: Sending,
    /// The requested limit, in KiB.
    pub free_kib: Option<u64>,
    /// Block devices by name, each with its loop device (`/dev/loop3`).
    pub blocks: BTreeMap<String, PathBuf>,
}
