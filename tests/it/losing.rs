//! Machines that die without warning.

use crate::incidents::assert_as_documented;
use crate::sim::{Active, Blocked, Kind, Model, Writer, wait_until};
use crate::walking::assert_on;
use crate::{NEXT, PRESENT, on_kinds};

on_kinds!(a_dead_machine_is_healed_by_the_leader: NEWEST; ALL; full: PRESENT);

/// A vanished machine costs an election, but no key.
pub const GAP_MS: u64 = 8000;
/// Every member disconnects from a removed one while it applies the removal, and waits until its connection
/// attempts to a silent machine have timed out: twice 5 s at most.
pub const REMOVAL_GAP_MS: u64 = GAP_MS + 10_000;

fn a_dead_machine_is_healed_by_the_leader(kind: Kind) {
    let model = Model::with_cluster(kind, 3);
    let writer = Writer::deploy(&model);
    model.kill_machines(["etcd/1"]);
    model.run(&["remove-unit", "etcd/1", "--force", "--no-prompt"]);
    if kind.juju == "4.0" {
        // This Juju version does not notify the others that a peer is gone; the regular check notices it.
        model.check_all();
    }
    model.settle(2);
    model.add_units(1).settle(3);
    writer.stop(REMOVAL_GAP_MS);
    a_power_cut_of_all_machines_loses_nothing(&model);
    model.assert_no_hook_failed();
}

fn a_power_cut_of_all_machines_loses_nothing(model: &Model) {
    let units = model.units("etcd");
    model.etcdctl(&units[0], "put before cut");
    model.kill_machines(&units);
    model.start_machines(units.iter().rev()).settle(3);
    assert_eq!(model.get(&units[2], "before"), "cut");
    model.note_keys(1);
}

/// Another program takes the peer port, so etcd exits at every start.
const TAKE_PORT: &str = "setsid python3 -m http.server 2380 >/dev/null 2>&1 </dev/null &";

fn a_closed_port_is_named_and_its_member_is_not_given_up(model: &Model) {
    let rule = "ipproto tcp sport 2379 blackhole";
    model.harm("etcd/1", &format!("ip rule add {rule}"));
    let told = "(port 2379: no response, port 2380: open); check that no firewall blocks port 2379 between the units";
    wait_until("etcd/0 to name the port", || model.check("etcd/0").shown("etcd/0").ends_with(told));
    assert_as_documented(model, "etcd/0", "A blocked client port");
    model.shell("etcd/1", &format!("ip rule del {rule}"));
    model.check_all().settle(3);
}

/// Overwrites the start of the database, which etcd reads at its next start, and starts the server as systemd
/// would after a crash.
const OVERWRITTEN: &str = "systemctl stop snap.etcd.etcd && \
    dd if=/dev/zero of=/var/snap/etcd/current/member/snap/db bs=4096 count=2 conv=notrunc && \
    systemctl start snap.etcd.etcd";
const WITHOUT_LOG: &str = "systemctl stop snap.etcd.etcd && rm -r /var/snap/etcd/current/member/wal";

#[test]
fn a_member_with_damaged_data_is_replaced_at_most_once_a_day() {
    let model = Model::with_cluster(PRESENT.without_waking(), 3);
    let writer = Writer::deploy(&model);
    a_deleted_database_is_written_again(&model);
    model.harm("etcd/1", OVERWRITTEN);
    model.check("etcd/1");
    model.wait_for("etcd/1", Active, "its member replaced at");
    model.settle(3);
    model.shell("etcd/1", "find /var/lib/etcd-charm /var/snap -name 'member.damaged-*' -type d | grep .");
    model.harm("etcd/2", WITHOUT_LOG);
    // The data that is set aside takes the room that the new member needs.
    model.shell("etcd/2", "fallocate -l 300M /var/snap/etcd/current/member/snap/large");
    model.run(&["lab", "fill-disk", "etcd/2", "--free", "300000"]);
    model.check("etcd/2").wait_for("etcd/2", Blocked, "No room to join the cluster: ");
    model.run_action("etcd/2", &["remove-old-data", "confirm=true"]);
    model.check("etcd/2").settle(3);

    // The new member's data is damaged too.
    model.harm("etcd/1", WITHOUT_LOG);
    model.check("etcd/1");
    model.wait_for("etcd/1", Blocked, "remove this unit and add another");
    assert_as_documented(&model, "etcd/1", "Damaged data");
    assert!(model.etcdctl("etcd/0", "member list").contains(", etcd1, "), "it is still a member");
    model.remove_units(&["etcd/1"], 2);
    model.add_units(1).settle(3);
    writer.stop(GAP_MS);
    model.assert_no_hook_failed();
}

