//! Where an archive is saved, and what the action reports about it.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::host::disk::du_style;
use etcd_charm_ports::host::{IfRefused, Written, files};
use etcd_charm_ports::juju::{Tools, UnitName};

use crate::actions::report::{HOME, Results, copy_warning, expanded};

/// Where the archive goes. Directories created for it are removed again if there is none.
pub(super) struct Target {
    pub(super) path: PathBuf,
    /// Directories that did not exist before, the deepest first.
    made: Vec<PathBuf>,
}

impl Target {
    /// Creates the directory if it does not exist, as a private one. An existing one keeps its owner and
    /// mode.
    pub(super) fn prepare(target: &str) -> Result<Target> {
        let target = &expanded(target);
        let path = Path::new(target);
        if !path.is_absolute() {
            bail!("target: {target} is not an absolute path; accepted: a path such as {HOME}/etcd-snapshots");
        }
        if path.exists() && !path.is_dir() {
            bail!(
                "target: {target} is not a directory; choose a directory, or a path where one can be created"
            );
        }
        let made = path.ancestors().take_while(|path| !path.exists()).map(Path::to_owned).collect();
        let new = Target { path: path.to_owned(), made };
        let made =
            files::make_missing_dir_with(path, 0o700, IfRefused::Continue).and_then(|made| match made {
                Written::Changed => IfRefused::Continue.judge(files::give_to("ubuntu", path)),
                Written::Same => Ok(()),
            });
        new.keep_if(made.with_context(|| {
            format!("target: cannot create the directory {target}; choose one that this unit can write to")
        }))?;
        Ok(new)
    }

    /// Passes the outcome on, and removes the directories if it is a failure. One that is not empty stays.
    pub(super) fn keep_if<T>(&self, outcome: Result<T>) -> Result<T> {
        if outcome.is_err() {
            self.made.iter().take_while(|path| std::fs::remove_dir(path).is_ok()).for_each(drop);
        }
        outcome
    }
}

/// The command that copies a file from this unit to the operator's current directory.
pub(super) fn copy_command(unit: &UnitName, path: &Path) -> String {
    let source = format!("{unit}:{}", path.display());
    // Only a NUL byte cannot be quoted, and no path has one.
    format!("juju scp {} .", shlex::try_quote(&source).unwrap_or_default())
}

/// Results common to all archives.
pub(super) fn archive_results(unit: &UnitName, path: &Path, bytes: u64, sha256: String) -> Results {
    let warning = copy_warning(unit, path);
    let mut results = Results::from([
        ("snapshot.path".to_owned(), path.display().to_string()),
        ("snapshot.size".to_owned(), du_style(bytes)),
        ("snapshot.size-bytes".to_owned(), bytes.to_string()),
        ("snapshot.sha256".to_owned(), sha256),
        ("copy.cmd".to_owned(), copy_command(unit, path)),
    ]);
    results.extend(warning);
    results
}

const TELL_EVERY: Duration = Duration::from_secs(5);

pub(in crate::actions) async fn telling<T>(
    work: impl Future<Output = T>,
    progress: impl fmt::Display,
    tools: &Tools,
) -> T {
    let telling = async {
        loop {
            tokio::time::sleep(TELL_EVERY).await;
            tools.progress(&progress.to_string()).await;
        }
    };
    tokio::select! {
        done = work => done,
        never = telling => never,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use anyhow::anyhow;
    use etcd_charm_ports::juju::FakeTools;

    use super::*;

    #[test]
    fn an_unusable_target_is_rejected_with_a_remedy() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("file");
        std::fs::write(&file, "").unwrap();
        let refused = |target: &str| Target::prepare(target).err().unwrap().to_string();
        assert_eq!(
            refused("snapshots"),
            "target: snapshots is not an absolute path; accepted: a path such as /home/ubuntu/etcd-snapshots"
        );
        assert!(refused("~other/snapshots").contains("is not an absolute path"));
        assert_eq!(["~/a", "~ubuntu/a"].map(expanded), ["/home/ubuntu/a"; 2]);
        assert!(refused(file.to_str().unwrap()).contains("is not a directory; choose a directory"));
        assert!(
            refused(&format!("{}/in/it", file.display())).contains("choose one that this unit can write to")
        );
        assert!(refused("/proc/snapshots").contains("choose one that this unit can write to"));
    }

    #[test]
    fn a_new_target_is_private_and_an_existing_one_is_unchanged() {
        let home = tempfile::tempdir().unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o7777;
        let fresh = home.path().join("a/b");
        let target = Target::prepare(fresh.to_str().unwrap()).unwrap();
        assert_eq!((mode(&home.path().join("a")), mode(&fresh)), (0o755, 0o700));
        std::fs::set_permissions(&fresh, std::fs::Permissions::from_mode(0o750)).unwrap();
        let again = Target::prepare(fresh.to_str().unwrap()).unwrap();
        assert_eq!(mode(&fresh), 0o750);
        // Whoever created it removes it, and only if it is empty.
        assert!(again.keep_if::<()>(Err(anyhow!("no space"))).is_err());
        assert!(fresh.exists());
        std::fs::write(fresh.join("other"), "").unwrap();
        assert!(target.keep_if::<()>(Err(anyhow!("no space"))).is_err());
        assert!(fresh.exists());
        std::fs::remove_file(fresh.join("other")).unwrap();
        assert!(target.keep_if(Ok(())).is_ok() && fresh.exists());
        assert!(target.keep_if::<()>(Err(anyhow!("no space"))).is_err());
        assert!(!fresh.exists() && !home.path().join("a").exists() && home.path().exists());
    }

    /// The umask belongs to the whole process, so the test above runs in one of its own.
    #[test]
    fn the_way_to_a_new_target_is_open_under_any_umask() {
        let test = "target::tests::a_new_target_is_private_and_an_existing_one_is_unchanged";
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", r#"umask 077; exec "$0" "$1""#]).arg(std::env::current_exe().unwrap()).arg(test);
        let told = String::from_utf8(shell.output().unwrap().stdout).unwrap();
        assert!(told.contains("ok. 1 passed"), "{told}");
    }

    #[test]
    fn the_copy_command_can_be_pasted_into_a_shell() {
        let unit = "etcd/0".parse().unwrap();
        let command =
            |path: &str| archive_results(&unit, Path::new(path), 1, String::new())["copy.cmd"].clone();
        assert_eq!(command("/srv/etcd-1_a.tar.gz"), "juju scp etcd/0:/srv/etcd-1_a.tar.gz .");
        assert_eq!(command("/my $backups/a.gz"), "juju scp 'etcd/0:/my $backups/a.gz' .");
    }

    #[tokio::test]
    async fn long_work_reports_its_progress() {
        let fake = FakeTools::new().tool("action-log", "exit 0");
        let work =
            etcd_charm_ports::retry::insist(20 * TELL_EVERY, async || fake.calls().pop().ok_or("no call"));
        let told = telling(work, "saved 7 of 9 MiB", &fake.tools()).await;
        assert_eq!(told.as_deref(), Ok("action-log|--|saved 7 of 9 MiB"));
    }
}
