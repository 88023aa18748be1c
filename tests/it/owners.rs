//! Machines with data that is not the unit's: another application's, or an earlier unit's.

use crate::PRESENT;
use crate::sim::{Active, Blocked, Model, RESTART_MS, Writer};

const FILES: &str = "/var/snap/etcd/current/member /var/snap/etcd/common";

/// What an earlier application has left on a machine, as an archive on this host.
fn left_by(model: &Model, unit: &str, home: &std::path::Path) -> String {
    model.etcdctl(unit, "put kept yes");
    let pack = format!(
        "systemctl stop snap.etcd.etcd && tar -cShf /home/ubuntu/left.tar {FILES} && systemctl start snap.etcd.etcd"
    );
    model.shell(unit, &pack);
    let archive = home.join("left.tar").display().to_string();
    model.run(&["scp", &format!("{unit}:/home/ubuntu/left.tar"), &archive]);
    archive
}

/// A new application whose machine has all of that, at the point where it needs its authority.
fn deploy_there(model: &Model, archive: &str) {
    model.deploy_another_etcd("second", &[]);
    model.wait_for("second", Blocked, "Missing relation");
    model.run(&["scp", archive, "second/0:/home/ubuntu/left.tar"]);
    model.shell("second/0", "tar -xf /home/ubuntu/left.tar -C / && ls /var/snap/etcd/current/member/wal");
}

fn digest(model: &Model) -> String {
    model.shell("second/0", "cd /var/snap/etcd/current && find member -type f | sort | xargs cksum")
}

#[test]
fn data_of_another_application_is_neither_started_nor_touched() {
    let home = tempfile::tempdir().unwrap();
    let model = Model::with_cluster(PRESENT, 1);
    let archive = left_by(&model, "etcd/0", home.path());
    deploy_there(&model, &archive);
    let before = digest(&model);
    model.integrate("second", "easyrsa");
    model.wait_for("second", Blocked, "holds data of a member of cluster");
    assert_eq!(model.shell("second/0", "pgrep -x etcd || true"), "");
    assert_eq!(digest(&model), before);

    // A server that somebody runs on it is left alone and not published.
    model.shell("second/0", "systemctl start snap.etcd.etcd");
    let server = model.shell("second/0", "pgrep -x etcd");
    model.check("second/0");
    model.wait_for("second", Blocked, "it is not touched");
    assert_eq!(model.shell("second/0", "pgrep -x etcd"), server);
    let published = model.run(&["show-unit", "second/0"]);
    assert!(!published.contains("member-id"), "{published}");
    let (results, failure) = model.action("second/0", &["snapshot"]);
    assert!(failure.is_some(), "{results}");

    // What the status says to do.
    let status = model.status();
    let message = &status["applications"]["second"]["units"]["second/0"]["workload-status"]["message"];
    let (_, command) = message.as_str().unwrap().split_once("juju exec --unit second/0 '").unwrap();
    model.exec("second/0", command.trim_end_matches('\''));
    model.check("second/0");
    model.wait_for("second", Active, "Healthy with 1 known peer");
    assert_eq!(model.get("second/0", "kept"), "");
    assert_eq!(model.get("etcd/0", "kept"), "yes");
    model.note_keys(1);
    model.assert_no_hook_failed();
}

/// As after a refresh from a revision that kept no owner record.
#[test]
fn a_unit_recognizes_its_data_without_the_owner_file() {
    let model = Model::with_cluster(PRESENT, 3);
    for unit in model.units("etcd") {
        model.shell(&unit, "rm /var/lib/etcd-charm/owner && systemctl stop snap.etcd.etcd");
    }
    model.configure("snapshot_count=20000").settle(3);
    for unit in model.units("etcd") {
        model.shell(&unit, &format!("grep unit={unit} /var/lib/etcd-charm/owner"));
    }
    model.assert_no_hook_failed();
}

mod long {
    use super::*;

    /// It is deployed to a machine whose etcd serves, and removed again.
    #[test]
    fn a_second_application_on_a_machine_leaves_the_first_one_alone() {
        let model = Model::with_cluster(PRESENT, 3);
        let writer = Writer::deploy(&model);
        let machine = model.status()["applications"]["etcd"]["units"]["etcd/1"]["machine"].clone();
        let server = model.server_pid("etcd/1");
        model.deploy_another_etcd("second", &["--to", machine.as_str().unwrap()]);
        model.integrate("second", "easyrsa");
        model.wait_for("second", Blocked, "holds data of etcd/1");
        model.check("second/0").check_all().settle(3);
        model.run(&["remove-application", "second", "--no-prompt"]);
        model.wait(&["second", "--units", "0"]);
        model.check_all().settle(3);
        assert_eq!(model.server_pid("etcd/1"), server, "it was restarted");
        writer.stop(RESTART_MS);
        model.assert_one_cluster();
        model.assert_no_hook_failed();
    }
}
