//! Another `channel` for a running cluster.

use std::path::Path;

use serde_json::Value;

use crate::OLD;
use crate::sim::{Blocked, Kind, Model, RESTART_MS, SERVER_PID, Writer, given, given_in, run_script};
use crate::storage::settle_there;

/// A server that exits at once.
pub const ENDS: &str = "#!/bin/sh\necho fatal: broken on purpose >&2\nexit 1\n";

/// One that takes part in its cluster for a while and writes what the others send, but serves no client.
const SERVES_NOBODY: &str = r##"#!/bin/sh
sed 's#^listen-client-urls: .*#listen-client-urls: https://127.0.0.1:9#' "$2" >"$SNAP_COMMON/nobody.yml"
timeout -s KILL 2 "$0.real" --config-file "$SNAP_COMMON/nobody.yml"
echo fatal: serves nobody on purpose >&2
exit 1
"##;

/// A separate store: 3.4 unchanged, a 3.5 with this server, another build of the working 3.5 in 3.5/edge, and
/// one that claims to be 3.7.0 in latest/edge.
pub fn store_with_a_broken_version(store: &Path, server: &str) {
    let script = "mkdir $2/etcd && cp -r $1/etcd/3.[45] $1/etcd/latest $2/etcd && cd $2/etcd && \
                  unsquashfs -q -n -d tree 3.5/stable.snap >/dev/null && program=$(find tree -type f -name etcd | head -n 1) && \
                  pack() { mksquashfs tree $1.snap -comp lz4 -quiet -no-progress >/dev/null && echo $2 > $1.revision; } && \
                  echo another > tree/build && pack 3.5/edge 9997 && \
                  sed -i 's/^version:.*/version: 3.7.0/' tree/meta/snap.yaml && pack latest/edge 9998 && \
                  sed -i 's/^version:.*/version: 3.5.99/' tree/meta/snap.yaml && rm 3.5/stable.* && \
                  mv $program $program.real && printf %s \"$3\" > $program && chmod 755 $program && \
                  pack 3.5/stable 9999 && rm -r tree";
    let snaps = given("JUJU_SIM_SNAPS").display().to_string();
    run_script(store, script, &[&snaps, &store.display().to_string(), server]);
}

/// Publishes a fixed version in the store.
fn mend(store: &Path) {
    for name in ["stable.snap", "stable.revision"] {
        let good = given_in("JUJU_SIM_SNAPS", "etcd/3.5").join(name);
        std::fs::copy(good, store.join("etcd/3.5").join(name)).unwrap();
    }
}

/// Three units from this store, and a client.
pub fn with_a_consumer(kind: Kind, store: &Path) -> Model {
    let model = Model::with_store(kind, store.to_owned());
    model.make_cluster(3);
    model.make_consumer("consumer");
    model
}

pub fn version(model: &Model, unit: &str) -> String {
    let url = model.etcdctl(unit, "endpoint status --write-out=json");
    let status: Value = serde_json::from_str(&url).unwrap();
    status[0]["Status"]["version"].as_str().unwrap().to_owned()
}

#[test]
fn a_cluster_upgrades_under_load_after_a_version_that_does_not_start() {
    let store = tempfile::Builder::new().prefix("store-").tempdir().unwrap();
    store_with_a_broken_version(store.path(), ENDS);
    let model = with_a_consumer(OLD.without_waking(), store.path());
    let writer = Writer::start(&model, "consumer/0");

    model.configure("channel=3.5/stable");
    model.wait_for("etcd/0", Blocked, "");
    model.wait_idle("etcd");
    let units = model.status()["applications"]["etcd"]["units"].clone();
    let told = |unit: &str| units[unit]["workload-status"]["message"].as_str().unwrap_or_default().to_owned();
    let refused =
        "channel 3.5/stable: the new etcd did not become healthy and was rolled back: etcd does not start";
    assert!(told("etcd/0").contains(refused), "{units}");
    for unit in ["etcd/1", "etcd/2"] {
        assert_eq!(told(unit), "channel 3.5/stable: waiting until etcd/0 runs 3.5");
        assert_eq!(model.shell(unit, "ls /var/lib/etcd-charm/before-upgrade 2>/dev/null || true"), "");
    }
    let pid = || model.server_pid("etcd/0");
    let before = pid();
    model.check_all();
    model.wait_idle("etcd");
    assert_eq!(pid(), before, "a channel that failed is not tried again");

    model.configure("channel=3.4/stable").settle(3);
    assert_eq!(pid(), before);
    mend(store.path());
    model.configure("channel=3.5/stable").settle(3);
    for unit in model.units("etcd") {
        assert!(version(&model, &unit).starts_with("3.5."), "{unit}");
        let reverted = model.shell(&unit, "snap revert etcd 2>&1; true");
        assert!(reverted.contains("no revision to revert to"), "{unit}: {reverted}");
    }
    let saved = model.shell("etcd/0", "ls /var/lib/etcd-charm/before-upgrade");
    assert_eq!(saved.lines().count(), 2, "one before each try: {saved}");

    follows_within_its_minor(&model);
    assert!(model.has_handed_over(&model.units("etcd")), "no raft leader handed over before its upgrade");
    writer.stop(RESTART_MS);
    the_application_is_removed_with_its_data_and_its_client(&model);
    model.assert_no_hook_failed();
}

