//! The services of three real members write to a real MinIO, while everything that can happen to them does.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Instant;

use age::secrecy::ExposeSecret as _;
use etcd_charm_ports::etcd::test_server::{self, Binaries, Pki, Server, eventually};
use etcd_charm_ports::etcd::{self, Hash};
use etcd_charm_rules::relations::object_storage::Secret;
use etcd_charm_rules::relations::s3::Bucket;
use etcd_charm_rules::world::backups::{Location, PrivateKeys, Settings};
use etcd_client::{DeleteOptions, PutOptions, Txn, TxnOp};
use futures_util::future::join_all;
use proptest::sample::select;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;
use tokio::process::{Child, Command};
use tokio::sync::Notify;

use super::spool::Spool;
use super::*;
use crate::catalog::Source;
use crate::catalog::history::{self, History};
use crate::catalog::listing::{self, Depth};
use crate::format::codec::Keys;
use crate::progress::Progress;
use crate::restore::plan::{Plan, to_revision};
use crate::restore::rebuild::is_unsound;
use crate::restore::rebuild::{HashAt, Rebuild};
use crate::store::Store;
use crate::undo::keys::selection::Selection;

struct Stage {
    home: tempfile::TempDir,
    binaries: Binaries,
    /// The servers read its files for each connection.
    _pki: Pki,
    servers: Vec<Server>,
    settings: Settings,
    store: Store,
    kills: [Notify; 3],
    /// A service that is killed stays down meanwhile.
    is_down: [Cell<bool>; 3],
    /// The source's hash at some of its revisions.
    hashes: RefCell<Vec<Hash>>,
    writes: Cell<bool>,
}

impl Stage {
    async fn new(binaries: Binaries) -> Stage {
        let home = tempfile::tempdir().unwrap();
        let pki = Pki::new();
        let wanted = |name| etcd::Settings { election_timeout_ms: 2000, ..test_server::settings(name, &pki) };
        let mut servers = vec![Server::start(&binaries, wanted("0"), &pki).serving().await];
        for name in ["1", "2"] {
            servers.push(test_server::join(&binaries, &pki, &servers, wanted(name), true).await);
        }
        for server in &servers {
            let common = home.path().join(&server.settings.name);
            let config = server.settings.render(&binaries.version).into_bytes();
            let etcd::Credentials { ca_pem, cert_pem, key_pem } = pki.credentials.clone();
            std::fs::create_dir(&common).unwrap();
            for (name, text) in [
                ("ca.crt", ca_pem),
                ("client.crt", cert_pem),
                ("client.key", key_pem),
                ("etcd.conf.yml", config),
            ] {
                std::fs::write(common.join(name), text).unwrap();
            }
        }
        std::fs::create_dir_all(home.path().join("s3/backups")).unwrap();
        let endpoint = test_server::free_url().replace("https", "http");
        let bag =
            [("endpoint", endpoint.as_str()), ("access-key", "the-user"), ("secret-key", "the-password")];
        let bag = bag.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let key = age::pq::Identity::generate();
        let settings = Settings {
            source: "etcd-1".to_owned(),
            cluster: servers[0].client.status().await.unwrap().cluster,
            era: 0,
            salt: Secret("salt".to_owned()),
            location: Location::Bucket(Box::new(Bucket::read(&bag, &bag, "backups").unwrap())),
            quota_bytes: 0,
            certificates: String::new(),
            addresses: Default::default(),
            proxies: Default::default(),
            schedule: "yearly".to_owned(),
            keep: 1,
            tiers: Default::default(),
            log_window_s: 3600,
            recipients: vec![key.to_public().to_string()],
            key_file: None,
            keys: Some(PrivateKeys::Given(Secret(key.to_string().expose_secret().to_owned()))),
        };
        let store = Store::open(&settings.location, &settings.proxies).unwrap();
        let kills = Default::default();
        let hashes = RefCell::default();
        Stage {
            home,
            binaries,
            _pki: pki,
            servers,
            settings,
            store,
            kills,
            is_down: Default::default(),
            hashes,
            writes: Cell::new(true),
        }
    }

    fn start_s3(&self) -> Child {
        let Location::Bucket(bucket) = &self.settings.location else { unreachable!() };
        let mut minio = Command::new(std::env::var_os("MINIO").expect("set MINIO (the Makefile does)"));
        minio.args(["server", "--quiet", "--address", bucket.endpoint.trim_start_matches("http://")]);
        minio.envs([("MINIO_ROOT_USER", "the-user"), ("MINIO_ROOT_PASSWORD", "the-password")]);
        minio.envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")]).env("HOME", self.home.path());
        minio.arg(self.home.path().join("s3")).stdout(Stdio::null()).stderr(Stdio::null());
        minio.kill_on_drop(true).spawn().unwrap()
    }

    fn programs(&self) -> PathBuf {
        self.binaries.etcd.parent().unwrap().to_owned()
    }

