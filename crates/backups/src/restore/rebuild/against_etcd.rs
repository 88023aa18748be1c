//! Generated histories go through the API of a real server, and what is rebuilt from its backup and its log must be
//! what that server has.

use std::collections::BTreeMap;
use std::path::Path;

use etcd_charm_ports::etcd::test_server::{Binaries, PATIENCE, Pki, Server, eventually, on_every_version};
use etcd_charm_ports::etcd::{self, Arrival, Client, Hash, Revision, Survey, UserChange};
use etcd_client::{DeleteOptions, GetOptions, LeaseGrantOptions, PutOptions, Txn, TxnOp};
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use prost::Message as _;

use crate::snapshot::recovering;
use crate::snapshot::restoring::v3::on_scratch;

/// A key with its value, revisions, version and lease.
type Pair = (Vec<u8>, Vec<u8>, [i64; 4]);

/// What a server has at one revision: its keys, the lifetimes of their leases, and its hash.
type State = (Vec<Pair>, BTreeMap<i64, i64>, Hash);

async fn state(client: &Client) -> State {
    let mut raw = client.raw().await;
    let mut leases = BTreeMap::new();
    let options = Some(GetOptions::new().with_all_keys());
    let found = raw.kv_client().max_decoding_message_size(usize::MAX).get("", options).await.unwrap();
    for lease in found.kvs().iter().map(|pair| pair.lease()).filter(|lease| *lease != 0) {
        leases.insert(lease, raw.lease_time_to_live(lease, None).await.unwrap().granted_ttl());
    }
    let pair = |it: &etcd_client::KeyValue| {
        (
            it.key().to_vec(),
            it.value().to_vec(),
            [it.create_revision(), it.mod_revision(), it.version(), it.lease()],
        )
    };
    (found.kvs().iter().map(pair).collect(), leases, client.hash_at(None).await.unwrap())
}

/// Sends one generated request. The numbers of leases also have their highest bit set.
async fn send(raw: &mut etcd_client::Client, random: &mut fastrand::Rng) {
    let key = |random: &mut fastrand::Rng| format!("{}/{}", random.u8(..4), random.u8(..60));
    let lease = [0, 0, 0, 7, 8, -9][random.usize(..6)];
    if lease != 0 {
        // It may exist already.
        drop(raw.lease_grant(3600 + lease, Some(LeaseGrantOptions::new().with_id(lease))).await);
    }
    let put = |random: &mut fastrand::Rng, bytes| {
        TxnOp::put(key(random), vec![random.u8(..); bytes], Some(PutOptions::new().with_lease(lease)))
    };
    let nested = |operation| TxnOp::txn(Txn::new().and_then([operation]));
    let bytes = random.usize(..3000);
    let twin = key(random);
    let operations = match random.u8(..100) {
        0..3 => return drop(raw.lease_revoke(lease).await),
        3 => vec![put(random, 1_500_000)],
        4..8 => vec![TxnOp::delete(&twin[..2], Some(DeleteOptions::new().with_prefix()))],
        8..12 => vec![nested(TxnOp::put(&*twin, "", None)), nested(TxnOp::delete(twin, None))],
        12..16 => (0..100).map(|number| TxnOp::put(format!("3/{number}"), vec![1; bytes], None)).collect(),
        16..30 => vec![put(random, 0), TxnOp::delete("0/", Some(DeleteOptions::new().with_range("0/2")))],
        30..40 => vec![TxnOp::delete(twin, None)],
        _ => vec![put(random, bytes)],
    };
    // etcd refuses a transaction that deletes what it puts.
    drop(raw.txn(Txn::new().and_then(operations)).await);
}

struct Source {
    server: Server,
    random: fastrand::Rng,
    log: Vec<Revision>,
}

impl Source {
    fn client(&self) -> Client {
        self.server.client.clone().with_timeout(PATIENCE)
    }

