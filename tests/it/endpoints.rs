//! Every endpoint through everything that happens to a cluster: all related applications are served again
//! after each event.

use std::collections::BTreeSet;

use crate::on_kinds;
use crate::sim::{Kind, Model, wait_until};

/// Who connects to etcd, and how many keys each one gets. Both endpoints are used twice, and both by one unit
/// at the same time.
const CLIENTS: [(&str, &str, usize); 4] =
    [("first", "db", 5), ("first", "proxy", 4), ("second", "db", 5), ("plain", "proxy", 4)];

const COMMON: &str = "/var/snap/etcd/common";

on_kinds!(everyone_is_served_whatever_happens: NEWEST; OLD);

/// All are related before there is an authority, and so before there is a cluster.
fn everyone_is_served_whatever_happens(kind: Kind) {
    let model = Model::new(kind);
    model.deploy_etcd_with(1, &["--config", "ca_change_delay=10s"]);
    for application in ["first", "second", "plain"] {
        model.deploy_charm("consumer", application);
    }
    for application in ["prometheus", "grafana", "nrpe"] {
        model.deploy_charm(application, application);
        model.integrate(application, "etcd");
    }
    // The other way to get the request is tested with the dashboards.
    model.run(&["config", "prometheus", "reads=application"]);
    for (application, endpoint, _) in CLIENTS {
        model.integrate(&format!("{application}:{endpoint}"), &format!("etcd:{endpoint}"));
    }
    model.deploy_easyrsa();
    model.integrate("etcd", "easyrsa");
    let first = served(&model, &["etcd/0"]);

    model.add_units(1);
    let both = served(&model, &["etcd/0", "etcd/1"]);
    assert!(first.is_subset(&both));
    model.make_leader("etcd/1");
    model.check_all();
    assert_eq!(served(&model, &["etcd/0", "etcd/1"]), both);
    a_member_gets_another_address(&model, &both);
    another_authority_beside_the_first(&model);

    model.remove_units(&["etcd/0"], 1);
    served(&model, &["etcd/1"]);
    clients_come_and_go(&model);
    model.assert_no_hook_failed();
}

/// Waits until nothing is pending; then every client must be able to connect to every unit, and monitoring
/// must see a healthy cluster. Returns the addresses of the cluster.
fn served(model: &Model, units: &[&str]) -> BTreeSet<String> {
    model.settle(units.len());
    model.wait_all_idle();
    for (application, endpoint, keys) in CLIENTS {
        for client in model.units(application) {
            let told = model.told(&client, endpoint);
            assert_eq!(told.len(), units.len(), "{client} {endpoint}: {told:?}");
            assert!(
                told.iter().all(|one| *one == told[0] && one.len() == keys),
                "{client} {endpoint}: {told:?}"
            );
            let used = uses(model, &client, endpoint);
            assert_eq!(used.len(), units.len(), "{client} {endpoint}: {used:?}");
        }
    }
    let addresses = uses(model, "first/0", "db");
    assert_eq!(uses(model, "plain/0", "proxy"), addresses, "both endpoints list the same members");
    let scraped = model.shell("prometheus/0", "scrape");
    let targets: BTreeSet<String> = scraped
        .lines()
        .filter_map(|line| line.strip_suffix(" etcd_server_has_leader 1")?.split_once(' '))
        .map(|(_, target)| target.replace(":2379", ""))
        .collect();
    assert_eq!(targets, addresses, "{scraped}");
    assert!(!model.shell("grafana/0", "cat /var/lib/grafana/etcd.json").is_empty());
    for unit in units {
        for check in ["check_snap.etcd.etcd", "check_etcd-alarms", "check_etcd-certificates"] {
            let said = model.shell(unit, &format!("check_nrpe {check} || true"));
            assert!(said.starts_with("OK: "), "{unit} {check}: {said}");
        }
    }
    addresses
}

/// Writes a key at each address that a client was given and reads it back there; returns the addresses.
fn uses(model: &Model, client: &str, endpoint: &str) -> BTreeSet<String> {
    let urls = match endpoint {
        "db" => "tr , '\\n' < endpoints",
        // Peer URLs: members serve their clients at the same addresses.
        _ => "tr , '\\n' < cluster | sed 's/^[^=]*=//; s/:2380$/:2379/'",
    };
    let script = format!(
        "set -e; cd /var/lib/consumer; key=$(echo -n {client} | base64); \
         ask() {{ curl -sS --fail --noproxy '*' --max-time 10 --cacert ca.crt --cert client.crt --key client.key \"$@\"; }}; \
         for url in $({urls}); do value=$(date +%s%N | base64); \
         ask $url/v3/kv/put -d \"{{\\\"key\\\":\\\"$key\\\",\\\"value\\\":\\\"$value\\\"}}\" > /dev/null; \
         ask $url/v3/kv/range -d \"{{\\\"key\\\":\\\"$key\\\"}}\" | grep -qF \"$value\"; \
         echo $url; done"
    );
    let bare = |url: &str| url.trim_start_matches("https://").rsplit_once(':').unwrap().0.to_owned();
    model.shell(client, &script).lines().map(bare).collect()
}

/// A cluster loses its quorum if a member is restarted for an address that nobody trusts yet.
fn a_member_gets_another_address(model: &Model, before: &BTreeSet<String>) {
    let network = before.first().unwrap().rsplit_once('.').unwrap().0;
    let address = format!("{network}.201");
    model.run(&["lab", "set-address", "etcd/1", &address]);
    let now = served(model, &["etcd/0", "etcd/1"]);
    assert!(now.contains(&address) && now.intersection(before).count() == 1, "{now:?}");
}

/// The relation added last counts; the first authority is dropped when nobody needs it any more.
fn another_authority_beside_the_first(model: &Model) {
    let authority = |unit: &str| model.shell(unit, &format!("cat {COMMON}/ca.crt"));
    let before = authority("etcd/0");
    model.deploy_real_easyrsa("other-easyrsa");
    model.integrate("etcd", "other-easyrsa");
    wait_until("another authority alone", || {
        ["etcd/0", "etcd/1"].iter().all(|unit| {
            let now = authority(unit);
            now.matches("BEGIN").count() == 1 && now != before
        })
    });
    model.remove_relation("etcd", "easyrsa");
    served(model, &["etcd/0", "etcd/1"]);
    // A proxy also gets the CA of the members.
    let told = model.shell("first/0", "cat /var/lib/consumer/ca.crt");
    assert!(told.starts_with(&authority("etcd/0")), "{told}");
}

/// Clients gain and lose a unit; then a relation ends without affecting the others, and is added again.
fn clients_come_and_go(model: &Model) {
    model.run(&["add-unit", "second"]);
    model.run(&["add-unit", "plain"]);
    model.wait_all_idle();
    model.run(&["remove-unit", "second/0", "plain/0", "--no-prompt"]);
    model.remove_relation("first:proxy", "etcd:proxy");
    model.wait_all_idle();
    assert_eq!(uses(model, "second/1", "db"), uses(model, "plain/1", "proxy"));
    assert_eq!(uses(model, "first/0", "db").len(), 1);
    model.remove_relation("first:db", "etcd:db");
    model.remove_relation("prometheus", "etcd");
    model.wait_all_idle();
    assert_eq!(model.shell("prometheus/0", "scrape"), "");
    model.integrate("first:db", "etcd:db");
    model.integrate("prometheus", "etcd");
    model.wait_all_idle();
    assert_eq!(uses(model, "first/0", "db").len(), 1);
    assert!(model.shell("prometheus/0", "scrape").ends_with("etcd_server_has_leader 1\n"));
}
