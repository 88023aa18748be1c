//! Members that predate a recovery of the quorum, and members that follow it. etcd cannot tell them apart:
//! the cluster and the members keep their ids. So each recovery gets the next higher number, which its unit
//! and all units that join it publish.
//!
//! Invariants: members that predate the recovery do not serve, and their decisions do not count; if two units
//! were recovered independently, the status says so, and nobody joins either.
//!
//! A mark consists of that number, the unit, and the ids of the members that were replaced. The unit writes
//! it to its disk before etcd stops, and to its databag once the member has served; it stays on disk until
//! Juju has stored it, and the leader keeps the latest. A member that a later mark replaces joins again once
//! the recovered cluster answers. A unit that joins later has an id that no mark names, so it is never
//! mistaken for an earlier one. While a unit of a later recovery exists, no earlier unit can be recovered.

use etcd_charm_ports::juju::UnitName;

use crate::decide::advice;
use crate::reason::{HealthReason, Reason};
use crate::relations::recovery_mark::RecoveryMark;
use crate::remedy::Remedy;
use crate::world::World;
use crate::world::recoveries::{may_predate_recovery, member_id, newest, only, own, recovered};

/// The mark that a recovery on this unit starts.
pub fn next_mark(w: &World) -> RecoveryMark {
    let earlier = newest(&w.peers, &w.host);
    let number = earlier.first().map_or(1, |mark| mark.number.saturating_add(1));
    let told = w.peers.all().filter_map(|peer| peer.record.member);
    let known = told.chain(w.last_known().iter().map(|member| member.id));
    let known = known.chain(earlier.into_iter().flat_map(|mark| mark.replaces));
    let own = [member_id(&w.peers, &w.host), w.own_status().map(|own| own.member)];
    let replaces = known.filter(|id| !own.contains(&Some(*id))).collect();
    RecoveryMark { number, unit: w.unit.clone(), replaces }
}

/// Like [`may_predate_recovery`], unless a quorum lists this unit's member.
pub(crate) fn predates_recovery(w: &World) -> bool {
    may_predate_recovery(&w.peers, &w.host) && !is_listed(w)
}

fn is_listed(w: &World) -> bool {
    let own = w.own_status().map(|own| own.member).or(member_id(&w.peers, &w.host));
    w.members().is_some_and(|members| members.iter().any(|member| Some(member.id) == own))
}

/// What a voting unit publishes: a unit listed by a quorum of the newest recovery has joined it.
pub(crate) fn of_voter(w: &World) -> Option<RecoveryMark> {
    let joined = is_listed(w).then(|| only(&newest(&w.peers, &w.host))).flatten();
    recovered(&w.host).or(joined).or_else(|| own(&w.peers, &w.host))
}

/// Whether the quorum was recovered on this unit, and its databag does not say so yet.
pub(crate) fn is_unpublished(w: &World) -> bool {
    let mark = recovered(&w.host).filter(|_| !w.had_another_owner());
    mark.is_some() && mark != w.own_record().mark
}

/// What the leader records in case no unit of the recovered cluster is left.
pub(crate) fn agreed(w: &World) -> Option<RecoveryMark> {
    only(&newest(&w.peers, &w.host)).or_else(|| w.peers.cluster.mark.clone())
}

/// A unit with a later recovery than this one, according to itself or to the application's databag.
pub fn later_unit(w: &World) -> Option<(&UnitName, RecoveryMark)> {
    let number = own(&w.peers, &w.host).map_or(0, |own| own.number);
    let said = w.peers.visible().filter_map(|(unit, peer)| Some((unit, peer.record.mark.clone()?)));
    let agreed = w.peers.cluster.mark.iter().map(|agreed| (&agreed.unit, agreed.clone()));
    let later = said.chain(agreed).filter(|(unit, one)| w.peers.may_exist(unit) && one.number > number);
    // As long as one of them is alive, the recovered cluster is not lost.
    later.max_by_key(|(unit, one)| (!advice::may_be_lost(w, &unit.member_name()), one.number))
}

