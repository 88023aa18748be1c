//! The most important scenarios on booted machines with real systemd and real snapd, to cover what stand-ins
//! cannot. `.config/nextest.toml` has the long list of tests that also run there.

#[cfg(target_arch = "x86_64")]
mod planned_stops;
mod sandboxes;

use crate::OLD;
use crate::sim::{Kind, Model, SERVER_PID, Writer, given, wait_until};
use crate::sources::{bring, deploy, folder, options, pid, release, set};

/// Every test here stages a state between two hooks.
const BOOTED: Kind = Kind { channel: OLD.channel, machines: Some("full"), ..crate::PRESENT }.without_waking();

/// The longest interruption that a client may see while snapd replaces a member's snap.
const GAP_MS: u64 = 4000;
/// No member serves while all machines are off.
const OFF_MS: u64 = 120_000;

#[test]
fn a_deployment_without_options_can_be_undone_and_restored() {
    let model = Model::new(BOOTED);
    model.deploy_real_easyrsa("easyrsa");
    model.run(&["deploy", &given("ETCD_CHARM").display().to_string(), "etcd", "-n", "3"]);
    model.integrate("etcd", "easyrsa").settle(3);
    crate::backups::built_in::three_commands_give_undo_and_restore(&model);
    model.assert_no_hook_failed();
}

/// The snap's own command would save into its private `/tmp`.
fn assert_etcdctl_saves_where_it_says(model: &Model) {
    crate::actions::as_sudo(model, "etcdctl snapshot save /tmp/by-script.db");
    model.shell("etcd/0", "bash -lc 'etcdctl snapshot save /tmp/by-profile.db'");
    model.shell("etcd/0", "rm /tmp/by-script.db /tmp/by-profile.db");
}

fn assert_etcd_has_priority(model: &Model) {
    let has = &format!(
        "cd /proc/{SERVER_PID} && echo $(cut -d' ' -f19 stat) $(cat oom_score_adj) $(ionice -p {SERVER_PID})"
    );
    // Without CAP_SYS_RESOURCE nobody gets protection from the out-of-memory killer.
    let allowed = model.shell("etcd/0", "echo -999 >/proc/self/oom_score_adj; cat /proc/self/oom_score_adj");
    assert_eq!(model.shell("etcd/0", has), format!("-10 {} best-effort: prio 0\n", allowed.trim()));
}

/// udev misses what is written to a device while it is busy with it, and a mount by UUID waits for udev's
/// link.
#[test]
fn storage_is_mounted_even_if_udev_has_missed_its_file_system() {
    let model = Model::new(BOOTED);
    model.deploy_etcd_with(1, &["--storage", "data=loop,1G"]);
    model.wait_all_blocked("Missing relation");
    let missed = "device=$(findmnt -n -o SOURCE /media/etcd) && systemctl stop media-etcd.mount && \
                  systemctl stop systemd-udevd-control.socket systemd-udevd-kernel.socket systemd-udevd && \
                  e2fsck -pf $device && tune2fs -U random $device && systemctl start systemd-udevd && \
                  ! test -e /dev/disk/by-uuid/$(blkid -p -s UUID -o value $device)";
    model.shell("etcd/0", missed);
    model.check("etcd/0");
    model.wait_all_blocked("Missing relation");
    assert!(model.shell("etcd/0", "cat /proc/mounts").contains(" /media/etcd ext4 "));
}

/// systemd's own rating of a service's exposure, from 0 to 10.
const EXPOSURE: f64 = 2.5;

/// Fails unless the server of a release is confined to what it needs.
fn assert_confined(model: &Model, unit: &str) {
    let verdict = model.shell(unit, "systemd-analyze security --no-pager etcd-release.service | tail -n 1");
    let figure = verdict.split(": ").nth(1).and_then(|rest| rest.split(' ').next()?.parse::<f64>().ok());
    assert!(figure.is_some_and(|figure| figure < EXPOSURE), "{unit}: {verdict}");
    let status = model.shell(unit, &format!("cat /proc/{}/status", pid(model, unit)));
    for held in ["CapEff:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"] {
        assert!(status.contains(held), "{unit}: {held}: {status}");
    }
    let families = model.shell(unit, "systemctl show -p RestrictAddressFamilies etcd-release");
    assert_eq!(families.trim(), "RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK", "{unit}");
    // It runs as root, which owns these files and can read them without any capability.
    let secrets = "find /var/lib/etcd-charm /var/lib/juju/agents /etc/shadow -type f -size +0";
    assert_ne!(model.shell(unit, secrets), "", "{unit}");
    assert_eq!(model.shell(unit, &format!("nsenter -t {} -m {secrets}", pid(model, unit))), "", "{unit}");
    let touch = format!("nsenter -t {} -m touch", pid(model, unit));
    for (path, is_writable) in [
        ("/var/snap/etcd/current/probe", true),
        ("/etc/probe", false),
        ("/var/snap/etcd/common/probe", false),
    ] {
        let told = model.shell(unit, &format!("{touch} {path} 2>&1 && rm {path} && echo written || true"));
        assert_eq!(told.contains("written"), is_writable, "{unit}: {path}: {told}");
    }
}

mod full {
    use super::*;

