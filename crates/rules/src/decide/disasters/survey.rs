//! What each survivor has, and which one has the most recent data. Their logs decide that: a server started
//! without a quorum does not answer, and the committed index of one that does says nothing about the writes
//! that it acknowledged last.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{LogEnd, MemberStatus};
use etcd_charm_ports::juju::UnitName;

use crate::world::{Heard, Peer, Reading, World, history};

/// What is known about a survivor's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Log {
    /// It ends here.
    EndsAt(LogEnd),
    /// It ended here before this unit asked. Its server does not answer, so it may have grown since.
    EndedAt(LogEnd),
    /// The machine is up, or may be, but it is unknown where its log ends; with the reason.
    Unknown(String),
    /// The unit has published that its data is damaged, set back or lost, or a majority has found that it has diverged.
    Unusable,
    /// The unit reports a quorum, from which this one is only cut off.
    InUse,
    /// The unit has not reported where its log ends, and its machine does not answer at all.
    Silent,
}

/// The logs of the units that may have data, including this unit's own.
#[derive(Debug)]
pub struct Survey {
    /// By unit.
    pub logs: BTreeMap<UnitName, Log>,
    /// The units among them whose machines do not answer at all. They may be lost, or only out of reach.
    pub(crate) gone: BTreeSet<UnitName>,
}

impl Survey {
    /// From what the units have published, and what they answer now.
    pub fn of(world: &World, heard: &Heard) -> Survey {
        let inquiry = world.own_record().inquiry;
        let (mut logs, mut gone) = (BTreeMap::new(), BTreeSet::new());
        for (unit, peer) in world.peers.visible().filter(|(unit, peer)| may_have_data(world, unit, peer)) {
            let answer = heard.answer_of(unit);
            let is_there = answer.is_some() || heard.there.contains(unit);
            let is_recent = answer.is_some() || (inquiry.is_some() && peer.record.inquiry >= inquiry);
            let log = log(peer, answer, is_there, is_recent);
            let is_diverged = peer.record.member.is_some_and(|member| world.is_diverged(member));
            logs.insert(unit.clone(), if is_diverged && log != Log::InUse { Log::Unusable } else { log });
            gone.extend((!is_there).then(|| unit.clone()));
        }
        let own = match &world.host.member.log_end {
            Reading::Known(end) => Log::EndsAt(*end),
            Reading::Unknown(why) => Log::Unknown(why.clone()),
        };
        logs.insert(world.unit.clone(), own);
        let hidden = |unit| (unit, Log::Unknown("Juju lists it but shows no databag for it".to_owned()));
        logs.extend(unseen(world).map(hidden));
        Survey { logs, gone }
    }

    /// The units whose machines are up and have a log, except those that are given up.
    pub(crate) fn up(&self, without: &BTreeSet<UnitName>) -> BTreeSet<&UnitName> {
        let usable = self.logs.iter().filter(|(_, log)| **log != Log::Unusable).map(|(unit, _)| unit);
        usable.filter(|unit| !self.gone.contains(unit) && !without.contains(unit)).collect()
    }

    /// The units whose data cannot serve, except those that are given up. They may have acknowledged the last writes.
    pub(crate) fn unusable(&self, without: &BTreeSet<UnitName>) -> BTreeSet<&UnitName> {
        let unusable = self.logs.iter().filter(|(_, log)| **log == Log::Unusable).map(|(unit, _)| unit);
        unusable.filter(|unit| !without.contains(unit)).collect()
    }

    /// Survivors whose logs cannot be compared, except those that are given up.
    pub(crate) fn unknown(&self, without: &BTreeSet<UnitName>) -> impl Iterator<Item = (&UnitName, &str)> {
        let logs = self.logs.iter().filter(|(unit, _)| !without.contains(unit));
        logs.filter_map(|(unit, log)| match log {
            Log::Unknown(why) => Some((unit, why.as_str())),
            Log::EndsAt(_) | Log::EndedAt(_) | Log::InUse | Log::Silent | Log::Unusable => None,
        })
    }

    /// A unit that reports a quorum. The operator cannot give it up: its cluster still works.
    pub(crate) fn with_quorum(&self) -> Option<&UnitName> {
        self.logs.iter().find_map(|(unit, log)| (*log == Log::InUse).then_some(unit))
    }

    /// Units that do not answer at all, if there are enough of them for a quorum without this unit.
    pub(crate) fn possible_quorum(&self, voters: usize, without: &BTreeSet<UnitName>) -> BTreeSet<&UnitName> {
        let gone: BTreeSet<&UnitName> = self.gone.iter().filter(|unit| !without.contains(*unit)).collect();
        if gone.len() > voters / 2 { gone } else { BTreeSet::new() }
    }

