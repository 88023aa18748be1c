//! A revocation ends open connections although a lost machine keeps the members from restarting.

use crate::PRESENT;
use crate::backups::cluster;
use crate::network::address;
use crate::sim::{DATA, Model, Writer, wait_until};

const LEADER: &str = "etcd/0";
/// This unit's machine outlasts its relation.
const CLIENT: &str = "removed/0";
/// Where each watch runs, and whose credentials it has.
const WATCHERS: [(&str, &str); 3] = [(CLIENT, "alice"), (CLIENT, "removed"), (LEADER, "alice")];

#[test]
fn beside_a_lost_machine_revoked_clients_lose_their_watches_and_others_go_on() {
    let model = cluster(PRESENT.without_waking(), 3, &["bind_to_all_interfaces=false"]);
    model.make_consumer("removed");
    let writer = Writer::deploy(&model);
    model.settle(3);
    model.make_leader(LEADER).wait_all_idle();
    model.run(&["exec", "--application", "etcd", "--", "mkdir", "/srv/backups"]);
    model.configure("backup_directory=/srv/backups");
    model.await_backups(LEADER, "restorable");
    open_watches(&model);
    let server = model.server_pid(LEADER);

    model.kill_machines(["etcd/2"]);
    model.etcdctl(LEADER, "put /quorum kept");
    model.run_action(LEADER, &["revoke-client", "name=alice"]);
    assert_eq!(resets(&model, LEADER), 1);
    model.remove_relation("removed", "etcd");
    for unit in [LEADER, "etcd/1"] {
        wait_until("the reset for the relation", || has_reset_for_both(&model, unit));
        model.wait_idle(unit);
    }

    model.etcdctl(LEADER, "put /watched after");
    writer.assert_working();
    let recorded = "etcd-backupctl get /srv/backups --key /watched 2>/dev/null || true";
    wait_until("the write to be in the change log", || model.shell(LEADER, recorded) == "after");
    for (unit, name) in WATCHERS {
        assert!(!seen(&model, unit, name).contains("after"), "{name} still watches on {unit}");
    }
    let listed = model.await_backups(LEADER, "restorable");
    assert!(!listed.contains("hole") && listed.matches("timeline").count() == 1, "{listed}");
    model.shell(LEADER, "etcd-backupctl verify /srv/backups");
    assert_eq!(resets(&model, LEADER), 2);
    assert_eq!(model.server_pid(LEADER), server);

    model.start_machines(["etcd/2"]).settle(3);
    assert_ne!(model.server_pid(LEADER), server, "the postponed restart has not followed");
    writer.pause().verify();
}

/// How often the unit has reported a reset.
fn resets(model: &Model, unit: &str) -> usize {
    let of_unit = format!(" INFO unit.{unit}.juju-log ");
    model
        .log()
        .lines()
        .filter(|line| line.contains(&of_unit) && line.contains("Resetting the clients'"))
        .count()
}

/// A follower may learn of both revocations in one hook.
fn has_reset_for_both(model: &Model, unit: &str) -> bool {
    model.shell(unit, "cat /var/lib/etcd-charm/gates.json").replace(' ', "").contains(r#""reset-epoch":2"#)
}

fn seen(model: &Model, unit: &str, name: &str) -> String {
    model.shell(unit, &format!("cat /root/{name}/seen || true"))
}

/// Watches the leader's member as a person and as the related application, until all watches have seen a write.
fn open_watches(model: &Model) {
    model.run_action(LEADER, &["package-client-credentials", "name=alice"]);
    let home = tempfile::tempdir().unwrap();
    let on_host = home.path().join("file").display().to_string();
    for path in ["/home/ubuntu/etcd_credentials.tar.gz", "/snap/etcd/current/bin/etcdctl"] {
        model.run(&["scp", &format!("{LEADER}:{path}"), &on_host]);
        for unit in [CLIENT, LEADER] {
            model.run(&["scp", &on_host, &format!("{unit}:/root/{}", path.rsplit('/').next().unwrap())]);
        }
    }
    let unpack = "cd /root && chmod +x etcdctl && mkdir alice && tar xzf etcd_credentials.tar.gz -C alice";
    model.shell(CLIENT, &format!("{unpack} && cp -r {DATA} removed"));
    model.shell(LEADER, unpack);
    let options = "--cacert ca.crt --cert client.crt --key client.key";
    let watch =
        format!("../etcdctl --endpoints https://{}:2379 {options} watch /watched", address(model, LEADER));
    for (unit, name) in WATCHERS {
        model.shell(unit, &format!("cd /root/{name}; setsid {watch} >seen 2>errors </dev/null &"));
    }
    wait_until("all watches to deliver a write", || {
        model.etcdctl(LEADER, "put /watched before");
        WATCHERS.iter().all(|(unit, name)| seen(model, unit, name).contains("before"))
    });
}
