//! What this unit and the leader publish to the other units: the peer databags and the leader settings.

use etcd_charm_ports::etcd::{ClusterId, LogEnd};
use etcd_charm_ports::juju::RelationId;

use super::consumers::reached_at;
use super::{client_url, peer_urls};
use crate::decide::backups;
use crate::decide::data::ownership;
use crate::decide::disasters::{loss, recovery_marks, restoring, revision};
use crate::decide::members::{healing, leaving};
use crate::decide::reports::application_status;
use crate::decide::server::{defragmentation, fallback, new_peer_address, new_peer_port, no_space, ports};
use crate::decide::services::monitor;
use crate::decide::trust::access::port_trust;
use crate::decide::trust::certificates::{ca_rotation, server_ca_progress};
use crate::decide::versions::{release, upgrade_window, v2_cleanup};
use crate::relations::authority::REQUEST;
use crate::relations::cluster::{ClusterRecord, RECOVERY, SLOW_RESTART, UnitRecord, leader_settings};
use crate::relations::{Changes, changes};
use crate::state::snapd_options;
use crate::step::StepKind;
use crate::world::by_hand::ByHand;
use crate::world::{Data, Reading, V2Store, World, clock, history, quota_restart, recoveries};

/// After a run of this many seconds, other units may have stopped waiting for its restart. Well below their
/// patience, since their hooks may have begun earlier.
const SLOW_S: u64 = 25;

/// This unit's databag on the peer relation.
pub(super) fn for_peers(w: &World, tells_clients: bool) -> Option<(RelationId, Changes)> {
    // For the internal CA.
    let request = w.host.tls.request.as_ref().filter(|_| w.server_ca.is_internal());
    let request = (REQUEST.to_owned(), request.map(|own| own.request.clone()));
    let member = own_record(w).write(&w.own_record()).into_iter();
    let trust = ca_rotation::own(w).write().into_iter().chain(ca_rotation::clients_told(w, tells_clients));
    let own = member
        .chain([request])
        .chain(slow_restart(w))
        .chain(trust)
        .chain(server_ca_progress::record(w))
        .chain(port_trust::to_publish(w).iter().flat_map(|own| own.write()))
        .collect();
    Some((w.peers.relation.clone()?, changes(&w.peers.own, &own)))
}

/// Without this, a rolling restart of large databases would pause after each member until the next
/// `update-status`, and the others would report a restore until then although its fence or its hold is lifted.
pub(super) fn slow_restart(w: &World) -> Option<(String, Option<String>)> {
    let starts = [StepKind::RestartService, StepKind::MoveData];
    let was_slow = w.attempts.run_age_s >= SLOW_S && starts.into_iter().any(|step| w.attempts.done(step));
    // The others may have tried a new peer port just while the server was down.
    let was_missed = w.attempts.done(StepKind::RestartService) && w.own_record().next_peer_url.is_some();
    // The next member of a defragmentation window would wait for `update-status` too.
    let ends_turn = w.attempts.done(StepKind::Defragment) || no_space::has_progressed(w);
    let has_lifted = w.attempts.done(StepKind::LiftFence) || w.attempts.done(StepKind::LiftHold);
    let wakes = was_slow || was_missed || ends_turn || has_lifted;
    (wakes || is_back_after_boot(w)).then(|| (SLOW_RESTART.to_owned(), Some(w.now_s.to_string())))
}

/// The others advise removing a machine that is down, and no hook tells them of its return. Each boot is announced only
/// once, or two rebooted units would wake each other for ever.
fn is_back_after_boot(w: &World) -> bool {
    let Some(booted_s) = w.booted_s else { return false };
    let announced_s = w.peers.own.get(SLOW_RESTART).and_then(|value| value.parse::<u64>().ok());
    let serves = w.members().is_some() && w.own_voter().is_some_and(|own| w.is_healthy(own.member));
    serves && announced_s.is_none_or(|announced_s| announced_s < booted_s)
}

/// All that a departing unit publishes: its member, if nobody could join it otherwise; its recovery,
/// without which the members that it has replaced would serve again; and whether it is paused.
pub(super) fn while_leaving(w: &World) -> Option<(RelationId, Changes)> {
    let wanted = if owes_its_member(w) {
        own_record(w).write(&w.own_record())
    } else {
        let recovered = recoveries::recovered(&w.host).filter(|_| !w.had_another_owner());
        let recovered = recovered.map(|mark| (RECOVERY.to_owned(), Some(mark.to_string())));
        recovered.into_iter().chain([UnitRecord::write_paused(w.is_paused())]).collect()
    };
    Some((w.peers.relation.clone()?, changes(&w.peers.own, &wanted))).filter(|(_, news)| !news.is_empty())
}

