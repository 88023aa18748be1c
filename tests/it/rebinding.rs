//! The machines keep running while their network changes: `juju bind`, a firewall, or another source address.

use crate::PRESENT;
use crate::network::{address, links};
use crate::sim::{Active, Blocked, Model, wait_until};

const UNITS: [&str; 3] = ["etcd/0", "etcd/1", "etcd/2"];
const HEALTHY: &str = "active Healthy with 3 known peers";

fn cluster(option: &str) -> Model {
    let model = Model::new(PRESENT.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd_with(3, &["--config", option]);
    model.integrate("etcd", "easyrsa").settle(3);
    model.etcdctl("etcd/0", "put kept yes");
    model
}

/// Rejects new connections to the peer ports at the addresses in this subnet. The existing connections stay open.
fn reject_new_peer_connections(model: &Model, subnet: &str) {
    let firewall = format!(
        "nft 'add table inet firewall; add chain inet firewall in {{ type filter hook input priority 0; }}; \
         add rule inet firewall in ip daddr {subnet} tcp dport 2380 tcp flags syn reject with tcp reset'"
    );
    for unit in UNITS {
        model.harm(unit, &firewall);
    }
}

/// The unit's address in the second space, which is on the same link as the first.
fn second_address(number: usize) -> String {
    format!("192.0.2.{}", number + 1)
}

fn tools(number: usize) -> String {
    format!("/var/lib/juju/tools/unit-etcd-{number}")
}

/// Does what `juju bind` does for the endpoints that match this shell pattern: `network-get` reports the second space.
fn bind(model: &Model, endpoints: &str) {
    add_second_addresses(model);
    report_second_space(model, endpoints, &UNITS);
    announce(model, second_address);
}

fn add_second_addresses(model: &Model) {
    for (number, unit) in UNITS.into_iter().enumerate() {
        model.shell(unit, &format!("ip address add {}/24 dev eth0", second_address(number)));
    }
}

fn report_second_space(model: &Model, endpoints: &str, units: &[&str]) {
    for (number, unit) in UNITS.into_iter().enumerate().filter(|(_, unit)| units.contains(unit)) {
        let (new, tools) = (second_address(number), tools(number));
        let answer = serde_json::json!({
            "bind-addresses": [{"addresses": [{"value": new, "cidr": "192.0.2.0/24"}]}],
            "ingress-addresses": [new],
            "egress-subnets": [format!("{new}/32")],
        });
        let script = format!(
            "#!/bin/sh\nfor last; do :; done\ncase $last in {endpoints}) exec echo '{answer}';; esac\n\
             exec {tools}/real/network-get \"$@\""
        );
        model.shell(
            unit,
            &format!(
                "cd {tools}; mkdir real; ln -s $(readlink -f network-get) real/network-get
                 rm network-get; cat >network-get <<'END'\n{script}\nEND\nchmod +x network-get"
            ),
        );
    }
}

fn bind_back(model: &Model) {
    for (number, unit) in UNITS.into_iter().enumerate() {
        model.shell(unit, &format!("cd {}; mv real/network-get network-get", tools(number)));
    }
    announce(model, |number| address(model, UNITS[number]));
}

/// After a new binding, Juju updates the units' addresses in the peer relation, and runs `config-changed`. The simulator
/// would write the first addresses back after that hook, so the test runs it by hand.
fn announce(model: &Model, address: impl Fn(usize) -> String) {
    for (number, unit) in UNITS.into_iter().enumerate() {
        let new = address(number);
        model.exec(
            unit,
            &format!("relation-set -r $(relation-ids cluster) ingress-address={new} private-address={new}"),
        );
    }
    model.run(&["exec", "--application", "etcd", "--", "hooks/config-changed"]);
}

fn wait_for_peer_addresses(model: &Model, address: impl Fn(usize) -> String) {
    wait_until("the registered addresses", || {
        let members = model.shell("etcd/0", ". /etc/profile.d/etcd.sh; etcdctl member list || true");
        (0..UNITS.len()).all(|number| members.contains(&format!("https://{}:2380", address(number))))
    });
}

fn assert_healthy_without_a_warning(model: &Model) {
    model.settle(3);
    assert_eq!(UNITS.map(|unit| model.shown(unit)), [HEALTHY; 3]);
    assert_eq!(UNITS.map(|unit| model.get(unit, "kept")), ["yes"; 3]);
    model.assert_no_hook_failed();
}

fn has_given_up_restart(model: &Model, unit: &str) -> bool {
    let status = model.shown(unit);
    status.starts_with("blocked Cannot restart etcd") || status.starts_with("waiting Waiting to restart etcd")
}

#[test]
fn members_that_listen_on_one_address_move_to_another_space_together() {
    let model = cluster("bind_to_all_interfaces=false");
    // The first restart waits until all members have registered addresses that they do not listen on.
    let delay_restarts = r#"real=$(command -v systemctl); touch /run/hold; cat >/usr/local/bin/systemctl <<END
#!/bin/sh
while [ "\$1" = restart ] && [ -e /run/hold ]; do sleep 0.1; done
exec $real "\$@"
END
chmod +x /usr/local/bin/systemctl"#;
    for unit in UNITS {
        model.shell(unit, delay_restarts);
    }
    bind(&model, "*");
    wait_for_peer_addresses(&model, second_address);
    for unit in UNITS {
        model.shell(unit, "rm /run/hold");
    }
    assert_healthy_without_a_warning(&model);
    let log = model.log();
    for false_alarm in ["cannot reach the new peer address", "Cannot restart etcd"] {
        assert!(!log.contains(false_alarm), "{false_alarm}");
    }
}

#[test]
fn a_binding_behind_a_firewall_is_reported_and_binding_back_heals_it() {
    let model = cluster("bind_to_all_interfaces=true");
    reject_new_peer_connections(&model, "192.0.2.0/24");
    bind(&model, "cluster");
    wait_for_peer_addresses(&model, second_address);
    model.wait_for("etcd", Active, "cannot reach the new peer address of");
    let status = model.check_all().shown("etcd/0");
    assert!(status.contains("of etcd/1 and etcd/2: before any member restarts, open port 2380"), "{status}");

    bind_back(&model);
    wait_for_peer_addresses(&model, |number| address(&model, UNITS[number]));
    assert_healthy_without_a_warning(&model);
    model.run_action("etcd/2", &["restart"]);
    assert_healthy_without_a_warning(&model);
}

mod long {
    use super::*;

    #[test]
    fn no_member_follows_a_restarted_one_behind_a_firewall_and_binding_back_heals_it() {
        let model = Model::new(PRESENT.without_waking());
        model.deploy_etcd_with(3, &["--config", "certificate_authority=internal"]);
        model.settle(3);
        model.etcdctl("etcd/0", "put kept yes");
        reject_new_peer_connections(&model, "192.0.2.0/24");
        // The leader signs its own certificate, so it moves first.
        let leader = model.leader();
        let others = Vec::from_iter(UNITS.into_iter().filter(|unit| *unit != leader));
        add_second_addresses(&model);
        report_second_space(&model, "*", &[&leader]);
        model.exec(&leader, "hooks/config-changed");
        report_second_space(&model, "*", &others);
        announce(&model, second_address);
        wait_until("the others to give up", || others.iter().all(|unit| has_given_up_restart(&model, unit)));
        let members = model.etcdctl(&leader, "member list");
        for unit in others {
            assert!(members.contains(&format!("https://{}:2380", address(&model, unit))), "{members}");
        }
        assert_eq!(UNITS.map(|unit| model.get(unit, "kept")), ["yes"; 3]);

        bind_back(&model);
        wait_for_peer_addresses(&model, |number| address(&model, UNITS[number]));
        assert_healthy_without_a_warning(&model);
    }

    #[test]
    fn a_changed_option_stops_no_member_behind_a_firewall_that_rejects_new_peer_connections() {
        let model = cluster("bind_to_all_interfaces=false");
        let pids = UNITS.map(|unit| model.server_pid(unit));
        reject_new_peer_connections(&model, "0.0.0.0/0");
        model.configure("heartbeat_interval=150");
        wait_until("all hooks to give up the restart", || {
            UNITS.iter().all(|unit| has_given_up_restart(&model, unit))
        });
        model.wait_idle("etcd");
        assert_eq!(UNITS.map(|unit| model.server_pid(unit)), pids);
    }

    #[test]
    fn another_source_address_is_reported_and_extra_sans_cures_it() {
        let model = cluster("bind_to_all_interfaces=true");
        let first = address(&model, "etcd/0");
        let sources = [0, 1, 2].map(|number| format!("{}.20{number}", first.rsplit_once('.').unwrap().0));
        for (unit, source) in UNITS.into_iter().zip(&sources) {
            let subnet = "$(ip -4 route show dev eth0 scope link | cut -d' ' -f1)";
            model.harm(
                unit,
                &format!(
                    "ip address add {source}/32 dev eth0 && ip route replace {subnet} dev eth0 src {source}"
                ),
            );
        }
        let found = model.run_action("etcd/1", &["health"])["what-was-found"].to_string();
        for report in [found, links(&model, "etcd/1")] {
            assert!(report.contains("the peer port of etcd/0 and etcd/2 closes new connections"), "{report}");
            assert!(report.contains("source addresses to extra_sans"), "{report}");
        }

        model.harm("etcd/1", "systemctl restart snap.etcd.etcd");
        model.check("etcd/1").wait_for("etcd/1", Blocked, "source addresses to extra_sans");
        model.configure(&format!("extra_sans={}", sources.join(",")));
        wait_until("all links", || links(&model, "etcd/1") == "ok");
        model.check_all();
        assert_healthy_without_a_warning(&model);
    }

    /// The first member restarts before it registers its address, so nothing can warn it.
    #[test]
    fn only_one_member_that_listens_on_one_address_moves_behind_a_firewall() {
        let model = cluster("bind_to_all_interfaces=false");
        let pids = UNITS.map(|unit| model.server_pid(unit));
        reject_new_peer_connections(&model, "192.0.2.0/24");
        bind(&model, "cluster");
        let restarted =
            || UNITS.iter().zip(&pids).filter(|(unit, pid)| model.server_pid(unit) != **pid).count();
        let refusing = || UNITS.iter().filter(|unit| has_given_up_restart(&model, unit)).count();
        wait_until("the other units to give up or to restart", || refusing() == 2 || restarted() > 1);
        assert_eq!(restarted(), 1);
        assert_eq!(UNITS.map(|unit| model.get(unit, "kept")), ["yes"; 3]);
    }
}
