//! Compares the data of all voters at one revision, and keeps the finding in etcd. A difference counts only if two
//! rounds in a row find the same one.

mod database_hashes;

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_ports::etcd::{self, Client, ClusterId, Member, MemberId, MemberStatus};
use etcd_charm_rules::world::comparison::{
    Answer, Comparison, Contents, Divergence, RECORD_KEY, Record, Verdict,
};
use futures_util::future::join_all;

use self::database_hashes::Hashes;

const ROUNDS_MAX: usize = 4;
/// Between two rounds, so that a compaction can reach every member.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a member that lags gets to catch up.
const CATCHING_UP: Duration = Duration::from_secs(10);

/// This unit's member has data that a majority has found wrong.
#[derive(Debug, thiserror::Error)]
#[error(
    "this member's data differs from the majority's, so it is not used for backups; run the replace-data \
     action"
)]
pub struct OddMember;

/// Compares the voters of this client's cluster, and records the result.
pub async fn run(client: &Client) -> Result<Comparison> {
    scan(&Cluster::of(client).await?, PageCache::Unknown).await
}

/// Like [`run`], but returns `None` without blocking any member if the voters' databases prove to be identical. Nothing
/// is then recorded.
pub async fn run_unless_identical(client: &Client) -> Result<Option<Comparison>> {
    let cluster = Cluster::of(client).await?;
    let cache = match database_hashes::compare(&cluster).await {
        Ok(Hashes::Equal) => return Ok(None),
        Ok(Hashes::Different) => PageCache::Loaded,
        Err(error) => {
            tracing::debug!(error = %format!("{error:#}"), "cannot compare the members without a scan");
            PageCache::Unknown
        }
    };
    scan(&cluster, cache).await.map(Some)
}

/// The cluster whose voters are compared.
struct Cluster {
    id: ClusterId,
    /// This client accepts responses only from that cluster.
    client: Client,
    voters: Vec<Member>,
}

impl Cluster {
    async fn of(client: &Client) -> Result<Cluster> {
        client.confirm_quorum().await?;
        let id = client.status().await?.cluster;
        let client = client.clone().of_cluster(Some(id));
        let mut voters = client.members().await?;
        voters.retain(|member| !member.learner);
        Ok(Cluster { id, client, voters })
    }
}

/// Whether the voters' databases are in their page caches. A scan blocks a member for much longer if they are not.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PageCache {
    /// Every voter has just read its whole database.
    Loaded,
    Unknown,
}

async fn scan(cluster: &Cluster, mut cache: PageCache) -> Result<Comparison> {
    let Cluster { id, client, voters } = cluster;
    let mut before = None;
    for _ in 0..ROUNDS_MAX {
        let comparison = round(client, voters, cache).await;
        cache = PageCache::Unknown;
        let verdict = comparison.verdict();
        let is_repeated = matches!((&before, &verdict), (Some(Verdict::Unknown(_)), Verdict::Unknown(_)))
            || before.as_ref() == Some(&verdict);
        if verdict == Verdict::Same || is_repeated {
            match record(client, *id, voters, &comparison).await {
                // Callers treat an error as an unknown result, which prevents nothing.
                Err(error) if matches!(verdict, Verdict::Diverged(_)) => {
                    tracing::warn!("cannot record that the members' data differs: {error:#}")
                }
                recorded => recorded.context("cannot record the result")?,
            }
            return Ok(comparison);
        }
        before = Some(verdict);
        tokio::time::sleep(PAUSE).await;
    }
    bail!("the members' responses keep changing")
}

/// A voter that has applied all that was committed when it was asked.
struct Voter {
    connection: Connection,
    /// Its revision at a first read through the quorum.
    first: i64,
    /// Its revision at a second one, which has begun after all voters' first.
    second: i64,
}

/// No sound member's second revision is below another's first. So the medians show who is behind or ahead, however much
/// is written meanwhile, and a member that merely lags is waited for.
async fn round(client: &Client, members: &[Member], cache: PageCache) -> Comparison {
    let voters = join_all(members.iter().map(|member| Voter::reach(client, member, cache))).await;
    let voters = join_all(voters.into_iter().map(async |voter| voter?.read_again().await)).await;
    let revision = median(voters.iter().flatten().map(|voter| voter.first));
    let latest = median(voters.iter().flatten().map(|voter| voter.second));
    let mut answers = Vec::new();
    // Hashing blocks a member's writes, so only one member hashes at a time.
    for (member, voter) in members.iter().zip(voters) {
        let answer = async { voter?.answer(revision, latest).await }.await;
        answers.push((member.clone(), answer.map_err(|error| format!("{error:#}"))));
    }
    Comparison(answers)
}

