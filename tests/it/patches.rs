//! The action `upgrade`: installs what the store now has in the tracked channel, or the snap that is now
//! attached, for the whole application.

use std::path::Path;

use serde_json::Value;

use crate::sim::{Blocked, Kind, Model, RESTART_MS, Writer, given_in, wait_until};
use crate::sources::{broken_snap, folder};
use crate::upgrading::{ENDS, store_with_a_broken_version, version, with_a_consumer};
use crate::walking::assert_on;
use crate::{OLD, PRESENT};

/// Releases the snap of this channel to 3.5/stable too, with this revision number.
fn publish(store: &Path, channel: &str, revision: u32) {
    let stable = store.join("etcd/3.5/stable");
    std::fs::copy(store.join("etcd").join(format!("{channel}.snap")), stable.with_extension("snap")).unwrap();
    std::fs::write(stable.with_extension("revision"), revision.to_string()).unwrap();
}

fn upgrade(model: &Model, unit: &str, words: &[&str]) -> Value {
    model.run_action(unit, &[&["upgrade"], words].concat())
}

/// A store whose 3.5/stable is an older patch release, with a later one in 3.5/candidate and one that does
/// not serve in 3.5/beta.
fn store() -> tempfile::TempDir {
    let store = tempfile::Builder::new().prefix("store-").tempdir().unwrap();
    store_with_a_broken_version(store.path(), ENDS);
    let tracks = store.path().join("etcd/3.5");
    std::fs::rename(tracks.join("stable.snap"), tracks.join("beta.snap")).unwrap();
    std::fs::write(tracks.join("beta.revision"), "30520").unwrap();
    for name in ["stable.snap", "stable.revision"] {
        std::fs::copy(given_in("JUJU_SIM_SNAPS", "etcd/3.5").join(name), tracks.join(name)).unwrap();
    }
    store
}

fn a_snap_that_fails_is_called_off(model: &Model, installed: &str) {
    let folder = folder();
    model.attach(&format!("etcd={}", broken_snap(folder.path()))).settle(3);
    upgrade(model, &model.leader(), &[]);
    model.wait_for("etcd/0", Blocked, "was rolled back");
    model.attach(installed).wait_idle("etcd");
    assert_eq!(upgrade(model, &model.leader(), &[])["cancelled"], "the upgrade to etcd 3.4.99");
    model.settle(3);
}

/// No action is needed: the daily check finds a patch in the store, and the window is open.
#[test]
fn in_the_upgrade_window_patches_are_installed_automatically() {
    let store = store();
    let model = Model::with_store(PRESENT.without_waking(), store.path().to_owned());
    model.make_cluster(2);
    publish(store.path(), "3.5/candidate", 30533);
    let check = || model.check_all().settle(2);
    check();
    assert_eq!(version(&model, "etcd/0"), PRESENT.version(), "off by default");
    model.configure("upgrade_window=hourly").settle(2);
    check();
    for unit in ["etcd/0", "etcd/1"] {
        wait_until("the patch", || version(&model, unit) == "3.5.33");
    }
    model.settle(2);
    model.assert_no_hook_failed();
}

/// Each kind of installation without a channel gets told what upgrades it instead.
pub fn an_application_without_a_channel_is_told_how_to_get_patches(model: &Model, kind: Kind) {
    let branch = kind.channel.replace("stable", "edge/fix");
    model.configure(&format!("channel={branch}"));
    model.wait_idle("etcd");
    let failure = || model.failing_action("etcd/0", &["upgrade"]);
    assert!(failure().starts_with(&format!("{branch} is a branch, and the snap store does not report")));
    model.reset("channel").settle(1);
    assert_eq!(
        failure(),
        format!("channel=auto does not track a channel: set channel={}, then retry", kind.channel)
    );
}

mod long {
    use super::*;

