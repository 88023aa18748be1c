//! Compares a deployment of the charm with the same servers, started by hand on the same machines.

use std::time::Instant;

use super::{figure, median, tell};
use crate::PRESENT;
use crate::sim::Model;

/// The number of units, and how often they are deployed. Large clusters mostly wait for etcd, and vary little.
const SIZES: [(u32, usize); 3] = [(1, 3), (3, 3), (5, 1)];

/// Stops the charm's server without touching its data, and writes the configuration for a new cluster that
/// has all members from the start.
const PREPARE: &str = r#"systemctl stop snap.etcd.etcd; rm -rf /root/hand
sed -e "s|^data-dir:.*|data-dir: /root/hand|; s|^initial-cluster:.*|initial-cluster: CLUSTER|; s|^initial-cluster-state:.*|initial-cluster-state: new|" \
  /var/snap/etcd/common/etcd.conf.yml >/root/hand.yml"#;

/// Starts the server and waits until it is healthy: it has a raft leader and answers a linearizable read.
const START: &str = r#"setsid /snap/etcd/current/bin/etcd --config-file /root/hand.yml >/root/hand.log 2>&1 </dev/null &
health=$(sed -n "s|^listen-metrics-urls: *||p" /root/hand.yml)/health
for n in $(seq 1000); do curl -s "$health" | grep -q true && exit; sleep 0.02; done; tail /root/hand.log; exit 1"#;

#[test]
fn deployments_are_timed_beside_servers_started_by_hand() {
    let rows = SIZES.map(|(units, count)| {
        let times: Vec<[f64; 3]> = (0..count).map(|_| times(units)).collect();
        let middle = |of: fn(&[f64; 3]) -> f64| median(times.iter().map(of));
        let ratio = middle(|[_, forming, hand]| forming / hand);
        if units == 3 {
            figure("three units", &format!("{:.0} s", middle(|times| times[0])));
        }
        vec![
            units.to_string(),
            format!("{:.1}", middle(|times| times[0])),
            format!("{:.1}", middle(|times| times[1])),
            format!("{:.1}", middle(|times| times[2])),
            format!("{ratio:.1}"),
        ]
    });
    let columns = ["units", "in total (s)", "cluster only (s)", "by hand (s)", "ratio"];
    tell("deploying", &columns, &rows);
}

/// The seconds until all members are healthy: from the first command, from the relation to the authority, and
/// by hand.
fn times(units: u32) -> [f64; 3] {
    let model = Model::new(PRESENT);
    let begun = Instant::now();
    model.deploy_easyrsa();
    model.deploy_etcd(units);
    model.wait_all_idle();
    let related = Instant::now();
    model.integrate("etcd", "easyrsa").settle(units as usize);
    let (whole, cluster) = (begun.elapsed(), related.elapsed());
    [whole.as_secs_f64(), cluster.as_secs_f64(), by_hand(&model)]
}

fn by_hand(model: &Model) -> f64 {
    let units = model.units("etcd");
    let own = r#"sed -n "s|^name: *||p; s|^initial-advertise-peer-urls: *||p" /var/snap/etcd/common/etcd.conf.yml | paste -sd="#;
    let members: Vec<String> = units.iter().map(|unit| model.shell(unit, own).trim().to_owned()).collect();
    for unit in &units {
        model.shell(unit, &PREPARE.replace("CLUSTER", &members.join(",")));
    }
    let begun = Instant::now();
    let starts: Vec<_> = units.iter().map(|unit| model.start(&["ssh", unit, START])).collect();
    for start in starts {
        let output = start.wait_with_output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
    begun.elapsed().as_secs_f64()
}
