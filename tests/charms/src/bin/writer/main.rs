//! Writes one key after another with a consumer's credentials, and checks later that every acknowledged write is
//! still there. Both commands print a summary as JSON.
//!
//! - `writer write DIRECTORY MS` writes every `MS` milliseconds until `DIRECTORY/stop` exists.
//! - `writer verify DIRECTORY` compares every acknowledged write with what etcd has.
//!
//! A key's value depends only on its number, so writing it twice does no harm.

mod cluster;
mod pauses;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use etcd_client::{GetOptions, GetResponse};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use cluster::Cluster;
use pauses::Pauses;

const USAGE: &str = "usage: writer write DIRECTORY MS, or writer verify DIRECTORY";
/// A member that was just removed can hold a request for seconds; a careful client then tries another one.
const WRITE_MAX: Duration = Duration::from_millis(400);
const READ_MAX: Duration = Duration::from_secs(5);
const READ_ATTEMPTS: u32 = 20;
/// One line for each acknowledged write, with its number.
const ACKNOWLEDGED: &str = "acknowledged";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [command, directory, rest @ ..] = &words[..] else { bail!(USAGE) };
    std::env::set_current_dir(directory)?;
    let summary = match (command.as_str(), rest) {
        ("write", [ms]) => write(Duration::from_millis(ms.parse()?)).await?,
        ("verify", []) => verify().await?,
        _ => bail!(USAGE),
    };
    Ok(writeln!(std::io::stdout(), "{summary}")?)
}

fn key(number: u64) -> String {
    format!("writer/{number:08}")
}

fn value(number: u64) -> String {
    format!("value-{number}")
}

async fn write(interval: Duration) -> Result<Value> {
    let (mut cluster, mut pauses) = (Cluster::default(), Pauses::start(File::create("control")?));
    let mut acknowledged = File::create(ACKNOWLEDGED)?;
    let (mut number, mut refused) = (0, BTreeMap::<String, u64>::new());
    while !Path::new("stop").exists() {
        let begun = Instant::now();
        match cluster.ask(WRITE_MAX, async |etcd| etcd.put(key(number), value(number), None).await).await {
            Ok(_) => {
                pauses.end(number);
                acknowledged.write_all(format!("{number}\n").as_bytes())?;
                number += 1;
            }
            Err(error) => *refused.entry(format!("{:.160}", error.to_string())).or_default() += 1,
        }
        sleep_until(begun + interval).await;
    }
    pauses.end(number);
    Ok(
        json!({ "acknowledged": number, "longest-gap-ms": pauses.longest_ms, "worst": pauses.worst, "refused": refused }),
    )
}

async fn verify() -> Result<Value> {
    let mut cluster = Cluster::default();
    let wanted: Vec<u64> =
        fs::read_to_string(ACKNOWLEDGED)?.lines().map(str::parse).collect::<Result<_, _>>()?;
    let mut missing: Vec<u64> = Vec::new();
    for numbers in wanted.chunks(1000) {
        let answer = read(&mut cluster, numbers[0], numbers[numbers.len() - 1]).await?;
        let held: BTreeSet<_> = answer.kvs().iter().map(|pair| (pair.key(), pair.value())).collect();
        let is_held = |number| held.contains(&(key(number).as_bytes(), value(number).as_bytes()));
        missing.extend(numbers.iter().filter(|&&number| !is_held(number)));
    }
    let first = &missing[..missing.len().min(20)];
    Ok(json!({ "acknowledged": wanted.len(), "missing": first, "missing-count": missing.len() }))
}

/// A linearizable read of the keys with these numbers and those between them.
async fn read(cluster: &mut Cluster, first: u64, last: u64) -> Result<GetResponse> {
    let mut attempts = 0;
    loop {
        let range = GetOptions::new().with_range(key(last + 1));
        let answer = cluster.ask(READ_MAX, async |etcd| etcd.get(key(first), Some(range)).await).await;
        attempts += 1;
        if answer.is_ok() || attempts == READ_ATTEMPTS {
            return answer.context("cannot read back: no endpoint answers");
        }
        sleep(Duration::from_millis(200)).await;
    }
}
