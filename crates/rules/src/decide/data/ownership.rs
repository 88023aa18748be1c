//! Whose data is on the machine's own disk. The machine may have belonged to another application, or still
//! belong to it.
//!
//! Invariant: data that is not this unit's is never started, served or touched, and neither is a server that
//! runs on it. The proof is what Juju says about this very unit, what etcd wrote into the log, and the record
//! that this charm keeps beside them; for data older than that record, the first two are enough.
//!
//! The peer relation distinguishes an application from an earlier one of the same name; a new unit that does
//! not see this relation yet touches nothing on its machine.

use etcd_charm_ports::etcd::{ClusterId, Identity};
use etcd_charm_ports::juju::UnitName;

use crate::decide::Next;
use crate::decide::disasters::manual_restore;
use crate::reason::{DataReason, MembershipReason};
use crate::step::{Step, StepKind};
use crate::world::{Data, DataPlace, Host, OwnServer, Owner, World};

/// On a machine with another unit's data, the charm only reports it.
pub(crate) fn refuse_foreign_data(w: &World) -> Option<Next> {
    // A machine that has been used before may have another application's data, unfinished work and server, and
    // that server lists members that are not this application's.
    let is_at_work = w.host.member.restore.is_some() || w.host.member.recovery.is_some();
    let has_server = !matches!(w.etcd.own_server, OwnServer::Down);
    if w.is_new_unit() && (w.host.disk.data != Data::Empty || is_at_work || has_server) {
        return Some(Next::done(MembershipReason::NoPeerRelation));
    }
    let whose = foreign(w)?;
    if w.event.is_leaving() {
        return Some(Next::done(MembershipReason::LeftUnchanged));
    }
    if let Some(reason) = manual_restore::status(w) {
        return Some(Next::done(reason));
    }
    let (place, data, unit) = (w.host.disk.place.to_string(), w.host.disk.place.data.clone(), w.unit.clone());
    Some(Next::done(if w.host.server.service.is_stopped() {
        DataReason::Foreign { place, whose, unit, data }
    } else {
        DataReason::ForeignAndRunning { place, whose, unit, data, service: w.host.service_name() }
    }))
}

/// An earlier unit has left its etcd here, and its data is out of the way. This unit installs what its own options name.
pub(crate) fn remove_earlier_etcd(w: &World) -> Option<Next> {
    w.peers.relation.as_ref().filter(|_| w.had_another_owner())?;
    let host = &w.host;
    let is_installed = host.installed_version().is_some() && !host.software.package;
    let is_unused =
        host.has_no_data() && host.disk.root_data == Data::Empty && host.server.service.is_stopped();
    // Going on would claim the machine, and the earlier unit's etcd would stay for good.
    if let Some(error) = w.attempts.failed(StepKind::ClearMachine) {
        return Some(Next::done(DataReason::NotCleared { error: error.to_owned() }));
    }
    (is_installed && is_unused).then(|| Next::Do(Step::ClearMachine(claim_of(w))))
}

/// The machine is marked as this unit's before it has any data.
pub(crate) fn claim(w: &World) -> Option<Next> {
    w.peers.relation.as_ref()?;
    if w.own_claim().is_some() || is_restoring(w) {
        return None;
    }
    Next::unless_failed(w, Step::ClaimMachine(claim_of(w)))
}

/// Why the keys on this machine are not deleted when this unit has been removed.
pub fn why_keys_stay(host: &Host, unit: &UnitName, model: &str) -> Option<&'static str> {
    let is_own = match &host.disk.owner {
        Some(owner) => owner.is(unit, model),
        // A unit gets its keys before it claims the machine, and has no data until then.
        None => host.disk.data == Data::Empty,
    };
    if !is_own {
        return Some("they belong to another unit");
    }
    (!host.server.service.is_stopped()).then_some("etcd has not been stopped, and other members may need it")
}

/// The record is updated with the cluster that the member belongs to.
pub(crate) fn record(w: &World) -> Option<Next> {
    w.peers.relation.as_ref().filter(|_| w.host.member.restore.is_none())?;
    let wanted = Owner { cluster: Some(w.own_voter()?.cluster), ..claim_of(w) };
    if w.host.disk.owner.as_ref() == Some(&wanted) {
        return None;
    }
    Next::unless_failed(w, Step::ClaimMachine(wanted))
}

