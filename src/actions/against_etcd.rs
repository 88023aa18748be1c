//! Maintenance against real clusters of every available minor version: space is returned, a full database
//! recovers, and nothing is started that cannot be finished.

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::snapshot;
use etcd_charm_ports::etcd::test_server::{
    Binaries, Pki, Server, binaries, eventually, join, on_every_version, settings,
};
use etcd_charm_ports::etcd::{Client, Error, MemberId, Settings, commit_all, log_end, patience};
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_rules::relations::certificates::Pair;
use etcd_charm_rules::rig::worlds::ready;
use etcd_charm_rules::world::{Peer, World};
use tokio::time::timeout;

use super::cluster::Cluster;
use super::compact::{choose_revision, once_recorded};
use super::defrag::rolling::Rolling;
use super::maintain;
use super::report::Report;
use crate::act::locks::{Grant, Wanted};
use crate::act::maintenance::{Compacted, compact, space_is_freed_inside};
use crate::servers::ClusterLock;

fn unit(name: &str) -> UnitName {
    name.parse().unwrap()
}

/// Without any hook tools: progress is not shown.
fn no_tools() -> Tools {
    Tools::with_path("/no/such/place")
}

async fn trio(binaries: &Binaries, pki: &Pki, change: impl Fn(Settings) -> Settings) -> Vec<Server> {
    let first = Server::start(binaries, change(settings("etcd0", pki)), pki).serving().await;
    let mut servers = vec![first];
    for name in ["etcd1", "etcd2"] {
        let next = join(binaries, pki, &servers, change(settings(name, pki)), true).await;
        servers.push(next);
    }
    servers
}

fn cluster(servers: &[Server], pki: &Pki) -> Cluster {
    Cluster::at(servers[0].client.clone(), pki.credentials.clone())
}

/// The world of a unit without a member of its own, which knows only the address of the cluster's first server.
fn world(cluster: &Cluster, pki: &Pki) -> World {
    let text = |pem: &[u8]| String::from_utf8(pem.to_vec()).unwrap();
    let mut world = ready(9);
    let files = world.host.tls.credentials.as_mut().unwrap();
    files.ca = text(&pki.credentials.ca_pem);
    files.shared =
        Some(Pair { certificate: text(&pki.credentials.cert_pem), key: text(&pki.credentials.key_pem) });
    let mut peer = Peer::default();
    peer.record.client_url = Some(cluster.client.endpoint().to_owned());
    peer.record.peer_url = peer.record.client_url.clone();
    world.peers.units.insert(unit("etcd/0"), peer);
    world
}

/// Runs `work` under the maintenance lock of the unit that [`world`] describes.
async fn under_lock<T>(cluster: &Cluster, work: impl AsyncFnOnce(Grant) -> T) -> T {
    let work = async |grant| anyhow::Ok(work(grant).await);
    cluster.locks(&unit("etcd/9")).hold(Wanted::Maintenance, work).await.unwrap()
}

async fn roll_with(grant: Grant, cluster: &Cluster, pki: &Pki) -> Report {
    Rolling::new(cluster, &world(cluster, pki), &no_tools()).run(grant).await
}

async fn roll(cluster: &Cluster, pki: &Pki) -> Report {
    under_lock(cluster, async |grant| roll_with(grant, cluster, pki).await).await
}

async fn raft_leader(servers: &[Server]) -> Option<MemberId> {
    servers[0].client.status().await.unwrap().raft_leader
}

async fn sizes(servers: &[Server]) -> Vec<i64> {
    let mut sizes = Vec::new();
    for server in servers {
        sizes.push(server.client.status().await.unwrap().db_size_bytes);
    }
    sizes
}

async fn write_history(servers: &[Server]) {
    for _ in 0..150 {
        eventually(|| servers[0].client.put(b"key", &[7; 20_000])).await.unwrap();
    }
}

