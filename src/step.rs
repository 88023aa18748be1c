//! One change to the world. Every step is small, can be repeated, and can be interrupted safely: the next run
//! continues from what it observes. Its [`Display`](std::fmt::Display) is the line that operators see in the
//! log.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use crate::etcd::{Channel, ClusterId, MemberId, Minor, Settings, Version};
use crate::host::Release;
use crate::juju::Proxies;
use crate::options::WantedRelease;
use crate::relations::authority::Client;
use crate::relations::rollout::AttachedRollout;
use crate::state::installation::Installation;
use crate::state::recovery::Recovery;
use crate::state::restore::Journal;
use crate::state::snapd_options::SnapdRecord;
use crate::state::upgrade::PendingUpgrade;
use crate::world::{Credentials, Leftover, Owner, Place, SetAside, Source};

/// A change to make.
#[derive(Debug, Clone, PartialEq, Eq, strum::EnumDiscriminants)]
#[strum_discriminants(name(StepKind), derive(PartialOrd, Ord))]
#[strum_discriminants(doc = "A [`Step`] without its details: a run remembers by kind what it has tried.")]
pub enum Step {
    /// Install the snap and leave its service stopped, since it has no configuration yet.
    InstallSnap(Source),
    /// Download an upstream release to this machine, without changing what runs.
    PrepareRelease {
        /// Which.
        wanted: Box<WantedRelease>,
        /// The model's proxies.
        proxies: Proxies,
    },
    /// Select a release to run; a running etcd uses it after its restart.
    SwitchRelease(Release),
    /// Remove the snap, which a release has replaced.
    RemoveSnap,
    /// Write the unit file of the releases' service.
    WriteReleaseUnit(String),
    /// Set these options in snapd, and revert earlier ones that are not among them.
    SetSnapd(SnapdRecord),
    /// Add entries to the log until etcd truncates it with a raft snapshot.
    CutLog {
        /// How many, none of which changes anything.
        entries: u64,
    },
    /// Hold automatic refreshes of etcd's snap in snapd.
    HoldSnap,
    /// Install the restart rules for etcd's service.
    WriteDropIn(&'static str),
    /// Create a new key on this unit, and a request for a certificate with these names.
    MakeRequest {
        /// For display.
        common_name: String,
        /// Names and addresses.
        sans: Vec<String>,
    },
    /// Create new keys and requests for client certificates, and drop those that are no longer needed.
    RenewClientRequests {
        /// Common names, by client.
        make: BTreeMap<Client, String>,
        /// Tags of relations that are gone.
        forget: BTreeSet<String>,
    },
    /// Create the application's own certificate authority.
    MakeAuthority,
    /// Sign this unit's own request with that authority.
    SignOwn,
    /// Delete the authority that was created here: Juju has it, or a different one.
    ForgetDraft,
    /// Write certificates and keys; the keys are private to root from the start.
    WriteCredentials(Credentials),
    /// Write only the CAs that etcd trusts.
    WriteTrusted {
        /// PEM.
        authorities: String,
        /// The running server needs a restart before it uses the file.
        restart: bool,
    },
    /// Make every program on the host trust this CA.
    TrustAuthority(String),
    /// End that trust.
    DistrustAuthority,
    /// Set credentials and address for `etcdctl` in root's shells.
    WriteShellProfile(String),
    /// Rename the member's data within its data directory; it is never deleted.
    MoveDataAside {
        /// Why.
        why: SetAside,
        /// Where it is.
        place: Place,
    },
    /// Stop a server that cannot use its data, and set the data aside, so that this unit joins again.
    ReplaceDamaged {
        /// The member that is given up.
        member: MemberId,
        /// What is wrong with its data.
        damage: String,
        /// Where the data is.
        place: Place,
    },
    /// Create a file system on empty storage.
    FormatStorage {
        /// The instance.
        id: String,
        /// Its device.
        device: PathBuf,
    },
    /// Mount storage, now and whenever etcd starts.
    MountStorage {
        /// The mount unit's text.
        unit: String,
        /// What prevents etcd from starting without it.
        rules: &'static str,
    },
    /// Move copies of earlier data out of the directory that snapd copies at every refresh.
    PutAway(Vec<String>),
    /// Remove what the earlier charm has left on this machine.
    RemoveLeftovers(Vec<Leftover>),
    /// Adopt a file system that was mounted here before this charm took over, and remember it.
    AdoptStorage {
        /// Its device.
        device: PathBuf,
        /// Its UUID.
        uuid: String,
        /// It has no label, and can get one.
        label: bool,
    },
    /// Record on the machine's own disk whose etcd it runs.
    ClaimMachine(Owner),
    /// Record on the storage whose data it has.
    ClaimStorage(Owner),
    /// Stop etcd, copy its data, and start it on the copy.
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
    UnmountStorage,
    /// Write the monitoring agent's files.
    WriteChecks {
        /// Files that should exist: path and text.
        write: BTreeMap<String, String>,
        /// Files that should not exist: paths.
        remove: Vec<String>,
    },
    /// Ask the cluster to add this unit as a learner.
    AddLearner {
        /// This unit's peer URL.
        peer_url: String,
    },
    /// Write etcd's configuration file.
    WriteConfig {
        /// The settings.
        settings: Box<Settings>,
        /// The version of the server.
        version: Version,
        /// The running server needs a restart before it uses the file.
        restart: bool,
    },
    /// Start and enable etcd's service.
    StartService,
    /// Restart etcd's service, so that it reads its configuration.
    RestartService,
    /// Promote this unit's learner to voter.
    Promote(MemberId),
    /// Tell the cluster a voter's new peer URL, on which its server is already listening.
    MovePeerUrl {
        /// This unit's member.
        member: MemberId,
        /// The new one.
        peer_url: String,
    },
    /// Transfer raft leadership to another member.
    MoveLeadership {
        /// The next raft leader.
        to: MemberId,
    },
    /// Record that the cluster has removed the member of this departing unit.
    NoteDispensable(MemberId),
    /// Remove this unit's learner, which does not start, so that a waiting unit can join.
    GiveWay(MemberId),
    /// Remove a member from the cluster.
    RemoveMember {
        /// Which.
        member: MemberId,
        /// Why; some reasons are checked again right before the removal.
        reason: Removal,
    },
    /// Make the snap follow a channel that has the installed revision.
    SwitchChannel(Channel),
    /// Switch the snap to what another channel has, while the cluster runs.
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
    InstallAttached(AttachedRollout),
    /// Finish or roll back an interrupted switch to another etcd.
    ResumeUpgrade(PendingUpgrade),
    /// Forget a failed upgrade that is no longer wanted, or that has recovered.
    ForgetRefusedUpgrade,
    /// Stop and disable etcd's service.
    StopService,
    /// Put back the data from before an unfinished restore.
    UndoRestore(Journal),
    /// Accept the restored data, on which the server now runs.
    AcceptRestore {
        /// The journal of the restore.
        journal: Journal,
        /// The restored cluster.
        cluster: ClusterId,
    },
    /// End the restore: all units have been told.
    EndRestore,
    /// Let the cluster accept writes again: the restore on the unit with this number has not replaced it.
    LiftFence(u32),
    /// Continue an interrupted recovery of the quorum until the member serves alone, out of everybody's reach;
    /// if that fails, put the previous data back.
    ServeAlone {
        /// The mark of the recovery.
        recovery: Recovery,
        /// The key-value revision at which its data starts.
        revision: i64,
    },
    /// Finish that recovery: open the member to clients.
    FinishRecovery(Recovery),
    /// Put back the data from before an unfinished recovery of the quorum.
    UndoRecovery(Recovery),
    /// End the recovery: the recovered member serves.
    EndRecovery,
}

/// Why a member is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// It belongs to this unit, which is leaving.
    Leaving,
    /// Its unit is no longer part of the application.
    UnitGone,
    /// It belongs to this unit, which has lost its data.
    DataLost,
    /// It was added but never started, and this unit is waiting to join.
    NeverHeardOf,
    /// It is this unit's learner, which does not start while other units are waiting to join.
    GivesWay,
}

