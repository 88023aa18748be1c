//! Compares idle hooks with a program that makes the same hook tool calls and asks etcd once.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{figure, median, tell, verdict};
use crate::PRESENT;
use crate::sim::{Model, given};

/// How long a call of a hook tool takes, in milliseconds. On a real unit it takes 20 to 50.
const PRICES: [&str; 4] = ["0", "5", "20", "50"];
/// How often each hook runs with each of these times.
const PAIRS: &str = "11";
/// A hook should take at most this many times as long as its floor.
const TARGET: f64 = 1.3;
/// A directory on the unit.
const HOME: &str = "/root/floor";

/// What `pairs.py` reports about a hook.
#[derive(Deserialize)]
struct Measured {
    hook: String,
    calls: usize,
    /// By the time that a hook tool takes: wall clock and processor time of the charm, then of the floor, in
    /// milliseconds.
    times: BTreeMap<String, Vec<[f64; 4]>>,
}

#[test]
fn idle_hooks_are_timed_beside_their_floor() {
    let model = Model::with_cluster(PRESENT, 3);
    model.deploy_consumer("consumer");
    model.wait_all_idle();
    model.shell("etcd/0", &format!("mkdir {HOME}"));
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/it/bench/pairs.py");
    for file in [given("BENCH_FLOOR").to_str().unwrap(), script] {
        model.run(&["scp", file, &format!("etcd/0:{HOME}/")]);
    }
    let link =
        format!("for tool in /var/lib/juju/tools/unit-etcd-0/*; do ln -s floor {HOME}/${{tool##*/}}; done");
    model.shell("etcd/0", &link);
    let measure = format!("python3 {HOME}/pairs.py {HOME} {PAIRS} {}", PRICES.join(" "));
    let told = model.run(&["exec", "--unit", "etcd/0", "--wait", "10m", "--", &measure]);

    let hooks: Vec<Measured> = told.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let quick = hooks.iter().find(|measured| measured.hook == "update-status, quick").unwrap();
    figure("regular check", &format!("{:.0} ms", median(quick.times["20"].iter().map(|times| times[0]))));
    let rows: Vec<Vec<String>> = hooks.iter().map(row).collect();
    let prices = PRICES.map(|price| format!("tools take {price} ms"));
    let [free, low, usual, high] = prices.each_ref().map(String::as_str);
    let columns = ["hook", "calls", "processor time", free, low, usual, high, "target: at most 1.3"];
    tell("hooks", &columns, &rows);
}

fn row(measured: &Measured) -> Vec<String> {
    let middle = |price: &str, of: fn(&[f64; 4]) -> f64| median(measured.times[price].iter().map(of));
    let ratio = |price: &&str| middle(price, |[charm, _, floor, _]| charm / floor);
    let cell = |price: &&str| {
        let (charm, floor) = (middle(price, |times| times[0]), middle(price, |times| times[2]));
        format!("{charm:.0} / {floor:.0} = {:.2}", ratio(price))
    };
    let processor = format!("{:.0} / {:.0}", middle("0", |times| times[1]), middle("0", |times| times[3]));
    let missed: Vec<String> =
        PRICES.iter().filter(|price| ratio(price) > TARGET).map(|price| format!("{price} ms")).collect();
    [format!("`{}`", measured.hook), measured.calls.to_string(), processor]
        .into_iter()
        .chain(PRICES.iter().map(cell))
        .chain([verdict(missed.is_empty(), &missed.join(", "))])
        .collect()
}
