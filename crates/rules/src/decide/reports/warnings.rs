//! The warnings that a healthy unit adds to its status.

use etcd_charm_ports::etcd::{NEWEST_TESTED, quota_bytes};

use super::{checkup, ignored_options};
use crate::decide::backups;
use crate::decide::backups::notices;
use crate::decide::data::{inherited, kept, storage};
use crate::decide::members::{healing, paused};
use crate::decide::server::{defragmentation, new_peer_address, no_space};
use crate::decide::services::{monitor, monitoring};
use crate::decide::trust::certificates::client_certificates;
use crate::decide::trust::{access, ca_schedule, certificates};
use crate::reason::Warning;
use crate::world::limits::{CERTIFICATE_WARNING_DAYS, FILLING_PERCENT};
use crate::world::{Etcd, Host, OwnServer, World};

/// How a warning is found.
enum Check {
    /// The machine alone shows the warning, so the fast path looks for it too.
    Machine(fn(&Host) -> Option<Warning>),
    /// The fast path looks for a `sign` on the machine or in its etcd, at a Unix time. The wording needs a full check.
    MachineSign { sign: fn(&Host, &Etcd, u64) -> bool, warning: fn(&World) -> Option<Warning> },
    /// Only a full check finds the warning, so its cause must come with a hook or with timed work.
    Full(fn(&World) -> Option<Warning>),
    /// A full check finds any number of warnings of one kind.
    FullList(fn(&World) -> Vec<Warning>),
}

/// All checks in order of urgency, because the table of `juju status` may show only the first warning.
const CHECKS: &[Check] = &[
    // etcd may soon stop serving.
    Check::Machine(disk_filling),
    Check::MachineSign { sign: |host, etcd, _| filling(host, etcd).is_some(), warning: near_quota },
    Check::Full(missing_compaction),
    Check::Machine(crashing),
    Check::Full(new_peer_address::note),
    Check::Full(paused::note),
    Check::Full(in_maintenance),
    // Data or clients are at risk.
    Check::MachineSign { sign: notices::is_reported, warning: notices::lost_writes },
    Check::Full(backups::note),
    Check::MachineSign { sign: notices::is_reported, warning: notices::lower_retention },
    Check::Full(notices::store_removed),
    Check::Full(backups::encryption::note),
    Check::Full(access::admission::refused),
    Check::Full(access::note),
    Check::Full(access::progress::note),
    Check::MachineSign {
        sign: |host, _, now_s| certificates_need_a_look(host, now_s),
        warning: |w| certificates::notice::note(w).or_else(|| ending(&w.host, w.now_s)),
    },
    Check::Full(certificates::extra_names::note),
    Check::Full(certificates::related_authority::note),
    Check::Full(expiring_client),
    Check::Full(healing::note),
    Check::Machine(damaged_rollback_record),
    Check::Full(no_space::note),
    Check::Full(access::migration::note),
    // Something does not work as configured.
    Check::Full(client_certificates::refused),
    Check::Full(monitor::note),
    Check::Full(monitoring::refused),
    Check::Full(defragmentation::note),
    Check::Full(defragmentation::missing_nftables),
    Check::Full(spent_window),
    Check::Full(storage::growth::note),
    Check::Machine(inherited::note),
    Check::FullList(unread_relations),
    // These warnings can last for months, and must not hide a new one.
    Check::Full(access::admission::leak),
    Check::Full(ca_schedule::note),
    Check::Full(untested_version),
    Check::Machine(kept::note),
    Check::Full(plain_http),
    Check::Full(debug_logging),
    Check::Full(storage::stays_note),
    Check::FullList(ignored_options::all),
];

/// All warnings, the most urgent first.
pub fn all(w: &World) -> Vec<Warning> {
    let mut all = Vec::new();
    for check in CHECKS {
        match check {
            Check::Machine(warning) => all.extend(warning(&w.host)),
            Check::MachineSign { warning, .. } | Check::Full(warning) => all.extend(warning(w)),
            Check::FullList(warnings) => all.extend(warnings(w)),
        }
    }
    all
}