impl Step {
    /// Its kind.
    pub fn kind(&self) -> StepKind {
        self.into()
    }

    /// The log line of steps whose details operators do not need.
    fn words(&self) -> Option<&'static str> {
        Some(match self {
            Step::StartService => "Starting etcd",
            Step::RestartService => "Restarting etcd",
            Step::StopService => "Stopping etcd",
            Step::DistrustAuthority => "Removing the certificate authority from the host's trust store",
            Step::RemoveSnap => "Removing the etcd snap, which a release has replaced",
            Step::ForgetRefusedUpgrade => "Clearing the mark of the failed upgrade",
            Step::UndoRestore(_) => "Rolling back the unfinished restore",
            Step::AcceptRestore { .. } => "Accepting the restored data",
            Step::EndRestore => "Finishing the restore: the other units know about it",
            Step::LiftFence(_) => "Lifting the fence of an unfinished restore",
            Step::ServeAlone { .. } => "Continuing the interrupted recovery of the quorum",
            Step::FinishRecovery(_) => "Finishing the interrupted recovery of the quorum",
            Step::UndoRecovery(_) => "Rolling back the unfinished recovery",
            Step::EndRecovery => "Finishing the recovery: the recovered member serves",
            Step::WriteReleaseUnit(_) => "Writing the service's unit file",
            Step::SetSnapd(_) => "Setting snapd's timer and proxies",
            Step::HoldSnap => "Holding automatic refreshes of the etcd snap",
            Step::WriteDropIn(_) => "Writing the service's restart rules",
            Step::MakeRequest { .. } => "Creating a key and a certificate request",
            Step::RenewClientRequests { make, .. } if make.is_empty() => {
                "Dropping requests for clients that are gone"
            }
            Step::MakeAuthority => "Creating the application's own certificate authority",
            Step::SignOwn => "Signing this unit's certificate",
            Step::ForgetDraft => "Dropping the authority created here: Juju has one",
            Step::WriteCredentials(_) => "Writing certificates and keys",
            Step::WriteTrusted { .. } => "Writing the trusted certificate authorities",
            Step::TrustAuthority(_) => "Adding the certificate authority to the host's trust store",
            Step::WriteShellProfile(_) => "Writing the etcdctl environment for root shells",
            Step::MountStorage { .. } => "Mounting the storage",
            Step::ClaimMachine(_) => "Recording the owner of this machine's etcd",
            Step::ClaimStorage(_) => "Recording the data's owner on the storage",
            Step::UnmountStorage => "Unmounting the storage",
            Step::WriteChecks { write, .. } if write.is_empty() => "Removing the checks for Nagios",
            Step::WriteChecks { .. } => "Writing the checks for Nagios",
            Step::WriteConfig { restart: true, .. } => "Writing etcd's configuration; a restart will follow",
            Step::WriteConfig { .. } => "Writing etcd's configuration",
            Step::CutLog { .. } => "Clearing etcd's log of requests to the v2 store",
            _ => return None,
        })
    }
}

