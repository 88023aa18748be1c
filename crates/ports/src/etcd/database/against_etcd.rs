//! What is read from a database, and what is written to it, compared with what real servers make of it.

use std::path::PathBuf;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, GetOptions, PutOptions, Txn, TxnOp, WatchOptions};

use super::*;
use crate::etcd::Client;
use crate::etcd::test_server::{Binaries, PATIENCE, Pki, Server, on_every_version};

const RAISED: i64 = 1_000_000_000;
const LEASE: i64 = 77;

fn patient(server: &Server) -> Client {
    server.client.clone().with_timeout(PATIENCE)
}

/// 300 keys on many pages, a third of them written twice; one has a lease, one is large, and two were deleted.
async fn fill(client: &Client) {
    for batch in [0, 1, 2, 0] {
        let put = |number| TxnOp::put(format!("/{batch}/{number}"), vec![7; 300], None);
        let txn = Txn::new().and_then((0..100).map(put).collect::<Vec<_>>());
        client.call("txn", async |mut raw| raw.txn(txn).await).await.unwrap();
    }
    let id = etcd_client::LeaseGrantOptions::new().with_id(LEASE);
    client.call("lease", async |mut raw| raw.lease_grant(3600, Some(id)).await).await.unwrap();
    let leased = PutOptions::new().with_lease(LEASE);
    client.call("put", async |mut raw| raw.put("leased", "", Some(leased)).await).await.unwrap();
    client.put(b"large", &vec![1; 100_000]).await.unwrap();
    for key in ["/1/1", "/2/2"] {
        client.delete(key.as_bytes()).await.unwrap();
    }
}

/// Every key with its value, revisions and lease.
async fn all_keys(client: &Client) -> Vec<(Vec<u8>, Vec<u8>, [i64; 4])> {
    let all = GetOptions::new().with_all_keys();
    let answer = client.call("get", async |mut raw| raw.get("", Some(all)).await).await.unwrap();
    let numbers =
        |kv: &etcd_client::KeyValue| [kv.create_revision(), kv.mod_revision(), kv.version(), kv.lease()];
    answer.kvs().iter().map(|kv| (kv.key().to_vec(), kv.value().to_vec(), numbers(kv))).collect()
}

/// A snapshot makes the server write everything to its database first.
async fn stopped(server: &mut Server) -> PathBuf {
    patient(server).open_snapshot().await.unwrap().save(&mut io::sink(), |_| {}).await.unwrap();
    server.kill().await;
    Path::new(&server.settings.data_dir).join("member/snap/db")
}

async fn started(mut server: Server, binaries: &Binaries) -> Server {
    server.restart(binaries).await;
    server.serving().await
}

/// The revision to which a watch is told that the history is compacted.
async fn watch_is_told(client: &Client, from: i64) -> i64 {
    let options = WatchOptions::new().with_all_keys().with_start_revision(from);
    let told = client.call("watch", async |mut raw| {
        let mut stream = raw.watch("", Some(options)).await?;
        loop {
            let answer = stream.message().await?.unwrap();
            if !answer.created() {
                return Ok(answer.compact_revision());
            }
        }
    });
    told.await.unwrap()
}

#[test]
fn a_walk_sees_every_record_once_while_the_server_reuses_pages() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let server = Server::alone(&binaries, &pki).await;
        let client = patient(&server);
        fill(&client).await;
        // Hashing makes the server commit first.
        client.preload_database().await.unwrap();
        let database = Path::new(&server.settings.data_dir).join("member/snap/db");
        let runtime = tokio::runtime::Handle::current();
        let reuse_pages = async move || {
            client.compact(client.confirm_quorum().await.unwrap(), true).await.unwrap();
            for _ in 0..30 {
                client.put(b"busy", &[7; 1000]).await.unwrap();
                client.preload_database().await.unwrap();
            }
        };
        let walk = move |is_disturbed: bool| {
            let mut keys = Vec::new();
            let walked = Pages::walk_live_bucket(&database, revisions::RECORDS, &mut |record| {
                if is_disturbed && keys.is_empty() {
                    runtime.block_on(reuse_pages());
                }
                keys.push(record.key.to_vec());
                Ok(())
            });
            walked.map(|()| keys).unwrap()
        };
        let [during, after] = tokio::task::spawn_blocking(move || [true, false].map(walk)).await.unwrap();
        assert!(during.is_sorted_by(|newer, older| newer > older));
        let survivors = &after[30..];
        assert!(survivors.len() >= 300 && survivors.iter().all(|key| during.contains(key)));
    });
}

#[test]
fn a_database_is_described_as_its_server_would() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let mut server = Server::alone(&binaries, &pki).await;
        let client = patient(&server);
        fill(&client).await;
        client.put(b"/1/1", b"again").await.unwrap();
        let revision = client.confirm_quorum().await.unwrap();
        client.compact(revision - 5, true).await.unwrap();
        for (member, kind) in [(0xabc, AlarmType::Nospace), (0, AlarmType::Nospace)] {
            let mut options = AlarmOptions::new();
            options.with_member(member);
            let raise = async |mut raw: etcd_client::Client| {
                raw.alarm(AlarmAction::Activate, kind, Some(options)).await
            };
            client.call("alarm", raise).await.unwrap();
        }
        let (alarms, keys) = (client.alarms().await.unwrap(), all_keys(&client).await.len() as u64);
        assert_eq!((alarms.len(), keys), (2, 301));
        let database = stopped(&mut server).await;
        let version = Some(binaries.version.minor_version());
        let expected = Contents { version, revision, last_key_revision: revision, has_users: false, alarms };
        assert_eq!(describe(&database).unwrap(), expected);
        assert_eq!(count_keys(&database).unwrap(), keys);
        assert_eq!(keys::count_in_shares(&database, 20_000, &mut |_, _| {}).unwrap(), keys);
    });
}

#[test]
fn a_raised_revision_is_served_as_current_and_compacted() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let mut server = Server::alone(&binaries, &pki).await;
        let client = patient(&server);
        fill(&client).await;
        client.compact(3, true).await.unwrap();
        let (before, keys) = (client.confirm_quorum().await.unwrap(), all_keys(&client).await);
        let database = stopped(&mut server).await;
        assert!(raise_revision(&database, RAISED).unwrap());
        let contents = describe(&database).unwrap();
        assert_eq!((contents.revision, contents.last_key_revision), (RAISED, before));
        assert_eq!(count_keys(&database).unwrap(), keys.len() as u64);

        let mut server = started(server, &binaries).await;
        let client = patient(&server);
        assert_eq!(client.confirm_quorum().await.unwrap(), RAISED, "{}", binaries.version);
        assert!(all_keys(&client).await == keys);
        assert_eq!(watch_is_told(&client, before + 1).await, RAISED);
        assert!(client.count_keys(before).await.is_err());
        assert_eq!(client.put(b"later", b"").await.unwrap(), RAISED + 1);
        client.delete(b"later").await.unwrap();
        client.compact(RAISED + 2, true).await.unwrap();
        client.defragment(PATIENCE).await.unwrap();
        assert_eq!(count_keys(&stopped(&mut server).await).unwrap(), keys.len() as u64);

        let server = started(server, &binaries).await;
        let client = patient(&server);
        assert_eq!(client.confirm_quorum().await.unwrap(), RAISED + 2);
        assert!(all_keys(&client).await == keys);
        client.call("revoke", async |mut raw| raw.lease_revoke(LEASE).await).await.unwrap();
        assert_eq!(client.get(b"leased").await.unwrap(), None, "the key still belongs to its lease");
    });
}
