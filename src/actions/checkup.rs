//! `checkup`: what the cluster still lacks for production. It changes nothing, and succeeds whatever it finds.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use super::report::{Report, Results};
use crate::decide::reports::checkup::{self, Measured};
use crate::world::backups::Location;
use crate::world::{Reading, World};

/// The kinds of network file systems, as `statfs` names them: NFS, SMB, CIFS, SMB 2 and Ceph.
const SHARED: [u32; 5] = [0x6969, 0x517b, 0xff53_4d42, 0xfe53_4d42, 0x00c3_6400];
/// For how long syncs are timed. A measurement that takes twice as long is given up.
const PATIENCE: Duration = Duration::from_secs(5);

pub(super) async fn run(world: &World) -> Report {
    let data = world.host.disk.place.data.clone();
    let store = super::backups::settings(&world.host).map(|settings| settings.location.clone());
    let is_shared = move || match store {
        Some(Location::Directory(path)) => Ok(SHARED.contains(&(rustix::fs::statfs(path)?.f_type as u32))),
        Some(Location::Bucket(_) | Location::Container(_)) | None => Ok(false),
    };
    let sync = measure(move || sync_time(&data)).await;
    let measured = Measured { sync, is_store_shared: measure(is_shared).await };
    let all = checkup::all(world, &measured);
    let open = all.iter().filter(|(_, advice)| advice.is_some()).count();
    let line = |(topic, advice): (&str, Option<String>)| {
        (format!("checks.{topic}"), advice.unwrap_or("ok".to_owned()))
    };
    let mut results: Results = all.into_iter().map(line).collect();
    results.insert("not-ok".to_owned(), open.to_string());
    Report::of(results)
}

/// Runs a measurement on a thread of its own and with a time limit, since a disk that hangs, or a share that has gone
/// away, blocks its thread.
async fn measure<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Reading<T> {
    match tokio::time::timeout(2 * PATIENCE, tokio::task::spawn_blocking(work)).await {
        Ok(Ok(Ok(found))) => Reading::Known(found),
        Ok(Ok(Err(error))) => Reading::Unknown(error.to_string()),
        Ok(Err(_)) | Err(_) => Reading::Unknown("the disk does not answer".to_owned()),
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
