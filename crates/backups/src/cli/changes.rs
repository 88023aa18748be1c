//! `etcd-backupctl list-changes`.

use anyhow::Result;
use etcd_charm_ports::clock;

use super::Output;
use super::arguments::ListChanges;
use super::failure::{self, usage};
use super::session::{Scratch, Session, USUAL_OUTPUT};
use crate::catalog::history::{self, History};
use crate::catalog::{Timeline, flaws};
use crate::restore::target::{Target, Until};
use crate::restore::{ambiguity, plan, request};
use crate::time::Timestamp;
use crate::undo::command::{self, Wording};
use crate::undo::keys::selection::Selection;
use crate::undo::list_changes::{self, Query};

pub(super) async fn run(session: &Session<'_>, given: &ListChanges) -> Result<Output> {
    let selection = Selection::parse(text(&given.prefix), text(&given.namespace), text(&given.key))
        .map_err(|error| usage(format!("--{}: {error}", error.parameter())))?;
    let now = Timestamp::from_millis(clock::now_ms());
    let query = Query::parse(selection, &given.since, text(&given.until), now)
        .map_err(|error| usage(format!("--{}: {error}", error.parameter())))?;
    let source = request::find(&session.store, session.whose(), None, query.depth()).await?;
    let scratch = Scratch::temporary()?;
    let commands = Commands { session, histories: history::all(&source) };
    let mut listing = list_changes::run(session.reader(&scratch), &source, None, &query, &commands).await?;
    if let Some(revision) = listing.revision_before
        && let Some(key) = given.key.as_ref().filter(|key| !key.is_empty())
        && !commands.may_be_ambiguous(revision)
    {
        let get =
            session.command("get", &source.name, Target { until: Until::Revision(revision), backup: None });
        listing
            .lines
            .push(format!("To print only the earlier value: {get} --key={}", shlex::try_quote(key)?));
    }
    listing.lines.extend(listing.next.map(|command| format!("next: {command}")));
    // The cluster of this store may have been gone for longer than the usual period.
    let last = source.timelines.iter().flat_map(Timeline::points).map(|point| point.at).max();
    let early_end = last.filter(|last| last < query.period.start());
    let warning = early_end
        .map(|last| format!("the backup store has nothing after {last}: specify an earlier --since"));
    let mut warnings = Vec::from_iter(warning);
    let hole = flaws::after_last_backup(&commands.histories);
    warnings.extend(hole.map(|hole| {
        format!(
            "{hole}, so those changes are not shown; --revision {} is the last revision before the gap",
            hole.after
        )
    }));
    Ok(Output { lines: listing.lines, warnings, ..Output::default() })
}

fn text(option: &Option<String>) -> &str {
    option.as_deref().unwrap_or_default()
}

/// Without a cluster, the way back is a snapshot of all keys before the change.
struct Commands<'a> {
    session: &'a Session<'a>,
    histories: Vec<History<'a>>,
}

impl Commands<'_> {
    /// Whether a command with this revision may be refused, because the revision has two meanings.
    fn may_be_ambiguous(&self, revision: i64) -> bool {
        let plan = plan::of_revision(&self.histories, revision, None);
        plan.is_ok_and(|plan| !ambiguity::is_excluded(&self.histories, &plan))
    }
}

impl Wording for Commands<'_> {
    fn error(&self, error: &anyhow::Error) -> String {
        failure::in_words(error)
    }

    fn parameter(&self, name: &str) -> String {
        format!("--{name}")
    }

    fn way_back(&self, target: &command::Target, _overwrite: bool) -> Option<String> {
        self.snapshot_before(target)
    }

    fn snapshot_before(&self, target: &command::Target) -> Option<String> {
        if self.may_be_ambiguous(target.revision) {
            return None;
        }
        let plan = plan::of_revision(&self.histories, target.revision, None).ok()?;
        let target = Target { until: Until::Revision(target.revision), backup: None };
        Some(self.session.restore_command(&plan.source, target, USUAL_OUTPUT))
    }

    fn before_hole(&self, revision: i64) -> String {
        format!("run restore with --revision {revision}")
    }
}
