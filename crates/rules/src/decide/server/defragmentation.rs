//! When a unit defragments its own member: in the window that `defrag_window` sets, if the member needs it and with the
//! raft leader last, or for `defrag local=true`. Only in a healthy cluster of several members, in which nobody joins,
//! leaves or changes its minor version; locks make it one at a time. A window takes each member out of service at most
//! once.

use etcd_charm_ports::etcd::{Member, MemberId, MemberStatus, Version};
use etcd_charm_ports::juju::UnitName;

use super::no_space;
use crate::decide::Next;
use crate::decide::disasters::restoring;
use crate::reason::Warning;
use crate::step::{Step, StepKind};
use crate::world::naming::unit_or_name;
use crate::world::{World, room};

const WINDOW_S: u64 = 3600;

/// Defragments this unit's member in its turn, while the window of `defrag_window` is open.
pub(crate) fn run_in_window(w: &World) -> Option<Next> {
    let own = w.own_voter()?;
    let last = &w.host.member.defragmentation;
    if !w.etcd.fragmented.contains(&own.member) {
        last.failure.as_ref().or(last.postponed.as_ref())?;
        return Next::unless_failed(w, Step::ForgetFailedDefragmentation);
    }
    let opened_s = opens_s(w).filter(|opens_s| *opens_s <= w.now_s)?;
    // A time further in the future comes from a clock that was wrong.
    let was_tried = last.started_s.is_some_and(|at_s| (opened_s..w.now_s + WINDOW_S).contains(&at_s));
    if was_tried || w.attempts.done(StepKind::Defragment) {
        return None;
    }
    if let Some(why) = why_postponed(w, own) {
        if last.postponed.as_ref() == Some(&why) {
            return None;
        }
        return Next::unless_failed(w, Step::NotePostponedDefragmentation(why));
    }
    Some(Next::Do(Step::Defragment))
}

fn why_postponed(w: &World, own: &MemberStatus) -> Option<String> {
    if w.last_known().len() == 1 {
        return Some("a single member would stop serving; run the defrag action at a quiet time".to_owned());
    }
    if let Some(Obstacle { subject, state }) = obstacle(w) {
        return Some(format!("{subject} was {state}"));
    }
    if own.raft_leader == Some(own.member) && w.etcd.fragmented.len() > 1 {
        return Some("the raft leader waited for the other members".to_owned());
    }
    w.attempts.failed(StepKind::Defragment).map(str::to_owned)
}

/// The command that defragments all members in turn while clients use the others. It does not work during an alarm.
pub fn local_command(w: &World) -> Option<String> {
    let units = w.peers.expected.as_ref().filter(|_| w.etcd.has_no_alarms())?;
    let units = Vec::from_iter(units.iter().map(ToString::to_string));
    Some(format!("juju run {} defrag local=true --wait=30m", units.join(" ")))
}

/// Why a request is refused at once. Another member that does not serve is no reason, because it may have its turn.
pub fn why_refused(w: &World) -> Option<String> {
    let unit = &w.unit;
    if let Some(why) = w.why_paused().or_else(|| w.host.why_half_done()).or_else(|| w.host.why_not_stop()) {
        return Some(why);
    }
    if w.own_voter().is_none() || w.event.is_leaving() || restoring::is_replaced(w) {
        return Some(format!("{unit} has no serving member, or is being removed; see its status"));
    }
    if w.is_outdated() {
        return Some("a member runs an etcd older than 3.4; upgrade it first".to_owned());
    }
    if let Some(paused) = w.awaited_pause() {
        return Some(format!("{paused} is paused; resume it first: {}", w.end_of_pause(paused)));
    }
    if w.etcd.divergence.is_some() {
        return Some("clients could move to a member whose data has diverged; see juju status".to_owned());
    }
    let has_alarm = w.etcd.alarms.known().is_some_and(|alarms| !alarms.is_empty());
    has_alarm.then(|| {
        format!("etcd has raised an alarm; if the database is full: juju run {unit} maintain --wait=30m")
    })
}

