//! The charm's own metrics, in Prometheus' text format. Ages are computed for each request, so they keep growing
//! when the backup service has stopped reporting. What is unknown has no series.

use std::collections::BTreeMap;

use etcd_charm_ports::clock;
use etcd_charm_ports::host::record;
use etcd_charm_ports::paths::COMMON;
use etcd_charm_ports::paths::backups::{REPORT, REPORTS};
use etcd_charm_ports::tls::{self, Bundle, Validity};
use etcd_charm_rules::decide::trust::access::expiry;
use etcd_charm_rules::world::backups::BackupReport;
use etcd_charm_rules::world::lifetimes::{self, CertificateLifetime, Role};
use etcd_charm_rules::world::reserve::MemberDisk;

use super::health;
use crate::observe;

/// What the metrics are made of.
struct Facts {
    has_store: bool,
    report: Option<BackupReport>,
    /// The certificates in use, each with its label.
    certificates: Vec<(String, Validity)>,
}

/// What only hooks know, and pass to the service in its arguments.
#[derive(Debug, Clone, Default)]
pub(super) struct Settings {
    /// The operator has asked for backups, whether or not their service could be set up.
    pub has_store: bool,
    /// When the charm next replaces one of its CAs (Unix time, in seconds).
    pub ca_change_s: Option<u64>,
    /// The lifetime of the shared client certificate, while a port accepts it.
    pub shared: Option<Validity>,
    /// The lifetimes of the named clients' certificates, by name.
    pub clients: BTreeMap<String, Validity>,
    /// No majority has confirmed this member's data in the last comparison.
    pub has_diverged: bool,
    /// Where etcd serves its own metrics to this machine.
    pub etcd_url: Option<String>,
}

/// The text of all metrics at this moment.
pub(super) fn now(settings: Settings) -> String {
    let Settings { has_store, ca_change_s, shared, clients, has_diverged, .. } = settings;
    let text = |name| record::text(format!("{COMMON}/{name}.crt")).ok().flatten().unwrap_or_default();
    let trusted = Bundle::parse(&text("ca")).unwrap_or_default();
    let mut in_use =
        lifetimes::in_use(&trusted, &[(Role::Server, &text("server")), (Role::Client, &text("client"))]);
    in_use.extend(shared.map(|validity| CertificateLifetime { role: Role::Shared, validity }));
    let clients = clients.into_iter().filter(|(_, life)| !expiry::is_abandoned(life, clock::now_s()));
    let clients = clients.map(|(name, life)| (format!("client:{name}"), life));
    let facts = Facts {
        has_store,
        report: record::read(&format!("{REPORTS}/{REPORT}")).ok().flatten(),
        certificates: first_to_expire(in_use).into_iter().chain(clients).collect(),
    };
    let healthy = gauge(
        "member_healthy",
        "Whether etcd reports this member as healthy.",
        health::latest().map(u64::from),
    );
    let days = ca_change_s.map(|at_s| at_s.saturating_sub(clock::now_s()) / 86_400);
    let ca_change = gauge("ca_change_days_left", "Whole days until the charm rotates a CA.", days);
    let diverged = gauge(
        "member_diverged",
        "Whether this member's data was found to have diverged.",
        Some(has_diverged.into()),
    );
    healthy.unwrap_or_default()
        + &diverged.unwrap_or_default()
        + &ca_change.unwrap_or_default()
        + &observe::configured_room().map(|room| disks(&room.disks())).unwrap_or_default()
        + &backups(&facts, clock::now_s())
        + &certificates(&facts, tls::seconds(clock::now_s()))
}

/// For each label, the certificate that expires first. All CAs share one label.
fn first_to_expire(mut all: Vec<CertificateLifetime>) -> BTreeMap<String, Validity> {
    all.sort_by_key(|one| one.validity.not_after_s);
    let mut first = BTreeMap::new();
    for CertificateLifetime { role, validity } in all {
        first.entry(role.to_string()).or_insert(validity);
    }
    first
}

fn head(name: &str, help: &str) -> String {
    format!("# HELP etcd_charm_{name} {help}\n# TYPE etcd_charm_{name} gauge\n")
}

/// The text of one gauge; `None` if its value is unknown.
fn gauge(name: &str, help: &str, value: Option<u64>) -> Option<String> {
    Some(format!("{}etcd_charm_{name} {}\n", head(name, help), value?))
}

fn disks(disks: &[MemberDisk]) -> String {
    let gauge = |name: &str, help: &str, value: fn(&MemberDisk) -> Option<u64>| {
        let series = |disk: &MemberDisk| {
            Some(format!("etcd_charm_{name}{{disk=\"{}\"}} {}\n", disk.role, value(disk)?))
        };
        head(name, help) + &disks.iter().filter_map(series).collect::<String>()
    };
    gauge("disk_free_bytes", "Free bytes on a disk that etcd uses.", |disk| Some(disk.free.bytes))
        + &gauge("disk_reserve_bytes", "Bytes that should stay free.", |disk| Some(disk.reserve_bytes()))
        + &gauge("disk_free_inodes", "Free inodes on a disk that etcd uses.", MemberDisk::free_inodes)
        + &gauge("disk_reserve_inodes", "Inodes that should stay free.", MemberDisk::reserve_inodes)
}

