//! What operators do with etcd, and what they can see of it.

use std::path::Path;

use serde_json::Value;

use super::driver::Model;
use super::failure::excerpt;
use super::wait::wait_until;
use super::{Kind, given, test_charm};

/// A shell expression for the process id of a unit's server. The name is not enough, because a drill also runs etcd.
pub const SERVER_PID: &str = "$(pgrep -f 'common/etcd.conf.yml$')";

/// Shell: `patiently etcdctl …`, run as root, retries while a busy machine keeps the cluster from answering
/// in time or from having a leader. Errors from etcd itself are reported at once.
pub const ETCDCTL: &str = r#". /etc/profile.d/etcd.sh
patiently() {
    tries=0
    until "$@" >/tmp/told 2>/tmp/refused; do
        tries=$((tries+1))
        if [ $tries -ge 10 ] || ! grep -Eq 'deadline exceeded|timed out|leader changed|no leader' /tmp/refused; then
            cat /tmp/refused >&2
            return 1
        fi
    done
    cat /tmp/told
}"#;

/// The sorted ids in the output of `etcdctl member list`.
pub fn ids_in(members: &str) -> Vec<String> {
    let mut ids: Vec<String> =
        members.lines().map(|line| line.split(',').next().unwrap_or_default().to_owned()).collect();
    ids.sort();
    ids
}

/// Deploying and changing. Many of these return the model, so that `settle` can follow at once.
impl Model {
    /// A cluster with its certificates, and nothing else.
    pub fn with_cluster(kind: Kind, units: u32) -> Model {
        let model = Model::new(kind);
        model.make_cluster(units);
        model
    }

    /// Deploys a cluster with its certificates and waits for it.
    pub fn make_cluster(&self, units: u32) {
        self.deploy_easyrsa();
        self.deploy_etcd(units);
        self.integrate("etcd", "easyrsa").settle(units as usize);
    }

    /// An authority that signs by itself unless `TEST_SIGNER` says otherwise, since EasyRSA takes longer than
    /// everything else in most models. Tests of deployment and of changing the authority use EasyRSA anyway.
    pub fn deploy_easyrsa(&self) {
        let signer = std::env::var("TEST_SIGNER").unwrap_or_else(|_| "builtin".to_owned());
        self.run(&["deploy", &test_charm("easyrsa"), "--config", &format!("signer={signer}")]);
    }

    /// Deploys an authority that always runs the real EasyRSA.
    pub fn deploy_real_easyrsa(&self, name: &str) {
        self.run(&["deploy", &test_charm("easyrsa"), name, "--config", "signer=easy-rsa"]);
    }

    /// Deploys one of the test charms.
    pub fn deploy_charm(&self, charm: &str, name: &str) {
        self.run(&["deploy", &test_charm(charm), name]);
    }

    pub fn deploy_etcd(&self, units: u32) {
        self.deploy_etcd_with(units, &[]);
    }

    /// With additional arguments for `deploy`.
    pub fn deploy_etcd_with(&self, units: u32, more: &[&str]) {
        self.deploy_etcd_from(&given("ETCD_CHARM"), "etcd", units, more);
    }

    /// A second application of the same charm, with one unit.
    pub fn deploy_another_etcd(&self, name: &str, more: &[&str]) {
        self.deploy_etcd_from(&given("ETCD_CHARM"), name, 1, more);
    }

    /// From any package of the charm.
    pub fn deploy_etcd_from(&self, charm: &Path, name: &str, units: u32, more: &[&str]) {
        let charm = charm.display().to_string();
        let (units, channel) = (units.to_string(), format!("channel={}", self.kind.channel));
        self.run(&[&["deploy", &charm, name, "-n", &units, "--config", &channel], more].concat());
    }

    pub fn integrate(&self, one: &str, other: &str) -> &Model {
        self.run(&["integrate", one, other]);
        self
    }

    pub fn remove_relation(&self, one: &str, other: &str) {
        self.run(&["remove-relation", one, other]);
    }

    /// Sets one of etcd's options, given as `name=value`.
    pub fn configure(&self, option: &str) -> &Model {
        self.run(&["config", "etcd", option]);
        self
    }

