//! Changes that are rolled back, and what the other units do then.

use etcd_charm_ports::etcd::{PortAnswer, Settings, Version, port_of, read_config};
use etcd_charm_ports::host::Release;
use etcd_charm_ports::paths::port_trust::REVOKED;

use super::members::is_own;
use super::verdict::{Verdict, confirmed, demand};
use crate::relations::cluster::UnitRecord;
use crate::state::config_change::ConfigChange;
use crate::world::{Data, Service, World};

/// What the units that stay have published.
fn others(w: &World) -> impl Iterator<Item = &UnitRecord> {
    let stays = |unit| {
        w.peers.expected.as_ref().is_none_or(|all| all.contains(unit)) && !w.peers.leaving.contains(unit)
    };
    w.peers.units.iter().filter(move |(unit, _)| stays(*unit)).map(|(_, peer)| &peer.record)
}

/// No member gets a configuration that etcd has rejected, and an earlier file undoes nothing else.
pub(super) fn check_file(w: &World, settings: &Settings, version: &Version) -> Verdict {
    if settings.earlier.is_none() {
        let is_refused = w.host.server.change.as_ref().is_some_and(|change| change.refusal().is_some())
            || others(w).any(|record| record.refused_config.is_some());
        let has_file = w.host.whole_config().is_some();
        return demand(!is_refused || !has_file, "etcd has rejected this configuration");
    }
    let text = settings.render(version);
    let file = read_config(&text).map_err(|error| error.to_string())?;
    demand(file.name == Some(w.member_name()), "the earlier file names another member")?;
    demand(file.data_dir.as_ref() == Some(&settings.data_dir), "the earlier file points away from the data")?;
    let has_data = w.host.disk.data == Data::Present;
    let begins = file.force_new_cluster || (has_data && text.contains("initial-cluster-state: new"));
    demand(!begins, "the earlier file may begin a new history")?;
    let port_trust = &w.host.tls.port_trust.record;
    let has_revoked = !port_trust.trust.is_empty() && !port_trust.revoked.is_empty();
    demand(!has_revoked || text.contains(REVOKED), "the earlier file undoes a revocation")?;
    let own = confirmed(w).unwrap_or_default().iter().find(|member| is_own(w, member));
    let known = own.and_then(|own| own.peer_urls.first());
    let is_reached =
        known.is_none_or(|known| file.listen_peer_urls.iter().any(|url| port_of(url) == port_of(known)));
    demand(is_reached, "the earlier file does not listen where the cluster looks for this member")
}

pub(super) fn check_judgement(w: &World, change: &ConfigChange) -> Verdict {
    let before = w.host.server.change.as_ref().ok_or("no change is under way")?;
    demand(before.earlier == change.earlier, "the file that last worked would be lost")?;
    if change.refusal().is_none() {
        return Ok(());
    }
    demand(w.host.server.damage.is_none(), "the data is to blame")?;
    let exits = matches!(w.host.server.service, Service::Failing(_));
    let is_alone = w.peers.all().all(|peer| !peer.record.was_member() || is_left_behind(w, &peer.record));
    let mut contacts = w.etcd.contacts.known().into_iter().flat_map(|all| all.values());
    let has_company = confirmed(w).is_ok()
        || contacts.any(|it| ![PortAnswer::Silent, PortAnswer::Refused].contains(&it.client));
    demand(exits || is_alone || has_company, "a server that lacks its quorum has rejected nothing")?;
    check_useless(w)
}

/// A restore or a recovery has made a cluster without this unit's member.
fn is_left_behind(w: &World, record: &UnitRecord) -> bool {
    let own_recovery = w.own_record().mark.map(|mark| mark.number);
    w.peers.cluster.replaced.iter().any(|cluster| record.cluster == Some(*cluster))
        || record.mark.as_ref().map(|mark| mark.number) < own_recovery
}

/// Such a server is restarted without the lock, so it must be of no use to anybody.
pub(super) fn check_useless(w: &World) -> Verdict {
    let server = &w.host.server;
    let is_overdue = server.lifetime.up_s >= server.lifetime.reading_s.max(60);
    let has_read_it =
        server.change.as_ref().is_none_or(|change| change.started_us != server.lifetime.started_us);
    let has_failed = matches!(server.service, Service::Failing(_)) || (is_overdue && has_read_it);
    demand(has_failed && w.own_status().is_none(), "a server that serves or is slow has rejected nothing")
}

pub(super) fn check_end(w: &World, cancels_restart: bool) -> Verdict {
    let change = w.host.server.change.as_ref().ok_or("no change is under way")?;
    demand(w.own_status().is_some(), "the file that last worked may still be needed")?;
    let has_earlier_file = change.started_us == w.host.server.lifetime.started_us;
    demand(!cancels_restart || (change.is_only_cause && has_earlier_file), "the restart is still needed")
}

pub(super) fn check_release(w: &World, release: &Release) -> Verdict {
    let mut refusals = others(w).filter_map(|record| record.refused_release.as_ref());
    let is_refused = refusals.any(|refusal| refusal.what == release.to_string());
    demand(!is_refused || w.own_voter().is_none(), "another unit has rolled this release back")
}
