//! Full machines: an image with systemd and snapd, booted by systemd-nspawn in the model's network and below
//! its holder, like light machines. Invariant: the machine ends with its nspawn, and everything that nspawn
//! and systemd create outside the machine's own namespaces (control groups) is removed with it.

pub mod image;

mod cgroups;
mod making;

use std::fs;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, Error, Result, bail};
use nix::mount::MsFlags;
use tokio::time::Instant;

pub(super) use cgroups::{kill as kill_cgroup, of_model as cgroup_of, remove as remove_cgroups};

use super::disk::Layer;
use super::enter::{SHELL_LIMIT, said};
use super::mounts;
use super::process::{self, ProcessId};
use super::spec::{self, BootSpec, System};
use crate::files;
use crate::machine::MachineKind;
use crate::standin::snap::front::SETTLE;

/// The device that every machine gets.
const FUSE: &str = "/dev/fuse";

/// Whether this host can run full machines at all.
///
/// # Errors
/// One sentence that says what is missing.
pub fn check() -> Result<()> {
    if !nix::unistd::geteuid().is_root() {
        bail!("cannot create booted machines: this needs root; run it with sudo");
    }
    if !is_on_path("systemd-nspawn") {
        bail!("cannot create booted machines: systemd-nspawn is missing (apt-get install systemd-container)");
    }
    // snapd mounts snaps with it.
    if !Path::new(FUSE).exists() {
        bail!(
            "cannot create booted machines: {FUSE} is missing (modprobe fuse, or give it to this container)"
        );
    }
    Ok(())
}

fn is_on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

/// Assembles the machine's root in this mount namespace.
pub(super) fn build(spec: &BootSpec, layers: &[Layer]) -> Result<()> {
    let System::Image { root: image, in_place, .. } = &spec.system else { return Ok(()) };
    let root = spec.disk.join("merged");
    files::create_directory(&root)?;
    if *in_place {
        mounts::bind(image, &root)?;
    } else {
        layers.iter().try_for_each(|layer| layer.mount(&root))?;
    }
    files::create_directory(&spec.store)?;
    make_room_for_udev(&room_for_udev(spec))?;
    // nspawn keeps records about its machines in this directory, and leaves them behind when it is killed.
    let records = Path::new("/run/systemd");
    files::create_directory(records)?;
    mounts::filesystem("tmpfs", records, MsFlags::empty(), "mode=755")
}

/// What becomes `/run/udev`.
fn room_for_udev(spec: &BootSpec) -> PathBuf {
    spec.disk.join("udev")
}

/// In a container systemd listens for devices only if udev seems to be running. Without this file, which udev
/// replaces with its socket, a mount by UUID would wait at boot for a device that exists.
fn make_room_for_udev(directory: &Path) -> Result<()> {
    files::remove(directory)?;
    fs::create_dir(directory)
        .and_then(|()| fs::write(directory.join("control"), ""))
        .with_context(|| format!("cannot create {}", directory.display()))
}

/// `machine-supervise SPEC`: prints `ready` and its host process id, then becomes the machine's nspawn.
pub fn main(arguments: &[String]) -> Result<ExitCode> {
    let spec = spec::read(arguments)?;
    let System::Image { cgroup, .. } = &spec.system else { bail!("cannot supervise a light machine") };
    let pid = process::id_on_host()?;
    nix::unistd::setsid().context("cannot leave the session")?;
    cgroups::join(cgroup)?;
    let complaints = rustix::io::dup(std::io::stderr()).context("cannot keep the log")?;
    writeln!(std::io::stdout().lock(), "ready {pid}").context("cannot report the boot")?;
    // nspawn looks up its child there, by its id in the holder's process namespace.
    mounts::filesystem("proc", Path::new("/proc"), mounts::SAFE, "")?;
    let error = nspawn(&spec).stdout(complaints).exec();
    Err(Error::new(error).context("cannot run systemd-nspawn"))
}

