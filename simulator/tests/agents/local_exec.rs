//! `juju-exec` on a unit's own machine.

use super::support::Lab;

fn on_machine(lab: &Lab, line: &str) -> (i32, String, String) {
    lab.run(&["ssh", "web/0", line])
}

#[test]
fn a_local_command_is_no_action_and_its_writes_count_even_if_it_fails() {
    for (version, program, missing) in [("3.6", "juju-exec", "juju-run"), ("2.9", "juju-run", "juju-exec")] {
        let lab = Lab::new(version);
        lab.deploy("web", "1", &[]);
        let command =
            "state-set kept=yes; echo ${JUJU_ACTION_NAME-none} [$JUJU_HOOK_NAME] ${PWD##*/}; exit 3";
        let (code, stdout, _) = on_machine(&lab, &format!("/usr/bin/{program} web/0 '{command}'"));
        assert_eq!((code, stdout.as_str()), (3, "none [] charm\n"));
        assert_eq!(lab.exec("web/0", "state-get kept"), "yes\n");
        assert!(lab.must(&["lab", "calls", "web/0"]).contains("juju-exec"));
        assert_eq!(on_machine(&lab, &format!("{missing} web/0 true")).0, 1);
        let in_hook = lab.exec("web/0", &format!("{program} web/0 true 2>&1; true"));
        assert!(in_hook.contains("cannot be called from within a hook"), "{in_hook}");
    }
}

#[test]
fn a_local_command_runs_in_error_and_ends_with_a_restart_of_the_agent() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "1", &[]);
    lab.must(&["model-config", "automatically-retry-hooks=false"]);
    lab.on("web/0", "config-changed", "exit 1");
    lab.must(&["config", "web", "word=other"]);
    let in_error = ["lab", "wait", "web", "--status", "error", "--idle", "--timeout", "120s"];
    lab.must(&in_error);
    std::thread::scope(|scope| {
        let command = scope.spawn(|| on_machine(&lab, "juju-exec web/0 'touch /root/begun; sleep 100'"));
        on_machine(&lab, "timeout 100 sh -c 'until [ -e /root/begun ]; do sleep 0.1; done'");
        lab.must(&["lab", "restart-agent", "web/0"]);
        let (code, _, stderr) = command.join().unwrap();
        assert_eq!((code, stderr.as_str()), (1, "ERROR unexpected EOF\n"));
    });
    lab.must(&in_error);
    assert_eq!(lab.exec("web/0", "pgrep -x sleep; true"), "");
}

#[test]
fn systemctl_reports_a_shutdown() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "1", &[]);
    let unit = "[Service]\nExecStart=/bin/sleep 1000\nExecStop=/bin/sh -c 'systemctl is-system-running >/root/state'\n";
    on_machine(&lab, &format!("printf \"{unit}\" >/etc/systemd/system/last.service"));
    let (_, before, _) =
        on_machine(&lab, "systemctl daemon-reload; systemctl start last; systemctl is-system-running");
    assert_eq!(before, "running\n");
    lab.must(&["lab", "reboot", "web/0"]);
    assert_eq!(on_machine(&lab, "cat /root/state; systemctl is-system-running").1, "stopping\nrunning\n");
}
