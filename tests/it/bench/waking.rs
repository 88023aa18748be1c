//! How soon units react to a fault for which Juju runs no hook, and what their waking service costs meanwhile.

use std::time::{Duration, Instant};

use super::{figure, tell};
use crate::sim::Model;
use crate::waking::{self, Interruption};

const IDLE_TIME: Duration = Duration::from_secs(120);
/// Linux reports CPU time in hundredths of a second.
const TICKS_PER_S: f64 = 100.0;

/// The CPU time of the service and of the programs that it has run, in seconds.
fn service_cpu_s(model: &Model) -> f64 {
    let times = "cut -d ' ' -f 14-17 /proc/$(systemctl show -p MainPID --value etcd-waker)/stat";
    let ticks =
        model.shell("etcd/0", times).split_whitespace().map(|it| it.parse::<f64>().unwrap()).sum::<f64>();
    ticks / TICKS_PER_S
}

#[test]
fn reactions_are_timed_from_the_fault() {
    let model = &waking::settled_cluster(3, waking::SMALL_QUOTA);
    let (begun, before_s) = (Instant::now(), service_cpu_s(model));
    std::thread::sleep(IDLE_TIME);
    let percent = 100.0 * (service_cpu_s(model) - before_s) / begun.elapsed().as_secs_f64();
    figure("idle waking service", &format!("{percent:.2}%"));

    let mut rows = Vec::new();
    let mut add = |fault: &str, end: &str, took: Duration| {
        rows.push(vec![format!("{fault}, until {end}"), format!("{:.0}", took.as_secs_f64())]);
    };
    add("a machine is switched off", "both other units say so", waking::switch_off_a_machine(model));
    add("the machine is switched on", "all units are healthy", waking::switch_the_machine_on(model));
    // A new cluster for each fault keeps one fault's runs from delaying those of the next.
    let new_cluster = || waking::settled_cluster(3, waking::SMALL_QUOTA);
    for (fault, interruption) in [
        ("a restore is canceled", Interruption::Cancellation),
        ("the agent restarts during a restore", Interruption::AgentRestart),
    ] {
        add(fault, "writes resume", waking::interrupt_a_restore(&new_cluster(), interruption));
    }
    add("a member's data is damaged", "its replacement is healthy", waking::damage_a_member(&new_cluster()));
    add("a Kubernetes database fills up", "writes resume", waking::fill_the_database(&new_cluster()));
    let rotation =
        format!("a CA rotation begins with `ca_change_delay={}s`", waking::CA_CHANGE_DELAY.as_secs());
    add(&rotation, "it has finished", waking::rotate_the_cas(&new_cluster()));
    tell("waking", &["what", "duration (s)"], &rows);
}
