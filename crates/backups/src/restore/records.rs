//! Reads the records of a database file. A database with history has several for one key, in the order of their revisions.

use std::path::PathBuf;

use anyhow::Result;
use etcd_charm_ports::etcd::{self, BatchLimits, Stored};
use tokio::task::spawn_blocking;

/// The value that a record gives its key; `None` for a deletion, whose record has only the key.
pub fn value(record: &Stored) -> Option<&[u8]> {
    (record.created > 0).then_some(&record.value)
}

/// Adds each record of the database to `state`, on another thread.
pub async fn fold<T: Send + 'static>(
    database: PathBuf,
    mut state: T,
    add: impl Fn(&mut T, &Stored) + Send + 'static,
) -> Result<T> {
    let reading = spawn_blocking(move || {
        etcd::each_batch(&database, BatchLimits::default(), |records| {
            for record in &records {
                add(&mut state, record);
            }
            true
        })?;
        Ok(state)
    });
    reading.await?
}
