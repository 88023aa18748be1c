//! Reasons about options, ports and restarts.

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::juju::UnitName;

use super::Short;
use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why an option has no effect yet.
    pub enum OptionReason;

    Invalid { errors: String = "port: 70000 is not a port; accepted: 1 to 65535", summary: Short }
        Blocked: "{errors}",
        short_from: summary.clone(),
        help: "etcd keeps running with the previous value. Set a value that [the option](options.md) accepts.";
    NotWritten { why: String = "cannot write /var/snap/etcd/common/etcd.conf.yml: …" }
        Blocked: "{why}; the next hook will retry",
        short: "{why}" | "etcd's new configuration cannot be applied",
        help: "The charm could not update etcd's configuration, so the changed option has no effect yet. etcd runs \
            as before. `cannot listen on …; set another port, …` means that another program is using the port.";
    Rejected {
        what: String = "etcd_settings (auth-token)", why: String = "discovery failed: auth: invalid auth options",
        unit: UnitName = "etcd/0",
        remedy: Advice = "correct the option, or fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "{what}: etcd did not start with this change on {unit}, so the earlier configuration stays: \
            {why}; {remedy}",
        short: "{what}: etcd did not start with this change, which was rolled back"
            | "{what}: etcd did not start with this change"
            | "etcd did not start with a changed option, which was rolled back",
        help: "With the new configuration, etcd kept exiting or ran without serving. The named member was rolled \
            back to its previous configuration and is serving again, and no member applies further configuration \
            changes until you correct the option or retry. If several options were changed and etcd's message \
            mentions none of them, the status lists them all. [Correct the option, or retry the \
            change](../how-to/change-options.md#if-etcd-rejects-a-change).";
    AwaitsRestart { refusal: String }
        Waiting: "Waiting to restart etcd: {refusal}",
        short: "Waiting to restart etcd until the cluster can spare this member",
        help: "Members restart one at a time. `waiting for etcd/1 to finish` means that the named unit is \
            restarting, upgrading, leaving or defragmenting. If that unit's hook dies, its lock expires after a \
            minute, or after an hour if snapd is still changing its snap. Otherwise the status says what prevents \
            the restart, for example that the cluster is not responding.";
    RestartNeedsLink { fault: Advice }
        Blocked: "Cannot restart etcd: {fault}",
        short: "Cannot restart etcd, because members cannot connect to each other",
        next: "check the firewall, or run the health action",
        help: "etcd is serving, but a restart could cost the quorum, or leave this member unable to return. [Repair \
            the connection](../how-to/connection-problems.md#members-cannot-reach-each-other).";
    PortsSwapped { port: u16 = "2379" }
        Blocked: "management_port: {port} is still the client port: set port to an unused port first",
        help: "See [change ports](../how-to/change-options.md#change-ports).";
    PortUsedByClients { port: u16 = "2379" }
        Waiting: "management_port: waiting until clients no longer use {port}",
        help: "The new peer port was previously the client port. Once clients no longer use it, members will switch \
            to it one at a time. See [change ports](../how-to/change-options.md#change-ports).";
    PortUntried { who: String = "etcd/1", port: u16 = "2390" }
        Waiting: "management_port: waiting until {who} has reached this unit at port {port}",
        short: "management_port: waiting until the other units have reached port {port}",
        help: "";

    PortOutOfReach { who: String = "etcd/1", port: u16 = "2390", remedy: Advice }
        Blocked: "management_port: {who} cannot reach this unit at port {port}, so the old port stays; {remedy}",
        short: "management_port: {who} cannot reach this unit at port {port}"
            | "management_port: other units cannot reach this unit at port {port}",
        next: "check the firewall",
        help: "Switching to the new port would cut this member off from the cluster. The cluster serves as before. \
            Open the new port between all units, or set the old port again.";

    PortNotAccepted { to: String = "https://10.0.0.1:2390", why: String }
        Waiting: "management_port: waiting until the other members use {to}: {why}",
        short: "management_port: waiting until the other members use the new port",
        help: "";
    AddressNotAccepted { to: String = "10.0.0.9", why: String }
        Waiting: "address: waiting until the other members use {to}: {why}",
        short: "address: waiting until the other members use {to}"
            | "address: waiting until the other members use the new address",
        help: "If another member has the same address, check the networks of both units.";
    NoV2Store { who: String = "etcd/0", version: Version = "3.6.16" }
        Blocked: "enable_v2: {who} runs {version}, which crashes if another member serves the v2 store: set \
            enable_v2=auto",
        short: "enable_v2: etcd {version} crashes if another member serves the v2 store",
        next: "set enable_v2=auto",
        help: "";
    QuotaNotInBytes { bytes: u64 = "8", kept: i64 = "0" }
        Blocked: "quota_backend_bytes: {bytes} bytes are too few for any database; etcd keeps the old value, {kept}; \
            the value is in bytes, so for 8 GiB set 8589934592",
        short: "quota_backend_bytes: {bytes} is too small, because the value is in bytes",
        next: "8 GiB is 8589934592",
        help: "";
    QuotaTooSmall { bytes: u64 = "16777216", kept: i64 = "0", needed: u64 = "57671680" }
        Blocked: "quota_backend_bytes: {bytes} bytes are too few for the database; etcd keeps the old value, \
            {kept}: set that value again, or at least {needed}",
        short: "quota_backend_bytes: {bytes} bytes are too few for the database",
        next: "set at least {needed}",
        help: "This quota would stop all writes. Set a larger value, or [make the database \
            smaller](../how-to/full-database.md) first.";
    CiphersForAnotherKey { key: &'static str = "ECDSA", suite: &'static str = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256" }
        Blocked: "tls_cipher_suites: no modern suite for the server's {key} key, so TLS 1.2 clients could \
            not connect; the list is not used: add {suite}",
        short: "tls_cipher_suites: no modern suite for the server's {key} key",
        next: "add {suite}",
        help: "Each cipher suite works with one type of key, and the list must support the key of the current server \
            certificate, and of any new one that is about to replace it. etcd keeps its previous list, or uses the \
            default list if the previous one is unsuitable too. You can also reset the option.";
    TooOldForTls { version: Version = "3.4.23" }
        Blocked: "tls_min_version: etcd {version} cannot disable TLS 1.2, which needs 3.4.25 or later: \
            upgrade etcd, or set tls_min_version=TLS1.2",
        short: "tls_min_version: etcd {version} cannot disable TLS 1.2",
        next: "upgrade etcd, or set tls_min_version=TLS1.2",
        help: "etcd serves TLS 1.2 and 1.3 with the charm's list of cipher suites. [Upgrade \
            etcd](../how-to/upgrade-etcd.md), or set the value given in the status.";
    SettingTooNew {
        version: Version = "3.4.23", name: &'static str = "feature-gates", first: Version = "3.6.0"
    }
        Blocked: "etcd_settings: etcd {version} lacks {name}, which needs {first} or later: upgrade etcd, or \
            set the option without that setting",
        short: "etcd_settings: etcd {version} lacks {name}",
        next: "remove that setting, or upgrade etcd",
        help: "This version of etcd would ignore the named setting. etcd runs with all the other settings. [Upgrade \
            etcd](../how-to/upgrade-etcd.md), or remove the setting.";
    SettingGone {
        version: Version = "3.7.3", name: &'static str = "experimental-enable-lease-checkpoint",
        remedy: String = "replace it with feature-gates=LeaseCheckpoint=true"
    }
        Blocked: "etcd_settings: etcd {version} no longer has {name}: {remedy}",
        short: "etcd_settings: etcd {version} no longer has {name}"
            | "etcd_settings: etcd {version} no longer has one of the settings",
        help: "This version of etcd would ignore the named setting. etcd runs with all the other settings. See \
            [etcd's settings](etcd-settings.md).";
    RequestsTooLarge { version: Version = "3.5.4", most: u64 = "9437184" }
        Blocked: "etcd_settings: etcd {version} would not start again after a request of 10 MiB: upgrade \
            etcd, or set max-request-bytes to at most {most}",
        short: "etcd_settings: etcd {version} cannot handle requests of this size",
        next: "set max-request-bytes to at most {most}",
        help: "Before 3.5.5, etcd may be unable to read such a large entry from its own write-ahead log, so the \
            charm does not apply the setting. [Upgrade etcd](../how-to/upgrade-etcd.md), or set a lower value.";
    RejectedBySnapd { why: String }
        Blocked: "snapd_refresh, snap_proxy, snap_proxy_url: {why}; correct the option, or check snapd (snap \
            changes)",
        short: "snapd_refresh, snap_proxy, snap_proxy_url: snapd has not accepted a setting",
        help: "";
}
