//! `list-backups`: what the store holds, of every application. It reads only names and manifests, so it needs no key.

use anyhow::Result;
use etcd_charm_backups::catalog::inventory::Inventory;
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::restore::request::{self, Whose};
use etcd_charm_rules::decide::backups::other_units::Need;
use etcd_charm_rules::world::World;
use futures_util::TryFutureExt as _;
use serde::{Deserialize, Serialize};

use super::{Opened, elsewhere};
use crate::actions::call::{Call, Observed};
use crate::actions::report::{Report, Results, grouped};
use crate::actions::snapshot::target::telling;

/// The most lines of output. Juju keeps an action's results in one document of limited size.
const LINES_MAX: usize = 2000;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    source: String,
}

pub(in crate::actions) async fn run(
    call: Call<'_>,
    observed: &Observed,
    given: &Parameters,
) -> Result<Report> {
    let tools = call.tools;
    let opened = Opened::for_report(observed.host()?, &call.context.unit)?;
    let mut results = Results::from([
        ("store".to_owned(), opened.settings.location.to_string()),
        ("source".to_owned(), opened.settings.source.clone()),
    ]);
    let listed = telling(
        Box::pin(describe(&opened, &given.source, observed.world().ok())),
        opened.store.progress(),
        tools,
    )
    .await;
    let Listing { mut lines, values } = match listed {
        Ok(listing) => listing,
        Err(error) => return Ok(Report::ended(results, Err(error))),
    };
    if lines.len() > LINES_MAX {
        lines.truncate(LINES_MAX);
        lines.push("… and more".to_owned());
    }
    let output = if lines.is_empty() { "there are no backups".to_owned() } else { lines.join("\n") };
    results.insert("output".to_owned(), output);
    results.extend(values);
    Ok(Report::of(results))
}

struct Listing {
    lines: Vec<String>,
    /// The results for scripts, which describe only the named source, or else this application's.
    values: Results,
}

fn values(inventory: &Inventory) -> Results {
    let mut values = Results::new();
    if let Some(id) = inventory.newest_backup() {
        let all =
            [("id", id.to_string()), ("revision", id.revision.to_string()), ("time", id.at.to_string())];
        values.extend(grouped("newest-backup", all));
    }
    if let Some(range) = inventory.restorable() {
        let all = [
            ("from-revision", range.from.revision.to_string()),
            ("from-time", range.from.at.to_string()),
            ("to-revision", range.to.revision.to_string()),
            ("to-time", range.to.at.max(range.from.at).to_string()),
        ];
        values.extend(grouped("range", all));
    }
    values
}

/// Describes the `named` source, or all if that is empty. Only a `world` tells of the other units' stores.
async fn describe(opened: &Opened<'_>, named: &str, world: Option<&World>) -> Result<Listing> {
    let Opened { settings, store } = opened;
    let whose = if named.is_empty() { Whose::Own(&settings.source) } else { Whose::Named(named) };
    let first = request::find(store, whose, None, Depth::All).await?;
    let referral = world.and_then(|world| {
        let window = Need::Since(world.now_s.saturating_sub(settings.log_window_s));
        elsewhere::refer(world, &first, window)
    });
    let inventory = Inventory::of(store, first).await?;
    let mut lines = inventory.lines(Some(&settings.source));
    let mut values = values(&inventory);
    if let Some(referral) = referral {
        let note =
            format!("{}: {}", referral.may_have("older revisions"), referral.command("list-backups", ""));
        values.insert("other-units".to_owned(), note);
    }
    if !named.is_empty() {
        return Ok(Listing { lines, values });
    }
    // What others have put into the store must not hide this application's backups, nor one another's.
    let names = listing::sources(store).await.unwrap_or_else(|error| {
        lines.push(format!("other sources are not shown: {error:#}"));
        Vec::new()
    });
    for name in names.iter().filter(|name| **name != settings.source) {
        if lines.len() <= LINES_MAX {
            match listing::source(store, name, Depth::All)
                .and_then(|source| Inventory::of(store, source))
                .await
            {
                Ok(inventory) => lines.extend(inventory.lines(None)),
                Err(error) => lines.push(format!("{name} is not shown: {error:#}")),
            }
        }
    }
    Ok(Listing { lines, values })
}
