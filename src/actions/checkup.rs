//! `checkup`: what the cluster still lacks for production. It succeeds whatever it finds, and changes nothing but the
//! record of members whose data differs.

use std::io::{self, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::catalog::{history, keys};
use etcd_charm_backups::format::codec::Keys;
use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::reports::checkup::{self, Check, Kubernetes, Measured, MissingKey, Stored};
use etcd_charm_rules::world::comparison::Verdict;
use etcd_charm_rules::world::{Reading, World};

use super::backups::Opened;
use super::call::{Call, Seen};
use super::cluster::own_client;
use super::health::UnitStatus;
use super::report::{Report, Results};
use super::{comparing, usage};
use crate::reconcile::remembered;

/// The kinds of network file systems, as `statfs` names them: NFS, SMB, CIFS, SMB 2 and Ceph.
const SHARED: [u32; 5] = [0x6969, 0x517b, 0xff53_4d42, 0xfe53_4d42, 0x00c3_6400];
/// For how long syncs are timed. A measurement that takes twice as long is given up.
const PATIENCE: Duration = Duration::from_secs(5);
/// The time limit for listing the backup store.
const LISTING: Duration = Duration::from_secs(300);
/// Enough to scan a cached database of several GiB.
const USAGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run(call: Call<'_>, seen: &Seen) -> Report {
    let (tools, world) = (call.tools, &seen.world);
    let data = world.host.disk.place.data.clone();
    let store = super::backups::settings(&world.host).and_then(|settings| settings.location.directory());
    let store = store.map(str::to_owned);
    let is_shared = move || match store {
        Some(path) => Ok(SHARED.contains(&(rustix::fs::statfs(path)?.f_type as u32))),
        None => Ok(false),
    };
    // The disk is timed before the comparison loads it, and the comparison leaves the database cached for the scan.
    let members = async {
        let sync = measure(move || sync_time(&data)).await;
        let verdict = compare(call, world).await;
        (sync, verdict, usage::with_history(&world.host, USAGE_TIMEOUT, tools).await)
    };
    // One after another, the timeouts of an unreachable store and member would outlast `juju run`.
    let ((sync, data, usage), is_store_shared, stored, missing_keys, kubernetes, uncompacted, with_links) = tokio::join!(
        Box::pin(members),
        measure(is_shared),
        stored(world, tools),
        Box::pin(missing_keys(world)),
        kubernetes(world),
        Box::pin(uncompacted_since_s(world)),
        seen.with_contacts()
    );
    // The comparison may have changed what the rules know about the members' data.
    let world =
        if has_news(&data, world) { look_again(call).await.unwrap_or(with_links) } else { with_links };
    let status = UnitStatus::read(call, world.own_status().is_some() && world.etcd.is_all_well()).await;
    let measured = Measured {
        sync,
        is_in_lxd: is_in_lxd(),
        is_store_shared,
        stored: stored.into(),
        missing_keys: missing_keys.into(),
        kubernetes: kubernetes.into(),
        // Other checks report a store or a member that does not respond.
        uncompacted_since_s: uncompacted.unwrap_or_default(),
        data,
        last_status: status.reported().map(|reported| reported.message.to_string()),
        failed_work: status.failed_work().to_vec(),
    };
    let checks = checkup::all(&world, &measured);
    let open = checks.iter().filter(|check| check.finding.is_some()).count();
    let mut results = Results::from([("not-ok".to_owned(), open.to_string())]);
    results.extend(usage);
    // Juju sorts the keys of results, so only a single value can show an order.
    results.extend(checkup::steps(&checks).map(|steps| ("steps".to_owned(), steps)));
    for Check { topic, finding } in checks {
        results.insert(format!("checks.{topic}"), finding.map_or("ok".to_owned(), |it| it.to_string()));
    }
    Report::of(results)
}

/// Compares the members, and updates this unit's status if that has news for it.
async fn compare(call: Call<'_>, world: &World) -> Verdict {
    let verdict = match comparing::compare(world, call.tools).await {
        Ok(comparison) => comparison.verdict(),
        Err(error) => Verdict::Unknown(format!("{error:#}")),
    };
    if has_news(&verdict, world) && remembered::forget().is_ok() {
        call.tell_what_stands_now().await;
    }
    verdict
}

fn has_news(verdict: &Verdict, before: &World) -> bool {
    matches!(verdict, Verdict::Diverged(_))
        || before.etcd.divergence.is_some()
        || before.host.suspects_divergence()
}

async fn look_again(call: Call<'_>) -> Result<World> {
    Ok(Box::pin(call.look_again()).await?.with_contacts().await)
}

/// Counts all of this application's objects that hold data. Damaged and unfinished ones give it away too.
async fn stored(world: &World, tools: &Tools) -> Result<Stored> {
    let Opened { settings, store } = Opened::for_report(&world.host, &world.unit)?;
    ensure!(!settings.recipients.is_empty(), "backups are not encrypted");
    tools.progress("looking for unencrypted objects in the backup store").await;
    let listing = tokio::time::timeout(LISTING, listing::source(&store, &settings.source, Depth::All));
    let source = listing.await.context("listing the backup store timed out")??;
    let mut are_encrypted = Vec::new();
    for timeline in &source.timelines {
        let fulls = timeline.fulls.iter().chain(&timeline.unfinished).filter(|full| full.bytes.is_some());
        are_encrypted.extend(fulls.map(|full| full.is_encrypted));
        are_encrypted.extend(timeline.segments.iter().map(|segment| segment.is_encrypted));
    }
    let encrypted = are_encrypted.iter().filter(|is_encrypted| **is_encrypted).count();
    Ok(Stored { encrypted, plain: are_encrypted.len() - encrypted })
}

async fn missing_keys(world: &World) -> Result<Vec<MissingKey>> {
    let Opened { settings, store } = Opened::for_report(&world.host, &world.unit)?;
    let given = settings.keys_for_action().context("the backup service has no private key")?;
    let private_keys = Keys::load(Some(&given)).context("backup_identity")?;
    let reading = tokio::time::timeout(LISTING, async {
        let source = listing::source(&store, &settings.source, Depth::LATEST).await?;
        let manifests = listing::manifests(&store, &source).await?;
        let missing = keys::missing(&manifests, &private_keys);
        let is_complete = source.fulls().all(|full| !full.is_encrypted || manifests.contains_key(full));
        ensure!(is_complete || !missing.is_empty(), "the manifest of an encrypted backup cannot be read");
        Ok(missing)
    });
    reading.await.context("listing the backup store timed out")?
}

async fn uncompacted_since_s(world: &World) -> Result<Option<u64>> {
    if world.compaction_period().is_none() || world.own_voter().is_none() {
        return Ok(None);
    }
    let Opened { settings, store } = Opened::for_report(&world.host, &world.unit)?;
    let client = own_client(&world.host, world.cluster()).await?;
    // A new cluster is at revision 1, which has nothing to compact.
    let compacted = client.keyspace_metrics().await?.compacted.max(1);
    let listing = listing::source(&store, &settings.source, Depth::since_revision(compacted));
    let source =
        tokio::time::timeout(LISTING, listing).await.context("listing the backup store timed out")??;
    let present = history::newest(&source).filter(|history| history.id().cluster == settings.cluster);
    let first = present.and_then(|history| history.segments().find(|it| it.last.revision > compacted));
    Ok(first.map(|segment| segment.last.at.as_secs()))
}

pub(super) async fn kubernetes(world: &World) -> Result<Kubernetes> {
    ensure!(world.own_voter().is_some(), "this unit's member is not serving requests");
    let client = own_client(&world.host, world.cluster()).await?;
    if client.is_compacted_by_kubernetes().await? {
        return Ok(Kubernetes::Compacting);
    }
    let has_objects = client.has_key("/registry/namespaces/kube-system").await?;
    Ok(if has_objects { Kubernetes::NotCompacting } else { Kubernetes::Absent })
}

/// systemd records the kind of a container. A virtual machine shows only in the socket of LXD's agent.
fn is_in_lxd() -> bool {
    let container = files::text("/run/systemd/container").ok().flatten();
    container.is_some_and(|kind| kind.trim() == "lxc") || Path::new("/dev/lxd/sock").exists()
}

/// Runs a measurement on a thread of its own and with a time limit, since a disk that hangs, or a share that has gone
/// away, blocks its thread.
async fn measure<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Reading<T> {
    match tokio::time::timeout(2 * PATIENCE, tokio::task::spawn_blocking(work)).await {
        Ok(Ok(Ok(found))) => Reading::Known(found),
        Ok(Ok(Err(error))) => Reading::Unknown(error.to_string()),
        Ok(Err(_)) | Err(_) => Reading::Unknown("the disk is not responding".to_owned()),
    }
}

/// The 99th percentile of the time to write and sync as little as etcd does in its log. It is measured in this
/// directory, in a file without a name.
fn sync_time(directory: &str) -> io::Result<Duration> {
    let (mut file, begun, mut times) = (tempfile::tempfile_in(directory)?, Instant::now(), Vec::new());
    while times.is_empty() || (times.len() < 200 && begun.elapsed() < PATIENCE) {
        let since = Instant::now();
        file.write_all(&[1; 2300]).and_then(|()| file.sync_data())?;
        times.push(since.elapsed());
    }
    times.sort();
    Ok(times[(times.len() - 1) * 99 / 100])
}