#[test]
fn all_members_get_their_space_back_and_the_raft_leader_comes_last() {
    let pki = Pki::new();
    on_every_version(async |binaries| {
        let servers = trio(&binaries, &pki, |settings| settings).await;
        write_history(&servers).await;
        let cluster = cluster(&servers, &pki);
        let leader = raft_leader(&servers).await;
        let before = sizes(&servers).await;
        let present = choose_revision(&cluster, None).await.unwrap();
        assert!(!once_recorded(&cluster, present, true, &Tools::default()).await.unwrap().0.already);

        let try_lock = async |name: &str| {
            cluster.locks(&unit(name)).hold(Wanted::Maintenance, async |_| anyhow::Ok(())).await
        };
        let refused = under_lock(&cluster, async |_| try_lock("etcd/1").await).await.unwrap_err();
        assert_eq!(
            refused.to_string(),
            "etcd/9 is running maintenance on this cluster (lock etcd-charm/maintenance); retry once it has finished"
        );
        for server in &servers {
            space_is_freed_inside(&server.client).await.unwrap();
        }
        let rolled = roll(&cluster, &pki).await;
        assert_eq!(rolled.failure, None);
        assert_ne!(raft_leader(&servers).await, leader, "leadership was handed over");
        let results = rolled.results;
        assert_eq!(results["output"].matches("Finished defragmenting etcd member[https://").count(), 3);
        let led = servers[0].client.members().await.unwrap();
        let led = led.iter().find(|member| Some(member.id) == leader).unwrap();
        assert!(results["output"].ends_with(&format!("member[{}]", led.client_urls[0])), "{results:?}");
        for (after, before) in sizes(&servers).await.into_iter().zip(before) {
            assert!(after < before / 4, "{before} {after}");
        }
        try_lock("etcd/1").await.unwrap();
    });
}

#[tokio::test]
async fn nothing_is_defragmented_while_a_member_is_added_or_down() {
    let pki = Pki::new();
    let binaries = &binaries()[0];
    let mut servers = vec![Server::start(binaries, settings("etcd0", &pki), &pki).serving().await];
    let second = join(binaries, &pki, &servers, settings("etcd1", &pki), false).await;
    servers.push(second);
    let cluster = cluster(&servers, &pki);
    let rolled = roll(&cluster, &pki).await;
    assert!(rolled.results["output"].is_empty());
    assert_eq!(
        rolled.failure.as_deref(),
        Some(
            "cannot defragment now: etcd/1 is still joining; run the health action, and retry once all members are healthy"
        )
    );
    servers.pop();
    let rolled = roll(&cluster, &pki).await;
    assert!(rolled.results["output"].is_empty() && rolled.failure.is_some());
}

/// Neither of them has finished after this long, if the other really keeps it out.
const KEPT_OUT: Duration = Duration::from_millis(1200);

#[test]
fn a_snapshot_and_a_defragmentation_of_one_member_take_turns() {
    let pki = Pki::new();
    on_every_version(async |binaries| {
        let servers = [Server::alone(&binaries, &pki).await];
        let (cluster, client) = (cluster(&servers, &pki), &servers[0].client);
        let (home, progress) = (tempfile::tempdir().unwrap(), Progress::default());
        let status = client.status().await.unwrap();
        let lock = client.lock_database(&status).await.unwrap().unwrap();
        let mut saving = pin!(snapshot::save(client, home.path(), 0, &progress));
        let mut rolling = pin!(roll(&cluster, &pki));
        let (saved, rolled) = tokio::join!(timeout(KEPT_OUT, &mut saving), timeout(KEPT_OUT, &mut rolling));
        assert!(saved.is_err() && rolled.is_err(), "{saved:?} {rolled:?}");
        lock.unlock().await.unwrap();
        let (saved, rolled) = tokio::join!(saving, rolling);
        assert_eq!((saved.err().map(|error| error.to_string()), rolled.failure), (None, None));

        let before = client.confirm_quorum().await.unwrap();
        snapshot::save(client, home.path(), 9, &progress).await.unwrap();
        assert_eq!(client.confirm_quorum().await.unwrap(), before, "a snapshot writes no key");
    });
}

#[tokio::test]
async fn nothing_is_defragmented_while_another_unit_may_stop_its_member() {
    let pki = Pki::new();
    let servers = [Server::alone(&binaries()[0], &pki).await];
    let cluster = cluster(&servers, &pki);
    let _lock = ClusterLock::Restart.try_take(&cluster.client, &unit("etcd/1"), |_| true).await.unwrap();
    let roll = async || roll(&cluster, &pki).await.failure;
    let name = ClusterLock::Restart.name();
    cluster.client.release_lock(name, "etcd/2").await.unwrap();
    assert!(roll().await.unwrap().starts_with("etcd/1 is restarting, upgrading or removing a member"));
    cluster.client.release_lock(name, "etcd/1").await.unwrap();
    assert_eq!(roll().await, None);
    assert_eq!(cluster.client.lock_holder(name).await.unwrap(), None);
}

