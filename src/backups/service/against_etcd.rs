//! The services of three real members write to a real MinIO, while everything that can happen to them does.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Instant;

use age::secrecy::ExposeSecret as _;
use etcd_client::{DeleteOptions, PutOptions, Txn, TxnOp};
use futures_util::future::join_all;
use proptest::sample::select;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;
use tokio::process::{Child, Command};
use tokio::sync::Notify;

use super::*;
use crate::backups::catalog::{Source, Timeline};
use crate::backups::progress::Progress;
use crate::backups::rebuild::Rebuild;
use crate::backups::seal::Keys;
use crate::backups::store::Store;
use crate::backups::{drill, listing};
use crate::decide::backups::plan::{Plan, to_revision};
use crate::etcd::test_server::{self, Binaries, Pki, Server, eventually};
use crate::etcd::{self, Client, Hash};
use crate::relations::s3::{Bucket, Secret};
use crate::world::backups::{Location, PrivateKeys, Settings};

struct Stage {
    home: tempfile::TempDir,
    binaries: Binaries,
    /// The servers read its files for each connection.
    _pki: Pki,
    servers: Vec<Server>,
    settings: Settings,
    store: Store,
    kills: [Notify; 3],
    /// The source's hash at some of its revisions.
    hashes: RefCell<Vec<(i64, Hash)>>,
    writes: Cell<bool>,
}

impl Stage {
    async fn new(minor: u64) -> Stage {
        let binaries =
            test_server::binaries().into_iter().find(|it| u64::from(it.version.minor) == minor).unwrap();
        let (home, pki) = (tempfile::tempdir().unwrap(), Pki::new());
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
            location: Location::Bucket(Box::new(Bucket::read(&bag, &bag, "backups").unwrap())),
            quota_bytes: 0,
            proxies: Default::default(),
            schedule: "yearly".to_owned(),
            keep: 1,
            log_window_s: 3600,
            recipients: vec![key.to_public().to_string()],
            keys: Some(PrivateKeys::Given(Secret(key.to_string().expose_secret().to_owned()))),
        };
        let (store, kills, hashes) =
            (Store::open(&settings).unwrap(), Default::default(), RefCell::default());
        Stage { home, binaries, _pki: pki, servers, settings, store, kills, hashes, writes: Cell::new(true) }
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
            let (common, programs) = (self.home.path().join(unit.to_string()), self.programs());
            let (work, reports) = (common.join("work"), common.join("reports"));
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
            if let Ok(revision) = client.confirm_quorum().await
                && let Ok(hash) = client.hash_at(revision).await
            {
                self.hashes.borrow_mut().push((revision, hash));
            }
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

    async fn source(&self, is_ready: fn(&Source) -> bool) -> Source {
        until("the store", async || listing::source(&self.store, "etcd-1").await.ok().filter(is_ready)).await
    }

    /// Returns the timeline once it has everything.
    async fn disturb(&self, mut s3: Child) -> (Timeline, Child) {
        let source = self.source(|source| !source.drills.is_empty()).await;
        assert!(
            source.drills[0].has_passed,
            "{:?}",
            self.store.beginning(&format!("etcd-1/{}", source.drills[0]), 999).await.map(String::from_utf8)
        );
        self.kills[self.leader().await].notify_one();
        self.rounds(6).await;
        self.move_leader().await;
        self.rounds(6).await;

        s3.kill().await.unwrap();
        let revision = self.hashes.borrow().last().unwrap().0;
        self.rounds(6).await;
        let spooled = |unit: usize| {
            crate::backups::spool::Spool(self.home.path().join(format!("{unit}/work/spool")))
                .waiting()
                .unwrap()
        };
        let has_more =
            || (0..3).flat_map(spooled).map(|(_, it)| it.last.revision).max().filter(|last| *last > revision);
        let recorded = until("a spooled segment", async || has_more()).await;
        eventually(|| self.servers[0].client.compact(recorded - 1, true)).await.unwrap();
        self.kills[self.leader().await].notify_one();
        self.rounds(6).await;
        self.move_leader().await;
        self.rounds(6).await;
        s3 = self.start_s3();
        self.rounds(6).await;

        self.writes.set(false);
        let last = self.hashes.borrow().last().unwrap().0;
        let mut timeline = self.source(|_| true).await.timelines.remove(0);
        let is_whole = async || {
            let mut timeline = timeline.clone();
            drill::await_log(&self.store, &mut timeline, last).await.ok()?;
            timeline.spans().first().is_some_and(|span| span.to.revision >= last).then_some(timeline)
        };
        timeline = until("a log without a hole", is_whole).await;
        (timeline, s3)
    }

