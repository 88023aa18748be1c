//! Members that respond, but do not keep up.

use std::time::Duration;

use crate::PRESENT;
use crate::faults::{GAP_MS, cluster};
use crate::incidents::assert_as_documented;
use crate::sim::{Bucket, Model, Writer, wait_until, wait_within};

const LAGGING: &str = "is not serving reads (slow disk or network)";

/// If it hangs in a write to the log, its server still reports its status, with a raft leader. In a write to the
/// database, as under load, it answers nothing.
#[test]
fn the_disk_of_one_member_hangs() {
    let model = Model::new(PRESENT.without_waking());
    model.deploy_etcd_with(3, &["--config", "certificate_authority=internal", "--storage", "data=loop,1G"]);
    model.settle(3);
    model.make_consumer("consumer");
    model.wait_all_idle();
    let mut units = model.units("etcd");
    let leader = model.raft_leader(&units);
    units.retain(|unit| *unit != leader);
    // It thaws by itself too: a model with a frozen file system could not be removed.
    let freeze =
        "fsfreeze -f /media/etcd && touch /tmp/frozen; within 'test -e /tmp/thaw'; fsfreeze -u /media/etcd";
    let mut frozen = model.watch(&units[0], freeze);
    wait_until("a frozen disk", || model.shell(&units[0], "ls /tmp").contains("frozen"));
    let writer = Writer::start(&model, "consumer/0");
    let answers = units.iter().map(|unit| model.action(unit, &["health"])).collect::<Vec<_>>();
    assert_as_documented(&model, &units[1], "A lagging member");
    model.shell(&units[0], "touch /tmp/thaw");
    assert!(frozen.wait().unwrap().success());
    for (results, failure) in answers {
        assert_eq!(results["members"][units[0].replace('/', "")]["health"], LAGGING);
        assert!(failure.unwrap().contains(&format!("check the disk and the network of {}", units[0])));
    }
    units.iter().for_each(|unit| drop(model.run_action(unit, &["health"])));
    writer.stop(GAP_MS);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

/// Limits what the other members send to this unit's member, and writes more than it can receive in ten minutes.
/// Only the raft streams are limited. The rate must keep them from timing out, because etcd would then send the entries
/// over new connections.
fn make_lag(model: &Model, unit: &str, others: &[String]) {
    let status = model.status();
    let address = status["applications"]["etcd"]["units"][unit]["public-address"].as_str().unwrap();
    let throttle = format!(
        "tc qdisc add dev eth0 root handle 1: htb && tc class add dev eth0 parent 1: classid 1:1 htb rate 2mbit && \
         tc filter add dev eth0 parent 1: protocol ip u32 match ip dst {address} match ip sport 2380 0xffff flowid 1:1"
    );
    for other in others {
        model.harm(other, &throttle);
    }
    let write = ". /etc/profile.d/etcd.sh; head -c 500000 /dev/zero | tr '\\0' x > /tmp/value; \
        for _ in $(seq 300); do etcdctl put big < /tmp/value > /dev/null; done";
    model.shell(&others[0], write);
    let read = model.attempt(&["ssh", unit, ". /etc/profile.d/etcd.sh; etcdctl get none"]);
    assert!(!read.status.success(), "{unit} has kept up with the writes");
}

fn last_restorable_revision(model: &Model, unit: &str) -> Option<u64> {
    let listed = model.await_backups(unit, "restorable");
    let ends =
        listed.split("restorable revisions").skip(1).filter_map(|range| range.split_whitespace().nth(2));
    ends.filter_map(|end| end.trim_end_matches(|c: char| !c.is_ascii_digit()).parse().ok()).max()
}

#[test]
fn one_member_lags_by_minutes() {
    let model = cluster(3);
    model.make_bucket(Bucket::MinioOnTrack2, None);
    model.await_backups("etcd/0", "drill passed");
    model.wait_all_idle();
    let mut others = model.units("etcd");
    // The raft leader's unit has begun the change log, and keeps it after the transfer.
    let lagging = model.raft_leader(&others);
    others.retain(|unit| *unit != lagging);
    let successor = others[0].replace('/', "");
    model.etcdctl(&lagging, &format!("move-leader $(etcdctl member list | grep {successor}, | cut -d, -f1)"));
    make_lag(&model, &lagging, &others);

    let revision = model.etcdctl(&others[0], "put marker yes -w fields | sed -n 's/^.Revision. : //p'");
    let revision: u64 = revision.trim().parse().unwrap();
    wait_within("another unit to take over the change log", Duration::from_secs(120), || {
        last_restorable_revision(&model, &others[0]) >= Some(revision)
    });
    model.check_all().wait_all_blocked(LAGGING);

    let pid = model.server_pid(&others[1]);
    let refusal = model.failing_action(&others[1], &["restart"]);
    assert!(refusal.starts_with("etcd was not restarted: ") && refusal.contains(LAGGING), "{refusal}");
    assert_eq!(model.server_pid(&others[1]), pid);

    model.remove_units(&[&lagging], 2);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

#[test]
fn a_removal_waits_for_a_lagging_member() {
    let model = Model::with_quick_retries(PRESENT.without_waking());
    model.make_cluster(3);
    let mut others = model.units("etcd");
    let leader = model.raft_leader(&others);
    let lagging = others.remove(others.iter().position(|unit| *unit != leader).unwrap());
    make_lag(&model, &lagging, &others);

    model.run(&["remove-unit", &leader, "--no-prompt"]);
    wait_until("the unit to refuse to leave", || model.log().contains("cannot leave yet"));
    let staying = others.iter().find(|unit| **unit != leader).unwrap();
    assert_eq!(model.member_ids(staying).len(), 3);
    model.etcdctl(staying, "put meanwhile yes");

    for unit in &others {
        model.shell(unit, "tc qdisc del dev eth0 root");
    }
    wait_until("the unit to leave", || model.units("etcd").len() == 2);
    model.check_all().settle(2);
    model.assert_one_cluster();
    model.assert_hooks_only_refused_to_leave();
}
