//! Takes a full backup. The snapshot goes to a local file first: a slow store must not keep the server's stream
//! open. Invariant: a backup has a manifest only if etcd's digest matched and its object was read back unchanged.

use std::fs::File;
use std::io::{self, BufWriter, Seek as _, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use super::catalog::{FORMAT, Full, Manifest, Point, Timeline};
use super::progress::Progress;
use super::store::Store;
use super::{room, seal};
use crate::clock;
use crate::data::backup::while_locked;
use crate::etcd::{self, Client, SnapshotSummary};
use crate::host::files;

/// Saves a server's snapshot in this file, which is not synced. `copies`: how many times its size the caller needs
/// there. Also returns a time by which the server had everything in it.
pub(super) async fn save(
    client: &Client,
    (path, copies): (&Path, u64),
    progress: &Progress,
) -> Result<(SnapshotSummary, u64)> {
    let stream = client.open_snapshot().await.context("cannot start the snapshot")?;
    let (total, at_ms) = (stream.bytes(), clock::now_ms());
    room::check(path.parent().unwrap_or(path), copies * total)?;
    let mut file = BufWriter::with_capacity(1 << 18, File::create(path)?);
    let saving = stream.save(&mut file, |bytes| progress.bytes("saving the snapshot", bytes, total));
    let saved = tokio::time::timeout(2 * etcd::patience(total.cast_signed()), saving).await;
    Ok((saved.context("the snapshot takes too long")??, at_ms))
}

/// Adds a backup of this server to the timeline. `workshop`: an empty private directory.
pub(crate) async fn take(
    (store, timeline): (&Store, &Timeline),
    client: &Client,
    recipients: &[String],
    workshop: &Path,
    progress: &Progress,
) -> Result<Full> {
    client.confirm_quorum().await?;
    let path = workshop.join("full.db");
    let (snapshot, at_ms) = while_locked(client, save(client, (&path, 2), progress)).await?;
    let id = Point { revision: etcd::describe(&path).context("cannot read the snapshot")?.revision, at_ms };

    progress.say("compressing the snapshot");
    let (from, mut to, keys) = (File::open(&path)?, tempfile::tempfile_in(workshop)?, recipients.to_vec());
    files::remove_if_exists(&path)?;
    let sealed = tokio::task::spawn_blocking(move || {
        let mut buffered = BufWriter::with_capacity(1 << 18, &to);
        seal::seal(from, &mut buffered, &keys)?;
        buffered.flush()?;
        drop(buffered);
        to.rewind()?;
        anyhow::Ok(to)
    });
    let sealed = sealed.await?.context("cannot compress the snapshot")?;

    let bytes = sealed.metadata()?.len();
    let full = Full { id, is_encrypted: !recipients.is_empty(), bytes: Some(bytes) };
    let name = timeline.path(&full.object());
    let sent = store.upload(&name, sealed, |done| progress.bytes("uploading", done, bytes)).await?;
    let reading = |done| progress.bytes("reading the backup back", done, bytes);
    let read = store.download(&name, (&mut io::sink(), bytes), reading).await?;
    ensure!(read == sent, "the store returns {name} different from how it was written");
    let manifest = Manifest {
        format: FORMAT,
        bytes: snapshot.bytes,
        sha256: snapshot.sha256,
        etcd_version: snapshot.version.to_string(),
        recipients: recipients.to_vec(),
    };
    store.put(&timeline.path(&full.manifest()), serde_json::to_vec_pretty(&manifest)?).await?;
    Ok(full)
}
