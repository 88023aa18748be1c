//! Warnings for a unit that is serving. While one is shown, every `update-status` is a full check, unless the warning
//! has the flag `EndsByHook`.

use etcd_charm_ports::etcd::{Minor, Version};

use super::table::reasons;
use super::{AccessTrouble, BackupTrouble, CaProgress, Short};
use crate::world::Unread;

reasons! {
    /// What the status of a healthy unit adds in parentheses.
    pub enum Warning;

    Paused { units: String = "etcd/1" }
        Active: "paused: {units}",
        short: "paused: several units",
        flags: ThreatensCluster | Planned,
        help: "The other members are serving, but the cluster can tolerate fewer failures. [Resume that \
            unit](../how-to/reboot.md) when the work on its machine is done.";
    InMaintenance { unit: String = "etcd/1" }
        Active: "{unit} is being defragmented",
        short: "a member is being defragmented",
        flags: Planned,
        help: "That unit's member serves no requests during its defragmentation. With `defrag_window` or `defrag \
            local=true`, clients use the other members meanwhile. The warning clears at the first `update-status` \
            after the defragmentation.";
    Crashing { count: u32 = "6", how: String = ", killed by SIGKILL, possibly because the machine ran out of memory", service: &'static str = "snap.etcd.etcd" }
        Active: "etcd has exited {count} times, most recently within the last hour{how}: see journalctl -u {service}",
        short: "etcd has exited {count} times",
        next: "see journalctl -u {service}",
        flags: ThreatensCluster,
        help: "The warning clears after an hour without an exit. If etcd was killed by SIGKILL, look for the OOM \
            killer in `journalctl -k`, and add memory.";
    NewAddressClosed { units: String = "etcd/1", port: u16 = "2380" }
        Active: "cannot reach the new peer address of {units}: before any member restarts, open port {port} between \
            the units, or bind the cluster endpoint back to its previous space",
        short: "cannot reach the new peer address of {units}" | "cannot reach a new peer address",
        next: "open port {port} or bind back",
        flags: ThreatensCluster,
        help: "The members still use the connections that they opened before the move. A member that restarts cannot \
            reconnect, and once the quorum is lost, binding back no longer helps. See [how to move to another \
            space](../how-to/connection-problems.md#move-to-another-space).";
    DebugLogging
        Active: "debug logging writes stored values to the journal",
        flags: EndsByHook,
        help: "At debug level, etcd logs the values that clients write, including Kubernetes Secrets. The debug \
            bundle and the charm's log for COS omit them, but [the journal keeps them](../limits.md#access). Set \
            `debug=false`, and remove `log-level=debug` from `etcd_settings`, as soon as you can.";
    PlainHttp
        Active: "plain HTTP on 127.0.0.1:4001",
        flags: EndsByHook,
        help: "Anyone who can log in to the machine can read and write all data. Disable `bind_with_insecure_http` \
            as soon as you can.";
    Filling { percent: u64 = "85" }
        Active: "database at {percent}% of its quota: raise quota_backend_bytes, or run the compact action \
            with physical=true and then defrag local=true",
        short: "database at {percent}% of its quota",
        next: "compact it, or raise quota_backend_bytes",
        flags: ThreatensCluster,
        help: "etcd will reject writes when the database reaches 100% of its quota. [Free space or raise the \
            quota](../how-to/full-database.md).";
    Fragmented { percent: u64 = "85" }
        Active: "database at {percent}% of its quota, much of it unused: run defrag local=true",
        short: "database at {percent}% of its quota",
        next: "run defrag local=true",
        flags: ThreatensCluster,
        help: "Unused space in the database file counts toward the quota. [Defragment the \
            members](../how-to/defragment.md), and set `defrag_window`.";
    NoAutoCompaction
        Active: "set auto_compaction_retention=1h too, unless a client compacts, as Kubernetes does",
        short: "auto_compaction_retention is not set",
        flags: ThreatensCluster,
        help: "This warning accompanies a warning about the quota. Unless old revisions are compacted, the database \
            will fill up again. Run the `checkup` action to see whether Kubernetes compacts the database. If it does \
            not, set the option.";
    DiskFilling { left: String = "310 MiB", role: &'static str = "data" }
        Active: "only {left} free on etcd's {role} disk: delete files that are not etcd's, or enlarge it",
        short: "only {left} free on etcd's {role} disk",
        next: "delete other files, or enlarge it",
        flags: ThreatensCluster,
        help: "The disk's free space or free inodes are below [the reserve](alerts.md#etcddiskfilling). etcd will \
            exit if it cannot create its next write-ahead log file.";
    WalFillsDisk { left: String = "220 MiB", role: &'static str = "data", mib: u64 = "673" }
        Active: "only {left} free on etcd's {role} disk: lower snapshot_count to shrink the {mib} MiB WAL",
        short: "only {left} free on etcd's {role} disk",
        next: "lower snapshot_count to shrink the WAL",
        flags: ThreatensCluster,
        help: "etcd keeps every write in the write-ahead log until its next raft snapshot. [Lower \
            `snapshot_count`](../how-to/slow-cluster.md#memory-and-the-write-ahead-log), or enlarge the disk. Never \
            delete the log's files.";
    NotGrown { id: String = "data/0", why: String = "cannot grow the file system: …" }
        Active: "the added space of {id} is unused: {why}",
        short: "the added space of {id} is unused",
        help: "The storage was enlarged, but `resize2fs` failed, as it does in most containers. Fix the cause, or \
            grow the file system from the container's host.";
    Expiring { when: String = "expire in 12 days" }
        Active: "certificates {when}: check why their provider has not renewed them or its CA",
        short: "certificates {when}",
        next: "check the certificate provider",
        help: "Check the certificate provider, or [switch to another \
            CA](../how-to/certificates.md#switch-to-another-ca).";
    ClientExpiring {
        first: String = "alice expires on 2027-03-31",
        finding: String = "the client certificate of alice expires on 2027-03-31; …"
    }
        Active: "{finding}",
        short: "the client certificate of {first}" | "a named client's certificate needs renewal",
        flags: EndsByHook,
        help: "A certificate from `package-client-credentials name=…` expires soon, or has expired within the last \
            week. The charm cannot renew it, and etcd rejects the client after that date. Run the command in the \
            status and give the client its new credentials, or run `revoke-client` if the client is no longer in use.";
    NamesUnsigned { names: String = "etcd.example.com", authority: String = "manual-tls-certificates" }
        Active: "the server certificate lacks {names} from extra_sans: {authority} has yet to sign a new one",
        short: "extra_sans is not signed yet",
        next: "check {authority}",
        flags: EndsByHook,
        help: "Clients cannot connect to this member by that name yet. Most providers sign within seconds. If the \
            warning stays, [get the request signed](../how-to/certificates.md#renewal), or remove the name.";
    NamesDeferred { names: String = "etcd.example.com", until: String = "2027-03-14 09:30:00 UTC" }
        Active: "the server certificate lacks {names} from extra_sans until {until}, when the grace period for the \
            provider's new CA ends",
        short: "extra_sans waits for the grace period to end",
        flags: EndsByHook,
        help: "The new certificate is signed, but by a CA that earlier client credentials do not trust. If you need \
            the name sooner, [end the grace period](../how-to/certificates.md#when-the-provider-renews-its-ca).";
    RequestOpen { authority: String = "manual-tls-certificates", since: String = "2027-03-01" }
        Active: "{authority} has yet to sign a certificate request of {since}",
        short: "{authority} has yet to sign a certificate request" | "a certificate request is not signed yet",
        flags: EndsByHook,
        help: "The current certificate stays in use until the new one is signed. [Get the request \
            signed](../how-to/certificates.md#renewal).";
    CaRenewed { authority: String = "vault", until: String = "2027-03-14 09:30:00 UTC" }
        Active: "{authority} has a new CA, and new certificates wait until {until}: run package-client-credentials \
            again before then",
        short: "{authority} has a new CA, so clients need new credentials"
            | "clients need credentials for a new CA",
        flags: EndsByHook,
        help: "This member keeps its old certificate for a grace period, because client credentials that were \
            generated earlier trust only the old CA. New names in `extra_sans` are not added until the grace period \
            ends. [Distribute new client credentials](../how-to/certificates.md#when-the-provider-renews-its-ca). To \
            end the grace period early, set `ca_change_delay=0`.";
    CaChange { progress: CaProgress = "Changing the CA: step 2 of 3: clients have until … to load their new certificates; …" }
        Active: "{progress}",
        short_from: progress.wait.short(),
        flags: Planned,
        help: "The charm is replacing the CA of related applications' certificates, after a refresh from the Python \
            charm or because that CA has reached its rotation date. The warning also follows a switch to \
            `client_authority=relation`. Before that time, restart any clients that read their certificate files only at startup.";
    CaChanges { changes: String = "the server CA will be rotated on 2033-08-27" }
        Active: "{changes}: plan to restart clients and to generate new credentials for them",
        short: "{changes}" | "a CA will be rotated soon",
        flags: EndsByHook,
        help: "One of the charm's own CAs will be rotated within 90 days. Related applications will get \
            `ca_change_delay` to load their new files, but credentials from `package-client-credentials` get no \
            grace period. [Prepare for the rotation](alerts.md#etcdcachangecoming).";
    ClientSwitchComing { date: String = "2027-03-14", application: String = "etcd" }
        Active: "related applications will get new client certificates on {date}, which restarts Kubernetes API \
            servers; 14 days later, client certificates from the server CA will stop working, including the shared \
            one; to switch now: juju config {application} client_authority=own; to keep them: juju config \
            {application} client_authority=relation",
        short: "clients get new certificates on {date}",
        flags: EndsByHook,
        help: "The cluster still accepts every certificate from the server CA, and `client_authority=auto` will [end \
            that in two steps](../how-to/control-access.md#stop-accepting-client-certificates-from-the-server-ca). \
            After the date, each step waits until the cluster is healthy and no other CA is being changed.";
    ServerCaDropComing { date: String = "2027-03-28", application: String = "etcd" }
        Active: "client certificates from the server CA will stop working on {date}, including the earlier shared \
            one: give scripts new credentials from package-client-credentials; to switch now: juju config \
            {application} client_authority=own; to keep them, which restarts Kubernetes API servers again: juju config \
            {application} client_authority=relation",
        short: "old client certificates stop working on {date}",
        flags: EndsByHook,
        help: "Related applications have their new certificates, and both kinds work until that date. Restart any \
            clients that read their certificate files only at startup, and replace credentials that were generated \
            without a name.";
    RequestRejected { who: String = "prometheus", endpoint: &'static str = "prometheus", reason: String }
        Active: "{who} rejected the {endpoint} request: {reason}",
        short: "{who} rejected the {endpoint} request" | "the {endpoint} request was rejected",
        flags: EndsByHook,
        help: "";
    ClientCertificate { name: String = "my-app-db-7", why: String }
        Active: "client certificate for {name} cannot be used: {why}",
        short: "client certificate for {name} cannot be used" | "client certificate cannot be used",
        flags: EndsByHook,
        help: "The application keeps using another certificate, which works. Fix the certificate provider.";
    RelationUnread { unread: Unread = "relation db:7 cannot be read: permission denied; …" }
        Active: "{unread}",
        short_from: Short::new(format!("relation {} cannot be read", unread.relation)),
        help: "Juju still lists the relation but returns no data for it, as happens after `juju remove-saas \
            --force`. The application on that relation keeps what it already has, and all other applications are \
            served as usual. If the command in the status cannot find the relation, restart the machine's Juju \
            agent.";
    Healed { at: String }
        Active: "this unit's data was damaged and its member replaced at {at}: check the disk",
        short: "this unit's data was damaged and its member replaced",
        next: "check the disk",
        flags: EndsByHook,
        help: "The warning is shown for a day. See [a member with damaged \
            data](../how-to/replace-a-lost-machine.md#a-member-whose-data-is-damaged).";
    Outvoted { at: String, old_data: String = "is in …" }
        Active: "this unit's data differed from the other members' and was replaced at {at}; the old data {old_data}; \
            earlier backups may contain the wrong data: run the create-backup action, and check the disk",
        short: "this unit's diverged data was replaced",
        next: "run create-backup",
        help: "The warning is shown for a day. See [diverged data](../how-to/diverged-data.md).";
    RollbackRecordDamaged
        Active: "etcd's last configuration change cannot be rolled back, because its record is damaged: check \
            the disk, then delete /var/lib/etcd-charm/config-change.json",
        short: "etcd's rollback record is damaged",
        help: "The file held the last working configuration. etcd is serving, so it does not need that configuration \
            now. The next change of the configuration writes a new record.";
    WasFull { at: String = "2027-01-03 04:05 UTC" }
        Active: "database was full at {at}: see juju debug-log for the cause",
        flags: EndsByHook,
        help: "etcd rejected writes with a NOSPACE alarm, and this unit freed space or disarmed the alarm. The \
            warning is shown for a day. [Find what filled the \
            database](../how-to/full-database.md#automatic-recovery), or it may fill up again.";
    KeptCopies { mib: u64 = "3072", percent: u64 = "11" }
        Active: "copies of earlier data take {mib} MiB, {percent}% of the disk: run the remove-old-data \
            action",
        short: "copies of earlier data take {mib} MiB",
        next: "run the remove-old-data action",
        help: "Old data that was moved aside when members were removed, restored or moved is still on the disk. Run \
            the `remove-old-data` action to list the old data, then run it with `confirm=true` to delete that data.";
    DataStays {
        place: String = "/srv/etcd",
        why: String = "4835 MiB are needed in /var/snap/etcd/current, but only 210 MiB are free"
    }
        Active: "etcd's data stays in {place}: {why}",
        short: "etcd's data stays in {place} for lack of disk space"
            | "etcd's data stays outside its default directory",
        help: "No action is needed. The disk of the default directory does not have enough free space for a \
            database at its quota, the write-ahead log, and snapd's copy of both. The charm will move the data back \
            once there is [enough free disk space](machines.md#free-disk-space) or storage is attached.";
    WritesLost {
        loss: String = "the cluster went back from revision 129 to 78, and has lost writes",
        check: String = "juju run etcd/leader restore revision=129 backup-id=… check=true --wait=30m"
    }
        Active: "{loss}; to check a restore of them: {check}",
        short: "the cluster was reverted and lost writes",
        flags: ThreatensCluster,
        help: "The backup store has later revisions than the cluster, although there was no restore or quorum \
            recovery. The machines' disks or the etcd snap were probably reverted. Run the command in the status, \
            which names a revision or a time, and then [restore](../how-to/restore.md) if you need the lost writes \
            more than those made since. Otherwise restart all clients, which may have cached the lost writes. The \
            warning ends after a day, or once the store no longer has the lost writes.";
    Backups { trouble: BackupTrouble }
        Active: "backups: {trouble}",
        short_from: trouble.short().prefixed("backups: "),
        flags: ThreatensCluster,
        help: "See [the warnings about backups](#warnings-about-backups).";
    BackupsPaused { application: String = "etcd" }
        Active: "backups: paused, because the root disk has too little space for the built-in store: free some space, \
            or relate a backup store; to do without backups: juju config {application} backup_directory=none",
        short: "backups are paused",
        next: "free disk space, or set backup_directory=none",
        flags: ThreatensCluster | EndsByHook,
        help: "New writes are not backed up on this unit. Its earlier backups stay for at least a day, and the store resumes by itself \
            once a full backup [fits](backups.md#the-built-in-store). The `health` action shows how much space is \
            missing.";
    BackupsOutgrewDisk { application: String = "etcd" }
        Active: "backups: paused, because a full backup is too large for the built-in store, which may take a tenth of \
            the root disk: relate a backup store, or enlarge the disk; to do without backups: juju config {application} \
            backup_directory=none",
        short: "backups are paused",
        next: "relate a backup store, or enlarge the disk",
        flags: ThreatensCluster | EndsByHook,
        help: "New writes are not backed up on this unit, and deleting other files cannot change that. The store resumes by \
            itself once a full backup takes at most [a twentieth of the disk](backups.md#the-built-in-store). The `health` \
            action shows both sizes.";
    WindowSpent { option: String = "defrag_window" }
        Active: "{option} names no future time: correct or reset it",
        flags: EndsByHook,
        help: "Set a recurring schedule, or reset the option.";
    OptionIgnored { option: &'static str = "channel", source: &'static str = "bin-source" }
        Active: "{option} has no effect with {source}: reset {option}",
        short: "{option} has no effect",
        next: "reset it",
        flags: EndsByHook,
        help: "`channel`, `upgrade_window`, `snapd_refresh`, `snap_proxy` and `snap_proxy_url` apply only to a snap \
            from the snap store. They do not upgrade or patch this unit's etcd. Reset the option, and [install new \
            releases yourself](../how-to/upgrade-etcd.md).";
    LogLevelIgnored
        Active: "log-level in etcd_settings has no effect with debug=true: set debug=false",
        short: "debug=true overrides log-level",
        next: "set debug=false",
        flags: EndsByHook,
        help: "";
    Untested { minor: Minor = "4.0" }
        Active: "this charm is not tested with etcd {minor}: refresh the charm",
        flags: EndsByHook,
        help: "The charm reads etcd's files for backups and repairs, and their format may have changed. [Refresh the \
            charm](../how-to/refresh.md). Until then, confirm your backups with the `verify-backup` action.";
    Access { trouble: AccessTrouble }
        Active: "access: {trouble}",
        short_from: trouble.short().prefixed("access: "),
        help: "A change to [client access](../how-to/control-access.md) is not complete, or a request on \
            `etcd-client` has not been granted. See [the warnings about access](#warnings-about-access).";
    NotAdmitted {
        application: String = "my-app",
        why: String = "etcd 3.4.23 cannot restrict a client to key prefixes; upgrade all members to 3.5.33 or later"
    }
        Active: "{application} gets no credentials: {why}",
        short: "{application} gets no credentials on this etcd version" | "a restricted client needs a newer etcd",
        flags: EndsByHook,
        help: "The application is new and restricted to key prefixes, but [this etcd would let it watch all \
            keys](etcd-versions.md#versions). It gets its credentials once all members are \
            [upgraded](../how-to/upgrade-etcd.md). On `db` and `proxy`, you can instead lift its restriction.";
    PrefixesLeak { version: Version = "3.4.23", fixed: Version = "3.5.33" }
        Active: "restricted clients can watch all keys on etcd {version}: upgrade to {fixed} or later",
        short: "restricted clients can watch all keys",
        next: "upgrade etcd",
        flags: EndsByHook,
        help: "The clients keep their credentials, and `list-clients` shows which ones are affected. \
            [Upgrade etcd](../how-to/upgrade-etcd.md).";
    Monitor { why: String }
        Active: "the service for the charm's metrics: {why}",
        short: "the service for the charm's metrics is not set up",
        help: "Prometheus or COS may not receive the metrics about backups and certificates.";
    NotDefragmented { why: String }
        Active: "not defragmented in defrag_window: {why}",
        short: "not defragmented in defrag_window",
        help: "This member's database keeps its unused space. The raft leader is not defragmented either, because it \
            waits for all other members. The charm tries each member at most once per window. To retry sooner, run \
            `defrag local=true`. The warning lasts until the file is no longer fragmented.";
    NoNftables
        Active: "defrag_window will delay clients: install the nftables package",
        help: "Without `nft`, the charm cannot keep clients away from this member while it is defragmented, so their \
            requests wait or fail. Run `juju exec --application etcd -- apt-get install -y nftables`. Its service \
            does not need to be enabled.";
    OtherStarters { names: String = "watchdog.service" }
        Active: "etcd is also started by {names}: stop that service and delete its file in /etc/systemd/system, \
            or remove etcd from the file",
        short: "etcd is also started by {names}" | "etcd is also started by another service",
        help: "Another systemd service starts etcd, even when a restore or an upgrade needs etcd to stay stopped. \
            Disabling the service is not enough, because a timer or another service can still start it.";
}
