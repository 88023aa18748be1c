//! What an action reports: its results, and why it failed.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::host::{IfRefused, files};
use etcd_charm_ports::juju::UnitName;
pub(super) use etcd_charm_ports::paths::OPERATOR_HOME as HOME;

/// Results with dotted keys, as `action-set` takes them.
pub type Results = BTreeMap<String, String>;

/// These results, each with the key `group.key`.
pub(super) fn grouped(group: &str, all: impl IntoIterator<Item = (&'static str, String)>) -> Results {
    all.into_iter().map(|(key, value)| (format!("{group}.{key}"), value)).collect()
}

#[derive(Debug)]
pub struct Report {
    /// Shown whether it succeeded or failed.
    pub results: Results,
    /// Why it failed and what to do; `None` on success.
    pub failure: Option<String>,
}

/// A refusal with the commands that get around it, which become the result `next`.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub(super) struct WithNext {
    pub why: String,
    pub next: String,
}

impl Report {
    pub(super) fn of(results: Results) -> Report {
        Report { results, failure: None }
    }

    /// What was done, and how it ended.
    pub(super) fn ended(mut results: Results, outcome: Result<()>) -> Report {
        if let Some(WithNext { next, .. }) = outcome.as_ref().err().and_then(|error| error.downcast_ref()) {
            results.insert("next".to_owned(), next.clone());
        }
        Report { results, failure: outcome.err().map(|error| format!("{error:#}")) }
    }
}

/// A path in which `~` stands for [`HOME`], as it does for `juju ssh` and `juju scp`.
pub(super) fn expanded(path: &str) -> String {
    let rest = path.strip_prefix("~ubuntu").or(path.strip_prefix('~'));
    let rest = rest.filter(|rest| rest.is_empty() || rest.starts_with('/'));
    rest.map_or_else(|| path.to_owned(), |rest| format!("{HOME}{rest}"))
}

/// The parameter `target`, which must name an existing directory.
pub(super) fn target(given: &str) -> Result<PathBuf> {
    let path = PathBuf::from(expanded(given));
    ensure!(
        path.is_absolute() && path.is_dir(),
        "target: {given} is not a directory on this unit; accepted: an existing directory, such as {HOME}"
    );
    Ok(path)
}

/// Saves an archive for the operator, readable only by root and the user `ubuntu`. A failure leaves no archive.
pub(super) fn hand_out(path: &str, archive: &[u8], if_refused: IfRefused) -> Result<()> {
    files::make_missing_dir(HOME, 0o755).with_context(|| format!("cannot create {HOME}"))?;
    files::write_atomic_with(Path::new(path), archive, 0o600, if_refused)
        .with_context(|| format!("cannot write {path}; check the disk, then run the action again"))?;
    let given = if_refused.judge(files::give_to("ubuntu", path));
    if given.is_err() {
        files::remove_if_exists(path).with_context(|| format!("cannot remove {path}"))?;
    }
    given.with_context(|| format!("cannot make ubuntu the owner of {path}"))
}

/// The result `copy.warning`, if the file system has not given a saved file the owner and the mode that it should have.
pub(super) fn copy_warning(unit: &UnitName, path: &Path) -> Option<(String, String)> {
    let file = path.metadata().ok()?;
    let ubuntu = files::ids_of("ubuntu").ok().flatten();
    let warning = if files::others_can_read(path) {
        format!(
            "other users can read {}, because its file system ignores modes; restrict the mount",
            path.display()
        )
    } else if ubuntu.is_some_and(|(user, _)| user != file.uid()) {
        format!(
            "juju scp cannot read {}, because its file system does not let the user ubuntu own it; copy it from \
             the file server, or with sudo on {unit}",
            path.display()
        )
    } else {
        return None;
    };
    Some(("copy.warning".to_owned(), warning))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_file_that_others_can_read_gets_a_warning() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_permissions(std::fs::Permissions::from_mode(0o755)).unwrap();
        let (_, warning) = copy_warning(&"etcd/0".parse().unwrap(), file.path()).unwrap();
        assert!(warning.starts_with("other users can read /"), "{warning}");
    }
}
