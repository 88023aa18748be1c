//! Describes what fills this unit's database. Shows names and sizes, but never values.

use std::io::ErrorKind;
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, Share, Usage};
use etcd_charm_ports::host::disk::human;
use etcd_charm_rules::world::Host;

const ENTRIES_SHOWN: usize = 10;
/// The scan watches its own timeout, but cannot do so while a read hangs.
const HUNG_READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Both lists count earlier revisions too.
pub(crate) struct UsageLists {
    pub largest_prefixes: Vec<String>,
    pub most_revised_keys: Vec<String>,
}

pub(crate) async fn with_history(host: &Host, timeout: Duration) -> UsageLists {
    match scan(host, timeout).await {
        Ok(usage) => UsageLists {
            largest_prefixes: lines(&usage.largest_prefixes, "revisions", &usage),
            most_revised_keys: lines(&usage.most_revised_keys, "revisions", &usage),
        },
        Err(error) => UsageLists { largest_prefixes: unknown(&error), most_revised_keys: unknown(&error) },
    }
}

/// The largest prefixes of a database that has just been compacted, and so has one revision of each key.
pub(crate) async fn live_prefixes(host: &Host, timeout: Duration) -> Vec<String> {
    match scan(host, timeout).await {
        Ok(usage) => lines(&usage.largest_prefixes, "keys", &usage),
        Err(error) => unknown(&error),
    }
}

async fn scan(host: &Host, timeout: Duration) -> Result<Usage> {
    let database = host.disk.place.database();
    let scanning = tokio::task::spawn_blocking(move || etcd::usage(&database, ENTRIES_SHOWN, timeout));
    let scanned = tokio::time::timeout(timeout + HUNG_READ_TIMEOUT, scanning).await;
    let mut usage =
        scanned.ok().context("the disk is not responding")??.context("cannot read this unit's database")?;
    // After a compaction, the charm's own locks would look like the cause of a full database.
    usage.most_revised_keys.retain(|(key, _)| !key.starts_with("etcd-charm/"));
    Ok(usage)
}

fn unknown(error: &anyhow::Error) -> Vec<String> {
    vec![format!("unknown: {error:#}")]
}

fn lines(entries: &[(String, Share)], counted: &str, usage: &Usage) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, Share { bytes, records }) in entries {
        let name = if name.is_empty() { "(no prefix)" } else { name };
        lines.push(format!("{name}: {}, {counted}: {records}", human(*bytes)));
    }
    if let Some(error) = &usage.cut_short {
        let when =
            if error.kind() == ErrorKind::TimedOut { "in time" } else { "while etcd was writing to it" };
        lines.push(format!(
            "the oldest {counted} are not counted: the database file could not be read to the end {when}"
        ));
    }
    if lines.is_empty() { vec!["none".to_owned()] } else { lines }
}