    /// A survivor whose log may have grown since it was reported.
    pub(crate) fn outdated(&self, without: &BTreeSet<UnitName>) -> Option<&UnitName> {
        let mut logs = self.logs.iter().filter(|(unit, _)| !without.contains(unit));
        logs.find_map(|(unit, log)| matches!(log, Log::EndedAt(_)).then_some(unit))
    }

    /// The survivor with the most recent data, except those that are given up. Ties go to the first unit, so
    /// that all units choose the same one.
    pub fn best(&self, without: &BTreeSet<UnitName>) -> Option<&UnitName> {
        let logs = self.logs.iter().filter(|(unit, _)| !without.contains(unit));
        let known = logs.filter_map(|(unit, log)| match log {
            Log::EndsAt(end) | Log::EndedAt(end) => Some((unit, *end)),
            Log::Unknown(_) | Log::InUse | Log::Silent | Log::Unusable => None,
        });
        known.max_by_key(|(unit, end)| (*end, Reverse(unit.number()))).map(|(unit, _)| unit)
    }
}

/// Data from before a restore, or from before a recovery that this unit has followed, does not count.
pub(crate) fn may_have_data(world: &World, unit: &UnitName, peer: &Peer) -> bool {
    let has_member = peer.record.was_member() && !history::is_superseded(world, &peer.record);
    world.peers.may_exist(unit) && (peer.unread.is_some() || has_member)
}

/// Units that exist and have a member, as far as this unit's server remembers, but are not in the peer
/// relation.
fn unseen(world: &World) -> impl Iterator<Item = UnitName> {
    let expected = world.peers.expected.iter().flatten();
    let is_visible = |unit: &UnitName| world.peers.visible().any(|(other, _)| other == unit);
    let unseen = expected.filter(move |unit| **unit != world.unit && !is_visible(unit));
    let known = world.last_known();
    // In its last hook a departing unit sees nobody, so without that memory any unit may have a member.
    let is_blind = known.is_empty() && world.event.is_leaving();
    let is_member =
        move |unit: &&UnitName| is_blind || known.iter().any(|one| one.name == unit.member_name());
    unseen.filter(is_member).cloned()
}

