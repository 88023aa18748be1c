//! Faults of networks, machines and disks while a client writes. Scenarios that take minutes are in `long`,
//! which only `make faults` runs.

use crate::PRESENT;
use crate::sim::{Model, Writer, wait_until};

mod long;

/// An election, and the time that clients take to switch to another member.
const GAP_MS: u64 = 8000;

/// A cluster, and a client's unit with credentials for it.
fn cluster(units: u32) -> Model {
    let model = Model::with_cluster(PRESENT, units);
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
    assert!(told.contains(" reports a quorum, from which this unit is only cut off"), "{told}");
}

#[test]
fn the_raft_leader_is_cut_off_for_longer_than_an_election() {
    the_raft_leader_is_cut_off(&[], no_second_cluster_is_made);
}

/// It receives from the others, but none of them receives from it.
#[test]
fn the_raft_leader_receives_but_cannot_send() {
    the_raft_leader_is_cut_off(&["--one-way"], |_, _| ());
}

#[test]
fn all_machines_lose_their_power_under_a_writer() {
    let model = cluster(3);
    let units = model.units("etcd");
    let writer = Writer::start(&model, "consumer/0");
    model.kill_machines(&units);
    model.start_machines(&units).settle(3);
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

#[test]
fn the_raft_leaders_machine_dies_during_a_rolling_restart() {
    let model = cluster(3);
    let units = model.units("etcd");
    let before: Vec<String> = units.iter().map(|unit| model.server_pid(unit)).collect();
    let leader = model.raft_leader(&units);
    let writer = Writer::start(&model, "consumer/0");
    model.configure("heartbeat_interval=150");
    wait_until("the first restart", || {
        units.iter().zip(&before).any(|(unit, before)| model.server_pid(unit) != *before)
    });
    model.kill_machines([&leader]);
    the_others_take_a_write(&model, &leader);
    model.start_machines([&leader]).settle(3);
    model.check_all().settle(3);
    for unit in &units {
        let left =
            model.shell(unit, "ls /var/lib/etcd-charm; grep ^heartbeat /var/snap/etcd/common/etcd.conf.yml");
        assert!(left.contains("heartbeat-interval: 150") && !left.contains("restart-due"), "{unit}: {left}");
    }
    writer.stop(GAP_MS);
    model.assert_one_cluster();
}

/// Makes the database grow, then counts the server's restarts. Small writes fit into space that etcd already has.
const GROW: &str = ". /etc/profile.d/etcd.sh; head -c 700000 /dev/zero | tr '\\0' x | \
    etcdctl --command-timeout=1s put big >/dev/null 2>&1; systemctl show -p NRestarts --value snap.etcd.etcd";

/// Fills the disks of these units until a server keeps exiting, then waits until all members are healthy again.
fn disks_are_full(model: &Model, full: &[String]) {
    for unit in full {
        model.run(&["lab", "fill-disk", unit]);
    }
    wait_until("a server to exit twice", || {
        full.iter().any(|unit| model.shell(unit, GROW).trim().parse::<u32>().unwrap() >= 2)
    });
    for unit in full {
        model.run(&["lab", "free-disk", unit]);
    }
    // systemd starts the servers by itself; the next regular check reports it.
    wait_until("all members", || {
        model.check_all();
        model.units("etcd").iter().all(|unit| model.shown(unit) == "active Healthy with 3 known peers")
    });
    model.settle(3);
}

#[test]
fn the_disk_of_one_member_is_full_for_a_while() {
    let model = cluster(3);
    let leader = model.raft_leader(&model.units("etcd"));
    let writer = Writer::start(&model, "consumer/0");
    disks_are_full(&model, &[leader]);
    writer.stop(GAP_MS);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

#[test]
fn the_disks_of_all_members_are_full_for_a_while() {
    let model = cluster(3);
    let writer = Writer::start(&model, "consumer/0");
    disks_are_full(&model, &model.units("etcd"));
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

/// What only the leader can do waits until it is able to, and delays nobody.
#[test]
fn a_unit_becomes_jujus_leader_before_it_has_joined() {
    let model = cluster(1);
    let writer = Writer::start(&model, "consumer/0");
    model.add_units(2);
    model.make_leader("etcd/2").settle(3);
    assert_eq!(model.leader(), "etcd/2");
    writer.stop(GAP_MS);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

const QUOTA: &str = "quota_backend_bytes=16777216";
/// Writes one large value repeatedly until the database accepts no more.
const FILL: &str = ". /etc/profile.d/etcd.sh; head -c 700000 /dev/zero | tr '\\0' x > /tmp/value; n=0; \
    until etcdctl put big < /tmp/value 2>&1 | grep -q 'database space exceeded'; do \
        n=$((n+1)); [ $n -lt 200 ] || exit 1; \
    done";

#[test]
fn a_database_that_is_full_everywhere_is_maintained_under_a_writer() {
    let model = cluster(3);
    model.configure(QUOTA).settle(3);
    let writer = Writer::start(&model, "consumer/0");
    model.harm("etcd/0", FILL);
    model.check_all();
    for unit in model.units("etcd") {
        let told = model.shown(&unit);
        assert!(told.starts_with("blocked NOSPACE alarm: the database is full "), "{unit}: {told}");
    }
    model.run_action("etcd/1", &["maintain"]);
    model.check_all().settle(3);
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}
