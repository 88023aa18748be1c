//! The choices that make a scene.

use etcd_charm_ports::etcd::PortAnswer;

use super::twists::Twist;
use crate::event::Event;
use crate::state::recovery;
use crate::step::StepKind;

/// One world.
#[derive(Debug, Clone)]
pub(crate) struct Scene {
    /// The unit's number.
    pub own: u32,
    pub juju: Juju,
    pub others: Vec<Other>,
    pub machine: Machine,
    /// Steps that this run has tried: the kind, and whether the refusal was only temporary.
    pub attempts: Vec<(StepKind, bool)>,
    pub run_age_s: u64,
    pub(super) twists: Vec<Twist>,
    /// What the others answer at their client and peer ports, if they were tried.
    pub ports: Option<[PortAnswer; 2]>,
}

/// The events that make a difference.
pub(crate) const EVENTS: [fn() -> Event; 7] = [
    || Event::Look("config-changed".into()),
    || Event::UpdateStatus,
    || Event::Upgraded,
    || Event::Leaving("cluster-relation-departed".into()),
    || Event::Leaving("stop".into()),
    || Event::Detaching("data-storage-detaching".into()),
    || Event::Woken(crate::waking::WakeReason::ChangedState),
];

#[derive(Debug, Clone)]
pub(crate) struct Juju {
    /// One of [`EVENTS`].
    pub event: usize,
    pub leads: bool,
    pub goal: Goal,
    pub agreed: Agreed,
    pub own: Published,
    /// One of `OPTIONS`.
    pub options: usize,
    /// Whether the authority has answered.
    pub answers: bool,
    pub has_consumer: bool,
    pub has_address: bool,
    pub alarm: Option<bool>,
    /// The old store: off, in use, or unknown.
    pub v2_store: Option<bool>,
}

/// The units in the goal state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    Units,
    Unread,
    /// An answer without any unit.
    Nobody,
    /// An answer that does not list this very unit.
    Others,
}

/// What the application's databag says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Agreed {
    Nothing,
    ThisUnitBegins,
    AnotherBegins,
    Started,
    /// A restore has replaced the cluster.
    Restored,
    /// The Python charm's units run a cluster.
    Inherited,
}

#[derive(Debug, Clone)]
pub(crate) struct Other {
    pub number: u32,
    pub room: Room,
    pub listed: Listed,
    pub published: Published,
    pub heard: Heard,
    /// One of `VERSIONS`.
    pub version: usize,
    /// Its member is registered at this unit's address.
    pub is_at_this_address: bool,
    pub has_other_trust: bool,
    /// The quorum was recovered there.
    pub is_recovered: bool,
}

/// What a unit publishes about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Published {
    Nothing,
    Member,
    MemberOfAnother,
    /// Only an address, like the Python charm.
    Address,
}

/// Whether a unit exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Room {
    Stays,
    Leaves,
    /// Juju knows it, but it has not joined the relation yet.
    Unseen,
    /// Gone, but Juju 4 keeps listing it.
    Ghost,
    Gone,
}

/// What the members know of a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listed {
    Voter,
    Learner,
    Unstarted,
    No,
}

/// What its server answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Heard {
    Healthy,
    Nothing,
    Leaderless,
}

#[derive(Debug, Clone)]
pub(crate) struct Machine {
    pub listed: Listed,
    pub reply: Reply,
    pub has_quorum: bool,
    /// If the server does not answer: missing, stopped, running, failing.
    pub service: usize,
    pub disk: Disk,
    /// On the machine's own disk, while the data is on storage.
    pub root: Disk,
    pub volume: Volume,
    pub exchange: Exchange,
    pub file: File,
    pub installation: Setup,
    pub papers: Papers,
    pub is_restart_due: bool,
    pub is_refused: bool,
    /// The data belonged to another application.
    pub is_foreign: bool,
    /// The Python charm has left files behind, and another service starts etcd too.
    pub is_inherited: bool,
}

/// What its server says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reply {
    OfCluster,
    /// It is a member of another cluster.
    OfAnother,
    /// It runs and does not answer.
    Unclearly,
    Nothing,
}

/// The content of the data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disk {
    Whole,
    Empty,
    NoLog,
    NoDatabase,
}

/// What is unfinished.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exchange {
    None,
    Restoring,
    Restored,
    Moving,
    /// A recovery of the quorum in this phase.
    Recovering(recovery::Phase),
}

/// etcd's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum File {
    Grown,
    None,
    /// It starts a new cluster.
    First,
    /// With options other than the current ones.
    Old,
}

/// What is installed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setup {
    File,
    Store,
    Release,
    /// A release has replaced the snap, which is still installed.
    Replaced,
    None,
    Unknown,
    Package,
}

/// The certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Papers {
    Good,
    None,
    Over,
    OfAnotherAddress,
    Unreadable,
}

/// Storage `data`, and what is on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Volume {
    None,
    Blank,
    /// Found empty by a run that was killed while formatting it.
    Begun,
    /// It reads as random bytes; whether it was mounted here before.
    Noise(bool),
    Foreign,
    Unreadable,
    /// Formatted by the charm, but not mounted.
    Unmounted,
    /// Mounted and empty; the data is elsewhere.
    Beside,
    /// The data is there, but nobody has recorded its owner.
    Unclaimed,
    Own,
    /// It has the data of a member of a cluster with this many voters.
    OfAnother(usize),
    MountedUnreadable,
    /// etcd's configuration names the storage, but there is none.
    Taken,
    /// Juju lists it, and has not provisioned it yet.
    Attaching,
    /// The data is there, and Juju reports no device.
    Vanished,
}
