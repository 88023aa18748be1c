//! Keeps the monitor service from reading etcd's data. The service needs the sizes of those files, so systemd cannot
//! hide them. Landlock denies only their contents, and also access to other processes' files through `/proc`.

use anyhow::{Result, ensure};
use etcd_charm_ports::paths::COMMON;
use landlock::{
    AccessFs, Ruleset, RulesetAttr as _, RulesetCreatedAttr as _, RulesetStatus, path_beneath_rules,
};

/// The directories with the files that the service and `journalctl` read.
const READABLE: [&str; 11] =
    ["/bin", "/dev", "/etc", "/lib", "/lib64", "/proc", "/run", "/sys", "/usr", "/var/log", COMMON];

/// Restricts the calling thread, and all threads and programs that it starts afterwards.
pub(super) fn restrict_reading() -> Result<()> {
    let ruleset = Ruleset::default().handle_access(AccessFs::ReadFile)?.create()?;
    let status = ruleset.add_rules(path_beneath_rules(READABLE, AccessFs::ReadFile))?.restrict_self()?;
    ensure!(status.ruleset == RulesetStatus::FullyEnforced, "this machine does not support Landlock");
    Ok(())
}
