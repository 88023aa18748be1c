//! etcd's own users and roles are enabled, and nobody has given the charm access.

use crate::sim::{Kind, Model, Writer};
use crate::{OLD, on_both_etcds};

on_both_etcds!(a_locked_out_charm_says_how_to_let_it_in_and_stops_nothing);

const TOLD: &str = "blocked etcd's users and roles are on, and the charm's user client lacks the role root: on a unit run \
     etcdctl --user root user add client --no-password, then etcdctl --user root user grant-role client root";

fn a_locked_out_charm_says_how_to_let_it_in_and_stops_nothing(kind: Kind) {
    let model = Model::with_cluster(kind, 3);
    model.make_consumer("consumer");
    model.assert_known_by_their_own(&["consumer"]);
    let (user, writer) = (model.identity("consumer/0"), Writer::start(&model, "consumer/0"));
    let units = ["etcd/0", "etcd/1", "etcd/2"];
    model.etcdctl("etcd/0", "put before 1");
    let (add, grant) = (format!("user add {user} --no-password"), format!("user grant-role {user} root"));
    for words in ["user add root:secret", "user grant-role root root", &add, &grant, "auth enable"] {
        model.etcdctl("etcd/0", words);
    }
    let started = || units.map(|unit| model.server_pid(unit));
    let before = started();

    model.check_all();
    for unit in units {
        assert_eq!(model.shown(unit), TOLD);
    }
    for words in [&["recover-quorum"][..], &["recover-quorum", "confirm=true"]] {
        let (_, failure) = model.action("etcd/0", words);
        assert_eq!(failure.unwrap(), TOLD.replace("blocked", "nothing was changed:"));
    }
    // Changes that would restart the members wait.
    model.configure("debug=true");
    model.wait_all_blocked("users and roles are on");
    assert_eq!(started(), before, "a server was stopped");
    assert_eq!(model.etcdctl("etcd/1", "--user root:secret get before --print-value-only"), "1\n");
    // A member that was down is started.
    model.reboot("etcd/2");
    model.wait_all_blocked("users and roles are on");
    assert_eq!(model.etcdctl("etcd/2", "--user root:secret get before --print-value-only"), "1\n");

    for words in ["user add client --no-password", "user grant-role client root"] {
        model.etcdctl("etcd/0", &format!("--user root:secret {words}"));
    }
    for unit in units {
        model.check(unit);
    }
    model.settle(3);
    let written = writer.pause();
    for unit in units {
        let file = model.etcd_config(unit);
        assert!(file.contains("debug"), "{file}");
    }
    model.add_units(1).settle(4);
    if kind.channel == OLD.channel {
        model.configure("channel=3.5/stable").settle(4);
        assert!(model.log().contains("create no users and change no passwords until all units run 3.5"));
        assert_eq!(model.etcdctl("etcd/1", "--user root:secret get before --print-value-only"), "1\n");
    }
    model.etcdctl("etcd/0", "auth disable");
    written.verify();
    model.assert_no_hook_failed();
}
