//! Finds the values in a snapshot that etcd will serve, but that no client could write again.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Result;
use etcd_charm_ports::etcd::Stored;
use etcd_charm_ports::lists::abridged;

use crate::restore::records;
use crate::undo::keys::selection::shown;

/// etcd's default for `max-request-bytes`.
const DEFAULT_LIMIT: usize = 1536 << 10;
/// A put needs at least this many bytes beside its key and value.
const OVERHEAD: usize = 16;
/// The suggested limit leaves this many bytes for the rest of a transaction.
const HEADROOM: usize = 64 << 10;

/// A warning that names the keys whose current values exceed `max_request_bytes`, which is 0 for etcd's default.
pub async fn warning(database: PathBuf, max_request_bytes: usize) -> Result<Option<String>> {
    let limit = if max_request_bytes == 0 { DEFAULT_LIMIT } else { max_request_bytes };
    let note = move |sizes: &mut BTreeMap<Vec<u8>, usize>, record: &Stored| {
        let bytes = records::value(record).map_or(0, |value| record.key.len() + value.len() + OVERHEAD);
        if bytes > limit {
            sizes.insert(record.key.clone(), bytes);
        } else {
            sizes.remove(&record.key);
        }
    };
    let sizes = records::fold(database, BTreeMap::new(), note).await?;
    let Some(largest) = sizes.values().max() else { return Ok(None) };
    Ok(Some(format!(
        "these keys will be restored, but cannot be written again, because their values exceed this cluster's \
         request limit of {limit} bytes: {}; add max-request-bytes={}MiB to the etcd_settings option",
        abridged(sizes.keys().map(|key| shown(key))),
        (largest + HEADROOM).div_ceil(1 << 20)
    )))
}
