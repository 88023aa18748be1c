//! Changes that pass the charm's checks, and on which etcd does not start.

use crate::incidents::assert_as_documented;
use crate::sim::{Model, RESTART_MS, Writer, wait_until};
use crate::taking_over::{take_over, with_earlier_charm};
use crate::{OLD, PRESENT};

/// etcd reads this key only when it starts.
const TOKENS: &str = "etcd_settings=auth-token=jwt,priv-key=/var/snap/etcd/common/jwt.key,sign-method=HS256";

fn pids(model: &Model) -> Vec<String> {
    model.units("etcd").iter().map(|unit| model.server_pid(unit)).collect()
}

#[test]
fn a_setting_that_etcd_rejects_restarts_one_member_and_leaves_all_serving() {
    let model = Model::with_cluster(PRESENT.without_waking(), 3);
    let writer = Writer::deploy(&model);
    model.wait_all_idle();
    let (units, before) = (model.units("etcd"), pids(&model));
    let files = || units.iter().map(|unit| model.etcd_config(unit)).collect::<Vec<_>>();
    let earlier = files();

    model.configure(TOKENS);
    model.wait_all_blocked("etcd_settings (auth-token): etcd did not start with this change on etcd/");
    let after = pids(&model);
    let restarted: Vec<usize> = (0..3).filter(|at| before[*at] != after[*at]).collect();
    let [first] = restarted[..] else { panic!("restarted: {restarted:?}") };
    let (first, other) = (&units[first], &units[(first + 1) % 3]);
    let command = format!("juju run {first} retry-change");
    for unit in &units {
        let shown = model.shown(unit);
        assert!(shown.contains("invalid auth options") && shown.contains(&command), "{shown}");
        model.etcdctl(unit, "put still serving");
    }
    model.configure("nagios_context=other").check_all().wait_all_idle();
    assert_eq!((pids(&model), files()), (after, earlier), "nobody tries it again");
    assert_as_documented(&model, first, "An option that etcd rejects");

    assert!(model.failing_action(other, &["retry-change"]).contains(&command));
    assert!(model.failing_action(first, &["retry-change"]).contains("rolled back again"));
    for unit in &units {
        model.shell(unit, "echo secret > /var/snap/etcd/common/jwt.key");
    }
    model.run_action(first, &["retry-change"]);
    model.settle(3);
    assert!(files().iter().all(|file| file.contains("auth-token: jwt")));
    assert_eq!(model.etcdctl(first, "get --prefix etcd-charm/refused"), "");

    let record = "/var/lib/etcd-charm/config-change.json";
    model.shell(first, &format!("echo '{{\"earlier\": ' >{record}"));
    model.check_all().wait_all_idle();
    let shown = model.shown(first);
    assert!(
        shown.contains(&format!("its record is damaged: check the disk, then delete {record}")),
        "{shown}"
    );
    model.shell(first, &format!("rm {record}"));
    model.check_all().wait_all_idle();
    assert_eq!(model.shown(first), "active Healthy with 3 known peers");
    writer.stop(RESTART_MS);
    model.assert_no_hook_failed();
}

/// As the etcd of kubeadm does.
fn take_the_metrics_port(model: &Model, unit: &str) {
    model.shell(unit, "setsid python3 -m http.server 2381 -b 127.0.0.1 -d /srv >/dev/null 2>&1 </dev/null &");
    wait_until("the other program", || !model.shell(unit, "ss -Hltn sport = :2381").is_empty());
}

#[test]
fn a_taken_metrics_port_keeps_neither_a_refreshed_member_nor_a_new_one_down() {
    let model = with_earlier_charm(OLD.without_waking(), 1);
    take_the_metrics_port(&model, "etcd/0");
    take_the_metrics_port(&model, "easyrsa/0");
    model.deploy_another_etcd("new", &["--to", "0", "--config", "certificate_authority=internal"]);
    take_over(&model);
    model.wait_all_blocked("etcd_settings (listen-metrics-urls): etcd did not start with this change");
    assert!(model.shown("etcd/0").contains("127.0.0.1:2381: bind: address already in use"));
    assert!(model.etcd_config("etcd/0").contains("proxy: 'off'"), "the Python charm's file is back");
    model.etcdctl("etcd/0", "put still serving");

    model.configure("etcd_settings=listen-metrics-urls=http://127.0.0.1:9379").settle(1);
    model.shell("etcd/0", "curl -fs http://127.0.0.1:9379/health");
    model.wait_active("new");
    model.shell("new/0", "curl -fs http://127.0.0.1:2382/health");
    model.assert_no_hook_failed();
}

mod long {
    use super::*;
    use crate::sim::Blocked;

    #[test]
    fn a_departing_member_that_the_quorum_needs_starts_with_the_corrected_option() {
        let model = Model::with_quick_retries(PRESENT.without_waking());
        model.make_cluster(2);
        for unit in model.units("etcd") {
            model.shell(&unit, "echo secret > /var/snap/etcd/common/jwt.key");
        }
        model.configure(TOKENS).settle(2);
        model.etcdctl("etcd/0", "put written before");

        let pid = model.server_pid("etcd/0");
        model.shell("etcd/0", &format!("rm /var/snap/etcd/common/jwt.key; kill -9 {pid}"));
        wait_until("the failing server", || model.check("etcd/0").shown("etcd/0").contains("invalid auth"));
        model.configure(&TOKENS.replace("jwt.key", "typo.key"));
        wait_until("the mistyped option", || model.etcd_config("etcd/0").contains("typo.key"));
        model.run(&["remove-unit", "etcd/0", "--no-prompt"]);
        wait_until("the refusal to leave", || model.log().contains("cannot leave yet: "));

        model.reset("etcd_settings");
        wait_until("the removal", || model.units("etcd") == ["etcd/1"]);
        model.settle(1);
        assert_eq!(model.get("etcd/1", "written"), "before");
    }

    #[test]
    fn a_rejected_first_start_an_isolating_setting_and_a_filtered_port_end_with_their_options() {
        let model = Model::new(PRESENT.without_waking());
        model.deploy_etcd_with(3, &["--config", "certificate_authority=internal", "--config", TOKENS]);
        model.wait_for("etcd/0", Blocked, "correct the option");
        model.configure("etcd_settings=tls-max-version=TLS1.2").settle(3);

        model.run(&["config", "etcd", "tls_min_version=TLS1.3", "etcd_settings="]);
        model.wait_all_blocked("it ran, but did not serve in time");
        model.etcdctl("etcd/0", "endpoint health --cluster");
        model.reset("tls_min_version").settle(3);

        let rule = "ipproto tcp sport 2390 blackhole";
        model.shell("etcd/1", &format!("ip rule add {rule}"));
        model.configure("management_port=2390");
        model.wait_for("etcd/1", Blocked, "cannot reach this unit at port 2390");
        model.wait_idle("etcd");
        model.etcdctl("etcd/0", "endpoint health --cluster");
        model.shell("etcd/1", &format!("ip rule del {rule}"));
        model.check_all().settle(3);
        assert!(!model.etcdctl("etcd/0", "member list").contains(":2380"));
        model.assert_no_hook_failed();
    }
}
