//! Carries out a plan without any etcd, into a file such as `etcdctl snapshot save` writes.
//!
//! Invariant: the file gets its name only once it is whole and on the disk, and never replaces another.

use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::digest;
use etcd_charm_ports::etcd::{self, Alarm, Contents, UsersVersion};
use etcd_charm_ports::host::{IfRefused, files};
use tokio::task::spawn_blocking;

use super::clients::Clients;
use super::log_reader::Reader;
use super::plan::Plan;
use super::rebuild;
use crate::format::names::Point;
use crate::snapshot::restoring::archive::DATABASE;
use crate::undo::keys::selection::Selection;

/// What a written snapshot has.
pub struct Snapshot {
    /// Its revision, and the time by which that had happened.
    pub reached: Point,
    pub contents: Contents,
    pub users: UsersVersion,
    pub keys: u64,
    pub clients: Clients,
}

/// Writes the plan's revision to `output`, which must be on the file system of the reader's scratch directory. As far
/// as that file system allows, only its owner can read it.
pub async fn write(reader: Reader<'_>, plan: &Plan, output: &Path) -> Result<Snapshot> {
    rebuild::unpack(reader, &plan.source, plan.full).await?;
    let database = reader.scratch_dir.join(DATABASE);
    let mut reached = plan.full.id;
    if !plan.segments.is_empty() {
        reached = rebuild::replay(reader, plan, plan.revision, &Selection::All).await?;
    } else if etcd::describe(&database)?.alarms.iter().any(Alarm::is_set_by_restore) {
        // Writing the database again leaves those alarms out.
        rebuild::replay(reader, plan, 0, &Selection::All).await?;
    }
    reader.progress.say("checking the snapshot and adding its hash");
    let path = database.clone();
    let snapshot =
        spawn_blocking(move || finish(&path, reached)).await?.context("cannot finish the snapshot")?;
    files::publish(database, output).with_context(|| format!("cannot create {}", output.display()))?;
    Ok(snapshot)
}

fn finish(database: &Path, reached: Point) -> io::Result<Snapshot> {
    let mut file = File::options().read(true).append(true).open(database)?;
    IfRefused::Continue.judge(file.set_permissions(Permissions::from_mode(0o600)))?;
    if !etcd::has_digest(file.metadata()?.len()) {
        let (_, sum) = digest::raw_of_all(&digest::SHA256, &file, drop)?;
        file.write_all(sum.as_ref())?;
    }
    file.sync_all()?;
    let mut clients = Clients::default();
    let keys = etcd::inspect_keys(database, &mut |key, value| {
        if let Some(value) = value {
            clients.add(key, value);
        }
    })?;
    Ok(Snapshot {
        reached,
        contents: etcd::describe(database)?,
        users: UsersVersion::read(database)?,
        keys,
        clients,
    })
}