fn nspawn(spec: &BootSpec) -> Command {
    let mut command = Command::new("systemd-nspawn");
    command
        .env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        // Otherwise snap-confine cannot create its control group.
        .env("SYSTEMD_NSPAWN_UNIFIED_HIERARCHY", "1")
        // Otherwise udevd, which snapd notifies of its rules, does not start.
        .env("SYSTEMD_NSPAWN_API_VFS_WRITABLE", "1")
        .args(["--quiet", "--boot", "--keep-unit", "--register=no", "--capability=all", "--console=pipe"])
        .args(["--resolv-conf=off", "--timezone=off", "--link-journal=no"])
        // On a real machine, a program can restrict itself with Landlock.
        .arg("--system-call-filter=landlock_create_ruleset landlock_add_rule landlock_restrict_self")
        .arg(format!("--bind={FUSE}"))
        .arg(format!("--machine={}", spec.record.hostname))
        .arg(format!("--hostname={}", spec.record.hostname))
        .arg(format!("--directory={}", spec.disk.join("merged").display()))
        .arg(format!("--bind={}:/var/lib/juju", escaped(&spec.juju)))
        .arg(format!("--bind={}:/run/udev", escaped(&room_for_udev(spec))))
        .arg(format!("--bind-ro={}:/run/juju-sim/bin", escaped(&spec.bin)))
        .arg(format!("--bind-ro={}:/run/juju-sim/store", escaped(&spec.store)));
    command.args(spec.record.blocks.values().map(|device| format!("--bind={}", device.display())));
    command
}

/// A path, escaped for nspawn's syntax with colons.
fn escaped(path: &Path) -> String {
    path.display().to_string().replace('\\', "\\\\").replace(':', "\\:")
}

/// The first process of the machine that lives and dies with `keeper`, once it exists.
pub(super) fn first_process(kind: MachineKind, keeper: &ProcessId) -> Option<u32> {
    if kind == MachineKind::Light {
        return Some(keeper.pid);
    }
    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", keeper.pid)).ok()?;
    children.split_whitespace().filter_map(|pid| pid.parse().ok()).find(|pid| is_first(*pid))
}

/// Whether a process of this host has id 1 in its own namespace.
fn is_first(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let numbers = status.lines().find_map(|line| line.strip_prefix("NSpid:")).unwrap_or_default();
    numbers.split_whitespace().last() == Some("1")
}

/// Waits until systemd has started everything that starts at boot, and snapd knows its snaps.
///
/// # Errors
/// It does not get there in time, ends, or stops in emergency mode, where a charm never gets to run. `log` is
/// where nspawn says why.
pub(super) async fn wait_until_up(keeper: &ProcessId, log: &Path) -> Result<()> {
    let first = || first_process(MachineKind::Full, keeper);
    let deadline = Instant::now() + SHELL_LIMIT;
    loop {
        let state = said(first(), "systemctl is-system-running --wait").await;
        match state.as_str() {
            "running" | "degraded" => break,
            "maintenance" => bail!("emergency mode: see journalctl -b -p err in the machine"),
            _ if !keeper.is_alive() => {
                let text = fs::read_to_string(log).unwrap_or_default();
                bail!("it ended: {}", text.lines().last().unwrap_or("systemd-nspawn printed nothing"))
            }
            _ if Instant::now() > deadline => {
                bail!("systemd has not come up within {} s: {state}", SHELL_LIMIT.as_secs())
            }
            _ => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    // An image without snapd does not have to wait for it. Before any hook looks, a change that a power cut
    // has interrupted is completed, and shown under the store's revision number.
    let seeded = "timeout 60 /usr/bin/snap wait system seed.loaded";
    let settled = format!("timeout 60 /run/juju-sim/bin/juju-sim {SETTLE}");
    said(first(), &format!("test ! -e /usr/bin/snap || {{ {seeded}; {settled}; }}")).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_in_a_path_does_not_end_it() {
        assert_eq!(escaped(Path::new("/a:b\\c")), "/a\\:b\\\\c");
    }

    #[test]
    fn only_the_first_process_of_a_namespace_counts_as_a_machine() {
        assert!(!is_first(std::process::id()));
    }
}
