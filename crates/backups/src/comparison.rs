//! Compares the data of all voters at one revision, and keeps the finding in etcd. A difference counts only if two
//! rounds in a row find the same one.

mod database_hashes;

use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_ports::etcd::{
    self, Client, ClusterId, Member, MemberId, MemberStatus, PROMPT_RESPONSE, Presence,
};
use etcd_charm_rules::world::comparison::{
    Answer, Comparison, Contents, Divergence, RECORD_KEY, Record, Verdict,
};
use futures_util::future::{Either, join_all, select};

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
pub struct OddMember(pub MemberId);

/// The error of a voter that has not responded, and whose ports neither accept nor refuse a connection.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Lost(anyhow::Error);

/// How often a lost voter is asked, if the others agree.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AskLost {
    Once,
    Twice,
}

/// Compares the voters of this client's cluster, and records the result.
pub async fn run(client: &Client) -> Result<Comparison> {
    scan(&Cluster::of(client).await?, PageCache::Unknown, AskLost::Twice).await
}

/// Like [`run`], but repeats no round only for a lost voter. Use it where no member is stopped or replaced as a result.
pub async fn run_promptly(client: &Client) -> Result<Comparison> {
    scan(&Cluster::of(client).await?, PageCache::Unknown, AskLost::Once).await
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
    scan(&cluster, cache, AskLost::Twice).await.map(Some)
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

async fn scan(cluster: &Cluster, mut cache: PageCache, ask_lost: AskLost) -> Result<Comparison> {
    let Cluster { id, client, voters } = cluster;
    let mut before = None;
    for _ in 0..ROUNDS_MAX {
        let Round { comparison, without_lost } = round(client, voters, cache).await;
        cache = PageCache::Unknown;
        let verdict = comparison.verdict();
        let is_repeated = matches!((&before, &verdict), (Some(Verdict::Unknown(_)), Verdict::Unknown(_)))
            || before.as_ref() == Some(&verdict);
        let agreement = if ask_lost == AskLost::Once { &without_lost } else { &comparison };
        if agreement.verdict() == Verdict::Same || is_repeated {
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

/// The answers of one round.
struct Round {
    comparison: Comparison,
    /// The same comparison without the voters that are lost.
    without_lost: Comparison,
}

/// No sound member's second revision is below another's first. So the medians show who is behind or ahead, however much
/// is written meanwhile, and a member that merely lags is waited for.
async fn round(client: &Client, members: &[Member], cache: PageCache) -> Round {
    let voters = join_all(members.iter().map(|member| Voter::reach(client, member, cache))).await;
    let voters = join_all(voters.into_iter().map(async |voter| voter?.read_again().await)).await;
    let revision = median(voters.iter().flatten().map(|voter| voter.first));
    let latest = median(voters.iter().flatten().map(|voter| voter.second));
    let (mut answers, mut without_lost) = (Vec::new(), Vec::new());
    // Hashing blocks a member's writes, so only one member hashes at a time.
    for (member, voter) in members.iter().zip(voters) {
        let answer = async { voter?.answer(revision, latest).await }.await;
        let is_lost = answer.as_ref().is_err_and(|error| error.is::<Lost>());
        let answer = (member.clone(), answer.map_err(|error| format!("{error:#}")));
        if !is_lost {
            without_lost.push(answer.clone());
        }
        answers.push(answer);
    }
    Round { comparison: Comparison(answers), without_lost: Comparison(without_lost) }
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

    /// Like [`Connection::open`], but tries the ports of a slow member meanwhile, and fails with [`Lost`] if it is lost.
    async fn open_or_find_lost(client: &Client, member: &Member) -> Result<Connection> {
        let opening = pin!(Connection::open(client, member));
        let trying = pin!(async {
            tokio::time::sleep(PROMPT_RESPONSE).await;
            etcd::presence(member).await
        });
        let (opened, presence) = match select(opening, trying).await {
            Either::Left((Ok(connection), _)) => return Ok(connection),
            Either::Left((failed, trying)) => (failed, trying.await),
            Either::Right((presence, opening)) => (opening.await, presence),
        };
        opened.map_err(|error| if presence == Presence::Lost { Lost(error).into() } else { error })
    }

    /// The client for calls that read the whole database.
    fn for_hashing(&self) -> Client {
        self.client.clone().with_timeout(etcd::patience(self.status.db_size_bytes))
    }
}

impl Voter {
    async fn reach(client: &Client, member: &Member, cache: PageCache) -> Result<Voter> {
        let connection = Box::pin(Connection::open_or_find_lost(client, member)).await?;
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
    ensure!(!found.is_some_and(|found| found.names(member)), OddMember(member));
    Ok(())
}

/// Fails if this client's member must not supply a full backup. etcd's own alarm leaves no record, so the members are
/// then compared.
pub(crate) async fn ensure_sound(client: &Client) -> Result<()> {
    let status = client.status().await?;
    if status.reports_corruption()
        && let Verdict::Diverged(found) = run(client).await?.verdict()
    {
        ensure_not_odd(Some(found), status.member)?;
    }
    ensure_not_odd(recorded(client, status.cluster, &client.members().await?).await?, status.member)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::Credentials;

    use super::*;

    /// A connection to a URL without a port fails as one to a machine that is off does, and sends no packet.
    #[tokio::test]
    async fn only_a_voter_whose_ports_are_all_silent_is_left_out_as_lost() {
        let at = |number, peer_url: &str| Member {
            client_urls: vec!["https://lost".to_owned()],
            peer_urls: vec![peer_url.to_owned()],
            id: MemberId(number),
            name: format!("etcd{number}"),
            learner: false,
        };
        let voters = [at(0, "https://127.0.0.1:1"), at(1, "https://lost")];
        let credentials = Credentials { ca_pem: vec![], cert_pem: vec![], key_pem: vec![] };
        let client = Client::connect("https://127.0.0.1:1", &credentials).unwrap();
        let Round { comparison, without_lost } = round(&client, &voters, PageCache::Unknown).await;
        assert_eq!(comparison.0.len(), 2);
        assert_eq!(without_lost.0, comparison.0[..1]);
    }
}
