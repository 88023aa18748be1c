//! Reasons about installing and starting etcd.

use etcd_charm_ports::juju::UnitName;

use super::Short;
use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why etcd is not installed, or does not run.
    pub enum StartReason;

    NotInstalled { error: String, hint: &'static str = "if the store needs a proxy, set snap_proxy; " }
        Blocked: "Cannot install etcd: {error}; {hint}the next hook will retry",
        short: "Cannot install etcd: {error}" | "Cannot install etcd from its snap or release",
        help: "If the error names an unknown certificate authority, a proxy may inspect TLS. Add its CA to the \
            machine's trusted certificates, and restart snapd.";
    NotDownloaded {
        opening: &'static str = "Cannot install etcd", error: String = "cannot download …", summary: Short
    }
        Blocked: "{opening}: {error}; the next hook will retry",
        short_from: summary.prefixed(&format!("{opening}: ")),
        help: "The release in `bin-source` cannot be downloaded. If etcd is already installed, it keeps running, and \
            the status begins with `bin-source`. Correct the version or the URL, or set the model's \
            `juju-https-proxy`. For a version, the proxy must admit both `github.com` and \
            `release-assets.githubusercontent.com`. If the proxy inspects TLS, copy its CA to \
            `/usr/local/share/ca-certificates/proxy.crt` on each machine, and run `update-ca-certificates`.";
    Stopped { unit: UnitName = "etcd/0" }
        Blocked: "etcd is not running on this unit; to start it: juju run {unit} restart",
        short: "etcd is not running on this unit",
        next: "run the restart action",
        help: "The `health` action found etcd stopped, although the unit is not paused. The next hook starts etcd \
            too.";
    NoSource
        Blocked: "No source to install etcd from: set channel",
        help: "Set `channel`, or attach the `etcd` resource.";
    DebianPackage
        Blocked: "Manual migration required: run the snap-upgrade action",
        help: "The Debian package of etcd is installed on this machine, and the charm does not modify it. [Migrate \
            from the Debian package](../how-to/migrate-from-the-debian-package.md).";
    StrayPackage { unit: UnitName = "etcd/0" }
        Blocked: "Debian's etcd is installed beside this unit's own, and may take its ports; remove the package: juju \
            exec --unit {unit} -- apt-get remove -y etcd-server",
        short: "Debian's etcd is installed beside this unit's own, and may take its ports",
        next: "remove the etcd-server package",
        help: "The Debian package was installed on a unit that already had a member. The package's database is not \
            the cluster's database, and `snap-upgrade` refuses to migrate it. The charm changes nothing on this unit \
            until the package is removed. The `etcd-client` package can stay installed.";
    SnapNotMounted { revision: String = "231", unit: UnitName = "etcd/0" }
        Blocked: "The etcd snap (revision {revision}) is not mounted: juju exec --unit {unit} -- systemctl \
            restart snap-etcd-{revision}.mount",
        short: "The etcd snap (revision {revision}) is not mounted",
        next: "restart snap-etcd-{revision}.mount on this unit",
        help: "The charm waited for the snap to be mounted, which can take a moment after a boot, but the mount did \
            not appear. If the mount fails, the command shows why.";
    SnapDisabled { unit: UnitName = "etcd/0" }
        Blocked: "The etcd snap is disabled, or snapd is changing it: see juju exec --unit {unit} -- snap \
            changes etcd, and enable it with juju exec --unit {unit} -- snap enable etcd",
        short: "The etcd snap is disabled, or snapd is changing it",
        next: "see snap changes etcd on this unit",
        help: "No revision of the snap is active. The charm does not install anything over it.";
    EarlierUpgrade
        Waiting: "Waiting to set aside an unfinished upgrade of an earlier unit on this machine",
        help: "This machine previously belonged to another unit, which was removed while it was upgrading etcd. The \
            next hook will move the unfinished upgrade aside.";
    SnapUnknown { cause: String }
        Blocked: "Cannot tell whether etcd is installed: {cause}: see snap list etcd on this unit",
        short: "Cannot tell whether etcd is installed",
        next: "see snap list etcd on this unit",
        help: "";
    VersionUnknown
        Blocked: "Cannot tell the version of the installed etcd: reinstall it",
        help: "The installed software does not report an etcd version, so the charm cannot write etcd's \
            configuration. Run `snap list etcd` on the unit to see the reported version. Install a snap whose \
            version string is the version of the etcd that it contains, or replace the unit.";
    NotStarted
        Waiting: "Waiting for etcd to start",
        help: "";
    Starting { says: String }
        Waiting: "Waiting for etcd to start: {says}",
        short: "Waiting for etcd to start",
        help: "After a few seconds, the status shows etcd's last log message. Run `journalctl -u snap.etcd.etcd` on \
            the unit (with `bin-source`, use `-u etcd-release`).";
    Silent {
        minutes: u64 = "12", says: String, remedy: Advice = "see juju exec --unit etcd/0 -- journalctl …"
    }
        Blocked: "etcd was started {minutes} min ago and does not answer: {says}; {remedy}",
        short: "etcd was started {minutes} min ago and does not answer",
        help: "etcd has been unresponsive for longer than it should need to read its database.";
    Failing { words: String, remedy: Advice = "see juju exec --unit etcd/0 -- journalctl …" }
        Blocked: "etcd does not start: {words}; {remedy}",
        short: "etcd does not start: {words}" | "etcd does not start: {words:.60}…" | "etcd does not start",
        help: "etcd keeps exiting, or systemd does not start it. systemd keeps retrying, so etcd will start once the \
            cause is fixed. The command in the status shows more of the log. If the log shows damaged data and the \
            other members have a quorum, run the `replace-data` action on this unit.";
    FailingAfterUpgrade {
        words: String,
        why: String = "channel 3.5/stable: the new etcd is not healthy, and rolling back is unsafe: …",
        remedy: Advice = "see juju exec --unit etcd/0 -- journalctl …"
    }
        Blocked: "etcd does not start: {words} ({why}); {remedy}",
        short: "etcd does not start after a change of its version",
        help: "An upgrade failed and cannot be rolled back safely, because the cluster has already switched to the \
            new version or the charm cannot tell whether it has. All data is still there. If other members are \
            serving, replace this unit. Otherwise restore into a new application, [from the backup \
            store](../how-to/restore-after-a-disaster.md#when-the-model-is-lost) or [from the newest \
            snapshot](../how-to/restore-after-a-disaster.md#from-a-snapshot) in `/var/lib/etcd-charm/before-upgrade`.";
}
