//! Which members the `defrag` and `maintain` actions cover, and in which order.
//!
//! A member serves nothing while it is defragmented, so all others must be healthy. A full database is the exception: its
//! writes fail already, and only a defragmentation ends that.

use etcd_charm_ports::etcd::Member;

use super::no_space;
use crate::world::naming::unit_or_name;
use crate::world::{Reading, World, quorum};

/// The members that an action covers.
#[derive(Debug, Default)]
pub struct Targets<'a> {
    /// The members to defragment, in order.
    pub members: Vec<&'a Member>,
    /// Why each of the other members is left out.
    pub skipped: Vec<String>,
}

/// The targets, or why no member may be defragmented. The world must have its contacts and links.
pub fn targets(w: &World) -> Result<Targets<'_>, String> {
    let members = w.members().ok_or("no quorum responds")?;
    if let Reading::Unknown(why) = &w.etcd.alarms {
        return Err(format!("the alarms cannot be listed: {why}"));
    }
    let mut targets = Targets::default();
    for member in members {
        let problem = if member.learner { Some("is still joining") } else { w.why_unhealthy(member.id) };
        match problem {
            Some(problem) => targets.skipped.push(format!("{} {problem}", unit_or_name(w, member))),
            None => targets.members.push(member),
        }
    }
    if targets.members.is_empty() || (!w.etcd.is_full() && !targets.skipped.is_empty()) {
        return Err(targets.skipped.join("; "));
    }
    let why_needed =
        |member: &Member| quorum::why_not_stop(member.id, members, &w.etcd.health, &w.etcd.links);
    if !w.etcd.is_full()
        && members.len() > 2
        && let Some(why) = members.iter().find_map(why_needed)
    {
        return Err(why);
    }
    // A full database grants no lock. If a hook starts at the same moment, both must choose the same member.
    let first = no_space::next_in_turn(w);
    targets.members.sort_by_key(|member| {
        (first != Some(member.id), w.etcd.raft_leader == Some(member.id), &member.name)
    });
    Ok(targets)
}

/// The members that an action waits for, because hooks may be defragmenting them to end a NOSPACE alarm.
pub fn busy_members(w: &World) -> Vec<&Member> {
    let members = w.members().filter(|_| w.etcd.is_full()).unwrap_or_default();
    members.iter().filter(|member| no_space::is_busy(w, member)).collect()
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::{MemberId, PortAnswer};

    use super::*;
    use crate::rig::worlds::{answer_ports, fill_database, member, settled, three};
    use crate::world::Health;

    fn order(w: &World) -> Vec<&str> {
        targets(w).unwrap().members.iter().map(|member| member.name.as_str()).collect()
    }

    fn with_third_member(health: Health) -> World {
        let mut w = settled(0, &three());
        w.etcd.health.insert(MemberId(102), health);
        w
    }

    #[test]
    fn a_member_that_does_not_serve_is_skipped_only_if_the_database_is_full() {
        let cases = [
            (settled(0, &[member(0, false), member(1, false), member(2, true)]), "etcd/2 is still joining"),
            (with_third_member(Health::Unhealthy("unreachable".into())), "etcd/2 unreachable"),
            (with_third_member(Health::Lagging), "etcd/2 is not serving reads (slow disk or network)"),
        ];
        for (mut w, why) in cases {
            assert_eq!(targets(&w).unwrap_err(), why);
            fill_database(&mut w, 2048, 20);
            assert_eq!(targets(&w).unwrap().skipped, [why]);
            assert_eq!(order(&w), ["etcd1", "etcd0"]);
        }
    }

    #[test]
    fn the_member_that_a_hook_would_take_comes_first_and_the_raft_leader_last() {
        let mut w = settled(0, &three());
        w.etcd.raft_leader = Some(MemberId(100));
        assert_eq!(order(&w), ["etcd1", "etcd2", "etcd0"]);
        fill_database(&mut w, 2048, 20);
        w.etcd.full_database.as_mut().unwrap().file_bytes.insert(MemberId(101), 20 << 20);
        assert_eq!(order(&w), ["etcd2", "etcd1", "etcd0"]);
    }

    #[test]
    fn only_a_running_member_of_a_full_database_is_awaited() {
        let mut w = with_third_member(Health::Unhealthy("unreachable".into()));
        answer_ports(&mut w, PortAnswer::Open, PortAnswer::Open);
        assert!(busy_members(&w).is_empty());
        fill_database(&mut w, 2048, 20);
        assert_eq!(busy_members(&w), [&member(2, false)]);
        answer_ports(&mut w, PortAnswer::Refused, PortAnswer::Refused);
        assert!(busy_members(&w).is_empty());
    }
}
