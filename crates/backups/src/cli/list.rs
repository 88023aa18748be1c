//! `etcd-backupctl list`.

use anyhow::Result;
use futures_util::TryFutureExt as _;
use serde_json::{Value, json};

use super::arguments::List;
use super::session::Session;
use super::{Output, failure};
use crate::catalog::inventory::Inventory;
use crate::catalog::listing::{self, Depth};
use crate::catalog::{Source, flaws};
use crate::restore::request;
use crate::store::Store;

pub(super) async fn run(session: &Session<'_>, given: &List) -> Result<Output> {
    let store = &session.store;
    let mut output = Output::default();
    let mut all = Vec::new();
    store.progress().say("listing the backup store");
    if given.store.source.is_some() {
        let source = request::find(store, session.whose(), None, Depth::All).await?;
        all.push(summarize(store, source, &mut output).await?);
    } else {
        // A source that cannot be read fails the command, but must not hide the others.
        for name in listing::sources(store).await? {
            let listed = listing::source(store, &name, Depth::All);
            match listed.and_then(|source| summarize(store, source, &mut output)).await {
                Ok(inventory) => all.push(inventory),
                Err(error) => {
                    let earlier = output.failure.replace(error.context(format!("{name} is not shown")));
                    output.warnings.extend(earlier.as_ref().map(failure::in_words));
                }
            }
        }
    }
    all.retain(|inventory| !inventory.is_empty());
    if all.is_empty() && output.failure.is_none() {
        output.failure = Some(request::no_source(store).await?.into());
    }
    if given.json {
        let sources: Value = all.iter().map(Inventory::to_json).collect();
        output.lines.push(format!("{:#}", json!({"sources": sources})));
    } else {
        output.lines.extend(all.iter().flat_map(|inventory| inventory.lines(None)));
    }
    Ok(output)
}

/// An inventory omits timelines without a full backup, so this warns if the newest log is in one.
async fn summarize(store: &Store, source: Source, output: &mut Output) -> Result<Inventory> {
    output.warnings.extend(flaws::unreachable_log(&source).map(|log| log.to_string()));
    Inventory::of(store, source).await
}
