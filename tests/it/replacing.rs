//! Units that leave while others join, as when people replace machines.

use crate::sim::{Kind, Model, Writer, wait_until};
use crate::walking::move_to;
use crate::{NEWEST, PRESENT, SECOND_NEWEST, on_kinds};

/// Members hand over before they leave; clients learn about the new ones one after the other.
const GAP_MS: u64 = 8000;

/// A cluster with a writing client, in which a hook that must not succeed yet is retried soon.
fn cluster(kind: Kind, units: u32) -> Model {
    let model = Model::with_quick_retries(kind);
    model.make_cluster(units);
    model.make_consumer("consumer");
    model
}

/// All old units are removed before any new one has started.
fn all_are_replaced_at_once(kind: Kind, units: u32) -> Model {
    let model = cluster(kind, units);
    if units == 1 {
        // After a restart Juju ends the peer relation of a departing unit before its last hook.
        model.reboot("etcd/0").settle(1);
    }
    let writer = Writer::start(&model, "consumer/0");
    let old = model.units("etcd");
    model.add_units(units);
    let old: Vec<&str> = old.iter().map(String::as_str).collect();
    model.remove_units(&old, units as usize);
    assert!(model.units("etcd").iter().all(|unit| !old.contains(&unit.as_str())));
    writer.stop(GAP_MS);
    model.assert_hooks_only_refused_to_leave();
    model
}

on_kinds!(the_only_unit_is_replaced: OLD; PRESENT);

fn the_only_unit_is_replaced(kind: Kind) {
    all_are_replaced_at_once(kind, 1);
}

/// The departing leader no longer signs anything, and waits until its successor is a member. Only the
/// departing unit shows which version that successor needs.
#[test]
fn the_only_unit_is_replaced_without_a_related_authority() {
    let model = Model::with_quick_retries(PRESENT);
    model.deploy_etcd_with(1, &["--config", "certificate_authority=internal"]);
    model.settle(1);
    model.configure("channel=auto").settle(1);
    model.etcdctl("etcd/0", "put kept yes");
    model.add_units(1).remove_units(&["etcd/0"], 1);
    assert_eq!(model.get("etcd/1", "kept"), "yes");
    model.assert_hooks_only_refused_to_leave();
}

/// `remove-unit` without `--force` for a machine that is lost: its own hooks will never run.
#[test]
fn the_member_of_a_lost_machine_is_removed_before_its_unit() {
    let model = cluster(PRESENT.without_waking(), 3);
    let writer = Writer::start(&model, "consumer/0");
    model.kill_machines(["etcd/2"]);
    model.run(&["remove-unit", "etcd/2", "--no-prompt"]);
    wait_until("two healthy members", || {
        ["etcd/0", "etcd/1"].iter().all(|unit| model.shown(unit) == "active Healthy with 2 known peers")
    });
    assert!(!model.etcdctl("etcd/0", "member list").contains("etcd2"));
    writer.stop(crate::losing::REMOVAL_GAP_MS);
    model.assert_no_hook_failed();
    model.run(&["remove-unit", "etcd/2", "--force", "--no-prompt"]);
    model.settle(2);
}

mod long {
    use super::*;

    const DATA: &str = "/var/snap/etcd/current/member";
    const SERVICE: &str = "snap.etcd.etcd";

    /// Its server runs on the earlier data before any of its hooks does, and while a real member is down.
    #[test]
    fn the_first_member_is_set_back_and_joins_again_while_the_others_keep_their_data() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        model.shell(
            "etcd/0",
            &format!("systemctl stop {SERVICE}; cp -a {DATA} /root/then; systemctl start {SERVICE}"),
        );
        model.add_units(2).settle(3);
        model.etcdctl("etcd/1", "put later yes");
        let before = model.member_ids("etcd/1");
        model.shell("etcd/1", &format!("systemctl stop {SERVICE}"));
        model.shell("etcd/2", &format!("systemctl stop {SERVICE}"));
        let set_back = format!(
            "systemctl stop {SERVICE}; rm -r {DATA}; cp -a /root/then {DATA}; systemctl start {SERVICE}"
        );
        model.shell("etcd/0", &set_back);
        assert_eq!(model.member_ids("etcd/0").len(), 1);

        model.check("etcd/1").check("etcd/2").check("etcd/0");
        wait_until("a new member", || {
            let now = model.member_ids("etcd/2");
            now.len() == 3 && now != before
        });
        model.check_all().settle(3);
        model.assert_one_cluster();
        assert_eq!(model.get("etcd/0", "later"), "yes");
        let kept = model.member_ids("etcd/0").iter().filter(|id| before.contains(id)).count();
        assert_eq!(kept, 2, "only the founder's member is replaced");

        // A member that really was removed still joins again.
        let removed = model.etcdctl("etcd/0", "member list | grep etcd2 | cut -d, -f1");
        // etcd removes no member until all have been connected for five seconds.
        let remove = format!("etcdctl member remove {} && exit", removed.trim());
        model.shell(
            "etcd/0",
            &format!(". /etc/profile.d/etcd.sh; for n in $(seq 60); do {remove}; sleep 1; done; exit 1"),
        );
        model.check_all();
        wait_until("three members", || model.member_ids("etcd/0").len() == 3);
        model.check_all().settle(3);
        model.assert_no_hook_failed();
    }

    #[test]
    fn three_units_are_replaced_at_once_juju_4_0() {
        let model = all_are_replaced_at_once(Kind { channel: SECOND_NEWEST.channel, ..NEWEST }, 3);
        // This Juju version keeps listing the old units and what they have published, but nobody waits for them.
        move_to(&model, NEWEST.channel);
    }

    #[test]
    fn three_units_are_replaced_at_once_juju_3_6() {
        all_are_replaced_at_once(PRESENT, 3);
    }

    #[test]
    fn a_departing_member_serves_as_long_as_the_others_need_it() {
        let model = cluster(PRESENT, 3);
        let writer = Writer::start(&model, "consumer/0");
        model.kill_machines(["etcd/2"]);
        model.run(&["remove-unit", "etcd/1", "--no-prompt"]);
        wait_until("a hook that refuses to end", || {
            model.log().contains("cannot leave yet: Leaving: only 1 of the other 2 voting members")
        });
        assert!(model.etcdctl("etcd/1", "member list").contains(", started, etcd1, "));
        model.start_machines(["etcd/2"]);
        model.wait(&["etcd", "--units", "2", "--idle"]);
        model.check_all().settle(2);
        assert_eq!(model.units("etcd"), ["etcd/0", "etcd/2"]);
        writer.stop(GAP_MS);
    }
}
