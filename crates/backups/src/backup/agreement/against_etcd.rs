//! The checks that avoid a scan, before a scheduled full backup and before a planned stop, on three real members.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use etcd_charm_ports::etcd::KeyspaceMetrics;
use etcd_charm_ports::etcd::test_server::{
    self, Binaries, Pki, Server, eventually, join, on_every_version, settings,
};
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::world::comparison::RECORD_KEY;

use super::*;
use crate::backup::compactions::{Compactions, SCANNED_KEYS_MAX};
use crate::comparison::OddMember;

const VALUE: &[u8] = b"the value that was written";
const CHANGED_VALUE: &[u8] = b"the value that was damaged";
const SCANS: &str = "etcd_mvcc_hash_rev_duration_seconds_count ";
const DATABASE_HASHES: &str = "etcd_mvcc_hash_duration_seconds_count ";
const COMPACTIONS: &str = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count ";

/// The sum of a counter over all servers.
async fn count(servers: &[Server], series: &str) -> usize {
    let mut sum = 0;
    for server in servers {
        let text = eventually(|| server.client.metrics()).await.unwrap();
        sum += text.lines().find_map(|line| line.strip_prefix(series)).unwrap().parse::<usize>().unwrap();
    }
    sum
}

/// Compacts a few times, and returns the revision that the service would choose if the database were large.
async fn compact(servers: &[Server]) -> Option<i64> {
    let client = &servers[0].client;
    let mut compactions = Compactions::default();
    for _ in 0..3 {
        let expected = count(servers, COMPACTIONS).await + servers.len();
        let revision = eventually(|| client.put(b"tick", b"")).await.unwrap();
        client.compact(revision, true).await.unwrap();
        // A member stores no hash for a compaction that begins before the previous one has ended.
        let have_ended =
            async || (count(servers, COMPACTIONS).await >= expected).then_some(()).context("compacting");
        insist(test_server::PATIENCE, have_ended).await.unwrap();
        let metrics = client.keyspace_metrics().await.unwrap();
        compactions
            .record(Duration::ZERO, KeyspaceMetrics { keys: SCANNED_KEYS_MAX + metrics.keys, ..metrics });
    }
    client.put(b"tick", b"").await.unwrap();
    compactions.revision_to_compare()
}

/// etcd maps its file into memory, so the running server sees the change. A pending write would undo it, so the member
/// first catches up, and the defragmentation makes it commit.
async fn change_value(server: &Server) {
    eventually(|| server.client.confirm_quorum()).await.unwrap();
    server.client.defragment(test_server::PATIENCE).await.unwrap();
    let path = format!("{}/member/snap/db", server.settings.data_dir);
    let contents = std::fs::read(&path).unwrap();
    let file = File::options().write(true).open(path).unwrap();
    for (offset, _) in (0..).zip(contents.windows(VALUE.len())).filter(|(_, bytes)| *bytes == VALUE) {
        file.write_all_at(CHANGED_VALUE, offset).unwrap();
    }
}

/// Three members that store [`VALUE`].
async fn start_cluster(binaries: &Binaries, pki: &Pki) -> Vec<Server> {
    let mut servers = vec![Server::start(binaries, settings("etcd0", pki), pki).serving().await];
    for name in ["etcd1", "etcd2"] {
        servers.push(join(binaries, pki, &servers, settings(name, pki), true).await);
    }
    servers[0].client.put(b"key", VALUE).await.unwrap();
    // etcd may work on a private copy of a keyspace that is smaller than a page.
    servers[0].client.put(b"padding", &[0; 8192]).await.unwrap();
    servers
}

mod slow {
    use super::*;

