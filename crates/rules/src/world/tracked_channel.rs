//! The channel that the snap follows, compared with the operator's.

use etcd_charm_ports::etcd::Channel;
use etcd_charm_ports::host::Offer;

use super::Reading;

/// The channel that the snap follows, compared with the operator's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrackedChannel {
    /// Not asked: the operator has set no channel, the snap is not from the store, or no voter runs here.
    NotAsked,
    /// The operator's channel, or snapd does not say which one.
    Wanted,
    /// snapd does not answer yet, as after a boot; with the reason.
    Busy(String),
    /// snapd could not be asked; with the reason.
    Unknown(String),
    /// Another channel; or the operator's own, if the operator has requested its current revision.
    Another {
        /// What the store has in the operator's channel; `None` for a branch, which it does not report.
        offer: Option<Reading<Offer>>,
    },
}

/// Whether this channel is what snapd says the snap follows. A branch may be truncated, `latest/edge/…`.
pub fn is_followed(channel: &Channel, tracked: &str) -> bool {
    match (tracked.strip_suffix('…'), tracked.parse::<Channel>()) {
        (Some(begin), _) => channel.to_string().starts_with(begin),
        (None, Ok(tracked)) => tracked == *channel,
        // The option accepts no such track.
        (None, Err(_)) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_are_compared_by_meaning() {
        let is = |named: &str, tracked: &str| is_followed(&named.parse().unwrap(), tracked);
        assert!(is("latest", "latest/stable") && is("latest", "stable") && is("3.4", "3.4/stable"));
        assert!(!is("3.4/edge", "3.4/stable") && !is("latest", "3.5/stable") && !is("3.4", "classic/stable"));
        assert!(is("3.5/edge/fix-1", "3.5/edge/…") && !is("3.5/edge", "3.5/edge/…"));
    }
}
