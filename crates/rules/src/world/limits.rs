//! The limits of health. The status, the action `health`, Nagios, the metrics and the alerts each judge by themselves,
//! so that each works while another is dead, but all by these numbers.

/// A database is filling from this percentage of its quota on.
pub const FILLING_PERCENT: u64 = 80;
/// A disk is filling once less than this percentage of its bytes or inodes is free.
pub const DISK_RESERVE_PERCENT: u64 = 5;
/// On a large disk this many free bytes make up for that percentage.
pub const DISK_RESERVE_BYTES_MAX: u64 = 5 << 30;
/// So do this many free inodes.
pub const DISK_RESERVE_INODES_MAX: u64 = 100_000;
/// A member is slow if its syncs take this many milliseconds on average: ten times what etcd wants, and as long as
/// its default heartbeat.
pub const SLOW_SYNC_MS: u128 = 100;
/// The charm announces this many days ahead that it will replace one of its own CAs.
pub const CA_NOTICE_DAYS: u64 = 90;
/// An overdue certificate gets a warning once fewer days than this are left.
pub const CERTIFICATE_WARNING_DAYS: i64 = 30;
/// An overdue certificate blocks its unit once fewer days than this are left. Nagios and the alerts wake somebody only
/// if that is also within the last tenth of its lifetime.
pub const CERTIFICATE_LAST_DAYS: i64 = 7;
/// A full backup is overdue when it is this many seconds late.
pub const BACKUP_OVERDUE_S: u64 = 3600;
/// The change log is far behind when the store has lacked a write for this many seconds.
pub const LOG_FAR_BEHIND_S: u64 = 300;
/// A backup service that has not reported for this many seconds does not work.
pub const BACKUP_SERVICE_SILENT_S: u64 = 120;

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::disk::NEEDED_INODES;

    use super::*;
    use crate::world::room::SPARE_BYTES;

    #[test]
    fn the_templates_have_the_same_limits() {
        let (warning, last, filling) =
            (CERTIFICATE_WARNING_DAYS, CERTIFICATE_LAST_DAYS, FILLING_PERCENT as f64 / 100.0);
        let (overdue, behind) = (BACKUP_OVERDUE_S, LOG_FAR_BEHIND_S);
        let all = [
            ("check_etcd_alarms", format!("FILLING = {filling}\n")),
            ("check_etcd_backups", format!("-gt {BACKUP_SERVICE_SILENT_S} ]")),
            ("check_etcd_certificates", format!("min({warning} * DAY_S, life / 6)")),
            ("check_etcd_certificates", format!("min({last} * DAY_S, life / 10)")),
            ("alert-rules.yaml", format!("quota_backend_bytes > {filling}\n")),
            (
                "alert-rules.yaml",
                format!("days_left < {warning} and etcd_charm_certificate_life_left_ratio < 1 / 6\n"),
            ),
            (
                "alert-rules.yaml",
                format!("days_left < {last} and etcd_charm_certificate_life_left_ratio < 0.1\n"),
            ),
            ("alert-rules.yaml", format!("disk_free_bytes < {SPARE_BYTES}\n")),
            ("alert-rules.yaml", format!("disk_free_inodes < {NEEDED_INODES}\n")),
            ("alert-rules.yaml", format!("overdue_seconds) > {overdue}\n")),
            ("alert-rules.yaml", format!("ca_change_days_left) < {CA_NOTICE_DAYS}\n")),
            ("alert-rules.yaml", format!("lag_seconds) > {behind}\n")),
            ("grafana-dashboard.json", format!("overdue_seconds) > {overdue})")),
            ("grafana-dashboard.json", format!(r#""orange", "value": {behind}}}"#)),
            (
                "grafana-dashboard.json",
                format!(r#""value": {last}}}, {{"color": "green", "value": {warning}}}"#),
            ),
        ];
        for (name, wanted) in all {
            let text =
                std::fs::read_to_string(format!("{}/../../templates/{name}", env!("CARGO_MANIFEST_DIR")))
                    .unwrap();
            let plain = text.replace(r#"{juju_application="etcd"}"#, "").replace("{<cluster>}", "");
            assert!(plain.replace("\n          and", " and").contains(&wanted), "{name} lacks {wanted}");
        }
    }
}