#[tokio::test]
async fn a_lost_lock_ends_maintenance() {
    let pki = Pki::new();
    let servers = [Server::alone(&binaries()[0], &pki).await];
    let cluster = cluster(&servers, &pki);
    let rolled = under_lock(&cluster, async |grant| {
        cluster.locks(&unit("etcd/9")).confirm_maintenance_lock().await.unwrap();
        assert!(servers[0].client.delete(b"etcd-charm/maintenance").await.unwrap());
        roll_with(grant, &cluster, &pki).await
    })
    .await;
    assert_eq!(rolled.failure.as_deref(), Some("lost the maintenance lock; run the action again"));
    assert!(rolled.results["output"].is_empty());
}

#[test]
fn compacting_is_repeatable_and_rejects_future_revisions() {
    let pki = Pki::new();
    on_every_version(async |binaries| {
        let servers = [Server::alone(&binaries, &pki).await];
        write_history(&servers).await;
        let cluster = cluster(&servers, &pki);
        assert_eq!(
            compact(&cluster.client, 50, true).await.unwrap(),
            Compacted { revision: 50, already: false }
        );
        assert_eq!(
            compact(&cluster.client, 50, true).await.unwrap(),
            Compacted { revision: 50, already: true }
        );
        assert_eq!(
            compact(&cluster.client, 20, false).await.unwrap(),
            Compacted { revision: 20, already: true }
        );
        let present = servers[0].client.confirm_quorum().await.unwrap();
        assert_eq!(
            compact(&cluster.client, present + 1, false).await.unwrap_err().to_string(),
            format!("revision: {} has not been reached; the current revision is {present}", present + 1)
        );
        assert!(
            choose_revision(&cluster, Some(present + 1)).await.is_err(),
            "a lock would reach it unrecorded"
        );
        assert_eq!(choose_revision(&cluster, None).await.unwrap(), present);
        assert_eq!(
            once_recorded(&cluster, present, false, &Tools::default()).await.unwrap().0,
            Compacted { revision: present, already: false }
        );
    });
}

