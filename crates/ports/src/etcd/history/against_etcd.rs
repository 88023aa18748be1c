//! Watches, hashes and the time of real servers.

use etcd_client::{DeleteOptions, PutOptions, Txn, TxnOp};

use super::*;
use crate::etcd::test_server::{PATIENCE, Pki, Server, on_every_version};

async fn fingerprint(client: &Client, revision: i64, salt: &str) -> Option<u64> {
    client.history(revision, salt).await.unwrap().map(|(_, fingerprint)| fingerprint)
}

async fn next(history: &mut History) -> (Recorded, Vec<Change>) {
    let Arrival::Revision(recorded) = history.next(PATIENCE).await.unwrap() else { panic!("no revision") };
    let changes = <Revision as prost::Message>::decode(&recorded.changes[..]).unwrap().changes;
    (recorded, changes)
}

/// Puts this many keys of this length, and deletes them in one revision, which it returns.
async fn delete_many(client: &Client, count: usize, length: usize) -> i64 {
    let mut raw = client.raw().await;
    let keys: Vec<String> =
        (0..count).map(|number| format!("many/{number}/{}", "x".repeat(length))).collect();
    for some in keys.chunks((1_000_000 / length).min(100)) {
        let puts: Vec<TxnOp> = some.iter().map(|key| TxnOp::put(key.as_str(), "", None)).collect();
        raw.txn(Txn::new().and_then(puts)).await.unwrap();
    }
    raw.delete("many/", Some(DeleteOptions::new().with_prefix())).await.unwrap().header().unwrap().revision()
}

#[test]
fn a_fingerprint_tells_two_histories_apart_although_their_last_write_is_the_same() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let (one, other) = tokio::join!(Server::alone(&binaries, &pki), Server::alone(&binaries, &pki));
        let [one, other] = [&one, &other].map(|server| server.client.clone().with_timeout(PATIENCE));
        let (mut history, empty) = one.history(1, "salt").await.unwrap().unwrap();
        for (client, key) in [(&one, b"a"), (&other, b"b")] {
            client.put(key, b"1").await.unwrap();
            client.put(b"a", b"2").await.unwrap();
        }
        let (first, (second, changes)) = (next(&mut history).await.0, next(&mut history).await);
        assert_eq!(
            (empty, first.number, second.number, changes[0].value.clone()),
            (0, 2, 3, Some(b"2".into()))
        );
        assert_eq!(fingerprint(&one, 3, "salt").await, Some(second.fingerprint));
        assert_ne!(fingerprint(&other, 3, "salt").await, Some(second.fingerprint));
        assert_ne!(fingerprint(&one, 3, "pepper").await, Some(second.fingerprint));

        one.compact(3, true).await.unwrap();
        assert_eq!(fingerprint(&one, 2, "salt").await, None);
        assert_eq!(
            one.hash_at(Some(3)).await.unwrap().compacted,
            3,
            "not the hash from before the compaction"
        );
        let (before_ms, told_ms) = (crate::clock::now_ms(), one.clock_ms().await.unwrap());
        assert!((before_ms - 500..=crate::clock::now_ms() + 500).contains(&told_ms));
    });
}

#[test]
fn a_large_deletion_arrives_whole_and_one_beyond_the_limit_is_a_gap() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let server = Server::alone(&binaries, &pki).await;
        let client = server.client.clone().with_timeout(PATIENCE);
        // Its events are more than the client library takes in one message.
        let revision = delete_many(&client, 5000, 1000).await;
        client.put(b"after", b"").await.unwrap();
        let (mut history, _) = client.history(revision - 1, "").await.unwrap().unwrap();
        let (deletion, changes) = next(&mut history).await;
        assert!(changes.len() == 5000 && changes.iter().all(|change| change.value.is_none()));
        assert_eq!(next(&mut history).await.1[0].key, b"after");
        assert_eq!(fingerprint(&client, revision, "").await, Some(deletion.fingerprint));

        let revision = delete_many(&client, 26, 1_000_000).await;
        let (mut history, _) = client.history(revision - 1, "").await.unwrap().unwrap();
        assert!(matches!(history.next(PATIENCE).await.unwrap(), Arrival::Gap));
        assert!(fingerprint(&client, revision, "").await.is_some(), "a timeline can begin there");
    });
}

#[test]
fn the_leases_of_a_backlog_are_looked_up_together_and_each_key_gets_its_own_lifetime() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let server = Server::alone(&binaries, &pki).await;
        let client = server.client.clone().with_timeout(PATIENCE);
        let mut raw = client.raw().await;
        let from = client.put(b"before", b"").await.unwrap();
        let lifetimes = 1000..1000 + 2 * LOOKUPS_MAX as i64;
        for ttl_s in lifetimes.clone() {
            let options = PutOptions::new().with_lease(client.grant(ttl_s).await.unwrap());
            raw.put(ttl_s.to_string(), "", Some(options)).await.unwrap();
        }
        let (mut history, _) = client.history(from, "").await.unwrap().unwrap();
        for ttl_s in lifetimes {
            let (_, changes) = next(&mut history).await;
            assert_eq!(changes[0].key, ttl_s.to_string().as_bytes());
            assert_eq!(changes[0].lease_ttl_s, ttl_s);
            assert_eq!(history.lifetimes.len() % LOOKUPS_MAX, 0);
        }
    });
}
