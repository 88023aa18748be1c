//! What a listing of the store says about this member's history. Pure.

use super::Coordinator;
use super::lineage::{self, Answer, Lineage};
use super::listing_schedule::Attempt;
use super::view::View;
use crate::catalog::listing::Scope;
use crate::catalog::{Manifest, Source, Timeline};
use crate::format::names::{Segment, Tip};
use crate::time::ServiceTime;

/// The state of this unit when a listing began, against which the listing's result is judged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ListingStart {
    pub scope: Scope,
    at: ServiceTime,
    rank_changes: u64,
    /// The last revision of this unit's open timeline that had gone to the store.
    sent: Option<i64>,
    /// Segments of this unit's other timelines were waiting for their upload.
    has_backlog: bool,
}

/// What the store and the member have answered during a listing.
#[derive(Debug)]
pub(crate) struct Found<'a> {
    pub source: &'a Source,
    /// The manifest of the newest history's [last full backup](super::view::last_full), unless it is damaged.
    pub manifest: Option<Manifest>,
    /// The member's answer about the [`Coordinator::tip_to_prove`]; `None` if the member did not answer.
    pub answer: Option<Answer>,
}

/// The conclusions from a listing that has succeeded.
#[derive(Debug, Clone)]
pub(super) struct Findings {
    pub view: View,
    /// When the listing began.
    pub at: ServiceTime,
    /// How often the ranks had changed when the listing began.
    pub rank_changes: u64,
    /// The store has lost all backups, and does not say so itself yet.
    pub misses_backups: bool,
    /// The newest history cannot be restored as far as its change log has come.
    pub has_hole: bool,
    /// The store's change log has got further since the listing before.
    pub has_advanced: bool,
    /// A closed timeline of this unit has revisions after the listed tip. They wait for their upload, or were uploaded
    /// during the listing.
    pub is_tip_outdated: bool,
}

impl Coordinator {
    /// Notes that a listing begins. `spool` has the segments that wait on this unit.
    pub fn begin_listing(&mut self, spool: &[Segment]) -> ListingStart {
        let scope = self.listing_scope();
        self.listings.begin(scope, self.now());
        let open = self.open_timeline();
        let open_id = open.map(|own| own.id());
        ListingStart {
            scope,
            at: self.now(),
            rank_changes: self.rank_changes,
            sent: open.map(|own| own.first_unsent(spool) - 1),
            has_backlog: spool.iter().any(|segment| Some(segment.timeline) != open_id),
        }
    }

    /// The newest timeline's tip, if the member has to be asked for its fingerprint. A tip that is already proved is
    /// left out, since the question makes etcd read all later revisions.
    pub fn tip_to_prove(&self, source: &Source) -> Option<Tip> {
        let newest = source.timelines.last()?;
        let may_be_own = self.settings.has_log() && newest.id.cluster == self.settings.cluster;
        if may_be_own && self.known_tip(newest).is_none() { newest.tip() } else { None }
    }

    /// The timeline's tip, if that needs no proof: this unit's recorder is writing the timeline, or the tip was proved
    /// before.
    fn known_tip(&self, timeline: &Timeline) -> Option<Tip> {
        let is_recorded_here = self.recorded_timeline() == Some(timeline.id);
        timeline.tip().filter(|tip| is_recorded_here || self.proved_tip == Some(*tip))
    }

    pub fn listing_fails(&mut self) {
        self.listings.end(Attempt::Failed(self.now()));
        self.vacant_since = None;
        if !self.view().is_some_and(|view| self.may_have_diverged(view)) {
            self.saved.lag.fail(self.now());
        }
    }

    /// Draws the conclusions from a listing that has succeeded. `spool` has the segments that wait on this unit now.
    /// `writer` is a random number for the timeline's id, in case this unit founds one.
    pub fn end_listing(&mut self, start: ListingStart, found: Found<'_>, spool: &[Segment], writer: u32) {
        let Found { source, manifest, answer } = found;
        self.note_listed();
        // This comes first, because the next call forgets the timelines that have just been uploaded.
        let is_tip_outdated = self.has_recorded_beyond_tip(source);
        self.check_own_timelines(source, spool);

        let mut view = View::of(source, &self.settings, &self.saved, self.view(), self.time().latest);
        view.manifest = manifest;
        if self.is_built_in() {
            view.excuse_gaps(source, start.sent);
        }
        view.lineage = answer.map(|answer| self.lineage(source, answer));
        self.proved_tip = match (view.lineage, answer) {
            (Some(Lineage::Proved), Some(answer)) => view.tip.filter(|tip| answer.revision > tip.revision),
            _ => None,
        };
        let findings = Findings {
            at: start.at,
            rank_changes: start.rank_changes,
            misses_backups: self.saved.misses_backups(&self.settings, source),
            has_hole: self.shows_hole(&view, start),
            has_advanced: self.shows_advance(&view),
            is_tip_outdated,
            view,
        };
        self.remember(source, &findings);
        self.check_previous_stores(source);
        self.check_retention_delay(&findings.view);
        self.confirm_stored(&findings);
        self.check_caught_up();

        if let Some(before) = &self.findings {
            self.listings.compare(&before.view, &findings.view, self.saved.now());
        }
        self.listings.end(Attempt::Succeeded(self.now()));
        self.findings = Some(findings.clone());
        if let Some(answer) = answer {
            self.check_reversion(source, answer);
        }
        self.reconsider_role(&findings, spool, writer);
        self.remember_losses();
        self.check_refused_upload(spool);
    }

