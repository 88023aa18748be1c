//! The cost of hooks: each hook tool call starts a process on the unit. `budgets.txt` has the numbers; whoever
//! raises one has to explain it there.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::sim::{Active, Blocked, Kind, Model, given, wait_until};
use crate::{PRESENT, on_kinds};

/// The number of calls by hook.
const BUDGETS: &str = include_str!("budgets.txt");

/// Tools with which a hook changes or reports something.
const CHANGES: [&str; 10] = [
    "application-version-set",
    "close-port",
    "juju-log",
    "leader-set",
    "open-port",
    "relation-set",
    "resource-get",
    "secret-add",
    "secret-set",
    "status-set",
];

/// A hook and the tools that it called.
type Run = (String, Vec<String>);
/// By unit.
type Runs = BTreeMap<String, Vec<Run>>;

fn runs(model: &Model) -> Runs {
    let told: Value = serde_json::from_str(&model.run(&["lab", "calls", "etcd"])).unwrap();
    let run = |run: &Value| {
        let calls = run["calls"].as_array().unwrap().iter();
        (
            run["run"].as_str().unwrap().to_owned(),
            calls.map(|call| call.as_str().unwrap().to_owned()).collect(),
        )
    };
    let of_unit =
        |(unit, runs): (&String, &Value)| (unit.clone(), runs.as_array().unwrap().iter().map(run).collect());
    told.as_object().unwrap().iter().map(of_unit).collect()
}

/// The calls of the hooks caused by `work`, by unit.
fn runs_of<R>(model: &Model, work: impl FnOnce() -> R) -> Runs {
    let before = runs(model);
    work();
    let mut after = runs(model);
    for (unit, runs) in &mut after {
        let known = before.get(unit).map_or(0, Vec::len);
        runs.drain(..known);
    }
    after
}

/// `name number` lines; `#` starts a comment.
fn budget(name: &str) -> usize {
    let lines = BUDGETS.lines().map(|line| line.split('#').next().unwrap_or_default());
    let found = lines.filter_map(|line| line.rsplit_once(' ')).find(|(key, _)| key.trim() == name);
    found.unwrap_or_else(|| panic!("no budget for {name}")).1.trim().parse().unwrap()
}

fn most(runs: &Runs) -> usize {
    runs.values().flatten().map(|(_, calls)| calls.len()).max().expect("no hook has run")
}

fn questions(calls: &[String]) -> usize {
    calls.iter().filter(|call| !CHANGES.contains(&call.as_str())).count()
}

