//! Why a member is slow: how long its disk syncs take now, and what its metrics have recorded since it started. A slow
//! member looks healthy in every other way, until the quorum needs it or it becomes the raft leader.

use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{Client, Member, ServerMetrics, SyncTime};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::{clock, times};
use etcd_charm_rules::world::limits::SLOW_SYNC_MS;
use etcd_charm_rules::world::{Host, Membership};
use futures_util::future::join_all;

use super::section::{Concern, Section};
use crate::actions::cluster;
use crate::actions::report::grouped;
use crate::observe::Local;

/// How long to wait for a member's first sync.
const PATIENCE: Duration = Duration::from_secs(10);
/// Fewer leader changes get no warning, because restarts and defragmentations cause a few.
const LEADER_CHANGES_MIN: u64 = 8;
/// Fewer slow syncs get no warning.
const SLOW_SYNCS_MIN: u64 = 3;

/// What was measured on one member.
struct Measured {
    name: String,
    /// `None` for a learner, and without a quorum, when there is nothing to sync.
    sync: Option<Result<SyncTime>>,
    metrics: Result<ServerMetrics>,
    now_s: u64,
    /// The member's unit, if its name shows that.
    unit: Option<String>,
    /// The member is the raft leader, and another could take over.
    leads_others: bool,
}

/// Measures all members that respond, at the same time.
pub(super) async fn measure(look: &Local, own_unit: &UnitName) -> Section {
    let members = look.etcd.membership.last_known();
    let responding = members.iter().filter(|member| look.etcd.versions.contains_key(&member.id));
    let all = join_all(responding.map(|member| Measured::of(member, look, own_unit))).await;
    all.iter().map(Measured::section).fold(Section::default(), Section::join)
}

fn connect(member: &Member, host: &Host) -> Result<Client> {
    let url = member.client_urls.first().context("the member has no client URL")?;
    let credentials = host.client_credentials().context(cluster::NO_CERTIFICATES)?;
    Ok(Client::connect(url, &credentials)?)
}

async fn sync_time(member: &Member, host: &Host) -> Result<SyncTime> {
    let client = connect(member, host)?;
    client.status().await?.raft_leader.context("the member sees no raft leader")?;
    client.sync_time(PATIENCE).await
}

fn milliseconds(sync: &SyncTime) -> String {
    match sync {
        SyncTime::Mean(time) => format!("{:.1}", time.as_secs_f64() * 1000.0),
        SyncTime::NoneWithin(time) => format!("over {}", time.as_millis()),
    }
}

impl Measured {
    async fn of(member: &Member, look: &Local, own_unit: &UnitName) -> Measured {
        let can_sync = !member.learner && matches!(look.etcd.membership, Membership::Confirmed(_));
        let (sync, metrics) = tokio::join!(
            async { if can_sync { Some(sync_time(member, &look.host).await) } else { None } },
            async { connect(member, &look.host)?.server_metrics().await },
        );
        let voters = look.etcd.membership.last_known().iter().filter(|member| !member.learner);
        let leads_others = look.etcd.raft_leader == Some(member.id) && voters.count() > 1;
        let unit = own_unit.sibling_with_member(&member.name).map(|unit| unit.to_string());
        Measured { name: cluster::name(member), sync, metrics, now_s: clock::now_s(), unit, leads_others }
    }

    fn section(&self) -> Section {
        let mut all = match &self.metrics {
            Ok(metrics) => vec![
                ("uptime", times::lasting(self.now_s.saturating_sub(metrics.started_s))),
                ("leader-changes", metrics.leader_changes.to_string()),
                ("slow-syncs", metrics.slow_syncs.to_string()),
                ("memory-mib", (metrics.memory_bytes >> 20).to_string()),
                ("watchers", metrics.watchers.to_string()),
            ],
            Err(error) => vec![("metrics", format!("unknown: {error:#}"))],
        };
        match &self.sync {
            Some(Ok(sync)) => all.push(("sync-ms", milliseconds(sync))),
            Some(Err(error)) => all.push(("sync-ms", format!("unknown: {error:#}"))),
            None => {}
        }
        let group = format!("members.{}", self.name);
        Section::of(grouped(&group, all)).warn(&group, self.warning().map(Concern::Measured))
    }

