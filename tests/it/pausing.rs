//! The actions `pause`, `resume` and `restart`, and the hooks around an upgrade of Ubuntu.

use crate::sim::{Active, Kind, Model, Writer};

const UNITS: [&str; 3] = ["etcd/0", "etcd/1", "etcd/2"];

fn assert_stays_down(model: &Model, unit: &str) {
    model.wait(&[unit, "--status", "maintenance", "--message", "is paused", "--idle"]);
    model.shell(unit, "systemctl start snap.etcd.etcd");
    assert_eq!(model.server_pid(unit).trim(), "0");
}

mod long {
    use super::*;
    use crate::PRESENT;

    #[test]
    fn a_paused_member_stays_down_while_the_cluster_goes_on() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        let (paused, other) = one_of_two_pauses_is_refused(&model);
        model.make_leader(paused).wait_for(other, Active, &format!("(paused: {paused})"));
        let (health, failure) = model.action(other, &["health"]);
        assert!(failure.unwrap().contains(&format!("juju run {paused} resume")), "{health}");

        model.configure("heartbeat_interval=150").configure("extra_sans=paused.example");
        model.wait(&[other, "--message", "which is paused", "--idle"]);
        model.etcdctl(other, "put meanwhile yes");
        assert_stays_down(&model, paused);
        model.run_action(paused, &["resume"]);
        assert!(model.etcdctl(paused, "get meanwhile --consistency=s").contains("yes"));
        model.settle(3);
        let certificate =
            model.shell(paused, "openssl x509 -noout -text -in /var/snap/etcd/common/server.crt");
        assert!(certificate.contains("paused.example"), "{certificate}");

        all_restart_in_turn(&model);
        an_upgrade_of_ubuntu_pauses_and_resumes(&model);
        model.run_action("etcd/2", &["pause"]);
        model.remove_units(&["etcd/2"], 2);
        model.assert_no_hook_failed();
    }

    /// Returns the paused unit, and the other one.
    fn one_of_two_pauses_is_refused(model: &Model) -> (&'static str, &'static str) {
        let runs = ["etcd/0", "etcd/1"]
            .map(|unit| model.start(&["run", "--wait=5m", unit, "pause", "--format", "json"]));
        let answers = runs.map(|run| String::from_utf8(run.wait_with_output().unwrap().stdout).unwrap());
        match answers.each_ref().map(|answer| answer.contains("cannot spare this member")) {
            [false, true] => ("etcd/0", "etcd/1"),
            [true, false] => ("etcd/1", "etcd/0"),
            _ => panic!("{answers:?}"),
        }
    }

    fn all_restart_in_turn(model: &Model) {
        let before = UNITS.map(|unit| model.server_pid(unit));
        let answer = model.run(&[&["run", "--wait=5m"], &UNITS[..], &["restart"]].concat());
        assert_eq!(answer.matches("has restarted").count(), 3, "{answer}");
        for (unit, before) in UNITS.into_iter().zip(before) {
            assert_ne!(model.server_pid(unit), before, "{unit}");
        }
        model.settle(3);
    }

    fn an_upgrade_of_ubuntu_pauses_and_resumes(model: &Model) {
        let hook = |name: &str| format!("JUJU_DISPATCH_PATH=hooks/{name}-series-upgrade ./dispatch 2>&1");
        model.exec("etcd/0", &hook("pre"));
        assert_stays_down(model, "etcd/0");
        assert!(model.shown("etcd/0").contains("again: juju upgrade-machine "), "{}", model.shown("etcd/0"));
        let refusal = model.exec("etcd/1", &format!("! {}", hook("pre")));
        assert!(refusal.contains("cannot spare this member"), "{refusal}");
        model.exec("etcd/0", &hook("post"));
        model.settle(3);
    }

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn backups_go_on_during_a_pause_and_the_member_returns_after_a_restore() {
        let model = Model::with_cluster(PRESENT, 3);
        model.make_bucket(crate::sim::Bucket::MinioOnTrack2, None);
        model.settle(3);
        model.await_backups("etcd/0", "restorable");
        // One of the three records the change log when it is paused.
        for (paused, other) in [("etcd/0", "etcd/1"), ("etcd/1", "etcd/2"), ("etcd/2", "etcd/0")] {
            model.run_action(paused, &["pause"]);
            let answer = model.etcdctl(other, &format!("put last {paused} -w json"));
            let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
            let listed = model.await_backups(other, &format!("to {},", answer["header"]["revision"]));
            assert!(!listed.contains("hole"), "{listed}");
            model.run_action(paused, &["resume"]);
        }
        model.make_leader("etcd/0").run_action("etcd/2", &["pause"]);
        model.run_action("etcd/0", &["restore", "revision=latest"]);
        model.wait_for("etcd/1", Active, "Healthy with 2 known peers (paused: etcd/2)");
        assert_stays_down(&model, "etcd/2");
        model.run_action("etcd/2", &["resume"]);
        assert_eq!(model.get("etcd/2", "last"), "etcd/2");
        model.settle(3);
        model.assert_one_cluster();
        model.assert_no_hook_failed();
    }
}

mod full {
    use super::*;

    const BOOTED: Kind = Kind { machines: Some("full"), ..crate::PRESENT };
    /// No interruption of the writes may reach a second.
    const GAP_MS: u64 = 999;

    #[test]
    fn three_machines_are_paused_rebooted_and_resumed_in_turn() {
        let model = Model::with_cluster(BOOTED.without_waking(), 3);
        let writer = Writer::deploy(&model);
        for unit in UNITS {
            model.run_action(unit, &["pause"]);
            // snapd enables the service again, so that only the pause keeps it from starting at boot.
            model.shell(unit, "snap start --enable etcd");
            model.reboot(unit).check(unit);
            assert_stays_down(&model, unit);
            writer.wait_for(writer.acknowledged());
            model.run_action(unit, &["resume"]);
        }
        model.settle(3);
        assert!(model.has_handed_over(&model.units("etcd")));
        writer.stop(GAP_MS);
        model.assert_no_hook_failed();
    }
}