fn the_application_is_removed_with_its_data_and_its_client(model: &Model) {
    model.run(&["remove-application", "etcd", "--no-prompt"]);
    model.wait(&["etcd", "--units", "0"]);
    model.wait_all_idle();
    assert_eq!(model.status()["applications"].get("etcd"), None);
    assert!(model.log().contains("Removing the certificate authority from the host's trust store"));
}

/// The old server continues with the new one's data, since the cluster has not adopted the new version.
#[test]
fn a_version_that_wrote_data_but_does_not_serve_is_rolled_back() {
    let store = tempfile::Builder::new().prefix("store-").tempdir().unwrap();
    store_with_a_broken_version(store.path(), SERVES_NOBODY);
    let model = with_a_consumer(OLD.without_waking(), store.path());
    let writer = Writer::start(&model, "consumer/0");
    let members = || model.etcdctl("etcd/1", "member list");
    let before = members();

    model.configure("channel=3.5/stable");
    let refused = "channel 3.5/stable: the new etcd did not become healthy and was rolled back: etcd does not start: fatal: serves nobody";
    model.wait_for("etcd/0", Blocked, refused);
    model.wait_idle("etcd");
    assert!(version(&model, "etcd/0").starts_with("3.4."));
    assert_eq!(members(), before);
    // The old server's earlier data is set aside: it continues with what the new one has written.
    let (results, _) = model.action("etcd/0", &["health"]);
    assert!(results["old-data"]["copies"].to_string().contains("member.reverted-"), "{results}");
    assert!(model.failing_action("etcd/0", &["retry-change"]).contains("rolled back again"));

    model.configure("channel=3.4/stable").settle(3);
    writer.stop(RESTART_MS);
    model.assert_no_hook_failed();
}

#[test]
fn an_upgrade_keeps_the_writes_that_snap_revert_has_discarded() {
    let model = crate::backups::cluster(crate::PRESENT.without_waking(), 1, &[]);
    model.settle(1);
    // No hook runs between these commands, so the previous revision is still installed.
    model.shell("etcd/0", "snap refresh etcd --channel=3.5/candidate");
    model.etcdctl("etcd/0", "put --command-timeout=60s --dial-timeout=60s later only-in-the-newer-revision");
    model.shell("etcd/0", "snap revert etcd && snap switch etcd --channel=3.5/stable");
    model.configure("snapshot_count=5000").settle(1);
    model.configure("channel=3.5/candidate").settle(1);
    let found = model.shell("etcd/0", "grep -rl only-in-the-newer-revision /var/lib/etcd-charm/kept");
    assert!(found.contains("member.snap-revision-"), "{found}");
    model.assert_no_hook_failed();
}

/// For a cluster on 3.5/stable, whose revision is also in latest/stable.
fn follows_within_its_minor(model: &Model) {
    let units = model.units("etcd");
    let on_all = |line: &str| -> Vec<String> { units.iter().map(|unit| model.shell(unit, line)).collect() };
    // A snapd before 2.58 cannot hold a snap; the charm records its answer.
    let holds = !model.shell("etcd/0", "cat /var/lib/etcd-charm/snapd-options").contains("hold=unsupported");
    let follow = |channel: &str| {
        model.configure(&format!("channel={channel}")).settle(3);
        for line in on_all("snap list etcd") {
            assert!(line.contains(channel) && line.contains("held") == holds, "{channel}: {line}");
        }
    };
    let servers = || on_all(&format!("echo {SERVER_PID}"));
    let before = servers();
    follow("latest/stable");
    assert_eq!(servers(), before, "what is installed is what the channel has");
    model.configure("channel=latest/edge");
    let told = "channel latest/edge (etcd 3.7.0) skips 3.6: set channel=3.6/stable first";
    model.wait_all_blocked(told);
    follow("3.5/edge");
    for (now, before) in servers().iter().zip(before) {
        assert_ne!(*now, before, "it is another build");
    }
    assert!(on_all("cat /snap/etcd/current/build").iter().all(|build| build.trim() == "another"));
}

/// snapd continues without the hook, and so does its stand-in.
#[test]
fn a_cluster_upgrades_even_if_hooks_are_killed_half_way() {
    let model = Model::with_quick_retries(OLD.without_waking());
    model.make_cluster(3);
    let writer = Writer::deploy(&model);
    let old = model.shell("etcd/0", "readlink /snap/etcd/current").trim().to_owned();
    // Data is being copied while nothing runs; the new revision is in place and may or may not run.
    let copying = "all=(/var/snap/etcd/[0-9]*); [ ${#all[@]} -gt 1 ]";
    let placed = format!("[[ -e /snap/etcd/current && ! /snap/etcd/current -ef /snap/etcd/{old} ]]");
    let killed = [model.kill_when("etcd/0", copying), model.kill_when("etcd/1", &placed)];
    model.configure("channel=3.5/stable");
    for mut killed in killed {
        assert!(killed.wait().unwrap().success(), "this moment never came");
    }
    model.settle(3);
    for unit in model.units("etcd") {
        assert!(version(&model, &unit).starts_with("3.5."), "{unit}");
        let left = model.shell(&unit, "cd /var/lib/etcd-charm; ls upgrade* 2>/dev/null || true");
        assert_eq!(left, "", "{unit}");
    }
    let log = model.log();
    let broken_off = "Resuming the interrupted switch to 3.5/stable";
    let is_done = |line: &&str| line.ends_with(broken_off) && !line.contains(" DEBUG ");
    let finished = log.lines().filter(is_done).count();
    assert_eq!(finished, 2);
    writer.stop(RESTART_MS);
    a_refresh_that_leaves_no_revision_in_use(&model);
}

