//! Machines and models that differ from the usual one: no snap store, a container that refuses mounts, a
//! consumer in another model, an operator who skips a hook.

use crate::PRESENT;
use crate::sim::{Model, given_in, run_script};
use crate::sources::{bring, folder, options, pid, release, set};

/// One unit that needs no other application.
const ALONE: [&str; 2] = ["--config", "certificate_authority=internal"];

#[test]
fn without_a_store_the_status_names_each_snap_that_snapd_lacks() {
    let folder = folder();
    let script = "touch .offline; for snap in core18:base snapd:snapd; do
            mkdir -p s/meta; printf 'name: %s\\nversion: \"1\"\\ntype: %s\\n' ${snap%:*} ${snap#*:} > s/meta/snap.yaml
            mksquashfs s ${snap%:*}.snap -quiet -no-progress -no-xattrs; done";
    run_script(folder.path(), script, &[]);
    let model = Model::with_store(PRESENT.without_waking(), folder.path().to_owned());
    let etcd = format!("etcd={}", given_in("JUJU_SIM_SNAPS", "etcd/3.5/stable.snap").display());
    model.deploy_etcd_with(1, &[&ALONE[..], &["--resource", &etcd]].concat());
    model.wait_all_blocked(
        "run snap download core18 on a machine that can reach a snap store, then run juju attach-resource etcd core=./core18_",
    );
    model.attach(&format!("core={}", folder.path().join("core18.snap").display()));
    model.wait_all_blocked(
        "run snap download snapd on a machine that can reach a snap store, copy both files to this machine",
    );
    model.shell("etcd/0", "snap install --dangerous /run/juju-sim/store/snapd.snap");
    model.check_all().settle(1);
    model.assert_no_hook_failed();
}

/// What `health` says about the sandbox of `etcd/0`.
pub fn sandbox(model: &Model) -> Option<String> {
    model.run_action("etcd/0", &["health"])["sandbox"].as_str().map(str::to_owned)
}

#[test]
fn a_release_starts_with_as_much_of_its_sandbox_as_the_machine_allows() {
    let folder = folder();
    let [first, other] = ["first", "other"].map(|note| options("/srv", &release("3.5", note, folder.path())));
    let model = Model::new(PRESENT.without_waking());
    let refuse = |names: &str| {
        model.shell("etcd/0", &format!("mkdir -p /etc/juju-sim; echo {names} > /etc/juju-sim/refused-mounts"))
    };
    let reduced =
        |names: &str| Some(format!("reduced, because this unit's machine does not support {names}"));
    model.deploy_etcd_with(1, &ALONE);
    model.settle(1);
    model.etcdctl("etcd/0", "put kept here");
    bring(&model, folder.path(), "etcd/0");
    refuse("ProtectProc");
    set(&model, &first);
    model.settle(1);
    assert_eq!(sandbox(&model), reduced("ProtectProc"));

    // The container comes back with another profile.
    refuse("PrivateDevices ReadWritePaths");
    model.reboot("etcd/0").settle(1);
    assert_eq!(sandbox(&model), reduced("ProtectSystem, ReadWritePaths, PrivateDevices"));

    refuse("");
    let before = pid(&model, "etcd/0");
    set(&model, &other);
    model.settle(1);
    assert_ne!(pid(&model, "etcd/0"), before);
    assert_eq!((sandbox(&model), model.get("etcd/0", "kept").as_str()), (None, "here"));
    model.assert_no_hook_failed();
}

#[test]
fn a_member_stays_where_it_is_in_the_hooks_of_a_relation_across_models() {
    let model = Model::with_cluster(PRESENT.without_waking(), 1);
    model.make_consumer("consumer");
    model.wait_all_idle();
    model.run(&["lab", "cross-model", model.exec("etcd/0", "relation-ids db").trim()]);
    let before = (model.etcd_config("etcd/0"), model.server_pid("etcd/0"));
    // The first hook gets a certificate for the public address, and a member moves only with that.
    for word in ["one", "two"] {
        model.shell("etcd/0", "rm /run/etcd-charm.secrets/answers");
        model.exec("consumer/0", &format!("relation-set -r $(relation-ids db) word={word}"));
        model.wait_all_idle();
        assert_eq!((model.etcd_config("etcd/0"), model.server_pid("etcd/0")), before);
        let record =
            model.exec("etcd/0", "relation-get -r $(relation-ids cluster) db-ingress-address etcd/0");
        assert!(record.starts_with("10."), "{record}");
    }
    let told = &model.told("consumer/0", "db")[0]["connection_string"];
    assert!(told.starts_with("https://203.0.113."), "{told}");
    model.assert_no_hook_failed();
}

#[test]
fn the_next_check_makes_up_for_a_hook_that_failed_at_once_and_was_skipped() {
    let model = Model::new(PRESENT.without_waking());
    model.deploy_etcd_with(1, &ALONE);
    model.settle(1);
    model.check_all().check_all();
    model.run(&["model-config", "automatically-retry-hooks=false"]);
    model.shell("etcd/0", "cd /var/lib/etcd-charm; mv moved-in aside; mkdir moved-in");
    model.configure("heartbeat_interval=150").wait(&["etcd/0", "--status", "error"]);
    model.shell("etcd/0", "cd /var/lib/etcd-charm; rmdir moved-in; mv aside moved-in");
    model.run(&["resolved", "--no-retry", "etcd/0"]);
    model.check_all().settle(1);
    assert!(model.etcd_config("etcd/0").contains("heartbeat-interval: 150"));
}
