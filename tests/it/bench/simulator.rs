//! How fast juju-sim itself is, with a charm that does nothing.

use std::time::Instant;

use super::{median, tell, verdict};
use crate::PRESENT;
use crate::sim::{Model, run_script};

const EMPTY_CHARM: &str = r"printf 'name: empty\nsummary: s\ndescription: d\n' > metadata.yaml
printf '#!/bin/sh\n' > dispatch; chmod 755 dispatch; cp $1/tests/charms/consumer/manifest.yaml .";

/// Prints the nanoseconds that a thousand runs of a program take.
const THOUSAND: &str = "began=$(date +%s%N); sh -c 'for n in $(seq 1000); do PROGRAM; done' >/dev/null; \
                        echo $(($(date +%s%N) - began))";

fn ms<T>(work: impl FnOnce() -> T) -> f64 {
    let begun = Instant::now();
    work();
    begun.elapsed().as_secs_f64() * 1000.0
}

fn program_ms(model: &Model, program: &str) -> f64 {
    let line = THOUSAND.replace("PROGRAM", program);
    median((0..3).map(|_| model.exec("light/0", &line).trim().parse::<f64>().unwrap() / 1e9))
}

fn boot_ms(model: &Model, unit: &str) -> f64 {
    median((0..5).map(|_| {
        model.wait_all_idle();
        model.kill_machines([unit]);
        ms(|| model.start_machines([unit]))
    }))
}

#[test]
fn the_simulator_is_timed() {
    let charm = tempfile::tempdir().unwrap();
    run_script(charm.path(), EMPTY_CHARM, &[crate::PROJECT]);
    let model = Model::new(PRESENT);
    for kind in ["light", "full"] {
        model.run(&["deploy", charm.path().to_str().unwrap(), kind, "--machines", kind]);
    }
    let add = |units: &str| {
        model.run(&["add-unit", "light", "-n", units]);
        model.wait_all_idle();
    };
    add("18");
    let figures = [
        ("`/bin/true`, for comparison", program_ms(&model, "/bin/true"), None),
        ("a hook tool call", program_ms(&model, "is-leader"), Some(1.0)),
        ("booting a light machine", boot_ms(&model, "light/1"), Some(50.0)),
        ("booting a full machine", boot_ms(&model, "full/0"), Some(2000.0)),
        ("`status` with 20 units", median((0..21).map(|_| ms(|| model.run(&["status"])))), Some(20.0)),
        ("growing from 20 units to 100", ms(|| add("80")), None),
    ];
    assert_eq!(model.units("light").len(), 99);
    model.assert_no_hook_failed();
    let rows = figures.map(|(what, took, target)| {
        let text = format!("{took:.*}", if took < 10.0 { 2 } else { 0 });
        let judged = target.map(|target: f64| [target.to_string(), verdict(took < target, &text)]);
        [[what.to_owned(), text], judged.unwrap_or_default()].concat()
    });
    tell("juju-sim", &["what", "takes (ms)", "target (ms)", "under it"], &rows);
}
