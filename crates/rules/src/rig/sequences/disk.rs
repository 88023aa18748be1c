//! A member's data: its log, and what follows from it.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{ClusterId, Hold, Member, MemberId};

use crate::world::comparison::{Divergence, Record};

/// One entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Entry {
    /// A client's write.
    Put(u32),
    Added {
        member: MemberId,
        peer_url: String,
        learner: bool,
    },
    /// A member has started and published its name.
    Named {
        member: MemberId,
        name: String,
        client_url: String,
    },
    Promoted(MemberId),
    Moved {
        member: MemberId,
        peer_url: String,
    },
    Removed(MemberId),
    /// The restore on this unit sets its fence, or the fence is lifted.
    Fence(u32, bool),
    /// A restored cluster begins to hold its writes, or the hold is lifted.
    Hold(Option<Hold>),
    /// The key-value revision jumps to this.
    Raised(i64),
    /// etcd's users and roles lock the charm out, or let it in again.
    LockedOut(bool),
    /// A comparison records its finding, or clears the last one.
    Finding(Option<Record>),
    /// A compaction at one member's revision. A member that has missed writes has not reached the others' revision.
    Compacted {
        reaches_all: bool,
    },
}

/// The history of a cluster. When a quorum is recovered, the cluster and its members keep their ids; a number
/// tells the new history from the old one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Line {
    pub cluster: ClusterId,
    pub recovered: u64,
}

/// A member's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Disk {
    pub line: Line,
    pub member: MemberId,
    pub log: Vec<Entry>,
    pub damage: Option<Damage>,
    pub corruption: Option<Corruption>,
}

/// How a database differs from what its log says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Difference {
    ChangedValue,
    MissedWrite,
}

/// A difference, which new members copy from their raft leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Corruption {
    pub difference: Difference,
    /// The length of the log when it happened.
    pub since: usize,
    pub hash: u32,
}

/// Why no server starts on some data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Damage {
    /// Only etcd's last words show it.
    Database,
    /// Its files are gone.
    Log,
}

impl Disk {
    /// The members according to this log.
    pub fn members(&self) -> Vec<Member> {
        let mut members: BTreeMap<MemberId, Member> = BTreeMap::new();
        for entry in &self.log {
            apply(&mut members, entry);
        }
        members.into_values().collect()
    }

    /// Whether each member votes. The sequences ask this far more often than for names and URLs.
    fn roles(&self) -> BTreeMap<MemberId, bool> {
        let mut roles = BTreeMap::new();
        for entry in &self.log {
            match entry {
                Entry::Added { member, learner, .. } => drop(roles.insert(*member, !learner)),
                Entry::Promoted(member) => drop(roles.entry(*member).and_modify(|votes| *votes = true)),
                Entry::Removed(member) => drop(roles.remove(member)),
                _ => {}
            }
        }
        roles
    }

    pub fn voters(&self) -> Vec<MemberId> {
        self.roles().into_iter().filter_map(|(member, votes)| votes.then_some(member)).collect()
    }

    pub fn lists(&self, member: MemberId) -> bool {
        self.roles().contains_key(&member)
    }

    pub fn writes(&self) -> BTreeSet<u32> {
        let written = |entry: &Entry| if let Entry::Put(write) = entry { Some(*write) } else { None };
        self.log.iter().filter_map(written).collect()
    }

    pub fn revision(&self) -> i64 {
        self.log.iter().fold(1, |revision, entry| match entry {
            Entry::Put(_) => revision + 1,
            Entry::Raised(to) => revision.max(*to),
            _ => revision,
        })
    }

    pub fn fences(&self) -> BTreeSet<u32> {
        let changes = self.log.iter().filter_map(|entry| match entry {
            Entry::Fence(unit, is_set) => Some((*unit, *is_set)),
            _ => None,
        });
        BTreeMap::from_iter(changes).into_iter().filter_map(|(unit, is_set)| is_set.then_some(unit)).collect()
    }

    pub fn hold(&self) -> Option<&Hold> {
        let last = self.log.iter().rfind(|entry| matches!(entry, Entry::Hold(_)));
        let Some(Entry::Hold(hold)) = last else { return None };
        hold.as_ref()
    }

    pub fn accepts_writes(&self) -> bool {
        self.fences().is_empty() && self.hold().is_none()
    }

    pub fn has_missed_write(&self) -> bool {
        self.corruption.is_some_and(|it| it.difference == Difference::MissedWrite)
    }

    /// How many compactions the database has applied.
    pub fn compactions(&self) -> usize {
        let in_step = match self.corruption {
            Some(Corruption { difference: Difference::MissedWrite, since, .. }) => since,
            _ => self.log.len(),
        };
        let is_applied = |(index, entry): &(usize, &Entry)| matches!(entry, Entry::Compacted { reaches_all } if *reaches_all || *index < in_step);
        self.log.iter().enumerate().filter(is_applied).count()
    }

    /// etcd's startup check against one peer. It is skipped unless the peer can hash the same range of revisions.
    pub fn conflicts_with(&self, peer: &Disk) -> bool {
        let revision = |disk: &Disk| disk.revision() - i64::from(disk.has_missed_write());
        self.corruption != peer.corruption
            && self.compactions() == peer.compactions()
            && revision(self) <= revision(peer)
    }

    /// The recorded finding, as far as it still holds.
    pub fn finding(&self) -> Option<Divergence> {
        let last = self.log.iter().rfind(|entry| matches!(entry, Entry::Finding(_)));
        let Some(Entry::Finding(Some(record))) = last else { return None };
        record.standing(self.line.cluster, &self.members().iter().map(|member| member.id).collect())
    }

    pub fn is_locked_out(&self) -> bool {
        self.log.iter().rfind(|entry| matches!(entry, Entry::LockedOut(_))) == Some(&Entry::LockedOut(true))
    }
}

fn apply(members: &mut BTreeMap<MemberId, Member>, entry: &Entry) {
    match entry {
        Entry::Put(_)
        | Entry::Fence(..)
        | Entry::Hold(_)
        | Entry::Raised(_)
        | Entry::LockedOut(_)
        | Entry::Finding(_)
        | Entry::Compacted { .. } => {}
        Entry::Added { member, peer_url, learner } => {
            let added = Member {
                id: *member,
                name: String::new(),
                peer_urls: vec![peer_url.clone()],
                client_urls: vec![],
                learner: *learner,
            };
            members.insert(*member, added);
        }
        Entry::Named { member, name, client_url } => {
            if let Some(one) = members.get_mut(member) {
                (one.name, one.client_urls) = (name.clone(), vec![client_url.clone()]);
            }
        }
        Entry::Promoted(member) => {
            members.entry(*member).and_modify(|one| one.learner = false);
        }
        Entry::Moved { member, peer_url } => {
            members.entry(*member).and_modify(|one| one.peer_urls = vec![peer_url.clone()]);
        }
        Entry::Removed(member) => {
            members.remove(member);
        }
    }
}