/// What a unit has published about its log. `answer`: what its server says now; `is_there`: its machine
/// answers; `is_recent`: it has reported since this unit asked. A machine that does not answer cannot report
/// again.
fn log(peer: &Peer, answer: Option<&MemberStatus>, is_there: bool, is_recent: bool) -> Log {
    let sees_leader = answer.is_none_or(|status| status.raft_leader.is_some());
    match (&peer.unread, peer.record.log) {
        (Some(why), _) => Log::Unknown(format!("its databag cannot be read: {why}")),
        (None, _) if peer.record.lacks_usable_data() && answer.is_none() => Log::Unusable,
        (None, _) if peer.record.sees_quorum && sees_leader => Log::InUse,
        (None, Some(end)) if answer.is_some_and(|status| status.raft_index > end.index) => {
            Log::Unknown("its report of where its log ends is out of date".to_owned())
        }
        (None, Some(end)) if is_there && !is_recent => Log::EndedAt(end),
        (None, Some(end)) => Log::EndsAt(end),
        (None, None) if is_there => Log::Unknown("it has not reported where its log ends".to_owned()),
        (None, None) => Log::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{member, settled, status, three};
    use crate::world::Membership;

    fn unit(number: u32) -> UnitName {
        format!("etcd/{number}").parse().unwrap()
    }

    fn ends_at(term: u64, index: u64) -> Log {
        Log::EndsAt(LogEnd { term, index })
    }

    fn survey<const N: usize>(logs: [Log; N]) -> Survey {
        let logs: BTreeMap<UnitName, Log> = (0..).map(unit).zip(logs).collect();
        let silent = logs.iter().filter(|(_, log)| **log == Log::Silent);
        let gone = silent.map(|(unit, _)| unit.clone()).collect();
        Survey { logs, gone }
    }

    #[test]
    fn the_later_term_decides_then_the_index_then_the_number() {
        let none = BTreeSet::new();
        let best = |logs| survey(logs).best(&none).map(UnitName::number);
        assert_eq!(best([ends_at(3, 41), ends_at(4, 40), Log::Silent]), Some(1));
        assert_eq!(best([ends_at(3, 40), ends_at(3, 41), ends_at(3, 40)]), Some(1));
        assert_eq!(best([ends_at(3, 41), ends_at(3, 41), ends_at(2, 99)]), Some(0));
        assert_eq!(best([Log::Silent, Log::Unknown("x".into()), Log::Silent]), None);
        let given_up = BTreeSet::from([unit(1)]);
        let all = survey([ends_at(3, 41), ends_at(4, 40), Log::Unknown("no databag".into())]);
        assert_eq!(all.best(&given_up), Some(&unit(0)));
        assert_eq!(all.unknown(&given_up).collect::<Vec<_>>(), [(&unit(2), "no databag")]);
        assert_eq!(all.unknown(&[unit(2)].into()).count(), 0);
    }

    /// They may only be out of reach.
    #[test]
    fn silent_units_that_could_have_a_quorum_are_named() {
        let none = BTreeSet::new();
        let three = survey([ends_at(3, 41), Log::Silent, Log::Silent]);
        assert_eq!(three.possible_quorum(3, &none), [&unit(1), &unit(2)].into());
        assert!(three.possible_quorum(3, &[unit(2)].into()).is_empty(), "one of them is lost");
        assert!(three.possible_quorum(5, &none).is_empty(), "the others have been removed");
        assert!(survey([ends_at(3, 41), Log::Silent]).possible_quorum(2, &none).is_empty());
    }

    #[test]
    fn a_missing_answer_of_a_survivor_does_not_count_as_an_empty_log() {
        let mut peer = Peer::default();
        let answer = status(&member(1, false));
        let told = |log: Log| match log {
            Log::Unknown(why) => why,
            other => panic!("{other:?}"),
        };
        assert!(told(log(&peer, Some(&answer), true, true)).contains("has not reported"));
        assert!(told(log(&peer, None, true, false)).contains("has not reported"));
        assert_eq!(log(&peer, None, false, false), Log::Silent);
        peer.record.log = Some(LogEnd { term: 2, index: answer.raft_index });
        assert_eq!(log(&peer, Some(&answer), true, true), ends_at(2, answer.raft_index));
        peer.record.log = Some(LogEnd { term: 2, index: answer.raft_index - 1 });
        assert!(told(log(&peer, Some(&answer), true, true)).contains("out of date"));
        peer.record.sees_quorum = true;
        assert_eq!(log(&peer, None, false, false), Log::InUse);
        let alone = MemberStatus { raft_leader: None, ..answer.clone() };
        assert!(
            told(log(&peer, Some(&alone), true, true)).contains("out of date"),
            "it has lost its quorum since"
        );
        peer.unread = Some("permission denied".into());
        assert!(told(log(&peer, None, false, false)).contains("permission denied"));
    }

    /// It was reported during an earlier loss of the quorum. There was a quorum since, and then a power cut.
    #[test]
    fn a_log_that_was_reported_before_the_question_may_have_grown() {
        let heard = Heard { there: [unit(1)].into(), ..Heard::default() };
        let mut w = settled(0, &three());
        w.host.member.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
        w.peers.units.remove(&unit(2));
        w.peers.expected = Some([unit(0), unit(1)].into());
        let other = w.peers.units.get_mut(&unit(1)).unwrap();
        other.record.log = Some(LogEnd { term: 2, index: 9 });
        let none = BTreeSet::new();
        assert_eq!(Survey::of(&w, &heard).outdated(&none), Some(&unit(1)), "nobody was asked");
        w.peers.own.insert("log-inquiry".into(), "2".into());
        w.peers.units.get_mut(&unit(1)).unwrap().record.inquiry = Some(1);
        let survey = Survey::of(&w, &heard);
        assert_eq!((survey.outdated(&none), survey.best(&none)), (Some(&unit(1)), Some(&unit(0))));
        w.peers.units.get_mut(&unit(1)).unwrap().record.inquiry = Some(2);
        assert_eq!(Survey::of(&w, &heard).outdated(&none), None, "it has answered");
    }

    #[test]
    fn every_unit_that_may_have_data_is_asked_for_its_log() {
        let mut w = settled(0, &three());
        w.host.member.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
        for number in [1, 2] {
            w.peers.units.remove(&unit(number));
        }
        w.peers.units.insert(unit(1), Peer { unread: Some("permission denied".into()), ..Peer::default() });
        w.peers.units.insert(unit(7), Peer { unread: Some("it is gone".into()), ..Peer::default() });
        let survey = Survey::of(&w, &Heard::default());
        let unknown: Vec<u32> = survey.unknown(&BTreeSet::new()).map(|(unit, _)| unit.number()).collect();
        assert_eq!(unknown, [1, 2], "one is unreadable and one not visible; the third does not exist");
        assert_eq!(survey.best(&BTreeSet::new()), Some(&unit(0)));
    }

    #[test]
    fn a_departing_unit_may_have_the_most_recent_data() {
        let mut w = settled(0, &three());
        w.host.member.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
        let mut other = w.peers.units.remove(&unit(2)).unwrap();
        other.record.log = Some(LogEnd { term: 2, index: 20 });
        w.peers.units.clear();
        w.peers.departing.insert(unit(2), other);
        let best = |w: &World| Survey::of(w, &Heard::default()).best(&BTreeSet::new()).map(UnitName::number);
        assert_eq!(best(&w), Some(2));
        let old = etcd_charm_ports::etcd::ClusterId(0xd2);
        w.peers.cluster.replaced.insert(old);
        w.peers.departing.values_mut().for_each(|other| other.record.cluster = Some(old));
        assert_eq!(best(&w), Some(0), "its log is that of the cluster before a restore");
    }
}