impl fmt::Display for Removal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Removal::Leaving => "this unit is leaving",
            Removal::UnitGone => "its unit is gone",
            Removal::DataLost => "its data is lost",
            Removal::NeverHeardOf => "it has not started, and this unit is waiting to join",
            Removal::GivesWay => "it does not start, and other units are waiting to join",
        })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(words) = self.words() {
            return f.write_str(words);
        }
        match self {
            Step::InstallSnap(source) => write!(f, "Installing etcd from {source}"),
            Step::PrepareRelease { wanted, .. } => write!(f, "Fetching etcd from {}", wanted.source),
            Step::SwitchRelease(release) => write!(f, "Switching to etcd {}", release.version),
            Step::RenewClientRequests { make, .. } => {
                let names: Vec<&str> = make.values().map(String::as_str).collect();
                write!(f, "Creating keys and requests for client certificates: {}", names.join(", "))
            }
            Step::MoveDataAside { why, place } => write!(f, "Setting the data in {place} aside: {why}"),
            Step::ReplaceDamaged { member, damage, place } => {
                write!(f, "Replacing this unit's member {member}: its data in {place} is damaged ({damage})")
            }
            Step::FormatStorage { id, device } => {
                write!(f, "Creating a file system on the empty storage {id} ({})", device.display())
            }
            Step::PutAway(paths) => write!(f, "Moving earlier data out of snapd's way: {}", paths.join(", ")),
            Step::RemoveLeftovers(all) => write!(f, "Removing the earlier charm's {}", Leftover::paths(all)),
            Step::AdoptStorage { device, .. } => {
                write!(f, "Marking the file system on {} as this charm's", device.display())
            }
            Step::MoveData { from, to, .. } => write!(f, "Moving etcd's data from {from} to {to}"),
            Step::AddLearner { peer_url } => write!(f, "Joining the cluster as a learner at {peer_url}"),
            Step::Promote(member) => write!(f, "Promoting learner {member} to voter"),
            Step::MovePeerUrl { peer_url, .. } => write!(f, "Registering the new peer URL {peer_url}"),
            Step::MoveLeadership { to } => write!(f, "Transferring raft leadership to member {to}"),
            Step::NoteDispensable(member) => {
                write!(f, "Recording that the cluster can do without member {member}")
            }
            Step::GiveWay(member) => write!(f, "Removing member {member}: {}", Removal::GivesWay),
            Step::RemoveMember { member, reason } => write!(f, "Removing member {member}: {reason}"),
            Step::SwitchChannel(channel) => write!(f, "Switching the snap to channel {channel}"),
            Step::UpgradeSnap { target, .. } => write!(f, "Switching etcd to {target}"),
            Step::InstallAttached(wanted) => write!(f, "Switching etcd to {}", wanted.name()),
            Step::ResumeUpgrade(pending) => {
                write!(f, "Resuming the interrupted switch to {}", pending.target)
            }
            _ => write!(f, "{:?}", self.kind()),
        }
    }
}
