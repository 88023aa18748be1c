//! Sequences around a restore or a recovery of the quorum. Among all that can happen, either rarely gets to its
//! end; here they are asked for on purpose, and anything happens between their stages.

use proptest::prelude::*;

use super::{Op, explore, ops};

/// Enough stages and decisions for an action that nothing disturbs.
const STAGES: usize = 14;

/// What makes a disaster worse, or ends it at the wrong moment.
fn trouble() -> impl Strategy<Value = Vec<Op>> {
    let both = |op: fn(usize) -> Op| Just(vec![op(1), op(2)]);
    prop_oneof![
        12 => Just(vec![]),
        4 => Just(vec![Op::Write]),
        6 => ops().prop_map(|op| vec![op]),
        1 => both(Op::SwitchOn),
        1 => both(Op::Hurry),
        1 => both(Op::Hook),
    ]
}

/// The action on the first unit, with trouble between its stages.
fn carried_out(action: Op) -> impl Strategy<Value = Vec<Op>> {
    prop::collection::vec(trouble(), STAGES).prop_map(move |troubles| {
        let stages = troubles.into_iter().flat_map(|trouble| trouble.into_iter().chain([Op::Advance(0)]));
        [action].into_iter().chain(stages).chain([Op::Write]).collect()
    })
}

/// How the first unit loses its quorum.
fn losses() -> impl Strategy<Value = Vec<Op>> {
    let others = |op: fn(usize) -> Op| vec![op(1), op(2)];
    let behind = vec![Op::SwitchOff(0), Op::Write, Op::Write];
    prop_oneof![
        Just(others(Op::SwitchOff)),
        Just([others(Op::SlowDown), others(Op::SwitchOff)].concat()),
        Just([others(Op::SlowDown), others(Op::Reboot), others(Op::Hook)].concat()),
        Just([behind, others(Op::SwitchOff), vec![Op::SwitchOn(0)]].concat()),
    ]
}

fn disaster() -> impl Strategy<Value = Vec<Op>> {
    let restore = || carried_out(Op::Restore(0));
    prop_oneof![
        2 => restore(),
        1 => (losses(), restore()).prop_map(|(loss, restore)| [loss, restore].concat()),
        3 => (losses(), carried_out(Op::RecoverQuorum(0)))
            .prop_map(|(loss, recovery)| [loss, vec![Op::Hook(0)], recovery].concat()),
    ]
}

#[test]
fn one_history_serves_whatever_happens_during_a_disaster() {
    let units = prop_oneof![1 => 1..3usize, 5 => Just(3), 1 => Just(4)];
    let episode = (trouble(), disaster()).prop_map(|(before, disaster)| [before, disaster].concat());
    explore(60, units, prop::collection::vec(episode, 1..4).prop_map(|episodes| episodes.concat()));
}
