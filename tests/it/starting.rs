//! A server that does not start, a snap that is mounted late, and settings that others change in snapd.

use crate::PRESENT;
use crate::sim::{Model, Writer, wait_until};

const DROP_INS: &str = "/etc/systemd/system/snap.etcd.etcd.service.d";

/// Replaces etcd's program, or restores it, and ends the running one.
fn replace_program(model: &Model, shell_line: Option<&str>) {
    let file = match shell_line {
        Some(line) => format!(
            "printf '[Service]\\nExecStart=\\nExecStart=/bin/sh -c \"{line}\"\\n' > {DROP_INS}/zz-other.conf"
        ),
        None => format!("rm {DROP_INS}/zz-other.conf"),
    };
    let end = "systemctl daemon-reload; systemctl kill snap.etcd.etcd 2>/dev/null || true";
    model.shell("etcd/0", &format!("{file}; {end}"));
}

fn wait_for_journal(model: &Model, line: &str) {
    wait_until(line, || model.shell("etcd/0", "journalctl -u snap.etcd.etcd -n 20 -o cat").contains(line));
}

fn check(model: &Model) -> String {
    model.check_all();
    model.wait_idle("etcd");
    model.shown("etcd/0")
}

fn a_server_that_hangs_in_its_start_is_reported(model: &Model) {
    replace_program(model, Some("echo error: waiting for the tide; exec sleep 999"));
    wait_for_journal(model, "error: waiting for the tide");
    let told = check(model);
    assert!(!told.starts_with("active") && told.contains("waiting for the tide"), "{told}");
    replace_program(model, None);
    wait_until("etcd", || check(model) == "active Healthy with 1 known peer");
}

/// Juju's agent does not wait for snapd's mounts: its first hook after a boot may run before them.
fn a_snap_that_is_mounted_late_is_waited_for(model: &Model) {
    let late = "d=/etc/systemd/system; m=snap-etcd-$(readlink /snap/etcd/current).mount; mkdir -p $d/$m.d; \
                printf '[Service]\\nType=oneshot\\nExecStart=/bin/sh -c \"until test -e /run/go; do sleep 0.2; done\"\\n' \
                > $d/late.service; \
                printf '[Unit]\\nRequires=late.service\\nAfter=late.service\\n' > $d/$m.d/late.conf";
    model.shell("etcd/0", late);
    model.reboot("etcd/0");
    wait_until("a hook to miss the snap", || model.log().contains("is not mounted"));
    model.shell("etcd/0", "touch /run/go");
    model.settle(1);
    let log = model.log();
    let is_alarming = |line: &&str| line.contains("blocked") && line.contains("is not mounted");
    assert_eq!(log.lines().find(is_alarming), None);
}

/// Juju's own machine agent sets snapd's proxies at each start, and a subordinate may set anything.
#[test]
fn snapd_settings_changed_by_others_are_corrected_and_their_own_stay() {
    let model = Model::with_cluster(PRESENT.without_waking(), 1);
    let writer = Writer::deploy(&model);
    let proxy = "http://10.0.0.9:3128";
    model.run(&["config", "etcd", &format!("snap_proxy={proxy}"), "snapd_refresh=4:00-7:00"]);
    model.settle(1);
    let told = |key: &str| {
        model.shell("etcd/0", &format!("snap get system {key} 2>/dev/null || true")).trim().to_owned()
    };
    let is_held = || model.shell("etcd/0", "snap list etcd").contains(" held");
    assert!(is_held() && told("proxy.https") == proxy);

    let others = "snap set system proxy.http=http://10.0.0.1:1 refresh.timer=fri,10:00; \
                  snap refresh --unhold etcd; \
                  printf 'http_proxy=http://10.0.0.1:1\\nHTTPS_PROXY=http://10.0.0.1:1\\n' >> /etc/environment";
    model.shell("etcd/0", others);
    assert!(!is_held());
    model.configure("nagios_context=other").settle(1);
    assert_eq!((told("proxy.http"), told("refresh.timer")), (proxy.to_owned(), "4:00-7:00".to_owned()));
    assert!(is_held());

    // A healthy unit looks at them once a day.
    let next_day = r#"sed -i 's/"end":[0-9]*/"end":0/' /run/etcd-charm.status; snap set system proxy.http=http://10.0.0.1:1"#;
    model.shell("etcd/0", next_day);
    model.check_all().settle(1);
    assert_eq!(told("proxy.http"), proxy);

    model.shell("etcd/0", "snap set system proxy.https=http://10.0.0.1:1");
    model.reset("snap_proxy,snapd_refresh").settle(1);
    assert_eq!((told("proxy.http"), told("proxy.https")), (String::new(), "http://10.0.0.1:1".to_owned()));

    model.shell("etcd/0", "systemctl restart snap.etcd.etcd");
    let environment = "tr '\\0' '\\n' < /proc/$(systemctl show -p MainPID --value snap.etcd.etcd)/environ";
    let environment = model.shell("etcd/0", environment);
    assert!(environment.contains("PATH=") && !environment.to_lowercase().contains("proxy"), "{environment}");
    a_snap_that_is_mounted_late_is_waited_for(&model);
    writer.pause().verify();
    model.assert_no_hook_failed();
}

mod long {
    use super::*;

    /// However it exits, and however late: the status has its message and the next command, no hook fails, and it
    /// recovers without help once it is repaired.
    #[test]
    fn a_server_that_keeps_exiting_is_reported_until_it_runs() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        a_server_that_hangs_in_its_start_is_reported(&model);
        let writer = Writer::deploy(&model);
        model.etcdctl("etcd/0", "put kept here");
        replace_program(&model, Some("echo panic: the moon is missing; exit 1"));
        let told = "blocked etcd does not start: panic: the moon is missing; \
                see juju exec --unit etcd/0 -- journalctl -u snap.etcd.etcd -n 50";
        assert_eq!(check(&model), told);
        assert_eq!(check(&model), told);
        // A reboot starts the count again.
        model.reboot("etcd/0");
        model.wait_all_blocked("panic: the moon is missing");

        replace_program(&model, Some("sleep 4; echo error: the sun is late; exit 1"));
        wait_for_journal(&model, "error: the sun is late");
        assert!(check(&model).starts_with("blocked etcd does not start: error: the sun is late; see "));
        // As the published snap's launcher exits without its configuration.
        replace_program(&model, Some("exit 0"));
        wait_until("its end", || {
            check(&model).contains("etcd does not start: snap.etcd.etcd.service: Deactivated successfully.")
        });

        replace_program(&model, None);
        wait_until("etcd", || {
            model.shell("etcd/0", ". /etc/profile.d/etcd.sh; etcdctl get kept 2>&1 || true").contains("here")
        });
        let told = check(&model);
        assert!(told.starts_with("active Healthy with 1 known peer (etcd has exited "), "{told}");
        writer.pause().verify();
        model.assert_no_hook_failed();
    }
}
