//! The snap to which the whole application has been told to switch: what the store now has in the channel
//! that it already follows, or what is now attached. Automatic refreshes are held, so patches reach the units
//! only this way.

use std::str::FromStr;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{Channel, Version};
use etcd_charm_ports::host::Installed;

/// One such request; a unit switches when it is its turn.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{channel} {revision} {version} {attempt}")]
pub struct Rollout {
    /// The channel that had it.
    pub channel: Channel,
    /// The snap's revision.
    pub revision: u64,
    /// The etcd in it.
    pub version: Version,
    /// How often this revision was requested, so that one that was rolled back is tried again.
    pub attempt: u32,
}

impl Rollout {
    /// Whether `installed`, which follows `channel`, is older than the requested revision.
    pub fn concerns(&self, channel: &Channel, installed: &Installed) -> bool {
        let is_older = |revision: u64| revision < self.revision;
        self.channel == *channel && installed.revision.parse().is_ok_and(is_older)
    }

    /// For people, and to distinguish a failed attempt from the next one.
    pub fn name(&self) -> String {
        let again = if self.attempt > 1 { format!(", try {}", self.attempt) } else { String::new() };
        format!("{} (revision {}{again})", self.channel, self.revision)
    }
}

impl FromStr for Rollout {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Rollout> {
        let read = || {
            let mut words = text.split(' ');
            let rollout = Rollout {
                channel: words.next()?.parse().ok()?,
                revision: words.next()?.parse().ok()?,
                version: words.next()?.parse().ok()?,
                attempt: words.next()?.parse().ok()?,
            };
            words.next().is_none().then_some(rollout)
        };
        read().with_context(|| format!("cannot read {text:?}"))
    }
}

/// The same for units with an attached snap: they upgrade to the one that is attached now.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{ATTACHED} {version} {attempt}")]
pub struct AttachedRollout {
    /// The etcd in it.
    pub version: Version,
    /// How often this version was requested, so that one that was rolled back is tried again.
    pub attempt: u32,
}

/// Takes the place of the channel in the databag.
const ATTACHED: &str = "attached";

impl AttachedRollout {
    /// Whether `installed` is an attached snap with an older etcd.
    pub fn concerns(&self, installed: &Installed) -> bool {
        let is_older = |version: Version| version < self.version;
        installed.is_from_file() && installed.version.parse().is_ok_and(is_older)
    }

    /// For people, and to distinguish a failed attempt from the next one.
    pub fn name(&self) -> String {
        let again = if self.attempt > 1 { format!(", try {}", self.attempt) } else { String::new() };
        format!("the attached snap (etcd {}{again})", self.version)
    }
}

impl FromStr for AttachedRollout {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<AttachedRollout> {
        let read = || {
            let (version, attempt) = text.strip_prefix(ATTACHED)?.strip_prefix(' ')?.split_once(' ')?;
            Some(AttachedRollout { version: version.parse().ok()?, attempt: attempt.parse().ok()? })
        };
        read().with_context(|| format!("cannot read {text:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_revision_in_the_same_channel_is_upgraded() {
        let rollout: Rollout = "3.5/stable 240 3.5.33 1".parse().unwrap();
        assert_eq!(rollout.to_string(), "3.5/stable 240 3.5.33 1");
        let concerns = |channel: &str, revision: &str| {
            let installed = Installed { revision: revision.into(), version: "3.5.16".into() };
            rollout.concerns(&channel.parse().unwrap(), &installed)
        };
        assert!(concerns("3.5/stable", "239") && concerns("3.5", "9"));
        assert!(!concerns("3.5/stable", "240") && !concerns("3.5/stable", "1000"));
        assert!(!concerns("3.5/edge", "239") && !concerns("3.5/stable", "x1"), "from elsewhere");
        for text in ["", "3.5/stable 240 3.5.33", "3.5/stable x1 3.5.33 1", "3.5/stable 240 3.5.33 1 2"] {
            assert!(text.parse::<Rollout>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn an_attached_snap_replaces_only_older_attached_ones() {
        let rollout: AttachedRollout = "attached 3.5.33 2".parse().unwrap();
        assert_eq!(rollout.to_string(), "attached 3.5.33 2");
        assert_eq!(rollout.name(), "the attached snap (etcd 3.5.33, try 2)");
        let concerns = |revision: &str, version: &str| {
            rollout.concerns(&Installed { revision: revision.into(), version: version.into() })
        };
        assert!(concerns("x1", "3.5.16"));
        assert!(!concerns("x1", "3.5.33") && !concerns("240", "3.5.16"));
        for text in ["3.5/stable 240 3.5.33 1", "attached", "attached 3.5.33"] {
            assert!(text.parse::<AttachedRollout>().is_err(), "{text:?}");
        }
        assert!(rollout.to_string().parse::<Rollout>().is_err(), "no channel has this name");
    }

    #[test]
    fn each_attempt_has_its_own_name() {
        let name = |text: &str| text.parse::<Rollout>().unwrap().name();
        assert_eq!(name("3.5/stable 240 3.5.33 1"), "3.5/stable (revision 240)");
        assert_eq!(name("3.5/stable 240 3.5.33 2"), "3.5/stable (revision 240, try 2)");
    }
}
