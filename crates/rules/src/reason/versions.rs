//! Reasons about versions of etcd.

use etcd_charm_ports::etcd::{Channel, Minor, Version};
use etcd_charm_ports::juju::UnitName;

use super::phrases::{AGAIN, BACK_TO_STORE};
use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why this unit does not run the etcd that the operator wants. `named` is the operator's name for it.
    pub enum VersionReason;

    Outdated { version: Version = "3.2.21", how: String = "set channel=3.3/stable" }
        Blocked: "etcd {version} serves as before, but options and new certificates need 3.4; upgrade one minor \
            version at a time: {how}",
        short: "etcd {version} serves as before, but options and new certificates need 3.4",
        next: "{how}",
        help: "The member keeps the configuration and certificates from the Python charm. [Upgrade all units \
            to 3.4](../how-to/refresh.md#from-etcd-31-32-or-33).";
    AwaitsOutdated { who: String = "etcd/1", version: Version = "3.3.15" }
        Waiting: "Waiting until {who} is upgraded from etcd {version}: see its status",
        help: "Until all members run 3.4, no member is reconfigured and no unit can join.";
    TooOldToBegin { version: Version = "3.2.21", how: String = "set channel=3.4/stable" }
        Blocked: "etcd {version} is too old for a new member: {how}",
        short: "etcd {version} is too old for a new member",
        help: "The unit has no data, so it can skip versions.";
    Skips {
        named: String = "channel 3.6/stable", next: Minor = "3.5", set: String = "set channel=3.5/stable"
    }
        Blocked: "{named} skips {next}: {set} first",
        short: "{named} skips {next}",
        next: "upgrade to {next} first",
        help: "The `latest` track counts as the version that it currently has in the snap store.";
    Older {
        named: String = "channel 3.6/stable", installed: Minor = "3.7",
        remedy: String = ": run the downgrade action …"
    }
        Blocked: "{named} is older than the installed {installed}{remedy}",
        short: "{named} is older than the installed {installed}",
        help: "etcd keeps running. Before a downgrade, etcd must prepare its data, which only 3.6 and later can do. \
            [Downgrade the cluster](../how-to/upgrade-etcd.md#roll-back-or-downgrade), or set the channel given in \
            the status.";
    Preparing { named: String = "channel 3.6/stable", minor: Minor = "3.6", who: String = "etcd/1" }
        Waiting: "{named}: preparing the upgrade to {minor}: waiting for {who}",
        short: "{named}: preparing the upgrade to {minor}",
        help: "etcd 3.6 and 3.7 cannot start if a member's write-ahead log contains old v2 records, so every unit \
            checks its log before the first unit upgrades. Before 3.6, or if it finds such records, the unit \
            restarts etcd one extra time.";
    AwaitsTurn { channel: Channel = "3.5/stable", first: UnitName = "etcd/0", to: String = "3.5" }
        Waiting: "channel {channel}: waiting until {first} runs {to}",
        help: "Units upgrade one at a time, in order of unit number.";
    Postponed { named: String = "channel 3.7/stable", why: String }
        Waiting: "{named}: {why}",
        short: "{named}: the version change has to wait",
        help: "If the status says `waiting until the cluster has adopted 3.6`, the cluster version has not been \
            raised yet. etcd raises it a few seconds after the last member is upgraded, and only then can the next \
            upgrade start. If the status persists, check that all members are healthy.";
    Failed { named: String = "channel 3.6/stable", why: String }
        Blocked: "{named}: {why}; {AGAIN}",
        short: "{named}: {why}" | "{named}: the version change has failed",
        help: "The new version of etcd could not be downloaded or installed. The old version keeps running. For \
            `bin-source`, see [upstream releases](etcd-versions.md#upstream-releases).";
    Interrupted { to: String = "3.5/stable", why: String }
        Waiting: "Switching etcd to {to}: {why}",
        short: "Switching etcd to {to} has not finished"
            | "Switching etcd to another version has not finished",
        help: "The version change was interrupted, or this unit is waiting for its turn.";
    ChannelRolledBack {
        named: String = "channel 3.5/stable",
        why: String = "the new etcd did not become healthy and was rolled back: …",
        stay: Channel = "3.4/stable",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "{named}: {why}: set channel={stay}, or {retry}",
        short: "{named}: the new etcd failed and was rolled back",
        help: "This unit was rolled back to its previous version of etcd, and the units after it were not upgraded. \
            Set the previous channel, or find the cause (`journalctl -u snap.etcd.etcd`) and retry.";

    RolloutRolledBack {
        named: String = "channel 3.5/stable (revision 8123)",
        why: String = "the new etcd did not become healthy and was rolled back: …",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "{named}: {why}: {retry}, or run the upgrade action on the leader to retry",
        short: "{named}: the new etcd failed and was rolled back",
        help: "The `upgrade` action tried the named snap revision or the attached snap. The unit was rolled back to \
            its previous snap, and the units after it were not upgraded. You can also wait for another snap revision \
            before you retry.";
    FromResource {
        channel: Channel = "3.5/stable", how: &'static str = "run upgrade on the leader",
        stay: Channel = "3.4/stable"
    }
        Blocked: "channel {channel}: etcd comes from the attached resource: attach another snap and {how}, \
            or set channel={stay}; {BACK_TO_STORE}",
        short: "channel {channel}: etcd comes from the attached resource",
        next: "attach another snap, or set channel={stay}",
        help: "An attached snap takes precedence over the snap store. [Upgrade with the attached \
            snap](../how-to/upgrade-etcd.md#with-the-snap), or set the channel given in the status. Only a new unit \
            can [return to the snap store](../how-to/upgrade-etcd.md#with-the-snap).";
    AttachedSkips { name: String = "the attached snap (etcd 3.6.16)", next: Minor = "3.5" }
        Blocked: "{name} skips {next}: attach etcd {next}, then run the upgrade action on the leader",
        short: "{name} skips {next}",
        next: "attach etcd {next} first",
        help: "etcd keeps running. See [upgrade etcd](../how-to/upgrade-etcd.md).";
    AttachedAwaitsTurn { name: String = "the attached snap (etcd 3.6.16)", first: UnitName = "etcd/0" }
        Waiting: "{name}: waiting until {first} runs it",
        help: "Units upgrade one at a time, in order of unit number.";
    SnapStays { why: String }
        Waiting: "bin-source: the etcd snap must not be removed by hand, or snapd deletes etcd's data; the charm \
            could not remove it ({why}), and retries tomorrow",
        short: "bin-source: the etcd snap must not be removed by hand, or snapd deletes etcd's data",
        next: "the charm retries tomorrow",
        help: "etcd now runs from an upstream release (the tarball from `bin-source`), but snapd fails to remove the \
            old snap. Check `snap changes` on the unit. Do not remove the snap by hand: snapd would delete etcd's \
            data too.";
    ReleaseStays { version: String = "3.5.33" }
        Blocked: "bin-source: this unit runs etcd {version} from a release, not the snap: set the option \
            again, or replace the unit (juju add-unit, then juju remove-unit)",
        short: "bin-source: this unit runs etcd {version} from a release, not the snap",
        next: "set the option again",
        help: "etcd keeps running. See [upstream releases](etcd-versions.md#upstream-releases).";
    ReleaseRolledBack {
        why: String, previous: &'static str = "set the previous release again",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "bin-source: {why}: {retry}, {previous}, or set a later release",
        short: "bin-source: the new etcd failed and was rolled back",
        help: "See [upstream releases](etcd-versions.md#upstream-releases).";
    ReleaseFailedElsewhere {
        why: String, unit: UnitName = "etcd/0",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "bin-source: not tried here, since it failed on {unit}: {why}; set another release, or {retry}",
        short: "bin-source: not tried here, since it failed on {unit}",
        help: "This member runs as before. See [what happens during an \
            upgrade](../how-to/upgrade-etcd.md#what-happens-during-an-upgrade).";
    Refused { named: String = "channel 3.6/stable", why: Obstacle }
        Blocked: "{named}: {why}",
        short_from: why.short().prefixed(&format!("{named}: ")),
        help: "etcd keeps running, but is not upgraded. The rows below explain the possible reasons.";
}

reasons! {
    /// What the operator has to remove before an upgrade; the second half of [`VersionReason::Refused`].
    pub enum Obstacle;

    MemberBehind { behind: String = "etcd/1 still runs 3.4.23", installed: Minor = "3.5" }
        Blocked: "{behind}: upgrade all units to {installed} first",
        short: "{behind}" | "a member runs an older version",
        next: "upgrade all units to {installed} first",
        help: "Members that run 3.4 would stop as soon as one member ran 3.6.";
    MayLoseMembers {
        who: String = "etcd/0", version: String = "3.5.16", minor: Minor = "3.6", safe: Version = "3.5.26"
    }
        Blocked: "{who} runs {version}, which can lose members during the upgrade to {minor}: upgrade all \
            units to {safe} or later first",
        short: "etcd {version} can lose members in this upgrade",
        next: "upgrade to {safe} or later first",
        help: "Before 3.5.26, etcd can omit members from the membership data that 3.6 relies on.";
    UnsupportedUpgrade {
        who: String = "etcd/0", version: String = "3.6.4", minor: Minor = "3.7", safe: Version = "3.6.11"
    }
        Blocked: "{who} runs {version}, from which etcd does not support an upgrade to {minor}: upgrade all \
            units to {safe} or later first",
        short: "etcd does not support this upgrade from {version}" | "unsupported from {version}",
        next: "upgrade to {safe} or later first",
        help: "Set the previous minor version again, and [install its latest \
            patch](../how-to/upgrade-etcd.md#install-patches).";
    PreparedForDowngrade { older: Minor = "3.5" }
        Blocked: "the members are prepared for {older}: to upgrade them instead, run the downgrade action \
            with cancel=true on the leader",
        short: "the members are prepared for a downgrade to {older}",
        help: "The cluster will not adopt a newer version until the downgrade is canceled. To complete the downgrade \
            instead, set the older version.";
    ServesV2 { minor: Minor = "3.6" }
        Blocked: "etcd {minor} does not start on v2 keys: migrate them to v3, delete them, set \
            enable_v2=false, then retry",
        short: "etcd {minor} does not start on v2 keys",
        help: "";
    HasV2Keys { minor: Minor = "3.6", key: String }
        Blocked: "etcd {minor} does not start on v2 keys, and this unit's data contains some, such as {key}: \
            set enable_v2=true, migrate them to v3, delete them with their directories, set enable_v2=false, \
            then retry",
        short: "etcd {minor} does not start on this unit's v2 keys",
        help: "";
    ListedAsRemoved { name: String = "etcd2", minor: Minor = "3.6" }
        Blocked: "this unit's database lists {name} as removed, and etcd {minor} would remove it: set the \
            previous version again, replace that member's unit (juju add-unit, then juju remove-unit), then \
            retry",
        short: "etcd {minor} would wrongly remove a member",
        help: "An earlier upgrade from 3.4 left a stale removal record in the database. etcd 3.5 ignores the record, \
            but 3.6 would remove the named member from the cluster. Set the previous version first, because no new \
            unit can join until you do.";
    LosesSetting {
        minor: Minor = "3.7", name: &'static str = "experimental-enable-lease-checkpoint",
        remedy: String = "replace it with feature-gates=LeaseCheckpoint=true"
    }
        Blocked: "etcd {minor} no longer has {name}: in etcd_settings, {remedy}",
        short: "etcd {minor} no longer has {name}" | "etcd {minor} lacks a setting in etcd_settings",
        help: "The new version would silently ignore that setting. Change [the setting](etcd-settings.md). The \
            upgrade will then start automatically.";
    SnapUnknown { why: String }
        Blocked: "{why}: see snap list etcd on this unit",
        short: "the installed snap cannot be identified",
        next: "see snap list etcd on this unit",
        help: "";
    OfferUnknown { why: String = "cannot reach the snap store: …" }
        Blocked: "{why}; {AGAIN}",
        short: "{why}" | "the snap store's etcd version is unknown",
        help: "etcd keeps running. Check the network and the proxy settings.";
    BranchOfLatest { stay: Channel = "3.5/stable" }
        Blocked: "the store does not report the etcd version of a branch of latest: set channel={stay}",
        short: "the store reports no version for this branch",
        next: "set channel={stay}",
        help: "This applies only to a branch of `latest`, such as `latest/edge/fix`. The charm cannot tell whether \
            the upgrade would skip a minor version.";
    OfferUnreadable { error: String, stay: Channel = "3.5/stable" }
        Blocked: "{error}: set channel={stay}",
        short: "the snap store's etcd version is unreadable",
        next: "set channel={stay}",
        help: "The version that the snap store reports cannot be parsed.";
    OfferOfOtherMinor { version: Version = "3.7.3", stay: Channel = "3.5/stable" }
        Blocked: "the snap store has etcd {version} there: set channel={stay}",
        help: "";
}
