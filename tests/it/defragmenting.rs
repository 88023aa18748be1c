//! A member is defragmented without its clients, on schedule or on request. Other modules run these steps on their models.

use std::process::Child;

use serde_json::Value;

use crate::network::address;
use crate::sim::{Model, SERVER_PID, wait_until};
use crate::snapshots::fill;

pub const LOCAL: [&str; 2] = ["defrag", "local=true"];
const DATA: &str = "/var/snap/etcd/current";
const PLANNED_STOP: &str = "/run/etcd-charm.planned-stop";
const UNIT: &str = "etcd/1";
const LAST_ATTEMPT: &str = "/var/lib/etcd-charm/defragmentation.json";
/// More than the size below which `defrag_window` skips a member.
const UNUSED_MIB: u64 = 110;

/// Leaves enough unused space in every database for `defrag_window`.
pub fn fragment(model: &Model) {
    fill(model, 0..UNUSED_MIB, "bytes(1 << 20)");
    model.etcdctl("etcd/0", "del large --prefix");
    model.run_action("etcd/0", &["compact", "physical=true"]);
    assert!(model.units("etcd").iter().all(|unit| database_mib(model, unit) >= UNUSED_MIB));
}

/// Waits until every member reports less than this in use. etcd counts freed pages only at a later write.
pub fn await_unused_space(model: &Model, in_use_mib: u64) {
    wait_until("the unused space to show", || {
        model.etcdctl("etcd/0", "put tick tock");
        largest_mib(model, "dbSizeInUse") < in_use_mib
    });
}

/// The largest value that a member's status has for this size.
pub fn largest_mib(model: &Model, size: &str) -> u64 {
    statuses(model).iter().map(|member| member["Status"][size].as_u64().unwrap() >> 20).max().unwrap()
}

pub fn statuses(model: &Model) -> Vec<Value> {
    serde_json::from_str(&model.etcdctl("etcd/0", "endpoint status --cluster -w json")).unwrap()
}

pub fn database_mib(model: &Model, unit: &str) -> u64 {
    let bytes = model.shell(unit, &format!("stat -c %s {DATA}/member/snap/db"));
    bytes.trim().parse::<u64>().unwrap() >> 20
}

/// Opens the window, and waits until every member has a file below this size.
pub fn on_schedule(model: &Model, below_mib: u64) {
    let units = model.units("etcd");
    let servers = Vec::from_iter(units.iter().map(|unit| model.server_pid(unit)));
    model.configure("defrag_window=hourly").settle(units.len());
    wait_until("all files to shrink", || {
        // The command fails if the test kills this hook.
        model.attempt(&["lab", "update-status", "etcd"]);
        // An attempt that the test has killed would wait for the next window.
        for unit in &units {
            model.shell(unit, &format!("! grep -qs interrupted {LAST_ATTEMPT} || rm {LAST_ATTEMPT}"));
        }
        units.iter().all(|unit| database_mib(model, unit) < below_mib)
    });
    model.settle(units.len());
    for (unit, before) in units.iter().zip(servers) {
        assert_eq!(model.server_pid(unit), before, "{unit} was restarted");
    }
    assert!(!model.log().contains("requests to this member will wait"));
}

/// Runs a printed command, which must replace the database file of every unit, and no server.
pub fn on_request(model: &Model, command: &str) {
    let units = model.units("etcd");
    let state = |unit: &String| (model.server_pid(unit), created(model, unit));
    let before = Vec::from_iter(units.iter().map(state));
    model.paste(command);
    for (unit, (server, file)) in units.iter().zip(before) {
        let (new_server, new_file) = state(unit);
        assert_eq!(new_server, server, "{unit} was restarted");
        assert_ne!(new_file, file, "{unit} was not defragmented");
    }
    model.check_all().settle(units.len());
    assert!(!model.log().contains("requests to this member will wait"));
}

/// A follower that needs 300 ms for each sync learns of the action's leadership transfer later than the others.
pub fn beside_a_slow_disk(model: &Model) {
    let units = model.units("etcd");
    let leader = model.raft_leader(&units);
    let follower = units.iter().find(|unit| **unit != leader).unwrap();
    let tracer = Tracer::attach(model, follower, "fdatasync", "300ms");
    let outdated = ["exec", "--unit", &leader, "--", "status-set", "active", "outdated"];
    model.run(&outdated);
    let results = model.run_action(&leader, &["defrag"]);
    tracer.release();
    assert_eq!(model.shown(&leader), "active Healthy with 3 known peers", "the action updates the status");
    assert_eq!(results["members"].as_object().unwrap().len(), units.len(), "{results}");
}

