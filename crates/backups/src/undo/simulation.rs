//! Plants one mistake in a generated history of a busy cluster, lets an operator paste the commands that the actions
//! print, and has the [`oracle`] compare the keys and the printed counts with the truth. There is no I/O.
//!
//! `UNDO_SEEDS` says how many seeds are run, and `PROPTEST_RNG_SEED` which. `UNDO_SEED` repeats a single one and prints
//! what the operator sees.

mod actions;
mod cluster;
mod defects;
mod etcd;
mod examples;
mod large;
mod late_unit;
mod operator;
mod oracle;
mod printed;
mod scenes;
pub(super) mod values;

use std::collections::BTreeMap;

use crate::simulation::{first_seed, number};
use oracle::Outcome;

const USUAL_SEEDS: u64 = 150;
/// The promised shares are judged only with so many seeds. With fewer, chance alone could miss them.
const SEEDS_FOR_SHARES: u64 = 5000;

/// How some mistakes have ended.
#[derive(Debug, Default)]
struct Score {
    exact: u64,
    warned: u64,
    wrong: u64,
}

impl Score {
    /// Whether fewer than this share were exact.
    fn falls_short_of(&self, share: f64) -> bool {
        (self.exact as f64) < (self.exact + self.warned) as f64 * share
    }
}

#[test]
fn the_printed_commands_undo_a_mistake_or_say_what_differs() {
    let first = first_seed();
    let shown = number("UNDO_SEED");
    let count = number("UNDO_SEEDS").unwrap_or(USUAL_SEEDS);
    let mut finished = Score::default();
    let mut under_way = Score::default();
    let mut with_edits = Score::default();
    let mut shapes = Score::default();
    let mut lies = BTreeMap::<_, Vec<String>>::new();
    for seed in shown.map_or(first..first + count, |seed| seed..seed + 1) {
        let mut scene = scenes::stage(seed);
        let score = if scene.has_shape {
            &mut shapes
        } else if scene.cluster.has_erred_by_edit() {
            &mut with_edits
        } else if scene.cluster.is_mistake_under_way() {
            &mut under_way
        } else {
            &mut finished
        };
        match operator::undo(&mut scene, shown.is_some(), None) {
            Ok(Outcome::Exact) => score.exact += 1,
            Ok(Outcome::Warned) => score.warned += 1,
            Err(lie) => {
                score.wrong += 1;
                lies.entry(lie.kind)
                    .or_default()
                    .push(format!("UNDO_SEED={seed} ({}): {}", scene.name, lie.what));
            }
        }
    }
    println!(
        "finished: {finished:?}\nunder way: {under_way:?}\nwith edits: {with_edits:?}\nshapes: {shapes:?}"
    );
    for (kind, all) in &lies {
        println!("{kind:?}, {} times:\n  {}", all.len(), all[..all.len().min(8)].join("\n  "));
    }
    assert!(lies.is_empty());
    if shown.is_none() && count >= SEEDS_FOR_SHARES {
        assert!(!finished.falls_short_of(0.9), "under 9 in 10 finished deletions have come back exactly");
        assert!(
            !shapes.falls_short_of(0.9),
            "under 9 in 10 deletions of unusual keys have come back exactly"
        );
        assert!(!with_edits.falls_short_of(0.8), "under 8 in 10 mistakes with edits were undone exactly");
        assert!(!under_way.falls_short_of(0.5), "most mistakes under way are only warned of");
    }
}

#[test]
fn the_operator_does_not_take_a_later_deletion_of_the_same_key_for_the_mistake() {
    for seed in [743_473_004_347, 743_473_004_878] {
        operator::undo(&mut scenes::stage(seed), false, None).unwrap();
    }
}

#[test]
fn a_burst_that_was_undone_together_with_the_edits_beside_it_is_not_offered_again() {
    operator::undo(&mut scenes::stage(930_182_000_424), false, None).unwrap();
}
