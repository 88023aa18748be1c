//! Maintenance of one server and of the cluster: status, alarms, raft leadership, compaction, space.

use std::time::Duration;

use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, CompactionOptions, DowngradeOptions, StatusResponse,
};

use super::Result;
use super::client::Client;
use super::error::Error;
use super::member::{Alarm, AlarmKind, ClusterId, MemberId, MemberStatus};
use super::version::{Minor, Version};

/// Written and deleted by [`Client::save_index`].
const INDEX: &[u8] = b"etcd-charm/index";

/// A downgrade by one minor version, which etcd has supported since 3.6.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Downgrade {
    /// Only ask whether it is possible.
    Check(Minor),
    /// Prepare all members: from now on they write only what that version can read.
    Prepare(Minor),
    /// Keep the current version.
    Cancel,
}

fn minor(text: &str) -> Option<Minor> {
    text.parse().ok().map(|version: Version| version.minor_version())
}

/// The version for which the cluster has agreed to prepare.
fn downgrade_target(answer: &StatusResponse) -> Option<Minor> {
    minor(answer.downgrade_info().filter(|info| info.enabled())?.target_version())
}

/// The version for which this member's data is prepared. That takes some seconds after the cluster has agreed
/// on it.
fn downgrade_to(answer: &StatusResponse) -> Option<Minor> {
    downgrade_target(answer).filter(|target| minor(answer.storage_version()) == Some(*target))
}

/// Time limit for something that takes longer the larger the database is: 1 min plus 1 s for every 4 MiB,
/// which even a slow disk manages.
pub fn patience(db_size_bytes: impl TryInto<u64>) -> Duration {
    Duration::from_secs(60 + db_size_bytes.try_into().unwrap_or(0) / (4 << 20))
}

impl MemberStatus {
    /// Whether it is the raft leader, and can be asked to transfer that.
    pub fn can_hand_over(&self) -> bool {
        self.raft_leader == Some(self.member) && self.version.can_move_leader()
    }

    /// Whether a defragmentation is worth its pause: the file has 100 MiB or more, of which 45% are unused. These
    /// are OpenShift's thresholds.
    pub fn is_fragmented(&self) -> bool {
        self.db_size_bytes >= 100 << 20 && self.db_in_use_bytes <= self.db_size_bytes / 100 * 55
    }
}

impl Client {
    /// This server's own status. Purely local: it is answered without quorum, and by learners.
    pub async fn status(&self) -> Result<MemberStatus> {
        let call = "status";
        let answer = self.call(call, async |mut client| client.status().await).await?;
        let unreadable =
            |what: String| Error::Other { call, code: "answer".to_owned(), message: what, passing: false };
        let header = answer.header().ok_or_else(|| unreadable("the response has no header".to_owned()))?;
        Ok(MemberStatus {
            member: MemberId(header.member_id()),
            cluster: ClusterId(header.cluster_id()),
            version: answer.version().parse().map_err(|error| unreadable(format!("{error}")))?,
            db_size_bytes: answer.db_size(),
            db_in_use_bytes: answer.raft_used_db_size(),
            raft_leader: Some(answer.leader()).filter(|id| *id != 0).map(MemberId),
            raft_index: answer.raft_index(),
            raft_applied_index: answer.raft_applied_index(),
            raft_term: answer.raft_term(),
            learner: answer.is_learner(),
            errors: answer.errors().to_vec(),
            revision: header.revision(),
            downgrade_to: downgrade_to(&answer),
        })
    }

    /// The version for which the cluster has agreed to prepare. Until it is downgraded or the downgrade is cancelled,
    /// etcd accepts no other request to prepare, not even the same one.
    pub async fn downgrade_target(&self) -> Result<Option<Minor>> {
        let answer = self.call("status", async |mut client| client.status().await).await?;
        Ok(downgrade_target(&answer))
    }

    /// Transfers raft leadership from this member to another voter.
    pub async fn move_leader(&self, to: MemberId) -> Result<()> {
        self.call("move leader", async |mut client| client.move_leader(to.0).await).await.map(drop)
    }

    /// Makes every member's database record how much of the log it contains: up to 3.4 it does so only when a
    /// key is written. Later versions apply the rest of the log again at their first start. If members were
    /// added there, 3.5.26 and later record all but the first of them as removed, and 3.6 ejects them. This
    /// server has recorded it when this returns.
    pub async fn save_index(&self) -> Result<()> {
        self.put(INDEX, b"").await?;
        self.delete(INDEX).await.map(drop)
    }

