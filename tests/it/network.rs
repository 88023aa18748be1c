//! Faults of the connections between members, and between clients and a member.

use std::time::Duration;

use crate::sim::{Kind, Model, wait_until, wait_within};

/// Takes a healthy unit.
pub fn a_rejected_client_is_named_but_a_probe_is_not(model: &Model) {
    let connect = r#". /etc/profile.d/etcd.sh; cd /tmp
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout k -out c -subj /CN=stranger
        try() { curl -s --noproxy '*' --cacert "$ETCDCTL_CACERT" --interface "$@"; true; }
        try 127.0.0.66 http://127.0.0.1:2379/health
        try 127.0.0.66 https://127.0.0.1:2379/health
        suites_that_go_lacks=ECDHE-ECDSA-AES256-SHA384:ECDHE-RSA-AES256-SHA384
        try 127.0.0.88 --tls-max 1.2 --ciphers $suites_that_go_lacks https://127.0.0.1:2379/health
        try 127.0.0.77 --cert c --key k https://127.0.0.1:2379/health"#;
    let status = model.shown("etcd/0");
    model.shell("etcd/0", connect);
    model.etcdctl("etcd/0", "lease grant 600");
    let clients = || model.run_action("etcd/0", &["health"])["clients"].clone();
    wait_until("the rejection", || {
        clients().to_string().contains("127.0.0.77: its certificate is from an unknown authority")
    });
    let clients = clients();
    assert!(clients.to_string().contains("127.0.0.88: it supports none of the server's"), "{clients}");
    assert!(!clients.to_string().contains("127.0.0.66"), "{clients}");
    assert!(clients["leases"].as_str().unwrap().parse::<u32>().unwrap() >= 1, "{clients}");
    assert!(
        clients["open-files"].as_str().unwrap().split(" of ").all(|count| count.parse::<u64>().is_ok()),
        "{clients}"
    );
    assert_eq!(model.check("etcd/0").shown("etcd/0"), status);
}

pub fn address(model: &Model, unit: &str) -> String {
    model.status()["applications"]["etcd"]["units"][unit]["public-address"].as_str().unwrap().to_owned()
}

/// Drops the outgoing packets that match this filter of `tc`.
fn drop_packets(model: &Model, unit: &str, filter: &str) {
    let rule = format!(
        "tc qdisc add dev eth0 root handle 1: htb && tc class add dev eth0 parent 1: classid 1:1 htb rate 1mbit && \
         tc qdisc add dev eth0 parent 1:1 pfifo limit 0 && tc filter add dev eth0 parent 1: protocol ip u32 {filter} flowid 1:1"
    );
    model.harm(unit, &rule);
}

pub fn links(model: &Model, unit: &str) -> String {
    model.run_action(unit, &["checkup"])["checks"]["links"].as_str().unwrap().to_owned()
}

fn repair(model: &Model, units: &[String]) {
    for unit in units {
        model.shell(unit, "tc qdisc del dev eth0 root");
    }
    wait_until("all links", || links(model, &units[0]) == "ok");
    wait_until("all members", || model.action(&units[0], &["health"]).1.is_none());
    model.check_all().settle(3);
}

fn a_broken_link_keeps_the_third_member_up(model: &Model) {
    let mut ends = model.units("etcd");
    let leader = model.raft_leader(&ends);
    ends.retain(|unit| *unit != leader);
    drop_packets(model, &ends[0], &format!("match ip dst {}", address(model, &ends[1])));
    let named = format!("there is no connection between {} and {}", ends[0], ends[1]);
    wait_until("the broken link", || links(model, &leader).starts_with(&named));
    for action in ["pause", "defrag"] {
        let refusal = model.failing_action(&leader, &[action]);
        assert!(refusal.contains("are not connected to each other"), "{refusal}");
    }
    let status = model.check(&ends[0]).shown(&ends[0]);
    assert!(status.contains("firewall") && !status.contains("remove-unit"), "{status}");
    repair(model, &ends[..1]);
}

