//! Follows the snap's channel on a running cluster: within its minor version or to the next one, one unit
//! after the other. A unit whose upgrade fails keeps its old etcd, and those with higher numbers are not
//! upgraded.
//!
//! A unit that joins meanwhile installs what `channel` names: etcd lets a newer server join an older cluster,
//! which keeps the old version's rules until its last member is upgraded.
//!
//! The store's content decides what following a channel means. Within a minor version the snap is upgraded as
//! for the next one, and only if the revision differs; otherwise only the tracked channel changes. Nothing is
//! changed if the store's answer is unreadable.
//!
//! Invariant: units that use the snap upgrade in order of unit number.

use std::cmp::Ordering;

use etcd_charm_ports::etcd::{Channel, Minor, Track, Version};
use etcd_charm_ports::host::{Installed, Offer};
use etcd_charm_ports::juju::UnitName;

use super::goal::{
    from_channel, is_for_releases, refused_channel, refused_release, refused_snap, wanted_channel,
    why_snap_stays,
};
use super::{v2_cleanup, version_skew};
use crate::decide::Next;
use crate::decide::advice::wording::{awaited_turn, given_up};
use crate::decide::data::ownership;
use crate::reason::{Obstacle, Reason, StartReason, VersionReason};
use crate::remedy::Remedy;
use crate::step::{Step, StepKind};
use crate::world::versions::is_first_on;
use crate::world::{Data, Reading, TrackedChannel, World};

/// Where the operator's channel leads.
enum Way<'a> {
    /// It has the installed revision; only the channel that the snap follows differs.
    Switch(&'a Channel),
    /// It has something that etcd can switch to.
    Move(Target<'a>),
    /// etcd cannot switch to it, or not yet.
    No(VersionReason),
}

/// What to switch to.
struct Target<'a> {
    channel: &'a Channel,
    minor: Minor,
    /// If the store was asked.
    version: Option<Version>,
}

/// An interrupted switch comes before everything else: while snapd is changing the snap it may even seem to
/// be missing, and its service must not be started on data that is being copied.
pub(crate) fn resume_interrupted(w: &World) -> Option<Next> {
    let pending = w.host.software.pending_upgrade.as_ref()?;
    if w.is_new_unit() || w.had_another_owner() {
        return Some(ownership::claim(w).unwrap_or_else(|| Next::done(StartReason::EarlierUpgrade)));
    }
    Some(match w.attempts.failed(StepKind::ResumeUpgrade) {
        Some(why) => {
            Next::done(VersionReason::Interrupted { to: pending.target.to_string(), why: why.to_owned() })
        }
        None => Next::Do(Step::ResumeUpgrade(pending.clone())),
    })
}

/// A departing unit finishes it if its data is not in its place: otherwise nothing shows whether that data is
/// needed.
pub(crate) fn before_leaving(w: &World) -> Option<Next> {
    let resumes = |next: &Next| matches!(next, Next::Do(Step::ResumeUpgrade(_)));
    resume_interrupted(w).filter(|next| w.host.disk.data == Data::Empty && resumes(next))
}

/// A running voter follows the channel when it is its turn.
pub(crate) fn follow_channel(w: &World) -> Option<Next> {
    let is_past = if is_for_releases(w) {
        refused_release(w).is_none() && why_snap_stays(w).is_none()
    } else {
        // A new etcd that could not be rolled back has recovered.
        let is_mended = || {
            w.own_status().is_some()
                && w.host.software.tracked_channel == TrackedChannel::Wanted
                && way(w).is_none()
        };
        refused_snap(w).is_none() && (refused_channel(w).is_none() || is_mended())
    };
    if w.host.software.upgrade_refused.is_some() && is_past {
        return Some(Next::Do(Step::ForgetRefusedUpgrade));
    }
    w.own_voter()?;
    // snapd copies only the usual place, and a rollback needs that copy.
    if w.host.disk.place.is_elsewhere() || upgrade_blocker(w).is_some() {
        return None;
    }
    match way(w)? {
        Way::Switch(channel) => Some(Next::Do(Step::SwitchChannel(channel.clone()))),
        Way::Move(target) => Some(Next::Do(Step::UpgradeSnap {
            channel: target.channel.clone(),
            target: from_channel(w, target.channel),
            minor: target.minor,
            save_first: is_first_on(w, target.minor),
        })),
        Way::No(_) => None,
    }
}

