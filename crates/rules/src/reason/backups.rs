//! What is wrong with the backups of a unit that is serving.

use etcd_charm_ports::paths::backups::WAITING;

use super::table::reasons;

reasons! {
    /// What follows `backups:` in a warning.
    pub enum BackupTrouble;

    Reported { report: String = "the log is behind; last backup: 3 h ago; log: 90 s behind; last drill: passed 2 days ago" }
        Active: "{report}",
        meaning: "the backup service reports its most serious problem, or a step to set it up has failed",
        remedy: "[look the problem up](backups.md#when-backups-fail); backups continue by themselves";
    Silent
        Active: "their service does not work: see journalctl -u etcd-backup",
        meaning: "the backup service has stopped reporting, so recent writes may be in no backup",
        remedy: "fix what its journal names; systemd keeps restarting it";
    TwoStores { provider: String = "s3-integrator" }
        Active: "there are two stores: reset backup_directory, or remove the relation to {provider}",
        meaning: "a service that already runs keeps its backup store; otherwise no backups are taken",
        remedy: "keep one of the two";
    TwoProviders { provider: String = "s3-integrator", other: String = "azure-storage-integrator" }
        Active: "two stores are related: remove the relation to {provider} or to {other}",
        meaning: "a service that already runs keeps its backup store; otherwise no backups are taken",
        remedy: "keep one of the two";
    NoBucket { provider: String = "s3-integrator", why: String }
        Active: "{provider}: {why}",
        meaning: "that application names no usable bucket or container; a service that already runs keeps the one that it has",
        remedy: "see that application's status and configuration";
    NoKey { id: String = "secret:…", why: String, application: String = "etcd" }
        Active: "backup_identity: {why}: juju grant-secret {id} {application}",
        meaning: "backups go on, but drills and restores may lack the private key",
        remedy: "the command in the status";
    LogWaits { until: String = "2026-03-21" }
        Active: "changes that were not uploaded wait in {WAITING} for a new backup store, until {until}",
        meaning: "the backup store was removed while changes still waited for upload",
        remedy: "give the charm a backup store before that day, or delete that directory";
}
