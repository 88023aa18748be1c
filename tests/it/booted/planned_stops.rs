//! What a planned stop does with the connections to its member.

use super::BOOTED;
use crate::NEXT;
use crate::backups::cluster;
use crate::network::address;
use crate::sim::{Kind, Model, wait_until};

const UNIT: &str = "etcd/0";
const OTHER_UNIT: &str = "etcd/1";
const CONNECTIONS: &str = "ss --no-header --tcp --numeric --processes state established";
const BACKUP_SERVICE: &str = "$(systemctl show -p MainPID --value etcd-backup)";

#[test]
fn a_planned_stop_resets_only_the_connections_from_other_machines() {
    // etcd 3.6 waits for a watch for 5 s plus two election timeouts, while the tested builds of 3.4 and 3.5 end it at
    // once. A longer wait leaves time to look on a busy host.
    let model = cluster(Kind { channel: NEXT.channel, ..BOOTED }, 3, &["election_timeout=5000"]);
    model.settle(3);
    model.run(&["exec", "--application", "etcd", "--", "mkdir", "/srv/backups"]);
    model.configure("backup_directory=/srv/backups");
    model.await_backups(UNIT, "restorable");

    for action in ["restart", "pause"] {
        model.wait_all_idle();
        stop_beside_watches(&model, action);
    }
    // The paused member can deliver nothing more.
    await_recorded(&model, "before-pause");
    model.assert_no_hook_failed();
}

/// Waits until the key `/last` has this value in the unit's directory, to which only its own service writes.
fn await_recorded(model: &Model, value: &str) {
    let recorded = "etcd-backupctl get /srv/backups --key /last 2>/dev/null || true";
    wait_until("the last write in the change log", || model.shell(UNIT, recorded) == value);
}

/// After a restart of its member, the backup service needs a moment to connect again.
fn freeze_connected_backup_service(model: &Model, action: &str) {
    let value = format!("connected-for-{action}");
    model.etcdctl(UNIT, &format!("put /last {value}"));
    await_recorded(model, &value);
    model.shell(UNIT, &format!("kill -STOP {BACKUP_SERVICE}"));
}

/// Runs the action while another machine watches the member, and the backup service is too slow to end its own watch.
fn stop_beside_watches(model: &Model, action: &str) {
    let server = model.server_pid(UNIT).trim().to_owned();
    let invocation = model.shell(UNIT, "systemctl show -p InvocationID --value snap.etcd.etcd");
    open_watch(model, OTHER_UNIT, action);
    // The backup service too uses the machine's own address if the server's certificate lacks loopback.
    open_watch(model, UNIT, action);
    freeze_connected_backup_service(model, action);
    model.etcdctl(UNIT, &format!("put /last before-{action}"));

    let own_address = address(model, UNIT);
    let other_address = address(model, OTHER_UNIT);
    let watch_connection = format!("{CONNECTIONS} sport = :2379 and dst {other_address}");
    assert_ne!(model.shell(UNIT, &watch_connection), "");
    let look_after_reset = format!(
        r#". /etc/profile.d/etcd.sh; service={BACKUP_SERVICE}
        waker=$(systemctl show -p MainPID --value etcd-waker)
        is_reset() {{ sleep 0.1; [ -z "$({watch_connection})" ]; }}
        within is_reset
        # A server that has closed the connection itself ends within this time.
        sleep 2
        test -d /proc/{server} && echo the old server still waits
        {CONNECTIONS} dport = :2379 and dst 127.0.0.1 | grep -q "pid=$service," && echo the backup service is connected
        {CONNECTIONS} dport = :2379 and dst {own_address} | grep -q etcdctl && echo the local watch is connected
        {CONNECTIONS} dport = :2379 and not dst 127.0.0.1 | grep -v "pid=$waker," | grep -q dispatch &&
            echo the action is connected
        lock=$(ETCDCTL_ENDPOINTS=https://{other_address}:2379 etcdctl get etcd-charm/restart --print-value-only)
        echo the lock is held by $lock
        kill -CONT $service
        systemctl stop watch"#
    );
    let observer = model.watch(UNIT, &look_after_reset);
    model.run_action(UNIT, &[action]);
    let seen = String::from_utf8(observer.wait_with_output().unwrap().stdout).unwrap();
    model.shell(OTHER_UNIT, "systemctl stop watch");
    let expected = [
        "the old server still waits",
        "the backup service is connected",
        "the local watch is connected",
        "the action is connected",
        "the lock is held by etcd/0",
    ];
    assert_eq!(Vec::from_iter(seen.lines()), expected, "during {action}");

    assert_eq!(model.get(OTHER_UNIT, "etcd-charm/restart"), "", "{action} has not released the lock");
    let id = invocation.trim();
    let log =
        model.shell(UNIT, &format!("journalctl -o cat _SYSTEMD_INVOCATION_ID={id} + INVOCATION_ID={id}"));
    assert!(log.contains("closed etcd server"), "etcd has not finished its shutdown: {log}");
    assert!(log.contains("Deactivated successfully"), "systemd reports an unclean stop: {log}");
}

/// Watches the member at its published address, and returns once the watch has delivered a write.
fn open_watch(model: &Model, client_unit: &str, action: &str) {
    let endpoint = format!("ETCDCTL_ENDPOINTS=https://{}:2379", address(model, UNIT));
    let watch = format!(". /etc/profile.d/etcd.sh; {endpoint} etcdctl watch /watched >/run/watched-{action}");
    model.shell(client_unit, &format!("systemd-run --collect --unit watch bash -c '{watch}'"));
    wait_until("the watch to deliver a write", || {
        model.etcdctl(UNIT, "put /watched value");
        model.shell(client_unit, &format!("cat /run/watched-{action} || true")).contains("value")
    });
}
