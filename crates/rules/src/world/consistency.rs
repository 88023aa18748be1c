//! When the members are compared, and what a difference prevents.
//!
//! They are compared before a member stops, joins or leaves as planned, and on any sign of a difference. A finding
//! lasts until a comparison or replaced data clears it. An unknown result prevents nothing.
//!
//! Invariant: equal hashes of the whole databases are enough for a stop, but only a scan of the keys records or clears
//! a finding.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{MemberId, Permission};
use serde::{Deserialize, Serialize};

use super::comparison::{Comparison, Divergence, Record, Verdict};
use super::{Host, Service, World};
use crate::step::{Removal, StepKind};

/// Why a planned change is refused.
pub const DATA_DIFFERS: &str = "the members' data differs";

/// A planned change of this unit's member that is unsafe beside a diverged member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Planned {
    /// etcd's startup check would keep the member from starting again.
    Stop,
    /// The new member would copy the raft leader's data, and then count as a second opinion.
    Join,
    /// The remaining members might have no majority with the right data.
    Leave,
}

impl Planned {
    /// The change that a removal is, if the member has data that counts in a comparison.
    pub fn of_removal(reason: Removal) -> Option<Planned> {
        matches!(reason, Removal::Leaving | Removal::FilesDeleted).then_some(Planned::Leave)
    }

    /// Whether the members are compared right before this change.
    pub fn needs_comparison(self, w: &World) -> bool {
        let voters = Vec::from_iter(w.members().unwrap_or_default().iter().filter(|member| !member.learner));
        if voters.len() < 2 || !can_compare(w) {
            return false;
        }
        match self {
            Planned::Stop => true,
            // etcd refuses a learner for several seconds after another one, and the step is retried meanwhile.
            // A retry repeats the comparison only for a voter that has returned, which may now be the raft leader.
            Planned::Join => {
                let has_returned = |id| w.is_healthy(id) && !w.attempts.compared_before_join.contains(&id);
                !w.attempts.refused(StepKind::AddLearner) || voters.iter().any(|voter| has_returned(voter.id))
            }
            // Once there is a finding, the rules decide by it.
            Planned::Leave => w.etcd.divergence.is_none() && voters.iter().any(|voter| !w.is_leaving(voter)),
        }
    }

    /// Whether that comparison must scan the keys, even if the hashes of the members' whole databases are equal. Those
    /// hashes do not cover etcd's index in memory, so they cannot refute a sign of divergence.
    pub fn needs_scan(self, w: &World) -> bool {
        let has_finding =
            w.etcd.divergence.is_some() || w.peers.all().any(|peer| peer.record.divergence.is_some());
        self != Planned::Stop || has_finding || w.host.suspects_divergence()
    }

    /// Whether this finding prevents the change.
    pub fn is_prevented_by(self, finding: &Divergence, w: &World) -> bool {
        match self {
            Planned::Stop => true,
            Planned::Join => !w.etcd.raft_leader.is_some_and(|leader| finding.clears(leader)),
            Planned::Leave => !w.own_status().is_some_and(|own| finding.names(own.member)),
        }
    }
}

fn can_compare(w: &World) -> bool {
    w.members().is_some() && w.etcd.permission == Permission::Granted && !w.is_outdated()
}

/// Whether there is a sign of a difference that no comparison has explained.
pub fn has_unexplained_sign(w: &World) -> bool {
    if !can_compare(w) {
        return false;
    }
    let mut voters = w.last_known().iter().filter(|member| !member.learner);
    match &w.etcd.divergence {
        None => w.host.suspects_divergence(),
        // The majority that made the finding is gone, as after a recovery of the quorum on a diverged member.
        Some(Divergence::Odd(diverged)) => voters.all(|voter| diverged.contains(&voter.id)),
        // A member that has returned since may decide the matter.
        Some(Divergence::Split(compared)) => {
            voters.any(|voter| w.is_healthy(voter.id) && !compared.contains(&voter.id))
        }
    }
}