    /// Dropping it is what a kill does: nothing is saved.
    async fn service(&self, unit: usize) {
        loop {
            while self.is_down[unit].get() {
                sleep(SECOND / 5).await;
            }
            let common = self.home.path().join(unit.to_string());
            let programs = self.programs();
            let work = common.join("work");
            let reports = common.join("reports");
            let places = Places { common, work, reports, programs: Box::new(move || programs.clone()) };
            let shared = Shared::new(self.settings.clone(), places).unwrap();
            tokio::select! {
                () = Box::pin(serve(&shared, pending())) => unreachable!(),
                () = self.kills[unit].notified() => {}
            }
        }
    }

    /// Elections refuse some of its writes, which does not matter: the hashes say what the source has.
    async fn write(&self) {
        let (client, mut raw) = (&self.servers[0].client, self.servers[0].client.raw().await);
        let put = |key: String, lease| TxnOp::put(key, "value", Some(PutOptions::new().with_lease(lease)));
        for round in (0..).take_while(|_| self.writes.get()) {
            let granted = raw.lease_grant([3, 600, 600][round % 3], None).await;
            let lease = granted.map_or(0, |lease| lease.id());
            let many = |part| (0..100).map(|n| put(format!("many/{part}/{n}"), 0)).collect::<Vec<_>>();
            let nested = |operation| TxnOp::txn(Txn::new().and_then([operation]));
            let all = [
                vec![
                    put(format!("leased/{round}"), lease),
                    put("shared".into(), lease),
                    TxnOp::delete("plain", None),
                ],
                vec![TxnOp::put("plain", vec![round as u8; if round % 20 == 0 { 1 << 20 } else { 0 }], None)],
                many(round % 5),
                vec![nested(put("twice".into(), 0)), nested(TxnOp::delete("twice", None))],
                vec![TxnOp::delete(
                    if round % 5 == 4 { "many/" } else { "none" },
                    Some(DeleteOptions::new().with_prefix()),
                )],
            ];
            for operations in all {
                let _ = raw.txn(Txn::new().and_then(operations)).await;
            }
            if round % 3 == 1 {
                let _ = raw.lease_revoke(lease).await;
            }
            let hash = client.hash_at(None).await;
            self.hashes.borrow_mut().extend(hash.ok());
            sleep(SECOND / 4).await;
        }
    }

    async fn rounds(&self, count: usize) {
        let wanted = self.hashes.borrow().len() + count;
        until("more writes", async || (self.hashes.borrow().len() >= wanted).then_some(())).await;
    }

    async fn leader(&self) -> usize {
        let leads = async |server: &Server| {
            server.client.status().await.is_ok_and(|it| it.raft_leader == Some(it.member))
        };
        until("a leader", async || join_all(self.servers.iter().map(leads)).await.iter().position(|it| *it))
            .await
    }

    async fn move_leader(&self) {
        let to = self.servers[(self.leader().await + 1) % 3].client.status().await.unwrap().member;
        until("a transfer", async || self.servers[self.leader().await].client.move_leader(to).await.ok())
            .await;
    }

    async fn source(&self, is_ready: impl Fn(&Source) -> bool) -> Source {
        until("the store", async || {
            listing::source(&self.store, "etcd-1", Depth::All).await.ok().filter(&is_ready)
        })
        .await
    }

    fn work(&self, unit: usize) -> PathBuf {
        self.home.path().join(format!("{unit}/work"))
    }

    /// The unit that writes the newest timeline.
    async fn writer(&self) -> usize {
        let newest = self.source(|_| true).await.timelines.last().unwrap().id;
        let writes = |unit: &usize| {
            state_file::read(&self.work(*unit)).own_timelines.iter().any(|it| it.origin.timeline == newest)
        };
        (0..3).find(writes).unwrap()
    }

    /// Returns the store once it has everything.
    async fn disturb(&self, mut s3: Child) -> (Source, Child) {
        let source = self.source(|source| !source.drills.is_empty()).await;
        assert!(
            source.drills[0].has_passed,
            "{:?}",
            self.store.beginning(&format!("etcd-1/{}", source.drills[0]), 999).await.map(String::from_utf8)
        );
        let first = self.writer().await;
        self.kills[first].notify_one();
        self.rounds(6).await;
        self.move_leader().await;

        self.is_down[first].set(true);
        self.kills[first].notify_one();
        let continues =
            |source: &Source| history::newest(source).is_some_and(|newest| newest.parts.len() > 1);
        self.source(continues).await;
        let second = self.writer().await;
        self.is_down[first].set(false);

        s3.kill().await.unwrap();
        let revision = self.hashes.borrow().last().unwrap().revision;
        let spooled = || Spool::open(self.work(second).join(backups::SPOOL)).unwrap().waiting().pop();
        let has_more = || spooled().map(|it| it.last.revision).filter(|last| *last > revision);
        let recorded = until("a spooled segment", async || has_more()).await;
        eventually(|| self.servers[0].client.compact(recorded - 1, true)).await.unwrap();
        self.kills[second].notify_one();
        self.rounds(6).await;
        self.move_leader().await;
        self.rounds(6).await;
        s3 = self.start_s3();
        self.rounds(6).await;

        self.writes.set(false);
        let last = self.hashes.borrow().last().unwrap().revision;
        (self.source(|source| whole(source).is_some_and(|it| it.last_restorable() >= last)).await, s3)
    }

