//! Reasons about health, quorum and alarms.

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::juju::UnitName;

use super::Short;
use super::phrases::{AGAIN, KnownPeers};
use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why the cluster as a whole is unhealthy.
    pub enum HealthReason;

    Sick {
        known: KnownPeers = "3 known peers",
        sick: String = "etcd/2 (10.0.0.3) unreachable (ports 2379 and 2380: no response)", remedy: Advice,
        summary: Short
    }
        Blocked: "UnHealthy with {known}: {sick}; {remedy}",
        short_from: summary.prefixed(&format!("UnHealthy with {known}: ")),
        help: "The cluster is serving, but this unit cannot use the named member. `no response` means that the \
            member's machine is down or that a firewall drops the packets. `refused` means that its etcd is stopped \
            or that a firewall rejects the packets. `is not serving reads` means that the member responds but [lags \
            behind the others](../how-to/slow-cluster.md). Every unit must be able to reach the client port and the \
            peer port of every other unit. If the machine is lost, [replace \
            it](../how-to/replace-a-lost-machine.md). The status suggests this only if nothing responds at the \
            machine's address.";
    Restarting { unit: UnitName = "etcd/1" }
        Waiting: "Waiting for {unit} to restart",
        help: "The named unit has stopped its member on purpose, for a restart or an upgrade. The other members are \
            serving. If the member does not return in time, the status changes to `UnHealthy`.";
    PeerPortClosed {
        who: String = "etcd/0 (10.0.0.1)", ports: String = "port 2379: open, port 2380: no response", remedy: Advice
    }
        Blocked: "Cannot reach the peer port of {who}: {ports}; {remedy}",
        short: "Cannot reach the peer port of {who}" | "Cannot reach the peer port of another member",
        next: "check the firewall and the certificates",
        help: "The named member is running, but this unit's member cannot communicate with it, so one of the two \
            cannot join the cluster or keep up with it. Open `management_port` between all units, in both \
            directions. If a certificate is rejected, check the machines' clocks and the other unit's status.";
    PeerPortHangsUp {
        who: String = "etcd/0 (10.0.0.1)", ports: String = "port 2379: open, port 2380: closes the connection",
        remedy: Advice
    }
        Blocked: "Cannot reach the peer port of {who}: {ports}; {remedy}",
        short: "Cannot reach the peer port of {who}" | "Cannot reach the peer port of another member",
        next: "add the source addresses to extra_sans",
        help: "etcd closes a peer's connection if the peer's certificate lacks the address from which it connects. \
            [Add the machines' source addresses](../how-to/connection-problems.md#members-connect-from-another-address). \
            A revoked certificate has the same effect.";
    SickWithoutUnit {
        known: KnownPeers = "3 known peers", sick: String = "etcd/2 (10.0.0.3) unreachable",
        name: String = "etcd2", id: MemberId
    }
        Blocked: "UnHealthy with {known}: {sick}; Juju lists no unit for {name} and goal-state fails (see \
            juju debug-log), so the charm does not remove that member: check its machine; if it is gone for \
            good, run etcdctl member remove {id} in a root shell on this unit",
        short: "UnHealthy with {known}: {name} does not respond and has no unit"
            | "UnHealthy with {known}: a member without a unit does not respond",
        help: "";
    NoQuorum { known: KnownPeers = "3 known peers", why: String, remedy: Advice, summary: Short }
        Blocked: "UnHealthy with {known}: no quorum; {why}; {remedy}",
        short_from: without_quorum(*known, summary),
        help: "At least half of the members are not responding, so the cluster cannot serve writes or linearizable \
            reads. If their machines or their data are permanently lost, [recover the \
            quorum](../how-to/recover-lost-quorum.md). The status suggests a recovery only if the reachable members \
            are too few for a quorum. A member that refuses connections counts as reachable.";
    SilentWithoutQuorum { known: KnownPeers = "3 known peers", says: String, remedy: Advice, summary: Short }
        Blocked: "UnHealthy with {known}: no quorum; etcd is waiting for one: {says}; {remedy}",
        short_from: without_quorum(*known, summary),
        help: "This unit's etcd was started while the cluster had no quorum, and will not respond until there is a \
            quorum. Proceed as for any [lost quorum](../how-to/recover-lost-quorum.md).";
    HealthActionFailed { why: String }
        Blocked: "The action health has failed: {why}",
        short: "The action health has failed: the cluster was unhealthy",
        next: "follow its output",
        help: "The `health` action found a problem while this unit was active, and no other status describes that \
            problem. Read the action's output. The next hook, or a successful run of `health`, will update the \
            status.";
    AlarmsUnknown { known: KnownPeers = "3 known peers", cause: String }
        Blocked: "UnHealthy with {known}: alarms cannot be listed: {cause}; {AGAIN}",
        short: "UnHealthy with {known}: alarms cannot be listed",
        help: "If the status persists, run the `health` action, and run `journalctl -u snap.etcd.etcd` on the unit \
            (with `bin-source`, use `-u etcd-release`).";
    LockedOut { user: String = "client", remedy: Advice = "on any unit, run etcdctl …" }
        Blocked: "etcd's users and roles are on, and the charm's user {user} lacks the role root: {remedy}",
        short: "etcd's users and roles are on, and the charm is locked out",
        help: "etcd authentication is enabled, and the charm is locked out. etcd keeps serving the clients that have \
            access, but the charm makes no changes. See [when the charm is locked \
            out](access.md#when-the-charm-is-locked-out).";
    Rivals { first: UnitName = "etcd/0", others: String = "etcd/1", remedy: Advice = "juju remove-unit --force etcd/1" }
        Blocked: "{first} and {others} each serve as a separate cluster, so writes to one never reach the \
            other: stop the clients, run the snapshot action on each, keep one and remove the other, for \
            example {remedy}",
        short: "{first} and {others} each serve as a separate cluster"
            | "{first} and others each serve as a separate cluster",
        next: "stop the clients, and run the health action",
        help: "The cluster has split in two. Either the quorum was recovered on both units, or it was recovered on \
            one while the other was still serving, or several machines were reverted to an earlier state together. \
            Download the snapshots before you remove a unit, and then write any data that only that unit had to the \
            remaining cluster.";
    PredatesRecovery { on: UnitName = "etcd/0", unit: UnitName = "etcd/0", remedy: Advice }
        Blocked: "This unit's data predates the recovery of the quorum on {on}, and the recovered cluster \
            does not respond: bring {unit} back, and this unit will rejoin automatically; {remedy}",
        short: "This unit's data predates the recovery of the quorum, and {unit} does not respond"
            | "This unit's data predates the recovery of the quorum",
        next: "bring {unit} back",
        help: "This member came back after the quorum was recovered without it, and the recovered cluster is \
            unreachable. etcd stays stopped, because any writes that it accepted would be lost. If the named unit \
            is permanently lost, remove it and run `recover-quorum` on this unit.";
    PredatesLostRecovery { remedy: Advice = "run the recover-quorum action on etcd/1" }
        Blocked: "This unit's data predates the recovery of the quorum on units that are gone: if the \
            list-backups action shows newer data, or you have a newer snapshot, run the restore action, \
            otherwise {remedy}",
        short: "This unit's data predates the recovery of the quorum on units that are gone",
        help: "This member came back after the quorum was recovered without it, and the units of the recovered \
            cluster have since been removed. etcd stays stopped, because its data lacks the writes that those units \
            accepted. Restore newer data [from the backup store](../how-to/restore.md) or [from a \
            snapshot](../how-to/restore-after-a-disaster.md#from-a-snapshot), or [recover the \
            quorum](../how-to/recover-lost-quorum.md) from this unit's data.";
    AllDataLost {
        unit: UnitName = "etcd/0", application: String = "etcd", here: &'static str = "on the leader",
        remedy: Advice = "run the restore action on the leader"
    }
        Blocked: "All data of the cluster is lost: if there are backups, run the list-backups action, then \
            restore revision=latest {here}; if detached storage has the data (see juju storage), juju \
            attach-storage {unit} ID instead, which keeps the last writes too; with only a snapshot, juju \
            attach-resource {application} snapshot=FILE.gz, then {remedy}",
        short: "All data of the cluster is lost, and must be restored from storage or a backup",
        help: "[Restore from the backup store or from a snapshot](../how-to/restore-after-a-disaster.md#when-all-data-is-lost). \
            Prefer [detached storage](../how-to/use-storage.md) that has the data. Remove the application and deploy \
            it again only if you have no backup, snapshot or storage.";
    RestoreUnderWay { unit: UnitName = "etcd/0", remedy: Advice }
        Waiting: "Waiting for the restore on {unit}: the cluster accepts no writes until the restore has \
            finished; {remedy}",
        short: "Waiting for the restore on {unit}, which blocks writes",
        help: "The named unit has fenced the cluster (blocked writes with an alarm), so that the restore cannot \
            discard a write that was acknowledged in the meantime. If the action was killed, that unit \
            will finish the restore or roll it back. If that unit's machine is lost, run `alarm-disarm` to let the \
            cluster serve its previous data again. If the quorum is lost too, run `recover-quorum` first.";
    WritesHeld { units: String = "etcd/1 and etcd/2", remedy: Advice = "juju run etcd/0 alarm-disarm" }
        Waiting: "Waiting for the old members on {units} to stop: they still serve the discarded data, so the \
            restored cluster rejects writes; to accept writes now: {remedy}",
        short: "Waiting for the old members on {units} to stop, which blocks writes"
            | "Waiting for the old members to stop, which blocks writes",
        help: "After a restore, each of the other units stops its old member in its next hook. The restored cluster \
            accepts writes, and the other units join it, as soon as at most one old member responds. If this status \
            stays, check the Juju agents of the named units. After `alarm-disarm`, clients of the old members can \
            still read the discarded data until those members stop.";
    HoldAwaitsHook { remedy: Advice = "juju run etcd/0 alarm-disarm" }
        Waiting: "Waiting for the next hook to let the restored cluster accept writes; to accept writes now: {remedy}",
        short: "Waiting for the next hook to let the restored cluster accept writes",
        help: "Juju stores the announcement of a restore when the action ends, and then runs a hook that lifts the \
            hold. If this status stays, check the Juju agent of the unit that ran the restore.";
    RestoreInterrupted { why: String, kept: String }
        Blocked: "A restore was interrupted and the previous data cannot be put back: {why}; check the disk \
            and the next hook will retry; the previous data is in {kept}",
        short: "A restore was interrupted and the previous data cannot be put back",
        next: "check the disk, and run the health action",
        help: "etcd stays stopped.";
    RecoveryInterrupted { step: String, why: String, kept: String }
        Blocked: "recover-quorum was interrupted: {step}: {why}; fix the cause and the next hook will retry; \
            the previous data is in {kept}",
        short: "recover-quorum was interrupted, and etcd stays stopped",
        help: "The recovery can be neither finished nor rolled back. etcd stays stopped.";
    StoreRefused {
        why: String = "cannot list the backup store: … (check the integrator's keys): …",
        unit: String = "etcd/0",
        cluster: String = "Healthy with 3 known peers",
        summary: Short
    }
        Blocked: "No backups: {why}; to check again: juju exec --unit {unit} hooks/update-status; etcd: {cluster}",
        short_from: summary.clone(),
        help: "The backup store refuses a listing, and this location and these credentials have never worked on this \
            unit. That is any HTTP 401 or 403 except for a wrong clock, rejected credentials, a wrong region, or a \
            missing bucket. etcd is healthy, and all operations still work. Correct the integrator's options. If you \
            change only the store, for example by creating the bucket, the unit checks again for about eight minutes. \
            After that, run the command in the status.";
    NoSpace
        Blocked: "NOSPACE alarm: the database is full and rejects writes; run the maintain action",
        help: "See [what to do when the database is full](../how-to/full-database.md).";
    NoSpaceRecovering
        Blocked: "NOSPACE alarm: the database is full and recovery is under way; if this lasts, run the maintain action",
        help: "etcd rejects writes, but the data fits below the quota, so the units are [defragmenting their members \
            in turn](../how-to/full-database.md#automatic-recovery). They wait for a member that runs without \
            serving. If the alarm lasts, [run `maintain`](../how-to/full-database.md).";
    NoSpaceRemains { why: &'static str = "it has already done so within the last hour" }
        Blocked: "NOSPACE alarm: the database is full and rejects writes; run the maintain action; the charm \
            cannot free space itself because {why}",
        short: "NOSPACE alarm: the database is full and rejects writes",
        next: "run the maintain action",
        help: "[Automatic recovery](../how-to/full-database.md#automatic-recovery) cannot end the alarm. See [what \
            to do when the database is full](../how-to/full-database.md).";
    Corrupt { remedy: Advice = "juju run etcd/0 checkup --wait=30m" }
        Blocked: "CORRUPT alarm: members disagree about the data; to find out which member has diverged: \
            {remedy}",
        short: "CORRUPT alarm: members disagree about the data",
        next: "run the checkup action to find the diverged member",
        help: "etcd's own corruption check has stopped all writes. The alarm does not reliably identify the diverged \
            member. [Compare the members](../how-to/diverged-data.md).";
    Diverged { who: String = "etcd/1", remedy: Advice = "juju run etcd/1 replace-data --wait=30m" }
        Blocked: "The data of {who} differs from the majority's: {remedy}",
        short: "The data of {who} differs from the majority's"
            | "The data of some members differs from the majority's",
        help: "The named member has diverged: it returns wrong data to its clients, and is not used for backups. The \
            charm does not restart any member until this is fixed. If the diverged member is the raft leader, no \
            unit can join either. [Replace the member's \
            data](../how-to/diverged-data.md).";
    Unverified { why: String, remedy: Advice = "juju run etcd/0 checkup --wait=30m" }
        Blocked: "etcd reported a data inconsistency at startup, and no comparison has cleared it: {why}; {remedy}",
        short: "etcd reported a data inconsistency at startup, and no comparison has cleared it",
        help: "This member or another one may have diverged, and the charm has not yet been able to rule that out. \
            It compares the members' data again in every hook. Make sure that all members are up and run the same \
            version of etcd, so that they can be \
            [compared](../how-to/diverged-data.md).";
    NoMajority { remedy: Advice = "save a snapshot of each unit, and run replace-data force=true on a unit whose data you want to discard" }
        Blocked: "The members' data differs, and no majority agrees: {remedy}",
        short: "The members' data differs, and no majority agrees",
        help: "[Choose which data to keep](../how-to/diverged-data.md).";
}

fn without_quorum(known: KnownPeers, cause: &Short) -> Short {
    let opening = format!("UnHealthy with {known}: no quorum");
    cause.prefixed(&format!("{opening}; ")).or(opening)
}
