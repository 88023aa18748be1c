//! A member is defragmented while it is stopped, on schedule or on request. Other modules run these steps on their models.

use crate::sim::{Model, wait_until};
use crate::snapshots::fill;

pub const RESTART: [&str; 2] = ["restart", "defrag=true"];
const DATA: &str = "/var/snap/etcd/current";
const LAST_ATTEMPT: &str = "/var/lib/etcd-charm/defragmentation.json";
/// More than the size below which `defrag_window` skips a member.
const UNUSED_MIB: u64 = 110;

/// Leaves enough unused space in every database for `defrag_window`.
pub fn fragment(model: &Model) {
    fill(model, 0..UNUSED_MIB, "bytes(1 << 20)");
    model.etcdctl("etcd/0", "del large --prefix");
    model.run_action("etcd/0", &["compact", "physical=true"]);
    assert!(model.units("etcd").iter().all(|unit| database_mib(model, unit) >= UNUSED_MIB));
}

pub fn database_mib(model: &Model, unit: &str) -> u64 {
    let bytes = model.shell(unit, &format!("stat -c %s {DATA}/member/snap/db"));
    bytes.trim().parse::<u64>().unwrap() >> 20
}

/// Opens the window, and waits until every member has been stopped and has a file below this size.
pub fn on_schedule(model: &Model, below_mib: u64) {
    let units = model.units("etcd");
    let servers = Vec::from_iter(units.iter().map(|unit| model.server_pid(unit)));
    model.configure("defrag_window=hourly").settle(units.len());
    wait_until("all files to shrink", || {
        // The command fails if the test kills this hook.
        model.attempt(&["lab", "update-status", "etcd"]);
        // An attempt that the test has killed would wait for the next window.
        for unit in &units {
            model.shell(unit, &format!("! grep -qs interrupted {LAST_ATTEMPT} || rm {LAST_ATTEMPT}"));
        }
        units.iter().all(|unit| database_mib(model, unit) < below_mib)
    });
    model.settle(units.len());
    for (unit, before) in units.iter().zip(servers) {
        assert_ne!(model.server_pid(unit), before, "{unit} was defragmented online");
    }
}

/// Runs a printed command, which must replace the server and the database file of every unit.
pub fn on_request(model: &Model, command: &str) {
    let units = model.units("etcd");
    let state = |unit: &String| (model.server_pid(unit), created(model, unit));
    let before = Vec::from_iter(units.iter().map(state));
    model.paste(command);
    for (unit, (server, file)) in units.iter().zip(before) {
        let (new_server, new_file) = state(unit);
        assert!(new_server != server && new_file != file, "{unit} was not defragmented offline");
    }
    model.check_all().settle(units.len());
}

/// The identity of the database file.
fn created(model: &Model, unit: &str) -> String {
    model.shell(unit, &format!("stat -c '%i %W' {DATA}/member/snap/db"))
}

mod long {
    use super::*;
    use crate::on_kinds;
    use crate::sim::{Kind, RESTART_MS, Writer};

    const UNIT: &str = "etcd/1";
    const PLANNED_STOP: &str = "/run/etcd-charm.planned-stop";
    const LIVE_MIB: u64 = 100;

    on_kinds!(a_member_comes_back_from_an_interrupted_defragmentation: OLD; PRESENT, NEXT, COMING);

    /// Runs `meanwhile` while the member is stopped, and returns what the action has printed.
    fn defragment_with_pause(model: &Model, meanwhile: impl FnOnce()) -> String {
        // This takes the database's lock as soon as the server has stopped, which makes etcd's tool wait.
        let hold =
            format!("exec 8<{DATA}/member/snap/db; flock -w 200 8 && within 'rm /tmp/release 2>/dev/null'");
        let mut holder = model.watch(UNIT, &hold);
        let action = model.start(&["run", "--wait=5m", UNIT, "restart", "defrag=true", "--format", "json"]);
        wait_until("the member to stop", || model.shell(UNIT, &format!("ls {DATA}/")).contains("defrag.new"));
        model.shell(UNIT, &format!("test $(runuser -u nobody cat {PLANNED_STOP}) -gt $(date +%s)"));
        meanwhile();
        model.shell(UNIT, "touch /tmp/release");
        assert!(holder.wait().unwrap().success());
        String::from_utf8(action.wait_with_output().unwrap().stdout).unwrap()
    }

    /// How often this unit's server has been asked to read its whole database without blocking its clients.
    fn preloads(model: &Model, unit: &str) -> u64 {
        let count = ". /etc/profile.d/etcd.sh; \
            curl -sS --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY https://127.0.0.1:2379/metrics | \
            sed -n 's/^etcd_mvcc_hash_duration_seconds_count //p'";
        model.shell(unit, count).trim().parse().unwrap()
    }

