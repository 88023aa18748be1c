//! Faults of networks, machines and disks while a client writes. Most scenarios are in `long`,
//! which only `make faults` runs.

use crate::PRESENT;
use crate::sim::{Kind, Model, Writer};

mod long;

/// An election, and the time that clients take to switch to another member.
const GAP_MS: u64 = 8000;

/// A cluster in which no woken run disturbs a staged fault.
fn cluster(units: u32) -> Model {
    cluster_of(PRESENT.without_waking(), units)
}

/// A cluster, and a client's unit with credentials for it.
fn cluster_of(kind: Kind, units: u32) -> Model {
    let model = Model::with_cluster(kind, units);
    model.make_consumer("consumer");
    model.wait_all_idle();
    model
}

/// Waits until the other members have a raft leader among themselves.
fn the_others_take_a_write(model: &Model, lost: &str) {
    let other = model.units("etcd").into_iter().find(|unit| unit != lost).unwrap();
    model.etcdctl(&other, &format!("put without {lost}"));
}

/// The raft leader's unit loses its network in the given way and gets it back.
fn the_raft_leader_is_cut_off(how: &[&str], meanwhile: impl FnOnce(&Model, &str)) {
    let model = cluster(3);
    let leader = model.raft_leader(&model.units("etcd"));
    let writer = Writer::start(&model, "consumer/0");
    model.run(&[&["lab", "cut", &leader], how].concat());
    the_others_take_a_write(&model, &leader);
    meanwhile(&model, &leader);
    model.run(&["lab", "heal", &leader]);
    model.check_all().settle(3);
    writer.stop(GAP_MS);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

/// The others have a quorum and take writes. Juju still reaches all units.
fn no_second_cluster_is_made(model: &Model, leader: &str) {
    let refused = |words: &[&str]| {
        let told = model.failing_action(leader, &[&["recover-quorum", "confirm=true"], words].concat());
        assert!(told.starts_with("nothing was changed: "), "{told}");
        told
    };
    refused(&[]);
    // They report their quorum as soon as this unit reports that it has none.
    model.wait_idle("etcd");
    let units = model.units("etcd");
    let others: Vec<&str> = units.iter().map(String::as_str).filter(|unit| *unit != leader).collect();
    let told = refused(&[&format!("without={}", others.join(","))]);
    assert!(told.contains(" reports a quorum, and this unit is only cut off from it"), "{told}");
}

#[test]
fn the_raft_leader_is_cut_off_for_longer_than_an_election() {
    the_raft_leader_is_cut_off(&[], no_second_cluster_is_made);
}

#[test]
fn all_machines_lose_their_power_under_a_writer() {
    let model = cluster_of(PRESENT, 3);
    let units = model.units("etcd");
    let writer = Writer::start(&model, "consumer/0");
    model.kill_machines(&units);
    model.start_machines(&units).settle(3);
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}
