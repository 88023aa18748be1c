//! What each of the three services can read and write, as seen from inside its sandbox.

use super::BOOTED;
use crate::debug_logging::no_value_leaves_the_unit;
use crate::sim::{Model, test_charm, wait_until};
use crate::sources::{bring, folder, options, release};

const UNIT: &str = "etcd/0";
const SECRETS: &str = "/etc/shadow /etc/shadow- /run/etcd-charm.secrets/answers /var/lib/etcd-charm/sealing-key \
    /root/.ssh/key";
const KEYS: &str = "ca.crt client.key peer.pem server.key";

#[test]
fn services_reach_only_the_files_that_they_need() {
    let folder = folder();
    let [source, sum] = options("/srv", &release("3.6", "first", folder.path()));
    let model = Model::with_quick_retries(BOOTED);
    model.deploy_etcd_with(
        1,
        &["--config", &source, "--config", &sum, "--config", "certificate_authority=internal"],
    );
    model.wait_all_blocked("Cannot install etcd: cannot copy");
    model.run(&["deploy", &test_charm("collector"), "--config", "program=/bin/true"]);
    model.integrate("collector", "etcd").wait_all_idle();
    bring(&model, folder.path(), UNIT);
    model.shell(
        UNIT,
        "mkdir -p /srv/backups /root/.ssh; echo key >/root/.ssh/key; cp -p /etc/shadow /etc/shadow-",
    );
    model.reset("channel").configure("backup_directory=/srv/backups").settle(1);
    // After a boot, the services start before any hook has written to /run.
    model.reboot(UNIT).settle(1);
    model.await_backups(UNIT, "last drill passed");
    model.configure("nagios_context=other").settle(1);
    model.shell(UNIT, &format!("ls {SECRETS}"));
    assert_eq!(reachable(&model, "etcd-release"), KEYS);
    assert_eq!(reachable(&model, "etcd-backup"), "ca.crt client.key");
    assert_eq!(reachable(&model, "etcd-monitor"), "ca.crt server.key");

    model.run_action(UNIT, &["rotate-ca", "confirm=true"]);
    wait_until("the rotation to end", || {
        model.check(UNIT).wait_all_idle();
        model.shown(UNIT) == "active Healthy with 1 known peer"
    });
    assert_eq!(reachable(&model, "etcd-monitor"), "ca.crt server.key", "the new keys are hidden too");
    assert_eq!(reachable(&model, "etcd-backup"), "ca.crt client.key");
    no_value_leaves_the_unit(&model, UNIT, "etcd_settings=log-level=debug");
    the_monitor_measures_the_data_but_cannot_read_it(&model);
    model.assert_no_hook_failed();
}

/// The secrets and keys that root can read with this service's mounts, and the directories of systemd that it can write.
fn reachable(model: &Model, service: &str) -> String {
    let probe = format!(
        "cd /var/snap/etcd/common
        for file in {SECRETS} {KEYS}; do grep -ls . $file; done
        find /run /run/systemd /run/systemd/system /etc/systemd/system -maxdepth 0 -writable"
    );
    let inside = format!("nsenter -m -t $(systemctl show -p MainPID --value {service}) sh -c '{probe}'");
    model.shell(UNIT, &inside).trim().replace('\n', " ")
}

/// Only the service's own children share its Landlock rules, so the probe takes the place of `journalctl`.
fn the_monitor_measures_the_data_but_cannot_read_it(model: &Model) {
    let metrics = model.shell(UNIT, "curl -sS --noproxy '*' http://127.0.0.1:2382/metrics");
    assert!(metrics.contains("etcd_charm_disk_free_bytes{"), "{metrics}");
    let probe = "#!/bin/sh\nhead -c 1 /var/snap/etcd/current/member/snap/db 2>&1; echo probed";
    model.shell(UNIT, &format!("echo '{probe}' >/run/probe; install /run/probe /usr/local/bin/journalctl"));
    let copy = || model.shell(UNIT, "tail -n 2 /var/log/etcd-charm/etcd.log");
    wait_until("the probe to run", || copy().contains("probed"));
    assert!(copy().contains("Permission denied"), "{}", copy());
}
