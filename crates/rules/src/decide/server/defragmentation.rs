//! Defragmentation without an operator. In the window that `defrag_window` sets, each unit defragments its own
//! member if that needs it, the raft leader last. Only in a healthy cluster of several members, in which nobody
//! joins, leaves or is upgraded; locks make it one at a time.

use crate::decide::Next;
use crate::reason::Warning;
use crate::step::{Step, StepKind};
use crate::world::World;

pub(crate) fn next(w: &World) -> Option<Next> {
    let own = w.own_voter().filter(|own| w.etcd.fragmented.contains(&own.member))?;
    let is_turn = own.raft_leader != Some(own.member) || w.etcd.fragmented.len() == 1;
    let is_due = opens_s(w)? <= w.now_s && is_turn && is_calm(w) && !w.attempts.done(StepKind::Defragment);
    if is_due { Next::unless_failed(w, Step::Defragment) } else { None }
}

fn is_calm(w: &World) -> bool {
    let members = w.members().unwrap_or_default();
    let version = w.own_status().map(|own| &own.version);
    let is_complete = w.peers.expected.as_ref().is_some_and(|units| units.len() == members.len());
    members.len() > 1
        && w.etcd.is_all_well()
        && members.iter().all(|one| w.etcd.versions.get(&one.id) == version)
        && is_complete
        && w.peers.leaving.is_empty()
        && w.host.half_done().is_none()
        && w.host.server.restart_due.is_none()
}

/// When the window that is open has opened, or the next one does (Unix time, in seconds). So every check within
/// a window is a full one.
pub(crate) fn opens_s(w: &World) -> Option<u64> {
    w.options.as_ref().ok()?.defrag_window.as_ref()?.window_s(w.now_s)
}

/// Another unit's turn is no trouble.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let why =
        w.attempts.failed(StepKind::Defragment).filter(|_| !w.attempts.refused(StepKind::Defragment))?;
    Some(Warning::NotDefragmented { why: why.to_owned() })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberId;

    use super::*;
    use crate::decide::rig::worlds::{member, settled, three};
    use crate::options::Calendar;
    use crate::world::{Health, Reading};

    /// The first member is the raft leader, and it is 03:33.
    fn fragmented(own: u32, members: &[etcd_charm_ports::etcd::Member]) -> World {
        let mut w = settled(own, members);
        w.juju.options.as_mut().unwrap().defrag_window = Calendar::parse("03:00");
        w.etcd.fragmented = members.iter().map(|one| one.id).collect();
        w.etcd.versions = members.iter().map(|one| (one.id, "3.4.23".parse().unwrap())).collect();
        w
    }

    #[test]
    fn members_that_need_it_are_defragmented_and_the_raft_leader_last() {
        assert_eq!(crate::decide::next(&fragmented(1, &three())), Next::Do(Step::Defragment));
        let mut leader = fragmented(0, &three());
        assert_eq!(next(&leader), None);
        leader.etcd.fragmented = [MemberId(100)].into();
        assert_eq!(crate::decide::next(&leader), Next::Do(Step::Defragment));
        assert_eq!(next(&fragmented(0, &[member(0, false)])), None);
    }

    #[test]
    fn anything_else_comes_first() {
        let changes: [fn(&mut World); 9] = [
            |w| w.now_s += 1800,
            |w| w.juju.options.as_mut().unwrap().defrag_window = None,
            |w| w.etcd.fragmented.retain(|id| *id != MemberId(101)),
            |w| drop(w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()))),
            |w| w.etcd.versions.extend([(MemberId(100), "3.5.30".parse().unwrap())]),
            |w| w.peers.expected.as_mut().unwrap().extend("etcd/3".parse()),
            |w| w.peers.leaving.extend("etcd/2".parse()),
            |w| w.etcd.alarms = Reading::Unknown("no answer".into()),
            |w| w.attempts.done.extend([StepKind::Defragment]),
        ];
        for (at, change) in changes.iter().enumerate() {
            let mut w = fragmented(1, &three());
            change(&mut w);
            assert_eq!(next(&w), None, "{at}");
        }
    }
}
