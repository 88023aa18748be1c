//! What the `health` action observes: the same facts as a hook, with more time for elections and slow members.

use std::time::Duration;

use anyhow::Result;
use etcd_charm_ports::etcd::{Member, MemberId};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::world::{Etcd, Health, Membership};
use futures_util::future::join_all;

use crate::actions::call::Observed;
use crate::actions::cluster;
use crate::observe::{self, Local};

/// Time for a member to catch up after a restart or a network cut, when it serves no reads either.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Returns this machine and etcd, and updates the world to match. There is no world while Juju does not answer.
pub(super) async fn look(observed: &mut Observed, tools: &Tools) -> Result<Local> {
    let Observed::WithJuju(seen) = observed else { return look_without_juju(observed.local().await?).await };
    if !seen.world.etcd.is_all_well() {
        // The reads only give the members time. They prove nothing, since any cluster may have served them.
        reads(&Local::from(&seen.world)).await;
        await_election(&seen.world.etcd).await;
        seen.world = Box::pin(cluster::current_world(&seen.facts, tools)).await?;
    }
    Ok(Local::from(&seen.world))
}

/// Without the databags, only this unit's member is asked for the quorum, so the others' reads count too.
async fn look_without_juju(first: Local) -> Result<Local> {
    let reads = reads(&first).await;
    await_election(&first.etcd).await;
    let mut look = observe::local().await?;
    weigh(&mut look.etcd, &reads);
    Ok(look)
}

async fn await_election(etcd: &Etcd) {
    if matches!(etcd.membership, Membership::Unconfirmed { .. }) {
        tokio::time::sleep(cluster::ELECTION).await;
    }
}

/// Whether each voter that follows the raft leader serves a read. It gets more time to catch up than in a hook.
async fn reads(look: &Local) -> Vec<(MemberId, bool)> {
    let seems_well = |one: &&Member| {
        !one.learner && matches!(look.etcd.health.get(&one.id), Some(Health::Healthy | Health::Lagging))
    };
    let ask = async |one: &Member| (one.id, observe::serves_reads(one, &look.host, CATCH_UP).await);
    join_all(look.etcd.membership.last_known().iter().filter(seems_well).map(ask)).await
}

/// One read proves a quorum, even if this unit's own member cannot confirm it. Then it is a member's own fault if it
/// serves none.
fn weigh(etcd: &mut Etcd, reads: &[(MemberId, bool)]) {
    let last_known = etcd.membership.last_known().to_vec();
    if reads.is_empty() || last_known.is_empty() {
        return;
    }
    if reads.iter().any(|(_, serves)| *serves) {
        for (member, serves) in reads {
            etcd.health.insert(*member, if *serves { Health::Healthy } else { Health::Lagging });
        }
        etcd.membership = Membership::Confirmed(last_known);
    } else if matches!(etcd.membership, Membership::Confirmed(_)) {
        etcd.membership =
            Membership::Unconfirmed { cause: "no member is serving reads".to_owned(), last_known };
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::decide::rig::worlds::{settled, three};

    use super::*;

    #[test]
    fn the_quorum_is_judged_by_the_reads_of_all_members() {
        let ids = three().iter().map(|one| one.id).collect::<Vec<_>>();
        let unconfirmed = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
        let weighed = |membership: &Membership, serves: [bool; 3]| {
            let mut etcd = Etcd { membership: membership.clone(), ..settled(0, &three()).etcd };
            weigh(&mut etcd, &ids.iter().copied().zip(serves).collect::<Vec<_>>());
            (matches!(etcd.membership, Membership::Confirmed(_)), etcd.health[&ids[0]] == Health::Healthy)
        };
        assert_eq!(weighed(&unconfirmed, [true; 3]), (true, true));
        assert_eq!(weighed(&unconfirmed, [false, true, true]), (true, false));
        assert_eq!(weighed(&Membership::Confirmed(three()), [false; 3]), (false, true));
    }
}
