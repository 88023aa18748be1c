//! `health`: how every member answers when asked directly, and whether there is a quorum.

mod performance;
mod unit_status;

use std::time::Duration;

use anyhow::{Result, bail};
use etcd_charm_ports::etcd::{self, Member, MemberId};
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_ports::{clock, host};
use etcd_charm_rules::decide::access::expiry;
use etcd_charm_rules::decide::disasters::manual_restore;
use etcd_charm_rules::decide::reports::{checkup, status, warnings};
use etcd_charm_rules::decide::server::defragmentation;
use etcd_charm_rules::relations::port_trust::Anchor;
use etcd_charm_rules::world::backups::BackupReport;
use etcd_charm_rules::world::{Etcd, Health, Membership, OwnServer, World};
use futures_util::future::join_all;

use super::call::Call;
use super::report::{Report, Results, grouped};
use super::{alarms, cluster};
use crate::observe::{self, Local};

/// Time for a member to catch up after a restart or a network cut, when it serves no reads either.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Only the `world` says which members are paused; there is none while Juju does not answer.
pub(super) async fn run(call: Call<'_>, world: Option<World>) -> Result<Report> {
    let tools = call.tools;
    let mut look = observe::local().await?;
    if let Membership::Unconfirmed { .. } = look.etcd.membership {
        tools.progress("no quorum is reachable; querying each member and waiting for an election").await;
    }
    let reads = reads(&look).await;
    if let Membership::Unconfirmed { .. } = look.etcd.membership {
        tokio::time::sleep(cluster::ELECTION).await;
        look = observe::local().await?;
    }
    weigh(&mut look.etcd, &reads);
    let mut report = report(&look, call.context.unit.application())
        .await
        .unwrap_or_else(|error| Report::ended(Results::new(), Err(error)));
    if let (Some(failure), Some(world)) = (&mut report.failure, &world)
        && let Some(unit) = paused_unit(world)
    {
        *failure += &format!("; {unit} is paused: {}", world.end_of_pause(unit));
    }
    let in_maintenance = world.as_ref().and_then(defragmentation::stopped_unit);
    if let (Some(failure), Some(unit)) = (&mut report.failure, in_maintenance) {
        *failure += &format!("; {unit} is down for maintenance");
    }
    if let Some(reason) = world.as_ref().and_then(manual_restore::status) {
        report.failure = Some(reason.to_string());
    }
    if let Some(world) = &world {
        report.results.extend(grouped("certificates", named_certificates(world)));
        report.results.extend(grouped("wal", wal(world)));
        report.results.extend(status::crash_advice(world).map(|advice| ("status.advice".to_owned(), advice)));
    }
    // Juju sorts the results by name, and shows the log before them.
    tools.progress(report.failure.as_deref().unwrap_or("the cluster is healthy")).await;
    for (_, warning) in report.results.iter().filter(|(key, _)| key.ends_with(".warning")) {
        tools.progress(&format!("warning: {warning}")).await;
    }
    let is_expected = world.as_ref().is_some_and(|world| lacks_only_paused(&look.etcd, world))
        || (in_maintenance.is_some() && look.etcd.has_no_alarms());
    let news = report.failure.as_deref().filter(|_| !is_expected);
    let stored = unit_status::update(news, call).await;
    if let (Ok(stored), Some(world)) = (&stored, &world)
        && report.failure.is_some()
    {
        let diagnosis = unit_status::diagnosis(stored, world);
        report.results.extend(diagnosis.map(|text| ("diagnosis".to_owned(), text)));
    }
    let warnings = world.as_ref().map(warnings::all).unwrap_or_default();
    report.results.extend(unit_status::results(stored, &warnings));
    Ok(report)
}

/// The results if etcd cannot be checked at all. A summary in `juju status` refers to this action in any state.
pub(super) async fn status_only(tools: &Tools) -> Results {
    unit_status::results(tools.status_get().await.map_err(Into::into), &[])
}

