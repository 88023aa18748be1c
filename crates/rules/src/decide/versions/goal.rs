//! Which etcd the operator wants on this unit: by `bin-source`, by `channel`, or the attached snap that the
//! action `upgrade` has rolled out. Also which of these was tried here and rolled back.

use etcd_charm_ports::etcd::{Channel, Minor, Track, Version};
use etcd_charm_ports::host::Release;

use crate::options::{WantedChannel, WantedRelease};
use crate::relations::rollout::AttachedRollout;
use crate::state::installation::{Installation, InstallationName};
use crate::world::{Reading, TrackedChannel, World};

/// This unit runs a release, or should run one: then neither a channel nor an attached snap applies.
pub(crate) fn is_for_releases(w: &World) -> bool {
    w.host.software.releases.current.is_some() || wants_release(w)
}

/// The operator's channel, if it applies.
pub(crate) fn wanted_channel(w: &World) -> Option<&Channel> {
    match &w.options.as_ref().ok()?.channel {
        WantedChannel::Named(channel) if !is_for_releases(w) => Some(channel),
        WantedChannel::Named(_) | WantedChannel::Auto => None,
    }
}

/// What following this channel installs.
pub(crate) fn from_channel(w: &World, channel: &Channel) -> Installation {
    match w.peers.rollout(&w.host, channel) {
        Some(rollout) => Installation::Revision(rollout.clone()),
        None => Installation::Channel(channel.clone()),
    }
}

/// Why the wanted channel was rolled back, if it was tried.
pub(crate) fn refused_channel(w: &World) -> Option<&str> {
    refused(w, &from_channel(w, wanted_channel(w)?).name())
}

/// The minor version that the operator's channel leads to, if any.
pub(crate) fn channel_goal(w: &World) -> Reading<Option<Minor>> {
    let Some(channel) = wanted_channel(w) else { return Reading::Known(None) };
    let minor = match (channel.track, &w.host.software.tracked_channel) {
        (Track::Minor(minor), _) => Some(minor),
        (Track::Latest, TrackedChannel::Wanted) => None,
        (Track::Latest, TrackedChannel::Another { offer: Some(Reading::Known(offer)) }) => {
            offer.version.parse::<Version>().ok().map(|version| version.minor_version())
        }
        (Track::Latest, TrackedChannel::Busy(why) | TrackedChannel::Unknown(why))
        | (Track::Latest, TrackedChannel::Another { offer: Some(Reading::Unknown(why)) }) => {
            return Reading::Unknown(why.clone());
        }
        (Track::Latest, TrackedChannel::NotAsked | TrackedChannel::Another { offer: None }) => {
            return Reading::Unknown("the snap store has not been queried".to_owned());
        }
    };
    Reading::Known(minor.filter(|_| refused_channel(w).is_none()))
}

/// The attached snap to which the leader has told all units to upgrade, if this unit has an older attached
/// snap.
pub(crate) fn wanted_snap(w: &World) -> Option<&AttachedRollout> {
    let snap = w.host.installed_snap()?;
    w.peers.cluster.attached.as_ref().filter(|wanted| !is_for_releases(w) && wanted.concerns(snap))
}

/// Why that snap was rolled back, if it was tried.
pub(crate) fn refused_snap(w: &World) -> Option<&str> {
    refused(w, &Installation::Attached(wanted_snap(w)?.clone()).name())
}

/// Whether anything that the operator has set takes this unit to this minor version. The channel alone does
/// not say: a newer snap may have been attached since it was set.
pub(crate) fn leads_to(w: &World, minor: Minor) -> bool {
    let snap = wanted_snap(w).filter(|_| refused_snap(w).is_none());
    let release = other_version(w).filter(|_| refused_release(w).is_none());
    channel_goal(w) == Reading::Known(Some(minor))
        || snap.is_some_and(|snap| snap.version.minor_version() == minor)
        || release.is_some_and(|version| version.minor_version() == minor)
}

/// The operator has set a release, which takes precedence over any snap.
pub(crate) fn wants_release(w: &World) -> bool {
    w.options.as_ref().is_ok_and(|options| options.release.is_some())
}

/// The wanted release, if a different one is installed, or the snap.
pub(crate) fn other_release(w: &World) -> Option<&WantedRelease> {
    let wanted = w.options.as_ref().ok()?.release.as_ref()?;
    let current = w.host.software.releases.current.as_ref();
    (!current.is_some_and(|current| is_wanted(w, current, wanted))).then_some(wanted)
}

/// The version of that release, which is known only once it has been downloaded.
pub(crate) fn other_version(w: &World) -> Option<Version> {
    ready_release(w, other_release(w)?)?.version.parse().ok()
}

pub(crate) fn ready_release<'a>(w: &'a World, wanted: &WantedRelease) -> Option<&'a Release> {
    w.host.software.releases.ready.iter().find(|release| is_wanted(w, release, wanted))
}

fn is_wanted(w: &World, release: &Release, wanted: &WantedRelease) -> bool {
    match wanted {
        // The checksum may be left over from the release before.
        WantedRelease::Tarball { sum, .. } => release.is_from(sum.digits()) && is_verified(w, wanted),
        WantedRelease::Upstream { version, .. } if release.version != version.to_string() => false,
        WantedRelease::Upstream { sum: Some(sum), .. } => release.is_from(sum.digits()),
        WantedRelease::Upstream { sum: None, .. } => w.host.software.releases.upstream.contains(release),
    }
}

/// Whether the tarball at this location has matched the checksum. What an earlier version has installed counts as
/// verified, because its tarball may be gone.
fn is_verified(w: &World, wanted: &WantedRelease) -> bool {
    let verified = &w.host.software.releases.verified_sources;
    verified.is_empty() || verified.contains(&wanted.fingerprint())
}

/// Why the wanted release was rolled back, or why it is installed but does not serve.
pub(crate) fn refused_release(w: &World) -> Option<&str> {
    let wanted = ready_release(w, w.options.as_ref().ok()?.release.as_ref()?)?;
    let serves = other_release(w).is_none() && w.own_status().is_some();
    refused(w, &Installation::Release(wanted.clone()).name()).filter(|_| !serves)
}

/// Why the snap that a release has replaced is still installed.
pub(crate) fn why_snap_stays(w: &World) -> Option<&str> {
    w.host.installed_snap()?;
    refused(w, &InstallationName::snap_removal(w.now_s))
}

/// Why the etcd with this name was rolled back, if it was tried.
fn refused<'a>(w: &'a World, name: &InstallationName) -> Option<&'a str> {
    let refused = w.host.software.upgrade_refused.as_ref()?;
    (refused.target == *name).then_some(&refused.why)
}

/// The failed upgrade that may be why a server does not start.
pub(crate) fn why_it_is_down(w: &World) -> Option<String> {
    if let Some(why) = refused_release(w) {
        return Some(format!("bin-source: {why}"));
    }
    Some(format!("channel {}: {}", from_channel(w, wanted_channel(w)?), refused_channel(w)?))
}
