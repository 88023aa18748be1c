//! What the `health` action observes: the same facts as a hook, with more time for elections and slow members.

use std::time::Duration;

use anyhow::Result;
use etcd_charm_ports::etcd::{Member, MemberId};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::world::{Etcd, Health, Membership};
use futures_util::future::join_all;

use crate::actions::call::{Observed, Seen};
use crate::actions::cluster;
use crate::observe::{self, Local, Scope};

/// Time for a member to catch up after a restart or a network cut, when it serves no reads either.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Returns this machine and etcd, and the matching world. There is no world while Juju does not answer.
pub(super) async fn look(observed: Observed, tools: &Tools) -> Result<(Local, Result<Seen>)> {
    let mut seen = match observed {
        Observed::WithJuju(seen) => *seen,
        Observed::WithoutJuju { why, local } => return Ok((look_without_juju((*local)?).await?, Err(why))),
    };
    let first = seen.cluster_view();
    // The reads only give the members time. They prove nothing, since any cluster may have served them.
    if give_time(&first).await.is_some() {
        seen = Box::pin(Seen::of(seen.facts, tools)).await?;
    }
    Ok((seen.cluster_view(), Ok(seen)))
}

/// Without the databags, only this unit's member is asked for the quorum, so the others' reads count too.
async fn look_without_juju(first: Local) -> Result<Local> {
    let Some(reads) = give_time(&first).await else { return Ok(first) };
    let mut look = observe::local(Scope::Members).await?;
    weigh(&mut look.etcd, &reads);
    Ok(look)
}

/// Waits for an election and for slow members, and returns the [`reads`]. `None`: more time would change nothing.
async fn give_time(look: &Local) -> Option<Vec<(MemberId, bool)>> {
    let may_change = match &look.etcd.membership {
        Membership::Confirmed(_) => !look.etcd.has_no_alarms() || !look.roll_call.explains(&look.etcd).await,
        Membership::Unconfirmed { .. } => cluster::await_election(look).await,
        Membership::NobodyToAsk => true,
    };
    if may_change { Some(reads(look).await) } else { None }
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
    use etcd_charm_rules::rig::worlds::{settled, three};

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
