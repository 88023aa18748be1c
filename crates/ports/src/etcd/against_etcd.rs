//! Tests of this module against real servers of every supported minor version: they settle what etcd's
//! documentation leaves open.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::database::consistent_index;
use super::test_server::{
    PATIENCE, Pki, Server, add_learner, binaries, eventually, free_url, made, on_every_version, settings,
};
use super::{
    Alarm, AlarmKind, Client, ClusterState, Compaction, Credentials, Error, Lock, MemberId, Permission,
    Settings, Taken, Version, agreed_version, check_snapshot, has_users, log_end, reach,
};

#[tokio::test]
async fn a_server_reports_its_state() {
    let pki = Pki::new();
    for binaries in binaries() {
        let server = Server::alone(&binaries, &pki).await;
        let status = server.client.status().await.unwrap();
        assert_eq!(status.version, binaries.version);
        assert_eq!(status.raft_leader, Some(status.member));
        assert!(!status.learner && status.errors.is_empty() && status.db_size_bytes > 0);
        let members = server.client.members().await.unwrap();
        assert_eq!(members.len(), 1);
        assert_eq!((members[0].id, members[0].name.as_str()), (status.member, "first"));
        assert_eq!(members[0].client_urls, std::slice::from_ref(&server.client_url));
        assert_eq!(server.client.alarms().await.unwrap(), []);
    }
}

#[tokio::test]
async fn keys_are_written_read_and_deleted() {
    let pki = Pki::new();
    for binaries in binaries() {
        let Server { client, .. } = &Server::alone(&binaries, &pki).await;
        let before = client.confirm_quorum().await.unwrap();
        assert_eq!(client.put(b"key", b"value").await.unwrap(), before + 1);
        assert_eq!(client.get(b"key").await.unwrap(), Some(b"value".to_vec()));
        assert!(client.delete(b"key").await.unwrap());
        assert!(!client.delete(b"key").await.unwrap());
        assert_eq!(client.get(b"key").await.unwrap(), None);
    }
}

#[tokio::test]
async fn the_end_of_a_log_is_read_while_its_server_runs() {
    let pki = Pki::new();
    for binaries in binaries() {
        let server = Server::alone(&binaries, &pki).await;
        for _ in 0..5 {
            server.client.put(b"key", b"value").await.unwrap();
        }
        let status = server.client.status().await.unwrap();
        let end = log_end(&Path::new(&server.settings.data_dir).join("member/wal")).unwrap();
        assert_eq!((end.term, end.index), (status.raft_term, status.raft_index), "{}", binaries.version);
    }
}

