//! Reasons about versions of etcd.

use etcd_charm_ports::etcd::{Channel, Minor, Version};
use etcd_charm_ports::juju::UnitName;

use super::phrases::AGAIN;
use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why this unit does not run the etcd that the operator wants. `named` is the operator's name for it.
    pub enum VersionReason;

    Outdated { version: Version = "3.2.21", how: String = "set channel=3.3/stable" }
        Blocked: "etcd {version} serves as before, but options and new certificates need 3.4; upgrade one minor \
            version at a time: {how}",
        meaning: "the Python charm has left etcd 3.1, 3.2 or 3.3. The member keeps that charm's configuration and \
            certificates",
        remedy: "[follow the status](../how-to/refresh.md#from-etcd-31-32-or-33) until all units run 3.4";
    AwaitsOutdated { who: String = "etcd/1", version: Version = "3.3.15" }
        Waiting: "Waiting until {who} is upgraded from etcd {version}: see its status",
        meaning: "until all members run 3.4, none is reconfigured and no unit joins",
        remedy: "nothing; if that unit is blocked, see its status";
    TooOldToBegin { version: Version = "3.2.21", how: String = "set channel=3.4/stable" }
        Blocked: "etcd {version} is too old for a new member: {how}",
        meaning: "the charm starts and joins clusters only with etcd 3.4 or later",
        remedy: "follow the status; the unit has no data, so it may skip versions";
    Skips {
        named: String = "channel 3.6/stable", next: Minor = "3.5", set: String = "set channel=3.5/stable"
    }
        Blocked: "{named} skips {next}: {set} first",
        meaning: "etcd is upgraded one minor version at a time; `latest` counts as the version that the \
            store has there today",
        remedy: "set the channel or release given in the status";
    Older {
        named: String = "channel 3.6/stable", installed: Minor = "3.7",
        remedy: String = ": run the action downgrade …"
    }
        Blocked: "{named} is older than the installed {installed}{remedy}",
        meaning: "etcd keeps running. It must prepare its data before a downgrade, which only 3.6 and later \
            can do",
        remedy: "[downgrade the cluster](../how-to/upgrade-etcd.md#go-back), or set the \
            channel given in the status";
    Preparing {
        named: String = "channel 3.6/stable", installed: Minor = "3.5", minor: Minor = "3.6",
        who: String = "etcd/1"
    }
        Waiting: "{named}: each unit first restarts once more on {installed}, to clear old v2 records for {minor}: \
            waiting for {who}",
        meaning: "etcd 3.6 does not start on old v2 records in a member's write-ahead log, so each unit \
            clears its own before the first one upgrades",
        remedy: "nothing; if that unit is blocked, see its status";
    AwaitsTurn { channel: Channel = "3.5/stable", first: UnitName = "etcd/0", to: String = "3.5" }
        Waiting: "channel {channel}: waiting until {first} runs {to}",
        meaning: "units upgrade in the order of their numbers",
        remedy: "nothing; if that unit is blocked, see its status";
    Postponed { named: String = "channel 3.7/stable", why: String }
        Waiting: "{named}: {why}",
        meaning: "the switch has to wait. With `waiting until the cluster has adopted 3.6`: the cluster \
            adopts a version some seconds after its last member runs it; only then can it go to the next \
            one",
        remedy: "nothing; if it lasts, check that all members are healthy";
    Failed { named: String = "channel 3.6/stable", why: String }
        Blocked: "{named}: {why}; {AGAIN}",
        meaning: "the new etcd could not be fetched or installed; the old one keeps running",
        remedy: "fix the cause; every hook retries. For `bin-source`, see [an upstream \
            release](etcd-versions.md#upstream-releases)";
    Interrupted { to: String = "3.5/stable", why: String }
        Waiting: "Switching etcd to {to}: {why}",
        meaning: "the switch was interrupted, or waits for its turn",
        remedy: "nothing, or fix the cause in the status";
    ChannelRolledBack {
        named: String = "channel 3.5/stable",
        why: String = "the new etcd did not become healthy and was rolled back: …",
        stay: Channel = "3.4/stable",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "{named}: {why}: set channel={stay}, or {retry}",
        meaning: "this unit runs its old etcd again, and the units after it were not upgraded",
        remedy: "set the previous channel, or find the cause (`journalctl -u snap.etcd.etcd`) and try again";

    RolloutRolledBack {
        named: String = "channel 3.5/stable (revision 8123)",
        why: String = "the new etcd did not become healthy and was rolled back: …",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "{named}: {why}: {retry}, or run the action upgrade on the leader to try again",
        meaning: "the action `upgrade` tried that revision, or the attached snap. The unit runs the old one \
            again, and the units after it were not upgraded",
        remedy: "fix the cause, or wait for another revision, then run `upgrade` on the leader again";
    FromResource {
        channel: Channel = "3.5/stable", how: &'static str = "run upgrade on the leader",
        stay: Channel = "3.4/stable"
    }
        Blocked: "channel {channel}: etcd comes from the attached resource: attach another and {how}, or set \
            channel={stay}",
        meaning: "an attached snap takes precedence over the store",
        remedy: "[upgrade with the attached snap](../how-to/upgrade-etcd.md#with-the-snap), or set \
            the channel given in the status";
    AttachedSkips { name: String = "the attached snap (etcd 3.6.16)", next: Minor = "3.5" }
        Blocked: "{name} skips {next}: attach etcd {next}, then run the action upgrade on the leader",
        meaning: "the action `upgrade` has told the units to install it, but this one is more than one minor \
            version behind; etcd keeps running",
        remedy: "follow the status: [upgrade etcd](../how-to/upgrade-etcd.md)";
    AttachedAwaitsTurn { name: String = "the attached snap (etcd 3.6.16)", first: UnitName = "etcd/0" }
        Waiting: "{name}: waiting until {first} runs it",
        meaning: "units upgrade in the order of their numbers",
        remedy: "nothing; if that unit is blocked, see its status";
    SnapStays { why: String }
        Waiting: "bin-source: the etcd snap, which the release has replaced, cannot be removed: {why}; the \
            charm retries tomorrow (do not remove it by hand: snapd would delete etcd's data too)",
        meaning: "the release runs, and snapd does not remove the old snap",
        remedy: "check `snap changes` on the unit. Do not remove the snap by hand: snapd would delete etcd's \
            data too";
    ReleaseStays { version: String = "3.5.33" }
        Blocked: "bin-source: this unit runs etcd {version} from a release, not the snap: set the option \
            again, or replace the unit (juju add-unit, then juju remove-unit)",
        meaning: "the option was reset, but the snap cannot replace a release; etcd keeps running",
        remedy: "[follow the status](etcd-versions.md#upstream-releases)";
    ReleaseRolledBack {
        why: String, previous: &'static str = "set the previous release again",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "bin-source: {why}: {retry}, {previous}, or set a later one",
        meaning: "the release was tried and did not become healthy",
        remedy: "[follow the status](etcd-versions.md#upstream-releases)";
    ReleaseFailedElsewhere {
        why: String, unit: UnitName = "etcd/0",
        retry: Advice = "fix the cause and run juju run etcd/0 retry-change"
    }
        Blocked: "bin-source: not tried here, since it failed on {unit}: {why}; set another release, or {retry}",
        meaning: "the first unit that rolls a release back ends its roll-out; this member runs as before",
        remedy: "[follow the status](../how-to/upgrade-etcd.md#what-happens)";
    Refused { named: String = "channel 3.6/stable", why: Obstacle }
        Blocked: "{named}: {why}",
        meaning: "etcd keeps running; the following sections say why it is not upgraded",
        remedy: "follow the status";
}

reasons! {
    /// What the operator has to remove before an upgrade; the second half of [`VersionReason::Refused`].
    pub enum Obstacle;

    MemberBehind { behind: String = "etcd/1 still runs 3.4.23", installed: Minor = "3.5" }
        Blocked: "{behind}: upgrade all units to {installed} first",
        meaning: "with a member on 3.6, members on 3.4 would stop",
        remedy: "wait until all units run 3.5; `channel=3.5/stable` gets them there";
    MayLoseMembers {
        who: String = "etcd/0", version: String = "3.5.16", minor: Minor = "3.6", safe: Version = "3.5.26"
    }
        Blocked: "{who} runs {version}, which can lose members during the upgrade to {minor}: upgrade all \
            units to {safe} or later first",
        meaning: "etcd before 3.5.26 can leave out members that 3.6 needs",
        remedy: "upgrade all units to 3.5.26 or later first";
    PreparedForDowngrade { older: Minor = "3.5" }
        Blocked: "the members are prepared for {older}: to upgrade them instead, run the action downgrade \
            with cancel=true on the leader",
        meaning: "the action `downgrade` was run, and until that is cancelled the cluster adopts no newer \
            version",
        remedy: "run the action in the status, or set the older version";
    ServesV2 { minor: Minor = "3.6" }
        Blocked: "etcd {minor} does not start on v2 keys: migrate them to v3, delete them, set \
            enable_v2=false, then try again",
        meaning: "this member still serves the v2 store, which 3.6 no longer has",
        remedy: "follow the status";
    HasV2Keys { minor: Minor = "3.6", key: String }
        Blocked: "etcd {minor} does not start on v2 keys, and this unit's data contains some, such as {key}: \
            set enable_v2=true, migrate them to v3, delete them with their directories, set enable_v2=false, \
            then try again",
        meaning: "the v2 store is off, but not empty",
        remedy: "follow the status";
    ListedAsRemoved { name: String = "etcd2", minor: Minor = "3.6" }
        Blocked: "this unit's database lists {name} as removed, and etcd {minor} would remove it: set the \
            previous version again, replace that member's unit (juju add-unit, then juju remove-unit), then \
            try again",
        meaning: "an earlier upgrade from 3.4 has left this behind; 3.5 ignores it, but 3.6 would eject that \
            member",
        remedy: "follow the status. Set the previous version first: until then no new unit can join";
    LosesSetting {
        minor: Minor = "3.7", name: &'static str = "experimental-enable-lease-checkpoint",
        remedy: String = "replace it with feature-gates=LeaseCheckpoint=true"
    }
        Blocked: "etcd {minor} no longer has {name}: in etcd_settings, {remedy}",
        meaning: "the new version would silently ignore that setting",
        remedy: "change [the setting](etcd-settings.md); the upgrade then begins by itself";
    SnapUnknown { why: String }
        Blocked: "{why}: see snap list etcd on this unit",
        meaning: "snapd does not say which channel the snap follows",
        remedy: "`snap list etcd` on the unit";
    OfferUnknown { why: String = "cannot reach the snap store: …" }
        Blocked: "{why}; {AGAIN}",
        meaning: "the charm cannot find out what the channel has; etcd keeps running",
        remedy: "check the network or the proxies; every check retries";
    BranchOfLatest { stay: Channel = "3.5/stable" }
        Blocked: "the store does not report the etcd version of a branch of latest: set channel={stay}",
        meaning: "only for a channel like `latest/edge/fix`: the charm cannot tell whether it would skip a \
            version",
        remedy: "set the channel given in the status";
    OfferUnreadable { error: String, stay: Channel = "3.5/stable" }
        Blocked: "{error}: set channel={stay}",
        meaning: "the version that the store reports cannot be read",
        remedy: "set the channel given in the status";
    OfferOfOtherMinor { version: Version = "3.7.3", stay: Channel = "3.5/stable" }
        Blocked: "the snap store has etcd {version} there: set channel={stay}",
        meaning: "the channel has a minor version that does not match its name",
        remedy: "set the channel given in the status";
}
