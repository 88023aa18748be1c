//! Upstream releases of etcd on this machine, each in its own directory; a link selects the one that runs.
//! Invariant: a directory with its final name is complete, and the link changes atomically.
//!
//! Only a release's programs and its service are separate; configuration, certificates and data are at the
//! snap's paths, so nothing else needs to know. `/var/snap/etcd/current` is then a directory, over which
//! snapd installs nothing, so a release is never replaced by the snap. A release that replaces the snap runs
//! on the same data and can be rolled back; once it serves, the snap is removed.

use std::io::Result;
use std::path::{Path, PathBuf};

use super::{Installed, directory, files};

const HOME: &str = "/opt/etcd-releases";
/// The link to the release that runs.
const CURRENT: &str = "current";
/// An empty file in a release's directory: upstream has published its checksum. Another build may report the same
/// version.
const UPSTREAMS: &str = "from-upstream";
/// How many digits of the checksum distinguish releases of the same version.
const DIGITS: usize = 12;

/// A release that was unpacked here.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("release {}", self.directory())]
pub struct Release {
    /// The version that its program reports, `3.5.16`.
    pub version: String,
    /// The first digits of the checksum of its tarball.
    pub id: String,
}

impl Release {
    /// The release of this version from the tarball with this checksum.
    pub fn new(version: &str, digits: &str) -> Release {
        Release { version: version.to_owned(), id: digits.chars().take(DIGITS).collect() }
    }

    /// Whether it came from the tarball with this checksum.
    pub fn is_from(&self, digits: &str) -> bool {
        digits.starts_with(&self.id)
    }

    fn directory(&self) -> String {
        format!("{}-{}", self.version, self.id)
    }

    fn read(directory: &str) -> Option<Release> {
        let (version, id) = directory.rsplit_once('-')?;
        let known = id.len() == DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        (known && !version.starts_with('.'))
            .then(|| Release { version: version.to_owned(), id: id.to_owned() })
    }
}

impl From<Release> for Installed {
    fn from(release: Release) -> Installed {
        Installed { revision: release.id, version: release.version }
    }
}

/// The directory with the releases.
#[derive(Debug, Clone)]
pub struct Releases {
    home: PathBuf,
}

impl Releases {
    /// This machine's.
    pub fn system() -> Releases {
        Releases::at(HOME)
    }

    /// Those in `home`.
    pub fn at(home: impl Into<PathBuf>) -> Releases {
        Releases { home: home.into() }
    }

    /// Where they are.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// The link to the release that runs, which the service uses.
    pub fn current_path(&self) -> PathBuf {
        self.home.join(CURRENT)
    }

    /// The path of a release, whether or not it exists yet.
    pub fn path(&self, release: &Release) -> PathBuf {
        self.home.join(release.directory())
    }

    /// The release that runs; `None` only if there is no link.
    pub fn current(&self) -> Result<Option<Release>> {
        let target = files::absent_is_none(std::fs::read_link(self.current_path()))?;
        let Some(target) = target else { return Ok(None) };
        let release = target.to_str().and_then(Release::read);
        release.map(Some).ok_or_else(|| std::io::Error::other(format!("it points to {}", target.display())))
    }

    /// All complete releases.
    pub fn all(&self) -> Result<Vec<Release>> {
        Ok(files::list(&self.home)?.iter().filter_map(|name| Release::read(name)).collect())
    }

    /// Records that upstream has published this release's checksum.
    pub fn mark_as_upstreams(&self, release: &Release) -> Result<()> {
        std::fs::File::create(self.path(release).join(UPSTREAMS))?;
        std::fs::File::open(self.path(release))?.sync_all()
    }

    /// Whether that was recorded.
    pub fn is_upstreams(&self, release: &Release) -> bool {
        self.path(release).join(UPSTREAMS).exists()
    }

    /// Selects the release for the next start.
    pub fn switch_to(&self, release: &Release) -> Result<()> {
        let next = self.home.join(format!(".{CURRENT}.new"));
        files::remove_if_exists(&next)?;
        std::os::unix::fs::symlink(release.directory(), &next)?;
        std::fs::rename(&next, self.current_path())?;
        std::fs::File::open(&self.home)?.sync_all()
    }

    /// Selects none of them, so that etcd runs from the snap again.
    pub fn switch_off(&self) -> Result<()> {
        files::remove_if_exists(self.current_path())?;
        std::fs::File::open(&self.home)?.sync_all()
    }

    /// Removes all releases except these. They contain only programs, never data.
    pub fn keep_only(&self, keep: &[&Release]) -> Result<()> {
        for release in self.all()?.iter().filter(|release| !keep.contains(release)) {
            directory::remove_if_exists(self.path(release))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUM: &str = "abcdef0123456789abcdef0123456789abcdef01";

    #[test]
    fn the_link_names_the_release_that_runs() {
        let home = tempfile::tempdir().unwrap();
        let releases = Releases::at(home.path());
        assert_eq!(releases.current().unwrap(), None);
        let (old, new) = (Release::new("3.4.23", SUM), Release::new("3.5.16", &SUM[2..]));
        for release in [&old, &new] {
            std::fs::create_dir(releases.path(release)).unwrap();
            releases.switch_to(release).unwrap();
            assert_eq!(releases.current().unwrap().as_ref(), Some(release));
        }
        assert!(new.is_from(&SUM[2..]) && !new.is_from(SUM));
        std::fs::create_dir(home.path().join(".incoming")).unwrap();
        assert_eq!(releases.all().unwrap(), [old, new.clone()]);
        releases.keep_only(&[&new]).unwrap();
        assert_eq!(releases.all().unwrap(), std::slice::from_ref(&new));
        releases.switch_off().unwrap();
        assert_eq!((releases.current().unwrap(), releases.all().unwrap()), (None, vec![new]));
    }

    #[test]
    fn a_link_to_another_place_does_not_count_as_missing() {
        let home = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/bin", home.path().join(CURRENT)).unwrap();
        assert!(Releases::at(home.path()).current().is_err());
        assert!(Releases::at(home.path().join("none")).all().unwrap().is_empty());
    }
}