/// Why the unit does not run what the operator's channel has.
pub(crate) fn upgrade_blocker(w: &World) -> Option<Reason> {
    let (channel, installed) = (wanted_channel(w)?, w.installed_minor()?);
    let stay = Channel::stable(installed);
    if let Some(why) = refused_channel(w) {
        let (named, why) = (format!("channel {}", from_channel(w, channel)), why.to_owned());
        let retry = Remedy::RetryChange(w.unit.clone()).into();
        return Some(Reason::Version(match w.peers.rollout(&w.host, channel) {
            Some(_) => VersionReason::RolloutRolledBack { named, why, retry },
            None => VersionReason::ChannelRolledBack { named, why, stay, retry },
        }));
    }
    let target = match way(w)? {
        Way::No(why) => return Some(why.into()),
        // The attached resource takes precedence over the store.
        Way::Move(target) if w.host.installed_snap().is_some_and(Installed::is_from_file) => {
            let is_older = target.minor < installed;
            let how =
                if is_older { "run install on one unit at a time" } else { "run upgrade on the leader" };
            return Some(VersionReason::FromResource { channel: channel.clone(), how, stay }.into());
        }
        Way::Move(target) => Some(target),
        Way::Switch(_) => None,
    };
    let steps = [StepKind::UpgradeSnap, StepKind::SwitchChannel];
    given_up(w, &format!("channel {channel}"), &steps).or_else(|| {
        let target = target?;
        let first = whose_turn(w, &target)?;
        let to = match &target.version {
            Some(version) if target.minor == installed => version.to_string(),
            _ => target.minor.to_string(),
        };
        Some(awaited_turn(
            w,
            VersionReason::AwaitsTurn { channel: channel.clone(), first: first.clone(), to },
        ))
    })
}

/// Why the whole application cannot be upgraded to what the store now has in this unit's channel.
pub fn why_no_rollout(w: &World, offer: Offer) -> Option<String> {
    let mut w = w.clone();
    w.host.software.tracked_channel = TrackedChannel::Another { offer: Some(Reading::Known(offer)) };
    match way(&w)? {
        Way::No(why) => Some(why.to_string()),
        Way::Move(_) | Way::Switch(_) => None,
    }
}

/// `None` if the snap already follows the channel.
fn way(w: &World) -> Option<Way<'_>> {
    let (channel, installed) = (wanted_channel(w)?, w.installed_minor()?);
    match channel.track {
        // The name of the track is enough.
        Track::Minor(minor) if minor != installed => Some(by_minor(w, channel, minor, None)),
        Track::Minor(_) | Track::Latest => by_offer(w, channel, installed),
    }
}

fn by_offer<'a>(w: &World, channel: &'a Channel, installed: Minor) -> Option<Way<'a>> {
    let no = |why| Some(Way::No(VersionReason::Refused { named: format!("channel {channel}"), why }));
    let stay = Channel::stable(installed);
    let offer = match (&w.host.software.tracked_channel, channel.track) {
        (TrackedChannel::NotAsked | TrackedChannel::Wanted, _) => return None,
        (TrackedChannel::Busy(why) | TrackedChannel::Unknown(why), _) => {
            return no(Obstacle::SnapUnknown { why: why.clone() });
        }
        (TrackedChannel::Another { offer: Some(Reading::Known(offer)) }, _) => offer,
        (TrackedChannel::Another { offer: Some(Reading::Unknown(why)) }, _) => {
            return no(Obstacle::OfferUnknown { why: why.clone() });
        }
        // The refresh itself will show it.
        (TrackedChannel::Another { offer: None }, Track::Minor(minor)) => {
            return Some(Way::Move(Target { channel, minor, version: None }));
        }
        (TrackedChannel::Another { offer: None }, Track::Latest) => {
            return no(Obstacle::BranchOfLatest { stay });
        }
    };
    if w.host.installed_snap().is_some_and(|snap| snap.revision == offer.revision) {
        return Some(Way::Switch(channel));
    }
    match (offer.version.parse::<Version>(), channel.track) {
        (Err(error), _) => no(Obstacle::OfferUnreadable { error: error.to_string(), stay }),
        (Ok(version), Track::Minor(minor)) if version.minor_version() != minor => {
            no(Obstacle::OfferOfOtherMinor { version, stay })
        }
        (Ok(version), _) => Some(by_minor(w, channel, version.minor_version(), Some(version))),
    }
}

fn by_minor<'a>(w: &World, channel: &'a Channel, minor: Minor, version: Option<Version>) -> Way<'a> {
    let named = match (&version, channel.track) {
        (Some(version), Track::Latest) => format!("channel {channel} (etcd {version})"),
        _ => format!("channel {channel}"),
    };
    let set = |minor| format!("set channel={}", Channel::stable(minor));
    match v2_cleanup::why_not_switch(w, &named, minor, set) {
        Some(why) => Way::No(why),
        None => Way::Move(Target { channel, minor, version }),
    }
}

