//! Planned work never looks like a fault, and a fault is shown while it lasts and logged when it begins and ends.

use crate::sim::{Blocked, Model, wait_until};
use crate::walking::assert_on;
use crate::{NEWEST, SECOND_NEWEST};

const UNITS: [&str; 3] = ["etcd/0", "etcd/1", "etcd/2"];

#[test]
fn only_a_member_that_does_not_return_is_reported_as_a_fault() {
    let model = Model::with_cluster(SECOND_NEWEST.without_waking(), 3);
    open_watches(&model);
    let known = statuses(&model).len();

    for unit in UNITS {
        let mut restart = model.start(&["run", "--wait=10m", unit, "restart"]);
        check_until(&model, || restart.try_wait().unwrap().is_some());
        assert!(restart.wait().unwrap().success());
        assert_eq!(model.restarts(unit), 1);
    }
    let version = format!(", {},", NEWEST.version());
    model.configure(&format!("channel={}", NEWEST.channel));
    check_until(&model, || model.etcdctl("etcd/2", "endpoint status || true").contains(&version));
    model.check_all().settle(3);
    assert_on(&model, NEWEST.channel);

    let shown = statuses(&model).split_off(known);
    assert!(shown.iter().any(|status| status.contains("waiting Waiting for etcd/")), "{shown:#?}");
    assert!(
        !shown.iter().any(|status| status.contains("blocked") || status.contains("UnHealthy")),
        "{shown:#?}"
    );

    a_member_does_not_return(&model);
    model.assert_no_hook_failed();
}

/// With an open watch, etcd takes eight seconds to stop. etcdctl reconnects after each restart.
fn open_watches(model: &Model) {
    for unit in UNITS {
        model.shell(unit, "setsid -f bash -lc 'etcdctl watch /watched' >/tmp/watched 2>&1 </dev/null");
        wait_until("the watch", || {
            model.etcdctl(unit, "put /watched 1");
            model.shell(unit, "cat /tmp/watched").contains("PUT")
        });
    }
}

/// Every status that a unit or the application has had, however briefly.
fn statuses(model: &Model) -> Vec<String> {
    model.log().lines().filter(|line| line.contains("run=status-set ")).map(str::to_owned).collect()
}

/// Keeps running `update-status` on each unit, without waiting for the other units, until the work is done.
fn check_until(model: &Model, mut is_done: impl FnMut() -> bool) {
    let start = |unit| model.start(&["lab", "update-status", unit]);
    let mut checks = UNITS.map(start);
    wait_until("the end of the planned work", || {
        for (unit, check) in UNITS.into_iter().zip(&mut checks) {
            if check.try_wait().unwrap().is_some() {
                *check = start(unit);
            }
        }
        is_done()
    });
    for mut child in checks {
        assert!(child.wait().unwrap().success());
    }
}

fn a_member_does_not_return(model: &Model) {
    let rule = "/etc/systemd/system/snap.etcd.etcd.service.d/broken.conf";
    model.harm(
        "etcd/2",
        &format!(
            "printf '[Service]\\nExecStart=\\nExecStart=/bin/false\\n' > {rule} && systemctl daemon-reload"
        ),
    );
    model.failing_action("etcd/2", &["restart"]);
    model.check("etcd/0").check("etcd/0").wait_for(
        "etcd/0",
        Blocked,
        "UnHealthy with 3 known peers: etcd/2 ",
    );
    model.shell(
        "etcd/2",
        &format!("rm {rule} && systemctl daemon-reload && systemctl restart snap.etcd.etcd"),
    );
    model.check("etcd/2").check_all().settle(3);

    assert_eq!(logged(model, "etcd/0", "WARNING", "Status: UnHealthy with 3 known peers: "), 1);
    assert_eq!(
        logged(model, "etcd/0", "INFO", "No longer reported: UnHealthy with 3 known peers: etcd/2 "),
        1
    );
    assert_eq!(logged(model, "etcd/2", "INFO", "Action started: restart"), 2);
    assert_eq!(logged(model, "etcd/2", "WARNING", "Action failed: restart"), 1);
    assert_eq!(logged(model, "etcd/0", "INFO", "Recording the owner"), 0);
}

/// How often the unit has logged this text at this level or above.
fn logged(model: &Model, unit: &str, level: &str, text: &str) -> usize {
    model.run(&["debug-log", "--replay", "--include", unit, "--level", level]).matches(text).count()
}
