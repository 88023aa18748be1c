//! A snap in a file: its metadata, read before anything is installed.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize;

use crate::process::{ProcessError, Run};

/// The first bytes of a squashfs image. Source: the superblock in Linux,
/// Documentation/filesystems/squashfs.rst.
const MAGIC: [u8; 4] = *b"hsqs";

/// Name and version, from `meta/snap.yaml`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapFile {
    /// The snap's name.
    pub name: String,
    /// Its version, such as `3.5.16`.
    pub version: String,
}

/// Reads the file's metadata without running anything from it.
pub async fn read(path: &Path) -> Result<SnapFile> {
    #[derive(Deserialize)]
    struct Meta {
        name: String,
        version: String,
    }
    let shown = path.display();
    let cannot_read = || format!("cannot read {shown}");
    let mut magic = Vec::new();
    File::open(path).and_then(|file| file.take(4).read_to_end(&mut magic)).with_context(cannot_read)?;
    ensure!(magic == MAGIC, "cannot use {shown} as a snap: it is not a squashfs image");
    let scratch = tempfile::tempdir().with_context(cannot_read)?;
    let content = scratch.path().join("content");
    // squashfs-tools come with snapd. Older versions cannot write to standard output.
    let run = Run::new("unsquashfs").args(["-no-progress", "-no-xattrs", "-dest"]).arg(&content);
    let run = run.arg(path).arg("meta/snap.yaml").timeout(Duration::from_secs(60));
    match run.output().await {
        Ok(_) => {}
        Err(ProcessError::Failed { stderr, .. }) => {
            bail!("cannot use {shown} as a snap: it is damaged: {stderr}")
        }
        Err(error) => return Err(error).context("cannot read the snap's files"),
    }
    let text = std::fs::read_to_string(content.join("meta/snap.yaml"))
        .with_context(|| format!("cannot use {shown} as a snap: its meta/snap.yaml cannot be read"))?;
    let meta: Meta = crate::yaml::from_str(&text)
        .with_context(|| format!("cannot use {shown} as a snap: its meta/snap.yaml cannot be parsed"))?;
    Ok(SnapFile { name: meta.name, version: meta.version })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "needs squashfs-tools"]
    async fn a_file_that_is_not_a_snap_is_recognized() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("etcd.snap");
        let cases: [(&[u8], &str); 3] = [
            (b"", "not a squashfs image"),
            (b"PK\x03\x04 zip", "not a squashfs image"),
            (b"hsqs and no more", "it is damaged"),
        ];
        for (bytes, why) in cases {
            std::fs::write(&path, bytes).unwrap();
            let error = read(&path).await.unwrap_err().to_string();
            assert!(error.contains(why), "{error} does not say: {why}");
        }
        let none = home.path().join("none");
        let error = read(&none).await.unwrap_err().to_string();
        assert_eq!(error, format!("cannot read {}", none.display()));
    }

    #[tokio::test]
    #[ignore = "needs squashfs-tools"]
    async fn name_and_version_are_read() {
        let home = tempfile::tempdir().unwrap();
        let (content, path) = (home.path().join("content"), home.path().join("etcd.snap"));
        std::fs::create_dir_all(content.join("meta")).unwrap();
        std::fs::write(content.join("meta/snap.yaml"), "name: etcd\nversion: \"3.5.16\"\n").unwrap();
        let made =
            Run::new("mksquashfs").arg(&content).arg(&path).args(["-quiet", "-no-progress", "-no-xattrs"]);
        made.output().await.unwrap();
        let expected = SnapFile { name: "etcd".into(), version: "3.5.16".into() };
        assert_eq!(read(&path).await.unwrap(), expected);
    }
}
