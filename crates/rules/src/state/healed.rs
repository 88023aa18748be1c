//! The mark of a member that was replaced because its data was damaged or outvoted, written before anything is changed.
//! Invariant: a disk that damages every copy does not make a unit join again and again.

use anyhow::Result;
use etcd_charm_ports::etcd::MemberId;
use serde::{Deserialize, Serialize};

use super::StateFile;

/// A unit automatically replaces its member at most once in this time, in seconds.
const PERIOD_S: u64 = 86_400;

/// A replacement that was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Healed {
    /// Its time (Unix time, in seconds).
    pub at_s: u64,
    /// The member that was given up.
    pub member: MemberId,
    /// Its data differed from the other members', instead of being unusable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_outvoted: bool,
}

impl Healed {
    /// The replacement of a member whose data is damaged or lost.
    pub fn damaged(member: MemberId, at_s: u64) -> Healed {
        Healed { at_s, member, was_outvoted: false }
    }

    /// The replacement of a member that the others have outvoted.
    pub fn outvoted(member: MemberId, at_s: u64) -> Healed {
        Healed { at_s, member, was_outvoted: true }
    }

    /// Whether `member` may not be given up now, because it recently replaced another one.
    pub fn forbids(&self, member: MemberId, now_s: u64) -> bool {
        self.member != member && self.is_recent(now_s)
    }

    /// Whether it was less than a day ago, even if the clock was set back a little since. A time further in the
    /// future comes from a clock that was wrong, and says nothing.
    pub fn is_recent(&self, now_s: u64) -> bool {
        now_s.abs_diff(self.at_s) < PERIOD_S
    }

    /// When it no longer matters (Unix time, in seconds).
    pub fn forgotten_s(&self) -> u64 {
        self.at_s.saturating_add(PERIOD_S)
    }

    /// The last one on this machine.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn read() -> Result<Option<Healed>> {
        StateFile::Healed.record()
    }

    /// Saves it durably. A replacement that was already started keeps its time.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn begin(self) -> Result<()> {
        let before =
            Healed::read()?.filter(|before| before.member == self.member && before.is_recent(self.at_s));
        StateFile::Healed.write_record(&Healed { at_s: before.unwrap_or(self).at_s, ..self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_member_waits_for_a_day() {
        let healed = Healed::damaged(MemberId(5), 1_000_000);
        assert!(!healed.forbids(MemberId(5), 1_000_100), "killed half-way");
        assert!(healed.forbids(MemberId(6), 1_000_100));
        assert!(healed.forbids(MemberId(6), 1_000_000 - 3600), "the clock was set back");
        assert!(!healed.forbids(MemberId(6), 10), "the clock was far ahead, and would forbid it for days");
        assert!(!healed.forbids(MemberId(6), 1_086_400));
    }
}
