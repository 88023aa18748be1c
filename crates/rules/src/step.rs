//! One change to the world. Every step is small, can be repeated, and can be interrupted safely: the next run
//! continues from what it observes. Its [`Display`](std::fmt::Display) is the line that operators see in the
//! log.

mod error;
mod last;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub use error::StepError;
use etcd_charm_ports::etcd::{Channel, ClusterId, Member, MemberId, Minor, Settings, UserChange, Version};
use etcd_charm_ports::host::Release;
use etcd_charm_ports::juju::Proxies;
pub use last::{LastStep, SecretsInUse};

use crate::options::WantedRelease;
use crate::relations::authority::Client;
use crate::relations::port_trust::Trust;
use crate::relations::rollout::AttachedRollout;
use crate::state::config_change::ConfigChange;
use crate::state::installation::Installation;
use crate::state::recovery::Recovery;
use crate::state::restore::Journal;
use crate::state::snapd_options::SnapdRecord;
use crate::state::upgrade::PendingUpgrade;
use crate::world::{Credentials, Leftover, Owner, Place, PortTrustChange, SetAside, Source, backups};

/// A change to make.
#[derive(Debug, Clone, PartialEq, Eq, strum::EnumDiscriminants, derive_more::Display)]
#[strum_discriminants(name(StepKind), derive(PartialOrd, Ord))]
#[strum_discriminants(doc = "A [`Step`] without its details: a run remembers by kind what it has tried.")]
pub enum Step {
    /// Install the snap and leave its service stopped, since it has no configuration yet.
    #[display("Installing etcd from {_0}")]
    InstallSnap(Source),
    /// Download an upstream release to this machine, without changing what runs.
    #[display("Fetching etcd from {wanted}")]
    PrepareRelease {
        /// Which.
        wanted: Box<WantedRelease>,
        /// The model's proxies.
        proxies: Proxies,
    },
    /// Select a release to run; a running etcd uses it after its restart.
    #[display("Switching to etcd {}", _0.version)]
    SwitchRelease(Release),
    /// Remove the snap, which a release has replaced.
    #[display("Removing the etcd snap, which an upstream release has replaced")]
    RemoveSnap,
    /// Write the unit file of the releases' service.
    #[display("Writing the service's unit file")]
    WriteReleaseUnit(String),
    /// Set these options in snapd, and revert earlier ones that are not among them.
    #[display("Setting snapd's timer and proxies")]
    SetSnapd(SnapdRecord),
    /// Add entries to the log until etcd truncates it with a raft snapshot.
    #[display("Clearing v2 requests from etcd's write-ahead log")]
    CutLog {
        /// How many, none of which changes anything.
        entries: u64,
    },
    /// Hold automatic refreshes of etcd's snap in snapd. It is also done if snapd answers that it cannot.
    #[display("Asking snapd to hold automatic refreshes of the etcd snap")]
    HoldSnap,
    /// Install the restart rules for etcd's service.
    #[display("Writing the service's restart rules")]
    WriteDropIn(&'static str),
    /// Replace an outdated etcd's configuration with this text, which means the same to it.
    #[display("Recording in etcd's configuration that it serves the v2 API")]
    SpellOutV2(String),
    /// Create a new key on this unit, and a request for a certificate with these names.
    #[display("Creating a key and a certificate request")]
    MakeRequest {
        /// For display.
        common_name: String,
        /// Names and addresses.
        sans: Vec<String>,
        /// The key's algorithm.
        key: etcd_charm_ports::tls::KeyKind,
    },
    /// Create new keys and requests for client certificates, and drop those that are no longer needed.
    #[display("{}", client_requests(make))]
    RenewClientRequests {
        /// Common names, by client.
        make: BTreeMap<Client, String>,
        /// Tags of relations that are gone.
        forget: BTreeSet<String>,
        /// The keys' algorithm.
        key: etcd_charm_ports::tls::KeyKind,
    },
    /// Create the internal CA.
    #[display("Creating the internal CA")]
    MakeAuthority,
    /// Sign this unit's own request with that authority.
    #[display("Signing this unit's certificate")]
    SignOwn,
    /// Delete the authority that was created here: Juju has it, or a different one.
    #[display("Discarding the CA created on this unit: Juju already has one")]
    ForgetDraft,
    /// Write certificates and keys; the keys are private to root from the start.
    #[display("Writing certificates and keys")]
    WriteCredentials(Credentials),
    /// Write only the CAs that etcd trusts.
    #[display("Writing the trusted certificate authorities")]
    WriteTrusted {
        /// PEM.
        cas: String,
        /// The running server needs a restart before it uses the file.
        restart: bool,
    },
    /// Create the member CA and the client CA; with the ports that trust the server CA now.
    #[display("Creating the member CA and the client CA")]
    MakeGeneration(Trust),
    /// Write what etcd's two ports trust and refuse, and the certificates with which this unit gets in.
    #[display("Writing the access rules for etcd's ports{}", if _0.restart { "; a restart will follow" } else { "" })]
    WritePortTrust(Box<PortTrustChange>),
    /// Write the revocation list again, with these serial numbers.
    #[display("Repairing the revocation list")]
    WriteRevoked(BTreeSet<String>),
    /// Reset the connections of clients on other machines, and record that, whether or not it works.
    #[display("Resetting the clients' connections, because the restart after a revocation is postponed")]
    ResetConnections {
        /// The epoch of that revocation.
        epoch: u64,
    },
    /// Change etcd's users and roles, in this order. If etcd refuses a change, only the rest of its group is left out.
    #[display("Changing etcd's users and roles: {_0:?}")]
    ChangeUsers(Vec<Vec<UserChange>>),
    /// Make every program on the host trust this CA.
    #[display("Adding the certificate authority to the host's trust store")]
    TrustAuthority(String),
    /// End that trust.
    #[display("Removing the certificate authority from the host's trust store")]
    DistrustAuthority,
    /// Set credentials and address for `etcdctl` in root's shells.
    #[display("Writing the etcdctl environment for root shells")]
    WriteShellProfile(String),
    /// Install or update the script that puts `etcdctl` on the search path.
    #[display("Writing /usr/local/bin/etcdctl")]
    WriteEtcdctl(String),
    /// Remove that script, because it hides a packaged `etcdctl`.
    #[display("Removing /usr/local/bin/etcdctl, which hides /usr/bin/etcdctl")]
    RemoveEtcdctl,
    /// Rename the member's data within its data directory; it is never deleted.
    #[display("Moving the data in {place} aside: {why}")]
    MoveDataAside {
        /// Why.
        why: SetAside,
        /// Where it is.
        place: Place,
    },
    /// Stop a server that cannot use its data, and set the data aside, so that this unit joins again.
    #[display("Replacing this unit's member {member}: its data in {place} is damaged ({damage})")]
    ReplaceDamaged {
        /// The member that is given up.
        member: MemberId,
        /// What is wrong with its data.
        damage: String,
        /// Where the data is.
        place: Place,
    },
    /// Create a file system on empty storage.
    #[display("Creating a file system on the empty storage {id} ({})", device.display())]
    FormatStorage {
        /// The instance.
        id: String,
        /// Its device.
        device: PathBuf,
    },
    /// Mount storage, now and whenever etcd starts.
    #[display("Mounting the storage")]
    MountStorage {
        /// The mount unit's text.
        unit: String,
        /// What prevents etcd from starting without it.
        rules: &'static str,
    },
    /// Remove these inactive revisions of the snap, with their outdated copies of the data.
    #[display("Removing unused revisions of the etcd snap: {}", _0.join(", "))]
    RemoveSnapRevisions(Vec<String>),
    /// Record this fingerprint of the options from which the running release was installed.
    #[display("Recording the source of the installed release")]
    RecordReleaseSource(String),
    /// Move copies of earlier data out of the directory that snapd copies at every refresh.
    #[display("Moving old data out of the directory that snapd copies: {}", _0.join(", "))]
    PutAway(Vec<String>),
    /// Remove what the Python charm has left on this machine.
    #[display("Removing the Python charm's {}", Leftover::paths(_0))]
    RemoveLeftovers(Vec<Leftover>),
    /// Grow the mounted file system to the size of this device, which has been enlarged.
    #[display("Growing the file system on {}", _0.display())]
    GrowStorage(PathBuf),
    /// Adopt a file system that was mounted here before this charm took over, and remember it.
    #[display("Marking the file system on {} as this charm's", device.display())]
    AdoptStorage {
        /// Its device.
        device: PathBuf,
        /// Its UUID.
        uuid: String,
        /// It has no label, and can get one.
        label: bool,
    },
    /// Record on the machine's own disk whose etcd it runs.
    #[display("Recording the owner of this machine's etcd")]
    ClaimMachine(Owner),
    /// Remove the etcd that an earlier unit has installed, set its files aside, and record the machine's new owner.
    #[display("Removing the etcd of an earlier unit; its files are kept")]
    ClearMachine(Owner),
    /// Record on the storage whose data it has.
    #[display("Recording the data's owner on the storage")]
    ClaimStorage(Owner),
    /// Stop etcd, copy its data, and start it on the copy.
    #[display("Moving etcd's data from {from} to {to}")]
    MoveData {
        /// Where it is now.
        from: Place,
        /// The new data directory.
        to: &'static str,
        /// The configuration for starting there.
        settings: Box<Settings>,
        /// The version of the server.
        version: Version,
    },
    /// Unmount storage, leaving its content unchanged.
    #[display("Unmounting the storage")]
    UnmountStorage,
    /// Write the monitoring agent's files.
    #[display("{} the checks for Nagios", if write.is_empty() { "Removing" } else { "Writing" })]
    WriteChecks {
        /// Files that should exist: path and text.
        write: BTreeMap<String, String>,
        /// Files that should not exist: paths.
        remove: Vec<String>,
    },
    /// Start the backup service with these settings, in place of one that runs.
    #[display("Starting the backups to {}", _0.location)]
    StartBackupService(Box<backups::Settings>),
    /// Remove that service and its keys; the store stays as it is.
    #[display("Removing the backup service")]
    RemoveBackupService {
        /// The store may have been removed by mistake, so the unit warns, and keeps the log that waits for a store.
        may_be_mistake: bool,
    },
    /// Delete log that has waited in vain for another store.
    #[display("Deleting change log segments that were never uploaded to a backup store")]
    DropWaitingLog,
    /// Record whether the built-in backup store is replaced or turned off.
    #[display("Recording the state of the built-in backup store")]
    NoteBuiltInStore(crate::world::built_in::BuiltInRecord),
    /// Delete this folder of the built-in store, which has not been in use for a week.
    #[display("Deleting the unused built-in backups of {_0}")]
    DeleteBuiltInStore(String),
    /// Start the service for the charm's metrics with this unit file, in place of one that runs.
    #[display("Starting the service for the charm's metrics")]
    StartMonitor(String),
    /// Remove that service, and its copy of etcd's log.
    #[display("Removing the service for the charm's metrics")]
    RemoveMonitor,
    /// Start the service that wakes this unit between hooks, in place of one that runs.
    #[display("Starting the service that wakes the charm")]
    StartWaker,
    /// Return the unused space in this member's database to the disk.
    #[display("Defragmenting this member's database")]
    Defragment,
    /// Forget why the last defragmentation failed, because the file no longer needs one.
    #[display("Clearing the warning about a failed defragmentation")]
    ForgetFailedDefragmentation,
    /// Record why the open window cannot defragment this member now, for a warning after the window.
    #[display("Postponing the defragmentation: {_0}")]
    NotePostponedDefragmentation(String),
    /// Compact the full database to its current revision, once the change log has that revision.
    #[display("Compacting the full database")]
    CompactFullDatabase,
    /// Make etcd update its figure for the space in use, which is stale while nothing is written.
    #[display("Checking how much of the full database is in use")]
    MeasureFullDatabase,
    /// Defragment this member online and without the locks, which a full database does not grant.
    #[display("Defragmenting this member's full database")]
    DefragmentFullDatabase,
    /// Disarm all NOSPACE alarms, and confirm that etcd accepts writes.
    #[display("Disarming the NOSPACE alarm")]
    DisarmNoSpace,
    /// Record since when these members have been unhealthy (Unix time, in seconds), by member name.
    #[display("Recording which members delay the restart for a larger quota")]
    NoteUnhealthyMembers(BTreeMap<String, u64>),
    /// Create the directories of log and database if they were deleted: etcd exits when it cannot list them.
    #[display("Making sure that the running etcd has its directories")]
    MakeDataDirectories,
    /// Have the running server write its database again, whose file was deleted.
    #[display("Rewriting the deleted database from the running etcd")]
    RewriteDatabase,
    /// Remember that this unit's member has failed etcd's startup check.
    #[display("Recording that member {_0} has reported a data inconsistency")]
    NoteFailedCheck(MemberId),
    /// Compare the voters' data, and record the finding in etcd.
    #[display("Comparing the members' data")]
    CompareMembers,
    /// Ask the cluster to add this unit as a learner.
    #[display("Joining the cluster as a learner at {peer_url}")]
    AddLearner {
        /// This unit's peer URL.
        peer_url: String,
    },
    /// Write etcd's configuration file.
    #[display("Writing etcd's configuration{}", if *restart { "; a restart will follow" } else { "" })]
    WriteConfig {
        /// The settings.
        settings: Box<Settings>,
        /// The version of the server.
        version: Version,
        /// The running server needs a restart before it uses the file.
        restart: bool,
    },
    /// Record that etcd has rejected its new configuration, or that this no longer counts.
    #[display("{}", _0.outcome)]
    JudgeChange(Box<ConfigChange>),
    /// Replace a configuration on which the server does not serve, and restart it.
    #[display("{}", if settings.earlier.is_some() { "Rolling back to etcd's previous configuration" } else { "Restarting etcd with the corrected options" })]
    RollBackConfig {
        /// The settings, with the earlier file unless the options were corrected.
        settings: Box<Settings>,
        /// The version of the server.
        version: Version,
    },
    /// Remove the record of a change of the configuration that is over.
    #[display("Clearing the record of the changed configuration")]
    EndChange {
        /// It was taken back before the restart, which nothing else needs.
        cancels_restart: bool,
    },
    /// Keep the other units from trying the rejected configuration until Juju has told them.
    #[display("Warning the other units about the rejected configuration")]
    WarnOfConfig,
    /// The same for a release that was rolled back.
    #[display("Warning the other units about the failed upstream release")]
    WarnOfRelease,
    /// Start and enable etcd's service.
    #[display("Starting etcd")]
    StartService,
    /// Restart etcd's service, so that it reads its configuration.
    #[display("Restarting etcd")]
    RestartService,
    /// Promote this unit's learner to voter.
    #[display("Promoting learner {_0} to voting member")]
    Promote(MemberId),
    /// Tell the cluster a voter's new peer URL, on which its server is already listening.
    #[display("Registering the new peer URL {peer_url}")]
    MovePeerUrl {
        /// This unit's member.
        member: MemberId,
        /// The new one.
        peer_url: String,
    },
    /// Transfer raft leadership to another member.
    #[display("Transferring raft leadership")]
    MoveLeadership {
        /// The members that may lead. The fastest is chosen, since every write waits for the leader's disk.
        candidates: Vec<MemberId>,
    },
    /// Record that the cluster has removed the member of this departing unit.
    #[display("Recording that the cluster can do without member {_0}")]
    NoteDispensable(MemberId),
    /// Remove this unit's learner, which does not start, so that a waiting unit can join.
    #[display("Removing member {_0}: {}", Removal::GivesWay)]
    GiveWay(MemberId),
    /// Remove a member from the cluster.
    #[display("Removing member {member}: {reason}")]
    RemoveMember {
        /// Which.
        member: MemberId,
        /// Why; some reasons are checked again right before the removal.
        reason: Removal,
    },
    /// Make the snap follow a channel that has the installed revision.
    #[display("Switching the snap to channel {_0}")]
    SwitchChannel(Channel),
    /// Switch the snap to what another channel has, while the cluster runs.
    #[display("Switching etcd to {target}")]
    UpgradeSnap {
        /// Where to.
        channel: Channel,
        /// The channel as a whole, or a requested revision in it.
        target: Installation,
        /// What the channel has: the installed minor version or the next one.
        minor: Minor,
        /// This is the first unit to switch, so a snapshot is saved first.
        save_first: bool,
    },
    /// Upgrade to the snap that the operator has attached, while the cluster runs.
    #[display("Switching etcd to {}", _0.name())]
    InstallAttached(AttachedRollout),
    /// Finish or roll back an interrupted switch to another etcd.
    #[display("Resuming the interrupted switch to {}", _0.target)]
    ResumeUpgrade(PendingUpgrade),
    /// Forget a failed upgrade that is no longer wanted, or that has recovered.
    #[display("Clearing the record of the failed upgrade")]
    ForgetRefusedUpgrade,
    /// Stop and disable etcd's service.
    #[display("Stopping etcd")]
    StopService,
    /// Remove the record that keeps a paused member from starting.
    #[display("Ending the pause")]
    EndPause,
    /// Put back the data from before an unfinished restore.
    #[display("Rolling back the unfinished restore")]
    UndoRestore(Journal),
    /// Accept the restored data, on which the server now runs.
    #[display("Accepting the restored data")]
    AcceptRestore {
        /// The journal of the restore.
        journal: Journal,
        /// The restored cluster.
        cluster: ClusterId,
    },
    /// End the restore: all units have been told.
    #[display("Finishing the restore: the other units know about it")]
    EndRestore,
    /// Let the cluster accept writes again: the restore on the unit with this number has not replaced it.
    #[display("Lifting the fence of an unfinished restore")]
    LiftFence(u32),
    /// Let the restored cluster accept writes.
    #[display("Accepting writes: the members from before the restore have no quorum any more")]
    LiftHold,
    /// Continue an interrupted recovery of the quorum until the member serves alone, out of everybody's reach;
    /// if that fails, put the previous data back.
    #[display("Continuing the interrupted recovery of the quorum")]
    ServeAlone {
        /// The mark of the recovery.
        recovery: Recovery,
        /// The key-value revision at which its data starts.
        revision: i64,
    },
    /// Finish that recovery: open the member to clients.
    #[display("Finishing the interrupted recovery of the quorum")]
    FinishRecovery(Recovery),
    /// Put back the data from before an unfinished recovery of the quorum.
    #[display("Rolling back the unfinished recovery")]
    UndoRecovery(Recovery),
    /// End the recovery: the recovered member serves.
    #[display("Finishing the recovery: the recovered member is serving")]
    EndRecovery,
}

fn client_requests(make: &BTreeMap<Client, String>) -> String {
    if make.is_empty() {
        return "Dropping requests for clients that are gone".to_owned();
    }
    let names: Vec<&str> = make.values().map(String::as_str).collect();
    format!("Creating keys and requests for client certificates: {}", names.join(", "))
}

/// Why a member is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Removal {
    /// It belongs to this unit, which is leaving.
    #[display("this unit is leaving")]
    Leaving,
    /// Its unit is no longer part of the application.
    #[display("its unit is gone")]
    UnitGone,
    /// It belongs to this unit, which has lost its data.
    #[display("its data is lost")]
    DataLost,
    /// It belongs to this unit, whose data the operator has the action `replace-data` replace.
    #[display("its data is replaced")]
    Diverged,
    /// It belongs to this unit, and all other voters agree on other data. The step compares them again first.
    #[display("all other members have outvoted its data")]
    Outvoted,
    /// It belongs to this unit, and serves from files that were deleted.
    #[display("its files were deleted")]
    FilesDeleted,
    /// It was added but never started, and this unit is waiting to join.
    #[display("it has not started, and this unit is waiting to join")]
    NeverHeardOf,
    /// It is this unit's learner, which does not start while other units are waiting to join.
    #[display("it does not start, and other units are waiting to join")]
    GivesWay,
}