/// A unit with a lower number that has not switched yet.
fn whose_turn<'a>(w: &'a World, target: &Target<'_>) -> Option<&'a UnitName> {
    let installed = w.installed_version()?;
    let is_behind = |theirs: Option<&Version>| match installed.minor_version().cmp(&target.minor) {
        Ordering::Less => theirs.is_none_or(|theirs| theirs.minor_version() < target.minor),
        Ordering::Greater => theirs.is_none_or(|theirs| theirs.minor_version() > target.minor),
        // If two builds have the same version, it is impossible to tell who runs which.
        Ordering::Equal => {
            let is_told = target.version.as_ref().is_some_and(|version| *version != installed);
            is_told && theirs == Some(&installed)
        }
    };
    version_skew::first_behind(w, is_behind)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::options::WantedChannel;
    use crate::rig::worlds::{done, ready, settled, three};
    use crate::state::installation::Installation;
    use crate::state::upgrade::{PendingUpgrade, RefusedUpgrade};
    use crate::world::{Membership, V2Store};

    /// Unit `number` of three on 3.4.23 from the store, which should follow another channel.
    fn told(number: u32, channel: &str, offer: Option<Reading<Offer>>) -> World {
        let mut w = settled(number, &three());
        w.host.software.snap =
            Reading::Known(Some(Installed { revision: "230".into(), version: "3.4.23".into() }));
        w.options.as_mut().unwrap().channel = WantedChannel::Named(channel.parse().unwrap());
        w.host.software.tracked_channel = TrackedChannel::Another { offer };
        w
    }

    fn has(version: &str, revision: &str) -> Option<Reading<Offer>> {
        Some(Reading::Known(Offer { version: version.into(), revision: revision.into() }))
    }

    fn moves(channel: &str, minor: &str, save_first: bool) -> Next {
        let channel: Channel = channel.parse().unwrap();
        let minor = minor.parse().unwrap();
        Next::Do(Step::UpgradeSnap {
            target: Installation::Channel(Channel::clone(&channel)),
            channel,
            minor,
            save_first,
        })
    }

    #[test]
    fn within_a_minor_version_only_another_revision_causes_a_restart() {
        let switch = |channel: &str| Next::Do(Step::SwitchChannel(channel.parse().unwrap()));
        assert_eq!(next(&told(0, "3.4/edge", has("3.4.23", "230"))), switch("3.4/edge"));
        assert_eq!(next(&told(2, "stable", has("3.4.23", "230"))), switch("latest/stable"));
        assert_eq!(next(&told(0, "3.4/edge", has("3.4.30", "240"))), moves("3.4/edge", "3.4", false));
        assert_eq!(next(&told(1, "3.4/edge", has("3.4.23", "240"))), moves("3.4/edge", "3.4", false));
        assert_eq!(next(&told(2, "3.4/edge/fix", None)), moves("3.4/edge/fix", "3.4", false));
        for tracked_channel in [TrackedChannel::Wanted, TrackedChannel::NotAsked] {
            let mut w = told(0, "3.4", None);
            w.host.software.tracked_channel = tracked_channel;
            assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers");
        }
    }

    #[test]
    fn a_version_without_the_old_store_waits_until_it_is_unused() {
        let mut w = told(0, "3.6/stable", None);
        w.host.software.snap =
            Reading::Known(Some(Installed { revision: "240".into(), version: "3.5.30".into() }));
        for peer in w.peers.units.values_mut() {
            peer.record.version = "3.5.30".parse().ok();
        }
        w.options.as_mut().unwrap().enable_v2 = crate::options::EnableV2::On;
        w.etcd.v2_store = V2Store::Unknown("it was not asked".into());
        let way = |w: &World| match way(w) {
            Some(Way::No(why @ VersionReason::Refused { .. })) => why.to_string(),
            _ => String::new(),
        };
        assert!(way(&w).starts_with("channel 3.6/stable: etcd 3.6 does not start on v2 keys: "));
        w.etcd.v2_store = V2Store::Off;
        assert_eq!(way(&w), "");
    }

    /// Its etcd would start on data that does not belong to this unit.
    #[test]
    fn an_upgrade_of_an_earlier_unit_on_this_machine_is_not_continued() {
        let mut w = ready(0);
        let old = Installed { revision: "230".into(), version: "3.4.23".into() };
        w.host.software.pending_upgrade =
            Some(PendingUpgrade::new(&Installation::Channel("3.5/stable".parse().unwrap()), old, None));
        assert!(matches!(next(&w), Next::Do(Step::ResumeUpgrade(_))));
        w.host.disk.owner.as_mut().unwrap().relation = "cluster:7".parse().ok();
        assert!(matches!(next(&w), Next::Do(Step::ClaimMachine(_))), "which sets the mark aside");
        w.peers.relation = None;
        assert!(done(next(&w)).to_string().starts_with("waiting Waiting to set aside "));
    }

    #[test]
    fn patch_releases_are_installed_in_the_order_of_unit_numbers() {
        let mut w = told(1, "3.4/edge", has("3.4.30", "240"));
        let waits = "waiting channel 3.4/edge: waiting until etcd/0 runs 3.4.30";
        assert_eq!(done(next(&w)).to_string(), waits);
        w.peers.units.get_mut(&"etcd/0".parse().unwrap()).unwrap().record.version = "3.4.30".parse().ok();
        assert_eq!(next(&w), moves("3.4/edge", "3.4", false));
        let mut w = told(1, "3.4/edge", has("3.4.30", "240"));
        w.etcd.membership = Membership::Confirmed(three()[1..].to_vec());
        assert_eq!(next(&w), moves("3.4/edge", "3.4", false), "etcd/0 has no member any more");
    }

    /// The snap already follows the channel, and the leader's action has requested what it has now.
    #[test]
    fn a_rollout_upgrades_each_unit_once_and_can_be_repeated() {
        let asked = |number: u32, attempt: u32| {
            let mut w = told(number, "3.4/stable", has("3.4.30", "240"));
            w.peers.cluster.rollout = format!("3.4/stable 240 3.4.30 {attempt}").parse().ok();
            w
        };
        let (channel, minor) = ("3.4/stable".parse().unwrap(), "3.4".parse().unwrap());
        let move_of = |attempt: u32| {
            let target = Installation::Revision(asked(0, attempt).juju.peers.cluster.rollout.unwrap());
            Next::Do(Step::UpgradeSnap {
                channel: Channel::clone(&channel),
                target,
                minor,
                save_first: false,
            })
        };
        assert_eq!(next(&asked(0, 1)), move_of(1));
        let waits = "waiting channel 3.4/stable: waiting until etcd/0 runs 3.4.30";
        assert_eq!(done(next(&asked(1, 1))).to_string(), waits);

        let refused = |attempt: u32| {
            let mut w = asked(0, attempt);
            w.host.software.upgrade_refused =
                Some(RefusedUpgrade::parse("3.4/stable (revision 240)\nit did not serve\n"));
            w
        };
        let told = "blocked channel 3.4/stable (revision 240): it did not serve: fix the cause and run juju \
            run etcd/0 retry-change, or run the upgrade action on the leader to retry";
        assert_eq!(done(next(&refused(1))).to_string(), told);
        assert_eq!(next(&refused(2)), Next::Do(Step::ForgetRefusedUpgrade));
        let mut moved = refused(1);
        moved.host.software.snap =
            Reading::Known(Some(Installed { revision: "240".into(), version: "3.4.30".into() }));
        moved.host.software.tracked_channel = TrackedChannel::Wanted;
        assert_eq!(next(&moved), Next::Do(Step::ForgetRefusedUpgrade), "it serves after all");
    }

    #[test]
    fn latest_upgrades_by_one_minor_or_says_why_not() {
        assert_eq!(next(&told(0, "latest", has("3.5.16", "240"))), moves("latest/stable", "3.5", true));
        let unreachable = Some(Reading::Unknown("cannot reach the snap store".into()));
        for (channel, offer, why) in [
            (
                "latest",
                has("3.6.1", "250"),
                "channel latest/stable (etcd 3.6.1) skips 3.5: set channel=3.5/stable first",
            ),
            (
                "latest",
                has("3.3.27", "20"),
                "channel latest/stable (etcd 3.3.27) is older than the installed 3.4, and etcd cannot be downgraded: set channel=3.4/stable",
            ),
            (
                "3.4/edge",
                has("3.5.16", "240"),
                "channel 3.4/edge: the snap store has etcd 3.5.16 there: set channel=3.4/stable",
            ),
            (
                "latest/edge",
                unreachable,
                "channel latest/edge: cannot reach the snap store; fix the cause and the next hook will retry",
            ),
            (
                "latest/edge/fix",
                None,
                "channel latest/edge/fix: the store does not report the etcd version of a branch of latest: set channel=3.4/stable",
            ),
        ] {
            assert_eq!(done(next(&told(0, channel, offer))).to_string(), format!("blocked {why}"));
        }
    }
}
