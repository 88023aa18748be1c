//! The action `downgrade`: back by one minor version at a time, and up again, while clients write.

use crate::OLD;
use crate::sim::{Blocked, Kind, Model, RESTART_MS, Writer, wait_until};
use crate::upgrading::version;
use crate::walking::{assert_on, move_to};

/// Makes this unit's refreshes fail.
const NO_STORE: &str = r#"printf '#!/bin/sh\n[ "$1" != refresh ] || { echo error: no store >&2; exit 1; }\nexec /usr/bin/snap "$@"\n' \
    > /usr/local/sbin/snap; chmod 755 /usr/local/sbin/snap"#;

mod long {
    use super::*;

    /// The cluster has not adopted the new version, so no preparation is needed.
    #[test]
    fn an_upgrade_that_has_reached_only_one_unit_is_called_off() {
        let model = Model::with_cluster(OLD.without_waking(), 2);
        let writer = Writer::deploy(&model);
        for (old, new) in crate::UPGRADE_PATH.iter().zip(&crate::UPGRADE_PATH[1..]) {
            move_to(&model, old);
            model.shell("etcd/1", NO_STORE);
            model.configure(&format!("channel={new}"));
            model.wait_for("etcd/1", Blocked, "no store");
            assert!(version(&model, "etcd/0").starts_with(&new[..3]));
            move_to(&model, old);
            model.shell("etcd/1", "rm /usr/local/sbin/snap");
        }
        writer.pause().verify();
        model.assert_no_hook_failed();
    }

    #[test]
    fn a_cluster_goes_from_3_7_to_3_5_and_back_under_a_writer() {
        let model = Model::with_cluster(Kind { channel: "3.7/stable", ..crate::PRESENT }.without_waking(), 3);
        model.run(&["model-config", "update-status-hook-interval=60m"]);
        // The lowest unit switches first, so the action must wake it.
        model.make_leader("etcd/2").make_consumer("consumer");
        let before = model.member_ids("etcd/0");
        let writer = Writer::start(&model, "consumer/0");
        let downgrade = |words: &[&str]| model.action(&model.leader(), &[&["downgrade"], words].concat());

        assert_eq!(downgrade(&[]).1, None);
        assert_eq!(downgrade(&["cancel=true"]).0["output"], "the cluster will keep its current version");
        model.configure("channel=3.6/stable");
        let first = "channel 3.6/stable is older than the installed 3.7: run the downgrade action on the leader first, or set channel=3.7/stable";
        model.wait_all_blocked(first);
        let (looked, failure) = downgrade(&["check=true"]);
        assert_eq!(
            (looked["output"].as_str(), failure),
            (Some("all members can be downgraded to 3.6"), None)
        );
        assert_eq!(looked["next"], "juju run etcd/leader downgrade --wait=30m\n");
        model.wait_all_idle();
        model.wait_all_blocked(first);
        let (told, failure) = downgrade(&[]);
        assert_eq!(failure, None, "{told}");
        model.settle(3);
        assert_on(&model, "3.6/stable");

        let (told, failure) = downgrade(&[]);
        assert_eq!(failure, None, "{told}");
        let output = told["output"].as_str().unwrap();
        assert!(output.contains("the members are prepared for 3.5: set channel=3.5/stable"), "{told}");
        move_to(&model, "3.5/candidate");
        let (_, failure) = downgrade(&[]);
        assert!(failure.unwrap().contains("cannot be downgraded, only 3.6 and later can"));

        // The raft leader looks every 5 s whether a downgrade is complete. Before that, it would have to be cancelled.
        let ended = "journalctl -u snap.etcd.etcd -o cat | grep 'has been downgraded.*\"3[.]5' || true";
        wait_until("the end of the downgrade", || {
            model.units("etcd").iter().any(|unit| !model.shell(unit, ended).is_empty())
        });
        // Nothing is left behind that would prevent another upgrade.
        move_to(&model, "3.6/stable");
        move_to(&model, "3.7/stable");
        writer.stop(RESTART_MS);
        assert_eq!(model.member_ids("etcd/0"), before);
        model.assert_no_hook_failed();
    }
}