    /// From the first full backup, so that all of the log is used.
    async fn rebuilt<T>(
        &self,
        timeline: &Timeline,
        revision: i64,
        then: impl AsyncFnOnce(&Rebuild<'_>, &Plan<'_>) -> Result<T>,
    ) -> Result<T> {
        let workshop = tempfile::tempdir().unwrap();
        let rebuild = Rebuild {
            store: &self.store,
            keys: &Keys::load(self.settings.keys.as_ref())?,
            etcd: (&self.programs(), &self.binaries.version),
            workshop: workshop.path(),
            progress: &Progress::default(),
        };
        then(
            &rebuild,
            &to_revision(timeline, revision, Some(timeline.fulls[0].id)).map_err(anyhow::Error::msg)?,
        )
        .await
    }

    async fn check(&self, timeline: &Timeline) {
        let mut hashes = self.hashes.take();
        hashes.retain(|(revision, _)| *revision > timeline.fulls[0].id.revision);
        // One from each tenth of the history.
        let mut seeded = TestRunner::default();
        let any = |part: &[(i64, Hash)]| select(part.to_vec()).new_tree(&mut seeded).unwrap().current();
        let chosen: Vec<_> = hashes.rchunks(hashes.len() / 10).take(10).map(any).collect();
        for some in chosen.chunks(5) {
            join_all(some.iter().map(async |&(revision, wanted)| {
                let hash = async |scratch: &Client| {
                    if wanted.compacted > 0 {
                        scratch.compact(wanted.compacted, true).await?;
                    }
                    Ok(scratch.hash_at(revision).await?)
                };
                let replay = async |rebuild: &Rebuild<'_>, plan: &Plan<'_>| {
                    rebuild.unpack(plan).await?;
                    rebuild.replay(plan, hash).await
                };
                let (reached, found) = Box::pin(self.rebuilt(timeline, revision, replay)).await.unwrap();
                assert_eq!((reached.revision, found), (revision, wanted));
            }))
            .await;
        }

        let name = timeline.path(&timeline.fulls[0].object());
        let mut object = self.store.beginning(&name, u64::MAX).await.unwrap();
        *object.last_mut().unwrap() ^= 1;
        self.store.put(&name, object).await.unwrap();
        let snapshot = async |rebuild: &Rebuild<'_>, plan: &Plan<'_>| rebuild.snapshot(plan).await;
        let error = Box::pin(self.rebuilt(timeline, chosen[0].0, snapshot)).await.unwrap_err();
        assert_eq!(error.to_string(), format!("{name} is damaged"));
    }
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

async fn every_revision_is_rebuilt(minor: u64) {
    let _log = tracing::subscriber::set_default(tracing_subscriber::fmt().with_test_writer().finish());
    let stage = Stage::new(minor).await;
    let s3 = stage.start_s3();
    let services = join_all((0..3).map(|unit| stage.service(unit)));
    let (timeline, _s3) = tokio::select! {
        _ = services => unreachable!(),
        (disturbed, ()) = Box::pin(async { tokio::join!(stage.disturb(s3), stage.write()) }) => disturbed,
    };
    stage.check(&timeline).await;
}

#[tokio::test]
async fn ten_revisions_have_the_hash_of_their_source_on_etcd_3_4() {
    every_revision_is_rebuilt(4).await;
}

#[tokio::test]
async fn ten_revisions_have_the_hash_of_their_source_on_etcd_3_7() {
    every_revision_is_rebuilt(7).await;
}
