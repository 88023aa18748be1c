//! What the backup service of a unit does now, and what it reports.
//!
//! The raft leader's unit records the log and takes the full backups, and another unit does the drills. A unit that
//! does not find the leader's mark in its store has a store of its own, such as a second disk, and does everything.

use crate::backups::catalog::{Drill, Full, Manifest, Timeline};
use crate::backups::times::lasting;
use crate::etcd::{MemberId, MemberStatus, Version};
use crate::options::Calendar;
use crate::world::backups::{Figures, Settings, Standing};

const HOUR_S: u64 = 3600;
const WEEK_S: u64 = 7 * 24 * HOUR_S;
/// The least time between two full backups, whatever calls for them.
const APART_S: u64 = 30;
/// A restore replays at most about this many revisions.
const REPLAY_MAX: i64 = 1_000_000;
/// From this many seconds on, the log counts as behind.
const BEHIND_S: u64 = 25;
/// A failure is reported once it has lasted this long, or the log is behind: a restart of etcd is none.
const FAILING_S: u64 = 20;

/// What the service knows.
#[derive(Debug, Default)]
pub(crate) struct Known {
    /// When it started (Unix time, in seconds).
    pub started_s: u64,
    /// This unit's member, while it answers.
    pub member: Option<MemberStatus>,
    /// The store, once it has answered.
    pub view: Option<View>,
    /// A revision that the store did not have yet, and when it was seen.
    pub awaited: Option<(i64, u64)>,
    /// For how many seconds that had lasted at the last look.
    pub behind_s: u64,
}

/// This application's part of the store.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub timeline: Timeline,
    /// That of its last full backup, unless it is damaged.
    pub manifest: Option<Manifest>,
    pub drill: Option<Drill>,
    /// The voters that use this very store.
    pub sharers: Vec<MemberId>,
}

impl View {
    /// The last full backup. One from the future was taken by a clock that was wrong, and would stay the last.
    pub fn full(&self, now_s: u64) -> Option<&Full> {
        self.timeline.fulls.iter().rfind(|full| full.bytes.is_some() && full.id.at_ms / 1000 < now_s + HOUR_S)
    }
}

impl Known {
    /// Takes note of a look at the store, successful or not, and of the cluster's revision then.
    pub fn note_lag(&mut self, revision: Option<i64>, now_s: u64) {
        let stored = self.view.as_ref().and_then(|view| view.timeline.restorable()).unwrap_or(0);
        // A cluster that was set back never reaches it.
        self.awaited.take_if(|(awaited, _)| *awaited <= stored || revision.is_some_and(|now| now < *awaited));
        self.behind_s = self.awaited.map_or(0, |(_, since_s)| now_s.saturating_sub(since_s));
        self.awaited = self.awaited.or(revision.filter(|now| *now > stored).map(|now| (now, now_s)));
    }

    /// This unit's member and the raft leader, while there is one.
    fn roles(&self) -> Option<(MemberId, MemberId)> {
        let own = self.member.as_ref().filter(|own| !own.learner)?;
        Some((own.member, own.raft_leader?))
    }

    /// Whether this unit records the log and takes the full backups.
    pub fn works(&self) -> bool {
        let is_apart = |leader| self.view.as_ref().is_some_and(|view| !view.sharers.contains(&leader));
        self.roles().is_some_and(|(own, leader)| own == leader || is_apart(leader))
    }

