//! Files for the monitoring agent on this machine: present and correct while the agent is related, and
//! removed afterwards. They depend on nothing else, so they are kept up to date whatever state etcd is in.
//!
//! The checks need no key: they read the service, the certificate files, and etcd's listener for metrics and
//! health, which is plain HTTP on loopback. No answer is UNKNOWN, never OK.

use std::collections::BTreeMap;

use etcd_charm_ports::paths::backups::{FOR_NAGIOS, REPORTS};
use etcd_charm_ports::paths::{COMMON, NRPE_COMMANDS, NRPE_PLUGINS, NRPE_SERVICES};

use crate::decide::server::metrics;
use crate::decide::trust::access::expiry;
use crate::decide::{Next, backups};
use crate::options::Options;
use crate::relations::Endpoint;
use crate::relations::nrpe::{Check, host_name, plugin};
use crate::remedy::joined;
use crate::step::Step;
use crate::world::{Checks, Related, World};

/// Writes the files of the Nagios checks while an agent is related, and removes them afterwards.
pub(crate) fn sync_files(w: &World) -> Option<Next> {
    let have = &w.host.checks;
    let wanted = wanted(w)?;
    if have.files == wanted && !have.restart_due {
        return None;
    }
    let remove = have.files.keys().filter(|path| !wanted.contains_key(*path)).cloned().collect();
    Next::unless_failed(w, Step::WriteChecks { write: wanted, remove })
}

/// The check for backups is the last, and is left out without a store.
pub(crate) fn offered(w: &World) -> &'static [Check] {
    &Check::ALL[..Check::ALL.len() - usize::from(!backups::are_expected(w))]
}

/// Every file that should exist, by path; `None` while that is unknown.
fn wanted(w: &World) -> Option<BTreeMap<String, String>> {
    if w.event.is_leaving() {
        return Some(BTreeMap::new());
    }
    match w.related.iter().find(|one| one.endpoint == Endpoint::Nrpe) {
        Some(agent) => Some(files(w, w.options.as_ref().ok()?, agent)),
        None => w.why_unread(Endpoint::Nrpe.name()).is_none().then(BTreeMap::new),
    }
}

fn files(w: &World, options: &Options, agent: &Related) -> BTreeMap<String, String> {
    let Checks { takes_commands, takes_services, .. } = w.host.checks;
    let unit = w.unit.to_string().replace('/', "-");
    let host = agent.said.first().and_then(host_name);
    let host = host.unwrap_or_else(|| format!("{}-{unit}", options.nagios.context));
    let mut files = BTreeMap::new();
    for &check in offered(w) {
        let (name, text) = plugin(check);
        files.insert(format!("{NRPE_PLUGINS}/{name}"), text.to_owned());
        let command = check.command();
        if takes_commands {
            let line = format!("command[{command}]={NRPE_PLUGINS}/{name} {}\n", arguments(w, check));
            files.insert(format!("{NRPE_COMMANDS}/{command}.cfg"), format!("{HEADER}{line}"));
        }
        if takes_services {
            let text = nagios_service(check, &host, &options.nagios.service_groups);
            files.insert(format!("{NRPE_SERVICES}/service__{host}_{command}.cfg"), text);
        }
    }
    files
}

/// NRPE limits the length of a command, so the check names only the clients whose certificates expire first.
const CLIENTS_MAX: usize = 3;
const HEADER: &str = "# Written by the etcd charm; changes are overwritten.\n";

fn arguments(w: &World, check: Check) -> String {
    match check {
        Check::Service => w.host.service_name().to_owned(),
        // Without an address there is no server yet either, and the check says so.
        Check::Alarms => metrics::url(w).unwrap_or_default(),
        Check::Certificates => {
            let files = ["ca", "server", "client"].map(|name| format!("{COMMON}/{name}.crt"));
            let due = expiry::due(w).into_iter().take(CLIENTS_MAX);
            let clients = due.map(|client| format!("client={}:{}", client.name, client.validity.not_after_s));
            joined(files.into_iter().chain(clients), " ")
        }
        Check::Backups => format!("{REPORTS}/{FOR_NAGIOS}"),
    }
}

/// An object definition in Nagios' format.
fn nagios_service(check: Check, host: &str, groups: &str) -> String {
    let (name, command) = (check.short_name(), check.command());
    let description = match check {
        Check::Service => "etcd is running",
        Check::Alarms => "etcd has no alarms",
        Check::Certificates => "etcd's certificates are valid",
        Check::Backups => "etcd is backed up",
    };
    format!(
        "{HEADER}define service {{\n    use active-service\n    host_name {host}\n    \
         service_description {host}[{name}] {description}\n    check_command check_nrpe!{command}\n    \
         servicegroups {groups}\n}}\n"
    )
}

#[cfg(test)]
mod tests;