    /// Resets etcd's options with these names, separated by commas. Juju 4.0 runs no hook for that, so there the regular
    /// check notices it.
    pub fn reset(&self, names: &str) -> &Model {
        self.run(&["config", "etcd", "--reset", names]);
        if self.kind.juju == "4.0" {
            self.check_all();
        }
        self
    }

    /// Attaches a file to etcd, given as `resource=path`.
    pub fn attach(&self, file: &str) -> &Model {
        self.run(&["attach-resource", "etcd", file]);
        self
    }

    pub fn add_units(&self, count: u32) -> &Model {
        self.run(&["add-unit", "etcd", "-n", &count.to_string()]);
        self
    }

    /// Removes units and waits until the others have settled. Juju 4.0 does not notify the others that a peer
    /// is gone: there the regular check notices it.
    pub fn remove_units(&self, units: &[&str], remaining: usize) {
        self.run(&[&["remove-unit"], units, &["--no-prompt"]].concat());
        if self.kind.juju == "4.0" {
            self.wait(&["etcd", "--units", &remaining.to_string(), "--idle"]);
            self.check_all();
        }
        self.settle(remaining);
    }

    /// Runs the regular check (`update-status`) on a unit, or on all units of an application.
    pub fn check(&self, who: &str) -> &Model {
        self.run(&["lab", "update-status", who]);
        self
    }

    /// Runs the regular check on all units of etcd.
    pub fn check_all(&self) -> &Model {
        self.check("etcd")
    }

    /// Waits until `etcd` has `units` units, all healthy with as many members, and nothing is running or
    /// pending.
    #[track_caller]
    pub fn settle(&self, units: usize) {
        let message = format!("Healthy with {units} known peer{}", if units == 1 { "" } else { "s" });
        let count = units.to_string();
        self.wait(&["etcd", "--units", &count, "--status", "active", "--message", &message, "--idle"]);
    }

    /// Cuts the power of these units' machines.
    pub fn kill_machines(&self, units: impl IntoIterator<Item = impl AsRef<str>>) {
        for unit in units {
            self.run(&["lab", "kill-machine", unit.as_ref()]);
        }
    }

    pub fn start_machines(&self, units: impl IntoIterator<Item = impl AsRef<str>>) -> &Model {
        for unit in units {
            self.run(&["lab", "start-machine", unit.as_ref()]);
        }
        self
    }

    pub fn reboot(&self, unit: &str) -> &Model {
        self.run(&["lab", "reboot", unit]);
        self
    }

    /// Makes this unit Juju's leader.
    pub fn make_leader(&self, unit: &str) -> &Model {
        self.run(&["lab", "leader", unit]);
        self
    }

    /// Schedules killing a unit's hooks. A machine that is still being created has no agent to tell.
    pub fn kill_hooks(&self, unit: &str, which: &[&str]) {
        let order = [&["lab", "kill-hook", unit], which].concat();
        wait_until("an agent", || self.attempt(&order).status.success());
    }
}

/// Looking.
impl Model {
    /// Names of an application's units, in Juju's order.
    pub fn units(&self, application: &str) -> Vec<String> {
        let status = self.status();
        let units = status["applications"][application]["units"].as_object().cloned().unwrap_or_default();
        let mut names: Vec<String> = units.keys().cloned().collect();
        names.sort_by_key(|name| name.rsplit('/').next().and_then(|number| number.parse::<u32>().ok()));
        names
    }

    /// Workload status and full message of an etcd unit, without the summary that precedes a long message.
    pub fn shown(&self, unit: &str) -> String {
        let status = self.status();
        let shown = &status["applications"]["etcd"]["units"][unit]["workload-status"];
        let text = |key: &str| shown[key].as_str().unwrap_or_default().to_owned();
        let message = text("message");
        let full = message.split_once(" Full status: ").map_or(message.as_str(), |(_, full)| full);
        format!("{} {full}", text("current"))
    }

    /// The etcd unit that is Juju's leader.
    pub fn leader(&self) -> String {
        let status = self.status();
        let units = status["applications"]["etcd"]["units"].as_object().unwrap();
        units.iter().find(|(_, unit)| unit["leader"] == true).unwrap().0.clone()
    }

