//! When the backup service doubts its member's data, and when it has the members compared. Pure.
//!
//! A comparison hashes each database and blocks its writes meanwhile, so the service usually only checks that the other
//! voters have the same latest revision. It compares if they do not, or if its member contradicts the store.
//!
//! Invariants: a unit that contradicts the newest timeline of its own cluster and era does not take over before the
//! members have been compared. A member that may have diverged does not start recording the change log.

use std::time::Duration;

use etcd_charm_rules::world::quorum::quorum;

use super::Coordinator;
use super::lag::Lag;
use super::lineage::Lineage;
use super::role::Role;
use crate::format::names::TimelineId;
use crate::time::ServiceTime;

/// How often the members are compared again while the same dispute lasts.
const COMPARE_AGAIN_AFTER: Duration = Duration::from_mins(10);

/// What the other voters say about this member's latest revision. Voters that are known to have diverged are not asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Votes {
    voters: usize,
    /// This member counts too.
    agreeing: usize,
    disagreeing: usize,
}

impl Votes {
    pub fn new(voters: usize) -> Votes {
        Votes { voters, agreeing: 1, disagreeing: 0 }
    }

    pub fn add(&mut self, agrees: bool) {
        if agrees {
            self.agreeing += 1;
        } else {
            self.disagreeing += 1;
        }
    }

    pub fn has_majority(self) -> bool {
        self.agreeing >= quorum(self.voters)
    }

    /// Whether this member must not supply backups. Voters that are merely unreachable never stop the backups.
    pub fn is_disputed(self) -> bool {
        self.disagreeing > 0 && !self.has_majority()
    }
}

/// The reasons for which this unit compares the members.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ComparisonStart {
    at: ServiceTime,
    votes: Votes,
    contradicted: Option<TimelineId>,
}

impl Coordinator {
    /// The newest timeline, if it is of this cluster and era but this member has another history.
    pub(super) fn contradicted_timeline(&self) -> Option<TimelineId> {
        let view = self.view()?;
        let newest = view.newest?;
        let is_own = newest.cluster == self.settings.cluster && newest.era == Some(self.era());
        (is_own && view.lineage == Some(Lineage::Foreign)).then_some(newest)
    }

    /// Whether this member contradicts the store, and the members have not been compared for that reason yet.
    pub fn awaits_comparison(&self) -> bool {
        let Some(contradicted) = self.contradicted_timeline() else { return false };
        let is_alone = self.member.as_ref().is_some_and(|member| member.voters.len() == 1);
        !is_alone && self.compared.is_none_or(|last| last.contradicted != Some(contradicted))
    }

    /// Whether the members are compared now. The service passes the result to [`Self::note_compared`] afterwards.
    pub fn due_comparison(&self, votes: Votes) -> Option<ComparisonStart> {
        let now = self.now();
        let is_repeat =
            self.compared.is_some_and(|last| last.votes == votes && now < last.at + COMPARE_AGAIN_AFTER);
        let is_due = self.awaits_comparison() || (votes.is_disputed() && !is_repeat);
        is_due.then(|| ComparisonStart { at: now, votes, contradicted: self.contradicted_timeline() })
    }

    pub fn note_compared(&mut self, start: ComparisonStart) {
        self.compared = Some(start);
        self.list_again();
    }

    /// Notes that a majority has found this member's data wrong. Its revisions must neither be published later, nor
    /// date those of the member that replaces it.
    pub fn member_has_diverged(&mut self) {
        self.saved.reversion = None;
        if self.role() == Role::Standby {
            self.discard();
        }
        if self.saved.lag.revision().is_some() {
            self.saved.lag = Lag::default();
        }
    }

    /// Called once the member is in use again, so that a new dispute is compared without delay.
    pub(super) fn forget_dispute(&mut self) {
        self.compared.take_if(|last| last.votes.is_disputed());
    }
}