/// Brings a unit into the state in which such a refresh leaves it: snapd has stopped the server and removed
/// its links, and considers its change complete.
fn a_refresh_that_leaves_no_revision_in_use(model: &Model) {
    let broken = r#"cd /snap/etcd && old=$(readlink current) && systemctl disable --now snap.etcd.etcd && \
        rm current /var/snap/etcd/current && \
        printf '{"channel":"3.5/stable","old":{"revision":"%s","version":"%s"}}' $old \
            $(/snap/etcd/$old/bin/etcd --version | sed -n 's/^etcd Version: //p') > /var/lib/etcd-charm/upgrade.json"#;
    model.harm("etcd/2", broken);
    model.check("etcd/2").settle(3);
    assert!(model.log().contains("snapd left the etcd snap without an active revision"));
}

mod long {
    use super::*;
    use crate::sim::wait_until;

    /// Until `/run/go` exists, a refresh does not begin, and snapd says that it is at work.
    const SLOW_STORE: &str = r#"cat > /run/snap <<END
#!/bin/sh
case "\$*" in
refresh*channel*) touch /run/held; [ -e /run/go ] || exec sleep 999 ;;
changes*) [ -e /run/held ] && ! [ -e /run/go ] && exec printf 'ID Status\n7 Doing\n' ;;
esac
exec $(command -v snap) "\$@"
END
install /run/snap /usr/local/sbin/snap"#;

    /// snapd would stop etcd/0 at any moment, and two members have no quorum without it.
    #[test]
    fn no_voter_leaves_while_snapd_continues_a_refresh_without_its_hook() {
        let model = Model::with_quick_retries(OLD.without_waking());
        model.make_cluster(3);
        let writer = Writer::deploy(&model);
        model.shell("etcd/0", SLOW_STORE);
        let mut killer = model.kill_when("etcd/0", "[ -e /run/held ]");
        model.configure("channel=3.5/stable");
        assert!(killer.wait().unwrap().success(), "the refresh never began");
        model.run(&["remove-unit", "etcd/2", "--no-prompt"]);
        model.wait(&["etcd/0", "--message", "Switching etcd to 3.5/stable: snapd is still changing"]);
        // Together these waits last longer than an ordinary lease.
        let refusal = "cannot leave yet: Leaving: waiting for etcd/0 to finish";
        wait_until("a refusal to leave", || model.log().contains(refusal));
        assert_eq!(model.member_ids("etcd/1").len(), 3);

        model.shell("etcd/0", "touch /run/go");
        model.check("etcd/0").wait(&["etcd", "--units", "2", "--idle"]);
        model.check_all().settle(2);
        assert!(version(&model, "etcd/1").starts_with("3.5."));
        assert_eq!(model.get("etcd/1", "etcd-charm/restart"), "");
        writer.pause().verify();
    }

    /// Storage has no copy of the earlier data.
    #[test]
    fn a_member_on_storage_is_rolled_back_although_its_machine_loses_power() {
        let store = tempfile::Builder::new().prefix("store-").tempdir().unwrap();
        store_with_a_broken_version(store.path(), SERVES_NOBODY);
        let model = with_a_consumer(OLD.without_waking(), store.path());
        model.run(&["add-storage", "etcd/0", "data=loop,1G"]);
        settle_there(&model, "etcd/0");
        let (members, writer) = (model.member_ids("etcd/1"), Writer::start(&model, "consumer/0"));

        let mut goes_back = model.watch("etcd/0", "within 'test -e /var/lib/etcd-charm/upgrade-refused'");
        model.configure("channel=3.5/stable");
        assert!(goes_back.wait().unwrap().success(), "etcd/0 never began to go back");
        model.kill_machines(["etcd/0"]);
        model.start_machines(["etcd/0"]).wait_for("etcd/0", Blocked, "was rolled back");
        assert!(version(&model, "etcd/0").starts_with("3.4."));
        model.configure("channel=3.4/stable").settle(3);
        assert_eq!(model.member_ids("etcd/0"), members);
        writer.stop(RESTART_MS);
        model.assert_no_hook_failed();
    }
}

mod full {
    #[test]
    fn a_cluster_upgrades_under_load_after_a_version_that_does_not_start() {
        super::a_cluster_upgrades_under_load_after_a_version_that_does_not_start();
    }
}