    /// The unit whose member is the raft leader.
    pub fn raft_leader(&self, application_units: &[String]) -> String {
        let results = self.run_action(&application_units[0], &["health"]);
        let members = results["members"].as_object().unwrap();
        let leader = members.iter().find(|(_, member)| member["raft-leader"] == "true").unwrap().0;
        application_units.iter().find(|unit| unit.replace('/', "") == *leader).unwrap().clone()
    }

    /// The application's peer databag, as the first unit sees it.
    pub fn agreed(&self) -> String {
        self.exec(&self.units("etcd")[0], "relation-get -r $(relation-ids cluster) --app - etcd")
    }

    /// `etcdctl` on a unit, with the credentials that the charm configures for root; see [`ETCDCTL`].
    #[track_caller]
    pub fn etcdctl(&self, unit: &str, words: &str) -> String {
        self.shell(unit, &format!("{ETCDCTL}\npatiently etcdctl {words}"))
    }

    /// The value of a key, read on this unit; empty if there is none.
    #[track_caller]
    pub fn get(&self, unit: &str, key: &str) -> String {
        self.etcdctl(unit, &format!("get {key} --print-value-only")).trim().to_owned()
    }

    /// The current raft term, read on this unit. Every change of the raft leader increases it.
    #[track_caller]
    pub fn raft_term(&self, unit: &str) -> u64 {
        let answer: Value = serde_json::from_str(&self.etcdctl(unit, "get any -w json")).unwrap();
        answer["header"]["raft_term"].as_u64().unwrap()
    }

    /// The sorted ids of all members, as this unit lists them.
    pub fn member_ids(&self, unit: &str) -> Vec<String> {
        ids_in(&self.etcdctl(unit, "member list"))
    }

    /// The process id of a unit's server, as systemd knows it.
    pub fn server_pid(&self, unit: &str) -> String {
        self.shell(unit, "systemctl show -p MainPID --value snap.etcd.etcd")
    }

    /// How often the charm has restarted a unit's etcd so far.
    pub fn restarts(&self, unit: &str) -> usize {
        self.log_of(unit).matches("run=systemctl restart").count()
    }

    /// Whether the charm on any of these units has handed raft leadership over. An election may take it from a single
    /// unit just before, so tests ask about all that have led.
    pub fn has_handed_over(&self, units: &[String]) -> bool {
        units.iter().any(|unit| self.log_of(unit).contains("transferred raft leadership to member"))
    }

    fn log_of(&self, unit: &str) -> String {
        self.run(&["debug-log", "--replay", "--include", unit])
    }

    /// A unit's etcd configuration file.
    pub fn etcd_config(&self, unit: &str) -> String {
        self.shell(unit, "cat /var/snap/etcd/common/etcd.conf.yml")
    }

    /// Records keys that were written earlier and are all there.
    pub fn note_keys(&self, count: usize) {
        self.ledger.note_keys(count);
    }

    /// Asserts that all members agree on one cluster, and that no server would remove members at its next
    /// start.
    pub fn assert_one_cluster(&self) {
        let units = self.units("etcd");
        let said = |unit: &String| {
            let listed: Value = serde_json::from_str(&self.etcdctl(unit, "member list -w json")).unwrap();
            let id = |member: &Value| member["ID"].as_u64().unwrap();
            let mut members: Vec<u64> = listed["members"].as_array().unwrap().iter().map(id).collect();
            members.sort_unstable();
            (listed["header"]["cluster_id"].as_u64(), members)
        };
        let first = said(&units[0]);
        assert_eq!(first.1.len(), units.len(), "{units:?}: {first:?}");
        for unit in &units {
            assert_eq!(said(unit), first, "{unit}");
            let file = self.etcd_config(unit);
            assert!(!file.contains("force-new-cluster"), "{unit}: {file}");
        }
    }

    /// Asserts that no hook of the model has failed so far, except those that the test killed directly or
    /// with their machine.
    #[track_caller]
    pub fn assert_no_hook_failed(&self) {
        let unwanted = self.unwanted_failures();
        let failed = [unwanted.defects, unwanted.refusals].concat();
        if failed.is_empty() {
            return;
        }
        let log = self.log();
        let complaints: Vec<&str> =
            log.lines().filter(|line| line.contains("ERROR") || line.contains("WARN")).collect();
        panic!("hooks failed:\n{}\n{}", excerpt(&failed.join("\n")), excerpt(&complaints.join("\n")));
    }
}
