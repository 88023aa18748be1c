//! Which etcd can restore which snapshots, decided before anything is changed. Every version can restore
//! snapshots of older ones. Since 3.6 a database records the version that it was written for. Only 3.5
//! ignores that and serves the data, but the record stays: 3.6 does not start on a database of 3.7, not even if
//! the cluster was restored on 3.5 and is upgraded much later.

use std::path::Path;

use anyhow::{Context as _, Error, Result};
use etcd_charm_ports::etcd::{self, Minor, Version};

/// Refuses a database on which the installed etcd, or a later upgrade of it, would not start, and says what
/// to do.
pub fn check(database: &Path, installed: Option<&Version>) -> Result<()> {
    let installed =
        installed.context("cannot determine the version of the installed etcd: see the unit's status")?;
    let written_for = etcd::storage_version(database)
        .context("cannot determine which etcd version wrote the snapshot; use another snapshot")?;
    written_for.and_then(|minor| why_not(minor, installed)).map_or(Ok(()), |why| Err(Error::msg(why)))
}

fn why_not(written_for: Minor, installed: &Version) -> Option<String> {
    let oldest = written_for.oldest_to_restore();
    if oldest <= installed.minor_version() {
        return None;
    }
    Some(format!(
        "the snapshot was written by etcd {written_for} and needs etcd {oldest} or later, but this unit has \
         {installed}: set the bin-source option to an upstream release of etcd {oldest}, upgrading one \
         minor version at a time, or deploy a new application with that option; then run restore again"
    ))
}

/// Why this etcd cannot restore a backup of the v2 store.
pub fn why_no_v2(installed: &Version) -> Option<String> {
    (!installed.has_v2_store()).then(|| {
        format!(
            "the archive contains a backup of v2 keys, and etcd {installed} has no v2 store: restore it in \
             an application with etcd 3.5 and enable_v2=true, migrate the keys to v3 there, and save a \
             snapshot; if it is a data directory and you only need its v3 keys, attach only its \
             member/snap/db file"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshots_of_newer_versions_are_refused() {
        let why = |written_for: &str, installed: &str| {
            why_not(written_for.parse().unwrap(), &installed.parse().unwrap()).unwrap_or_default()
        };
        assert_eq!(
            why("3.7", "3.6.16"),
            "the snapshot was written by etcd 3.7 and needs etcd 3.7 or later, but this unit has 3.6.16: \
             set the bin-source option to an upstream release of etcd 3.7, upgrading one minor version at a \
             time, or deploy a new application with that option; then run restore again"
        );
        assert!(!why("3.7", "3.5.33").is_empty() && !why("3.8", "3.7.3").is_empty());
        assert!(why("3.6", "3.4.23").contains("needs etcd 3.5 or later"));
        for (written_for, installed) in
            [("3.6", "3.5.33"), ("3.5", "3.4.23"), ("3.6", "3.7.3"), ("3.7", "3.7.0")]
        {
            assert_eq!(why(written_for, installed), "", "{written_for} on {installed}");
        }
        assert_eq!(why_no_v2(&"3.5.33".parse().unwrap()), None);
        assert!(why_no_v2(&"3.6.16".parse().unwrap()).unwrap().contains("etcd 3.6.16 has no v2 store: "));
    }

    /// Restores real snapshots of every version with every version that does not refuse them.
    #[cfg(feature = "against-etcd")]
    mod across_versions {
        use std::time::{Duration, Instant};

        use etcd_charm_ports::etcd::test_server::{Binaries, Pki, Server, all_binaries, settings};

        use super::*;
        use crate::progress::Progress;
        use crate::snapshot;
        use crate::snapshot::restoring::archive::{self, Content};
        use crate::snapshot::restoring::v3;

        #[tokio::test]
        async fn accepted_snapshots_are_served() {
            let pki = Pki::new();
            let binaries = all_binaries();
            let home = tempfile::tempdir().unwrap();
            let mut refused = Vec::new();
            for of in &binaries {
                let server = Server::alone(of, &pki).await;
                server.client.put(b"kept", b"here").await.unwrap();
                adopts(&of.version, &Path::new(&server.settings.data_dir).join("member")).await;
                server.client.put(b"applied", b"too").await.unwrap();
                let saved = snapshot::save(&server.client, home.path(), 1_709_210_096, &Progress::default())
                    .await
                    .unwrap();
                drop(server);
                for by in &binaries {
                    let scratch_dir = home.path().join(format!("{}-{}", of.version, by.version));
                    std::fs::create_dir(&scratch_dir).unwrap();
                    let content = archive::extract(&saved.path, &scratch_dir, 1 << 30, false).unwrap();
                    assert!(matches!(content, Content::Database(_)));
                    let database = scratch_dir.join(archive::DATABASE);
                    match check(&database, Some(&by.version)) {
                        Ok(()) => {
                            let data = scratch_dir.join("data");
                            let server = serves(by, &pki, &database, &data).await;
                            if of.version == by.version {
                                adopts(&by.version, &data.join("member")).await;
                            }
                            drop(server);
                        }
                        Err(_) => refused.push((of.version.minor_version(), by.version.minor_version())),
                    }
                }
            }
            // Only these versions restore a snapshot of a later one.
            let exceptions = ["3.5 on 3.4", "3.6 on 3.5"];
            let minors = Vec::from_iter(binaries.iter().map(|it| it.version.minor_version()));
            let pairs = minors.iter().flat_map(|of| minors.iter().map(|by| (*of, *by)));
            let expected =
                pairs.filter(|(of, by)| of > by && !exceptions.contains(&&*format!("{of} on {by}")));
            assert_eq!(refused, Vec::from_iter(expected));
        }

        /// An upgrade waits for this. From 3.6 on the snapshot's database may be the only place that says so.
        async fn adopts(version: &Version, member: &Path) {
            let adopted = || etcd::agreed_version(&member.join("wal"), &member.join("snap")).ok().flatten();
            let deadline = Instant::now() + etcd::test_server::PATIENCE;
            while adopted() != Some(version.minor_version()) {
                assert!(Instant::now() < deadline, "{version}: {:?}", adopted());
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }

        async fn serves(by: &Binaries, pki: &Pki, database: &Path, data: &Path) -> Server {
            let wanted = etcd::Settings { election_timeout_ms: 500, ..settings("restored", pki) };
            let member = v3::Member {
                programs: by.etcd.parent().unwrap(),
                name: "restored",
                peer_url: &wanted.initial_advertise_peer_urls[0],
                token: "restored",
                user: None,
                users: None,
                revision: 1000,
                patience: Duration::from_secs(60),
            };
            v3::build(&member, database, data).await.unwrap();
            let server = Server::start_on(data, by, wanted, pki).serving().await;
            assert_eq!(
                server.client.get(b"kept").await.unwrap().as_deref(),
                Some(&b"here"[..]),
                "by {}",
                by.version
            );
            server
        }
    }
}
