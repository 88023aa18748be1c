//! When the store is listed. Pure.

use std::time::Duration;

use super::Coordinator;
use super::view::View;
use crate::catalog::Source;
use crate::time::ServiceTime;

/// The time between two listings of the store. Each listing costs three requests.
const SETTLED_INTERVAL: Duration = Duration::from_secs(15);
/// The time between two listings while this unit waits for the store to change.
const UNSETTLED_INTERVAL: Duration = Duration::from_secs(4);

/// When the store was listed, and whether the next listing has been asked for.
#[derive(Debug, Default)]
pub(super) struct ListingSchedule {
    last: Option<Attempt>,
    /// Something has happened that a listing will show, so the next one is due at once.
    is_requested: bool,
    /// When all of the store is listed next.
    complete_due: ServiceTime,
}

/// How and when a listing has ended.
#[derive(Debug, Clone, Copy)]
pub(super) enum Attempt {
    Succeeded(ServiceTime),
    Failed(ServiceTime),
}

impl ListingSchedule {
    pub fn begin(&mut self) {
        self.is_requested = false;
    }

    pub fn end(&mut self, attempt: Attempt) {
        self.last = Some(attempt);
    }

    pub fn has_last_succeeded(&self) -> bool {
        matches!(self.last, Some(Attempt::Succeeded(_)))
    }

    /// `accept-loss` accepts every flaw that a complete listing shows. So if the accepted flaws have changed and one
    /// still seems open, this unit may have missed a late upload, and it lists everything again.
    pub fn compare(&mut self, before: &View, view: &View) {
        let has_open_flaw = view.flaws.iter().any(|(_, is_accepted)| !is_accepted);
        if has_open_flaw && before.accepted != view.accepted {
            self.complete_due = ServiceTime::ZERO;
        }
    }
}

impl Coordinator {
    /// Makes the next listing due at once, because something has changed.
    pub fn list_again(&mut self) {
        self.listings.is_requested = true;
    }

    /// Whether it is time to list what is new in the store.
    pub fn is_listing_due(&self) -> bool {
        let due = match self.listings.last {
            None => ServiceTime::ZERO,
            Some(Attempt::Succeeded(at)) if self.is_settled() => at + SETTLED_INTERVAL,
            Some(Attempt::Succeeded(at) | Attempt::Failed(at)) => at + UNSETTLED_INTERVAL,
        };
        self.listings.is_requested || self.now() >= due
    }

    /// Whether there is a full backup, and the change log is not about to get another writer.
    fn is_settled(&self) -> bool {
        let has_full = self.view().and_then(View::own_full).is_some();
        let is_contending = self.open_timeline().is_some() && !self.owns_newest();
        has_full && self.vacant_since.is_none() && !is_contending
    }

    /// Whether it is time to list all of the store, which alone shows a lost segment.
    pub fn is_complete_listing_due(&self) -> bool {
        self.findings.is_some() && self.now() >= self.listings.complete_due
    }

    /// Schedules the next complete listing, so that those cost about as many requests as the quick ones.
    pub fn listed_completely(&mut self, source: &Source) {
        let pages = source.timelines.iter().map(|timeline| 2 + timeline.segments.len() as u32 / 1000);
        let requests = 1 + pages.sum::<u32>();
        self.listings.complete_due = self.now() + SETTLED_INTERVAL * requests / 3;
    }
}
