//! etcd's own users and roles, turned on by an operator who has given the charm no user.

use crate::sim::{Kind, Model, RESTART_MS, Writer};
use crate::taking_over::{take_over, with_earlier_charm};
use crate::{OLD, PRESENT, on_kinds};

on_kinds!(the_users_of_an_operator_do_not_lock_the_charm_out: NEXT; ALL_WITHOUT_JUJU_4);

const TOLD: &str = "blocked etcd's users and roles are on, and the charm's user client lacks the role root: on any unit, run \
     etcdctl --user root user add client --no-password, then etcdctl --user root user grant-role client root";
const TURN_ON: [&str; 3] = ["user add root:secret", "user grant-role root root", "auth enable"];

fn the_users_of_an_operator_do_not_lock_the_charm_out(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 2);
    model.make_consumer("consumer");
    let (user, writer) = (model.identity("consumer/0"), Writer::start(&model, "consumer/0"));
    model.etcdctl("etcd/0", "put before 1");
    let (add, grant) = (format!("user add {user} --no-password"), format!("user grant-role {user} root"));
    for words in [&*add, &grant].into_iter().chain(TURN_ON) {
        model.etcdctl("etcd/0", words);
    }
    model.add_units(1).settle(3);
    if kind.channel == OLD.channel {
        model.configure("channel=3.5/stable").settle(3);
        assert!(model.log().contains("do not create users or change passwords until all units run 3.5"));
    }
    assert_eq!(model.etcdctl("etcd/2", "--user root:secret get before --print-value-only"), "1\n");
    assert_eq!(model.etcdctl("etcd/1", "user list"), format!("{user}\nroot\n"));
    an_action_that_needs_no_users_reads_none(&model);
    writer.stop(2 * RESTART_MS);
    model.assert_no_hook_failed();
}

fn an_action_that_needs_no_users_reads_none(model: &Model) {
    let count = "curl -s --noproxy '*' http://127.0.0.1:2381/metrics | grep '^grpc_server_started_total.*\"UserGet\"'";
    let units = model.units("etcd");
    let reads = || Vec::from_iter(units.iter().map(|unit| model.shell(unit, count)));
    let (leader, before) = (model.leader(), reads());
    model.run_action(&leader, &["alarm-list"]);
    model.run_action(&leader, &["upgrade", "check=true"]);
    assert_eq!(reads(), before);
    model.run_action(&leader, &["health"]);
    assert_ne!(reads(), before);
}

/// Until it has a pair of its own, the charm uses the shared one.
#[test]
fn a_refreshed_unit_that_etcds_users_lock_out_says_how_to_let_it_in() {
    let model = with_earlier_charm(PRESENT.without_waking(), 1);
    let by_hand = "cd /var/snap/etcd/common && timeout 60 etcd.etcdctl --cacert ca.crt --cert client.crt --key client.key \
         --endpoints https://$(hostname -I | cut -d' ' -f1):2379";
    let etcdctl = |words: &str| model.shell("etcd/0", &format!("{by_hand} {words}"));
    TURN_ON.into_iter().for_each(|words| drop(etcdctl(words)));
    let before = model.server_pid("etcd/0");
    take_over(&model);
    model.wait_all_blocked("users and roles are on");
    assert_eq!((model.shown("etcd/0").as_str(), model.server_pid("etcd/0")), (TOLD, before));
    let refusal = model.failing_action("etcd/0", &["recover-quorum", "confirm=true"]);
    assert_eq!(refusal, TOLD.replace("blocked", "nothing was changed:"));

    for words in ["user add client --no-password", "user grant-role client root"] {
        etcdctl(&format!("--user root:secret {words}"));
    }
    model.check_all().settle(1);
    etcdctl("user delete client");
    model.configure("debug=true").settle(1);
    assert!(model.etcd_config("etcd/0").contains("debug"));
    model.assert_no_hook_failed();
}
