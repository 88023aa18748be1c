//! A restored cluster holds its writes while the old members can still answer with the discarded data.

use crate::OLD_ETCD;
use crate::restoring::fetched_snapshot;
use crate::sim::{Kind, Model, wait_until};

/// Shell: writes and reads through each of `$endpoints` in turn. Only the restored cluster has the value `saved`. From its
/// first acknowledged write on, every answer to a read is appended to `/root/answers`.
const CLIENT: &str = r#". /etc/profile.d/etcd.sh; rm -f /root/answers /root/stop
ask() { ETCDCTL_ENDPOINTS=$endpoint etcdctl --dial-timeout=1s --command-timeout=1s "$@" 2>/dev/null; }
until [ -e /root/stop ]; do
    for endpoint in $endpoints; do
        state=$(ask get /state --print-value-only)
        [ ! -e /root/answers ] || echo "$state" >>/root/answers
        [ "$state" != saved ] || ! ask put /written yes >/dev/null || touch /root/answers
    done
    sleep 0.2
done"#;

const HELD: &str = "waiting Waiting for the old members on ";

/// A cluster whose leader, etcd/0, has a snapshot from before the last write.
fn with_discarded_write(kind: Kind, units: u32) -> Model {
    let home = tempfile::tempdir().unwrap();
    let model = Model::with_cluster(kind.without_waking(), units);
    model.etcdctl("etcd/0", "put /state saved");
    model.attach(&format!("snapshot={}", fetched_snapshot(&model, "etcd/0", &home, "v3")));
    model.settle(units as usize);
    model.etcdctl("etcd/0", "put /state discarded");
    model
}

fn assert_held(model: &Model) {
    assert!(model.etcdctl("etcd/0", "put /state refused 2>&1 || true").contains("corrupt cluster"));
    let told = model.check("etcd/0").shown("etcd/0");
    assert!(told.starts_with(HELD), "{told}");
    assert_eq!(model.member_ids("etcd/0").len(), 1, "a unit has joined during the hold");
}

/// Waits until a unit has stopped its old member, and has nothing left to do.
fn await_held(model: &Model, unit: &str) {
    wait_until("the status of the hold", || model.shown(unit).starts_with(HELD));
    model.wait_idle(unit);
}

/// Writes a key and its value through etcd/0, which has just restored.
pub fn put_once_the_hold_ends(model: &Model, pair: &str) {
    let put = || model.etcdctl("etcd/0", &format!("put {pair} 2>&1 || true"));
    wait_until("the end of the hold", || put().trim() == "OK");
}

/// All other agents are busy. They return one by one, until a single old member is left.
fn writes_resume_once_a_single_old_member_is_left(model: &Model) {
    let units = model.units("etcd");
    let endpoints = model.etcdctl("etcd/0", "member list | cut -d, -f5 | tr -d '\\n'");
    let mut client = model.start(&["ssh", "etcd/0", &format!("endpoints='{}'; {CLIENT}", endpoints.trim())]);
    let mut busy = Vec::from_iter(units[1..].iter().map(|unit| model.keep_busy(unit)));

    let results = model.run_action("etcd/0", &["restore"]);
    let awaited = format!("Waiting for the old members on {} to stop", units[1..].join(" and "));
    assert!(results["restore"]["writes"].as_str().unwrap().starts_with(&awaited), "{results}");
    for released in 0..units.len() - 2 {
        for unit in &units[1..=released] {
            await_held(model, unit);
        }
        assert_held(model);
        let has_old_quorum = busy.len() > units.len() / 2;
        let read = if has_old_quorum { "/state" } else { "/state --consistency=s" };
        assert_eq!(model.get(units.last().unwrap(), read), "discarded");
        busy.remove(0).release();
    }
    let answers = || model.shell("etcd/0", "cat /root/answers 2>/dev/null || true");
    wait_until("reads after the first write", || answers().lines().count() > 2 * units.len());

    for agent in busy {
        agent.release();
    }
    model.settle(units.len());
    model.shell("etcd/0", "touch /root/stop");
    assert!(client.wait().unwrap().success());
    assert!(!answers().contains("discarded"), "{}", answers());
    model.assert_no_hook_failed();
}

fn the_printed_command_opens_the_cluster(model: &Model) {
    let busy = ["etcd/1", "etcd/2"].map(|unit| model.keep_busy(unit));
    let results = model.run_action("etcd/0", &["restore"]);
    assert!(
        results["restore"]["writes"].as_str().unwrap().trim().ends_with("juju run etcd/0 alarm-disarm"),
        "{results}"
    );
    assert_held(model);
    let alarms = &model.run_action("etcd/0", &["checkup"])["checks"]["alarms"];
    assert!(!alarms.to_string().contains("CORRUPT") && alarms != "ok", "{alarms}");

    assert_eq!(model.run_action("etcd/0", &["alarm-disarm"])["alarms"], "none");
    model.etcdctl("etcd/0", "put /state opened");
    for agent in busy {
        agent.release();
    }
    model.settle(3);
    assert_eq!(model.get("etcd/2", "/state"), "opened");
}

fn an_unfenced_restore_is_held_until_the_next_hook(model: &Model) {
    let others = ["etcd/1", "etcd/2"];
    for unit in others {
        model.run(&["lab", "cut", unit]);
    }
    let results = model.run_action("etcd/0", &["restore"]);
    assert!(results["restore"]["warning"].as_str().unwrap().contains("cannot be fenced"), "{results}");
    assert!(
        results["restore"]["writes"].as_str().unwrap().starts_with("Waiting for the next hook"),
        "{results}"
    );
    put_once_the_hold_ends(model, "/state announced");

    for unit in others {
        model.run(&["lab", "heal", unit]);
    }
    model.check_all().settle(3);
    assert_eq!(model.get("etcd/2", "/state"), "announced");
}

#[test]
fn no_old_member_answers_after_the_first_write_unless_the_operator_says_so() {
    let model = &with_discarded_write(OLD_ETCD, 3);
    writes_resume_once_a_single_old_member_is_left(model);
    the_printed_command_opens_the_cluster(model);
    an_unfenced_restore_is_held_until_the_next_hook(model);
}

mod long {
    use super::*;

    #[test]
    fn none_of_five_units_joins_until_the_hold_ends() {
        writes_resume_once_a_single_old_member_is_left(&with_discarded_write(crate::NEWEST_ETCD, 5));
    }

    #[test]
    fn a_waiting_unit_joins_as_soon_as_the_operator_lifts_the_hold() {
        let model = &with_discarded_write(OLD_ETCD, 4);
        let busy = ["etcd/2", "etcd/3"].map(|unit| model.keep_busy(unit));
        model.run_action("etcd/0", &["restore"]);
        await_held(model, "etcd/1");
        assert_held(model);
        model.wait_idle("etcd/1");

        model.run_action("etcd/0", &["alarm-disarm"]);
        wait_until("etcd/1 to join", || model.member_ids("etcd/0").len() == 2);
        for agent in busy {
            agent.release();
        }
        model.settle(4);
        assert_eq!(model.get("etcd/1", "/state"), "saved");
        model.assert_no_hook_failed();
    }
}
