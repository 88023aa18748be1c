//! `list-changes`: reads a period of the backups' log, for [`Changes`] to find the mistake in it.

use anyhow::{Context as _, Error, Result, ensure};
use etcd_charm_backups::catalog::history;
use etcd_charm_backups::catalog::listing::Depth;
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::restore::log_reader::Reader;
use etcd_charm_backups::time::Timestamp;
use etcd_charm_backups::undo::command::Commands;
use etcd_charm_backups::undo::detect::log_range;
use etcd_charm_backups::undo::keys::selection::Selection;
use etcd_charm_backups::undo::list_changes::report::Changes;
use serde::{Deserialize, Serialize};

use super::backups::{Opened, scratch_dir};
use super::report::Report;
use super::restore::stored::StoredState;
use super::snapshot::target::telling;
use crate::clock;
use crate::etcd::Revision;
use crate::juju::Tools;
use crate::options::{moment, typed};
use crate::world::World;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Parameters {
    since: String,
    until: String,
    prefix: String,
    namespace: String,
    key: String,
    source: String,
    identity: String,
}

impl Default for Parameters {
    fn default() -> Parameters {
        let (until, prefix, namespace, key, source, identity) = Default::default();
        Parameters { since: "1h".to_owned(), until, prefix, namespace, key, source, identity }
    }
}

/// Parses the parameter `name`. A length of time, such as `30m`, means that long ago.
fn time(name: &str, text: &str, now: Timestamp) -> Result<Timestamp> {
    let ago = typed::duration(text).map(|ago| now - ago);
    ago.or_else(|| moment::parse(text, now.as_millis()).map(Timestamp::from_millis)).with_context(|| {
        format!("{name}: {text:?}; accepted: how long ago, such as 30m, or a time with its zone, such as 2026-12-26T05:00:00Z")
    })
}

pub(super) async fn run(world: &World, given: &Parameters, tools: &Tools) -> Result<Report> {
    let selection = Selection::parse(&given.prefix, &given.namespace, &given.key).map_err(Error::msg)?;
    let now = Timestamp::from_millis(clock::now_ms());
    let since = time("since", &given.since, now)?;
    let until = if given.until.is_empty() { Timestamp::MAX } else { time("until", &given.until, now)? };
    ensure!(since < until.min(now), "since: it must be in the past, and before until");
    let opened = Opened::of(&world.host)?;
    let progress = Progress::default();
    let keys = opened.keys(&given.identity, tools).await?;
    let window = since..=until;
    let mut changes = Changes::new(selection);
    let reading = async {
        progress.say("listing the log");
        let depth = Depth::since_time(since);
        let (source, living) = StoredState::latest(&given.source).source(&opened, world, depth).await?;
        let found = log_range::find(&history::all(&source), &window, living.map(|it| it.revision));
        let found = found.map_err(Error::msg)?;
        let scratch_dir = scratch_dir()?;
        let reader = Reader {
            store: &opened.store,
            keys: &keys,
            scratch_dir: scratch_dir.path(),
            progress: &progress,
        };
        let take = |revision: Revision| {
            if window.contains(&Timestamp::from_millis(revision.at_ms)) {
                changes.add(&revision);
            }
        };
        reader.each_revision(&source.name, &found.segments, take).await?;
        anyhow::Ok(found)
    };
    let found = telling(Box::pin(reading), &progress, tools).await?;
    let commands =
        Commands { unit: world.unit.to_string(), store: StoredState::words(&given.source, &given.identity) };
    Ok(Report::of(changes.results(since, &found, &commands)))
}