/// The positions in [`CHECKS`] of the warnings for which the machine or its etcd shows a cause.
pub(crate) fn on_machine(host: &Host, etcd: &Etcd, now_s: u64) -> impl Iterator<Item = usize> {
    (0..CHECKS.len()).filter(move |position| match &CHECKS[*position] {
        Check::Machine(warning) => warning(host).is_some(),
        Check::MachineSign { sign, .. } => sign(host, etcd, now_s),
        Check::Full(_) | Check::FullList(_) => false,
    })
}

fn missing_compaction(w: &World) -> Option<Warning> {
    let is_filling = matches!(near_quota(w), Some(Warning::Filling { .. }));
    (is_filling && !w.has_chosen_compaction()).then_some(Warning::NoAutoCompaction)
}

fn in_maintenance(w: &World) -> Option<Warning> {
    defragmentation::unit_in_maintenance(w).map(|unit| Warning::InMaintenance { unit: unit.to_string() })
}

fn unread_relations(w: &World) -> Vec<Warning> {
    w.unread.iter().map(|unread| Warning::RelationUnread { unread: unread.clone() }).collect()
}

fn damaged_rollback_record(host: &Host) -> Option<Warning> {
    host.server.is_change_damaged.then_some(Warning::RollbackRecordDamaged)
}

fn plain_http(w: &World) -> Option<Warning> {
    w.options.as_ref().ok()?.bind_with_insecure_http.then_some(Warning::PlainHttp)
}

/// The warning about a database that still accepts writes, with the gentlest remedy that frees enough space.
pub(super) fn near_quota(w: &World) -> Option<Warning> {
    if w.etcd.is_full() {
        return None;
    }
    let percent = filling(&w.host, &w.etcd)?;
    let own = w.own_status()?;
    // Reclaiming a quarter of the file ends the warning, however close to the quota the file is.
    if own.db_in_use_bytes > own.db_size_bytes / 4 * 3 {
        return Some(Warning::Filling { percent });
    }
    Some(Warning::Fragmented { percent })
}

/// The configuration file shows the level, whichever option has set it.
fn debug_logging(w: &World) -> Option<Warning> {
    (w.host.valid_config()?.log_level.as_deref() == Some("debug")).then_some(Warning::DebugLogging)
}

/// The warning about named clients whose certificates need renewal.
pub fn expiring_client(w: &World) -> Option<Warning> {
    let first = access::expiry::due(w).first()?.describe(w.now_s);
    Some(Warning::ClientExpiring { first, finding: checkup::client_certificates(w)?.to_string() })
}

/// Such an option was valid once, so it must not block the unit merely because time has passed.
fn spent_window(w: &World) -> Option<Warning> {
    let options = w.options.as_ref().ok()?;
    let all = [("upgrade_window", &options.upgrade_window), ("defrag_window", &options.defrag_window)];
    let (option, _) =
        all.into_iter().find(|(_, times)| times.as_ref().is_some_and(|it| it.window_s(w.now_s).is_none()))?;
    Some(Warning::WindowSpent { option: option.to_owned() })
}

fn untested_version(w: &World) -> Option<Warning> {
    let minor = w.own_status()?.version.minor_version();
    (minor > NEWEST_TESTED).then_some(Warning::Untested { minor })
}

/// How full this unit's database is, in percent of the running server's quota, if that is worth reporting.
pub fn filling(host: &Host, etcd: &Etcd) -> Option<u64> {
    let OwnServer::Answering(status) = &etcd.own_server else { return None };
    let config = host.valid_config()?;
    let quota = quota_bytes(config.quota_backend_bytes);
    let percent = u64::try_from(status.db_size_bytes).ok()?.saturating_mul(100) / quota;
    (percent >= FILLING_PERCENT).then_some(percent)
}

