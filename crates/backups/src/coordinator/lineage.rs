//! Whether the newest timeline in the store is the history of this unit's member, and where a new full backup
//! belongs. Pure.

use etcd_charm_rules::world::backups::Settings;

use super::saved_state::SavedState;
use crate::catalog::{Source, Timeline};
use crate::format::names::{Link, Origin, Point, TimelineId, Tip};

/// What the operator is told in place of a backup: see [`SavedState::misses_backups`] and [`Lineage::Superseded`].
pub const MISSING: &str = "the store has lost all backups: mount it if it is a share, copy the backups back, \
                           or run create-backup accept-loss=true";
pub(crate) const SUPERSEDED: &str = "this member predates a restore or recovery whose backups are in the \
                                     store, so it takes no backups: see the unit's status";

/// What a member has answered after the store was listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Answer {
    /// The cluster's present revision.
    pub revision: i64,
    /// The member's fingerprint of the revision that it was asked for; `None` if it was not asked, or no longer has
    /// that revision.
    pub fingerprint: Option<u64>,
}

/// How the newest timeline in the store is related to the history of this unit's member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lineage {
    /// The member has the timeline's tip.
    Proved,
    /// Nothing contradicts that the timeline is the member's history, but nothing proves it either.
    Unknown,
    /// The timeline is of another history, which this member's replaces.
    Foreign,
    /// The timeline is of a later restore or recovery, which has replaced this member.
    Superseded,
}

/// Judges the newest timeline by the member's answer. `era` is the latest that this unit knows to be its own.
pub fn of(newest: &Timeline, settings: &Settings, era: u32, answer: Answer) -> Lineage {
    let may_be_own =
        newest.id.cluster == settings.cluster && answer.revision >= newest.highest() && !newest.is_forked;
    if may_be_own {
        match newest.tip().zip(answer.fingerprint) {
            Some((tip, fingerprint)) if tip.fingerprint == fingerprint => return Lineage::Proved,
            Some(_) => {}
            None => return Lineage::Unknown,
        }
    }
    if newest.id.era > Some(era) { Lineage::Superseded } else { Lineage::Foreign }
}

/// The timeline for a full backup of this revision, and the tip that the member must then prove to have. `None` until
/// the change log has got that far: only then is the backup known to be of the same history.
pub fn timeline_for_backup(
    source: &Source,
    saved: &SavedState,
    settings: &Settings,
    revision: i64,
) -> Option<(TimelineId, Tip)> {
    if !settings.has_log() {
        return None;
    }
    let newest = source.timelines.last().filter(|it| it.id.cluster == settings.cluster && !it.is_forked)?;
    let is_checked = saved.own_timelines.iter().all(|own| own.unchecked_after.is_none());
    let recorded = saved.position.filter(|(id, _)| *id == newest.id && is_checked);
    let tip = newest.tip().max(recorded.map(|(_, tip)| tip))?;
    (tip.revision >= revision && newest.highest() <= tip.revision).then_some((newest.id, tip))
}

/// The origin of the timeline for a full backup that no change log leads to. Such a timeline has only full backups,
/// whose revisions never fall. The newest timeline is used again if it fits.
pub(crate) fn home_without_log(
    source: &Source,
    saved: &SavedState,
    settings: &Settings,
    full: Point,
) -> Origin {
    let newest = source.timelines.last();
    let era = newest.and_then(|newest| newest.id.era).max(Some(saved.era(settings)));
    if let Some(newest) = newest
        && newest.id.cluster == settings.cluster
        && newest.id.era == era
        && !newest.id.is_proved()
        && newest.highest() <= full.revision
        && let Some(origin) = newest.origin
    {
        return origin;
    }
    let number = saved.highest_number(source).saturating_add(1);
    Origin {
        timeline: TimelineId { era, number, cluster: settings.cluster, writer: 0 },
        tip: Tip { revision: full.revision, fingerprint: 0 },
        at: full.at,
        parent: newest.map(|newest| newest.id),
        link: Link::Follows,
    }
}
