//! Every way in which up to five members can differ, followed by an operator who runs what is printed.

use etcd_charm_ports::etcd::{Alarm, AlarmKind, ClusterId, Hash};

use super::*;
use crate::decide::next;
use crate::rig::worlds::{CLUSTER, done, member, settled, three};
use crate::world::comparison::{Answer, Contents, Record};
use crate::world::restart_safety::why_not_restart;
use crate::world::{Health, OwnServer, Reading};

/// Each member's data as a number; `None` if it is down.
type Truth = [Option<u32>];

fn compare(truth: &Truth) -> Comparison {
    let answers = truth.iter().map(|data| {
        let hash = Hash { revision: 9, compacted: 3, hash: data.ok_or("unreachable")? };
        Ok(Answer { version: "3.5.16".parse().unwrap(), contents: Contents::Hashed(hash) })
    });
    Comparison((0..).map(|number| member(number, false)).zip(answers).collect())
}

/// Member 0 is the raft leader.
fn with_truth(settled: &World, truth: &Truth) -> World {
    let mut w = settled.clone();
    for (number, _) in (0..).zip(truth).filter(|(_, data)| data.is_none()) {
        w.etcd.health.insert(member(number, false).id, Health::Unhealthy("unreachable".into()));
    }
    if truth[w.unit.number() as usize].is_none() {
        w.etcd.own_server = OwnServer::Down;
    }
    w
}

#[test]
fn only_a_majority_gives_up_data_and_the_printed_commands_end_the_difference() {
    for count in 1..=5_u32 {
        let members = Vec::from_iter((0..count).map(|number| member(number, false)));
        let worlds = Vec::from_iter((0..count).map(|own| settled(own, &members)));
        for case in 0..4_u32.pow(count) {
            let mut truth = Vec::from_iter((0..count).map(|at| (case >> (2 * at) & 3).checked_sub(1)));
            let right =
                (0..3).find(|data| 2 * truth.iter().filter(|it| **it == Some(*data)).count() > truth.len());
            let comparison = compare(&truth);
            let is_same = right.is_some() && truth.iter().all(|data| *data == right);
            assert_eq!(comparison.verdict() == Verdict::Same, is_same, "{truth:?}");
            for (own, w) in worlds.iter().enumerate() {
                let w = with_truth(w, &truth);
                let is_right = right.is_some() && truth[own] == right;
                assert!(
                    plan(&w, &comparison, false).is_err() || (right.is_some() && !is_right),
                    "{truth:?} {own}"
                );
                let may_choose = !is_right && (right.is_some() || count == 2 || !truth.contains(&None));
                assert!(plan(&w, &comparison, true).is_err() || may_choose, "{truth:?} {own}");
            }
            if right.is_none() || truth[0].is_none() {
                continue;
            }
            for _ in 0..count {
                let Verdict::Diverged(found) = compare(&truth).verdict() else { break };
                let advice = Advice::from(reason(&worlds[0], &found));
                let [Remedy::ReplaceData(unit)] = advice.remedies() else { panic!("{advice}") };
                let own = worlds.iter().position(|w| w.unit.to_string() == *unit).unwrap();
                let steps = plan(&with_truth(&worlds[own], &truth), &compare(&truth), false).unwrap();
                let sources = match &steps[0] {
                    Step::MoveLeadership { candidates } => candidates.clone(),
                    _ => vec![members[0].id],
                };
                for (member, data) in members.iter().zip(&truth) {
                    assert!(!sources.contains(&member.id) || *data == right, "{truth:?} {own}");
                }
                truth[own] = right;
            }
            assert!(truth.iter().all(|data| data.is_none() || *data == right), "{case} ends as {truth:?}");
        }
    }
}

#[test]
fn the_advised_order_gives_the_chosen_data_a_majority() {
    const CHOSEN: Option<u32> = Some(0);
    let members = Vec::from_iter((0..5).map(|number| member(number, false)));
    for others in [&[1, 2][..], &[0, 1, 1], &[2, 1, 1], &[1, 1, 2, 2], &[0, 1, 2, 2], &[1, 2, 3, 3]] {
        let mut truth = Vec::from_iter(others.iter().copied().map(Some).chain([CHOSEN]));
        while compare(&truth).agreed().is_none() {
            let group_size = |at: &usize| truth.iter().filter(|data| **data == truth[*at]).count();
            let own = (0..truth.len()).filter(|at| truth[*at] != CHOSEN).max_by_key(group_size).unwrap();
            let w = settled(own.try_into().unwrap(), &members[..truth.len()]);
            let refusal = plan(&w, &compare(&truth), false).unwrap_err().to_string();
            assert_eq!(refusal.contains("the largest group"), truth.len() > 2, "{refusal}");
            assert!(plan(&w, &compare(&truth), true).is_ok(), "{truth:?}");
            truth.remove(own);
        }
        assert_eq!(compare(&truth).agreed().map(|agreed| agreed.hash), CHOSEN, "{others:?}");
    }
}

#[test]
fn another_compaction_or_version_accuses_nobody() {
    let changes: [fn(&mut Answer); 2] = [
        |answer| answer.version = "3.6.16".parse().unwrap(),
        |answer| answer.contents = Contents::Hashed(Hash { revision: 9, compacted: 8, hash: 2 }),
    ];
    for change in changes {
        let mut comparison = compare(&[Some(1), Some(1), Some(2)]);
        change(comparison.0[2].1.as_mut().unwrap());
        assert!(matches!(comparison.verdict(), Verdict::Unknown(_)));
        assert!(plan(&settled(2, &three()), &comparison, false).is_err());
    }
}

#[test]
fn a_finding_blocks_every_unit_until_its_member_or_its_cluster_is_replaced() {
    let divergence = Divergence::Odd([three()[2].id].into());
    let record = serde_json::to_vec(&Record { cluster: CLUSTER, divergence }).unwrap();
    let mut w = settled(0, &three());
    w.etcd.divergence = Divergence::standing(&record, CLUSTER, &three());
    let told =
        "blocked The data of etcd/2 differs from the majority's: juju run etcd/2 replace-data --wait=30m";
    assert_eq!(done(next(&w)).to_string(), told);
    assert!(why_not_restart(&w).is_some());
    assert!(crate::decide::members::pause_plan::pause(&w, false).is_err());
    assert_eq!(Divergence::standing(&record, CLUSTER, &three()[..2]), None);
    assert_eq!(Divergence::standing(&record, ClusterId(7), &three()), None);
    w.etcd.divergence = Some(Divergence::Odd([three()[0].id].into()));
    assert_eq!(next(&w), Next::Do(Step::MoveLeadership { candidates: vec![three()[1].id, three()[2].id] }));
}

/// After a recovery of the quorum on a diverged member, its record stands again as soon as a learner is added.
#[test]
fn the_members_are_compared_again_if_a_finding_names_every_voter() {
    let mut w = settled(0, &[member(0, false), member(1, true)]);
    w.etcd.divergence = Some(Divergence::Odd([member(0, false).id].into()));
    assert_eq!(next(&w), Next::Do(Step::CompareMembers));
}

#[test]
fn a_departure_under_an_alarm_compares_the_members_once() {
    let mut w = settled(0, &three());
    w.etcd.alarms = Reading::Known(vec![Alarm { member: None, kind: AlarmKind::Corrupt }]);
    assert!(Planned::Leave.needs_comparison(&w));
    w.attempts.finding = Some(Divergence::Odd([three()[1].id].into()));
    w.recall_finding();
    assert!(w.is_diverged(three()[1].id));
    assert!(!Planned::Leave.needs_comparison(&w));
}
