//! Model options.

use clap::ValueEnum as _;

use super::Model;
use crate::duration::parse_duration_ms;
use crate::machine::{DiskKind, MachineKind};

impl Model {
    /// A model option that holds a duration, in ms.
    pub fn duration_setting(&self, name: &str) -> Option<u64> {
        self.config.get(name).and_then(|text| parse_duration_ms(text))
    }

    /// A model option that is on unless set to `false`.
    pub fn is_enabled(&self, name: &str) -> bool {
        self.config.get(name).is_none_or(|text| text != "false")
    }

    /// The kind of machine for units of new applications, from the option `machines`.
    pub fn machines(&self) -> Result<MachineKind, String> {
        match self.setting(MACHINES) {
            "" => Ok(MachineKind::default()),
            text => parse_machines(text),
        }
    }

    /// The kind of disk for new machines, from the option `disks`, which was checked when it was set.
    pub fn disks(&self) -> DiskKind {
        parse_disks(self.setting(DISKS)).unwrap_or_default()
    }

    /// A model option as text; empty if not set.
    pub fn setting(&self, name: &str) -> &str {
        self.config.get(name).map_or("", String::as_str)
    }
}

/// The model option that selects the kind of machine for new applications.
pub const MACHINES: &str = "machines";

/// Parses `light` or `full`.
pub fn parse_machines(text: &str) -> Result<MachineKind, String> {
    MachineKind::from_str(text, false).map_err(|_| format!("{MACHINES} must be light or full, not {text:?}"))
}

/// The model option that selects the kind of disk for new machines.
pub const DISKS: &str = "disks";

/// Parses `memory` or `ext4`.
pub fn parse_disks(text: &str) -> Result<DiskKind, String> {
    DiskKind::from_str(text, false).map_err(|_| format!("{DISKS} must be memory or ext4, not {text:?}"))
}
