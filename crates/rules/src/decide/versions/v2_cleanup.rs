//! The last restart before an etcd without the old store. Neither 3.6 nor 3.7 starts on a log with certain
//! requests to that store, and before 3.6, members that were promoted on an early 3.5 must be started once on
//! a later one. So each member restarts once more with a small snapshot count, and a raft snapshot truncates
//! its log. No member is upgraded before all have done so, since one that lags behind is sent another one's
//! log.

use etcd_charm_ports::etcd::{Minor, OldRecords, WITHOUT_V2};

use super::{downgrade, goal, version_skew};
use crate::decide::Next;
use crate::options::Options;
use crate::reason::VersionReason;
use crate::step::{Step, StepKind};
use crate::world::versions::version_of;
use crate::world::{Reading, World, naming};

/// Entries between two raft snapshots during that time: reached in seconds on an idle cluster, and no burden
/// on a busy one.
const SNAPSHOT_COUNT: u64 = 500;

/// The version that the operator wants, if this member has to prepare for it and nothing else prevents it.
pub fn goal(w: &World) -> Option<Minor> {
    let next = w.installed_minor()?.next();
    let is_possible = next.needs_v2_cleanup() && version_skew::why_never(w, next).is_none();
    (is_possible && goal::leads_to(w, next)).then_some(next)
}

/// The snapshot count that replaces the operator's during that time. It is never the same, so that the server
/// restarts.
pub(crate) fn snapshot_count(w: &World, options: &Options) -> Option<u64> {
    let Some(goal) = goal(w) else {
        // A snap store that does not answer for a moment is no reason to restart.
        let is_unclear = matches!(goal::channel_goal(w), Reading::Unknown(_));
        return (is_unclear && is_written(w, options)).then(|| closely(options));
    };
    let is_due = must_restart(goal) || is_clear(w, goal) == Some(false) || is_written(w, options);
    is_due.then(|| closely(options))
}

/// Whatever the log contains: 3.6 reads its members from another place, which only a start on a later 3.5
/// corrects.
fn must_restart(goal: Minor) -> bool {
    goal == WITHOUT_V2
}

/// A small snapshot count that is never the operator's own.
fn closely(options: &Options) -> u64 {
    match options.snapshot_count.unwrap_or(SNAPSHOT_COUNT).min(SNAPSHOT_COUNT) {
        1 => 2,
        count => count - 1,
    }
}

fn is_written(w: &World, options: &Options) -> bool {
    w.host.valid_config().is_some_and(|file| file.snapshot_count == closely(options))
}

/// The server is running with the small snapshot count.
fn has_restarted(w: &World) -> bool {
    let is_written = w.options.as_ref().is_ok_and(|options| is_written(w, options));
    is_written && w.host.server.restart_due.is_none() && w.own_status().is_some()
}

/// Whether `goal` could start on this member's log; `None` if that cannot be read.
fn is_clear(w: &World, goal: Minor) -> Option<bool> {
    Some(match w.host.member.old_records.known()? {
        OldRecords::None => true,
        OldRecords::Own => goal == WITHOUT_V2,
        OldRecords::Request(_) | OldRecords::Keys(_) | OldRecords::Removed(_) => false,
    })
}

/// Truncates the log once the server is running with the small snapshot count.
pub(crate) fn truncate_log(w: &World) -> Option<Next> {
    // An unreadable log counts too: a damaged snapshot remains the newest one until the next is made.
    let is_due = is_clear(w, goal(w)?) != Some(true) && has_restarted(w);
    if is_due { Next::unless_failed(w, Step::CutLog { entries: SNAPSHOT_COUNT }) } else { None }
}

/// The version that could start on this member's data.
pub(crate) fn ready_for(w: &World) -> Option<Minor> {
    let goal = goal(w)?;
    (is_clear(w, goal) == Some(true) && (has_restarted(w) || !must_restart(goal))).then_some(goal)
}

