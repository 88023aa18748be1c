//! From nothing to a serving cluster, in any order of the operator's commands.

use crate::incidents::assert_as_documented;
use crate::sim::{Kind, Model};
use crate::{actions, certificates, echoes, on_kinds, patches};

on_kinds!(one_unit_is_related_to_the_authority_before_it_is_up: PRESENT; ALL);
on_kinds!(three_units_form_a_cluster_without_update_status: NEWEST; ALL; full: OLD, NEWEST);

/// The unit then also gets the wrong input that needs no second unit.
fn one_unit_is_related_to_the_authority_before_it_is_up(kind: Kind) {
    let model = Model::new(kind.without_waking());
    model.deploy_etcd(1);
    model.deploy_real_easyrsa("easyrsa");
    model.integrate("etcd", "easyrsa").settle(1);
    a_wrong_option_blocks_and_is_mended(&model);
    patches::an_application_without_a_channel_is_told_how_to_get_patches(&model, kind);
    echoes::a_value_of_any_size_and_form_is_shown_in_one_short_line(&model);
    crate::network::a_rejected_client_is_named_but_a_probe_is_not(&model);
    model.assert_no_hook_failed();
}

fn a_wrong_option_blocks_and_is_mended(model: &Model) {
    let pid = model.server_pid("etcd/0");
    model.configure("port=70000");
    model.wait_all_blocked("port: 70000 is not a port; accepted: 1 to 65535");
    let checks = &model.run_action("etcd/0", &["checkup"])["checks"];
    assert!(checks["options"].to_string().contains("port: 70000"), "{checks}");
    assert_eq!(checks["other-problems"], "ok", "the problem is listed once");
    model.reset("port").configure("defrag_window=Sunday 3am").wait_all_blocked("defrag_window");
    assert_as_documented(model, "etcd/0", "A mistyped option");
    model.reset("defrag_window").settle(1);
    assert_eq!(pid, model.server_pid("etcd/0"), "etcd was restarted");
}

/// One cluster serves all checks of a new one. The last of them kills its machines.
fn three_units_form_a_cluster_without_update_status(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 3);
    the_members_are_up_and_know_each_other(&model, kind);
    keys_are_private(&model);
    a_healthy_check_costs_one_tool_call(&model, kind);
    actions::exec_runs_update_status(&model);
    actions::credentials_are_packed_privately_and_work(&model);
    actions::etcdctl_takes_flags_beside_its_variables(&model);
    actions::etcdctl_works_with_sudo_and_yields_to_another(&model);
    actions::the_cis_benchmark_finds_only_what_is_wrong(&model);
    certificates::the_authority_can_be_removed_and_related_again(&model);
    consumers_get_the_same_from_every_unit(&model);
    model.assert_no_hook_failed();
    actions::health_tells_the_truth(&model, kind);
}

/// Also checks ports, version and application status.
fn the_members_are_up_and_know_each_other(model: &Model, kind: Kind) {
    let status = model.status();
    let etcd = &status["applications"]["etcd"];
    assert_eq!(etcd["application-status"]["current"], "active", "{etcd}");
    let minor = kind.channel.split('/').next().unwrap();
    assert!(etcd["version"].as_str().unwrap().starts_with(minor), "{etcd}");
    for (_, unit) in etcd["units"].as_object().unwrap() {
        assert_eq!(unit["open-ports"], serde_json::json!(["2379/tcp"]), "{unit}");
    }
    let members = model.etcdctl("etcd/1", "member list -w json");
    let members: serde_json::Value = serde_json::from_str(&members).unwrap();
    let mut names: Vec<&str> =
        members["members"].as_array().unwrap().iter().map(|m| m["name"].as_str().unwrap()).collect();
    names.sort_unstable();
    assert_eq!(names, ["etcd0", "etcd1", "etcd2"]);
    let proxy = "export https_proxy=http://127.0.0.1:9 no_proxy=127.0.0.1; unset HTTPS_PROXY NO_PROXY";
    model.shell("etcd/0", &format!("{proxy}; . /etc/profile.d/etcd.sh; etcdctl endpoint health --cluster"));
    let complaint =
        ". /etc/profile.d/etcd.sh; etcdctl get nothing 2>&1 | grep 'unrecognized environment' || true";
    assert_eq!(
        model.shell("etcd/0", complaint),
        "",
        "root's shell sets a variable that this etcdctl does not know"
    );
    let log = model.log();
    assert!(log.contains("end event=install peak_memory="), "each run logs its end");
    assert!(!log.contains("Restarting etcd"), "a new member needs no restart");
    assert!(!log.contains("update-status"), "the cluster must not need update-status");
}

/// No file written by the charm lets other users of the machine read a key.
fn keys_are_private(model: &Model) {
    let readable = model.shell("etcd/0", "find /var/snap/etcd /root /home -name '*.key' -perm /077");
    assert_eq!(readable, "", "keys that others can read");
}

/// Every hook tool call starts a process, on every unit, every few minutes.
fn a_healthy_check_costs_one_tool_call(model: &Model, kind: Kind) {
    // The first check of the day also looks for a newer etcd, and one that follows a check with something to
    // publish is a full one.
    model.check_all().check_all();
    let known = model.log().lines().count();
    let log = model.check_all().log();
    // Juju 4.0 runs no hook when an option is reset, so there a check also reads the options.
    let reads_options = kind.juju == "4.0";
    for unit in ["etcd/0", "etcd/1", "etcd/2"] {
        let mark = format!("unit.{unit}.update-status ran a program run=");
        let runs = log.lines().skip(known).filter_map(|line| line.split_once(&mark)).map(|(_, run)| run);
        let tools: Vec<&str> = runs.filter(|run| !run.starts_with("systemctl ")).collect();
        assert_eq!(tools.len(), 1 + usize::from(reads_options), "{unit}: {tools:?}");
    }
}

/// Takes three units with one consumer, and leaves four.
fn consumers_get_the_same_from_every_unit(model: &Model) {
    model.deploy_consumer("second");
    model.wait_all_idle();
    let all_tell_of = |members: usize| {
        for consumer in ["consumer/0", "second/0"] {
            let told = model.told(consumer, "db");
            assert_eq!(told.len(), 4, "{told:?}");
            for one in &told {
                assert_eq!(one, &told[0], "units publish different values");
                assert_eq!(one["connection_string"].split(',').count(), members);
                assert!(one["client_ca"].ends_with('\n'));
            }
        }
    };
    // Without a certificate the new unit cannot even ask the cluster.
    model.remove_relation("etcd", "easyrsa");
    model.add_units(1).wait(&["etcd", "--units", "4", "--status", "blocked", "--idle"]);
    model.wait_all_idle();
    all_tell_of(3);
    model.integrate("etcd", "easyrsa").settle(4);
    all_tell_of(4);
}

mod long {
    use super::*;

    on_kinds!(five_units_form_a_cluster_when_the_authority_is_related_late: PRESENT; ALL);

    fn five_units_form_a_cluster_when_the_authority_is_related_late(kind: Kind) {
        let model = Model::new(kind);
        model.deploy_etcd(5);
        model.wait_all_blocked("Missing relation to certificate authority.");
        model.deploy_easyrsa();
        model.integrate("easyrsa", "etcd").settle(5);
        model.assert_no_hook_failed();
    }
}
