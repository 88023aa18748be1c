//! Removes the snap's previous revisions after an upgrade. Each has the data from before its upgrade, so `snap revert`
//! would discard all later writes.

use crate::decide::Next;
use crate::step::Step;
use crate::world::World;

/// Removes the snap's previous revisions once an upgrade is complete.
pub(crate) fn remove_outdated(w: &World) -> Option<Next> {
    let inactive = w.host.software.inactive_revisions.known()?;
    let outdated = inactive.iter().filter(|revision| !revision.may_be_newer);
    let numbers: Vec<String> = outdated.map(|revision| revision.number.clone()).collect();
    if numbers.is_empty() || !runs_snap(w) || !is_upgrade_complete(w) {
        return None;
    }
    Next::unless_failed(w, Step::RemoveSnapRevisions(numbers))
}

fn runs_snap(w: &World) -> bool {
    w.host.installed_snap().is_some() && w.host.software.releases.current.is_none()
}

/// Whether all members are healthy on one version, and this unit's data is intact.
fn is_upgrade_complete(w: &World) -> bool {
    let Some(own) = w.own_voter() else { return false };
    let Some(members) = w.members() else { return false };
    let is_intact =
        w.host.half_done().is_none() && w.host.disk.deleted.is_none() && w.etcd.divergence.is_none();
    is_intact
        && members.iter().all(|member| w.is_healthy(member.id))
        && w.etcd.versions.values().all(|version| *version == own.version)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberId;
    use etcd_charm_ports::host::InactiveRevision;

    use super::*;
    use crate::rig::worlds::{settled, three};
    use crate::world::Reading;

    #[test]
    fn only_outdated_revisions_are_removed_and_only_after_the_last_member_has_upgraded() {
        let mut w = settled(0, &three());
        let revision = |number: &str, may_be_newer| InactiveRevision { number: number.into(), may_be_newer };
        w.host.software.inactive_revisions = Reading::Known(vec![revision("7", true), revision("8", false)]);
        assert_eq!(crate::decide::next(&w), Next::Do(Step::RemoveSnapRevisions(vec!["8".into()])));
        w.etcd.versions.insert(MemberId(102), "3.4.1".parse().unwrap());
        assert_eq!(remove_outdated(&w), None);
    }
}