/// A member that is not ready, and why if it is this unit's.
pub(crate) fn who_is_not_ready(w: &World, goal: Minor) -> Option<String> {
    if ready_for(w) != Some(goal) {
        let unread = w.host.member.old_records.why_unknown().filter(|_| has_restarted(w));
        let why = w.attempts.failed(StepKind::CutLog).or(unread).map(|why| format!(" ({why})"));
        return Some(w.unit.to_string() + &why.unwrap_or_default());
    }
    let Some(members) = w.members() else { return Some("a quorum".to_owned()) };
    let own = w.own_status().map(|status| status.member);
    let mut others = members.iter().filter(|member| Some(member.id) != own);
    others.find_map(|member| {
        let unit = w.peers.visible().find(|(_, peer)| peer.record.member == Some(member.id));
        let record = unit.map(|(_, peer)| &peer.record);
        let version = version_of(w, member.id, record);
        let has_moved = version.is_some_and(|version| version.minor_version() >= goal);
        let is_prepared = record.is_some_and(|record| record.prepared_for == Some(goal));
        // One that is joining may have been sent an earlier log, and prepares once it votes.
        let is_ready = !member.learner && (has_moved || is_prepared);
        let called =
            || if member.is_started() { naming::called(w, member) } else { format!("member {}", member.id) };
        (!is_ready).then(|| unit.map_or_else(called, |(unit, _)| unit.to_string()))
    })
}

/// Why a running member cannot switch to etcd `to` now: it is upgraded one minor version at a time, and
/// downgraded only if that can read its data. `set`: how the operator chooses another version.
pub(crate) fn why_not_switch(
    w: &World,
    named: &str,
    to: Minor,
    set: fn(Minor) -> String,
) -> Option<VersionReason> {
    let installed = w.installed_minor()?;
    let next = installed.next();
    if to < installed && !downgrade::may_go_back(w, to) {
        let remedy = downgrade::hint(w, to).to_owned() + &set(installed);
        return Some(VersionReason::Older { named: named.to_owned(), installed, remedy });
    }
    if to > next {
        return Some(VersionReason::Skips { named: named.to_owned(), next, set: set(next) });
    }
    why_not_yet(w, named, to)
}

