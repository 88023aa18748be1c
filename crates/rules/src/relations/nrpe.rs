//! Endpoint `nrpe-external-master`: the checks that the monitoring agent on this machine offers to Nagios.
//!
//! The unit's databag names them; the commands themselves are files on the machine, which both charms share.
//! Checks that the Python charm had keep their short names.

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::paths::{NRPE_COMMANDS, NRPE_PLUGINS};
use etcd_charm_ports::yaml;
use serde_json::{Map, Value, json};

use super::description::{Description, Part, Role};
use super::{Changes, is_plain};

pub(super) const ENDPOINT: Description = Description {
    name: "nrpe-external-master",
    role: Role::Provides,
    reads: &[Part::TheirUnits],
    credentials: None,
};

/// A check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    /// The service is running.
    Service,
    /// etcd has no alarms.
    Alarms,
    /// The certificates do not expire soon.
    Certificates,
    /// The backups are recent, and can be restored.
    Backups,
}

impl Check {
    /// All of them.
    pub const ALL: [Check; 4] = [Check::Service, Check::Alarms, Check::Certificates, Check::Backups];

    /// The name that Nagios shows and that files use.
    pub fn short_name(self) -> &'static str {
        match self {
            Check::Service => "snap.etcd.etcd",
            Check::Alarms => "etcd-alarms",
            Check::Certificates => "etcd-certificates",
            Check::Backups => "etcd-backups",
        }
    }

    /// NRPE's name of the command.
    pub fn command(self) -> String {
        format!("check_{}", self.short_name())
    }
}

/// This machine's name in Nagios, from the agent's databag.
pub fn host_name(bag: &Databag) -> Option<String> {
    bag.get("nagios_hostname").filter(|name| !name.is_empty() && is_plain(name)).cloned()
}

/// To this unit's databag. Checks in `published` that are not this charm's stay.
pub fn publish(published: &Databag, offered: &[Check]) -> Changes {
    let known = published.get("monitors").and_then(|text| yaml::from_str::<Value>(text).ok());
    let nested = known.as_ref().and_then(|known| known.pointer("/monitors/remote/nrpe")?.as_object());
    let mut checks: Map<String, Value> = nested.cloned().unwrap_or_default();
    checks.retain(|name, _| !Check::ALL.iter().any(|check| check.short_name() == name));
    for check in offered {
        checks.insert(check.short_name().to_owned(), json!({ "command": check.command() }));
    }
    let monitors = json!({ "monitors": { "remote": { "nrpe": checks } } });
    // A tree of text can always be written as YAML; otherwise nothing is published.
    let text = yaml::to_string(&monitors).unwrap_or_default();
    Changes::from([("monitors".to_owned(), Some(text)), ("primary".to_owned(), Some("False".to_owned()))])
}

/// A check's plugin: file name and content.
pub fn plugin(check: Check) -> (&'static str, &'static str) {
    match check {
        Check::Service => ("check_etcd_service", include_str!("../../../../templates/check_etcd_service")),
        Check::Alarms => ("check_etcd_alarms", include_str!("../../../../templates/check_etcd_alarms")),
        Check::Backups => ("check_etcd_backups", include_str!("../../../../templates/check_etcd_backups")),
        Check::Certificates => {
            ("check_etcd_certificates", include_str!("../../../../templates/check_etcd_certificates"))
        }
    }
}

/// Whether this charm writes files with this name to [`NRPE_PLUGINS`], [`NRPE_COMMANDS`] or the agent's
/// directory of services: other files are never touched.
pub fn is_own_file(directory: &str, file: &str) -> bool {
    Check::ALL.into_iter().any(|check| match directory {
        NRPE_PLUGINS => file == plugin(check).0,
        NRPE_COMMANDS => file == format!("{}.cfg", check.command()),
        _ => file.starts_with("service__") && file.ends_with(&format!("_{}.cfg", check.command())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_checks_are_published_and_foreign_ones_stay() {
        let strange =
            "monitors:\n  remote:\n    nrpe:\n      disk: {command: check_disk, max_check_attempts: 3}\n";
        let published = Databag::from([("monitors".to_owned(), strange.to_owned())]);
        let told = publish(&published, &Check::ALL[..3]);
        let monitors: Value = yaml::from_str(told["monitors"].as_deref().unwrap()).unwrap();
        let checks = monitors.pointer("/monitors/remote/nrpe").unwrap();
        assert_eq!(checks["snap.etcd.etcd"]["command"], "check_snap.etcd.etcd");
        assert_eq!(checks["etcd-alarms"]["command"], "check_etcd-alarms");
        assert_eq!(checks["etcd-certificates"]["command"], "check_etcd-certificates");
        assert_eq!(checks["disk"]["max_check_attempts"], 3);
        assert_eq!(told["primary"].as_deref(), Some("False"));
        let again: Databag = told.clone().into_iter().filter_map(|(key, text)| Some((key, text?))).collect();
        assert_eq!(publish(&again, &Check::ALL[..3]), told, "saying it again changes nothing");
    }

    #[test]
    fn unreadable_checks_are_replaced() {
        let published = Databag::from([("monitors".to_owned(), "[".to_owned())]);
        assert!(
            publish(&published, &Check::ALL[..3])["monitors"]
                .as_deref()
                .unwrap()
                .contains("check_etcd-alarms")
        );
        let agent = Databag::from([("nagios_hostname".to_owned(), String::new())]);
        assert_eq!(host_name(&agent), None);
    }
}