    #[test]
    fn the_other_members_preload_their_databases_unless_one_of_them_hangs() {
        let model = &crate::backups::cluster(crate::NEXT, 3, &[]);
        model.settle(3);
        let counts = || ["etcd/0", "etcd/2"].map(|unit| preloads(model, unit));
        let mut while_stopped = [0; 2];
        defragment_with_pause(model, || while_stopped = counts());
        assert_eq!(counts(), while_stopped.map(|count| count + 1));

        let server = model.server_pid("etcd/2");
        defragment_with_pause(model, || drop(model.shell("etcd/2", &format!("kill -STOP {server}"))));
        model.etcdctl(UNIT, "put quorum restored");
        assert!(model.log().contains("could not preload the other members' databases"));
        model.shell("etcd/2", &format!("kill -CONT {server}"));
    }

    #[test]
    fn a_defragmentation_is_abandoned_when_another_member_fails() {
        let model = &crate::backups::cluster(crate::NEXT, 3, &[]);
        model.settle(3);
        let file = created(model, UNIT);
        let printed = defragment_with_pause(model, || {
            model.kill_machines(["etcd/2"]);
            wait_until("the charm to give up", || {
                !model.shell(UNIT, &format!("ls {DATA}/")).contains("defrag.new")
            });
        });
        assert!(printed.contains("another member stopped serving"), "{printed}");
        assert_eq!(created(model, UNIT), file);
        model.shell(UNIT, &format!("test ! -e {PLANNED_STOP}"));
        model.etcdctl(UNIT, "put quorum restored");
    }

    #[test]
    fn a_member_that_gets_the_fragmented_file_back_is_reported_and_not_stopped_again() {
        let model = &crate::backups::cluster(crate::NEXT, 3, &["etcd_settings=snapshot-catchup-entries=10"]);
        model.settle(3);
        fragment(model);
        let printed = defragment_with_pause(model, || fill(model, 0..250, "bytes(1)"));
        assert!(printed.contains("missed too many writes"), "{printed}");
        let server = model.server_pid(UNIT);
        // With this schedule, the open window always began an hour ago.
        model.run(&["config", "etcd", "defrag_window=* * * * *"]);
        model.settle(3);
        model.check_all().settle(3);
        assert_eq!(model.server_pid(UNIT), server);
        assert!(model.shown(UNIT).contains("missed too many writes"));
        model.run_action(UNIT, &["defrag"]);
        assert_eq!(model.check(UNIT).shown(UNIT), "active Healthy with 3 known peers");
        assert_eq!(model.etcdctl(UNIT, "get large --prefix --keys-only | grep -c large"), "250\n");
    }

    fn a_member_comes_back_from_an_interrupted_defragmentation(kind: Kind) {
        let model = &Model::with_cluster(kind, 3);
        fill(model, 0..LIVE_MIB, "bytes(1 << 20)");
        let writer = Writer::deploy(model);
        let is_copying = format!("compgen -G \"{DATA}/defrag.new/member/snap/db.tmp*\" >/dev/null");

        let mut killer = model.kill_when(UNIT, &is_copying);
        model.failing_action(UNIT, &RESTART);
        assert!(killer.wait().unwrap().success());
        model.check(UNIT).check_all().settle(3);
        // This also removes what the killed run has left.
        model.run_action(UNIT, &RESTART);
        model.shell(UNIT, &format!("test ! -e {DATA}/defrag.new"));

        // The disk is in memory. At its full size, two of these tests at once would exhaust the host's memory.
        model.run(&["lab", "fill-disk", UNIT, "--free", "1000000"]);
        // The filler is in the scratch directory, so the disk is full only until the charm gives up.
        let fill_disk = format!(
            "fallocate -l $(($(stat -f -c '%a * %S' {DATA}/) - {LIVE_MIB} * 1024 * 1024 / 4)) {DATA}/defrag.new/filler"
        );
        let signal_tool = |signal| format!("pkill -{signal} -f '^[^ ]*etcd[uc]tl defrag'");
        let (stop, resume) = (signal_tool("STOP"), signal_tool("CONT"));
        let mut filler =
            model.watch(UNIT, &format!("within '{is_copying}' && {stop} && {fill_disk}; {resume}"));
        let failure = model.failing_action(UNIT, &RESTART);
        assert!(failure.contains("the database is unchanged"), "{failure}");
        assert!(filler.wait().unwrap().success());
        model.check_all().settle(3);

        writer.stop(RESTART_MS);
        assert_eq!(model.run_action(UNIT, &["checkup"])["checks"]["same-data"], "ok");
        model.assert_no_hook_failed();
    }
}
