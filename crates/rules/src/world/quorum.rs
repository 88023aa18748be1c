//! Quorum arithmetic. Everything that could cost a cluster its quorum asks here first, and gets a reason
//! if the answer is no.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{Member, MemberId};

use super::Health;
use super::links::Links;

/// What each member answered when asked directly.
type Answers = BTreeMap<MemberId, Health>;

/// How many voters must agree.
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// Why `member` may not be removed now, or `None` if the remaining voters keep a working quorum.
pub fn why_not_remove(
    member: MemberId,
    members: &[Member],
    health: &Answers,
    links: &Links,
) -> Option<String> {
    let others = voters_beside(member, members);
    if members.iter().any(|one| one.id == member && one.learner) {
        None
    } else if others.is_empty() {
        Some("it is the last voting member".to_owned())
    } else {
        why_too_few(&others, quorum(others.len()), health, links)
    }
}

/// Why `member` may not stop permanently while it stays a member, or `None` if the others have a working
/// quorum without it.
pub fn why_not_stop(member: MemberId, members: &[Member], health: &Answers, links: &Links) -> Option<String> {
    members.iter().find(|one| one.id == member && !one.learner)?;
    let others = voters_beside(member, members);
    why_too_few(&others, quorum(others.len() + 1), health, links)
}

fn voters_beside(member: MemberId, members: &[Member]) -> Vec<&Member> {
    members.iter().filter(|other| !other.learner && other.id != member).collect()
}

fn why_too_few(others: &[&Member], needed: usize, health: &Answers, links: &Links) -> Option<String> {
    let healthy =
        Vec::from_iter(others.iter().copied().filter(|one| health.get(&one.id) == Some(&Health::Healthy)));
    if healthy.len() < needed {
        return Some(format!(
            "only {} of the other {} voting members passed the health check, but a quorum needs {needed}",
            healthy.len(),
            others.len()
        ));
    }
    // Followers do not need each other, so it is enough that one member reaches a quorum.
    if healthy.iter().any(|leader| links.reach(leader.id, &healthy) >= needed) {
        return None;
    }
    let [one, other] = *links.broken_among(&healthy).first()?;
    Some(format!(
        "{} and {} are not connected to each other, so the other members would have no quorum",
        one.name, other.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: u64, learners: u64) -> Vec<Member> {
        let member = |id: u64, learner| Member {
            id: MemberId(id),
            name: format!("etcd{id}"),
            peer_urls: vec![],
            client_urls: vec![],
            learner,
        };
        (1..=voters)
            .map(|id| member(id, false))
            .chain((101..=100 + learners).map(|id| member(id, true)))
            .collect()
    }

    fn healthy(ids: &[u64]) -> BTreeMap<MemberId, Health> {
        ids.iter().map(|id| (MemberId(*id), Health::Healthy)).collect()
    }

    #[test]
    fn a_dead_voter_of_three_may_be_removed_but_not_a_live_one_beside_it() {
        let three = members(3, 0);
        assert_eq!(why_not_remove(MemberId(3), &three, &healthy(&[1, 2]), &Links::default()), None);
        assert!(why_not_remove(MemberId(2), &three, &healthy(&[1, 2]), &Links::default()).is_some());
    }

    #[test]
    fn the_last_voter_stays() {
        assert!(why_not_remove(MemberId(1), &members(1, 0), &healthy(&[1]), &Links::default()).is_some());
        assert!(
            why_not_remove(MemberId(1), &members(1, 1), &healthy(&[1, 101]), &Links::default()).is_some()
        );
    }

    #[test]
    fn a_learner_may_always_be_removed() {
        assert_eq!(why_not_remove(MemberId(101), &members(3, 1), &healthy(&[]), &Links::default()), None);
    }

    #[test]
    fn one_of_two_may_be_removed_if_the_other_is_healthy() {
        assert_eq!(why_not_remove(MemberId(2), &members(2, 0), &healthy(&[1]), &Links::default()), None);
        assert!(why_not_remove(MemberId(1), &members(2, 0), &healthy(&[1]), &Links::default()).is_some());
    }

    #[test]
    fn a_stopping_member_still_counts_as_a_voter() {
        assert_eq!(why_not_stop(MemberId(3), &members(3, 0), &healthy(&[1, 2, 3]), &Links::default()), None);
        assert!(why_not_stop(MemberId(3), &members(3, 0), &healthy(&[1, 3]), &Links::default()).is_some());
        assert!(why_not_stop(MemberId(1), &members(2, 0), &healthy(&[1, 2]), &Links::default()).is_some());
        assert!(why_not_stop(MemberId(1), &members(1, 0), &healthy(&[1]), &Links::default()).is_some());
        assert_eq!(
            why_not_stop(MemberId(101), &members(1, 1), &healthy(&[]), &Links::default()),
            None,
            "a learner"
        );
    }
}