fn paused_unit(world: &World) -> Option<&UnitName> {
    if world.is_paused() { Some(&world.unit) } else { world.awaited_pause() }
}

/// Whether nothing is wrong but other units' pauses, which the status already shows.
fn lacks_only_paused(etcd: &Etcd, world: &World) -> bool {
    let Membership::Confirmed(members) = &etcd.membership else { return false };
    let mut sick = members.iter().filter(|member| etcd.health.get(&member.id) != Some(&Health::Healthy));
    world.awaited_pause().is_some()
        && etcd.has_no_alarms()
        && sick.all(|member| world.is_member_paused(member))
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

async fn report(look: &Local, application: &str) -> Result<Report> {
    let own_server = &look.etcd.own_server;
    // A joining member answers so few requests that the cluster seems to have no quorum.
    if let (OwnServer::Answering(_), Some(why)) = (own_server, cluster::why_silent(own_server)) {
        bail!("{why}");
    }
    let (members, without_quorum) = match &look.etcd.membership {
        Membership::Confirmed(members) => (members, None),
        Membership::Unconfirmed { cause, last_known } => (last_known, Some(cause)),
        Membership::NobodyToAsk => match cluster::why_silent(own_server) {
            Some(why) => bail!("{why}"),
            None => bail!("etcd on this unit responded without identifying a member; run the action again"),
        },
    };
    let health = |member: &Member| look.etcd.health.get(&member.id);
    let mut lines = Vec::from_iter(members.iter().map(|member| old_form(member, health(member))));
    let described = join_all(members.iter().map(|member| describe(member, health(member), look)));
    let (described, mut results) = tokio::join!(described, performance::results(look, application));
    results.extend(described.into_iter().flatten());
    if let Some(certificates) = &look.host.tls.certificates {
        let days = certificates.days_left(clock::now_s()).to_string();
        results.insert("certificates.days-left".to_owned(), days);
    }
    if !look.host.disk.kept.copies.is_empty() {
        results.insert("old-data.copies".to_owned(), look.host.disk.kept.paths());
        results.insert("old-data.mib".to_owned(), look.host.disk.kept.mib().to_string());
    }
    results.extend(offer(look).map(|advice| ("offered".to_owned(), advice)));
    results.extend(reduced_sandbox(look).map(|words| ("sandbox".to_owned(), words)));
    results.extend(grouped("exits", exits(look).await));
    results.extend(room(look));
    results.extend(grouped("backups", backups(look)));
    results.extend(grouped("access", access(look)));
    let alarms = alarms::told(&look.etcd.alarms);
    let is_sick = |member: &Member| look.etcd.health.get(&member.id) != Some(&Health::Healthy);
    let has_sick = members.iter().any(is_sick);
    // A sick member may be why the alarms cannot be listed.
    let is_explained = has_sick && look.etcd.alarms.known().is_none();
    let failure = if let Some(cause) = without_quorum {
        Some(format!(
            "the cluster has no quorum: {cause}; bring the missing members back online; after the next \
             update-status hook, juju status will show the cause and what to do"
        ))
    } else if look.etcd.divergence.is_some() {
        Some("the members' data has diverged; run the checkup action to find out what to do".to_owned())
    } else if !look.etcd.has_no_alarms() && !is_explained {
        Some(format!(
            "alarms: {alarms}; for NOSPACE, run the maintain action; for other alarms, see juju status"
        ))
    } else {
        look.host
            .why_not_stop()
            .or_else(|| has_sick.then(|| "a member is unhealthy; see the results".to_owned()))
    };
    lines.push(if failure.is_none() { "cluster is healthy" } else { "cluster is unhealthy" }.to_owned());
    results.insert("alarms".to_owned(), alarms);
    results.insert("output".to_owned(), lines.join("\n"));
    Ok(Report { results, failure })
}

/// When the named clients' certificates expire, and a warning about those that need renewal.
fn named_certificates(world: &World) -> Vec<(&'static str, String)> {
    let mut certificates = expiry::all(world);
    certificates.retain(|certificate| !expiry::is_abandoned(&certificate.validity, world.now_s));
    if certificates.is_empty() {
        return Vec::new();
    }
    let lines = Vec::from_iter(certificates.iter().map(|certificate| certificate.describe(world.now_s)));
    let mut all = vec![("clients", lines.join("\n"))];
    all.extend(checkup::client_certificates(world).map(|finding| ("warning", finding.to_string())));
    all
}

/// How often systemd has restarted this unit's server since it was last started on purpose.
async fn exits(look: &Local) -> Vec<(&'static str, String)> {
    let count = look.host.server.lifetime.restarts;
    if count == 0 {
        return Vec::new();
    }
    let last = observe::last_exit().await.map_or("unknown".to_owned(), |exit| exit.to_string());
    let mut all = vec![("count", count.to_string()), ("last", last)];
    all.extend(warnings::crashing(&look.host).map(|warning| ("warning", warning.to_string())));
    all
}

/// What is left on this unit's disks. A shortage does not fail the action, since the member still serves.
fn room(look: &Local) -> Results {
    let mut results = Results::new();
    for disk in look.host.disk.room.disks() {
        results.insert(format!("room.{}.free-mib", disk.role), (disk.free.bytes >> 20).to_string());
        if let Some(inodes) = disk.free_inodes() {
            results.insert(format!("room.{}.free-inodes", disk.role), inodes.to_string());
        }
    }
    if let Some(warning) = warnings::disk_filling(&look.host) {
        results.insert("room.warning".to_owned(), warning.to_string());
    }
    results
}

fn wal(world: &World) -> Vec<(&'static str, String)> {
    let mut all = vec![("mib", (world.host.disk.room.log_bytes >> 20).to_string())];
    all.extend(checkup::large_wal(world).map(|finding| ("warning", finding.to_string())));
    all
}

/// Their trouble does not fail the action, which is about the cluster.
fn backups(look: &Local) -> Vec<(&'static str, String)> {
    let Some(service) = &look.host.daemons.backups else {
        return vec![("state", format!("there are no backups: {}", super::backups::NO_STORE))];
    };
    let now_s = clock::now_s();
    let state =
        if service.is_well(now_s) { "ok" } else { "starting: the backup store is not yet confirmed to work" };
    let mut all = vec![("state", service.trouble(now_s).map_or(state.to_owned(), |it| it.to_string()))];
    all.extend(service.settings.as_ref().map(|settings| ("store", settings.location.to_string())));
    if let Some(BackupReport { last_backup, log, last_drill, .. }) = service.report.clone() {
        all.extend([("last-backup", last_backup), ("log", log), ("last-drill", last_drill)]);
    }
    all
}

/// Whom this unit's ports trust, and what `by_role` would cost or does.
fn access(look: &Local) -> impl Iterator<Item = (&'static str, String)> {
    let has_server_ca = |server_ca| look.host.tls.port_trust.admits(&server_ca);
    let own = if look.host.server.restart_due.is_some() {
        "own authority, after the pending restart"
    } else {
        "own authority"
    };
    let trusts = |server_ca| {
        if has_server_ca(server_ca) { "own authority and the server CA" } else { own }
    };
    let advice =
        "anyone with a certificate from the server CA can connect; set client_authority=own to prevent that";
    let leaks = look.etcd.versions.values().any(etcd::leaks_prefixes);
    let leak = if leaks {
        "; on this version of etcd, a client restricted to key prefixes can still watch other keys"
    } else {
        ""
    };
    let all = [
        ("peer-port", Some(trusts(Anchor::ServerCaForMembers).to_owned())),
        ("client-port", Some(trusts(Anchor::ServerCaForClients).to_owned())),
        ("advice", has_server_ca(Anchor::ServerCaForClients).then(|| advice.to_owned())),
        (
            "by-role",
            Some(format!(
                "with client_access=by_role, clients of the JSON gateway, such as Patroni, must log in with \
                 a password{leak}"
            )),
        ),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key, value?)))
}

