//! etcd's versions. Only the three numbers count; what follows them (`-rc.1`, `+dfsg`) never affects a
//! decision.

use std::str::FromStr;

/// etcd 3.4 on arm64, and 3.4 and 3.5 on s390x, exit at once, even for `--version`, unless this variable
/// names the [`architecture`].
pub const UNSUPPORTED_ARCH: &str = "ETCD_UNSUPPORTED_ARCH";

/// This machine's architecture, by its name in Go.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        same => same,
    }
}

/// A server's version, such as `3.5.16`; older versions sort first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{major}.{minor}.{patch}")]
pub struct Version {
    /// The first number.
    pub major: u32,
    /// The second number.
    pub minor: u32,
    /// The third number.
    pub patch: u32,
}

impl Version {
    /// The minor version of this patch.
    pub fn minor_version(&self) -> Minor {
        Minor { major: self.major, minor: self.minor }
    }
}

/// Text that is not a version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read {0:?} as an etcd version; accepted: three numbers such as 3.5.16")]
pub struct VersionError(String);

impl FromStr for Version {
    type Err = VersionError;

    /// `3.5.16`, `v3.5.16`, `3.5.16-rc.1`, `3.4.23+dfsg-4`.
    fn from_str(text: &str) -> Result<Version, VersionError> {
        let bare = text.trim();
        let bare = bare.strip_prefix('v').unwrap_or(bare);
        let bare = bare.split(['-', '+', '~']).next().unwrap_or(bare);
        let numbers: Option<Vec<u32>> = bare.split('.').map(number).collect();
        match numbers.as_deref() {
            Some(&[major, minor, patch]) => Ok(Version { major, minor, patch }),
            _ => Err(VersionError(text.to_owned())),
        }
    }
}

/// Digits only: `u32::from_str` would also take a sign.
pub(super) fn number(text: &str) -> Option<u32> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

/// A minor version, such as `3.5`: upgrades go from one to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{major}.{minor}")]
pub struct Minor {
    /// The first number.
    pub major: u32,
    /// The second number.
    pub minor: u32,
}

impl Minor {
    /// The only minor version to which a cluster of this one can be upgraded.
    #[must_use]
    pub fn next(self) -> Minor {
        Minor { major: self.major, minor: self.minor.saturating_add(1) }
    }

    /// The previous one; `None` for the first of a major version.
    pub fn previous(self) -> Option<Minor> {
        Some(Minor { major: self.major, minor: self.minor.checked_sub(1)? })
    }
}

impl FromStr for Minor {
    type Err = VersionError;

    /// `3.5`.
    fn from_str(text: &str) -> Result<Minor, VersionError> {
        let numbers = text.split_once('.').and_then(|(major, minor)| Some((number(major)?, number(minor)?)));
        numbers.map(|(major, minor)| Minor { major, minor }).ok_or_else(|| VersionError(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(text: &str) -> Version {
        text.parse().unwrap()
    }

    #[test]
    fn prefixes_and_suffixes_are_ignored() {
        for text in ["3.5.16", "v3.5.16", "3.5.16-rc.1", "3.5.16+dfsg-4", " 3.5.16\n", "3.5.16~1"] {
            assert_eq!(version(text).to_string(), "3.5.16", "{text:?}");
        }
    }

    #[test]
    fn other_text_is_refused() {
        for text in ["", "3.5", "3.5.x", "3.5.1.2", "+3.5.1", "3.-5.1", "latest", "99999999999.1.1"] {
            assert!(text.parse::<Version>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn order_is_numeric() {
        assert!(version("3.5.9") < version("3.5.16"));
        assert!(version("3.10.0") > version("3.9.9"));
        assert!(version("3.4.35").minor_version() < version("3.5.0").minor_version());
    }

    #[test]
    fn the_next_minor_version_is_one_higher() {
        let minor: Minor = "3.4".parse().unwrap();
        assert_eq!(minor.next().to_string(), "3.5");
        assert_eq!(minor.next().previous(), Some(minor));
        assert_eq!("4.0".parse::<Minor>().unwrap().previous(), None);
        assert!("3".parse::<Minor>().is_err());
        assert!("3.4.1".parse::<Minor>().is_err());
    }
}
