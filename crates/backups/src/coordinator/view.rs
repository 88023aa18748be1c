//! What the service keeps of its last listing of the store. Pure.

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_rules::options::Calendar;
use etcd_charm_rules::world::backups::Settings;

use super::lineage::Lineage;
use super::saved_state::SavedState;
use crate::catalog::flaws::{self, Flaw};
use crate::catalog::history::{self, History, Span};
use crate::catalog::{Manifest, Source};
use crate::format::names::{Drill, Full, TimelineId, Tip};

const HOUR_MS: u64 = 3_600_000;

/// The summary of one listing. The fields from `newest` on are about the newest history.
#[derive(Debug, Clone, Default)]
pub(crate) struct View {
    /// The members that use this very store.
    pub members: Vec<MemberId>,
    /// The store has the mark that it has lost all backups.
    pub is_lost: bool,
    /// How many flaws the operator has accepted.
    pub accepted: usize,
    /// The flaws within the window, each with whether the operator has accepted it.
    pub flaws: Vec<(Flaw, bool)>,
    /// How many full backups are not encrypted, although new ones are.
    pub plain: usize,
    /// When the last full backup of any history was taken (Unix time, in seconds).
    pub taken_s: u64,
    pub newest: Option<TimelineId>,
    pub tip: Option<Tip>,
    /// The latest time that an object of the newest timeline names, in milliseconds since 1970.
    pub last_ms: u64,
    /// How the newest timeline is related to this unit's member; `None` if the member did not answer.
    pub lineage: Option<Lineage>,
    pub last_span: Option<Span>,
    /// The last whole full backup.
    pub full: Option<Full>,
    /// About how many bytes of change log have followed `full`.
    pub log_bytes: u64,
    /// The manifest of `full`, unless it is damaged.
    pub manifest: Option<Manifest>,
    /// When the next full backup is due (Unix time, in seconds).
    pub due_s: Option<u64>,
    pub drills: Vec<Drill>,
}

/// The last whole full backup that is dated less than an hour ahead. One from further in the future was taken by a
/// clock that was wrong, and would stay the last.
pub(crate) fn last_full(history: &History<'_>, now_ms: u64) -> Option<Full> {
    history.whole_fulls().rfind(|full| full.id.at_ms < now_ms + HOUR_MS).copied()
}

impl View {
    /// Sums up a listing, but leaves `lineage` and `manifest` to the caller. `before` is the last view, which saves
    /// searching the calendar again.
    pub fn of(
        source: &Source,
        settings: &Settings,
        saved: &SavedState,
        before: Option<&View>,
        now_ms: u64,
    ) -> View {
        let histories = history::all(source);
        let flaws = match settings.log_window_s {
            0 => Vec::new(),
            window_s => {
                flaws::since(&histories, saved.first_landmark(), now_ms.saturating_sub(window_s * 1000))
            }
        };
        let is_plain = |full: &&Full| !full.is_encrypted && !settings.recipients.is_empty();
        let taken_ms = source.fulls().map(|full| full.id.at_ms).filter(|it| *it <= now_ms).max();
        let mut view = View {
            members: source.members.clone(),
            is_lost: source.is_lost,
            accepted: source.accepted.len(),
            flaws: flaws.iter().map(|flaw| (flaw.clone(), source.accepted.contains(&flaw.after))).collect(),
            plain: source.fulls().filter(is_plain).count(),
            taken_s: taken_ms.unwrap_or(0) / 1000,
            ..View::default()
        };
        let Some(newest) = histories.first() else { return view };
        (view.newest, view.tip) = (Some(newest.id()), newest.timeline.tip());
        view.last_ms = newest.timeline.points().map(|point| point.at_ms).max().unwrap_or(0);
        (view.last_span, view.drills) = (newest.spans().pop(), newest.drills());
        view.full = last_full(newest, now_ms);
        let stretches = newest.parts.iter().flat_map(|(part, _)| &part.log_bytes);
        let later = stretches.filter(|(last, _)| view.full.is_some_and(|full| *last > full.id.revision));
        view.log_bytes = later.fold(0, |all, (_, bytes)| bytes.saturating_add(all));
        view.due_s = match before.filter(|before| before.full == view.full) {
            Some(before) => before.due_s,
            None => {
                view.full.and_then(|full| Calendar::parse(&settings.schedule)?.next(full.id.at_ms / 1000))
            }
        };
        view
    }

    /// The highest revision that can be restored; 0 if there is none.
    pub fn last_restorable(&self) -> i64 {
        self.last_span.map_or(0, |span| span.to.revision)
    }

    /// Whether the newest history may be the member's, as far as is known.
    pub fn is_akin(&self) -> bool {
        !matches!(self.lineage, Some(Lineage::Foreign | Lineage::Superseded))
    }

    /// The last full backup, unless its history is known not to be this member's.
    pub fn own_full(&self) -> Option<Full> {
        self.full.filter(|_| self.is_akin())
    }
}
