//! The results of the `health` action about this unit: its certificates, disks, backups and access settings.

use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::{clock, etcd, host, times};
use etcd_charm_rules::decide::reports::{checkup, status, warnings};
use etcd_charm_rules::decide::trust::access::expiry;
use etcd_charm_rules::relations::port_trust::Anchor;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::backups::{BackupReport, Figures};

use super::section::{Concern, Section};
use crate::actions::backups::NoStore;
use crate::actions::report::{Results, grouped};
use crate::observe::{self, Local};

/// The results that need no answer from Juju.
pub(super) async fn of_machine(look: &Local, unit: &UnitName) -> Section {
    let mut results = Results::new();
    let certificates = look.host.tls.certificates.as_ref();
    if let Some(days) = certificates.and_then(|own| own.days_left(clock::now_s(), |_| true)) {
        results.insert("certificates.days-left".to_owned(), days.to_string());
    }
    if !look.host.disk.kept.copies.is_empty() {
        results.insert("old-data.copies".to_owned(), look.host.disk.kept.paths());
        results.insert("old-data.mib".to_owned(), look.host.disk.kept.mib().to_string());
    }
    results.extend(offer(look).map(|advice| ("offered".to_owned(), advice)));
    results.extend(reduced_sandbox(look).map(|words| ("sandbox".to_owned(), words)));
    results.extend(grouped("exits", exits(look).await));
    results.extend(room(look));
    results.extend(grouped("backups", backups(look, unit)));
    results.extend(grouped("access", access(look)));
    Section::of(results)
        .warn("exits", warnings::crashing(&look.host).map(Concern::Status))
        .warn("room", warnings::disk_filling(&look.host).map(Concern::Status))
}

/// The results that depend on the options and the peer relation.
pub(super) fn of_world(world: &World) -> Section {
    let mut results = grouped("certificates", named_certificates(world));
    results.insert("wal.mib".to_owned(), (world.host.disk.room.log_bytes >> 20).to_string());
    results.extend(status::crash_advice(world).map(|advice| ("status.advice".to_owned(), advice)));
    Section::of(results)
        .warn("certificates", warnings::expiring_client(world).map(Concern::Status))
        .warn("wal", checkup::large_wal(world).map(Concern::LargeWal))
}

/// The limits of `client_access=by_role`, or that it is not set.
pub(super) fn by_role(world: Option<&World>) -> String {
    let Some(world) = world else { return "unknown: cannot query Juju".to_owned() };
    let Ok(options) = &world.options else { return "unknown: an option is invalid".to_owned() };
    if !options.access.by_role {
        return "not in use".to_owned();
    }
    let mut note =
        "with client_access=by_role, clients of the JSON gateway, such as Patroni, must log in with a \
        password"
            .to_owned();
    if world.etcd.versions.values().any(etcd::leaks_prefixes) {
        note += "; on this version of etcd, a client restricted to key prefixes can still watch other keys";
    }
    note
}

/// When the named clients' certificates expire.
fn named_certificates(world: &World) -> Vec<(&'static str, String)> {
    let mut certificates = expiry::all(world);
    certificates.retain(|certificate| !expiry::is_abandoned(&certificate.validity, world.now_s));
    if certificates.is_empty() {
        return Vec::new();
    }
    let lines = Vec::from_iter(certificates.iter().map(|certificate| certificate.describe(world.now_s)));
    vec![("clients", lines.join("\n"))]
}

/// How often systemd has restarted this unit's server since it was last started on purpose.
async fn exits(look: &Local) -> Vec<(&'static str, String)> {
    let count = look.host.server.lifetime.restarts;
    if count == 0 {
        return Vec::new();
    }
    let last = observe::last_exit().await.map_or("unknown".to_owned(), |exit| exit.to_string());
    vec![("count", count.to_string()), ("last", last)]
}

/// What is left on this unit's disks. A shortage does not fail the action, since the member still serves.
fn room(look: &Local) -> Results {
    let mut results = Results::new();
    for disk in look.host.disk.room.disks() {
        results.insert(format!("room.{}.free-mib", disk.role), (disk.free.bytes >> 20).to_string());
        if let Some(inodes) = disk.free_inodes() {
            results.insert(format!("room.{}.free-inodes", disk.role), inodes.to_string());
        }
    }
    results
}

/// Their trouble does not fail the action, which is about the cluster.
fn backups(look: &Local, unit: &UnitName) -> Vec<(&'static str, String)> {
    let Some(service) = &look.host.daemons.backups else {
        return vec![("state", format!("there are no backups: {}", NoStore(unit.clone())))];
    };
    let now_s = clock::now_s();
    let state =
        if service.is_well(now_s) { "ok" } else { "starting: the backup store is not yet confirmed to work" };
    let mut all = vec![("state", service.trouble(now_s).map_or(state.to_owned(), |it| it.to_string()))];
    all.extend(service.settings.as_ref().map(|settings| ("store", settings.location.to_string())));
    if let Some(BackupReport { last_backup, log, last_drill, .. }) = service.report.clone() {
        all.extend([("last-backup", last_backup), ("log", log), ("last-drill", last_drill)]);
    }
    if let Some(report) = service.report.as_ref().filter(|report| report.is_fresh(now_s)) {
        all.extend(backup_values(&report.figures));
    }
    all
}

/// The figures for scripts. An unknown one is omitted.
fn backup_values(figures: &Figures) -> impl Iterator<Item = (&'static str, String)> {
    let all = [
        ("last-backup-time", figures.backup_s.map(times::rfc_3339)),
        ("last-drill-time", figures.drill.map(|(at_s, _)| times::rfc_3339(at_s))),
        ("last-drill-passed", figures.drill.map(|(_, has_passed)| has_passed.to_string())),
        ("log-lag-seconds", figures.is_lag_known.then(|| figures.behind_s.to_string())),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key, value?)))
}

/// Whom this unit's ports trust.
fn access(look: &Local) -> impl Iterator<Item = (&'static str, String)> {
    let has_server_ca = |server_ca| look.host.tls.port_trust.admits(&server_ca);
    let own = if look.host.server.restart_due.is_some() {
        "own authority, after the pending restart"
    } else {
        "own authority"
    };
    let trusts = |server_ca| {
        if has_server_ca(server_ca) { "own authority and the server CA" } else { own }
    };
    let advice =
        "anyone with a certificate from the server CA can connect; set client_authority=own to prevent that";
    let all = [
        ("peer-port", Some(trusts(Anchor::ServerCaForMembers).to_owned())),
        ("client-port", Some(trusts(Anchor::ServerCaForClients).to_owned())),
        ("advice", has_server_ca(Anchor::ServerCaForClients).then(|| advice.to_owned())),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key, value?)))
}

/// What was newer than the installed snap at the last daily check.
fn offer(look: &Local) -> Option<String> {
    let snap = look.host.installed_snap().filter(|_| look.host.software.releases.current.is_none())?;
    look.host.software.store_check.as_ref()?.advice(snap)
}

/// Only a release has a sandbox of the charm's.
fn reduced_sandbox(look: &Local) -> Option<String> {
    look.host.software.releases.current.as_ref()?;
    match host::sandbox::left_out(&host::release_service()) {
        Ok(names) if names.is_empty() => None,
        Ok(names) => {
            Some(format!("reduced, because this unit's machine does not support {}", names.join(", ")))
        }
        Err(error) => Some(format!("unknown: {error:#}")),
    }
}