/// The member whose data is here, if it has voted: the record names its cluster only from then on.
pub(crate) fn voter(w: &World) -> Option<Identity> {
    let claim = w.own_claim()?;
    w.host.member.identity.filter(|found| claim.cluster == Some(found.cluster))
}

/// The record for a member whose cluster is not known yet.
pub fn claim_of(w: &World) -> Owner {
    Owner {
        unit: w.unit.to_string(),
        model: w.model.clone(),
        relation: w.peers.relation.clone(),
        ..Owner::default()
    }
}

/// The same for the record on storage, in which earlier revisions left out the relation.
pub(crate) fn is_mine_on_storage(w: &World, owner: &Owner) -> bool {
    w.is_mine(owner) || (owner.relation.is_none() && owner.is(&w.unit, &w.model))
}

/// This unit's own restore is under way.
fn is_restoring(w: &World) -> bool {
    w.host.member.restore.is_some() && !w.had_another_owner()
}

/// The data on the machine's own disk is recorded as this unit's.
pub(crate) fn is_recorded(w: &World) -> bool {
    w.host.disk.place.directory() != DataPlace::Storage && w.own_claim().is_some()
}

/// Whose data it is, if it is not this unit's.
pub fn foreign(w: &World) -> Option<String> {
    if let Some(owner) = runs_on_storage_of(w) {
        return Some(called(w, owner, ""));
    }
    if let Some(cluster) = restored_by_hand(w) {
        return Some(format!("cluster {cluster}, which was restored or copied here by hand"));
    }
    // Storage has its own owner file, and restored data is identified by the journal.
    let is_asked =
        w.host.disk.place.directory() != DataPlace::Storage && !is_restoring(w) && !w.host.software.package;
    let has_data = !matches!(w.host.disk.data, Data::Empty | Data::Unreadable(_));
    let is_strange = if w.peers.relation.is_some() { !is_own(w) } else { w.had_another_owner() };
    (is_asked && has_data && is_strange).then(|| whose(w))
}

/// The cluster of the data here, if it has taken the place of this unit's member and the application does not know it.
/// `etcdutl snapshot restore` has that effect, since it gives the data a new cluster id.
pub(crate) fn restored_by_hand(w: &World) -> Option<ClusterId> {
    let found = w.host.member.identity?.cluster;
    let mut record = w.own_claim()?;
    if w.host.disk.place.directory() == DataPlace::Storage {
        record = w.host.disk.volume.mounted.as_ref()?.inside.known()?.owner.as_ref()?;
    }
    let has_changed = is_mine_on_storage(w, record) && record.cluster? != found;
    let is_known = w.peers.relation.is_none() || is_restoring(w) || w.host.software.package || is_own(w);
    (has_changed && !is_known && w.host.disk.data == Data::Present).then_some(found)
}

/// A server that runs on storage was started by whoever has claimed that storage.
fn runs_on_storage_of(w: &World) -> Option<&Owner> {
    w.host.disk.runs_in.as_ref().filter(|place| place.directory() == DataPlace::Storage)?;
    let inside = w.host.disk.volume.mounted.as_ref()?.inside.known()?;
    inside.owner.as_ref().filter(|owner| !is_mine_on_storage(w, owner))
}

fn is_own(w: &World) -> bool {
    let (own, agreed) = (w.own_record(), w.peers.cluster.cluster);
    let claim = w.own_claim();
    let known = own.cluster.or(claim.and_then(|claim| claim.cluster));
    if let Some(found) = w.host.member.identity.map(|identity| identity.cluster) {
        let others = w.peers.all().filter_map(|peer| peer.record.cluster);
        // The record names an earlier cluster than the databag if the whole machine was set back.
        let recorded = claim.and_then(|claim| claim.cluster);
        // A second restore may replace a cluster that this unit has joined before it could record that. The id
        // alone proves nothing: a restored v2 backup keeps that of its source, which may be another application.
        let replaced = w.peers.cluster.replaced.iter().copied().filter(|_| claim.is_some());
        let agreed = agreed.into_iter().chain(replaced);
        if known.into_iter().chain(recorded).chain(agreed).chain(others).any(|cluster| cluster == found) {
            return true;
        }
        if known.is_some() {
            // A restore replaces whatever the members had, including data that was restored by hand.
            return recorded.is_some_and(|cluster| w.peers.cluster.replaced.contains(&cluster));
        }
    }
    claim.is_some() || own.was_member() || has_token(w)
}