    #[test]
    fn newer_attached_snaps_reach_all_units_by_the_same_action() {
        let snap = |channel: &str| {
            let path = given_in("JUJU_SIM_SNAPS", &format!("etcd/{channel}.snap"));
            format!("etcd={}", path.display())
        };
        let model = Model::new(OLD);
        model.deploy_easyrsa();
        model.deploy_etcd_with(3, &["--resource", &snap("3.4/stable")]);
        model.integrate("etcd", "easyrsa").settle(3);
        let told = upgrade(&model, "etcd/0", &["check=true"]);
        let none = format!(
            "all units already run the attached version, etcd {}; to install another build of that version, run the install action on each unit",
            OLD.version()
        );
        assert_eq!(told["output"], none);
        // A channel would hold back units with another minor version.
        model.reset("channel").settle(3);
        a_snap_that_fails_is_called_off(&model, &snap("3.4/stable"));
        let writer = Writer::deploy(&model);
        for channel in &crate::UPGRADE_PATH[1..] {
            model.attach(&snap(channel)).settle(3);
            model.check_all().settle(3);
            let (health, _) = model.action("etcd/0", &["health"]);
            let offered = health["offered"].as_str().unwrap();
            assert!(offered.ends_with(" is attached: run the upgrade action on the leader"), "{health}");
            assert_eq!(upgrade(&model, &model.leader(), &[])["moves"], "etcd/0 etcd/1 etcd/2");
            model.settle(3);
            assert_on(&model, channel);
        }
        writer.stop(RESTART_MS);
        model.assert_no_hook_failed();
    }

    #[test]
    fn one_action_installs_a_patch_on_all_units_after_a_failed_one() {
        let store = store();
        let model = with_a_consumer(PRESENT.without_waking(), store.path());
        let writer = Writer::start(&model, "consumer/0");
        let versions =
            || -> Vec<String> { model.units("etcd").iter().map(|unit| version(&model, unit)).collect() };
        let before = versions();
        let nothing = upgrade(&model, "etcd/0", &[]);
        assert!(
            nothing["output"].as_str().unwrap().starts_with("all units are up to date with 3.5/stable: ")
        );

        // A new release in the store alone upgrades nobody, but it is reported.
        publish(store.path(), "3.5/beta", 30520);
        model.check_all().settle(3);
        let (health, _) = model.action("etcd/0", &["health"]);
        let offered = "the snap store has etcd 3.5.99 (revision 30520) in 3.5/stable: if the channel option is auto, set channel=3.5/stable; \
                       then run the upgrade action on the leader";
        assert_eq!(health["offered"], offered, "{health}");
        let log = model.log();
        assert!(log.contains(offered), "{log}");
        let concern =
            format!("etcd {}: in versions before 3.5.33, watches ignore permissions", PRESENT.version());
        assert_eq!(log.contains(&concern), PRESENT.is_older_than([3, 5, 33]), "{log}");
        let leader = &model.leader();
        let follower = &model.units("etcd").into_iter().find(|unit| unit != leader).unwrap();
        let failure = model.failing_action(follower, &["upgrade"]);
        assert_eq!(failure, "only the leader can upgrade all units: juju run etcd/leader upgrade");
        let looked = upgrade(&model, follower, &["check=true"]);
        assert_eq!(looked["moves"], "etcd/0 etcd/1 etcd/2", "{looked}");
        assert_eq!(looked["next"], "juju run etcd/leader upgrade --wait=30m\n");
        model.settle(3);
        assert_eq!(versions(), before);

        upgrade(&model, leader, &[]);
        let refused = "channel 3.5/stable (revision 30520): the new etcd did not become healthy and was rolled back: etcd does not start";
        model.wait_for("etcd/0", Blocked, refused);
        model.wait_idle("etcd");
        assert_eq!(versions(), before);
        assert!(
            model.shown("etcd/1").contains("waiting until etcd/0 runs 3.5.99"),
            "{}",
            model.shown("etcd/1")
        );

        publish(store.path(), "3.5/candidate", 30533);
        let told = upgrade(&model, leader, &[]);
        let offered = told["offered"]["version"].as_str().unwrap();
        assert_eq!(told["moves"], "etcd/0 etcd/1 etcd/2", "{told}");
        model.settle(3);
        assert_eq!(versions(), [offered; 3]);
        writer.stop(RESTART_MS);
        model.assert_no_hook_failed();
    }
}