/// Writes until the cluster accepts no more.
async fn fill(servers: &[Server], key: impl Fn(u32) -> String) {
    for place in 0..400 {
        match servers[0].client.put(key(place).as_bytes(), &[7; 50_000]).await {
            Ok(_) => {}
            Err(Error::NoSpace) => return,
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the database never became full");
}

#[test]
fn maintenance_reports_a_database_full_of_live_keys() {
    let pki = Pki::new();
    on_every_version(async |binaries| {
        let mut servers = [Server::start(&binaries, settings("etcd0", &pki), &pki).serving().await];
        for place in 0..60 {
            servers[0].client.put(format!("key{place}").as_bytes(), &[7; 50_000]).await.unwrap();
        }
        servers[0].restart_with(&binaries, |settings| settings.quota_backend_bytes = 2_000_000).await;
        let client = servers[0].fresh_client(&pki);
        eventually(|| client.confirm_quorum()).await.unwrap();
        assert!(matches!(client.put(b"one", b"more").await, Err(Error::NoSpace)));
        let cluster = Cluster::at(client, pki.credentials.clone());
        let report = maintain::maintain(&cluster, &world(&cluster, &pki), &no_tools()).await.unwrap().report;
        let failure = report.failure.unwrap_or_default();
        assert!(
            failure.ends_with("delete keys or raise quota_backend_bytes, then run the action again"),
            "{failure}"
        );
        assert!(report.results["alarms"].contains("NOSPACE"), "{:?}", report.results);
    });
}

#[test]
fn a_survivor_of_a_power_cut_keeps_what_was_acknowledged() {
    let pki = Pki::new();
    on_every_version(async |binaries| {
        let mut servers = trio(&binaries, &pki, |settings| settings).await;
        for place in 0..20 {
            servers[2].client.put(format!("key{place}").as_bytes(), b"value").await.unwrap();
        }
        // Wait until the database contains it all, which is the harder case: etcd then considers its own
        // membership change applied.
        commit_database(&servers[0].client).await;
        for server in &mut servers {
            server.kill().await;
        }
        let member = Path::new(&servers[0].settings.data_dir).join("member");
        let (log, database) = (member.join("wal"), member.join("snap/db"));
        assert!(commit_all(&log, &database).unwrap() > 0, "the record never lags");
        assert_eq!(commit_all(&log, &database).unwrap(), 0);
        servers[0]
            .restart_with(&binaries, |settings| {
                (settings.force_new_cluster, settings.election_timeout_ms) = (true, 500)
            })
            .await;
        commit_database(&alone(&servers[0], &pki).await).await;

        // Now the disk has lost the end of the log, but not the effect of those entries on the database.
        servers[0].kill().await;
        contain(&database, log_end(&log).unwrap().index + 5);
        assert!(commit_all(&log, &database).unwrap() >= 5);
        servers[0].restart(&binaries).await;
        let client = alone(&servers[0], &pki).await;
        client.put(b"after", b"the cut").await.unwrap();
        assert!(client.get(b"after").await.unwrap().is_some(), "{}: it was ignored", binaries.version);
    });
}

/// The read makes the member catch up, and a defragmentation first commits what it has applied.
async fn commit_database(client: &Client) {
    eventually(|| client.confirm_quorum()).await.unwrap();
    client.defragment(patience(0)).await.unwrap();
}

/// The only member of its cluster, with all keys.
async fn alone(server: &Server, pki: &Pki) -> Client {
    let client = server.fresh_client(pki);
    eventually(|| client.confirm_quorum()).await.unwrap();
    assert_eq!(client.members().await.unwrap().len(), 1);
    assert_eq!(client.get(b"key19").await.unwrap().as_deref(), Some(&b"value"[..]));
    client
}

/// Makes a stopped member's database claim to contain the log up to this entry.
fn contain(database: &Path, index: u64) {
    const KEY: &[u8] = b"consistent_index";
    let mut file = std::fs::read(database).unwrap();
    let keys = file.windows(KEY.len()).enumerate().filter(|(_, text)| *text == KEY);
    let values: Vec<usize> = keys.map(|(at, _)| at + KEY.len()).collect();
    for at in values {
        file[at..at + 8].copy_from_slice(&index.to_be_bytes());
    }
    std::fs::write(database, file).unwrap();
}

mod slow {
    use super::*;

    #[test]
    fn a_full_cluster_takes_writes_again_after_maintenance() {
        let pki = Pki::new();
        on_every_version(async |binaries| {
            let small = |settings| Settings { quota_backend_bytes: 4_000_000, ..settings };
            let mut servers = trio(&binaries, &pki, small).await;
            let cluster = cluster(&servers, &pki);
            fill(&servers, |_| "key".to_owned()).await;
            let home = tempfile::tempdir().unwrap();
            snapshot::save(&cluster.client, home.path(), 0, &Progress::default()).await.unwrap();
            let report =
                maintain::maintain(&cluster, &world(&cluster, &pki), &no_tools()).await.unwrap().report;
            assert_eq!(report.failure, None, "{:?}", report.results);
            assert!(report.results["disarmed"].contains("NOSPACE on member "), "{:?}", report.results);
            assert_eq!(servers[0].client.alarms().await.unwrap(), []);
            servers[0].client.put(b"key", &[7; 50_000]).await.unwrap();
            // With nothing to fix, the action simply runs again.
            let report =
                maintain::maintain(&cluster, &world(&cluster, &pki), &no_tools()).await.unwrap().report;
            assert_eq!((report.failure, report.results["disarmed"].as_str()), (None, "none"));

            // With a member down, only a full database is maintained.
            servers[2].kill().await;
            eventually(|| servers[0].client.put(b"key", b"after the election")).await.unwrap();
            let refusal =
                maintain::maintain(&cluster, &world(&cluster, &pki), &no_tools()).await.unwrap_err();
            assert!(refusal.to_string().contains("etcd/2 unreachable"), "{refusal}");
            fill(&servers, |_| "key".to_owned()).await;
            let report =
                maintain::maintain(&cluster, &world(&cluster, &pki), &no_tools()).await.unwrap().report;
            assert_eq!(report.failure, None, "{:?}", report.results);
            assert!(report.results["skipped"].starts_with("etcd/2 unreachable"), "{:?}", report.results);
            servers[0].client.put(b"key", &[7; 50_000]).await.unwrap();
        });
    }
}