    /// The reads that ended with an error on any server, including those that their client has cancelled.
    async fn failed_reads(servers: &[Server]) -> usize {
        let is_failed_read = |line: &&str| {
            line.starts_with("grpc_server_handled_total{")
                && line.contains(r#"grpc_method="Range""#)
                && !line.contains(r#"grpc_code="OK""#)
        };
        let mut sum = 0;
        for server in servers {
            let text = eventually(|| server.client.metrics()).await.unwrap();
            let counts = text.lines().filter(is_failed_read).filter_map(|line| line.rsplit(' ').next());
            sum += counts.map(|count| count.parse::<usize>().unwrap()).sum::<usize>();
        }
        sum
    }

    #[test]
    fn a_vote_that_comes_after_the_majority_is_not_counted_as_a_failed_request() {
        let pki = Pki::new();
        on_every_version(async |binaries| {
            let servers = start_cluster(&binaries, &pki).await;
            let before = failed_reads(&servers).await;
            for _ in 0..30 {
                assert!(collect_votes(&servers[0].client).await.unwrap().has_majority());
            }
            assert_eq!(failed_reads(&servers).await, before);
        });
    }

    #[test]
    fn equal_database_hashes_save_the_scan_but_neither_hide_nor_clear_a_divergence() {
        let pki = Pki::new();
        on_every_version(async |binaries| {
            let servers = start_cluster(&binaries, &pki).await;
            let client = &servers[0].client;
            let compare = async || comparison::run_unless_identical(client).await.unwrap();

            let scans = count(&servers, SCANS).await;
            match compare().await {
                None => assert_eq!(count(&servers, SCANS).await, scans),
                Some(comparison) => {
                    // From 3.7 on, sound members may store the voters in different orders.
                    assert!(binaries.version.minor >= 7, "an idle cluster was scanned");
                    assert_eq!(comparison.verdict(), Verdict::Same);
                }
            }

            client.put(RECORD_KEY.as_bytes(), b"an earlier finding").await.unwrap();
            assert_eq!(compare().await.expect("only a scan may clear a finding").verdict(), Verdict::Same);
            assert!(!client.has_key(RECORD_KEY).await.unwrap());

            change_value(&servers[2]).await;
            let hashes = count(&servers, DATABASE_HASHES).await;
            let damaged = servers[2].client.status().await.unwrap().member;
            let verdict = compare().await.expect("a changed byte went unnoticed").verdict();
            assert_eq!(verdict, Verdict::Diverged(Divergence::Odd([damaged].into())));
            assert!(client.has_key(RECORD_KEY).await.unwrap());
            // Two attempts preload the first round of the scan, and the second round preloads for itself.
            assert_eq!(count(&servers, DATABASE_HASHES).await - hashes, 3 * servers.len());
        });
    }

    #[test]
    fn stored_hashes_save_the_scan_but_neither_hide_nor_invent_a_divergence() {
        let pki = Pki::new();
        on_every_version(async |binaries| {
            let mut servers = start_cluster(&binaries, &pki).await;
            let client = servers[0].client.clone();
            let scans_in_check = async |servers: &[Server], compaction| {
                let before = count(servers, SCANS).await;
                ensure_same_data(&client, Shortcuts { compaction, ..Shortcuts::default() }).await.unwrap();
                count(servers, SCANS).await - before
            };

            let compaction = compact(&servers).await;
            let stores_hashes = binaries.version.minor > 4;
            assert_eq!(scans_in_check(&servers, compaction).await == 0, stores_hashes);

            servers[1].restart(&binaries).await;
            eventually(|| servers[1].client.confirm_quorum()).await.unwrap();
            assert_ne!(
                scans_in_check(&servers, compaction).await,
                0,
                "a restarted member has no stored hash"
            );
            assert!(!client.has_key(RECORD_KEY).await.unwrap());

            let built_in = Shortcuts { compaction: None, scans_only_on_suspicion: true };
            let scans = count(&servers, SCANS).await;
            ensure_same_data(&client, built_in).await.unwrap();
            assert_eq!(count(&servers, SCANS).await, scans, "nothing suggests a divergence");

            let before_damage = compact(&servers).await;
            change_value(&servers[2]).await;
            let after_damage = compact(&servers).await;
            assert_eq!(servers[2].client.get(b"key").await.unwrap().unwrap(), CHANGED_VALUE);
            let shortcuts = Shortcuts { compaction: after_damage, scans_only_on_suspicion: stores_hashes };
            let refusal = ensure_same_data(&servers[2].client, shortcuts).await.unwrap_err();
            assert!(refusal.is::<OddMember>(), "{refusal:#}");

            assert_ne!(scans_in_check(&servers, before_damage).await, 0, "only a scan may clear a finding");
            assert!(client.has_key(RECORD_KEY).await.unwrap());
            let scans = count(&servers, SCANS).await;
            ensure_same_data(&client, built_in).await.unwrap();
            assert_ne!(count(&servers, SCANS).await, scans, "a finding is a sign of divergence");
        });
    }
}
