//! Copies etcd's log from the journal to a file, since opentelemetry-collector reads only `/var/log/**/*log`.
//! The file and its one predecessor are bounded, and contain no stored values.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use etcd_charm_ports::etcd::LogFilter;
use etcd_charm_ports::host;
use etcd_charm_ports::paths::LOGS;

const EVERY: Duration = Duration::from_secs(5);
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Appends the journal's new lines to the file, for ever. Of failures in a row, only the first is logged.
pub(super) async fn copy() -> Result<()> {
    let (directory, cursor, mut has_failed) = (Path::new(LOGS), Path::new(LOGS).join("cursor"), false);
    let mut filter = LogFilter::default();
    loop {
        let copied = async {
            fs::create_dir_all(directory)?;
            let lines = host::etcd_service().journal_since(&cursor).await?;
            let lines = filter.apply(&String::from_utf8_lossy(&lines));
            anyhow::Ok(append(&directory.join("etcd.log"), lines.as_bytes(), FILE_BYTES_MAX)?)
        };
        let error = copied.await.err();
        if let Some(error) = error.as_ref().filter(|_| !has_failed) {
            tracing::warn!("cannot copy etcd's log: {error:#}");
        }
        has_failed = error.is_some();
        tokio::time::sleep(EVERY).await;
    }
}

/// Appends these lines to the file, which replaces its predecessor whenever it would exceed `bytes_max`. The
/// predecessor's name does not end in `log`, or a collector would read it again.
fn append(path: &Path, lines: &[u8], bytes_max: u64) -> std::io::Result<()> {
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        if fs::metadata(path).is_ok_and(|file| file.len() + line.len() as u64 > bytes_max) {
            fs::rename(path, path.with_extension("log.1"))?;
        }
        File::options().create(true).append(true).open(path)?.write_all(line)?;
    }
    Ok(())
}

#[test]
fn the_copy_keeps_the_newest_lines_within_two_files() {
    let home = tempfile::tempdir().unwrap();
    append(&home.path().join("etcd.log"), b"one\ntwo\nthree\nfour\nfive\n", 11).unwrap();
    let text = |name| fs::read_to_string(home.path().join(name)).unwrap();
    assert_eq!((text("etcd.log.1"), text("etcd.log")), ("three\nfour\n".into(), "five\n".into()));
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 2);
}
