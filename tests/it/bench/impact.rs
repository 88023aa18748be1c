//! Measures what a client notices of maintenance, on three members whose disks have the speed of a basic cloud volume.
//! The client and the disks are in `tests/impact/`.

mod built_in;
mod outages;
mod table;

use std::io::Read as _;
use std::process::Child;
use std::time::Duration;

use serde_json::Value;

use self::table::{Run, Table};
use super::backups::seconds;
use super::{NO_BUILT_IN_STORE, figure};
use crate::backups::scheduled::{approach_backup, await_backup_without_scan};
use crate::defragmenting::{await_unused_space, largest_mib, statuses};
use crate::sim::{Bucket, DATA, Kind, Model, given, wait_until, wait_within};
use crate::{NEXT, PROJECT};

const LIVE_MIB: u64 = 1024;
/// The live data and its recent history fit into this size.
const SMALL_MIB: u64 = LIVE_MIB * 11 / 10;
/// With pages of 4 KiB, this makes a million keys.
const KEYS_PER_PAGE: u64 = 4;
/// Deleted data, which makes the files fragmented enough for `defrag_window`.
const DELETED_MIB: u64 = 1000;
const DATABASE: &str = "/var/snap/etcd/current/member/snap/db";
const FIRST_UNIT: &str = "etcd/0";
/// The charm treats clients on a member's own machine differently, so the client has a machine of its own.
const CLIENT_UNIT: &str = "client/0";
const TOOL: &str = "/root/impact";
const STOP_FILE: &str = "/run/stop-load";
/// This includes one of the client's compactions.
const IDLE_TIME: Duration = Duration::from_secs(45);
/// The client continues for this long after an operation, whose writes may still be on their way to the disk.
const TRAILING_TIME: Duration = Duration::from_secs(3);
const OPERATION_TIMEOUT: Duration = Duration::from_secs(900);
/// The results of defragmentations, rolling restarts and restores vary widely, so the figures give their range over this
/// many runs.
const RUNS: usize = 3;

/// Restarts a member without the startup check, which etcd leaves off by default, and waits until it is healthy.
const RESTART_WITH_DEFAULTS: &str =
    "set -e; . /etc/profile.d/etcd.sh; config=/var/snap/etcd/common/etcd.conf.yml
    cp -p $config /run/etcd.conf.yml
    sed -i s/InitialCorruptCheck=true/InitialCorruptCheck=false/ $config
    grep -q InitialCorruptCheck=false $config
    systemctl restart snap.etcd.etcd
    deadline=$(($(date +%s) + 600))
    until etcdctl endpoint health 2>/dev/null; do [ $(date +%s) -lt $deadline ]; sleep 1; done
    cp -p /run/etcd.conf.yml $config";

#[test]
fn a_client_is_timed_during_each_kind_of_maintenance() {
    let mut table = Table::default();
    // A member is defragmented only once in a window, so each run needs a new cluster.
    for _ in 1..RUNS {
        Bench::filled(&deploy(3), &mut table).compare_defragmentations();
    }
    let model = &deploy(3);
    let mut bench = Bench::filled(model, &mut table);
    bench.compare_defragmentations();
    figure("speed of the limited disk", &disk_speed(model));
    let leader = || model.raft_leader(&model.units("etcd"));

    bench.add_unused_space();
    bench.measure("`defrag local=true` on all units", || {
        model.run(&["run", "etcd/0", "etcd/1", "etcd/2", "defrag", "local=true", "--wait=30m"]);
    });
    assert!(have_all_files_shrunk(model), "a member has received a fragmented file");

    let unit = leader();
    let checkup = || assert_eq!(model.run_action(&unit, &["checkup"])["checks"]["same-data"], "ok");
    bench.measure("comparison (`checkup`)", checkup);
    evict_database(model, &unit);
    bench.measure_as_is("comparison, with the leader's database not cached", checkup);
    bench.measure("snapshot", || drop(model.run_action(&unit, &["snapshot"])));

    add_backup_store(model);
    let unit = leader();
    bench.measure("full backup", || drop(model.run_action(&unit, &["create-backup"])));
    approach_backup(model);
    bench.measure("scheduled full backup, with the wait for its start", || await_backup_without_scan(model));
    bench.measure("drill", || drop(model.run_action(&unit, &["verify-backup"])));
    for run in 1..=RUNS {
        let change = format!("snapshot_count={}", 10_000 + run);
        bench.measure("rolling restart", || await_healthy(model.configure(&change), 3));
        let unit = leader();
        bench.measure("baseline: rolling restart by hand", || restart_by_hand(model, &unit));
    }
    bench.measure("a fourth unit joins", || await_healthy(model.add_units(1), 4));
    table.publish("impact");
}