/// On 3.4 a change of the membership alone is not recorded.
#[tokio::test]
async fn a_written_key_records_the_members_added_before_it() {
    let pki = Pki::new();
    for binaries in binaries() {
        let server = Server::alone(&binaries, &pki).await;
        let peer_url = free_url();
        add_learner(&server.client, &peer_url).await;
        let added = server.client.status().await.unwrap().raft_index;
        server.client.save_index().await.unwrap();
        let database = Path::new(&server.settings.data_dir).join("member/snap/db");
        let deadline = Instant::now() + PATIENCE;
        // etcd writes to the file every 100 ms.
        while !consistent_index(&database).is_ok_and(|index| index > added) {
            assert!(Instant::now() < deadline, "{}", binaries.version);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test]
async fn the_version_that_a_cluster_has_adopted_is_in_its_log() {
    let pki = Pki::new();
    for binaries in binaries() {
        let server = Server::alone(&binaries, &pki).await;
        let member = Path::new(&server.settings.data_dir).join("member");
        let adopted = || agreed_version(&member.join("wal"), &member.join("snap")).ok().flatten();
        let deadline = Instant::now() + PATIENCE;
        while adopted() != Some(binaries.version.minor_version()) {
            assert!(Instant::now() < deadline, "{}: {:?}", binaries.version, adopted());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Two clusters under one authority: the first answer is not simply accepted.
#[tokio::test]
async fn only_the_known_clusters_answers_count() {
    let pki = Pki::new();
    let binaries = binaries();
    let (own, other) = (Server::alone(&binaries[0], &pki).await, Server::alone(&binaries[0], &pki).await);
    let cluster = Some(own.client.status().await.unwrap().cluster);
    let misled = other.client.clone().of_cluster(cluster);
    for error in [misled.confirm_quorum().await.unwrap_err(), misled.members().await.unwrap_err()] {
        assert!(matches!(error, Error::AnotherCluster { .. }), "{error:?}");
    }
    own.client.clone().of_cluster(cluster).confirm_quorum().await.unwrap();
    let endpoints = [other.client_url.clone(), own.client_url.clone()];
    for _ in 0..5 {
        let reached = reach(&endpoints, &pki.credentials, cluster).await.unwrap();
        assert_eq!(reached.endpoint(), own.client_url);
    }
    let nobody = reach(&endpoints[..1], &pki.credentials, cluster).await.unwrap_err().to_string();
    assert!(nobody.contains("it belongs to cluster "), "{nobody}");
}

#[test]
fn a_learner_is_added_started_promoted_and_removed() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let first = Server::alone(&binaries, &pki).await;
        let mut joiner = settings("second", &pki);
        let peer_url = joiner.initial_advertise_peer_urls[0].clone();
        let (id, members) = first.client.add_learner(&peer_url).await.unwrap();
        let added = members.iter().find(|member| member.id == id).unwrap();
        assert!(added.learner && !added.is_started() && members.len() == 2);
        refusals_while_a_learner_waits(&first, id, &peer_url).await;

        joiner.initial_cluster_state = ClusterState::Existing;
        joiner.initial_cluster.push(("first".to_owned(), first.peer_url().to_owned()));
        let second = Server::start(&binaries, joiner, &pki);
        let status = eventually(|| second.client.status()).await.unwrap();
        assert!(status.learner && status.member == id);
        let refused = second.client.confirm_quorum().await.unwrap_err();
        assert!(matches!(refused, Error::LearnerCannotServe), "{refused:?}");
        let endpoints = [free_url(), second.client_url.clone(), first.client_url.clone()];
        let reached = reach(&endpoints, &pki.credentials, None).await.unwrap();
        assert_eq!(reached.endpoint(), first.client_url);

        made(eventually(|| first.client.promote(id)).await, |error| matches!(error, Error::NotALearner));
        eventually(|| second.client.confirm_quorum()).await.unwrap();
        assert!(matches!(eventually(|| first.client.promote(id)).await, Err(Error::NotALearner)));
        leadership_moves(&first, &second, id).await;
        peer_urls_are_checked(&first, &second, id).await;

        made(eventually(|| first.client.remove(id)).await, |error| matches!(error, Error::MemberNotFound));
        // The raft leader removed itself, so the others first elect another one.
        assert!(matches!(eventually(|| first.client.remove(id)).await, Err(Error::MemberNotFound)));
        let own = eventually(|| first.client.status()).await.unwrap().member;
        eventually(|| first.client.confirm_quorum()).await.unwrap();
        assert_eq!(first.client.members().await.unwrap().len(), 1);
        let last = first.client.remove(own).await.unwrap_err();
        assert!(matches!(last, Error::NotEnoughStarted), "{last:?}");
    });
}

/// Raft silently drops a membership change that follows another too closely, and the request then times out.
async fn refusal_to_add(server: &Server, peer_url: &str) -> Error {
    let ask = || async {
        match server.client.add_learner(peer_url).await.unwrap_err() {
            dropped @ Error::TimedOut(..) => Err(dropped),
            refusal => Ok(refusal),
        }
    };
    eventually(ask).await.unwrap()
}

async fn refusals_while_a_learner_waits(first: &Server, learner: MemberId, peer_url: &str) {
    let another = refusal_to_add(first, &free_url()).await;
    assert!(matches!(another, Error::TooManyLearners), "{another:?}");
    let same = refusal_to_add(first, peer_url).await;
    assert!(matches!(same, Error::PeerUrlExists | Error::MemberIdExists), "{same:?}");
    let early = first.client.promote(learner).await.unwrap_err();
    assert!(matches!(early, Error::NotInSync), "{early:?}");
    let unknown = MemberId(0xdead);
    for outcome in [first.client.promote(unknown).await, eventually(|| first.client.remove(unknown)).await] {
        assert!(matches!(outcome, Err(Error::MemberNotFound)), "{outcome:?}");
    }
}

async fn leadership_moves(first: &Server, second: &Server, id: MemberId) {
    let own = first.client.status().await.unwrap().member;
    let refused = first.client.move_leader(MemberId(0xdead)).await.unwrap_err();
    assert!(matches!(refused, Error::BadTransferee), "{refused:?}");
    first.client.move_leader(id).await.unwrap();
    let refused = first.client.move_leader(own).await.unwrap_err();
    assert!(matches!(refused, Error::NotLeader), "{refused:?}");
    assert_eq!(second.client.status().await.unwrap().raft_leader, Some(id));
}

async fn peer_urls_are_checked(first: &Server, second: &Server, id: MemberId) {
    let taken_urls = [first.peer_url().to_owned()];
    let taken = eventually(|| first.client.update_peer_urls(id, &taken_urls)).await.unwrap_err();
    assert!(matches!(taken, Error::PeerUrlExists), "{taken:?}");
    for urls in [vec!["127.0.0.1:2380".to_owned()], vec![]] {
        assert!(matches!(first.client.update_peer_urls(id, &urls).await, Err(Error::NotAUrl { .. })));
    }
    let own_urls = [second.peer_url().to_owned()];
    eventually(|| first.client.update_peer_urls(id, &own_urls)).await.unwrap();
}

#[tokio::test]
async fn a_rejected_read_proves_a_quorum() {
    let pki = Pki::new();
    for binaries in binaries() {
        let server = Server::alone(&binaries, &pki).await;
        let client = &server.client;
        assert_eq!(client.prove_quorum().await.unwrap(), Permission::Granted);
        server.lock_out().await;
        let refused = client.confirm_quorum().await.unwrap_err();
        assert!(matches!(refused, Error::Denied), "{refused:?}");
        assert_eq!(client.prove_quorum().await.unwrap(), Permission::Denied);
        assert!(has_users(&Path::new(&server.settings.data_dir).join("member/snap/db")).unwrap());
        let status = client.status().await;
        assert!(matches!(status, Ok(_) | Err(Error::Denied)), "{status:?}");
    }
}

#[test]
fn every_version_has_the_metrics_that_explain_a_slow_server() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let Server { client, .. } = &Server::alone(&binaries, &pki).await;
        client.put(b"key", b"value").await.unwrap();
        let metrics = client.server_metrics().await.unwrap();
        assert_eq!((metrics.leader_changes, metrics.watchers), (1, 0));
        assert!(metrics.memory_bytes > 1 << 20 && metrics.started_s > 0, "{metrics:?}");
    });
}

