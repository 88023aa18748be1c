//! What a pipeline sees: the application's status, and statuses that change without `update-status`.

use crate::PRESENT;
use crate::backups::cluster;
use crate::sim::{Blocked, Model, wait_until};

fn application_status(model: &Model) -> String {
    model.status()["applications"]["etcd"]["application-status"]["current"].as_str().unwrap().to_owned()
}

/// The leader stays active, so only a derived status can show this.
fn the_application_shows_a_paused_follower(model: &Model) {
    model.make_leader("etcd/0").settle(3);
    model.run_action("etcd/2", &["pause"]);
    model.wait_all_idle();
    model.wait_active("etcd/0");
    assert_ne!(application_status(model), "active");
    assert!(!model.attempt(&["wait-for", "application", "etcd", "--timeout=1s"]).status.success());

    model.run_action("etcd/2", &["resume"]);
    model.run(&["wait-for", "application", "etcd"]);
    model.settle(3);
}

fn a_machine_that_returns_wakes_the_others(model: &Model) {
    model.kill_machines(["etcd/2"]);
    model.check("etcd/0").wait_for("etcd/0", Blocked, "");
    model.check("etcd/1").wait_for("etcd/1", Blocked, "");
    model.start_machines(["etcd/2"]);
    wait_until("the application to be active", || application_status(model) == "active");
    model.settle(3);
}

fn a_read_only_directory_is_a_warning_in_the_same_hook(model: &Model) {
    for unit in model.units("etcd") {
        model.shell(&unit, "mkdir /srv/b; mount -t tmpfs -o ro,size=2g share /srv/b");
    }
    model.configure("backup_directory=/srv/b").wait_all_idle();
    assert_eq!(application_status(model), "active");
    assert!(model.shown("etcd/1").contains("cannot write to /srv/b"), "{}", model.shown("etcd/1"));
}

#[test]
fn the_applications_status_follows_its_units_after_a_reboot_and_an_attached_resource() {
    let model = cluster(PRESENT.without_waking(), 3, &[]);
    model.run(&["model-config", "update-status-hook-interval=60m"]);
    model.settle(3);
    a_machine_that_returns_wakes_the_others(&model);

    let empty = tempfile::NamedTempFile::with_suffix(".gz").unwrap();
    model.attach(&format!("snapshot={}", empty.path().display())).settle(3);
    the_application_shows_a_paused_follower(&model);
    a_read_only_directory_is_a_warning_in_the_same_hook(&model);
    model.assert_no_hook_failed();
}

mod long {
    use std::path::Path;

    use super::*;
    use crate::sim::{given, released_charm};
    use crate::versions::PREVIOUS_RELEASE;

    fn refresh(model: &Model, charm: &Path, units: usize) {
        model.run(&["refresh", "etcd", "--path", &charm.display().to_string()]);
        model.settle(units);
    }

    fn the_application_follows_an_invalid_option(model: &Model, units: usize) {
        model.configure("backup_keep=0").wait_all_blocked("backup_keep");
        model.wait_all_idle();
        assert_eq!(application_status(model), "blocked");
        model.reset("backup_keep").settle(units);
        assert_eq!(application_status(model), "active");
    }

    #[test]
    fn the_applications_status_does_not_freeze_after_a_refresh_from_0_9_0() {
        let model = Model::new(PRESENT);
        let options = ["--config", "certificate_authority=internal"];
        model.deploy_etcd_from(&released_charm("0.9.0"), "etcd", 1, &options);
        model.settle(1);
        refresh(&model, &given("ETCD_CHARM"), 1);
        the_application_follows_an_invalid_option(&model, 1);

        // Only the application's databag tells the new leader about the earlier release.
        model.add_units(1).settle(2);
        model.remove_units(&["etcd/0"], 1);
        the_application_follows_an_invalid_option(&model, 1);
    }

    #[test]
    fn juju_keeps_the_applications_status_if_a_machine_is_down_during_a_refresh_or_a_step_back() {
        let model = Model::new(PRESENT);
        let previous = released_charm(PREVIOUS_RELEASE);
        model.deploy_etcd_from(&previous, "etcd", 3, &["--config", "certificate_authority=internal"]);
        model.settle(3);
        for charm in [given("ETCD_CHARM"), previous] {
            model.kill_machines(["etcd/2"]);
            model.run(&["refresh", "etcd", "--path", &charm.display().to_string()]);
            model.start_machines(["etcd/2"]).settle(3);
            the_application_shows_a_paused_follower(&model);
            model.check_all().settle(3);
        }
        model.reboot("etcd/0").settle(3);
        the_application_shows_a_paused_follower(&model);
    }
}
