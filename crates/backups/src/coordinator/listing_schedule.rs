//! When the store is listed, and how much of it. Pure.
//!
//! Regular listings add what is new, mostly with one request. Only an audit, which lists from scratch, shows that an
//! object is lost. A recent audit covers the log since the last full backup, which the latest state depends on. A
//! complete one covers everything, and also comes before old backups are deleted. Audits are spaced by their size, so
//! those of a day cost about the same for every store.

#[cfg(test)]
mod tests;

use std::time::Duration;

use super::Coordinator;
use super::view::View;
use crate::catalog::audit::Outcome;
use crate::catalog::listing::{Depth, Scope};
use crate::time::ServiceTime;

/// The time between two regular listings.
const SETTLED_INTERVAL: Duration = Duration::from_secs(15);
/// The time between two regular listings while this unit waits for the store to change.
const UNSETTLED_INTERVAL: Duration = Duration::from_secs(4);
/// The longest time for which only the tip is listed.
const NEWS_INTERVAL: Duration = Duration::from_mins(3);
/// The time between two audits of a small log.
const AUDIT_INTERVAL: Duration = Duration::from_mins(15);
/// The time between two recent audits, for each page of names that they list.
const RECENT_PER_PAGE: Duration = Duration::from_mins(2);
/// The same for complete audits. With a week of steady writes that is a day.
const COMPLETE_PER_PAGE: Duration = Duration::from_mins(10);
/// A unit that can leave the audits of a large log to the writer waits so many times as long.
const OBSERVER_FACTOR: u32 = 6;
/// The intervals begin at this fraction of the time since the service started: stores mostly change while somebody sets
/// them up.
const YOUTH_DIVISOR: u32 = 10;

/// When the store was listed, and which listings have been asked for.
#[derive(Debug, Default)]
pub(super) struct ListingSchedule {
    started_at: ServiceTime,
    last: Option<Attempt>,
    /// Something has happened that a listing will show, so the next one is due at once.
    is_requested: bool,
    /// When more than the tip was last listed.
    news_at: ServiceTime,
    recent: Audit,
    complete: Audit,
    /// When something happened that only a later complete audit will show.
    doubted_at: Option<ServiceTime>,
}

/// How and when a listing has ended.
#[derive(Debug, Clone, Copy)]
pub(super) enum Attempt {
    Succeeded(ServiceTime),
    Failed(ServiceTime),
}

/// An audit that has succeeded.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Audit {
    pub begun_at: ServiceTime,
    /// How many whole pages of segments it has listed.
    pub pages: u32,
    pub outcome: Outcome,
}

impl ListingSchedule {
    pub fn new(started_at: ServiceTime) -> ListingSchedule {
        // The first listing is from scratch too.
        let first = Audit { begun_at: started_at, ..Audit::default() };
        ListingSchedule { started_at, recent: first, complete: first, ..ListingSchedule::default() }
    }

    pub fn begin(&mut self, scope: Scope, now: ServiceTime) {
        self.is_requested = false;
        if scope == Scope::News {
            self.news_at = now;
        }
    }

    pub fn end(&mut self, attempt: Attempt) {
        self.last = Some(attempt);
    }

    pub fn has_last_succeeded(&self) -> bool {
        matches!(self.last, Some(Attempt::Succeeded(_)))
    }

    pub fn has_last_failed(&self) -> bool {
        matches!(self.last, Some(Attempt::Failed(_)))
    }

    /// `accept-loss` takes a full backup, and accepts every flaw that a complete listing shows, which may be none. If
    /// one still seems open after either, this unit may have missed a late upload, and it lists everything again.
    pub fn compare(&mut self, before: &View, view: &View, now: ServiceTime) {
        let may_be_accepted = before.accepted != view.accepted || before.full != view.full;
        if may_be_accepted && view.open_flaws().next().is_some() {
            self.doubted_at = Some(now);
        }
    }
}

impl Coordinator {
    /// Makes the next listing due at once, because something has changed.
    pub fn list_again(&mut self) {
        self.listings.is_requested = true;
    }

    /// Makes a complete audit due at once, because an old object has changed.
    pub fn audit_again(&mut self) {
        self.listings.doubted_at = Some(self.now());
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

    /// Whether this unit waits for nothing but the next segments.
    fn is_calm(&self) -> bool {
        self.listings.has_last_succeeded()
            && self.is_settled()
            && !self.jobs.is_any_due()
            && self.trouble(&[], None).is_none()
    }

    /// What the next regular listing asks the store.
    pub(super) fn listing_scope(&self) -> Scope {
        let are_news_due = self.now() >= self.listings.news_at + self.shortened_in_youth(NEWS_INTERVAL);
        if are_news_due || self.listings.is_requested || !self.is_calm() {
            return Scope::News;
        }
        self.saved.lag.revision().map_or(Scope::News, |revision| Scope::Tip { revision })
    }

    fn shortened_in_youth(&self, interval: Duration) -> Duration {
        let age = self.now().since(self.listings.started_at);
        (age / YOUTH_DIVISOR).clamp(SETTLED_INTERVAL, interval)
    }

    /// The depth of the audit that is due, if one is.
    pub fn due_audit(&self) -> Option<Depth> {
        if !self.listings.has_last_succeeded() {
            return None;
        }
        let findings = self.findings.as_ref()?;
        let ListingSchedule { recent, complete, doubted_at, .. } = self.listings;
        // A flaw may be mended by a late upload, or by an operator who puts an object back.
        let has_flaw = findings.view.open_flaws().next().is_some();
        let is_observer = !self.is_in_charge() && complete.pages > 0 && !has_flaw;
        let least = self.shortened_in_youth(AUDIT_INTERVAL);

        let per_page = if has_flaw { RECENT_PER_PAGE } else { COMPLETE_PER_PAGE };
        let mut interval = least.max(per_page * complete.pages);
        if is_observer {
            interval *= OBSERVER_FACTOR;
        }
        if findings.view.is_partial || doubted_at.is_some() || self.now() >= complete.begun_at + interval {
            return Some(Depth::All);
        }

        let mut interval = least.max(RECENT_PER_PAGE * recent.pages);
        // Only a log that grows shows that its writer is there.
        if is_observer && findings.has_advanced {
            interval *= OBSERVER_FACTOR;
        }
        (self.now() >= recent.begun_at + interval).then_some(Depth::LATEST)
    }

    /// Notes an audit. A regular listing has to follow, since the store has changed meanwhile.
    pub fn audited(&mut self, depth: Depth, audit: Audit) {
        let listings = &mut self.listings;
        if depth == Depth::All {
            listings.complete = audit;
            listings.recent = Audit { pages: 0, ..audit };
            listings.doubted_at.take_if(|at| *at < audit.begun_at);
        } else {
            listings.recent = audit;
        }
        if audit.outcome == Outcome::Doubtful {
            self.audit_again();
        }
        self.list_again();
    }
}
