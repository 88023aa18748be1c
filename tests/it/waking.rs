//! Units that notice trouble by themselves. Juju runs `update-status` only once an hour in these models, and no test
//! gives a command after its fault. The public scenarios return their durations for the benchmark.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::PRESENT;
use crate::backups::cluster;
use crate::backups::helpers::await_health;
use crate::maintenance::overfill;
use crate::sim::{Active, Blocked, Model, SERVER_PID, wait_until};
use crate::storage::settle_there;

/// For this long, a test shows that nothing happens.
const QUIET: Duration = Duration::from_secs(120);
/// The service has made its first retry after this time.
const FIRST_RETRY: Duration = Duration::from_secs(60);
const STOP: &str = "systemctl stop snap.etcd.etcd";

/// A cluster with default options, whose backup services have started.
pub fn settled_cluster(units: u32, options: &[&str]) -> Model {
    let model = cluster(PRESENT, units, options);
    model.settle(units as usize);
    for unit in model.units("etcd") {
        await_health(&model, &unit, "ok");
    }
    model
}

/// The number of woken runs that have passed the guards and ended.
fn woken_runs(model: &Model) -> usize {
    model.log().matches("end event=woken run").count()
}

fn timed(work: impl FnOnce()) -> Duration {
    let begun = Instant::now();
    work();
    begun.elapsed()
}

fn accepts_writes(model: &Model, unit: &str) -> bool {
    let put = ". /etc/profile.d/etcd.sh; etcdctl --dial-timeout 1s --command-timeout 1s put written yes";
    model.attempt(&["ssh", unit, put]).status.success()
}

/// The time until both other units name the lost member.
pub fn switch_off_a_machine(model: &Model) -> Duration {
    model.kill_machines(["etcd/2"]);
    timed(|| {
        for unit in ["etcd/0", "etcd/1"] {
            model.wait_for(unit, Blocked, "etcd/2");
        }
    })
}

/// The time until all units are healthy.
pub fn switch_the_machine_on(model: &Model) -> Duration {
    model.start_machines(["etcd/2"]);
    timed(|| model.settle(3))
}

/// How a restore is killed.
#[derive(Debug, Clone, Copy)]
pub enum Interruption {
    Cancellation,
    AgentRestart,
}

/// Kills a restore of three units after its fence, and returns the time until another unit accepts a write.
pub fn interrupt_a_restore(model: &Model, interruption: Interruption) -> Duration {
    let leader = &model.leader();
    let other = &model.units("etcd").into_iter().find(|unit| unit != leader).unwrap();
    model.etcdctl(leader, "put kept yes");
    model.run_action(leader, &["create-backup"]);
    // The action is the newest of the charm's processes. Once it is frozen, it cannot finish before it is killed.
    let is_swapped = "compgen -G \"/var/snap/etcd/current/member.before-restore-*\" >/dev/null";
    let mut freezing = model.watch(leader, &format!("within '{is_swapped}' && pkill -STOP -n -x dispatch"));
    let started = model.attempt(&["run", leader, "restore", "backup-id=latest", "--background"]);
    assert!(freezing.wait().unwrap().success(), "the restore did not reach its swap");
    assert!(!accepts_writes(model, other), "the cluster is not fenced");
    match interruption {
        Interruption::Cancellation => {
            let printed = String::from_utf8(started.stderr).unwrap();
            let task = printed.split_once("- task ").unwrap().1.split(' ').next().unwrap();
            model.run(&["cancel-task", task])
        }
        Interruption::AgentRestart => model.run(&["lab", "restart-agent", leader]),
    };
    let outage = timed(|| wait_until("writes to resume", || accepts_writes(model, other)));
    model.settle(3);
    assert_eq!(model.get(other, "kept"), "yes");
    outage
}

/// The time until a member whose database was overwritten has been replaced.
pub fn damage_a_member(model: &Model) -> Duration {
    let overwrite = "dd if=/dev/zero of=/var/snap/etcd/current/member/snap/db bs=4096 count=2 conv=notrunc";
    model.harm("etcd/1", &format!("pid={SERVER_PID}; kill -STOP $pid; {overwrite}; kill -KILL $pid"));
    timed(|| {
        model.wait_for("etcd/1", Active, "its member replaced at");
        model.settle(3);
    })
}

/// The options for [`fill_the_database`].
pub const SMALL_QUOTA: &[&str] = &["quota_backend_bytes=8388608"];

/// The time until a database that is full of Kubernetes' history accepts writes.
pub fn fill_the_database(model: &Model) -> Duration {
    model.etcdctl("etcd/0", "put compact_rev_key 1");
    overfill(model);
    timed(|| wait_until("writes to resume", || accepts_writes(model, "etcd/0")))
}

/// How long clients get at each deadline of [`rotate_the_cas`]. No hook waits that long.
pub const CA_CHANGE_DELAY: Duration = Duration::from_secs(30);