/// What this unit remembers of etcd's startup check. etcd itself forgets a failure with the next compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StartupCheck {
    /// The check has failed for this member.
    Failed(MemberId),
    /// All members have had the same data since, although the server's log may still show the failure.
    Cleared {
        /// The start of the server that was compared, in microseconds since the boot.
        started_us: u64,
    },
}

impl StartupCheck {
    /// The record to write after this comparison, if it has cleared this unit's suspicion.
    pub fn after(comparison: &Comparison, host: &Host) -> Option<StartupCheck> {
        let is_cleared = host.suspects_divergence() && comparison.verdict() == Verdict::Same;
        is_cleared.then_some(StartupCheck::Cleared { started_us: host.server.lifetime.started_us })
    }
}

impl Host {
    /// Whether etcd's startup check keeps this unit's server from starting.
    pub fn fails_startup_check(&self) -> bool {
        self.server.lifetime.failed_startup_check && matches!(self.server.service, Service::Failing(_))
    }

    /// Whether the member here has failed etcd's startup check, and no comparison has found the same data since.
    pub fn suspects_divergence(&self) -> bool {
        let Some(own) = self.member.identity else { return false };
        let lifetime = &self.server.lifetime;
        match self.member.startup_check {
            Some(StartupCheck::Failed(member)) if member == own.member => true,
            Some(StartupCheck::Cleared { started_us }) if started_us == lifetime.started_us => false,
            _ => lifetime.failed_startup_check,
        }
    }
}

impl World {
    /// Whether a majority has found this member's data wrong.
    pub fn is_diverged(&self, member: MemberId) -> bool {
        self.etcd.divergence.as_ref().is_some_and(|finding| finding.names(member))
    }

    /// The finding that this unit publishes. That runs a hook on the other units, and outlasts a loss of the quorum.
    pub fn published_finding(&self) -> Option<Record> {
        Some(Record { divergence: self.etcd.divergence.clone()?, cluster: self.cluster()? })
    }

    /// Falls back on this run's finding if etcd has none, and on the finding in this unit's databag if the one in etcd
    /// could not be read.
    pub fn recall_finding(&mut self) {
        if self.etcd.divergence.is_some() {
            return;
        }
        let Some(cluster) = self.cluster() else { return };
        let found = self.attempts.finding.clone().map(|divergence| Record { cluster, divergence });
        let was_read = can_compare(self) && self.etcd.alarms.known().is_some();
        if found.is_none() && was_read {
            return;
        }
        let own = self.own_record();
        let Some(record) = found.or(own.divergence) else { return };
        let present: BTreeSet<MemberId> = match self.last_known() {
            [] => self.peers.all().filter_map(|peer| peer.record.member).chain(own.member).collect(),
            members => members.iter().map(|member| member.id).collect(),
        };
        self.etcd.divergence = record.standing(cluster, &present);
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::Identity;

    use super::*;
    use crate::rig::worlds::{member, settled, three};

    #[test]
    fn only_a_stop_without_a_sign_of_divergence_may_skip_the_scan() {
        let sound = settled(0, &three());
        assert!(!Planned::Stop.needs_scan(&sound));
        assert!(Planned::Join.needs_scan(&sound));
        assert!(Planned::Leave.needs_scan(&sound));

        let mut with_finding = sound.clone();
        with_finding.etcd.divergence = Some(Divergence::Odd([member(2, false).id].into()));
        assert!(Planned::Stop.needs_scan(&with_finding));

        let mut told_by_peer = sound.clone();
        let peer = told_by_peer.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap();
        peer.record.divergence = with_finding.published_finding();
        assert!(Planned::Stop.needs_scan(&told_by_peer));

        let mut after_failed_check = sound;
        let own = Identity { member: member(0, false).id, cluster: after_failed_check.cluster().unwrap() };
        after_failed_check.host.member.identity = Some(own);
        after_failed_check.host.member.startup_check = Some(StartupCheck::Failed(own.member));
        assert!(Planned::Stop.needs_scan(&after_failed_check));
    }
}