/// The configuration was written for a member of this very cluster, by either charm.
fn has_token(w: &World) -> bool {
    let config = w.host.valid_config();
    let written = config.and_then(|config| config.token.as_ref()).filter(|token| !token.is_empty());
    written.is_some() && written == w.peers.cluster.token.as_ref()
}

fn whose(w: &World) -> String {
    let identity = w.host.member.identity;
    let of = identity.map(|identity| format!(" of cluster {}", identity.cluster)).unwrap_or_default();
    match w.host.disk.owner.as_ref().filter(|owner| !owner.unit.is_empty()) {
        Some(owner) => called(w, owner, &of),
        None => format!("a member{of} of another application"),
    }
}

fn called(w: &World, owner: &Owner, of: &str) -> String {
    if owner.model == w.model {
        format!("{}{of}, from another application or an earlier deployment", owner.unit)
    } else {
        format!("{}{of} in model {}", owner.unit, owner.model)
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberId;
    use etcd_charm_ports::juju::{Databag, StatusKind};
    use etcd_charm_ports::paths;

    use super::*;
    use crate::decide::reports::publication::{Publication, publication};
    use crate::decide::{next, why_hook_fails};
    use crate::event::Event;
    use crate::rig::worlds::*;
    use crate::world::{ConfigFile, Inside, Leadership, Membership, Mounted, Place, Reading, Service};

    const FOREIGN: ClusterId = ClusterId(0xf0);

    fn identity(cluster: ClusterId) -> Option<Identity> {
        Some(Identity { member: MemberId(100), cluster })
    }

    /// A unit of a new application on a machine with data of an earlier application of the same name.
    fn redeployed() -> World {
        let mut w = ready(0);
        w.host.disk.data = Data::Present;
        w.host.disk.root_data = Data::Present;
        w.host.member.identity = identity(FOREIGN);
        let file = "data-dir: /var/snap/etcd/current\ninitial-cluster-token: earlier\n";
        w.host.server.config = Some(ConfigFile::new(file));
        w.host.disk.owner = Some(Owner {
            unit: "etcd/0".into(),
            model: "m".into(),
            relation: "cluster:7".parse().ok(),
            cluster: Some(FOREIGN),
            voters: None,
        });
        w.peers.cluster.token = Some("token".into());
        w.peers.cluster.bootstrap_unit = "etcd/0".parse().ok();
        w
    }

    #[test]
    fn data_of_another_application_is_left_alone_and_reported() {
        let w = redeployed();
        let status = done(next(&w));
        assert_eq!(status.kind, StatusKind::Blocked);
        let told = "/var/snap/etcd/current holds data of etcd/0 of cluster f0, from another application or an earlier deployment: it is not started";
        assert!(status.message.starts_with(told), "{}", status.message);
        assert!(status.message.contains("juju exec --unit etcd/0 'mv /var/snap/etcd/current/member "));
        let mut w = redeployed();
        w.host.disk.owner = None;
        assert!(done(next(&w)).message.contains("a member of cluster f0 of another application"));
        w.host.member.identity = None;
        assert_eq!(done(next(&w)).kind, StatusKind::Blocked, "a log that cannot be read proves nothing");
    }

    /// The other application's server runs, and both applications have the same authority.
    fn beside_a_server() -> World {
        let mut w = redeployed();
        w.leadership = Leadership::Leader;
        let own = member(0, false);
        w.host.server.service = Service::Running;
        w.etcd.own_server = OwnServer::Answering(Box::new(etcd_charm_ports::etcd::MemberStatus {
            cluster: FOREIGN,
            ..status(&own)
        }));
        w.etcd.membership = Membership::Confirmed(three());
        w.etcd.health = three().iter().map(|one| (one.id, crate::world::Health::Healthy)).collect();
        w
    }

    /// In `install` Juju does not show any relation yet.
    #[test]
    fn a_new_unit_changes_nothing_before_it_can_tell_whose_etcd_is_there() {
        let (mut stopped, mut serving) = (redeployed(), beside_a_server());
        (stopped.peers.relation, serving.peers.relation) = (None, None);
        let told = "waiting Waiting for the peer relation: ";
        assert!(done(next(&stopped)).to_string().starts_with(told), "the data is not started");
        assert!(done(next(&serving)).to_string().starts_with(told), "no member is removed");
    }

    #[test]
    fn a_unit_that_no_longer_sees_its_relation_leaves_others_etcd_alone() {
        let mut w = beside_a_server();
        w.peers.relation = None;
        w.event = Event::Leaving("stop".into());
        w.host.disk.owner.as_mut().unwrap().unit = "etcd/8".into();
        assert_eq!(done(next(&w)).kind, StatusKind::Maintenance);
    }

    #[test]
    fn a_server_that_belongs_to_others_is_neither_published_nor_changed() {
        let mut w = beside_a_server();
        let told = done(next(&w)).message;
        assert!(
            told.contains("it is not touched")
                && told.contains("'systemctl disable --now snap.etcd.etcd && mv "),
            "{told}"
        );
        assert_eq!(publication(&w, "t"), Publication::default());
        w.event = Event::Leaving("stop".into());
        assert_eq!(done(next(&w)).kind, StatusKind::Maintenance, "its server is not stopped");
    }

    #[test]
    fn data_of_this_unit_is_recognized_without_a_record() {
        let adopted = |change: &dyn Fn(&mut World)| {
            let mut w = redeployed();
            w.host.disk.owner = None;
            change(&mut w);
            foreign(&w).is_none()
        };
        let said = |key: &str, value: &str| Databag::from([(key.to_owned(), value.to_owned())]);
        assert!(!adopted(&|_| {}));
        // A member of an earlier revision of this charm, and one of the Python charm.
        assert!(adopted(&|w| w.peers.own = said("member-id", "64")));
        assert!(adopted(&|w| w.peers.own = said("db-ingress-address", "10.0.0.1")));
        // It was killed before it could say so.
        assert!(adopted(&|w| w.host.server.config = Some(ConfigFile::new("initial-cluster-token: token\n"))));
        assert!(adopted(&|w| w.peers.cluster.cluster = Some(FOREIGN)));
        assert!(adopted(&|w| {
            w.peers.units.insert("etcd/1".parse().unwrap(), peer_of(&"etcd/1".parse().unwrap()));
            w.host.member.identity = identity(CLUSTER);
        }));
    }

    #[test]
    fn a_disk_from_another_cluster_is_foreign() {
        let mut w = settled(0, &three());
        w.host.member.identity = identity(FOREIGN);
        assert!(foreign(&w).is_some());
        // After a restore the application's databag, or the journal, identifies the cluster.
        w.peers.cluster.cluster = Some(FOREIGN);
        assert_eq!(foreign(&w), None);
    }

    #[test]
    fn a_member_that_was_joining_one_restored_cluster_makes_way_for_the_next() {
        let mut w = settled(0, &three());
        let (first, second) = (ClusterId(0xa1), ClusterId(0xa2));
        w.host.member.identity = identity(first);
        w.etcd.own_server = OwnServer::Silent("no answer".into());
        (w.peers.cluster.cluster, w.peers.cluster.replaced) = (Some(second), [CLUSTER, first].into());
        assert_eq!(foreign(&w), None);
        assert_eq!(next(&w), Next::Do(Step::StopService));
        let mut w = redeployed();
        w.peers.cluster.replaced = [FOREIGN].into();
        assert!(foreign(&w).is_some(), "the source of a v2 backup has the same id");
    }

    /// Two applications on one machine, the first with its data on storage.
    #[test]
    fn a_server_on_storage_of_another_unit_is_left_alone() {
        let mut w = settled(0, &three());
        w.host.disk.place = Place::whole(paths::STORAGE_DATA);
        w.host.disk.runs_in = Some(Place::whole(paths::STORAGE_DATA));
        let owner = |unit: &str| Some(Owner { unit: unit.into(), model: "m".into(), ..Owner::default() });
        let mount = |w: &mut World, owner| {
            w.host.disk.volume.mounted = Some(Mounted {
                number: (8, 16),
                source: "/dev/sdb".into(),
                inside: Reading::Known(Inside { data: Data::Present, owner }),
            });
        };
        mount(&mut w, owner("other/0"));
        w.leadership = Leadership::Leader;
        let told = done(next(&w)).message;
        assert!(
            told.contains(
                "holds data of other/0, from another application or an earlier deployment: it is not touched"
            ),
            "{told}"
        );
        assert_eq!(publication(&w, "t"), Publication::default());
        // This unit's own storage was never mounted.
        w.host.disk.volume.unit = Some("[Mount]".into());
        w.event = Event::Detaching("data-storage-detaching".into());
        assert_eq!(why_hook_fails(&w, &reason_of(next(&w))), None);
        mount(&mut w, owner("etcd/0"));
        assert_eq!(foreign(&w), None);
        w.host.disk.runs_in = None;
        mount(&mut w, owner("other/0"));
        assert_eq!(foreign(&w), None, "storage that was given to this unit and is not claimed yet");
    }

    /// The earlier unit was restoring or recovering when its machine was taken away.
    #[test]
    fn unfinished_work_of_an_earlier_unit_is_not_continued() {
        let mut w = redeployed();
        let restore =
            r#"{"phase": "swapping", "kept": "member.before-restore-1", "old_cluster": null, "token": "t"}"#;
        w.host.member.restore = serde_json::from_str(restore).unwrap();
        w.host.member.recovery = Some(crate::state::recovery::Recovery::of(
            std::path::Path::new("member.before-recovery-1"),
            "1 etcd/0".parse().unwrap(),
        ));
        assert!(done(next(&w)).message.contains("holds data of etcd/0 of cluster f0"));
        (w.host.disk.data, w.host.member.identity) = (Data::Empty, None);
        assert!(matches!(next(&w), Next::Do(Step::ClaimMachine(_))), "its marks are then set aside");
        w.event = Event::Leaving("stop".into());
        assert_eq!(done(next(&w)).message, "Left the cluster", "before it could claim the machine");
    }

    #[test]
    fn the_machine_is_claimed_before_it_has_data() {
        let mut w = ready(0);
        w.host.disk.owner = None;
        assert!(matches!(next(&w), Next::Do(Step::ClaimMachine(Owner { cluster: None, .. }))));
        let mut w = settled(0, &three());
        w.host.disk.owner = Some(Owner { cluster: None, ..w.host.disk.owner.clone().unwrap() });
        assert!(matches!(next(&w), Next::Do(Step::ClaimMachine(Owner { cluster: Some(CLUSTER), .. }))));
        w.host.disk.place = Place::whole(paths::STORAGE_DATA);
        w.host.disk.data = Data::Empty;
        assert_eq!(foreign(&w), None);
    }

    #[test]
    fn a_removed_unit_deletes_only_its_own_keys_and_none_that_a_server_uses() {
        let why = |w: &World| why_keys_stay(&w.host, &w.unit, &w.model);
        let mut w = settled(0, &three());
        assert_eq!(why(&w), Some("etcd has not been stopped, and other members may need it"));
        w.host.server.service = Service::Stopped;
        assert_eq!(why(&w), None);
        w.host.disk.owner.as_mut().unwrap().unit = "other/0".into();
        assert_eq!(why(&w), Some("they belong to another unit"));
        w.host.disk.owner = None;
        assert_eq!(why(&w), Some("they belong to another unit"), "nothing says whose data this is");
        w.host.disk.data = Data::Empty;
        assert_eq!(why(&w), None);
    }

    #[test]
    fn the_etcd_of_an_earlier_unit_goes_once_its_data_is_out_of_the_way() {
        let mut w = redeployed();
        (w.host.disk.data, w.host.member.identity) = (Data::Empty, None);
        assert_eq!(remove_earlier_etcd(&w), None, "there is still data in the usual place");
        w.host.disk.root_data = Data::Empty;
        assert_eq!(next(&w), Next::Do(Step::ClearMachine(claim_of(&w))));
        let mut failed = w.clone();
        failed.attempts.failed.insert(StepKind::ClearMachine, "snapd is busy".into());
        let told = "blocked The etcd of an earlier unit cannot be removed from this machine: snapd is busy; ";
        assert!(done(next(&failed)).to_string().starts_with(told));
        w.host.server.service = Service::Running;
        assert_eq!(remove_earlier_etcd(&w), None, "its server may be about to join a cluster");
        w.host.server.service = Service::Stopped;
        w.host.disk.owner = Some(claim_of(&w));
        assert_eq!(remove_earlier_etcd(&w), None);
    }
}