/// The time from the start of a CA rotation to its end.
pub fn rotate_the_cas(model: &Model) -> Duration {
    let (leader, units) = (&model.leader(), model.units("etcd").len());
    model.configure(&format!("ca_change_delay={}s", CA_CHANGE_DELAY.as_secs())).settle(units);
    model.run_action(leader, &["package-client-credentials", "name=alice"]);
    timed(|| {
        model.run_action(leader, &["rotate-ca", "confirm=true"]);
        wait_until("the rotation to finish", || model.log().contains("The CA rotation has finished"));
        model.settle(units);
    })
}

#[test]
fn the_loss_and_the_return_of_a_machine_show_in_the_status() {
    let model = &settled_cluster(3, &[]);
    switch_off_a_machine(model);
    switch_the_machine_on(model);
    damage_a_member(model);
    model.assert_no_hook_failed();
}

#[test]
fn writes_resume_after_a_restore_is_canceled_or_its_agent_restarts() {
    let model = &settled_cluster(3, &[]);
    for interruption in [Interruption::Cancellation, Interruption::AgentRestart] {
        interrupt_a_restore(model, interruption);
        for unit in model.units("etcd") {
            model.run_action(&unit, &["remove-old-data", "confirm=true"]);
        }
    }
    model.assert_no_hook_failed();
}

#[test]
fn a_full_kubernetes_database_accepts_writes_again() {
    let model = &settled_cluster(2, SMALL_QUOTA);
    fill_the_database(model);
    model.wait_for("etcd/0", Active, "database was full at ");
    model.assert_no_hook_failed();
}

#[test]
fn a_ca_rotation_passes_its_deadlines() {
    let model = &settled_cluster(2, &[]);
    assert!(rotate_the_cas(model) > CA_CHANGE_DELAY, "the rotation had no deadline");
    model.assert_no_hook_failed();
}

#[test]
fn a_healthy_cluster_is_left_alone_and_members_that_were_stopped_by_hand_stay_stopped() {
    let model = &settled_cluster(3, &[]);
    let raft_index = || {
        let status: Value =
            serde_json::from_str(&model.etcdctl("etcd/0", "endpoint status -w json")).unwrap();
        let (index, term) = (&status[0]["Status"]["raftIndex"], &status[0]["Status"]["raftTerm"]);
        // An election on a busy machine adds one entry.
        index.as_i64().unwrap() - term.as_i64().unwrap()
    };
    let (runs, index) = (woken_runs(model), raft_index());
    std::thread::sleep(QUIET);
    assert_eq!(woken_runs(model), runs);
    assert!(raft_index() <= index, "the checks have added raft entries");

    model.harm("etcd/1", STOP);
    model.wait_for("etcd/0", Blocked, "etcd/1");
    model.harm("etcd/2", STOP);
    model.wait_for("etcd/0", Blocked, "quorum");
    std::thread::sleep(QUIET);
    for unit in ["etcd/1", "etcd/2"] {
        assert_eq!(model.server_pid(unit).trim(), "0", "etcd was started on {unit}");
    }
    model.assert_no_hook_failed();
}

#[test]
fn no_woken_run_acts_while_a_storage_detaching_hook_fails() {
    let model = &cluster(PRESENT, 1, &[]);
    model.settle(1);
    model.run(&["add-storage", "etcd/0", "data=loop,1G"]);
    settle_there(model, "etcd/0");
    model.run(&["model-config", "automatically-retry-hooks=false"]);
    let mut user = model.watch("etcd/0", "cd /media/etcd; touch /run/in-use; within 'test -e /run/enough'");
    wait_until("the storage to be in use", || model.shell("etcd/0", "ls /run").contains("in-use"));
    // The service could have asked for this run just before the hook began.
    let wake = "juju-exec etcd/0 'ETCD_CHARM_WAKE_REASON=changed-state hooks/update-status'";
    let is_moving = "test -e /var/lib/etcd-charm/restart-lock || test -e /var/snap/etcd/current/member";
    let mut pending = model.watch("etcd/0", &format!("within '{is_moving}' && {wake}"));
    model.run(&["detach-storage", "data/0"]);
    assert!(pending.wait().unwrap().success());
    let log = model.log();
    assert!(log.contains("cannot detach the storage at /media/etcd yet"));
    assert!(log.contains("Skipped a woken run, because Juju's last hook has not succeeded"));

    // The hook has ended with a blocked status, which would be a reason.
    let runs = woken_runs(model);
    std::thread::sleep(FIRST_RETRY);
    assert_eq!(woken_runs(model), runs);
    model.shell("etcd/0", "touch /run/enough");
    user.wait().unwrap();
    model.run(&["resolved", "etcd/0"]);
    model.settle(1);
}

#[test]
fn the_service_removes_itself_when_its_charm_is_replaced() {
    let model = &cluster(PRESENT, 1, &[]);
    model.settle(1);
    let list = "find /var/lib/etcd-charm /etc/systemd/system -name waker -o -name etcd-waker.service; \
                pgrep -f 'dispatch wake$'; true";
    let traces = || model.shell("etcd/0", list).lines().count();
    assert_eq!(traces(), 4);
    model.exec("etcd/0", "touch dispatch");
    wait_until("the service to go", || traces() == 0);
    model.check("etcd/0").settle(1);
    assert_eq!(traces(), 4);
}