struct Bench<'a> {
    model: &'a Model,
    endpoints: String,
    table: &'a mut Table,
}

impl<'a> Bench<'a> {
    fn filled(model: &'a Model, table: &'a mut Table) -> Bench<'a> {
        let bench = Bench { model, endpoints: endpoints(model), table };
        model
            .shell(CLIENT_UNIT, &bench.client_command("fill", &format!("/live/ {LIVE_MIB} {KEYS_PER_PAGE}")));
        bench
    }

    fn compare_defragmentations(&mut self) {
        let model = self.model;
        self.add_unused_space();
        self.measure("idle", || std::thread::sleep(IDLE_TIME));
        self.measure("`defrag_window`", || defragment_on_schedule(model));
        assert!(have_all_files_shrunk(model), "a member has received a fragmented file");
        model.reset("defrag_window").wait_idle("etcd");
        self.measure("baseline: `etcdctl defrag --cluster`", || {
            model.etcdctl(FIRST_UNIT, "--command-timeout=5m defrag --cluster");
        });
    }

    fn client_command(&self, command: &str, arguments: &str) -> String {
        let credentials = format!(
            "ETCDCTL_CERT={DATA}/client.crt ETCDCTL_KEY={DATA}/client.key ETCDCTL_CACERT={DATA}/ca.crt"
        );
        format!("{credentials} {TOOL} {command} {} {arguments}", self.endpoints)
    }

    fn add_unused_space(&self) {
        let model = self.model;
        model.shell(CLIENT_UNIT, &self.client_command("fill", &format!("/deleted/ {DELETED_MIB} 1")));
        model.etcdctl(FIRST_UNIT, "--command-timeout=5m del --prefix /deleted/");
        model.run_action(FIRST_UNIT, &["compact", "physical=true"]);
        await_unused_space(model, SMALL_MIB);
    }

    /// Measures with all databases in the page cache, from which some hosts evict idle pages within minutes.
    fn measure(&mut self, name: &str, operation: impl FnOnce()) {
        for unit in self.model.units("etcd") {
            self.model.shell(&unit, &format!("cat {DATABASE} >/dev/null"));
        }
        self.measure_as_is(name, operation);
    }

    /// Adds a run to the table.
    fn measure_as_is(&mut self, name: &str, operation: impl FnOnce()) {
        let (duration, peak_mib, output) = with_limited_disks(self.model, || {
            let client = self.start_client();
            let (duration, peak_mib) = with_peak_memory(self.model, || seconds(operation));
            std::thread::sleep(TRAILING_TIME);
            self.model.shell(CLIENT_UNIT, &format!("touch {STOP_FILE}"));
            (duration, peak_mib, client.wait_with_output().unwrap())
        });
        let log =
            self.model.shell(CLIENT_UNIT, "grep -v '^{' /run/load.log | uniq --check-chars=30 | head -n 60");
        let summary: Value = serde_json::from_slice(&output.stdout).expect(&log);
        eprintln!("{name}: {duration:.0} s, {summary}\n{log}");
        self.table.add(name, Run { duration_s: duration.round() as u64, summary, peak_mib });
    }

    fn start_client(&self) -> Child {
        let command =
            format!("rm -f {STOP_FILE}; {} 2>/run/load.log", self.client_command("load", STOP_FILE));
        let mut client = self.model.start(&["ssh", CLIENT_UNIT, &command]);
        client.stdout.as_mut().unwrap().read_exact(&mut [0]).expect("the client did not connect");
        client
    }
}

/// A cluster whose disks do only the work that is being measured.
fn deploy(members: u32) -> Model {
    deploy_with(NEXT, members, &["quota_backend_bytes=4294967296", NO_BUILT_IN_STORE])
}

fn deploy_with(kind: Kind, members: u32, options: &[&str]) -> Model {
    let model = Model::with_host_programs(kind, &format!("{PROJECT}/tests/impact/path"));
    model.deploy_charm("consumer", "client");
    model.wait_idle("client");
    model.run(&["model-config", "disks=ext4"]);
    let options = ["certificate_authority=internal", "backup_schedule=yearly"].iter().chain(options);
    model.deploy_etcd_with(members, &Vec::from_iter(options.flat_map(|option| ["--config", option])));
    model.settle(members as usize);
    model.integrate("client:db", "etcd:db").wait_active("client");
    model.assert_known_by_their_own(&["client"]);
    model.settle(members as usize);
    for unit in [model.units("etcd"), model.units("client")].concat() {
        model.run(&["scp", &given("BENCH_IMPACT").display().to_string(), &format!("{unit}:{TOOL}")]);
        model.shell(&unit, &format!("chmod 755 {TOOL}"));
    }
    model
}