    fn lineage(&self, source: &Source, mut answer: Answer) -> Lineage {
        let Some(newest) = source.timelines.last() else { return Lineage::Foreign };
        if answer.fingerprint.is_none() {
            answer.fingerprint = self.known_tip(newest).map(|tip| tip.fingerprint);
        }
        lineage::of(newest, &self.settings, self.era(), answer)
    }

    fn has_recorded_beyond_tip(&self, source: &Source) -> bool {
        let Some(newest) = source.timelines.last() else { return false };
        let Some(tip) = newest.tip() else { return false };
        let mut closed = self.saved.own_timelines.iter().filter(|own| !own.is_open && own.is_published);
        closed.any(|own| {
            let extends_newest = own.id() == newest.id || own.origin.parent == Some(newest.id);
            extends_newest && own.end > tip.revision
        })
    }

    fn shows_hole(&self, view: &View, start: ListingStart) -> bool {
        let mut logged = view.tip.map(|tip| tip.revision);
        if view.newest.is_some() && view.newest == self.recorded_timeline() {
            logged = logged.max(start.sent);
        }
        !start.has_backlog && logged.is_some_and(|logged| logged > view.last_restorable())
    }

    fn shows_advance(&self, view: &View) -> bool {
        let differs =
            self.view().is_some_and(|before| before.newest != view.newest || before.tip != view.tip);
        differs && self.listings.has_last_succeeded()
    }

    /// Saves what this unit must still know if the store loses it.
    fn remember(&mut self, source: &Source, findings: &Findings) {
        self.saved.note_first_listing(source);
        if !findings.misses_backups {
            self.saved.forget_lost_landmarks(source);
            self.saved.store.oldest = source.fulls().min().copied();
            self.saved.store.newest = source.fulls().max().copied();
        }
        self.saved.number = self.saved.highest_number(source);
        if findings.view.lineage.is_some_and(|lineage| lineage != Lineage::Superseded) {
            self.saved.last = self.saved.last.max(findings.view.newest);
        }
    }

    /// Tells `Lag` up to which revision the store has this member's history, and notes a landmark if all is sound.
    fn confirm_stored(&mut self, findings: &Findings) {
        let view = &findings.view;
        let Some(lineage) = view.lineage else { return };
        if self.may_have_diverged(view) {
            return;
        }
        if !self.settings.has_log() {
            // Without a change log, one full backup of this era is all that the store can be asked for.
            let has_full = view.own_full().is_some_and(|full| full.timeline.era >= Some(self.era()));
            let stored = if has_full { i64::MAX } else { 0 };
            self.saved.lag.confirm(stored, findings.at);
            return;
        }
        let stored = if lineage == Lineage::Proved { view.last_restorable() } else { 0 };
        self.saved.lag.confirm(stored, findings.at);
        let is_sound = stored > 0 && !findings.has_hole && !findings.misses_backups;
        if is_sound
            && let Some(timeline) = view.newest
            && let Some(full) = view.full
        {
            self.saved.note_landmark(timeline, full, self.saved.kept_window(&self.settings));
        }
    }

    /// Whether this member contradicts the store while it is disputed or not responding. The store may then be right to
    /// lack its revisions, so they do not count as missing.
    fn may_have_diverged(&self, view: &View) -> bool {
        self.member.is_none() && view.newest.is_some() && view.lineage == Some(Lineage::Foreign)
    }

    pub(super) fn view(&self) -> Option<&View> {
        self.findings.as_ref().map(|findings| &findings.view)
    }

    /// Whether the store may be written to: this is the unit's machine, the last listing has succeeded, and no loss of all
    /// backups is waiting to be marked.
    pub fn may_write(&self) -> bool {
        self.is_on_own_machine && self.listings.has_last_succeeded() && !self.misses_backups()
    }

    /// Whether the store has lost all backups, and has to be marked so before anything else is written there.
    pub fn misses_backups(&self) -> bool {
        self.findings.as_ref().is_some_and(|findings| findings.misses_backups)
    }

    pub(super) fn has_hole(&self) -> bool {
        self.findings.as_ref().is_some_and(|findings| findings.has_hole)
    }

    pub(super) fn is_superseded(&self) -> bool {
        self.view().is_some_and(|view| view.lineage == Some(Lineage::Superseded))
    }
}
