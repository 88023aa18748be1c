//! How a unit whose member lags makes way for another writer of the change log. Pure.
//!
//! Such a member serves no linearizable read, but its watch still delivers revisions, later and later. As long as those
//! reach the store, the other units see a change log that is catching up. The unit therefore suspends its uploads for
//! long enough that another one takes over. It keeps recording, so nothing is lost if none can.

use std::time::Duration;

use crate::format::names::Segment;
use crate::time::ServiceTime;

/// A member that stops or loses its quorum has delivered its last segment within this time.
const LAGS_AFTER: Duration = Duration::from_secs(10);
/// This is enough for the other units to find the change log stalled, and for several of them to get their turn.
const SUSPEND_FOR: Duration = Duration::from_secs(60);

/// What the linearizable reads say about this unit's member.
#[derive(Debug, Clone, Copy)]
pub(super) enum MemberReads {
    Succeeding,
    Failing {
        since: ServiceTime,
    },
    /// Revisions have kept arriving, from `first_late` on, although the reads fail.
    Lagging {
        since: ServiceTime,
        first_late: i64,
    },
}

impl MemberReads {
    pub fn note_recorded(&mut self, segment: &Segment, now: ServiceTime) {
        if matches!(*self, MemberReads::Failing { since } if now >= since + LAGS_AFTER) {
            *self = MemberReads::Lagging { since: now, first_late: segment.first.revision };
        }
    }

    /// Whether this segment stays in the spool for now.
    pub fn holds_back(self, segment: &Segment, now: ServiceTime) -> bool {
        let MemberReads::Lagging { since, first_late } = self else { return false };
        segment.first.revision >= first_late && now < since + SUSPEND_FOR
    }
}