/// The warning about the first of the member's disks that has less than its reserve.
pub fn disk_filling(host: &Host) -> Option<Warning> {
    let room = &host.disk.room;
    let (disk, left) = room.disks().into_iter().find_map(|disk| Some((disk, disk.remainder()?)))?;
    let holds_log = room.log_free.is_none() || disk.role == "wal";
    if holds_log && room.has_long_log() && disk.free.bytes < disk.reserve_bytes() {
        return Some(Warning::WalFillsDisk { left, role: disk.role, mib: room.log_bytes >> 20 });
    }
    Some(Warning::DiskFilling { left, role: disk.role })
}

/// The warning about a server that keeps exiting between hooks.
pub fn crashing(host: &Host) -> Option<Warning> {
    let lifetime = &host.server.lifetime;
    if !lifetime.has_recent_crashes() {
        return None;
    }
    let how = lifetime.last_exit.as_ref().map(|exit| format!(", {exit}")).unwrap_or_default();
    Some(Warning::Crashing { count: lifetime.restarts, how, service: host.service_name() })
}

/// An early warning: certificates that are being renewed never get this close.
fn ending(host: &Host, now_s: u64) -> Option<Warning> {
    let own = host.tls.certificates.as_ref()?;
    let days = own.days_left(now_s, |one| one.role.is_ca() || one.is_overdue(now_s))?;
    let when = if days < 0 { "have expired".to_owned() } else { format!("expire in {days} days") };
    (days < CERTIFICATE_WARNING_DAYS).then_some(Warning::Expiring { when })
}

/// Whether the regular check has to inspect the certificates: they expire soon, or they are due and this unit
/// requests them itself.
pub(crate) fn certificates_need_a_look(host: &Host, now_s: u64) -> bool {
    let (Some(certificates), Some(files)) = (&host.tls.certificates, &host.tls.credentials) else {
        return false;
    };
    // The server's certificate answers a request of this unit, or a renewal is in progress: a run that was
    // killed may have created the request without publishing it.
    let answers = host.tls.request.as_ref().is_some_and(|own| own.key.trim() == files.server_key.trim());
    let is_renewed = host.tls.request.as_ref().is_some_and(|own| own.made_s >= certificates.due_s);
    ending(host, now_s).is_some() || (certificates.due_s <= now_s && (answers || is_renewed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{set_lifetime, settled, three};
    use crate::world::lifetimes::Role;

    #[test]
    fn near_the_quota_a_fragmented_file_is_defragmented_without_delaying_clients() {
        let advice = |in_use_mib: i64| {
            let mut w = settled(0, &three());
            let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!() };
            own.db_size_bytes = 1800 << 20;
            own.db_in_use_bytes = in_use_mib << 20;
            near_quota(&w).unwrap()
        };
        assert_eq!(advice(20), Warning::Fragmented { percent: 87 });
        assert_eq!(advice(1700), Warning::Filling { percent: 87 });
    }

    #[test]
    fn only_a_newer_minor_version_than_the_tested_ones_gets_a_warning() {
        let running = |minor| {
            let mut w = settled(0, &three());
            let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!() };
            own.version = format!("{minor}.99").parse().unwrap();
            all(&w)
        };
        let minor = NEWEST_TESTED.next();
        assert_eq!(running(NEWEST_TESTED), []);
        assert_eq!(running(minor), [Warning::Untested { minor }]);
    }

    #[test]
    fn an_expired_certificate_has_no_days_left() {
        let mut w = settled(0, &three());
        set_lifetime(&mut w, Role::Ca, -900 * 86_400..-193 * 86_400);
        let warning = ending(&w.host, w.now_s).unwrap().to_string();
        assert!(warning.starts_with("certificates have expired: "), "{warning}");
        let status = certificates::not_renewed(&w).unwrap().to_string();
        assert!(status.starts_with("Certificates have expired and "), "{status}");
    }
}
