//! A member whose data is damaged, while others work: its data is set aside and it joins again, getting its
//! data like any new member. Invariants: a member is given up only if the others have a confirmed quorum;
//! nothing is deleted; a unit does this at most once a day, since a disk that damages one copy will damage
//! the next.
//!
//! Only etcd's own messages count as a sign of damage, not any failure.

use etcd_charm_ports::etcd::Member;

use crate::decide::advice::wording::utc;
use crate::decide::{Next, advice};
use crate::reason::{DataReason, Warning};
use crate::remedy::{Advice, Remedy, advise};
use crate::step::{Step, StepKind};
use crate::world::{Data, Service, World, quorum};

/// It may be newer than any snapshot.
const OWN_DATABASE: &str = "if only the write-ahead log is damaged, you can use member/snap/db as that \
    snapshot (gzipped, with skip-hash-check=true)";

/// Why this unit's data cannot be used to start a member, if so.
pub(crate) fn damage(w: &World) -> Option<String> {
    if w.own_status().is_some() {
        return None;
    }
    match (&w.host.disk.data, &w.host.server.service) {
        (Data::Partial(missing), _) => Some(format!("{missing} is missing")),
        (Data::Present, Service::Failing(_)) => w.host.server.damage.map(str::to_owned),
        _ => None,
    }
}

/// What the other units are told, so that they do not wait for this member. A first start has incomplete data too.
pub(crate) fn damage_of_voter(w: &World) -> Option<String> {
    let is_joining = w.members().is_some() && started_member(w).is_none();
    if is_joining || !w.own_record().was_member() || w.host.half_done().is_some() {
        return None;
    }
    damage(w)
}

/// Replaces the damaged member, or leaves it and gives the reason in the status.
pub(crate) fn replace_damaged(w: &World) -> Option<Next> {
    let damage = damage(w)?;
    let Some(own) = started_member(w) else {
        return Some(blocked(&damage, without_quorum(w)));
    };
    let error = w
        .attempts
        .failed(StepKind::ReplaceDamaged)
        .map(|error| advise!("{error}; if this persists, {}", Remedy::ReplaceUnit(w.unit.clone())));
    Some(match error.or_else(|| why_not_give_up(w, own)) {
        Some(why) => blocked(&damage, why),
        None => Next::Do(Step::ReplaceDamaged { member: own.id, damage, place: w.host.disk.place.clone() }),
    })
}

fn blocked(damage: &str, why: Advice) -> Next {
    Next::done(DataReason::Damaged { damage: damage.to_owned(), why })
}

/// What to do if no quorum can give this member its data again.
pub(crate) fn without_quorum(w: &World) -> Advice {
    if w.peers.all().any(|peer| peer.unread.is_some() || peer.record.address.is_some()) {
        return advise!("the other members have no quorum: {}", advice::about_quorum(w));
    }
    advise!("no other unit reports having a member: {}; {OWN_DATABASE}", advice::restore())
}

/// This unit's member, as listed by a quorum.
pub(crate) fn started_member(w: &World) -> Option<&Member> {
    w.own_entry(w.members()?).filter(|own| own.is_started())
}

/// Why this unit's member may not be removed and replaced.
pub(crate) fn why_not_give_up(w: &World, own: &Member) -> Option<Advice> {
    if let Some(healed) = w.host.member.healed.filter(|healed| healed.forbids(own.id, w.now_s)) {
        let at = utc(healed.at_s);
        return Some(advise!(
            "its member was already replaced at {at}, so the disk may be failing: {}",
            Remedy::ReplaceUnit(w.unit.clone())
        ));
    }
    let why = quorum::why_not_remove(own.id, w.members()?, &w.etcd.health, &w.etcd.links)?;
    Some(advise!("{why}: {}", advice::see_others()))
}

/// Shown to operators for a day: the member works, but its disk may be failing.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let healed = w.host.member.healed.filter(|healed| healed.is_recent(w.now_s))?;
    w.own_status().filter(|own| own.member != healed.member)?;
    let at = utc(healed.at_s);
    if !healed.was_outvoted {
        return Some(Warning::Healed { at });
    }
    let copy = w.host.disk.kept.of_member_removed_since(healed.at_s);
    let old_data = copy.map_or("has been deleted".to_owned(), |copy| format!("is in {}", copy.path));
    Some(Warning::Outvoted { at, old_data })
}