/// Like a real bucket, the store uses none of the limited disks.
fn add_backup_store(model: &Model) {
    model.run(&["model-config", "disks=memory"]);
    model.make_bucket(Bucket::MinioOnTrack2, None);
    model.await_backups(FIRST_UNIT, "restorable");
    model.await_backups(FIRST_UNIT, "last drill passed");
    model.run(&["model-config", "disks=ext4"]);
}

fn endpoints(model: &Model) -> String {
    Vec::from_iter(statuses(model).iter().map(|member| member["Endpoint"].as_str().unwrap())).join(",")
}

fn have_all_files_shrunk(model: &Model) -> bool {
    largest_mib(model, "dbSize") < SMALL_MIB
}

fn with_limited_disks<T>(model: &Model, work: impl FnOnce() -> T) -> T {
    let on_host = |line| assert!(model.host_shell(line).status().unwrap().success());
    for unit in model.units("etcd") {
        model.shell(&unit, &format!("sync --file-system {DATABASE}"));
    }
    on_host(r#"touch "$JUJU_SIM_HOME/limit-disks""#);
    let result = work();
    on_host(r#"rm "$JUJU_SIM_HOME/limit-disks""#);
    result
}

/// Also returns the most memory that one server has used, without the cached pages of its database.
fn with_peak_memory<T>(model: &Model, work: impl FnOnce() -> T) -> (T, u64) {
    let sample = "for second in $(seq 3600); do \
        rm /run/stop-sampling 2>/dev/null && break; \
        grep -s RssAnon /proc/$(pgrep -ox etcd || echo 0)/status; sleep 1; done | awk '{ print $2 }' | sort -n | tail -1";
    let units = model.units("etcd");
    let samplers = Vec::from_iter(units.iter().map(|unit| model.start(&["ssh", unit, sample])));
    let result = work();
    let mut peak_kib = 0;
    for (unit, sampler) in units.iter().zip(samplers) {
        model.shell(unit, "touch /run/stop-sampling");
        let printed = String::from_utf8(sampler.wait_with_output().unwrap().stdout).unwrap();
        peak_kib = peak_kib.max(printed.trim().parse().unwrap());
    }
    (result, peak_kib >> 10)
}

/// A busy host makes the disks slower than their limit, so the results include their real speed.
fn disk_speed(model: &Model) -> String {
    let write = "dd if=/dev/zero of=/root/zeros bs=4M count=125 oflag=direct && rm /root/zeros";
    let duration = with_limited_disks(model, || seconds(|| model.shell(FIRST_UNIT, write)));
    format!("{:.0} MiB/s", 500.0 / duration)
}

fn defragment_on_schedule(model: &Model) {
    assert!(!have_all_files_shrunk(model));
    model.configure("defrag_window=hourly");
    wait_within("all files to shrink", OPERATION_TIMEOUT, || {
        model.check_all().wait_idle("etcd");
        have_all_files_shrunk(model)
    });
}

/// Restarts the followers, hands the raft leadership to one of them, and restarts the former leader.
fn restart_by_hand(model: &Model, leader: &str) {
    let followers = Vec::from_iter(model.units("etcd").into_iter().filter(|unit| unit != leader));
    for follower in &followers {
        model.shell(follower, RESTART_WITH_DEFAULTS);
    }
    let status: Value =
        serde_json::from_str(&model.etcdctl(&followers[0], "endpoint status -w json")).unwrap();
    let successor = status[0]["Status"]["header"]["member_id"].as_u64().unwrap();
    model.etcdctl(leader, &format!("move-leader {successor:x}"));
    model.shell(leader, RESTART_WITH_DEFAULTS);
}

/// A unit whose hook has stopped waiting for a slow member continues at its next `update-status`.
fn await_healthy(model: &Model, members: usize) {
    let healthy = format!("active Healthy with {members} known peer");
    wait_within("all units to be healthy", OPERATION_TIMEOUT, || {
        model.run(&["lab", "wait", "etcd", "--idle", "--timeout", "15m"]);
        model.check_all();
        model.units("etcd").iter().all(|unit| model.shown(unit).starts_with(&healthy))
    });
}

fn evict_database(model: &Model, unit: &str) {
    let server = model.server_pid(unit);
    let evict = format!("{TOOL} evict {} {DATABASE}", server.trim());
    wait_until("the database to leave the page cache", || {
        let cached_bytes: u64 = model.shell(unit, &evict).trim().parse().unwrap();
        cached_bytes >> 20 < LIVE_MIB / 10
    });
}
