//! How much of the change log has to be listed for a purpose. Pure.
//!
//! Invariant: a timeline's log is listed from one of its own whole full backups on, or else completely. So every history
//! can be followed from a full backup to its end, and what is left out looks like a hole, never like a log.

use super::{Source, Timeline};
use crate::format::names::{Full, Link};
use crate::time::Timestamp;

/// How much of each timeline's change log is listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    All,
    /// What it takes to rebuild or read all revisions from this one on, and all from this time on.
    Since {
        revision: i64,
        time: Timestamp,
    },
}

impl Depth {
    /// What it takes to rebuild the last revision.
    pub const LATEST: Depth = Depth::since_revision(i64::MAX);

    pub const fn since_revision(revision: i64) -> Depth {
        Depth::Since { revision, time: Timestamp::MAX }
    }

    pub const fn since_time(time: Timestamp) -> Depth {
        Depth::Since { revision: i64::MAX, time }
    }

    /// The revision from which the log of `timeline` is listed; 0 for all of it. That is `margin` revisions before a
    /// full backup, so that a fork just before the backup shows.
    pub(super) fn first_revision(self, source: &Source, timeline: &Timeline, margin: i64) -> i64 {
        let Depth::Since { revision, time } = self else { return 0 };
        // Timelines of format 1 have no origin, and are ordered by the times of all their objects.
        let Some(origin) = timeline.origin else { return 0 };
        let revision = revision.min(first_branch(source, timeline));
        let is_early = |full: &&Full| full.id.revision <= revision && full.id.at <= time;
        // A backup that a wrong clock has dated early does not count once a later one has come before it.
        let early = timeline.fulls.iter().take_while(is_early);
        let Some(base) = early.filter(|full| full.is_whole() && !full.is_suspect).last() else { return 0 };
        let first = base.id.revision - margin;
        if first > origin.tip.revision { first } else { 0 }
    }
}

/// The lowest revision from which another timeline continues `parent`. That one inherits no later full backup.
fn first_branch(source: &Source, parent: &Timeline) -> i64 {
    let origins = source.timelines.iter().filter_map(|timeline| timeline.origin);
    let branches =
        origins.filter(|origin| origin.link == Link::Continues && origin.parent == Some(parent.id));
    branches.map(|origin| origin.tip.revision).min().unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, source, timeline};

    #[test]
    fn the_log_is_listed_from_the_last_full_backup_that_serves() {
        let mut source = source([continuing(5, timeline(id(2), &[6, 20, 30, 40], &[]))]);
        let first = |source: &Source, depth: Depth| depth.first_revision(source, &source.timelines[0], 2);
        assert_eq!(first(&source, Depth::All), 0);
        assert_eq!(first(&source, Depth::LATEST), 38);
        assert_eq!(first(&source, Depth::since_revision(30)), 28);
        assert_eq!(first(&source, Depth::since_revision(19)), 0);
        source.timelines[0].fulls[3].id.at = Timestamp::ZERO;
        assert_eq!(first(&source, Depth::since_time(Timestamp::from_secs(29))), 18);
        source.timelines[0].fulls[3].is_damaged = true;
        assert_eq!(first(&source, Depth::LATEST), 28);
        source.timelines.push(continuing(29, timeline(id(3), &[], &[])));
        assert_eq!(first(&source, Depth::LATEST), 18);
    }
}
