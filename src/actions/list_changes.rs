//! `list-changes`: gives [`list_changes`] this unit's backup store, and words its errors for Juju.

use anyhow::{Result, anyhow};
use etcd_charm_backups::catalog::Source;
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::restore::log_reader::Reader;
use etcd_charm_backups::time::Timestamp;
use etcd_charm_backups::undo::command::Commands;
use etcd_charm_backups::undo::detect::log_range::NoLog;
use etcd_charm_backups::undo::keys::selection::Selection;
use etcd_charm_backups::undo::list_changes::{self, Listing, Query};
use etcd_charm_ports::clock;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::backups::other_units::Need;
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};

use super::backups::elsewhere::{self, Request, Words};
use super::backups::{Opened, scratch_dir};
use super::report::Report;
use super::restore::stored::StoredState;
use super::snapshot::target::telling;
use crate::act::is_store_paused;

const NAME: &str = "list-changes";
const PAUSED: &str = "WARNING: this unit's built-in store is paused for lack of space, so the log lacks the latest changes. Run the health action to see what to do.";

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

/// Parses the parameters that select keys.
pub(super) fn selection(prefix: &str, namespace: &str, key: &str) -> Result<Selection> {
    Selection::parse(prefix, namespace, key).map_err(|error| anyhow!("{}: {error}", error.parameter()))
}

pub(super) async fn run(world: &World, given: &Parameters, tools: &Tools) -> Result<Report> {
    let selection = selection(&given.prefix, &given.namespace, &given.key)?;
    let now = Timestamp::from_millis(clock::now_ms());
    let query = Query::parse(selection, &given.since, &given.until, now)
        .map_err(|error| anyhow!("{}: {error}", error.parameter()))?;
    let asked = Request { world, source: &given.source, words: Words::of(given) };
    let error = match list(&asked, given, &query, tools).await {
        Ok(listing) => return Ok(Report::of(listing.into_results())),
        Err(error) => error,
    };
    let advice = match error.downcast_ref() {
        Some(NoLog::NoBackups) => "; run the health action to see why",
        Some(NoLog::OfPeriod(_)) => " See the list-backups and health actions",
        None => "",
    };
    Err(asked.advise_undo(NAME, error, advice).await)
}

async fn list(asked: &Request<'_>, given: &Parameters, query: &Query, tools: &Tools) -> Result<Listing> {
    let world = asked.world;
    let opened = Opened::of(&world.host, &world.unit)?;
    let progress = Progress::default();
    let keys = opened.keys(&given.identity, &world.unit, Some(world), tools).await?;
    let commands =
        Commands { unit: world.unit.to_string(), store: StoredState::words(&given.source, &given.identity) };
    let reading = async {
        progress.say("listing the change log");
        let depth = query.depth();
        let (source, living) = StoredState::latest(&given.source).source(&opened, world, depth).await?;
        let scratch_dir = scratch_dir()?;
        let reader = Reader {
            store: &opened.store,
            keys: &keys,
            scratch_dir: scratch_dir.path(),
            progress: &progress,
        };
        let mut listing =
            list_changes::run(reader, &source, living.map(|it| it.revision), query, &commands).await?;
        if living.is_some() && is_store_paused() {
            listing.lines.insert(0, PAUSED.to_owned());
        }
        let line = other_units(asked, &source, query, &listing);
        listing.lines.extend(line);
        Ok(listing)
    };
    telling(Box::pin(reading), &progress, tools).await
}

/// The sentence about the units whose own stores may have a part of the period that this unit's lacks, or misdates.
fn other_units(asked: &Request<'_>, source: &Source, query: &Query, listing: &Listing) -> Option<String> {
    let has_gap = listing.has_hole || elsewhere::was_paused();
    let need = if has_gap || listing.has_late_changes {
        Need::Missing
    } else {
        Need::Since(query.period.start().as_secs())
    };
    let referral = elsewhere::refer(asked.world, source, need)?;
    let command = referral.command(NAME, &asked.words.as_ref()?.to_string());
    if listing.has_late_changes && !has_gap {
        return Some(format!(
            "This unit's log has late changes; {}: {command}",
            referral.may_have("their times")
        ));
    }
    Some(format!(
        "This unit's log lacks part of the period; {}: {command}",
        referral.may_have("more changes")
    ))
}