#[test]
fn a_deploy_and_the_hooks_after_it_keep_to_their_budget() {
    let model = Model::new(PRESENT.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd(3);
    model.integrate("etcd", "easyrsa");
    model.deploy_consumer("consumer");
    model.settle(3);
    model.wait_all_idle();
    let all = runs(&model);
    let total: usize = all.values().flatten().map(|(_, calls)| calls.len()).sum();
    let table: Vec<String> = all
        .iter()
        .flat_map(|(unit, runs)| runs.iter().map(move |(run, calls)| format!("{unit} {run} {calls:?}")))
        .collect();
    assert!(total <= budget("deploy"), "{total} calls:\n{}", table.join("\n"));

    model.make_leader("etcd/0").wait_all_idle();
    // The first check of the day may log advice about the installed etcd, and one that follows a check with
    // something to publish is a full one.
    model.check_all();
    model.check_all();
    let quick = runs_of(&model, || model.check_all());
    forget_status(&model);
    let full = runs_of(&model, || model.check_all());

    changes_cost_little_more(&model);
    // The next hook reads what the last one has written.
    model.wait_all_idle();
    forget_status(&model);
    model.check_all();
    // Last, because it changes databags behind the charm's back.
    let idle =
        [vec![("update-status quick", quick), ("update-status full", full)], each_hook(&model)].concat();
    let row = |(hook, runs): &(&str, Runs)| {
        let calls = |unit: &str| runs[unit].iter().map(|(_, calls)| calls.len()).sum::<usize>();
        format!("{hook} on a follower {}\n{hook} {}\n", calls("etcd/2"), calls("etcd/0"))
    };
    let mut others = idle.iter().filter(|(hook, _)| *hook != "update-status full");
    assert!(
        others.all(|(_, runs)| most(runs) <= budget("any other hook that has nothing to do")),
        "{idle:?}"
    );
    let counted: String = idle.iter().map(row).collect();
    assert!(BUDGETS.ends_with(&counted), "budgets.txt should end with:\n{counted}\n{idle:?}");
    model.assert_no_hook_failed();
}

/// Makes the next check a full one.
fn forget_status(model: &Model) {
    for unit in model.units("etcd") {
        model.shell(&unit, "rm -f /run/etcd-charm.status");
    }
}

/// Changes a unit's databags on an endpoint in a way that means nothing to etcd.
fn say(model: &Model, unit: &str, endpoint: &str, word: &str) {
    model
        .exec(unit, &format!("for r in $(relation-ids {endpoint}); do relation-set -r $r word={word}; done"));
    model.wait_all_idle();
}

/// Hooks that have nothing to do.
fn each_hook(model: &Model) -> Vec<(&'static str, Runs)> {
    let first_after = |command: &[&str]| {
        let mut runs = runs_of(model, || {
            model.run(command);
            model.wait_all_idle();
        });
        runs.values_mut().for_each(|of_unit| of_unit.truncate(1));
        runs
    };
    // The hooks about the consumer's units follow a full run closely, so they take their shortcut.
    vec![
        ("config-changed", runs_of(model, || model.configure("nagios_context=other").wait_all_idle())),
        ("db-relation-changed", runs_of(model, || say(model, "consumer/0", "db", "a"))),
        ("certificates-relation-changed", runs_of(model, || say(model, "easyrsa/0", "client", "b"))),
        ("cluster-relation-changed", runs_of(model, || say(model, "etcd/1", "cluster", "c"))),
        ("db-relation-joined", first_after(&["add-unit", "consumer"])),
        ("db-relation-departed", first_after(&["remove-unit", "consumer/1", "--no-prompt"])),
    ]
}

/// A hook does not ask many more questions when it has something to change.
fn changes_cost_little_more(model: &Model) {
    let runs = runs_of(model, || {
        model.configure("port=3379");
        model.wait_active("etcd");
        for leader in ["etcd/2", "etcd/0"] {
            model.make_leader(leader).wait_all_idle();
        }
    });
    for (name, calls) in runs.values().flatten() {
        let changes = calls.len() - questions(calls);
        let limit = budget("questions of a hook that changes something") + changes.min(budget("confirmed"));
        assert!(questions(calls) <= limit, "{name}: {calls:?}");
    }
}

/// Hooks that have nothing to do. `word` must be new, or Juju runs none.
fn costs(model: &Model, word: &str) -> [(&'static str, Runs); 4] {
    let check_in_full = || {
        forget_status(model);
        model.check_all().wait_all_idle();
    };
    model.wait_all_idle();
    // The first hook afterwards reads what was written last.
    check_in_full();
    let option = format!("nagios_context={word}");
    [
        ("certificates-relation-changed", runs_of(model, || say(model, "easyrsa/0", "client", word))),
        ("db-relation-changed", runs_of(model, || say(model, "consumer/0", "db", word))),
        ("update-status", runs_of(model, check_in_full)),
        ("config-changed", runs_of(model, || model.configure(&option).wait_all_idle())),
    ]
}

/// A cluster with workers on `db`, in which etcd/2 is off and the others have a restart due.
fn outage_with_a_restart_due() -> Model {
    let model = Model::new(PRESENT.without_waking());
    // The test counts connections, and the backup service opens its own.
    let options = ["--config", "certificate_authority=internal", "--config", "backup_directory=none"];
    model.deploy_etcd_with(3, &options);
    model.settle(3);
    model.make_consumer("worker");
    model.make_leader("etcd/0").wait_all_idle();
    model.kill_machines(["etcd/2"]);
    model.configure("heartbeat_interval=150");
    wait_for_the_survivors(&model);
    model
}

const SURVIVORS: [&str; 2] = ["etcd/0", "etcd/1"];

/// A hook on one survivor can cause another on the other, so this waits until neither has run one during the wait.
fn wait_for_the_survivors(model: &Model) {
    wait_until("the survivors' last hooks", || {
        let hooks = runs_of(model, || SURVIVORS.map(|unit| model.wait_for(unit, Blocked, "etcd/2")));
        hooks.values().all(Vec::is_empty)
    });
}

/// How many connections to a client port the unit has opened since the first call. The members use only the peer port.
fn client_connections(model: &Model, unit: &str) -> usize {
    let count = "nft list table inet counting 2>/dev/null || nft 'add table inet counting; \
        add chain inet counting out { type filter hook output priority 0; }; \
        add rule inet counting out tcp dport 2379 tcp flags syn counter'";
    let listed = model.shell(unit, count);
    listed.split_once("packets ").map_or(0, |(_, rest)| rest.split(' ').next().unwrap().parse().unwrap())
}

/// Every remembered answer is also requested from Juju; a difference fails the hook.
fn every_remembered_answer_is_jujus(kind: Kind) {
    let charm = verifying_charm();
    let model = Model::with_quick_retries(kind.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd_from(&charm.path().join("etcd.charm"), "etcd", 3, &[]);
    model.integrate("etcd", "easyrsa").settle(3);
    model.deploy_consumer("first");
    model.deploy_consumer("second");
    model.wait_all_idle();
    assert_at_rest(&model, "deployed");
    model.configure("port=3379");
    model.add_units(1).settle(4);
    assert_at_rest(&model, "grown");
    model.run(&["remove-application", "second", "--no-prompt"]);
    model.remove_units(&["etcd/1"], 3);
    assert_at_rest(&model, "shrunk");
    model.run(&["lab", "kill-hook", "etcd/2", "--call", "6"]);
    model.configure("port=2379").settle(3);
    model.make_leader("etcd/3");
    model.wait_idle("etcd");
    model.reboot("etcd/2").settle(3);
    model.remove_relation("etcd", "easyrsa");
    model.wait_idle("etcd");
    integrate_again(&model);
    model.settle(3);
    assert_at_rest(&model, "related");
    model.assert_no_hook_failed();
    let log = model.log();
    assert!(
        !log.contains("cached Juju responses are outdated"),
        "a databag differed from what was remembered"
    );
}

/// The authority's side of the relation may still be ending.
fn integrate_again(model: &Model) {
    let integrate = || model.attempt(&["integrate", "etcd", "easyrsa"]).status.success();
    wait_until("the relation's end", integrate);
}

/// While hooks are pending an answer may be older than Juju's; once all have run, none is. `word` must be new,
/// or Juju runs no hook that would show it.
fn assert_at_rest(model: &Model, word: &str) {
    model.wait_all_idle();
    let older = |log: &str| log.lines().filter(|line| line.contains("is older than Juju's")).count();
    let before = older(&model.log());
    let checks = runs_of(model, || say(model, "easyrsa/0", "client", word));
    let limit = budget("questions of a hook that changes something") + budget("confirmed");
    assert!(most(&checks) > limit, "remembered answers are not being verified: {checks:?}");
    let log = model.log();
    assert_eq!(older(&log), before);
}

/// The packed charm plus the file that makes it verify every remembered answer.
fn verifying_charm() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("etcd.charm");
    std::fs::copy(given("ETCD_CHARM"), &path).unwrap();
    let file = std::fs::File::options().read(true).write(true).open(&path).unwrap();
    let mut archive = zip::ZipWriter::new_append(file).unwrap();
    archive.start_file("verify-memory", zip::write::SimpleFileOptions::default()).unwrap();
    archive.finish().unwrap();
    directory
}

mod long {
    use super::*;

    #[test]
    fn fifty_related_applications_cost_a_hook_hardly_more_than_one() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        model.make_consumer("consumer");
        let with_one = costs(&model, "one");
        for number in 1..50 {
            model.deploy_consumer(&format!("c{number}"));
        }
        for ((hook, one), (_, fifty)) in with_one.iter().zip(&costs(&model, "fifty")) {
            let more = match *hook {
                "config-changed" => budget("more for fifty applications in config-changed"),
                "update-status" => budget("more for fifty applications in a full update-status"),
                _ => budget("more for fifty applications"),
            };
            assert!(most(fifty) <= most(one) + more, "{hook}: {one:?}\n{fifty:?}");
        }
    }

    #[test]
    fn a_new_application_is_served_beside_a_lost_member() {
        let model = outage_with_a_restart_due();
        model.deploy_consumer("late");
        wait_until("the relation", || model.run(&["show-unit", "late/0"]).contains("client_cert"));
        let served = || Vec::from_iter(model.told("late/0", "db").into_iter().filter(|bag| !bag.is_empty()));
        wait_until("the data of both survivors", || served().len() == SURVIVORS.len());
        assert_eq!(served()[0], served()[1]);
        model.wait_for("late", Active, "at 3 endpoints");
        let leader = crate::network::address(&model, "etcd/0");
        let curl = "curl -fsS --noproxy '*' --cacert ca.crt --cert client.crt --key client.key";
        model.shell("late/0", &format!("cd {} && {curl} https://{leader}:2379/version", crate::sim::DATA));
        model.assert_no_hook_failed();
    }

    on_kinds!(every_remembered_answer_is_jujus: PRESENT; OLD, NEWEST);

    #[test]
    fn workers_come_and_go_beside_a_lost_member_without_a_connection_to_etcd() {
        let model = outage_with_a_restart_due();
        let pids = || SURVIVORS.map(|unit| model.server_pid(unit));
        let statuses = || SURVIVORS.map(|unit| model.shown(unit));
        let connections = || SURVIVORS.map(|unit| client_connections(&model, unit));
        let (old_pids, old_statuses) = (pids(), statuses());
        // The waking service connects for its checks even if it cannot wake the unit. Only a full hook starts it again.
        for unit in SURVIVORS {
            model.shell(unit, "systemctl stop etcd-waker");
        }
        assert_eq!(connections(), [0, 0]);

        let machine = model.status()["applications"]["worker"]["units"]["worker/0"]["machine"].clone();
        let wait_for_hooks = |name: &str, count: usize| {
            wait_until(name, || {
                let all = runs(&model);
                SURVIVORS
                    .iter()
                    .all(|unit| all[*unit].iter().filter(|(run, _)| run.contains(name)).count() >= count)
            });
        };
        let hooks = runs_of(&model, || {
            for _ in 0..10 {
                model.run(&["add-unit", "worker", "--to", machine.as_str().unwrap()]);
            }
            wait_for_hooks("db-relation-joined", 11);
            for worker in &model.units("worker")[1..] {
                model.run(&["remove-unit", worker, "--no-prompt"]);
            }
            wait_for_hooks("db-relation-departed", 10);
            wait_for_the_survivors(&model);
        });
        assert_eq!(connections(), [0, 0], "{hooks:?}");
        assert!(most(&hooks) <= budget("a hook about a consumer's unit"), "{hooks:?}");
        assert_eq!((statuses(), pids()), (old_statuses, old_pids.clone()));

        model.start_machines(["etcd/2"]).settle(3);
        assert!(pids().iter().zip(&old_pids).all(|(new, old)| new != old), "a member has not restarted");
        assert!(!connections().contains(&0), "the counter does not see a full run");

        // The departing unit's first hook may be about a worker.
        model.remove_units(&["etcd/1"], 2);
        assert_eq!(model.member_ids("etcd/0").len(), 2);
        model.wait_for("worker", Active, "at 2 endpoints");
        model.assert_no_hook_failed();
    }
}