    /// Sends requests, and records each revision before the next can end its lease.
    async fn write(&mut self, count: usize, ends_with_deletion: bool) {
        let client = self.client();
        let mut reached = client.confirm_quorum().await.unwrap();
        let mut raw = client.raw().await;
        let (mut history, _) = client.history(reached, "").await.unwrap().unwrap();
        for left in (0..count).rev() {
            match left {
                1 if ends_with_deletion => drop(raw.put("last", "", None).await.unwrap()),
                0 if ends_with_deletion => drop(raw.delete("last", None).await.unwrap()),
                _ => send(&mut raw, &mut self.random).await,
            }
            let present = client.confirm_quorum().await.unwrap();
            while reached < present {
                let Arrival::Revision(next) = history.next(PATIENCE).await.unwrap() else { panic!("a gap") };
                reached = next.number;
                self.log.push(Revision { number: reached, ..Revision::decode(&next.changes[..]).unwrap() });
            }
        }
    }

    /// Deletes every key, and records that revision.
    async fn delete_everything(&mut self) {
        let client = self.client();
        let reached = client.confirm_quorum().await.unwrap();
        let (mut history, _) = client.history(reached, "").await.unwrap().unwrap();
        client.raw().await.delete("", Some(DeleteOptions::new().with_all_keys())).await.unwrap();
        let Arrival::Revision(next) = history.next(PATIENCE).await.unwrap() else { panic!("a gap") };
        self.log.push(Revision { number: next.number, ..Revision::decode(&next.changes[..]).unwrap() });
    }

    /// Raises the revision as `recover-quorum` does.
    async fn recover(&mut self, binaries: &Binaries) {
        self.server.kill().await;
        let data = Path::new(&self.server.settings.data_dir);
        let programs = binaries.etcd.parent().unwrap();
        recovering::keep_log(data);
        recovering::leave_alone(programs, data, &data.with_extension("private"), 1 << 40, PATIENCE)
            .await
            .unwrap();
        self.server.restart(binaries).await;
        eventually(|| self.server.client.confirm_quorum()).await.unwrap();
    }

    async fn save_base(&self, home: &Path) {
        let mut base = std::fs::File::create(home.join("base")).unwrap();
        self.client().open_snapshot().await.unwrap().save(&mut base, drop).await.unwrap();
    }

    async fn compact(&self, back: i64) {
        let revision = self.client().confirm_quorum().await.unwrap() - back;
        self.client().compact(revision, true).await.unwrap();
    }
}

/// Rebuilds a state from the backup in `home`, as a drill does and as a restore does.
async fn assert_rebuilt(binaries: &Binaries, home: &Path, log: &[Revision], wanted: &State) {
    let base = home.join("base");
    let path = home.join("db");
    let Hash { revision, compacted, .. } = wanted.2;
    let before = etcd::describe(&base).unwrap();
    let log = || log.iter().filter(|it| (before.revision + 1..=revision).contains(&it.number));
    for compacted in [compacted, revision] {
        let mut survey = Survey::of(&base, compacted, |_| true).unwrap();
        log().for_each(|one| survey.add(one));
        let mut rebuilt = survey.write(&path).unwrap();
        for one in log() {
            if rebuilt.needs(one.number, one.number) {
                rebuilt.add(one.clone()).unwrap();
            }
        }
        rebuilt.finish().unwrap();
        assert_eq!(etcd::verify(&path).unwrap(), None);
        assert_eq!(etcd::has_users(&path).unwrap(), before.has_users);
        assert!(wanted.1.is_empty() || etcd::has_leases(&path).unwrap());
        let programs = binaries.etcd.parent().unwrap();
        // etcd's own tool runs bbolt's check of the whole file.
        let tool = ["etcdutl", "etcdctl"].map(|name| programs.join(name)).into_iter().find(|it| it.exists());
        let checked =
            std::process::Command::new(tool.unwrap()).args(["snapshot", "status"]).arg(&path).output();
        assert!(checked.as_ref().unwrap().status.success(), "{checked:?}");
        let look = async |client: &Client| {
            let found = state(client).await;
            // Deleting everything makes bbolt merge all its branches.
            let all = Some(DeleteOptions::new().with_all_keys());
            client.raw().await.delete("", all).await?;
            client.compact(client.put(b"later", b"").await?, true).await?;
            client.defragment(PATIENCE).await?;
            Ok(found)
        };
        let found =
            on_scratch(programs, PATIENCE, &path, &home.join("scratch"), etcd::Purpose::CheckUnchanged, look)
                .await
                .unwrap();
        assert!(found.0 == wanted.0, "{}: other keys at revision {revision}", binaries.version);
        assert_eq!((&found.1, found.2.revision, found.2.compacted), (&wanted.1, revision, compacted));
        assert!(compacted != wanted.2.compacted || found.2 == wanted.2, "{}: another hash", binaries.version);
    }
}

