//! Storage `data`: real devices with real file systems, at deployment and later, empty and not, moved between
//! units.

use std::process::Command;

use crate::incidents::assert_as_documented;
use crate::sim::{Blocked, Kind, Model, Writer, wait_until};
use crate::{PRESENT, on_kinds};

on_kinds!(data_lives_and_moves_with_its_storage: NEXT; ALL_WITHOUT_JUJU_4; full: OLD);

const HEALTHY: &str = "active Healthy with 1 known peer";
const ON_STORAGE: &str = "data-dir: /media/etcd/data";
/// For the cluster a move is a restart; copying a small database takes no time.
const GAP_MS: u64 = 6000;

/// The device of an attached storage, which this host sees too.
fn device(model: &Model, storage: &str) -> String {
    let mut found = None;
    wait_until("a device", || {
        let listed = model.run(&["storage"]);
        let line = listed.lines().find(|line| line.contains(storage)).unwrap();
        found = line.split_whitespace().find(|word| word.starts_with("/dev/loop")).map(str::to_owned);
        found.is_some()
    });
    found.unwrap()
}

/// Runs a shell line on this host.
fn on_host(line: &str) -> String {
    let output = Command::new("bash").args(["-euc", line]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn data_dir(model: &Model, unit: &str) -> String {
    model.shell(unit, "grep data-dir /var/snap/etcd/common/etcd.conf.yml").trim().to_owned()
}

/// Waits until one unit has settled with its data on the storage.
pub fn settle_there(model: &Model, unit: &str) {
    model.settle(model.units("etcd").len());
    assert_eq!(data_dir(model, unit), ON_STORAGE);
    assert!(model.shell(unit, "grep ' /media/etcd ' /proc/mounts").contains("ext4"));
}

fn data_lives_and_moves_with_its_storage(kind: Kind) {
    let model = Model::new(kind.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd_with(1, &["--storage", "data=loop,1G"]);
    model.integrate("etcd", "easyrsa");
    settle_there(&model, "etcd/0");
    model.etcdctl("etcd/0", "put kept yes");
    assert!(
        model.shell("etcd/0", "snap connections etcd").contains("etcd:removable-media  :removable-media")
    );
    model.shell("etcd/0", "chown -R nobody /media/etcd/data");
    model.reboot("etcd/0");
    model.wait_idle("etcd");
    settle_there(&model, "etcd/0");
    assert_eq!(model.shell("etcd/0", "find /media/etcd/data -user nobody"), "", "etcd runs as root");
    assert_eq!(model.get("etcd/0", "kept"), "yes");
    a_filling_disk_is_reported_until_it_has_room(&model);
    the_file_system_follows_an_enlarged_device(&model);

    // After a power cut the device is missing and another one is in its place.
    let device = device(&model, "data/0");
    let uuid = on_host(&format!("blkid -p -s UUID -o value {device}"));
    model.kill_machines(["etcd/0"]);
    on_host(&format!("e2fsck -pf {device} >&2 || [ $? -le 1 ]; tune2fs -U random {device} >&2"));
    model.start_machines(["etcd/0"]);
    model.wait_all_blocked("data/0 does not have etcd's data");
    assert_eq!(
        model.shell("etcd/0", "ls -A /media/etcd; pgrep -x etcd || true"),
        "",
        "etcd must not start there"
    );
    on_host(&format!("e2fsck -pf {device} >&2 || [ $? -le 1 ]; tune2fs -U {uuid} {device} >&2"));
    model.check("etcd/0");
    settle_there(&model, "etcd/0");
    assert_eq!(model.get("etcd/0", "kept"), "yes");

    // The unit is removed and its storage stays: the last copy is served by the next unit that gets it.
    model.run(&["remove-unit", "etcd/0", "--no-prompt"]);
    model.wait(&["etcd", "--units", "0"]);
    model.run(&["add-unit", "etcd", "--attach-storage", "data/0"]);
    settle_there(&model, "etcd/1");
    assert_eq!(model.get("etcd/1", "kept"), "yes");
    the_data_there_is_restored(&model);
    if kind.channel.starts_with("3.4") {
        model.configure("channel=3.5/stable");
        settle_there(&model, "etcd/1");
        assert!(model.etcdctl("etcd/1", "version").contains("etcdctl version: 3.5."));
        assert_eq!(model.get("etcd/1", "kept"), "yes");
    }

    // A second unit can join the first one at its new address.
    model.add_units(1).settle(2);
    assert_eq!(model.get("etcd/2", "kept"), "yes");
    model.note_keys(1);
    model.assert_no_hook_failed();
}

/// The status after a regular check.
fn checked(model: &Model) -> String {
    model.check("etcd/0").wait_idle("etcd");
    model.shown("etcd/0")
}

fn a_filling_disk_is_reported_until_it_has_room(model: &Model) {
    assert_eq!(checked(model), HEALTHY);
    model.shell("etcd/0", "fallocate -l 500M /media/etcd/filler");
    let warning = " MiB free on etcd's data disk: ";
    let status = checked(model);
    assert!(status.starts_with(HEALTHY) && status.contains(warning), "{status}");
    assert_as_documented(model, "etcd/0", "A nearly full disk");
    let results = model.run_action("etcd/0", &["health"]);
    assert!(results["room"]["warning"].to_string().contains(warning), "{results}");
    assert!(results["members"]["etcd0"]["sync-ms"].as_str().unwrap().parse::<f64>().is_ok(), "{results}");
    model.shell("etcd/0", "rm /media/etcd/filler");
    wait_until("the warning to end", || checked(model) == HEALTHY);
}

/// The kernel grows a mounted file system only with `CAP_SYS_RESOURCE`. Where the tests lack that, the status must say
/// so until the file system has been grown from outside.
fn the_file_system_follows_an_enlarged_device(model: &Model) {
    const CAP_SYS_RESOURCE: u64 = 1 << 24;
    let device = device(model, "data/0");
    on_host(&format!("truncate -c -s 2G \"$(losetup -n -O BACK-FILE {device})\"; losetup -c {device}"));
    let capabilities = model.shell("etcd/0", "sed -n 's/^CapEff://p' /proc/self/status");
    if u64::from_str_radix(capabilities.trim(), 16).unwrap() & CAP_SYS_RESOURCE == 0 {
        let status = checked(model);
        assert!(status.contains("data/0 is unused: ") && status.contains("Permission denied"), "{status}");
        model.kill_machines(["etcd/0"]);
        on_host(&format!("e2fsck -pf {device} >&2 || [ $? -le 1 ]; resize2fs {device}"));
        model.start_machines(["etcd/0"]).settle(1);
    }
    wait_until("a status without a warning", || checked(model) == HEALTHY);
    assert_eq!(model.shell("etcd/0", "df -BG --output=size /media/etcd | tail -n 1").trim(), "2G");
}

/// A snapshot replaces the data on the storage, which keeps the earlier data.
fn the_data_there_is_restored(model: &Model) {
    let home = tempfile::tempdir().unwrap();
    let snapshot = home.path().join("snapshot.tar.gz").display().to_string();
    let results = model.run_action("etcd/1", &["snapshot"]);
    model.run(&["scp", &format!("etcd/1:{}", results["snapshot"]["path"].as_str().unwrap()), &snapshot]);
    model.etcdctl("etcd/1", "put kept overwritten");
    model.attach(&format!("snapshot={snapshot}"));
    model.wait_idle("etcd");
    let results = model.run_action("etcd/1", &["restore"]);
    let old = results["restore"]["old-data"].as_str().unwrap_or_default();
    assert!(old.starts_with("/media/etcd/data/member.before-restore-"), "{results}");
    settle_there(model, "etcd/1");
    assert_eq!(model.get("etcd/1", "kept"), "yes");
}

/// How a new encrypted volume reads, at least where the charm looks: filling all of it would take long.
const NOISE: &str = "for at in 0 1 2 4 8 16 32 $(seq 64 64 960) 1023; do \
                     dd if=/dev/urandom of=$D bs=1M seek=$at count=1 conv=notrunc,fsync status=none; done";

#[test]
fn a_new_volume_that_reads_as_random_bytes_is_formatted() {
    let model = Model::new(PRESENT);
    // No hook touches the device before etcd is installed.
    model.deploy_etcd_with(1, &["--storage", "data=loop,1G", "--config", "bin-source=/none"]);
    model.wait_all_blocked("source-sum");
    model.shell("etcd/0", &format!("D={}; ! blkid -p $D && {NOISE}", device(&model, "data/0")));
    model.configure("certificate_authority=internal").reset("bin-source");
    settle_there(&model, "etcd/0");
    model.assert_no_hook_failed();
}

#[test]
fn storage_without_a_device_is_awaited_unless_it_has_the_data() {
    let model = Model::new(PRESENT.without_waking());
    model.deploy_etcd_with(1, &["--config", "certificate_authority=internal"]);
    model.settle(1);
    model.etcdctl("etcd/0", "put kept yes");
    let pid = model.server_pid("etcd/0");
    model.run(&["lab", "stall-storage", "etcd/0"]);
    model.run(&["add-storage", "etcd/0", "data=loop,1G"]);
    assert_eq!(checked(&model), "waiting Juju is attaching storage data/0: see juju storage");
    assert_eq!(model.server_pid("etcd/0"), pid, "the member keeps serving");

    model.run(&["lab", "resume-storage", "etcd/0"]);
    settle_there(&model, "etcd/0");
    model.run(&["lab", "hide-device", "data/0"]);
    // The fast path does not ask Juju about storage.
    model.shell("etcd/0", "rm /run/etcd-charm.status");
    let status = checked(&model);
    assert!(
        status.starts_with("blocked etcd's data is on storage, but the device of data/0 is missing"),
        "{status}"
    );
    model.run(&["lab", "reveal-device", "data/0"]);
    assert_eq!(checked(&model), HEALTHY);
    assert_eq!(model.get("etcd/0", "kept"), "yes");
    model.assert_no_hook_failed();
}

/// What other programs leave on a device: a few bytes at its start, or a whole file system.
const FOREIGN: [(&str, &str, &str); 7] = [
    ("swap", "mkswap $D", "holds swap and was not touched"),
    ("ext4 with an etcd tree", "mkfs.ext4 -q -d $T $D", "holds ext4 and was not touched"),
    (
        "partitions",
        "at 440 '\\1\\2\\3\\4\\0\\0\\0\\0\\2\\0\\203\\0\\2\\0\\0\\10\\0\\0\\0\\20'; at 510 '\\125\\252'",
        "holds partition table dos",
    ),
    (
        "LUKS",
        "at 0 'LUKS\\272\\276\\0\\1'; at 168 '0a1b2c3d-0000-4000-8000-000000000000'",
        "holds crypto_LUKS",
    ),
    ("LVM", "python3 -c \"$LVM\" $D", "holds LVM2_member"),
    ("bytes that nobody knows", "at 70000 'somebodys data'", "holds unknown data"),
    ("random bytes where this unit had its data", NOISE, "holds unknown data"),
];

/// The label of an LVM physical volume in the second sector, with its checksum: "On-disk layout" in lvm2's
/// format_text.
const LVM: &str = "import struct,sys,zlib
body=struct.pack('<I8s',32,b'LVM2 001')+b'0a1b2c3d4e5f6a7b8c9d0e1f2a3b4c5d'+bytes(448)
crc=zlib.crc32(body,0xf597a6cf^0xffffffff)^0xffffffff
f=open(sys.argv[1],'r+b');f.seek(512);f.write(b'LABELONE'+struct.pack('<QI',1,crc)+body)";

/// Writes foreign content to the device of a detached storage; returns the digest of the whole device.
fn fill(image: &str, tree: &str, with: &str) -> String {
    on_host(&format!(
        "D={image} T={tree}; LVM=$(cat <<'END'\n{LVM}\nEND\n)\n\
         at() {{ printf \"$2\" | dd of=$D bs=1 seek=$1 conv=notrunc status=none; }}\n\
         truncate -s 0 $D; truncate -s 1G $D; {with} >&2; {}",
        digest_of(image)
    ))
}

/// Reading sparse gigabytes takes time, and any format changes the start.
fn digest_of(image: &str) -> String {
    format!("head -c 4M {image} | sha256sum")
}

#[test]
fn storage_with_foreign_content_is_left_alone() {
    let model = Model::with_cluster(PRESENT.without_waking(), 1);
    model.etcdctl("etcd/0", "put kept yes");
    // Added to a running member: its data moves there, and back again before the storage is detached.
    model.run(&["add-storage", "etcd/0", "data=loop,1G"]);
    model.wait_idle("etcd");
    settle_there(&model, "etcd/0");
    assert!(model.shell("etcd/0", "ls /var/lib/etcd-charm/kept").starts_with("member.moved-"));
    let image = on_host(&format!("losetup -n -O BACK-FILE {}", device(&model, "data/0")));
    model.run(&["detach-storage", "data/0"]);
    model.wait_idle("etcd");
    model.settle(1);
    assert_eq!(data_dir(&model, "etcd/0"), "data-dir: /var/snap/etcd/current");
    assert_eq!(model.get("etcd/0", "kept"), "yes");

    let tree = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(tree.path().join("data/member/snap")).unwrap();
    std::fs::write(tree.path().join("data/member/snap/db"), "the only copy").unwrap();
    for (what, with, told) in FOREIGN {
        let before = fill(&image, &tree.path().display().to_string(), with);
        model.run(&["attach-storage", "etcd/0", "data/0"]);
        model.wait_all_blocked(told);
        assert_eq!(model.get("etcd/0", "kept"), "yes", "{what}: etcd keeps running");
        model.run(&["detach-storage", "data/0"]);
        model.wait_active("etcd");
        assert_eq!(on_host(&digest_of(&image)), before, "{what}");
    }

    // A new unit waits for a usable device; the operator's label makes this one usable as it is.
    let before = fill(&image, &tree.path().display().to_string(), FOREIGN[1].1);
    model.run(&["add-unit", "etcd", "--attach-storage", "data/0"]);
    model.wait_for("etcd/1", Blocked, "e2label /dev/loop");
    assert_eq!(on_host(&digest_of(&image)), before);
    model.shell("etcd/1", &format!("e2label {} etcd-data", device(&model, "data/0")));
    model.check("etcd/1").settle(2);
    assert_eq!(data_dir(&model, "etcd/1"), ON_STORAGE);
    let kept = model.shell("etcd/1", "cat /media/etcd/data/member.of-another-*/snap/db");
    assert_eq!(kept, "the only copy");
    model.assert_no_hook_failed();
}

/// The first time, both mkfs and its caller are killed half-way.
const DIES_WHILE_IT_FORMATS: &str = r#"
real=$(command -v mkfs.ext4) place=/usr/local/sbin/mkfs.ext4
cat > $place <<END
#!/bin/sh
[ -e /run/mkfs-was-killed ] && exec $real "\$@"
touch /run/mkfs-was-killed
timeout -s KILL 0.02 $real "\$@"
pkill -9 -x dispatch
END
chmod 755 $place
"#;

/// Holds while a hook copies the data.
const COPYING: &str = "test -d /media/etcd/data/.member.partial";

#[test]
fn data_moves_to_storage_under_a_writer_even_if_hooks_are_killed() {
    let model = Model::with_quick_retries(PRESENT.without_waking());
    model.make_cluster(3);
    model.make_consumer("consumer");
    let before = model.member_ids("etcd/0");
    let writer = Writer::start(&model, "consumer/0");
    let killed = ["--hook", "data-storage-attached", "--call", "1", "--step", "5", "--after"];
    model.run(&[&["lab", "kill-hook", "etcd/1"], &killed[..]].concat());
    model.shell("etcd/0", DIES_WHILE_IT_FORMATS);
    let mut copying = model.kill_when("etcd/2", COPYING);
    for unit in ["etcd/0", "etcd/1", "etcd/2"] {
        model.run(&["add-storage", unit, "data=loop,1G"]);
    }
    assert!(copying.wait().unwrap().success(), "etcd/2 was not killed while it copied");
    model.settle(3);
    for unit in ["etcd/0", "etcd/1", "etcd/2"] {
        assert_eq!(data_dir(&model, unit), ON_STORAGE, "{unit}");
    }
    model.shell("etcd/0", "test -e /run/mkfs-was-killed");
    assert_eq!(model.member_ids("etcd/0"), before, "all are the same members");

    let preloads_before = preloads(&model, "etcd/0");
    it_is_taken_away_though_hooks_are_killed_and_it_is_in_use(&model, "etcd/1");
    let preloaded = preloads(&model, "etcd/0") - preloads_before;
    assert!(preloaded >= 2, "the others load their databases for the comparison, and again before the start");
    assert_eq!(model.member_ids("etcd/0"), before, "all are the same members still");

    // The storage of a removed unit is attached to a new one, which joins without using what is on it.
    let id = &storage_of(&model, "etcd/2");
    model.remove_units(&["etcd/2"], 2);
    model.run(&["add-unit", "etcd", "--attach-storage", id]);
    model.settle(3);
    assert_eq!(data_dir(&model, "etcd/3"), ON_STORAGE);
    assert!(model.shell("etcd/3", "ls /media/etcd/data").contains("member.of-another-"));
    writer.stop(GAP_MS);
}

fn storage_of(model: &Model, unit: &str) -> String {
    let listed = model.run(&["storage"]);
    let line = listed.lines().find(|line| line.starts_with(unit)).unwrap();
    line.split_whitespace().nth(1).unwrap().to_owned()
}

/// How often this unit's server has been asked to read its whole database without blocking its clients.
fn preloads(model: &Model, unit: &str) -> u64 {
    let count = "curl -sS --noproxy '*' http://127.0.0.1:2381/metrics | \
        sed -n 's/^etcd_mvcc_hash_duration_seconds_count //p'";
    model.shell(unit, count).trim().parse().unwrap()
}

/// The hook is killed in the middle of the copy; later another program uses a directory on the device.
fn it_is_taken_away_though_hooks_are_killed_and_it_is_in_use(model: &Model, unit: &str) {
    let uses = "cd /media/etcd; touch /run/uses-it; until test -e /run/enough; do sleep 0.2; done";
    let mut user = model.start(&["ssh", unit, uses]);
    wait_until("the storage to be in use", || model.shell(unit, "ls /run").contains("uses-it"));
    let home = COPYING.replace("/media/etcd/data", "/var/snap/etcd/current");
    let mut copying = model.kill_when(unit, &home);
    model.run(&["detach-storage", &storage_of(model, unit)]);
    assert!(copying.wait().unwrap().success(), "{unit} was not killed while it copied");
    wait_until("the hook to fail", || {
        let log = model.log();
        log.contains("cannot detach the storage at /media/etcd yet: Storage cannot be unmounted")
    });
    model.shell(unit, "touch /run/enough");
    assert!(user.wait().unwrap().success());
    model.settle(3);
    assert_eq!(data_dir(model, unit), "data-dir: /var/snap/etcd/current");
    assert_eq!(model.shell(unit, "grep ' /media/etcd ' /proc/mounts || true"), "");
}

mod long {
    use super::*;

    /// As the Python charm leaves it: an unlabelled file system, mounted by an operator's own fstab line.
    #[test]
    fn a_file_system_that_was_mounted_before_is_adopted() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        let writer = Writer::deploy(&model);
        model.etcdctl("etcd/0", "put kept yes");
        model.run(&["add-storage", "etcd/0", "data=loop,1G"]);
        settle_there(&model, "etcd/0");
        let image = on_host(&format!("losetup -n -O BACK-FILE {}", device(&model, "data/0")));
        model.run(&["detach-storage", "data/0"]);
        model.wait_idle("etcd");
        on_host(&format!("truncate -s 0 {image}; truncate -s 1G {image}; mkfs.ext4 -q {image} >&2"));
        let held = "touch /run/held; until test -e /run/go; do sleep 0.1; done";
        let mut holder = model.start(&["exec", "--unit", "etcd/0", "--wait=5m", "--", held]);
        wait_until("a unit that is held", || model.shell("etcd/0", "ls /run").contains("held"));
        model.run(&["attach-storage", "etcd/0", "data/0"]);
        let device = device(&model, "data/0");
        let line = format!("{device} /media/etcd ext4 defaults 0 0");
        model.shell(
        "etcd/0",
        &format!("mkdir -p /media/etcd && mount {device} /media/etcd && printf '{line}' >> /etc/fstab && touch /run/go"),
    );
        assert!(holder.wait().unwrap().success());
        settle_there(&model, "etcd/0");
        assert_eq!(on_host(&format!("e2label {device}")), "etcd-data");
        // The charm's own mount unit names the file system by its UUID.
        assert_eq!(model.shell("etcd/0", "cat /etc/fstab"), "# made by juju-sim\n");

        // No matter who unmounts it, it stays the charm's own.
        model.shell("etcd/0", "systemctl stop snap.etcd.etcd media-etcd.mount");
        on_host(&format!("e2label {device} ''"));
        model.check("etcd/0");
        settle_there(&model, "etcd/0");
        model.run(&["detach-storage", "data/0"]);
        model.wait_idle("etcd");
        model.run(&["attach-storage", "etcd/0", "data/0"]);
        settle_there(&model, "etcd/0");
        assert_eq!(model.get("etcd/0", "kept"), "yes");
        writer.pause().verify();
        model.assert_no_hook_failed();
    }
}