/// Whether the remaining units cannot go on until this departing unit has published its member or its recovery.
pub(crate) fn owes_news(w: &World) -> bool {
    owes_its_member(w) || recovery_marks::is_unpublished(w)
}

/// The remaining units need this departing unit's member, and no databag leads them to the cluster.
fn owes_its_member(w: &World) -> bool {
    let is_news = w.own_voter().is_some_and(|own| w.own_record().member != Some(own.member));
    let is_current =
        |record: &UnitRecord| record.cluster.is_none_or(|it| !w.peers.cluster.replaced.contains(&it));
    let is_unknown = !w.peers.all().any(|peer| peer.record.client_url.is_some() && is_current(&peer.record));
    is_news
        && is_unknown
        && w.peers.relation.is_some()
        && w.host.member.restore.is_none()
        && leaving::is_needed(w)
}

/// Whether this unit's data is damaged or lost, and its databag does not say so yet, or not where its store ends.
pub(super) fn has_new_damage(w: &World) -> bool {
    let (wanted, published) = (own_record(w), w.own_record());
    (wanted.damage.is_some() && published.damage.is_none())
        || (wanted.is_data_lost && !published.is_data_lost)
        || (wanted.store_end.is_some() && wanted.store_end != published.store_end)
}

/// A unit publishes its member once it votes; a member that is briefly down is still a member.
fn own_record(w: &World) -> UnitRecord {
    let Some(status) = w.own_voter() else {
        let record = last_record(w);
        let record = UnitRecord {
            mark: recoveries::recovered(&w.host).or(record.mark.clone()),
            log: log_end(w, &record),
            inquiry: inquiry(w, &record),
            sees_quorum: false,
            sees_future_ca: clock::sees_future_ca(w),
            is_data_lost: loss::is_own(w) || is_set_back(w),
            is_paused: w.is_paused(),
            damage: healing::damage_of_voter(w),
            fails_startup_check: w.host.fails_startup_check(),
            divergence: w.published_finding(),
            upgraded_machine: w.host.server.upgraded_machine.clone(),
            inherited: w.inherited_relations(),
            refused_config: fallback::own_refusal(w).cloned(),
            refused_release: release::own_refusal(w),
            inherited_names: w.peers.inherited_names(&w.host),
            backups_began: backups::other_units::own_beginning(w),
            is_built_in_replaced: w.host.daemons.built_in.record.is_replaced,
            ..record
        };
        return UnitRecord { store_end: backups::other_units::own_end(w, &record), ..record };
    };
    let peer_url = ports::peer_url(w);
    let mut tried_peer_urls = new_peer_port::tried(w);
    tried_peer_urls.extend(new_peer_address::reached(w).into_iter().map(|url| (url, true)));
    UnitRecord {
        address: w.addresses.client.clone(),
        peer_move: new_peer_address::own_move(w, peer_url.as_deref()),
        peer_url,
        next_peer_url: new_peer_port::offered(w),
        tried_peer_urls,
        client_url: client_url(w),
        monitor_port: monitor::scraped_port(w),
        member: Some(status.member),
        cluster: Some(status.cluster),
        version: Some(status.version.clone()),
        quota: quota_restart::quota(w),
        defrag_limit_bytes: defragmentation::disk_limit_bytes(w, status.member),
        defragmented_full_s: w.host.member.no_space.defragmented_s,
        set_by_hand: ByHand::found(w).line(),
        serves_v2: w.etcd.v2_store != V2Store::Off,
        prepared_for: v2_cleanup::ready_for(w),
        mark: recovery_marks::of_voter(w),
        log: log_end(w, &w.own_record()),
        inquiry: inquiry(w, &w.own_record()),
        sees_quorum: sees_quorum(w),
        sees_future_ca: clock::sees_future_ca(w),
        is_data_lost: false,
        is_paused: false,
        damage: None,
        fails_startup_check: false,
        divergence: w.published_finding(),
        upgraded_machine: None,
        removed: history::removed(w).unwrap_or_else(|| w.own_record().removed),
        reached_at: reached_at(w),
        zone: w.zone.clone(),
        refused_config: fallback::own_refusal(w).cloned(),
        refused_release: release::own_refusal(w),
        inherited: w.inherited_relations(),
        inherited_names: w.peers.inherited_names(&w.host),
        backups_began: backups::other_units::own_beginning(w),
        created_backup: w.own_record().created_backup,
        store_end: None,
        is_built_in_replaced: w.host.daemons.built_in.record.is_replaced,
    }
}