/// Units that serve as separate clusters, as their recoveries or their servers' answers show.
pub fn rivals(w: &World) -> Option<Reason> {
    let recovered = newest(&w.peers, &w.host);
    let mut all = w.etcd.rivals.clone();
    all.extend((!w.etcd.rivals.is_empty()).then(|| w.unit.clone()));
    all.extend(recovered.iter().map(|one| one.unit.clone()).filter(|_| recovered.len() > 1));
    let (first, rest) = (all.first()?, all.iter().skip(1).map(UnitName::to_string).collect::<Vec<_>>());
    let (others, last) = (rest.join(", "), all.last()?);
    Some(
        HealthReason::Rivals { first: first.clone(), others, remedy: Remedy::remove_by_force(last).into() }
            .into(),
    )
}

/// Why a member that predates a recovery stays down.
pub(crate) fn why_down(w: &World) -> Reason {
    if let Some(reason) = rivals(w) {
        return reason;
    }
    match later_unit(w) {
        Some((unit, mark)) => {
            let remedy = advice::about_obstacle(w, unit);
            HealthReason::PredatesRecovery { on: mark.unit, unit: unit.clone(), remedy }.into()
        }
        None => HealthReason::PredatesLostRecovery { remedy: Remedy::Recover(w.unit.clone()).into() }.into(),
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::{Identity, Member, MemberId};
    use etcd_charm_ports::juju::StatusKind;

    use super::*;
    use crate::decide::reports::publication::publication;
    use crate::decide::{Next, next};
    use crate::relations::cluster::UnitRecord;
    use crate::rig::worlds::*;
    use crate::step::Step;
    use crate::world::recoveries::{Followed, followed};
    use crate::world::{Leadership, Membership, OwnServer, Service};

    fn mark(text: &str) -> Option<RecoveryMark> {
        text.parse().ok()
    }

    fn publish(w: &mut World, record: &UnitRecord) {
        let written = record.write(&UnitRecord::default()).into_iter();
        w.peers.own = written.filter_map(|(key, value)| Some((key, value?))).collect();
    }

    /// etcd/1 is back with its data, but the quorum was recovered on etcd/0 meanwhile.
    fn back_again() -> World {
        let mut w = settled(1, &three());
        let own = peer_of(&w.unit).record;
        publish(&mut w, &own);
        w.host.member.identity = Some(Identity { member: MemberId(101), cluster: CLUSTER });
        w.peers.units.get_mut(&"etcd/0".parse().unwrap()).unwrap().record.mark = mark("1 etcd/0 65,66");
        w.etcd.own_server = OwnServer::Silent("it was not asked".into());
        w.etcd.membership = Membership::Unconfirmed { cause: "no answer".into(), last_known: vec![] };
        w
    }

    #[test]
    fn a_member_from_before_the_recovery_does_not_serve_and_joins_again() {
        let mut w = back_again();
        assert_eq!(followed(&w.peers, &w.host), Followed::Of("1 etcd/0 65,66".parse().unwrap()));
        assert_eq!(next(&w), Next::Do(Step::StopService), "the other replaced member may be back too");
        (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
        let told = done(next(&w));
        assert_eq!(told.kind, StatusKind::Blocked);
        assert!(told.message.contains("quorum on etcd/0") && told.message.contains("bring etcd/0 back"));
        w.etcd.membership = Membership::Confirmed(three()[..1].to_vec());
        assert!(matches!(next(&w), Next::Do(Step::MoveDataAside { .. })));
        // Its next member has an id other than the published one.
        w.host.member.identity = Some(Identity { member: MemberId(7), cluster: CLUSTER });
        assert!(!may_predate_recovery(&w.peers, &w.host));
        let mut joined = status(&member(1, false));
        joined.member = MemberId(7);
        w.etcd.own_server = OwnServer::Answering(Box::new(joined));
        w.etcd.membership =
            Membership::Confirmed(vec![member(0, false), Member { id: MemberId(7), ..member(1, false) }]);
        assert_eq!(of_voter(&w), mark("1 etcd/0 65,66"));
        // It published its new member before it learned of the recovery.
        let told = UnitRecord { member: Some(MemberId(7)), ..peer_of(&w.unit).record };
        publish(&mut w, &told);
        w.etcd.membership = Membership::Unconfirmed { cause: "no answer".into(), last_known: vec![] };
        assert!(!may_predate_recovery(&w.peers, &w.host), "a missing answer does not make it look replaced");
        w.host.member.identity = None;
        assert!(!may_predate_recovery(&w.peers, &w.host));
    }

    #[test]
    fn a_departing_member_from_before_the_recovery_does_not_serve_either() {
        let mut w = back_again();
        w.event = crate::event::Event::Leaving("stop".into());
        w.peers.leaving = [w.unit.clone()].into();
        assert_eq!(next(&w), Next::Do(Step::StopService));
        (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
        assert!(matches!(next(&w), Next::Wait(_)), "its data stays until the recovered cluster answers");
    }

    #[test]
    fn a_recovery_counts_while_its_unit_is_departing() {
        let mut w = back_again();
        let recovered: UnitName = "etcd/0".parse().unwrap();
        let peer = w.peers.units.remove(&recovered).unwrap();
        w.peers.departing.insert(recovered, peer);
        assert_eq!(next(&w), Next::Do(Step::StopService));
        assert!(why_down(&w).to_string().contains("bring etcd/0 back"));
    }

    #[test]
    fn a_member_listed_by_the_recovered_cluster_belongs_to_it() {
        let mut w = back_again();
        w.etcd.membership = Membership::Confirmed(three());
        assert!(may_predate_recovery(&w.peers, &w.host) && !predates_recovery(&w));
        w.etcd.own_server = OwnServer::Answering(Box::new(status(&member(1, false))));
        let told = publication(&w, "t").unit.remove(0).1;
        assert_eq!(told["recovery"], Some("1 etcd/0 65,66".to_owned()));
    }

    #[test]
    fn without_a_recovery_every_member_counts() {
        let w = settled(1, &three());
        assert_eq!(followed(&w.peers, &w.host), Followed::Anybody);
        assert!(!may_predate_recovery(&w.peers, &w.host));
        assert_eq!(of_voter(&w), None);
        let first = next_mark(&w);
        assert_eq!(first.to_string(), "1 etcd/1 64,66", "all known members except its own");
    }

    #[test]
    fn the_application_remembers_a_recovery_after_its_units_are_gone() {
        let mut w = settled(0, &three());
        w.leadership = Leadership::Leader;
        w.peers.units.get_mut(&"etcd/2".parse().unwrap()).unwrap().record.mark = mark("2 etcd/2");
        assert_eq!(agreed(&w), mark("2 etcd/2"));
        w = back_again();
        let gone: UnitName = "etcd/0".parse().unwrap();
        w.peers.units.remove(&gone);
        w.peers.cluster.mark = mark("1 etcd/0 65,66");
        w.host.server.service = Service::Stopped;
        assert!(predates_recovery(&w));
        assert!(why_down(&w).to_string().contains("bring etcd/0 back"), "Juju still knows it");
        w.peers.expected.as_mut().unwrap().remove(&gone);
        assert!(
            why_down(&w)
                .to_string()
                .ends_with(&format!("otherwise run the recover-quorum action on {}", w.unit))
        );
        let second = next_mark(&w);
        assert_eq!(
            second.to_string(),
            "2 etcd/1 66",
            "replaced members stay replaced, except the recovered one"
        );
    }

    #[test]
    fn two_units_serving_without_each_other_both_say_so_and_nobody_joins() {
        for own in 0..2 {
            let mut w = settled(own, &three()[own as usize..][..1]);
            let (unit, other) = (w.unit.clone(), format!("etcd/{}", 1 - own).parse::<UnitName>().unwrap());
            w.peers.expected.as_mut().unwrap().insert(other.clone());
            w.etcd.rivals.insert(other.clone());
            let told = done(next(&w));
            assert!(told.message.starts_with("etcd/0 and etcd/1 each serve as a separate cluster"), "{told}");
            assert_eq!(told.kind, StatusKind::Blocked);
            // Their marks alone show it too.
            w.etcd.rivals.clear();
            let record = UnitRecord { mark: mark(&format!("1 {unit}")), ..peer_of(&unit).record };
            publish(&mut w, &record);
            let mut peer = peer_of(&other);
            peer.record.mark = mark(&format!("1 {other}"));
            w.peers.units.insert(other, peer);
            assert_eq!(done(next(&w)), told);
            assert_eq!(followed(&w.peers, &w.host), Followed::Of(format!("1 {unit}").parse().unwrap()));
        }
        let mut w = back_again();
        w.peers.units.get_mut(&"etcd/2".parse().unwrap()).unwrap().record.mark = mark("1 etcd/2");
        assert_eq!(followed(&w.peers, &w.host), Followed::Nobody);
        w.host.server.service = Service::Stopped;
        assert!(done(next(&w)).message.starts_with("etcd/0 and etcd/2 each serve"));
    }
}