    fn subject(&self) -> &str {
        self.unit.as_ref().unwrap_or(&self.name)
    }

    /// A slow disk comes first, because it causes elections.
    fn warning(&self) -> Option<String> {
        let Some(problem) = self.slow_disk().or_else(|| self.stalling_disk()) else {
            return self.frequent_elections();
        };
        let mut warning = format!("{} {problem}: check its disk", self.subject());
        if let Some(unit) = self.unit.as_ref().filter(|_| self.leads_others) {
            warning += &format!(
                "; it is the raft leader, which slows down all writes; to move the leadership: juju run {unit} \
                 restart --wait=10m"
            );
        }
        Some(warning)
    }

    fn slow_disk(&self) -> Option<String> {
        let sync = self.sync.as_ref()?.as_ref().ok()?;
        let (SyncTime::Mean(time) | SyncTime::NoneWithin(time)) = sync;
        let problem =
            format!("takes {} ms to sync to disk, but etcd recommends under 10 ms", milliseconds(sync));
        (time.as_millis() >= SLOW_SYNC_MS).then_some(problem)
    }

    fn stalling_disk(&self) -> Option<String> {
        let rate = self.high_rate(self.metrics.as_ref().ok()?.slow_syncs, SLOW_SYNCS_MIN)?;
        Some(format!("has taken more than a second to sync to disk {rate}"))
    }

    fn frequent_elections(&self) -> Option<String> {
        let rate = self.high_rate(self.metrics.as_ref().ok()?.leader_changes, LEADER_CHANGES_MIN)?;
        Some(format!(
            "{} has seen the raft leader change {rate}: check the members' disks, CPU load and network",
            self.subject()
        ))
    }

    /// Such as `9 times in 5 min`, if the count has reached `minimum` and is more than one for each hour of uptime.
    fn high_rate(&self, count: u64, minimum: u64) -> Option<String> {
        let uptime_s = self.now_s.saturating_sub(self.metrics.as_ref().ok()?.started_s);
        let is_high = count >= minimum && count > uptime_s / 3600;
        is_high.then(|| format!("{count} times in {}", times::lasting(uptime_s)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A follower that started ten minutes ago.
    fn follower(metrics: ServerMetrics) -> Measured {
        Measured {
            name: "etcd1".into(),
            sync: None,
            metrics: Ok(metrics),
            now_s: 600,
            unit: Some("etcd/1".into()),
            leads_others: false,
        }
    }

    #[test]
    fn only_a_member_that_is_known_to_be_slow_gets_a_warning() {
        let warning = |sync| Measured { sync: Some(sync), ..follower(ServerMetrics::default()) }.warning();
        assert_eq!(warning(Ok(SyncTime::Mean(Duration::from_millis(99)))), None);
        assert_eq!(warning(Err(anyhow::anyhow!("timed out"))), None);
        let slow = warning(Ok(SyncTime::Mean(Duration::from_millis(200)))).unwrap();
        assert_eq!(
            slow,
            "etcd/1 takes 200.0 ms to sync to disk, but etcd recommends under 10 ms: check its disk"
        );
        assert!(warning(Ok(SyncTime::NoneWithin(PATIENCE))).unwrap().contains(" over 10000 ms "));
    }

    #[test]
    fn elections_get_a_warning_only_if_they_are_frequent() {
        let after = |leader_changes| follower(ServerMetrics { leader_changes, ..ServerMetrics::default() });
        assert_eq!(after(7).warning(), None);
        assert!(
            after(8).section().results["members.etcd1.warning"].contains("leader change 8 times in 10 min")
        );
        assert_eq!(Measured { now_s: times::DAY_S, ..after(8) }.warning(), None);
    }

    #[test]
    fn a_raft_leader_whose_disk_stalls_is_told_how_to_step_down() {
        let mut member = follower(ServerMetrics { slow_syncs: 3, ..ServerMetrics::default() });
        assert!(member.warning().unwrap().ends_with("3 times in 10 min: check its disk"));
        member.leads_others = true;
        assert!(member.warning().unwrap().ends_with("juju run etcd/1 restart --wait=10m"));
    }
}
