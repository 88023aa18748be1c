//! What is wrong with the backups of a unit that is serving.

use etcd_charm_ports::paths::backups::WAITING;

use super::Short;
use super::table::reasons;

reasons! {
    /// What follows `backups:` in a warning.
    pub enum BackupTrouble;

    Reported {
        report: String = "the log is behind; last backup: 3 h ago; log: 90 s behind; last drill: passed 2 days ago",
        summary: Short
    }
        Active: "{report}",
        short_from: summary.clone(),
        help: "The backup service has reported a problem (the most serious one is shown), or a step in setting up \
            the service has failed. See [when backups fail](backups.md#when-backups-fail). Backups resume \
            automatically once the problem is fixed.";
    Silent
        Active: "the backup service is failing: see journalctl -u etcd-backup",
        help: "The backup service has stopped reporting its state, so recent writes may not be backed up. systemd \
            keeps restarting the service.";
    NotListed
        Active: "the store has not responded yet: check it and the network",
        help: "The location or the credentials of the backup store have changed, and the store has not responded to \
            the first listing. Run the `health` action, which shows the error once the request has timed out.";
    TwoStores { provider: String = "s3-integrator" }
        Active: "there are two stores: reset backup_directory, or remove the relation to {provider}",
        short: "there are two stores",
        next: "keep only backup_directory or the relation",
        help: "If the backup service is already running, it keeps using its current store. Otherwise no backups are \
            taken.";
    TwoProviders { provider: String = "s3-integrator", other: String = "azure-storage-integrator" }
        Active: "two stores are related: remove the relation to {provider} or to {other}",
        short: "two stores are related",
        next: "remove one of the relations",
        help: "If the backup service is already running, it keeps using its current store. Otherwise no backups are \
            taken.";
    NoBucket { provider: String = "s3-integrator", why: String }
        Active: "{provider}: {why}",
        short: "{provider} provides no usable store" | "the relation provides no usable store",
        next: "check its status",
        help: "The related application has not provided a usable bucket or container. If the backup service is \
            already running, it keeps using its current store. Check that application's status and configuration.";
    NoKey { why: String = "permission denied", remedy: String = "juju grant-secret secret:… etcd" }
        Active: "backup_identity: the secret cannot be read ({why}): {remedy}",
        short: "backup_identity cannot be read",
        next: "check the secret and its grant",
        help: "Backups continue, but restores and restore drills (test restores) may not have the private key that \
            decrypts the backups. If the secret does not exist, or its ID is not valid, the status says so and gives \
            another remedy. Actions use the key as soon as it is granted, and the warning clears at the next \
            `update-status`.";
    NoKeyFile { why: String = "the file /root/backup.key does not exist" }
        Active: "backup_identity: {why}",
        short: "backup_identity cannot be read",
        next: "copy its file to this unit",
        help: "Backups continue, but restores and restore drills on this unit have no private key. Copy the file to \
            every unit, or correct the option. The warning clears at the next `update-status`.";
    LowerRetention {
        effects: String = "the change log will be cut to 1 minute",
        at: String = "2026-03-15 09:30 UTC",
        cancel: String = "juju config etcd backup_log_window=7d"
    }
        Active: "{effects} at {at}; to cancel: {cancel}",
        short: "{effects}" | "old backups will be deleted",
        help: "`backup_keep`, `backup_retention` or `backup_log_window` was lowered. The earlier setting applies for \
            another day, in case the change was a mistake. If you did not mean the change, run the command in the \
            status. Otherwise wait, or run `create-backup apply-retention=true` to apply the change now.";
    NoRecipients { period: String = "until encryption ends at 2026-03-15 09:30 UTC" }
        Active: "backup_recipients is empty, so its last keys stay in use {period}: set it again, or set it to none",
        short: "backup_recipients is empty",
        next: "set it to a key, or to none",
        help: "`backup_recipients` was emptied, perhaps by a command that failed. Backups are still encrypted. \
            Encryption ends a day after both this option and `backup_identity` are empty.";
    StoreRemoved { at: String = "2026-03-14 09:30 UTC" }
        Active: "stopped at {at}, because the store was removed: relate a store, or set backup_directory",
        short: "the store was removed",
        next: "configure one to resume",
        help: "The relation to the backup store was removed, or `backup_directory` was reset, so nothing is backed \
            up any more. The existing backups stay in the store. Configure a store again, or set \
            `backup_directory=local` for the built-in store. If you meant to stop the \
            backups, the warning ends after a day.";
    LogWaits { until: String = "2026-03-21" }
        Active: "changes that were not uploaded wait in {WAITING} for a new backup store, until {until}",
        short: "changes that were not uploaded need a store",
        next: "configure one by {until}",
        help: "The store was removed before these changes were uploaded. The charm will delete them on that date. To \
            keep the changes, configure a backup store before then. If you do not need them, you can delete the \
            directory now.";
}