#[test]
fn the_syncs_of_an_idle_server_are_timed_without_a_write() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let Server { client, .. } = &Server::alone(&binaries, &pki).await;
        let revision = client.status().await.unwrap().revision;
        // The first measurement may still see the syncs of the server's start.
        for _ in 0..2 {
            assert!(matches!(client.sync_time(PATIENCE).await.unwrap(), super::SyncTime::Mean(_)));
        }
        assert_eq!(client.status().await.unwrap().revision, revision);
    });
}

#[test]
fn a_lock_keeps_others_out_while_its_holder_lives() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let Server { client, .. } = &Server::alone(&binaries, &pki).await;
        let lock = locked(client, "etcd/0", 21).await.unwrap();
        let others = client.try_lock("lock", "etcd/1", 2, is_unit).await.unwrap();
        assert!(matches!(others, Taken::Elsewhere(holder) if holder.by == "etcd/0"));
        its_lease_is_renewed(client).await;
        lock.unlock().await.unwrap();
        assert_eq!(client.lock_holder("lock").await.unwrap(), None);

        drop(locked(client, "etcd/1", 60).await.unwrap());
        let again = locked(client, "etcd/1", 2).await.unwrap();
        drop(again);
        let deadline = Instant::now() + PATIENCE;
        while locked(client, "etcd/2", 60).await.is_none() {
            assert!(Instant::now() < deadline, "a dropped lock ends with its lease");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    });
}

