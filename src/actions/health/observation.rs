//! What the `health` action observes: the same facts as a hook, with more time for elections and slow members.

use std::time::Duration;

use anyhow::Result;
use etcd_charm_ports::etcd::{Member, MemberId};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::world::{Etcd, Health, Membership};
use futures_util::future::join_all;

use crate::actions::call::Seen;
use crate::actions::cluster;
use crate::observe::{self, Local};

/// Time for a member to catch up after a restart or a network cut, when it serves no reads either.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Returns this machine and etcd, and updates the world to match. There is no world while Juju does not answer.
pub(super) async fn look(mut seen: Option<&mut Seen>, tools: &Tools) -> Result<Local> {
    let mut look = match &seen {
        Some(seen) if seen.world.etcd.is_all_well() => local_part(seen),
        _ => look_again(seen.as_deref_mut(), tools).await?,
    };
    let reads = reads(&look).await;
    if let Membership::Unconfirmed { .. } = look.etcd.membership {
        tokio::time::sleep(cluster::ELECTION).await;
        look = look_again(seen.as_deref_mut(), tools).await?;
    }
    weigh(&mut look.etcd, &reads);
    if let Some(seen) = seen {
        seen.world.etcd = look.etcd.clone();
    }
    Ok(look)
}

async fn look_again(seen: Option<&mut Seen>, tools: &Tools) -> Result<Local> {
    let Some(seen) = seen else { return observe::local().await };
    seen.world = Box::pin(cluster::current_world(&seen.facts, tools)).await?;
    Ok(local_part(seen))
}

fn local_part(seen: &Seen) -> Local {
    Local { host: seen.world.host.clone(), etcd: seen.world.etcd.clone() }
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