    /// Applies to the whole cluster. Needs a quorum.
    pub async fn downgrade(&self, what: Downgrade) -> Result<()> {
        let options = match what {
            Downgrade::Check(to) => DowngradeOptions::Validate(to.to_string()),
            Downgrade::Prepare(to) => DowngradeOptions::Enable(to.to_string()),
            Downgrade::Cancel => DowngradeOptions::Cancel,
        };
        self.call("downgrade", async |client| client.maintenance_client().downgrade(options).await).await?;
        Ok(())
    }

    /// The alarms of the whole cluster, in a fixed order. Needs a quorum.
    pub async fn alarms(&self) -> Result<Vec<Alarm>> {
        let get = async |mut client: etcd_client::Client| {
            client.alarm(AlarmAction::Get, AlarmType::None, None).await
        };
        let answer = self.call("alarm list", get).await?;
        let kind = |alarm| match alarm {
            AlarmType::Nospace => Some(AlarmKind::NoSpace),
            AlarmType::Corrupt => Some(AlarmKind::Corrupt),
            AlarmType::None => None,
        };
        let member = |id: u64| Some(id).filter(|id| *id != 0).map(MemberId);
        let raised = answer.alarms().iter();
        let mut alarms: Vec<Alarm> = raised
            .filter_map(|alarm| Some(Alarm { member: member(alarm.member_id()), kind: kind(alarm.alarm())? }))
            .collect();
        alarms.sort();
        Ok(alarms)
    }

    /// Raises an alarm. When this returns, a quorum has it in its log.
    pub async fn raise(&self, alarm: &Alarm) -> Result<()> {
        self.change_alarm("alarm raise", AlarmAction::Activate, alarm).await
    }

    /// Disarms one alarm. A full database raises it again at the next write unless space was freed before.
    pub async fn disarm(&self, alarm: &Alarm) -> Result<()> {
        self.change_alarm("alarm disarm", AlarmAction::Deactivate, alarm).await
    }

    /// Disarms these alarms in order to resume writes, and then writes a key. etcd 3.4 can otherwise replay its log from
    /// the middle of an alarm if it restarts before a client's write, and apply the writes that the alarm had rejected.
    pub async fn disarm_all(&self, alarms: &[Alarm]) -> Result<()> {
        if alarms.is_empty() {
            return Ok(());
        }
        for alarm in alarms {
            self.disarm(alarm).await?;
        }
        // Another alarm or a full database rejects this write, and the alarms are disarmed all the same.
        if let Err(error) = self.save_index().await {
            tracing::warn!(%error, "could not write a key after disarming alarms");
        }
        Ok(())
    }

    async fn change_alarm(&self, call: &'static str, action: AlarmAction, alarm: &Alarm) -> Result<()> {
        let kind = match alarm.kind {
            AlarmKind::NoSpace => AlarmType::Nospace,
            AlarmKind::Corrupt => AlarmType::Corrupt,
        };
        let mut options = AlarmOptions::new();
        options.with_member(alarm.member.map_or(0, |id| id.0));
        self.call(call, async |mut client| client.alarm(action, kind, Some(options)).await).await.map(drop)
    }

    /// Whether Kubernetes compacts this database. Its API servers take turns through one key.
    pub async fn is_compacted_by_kubernetes(&self) -> Result<bool> {
        self.has_key("compact_rev_key").await
    }

    /// Drops the history before `revision` on all members. `physical`: waits until this member has freed the
    /// space inside its file. Returns no space to the disk; see [`defragment`](Client::defragment).
    pub async fn compact(&self, revision: i64, physical: bool) -> Result<()> {
        let options = physical.then(|| CompactionOptions::new().with_physical());
        self.call("compact", async |mut client| client.compact(revision, options).await).await.map(drop)
    }

    /// Rewrites this member's database file without unused space. The member serves nothing meanwhile:
    /// seconds per GiB. Never while a member is catching up: that could corrupt data before 3.4.38, 3.5.23
    /// and 3.6.5. After `timeout` the server continues.
    pub async fn defragment(&self, timeout: Duration) -> Result<()> {
        let client = self.clone().with_timeout(timeout);
        client.call("defragment", async |mut client| client.defragment().await).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_grow_with_the_database() {
        assert_eq!(patience(0), Duration::from_secs(60));
        assert_eq!(patience(-1), Duration::from_secs(60));
        assert_eq!(patience(8_u64 << 30), Duration::from_secs(60 + 2048));
    }
}
