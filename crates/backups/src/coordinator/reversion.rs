//! Notices that the cluster has returned to an earlier revision without a restore or a recovery, as it does when its
//! disks or its snap are reverted. Pure.

use std::time::Duration;

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_rules::world::backups::LostWrites;
use serde::{Deserialize, Serialize};

use super::Coordinator;
use super::lineage::{Answer, Lineage};
use crate::catalog::Source;
use crate::catalog::history::{self, History};
use crate::format::names::{Point, TimelineId};
use crate::front::Front;
use crate::restore::target::{Target, Until};
use crate::time::ServiceTime;

const REPORTED_FOR: Duration = Duration::from_hours(24);

/// A history that the store has and the cluster has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Reversion {
    #[serde(rename = "found-s")]
    found_at: ServiceTime,
    found_revision: i64,
    /// The member that had the earlier revision.
    member: MemberId,
    timeline: TimelineId,
    /// The last full backup of the lost history.
    backup: Point,
    /// The last state of the lost history that can be restored.
    end: Point,
    /// The cluster continues from the same backup, so it reaches the same revision again.
    is_revision_reused: bool,
}

impl Reversion {
    /// What to restore in order to get the lost writes back.
    pub fn target(&self) -> Target {
        let until = if self.is_revision_reused {
            Until::Time(self.end.at)
        } else {
            Until::Revision(self.end.revision)
        };
        Target { until, backup: Some(self.backup) }
    }
}

impl Coordinator {
    /// Compares the member's answer with the listing that has just ended.
    pub(super) fn check_reversion(&mut self, source: &Source, answer: Answer) {
        let now = self.now();
        self.saved.reversion.take_if(|reversion| now >= reversion.found_at + REPORTED_FOR);
        if let Some(found) = self.find_reversion(answer)
            && self.saved.reversion.is_none_or(|known| known.timeline != found.timeline)
        {
            self.saved.reversion = Some(found);
        }
        self.saved.reversion = self.saved.reversion.and_then(|known| self.updated_reversion(known, source));
    }

    fn find_reversion(&self, answer: Answer) -> Option<Reversion> {
        let timeline = self.contradicted_timeline()?;
        let view = self.view()?;
        let end = view.last_span?.to;
        if answer.revision >= end.revision {
            return None;
        }
        Some(Reversion {
            found_at: self.now(),
            found_revision: answer.revision,
            member: self.member_id()?,
            timeline,
            backup: view.full?.id,
            end,
            is_revision_reused: false,
        })
    }

    /// `None` if the cluster has the lost history after all, because only this unit's member had lacked it. Also `None`
    /// if the store no longer has the lost writes, because their revision or time could then select other data.
    fn updated_reversion(&self, mut known: Reversion, source: &Source) -> Option<Reversion> {
        let Some(newest) = history::newest(source) else { return Some(known) };
        let has_lost_end = newest.has(known.timeline, known.end.revision);
        if has_lost_end && self.view().is_some_and(|view| view.lineage == Some(Lineage::Proved)) {
            return None;
        }
        let lost = History::of(source, source.timeline(known.timeline)?);
        if lost.last_restorable() < known.end.revision {
            return None;
        }
        // The last segments of the lost history may reach the store late.
        if let Some(last) = lost.chain(known.end.revision).last() {
            known.end = last.last;
        }
        // Several units may each have begun a timeline, and a restore considers all that share the backup. Such a timeline
        // can reach the lost revision before the next listing, or before the operator runs the command.
        let continues_without_end = |history: &History<'_>| {
            history.id() > known.timeline && !history.has(known.timeline, known.end.revision)
        };
        known.is_revision_reused |= known.target().histories(source).iter().any(continues_without_end);
        Some(known)
    }

    /// Forgets what an earlier member of this unit has shown. That member may have been replaced because it had
    /// diverged, and the service need not have been running when that was found.
    pub(super) fn forget_reversion_of_other_member(&mut self, member: MemberId) {
        self.saved.reversion.take_if(|reversion| reversion.member != member);
    }

    /// The reversion, unless this member may merely differ from the others.
    pub fn reversion(&self) -> Option<Reversion> {
        self.saved.reversion.filter(|_| self.member.is_some() && !self.awaits_comparison())
    }

    pub(super) fn lost_writes(&self) -> Option<LostWrites> {
        let reversion = self.reversion()?;
        Some(LostWrites {
            from: reversion.end.revision,
            to: reversion.found_revision,
            restore_parameters: reversion.target().in_words(Front::Charm),
        })
    }
}