/// When the note expires.
pub fn note_ends_s(w: &World) -> Option<u64> {
    note(w).and(w.host.member.healed).map(|healed| healed.forgotten_s())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberId;
    use etcd_charm_ports::juju::StatusKind;

    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::*;
    use crate::state::healed::Healed;
    use crate::step::Removal;
    use crate::world::{Health, Membership, OwnServer, Place};

    const LOG: Data = Data::Partial("the log (member/wal)");

    /// A settled member that is down; `data` and `damage` say what is wrong with it.
    fn damaged(data: Data, damage: Option<&'static str>) -> World {
        let mut w = settled(0, &three());
        w.peers.own = crate::relations::cluster::UnitRecord {
            member: Some(MemberId(100)),
            cluster: Some(CLUSTER),
            ..Default::default()
        }
        .write(&Default::default())
        .into_iter()
        .filter_map(|(key, value)| Some((key, value?)))
        .collect();
        w.etcd.own_server = OwnServer::Down;
        w.host.server.service =
            if damage.is_some() { Service::Failing("panic".into()) } else { Service::Stopped };
        w.host.disk.data = data;
        w.host.server.damage = damage;
        w.etcd.health.insert(MemberId(100), Health::Unhealthy("unreachable".into()));
        w
    }

    fn replaces(w: &World) -> bool {
        let place = Place::whole(etcd_charm_ports::paths::DATA);
        let is_it = |step: &Step| matches!(step, Step::ReplaceDamaged { member: MemberId(100), place: at, .. } if *at == place);
        matches!(next(w), Next::Do(step) if is_it(&step))
    }

    fn told(w: &World) -> String {
        let status = done(next(w));
        assert_eq!(status.kind, StatusKind::Blocked);
        status.message
    }

    #[test]
    fn the_only_member_is_told_how_to_restore_a_snapshot() {
        let mut w = damaged(LOG, None);
        w.peers.units.clear();
        w.etcd.membership = Membership::NobodyToAsk;
        let told = told(&w);
        let remedy = "no other unit reports having a member: run the restore action";
        assert!(told.contains(remedy), "{told}");
    }

    #[test]
    fn a_damaged_member_joins_again_while_the_others_work() {
        assert!(replaces(&damaged(LOG, None)));
        assert!(replaces(&damaged(Data::Present, Some("the database is invalid"))));
        // If the run is killed after the data was set aside, the unit continues as one with an empty disk.
        let mut w = damaged(Data::Empty, None);
        let removes = Next::Do(Step::RemoveMember { member: MemberId(100), reason: Removal::DataLost });
        assert_eq!(next(&w), removes);
        w.host.member.healed = Some(Healed::damaged(MemberId(100), w.now_s - 5));
        assert_eq!(next(&w), removes);
    }

    #[test]
    fn a_damaged_member_is_kept_if_the_others_have_no_quorum() {
        for mut w in [damaged(LOG, None), damaged(Data::Present, Some("the database is invalid"))] {
            w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
            assert!(
                told(&w).contains("only 1 of the other 2 voting members passed the health check"),
                "{}",
                told(&w)
            );
            w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
            assert!(told(&w).contains("the other members have no quorum"), "{}", told(&w));
            assert!(told(&w).contains("run the recover-quorum action"), "one of two never has a quorum");
            w.etcd.membership = Membership::NobodyToAsk;
            assert!(told(&w).ends_with("keep the disk"), "{}", told(&w));
        }
    }

    #[test]
    fn a_server_that_fails_for_another_reason_is_not_replaced() {
        let mut w = damaged(Data::Present, None);
        w.host.server.service = Service::Failing("no space left on device".into());
        assert!(!replaces(&w));
        let mut w = damaged(Data::Unreadable("I/O error".into()), None);
        w.host.server.service = Service::Failing("panic".into());
        assert!(!replaces(&w) && told(&w).contains("I/O error"));
    }

    #[test]
    fn a_disk_that_damages_the_next_copy_is_left_to_the_operator() {
        for mut w in [damaged(LOG, None), damaged(Data::Empty, None)] {
            w.host.member.healed = Some(Healed::damaged(MemberId(5), w.now_s - 3600));
            assert!(told(&w).contains("remove this unit and add another"), "{}", told(&w));
            w.host.member.healed = Some(Healed::damaged(MemberId(5), w.now_s - 90_000));
            assert!(matches!(next(&w), Next::Do(_)));
        }
    }

    #[test]
    fn the_status_mentions_the_replacement_for_a_day() {
        let mut w = settled(0, &three());
        w.host.member.healed = Some(Healed::damaged(MemberId(5), w.now_s - 3600));
        let told = done(next(&w)).to_string();
        let wanted = "active Healthy with 3 known peers (this unit's data was damaged and its member replaced at 2033-05-18 02:33 UTC: check the disk)";
        assert_eq!(told, wanted);
        assert_eq!(note_ends_s(&w), Some(w.now_s - 3600 + 86_400));
        w.now_s += 86_400;
        assert_eq!(
            (done(next(&w)).to_string(), note_ends_s(&w)),
            ("active Healthy with 3 known peers".into(), None)
        );
    }
}
