//! Known problems of etcd versions. Source: etcd's changelogs and release announcements.

use super::{Minor, Version};

/// The newest minor version that the charm is tested with.
pub const NEWEST_TESTED: Minor = Minor { major: 3, minor: 7 };

/// The first patches without the security holes that all earlier ones of their minor versions have.
const MENDED: [Version; 3] = [
    Version { major: 3, minor: 5, patch: 33 },
    Version { major: 3, minor: 6, patch: 14 },
    Version { major: 3, minor: 7, patch: 1 },
];

/// Until when upstream has promised to support 3.5: one year after 3.7.0 (Unix time, in seconds). Source: the
/// announcement of 3.7.0-beta.0.
const END_OF_3_5_S: u64 = 1_815_091_200;

/// Whether a confined user can read beyond its prefixes with an open-ended watch (CVE-2026-73499); on still older
/// patches also with nested transactions.
pub fn leaks_prefixes(version: &Version) -> bool {
    let is_before = |mended: &Version| mended.minor_version() == version.minor_version() && version < mended;
    *version < MENDED[0] || MENDED.iter().any(is_before)
}

/// The nearest version to which a server with a [`concern`] can go: a mended patch of its own minor version, or else
/// of the next. `None` before 3.4, from where it takes several steps.
pub fn successor(version: &Version) -> Option<&'static Version> {
    MENDED.iter().find(|mended| version < mended && mended.minor_version() <= version.minor_version().next())
}

/// The problem and what to upgrade to; `None` if there is none. `now_s`: Unix time, in seconds.
pub fn concern(version: &Version, now_s: u64) -> Option<String> {
    if (version.major, version.minor) < (3, 4) {
        return Some(format!("etcd {version}: no longer supported upstream; upgrade to a later version"));
    }
    if (version.major, version.minor) == (3, 4) {
        return Some(format!(
            "etcd {version}: upstream support for 3.4 ended on 2026-06-01; upgrade to 3.5, then to a later version"
        ));
    }
    let mended = MENDED.iter().find(|mended| mended.minor_version() == version.minor_version())?;
    if version < mended {
        return Some(format!(
            "etcd {version}: in versions before {mended}, watches ignore permissions and TLS handshakes have \
             no timeout; upgrade to {mended} or later"
        ));
    }
    ((version.major, version.minor) == (3, 5) && now_s >= END_OF_3_5_S).then(|| {
        format!(
            "etcd {version}: upstream support for 3.5 was promised until July 2027; upgrade to 3.6, then to a later version"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_versions_are_reported_with_their_date() {
        let at = |version: &str, now_s: u64| concern(&version.parse().unwrap(), now_s).unwrap_or_default();
        let told = |version: &str| at(version, END_OF_3_5_S - 1);
        assert!(told("3.4.45").contains("on 2026-06-01"));
        assert!(told("3.3.27").contains("no longer supported upstream"));
        assert!(told("3.5.16").contains("upgrade to 3.5.33 or later"));
        assert!(told("3.6.4").contains("upgrade to 3.6.14 or later"));
        assert!(told("3.7.0").contains("upgrade to 3.7.1 or later"));
        for version in ["3.5.33", "3.6.16", "3.7.1", "4.0.0"] {
            assert_eq!(told(version), "", "{version}");
        }
        assert!(at("3.5.99", END_OF_3_5_S).contains("until July 2027"));
        assert_eq!(at("3.6.16", END_OF_3_5_S), "");
    }
}