/// The metrics do not show the broken link yet.
fn a_link_that_has_just_broken_keeps_the_third_member_up(model: &Model) {
    let mut ends = model.units("etcd");
    let leader = model.raft_leader(&ends);
    ends.retain(|unit| *unit != leader);
    drop_packets(model, &ends[0], &format!("match ip dst {}", address(model, &ends[1])));
    let refusal = model.failing_action(&leader, &["pause"]);
    assert!(refusal.starts_with("the cluster cannot spare this member: "), "{refusal}");
    model.etcdctl(&leader, "put still serving");
    repair(model, &ends[..1]);
}

fn a_firewall_for_new_connections_is_found_before_a_stop(model: &Model) {
    let syn_ack = "match ip protocol 6 0xff match ip sport 2380 0xffff match u8 0x12 0x12 at 33";
    // A machine that also answers at another address must not be taken for one that has moved.
    let own = address(model, "etcd/1");
    let ingress = format!("{}.250", own.rsplit_once('.').unwrap().0);
    let set_ingress = |address: &str| {
        model.exec("etcd/1", &format!("relation-set -r $(relation-ids cluster) ingress-address={address}"));
        model.settle(3);
    };
    model.shell("etcd/1", &format!("ip address add {ingress}/32 dev eth0"));
    set_ingress(&ingress);
    drop_packets(model, "etcd/1", syn_ack);
    assert!(links(model, "etcd/0").contains("cannot open a connection to the peer port of etcd/1"));
    let refusal = model.failing_action("etcd/0", &["pause"]);
    assert!(refusal.contains("would be unable to reconnect, because port 2380 of etcd/1 "), "{refusal}");
    repair(model, &["etcd/1".to_owned()]);
    set_ingress(&own);
    model.shell("etcd/1", &format!("ip address del {ingress}/32 dev eth0"));
}

fn the_printed_command_recovers_from_new_addresses(model: &Model) {
    model.etcdctl("etcd/0", "put kept yes");
    let units = model.units("etcd");
    let old = address(model, "etcd/0");
    model.kill_machines(&units);
    for (number, unit) in units.iter().enumerate() {
        model.run(&["lab", "set-address", unit, &format!("{}.10{number}", old.rsplit_once('.').unwrap().0)]);
    }
    model.start_machines(&units);
    // Each of the hooks that follow a new address waits for a quorum.
    model.run(&[
        "lab",
        "wait",
        "etcd",
        "--message",
        "all machines have new addresses",
        "--idle",
        "--timeout",
        "15m",
    ]);
    let mut candidates = units.iter().cycle();
    let mut preview = String::new();
    wait_within("the unit with the latest data", Duration::from_mins(15), || {
        preview = model.failing_action(candidates.next().unwrap(), &["recover-quorum"]);
        preview.contains("this unit has the latest data")
    });
    let (unit, parameters) =
        preview.split_once("run the action on ").unwrap().1.split_once(" again with ").unwrap();
    model.paste(&format!("juju run {unit} recover-quorum {parameters} --wait=10m"));
    model.settle(3);
    assert!(units.iter().all(|unit| model.get(unit, "kept") == "yes"));
}

fn network_faults_are_named(kind: Kind) {
    let model = Model::new(kind.without_waking());
    model.deploy_etcd_with(3, &["--config", "certificate_authority=internal"]);
    model.settle(3);
    a_link_that_has_just_broken_keeps_the_third_member_up(&model);
    a_broken_link_keeps_the_third_member_up(&model);
    a_firewall_for_new_connections_is_found_before_a_stop(&model);
    the_printed_command_recovers_from_new_addresses(&model);
}

mod long {
    use super::*;
    use crate::on_kinds;

    on_kinds!(network_faults_are_named: NEXT; ALL_WITHOUT_JUJU_4);
}
