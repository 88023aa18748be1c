//! The script that puts `etcdctl` on everybody's search path, including sudo's.
//!
//! Invariant: another program's `etcdctl` is never replaced, removed or shadowed. flannel installs one at the same path.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::Result;

use super::{files, record};

const PATH: &str = "/usr/local/bin/etcdctl";
/// A distribution's own program, which comes later on the search path.
const PACKAGED: &str = "/usr/bin/etcdctl";
/// A larger file is not the script, and is not read.
const BYTES_MAX: u64 = 16 << 10;

/// The state of the script on this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EtcdctlWrapper {
    /// The machine has no `etcdctl` at either path.
    Missing,
    /// The script is installed, with this text.
    Installed(String),
    /// The script hides a packaged `etcdctl` that was installed after it.
    Shadowing,
    /// Another program has one of the paths. A file that cannot be read counts as such a program.
    Foreign,
}

impl EtcdctlWrapper {
    /// The beginning by which every version of the script is recognized.
    pub const HEADER: &str = "#!/bin/sh\n# Written by the etcd charm, ";

    /// Inspects both paths.
    pub fn read() -> EtcdctlWrapper {
        inspect(Path::new(PATH), Path::new(PACKAGED))
    }

    /// Installs or updates the script, unless another program has appeared since the caller looked.
    pub fn write(text: &str) -> Result<()> {
        match EtcdctlWrapper::read() {
            EtcdctlWrapper::Missing | EtcdctlWrapper::Installed(_) => record::write_file(PATH, text, 0o755),
            EtcdctlWrapper::Shadowing | EtcdctlWrapper::Foreign => Ok(()),
        }
    }

    /// Removes the script, if it is installed.
    pub fn remove() -> Result<()> {
        match EtcdctlWrapper::read() {
            EtcdctlWrapper::Installed(_) | EtcdctlWrapper::Shadowing => record::remove(PATH),
            EtcdctlWrapper::Missing | EtcdctlWrapper::Foreign => Ok(()),
        }
    }
}

fn inspect(path: &Path, packaged: &Path) -> EtcdctlWrapper {
    let is_absent = |path| fs::symlink_metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound);
    match (own_text(path), is_absent(packaged)) {
        (Some(text), true) => EtcdctlWrapper::Installed(text),
        (Some(_), false) => EtcdctlWrapper::Shadowing,
        (None, true) if is_absent(path) => EtcdctlWrapper::Missing,
        (None, _) => EtcdctlWrapper::Foreign,
    }
}

fn own_text(path: &Path) -> Option<String> {
    if fs::symlink_metadata(path).ok()?.len() > BYTES_MAX {
        return None;
    }
    files::text(path).ok()?.filter(|text| text.starts_with(EtcdctlWrapper::HEADER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_regular_file_with_the_header_is_the_charms() {
        let home = tempfile::tempdir().unwrap();
        let [path, packaged, link] = ["local", "packaged", "link"].map(|name| home.path().join(name));
        assert_eq!(inspect(&path, &packaged), EtcdctlWrapper::Missing);
        std::os::unix::fs::symlink(&path, &link).unwrap();
        assert_eq!(inspect(&link, &packaged), EtcdctlWrapper::Foreign, "a dangling link");
        fs::write(&path, "#!/bin/sh\nexec flannels-etcdctl\n").unwrap();
        assert_eq!(inspect(&path, &packaged), EtcdctlWrapper::Foreign);

        let script = format!("{}an earlier version\n", EtcdctlWrapper::HEADER);
        fs::write(&path, &script).unwrap();
        assert_eq!(inspect(&path, &packaged), EtcdctlWrapper::Installed(script));
        assert_eq!(inspect(&link, &packaged), EtcdctlWrapper::Foreign);
        fs::write(&packaged, "").unwrap();
        assert_eq!(inspect(&path, &packaged), EtcdctlWrapper::Shadowing);
        fs::remove_file(&path).unwrap();
        assert_eq!(inspect(&path, &packaged), EtcdctlWrapper::Foreign);
    }
}
