//! What every part of the checker builds on.

use etcd_charm_ports::etcd::Member;

use crate::world::{Membership, World};

/// Whether a decision is safe; if not, why.
pub(crate) type Verdict = Result<(), String>;

pub(super) fn demand(holds: bool, fault: &str) -> Verdict {
    if holds { Ok(()) } else { Err(fault.to_owned()) }
}

/// The member list, if a quorum has confirmed it. No other list justifies a change.
pub(super) fn confirmed(w: &World) -> Result<&[Member], String> {
    match &w.etcd.membership {
        Membership::Confirmed(members) => Ok(members),
        Membership::Unconfirmed { .. } | Membership::NobodyToAsk => {
            Err("no quorum has confirmed the members".into())
        }
    }
}