/// Why a running member cannot be upgraded to etcd `minor` (the next minor version, or the same) now.
/// `named`: the operator's name for it.
pub fn why_not_yet(w: &World, named: &str, minor: Minor) -> Option<VersionReason> {
    if let Some(why) = version_skew::why_never(w, minor) {
        return Some(VersionReason::Refused { named: named.to_owned(), why });
    }
    let installed = w.installed_minor()?;
    if installed >= minor || !minor.needs_v2_cleanup() {
        return None;
    }
    let who = who_is_not_ready(w, minor)?;
    Some(VersionReason::Preparing { named: named.to_owned(), minor, who })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::Installed;

    use super::*;
    use crate::decide::next;
    use crate::options::WantedChannel;
    use crate::rig::worlds::{converge_files, done, member, settled, three, unstarted};
    use crate::world::{Membership, RestartDue, TrackedChannel};

    /// etcd/1 of three on 3.5.30 that are about to be upgraded to 3.6, all prepared.
    fn prepared() -> World {
        on("3.5.30", "3.6")
    }

    fn on(version: &str, goal: &str) -> World {
        let mut w = settled(1, &three());
        w.host.software.snap =
            Reading::Known(Some(Installed { revision: "240".into(), version: version.into() }));
        follow(&mut w, goal);
        w.host.member.old_records = Reading::Known(OldRecords::None);
        for peer in w.peers.units.values_mut() {
            peer.record.version = version.parse().ok();
            peer.record.prepared_for = goal.parse().ok();
        }
        converge_files(&mut w);
        w
    }

    fn follow(w: &mut World, track: &str) {
        let channel = WantedChannel::Named(format!("{track}/stable").parse().unwrap());
        w.options.as_mut().unwrap().channel = channel;
    }

    fn waits(w: &World) -> String {
        done(next(w)).to_string()
    }

    #[test]
    fn members_restart_with_a_small_snapshot_count_before_the_first_upgrade() {
        let mut w = prepared();
        w.host.server.config = settled(1, &three()).host.server.config;
        let Next::Do(Step::WriteConfig { settings, restart, .. }) = next(&w) else {
            panic!("{:?}", next(&w))
        };
        assert_eq!((settings.snapshot_count, restart), (499, true));
        for (own, closer) in [(1, 2), (7, 6), (100_000, 499)] {
            let mut options = w.options.clone().unwrap();
            options.snapshot_count = Some(own);
            assert_eq!(closely(&options), closer);
        }
        follow(&mut w, "3.5");
        assert_eq!(goal(&w), None);
    }

    #[test]
    fn a_log_with_requests_to_the_old_store_is_truncated() {
        let mut w = prepared();
        w.host.member.old_records = Reading::Known(OldRecords::Request("QGET /".into()));
        assert_eq!(next(&w), Next::Do(Step::CutLog { entries: 500 }));
        w.attempts.failed.insert(StepKind::CutLog, "no snapshot came".into());
        assert_eq!(
            waits(&w),
            "waiting channel 3.6/stable: preparing the upgrade to 3.6: waiting for etcd/1 (no snapshot came)"
        );
    }

    /// Up to 3.5 etcd itself writes to the old store, and 3.7 does not start on that either.
    #[test]
    fn a_member_on_3_6_restarts_only_if_its_log_still_holds_something() {
        let mut w = on("3.6.16", "3.7");
        assert!(!has_restarted(&w), "it needs no restart");
        assert_eq!(ready_for(&w), "3.7".parse().ok());
        w.host.member.old_records = Reading::Known(OldRecords::Own);
        let Next::Do(Step::WriteConfig { settings, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(settings.snapshot_count, 499);
        converge_files(&mut w);
        assert_eq!(next(&w), Next::Do(Step::CutLog { entries: 500 }));
        w.host.member.old_records = Reading::Known(OldRecords::None);
        assert!(has_restarted(&w) && ready_for(&w).is_some(), "it does not restart only to undo the setting");
        let mut before = prepared();
        before.host.member.old_records = Reading::Known(OldRecords::Own);
        assert_eq!(ready_for(&before), Some(WITHOUT_V2), "3.6 takes them");
        assert_eq!(goal(&on("3.7.3", "3.8")), None);
    }

    /// The channel is the one that the first snap came from.
    #[test]
    fn an_attached_snap_is_prepared_for_whatever_the_channel_says() {
        let mut w = on("3.5.30", "3.5");
        assert_eq!(goal(&w), None);
        w.host.software.snap =
            Reading::Known(Some(Installed { revision: "x1".into(), version: "3.5.30".into() }));
        w.peers.cluster.attached = "attached 3.6.16 1".parse().ok();
        assert_eq!(goal(&w), Some(WITHOUT_V2));
    }

    #[test]
    fn a_silent_snap_store_causes_no_restart() {
        let mut w = prepared();
        follow(&mut w, "latest");
        w.host.software.tracked_channel = TrackedChannel::Unknown("snapd does not answer".into());
        assert_eq!(snapshot_count(&w, w.options.as_ref().unwrap()), Some(499));
        w.host.software.tracked_channel = TrackedChannel::Wanted;
        assert_eq!(snapshot_count(&w, w.options.as_ref().unwrap()), None);
    }

    #[test]
    fn no_unit_upgrades_before_all_are_prepared() {
        let mut w = prepared();
        assert_eq!(ready_for(&w), Some(WITHOUT_V2));
        let unit = "etcd/2".parse().unwrap();
        w.peers.units.get_mut(&unit).unwrap().record.prepared_for = None;
        assert_eq!(waits(&w), "waiting channel 3.6/stable: preparing the upgrade to 3.6: waiting for etcd/2");
        w.peers.units.get_mut(&unit).unwrap().record.version = "3.6.16".parse().ok();
        assert_eq!(who_is_not_ready(&w, WITHOUT_V2), None, "it has moved already");
        let record = w.peers.units.remove(&unit).unwrap();
        let who = who_is_not_ready(&w, WITHOUT_V2);
        assert_eq!(who.as_deref(), Some("etcd/2"), "a member that no unit reports");
        w.peers.units.insert(unit, record);
        w.host.server.restart_due = Some(RestartDue::default());
        assert_eq!(ready_for(&w), None);
    }

    #[test]
    fn no_unit_upgrades_while_another_one_joins() {
        let mut w = prepared();
        let mut members = three();
        members.push(unstarted(3));
        w.etcd.membership = Membership::Confirmed(members.clone());
        assert_eq!(who_is_not_ready(&w, WITHOUT_V2).as_deref(), Some("member 67"));
        members[3] = member(3, true);
        w.etcd.membership = Membership::Confirmed(members);
        assert_eq!(waits(&w), "waiting channel 3.6/stable: preparing the upgrade to 3.6: waiting for etcd/3");
    }

    #[test]
    fn an_unreadable_log_does_not_count_as_empty() {
        let mut w = prepared();
        w.host.member.old_records = Reading::Unknown("its last record is incomplete".into());
        assert_eq!(ready_for(&w), None);
        assert!(matches!(next(&w), Next::Do(Step::CutLog { .. })), "a snapshot may help");
        w.attempts.failed.insert(StepKind::CutLog, "its last record is incomplete".into());
        assert!(waits(&w).ends_with("waiting for etcd/1 (its last record is incomplete)"));
        w.host.member.old_records = Reading::Known(OldRecords::Keys("/old".into()));
        converge_files(&mut w);
        assert!(waits(&w).starts_with("blocked channel 3.6/stable: etcd 3.6 does not start on v2 keys"));
    }
}
