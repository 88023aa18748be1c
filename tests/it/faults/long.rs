//! The faults that only `make faults` runs.

mod disks;
mod power;
mod slow_members;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::{GAP_MS, cluster, cluster_of, the_others_take_a_write, the_raft_leader_is_cut_off};
use crate::PRESENT;
use crate::certificates::{SIGNERS_CLIENTS, assert_identities_stay, in_use, pids};
use crate::quorum::log_end;
use crate::sim::{Model, SERVER_PID, Writer, wait_until, wait_within};

/// How long each fault of a series lasts: much longer than an election takes.
const FAULT: Duration = Duration::from_secs(8);

const CLOCK: &str = include_str!("clock.py");
const SLOW_LINK: &str = include_str!("slow_link.py");

/// Sets the clock of a unit's server, until that is restarted.
fn set_clock(model: &Model, unit: &str, ahead_s: i64) {
    model.harm(unit, &format!("python3 - {SERVER_PID} {ahead_s} <<'END'\n{CLOCK}\nEND"));
    let asked = "at=$(curl -s -D - -o /dev/null http://127.0.0.1:2381/health | tr -d '\\r' | sed -n 's/^Date: //p'); \
                 echo $(($(date -d \"$at\" +%s) - $(date +%s)))";
    let is: i64 = model.shell(unit, asked).trim().parse().unwrap();
    assert!(is.abs_diff(ahead_s) <= 5, "etcd's clock is {is} s ahead, not {ahead_s}");
}