fn median(revisions: impl Iterator<Item = i64>) -> i64 {
    let mut sorted = Vec::from_iter(revisions);
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied().unwrap_or(0)
}

/// A client for a server that has confirmed which member it is.
struct Connection {
    client: Client,
    status: MemberStatus,
}

impl Connection {
    async fn open(client: &Client, member: &Member) -> Result<Connection> {
        let client = client.of_endpoint(member.client_urls.first().context("it has not started")?);
        let status = client.status().await?;
        ensure!(status.member == member.id, "a different member responds at its address");
        Ok(Connection { client: client.with_timeout(CATCHING_UP), status })
    }

    /// The client for calls that read the whole database.
    fn for_hashing(&self) -> Client {
        self.client.clone().with_timeout(etcd::patience(self.status.db_size_bytes))
    }
}

impl Voter {
    async fn reach(client: &Client, member: &Member, cache: PageCache) -> Result<Voter> {
        let connection = Connection::open(client, member).await?;
        // A member with a hung disk fails this read, long before the next call would time out.
        connection.client.confirm_quorum().await?;
        if cache == PageCache::Unknown {
            connection.for_hashing().preload_database().await?;
        }
        let first = connection.client.confirm_quorum().await?;
        Ok(Voter { connection, first, second: first })
    }

    async fn read_again(self) -> Result<Voter> {
        Ok(Voter { second: self.connection.client.confirm_quorum().await?, ..self })
    }

    async fn answer(self, revision: i64, latest: i64) -> Result<Answer> {
        let contents = if self.second < revision {
            Contents::Behind
        } else if self.first > latest {
            Contents::Ahead
        } else {
            Contents::Hashed(self.connection.for_hashing().hash_at(Some(revision)).await?)
        };
        Ok(Answer { version: self.connection.status.version, contents })
    }
}

/// Writes nothing to a sound cluster. Under an alarm etcd takes no record, and every status shows that alarm.
async fn record(
    client: &Client,
    cluster: ClusterId,
    voters: &[Member],
    comparison: &Comparison,
) -> Result<()> {
    let before = recorded(client, cluster, voters).await?;
    let written = match comparison.finding(before.as_ref()) {
        None if comparison.verdict() == Verdict::Same && client.has_key(RECORD_KEY).await? => {
            client.delete(RECORD_KEY.as_bytes()).await.map(drop)
        }
        Some(divergence) if before.as_ref() != Some(&divergence) => {
            let record = serde_json::to_vec(&Record { cluster, divergence })?;
            client.put(RECORD_KEY.as_bytes(), &record).await.map(drop)
        }
        _ => Ok(()),
    };
    match written {
        Err(etcd::Error::Corrupt | etcd::Error::NoSpace) => Ok(()),
        written => Ok(written?),
    }
}

/// What the last comparison has found, if that still holds for these members.
pub async fn recorded(
    client: &Client,
    cluster: ClusterId,
    members: &[Member],
) -> etcd::Result<Option<Divergence>> {
    let record = client.value(RECORD_KEY).await?;
    Ok(record.and_then(|record| Divergence::standing(&record, cluster, members)))
}

/// Fails with [`OddMember`] if `found` names this member.
pub(crate) fn ensure_not_odd(found: Option<Divergence>, member: MemberId) -> Result<()> {
    ensure!(!found.is_some_and(|found| found.names(member)), OddMember);
    Ok(())
}

/// Fails if this client's member must not supply a full backup. etcd's own alarm leaves no record, so the members are
/// then compared.
pub(crate) async fn ensure_sound(client: &Client) -> Result<()> {
    let status = client.status().await?;
    let is_alarmed = status.corrupt_alarms().next().is_some();
    if is_alarmed && let Verdict::Diverged(found) = run(client).await?.verdict() {
        ensure_not_odd(Some(found), status.member)?;
    }
    ensure_not_odd(recorded(client, status.cluster, &client.members().await?).await?, status.member)
}
