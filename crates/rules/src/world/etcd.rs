//! What etcd has answered.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etcd_charm_ports::etcd::{Alarm, AlarmKind, Member, MemberId, MemberStatus, Permission, Users, Version};
use etcd_charm_ports::juju::UnitName;

use super::contact::Contact;
use super::links::Links;
use super::{Reading, V2Store};

/// etcd, as far as it answers.
#[derive(Debug, Clone)]
pub struct Etcd {
    /// This unit's own server.
    pub own_server: OwnServer,
    /// The members, from a server that has just proved that it is part of a quorum.
    pub membership: Membership,
    /// What the servers allow this charm to do.
    pub permission: Permission,
    /// What each member answered when asked directly.
    pub health: BTreeMap<MemberId, Health>,
    /// What the others' ports answer, by member name. They are tried only when there is trouble to explain.
    pub contacts: Reading<BTreeMap<String, Contact>>,
    /// The connections between the members. They are read with the contacts, and before a member is given up.
    pub links: Links,
    /// The raft leader, according to the healthy members.
    pub raft_leader: Option<MemberId>,
    /// The version of each member that answered.
    pub versions: BTreeMap<MemberId, Version>,
    /// The size of the largest database among them; `None` if none answered.
    pub largest_database_bytes: Option<u64>,
    /// The members whose database files are worth a defragmentation.
    pub fragmented: BTreeSet<MemberId>,
    /// Details that are read only during a NOSPACE alarm.
    pub full_database: Option<FullDatabase>,
    /// The unit that holds the maintenance lock. The lock is read only while a member is unhealthy.
    pub maintained_by: Option<UnitName>,
    /// The units that held the restart lock just before or after the members were asked, each with the age of its lease.
    pub restart_holders: BTreeMap<UnitName, Duration>,
    /// Units whose servers prove a quorum of this very cluster with their members, while this unit's own server
    /// proves one without them.
    pub rivals: BTreeSet<UnitName>,
    /// What the last comparison of the members has found, if that still holds. Without a quorum it is the last
    /// finding that this unit or its server knows.
    pub divergence: Option<super::comparison::Divergence>,
    /// Raised alarms. No answer does not mean "none".
    pub alarms: Reading<Vec<Alarm>>,
    /// The units whose members of a replaced cluster no longer respond. They are asked only during a hold.
    pub silent_old_members: BTreeSet<UnitName>,
    /// Its users and the charm's roles. Only the leader asks, and only if they may be the charm's.
    pub users: Reading<Users>,
    /// The old store on this unit.
    pub v2_store: V2Store,
}

impl Etcd {
    /// The alarms were listed, and there are none.
    pub fn has_no_alarms(&self) -> bool {
        self.alarms.known().is_some_and(Vec::is_empty)
    }

    /// Whether etcd rejects writes because of its quota.
    pub fn is_full(&self) -> bool {
        let mut alarms = self.alarms.known().into_iter().flatten();
        alarms.any(|alarm| alarm.kind == AlarmKind::NoSpace)
    }

    /// Whether a quorum has confirmed the members, each of them is a healthy voter, and no alarm is raised.
    pub fn is_all_well(&self) -> bool {
        let is_well =
            |member: &Member| !member.learner && self.health.get(&member.id) == Some(&Health::Healthy);
        self.has_no_alarms()
            && matches!(&self.membership, Membership::Confirmed(members) if members.iter().all(is_well))
    }
}

/// The database during a NOSPACE alarm.
#[derive(Debug, Clone)]
pub struct FullDatabase {
    /// The size of the database file of each member that responded.
    pub file_bytes: BTreeMap<MemberId, u64>,
    /// How much of each of those files is in use.
    pub in_use_bytes: BTreeMap<MemberId, u64>,
    /// Whether Kubernetes usually compacts this database.
    pub is_compacted_by_kubernetes: Reading<bool>,
}

/// This unit's own server.
#[derive(Debug, Clone)]
pub enum OwnServer {
    /// No server is running here.
    Down,
    /// It is running but does not answer; with the reason.
    Silent(String),
    /// It answers.
    Answering(Box<MemberStatus>),
}

impl OwnServer {
    /// Its status, if it answers.
    pub fn status(&self) -> Option<&MemberStatus> {
        match self {
            OwnServer::Answering(status) => Some(status),
            OwnServer::Down | OwnServer::Silent(_) => None,
        }
    }
}

/// The cluster's members.
#[derive(Debug, Clone)]
pub enum Membership {
    /// Nobody can be asked: there is no server here, and no other unit publishes a member.
    NobodyToAsk,
    /// Confirmed by a quorum within this run.
    Confirmed(Vec<Member>),
    /// Servers answered but none could prove a quorum: why, and the members that one of them remembers.
    Unconfirmed {
        /// Each server's answer.
        cause: String,
        /// Possibly outdated: use it for messages, never for decisions.
        last_known: Vec<Member>,
    },
}

impl Membership {
    /// The members, whether a quorum has confirmed them or not; none if nobody can be asked.
    pub fn last_known(&self) -> &[Member] {
        match self {
            Membership::Confirmed(members) | Membership::Unconfirmed { last_known: members, .. } => members,
            Membership::NobodyToAsk => &[],
        }
    }
}

/// What a member answered when asked directly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// The member follows the raft leader. If it votes in a cluster with a quorum, it also serves a linearizable read.
    Healthy,
    /// The voter follows the raft leader, but serves no linearizable read: it is far behind, or its disk hangs.
    Lagging,
    /// The member does not take part in the cluster; with the reason.
    Unhealthy(String),
}

impl Health {
    /// What is wrong with the member, to follow its name in a message.
    pub fn problem(&self) -> Option<&str> {
        match self {
            Health::Healthy => None,
            Health::Lagging => Some("is not serving reads (slow disk or network)"),
            Health::Unhealthy(why) => Some(why),
        }
    }
}