/// Allows `defrag local=true` to defragment this unit's member now, or says why the action has to wait.
pub fn on_request(w: &World) -> Result<(), String> {
    if let Some(why) = why_refused(w) {
        return Err(why);
    }
    if let Some(unit) = unit_in_maintenance(w) {
        return Err(format!("{unit} is being defragmented"));
    }
    if let Some(Obstacle { subject, state }) = obstacle(w) {
        return Err(format!("{subject} is {state}"));
    }
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::enforce(w, &Next::Do(Step::Defragment));
    Ok(())
}

/// `None` if this member's disk has room for a defragmentation. Otherwise the most data in use that it has room for,
/// which a compaction may reach. For another unit's member, this is what that unit has published.
pub fn disk_limit_bytes(w: &World, member: MemberId) -> Option<u64> {
    let Some(own) = w.own_status().filter(|own| own.member == member) else {
        let peers = w.peers.all().filter(|peer| peer.record.member == Some(member));
        return peers.filter_map(|peer| peer.record.defrag_limit_bytes).min();
    };
    let disk = &w.host.disk;
    let fits = |bytes: &u64| {
        let needed = bytes + room::DEFRAGMENTATION_SPARE_BYTES;
        disk.room.free.known().is_some_and(|free| room::shortage(&disk.place.data, needed, *free).is_none())
    };
    if fits(&own.db_in_use_bytes.unsigned_abs()) {
        return None;
    }
    // Each change wakes the other units, so the limit is a power of two from 1 MiB to 1 TiB.
    Some((20..=40).map(|exponent| 1 << exponent).take_while(fits).last().unwrap_or(0))
}

/// What keeps a member from being taken out of service.
struct Obstacle {
    subject: String,
    state: &'static str,
}

/// Different patch versions are no obstacle, because a new unit installs the newest patch and the others keep theirs.
fn obstacle(w: &World) -> Option<Obstacle> {
    let found = |subject: &str, state| Some(Obstacle { subject: subject.to_owned(), state });
    let Some(members) = w.members() else { return found("the cluster", "without a quorum") };
    if let Some(learner) = members.iter().find(|member| member.learner) {
        return found(&unit_or_name(w, learner), "joining");
    }
    if let Some(sick) = members.iter().find(|member| !w.is_healthy(member.id)) {
        return found(&unit_or_name(w, sick), "unhealthy");
    }
    match w.etcd.alarms.known() {
        None => return found("the list of alarms", "unreadable"),
        Some(alarms) if !alarms.is_empty() => return found("an alarm", "raised"),
        Some(_) => {}
    }
    if let Some(unit) = w.peers.leaving.first() {
        return found(&unit.to_string(), "leaving");
    }
    if let Some(unit) = w.units_without_voter().next() {
        return found(&unit.to_string(), "joining");
    }
    let Some(units) = &w.peers.expected else { return found("Juju's list of units", "unreadable") };
    if units.len() != members.len() {
        return found("a member", "without a unit");
    }
    if members.len() == 1 {
        return found("this member", "the only one");
    }
    let own_minor = w.own_status().map(|own| own.version.minor_version());
    let minor_of = |member: &Member| w.etcd.versions.get(&member.id).map(Version::minor_version);
    if let Some(other) = members.iter().find(|member| minor_of(member) != own_minor) {
        return found(&unit_or_name(w, other), "on another minor version of etcd");
    }
    if let Some(change) = w.host.half_done() {
        return found(change, "unfinished");
    }
    w.host.server.restart_due.as_ref().and_then(|_| found("a restart of this member", "pending"))
}

/// When the window that is open has opened, or the next one does (Unix time, in seconds). So every check within
/// a window is a full one.
pub(crate) fn opens_s(w: &World) -> Option<u64> {
    w.options.as_ref().ok()?.defrag_window.as_ref()?.window_s(w.now_s)
}

