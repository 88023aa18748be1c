//! A client of etcd over Juju relations. It uses what one unit has published, and logs what all units publish.
//!
//! Files in `/var/lib/consumer`: `client.crt`, `client.key`, `ca.crt`, `endpoints` and `version` (from `db`),
//! `cluster` (from `proxy`), and `seen.jsonl` with one [`Entry`] per change of a complete set of keys.

use std::path::Path;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use test_charms::{Databag, ask, read, remote_units, tell, write_private};

const HOME: &str = "/var/lib/consumer";

/// Databag keys, each with the file that gets its value.
type Keys = [(&'static str, &'static str)];

const CREDENTIALS: &Keys =
    &[("client_cert", "client.crt"), ("client_key", "client.key"), ("client_ca", "ca.crt")];
const DB: &Keys = &[("connection_string", "endpoints"), ("version", "version")];
const PROXY: &Keys = &[("cluster", "cluster")];

/// What one unit has published.
#[derive(PartialEq, Serialize, Deserialize)]
struct Entry {
    relation: String,
    unit: String,
    #[serde(flatten)]
    set: Databag,
}

/// Never fails because of what it is given: a failed hook would leave a gap in the log.
fn main() -> Result<()> {
    reconcile().or_else(|error| {
        tell("juju-log", &["--log-level", "ERROR", "--", &format!("cannot look at the relations: {error:#}")])
    })
}

fn reconcile() -> Result<()> {
    std::fs::create_dir_all(HOME)?;
    let used = look("db", DB)?;
    look("proxy", PROXY)?;
    let Some(used) = used else { return tell("status-set", &["waiting", "Waiting for etcd"]) };
    let count = used["connection_string"].split(',').count();
    tell("status-set", &["active", &format!("Using etcd {} at {count} endpoints", used["version"])])
}

/// Writes the files and the log for one endpoint. Returns the first complete set.
fn look(endpoint: &str, own_keys: &Keys) -> Result<Option<Databag>> {
    let keys = [CREDENTIALS, own_keys].concat();
    let mut complete = Vec::new();
    for relation in ask::<Vec<String>>("relation-ids", &[endpoint])? {
        for (unit, mut set) in remote_units(&relation)? {
            set.retain(|key, _| keys.iter().any(|(wanted, _)| wanted == key));
            if set.len() == keys.len() {
                complete.push(Entry { relation: relation.clone(), unit, set });
            }
        }
    }
    let Some(first) = complete.first() else { return Ok(None) };
    log_changes(&complete)?;
    for (key, file) in keys {
        write_private(&Path::new(HOME).join(file), &first.set[key])?;
    }
    Ok(Some(first.set.clone()))
}

fn log_changes(entries: &[Entry]) -> Result<()> {
    let path = Path::new(HOME).join("seen.jsonl");
    let mut log = read(&path)?.unwrap_or_default();
    let seen: Vec<Entry> = log.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    for entry in entries {
        if seen.iter().rfind(|old| old.relation == entry.relation && old.unit == entry.unit) != Some(entry) {
            log += &(serde_json::to_string(entry)? + "\n");
        }
    }
    write_private(&path, &log)
}