    /// The CIS benchmark advises this. The server would exit within 30 s, and no hook runs.
    fn data_that_is_given_to_another_user_is_served_again(model: &Model, unit: &str) {
        let data = "/var/snap/etcd/current/";
        model.shell(unit, &format!("touch /srv/other; chown nobody /srv/other; ln -s /srv/other {data}link"));
        model.harm(
            unit,
            &format!("chmod 700 {data}; chown -R nobody:nogroup {data}; systemctl restart etcd-release"),
        );
        let read = ["ssh", unit, ". /etc/profile.d/etcd.sh; etcdctl get kept"];
        wait_until("the member to serve", || model.attempt(&read).status.success());
        assert_eq!(model.shell(unit, &format!("rm {data}link; stat -c %U /srv/other")).trim(), "nobody");
    }

    /// The charm creates the service of a release, and so has to confine it. Units of an earlier version are
    /// confined later, one at a time.
    #[test]
    fn a_confined_release_can_do_all_its_work() {
        let folder = folder();
        let [first, other] = [("3.5", "first"), ("3.5", "other")]
            .map(|(track, note)| options("/srv", &release(track, note, folder.path())));
        let model = Model::with_quick_retries(BOOTED);
        model.deploy_easyrsa();
        deploy(&model, 2, &first);
        model.wait_all_blocked("Cannot install etcd: cannot copy");
        for unit in model.units("etcd") {
            bring(&model, folder.path(), &unit);
        }
        model.check_all().settle(2);
        for unit in model.units("etcd") {
            assert_confined(&model, &unit);
        }
        model.etcdctl("etcd/0", "put kept here");
        data_that_is_given_to_another_user_is_served_again(&model, "etcd/0");
        for words in [&["snapshot"][..], &["maintain"], &["health"]] {
            model.run_action("etcd/1", words);
        }
        set(&model, &other);
        model.settle(2);

        // As an earlier version of this charm left it.
        let before = "unit=/etc/systemd/system/etcd-release.service; sed -i '/^UMask/,/^SystemCallErrorNumber/d' $unit; \
                  systemctl daemon-reload; systemctl restart etcd-release; grep -c Protect $unit || true";
        for unit in model.units("etcd") {
            assert_eq!(model.shell(&unit, before).trim(), "0");
        }
        model.configure("nagios_context=other").settle(2);
        for unit in model.units("etcd") {
            assert_confined(&model, &unit);
        }
        model.configure("port=443").settle(2);
        assert_ne!(model.shell("etcd/1", "ss -Hltn sport = :443"), "");
        assert!(model.etcdctl("etcd/1", "get kept").contains("here"));

        // systemd cannot hide a path that it cannot resolve, and fails as in a container that refuses the mount.
        let refused = "rm -r /etc/ssl/private; ln -s private /etc/ssl/private; systemctl restart etcd-release
            until systemctl show -p NRestarts etcd-release | grep -q '=[3-9]'; do sleep 0.2; done";
        model.shell("etcd/0", &format!("timeout 60 sh -c \"{refused}\""));
        model.check("etcd/0").settle(2);
        let told = crate::surroundings::sandbox(&model).unwrap();
        assert!(told.ends_with("does not support InaccessiblePaths"), "{told}");
    }

    #[test]
    fn a_cluster_survives_scaling_an_upgrade_and_a_power_cut() {
        let model = Model::with_cluster(BOOTED, 3);
        let systemd = model.shell(
            "etcd/0",
            "cat /proc/1/comm; systemctl is-active snapd; readlink /proc/$(pidof snapd)/exe",
        );
        assert_eq!(systemd, "systemd\nactive\n/usr/lib/snapd/snapd\n");
        assert_etcd_has_priority(&model);
        assert_etcdctl_saves_where_it_says(&model);
        let writer = Writer::deploy(&model);
        model.add_units(1).settle(4);
        model.remove_units(&["etcd/0"], 3);
        model.configure("heartbeat_interval=150").settle(3);
        for unit in model.units("etcd") {
            let file = model.etcd_config(&unit);
            assert!(file.contains("heartbeat-interval: 150"), "{unit}: {file}");
        }
        model.run_action("etcd/1", &crate::defragmenting::LOCAL);
        model.configure("channel=3.5/stable").settle(3);
        for unit in model.units("etcd") {
            let version = model.etcdctl(&unit, "endpoint status -w fields");
            assert!(version.contains("\"Version\" : \"3.5."), "{unit}: {version}");
        }
        // No hook runs meanwhile.
        for harm in ["rm", "truncate -s 20", "rm"] {
            let list = "/var/snap/etcd/common/revoked.crl";
            model.harm("etcd/1", &format!("{harm} {list}"));
            let is_back = || {
                model
                    .attempt(&["ssh", "etcd/1", &format!("cmp {list} /var/lib/etcd-charm/revoked.crl")])
                    .status
                    .success()
            };
            wait_until("systemd to put the revocation list back", is_back);
            model.etcdctl("etcd/1", "get key");
        }
        writer.stop(GAP_MS);

        let writer = Writer::start(&model, "consumer/0");
        let units = model.units("etcd");
        model.kill_machines(&units);
        model.start_machines(units.iter().rev()).settle(3);
        writer.stop(OFF_MS);
        model.assert_no_hook_failed();
    }
}
