//! Control groups of full machines. Machines that share one see each other's processes in it as number 0, and
//! systemd kills unknown processes. Invariant: removing a machine's group removes everything below it.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::files;

/// Time limit for the last process to disappear from its group.
const EMPTY_LIMIT: Duration = Duration::from_secs(10);

const TOP: &str = "/sys/fs/cgroup";
/// The hierarchies of a host with version 1 control groups that systemd and snapd use.
const HIERARCHIES: [&str; 4] = ["unified", "systemd", "freezer", "pids"];

/// The control group of the model in this directory; it has the same name in every hierarchy.
pub fn of_model(dir: &Path) -> PathBuf {
    let digest = crate::digest::sha256(dir.as_os_str().as_encoded_bytes());
    PathBuf::from(format!("juju-sim-{digest:.16}"))
}

/// The roots of the hierarchies of this host.
fn roots() -> Vec<PathBuf> {
    let top = Path::new(TOP);
    if top.join("cgroup.controllers").exists() {
        return vec![top.to_owned()];
    }
    HIERARCHIES.iter().map(|name| top.join(name)).filter(|root| root.is_dir()).collect()
}

/// Puts the calling process into the group with this name, created if missing.
pub fn join(name: &Path) -> Result<()> {
    for root in roots() {
        let group = root.join(name);
        fs::create_dir_all(&group)
            .and_then(|()| fs::write(group.join("cgroup.procs"), "0"))
            .with_context(|| format!("cannot enter the control group {}", group.display()))?;
    }
    Ok(())
}

/// Kills every process in the group with this name at the same moment, if there is one. If the first process
/// died alone, the others would run for a few more milliseconds and notice: snapd would record that systemd
/// does not answer, and give up its change. After a real power cut it continues the change.
pub fn kill(name: &Path) -> Result<()> {
    for root in roots() {
        // Only in a version 2 hierarchy.
        let switch = root.join(name).join("cgroup.kill");
        if switch.exists() {
            fs::write(&switch, "1").with_context(|| format!("cannot write {}", switch.display()))?;
        }
    }
    Ok(())
}

/// Removes the group with this name and everything below it. Its processes are already ending.
pub fn remove(name: &Path) -> Result<()> {
    let deadline = Instant::now() + EMPTY_LIMIT;
    roots().iter().try_for_each(|root| remove_below(&root.join(name), deadline))
}

fn remove_below(group: &Path, deadline: Instant) -> Result<()> {
    for inner in files::subdirectories(group)? {
        remove_below(&inner, deadline)?;
    }
    loop {
        match fs::remove_dir(group) {
            Err(error) if error.kind() == ErrorKind::ResourceBusy && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(5));
            }
            removed => {
                let removed = files::if_exists(removed).map(drop);
                return removed
                    .with_context(|| format!("cannot remove the control group {}", group.display()));
            }
        }
    }
}