/// What was newer than the installed snap at the last daily check.
fn offer(look: &Local) -> Option<String> {
    let snap = look.host.installed_snap().filter(|_| look.host.software.releases.current.is_none())?;
    look.host.software.store_check.as_ref()?.advice(snap)
}

/// Only a release has a sandbox of the charm's.
fn reduced_sandbox(look: &Local) -> Option<String> {
    look.host.software.releases.current.as_ref()?;
    match host::sandbox::left_out(&host::release_service()) {
        Ok(names) if names.is_empty() => None,
        Ok(names) => {
            Some(format!("reduced, because this unit's machine does not support {}", names.join(", ")))
        }
        Err(error) => Some(format!("unknown: {error:#}")),
    }
}

/// The line that scripts know from `etcdctl cluster-health`.
fn old_form(member: &Member, health: Option<&Health>) -> String {
    let url = member.client_urls.first().map_or("no client URL", String::as_str);
    match health.map(Health::problem) {
        Some(None) => format!("member {} is healthy: got healthy result from {url}", member.id),
        Some(Some(why)) => format!("member {} is unhealthy: {url} {why}", member.id),
        None => format!("member {} is unhealthy: it was not checked", member.id),
    }
}

async fn describe(member: &Member, health: Option<&Health>, look: &Local) -> Results {
    let name = cluster::name(member);
    let mut results = Results::new();
    let mut put = |key: &str, value: String| {
        results.insert(format!("members.{name}.{key}"), value);
    };
    put("id", member.id.to_string());
    put("peer-urls", member.peer_urls.join(","));
    put("client-urls", member.client_urls.join(","));
    put("learner", member.learner.to_string());
    let answer = health.map_or("not checked", |health| health.problem().unwrap_or("healthy"));
    put("health", answer.to_owned());
    if let Some(status) = observe::status_of(member, &look.host).await {
        if let Some(concern) = etcd::concern(&status.version, clock::now_s()) {
            put("advice", concern);
        }
        put("version", status.version.to_string());
        if let Some(minor) = status.downgrade_to {
            put("prepared-for-downgrade-to", minor.to_string());
        }
        put("db-size-bytes", status.db_size_bytes.to_string());
        put("raft-leader", (status.raft_leader == Some(member.id)).to_string());
        put("raft-index", status.raft_index.to_string());
    }
    results
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::decide::rig::worlds::{member, settled, three};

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

    #[test]
    fn a_pause_excuses_only_the_paused_member() {
        let down = Health::Unhealthy("unreachable".into());
        let mut w = settled(0, &three());
        w.etcd.health.insert(member(1, false).id, down.clone());
        assert!(!lacks_only_paused(&w.etcd, &w));
        w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.is_paused = true;
        assert!(lacks_only_paused(&w.etcd, &w));
        w.etcd.health.insert(member(2, false).id, down);
        assert!(!lacks_only_paused(&w.etcd, &w));
    }

    #[tokio::test]
    async fn a_joining_member_does_not_report_a_lost_quorum() {
        let w = settled(1, &[member(0, false), member(1, true)]);
        let mut look = Local { host: w.host, etcd: w.etcd };
        look.etcd.membership = Membership::Unconfirmed { cause: String::new(), last_known: vec![] };
        let told = report(&look, "etcd").await.unwrap_err().to_string();
        assert_eq!(told, "this unit's member is still joining; run the action on another unit");
        look.etcd = settled(0, &three()).etcd;
        look.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: vec![] };
        assert!(
            report(&look, "etcd")
                .await
                .unwrap()
                .failure
                .unwrap()
                .starts_with("the cluster has no quorum: timed out")
        );
    }
}