fn backups(facts: &Facts, now_s: u64) -> String {
    let report = facts.report.as_ref().filter(|_| facts.has_store);
    let figures = report.map(|report| &report.figures);
    let (since, drill) = (|at_s: u64| now_s.saturating_sub(at_s), figures.and_then(|it| it.drill));
    let is_up = facts.has_store.then(|| report.is_some_and(|it| it.is_fresh(now_s)));
    let all = [
        ("backups_configured", "Whether a backup store is configured.", Some(facts.has_store.into())),
        ("backup_service_up", "Whether the backup service has reported recently.", is_up.map(u64::from)),
        (
            "backups_failing",
            "Whether the backup service reports a problem.",
            report.map(|it| (it.trouble.is_some() || it.lost_writes.is_some()).into()),
        ),
        (
            "backups_lost",
            "Whether the backup store has lost all backups.",
            figures.map(|it| it.is_lost.into()),
        ),
        (
            "backup_age_seconds",
            "Age of the last good full backup.",
            figures.and_then(|it| it.backup_s).map(since),
        ),
        (
            "backup_overdue_seconds",
            "Seconds by which the next full backup is overdue.",
            figures.and_then(|it| it.due_s).map(since),
        ),
        (
            "backup_log_lag_seconds",
            "How far the change log in the backup store lags behind the cluster.",
            figures.map(|it| it.behind_s),
        ),
        ("drill_age_seconds", "Age of the last restore drill.", drill.map(|(at_s, _)| since(at_s))),
        (
            "drill_passed",
            "Whether the last restore drill passed.",
            drill.map(|(_, has_passed)| has_passed.into()),
        ),
    ];
    all.into_iter().filter_map(|(name, help, value)| gauge(name, help, value)).collect()
}

fn certificates(facts: &Facts, now_s: i64) -> String {
    let gauge = |name: &str, help: &str, unit_s: fn(&Validity) -> i64| {
        let series = facts.certificates.iter().map(|(file, one)| {
            let left = one.not_after_s.saturating_sub(now_s) as f64 / unit_s(one).max(1) as f64;
            format!("etcd_charm_{name}{{certificate=\"{file}\"}} {left:.4}\n")
        });
        head(name, help) + &series.collect::<String>()
    };
    let life_s = |one: &Validity| one.not_after_s.saturating_sub(one.not_before_s);
    gauge("certificate_days_left", "Days until a certificate in use expires.", |_| 86_400)
        + &gauge(
            "certificate_life_left_ratio",
            "The fraction of a certificate's lifetime that remains.",
            life_s,
        )
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::first_hook;
    use etcd_charm_rules::world::backups::{Figures, LostWrites};

    use super::*;

    fn series(text: &str) -> Vec<&str> {
        text.lines().filter_map(|line| line.strip_prefix("etcd_charm_")).collect()
    }

    #[test]
    fn ages_grow_while_the_backup_service_is_silent() {
        let figures = Figures {
            is_lag_known: true,
            backup_s: Some(900),
            due_s: Some(1500),
            behind_s: 3,
            is_lost: true,
            drill: Some((800, true)),
        };
        let report = Some(BackupReport { at_s: 1000, figures, ..BackupReport::default() });
        let mut facts = Facts { has_store: true, report, certificates: vec![] };
        let expected = "backups_configured 1,backup_service_up 0,backups_failing 0,backups_lost 1,\
                        backup_age_seconds 1100,\
                        backup_overdue_seconds 500,backup_log_lag_seconds 3,drill_age_seconds 1200,drill_passed 1";
        assert_eq!(series(&backups(&facts, 2000)).join(","), expected);
        assert!(series(&backups(&facts, 1001)).contains(&"backup_service_up 1"));
        facts.report.as_mut().unwrap().lost_writes =
            Some(LostWrites { from: 9, to: 5, restore_parameters: String::new() });
        assert!(series(&backups(&facts, 1001)).contains(&"backups_failing 1"));
        facts.has_store = false;
        assert_eq!(series(&backups(&facts, 2000)), ["backups_configured 0"]);
    }

    #[test]
    fn what_is_left_of_a_certificate_is_told_in_days_and_as_a_part() {
        let one = Validity { not_before_s: 0, not_after_s: 10 * 86_400 };
        let facts = Facts { has_store: false, report: None, certificates: vec![("server".into(), one)] };
        let expected = [
            "certificate_days_left{certificate=\"server\"} 2.0000",
            "certificate_life_left_ratio{certificate=\"server\"} 0.2000",
        ];
        assert_eq!(series(&certificates(&facts, 8 * 86_400)), expected);
    }

    #[test]
    fn the_ca_label_shows_the_ca_of_the_chain_that_expires_first() {
        let until = |not_after_s| Validity { not_before_s: 0, not_after_s };
        let all = [(Role::Ca, 900), (Role::Intermediate, 5), (Role::Server, 365)];
        let all = all.map(|(role, end_s)| CertificateLifetime { role, validity: until(end_s) });
        assert_eq!(
            first_to_expire(all.into()),
            [("ca".into(), until(5)), ("server".into(), until(365))].into()
        );
    }

    #[test]
    fn a_disk_shows_what_is_free_and_what_should_be() {
        let expected = [
            "disk_free_bytes{disk=\"data\"} 53687091200",
            "disk_reserve_bytes{disk=\"data\"} 5368709120",
            "disk_free_inodes{disk=\"data\"} 500000",
            "disk_reserve_inodes{disk=\"data\"} 50000",
        ];
        assert_eq!(series(&disks(&first_hook(0).host.disk.room.disks())), expected);
    }
}