    /// Why this unit takes a full backup now. `has_spooled`: segments wait for the store.
    pub fn why_full(&self, settings: &Settings, has_spooled: bool, now_s: u64) -> Option<&'static str> {
        let (view, own) = (self.view.as_ref().filter(|_| self.works())?, self.member.as_ref()?);
        let Some(full) = view.full(now_s) else { return Some("there is none") };
        if now_s < full.id.at_ms / 1000 + APART_S {
            return None;
        }
        let Some(manifest) = &view.manifest else { return Some("the last one's manifest is damaged") };
        let minor = manifest.etcd_version.parse().ok().map(|version: Version| version.minor_version());
        let (reach, has_log) = (view.timeline.reach(full.id).revision, settings.log_window_s > 0);
        let all = [
            (next_s(settings, full).is_some_and(|next_s| next_s <= now_s), "its time has come"),
            (minor != Some(own.version.minor_version()), "etcd has another minor version"),
            (manifest.recipients != settings.recipients, "the recipients have changed"),
            (has_log && view.timeline.log_end() > Some(reach), "the log has a hole"),
            (has_log && self.behind_s >= BEHIND_S && !has_spooled, "the log does not catch up"),
            (reach - full.id.revision > REPLAY_MAX, "a restore would replay too much"),
            (view.drill.is_some_and(|it| !it.has_passed && it.at_ms > full.id.at_ms), "a drill has failed"),
        ];
        all.into_iter().find_map(|(holds, why)| holds.then_some(why))
    }

    /// Whether this unit does a drill now: the first soon after the first backup, then weekly, and sooner after one
    /// that has failed.
    pub fn drills(&self, settings: &Settings, now_s: u64) -> bool {
        let (Some((own, leader)), Some(view)) = (self.roles(), &self.view) else { return false };
        let follower = view.sharers.iter().filter(|member| **member != leader).max();
        let is_due = view.drill.is_none_or(|drill| {
            now_s.abs_diff(drill.at_ms / 1000) >= if drill.has_passed { WEEK_S } else { 6 * HOUR_S }
        });
        let is_ready = view.full(now_s).is_some()
            && view.manifest.as_ref().is_some_and(|manifest| manifest.recipients == settings.recipients);
        *follower.unwrap_or(&leader) == own && is_due && is_ready && can_drill(settings)
    }

    /// `failure`: what has been failing for the longest time, and since when.
    pub fn standing(&self, settings: &Settings, failure: Option<(u64, &str)>, now_s: u64) -> Standing {
        let ago = |at_ms: u64| lasting(now_s.saturating_sub(at_ms / 1000));
        let full = self.view.as_ref().and_then(|view| view.full(now_s));
        let drill = self.view.as_ref().and_then(|view| view.drill);
        // Without its member this unit cannot look at the store, where the others may well go on.
        let sees = self.member.is_some();
        let due_s = full.map_or(Some(self.started_s), |full| next_s(settings, full)).filter(|_| sees);
        let behind_s = if sees && settings.log_window_s > 0 { self.behind_s } else { 0 };
        let drilled = drill.filter(|_| sees).map(|drill| (drill.at_ms / 1000, drill.has_passed));
        let drilled_s = drill.map_or(self.started_s, |drill| drill.at_ms / 1000);
        let matters = |(since_s, _): &(u64, &str)| now_s >= since_s + FAILING_S || behind_s >= BEHIND_S;
        let failure = failure.filter(matters).map(|(_, why)| why);
        let grave = [
            (
                drilled.is_some_and(|(_, has_passed)| !has_passed),
                "the last drill has failed: run verify-backup",
            ),
            (
                due_s.is_some_and(|due_s| now_s > due_s + HOUR_S),
                "a full backup is overdue: run create-backup",
            ),
            (behind_s >= 300, "the log is far behind"),
        ];
        let slight = [
            (behind_s >= BEHIND_S, "the log is behind"),
            (can_drill(settings) && now_s > drilled_s + 2 * WEEK_S, "a drill is overdue: run verify-backup"),
        ];
        let first = |all: &[(bool, &'static str)]| all.iter().find_map(|(holds, why)| holds.then_some(*why));
        let unknown = if self.view.is_some() { "none" } else { "unknown" };
        Standing {
            at_s: now_s,
            last_backup: full.map_or(unknown.to_owned(), |full| format!("{} ago", ago(full.id.at_ms))),
            log: match behind_s {
                _ if settings.log_window_s == 0 => "off".to_owned(),
                BEHIND_S.. => format!("{} behind", lasting(behind_s)),
                _ if full.is_none() => unknown.to_owned(),
                _ => "current".to_owned(),
            },
            last_drill: match drill {
                Some(drill) => format!("{} {} ago", drill.outcome(), ago(drill.at_ms)),
                None if can_drill(settings) => unknown.to_owned(),
                None => format!("{unknown}, for lack of backup_identity"),
            },
            trouble: failure.or(first(&grave)).or(first(&slight)).map(str::to_owned),
            is_critical: first(&grave).is_some(),
            figures: Figures {
                backup_s: full.map(|full| full.id.at_ms / 1000),
                due_s,
                behind_s,
                drill: drilled,
            },
        }
    }
}

fn can_drill(settings: &Settings) -> bool {
    settings.recipients.is_empty() || settings.keys.is_some()
}

/// When the full backup after this one is due.
fn next_s(settings: &Settings, full: &Full) -> Option<u64> {
    Calendar::parse(&settings.schedule)?.next(full.id.at_ms / 1000)
}

#[cfg(test)]
mod tests;
