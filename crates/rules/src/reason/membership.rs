//! Reasons about joining and leaving.

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::juju::UnitName;

use super::Short;
use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// What a unit that joins or leaves is waiting for.
    pub enum MembershipReason;

    Preparing
        Waiting: "Preparing to start the cluster",
        help: "If the status persists, check the leader's status.";
    NoFounder
        Waiting: "Waiting for the leader to choose the unit that starts the cluster",
        help: "If the status persists, check the leader's status.";
    NoAddress
        Waiting: "Waiting for an address for this unit",
        help: "If the status persists, check the machine's network and the application's bindings.";
    NoPeerRelation
        Waiting: "Waiting for the peer relation: it is needed to identify the owner of the etcd that is \
            already on this machine",
        short: "Waiting for the peer relation",
        help: "The unit is new, but its machine already has etcd data or is running etcd. Until the peer relation is \
            available, the charm cannot tell who owns them, so it changes nothing.";
    AwaitsFounder { unit: UnitName = "etcd/0" }
        Waiting: "Waiting for {unit} to start the cluster",
        help: "If the named unit is permanently lost, remove it.";
    AwaitsLeavingFounder { unit: UnitName = "etcd/0", remedy: Advice }
        Waiting: "Waiting for {unit}, which was to start the cluster and is being removed; {remedy}",
        short: "Waiting for {unit}, which was to start the cluster and is being removed"
            | "Waiting for {unit}, which is being removed",
        help: "The named unit may already have started a cluster, so no other unit will start one until that unit \
            has been removed. If its machine is lost, run the command in the status.";
    AwaitsTurn { who: String = "etcd/1" }
        Waiting: "Joining: waiting until {who} has joined",
        help: "Units join one at a time. If the status shows an address, as in `etcd/4 (10.0.0.9)`, that unit has \
            asked to join but its etcd has not started yet. After a minute it loses its turn, and joins later. If \
            the status persists, check that unit's status, and remove it if it is lost.";
    AwaitsSickLearner { who: String = "etcd/1 (10.0.0.2)", why: String = "unreachable", remedy: Advice }
        Waiting: "Joining: another unit joins first: {who} {why}; {remedy}",
        short: "Joining: another unit joins first, but {who} is unhealthy"
            | "Joining: another unit joins first, but is unhealthy",
        help: "Units join one at a time, and the named unit has stopped partway through joining. Start that machine, \
            or remove its unit.";
    OtherHasNotJoined {
        waits: String = "Waiting to restart etcd: etcd/2 (10.0.0.3) has not started",
        remedy: Advice = "see the status of etcd/2", summary: Short
    }
        Waiting: "{waits}; a unit is still joining: {remedy}",
        short_from: summary.clone(),
        help: "No member restarts or upgrades while a joining member is not responding. If the status persists, \
            start that machine, or remove its unit.";
    NoAddressToJoin
        Waiting: "Joining: this unit has no address yet",
        help: "If the status persists, check the machine's network and the application's bindings.";
    NobodyToJoin
        Waiting: "Joining: no member has published its address yet",
        help: "If the status persists, check the other units' statuses.";
    AwaitsAddress { remedy: Advice }
        Waiting: "Joining: no member has published its address yet; {remedy}",
        short: "Joining: no member has published its address yet",
        help: "The named units may have the cluster's data. If the status persists, check that their machines are running.";
    AwaitsRestoredCluster { why: &'static str = "has not published its address yet", remedy: Advice }
        Waiting: "Joining: the restored cluster {why}; {remedy}",
        short: "Joining: the restored cluster {why}" | "Joining: the restored cluster is not available yet",
        help: "A snapshot was restored on another unit. This unit's member belongs to the previous cluster. It stays \
            stopped and keeps its data until the restored cluster responds. If the unit that ran the restore is \
            permanently lost, run `restore` on the leader again.";
    AddressTaken { who: String = "etcd/1" }
        Waiting: "Joining: the cluster has {who} at this unit's address: give that unit its own address, or \
            remove it",
        short: "Joining: the cluster has {who} at this unit's address",
        help: "";
    AwaitsUpgrade { installed: Version = "3.6.16", why: String = "etcd/0 still runs 3.5.33" }
        Waiting: "Joining: etcd {installed} cannot join: {why}",
        short: "Joining: etcd {installed} cannot join until all members are upgraded",
        help: "The other members' write-ahead logs may still contain v2 records, which prevent etcd 3.6 and 3.7 from \
            starting. The unit will join once all members have upgraded.";
    AwaitsVersions { installed: Version = "3.5.33", why: String }
        Waiting: "etcd {installed} cannot join: {why}",
        short: "etcd {installed} cannot join until the members' versions are known",
        help: "No other unit has published its version yet. If the status persists, check the other units' statuses.";
    WrongVersion { installed: Version = "3.4.23", why: String = "the members run 3.5", remedy: String }
        Blocked: "etcd {installed} cannot join: {why}: {remedy}",
        short: "etcd {installed} cannot join: {why}"
            | "etcd {installed} cannot join members of another version",
        help: "A new member must not run an older version than the other members, and can be at most one minor \
            version ahead.";
    NotAccepted { sick: Advice }
        Blocked: "Joining: the cluster accepts no new member yet: {sick}",
        short: "Joining: the cluster accepts no new member while one is unhealthy",
        help: "etcd refuses to add a member to a three-member cluster while one member is down. Before 3.5.30 and \
            3.6.11, it also refuses in larger clusters. Start the machine that the status names, or [replace \
            it](../how-to/replace-a-lost-machine.md). This unit will then join.";
    Joining { cause: Advice }
        Waiting: "Joining: {cause}",
        short: "Joining: the cluster is unreachable, or has not accepted this member yet",
        help: "";
    OtherLeaves { name: String = "etcd/1" }
        Waiting: "{name} is leaving the cluster",
        help: "";
    OtherCannotLeave {
        who: String = "etcd/2 (10.0.0.3)", why: String = "unreachable", remedy: Advice
    }
        Blocked: "{who} {why} and being removed; {remedy}",
        short: "{who} is unhealthy and being removed" | "A member is unhealthy and being removed",
        help: "The named unit cannot remove its own member. The leader will remove the member once the other members \
            have a quorum without it. If its machine is lost, run the command in the status.";
    Left
        Maintenance: "Left the cluster",
        help: "";
    LeftUnchanged
        Maintenance: "Left the machine unchanged: its etcd does not belong to this unit",
        help: "";
    StillNeeded { why: Advice }
        Waiting: "Leaving: {why}",
        short: "Leaving: this unit's member cannot be removed safely yet",
        help: "The other members need this member for a quorum, too few of the remaining units have joined, or \
            clients know only the addresses of departing members. `waiting for etcd/1 to finish` means that the \
            named unit is restarting or upgrading. This unit keeps serving, and its hook keeps failing until the \
            member can leave. Wait until the units that the status names have joined or finished, and bring back any \
            members that are down. If the members' data differs, run `replace-data` first.";
}
