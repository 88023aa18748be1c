//! Which of this unit's origins and segments go to the store. Pure.

use etcd_charm_rules::world::backups::StorePoint;

use super::Coordinator;
use super::saved_state::OwnTimeline;
use crate::catalog::Source;
use crate::format::names::{Origin, Segment};

/// What becomes of a segment in the spool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    Upload,
    Keep,
    Delete,
}

impl Coordinator {
    /// Compares this unit's timelines with the store, and forgets the closed ones that have nothing left to upload.
    pub(super) fn check_own_timelines(&mut self, source: &Source, spool: &[Segment]) {
        let mut must_step_down = false;
        for own in &mut self.saved.own_timelines {
            // Nothing goes to the store before the first listing. So if the store has more than had been recorded at
            // the start, this machine's disk was set back, and what has been recorded since is another history.
            let recorded = own.unchecked_after.take().unwrap_or(own.end);
            let Some(stored) = source.timeline(own.id()) else { continue };
            if stored.highest() > recorded || stored.is_forked {
                own.end = own.end.min(recorded);
                must_step_down |= own.is_open;
            }
        }
        if must_step_down {
            self.step_down();
        }
        self.saved.own_timelines.retain(|own| {
            let is_spooled = spool.iter().any(|segment| segment.timeline == own.id());
            own.is_open || is_spooled || is_origin_unsent(own, source)
        });
        let unsent = self.saved.own_timelines.iter().filter(|own| is_origin_unsent(own, source));
        self.unsent_origins = unsent.map(|own| own.origin).collect();
    }

    /// An origin to put into the store, before any segment.
    pub fn unsent_origin(&self) -> Option<Origin> {
        if self.may_write() { self.unsent_origins.first().copied() } else { None }
    }

    pub fn note_sent(&mut self, origin: Origin) {
        self.unsent_origins.retain(|unsent| *unsent != origin);
        self.list_again();
    }

    pub fn note_uploaded(&mut self, segment: &Segment, bytes: u64) {
        self.last_uploaded = Some(segment.last.published(segment.timeline));
        self.count_upload(segment, bytes);
    }

    /// The last revision in the store. The last listing alone would lack up to 15 seconds of this unit's uploads.
    pub(super) fn store_end(&self) -> Option<StorePoint> {
        let listed = self.view()?.end?;
        self.last_uploaded.filter(|uploaded| uploaded.follows(&listed)).or(Some(listed))
    }

    /// Whether a waiting segment is uploaded, kept or deleted. One of a timeline that this unit does not know is
    /// uploaded: it is from format 1, or the saved state was lost.
    pub fn disposition(&self, segment: &Segment) -> Disposition {
        match self.saved.own_timelines.iter().find(|own| own.id() == segment.timeline) {
            Some(own) if segment.last.revision > own.end => Disposition::Delete,
            Some(own) if !own.is_published => Disposition::Keep,
            _ if self.reads.holds_back(segment, self.now()) => Disposition::Keep,
            _ if self.may_write() && self.unsent_origins.is_empty() => Disposition::Upload,
            _ => Disposition::Keep,
        }
    }
}

fn is_origin_unsent(own: &OwnTimeline, source: &Source) -> bool {
    own.is_published && source.timeline(own.id()).is_none_or(|stored| stored.origin.is_none())
}