mod slow {
    use super::*;

    /// Without any key, etcd also hashes the history that the recovery has only marked as compacted.
    #[test]
    fn a_recovered_cluster_is_rebuilt_with_its_hash_even_when_it_has_no_keys() {
        on_every_version(async |binaries| {
            let pki = Pki::new();
            let home = tempfile::tempdir().unwrap();
            let server = Server::alone(&binaries, &pki).await;
            let mut source = Source { server, random: fastrand::Rng::with_seed(0), log: Vec::new() };
            let assert_same = async |source: &Source| {
                assert_rebuilt(&binaries, home.path(), &source.log, &state(&source.client()).await).await;
            };
            source.write(20, true).await;
            source.client().put(b"survivor", b"").await.unwrap();
            source.recover(&binaries).await;
            source.save_base(home.path()).await;
            assert_same(&source).await;

            source.delete_everything().await;
            assert_same(&source).await;

            source.recover(&binaries).await;
            source.save_base(home.path()).await;
            assert_same(&source).await;

            source.write(2, true).await;
            source.compact(1).await;
            assert_same(&source).await;
        });
    }

    #[test]
    fn a_rebuilt_database_has_the_keys_and_the_hash_of_its_source() {
        let seed = any::<u64>().new_tree(&mut TestRunner::default()).unwrap().current();
        on_every_version(async |first| {
            let pki = Pki::new();
            let home = tempfile::tempdir().unwrap();
            let random = fastrand::Rng::with_seed(seed + u64::from(first.version.minor));
            let minor = first.version.minor;
            let mut source = Source { server: Server::alone(&first, &pki).await, random, log: Vec::new() };
            source.write(100, false).await;
            if minor % 2 == 0 {
                source.compact(10).await;
                let name = etcd_charm_ports::tls::Certificate::leaf(
                    str::from_utf8(&pki.credentials.cert_pem).unwrap(),
                );
                source.client().make_root(&name.unwrap().common_name.unwrap()).await.unwrap();
                source.client().make_root("root").await.unwrap();
                source.client().change_users(&[vec![UserChange::Enable]]).await.unwrap();
            }
            source.save_base(home.path()).await;

            source.write(60, true).await;
            assert_rebuilt(&first, home.path(), &source.log, &state(&source.client()).await).await;
            source.compact(0).await;
            assert_rebuilt(&first, home.path(), &source.log, &state(&source.client()).await).await;

            // The distribution's 3.5 is too old for an upgrade to 3.6.
            let last = if minor % 2 == 0 { Binaries::of(&format!("3.{}", minor + 1)) } else { first };
            source.server.restart(&last).await;
            eventually(|| source.server.client.confirm_quorum()).await.unwrap();
            source.write(60, true).await;
            source.compact(0).await;
            source.write(60, false).await;
            assert_rebuilt(&last, home.path(), &source.log, &state(&source.client()).await).await;
        });
    }
}