/// Waits until the time that the lock's lease has left grows. Without a renewal that time runs out.
async fn its_lease_is_renewed(client: &Client) {
    let mut raw = client.raw().await;
    let lease = raw.get("lock", None).await.unwrap().kvs()[0].lease();
    let (mut before, deadline) = (i64::MAX, Instant::now() + PATIENCE);
    loop {
        let left = raw.lease_time_to_live(lease, None).await.unwrap().ttl();
        if left > before {
            return;
        }
        assert!(left >= 0 && Instant::now() < deadline, "the lease was not renewed");
        before = left;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn is_unit(name: &str) -> bool {
    name.starts_with("etcd/")
}

async fn locked(client: &Client, holder: &str, ttl_s: i64) -> Option<Lock> {
    match client.try_lock("lock", holder, ttl_s, is_unit).await.unwrap() {
        Taken::Held(lock) => Some(lock),
        Taken::Elsewhere(_) => None,
    }
}

#[tokio::test]
async fn a_clients_own_key_is_not_a_lock() {
    let pki = Pki::new();
    for binaries in binaries() {
        let Server { client, .. } = &Server::alone(&binaries, &pki).await;
        for junk in ["", "etcd/1", "rolling upgrade, ask Bob"] {
            client.put(b"lock", junk.as_bytes()).await.unwrap();
            let lock = locked(client, "etcd/0", 60).await.unwrap();
            assert!(locked(client, "etcd/1", 60).await.is_none(), "{junk:?}");
            lock.unlock().await.unwrap();
            assert_eq!(client.lock_holder("lock").await.unwrap(), None);
        }
        // With a lease, but written by somebody who does not take locks.
        drop(client.try_lock("lock", "Bob", 60, |_| true).await.unwrap());
        assert!(locked(client, "etcd/0", 60).await.is_some());
    }
}

#[tokio::test]
async fn a_lock_survives_a_restart_of_the_server_it_was_taken_through() {
    let pki = Pki::new();
    for binaries in binaries() {
        let mut server = Server::alone(&binaries, &pki).await;
        let lock = locked(&server.client, "etcd/0", 60).await.unwrap();
        server.restart(&binaries).await;
        let fresh = server.fresh_client(&pki);
        eventually(|| fresh.confirm_quorum()).await.unwrap();
        assert_eq!(fresh.lock_holder("lock").await.unwrap().as_deref(), Some("etcd/0"));
        lock.unlock().await.unwrap();
        assert_eq!(fresh.lock_holder("lock").await.unwrap(), None);
    }
}

/// How a server reports that it compares its data with the others before it serves: a flag up to 3.5, later a
/// feature gate, in which case the old flag is reported as off.
fn corrupt_check_on(version: &Version) -> (&'static str, Value) {
    if (version.major, version.minor) < (3, 6) {
        ("initial-corrupt-check", json!(true))
    } else {
        ("feature-gates", json!("InitialCorruptCheck=true"))
    }
}

#[tokio::test]
async fn settings_take_effect() {
    let pki = Pki::new();
    for binaries in binaries() {
        let rule = Compaction { mode: "revision".to_owned(), retention: "1000".to_owned() };
        let wanted = Settings {
            heartbeat_interval_ms: 150,
            election_timeout_ms: 1500,
            snapshot_count: 12_345,
            quota_backend_bytes: 3_000_000_000,
            auto_compaction: Some(rule),
            ..settings("first", &pki)
        };
        let server = Server::start(&binaries, wanted, &pki).serving().await;
        let said = server.started_with();
        let expected = [
            ("heartbeat-interval", json!("150ms")),
            ("election-timeout", json!("1.5s")),
            ("snapshot-count", json!(12_345)),
            ("pre-vote", json!(true)),
            corrupt_check_on(&binaries.version),
            ("initial-cluster-token", json!("test")),
            ("auto-compaction-mode", json!("revision")),
            ("quota-backend-bytes", json!(3_000_000_000_u64)),
        ];
        for (key, value) in expected {
            assert_eq!(said[key], value, "{} {key}: {said}", binaries.version);
        }
    }
}

#[tokio::test]
async fn an_incomplete_snapshot_is_rejected() {
    let pki = Pki::new();
    for binaries in binaries() {
        let Server { client, .. } = &Server::alone(&binaries, &pki).await;
        for place in 0..100_u32 {
            client.put(format!("key{place}").as_bytes(), &[7; 10_000]).await.unwrap();
        }
        let (mut file, mut seen) = (Vec::new(), 0);
        let stream = client.open_snapshot().await.unwrap();
        let summary = stream.save(&mut file, |bytes| seen = bytes).await.unwrap();
        assert_eq!((summary.bytes, seen), (file.len() as u64, file.len() as u64));
        assert!(summary.bytes > 1_000_000);
        assert_eq!(summary.revision, client.confirm_quorum().await.unwrap());
        assert_eq!(summary.version, binaries.version);
        assert_eq!(check_snapshot(file.as_slice()).unwrap(), (summary.bytes, summary.sha256));
        let middle = file.len() / 2;
        file[middle] ^= 1;
        assert!(matches!(check_snapshot(file.as_slice()), Err(Error::BrokenSnapshot { .. })));
    }
}

#[tokio::test]
async fn compaction_drops_history_and_defragmentation_returns_space() {
    let pki = Pki::new();
    for binaries in binaries() {
        let Server { client, .. } = &Server::alone(&binaries, &pki).await;
        for _ in 0..200 {
            client.put(b"key", &[7; 20_000]).await.unwrap();
        }
        let revision = client.confirm_quorum().await.unwrap();
        let before = client.status().await.unwrap();
        client.compact(revision, true).await.unwrap();
        let refused = client.compact(revision, false).await.unwrap_err();
        assert!(matches!(refused, Error::Compacted), "{refused:?}");
        let refused = client.compact(revision + 100, false).await.unwrap_err();
        assert!(matches!(refused, Error::FutureRevision), "{refused:?}");
        client.defragment(Duration::from_secs(30)).await.unwrap();
        let after = client.status().await.unwrap();
        assert!(after.db_size_bytes < before.db_size_bytes / 10, "{before:?} {after:?}");
    }
}

#[tokio::test]
async fn a_full_database_raises_an_alarm_that_can_be_cleared() {
    let pki = Pki::new();
    for binaries in binaries() {
        let small = Settings { quota_backend_bytes: 2_000_000, ..settings("first", &pki) };
        let Server { client, .. } = &Server::start(&binaries, small, &pki).serving().await;
        let mut refused = None;
        for _ in 0..200 {
            refused = client.put(b"key", &[7; 50_000]).await.err();
            if refused.is_some() {
                break;
            }
        }
        assert!(matches!(refused, Some(Error::NoSpace)), "{refused:?}");
        let lock = client.try_lock("lock", "etcd/0", 2, is_unit).await;
        assert!(matches!(lock, Err(Error::NoSpace)), "{lock:?}");
        let status = client.status().await.unwrap();
        let alarm = Alarm { member: Some(status.member), kind: AlarmKind::NoSpace };
        assert_eq!(client.alarms().await.unwrap(), [alarm]);
        client.compact(status.revision, true).await.unwrap();
        client.defragment(Duration::from_secs(30)).await.unwrap();
        client.disarm(&alarm).await.unwrap();
        assert_eq!(client.alarms().await.unwrap(), []);
        client.put(b"key", b"small").await.unwrap();
    }
}

#[tokio::test]
async fn a_write_that_a_full_database_has_rejected_stays_rejected_after_a_crash() {
    let pki = Pki::new();
    for binaries in binaries() {
        let mut server = Server::alone(&binaries, &pki).await;
        let alarm = Alarm { member: Some(MemberId(7)), kind: AlarmKind::NoSpace };
        server.client.put(b"deleted", b"").await.unwrap();
        server.client.raise(&alarm).await.unwrap();
        // A deletion moves the point from which etcd replays its log past the start of the alarm.
        server.client.delete(b"deleted").await.unwrap();
        assert!(matches!(server.client.put(b"rejected", b"").await, Err(Error::NoSpace)));
        server.client.disarm_all(&[alarm]).await.unwrap();
        server.commit().await;
        server.restart(&binaries).await;
        server = server.serving().await;
        assert_eq!(server.client.get(b"rejected").await.unwrap(), None, "{}", binaries.version);
    }
}

#[tokio::test]
async fn unreachable_members_are_distinguished() {
    let (pki, stranger) = (Pki::new(), Pki::new());
    let nobody = Client::connect(&free_url(), &pki.credentials).unwrap();
    let error = nobody.confirm_quorum().await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }), "{error:?}");

    let mute = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("https://{}", mute.local_addr().unwrap());
    let client =
        Client::connect(&endpoint, &pki.credentials).unwrap().with_timeout(Duration::from_millis(300));
    let error = client.confirm_quorum().await.unwrap_err();
    // Only the long targets set this variable: they leave the processors time for each test.
    let limit_ms = if std::env::var_os("TEST_TIMED").is_some() { 2000 } else { u64::MAX };
    assert!(matches!(error, Error::TimedOut(_, ms) if (300..limit_ms).contains(&ms)), "{error:?}");

    for binaries in binaries() {
        let server = Server::alone(&binaries, &pki).await;
        let trusts_another = stranger.credentials.clone();
        let comes_from_another =
            Credentials { ca_pem: pki.credentials.ca_pem.clone(), ..stranger.credentials.clone() };
        for credentials in [trusts_another, comes_from_another] {
            let client = Client::connect(&server.client_url, &credentials).unwrap().with_timeout(PATIENCE);
            let error = client.confirm_quorum().await.unwrap_err();
            // A server that rejects a certificate may close the connection before its reason has arrived.
            let hung_up = matches!(&error, Error::Unreachable(_, cause)
                if cause.contains("broken pipe") || cause.contains("reset"));
            assert!(matches!(error, Error::TlsRefused { .. }) || hung_up, "{error:?}");
        }
    }
}
