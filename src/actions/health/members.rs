//! The members in the output of the `health` action: a table for people, and results for scripts.

use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{self, Member, MemberStatus};
use etcd_charm_ports::host::disk::human;
use etcd_charm_rules::world::naming::unit_or_name;
use etcd_charm_rules::world::{Health, World};
use futures_util::future::join_all;

use crate::actions::cluster;
use crate::actions::report::{Results, grouped};
use crate::observe::Local;

const HEADINGS: [&str; 7] = ["Unit", "State", "Raft role", "Version", "In use", "On disk", "Quota used"];
const UNKNOWN: &str = "-";

/// What one member has answered.
pub(super) struct Answer<'a> {
    member: &'a Member,
    health: Option<&'a Health>,
    status: Option<MemberStatus>,
    /// An alarm is raised or the data has diverged, so a member that responds may still not be healthy.
    has_data_trouble: bool,
}

/// Asks all members for their status, at the same time.
pub(super) async fn ask(look: &Local) -> Vec<Answer<'_>> {
    let has_alarm = look.etcd.alarms.known().is_some_and(|alarms| !alarms.is_empty());
    let has_data_trouble = has_alarm || look.etcd.divergence.is_some();
    let asked = look.etcd.membership.last_known().iter().map(|member| async move {
        let status = look.status_of(member).await;
        Answer { member, health: look.etcd.health.get(&member.id), status, has_data_trouble }
    });
    join_all(asked).await
}

/// One aligned line for each member, in order of unit number. Only this unit's quota is known.
pub(super) fn table(answers: &[Answer<'_>], look: &Local, world: Option<&World>) -> Vec<String> {
    if answers.is_empty() {
        return Vec::new();
    }
    let quota = look.host.valid_config().map(|config| etcd::quota_bytes(config.quota_backend_bytes));
    let mut rows = Vec::from_iter(answers.iter().map(|answer| answer.row(quota, world)));
    rows.sort_by_key(|[unit, ..]| (unit.len(), unit.clone()));
    rows.insert(0, HEADINGS.map(str::to_owned));
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let line = |row: &[String; HEADINGS.len()]| {
        let cells = row.iter().enumerate().map(|(column, cell)| format!("{cell:0$}", width(column)));
        Vec::from_iter(cells).join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

impl Answer<'_> {
    fn row(&self, quota: Option<u64>, world: Option<&World>) -> [String; HEADINGS.len()] {
        let status = self.status.as_ref();
        let on_disk = status.map(|status| status.db_size_bytes.unsigned_abs());
        let share = |(bytes, quota): (u64, u64)| {
            format!("{}% of {}", bytes.saturating_mul(100) / quota, human(quota))
        };
        let cells = [
            Some(world.map_or_else(|| cluster::name(self.member), |world| unit_or_name(world, self.member))),
            Some(self.state(world).to_owned()),
            self.role().map(str::to_owned),
            status.map(|status| status.version.to_string()),
            status.map(|status| human(status.db_in_use_bytes.unsigned_abs())),
            on_disk.map(human),
            on_disk.zip(quota).map(share),
        ];
        cells.map(|cell| cell.unwrap_or_else(|| UNKNOWN.to_owned()))
    }

    fn state(&self, world: Option<&World>) -> &str {
        let is_paused = |w: &World| {
            w.is_member_paused(self.member) || (w.is_paused() && self.member.name == w.member_name())
        };
        match self.health {
            None => "not checked",
            Some(Health::Healthy) if self.has_data_trouble => "responding",
            Some(Health::Healthy) => "healthy",
            Some(_) if world.is_some_and(|w| w.restarting_unit(self.member).is_some()) => "restarting",
            Some(Health::Lagging) => "lagging",
            Some(Health::Unhealthy(_)) if world.is_some_and(is_paused) => "paused",
            Some(Health::Unhealthy(why)) => why,
        }
    }

    fn role(&self) -> Option<&'static str> {
        if self.member.learner {
            return Some("learner");
        }
        let leader = self.status.as_ref()?.raft_leader?;
        Some(if leader == self.member.id { "leader" } else { "follower" })
    }

    /// The line that scripts know from `etcdctl cluster-health`.
    pub fn old_form(&self) -> String {
        let Answer { member, health, .. } = self;
        let url = member.client_urls.first().map_or("no client URL", String::as_str);
        match health.map(Health::problem) {
            Some(None) => format!("member {} is healthy: got healthy result from {url}", member.id),
            Some(Some(why)) => format!("member {} is unhealthy: {url} {why}", member.id),
            None => format!("member {} is unhealthy: it was not checked", member.id),
        }
    }

    pub fn results(&self) -> Results {
        let Answer { member, health, status, .. } = self;
        let answer = health.map_or("not checked", |health| health.problem().unwrap_or("healthy"));
        let mut all = vec![
            ("id", member.id.to_string()),
            ("peer-urls", member.peer_urls.join(",")),
            ("client-urls", member.client_urls.join(",")),
            ("learner", member.learner.to_string()),
            ("health", answer.to_owned()),
        ];
        if let Some(status) = status {
            all.extend(etcd::concern(&status.version, clock::now_s()).map(|concern| ("advice", concern)));
            all.extend(status.downgrade_to.map(|minor| ("prepared-for-downgrade-to", minor.to_string())));
            all.extend([
                ("version", status.version.to_string()),
                ("db-size-bytes", status.db_size_bytes.to_string()),
                ("raft-leader", (status.raft_leader == Some(member.id)).to_string()),
                ("raft-index", status.raft_index.to_string()),
            ]);
        }
        grouped(&format!("members.{}", cluster::name(member)), all)
    }
}
