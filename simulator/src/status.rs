//! The output of `status`: the structure of Juju's `status --format json`, filled by the controller and
//! rendered by the command line. Invariant: serialising a [`Status`] gives Juju's document; the one
//! additional key, `integrations`, is removed before a person or a script sees it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::macros::format_description;

/// The whole document.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    pub model: ModelStatus,
    pub machines: BTreeMap<String, MachineStatus>,
    pub applications: BTreeMap<String, ApplicationStatus>,
    #[serde(default, skip_serializing_if = "StorageStatus::is_empty")]
    pub storage: StorageStatus,
    pub controller: ControllerStatus,
    /// Every relation once, for the table of `--relations` (not part of Juju's document).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub integrations: Vec<Integration>,
}

/// A status with its message and age: the value of every `…-status` key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusInfo {
    pub current: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// When the status or message last changed, formatted by [`format_time`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub since: String,
    /// Version of the agent (only in `juju-status`).
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ModelStatus {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub controller: String,
    pub cloud: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub region: String,
    pub version: String,
    pub model_status: StatusInfo,
    pub sla: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MachineStatus {
    /// `pending`, `started`, `down` or `error`.
    pub juju_status: StatusInfo,
    pub hostname: String,
    pub dns_name: String,
    pub ip_addresses: Vec<String>,
    pub instance_id: String,
    pub machine_status: StatusInfo,
    pub base: BaseStatus,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub network_interfaces: BTreeMap<String, InterfaceStatus>,
    #[serde(default)]
    pub constraints: String,
    #[serde(default)]
    pub hardware: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct InterfaceStatus {
    pub ip_addresses: Vec<String>,
    pub mac_address: String,
    pub space: String,
    pub is_up: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseStatus {
    pub name: String,
    pub channel: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ApplicationStatus {
    pub charm: String,
    pub base: BaseStatus,
    pub charm_origin: String,
    pub charm_name: String,
    /// Charm revision, starting at 0 and increased by refreshes.
    pub charm_rev: u32,
    /// Content of the charm's `version` file.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub charm_version: String,
    pub exposed: bool,
    /// `dying` while it is being removed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub life: String,
    /// Set by the leader, or the worst status of the units.
    pub application_status: StatusInfo,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub relations: BTreeMap<String, Vec<RelatedApplication>>,
    /// Principal applications of a subordinate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subordinate_to: Vec<String>,
    /// By unit name; empty for a subordinate (its units are listed below their principals).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub units: BTreeMap<String, UnitStatus>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// Space by endpoint; `""` is the default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub endpoint_bindings: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RelatedApplication {
    pub related_application: String,
    pub interface: String,
    /// `global` or `container`.
    pub scope: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct UnitStatus {
    /// The charm's status, or Juju's if a hook failed.
    pub workload_status: StatusInfo,
    /// `allocating`, `executing`, `idle`, `failed` or `lost`; the message names the running hook.
    pub juju_status: StatusInfo,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leader: bool,
    /// Machine id; empty for a subordinate.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub machine: String,
    /// Like `2379/tcp`, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open_ports: Vec<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub public_address: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub subordinates: BTreeMap<String, UnitStatus>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StorageStatus {
    #[serde(default)]
    pub storage: BTreeMap<String, StorageInstance>,
}

impl StorageStatus {
    fn is_empty(&self) -> bool {
        self.storage.is_empty()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StorageInstance {
    /// `block` or `filesystem`.
    pub kind: String,
    /// `alive` or `dying`.
    pub life: String,
    /// `pending`, `attached`, `detached`.
    pub status: StatusInfo,
    pub persistent: bool,
    /// Size in MiB.
    pub size: u64,
    pub pool: String,
    #[serde(default)]
    pub attachments: StorageAttachments,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StorageAttachments {
    #[serde(default)]
    pub units: BTreeMap<String, StorageAttachment>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StorageAttachment {
    pub machine: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub location: String,
    pub life: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerStatus {
    pub timestamp: String,
}

/// One relation, as a row of `status --relations`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Integration {
    /// `application:endpoint` of the provider (or of the peer).
    pub provider: String,
    pub requirer: String,
    pub interface: String,
    /// `regular`, `peer` or `subordinate`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `dying` while it is being removed, otherwise empty.
    #[serde(default)]
    pub message: String,
}

/// `02 Jan 2006 15:04:05Z`, Juju's time format.
pub fn format_time(unix_ms: u64) -> String {
    let format = format_description!("[day] [month repr:short] [year] [hour]:[minute]:[second]Z");
    at(unix_ms).format(&format).unwrap_or_default()
}

/// `15:04:05Z`, the controller's time in `status`.
pub fn format_clock(unix_ms: u64) -> String {
    at(unix_ms).format(&format_description!("[hour]:[minute]:[second]Z")).unwrap_or_default()
}

/// `2006-01-02 15:04:05Z`, the times of `goal-state`.
pub fn format_goal_time(unix_ms: u64) -> String {
    format_rfc3339(unix_ms).replace('T', " ")
}

/// `2006-01-02T15:04:05Z`, the times of secrets.
pub fn format_rfc3339(unix_ms: u64) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z");
    at(unix_ms).format(&format).unwrap_or_default()
}

fn at(unix_ms: u64) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(unix_ms) * 1_000_000)
        .unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn times_are_written_as_juju_writes_them() {
        assert_eq!(format_time(1_136_214_245_999), "02 Jan 2006 15:04:05Z");
        assert_eq!(format_goal_time(1_136_214_245_999), "2006-01-02 15:04:05Z");
        assert_eq!(format_clock(1_136_214_245_999), "15:04:05Z");
    }

    #[test]
    fn a_unit_serialises_to_jujus_keys() {
        let unit = UnitStatus {
            workload_status: StatusInfo { current: "active".into(), ..StatusInfo::default() },
            juju_status: StatusInfo {
                current: "idle".into(),
                version: "3.6.31".into(),
                ..StatusInfo::default()
            },
            leader: true,
            machine: "0".into(),
            open_ports: vec!["2379/tcp".into()],
            public_address: "10.0.0.2".into(),
            subordinates: BTreeMap::new(),
        };
        assert_eq!(
            serde_json::to_value(unit).unwrap(),
            json!({
                "workload-status": {"current": "active"},
                "juju-status": {"current": "idle", "version": "3.6.31"},
                "leader": true, "machine": "0", "open-ports": ["2379/tcp"], "public-address": "10.0.0.2"
            })
        );
    }
}
