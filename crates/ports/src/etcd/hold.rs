//! The hold that keeps a restored cluster from accepting writes while the restore can be rolled back, or the cluster that
//! it replaces can still serve reads. Like [the fence](super::fence), it consists of CORRUPT alarms in the names of members
//! that do not exist. It has one for each awaited member, so the cluster itself records what it waits for.

use std::collections::BTreeSet;

use super::member::{Alarm, AlarmKind, MemberId};

/// The upper half of such a member's ID. The lower half has the quorum in its first byte, and then the number.
const MARK: u64 = 0xfe9c_e001;
const NUMBER_BITS: u32 = 24;
const NUMBER_MASK: u32 = (1 << NUMBER_BITS) - 1;

/// What a restored cluster waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// How many of the old members can serve a linearizable read together.
    pub quorum: u8,
    /// The numbers by which the caller knows the old members.
    pub awaited: BTreeSet<u32>,
}

impl Hold {
    /// The hold among these alarms, if there is one.
    pub fn of(alarms: &[Alarm]) -> Option<Hold> {
        alarms.iter().filter_map(Alarm::part_of_hold).reduce(Hold::and)
    }

    /// A hold that lasts at least as long as each of the two.
    pub fn and(mut self, other: Hold) -> Hold {
        self.quorum = self.quorum.min(other.quorum);
        self.awaited.extend(other.awaited);
        self
    }

    /// Whether the awaited members are enough to serve a linearizable read.
    pub fn awaits_old_members(&self) -> bool {
        self.awaited.len() >= usize::from(self.quorum)
    }

    /// The alarms that it consists of.
    pub fn alarms(&self) -> impl Iterator<Item = Alarm> {
        self.awaited.iter().map(|number| {
            let lower = u32::from(self.quorum) << NUMBER_BITS | number & NUMBER_MASK;
            Alarm { member: Some(MemberId(MARK << 32 | u64::from(lower))), kind: AlarmKind::Corrupt }
        })
    }
}

impl Alarm {
    fn part_of_hold(&self) -> Option<Hold> {
        let lower = self.lower_half_after(MARK)?;
        let [quorum, ..] = lower.to_be_bytes();
        Some(Hold { quorum, awaited: [lower & NUMBER_MASK].into() })
    }

    /// Whether it is part of a hold.
    pub fn is_hold(&self) -> bool {
        self.part_of_hold().is_some()
    }

    /// Whether it is a fence or part of a hold. Such an alarm says nothing about the data.
    pub fn is_set_by_restore(&self) -> bool {
        self.fenced_by().is_some() || self.is_hold()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_is_read_back_from_its_alarms_and_is_no_other_alarm() {
        let hold = Hold { quorum: 3, awaited: [0, 7, NUMBER_MASK].into() };
        let others = [Alarm::fence(7), Alarm { member: Some(MemberId(7)), kind: AlarmKind::Corrupt }];
        assert_eq!(Hold::of(&others), None);
        assert!(hold.alarms().all(|alarm| alarm.fenced_by().is_none() && alarm.is_set_by_restore()));
        assert_eq!(Hold::of(&Vec::from_iter(hold.alarms().chain(others))), Some(hold));
    }
}