fn a_deleted_database_is_written_again(model: &Model) {
    let pid = model.server_pid("etcd/0");
    model.shell("etcd/0", "rm /var/snap/etcd/current/member/snap/db");
    model.check("etcd/0").settle(3);
    model.shell("etcd/0", "test -s /var/snap/etcd/current/member/snap/db");
    assert_eq!(model.server_pid("etcd/0"), pid);
}

mod long {
    use super::*;

    #[test]
    fn one_machine_is_rebooted_and_one_loses_its_power() {
        let model = Model::with_cluster(PRESENT, 3);
        let writer = Writer::deploy(&model);
        model.reboot("etcd/1").settle(3);
        let leader = model.raft_leader(&model.units("etcd"));
        model.kill_machines([&leader]);
        model.start_machines([&leader]).settle(3);
        writer.stop(GAP_MS);
        model.assert_no_hook_failed();
    }

    #[test]
    fn a_member_whose_disk_was_emptied_joins_again() {
        let model = Model::with_cluster(NEXT.without_waking(), 3);
        let writer = Writer::deploy(&model);
        model.etcdctl("etcd/0", "put kept yes");
        let id = |unit: &str| {
            let members = model.etcdctl(unit, "member list");
            let line = members.lines().find(|line| line.contains(", etcd1, ")).map(ToOwned::to_owned);
            line.unwrap_or(members).split(',').next().unwrap_or_default().to_owned()
        };
        let before = id("etcd/0");
        model.harm("etcd/1", "systemctl stop snap.etcd.etcd && rm -r /var/snap/etcd/current/member");
        model.check_all().settle(3);
        assert_ne!(id("etcd/0"), before, "it is still the old member");
        assert_eq!(model.get("etcd/1", "kept"), "yes");
        // As if it had lost its data as the last one on 3.5: it still has that version and a configuration.
        model.harm(
            "etcd/2",
            "systemctl disable --now snap.etcd.etcd && rm -r /var/snap/etcd/current/member && \
             snap refresh etcd --channel=3.5/stable",
        );
        model.check_all().settle(3);
        assert_on(&model, NEXT.channel);
        writer.stop(GAP_MS);
        model.assert_no_hook_failed();
    }

    #[test]
    fn the_statuses_lead_from_deleted_files_and_a_damaged_majority_back_to_the_data() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        model.etcdctl("etcd/0", "put kept yes");
        let pid = model.server_pid("etcd/0");
        // Without its directories etcd might exit before the hook.
        model.harm("etcd/0", "find /var/snap/etcd/current/member -type f -delete");
        model.configure("etcd_settings=max-txn-ops=300");
        model.wait_for(
            "etcd/0",
            Blocked,
            "juju add-unit etcd, and once that is active, juju remove-unit etcd/0",
        );
        assert!(model.failing_action("etcd/0", &["restart"]).contains("was deleted"));
        assert_eq!(model.server_pid("etcd/0"), pid);
        model.add_units(1).wait_active("etcd/1");
        model.remove_units(&["etcd/0"], 1);
        model.add_units(2).settle(3);

        model.harm("etcd/2", WITHOUT_LOG);
        model.harm("etcd/3", OVERWRITTEN);
        model.check_all().wait_all_blocked("run the recover-quorum action on etcd/1");
        assert!(
            model
                .failing_action("etcd/1", &["recover-quorum"])
                .ends_with("confirm=true without=etcd/2,etcd/3")
        );
        model.run_action("etcd/1", &["recover-quorum", "confirm=true", "without=etcd/2,etcd/3"]);
        model.settle(3);
        assert_eq!(model.get("etcd/3", "kept"), "yes");

        model.harm("etcd/1", "rm /var/snap/etcd/current/member/wal/*.wal");
        model.check("etcd/1").wait_for("etcd/1", Active, "its member replaced");
        assert_eq!(model.get("etcd/1", "kept"), "yes");
    }

    #[test]
    fn a_unit_whose_etcd_cannot_start_does_not_block_others() {
        let model = Model::new(PRESENT.without_waking());
        model.deploy_easyrsa();
        model.deploy_etcd(3);
        model.wait_all_blocked("Missing relation");
        model.harm("etcd/1", TAKE_PORT);
        model.integrate("etcd", "easyrsa");
        for unit in ["etcd/0", "etcd/2"] {
            model.wait_for(unit, Active, "Healthy with 2 known peers");
        }
        model.wait(&["etcd/1", "--message", "address already in use"]);
        model.shell("etcd/1", "pkill -f 'http.server 2380'");
        // systemd starts the server, and a later hook promotes its member.
        wait_until("etcd/1 to become a member", || {
            model.check_all();
            model.shown("etcd/1").starts_with("active")
        });
        model.settle(3);
        a_closed_port_is_named_and_its_member_is_not_given_up(&model);
        model.assert_no_hook_failed();
    }

    mod full {
        #[test]
        fn one_machine_is_rebooted_and_one_loses_its_power() {
            super::one_machine_is_rebooted_and_one_loses_its_power();
        }
    }
}
