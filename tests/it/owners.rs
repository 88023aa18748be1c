//! Machines with data that is not the unit's: another application's, or an earlier unit's.

use crate::PRESENT;
use crate::sim::{Active, Blocked, Model, RESTART_MS, Writer, given, run_script};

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
    let model = Model::with_cluster(PRESENT.without_waking(), 1);
    let archive = left_by(&model, "etcd/0", home.path());
    deploy_there(&model, &archive);
    let before = digest(&model);
    model.integrate("second", "easyrsa");
    model.wait_for("second", Blocked, "holds data of a member of cluster");
    assert_eq!(model.shell("second/0", "pgrep -x etcd || true"), "");
    assert_eq!(digest(&model), before);

    // A server that somebody runs on it is left alone and not published.
    model.shell("second/0", "systemctl start snap.etcd.etcd");
    let server = model.server_pid("second/0");
    model.check("second/0");
    model.wait_for("second", Blocked, "it is not touched");
    assert_eq!(model.server_pid("second/0"), server);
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
    let model = Model::with_cluster(PRESENT.without_waking(), 3);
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

    /// A neighbour keeps the machine while three applications come and go: with a later snap, a release, and the snap.
    #[test]
    fn a_machine_keeps_the_data_of_a_removed_application_but_neither_its_keys_nor_its_etcd() {
        let model = Model::new(PRESENT.without_waking());
        model.deploy_charm("consumer", "neighbour");
        model.wait_all_idle();
        let on_machine = |line: &str| model.shell("neighbour/0", line);
        let folder = tempfile::tempdir().unwrap();
        let programs = given("ETCD_BINARIES").display().to_string();
        let pack = "tar -C \"$1\" -c 3.5 | gzip -1 > etcd.tar.gz; sha256sum etcd.tar.gz | cut -c-64";
        let sum = format!("source-sum={}", run_script(folder.path(), pack, &[&programs]).trim());
        model.run(&["scp", &folder.path().join("etcd.tar.gz").display().to_string(), "neighbour/0:/srv/"]);
        let charm = given("ETCD_CHARM").display().to_string();
        let deploy = |name: &str, options: &[&str]| {
            let mut words =
                vec!["deploy", &charm, name, "--to", "0", "--config", "certificate_authority=internal"];
            words.extend(options.iter().flat_map(|option| ["--config", option]));
            model.run(&words);
        };
        let follow_the_status = |name: &str| {
            let unit = format!("{name}/0");
            model.wait_for(name, Blocked, "it is not started");
            let status = model.status();
            let message = status["applications"][name]["units"][&unit]["workload-status"]["message"].as_str();
            let (_, command) = message.unwrap().split_once(&format!("juju exec --unit {unit} '")).unwrap();
            model.exec(&unit, command.trim_end_matches('\''));
            model.check(&unit);
        };
        let serve_and_leave = |name: &str, minor: &str| {
            let unit = format!("{name}/0");
            model.wait_for(name, Active, "Healthy with 1 known peer");
            let status = model.etcdctl(&unit, "endpoint status");
            assert!(status.contains(&format!(" {minor}.")), "{status}");
            model.etcdctl(&unit, &format!("put written-by-{name} yes"));
            model.run(&["remove-application", name, "--no-prompt"]);
            model.wait(&[name, "--units", "0"]);
            let keys = "grep -rls 'PRIVATE KEY' /var/snap /var/lib/etcd-charm /run/etcd-charm.*; ls /var/lib/etcd-charm/sealing-key; true";
            assert_eq!(on_machine(keys), "", "{name}");
            on_machine("test ! -e /usr/local/bin/etcdctl");
        };
        deploy("first", &["channel=3.6/stable"]);
        serve_and_leave("first", "3.6");
        deploy("second", &["bin-source=/srv/etcd.tar.gz", &sum]);
        follow_the_status("second");
        serve_and_leave("second", "3.5");
        deploy("third", &["channel=3.4/stable"]);
        follow_the_status("third");
        serve_and_leave("third", "3.4");
        for name in ["first", "second", "third"] {
            on_machine(&format!("grep -rqa written-by-{name} /var/snap"));
        }
        model.assert_no_hook_failed();
    }
}
