//! Machines from creation to removal: isolation, power, network, disks, and what they leave behind.

use std::path::Path;
use std::time::{Duration, Instant};

use juju_sim::machine::{DiskKind, MachineKind, MachineSpec, Sending};

use crate::support::*;

/// Runs each test on both kinds of machines.
macro_rules! on_every_kind {
    ($($test:ident),+ $(,)?) => {
        mod light {
            use super::MachineKind;
            $(#[tokio::test] async fn $test() { super::$test(MachineKind::Light).await; })+
        }
        mod full {
            use super::MachineKind;
            $(#[tokio::test] async fn $test() { super::$test(MachineKind::Full).await; })+
        }
    };
}

on_every_kind!(
    two_machines_have_their_own_files_and_processes_and_reach_each_other,
    a_power_cut_and_a_reboot_keep_the_disk_and_start_what_is_enabled,
    a_power_cut_loses_what_ext4_has_not_synced,
    a_machine_can_be_disconnected_and_get_another_address,
    a_disk_fills_up_and_a_block_device_keeps_its_content,
    a_machine_with_a_stopped_program_can_still_be_killed,
    a_model_whose_processes_were_killed_can_still_be_removed,
    a_model_whose_directory_was_removed_by_hand_ends_by_itself,
);

async fn two_machines_have_their_own_files_and_processes_and_reach_each_other(kind: MachineKind) {
    let model = Model::of(kind);
    let before = interfaces();
    let begin = Instant::now();
    let (first, second) = tokio::join!(model.machine(0), model.machine(1));
    let (limit, first_program) = match kind {
        MachineKind::Light => (Duration::from_secs(3), "juju-sim"),
        MachineKind::Full => (Duration::from_secs(30), "systemd"),
    };
    // Only the long targets set this variable: they leave the processors time for each test.
    let took = begin.elapsed();
    assert!(took < limit || std::env::var_os("TEST_TIMED").is_none(), "booting took {took:?}");
    assert_eq!(said(&first, "hostname; cat /etc/hostname").await, "machine-0\nmachine-0");
    assert_eq!(said(&first, "cat /proc/1/comm").await, first_program);
    said(&first, "echo one > /etc/only-here; test ! -e /etc/only-there").await;
    said(&second, "test ! -e /etc/only-here; test -w /dev/null; ls -A /root /home/ubuntu").await;
    assert!(!Path::new("/etc/only-here").exists());
    assert_eq!(said(&first, "ip -4 -o addr show eth0 | grep -c ' 10.213.0.10/24 '").await, "1");
    let answer = greet(&first, &second, "10.213.0.11").await;
    assert_eq!(answer, "pong");
    std::fs::write(first.juju_dir().join("hello"), "x").unwrap();
    assert_eq!(said(&first, "cat /var/lib/juju/hello").await, "x");
    assert_eq!(
        std::fs::read_to_string(first.host_path(Path::new("/etc/only-here")).unwrap()).unwrap(),
        "one\n"
    );
    assert_eq!(interfaces(), before);
    model.machines.destroy_all().await.unwrap();
    assert_eq!(traces(model.place.path()), Vec::<String>::new());
    assert!(!model.place.path().join("model/machines").exists());
}

async fn a_power_cut_and_a_reboot_keep_the_disk_and_start_what_is_enabled(kind: MachineKind) {
    let model = Model::of(kind);
    let machine = &*model.machine(0).await;
    unit(machine, "keep.service", "[Service]\nExecStart=/bin/sleep 1000\nExecStop=/bin/touch /root/stopped\n[Install]\nWantedBy=multi-user.target").await;
    said(machine, "systemctl enable -q --now keep; echo kept > /root/file; touch /tmp/gone").await;
    if kind == MachineKind::Full {
        // Real systemd takes milliseconds to die, and nothing inside may notice.
        unit(machine, "witness.service", "[Service]\nExecStart=/bin/sh -c 'while systemctl -q is-active keep; do :; done; echo > /root/noticed'").await;
        said(machine, "systemctl start witness").await;
    }
    let before = machine.init_pid().unwrap();
    machine.kill().await.unwrap();
    assert!(!machine.is_running() && machine.init_pid().is_none());
    assert!(machine.command(Path::new("/bin/true"), Path::new("/")).spawn().is_err());
    machine.start().await.unwrap();
    assert_ne!(machine.init_pid().unwrap(), before);
    let left = "cat /root/file; ls /tmp/gone /root/stopped /root/noticed 2>/dev/null || true";
    assert_eq!(said(machine, left).await, "kept");
    until(machine, "systemctl is-active keep", "active").await;
    machine.reboot().await.unwrap();
    said(machine, "test -e /root/stopped").await;
    until(machine, "systemctl is-active keep", "active").await;

    // Another controller takes over the machine as it is.
    let adopted = Model::machines(model.place.path()).adopt(spec(0, kind)).unwrap();
    assert_eq!(adopted.init_pid(), machine.init_pid());
    assert_eq!(said(&adopted, "cat /root/file").await, "kept");
}

async fn a_power_cut_loses_what_ext4_has_not_synced(kind: MachineKind) {
    let model = Model::of(kind);
    let with_ext4 = MachineSpec { disk: DiskKind::Ext4, ..spec(0, kind) };
    let machine = &*model.machines.create(with_ext4).await.unwrap();
    let neighbour = model.machine(1).await;
    let device = machine.attach_block("data/0", 32).await.unwrap();
    let device = device.display();
    said(machine, &format!("mkfs.ext4 -q {device} && mount {device} /mnt")).await;
    said(machine, "echo kept | tee /root/synced /mnt/synced && sync /root/synced /mnt/synced").await;
    // Any `sync` on this host also writes out these disks, so only a write at the last moment is certain to be lost.
    // Each is counted afterwards in a file that the host keeps.
    let writing = "i=0; while i=$((i + 1)); do echo $i >>/root/late; echo $i >>/mnt/late; \
                   echo $i >>/var/lib/juju/late; sleep 0.001; done";
    said(machine, &format!("setsid --fork sh -c '{writing}' >/dev/null 2>&1")).await;
    until(machine, "grep -x 50 /var/lib/juju/late", "50").await;

    machine.kill().await.unwrap();
    machine.start().await.unwrap();
    said(machine, &format!("mount {device} /mnt")).await;
    assert_eq!(said(machine, "cat /root/synced /mnt/synced").await, "kept\nkept");
    let last_write = "grep -sx $(tail -n1 /var/lib/juju/late) /root/late /mnt/late || true";
    assert_eq!(said(machine, last_write).await, "");

    said(machine, "echo kept >/root/before-reboot").await;
    machine.reboot().await.unwrap();
    assert_eq!(said(machine, "cat /root/before-reboot").await, "kept");
    assert_eq!(said(&neighbour, "hostname").await, "machine-1");
}

async fn a_machine_can_be_disconnected_and_get_another_address(kind: MachineKind) {
    let model = Model::of(kind);
    let (first, second) = tokio::join!(model.machine(0), model.machine(1));
    let (first, second) = (&*first, &*second);
    assert_eq!(greet(first, second, "10.213.0.11").await, "pong");
    second.set_connected(false).await.unwrap();
    assert_eq!(greet(first, second, "10.213.0.11").await, "no way");
    second.set_connected(true).await.unwrap();
    assert_eq!(greet(first, second, "10.213.0.11").await, "pong");
    // It still receives, but nothing that it sends arrives, even after a reboot.
    second.set_sending(Sending { is_lost: true, ..Sending::default() }).await.unwrap();
    assert_eq!(greet(first, second, "10.213.0.11").await, "no way");
    assert_eq!(greet(second, second, "10.213.0.11").await, "pong");
    second.reboot().await.unwrap();
    assert_eq!(greet(first, second, "10.213.0.11").await, "no way");
    second.set_sending(Sending::default()).await.unwrap();
    assert_eq!(greet(first, second, "10.213.0.11").await, "pong");
    second.set_address("10.213.0.77".parse().unwrap()).await.unwrap();
    assert_eq!(second.spec().address.to_string(), "10.213.0.77");
    assert_eq!(greet(first, second, "10.213.0.77").await, "pong");
    assert_eq!(said(second, "ip -4 -o addr show eth0 | wc -l").await, "1");
    second.reboot().await.unwrap();
    assert_eq!(greet(first, second, "10.213.0.77").await, "pong");

    // A machine without power does not answer, not even with a refusal, although its network namespace still
    // exists.
    let held = std::fs::File::open(format!("/proc/{}/ns/net", second.init_pid().unwrap())).unwrap();
    second.kill().await.unwrap();
    let call = "perl -MIO::Socket::INET -e 'IO::Socket::INET->new(PeerAddr => \"10.213.0.77\", PeerPort => 77, Timeout => 2) or print $!'";
    let told = said(first, call).await;
    assert!(!told.is_empty() && !told.contains("refused"), "{told}");
    drop(held);
}

async fn a_disk_fills_up_and_a_block_device_keeps_its_content(kind: MachineKind) {
    let model = Model::of(kind);
    let machine = &*model.machine(0).await;
    machine.limit_disk(Some(512)).await.unwrap();
    let (code, text) = ended(machine, "head -c 2000000 /dev/zero > /var/lib/big").await;
    assert!(code != 0 && text.contains("No space left"), "{text}");
    machine.limit_disk(None).await.unwrap();
    said(machine, "head -c 2000000 /dev/zero > /var/lib/big").await;

    let device = machine.attach_block("data/0", 32).await.unwrap();
    let device = device.display().to_string();
    // A light machine sees all loop devices of this computer, also those of a test that runs beside this one.
    let uuid = uuid::Uuid::new_v4();
    said(machine, &format!("test -b {device} && mkfs.ext4 -q -U {uuid} {device}")).await;
    unit(machine, "media-etcd.mount", &format!("[Mount]\nWhat=/dev/disk/by-uuid/{uuid}\nWhere=/media/etcd\nType=ext4\n[Install]\nWantedBy=multi-user.target")).await;
    unit(
        machine,
        "user.service",
        "[Unit]\nRequiresMountsFor=/media/etcd/data\n[Service]\nExecStart=/bin/sh -c 'exec sleep 1000 3> /media/etcd/used'",
    )
    .await;
    said(machine, "systemctl enable -q media-etcd.mount; systemctl start user; mountpoint -q /media/etcd; echo kept > /media/etcd/file; sync").await;
    machine.kill().await.unwrap();
    machine.start().await.unwrap();
    until(machine, "cat /media/etcd/file", "kept").await;
    // Services that use a mount are stopped before it is unmounted.
    said(machine, "systemctl start user; systemctl stop media-etcd.mount; ! mountpoint -q /media/etcd").await;
    assert_eq!(ended(machine, "systemctl is-active user").await, (3, "inactive".to_owned()));
    machine.detach_block("data/0").await.unwrap();
    let again = machine.attach_block("data/0", 32).await.unwrap();
    said(machine, &format!("mount {} /mnt && grep -q kept /mnt/file && umount /mnt", again.display())).await;
    // A parallel test can get the same loop device as soon as it is free, so the file's name must be unique.
    let image = format!("/root/image-{uuid}");
    let made = said(machine, &format!("truncate -s 8M {image}; losetup --find --show {image}")).await;
    machine.destroy().await.unwrap();
    let shown = format!("/sys/block/{}/loop/backing_file", made.trim_start_matches("/dev/"));
    // The kernel defers the detachment while another process, such as a parallel test's `blkid`, has the device open.
    let is_detached = || !std::fs::read_to_string(&shown).unwrap_or_default().contains(&image);
    wait_within(Duration::from_secs(30), &format!("{made} to be detached"), is_detached).await;
    assert!(!machine.is_running());
    assert_eq!(traces(&model.place.path().join("model/machines")), Vec::<String>::new());
}

/// When the machine dies, the stopped program becomes a zombie. The process outside that waits for it has
/// been stopped with it.
async fn a_machine_with_a_stopped_program_can_still_be_killed(kind: MachineKind) {
    let model = Model::of(kind);
    let machine = &*model.machine(0).await;
    for power_off in ["kill", "destroy"] {
        let mut command = machine.command(Path::new("/bin/sh"), Path::new("/"));
        // Waking the process outside wakes the program too, which must not end by itself then.
        let mut outside = command.args(["-c", "while :; do kill -STOP $$; done"]).spawn().unwrap();
        let stat = format!("/proc/{}/stat", outside.id().unwrap());
        let is_stopped = || std::fs::read_to_string(&stat).unwrap().contains(") T ");
        wait_within(TIMEOUT, "the program to stop", is_stopped).await;
        match power_off {
            "kill" => {
                machine.kill().await.unwrap();
                machine.start().await.unwrap();
            }
            _ => model.machines.destroy_all().await.unwrap(),
        }
        assert!(!outside.wait().await.unwrap().success());
    }
    assert_eq!(traces(model.place.path()), Vec::<String>::new());
}

async fn a_model_whose_processes_were_killed_can_still_be_removed(kind: MachineKind) {
    let model = Model::of(kind);
    let (first, second) = tokio::join!(model.machine(0), model.machine(1));
    first.attach_block("data/0", 8).await.unwrap();
    second.limit_disk(Some(1024)).await.unwrap();
    let groups = first.init_pid().map(control_groups).unwrap();
    let holder = std::fs::read_to_string(model.place.path().join("model/holder.json")).unwrap();
    let holder: serde_json::Value = serde_json::from_str(&holder).unwrap();
    let killed =
        std::process::Command::new("kill").args(["-9", &holder["pid"].to_string()]).status().unwrap();
    assert!(killed.success());
    let have_ended = || !first.is_running() && !second.is_running();
    wait_within(TIMEOUT, "the machines to end with their holder", have_ended).await;
    model.machines.destroy_all().await.unwrap();
    model.machines.destroy_all().await.unwrap();
    let left: Vec<_> = groups.into_iter().filter(|group| group.exists()).collect();
    assert!(left.is_empty(), "{left:?}");
    assert_eq!(traces(model.place.path()), Vec::<String>::new());
}

#[test]
fn without_root_one_message_says_what_is_missing() {
    use std::os::unix::process::CommandExt;
    let place = tempfile::tempdir().unwrap();
    let program = place.path().join("juju-sim");
    std::fs::copy(env!("CARGO_BIN_EXE_juju-sim"), &program).unwrap();
    std::fs::set_permissions(place.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let output =
        std::process::Command::new(&program).args(["network-holder", "check"]).uid(65534).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    assert!(
        text.contains("cannot create machines here: namespaces are not permitted")
            && text.contains("run juju-sim as root"),
        "{text}"
    );
}

async fn a_model_whose_directory_was_removed_by_hand_ends_by_itself(kind: MachineKind) {
    let model = Model::of(kind);
    let machine = model.machine(0).await;
    let groups = machine.init_pid().map(control_groups).unwrap();
    std::fs::remove_dir_all(model.place.path().join("model")).unwrap();
    let has_ended = || !machine.is_running() && !groups.iter().any(|group| group.exists());
    wait_within(TIMEOUT, "the machine to end with its model", has_ended).await;
}
