//! Reasons about installing and starting etcd.

use etcd_charm_ports::juju::UnitName;

use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why etcd is not installed, or does not run.
    pub enum StartReason;

    NotInstalled { error: String, hint: &'static str = "if the store needs a proxy, set snap_proxy; " }
        Blocked: "Cannot install etcd: {error}; {hint}the next hook will retry",
        meaning: "etcd could not be installed from the snap store or the attached resource; the cause follows",
        remedy: "fix the cause; every hook retries";
    NoSource
        Blocked: "No source to install etcd from: set channel",
        meaning: "`channel` cannot be used and nothing is attached",
        remedy: "set `channel`, or attach the resource `etcd`";
    DebianPackage
        Blocked: "Manual migration required: run the snap-upgrade action",
        meaning: "the Debian package of etcd is on this machine, and the charm leaves it alone",
        remedy: "[migrate](../how-to/migrate-from-the-debian-package.md)";
    StrayPackage { unit: UnitName = "etcd/0" }
        Blocked: "Debian's etcd is installed beside this unit's own, and may take its ports; remove the package: juju \
            exec --unit {unit} -- apt-get remove -y etcd-server",
        meaning: "somebody has installed the package on a unit that already had a member. Its database is not the \
            cluster's, and `snap-upgrade` refuses it. Until it is gone, the charm changes nothing on this unit",
        remedy: "run the command; the package `etcd-client` may stay";
    SnapNotMounted { revision: String = "231", unit: UnitName = "etcd/0" }
        Blocked: "The etcd snap (revision {revision}) is not mounted: juju exec --unit {unit} -- systemctl \
            restart snap-etcd-{revision}.mount",
        meaning: "the charm waited for the mount, as after a boot, but it did not appear",
        remedy: "the command in the status, which shows why";
    SnapDisabled { unit: UnitName = "etcd/0" }
        Blocked: "The etcd snap is disabled, or snapd is changing it: see juju exec --unit {unit} -- snap \
            changes etcd, and enable it with juju exec --unit {unit} -- snap enable etcd",
        meaning: "no revision of the snap is in use; the charm installs nothing over it",
        remedy: "the commands in the status";
    EarlierUpgrade
        Waiting: "Waiting to set aside an unfinished upgrade of an earlier unit on this machine",
        meaning: "this machine belonged to another unit, which was upgrading etcd when it was removed",
        remedy: "nothing; the next hook does it";
    SnapUnknown { cause: String }
        Blocked: "Cannot tell whether etcd is installed: {cause}: see snap list etcd on this unit",
        meaning: "snapd does not answer, or its answer cannot be read",
        remedy: "`snap list etcd` on the unit";
    VersionUnknown
        Blocked: "Cannot tell the version of the installed etcd: reinstall it",
        meaning: "what is installed does not report a version of etcd, so the charm cannot write its \
            configuration",
        remedy: "`snap list etcd` on the unit shows what it reports. Install a snap that has etcd's version \
            as its own, or replace the unit";
    NotStarted
        Waiting: "Waiting for etcd to start",
        meaning: "there is no member to ask yet",
        remedy: "nothing; the next hook continues";
    Starting { says: String }
        Waiting: "Waiting for etcd to start: {says}",
        meaning: "etcd was started but does not answer yet; after some seconds the status shows its last log \
            message",
        remedy: "`journalctl -u snap.etcd.etcd` on the unit (with `bin-source`: `-u etcd-release`)";
    Silent {
        minutes: u64 = "12", says: String, remedy: Advice = "see juju exec --unit etcd/0 -- journalctl …"
    }
        Blocked: "etcd was started {minutes} min ago and does not answer: {says}; {remedy}",
        meaning: "etcd has been silent for longer than it needs to read its database; its last log message \
            follows",
        remedy: "the command in the status";
    Failing { words: String, remedy: Advice = "see juju exec --unit etcd/0 -- journalctl …" }
        Blocked: "etcd does not start: {words}; {remedy}",
        meaning: "etcd keeps exiting, or systemd does not start it; its last log message follows. systemd \
            keeps trying, so etcd starts once the cause is fixed",
        remedy: "fix the cause in the status; the command there shows more of the log";
    FailingAfterUpgrade {
        words: String,
        why: String = "channel 3.5/stable: the new etcd is not healthy, and rolling back is unsafe: …",
        remedy: Advice = "see juju exec --unit etcd/0 -- journalctl …"
    }
        Blocked: "etcd does not start: {words} ({why}); {remedy}",
        meaning: "the cluster has already switched to the new version, or the charm cannot tell; all data is \
            still there",
        remedy: "if other members serve, replace this unit. Otherwise restore in a new application, [from the \
            store](../how-to/restore.md#when-the-model-is-lost) or [from the newest \
            snapshot](../how-to/restore.md) in `/var/lib/etcd-charm/before-upgrade`";
}
