//! What the names in a store show about missing or outdated backups. Pure.

use std::time::Duration;

use etcd_charm_ports::times::lasting;

use crate::catalog::{Source, Timeline, flaws, history};
use crate::format::names::{Full, LOST, Link, TimelineId};
use crate::time::Timestamp;

/// How long after its snapshot a full backup may still be waiting for its manifest.
const UPLOAD_MAX: Duration = Duration::from_hours(1);
/// Data that is dated further ahead than this was recorded with a wrong clock, and would never look old.
const CLOCK_SKEW_MAX: Duration = Duration::from_mins(5);

pub(super) fn recorded_loss(source: &Source) -> Option<String> {
    source.is_lost.then(|| {
        format!(
            "{} records that the store lost all earlier backups: copy back what you can, run the charm's \
             create-backup action with accept-loss=true, and then delete this marker from any copy",
            source.path(LOST)
        )
    })
}

/// The problem if the newest restorable data is older than `max_age`.
pub(super) fn staleness(source: &Source, max_age: Duration, now: Timestamp) -> Option<String> {
    let histories = history::all(source);
    let log_ends = histories.iter().flat_map(|history| history.spans()).map(|span| span.to.at);
    // The full backups of an idle cluster are later than the end of its log.
    let times = log_ends.chain(source.fulls().map(|full| full.id.at));
    let Some(newest) = times.filter(|at| *at <= now + CLOCK_SKEW_MAX).max() else {
        return Some(format!("no restorable data is dated before the current time, {now}: check the clocks"));
    };
    let age = now.since(newest);
    (age > max_age).then(|| {
        format!(
            "the newest restorable data is from {newest}, {} ago, which exceeds --max-age: check that \
             backups are still taken and copied",
            lasting(age.as_secs())
        )
    })
}

/// The newest full backup, if it has no manifest but is recent enough to still get one.
pub(super) fn running_upload(source: &Source, now: Timestamp) -> Option<&Full> {
    let last = source.timelines.iter().flat_map(|timeline| &timeline.unfinished).max()?;
    let is_newest = source.fulls().all(|full| full < last);
    (is_newest && now.abs_diff(last.id.at) < UPLOAD_MAX).then_some(last)
}

/// What is probably a missing object, although an intact store can look the same.
pub(super) fn doubts(source: &Source, now: Timestamp) -> Vec<String> {
    let evident = flaws::evident(source);
    let mut doubts = Vec::new();
    for flaw in flaws::since(&history::all(source), None, Timestamp::ZERO) {
        if !evident.contains(&flaw) && !source.accepted.contains(&flaw.after) {
            doubts.push(format!("{flaw}: those revisions have either expired or been lost"));
        }
    }
    let running = running_upload(source, now);
    for timeline in &source.timelines {
        for full in timeline.unfinished.iter().filter(|full| Some(*full) != running) {
            doubts.push(format!(
                "{} cannot be used: either its upload was interrupted or its manifest is lost; copy the \
                 manifest again, or delete this object if no store has one",
                source.path(&full.object())
            ));
        }
        if let Some(id) = missing_origin(source, timeline) {
            let origin = source.path(&format!("origin_{id}_*"));
            doubts.push(format!("{origin} is missing: copy the empty files too"));
        }
    }
    doubts
}

/// The timeline whose origin is missing, if it is this timeline or the one that this timeline continues. A timeline that
/// recorded nothing consists only of its origin.
fn missing_origin(source: &Source, timeline: &Timeline) -> Option<TimelineId> {
    let Some(origin) = timeline.origin else { return timeline.id.is_proved().then_some(timeline.id) };
    let parent = origin.parent?;
    if origin.link != Link::Continues || source.timeline(parent).is_some() {
        return None;
    }
    let mut earlier = source.timelines.iter().filter(|other| other.id < parent);
    let is_accepted = source.accepted.contains(&earlier.clone().next_back()?.highest());
    let is_marked = source.expiries.iter().any(|expiry| expiry.timeline > parent);
    let has_expired = is_marked && earlier.all(|other| other.segments.is_empty());
    (!is_accepted && !has_expired).then_some(parent)
}