/// The identity of the database file.
pub fn created(model: &Model, unit: &str) -> String {
    model.shell(unit, &format!("stat -c '%i %W' {DATA}/member/snap/db"))
}

/// Delays some system calls of a unit's etcd until it is released.
struct Tracer<'a> {
    model: &'a Model,
    unit: &'a str,
    process: Child,
}

impl<'a> Tracer<'a> {
    fn attach(model: &'a Model, unit: &'a str, calls: &str, delay: &str) -> Tracer<'a> {
        let trace = format!(
            "strace -f -o /run/held -p {SERVER_PID} -e trace={calls} \
             -e inject={calls}:delay_enter={delay} 2>/run/tracer & \
             within '[ -e /run/release ]'; kill -9 $!; rm /run/release /run/held /run/tracer"
        );
        let process = model.watch(unit, &trace);
        wait_until("strace", || model.shell(unit, "cat /run/tracer || true").contains("attached"));
        Tracer { model, unit, process }
    }

    fn release(mut self) {
        self.model.shell(self.unit, "touch /run/release");
        assert!(self.process.wait().unwrap().success());
    }
}

/// Holds a defragmentation of [`UNIT`] just before etcd replaces its database, as if that were large.
fn hold(model: &Model, trigger: impl FnOnce()) -> Tracer<'_> {
    let tracer = Tracer::attach(model, UNIT, "/^rename", "600s");
    trigger();
    wait_until("the defragmentation", || model.shell(UNIT, "cat /run/held").contains("db.tmp"));
    tracer
}

fn accepts_clients_from(model: &Model, client_unit: &str) -> bool {
    let connect = format!("bash -c ': </dev/tcp/{}/2379' && echo open || true", address(model, UNIT));
    model.shell(client_unit, &connect) == "open\n"
}

/// Nothing but the filter's own timeout opens the port after the kill, because Juju does not repeat an action.
pub fn the_port_is_closed_and_a_killed_action_leaves_nothing(model: &Model) {
    assert!(accepts_clients_from(model, "etcd/0"));
    let mut action = None;
    let held =
        hold(model, || action = Some(model.start(&[&["run", "--wait=5m", UNIT][..], &LOCAL].concat())));
    assert!(!accepts_clients_from(model, "etcd/0"), "the port filter does nothing");
    model.shell(UNIT, "kill -9 $(pgrep -x dispatch)");
    held.release();
    action.unwrap().wait().unwrap();
    wait_until("the filter to expire", || accepts_clients_from(model, "etcd/0"));
    model.check(UNIT);
    assert_eq!(model.shell(UNIT, &format!("test ! -e {PLANNED_STOP} && nft list tables")), "");
    // The unit takes over the locks of its killed action.
    assert_eq!(model.run_action(UNIT, &LOCAL)["warning"], Value::Null);
}

/// The first unit runs the action, and the others check their status while it works on the member of [`UNIT`].
pub fn another_units_action_is_no_fault_but_leaves_no_lock(model: &Model) {
    let mut action = None;
    let held = hold(model, || action = Some(model.start(&["run", "--wait=5m", "etcd/0", "defrag"])));
    for unit in [UNIT, "etcd/2"] {
        model.check(unit);
        assert_eq!(model.shown(unit), "active Healthy with 3 known peers (etcd/1 is being defragmented)");
    }
    model.shell("etcd/0", "kill -9 $(pgrep -x dispatch)");
    held.release();
    action.unwrap().wait().unwrap();
    model.check("etcd/0");
    assert_eq!(model.etcdctl("etcd/0", "get etcd-charm/restart"), "");
    // The unit takes over the maintenance lock of its killed action.
    model.run_action("etcd/0", &["compact"]);
    model.check_all().settle(3);
}

pub fn a_failed_port_filter_is_in_the_result(model: &Model) {
    model.shell(UNIT, "ln -s /bin/false /usr/local/sbin/nft");
    let warning = model.run_action(UNIT, &LOCAL)["warning"].to_string();
    model.shell(UNIT, "rm /usr/local/sbin/nft");
    assert!(
        warning.contains("requests to the member had to wait; cannot close the client port"),
        "{warning}"
    );
}

mod long {
    use super::*;
    use crate::on_kinds;
    use crate::sim::{Kind, RESTART_MS, Writer};

    /// The raft leader keeps only 5,000 writes for a member that is down.
    const BUSY_WRITES: u64 = 6500;

