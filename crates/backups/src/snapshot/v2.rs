//! Archives of the old v2 store, which no API streams. etcdctl copies the store out of the member's log; the
//! copy is packed, read back and compared before it gets its final name. Neither the copy nor an unfinished
//! archive remains.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::digest::{self, SHA256};
use etcd_charm_ports::host::{directory, files};
use etcd_charm_ports::process::Run;
use etcd_charm_ports::retry::time_to_copy;

use super::{
    Content, PARTIAL, Partial, Progress, SPARE_BYTES, Saved, cannot_write, check, check_space, create, name,
};

/// Bytes that etcdctl allocates for a log file, whatever its content.
const LOG_FILE: u64 = 64_000_000;

/// Where the v2 store is, and the tool that can read it.
#[derive(Debug)]
pub struct V2Source {
    /// etcdctl of 3.4 or 3.5; later ones do not support v2.
    pub etcdctl: PathBuf,
    /// etcd's data directory.
    pub data: PathBuf,
    /// The log's directory, if it is not in the data directory.
    pub log: Option<PathBuf>,
    /// Where etcdctl puts its copy, since it may be confined to some directories; removed before and after.
    pub scratch: PathBuf,
}

/// Saves a running member's v2 store as `etcd-snapshot-YYYY-MM-DD-HH.MM.SS.tar.gz` (UTC) in `directory`,
/// which must exist, as private as [`save`](super::save) makes it. The archive contains `member/snap` and
/// `member/wal`, like the Python charm's: a data directory to be started with `force-new-cluster`. Its v3
/// part is empty. A failure leaves nothing behind. `now_s`: Unix time.
pub async fn save_v2(source: &V2Source, directory: &Path, now_s: u64) -> Result<Saved<()>> {
    let partial = Partial(directory.join(PARTIAL));
    partial.remove().with_context(|| cannot_write(directory))?;
    let scratch = Partial(source.scratch.clone());
    scratch.remove().with_context(|| format!("cannot remove {}", scratch.0.display()))?;
    copy_out(source).await?;
    let from = source.scratch.clone();
    let to = partial.0.clone();
    let bytes = directory::size(&from).with_context(|| format!("cannot read {}", from.display()))?;
    check_space(bytes, directory)?;
    let checked = tokio::task::spawn_blocking(move || {
        let packed = pack(&from, &to, now_s).context("cannot archive the copy of the v2 store")?;
        let (found, archive) = check(&to, &Progress::default()).context("cannot read the archive back")?;
        ensure!(found == packed, "the archive differs from what was written; check this machine's disk");
        Ok(archive)
    });
    let (bytes, sha256) = checked.await?.with_context(|| cannot_write(directory))?;
    let path = name(&partial.0, directory, now_s).await?;
    Ok(Saved { path, bytes, sha256, snapshot: () })
}

async fn copy_out(source: &V2Source) -> Result<()> {
    let log = source.log.clone().unwrap_or_else(|| source.data.join("member/wal"));
    let logged = directory::size(&log).with_context(|| format!("cannot read {}", log.display()))?;
    let snap = source.data.join("member/snap");
    let snapped = states(&snap).with_context(|| format!("cannot read {}", snap.display()))?;
    let bytes = logged + snapped + LOG_FILE;
    let beside =
        source.scratch.parent().context("cannot determine where to write the copy of the v2 store")?;
    check_space(bytes, beside)?;
    // etcdctl leaves some of its files readable by everybody.
    files::make_dir(&source.scratch, 0o700).with_context(|| cannot_write(beside))?;
    let mut run = etcdctl_backup(&source.etcdctl, &source.data, &source.scratch);
    if let Some(log) = &source.log {
        run = run.arg("--wal-dir").arg(log);
    }
    let done = run.timeout(time_to_copy(bytes + SPARE_BYTES)).output().await;
    done.map(drop).context("cannot copy the v2 store from the member's WAL")
}

/// etcd's own tool copies a data directory without its records of other members.
pub fn etcdctl_backup(etcdctl: &Path, data: &Path, copy: &Path) -> Run {
    let run = Run::new(etcdctl).env("ETCDCTL_API", "2").arg("backup");
    run.arg("--data-dir").arg(data).arg("--backup-dir").arg(copy)
}

/// Bytes of the raft snapshots, each of which is a complete v2 store. The v3 database beside them is not
/// copied.
fn states(snap: &Path) -> io::Result<u64> {
    let names = files::list(snap)?.into_iter().filter(|name| name.ends_with(".snap"));
    names.map(|name| Ok(fs::metadata(snap.join(name))?.len())).sum()
}

fn pack(from: &Path, to: &Path, now_s: u64) -> Result<Content> {
    let mut tar = tar::Builder::new(create(to)?);
    let mut packed = Content::new();
    for folder in ["member/snap", "member/wal"] {
        for name in files::list(from.join(folder))? {
            let name = format!("{folder}/{name}");
            let path = from.join(&name);
            let meta = fs::metadata(&path)?;
            ensure!(meta.is_file(), "{name} is not a file");
            let mut header = tar::Header::new_gnu();
            header.set_size(meta.len());
            header.set_mode(0o600);
            header.set_mtime(now_s);
            tar.append_data(&mut header, &name, File::open(&path)?)?;
            packed.insert(name, digest::of_all(&SHA256, File::open(path)?, drop)?);
        }
    }
    ensure!(packed.keys().any(|name| name.ends_with(".wal")), "etcdctl did not write a WAL");
    tar.into_inner()?.finish()?.into_inner().sync_all()?;
    Ok(packed)
}
