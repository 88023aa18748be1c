//! Patches without an operator: in the window that `upgrade_window` sets, the leader tells all units to
//! install what the store has in their channel, as the action `upgrade` does. Only within the minor version,
//! only while every member is healthy, and each revision once: if one does not serve, an operator has to
//! investigate.

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::host::Offer;

use super::upgrade;
use crate::options::WantedChannel;
use crate::relations::rollout::Rollout;
use crate::world::World;

/// What all units should switch to now.
pub(crate) fn rollout(w: &World) -> Option<Rollout> {
    let options = w.options.as_ref().ok().filter(|_| w.leads())?;
    let opens_s = options.upgrade_window.as_ref()?.window_s(w.now_s)?;
    let WantedChannel::Named(channel) = &options.channel else { return None };
    let snap = w.host.installed_snap()?;
    let (checked, newer) = w.host.software.store_check.as_ref()?.newer_than(snap)?;
    let rollout = Rollout {
        channel: channel.clone(),
        revision: newer.revision.parse().ok()?,
        version: newer.version.parse().ok()?,
        attempt: 1,
    };
    let own: Version = snap.version.parse().ok()?;
    let is_patch =
        rollout.version.minor_version() == own.minor_version() && checked.parse().as_ref() == Ok(channel);
    let is_new = w.peers.cluster.rollout.as_ref().is_none_or(|before| before.revision != rollout.revision);
    let offer = Offer { version: newer.version.clone(), revision: newer.revision.clone() };
    let is_due = opens_s <= w.now_s && is_patch && is_new && w.etcd.is_all_well();
    (is_due && upgrade::why_no_rollout(w, offer).is_none()).then_some(rollout)
}

/// When the leader has to decide about it again (Unix time, in seconds).
pub(crate) fn opens_s(w: &World) -> Option<u64> {
    let window = w.options.as_ref().ok().filter(|_| w.leads())?.upgrade_window.as_ref()?;
    // What the leader writes triggers no hook on its own unit.
    if rollout(w).is_some() { Some(w.now_s) } else { window.next(w.now_s) }
}

/// When to look for a newer etcd again (Unix time, in seconds).
pub fn daily_check_s(w: &World) -> Option<u64> {
    Some(w.host.software.store_check.as_ref().map_or(w.now_s, |last| last.next_s(w.now_s)))
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::Installed;

    use super::*;
    use crate::options::Calendar;
    use crate::rig::worlds::{settled, three};
    use crate::state::store_check::StoreCheck;
    use crate::world::{Health, Leadership, Reading};

    /// Saturday, 3 January 2026, 02:00 UTC.
    const OPENS_S: u64 = 1_767_405_600;

    /// The leader of three on 3.5.16, half an hour after the window has opened; the store has this revision
    /// and version.
    fn at_night((revision, version): (&str, &str)) -> World {
        let mut w = settled(0, &three());
        w.leadership = Leadership::Leader;
        w.now_s = OPENS_S + 1800;
        let snap =
            |revision: &str, version: &str| Installed { revision: revision.into(), version: version.into() };
        w.host.software.snap = Reading::Known(Some(snap("230", "3.5.16")));
        for peer in w.peers.units.values_mut() {
            peer.record.version = "3.5.16".parse().ok();
        }
        let offer = Some(snap(revision, version));
        w.host.software.store_check =
            Some(StoreCheck { at_s: w.now_s, channel: Some("3.5/stable".into()), offer });
        let options = w.options.as_mut().unwrap();
        options.channel = WantedChannel::Named("3.5/stable".parse().unwrap());
        options.upgrade_window = Calendar::parse("Sat 02:00");
        w
    }

    #[test]
    fn in_the_window_the_leader_tells_all_units_once() {
        let w = at_night(("240", "3.5.33"));
        let told = rollout(&w).map(|rollout| rollout.to_string());
        assert_eq!(told.as_deref(), Some("3.5/stable 240 3.5.33 1"));
        assert_eq!(opens_s(&w), Some(w.now_s));
        let mut w = at_night(("240", "3.5.33"));
        w.peers.cluster.rollout = "3.5/stable 240 3.5.33 1".parse().ok();
        assert_eq!(rollout(&w), None, "they know, and a failure is for an operator");
        assert_eq!(opens_s(&w), Some(OPENS_S + 7 * 86_400));
    }

    #[test]
    fn otherwise_nothing_is_upgraded() {
        let stays = |change: fn(&mut World)| {
            let mut w = at_night(("240", "3.5.33"));
            change(&mut w);
            rollout(&w).is_none()
        };
        assert!(stays(|w| w.now_s += 1801) && stays(|w| w.now_s -= 1801), "the window is closed");
        assert!(stays(|w| w.leadership = Leadership::Follower));
        assert!(stays(|w| w.options.as_mut().unwrap().upgrade_window = None));
        assert!(stays(|w| drop(w.etcd.health.insert(three()[2].id, Health::Unhealthy("down".into())))));
        assert!(stays(|w| w.host.software.store_check.as_mut().unwrap().channel = Some("3.5/edge".into())));
        assert_eq!(rollout(&at_night(("240", "3.6.16"))), None, "a new minor version is for an operator");
        assert_eq!(rollout(&at_night(("240", "3.5.16"))), None, "it is installed");
    }
}