/// An hour ahead, and then an hour behind. The members check each other's certificates against their own
/// clocks. The internal CA backdates its certificates by an hour for this case.
#[test]
fn the_clock_of_the_raft_leader_is_an_hour_wrong() {
    let model = Model::new(PRESENT.without_waking());
    model.deploy_etcd_with(3, &["--config", "certificate_authority=internal"]);
    model.settle(3);
    model.make_consumer("consumer");
    let units = model.units("etcd");
    let leader = model.raft_leader(&units);
    let other = units.iter().find(|unit| **unit != leader).unwrap();
    let writer = Writer::start(&model, "consumer/0");
    for ahead_s in [3600, -3600, 0] {
        set_clock(&model, &leader, ahead_s);
        // After its restart it connects to all members again.
        model.harm(other, "systemctl restart snap.etcd.etcd");
        model.check_all().settle(3);
    }
    writer.stop(GAP_MS);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

/// The authority never renews anything by itself. Half-way, the unit that has requested the client pairs is
/// replaced, and its successor joins when the authority's own shared pair has expired.
#[test]
fn the_cluster_outlives_three_lifetimes_of_its_certificates() {
    const LIFE: Duration = Duration::from_secs(150);
    let model = Model::with_quick_retries(PRESENT);
    model.deploy_easyrsa();
    model.run(&["config", "easyrsa", "signer=builtin", &format!("lifetime_s={}", LIFE.as_secs())]);
    model.run(&["model-config", "update-status-hook-interval=10s"]);
    model.deploy_etcd_with(3, SIGNERS_CLIENTS);
    model.integrate("etcd", "easyrsa").settle(3);
    let writer = Writer::deploy(&model);
    let (began, mut identities) = (Instant::now(), BTreeSet::new());
    model.assert_known_by_their_own(&["consumer"]);
    for (half, end) in [LIFE * 3 / 2, LIFE * 3].into_iter().enumerate() {
        if half == 1 {
            model.remove_units(&["etcd/0"], 2);
            model.add_units(1).settle(3);
        }
        let (started, before) = (pids(&model), in_use(&model, &["consumer"]));
        while began.elapsed() < end {
            identities.insert(model.identity("consumer/0"));
            std::thread::sleep(Duration::from_secs(2));
        }
        let after = in_use(&model, &["consumer"]);
        assert!(before.iter().all(|one| !after.contains(one)), "{before:?} {after:?}");
        assert_eq!(pids(&model), started, "a renewal needs no restart");
    }
    writer.stop(GAP_MS);
    model.run(&["model-config", "update-status-hook-interval=5m"]);
    model.wait_all_idle();
    model.settle(3);
    // What the removed unit published last has been renewed since.
    model.shell("consumer/0", r#"sed -i '\,"etcd/0",d' /var/lib/consumer/seen.jsonl"#);
    assert_identities_stay(&model, &["consumer"]);
    assert_eq!(identities.len(), 1, "{identities:?}");
    model.assert_no_hook_failed();
}

/// Delays what a unit sends by 100 ms, and drops 5 % of it.
fn slow_down(model: &Model, unit: &str) {
    let slowed = model.attempt(&["lab", "slow", unit, "--delay", "100ms", "--loss", "5"]);
    if String::from_utf8_lossy(&slowed.stderr).contains("has no netem") {
        model.shell(unit, "test -e /dev/net/tun || { mkdir -p /dev/net; mknod /dev/net/tun c 10 200; }");
        model.harm(unit, &format!("python3 - 100 5 <<'END'\n{SLOW_LINK}\nEND"));
    }
}

/// How long the second unit takes to open a connection to the first, in seconds.
fn round_trip_s(model: &Model) -> f64 {
    let address = model.shell("etcd/0", "hostname -I");
    let connect = format!("curl -s -o /dev/null -w %{{time_connect}} {}:2379 || true", address.trim());
    model.shell("etcd/1", &connect).parse().unwrap()
}

/// 100 ms each way and 5 % loss, for longer than anything waits, with many restarts.
#[test]
fn all_links_are_slow_and_lossy() {
    let model = cluster(3);
    let units = model.units("etcd");
    let writer = Writer::start(&model, "consumer/0");
    for unit in &units {
        slow_down(&model, unit);
    }
    // The advice of etcd's own documentation for such links.
    model.run(&["config", "etcd", "heartbeat_interval=300", "election_timeout=3000"]);
    model.settle(3);
    model.add_units(1).settle(4);
    assert!(round_trip_s(&model) >= 0.2);
    writer.wait_for(writer.acknowledged() + 20);
    for unit in &units {
        model.run(&["lab", "heal", unit]);
        model.shell(unit, "test ! -e /sys/class/net/slow || ip link delete slow");
    }
    model.settle(4);
    writer.pause().verify();
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}

/// Slow, because hooks wait for servers that do not answer.
fn both_sides_tell(model: &Model, leader: &str) {
    model.check_all();
    for unit in model.units("etcd") {
        let told = model.shown(&unit);
        if unit == leader {
            assert!(told.starts_with("blocked ") && told.contains("no quorum"), "{unit}: {told}");
        } else {
            let is_told = told.contains("UnHealthy with 3 known peers") && told.contains("unreachable");
            assert!(is_told, "{unit}: {told}");
        }
    }
}

#[test]
fn a_network_cut_is_reported_on_both_sides() {
    the_raft_leader_is_cut_off(&[], both_sides_tell);
}

#[test]
fn a_one_way_cut_is_reported_on_both_sides() {
    the_raft_leader_is_cut_off(&["--one-way"], both_sides_tell);
}

/// Freezes the next server as soon as it starts, for longer than a hook waits for it, as if its disk were
/// very slow.
fn freeze_script() -> String {
    format!(
        r#"server() {{ echo {SERVER_PID}; }}; old=$(server); touch /run/watching
        within 'new=$(server) && [ -n "$new" ] && [ "$new" != "$old" ]' &&
            kill -STOP $new && sleep 70 && kill -CONT $new"#
    )
}

#[test]
fn the_only_member_hangs_for_70_s_at_its_start_and_is_restarted_only_once() {
    let model = cluster(1);
    let writer = Writer::start(&model, "consumer/0");
    let mut freezer = model.watch("etcd/0", &freeze_script());
    assert!(model.watch("etcd/0", "within 'test -e /run/watching'").wait().unwrap().success());
    model.configure("heartbeat_interval=150");
    assert!(freezer.wait().unwrap().success());
    let pid = model.server_pid("etcd/0");
    model.wait_idle("etcd");
    model.check_all().settle(1);
    assert_eq!(model.server_pid("etcd/0"), pid);
    writer.pause().verify();
    model.assert_no_hook_failed();
}

/// From now on a server starts only once `/run/go` exists; `/run/held` shows that it waits.
const HOLD_STARTS: &str = r#"echo 'touch /run/held; until [ -e /run/go ]; do sleep 0.2; done' >/run/hold
    printf '[Service]\nTimeoutStartSec=200\nExecStartPre=/bin/sh /run/hold\n' \
        >/etc/systemd/system/snap.etcd.etcd.service.d/zz-hold.conf && systemctl daemon-reload"#;

#[test]
fn a_rolling_restart_goes_on_at_once_after_a_very_slow_member() {
    let model = cluster(3);
    let writer = Writer::start(&model, "consumer/0");
    let units = model.units("etcd");
    units.iter().for_each(|unit| drop(model.shell(unit, HOLD_STARTS)));
    model.configure("heartbeat_interval=150");
    let is_held = |unit: &String| model.attempt(&["ssh", unit, "test -e /run/held"]).status.success();
    wait_until("the first restart", || units.iter().any(is_held));
    for other in units.iter().filter(|unit| !is_held(unit)) {
        model.wait_idle(other);
    }
    units.iter().for_each(|unit| drop(model.shell(unit, "touch /run/go")));
    // The next `update-status` is minutes away.
    wait_within("the other restarts", Duration::from_secs(60), || units.iter().all(is_held));
    model.settle(3);
    writer.pause().verify();
    model.assert_no_hook_failed();
}

const RECOVER: [&str; 2] = ["recover-quorum", "confirm=true"];

/// Names the units that are lost for good.
fn recover_without(model: &Model, unit: &str, lost: &[&str]) {
    model.run_action(unit, &[&RECOVER[..], &[&format!("without={}", lost.join(","))]].concat());
}

/// The survivor whose log ends last becomes the cluster; the other one is rejected before and after that.
fn the_best_survivor_recovers(model: &Model, survivors: [&str; 2], lost: &[&str]) {
    // Each one reports where its log ends; the second one knows both.
    let [_, (results, failure)] = survivors.map(|unit| {
        let outcome = model.action(unit, &["recover-quorum"]);
        // Juju shows the report to the other unit only from that unit's relation hook on.
        model.wait_idle("etcd");
        outcome
    });
    assert!(failure.is_some(), "{results}");
    let [first, second] = survivors.map(|unit| log_end(&results, &unit.replace('/', "")));
    let (best, other) =
        if second > first { (survivors[1], survivors[0]) } else { (survivors[0], survivors[1]) };
    let told = model.action(other, &RECOVER).1.expect("the wrong one was recovered");
    assert!(
        told.contains(&format!("run recover-quorum on {best} instead")),
        "{other} of {survivors:?}: {told}"
    );
    recover_without(model, best, lost);
    // An impatient operator, and then the other survivor once more.
    for unit in [best, other] {
        let (results, failure) = model.action(unit, &RECOVER);
        assert!(failure.is_some(), "{unit} was recovered although there was a quorum again: {results}");
    }
}

/// Three of five are lost, the quorum is rebuilt, and the lost members return with their old data; then the
/// same with others.
#[test]
fn three_of_five_are_lost_and_come_back_twice() {
    let model = cluster(5);
    for (lost, survivors) in [
        (["etcd/2", "etcd/3", "etcd/4"], ["etcd/0", "etcd/1"]),
        (["etcd/0", "etcd/1", "etcd/2"], ["etcd/3", "etcd/4"]),
    ] {
        let written = Writer::start(&model, "consumer/0").pause_after(|| model.kill_machines(lost));
        the_best_survivor_recovers(&model, survivors, &lost);
        for unit in survivors {
            model.check(unit);
        }
        written.verify();
        model.start_machines(lost).settle(5);
        written.verify();
        model.assert_one_cluster();
    }
    model.assert_no_hook_failed();
}

/// The lost members return while the recovered unit is down, then that returns too.
#[test]
fn two_of_three_are_lost_and_come_back_while_the_recovered_unit_is_down() {
    let model = cluster(3);
    let lost = ["etcd/1", "etcd/2"];
    for _ in 0..2 {
        let written = Writer::start(&model, "consumer/0").pause_after(|| model.kill_machines(lost));
        recover_without(&model, "etcd/0", &lost);
        model.kill_machines(["etcd/0"]);
        model.start_machines(lost);
        for unit in lost {
            model.check(unit);
            let told = model.shown(unit);
            let is_told = told.contains("predates the recovery of the quorum on etcd/0");
            assert!(is_told, "{unit}: {told}\n{}", model.run(&["show-unit", unit]));
        }
        model.start_machines(["etcd/0"]);
        // A hook that died with its machine runs again first.
        model.wait_idle("etcd");
        model.check_all().settle(3);
        written.verify();
        model.assert_one_cluster();
    }
    model.assert_no_hook_failed();
}

/// For minutes, one member after the other is cut off, killed or has a full disk, each soon after the cluster
/// has recovered from the last fault.
#[test]
fn one_fault_follows_another_for_minutes() {
    let model = cluster(3);
    let writer = Writer::start(&model, "consumer/0");
    for round in 0..4 {
        let unit = format!("etcd/{}", round % 3);
        for (begin, end) in [("cut", "heal"), ("kill-machine", "start-machine"), ("fill-disk", "free-disk")] {
            model.run(&["lab", begin, &unit]);
            std::thread::sleep(FAULT);
            model.run(&["lab", end, &unit]);
            model.check_all().settle(3);
        }
    }
    writer.stop(GAP_MS);
    model.assert_one_cluster();
}

/// Each is listed at the other's peer URL and client URL.
#[test]
fn two_machines_come_back_with_each_others_addresses() {
    let model = cluster(3);
    let address = |unit: &str| model.shell(unit, "hostname -I").trim().to_owned();
    let (one, two) = (address("etcd/1"), address("etcd/2"));
    let free = format!("{}.200", one.rsplit_once('.').unwrap().0);
    let writer = Writer::start(&model, "consumer/0");
    let written = writer.pause_after(|| model.kill_machines(["etcd/1", "etcd/2"]));
    for (unit, address) in [("etcd/1", &free), ("etcd/2", &one), ("etcd/1", &two)] {
        model.run(&["lab", "set-address", unit, address]);
    }
    model.start_machines(["etcd/1", "etcd/2"]);
    let listed = [("etcd1", two), ("etcd2", one)]
        .map(|(name, address)| format!("{name}, https://{address}:2380, https://{address}:2379"));
    wait_until("their new URLs", || {
        let members = model.shell("etcd/0", ". /etc/profile.d/etcd.sh; etcdctl member list || true");
        listed.iter().all(|line| members.contains(line))
    });
    model.check_all().settle(3);
    written.verify();
    model.assert_one_cluster();
}

/// It receives from the others, but none of them receives from it.
#[test]
fn the_raft_leader_receives_but_cannot_send() {
    the_raft_leader_is_cut_off(&["--one-way"], |_, _| ());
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

/// What only the leader can do waits until it is able to, and delays nobody.
#[test]
fn a_unit_becomes_jujus_leader_before_it_has_joined() {
    let model = cluster_of(PRESENT, 1);
    let writer = Writer::start(&model, "consumer/0");
    model.add_units(2);
    model.make_leader("etcd/2").settle(3);
    assert_eq!(model.leader(), "etcd/2");
    writer.stop(GAP_MS);
    model.assert_one_cluster();
    model.assert_no_hook_failed();
}