/// The unit of the only unhealthy member, if another unit's maintenance explains that. If the unit that does the work
/// fails, its locks expire within a minute.
pub fn unit_in_maintenance(w: &World) -> Option<UnitName> {
    let holder = w.etcd.maintained_by.as_ref().filter(|unit| **unit != w.unit)?;
    let unhealthy = Vec::from_iter(w.members()?.iter().filter(|member| !w.is_healthy(member.id)));
    let [member] = unhealthy[..] else { return None };
    if member.name == holder.member_name() {
        return Some(holder.clone());
    }
    // `defrag` and `maintain` hold both locks while they work on any running member.
    let has_both_locks = w.units_in_turn().any(|unit| unit == holder);
    if !has_both_locks || member.learner || !no_space::is_busy(w, member) {
        return None;
    }
    w.unit.sibling_with_member(&member.name)
}

/// Whether this unit's server runs without serving because another unit's action is defragmenting it.
pub(crate) fn is_own_member_in_maintenance(w: &World) -> bool {
    unit_in_maintenance(w).is_some_and(|unit| unit == w.unit)
}

/// Another unit's turn is no trouble. This hook's failure comes first, because a full disk may not have recorded it.
pub(crate) fn note(w: &World) -> Option<Warning> {
    w.options.as_ref().ok()?.defrag_window.as_ref()?;
    let current =
        w.attempts.failed(StepKind::Defragment).filter(|_| !w.attempts.refused(StepKind::Defragment));
    let last = &w.host.member.defragmentation;
    let is_open = opens_s(w).is_some_and(|opens_s| opens_s <= w.now_s);
    let skipped = last.postponed.as_deref().filter(|_| !is_open);
    let why = current.or(last.failure.as_deref()).or(skipped)?;
    Some(Warning::NotDefragmented { why: why.to_owned() })
}

