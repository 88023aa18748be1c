//! The parts of database maintenance that actions and hooks share.

use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};
use etcd_charm_backups::service::state_file;
use etcd_charm_ports::etcd::{Client, Error, Taken, patience};
use etcd_charm_ports::host::record;
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::paths::backups::{SETTINGS, WORK};
use etcd_charm_ports::retry::poll;
use etcd_charm_rules::world::backups::Settings;

use super::{is_store_paused, tell_service};

/// etcd removes old revisions in batches, with shorter pauses than this between them.
const PAUSE: Duration = Duration::from_millis(500);
/// Clients may be unable to write meanwhile, so the search for the cause must not take long.
pub(crate) const USAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a compaction waits for the log. A unit that does not see the store begins to record after 30 s.
const RECORDING: Duration = Duration::from_secs(40);

/// Waits until the change log, if there is one, has this revision, which is about to be compacted. Returns false if
/// that is not confirmed in time. A paused store is not waited for.
pub(crate) async fn await_recording(revision: i64, show_wait: impl AsyncFnOnce()) -> bool {
    let Ok(settings) = record::read::<Settings>(SETTINGS) else { return false };
    let may_compact = || {
        let saved = state_file::read(Path::new(WORK));
        saved.position.is_some_and(|(_, tip)| tip.revision >= revision) || is_store_paused()
    };
    if !settings.is_some_and(|settings| settings.has_log()) || may_compact() {
        return true;
    }
    show_wait().await;
    let since = Instant::now();
    let check = async || Ok::<_, Infallible>(may_compact().then_some(()));
    while since.elapsed() < RECORDING {
        // Each request makes the service list the store, so its state is read more often than it is asked.
        tell_service();
        if poll(Duration::from_secs(1), Duration::from_millis(100), check).await == Ok(Some(())) {
            return true;
        }
    }
    false
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Compacted {
    /// History before this revision is gone.
    pub revision: i64,
    pub already: bool,
}

pub(crate) async fn compact(client: &Client, revision: i64, physical: bool) -> Result<Compacted> {
    let status = client.status().await.context("cannot read the size of the database")?;
    let limit = patience(status.db_size_bytes);
    match client.clone().with_timeout(limit).compact(revision, physical).await {
        Ok(()) => Ok(Compacted { revision, already: false }),
        // Also if somebody else got there first, such as etcd's automatic compaction.
        Err(Error::Compacted) => Ok(Compacted { revision, already: true }),
        Err(Error::FutureRevision) => {
            let present = client.confirm_quorum().await.context("cannot read the current revision")?;
            Err(not_reached(revision, present))
        }
        Err(Error::TimedOut { .. }) => Err(anyhow!(
            "the compaction did not finish within {} s; etcd will continue compacting, and you can run the \
             action again",
            limit.as_secs()
        )),
        Err(error) => Err(error).context("cannot compact"),
    }
}

/// The refusal to compact a revision beyond the `present` one.
pub(crate) fn not_reached(revision: i64, present: i64) -> anyhow::Error {
    anyhow!("revision: {revision} has not been reached; the current revision is {present}")
}

/// Members compact on their own, even after the one that was asked has answered, and revisions not removed
/// yet would survive the defragmentation. Stops waiting when no more space is freed, or after a while: that
/// costs only space.
pub(crate) async fn space_is_freed_inside(client: &Client) -> Result<()> {
    let mut status = client.status().await.context("cannot read the size of the database")?;
    let limit = patience(status.db_size_bytes);
    let has_stopped = async || {
        let now = client.status().await.context("cannot read the size of the database")?;
        anyhow::Ok((now.db_in_use_bytes >= std::mem::replace(&mut status, now).db_in_use_bytes).then_some(()))
    };
    tokio::time::sleep(PAUSE).await;
    poll(limit, PAUSE, has_stopped).await.map(drop)
}

/// A lock needs a lease and a key, both of which a full database rejects.
pub(crate) async fn prove_writes(client: &Client, unit: &UnitName) -> Result<()> {
    let proof = format!("etcd-charm/proof-of-writes/{unit}");
    let taken = client.try_lock(&proof, &unit.to_string(), 10, |_| false).await?;
    if let Taken::Held(lock) = taken {
        lock.unlock().await?;
    }
    Ok(())
}
