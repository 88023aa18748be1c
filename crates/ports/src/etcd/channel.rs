//! Snap channels as operators write them. Once parsed, a channel is canonical: track, risk and branch are
//! explicit.

use std::str::FromStr;

use super::version::{Minor, Version};

/// Where to install etcd's snap from, such as `3.4/stable`.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{track}/{risk}{}", branch.as_ref().map_or(String::new(), |branch| format!("/{branch}")))]
pub struct Channel {
    /// The line of versions.
    pub track: Track,
    /// The stability level.
    pub risk: Risk,
    /// A short-lived branch of the channel, for example to test a fix.
    pub branch: Option<String>,
}

/// A line of versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Track {
    /// The newest version; its minor version can change with any refresh.
    #[display("latest")]
    Latest,
    /// Patches of one minor version.
    Minor(Minor),
}

/// The stability level, in snapd's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase", ascii_case_insensitive)]
pub enum Risk {
    /// For production.
    Stable,
    /// Nearly there.
    Candidate,
    /// For testing.
    Beta,
    /// Straight from the build.
    Edge,
}

/// Text that is not a channel of etcd's snap.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChannelError {
    /// It has none of the forms.
    #[error(
        "cannot use {0:?} as a channel; accepted: 3.4, 3.4/stable, latest/edge, stable, 3.5/edge/fix-1 (risks: stable, candidate, beta, edge)"
    )]
    Unreadable(String),
    /// It names a patch, which no channel does.
    #[error("{0} is a patch version, but a channel offers only its newest patch: set {minor}/stable, or use \
        bin-source", minor = .0.minor_version())]
    Patch(Version),
}

impl Channel {
    /// What is installed on a machine without etcd if nobody has chosen a channel: the same as under the
    /// Python charm.
    pub fn first_install() -> Channel {
        Channel::stable(Minor { major: 3, minor: 4 })
    }

    /// The stable channel of one minor version, to name when an operator has to choose the next step.
    pub fn stable(minor: Minor) -> Channel {
        Channel { track: Track::Minor(minor), risk: Risk::Stable, branch: None }
    }
}

impl FromStr for Channel {
    type Err = ChannelError;

    /// `TRACK`, `RISK`, `TRACK/RISK`, `RISK/BRANCH` or `TRACK/RISK/BRANCH`, as snapd reads them. Track and
    /// risk may be in any case, and followed by the colon that `snap info` prints.
    fn from_str(text: &str) -> Result<Channel, ChannelError> {
        let read = || {
            let mut parts = text.trim().trim_end_matches(':').split('/').map(str::trim).peekable();
            let has_track = parts.peek()?.parse::<Risk>().is_err();
            let track = if has_track { Track::parse(parts.next()?)? } else { Track::Latest };
            let risk = parts.next().map_or(Ok(Risk::Stable), str::parse).ok()?;
            let branch = match parts.next() {
                Some(name) => Some(branch(name)?),
                None => None,
            };
            parts.next().is_none().then_some(Channel { track, risk, branch })
        };
        let patch = || text.split('/').next()?.parse().ok().map(ChannelError::Patch);
        read().ok_or_else(|| patch().unwrap_or_else(|| ChannelError::Unreadable(text.to_owned())))
    }
}

/// The characters snapd allows in a branch.
fn branch(text: &str) -> Option<String> {
    let usual = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    (text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(usual))
        .then(|| text.to_owned())
}

impl Track {
    fn parse(text: &str) -> Option<Track> {
        if text.eq_ignore_ascii_case("latest") {
            return Some(Track::Latest);
        }
        text.strip_prefix(['v', 'V']).unwrap_or(text).parse().ok().map(Track::Minor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_of_writing_a_channel_has_one_canonical_form() {
        let cases = [
            ("3.4", "3.4/stable"),
            ("3.4/stable", "3.4/stable"),
            ("latest/stable", "latest/stable"),
            ("latest", "latest/stable"),
            ("stable", "latest/stable"),
            ("edge", "latest/edge"),
            ("3.5/edge", "3.5/edge"),
            ("latest/edge/branch", "latest/edge/branch"),
            ("edge/fix-1", "latest/edge/fix-1"),
            ("v3.5/Stable", "3.5/stable"),
            ("Latest/EDGE/Fix", "latest/edge/Fix"),
            ("3.5 / stable:", "3.5/stable"),
            (" 3.6/candidate ", "3.6/candidate"),
        ];
        for (text, canonical) in cases {
            let channel: Channel = text.parse().unwrap();
            assert_eq!(channel.to_string(), canonical, "{text:?}");
            assert_eq!(canonical.parse(), Ok(channel), "{text:?}");
        }
    }

    #[test]
    fn an_invalid_channel_is_rejected_with_the_accepted_forms() {
        for text in [
            "",
            "/",
            "3",
            "3.4/",
            "/stable",
            "3.4/nonsense",
            "three/stable",
            "3.4/stable/",
            "a/b/c/d",
            "3.4/stable/a b",
        ] {
            let error = text.parse::<Channel>().unwrap_err();
            assert!(error.to_string().contains("accepted: 3.4, 3.4/stable"), "{text:?}: {error}");
        }
    }

    #[test]
    fn the_first_installation_uses_the_earlier_charms_channel() {
        assert_eq!(Channel::first_install().to_string(), "3.4/stable");
    }
}