pub(crate) fn missing_nftables(w: &World) -> Option<Warning> {
    opens_s(w)?;
    (w.last_known().len() > 1 && !w.host.software.has_nftables).then_some(Warning::NoNftables)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use etcd_charm_ports::etcd::{Alarm, AlarmKind, PortAnswer};

    use super::*;
    use crate::decide::reports::publication::publication;
    use crate::options::Calendar;
    use crate::rig::worlds::{answer_ports, free, member, settled, three};
    use crate::world::{Health, OwnServer, Reading, RestartDue};

    /// The first member is the raft leader, and it is 03:33.
    fn fragmented(own: u32, members: &[etcd_charm_ports::etcd::Member]) -> World {
        let mut w = settled(own, members);
        w.peers.own.insert("member-id".into(), member(own, false).id.to_string());
        w.juju.options.as_mut().unwrap().defrag_window = Calendar::parse("03:00");
        w.etcd.fragmented = members.iter().map(|one| one.id).collect();
        w.etcd.versions = members.iter().map(|one| (one.id, "3.4.23".parse().unwrap())).collect();
        w
    }

    #[test]
    fn members_that_need_it_are_defragmented_and_the_raft_leader_last() {
        assert_eq!(crate::decide::next(&fragmented(1, &three())), Next::Do(Step::Defragment));
        let mut leader = fragmented(0, &three());
        assert!(matches!(run_in_window(&leader), Some(Next::Do(Step::NotePostponedDefragmentation(_)))));
        leader.etcd.fragmented = [MemberId(100)].into();
        assert_eq!(crate::decide::next(&leader), Next::Do(Step::Defragment));
        assert_ne!(run_in_window(&fragmented(0, &[member(0, false)])), Some(Next::Do(Step::Defragment)));
    }

    #[test]
    fn a_failed_attempt_waits_for_the_next_window_and_is_reported_until_the_file_shrinks() {
        let mut w = fragmented(1, &three());
        w.host.member.defragmentation.started_s = Some(w.now_s - 600);
        w.host.member.defragmentation.failure = Some("timed out".into());
        assert_eq!(on_request(&w), Ok(()));
        for _ in 0..24 {
            assert_eq!(run_in_window(&w), None);
            assert_eq!(note(&w), Some(Warning::NotDefragmented { why: "timed out".into() }));
            w.now_s += 3600;
        }
        assert_eq!(crate::decide::next(&w), Next::Do(Step::Defragment));
        w.etcd.fragmented.clear();
        assert_eq!(crate::decide::next(&w), Next::Do(Step::ForgetFailedDefragmentation));
    }

    #[test]
    fn a_skipped_window_is_reported_once_it_has_closed() {
        let mut w = fragmented(1, &three());
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        let Next::Do(Step::NotePostponedDefragmentation(why)) = crate::decide::next(&w) else {
            panic!("nothing is recorded")
        };
        w.host.member.defragmentation.postponed = Some(why.clone());
        assert_eq!((run_in_window(&w), note(&w)), (None, None));
        w.etcd.health.insert(MemberId(102), Health::Healthy);
        assert_eq!(run_in_window(&w), Some(Next::Do(Step::Defragment)));
        w.now_s += WINDOW_S;
        assert_eq!(note(&w), Some(Warning::NotDefragmented { why }));
        w.etcd.fragmented.clear();
        assert_eq!(run_in_window(&w), Some(Next::Do(Step::ForgetFailedDefragmentation)));
    }

    #[test]
    fn missing_nftables_is_reported_as_soon_as_a_window_is_set() {
        let mut w = settled(1, &three());
        w.host.software.has_nftables = false;
        assert_eq!(missing_nftables(&w), None);
        w.juju.options.as_mut().unwrap().defrag_window = Calendar::parse("Sun 12:00");
        assert_eq!(missing_nftables(&w), Some(Warning::NoNftables));
    }

    #[test]
    fn a_member_that_the_quorum_needs_is_defragmented_too() {
        let w = fragmented(1, &three()[..2]);
        assert_eq!(crate::decide::next(&w), Next::Do(Step::Defragment));
        assert_eq!(on_request(&w), Ok(()));
        assert_eq!(local_command(&w).unwrap(), "juju run etcd/0 etcd/1 defrag local=true --wait=30m");
    }

    #[test]
    fn a_request_waits_for_other_members_but_not_for_an_alarm() {
        let mut w = fragmented(0, &three());
        w.etcd.fragmented.clear();
        assert_eq!(on_request(&w), Ok(()));
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        assert!(on_request(&w).is_err());
        assert_eq!(why_refused(&w), None);
        w.etcd.alarms = Reading::Known(vec![Alarm { member: Some(MemberId(100)), kind: AlarmKind::NoSpace }]);
        assert!(why_refused(&w).unwrap().ends_with("juju run etcd/0 maintain --wait=30m"));
        assert_eq!(local_command(&w), None);
    }

    #[test]
    fn only_the_member_that_is_being_defragmented_may_be_down_in_a_healthy_cluster() {
        let mut w = fragmented(0, &three());
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        w.etcd.fragmented.clear();
        w.etcd.maintained_by = "etcd/2".parse().ok();
        let Next::Done(reason) = crate::decide::next(&w) else { panic!("the hook waits") };
        assert_eq!(reason.to_string(), "Healthy with 3 known peers (etcd/2 is being defragmented)");
        w.etcd.maintained_by = "etcd/1".parse().ok();
        assert!(matches!(crate::decide::next(&w), Next::Wait(waiting) if waiting.reason().is_unhealthy()));
    }

    /// The member of etcd/1 does not respond, while etcd/0 holds both locks.
    fn during_the_action(own: u32) -> World {
        let mut w = settled(own, &three());
        w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
        w.etcd.maintained_by = "etcd/0".parse().ok();
        w.etcd.restart_holders.insert("etcd/0".parse().unwrap(), Duration::ZERO);
        answer_ports(&mut w, PortAnswer::Mute, PortAnswer::Open);
        w
    }

    #[test]
    fn a_member_that_another_units_action_defragments_is_no_fault() {
        let mut own = during_the_action(1);
        own.etcd.own_server = OwnServer::Silent("timed out".into());
        for w in [during_the_action(2), own] {
            let Next::Done(reason) = crate::decide::next(&w) else { panic!("the hook waits") };
            assert_eq!(reason.to_string(), "Healthy with 3 known peers (etcd/1 is being defragmented)");
        }
    }

    #[test]
    fn a_unit_whose_member_is_being_defragmented_is_not_active_with_an_unapplied_option() {
        let mut w = during_the_action(1);
        w.etcd.own_server = OwnServer::Silent("timed out".into());
        w.juju.options.as_mut().unwrap().quota_backend_bytes = 3_000_000_000;
        let Next::Wait(waiting) = crate::decide::next(&w) else { panic!("the hook ends") };
        assert_eq!(
            waiting.reason().status().to_string(),
            "waiting Waiting until this member has been defragmented"
        );
    }

    #[test]
    fn the_actions_locks_excuse_only_one_running_member() {
        let changes: [fn(&mut World); 4] = [
            |w| w.etcd.restart_holders.clear(),
            |w| w.etcd.maintained_by = None,
            |w| answer_ports(w, PortAnswer::Refused, PortAnswer::Refused),
            |w| drop(w.etcd.health.insert(MemberId(100), Health::Lagging)),
        ];
        for (at, change) in changes.iter().enumerate() {
            let mut w = during_the_action(2);
            change(&mut w);
            assert_eq!(unit_in_maintenance(&w), None, "{at}");
        }
    }

    #[test]
    fn a_unit_publishes_a_lack_of_disk_space_but_not_the_exact_amount() {
        let published = |free_mib: u64| {
            let mut w = settled(1, &three());
            w.host.disk.room.free = free(free_mib << 20);
            let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!("the server is down") };
            own.db_in_use_bytes = 2000 << 20;
            publication(&w, "token").unit.remove(0).1
        };
        assert!(!published(2033).contains_key("lacks-defrag-space"));
        assert_eq!(published(2031)["lacks-defrag-space"].as_deref(), Some("1073741824"));
        assert_eq!(published(2031), published(1100));
        assert_eq!(published(32)["lacks-defrag-space"].as_deref(), Some("0"));
        assert_eq!(published(32), published(5));
    }

    #[test]
    fn different_patch_versions_prevent_nothing() {
        let mut w = fragmented(1, &three());
        w.etcd.versions.insert(MemberId(102), "3.4.36".parse().unwrap());
        assert_eq!(crate::decide::next(&w), Next::Do(Step::Defragment));
        assert_eq!(on_request(&w), Ok(()));
    }

    #[test]
    fn each_refusal_names_its_cause() {
        let refusal = |change: fn(&mut World)| {
            let mut w = fragmented(1, &three());
            change(&mut w);
            on_request(&w).unwrap_err()
        };
        assert_eq!(
            refusal(|w| drop(w.etcd.health.insert(MemberId(102), Health::Lagging))),
            "etcd/2 is unhealthy"
        );
        assert_eq!(refusal(|w| w.peers.leaving.extend("etcd/2".parse())), "etcd/2 is leaving");
        assert_eq!(
            refusal(|w| w.peers.expected.as_mut().unwrap().extend("etcd/3".parse())),
            "etcd/3 is joining"
        );
        assert_eq!(refusal(|w| w.peers.expected = None), "Juju's list of units is unreadable");
        assert_eq!(
            refusal(|w| w.etcd.versions.extend([(MemberId(100), "3.5.30".parse().unwrap())])),
            "etcd/0 is on another minor version of etcd"
        );
        assert_eq!(
            refusal(|w| w.host.server.restart_due = Some(RestartDue::default())),
            "a restart of this member is pending"
        );
    }

    #[test]
    fn anything_else_comes_first() {
        let changes: [fn(&mut World); 9] = [
            |w| w.now_s += 1800,
            |w| w.juju.options.as_mut().unwrap().defrag_window = None,
            |w| w.etcd.fragmented.retain(|id| *id != MemberId(101)),
            |w| drop(w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()))),
            |w| w.etcd.versions.extend([(MemberId(100), "3.5.30".parse().unwrap())]),
            |w| w.peers.expected.as_mut().unwrap().extend("etcd/3".parse()),
            |w| w.peers.leaving.extend("etcd/2".parse()),
            |w| w.etcd.alarms = Reading::Unknown("no answer".into()),
            |w| w.attempts.done.extend([StepKind::Defragment]),
        ];
        for (at, change) in changes.iter().enumerate() {
            let mut w = fragmented(1, &three());
            change(&mut w);
            assert_ne!(run_in_window(&w), Some(Next::Do(Step::Defragment)), "{at}");
        }
    }
}
