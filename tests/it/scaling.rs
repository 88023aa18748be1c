//! Growing and shrinking while a client writes.

use std::collections::{BTreeMap, BTreeSet};

use crate::on_kinds;
use crate::sim::{Kind, Model, Writer};

/// The longest interruption that a client may see.
const GAP_MS: u64 = 2000;

/// Units leave one after the other and two at once; twice the raft leader's unit is among them.
fn a_cluster_scales_between_one_three_and_five_units(kind: Kind) {
    let model = Model::with_cluster(kind, 3);
    let writer = Writer::deploy(&model);
    model.add_units(2).settle(5);
    for (unit, remaining) in [("etcd/0", 4), ("etcd/3", 3)] {
        model.remove_units(&[unit], remaining);
    }
    let (first_leader, others) = raft_leader_and_others(&model);
    model.remove_units(&[&first_leader, &others[0]], 1);
    assert_eq!(model.units("etcd"), others[1..]);
    model.add_units(2).settle(3);
    let (leader, others) = raft_leader_and_others(&model);
    model.remove_units(&[&leader], 2);
    model.remove_units(&[&others[0]], 1);
    assert!(model.has_handed_over(&[first_leader, leader]), "the raft leaders left without handing over");
    writer.stop(GAP_MS);
    nothing_contradictory_was_ever_told(&model);
    model.assert_no_hook_failed();
}

/// The consumer logs every complete set that any unit has published. Endpoints appear and disappear, each
/// unit's in its own hook; everything else must have been the same on every unit at all times. The client
/// certificate is the shared one until the application has its own, which is the same on all units, and no
/// unit returns to the shared one.
fn nothing_contradictory_was_ever_told(model: &Model) {
    let diary = model.shell("consumer/0", "cat /var/lib/consumer/seen.jsonl");
    let told: Vec<serde_json::Value> =
        diary.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(told.len() >= 9, "the consumer saw only {} changes, though five units joined", told.len());
    for set in &told {
        for key in ["client_ca", "version"] {
            assert_eq!(set[key], told[0][key], "{key} of {}", set["unit"]);
        }
        let endpoints: Vec<&str> = set["connection_string"].as_str().unwrap().split(',').collect();
        assert!(endpoints.is_sorted() && !endpoints.contains(&""), "{endpoints:?}");
    }
    let pair = |set: &serde_json::Value| format!("{}{}", set["client_cert"], set["client_key"]);
    let mut from_each: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for set in &told {
        from_each.entry(set["unit"].to_string()).or_default().push(pair(set));
    }
    for (unit, pairs) in &mut from_each {
        pairs.dedup();
        assert!(pairs.len() <= 2, "{unit} changed it more than once");
    }
    assert!(told.iter().map(pair).collect::<BTreeSet<_>>().len() <= 2, "units publish different values");
}

fn raft_leader_and_others(model: &Model) -> (String, Vec<String>) {
    let mut units = model.units("etcd");
    let leader = model.raft_leader(&units);
    units.retain(|unit| *unit != leader);
    (leader, units)
}

mod long {
    use super::*;

    on_kinds!(a_cluster_scales_between_one_three_and_five_units: NEXT; ALL; full: PRESENT);
}