/// What this unit has published, and its member even if Juju has discarded the hook in which it began to
/// vote: without a quorum it may have the last copy of the data.
fn last_record(w: &World) -> UnitRecord {
    let (record, voter) = (w.own_record(), ownership::voter(w));
    UnitRecord {
        member: record.member.or(voter.map(|own| own.member)),
        cluster: record.cluster.or(voter.map(|own| own.cluster)),
        ..record
    }
}

/// Such data must not be taken for the best survivor's, however long its log has grown since.
fn is_set_back(w: &World) -> bool {
    history::why_set_back(w, &w.host).is_some()
}

/// Where a member's log ends, for whoever has to choose among survivors. If it cannot be read now, the
/// published value stays.
fn log_end(w: &World, before: &UnitRecord) -> Option<LogEnd> {
    let has_voted = w.own_status().is_some() || before.was_member();
    if w.members().is_some() || w.host.disk.data != Data::Present || !has_voted || is_set_back(w) {
        return None;
    }
    match &w.host.member.log_end {
        Reading::Known(end) => Some(*end),
        Reading::Unknown(_) => before.log,
    }
}

/// A unit without a quorum may just be cut off from the others, and must then not become a cluster of its
/// own.
fn sees_quorum(w: &World) -> bool {
    w.members().is_some() && w.peers.all().any(|peer| peer.record.log.is_some())
}

/// The last inquiry that this unit has seen, while it publishes anything that answers it. A log that was
/// reported before that may have grown since, if there was a quorum for a while.
fn inquiry(w: &World, before: &UnitRecord) -> Option<u64> {
    let answers = sees_quorum(w) || log_end(w, before).is_some();
    last_inquiry(w).max(before.inquiry).filter(|_| answers)
}

fn last_inquiry(w: &World) -> Option<u64> {
    w.peers.all().filter_map(|peer| peer.record.inquiry).max()
}

/// The number of this unit's inquiry: the open one, or one that nobody has answered yet.
pub fn own_inquiry(w: &World) -> u64 {
    w.own_record().inquiry.unwrap_or_else(|| last_inquiry(w).unwrap_or(0).saturating_add(1))
}

/// What the leader writes for all units.
pub(super) fn application(w: &World, token: &str, mut wanted: Changes) -> Option<(RelationId, Changes)> {
    let relation = w.peers.relation.clone().filter(|_| w.leads())?;
    wanted.extend(cluster_record(w, token)?.write());
    wanted.extend(application_status::record(w));
    let changes = changes(&w.peers.application, &wanted);
    (!changes.is_empty()).then_some((relation, changes))
}

/// The leader names the unit that starts the cluster, before anything is started, and records that it was
/// started.
fn cluster_record(w: &World, token: &str) -> Option<ClusterRecord> {
    let agreed = &w.peers.cluster;
    if let Some(cluster) = started_cluster(w) {
        let journal = w.host.member.restore.as_ref();
        let restored = journal.map(|journal| journal.token.clone());
        return Some(ClusterRecord {
            recipients: backups::encryption::recipients(w),
            cluster: Some(cluster),
            replaced: restoring::replaced(w, cluster),
            revision_ceiling: revision::ceiling(w),
            mark: recovery_marks::agreed(w),
            rollout: upgrade_window::rollout(w).or_else(|| agreed.rollout.clone()),
            token: restored.or_else(|| agreed.token.clone()),
            ..agreed.clone()
        });
    }
    // No unit was named yet, or the named unit is gone.
    let is_open = agreed.bootstrap_unit.as_ref().is_none_or(|unit| !w.peers.may_exist(unit));
    (is_open && !w.was_started() && w.host.member.restore.is_none()).then(|| ClusterRecord {
        token: Some(token.to_owned()),
        bootstrap_unit: Some(w.unit.clone()),
        is_protected_by_default: true,
        ..ClusterRecord::default()
    })
}

/// Once written it stays, whoever is leader, until a restore replaces the cluster.
fn started_cluster(w: &World) -> Option<ClusterId> {
    let agreed = restoring::cluster(w);
    if agreed.is_some() || w.host.member.restore.is_some() {
        return agreed;
    }
    let own = w.own_voter().map(|own| own.cluster);
    own.or_else(|| w.peers.all().find_map(|peer| peer.record.cluster))
}

pub(super) fn settings(w: &World) -> Option<Changes> {
    w.own_voter().filter(|_| w.juju.version.has_leader_settings() && w.leads())?;
    let urls = peer_urls(w.members()?.iter().filter(|member| member.is_started() && !member.learner));
    let (token, timer) =
        (w.peers.cluster.token.as_ref()?, w.host.software.snapd.options.get(snapd_options::TIMER));
    Some(changes(&w.peers.settings, &leader_settings(token, &client_url(w)?, &urls, timer)))
}
