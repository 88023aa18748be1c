//! A member that all the others have outvoted gives its clients wrong answers, so a hook replaces it as `replace-data`
//! does. Its data is kept.
//!
//! Invariants: a hook gives data up only after a fresh comparison in which every other voter has the same, different
//! data; only while nothing else is under way; and within the limit of once a day that damaged members have. A hook
//! never replaces a member that is ahead. In all other cases, only an operator replaces diverged data.

use super::{divergence, healing};
use crate::decide::Next;
use crate::decide::data::storage;
use crate::decide::trust::ca_change;
use crate::event::Event;
use crate::step::{Removal, Step};
use crate::world::comparison::Divergence;
use crate::world::{TrackedChannel, World};

/// Removes this unit's member if the recorded finding names it alone. The step compares the members again first, and the
/// usual rules then set its data aside and join again.
pub(crate) fn replace_member(w: &World) -> Option<Next> {
    let own = divergence::replaceable(w).ok()?;
    if w.etcd.divergence != Some(Divergence::Odd([own.id].into())) || !is_quiet(w) {
        return None;
    }
    // The new member gets the raft leader's data.
    if w.etcd.raft_leader.is_none_or(|leader| leader == own.id) {
        return None;
    }
    if healing::why_not_give_up(w, own).is_some() || storage::why_no_room_to_join(w).is_some() {
        return None;
    }
    Next::unless_failed(w, Step::RemoveMember { member: own.id, reason: Removal::Outvoted })
}

/// Whether nothing else is under way. An operator who runs an action has not asked for a replacement.
fn is_quiet(w: &World) -> bool {
    let is_action = matches!(w.event, Event::Action(_));
    let is_anybody_away = !w.peers.leaving.is_empty() || w.paused_peers().next().is_some();
    !is_action
        && !is_anybody_away
        && w.etcd.is_all_well()
        && !changes_version(w)
        && ca_change::progress(w).is_none()
}

fn changes_version(w: &World) -> bool {
    let Some(own) = w.own_status() else { return true };
    own.downgrade_to.is_some()
        || w.etcd.versions.values().any(|version| *version != own.version)
        || matches!(w.host.software.tracked_channel, TrackedChannel::Another { .. })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::{Alarm, AlarmKind, Hash, MemberId};

    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{done, member, settled, three};
    use crate::state::healed::Healed;
    use crate::world::comparison::{Answer, Comparison, Contents};
    use crate::world::{Health, KeptCopy, Reading};

    const OWN: MemberId = MemberId(101);

    fn outvoted() -> World {
        let mut w = settled(1, &three());
        w.etcd.divergence = Some(Divergence::Odd([OWN].into()));
        w.etcd.raft_leader = Some(MemberId(100));
        w
    }

    #[test]
    fn a_hook_replaces_an_outvoted_member_only_while_nothing_else_is_under_way() {
        let replace = Next::Do(Step::RemoveMember { member: OWN, reason: Removal::Outvoted });
        assert_eq!(next(&outvoted()), replace);
        let obstacles: [fn(&mut World); 8] = [
            |w| w.event = Event::Action("checkup".into()),
            |w| w.etcd.alarms = Reading::Known(vec![Alarm { member: None, kind: AlarmKind::Corrupt }]),
            |w| w.etcd.health.extend([(MemberId(102), Health::Lagging)]),
            |w| w.etcd.versions.extend([(MemberId(102), "3.6.1".parse().unwrap())]),
            |w| w.host.software.tracked_channel = TrackedChannel::Another { offer: None },
            |w| w.peers.leaving = [w.unit.sibling(2)].into(),
            |w| w.etcd.divergence = Some(Divergence::Odd([OWN, MemberId(102)].into())),
            |w| w.host.member.healed = Some(Healed::damaged(MemberId(7), w.now_s - 3600)),
        ];
        for (index, obstacle) in obstacles.into_iter().enumerate() {
            let mut w = outvoted();
            obstacle(&mut w);
            assert_eq!(replace_member(&w), None, "{index}");
        }
    }

    #[test]
    fn only_a_member_that_every_other_voter_contradicts_is_outvoted() {
        let hashed = |hash| Ok(Contents::Hashed(Hash { revision: 9, compacted: 3, hash }));
        let is_outvoted = |contents: &[Result<Contents, String>]| {
            let answer = |contents| Answer { version: "3.5.16".parse().unwrap(), contents };
            let answers = contents.iter().cloned().map(|contents| contents.map(answer));
            let comparison = Comparison((0..).map(|number| member(number, false)).zip(answers).collect());
            comparison.why_not_outvoted(OWN).is_none()
        };
        assert!(is_outvoted(&[hashed(1), hashed(2), hashed(1)]));
        assert!(is_outvoted(&[hashed(1), Ok(Contents::Behind), hashed(1)]));
        assert!(!is_outvoted(&[hashed(1), Ok(Contents::Ahead), hashed(1)]));
        assert!(!is_outvoted(&[hashed(1), hashed(1), hashed(1)]));
        assert!(!is_outvoted(&[hashed(1), hashed(1), hashed(2)]));
        assert!(!is_outvoted(&[hashed(1), hashed(2)]));
        assert!(!is_outvoted(&[hashed(1), hashed(2), hashed(1), hashed(1), hashed(3)]));
        assert!(!is_outvoted(&[hashed(1), hashed(2), hashed(1), hashed(1), Err("unreachable".into())]));
    }

    #[test]
    fn the_warning_says_where_the_replaced_data_is() {
        let mut w = settled(1, &three());
        w.host.member.healed = Some(Healed::outvoted(MemberId(7), w.now_s));
        let path = |year| format!("/kept/member.removed-{year}0105T165138Z");
        let kept = |year| KeptCopy { path: path(year), bytes: 1, is_near: true };
        w.host.disk.kept.copies = [1960, 2099, 2098].map(kept).into();
        let told = done(next(&w)).message;
        assert!(told.contains(&format!("the old data is in {}; ", path(2098))), "{told}");
        assert!(told.contains("may contain the wrong data: run the create-backup action"), "{told}");
    }
}