impl Step {
    /// The transfer of raft leadership to one of these members, if there are any.
    pub(crate) fn move_leadership<'a>(candidates: impl Iterator<Item = &'a Member>) -> Option<Step> {
        let candidates = Vec::from_iter(candidates.map(|member| member.id));
        (!candidates.is_empty()).then_some(Step::MoveLeadership { candidates })
    }

    /// Its kind.
    pub fn kind(&self) -> StepKind {
        self.into()
    }

    /// Whether it changes only the charm's own records and helper files, which the log shows at DEBUG.
    pub(crate) fn is_bookkeeping(&self) -> bool {
        matches!(
            self,
            Step::ClaimMachine(_)
                | Step::ClaimStorage(_)
                | Step::EndChange { .. }
                | Step::ForgetDraft
                | Step::ForgetFailedDefragmentation
                | Step::ForgetRefusedUpgrade
                | Step::NoteDispensable(_)
                | Step::NoteUnhealthyMembers(_)
                | Step::StartWaker
                | Step::WriteEtcdctl(_)
                | Step::WriteShellProfile(_)
        )
    }

    /// Whether it restarts a serving member, under the restart lock.
    pub(crate) fn restarts_in_turn(&self) -> bool {
        matches!(
            self,
            Step::RestartService
                | Step::UpgradeSnap { .. }
                | Step::InstallAttached(_)
                | Step::SwitchRelease(_)
                | Step::RemoveSnap
                | Step::MoveData { .. }
        )
    }
}
