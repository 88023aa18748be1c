//! Reasons about options, ports and restarts.

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::juju::UnitName;

use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why an option has no effect yet.
    pub enum OptionReason;

    Invalid { errors: String = "port: 70000 is not a port; accepted: 1 to 65535" }
        Blocked: "{errors}",
        meaning: "an option is invalid; etcd keeps running with the old value",
        remedy: "set a value that [the option](options.md) accepts";
    NotWritten { why: String = "cannot write /var/snap/etcd/common/etcd.conf.yml: …" }
        Blocked: "{why}; the next hook will retry",
        meaning: "etcd's configuration was not changed, so the changed option has no effect yet; etcd runs \
            as before. With `cannot listen on …; set another port, …`, another program uses the port",
        remedy: "free disk space, set another port, stop that program, or fix whatever else the status \
            names; every hook retries";
    Rejected {
        what: String = "etcd_settings (auth-token)", why: String = "discovery failed: auth: invalid auth options",
        unit: UnitName = "etcd/0",
        remedy: Advice = "correct the option, or fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "{what}: etcd did not start with this change on {unit}, so the earlier configuration stays: \
            {why}; {remedy}",
        meaning: "etcd kept exiting on its new configuration, or ran without serving; the status has its message. \
            That member serves \
            with its earlier one again, and no member takes up further changes of the configuration. If several \
            options have changed and etcd names none of them, all are listed",
        remedy: "[correct the option, or try again](../how-to/change-options.md#if-etcd-rejects-a-change)";
    AwaitsRestart { refusal: String }
        Waiting: "Waiting to restart etcd: {refusal}",
        meaning: "with `etcd/1 holds the lock etcd-charm/restart`, that unit is restarting, upgrading, \
            leaving or defragmenting. If its hook dies, the lock expires after a minute, or after an hour if \
            snapd is still changing its snap. Otherwise the cluster does not answer; the cause follows",
        remedy: "nothing; if it lasts, check that unit, or fix the cause in the status";
    PortsSwapped { port: u16 = "2379" }
        Blocked: "management_port: {port} is still the client port: set port to an unused port first",
        meaning: "the two ports cannot be swapped in one change",
        remedy: "follow the status: [change ports](../how-to/change-options.md#change-ports)";
    PortUsedByClients { port: u16 = "2379" }
        Waiting: "management_port: waiting until clients no longer use {port}",
        meaning: "members switch to the new port one at a time, once clients no longer use it",
        remedy: "nothing, or follow the status: [change ports](../how-to/change-options.md#change-ports)";
    PortUntried { who: String = "etcd/1", port: u16 = "2390" }
        Waiting: "management_port: waiting until {who} has reached this unit at port {port}",
        meaning: "this member listens on both ports, and moves once every other voter has reached the new one",
        remedy: "nothing; if it lasts, check that unit's status";

    PortOutOfReach { who: String = "etcd/1", port: u16 = "2390", remedy: Advice }
        Blocked: "management_port: {who} cannot reach this unit at port {port}, so the old port stays; {remedy}",
        meaning: "moving would cut this member off. The cluster serves as before",
        remedy: "open the port between all units, which try it again at every check; or set the old port again";

    PortNotAccepted { to: String = "https://10.0.0.1:2390", why: String }
        Waiting: "management_port: waiting until the other members use {to}: {why}",
        meaning: "the cluster does not accept this member's new port yet",
        remedy: "nothing, or fix the cause in the status";
    AddressNotAccepted { to: String = "10.0.0.9", why: String }
        Waiting: "address: waiting until the other members use {to}: {why}",
        meaning: "this machine's address has changed and the cluster does not accept the new one yet",
        remedy: "nothing; if another member has that address, check both units' networks";
    NoV2Store { who: String = "etcd/0", version: Version = "3.6.16" }
        Blocked: "enable_v2: {who} runs {version}, which crashes if another member serves the v2 store: set \
            enable_v2=auto",
        meaning: "members without a v2 store crash on requests to it, so it is not served",
        remedy: "`enable_v2=auto`";
    QuotaTooSmall { bytes: u64 = "8192", kept: i64 = "0", needed: u64 = "1048576" }
        Blocked: "quota_backend_bytes: {bytes} bytes are too few for the database; etcd keeps the old value, \
            {kept}: set that, or at least {needed}",
        meaning: "this quota would stop all writes. The option is in bytes: 8 GiB are 8589934592",
        remedy: "set a larger value, or [make the database smaller](../how-to/full-database.md) first";
    CiphersForAnotherKey { key: &'static str = "ECDSA", suite: &'static str = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256" }
        Blocked: "tls_cipher_suites: no modern suite for the server's {key} key, so TLS 1.2 clients could \
            not connect; the list is not used: add {suite}",
        meaning: "each suite works with one kind of key, and the list must fit the server's present key and \
            its next one. etcd keeps its old list, or gets the default if that does not fit either",
        remedy: "add the suite in the status, or reset the option";
    TooOldForTls { version: Version = "3.4.23" }
        Blocked: "tls_min_version: etcd {version} cannot disable TLS 1.2, which needs 3.4.25 or later: \
            upgrade etcd, or set tls_min_version=TLS1.2",
        meaning: "etcd before 3.4.25 lacks this setting; it serves TLS 1.2 and 1.3 with the charm's list of \
            cipher suites",
        remedy: "[upgrade etcd](../how-to/upgrade-etcd.md), or set the value given in the status";
    SettingTooNew {
        version: Version = "3.4.23", name: &'static str = "feature-gates", first: Version = "3.6.0"
    }
        Blocked: "etcd_settings: etcd {version} lacks {name}, which needs {first} or later: upgrade etcd, or \
            set the option without it",
        meaning: "this etcd would ignore that setting. It runs with all the others",
        remedy: "[upgrade etcd](../how-to/upgrade-etcd.md), or remove the setting";
    SettingGone {
        version: Version = "3.7.3", name: &'static str = "experimental-enable-lease-checkpoint",
        remedy: String = "replace it with feature-gates=LeaseCheckpoint=true"
    }
        Blocked: "etcd_settings: etcd {version} no longer has {name}: {remedy}",
        meaning: "this etcd would ignore that setting. It runs with all the others",
        remedy: "follow the status: [etcd's settings](etcd-settings.md)";
    RequestsTooLarge { version: Version = "3.5.4", most: u64 = "9437184" }
        Blocked: "etcd_settings: etcd {version} would not start again after a request of 10 MiB: upgrade \
            etcd, or set max-request-bytes to at most {most}",
        meaning: "etcd before 3.5.5 may be unable to read such an entry of its own log, so the \
            setting is not used",
        remedy: "[upgrade etcd](../how-to/upgrade-etcd.md), or set a lower value";
    RejectedBySnapd { why: String }
        Blocked: "snapd_refresh, snap_proxy, snap_proxy_url: {why}; correct the option, or check snapd (snap \
            changes)",
        meaning: "snapd rejected the setting; its message follows",
        remedy: "correct the option; every hook retries";
}