    on_kinds!(a_busy_member_shrinks_and_keeps_voting: NEXT; ALL);
    on_kinds!(a_member_comes_back_from_an_interrupted_defragmentation: OLD; ALL);

    fn hold_in_window(model: &Model) -> Tracer<'_> {
        hold(model, || {
            // With this schedule, the open window always began an hour ago.
            model.run(&["config", "etcd", "defrag_window=* * * * *"]);
        })
    }

    /// Only [`UNIT`] is due in the next window: the first unit leads, and the third one is not fragmented.
    fn fragment_for_one_unit(model: &Model) {
        fragment(model);
        await_unused_space(model, 10);
        model.etcdctl("etcd/2", "--command-timeout=1m defrag");
        let leader = model.raft_leader(&model.units("etcd"));
        let first = model.etcdctl("etcd/0", "member list | grep etcd0 | cut -d, -f1");
        model.etcdctl(&leader, &format!("move-leader {first}"));
    }

    fn a_busy_member_shrinks_and_keeps_voting(kind: Kind) {
        // Before 3.6, etcd shortens its log only at a raft snapshot.
        let model = &crate::backups::cluster(kind.without_waking(), 3, &["snapshot_count=500"]);
        model.settle(3);
        fragment_for_one_unit(model);
        let watch = format!(
            ". /etc/profile.d/etcd.sh; ETCDCTL_ENDPOINTS=https://{}:2379 exec etcd.etcdctl watch quorum >/run/watched",
            address(model, UNIT)
        );
        let mut client = model.start(&["ssh", "etcd/2", &watch]);
        let connections = format!("ss -Htnp state established dst {}:2379", address(model, UNIT));
        let is_connected = || model.shell("etcd/2", &connections).contains("etcdctl");
        wait_until("a client", is_connected);

        let held = hold_in_window(model);
        model.shell(UNIT, &format!("test $(runuser -u nobody cat {PLANNED_STOP}) -gt $(date +%s)"));
        fill(model, 0..BUSY_WRITES, "bytes(1)");
        assert!(!accepts_clients_from(model, "etcd/0") && !accepts_clients_from(model, UNIT));
        assert!(!is_connected());
        model.kill_machines(["etcd/0"]);
        wait_until("a write", || model.etcdctl("etcd/2", "put quorum kept || true") == "OK\n");
        held.release();

        model.wait_idle(UNIT);
        wait_until("the client to return", || model.shell("etcd/2", "cat /run/watched").contains("kept"));
        client.kill().and_then(|()| client.wait()).unwrap();
        assert!(database_mib(model, UNIT) < UNUSED_MIB / 2);
        assert_eq!(model.shell(UNIT, &format!("test ! -e {PLANNED_STOP} && nft list tables")), "");
        let keys = model.etcdctl(UNIT, "get large --prefix --keys-only | grep -c large");
        assert_eq!(keys, format!("{BUSY_WRITES}\n"));
    }

    fn a_member_comes_back_from_an_interrupted_defragmentation(kind: Kind) {
        let model = &Model::with_cluster(kind.without_waking(), 3);
        fragment_for_one_unit(model);
        let writer = Writer::deploy(model);

        let held = hold_in_window(model);
        model.shell(UNIT, "pkill -9 -x etcd");
        held.release();
        model.settle(3);
        model.check_all().settle(3);
        assert!(database_mib(model, UNIT) >= UNUSED_MIB, "the window has tried the member twice");
        assert!(model.shown(UNIT).contains("not defragmented in defrag_window: cannot defragment etcd/1"));
        // After a reset, Juju 4.0 would run no hook when the window is set again.
        model.configure("defrag_window=").settle(3);
        model.shell(UNIT, &format!("rm {LAST_ATTEMPT}"));

        let held = hold_in_window(model);
        model.shell(UNIT, "pkill -9 -x dispatch");
        held.release();
        wait_until("the filter to expire", || accepts_clients_from(model, "etcd/0"));
        model.etcdctl(UNIT, "put member back");
        assert!(database_mib(model, UNIT) < UNUSED_MIB / 2);
        model.attempt(&["resolved", UNIT]);
        model.settle(3);

        model.shell(UNIT, "rm $(command -v nft)");
        let file = created(model, UNIT);
        assert!(model.run_action(UNIT, &LOCAL)["warning"].to_string().contains("nftables"));
        assert_ne!(created(model, UNIT), file);
        assert!(model.shown(UNIT).contains("install the nftables package"));

        writer.stop(RESTART_MS);
        assert_eq!(model.run_action(UNIT, &["checkup"])["checks"]["same-data"], "ok");
    }
}
