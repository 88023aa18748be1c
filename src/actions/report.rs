//! What an action reports: its progress, its results, and why it failed.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};

use crate::event::Event;
use crate::host::files;
use crate::juju::{Context, Tools};
use crate::reconcile;

/// Results with dotted keys, as `action-set` takes them.
pub type Results = BTreeMap<String, String>;

#[derive(Debug)]
pub struct Report {
    /// Shown whether it succeeded or failed.
    pub results: Results,
    /// Why it failed and what to do; `None` on success.
    pub failure: Option<String>,
}

impl Report {
    pub(super) fn of(results: Results) -> Report {
        Report { results, failure: None }
    }

    /// What was done, and how it ended.
    pub(super) fn ended(results: Results, outcome: Result<()>) -> Report {
        Report { results, failure: outcome.err().map(|error| format!("{error:#}")) }
    }
}

/// Where files for operators go, since `juju scp` starts there.
pub(super) const HOME: &str = "/home/ubuntu";

/// Updates the status as after a hook: an operator who has just fixed something should not wait for the next
/// one.
pub(super) async fn tell_what_stands_now(name: &str, context: &Context, tools: &Tools) {
    if let Err(error) = reconcile::run(context, Event::Look(name.to_owned()), tools).await {
        tracing::warn!(error = format!("{error:#}"), "could not update the status; the next hook will");
    }
}

/// Shows a line to whoever waits for the action. If Juju has no such tool, the action continues without it.
pub(super) async fn tell(tools: &Tools, line: &str) {
    if let Err(error) = tools.action_log(line).await {
        tracing::debug!(%error, line, "could not show the action's progress");
    }
}

/// Saves an archive for the operator, readable only by root and the user `ubuntu`.
pub(super) fn hand_out(path: &str, archive: &[u8]) -> Result<()> {
    files::make_missing_dir(HOME, 0o755).with_context(|| format!("cannot create {HOME}"))?;
    files::write_atomic(path, archive, 0o600)
        .with_context(|| format!("cannot write {path}; check its disk, then run the action again"))?;
    files::give_to("ubuntu", path).with_context(|| format!("cannot make ubuntu the owner of {path}"))
}