    /// From the first full backup, so that all of the log is used.
    async fn rebuilt<T>(
        &self,
        history: &History<'_>,
        revision: i64,
        then: impl AsyncFnOnce(&Rebuild<'_>, &Plan) -> Result<T>,
    ) -> Result<T> {
        let scratch_dir = tempfile::tempdir().unwrap();
        let rebuild = Rebuild {
            store: &self.store,
            keys: &Keys::load(self.settings.keys.as_ref())?,
            programs: &self.programs(),
            version: &self.binaries.version,
            scratch_dir: scratch_dir.path(),
            progress: &Progress::default(),
        };
        then(
            &rebuild,
            &to_revision(history, revision, Some(history.fulls[0].id)).map_err(anyhow::Error::msg)?,
        )
        .await
    }

    async fn check(&self, history: &History<'_>) {
        let mut hashes = self.hashes.take();
        hashes.retain(|hash| {
            (history.fulls[0].id.revision + 1..=history.last_restorable()).contains(&hash.revision)
        });
        // One from each tenth of the history.
        let mut seeded = TestRunner::default();
        let any = |part: &[Hash]| select(part.to_vec()).new_tree(&mut seeded).unwrap().current();
        let chosen: Vec<_> = hashes.rchunks(hashes.len() / 10).take(10).map(any).collect();
        for some in chosen.chunks(5) {
            join_all(some.iter().map(async |&wanted| {
                let revision = wanted.revision;
                let at = HashAt::Revision { revision, compacted: wanted.compacted };
                let replay = async |rebuild: &Rebuild<'_>, plan: &Plan| {
                    Ok((
                        rebuild.write(plan, wanted.compacted, &Selection::All).await?,
                        rebuild.hash(at).await?,
                    ))
                };
                let (reached, found) = Box::pin(self.rebuilt(history, revision, replay)).await.unwrap();
                assert_eq!((reached.revision, found), (revision, wanted));
            }))
            .await;
        }

        self.check_damage(history, chosen[0].revision).await;
    }

    /// A segment and the full backup are damaged, and then missing.
    async fn check_damage(&self, history: &History<'_>, revision: i64) {
        let plan = to_revision(history, revision, Some(history.fulls[0].id)).unwrap();
        let snapshot = async |rebuild: &Rebuild<'_>, plan: &Plan| rebuild.snapshot(plan).await;
        for name in [plan.segments[0].object(), plan.full.object()].map(|object| plan.path(&object)) {
            let mut object = self.store.beginning(&name, u64::MAX).await.unwrap();
            *object.last_mut().unwrap() ^= 1;
            self.store.writer(&self.settings).put(&name, object).await.unwrap();
            let error = Box::pin(self.rebuilt(history, revision, snapshot)).await.unwrap_err();
            assert!(is_unsound(&error) && format!("{error:#}").contains(&name), "{error:#}");
            self.store.writer(&self.settings).delete(&name).await.unwrap();
            let error = Box::pin(self.rebuilt(history, revision, snapshot)).await.unwrap_err();
            assert_eq!(format!("{error:#}"), format!("cannot read {name}: there is no such object"));
        }
    }
}

/// A history that has no hole since the very first backup.
fn whole(source: &Source) -> Option<History<'_>> {
    let is_whole = |history: &History<'_>| history.spans().len() == 1 && history.parts.len() > 1;
    history::all(source).into_iter().filter(is_whole).max_by_key(History::last_restorable)
}

async fn until<T>(what: &str, found: impl AsyncFn() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = found().await {
            return found;
        }
        assert!(begun.elapsed() < 180 * SECOND, "waited in vain for {what}");
        sleep(SECOND / 5).await;
    }
}

async fn every_revision_is_rebuilt(binaries: Binaries) {
    let _log = tracing::subscriber::set_default(tracing_subscriber::fmt().with_test_writer().finish());
    let stage = Stage::new(binaries).await;
    let s3 = stage.start_s3();
    let services = join_all((0..3).map(|unit| stage.service(unit)));
    let (source, _s3) = tokio::select! {
        _ = services => unreachable!(),
        (disturbed, ()) = Box::pin(async { tokio::join!(stage.disturb(s3), stage.write()) }) => disturbed,
    };
    stage.check(&whole(&source).unwrap()).await;
}

mod across_versions {
    use etcd_charm_ports::etcd::test_server::all_binaries;

    use super::*;

    #[tokio::test]
    async fn ten_revisions_have_the_hash_of_their_source_on_the_oldest_etcd() {
        every_revision_is_rebuilt(all_binaries().remove(0)).await;
    }

    #[tokio::test]
    async fn ten_revisions_have_the_hash_of_their_source_on_the_newest_etcd() {
        every_revision_is_rebuilt(all_binaries().pop().unwrap()).await;
    }
}
