//! Reasons about joining and leaving.

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::juju::UnitName;

use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// What a unit that joins or leaves is waiting for.
    pub enum MembershipReason;

    Preparing
        Waiting: "Preparing to start the cluster",
        meaning: "the application was just deployed",
        remedy: "nothing; if it lasts, check the leader's status";
    NoFounder
        Waiting: "Waiting for the leader to choose the unit that starts the cluster",
        meaning: "the application was just deployed",
        remedy: "nothing; if it lasts, check the leader's status";
    NoAddress
        Waiting: "Waiting for an address for this unit",
        meaning: "Juju has not reported an address for this unit",
        remedy: "nothing; if it lasts, check the machine's network and the application's bindings";
    NoPeerRelation
        Waiting: "Waiting for the peer relation: until then it is unknown whose etcd this machine already \
            has",
        meaning: "the unit is new, and its machine already has etcd's data or runs etcd. Until Juju shows \
            the peer relation, the charm cannot tell whose they are, and touches nothing",
        remedy: "nothing; the next hook continues";
    AwaitsFounder { unit: UnitName = "etcd/0" }
        Waiting: "Waiting for {unit} to start the cluster",
        meaning: "one unit starts the cluster, the others join it",
        remedy: "nothing; if that unit is gone for good, remove it";
    AwaitsLeavingFounder { unit: UnitName = "etcd/0", remedy: Advice }
        Waiting: "Waiting for {unit}, which was to start the cluster and is being removed; {remedy}",
        meaning: "that unit may have started a cluster, so no other does until it is gone",
        remedy: "nothing; if its machine is lost, run the command in the status";
    AwaitsTurn { who: String = "etcd1" }
        Waiting: "Joining: waiting until {who} has joined",
        meaning: "units join one at a time. One that is named like `etcd/4 (10.0.0.9)` has asked to join, \
            but its etcd has not started yet; after a minute it loses its turn and joins later",
        remedy: "nothing; if it lasts, check that unit's status, and remove it if it is lost";
    AwaitsSickLearner { who: String = "etcd1 (10.0.0.2)", why: String = "unreachable", remedy: Advice }
        Waiting: "Joining: another unit joins first: {who} {why}; {remedy}",
        meaning: "units join one at a time, and that one has stopped half-way",
        remedy: "start that machine, or remove its unit";
    OtherHasNotJoined { waits: String = "Waiting to restart etcd: etcd/2 (10.0.0.3) has not started", remedy: Advice = "see the status of etcd/2" }
        Waiting: "{waits}; a unit is still joining: {remedy}",
        meaning: "no member restarts or upgrades while one that is joining does not answer",
        remedy: "nothing; if it lasts, start that machine, or remove its unit";
    NoAddressToJoin
        Waiting: "Joining: this unit has no address yet",
        meaning: "Juju has not reported an address for this unit",
        remedy: "nothing; if it lasts, check the machine's network and the application's bindings";
    NobodyToJoin
        Waiting: "Joining: no member has published its address yet",
        meaning: "a cluster was started, but this unit does not know where",
        remedy: "nothing; if it lasts, check the other units' statuses";
    AwaitsRestoredCluster { why: &'static str = "has not published its address yet", remedy: Advice }
        Waiting: "Joining: the restored cluster {why}; {remedy}",
        meaning: "a snapshot was restored on another unit. This unit's member belongs to the previous cluster, \
            and stays stopped with its data until the restored one answers",
        remedy: "nothing; if the unit that ran the restore is lost for good, run `restore` on the leader again";
    AddressTaken { who: String = "etcd1" }
        Waiting: "Joining: the cluster has {who} at this unit's address: give that unit its own address, or \
            remove it",
        meaning: "the address belonged to another unit",
        remedy: "give that unit its own address, or remove it";
    AwaitsUpgrade { installed: Version = "3.6.16", why: String = "etcd/0 still runs 3.5.33" }
        Waiting: "Joining: etcd {installed} cannot join: {why}",
        meaning: "the other members' write-ahead logs may still contain v2 records, on which 3.6 and 3.7 do not start",
        remedy: "nothing: it joins once all have upgraded";
    AwaitsVersions { installed: Version = "3.5.33", why: String }
        Waiting: "etcd {installed} cannot join: {why}",
        meaning: "no other unit has published its version yet",
        remedy: "nothing; if it lasts, check the other units' statuses";
    WrongVersion { installed: Version = "3.4.23", why: String = "the members run 3.5", remedy: String }
        Blocked: "etcd {installed} cannot join: {why}: {remedy}",
        meaning: "a new member must not be older than the others, and at most one minor version newer",
        remedy: "set the channel given in the status";
    NotAccepted { sick: Advice }
        Blocked: "Joining: the cluster accepts no new member yet: {sick}",
        meaning: "etcd adds no member to a cluster of three while one is down; before 3.5.30 and 3.6.11 not \
            to a larger one either",
        remedy: "start the machine in the status, or [replace it](../how-to/replace-a-lost-machine.md); this \
            unit then joins";
    Joining { cause: Advice }
        Waiting: "Joining: {cause}",
        meaning: "the cluster does not answer, or does not accept this member yet",
        remedy: "the cause is in the status";
    OtherLeaves { name: String = "etcd1" }
        Waiting: "{name} is leaving the cluster",
        meaning: "that unit is being removed",
        remedy: "nothing";
    OtherCannotLeave {
        who: String = "etcd2 (10.0.0.3)", why: String = "unreachable", remedy: Advice
    }
        Blocked: "{who} {why} and being removed; {remedy}",
        meaning: "that machine cannot remove its own member; the leader does so once the others have a \
            quorum without it",
        remedy: "if the machine is lost, run the command in the status";
    Left
        Maintenance: "Left the cluster",
        meaning: "this unit is being removed, and is done",
        remedy: "nothing";
    LeftUnchanged
        Maintenance: "Left the machine unchanged: its etcd does not belong to this unit",
        meaning: "this unit is being removed, and is done",
        remedy: "nothing";
    StillNeeded { why: Advice }
        Waiting: "Leaving: {why}",
        meaning: "the others need this member for quorum, or too few of the remaining units have joined. \
            With `etcd/1 holds the lock`, that unit is restarting or upgrading. This one keeps serving, and \
            its hook fails until it may leave",
        remedy: "wait until the units in the status have joined or finished; bring the other members back";
}
