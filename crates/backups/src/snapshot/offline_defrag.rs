//! Defragments the database of a stopped member with etcd's own tool. Invariant: the database is replaced in one step,
//! and only by a synced file with the same contents.
//!
//! The tool would replace the file without any check. So it works in a scratch directory, on a hard link.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd;
use etcd_charm_ports::host::directory::{self, ScratchDir};
use etcd_charm_ports::process::ProcessError;

use super::file_tool;
use super::private::{database, dependent_process};

/// The name of the scratch directory, inside the data directory.
pub const SCRATCH_DIR: &str = "defrag.new";

/// Frees the disk space that an interrupted run has used.
pub fn remove_leftovers(data: &Path) -> Result<()> {
    let path = data.join(SCRATCH_DIR);
    directory::remove_if_exists(&path).with_context(|| format!("cannot remove {}", path.display()))
}

/// Defragments the database in the data directory `data`. Returns the replaced file, which stays locked against servers
/// until it is dropped.
pub async fn run(programs: &Path, data: &Path, timeout: Duration) -> Result<File> {
    // The snap's data directory is a link, which a refresh would redirect.
    let data = fs::canonicalize(data).context("cannot read the data directory")?;
    let scratch = ScratchDir::open(data.join(SCRATCH_DIR)).context("cannot create a scratch directory")?;
    let original = database(&data);
    let copy = database(scratch.path());
    link(&original, &copy).context("cannot link the database into the scratch directory")?;
    // The tool locks the database, so it must end with this process.
    let tool = dependent_process(&file_tool(programs));
    let defrag = tool.env("ETCDCTL_API", "3").args(["defrag", "--data-dir"]).arg(scratch.path());
    let output = defrag.timeout(timeout).output().await.map_err(ProcessError::without_stack_trace);
    output.context("etcd's defragmentation tool failed, and the database is unchanged")?;
    replace(&original, &copy).await.context("cannot replace the database with its defragmented copy")
}

fn link(original: &Path, link: &Path) -> Result<()> {
    fs::create_dir_all(link.with_file_name(""))?;
    fs::hard_link(original, link)?;
    // The tool runs outside etcd's sandbox, and would follow a symbolic link.
    ensure!(link.symlink_metadata()?.is_file(), "it is not a regular file");
    Ok(())
}

async fn replace(original: &Path, copy: &Path) -> Result<File> {
    let old_file = File::open(original)?;
    old_file.try_lock().context("etcd was started meanwhile")?;
    ensure!(digest(original).await? == digest(copy).await?, "their contents differ");
    File::open(copy)?.sync_all()?;
    fs::rename(copy, original)?;
    directory::sync(original.with_file_name(""))?;
    Ok(old_file)
}

/// Reads the file on another thread, so that the cluster's locks are renewed meanwhile.
async fn digest(database: &Path) -> Result<String> {
    let database = database.to_owned();
    Ok(tokio::task::spawn_blocking(move || etcd::content_digest(&database)).await??)
}
