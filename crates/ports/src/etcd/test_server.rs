//! Real etcd servers for this module's tests: own certificates, loopback addresses, temporary directories.
//!
//! The programs are found through `ETCD_BINARIES`, a directory with one subdirectory per minor version:
//! `3.4/etcd`, `3.5/etcd`, …. `ETCD_TRACKS` may name those on which a run tests, such as `3.4 3.6`. A test that needs
//! certain versions, whatever the run, belongs in a module `across_versions`.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{
    Client, ClientTls, ClusterState, Credentials, Error, MemberId, Result, Settings, Version, cipher_suites,
};

/// Where the servers of tests listen.
const PORTS: std::ops::Range<u16> = 20_000..30_000;

/// How long a test waits for a condition. It is far more than any load explains.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// The limit for one call. With the charm's own, a busy machine would fail calls that etcd still carries out.
const CALL_MAX: Duration = Duration::from_secs(15);

/// Programs of one minor version.
pub struct Binaries {
    pub etcd: PathBuf,
    pub version: Version,
}

impl Binaries {
    /// Those of a track such as `3.5`.
    pub fn of(track: &str) -> Binaries {
        let Some(root) = std::env::var_os("ETCD_BINARIES") else {
            panic!("set ETCD_BINARIES to a directory with 3.4/etcd, 3.5/etcd, … (the Makefile does)");
        };
        let etcd = Path::new(&root).join(track).join("etcd");
        Binaries { version: version(&etcd), etcd }
    }

    pub fn has_v2(&self) -> bool {
        self.version.minor < 6
    }
}

/// The tested minor versions, oldest first.
fn tracks() -> Vec<&'static str> {
    let rows = include_str!("../../../../scripts/etcd/versions").lines().filter(|row| !row.starts_with('#'));
    rows.filter_map(|row| Some(row.split_once("/stable ")?.0)).collect()
}

/// All tested minor versions, oldest first.
pub fn all_binaries() -> Vec<Binaries> {
    tracks().into_iter().map(Binaries::of).collect()
}

/// The minor versions on which this run tests.
pub fn binaries() -> Vec<Binaries> {
    match std::env::var("ETCD_TRACKS") {
        Ok(tracks) => tracks.split(' ').map(Binaries::of).collect(),
        Err(_) => all_binaries(),
    }
}

/// Runs a test that mostly waits for etcd's timers on all versions of this run at once.
pub fn on_every_version(test: impl AsyncFn(Binaries) + Sync) {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    std::thread::scope(|scope| {
        for binaries in binaries() {
            scope.spawn(|| runtime().block_on(test(binaries)));
        }
    });
}

fn version(etcd: &PathBuf) -> Version {
    let output = std::process::Command::new(etcd).arg("--version").output();
    let output = output.unwrap_or_else(|error| panic!("{}: {error}; run `make setup`", etcd.display()));
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().find_map(|line| line.strip_prefix("etcd Version: ")).unwrap().parse().unwrap()
}

/// An authority, and what it signed for 127.0.0.1.
pub struct Pki {
    pub credentials: Credentials,
    dir: TempDir,
}

impl Pki {
    pub fn new() -> Pki {
        let ca_key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca_pem = params.self_signed(&ca_key).unwrap().pem();
        let issuer = Issuer::new(params, ca_key);
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let cert_pem = params.signed_by(&key, &issuer).unwrap().pem();
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [("ca.crt", &ca_pem), ("crt", &cert_pem), ("key", &key.serialize_pem())] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let credentials = Credentials {
            ca_pem: ca_pem.into_bytes(),
            cert_pem: cert_pem.into_bytes(),
            key_pem: key.serialize_pem().into_bytes(),
        };
        Pki { credentials, dir }
    }

    fn tls(&self) -> ClientTls {
        let file = |name: &str| self.dir.path().join(name).display().to_string();
        ClientTls { certificate: file("crt"), key: file("key"), gateway: None, ca: file("ca.crt") }
    }
}

/// A free port that no other test gets while this process lives. It is below the range from which the kernel
/// picks ports for outgoing connections, which could otherwise take it before the server does.
pub fn free_url() -> String {
    for port in PORTS {
        // Only one socket on the machine can have this name, and the kernel frees it when its process ends.
        let name = SocketAddr::from_abstract_name(format!("etcd-charm-test-port-{port}")).unwrap();
        if let Ok(claim) = UnixListener::bind_addr(&name)
            && TcpListener::bind(("127.0.0.1", port)).is_ok()
        {
            std::mem::forget(claim);
            return format!("https://127.0.0.1:{port}");
        }
    }
    panic!("no free port between {} and {}", PORTS.start, PORTS.end);
}

/// A running server, stopped when this value is dropped.
pub struct Server {
    pub client_url: String,
    pub client: Client,
    pub settings: Settings,
    dir: TempDir,
    child: Child,
}

/// A server's settings before its first start.
pub fn settings(name: &str, pki: &Pki) -> Settings {
    let (client_url, peer_url) = (free_url(), free_url());
    Settings {
        name: name.to_owned(),
        data_dir: String::new(),
        wal_dir: None,
        listen_client_urls: vec![client_url.clone()],
        advertise_client_urls: vec![client_url],
        listen_peer_urls: vec![peer_url.clone()],
        initial_advertise_peer_urls: vec![peer_url.clone()],
        listen_metrics_urls: vec![],
        initial_cluster: vec![(name.to_owned(), peer_url)],
        initial_cluster_token: "test".to_owned(),
        initial_cluster_state: ClusterState::New,
        heartbeat_interval_ms: 100,
        // Long, so that stalls on a busy machine cause no elections; a leadership transfer does not wait for
        // it.
        election_timeout_ms: 10_000,
        snapshot_count: 10_000,
        quota_backend_bytes: 0,
        auto_compaction: None,
        cipher_suites: cipher_suites::DEFAULT.iter().map(|&suite| suite.to_owned()).collect(),
        tls_min_version: Some("TLS1.2".to_owned()),
        enable_v2: false,
        debug: false,
        tuning: super::tuning::Tuning::new(),
        set_by_hand: None,
        client_tls: pki.tls(),
        peer_tls: pki.tls(),
        revoked: None,
        force_new_cluster: false,
        earlier: None,
    }
}

impl Server {
    pub fn start(binaries: &Binaries, settings: Settings, pki: &Pki) -> Server {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        Server::begin(dir, &data, binaries, settings, pki)
    }

    /// Starts on existing data.
    pub fn start_on(data: &Path, binaries: &Binaries, settings: Settings, pki: &Pki) -> Server {
        Server::begin(tempfile::tempdir().unwrap(), data, binaries, settings, pki)
    }

    fn begin(dir: TempDir, data: &Path, binaries: &Binaries, mut settings: Settings, pki: &Pki) -> Server {
        settings.data_dir = data.display().to_string();
        std::fs::write(dir.path().join("etcd.conf.yml"), settings.render(&binaries.version)).unwrap();
        let child = run(binaries, &dir);
        let client_url = settings.advertise_client_urls[0].clone();
        let client = Client::connect(&client_url, &pki.credentials).unwrap().with_timeout(CALL_MAX);
        Server { client_url, client, settings, dir, child }
    }

    /// A single member that serves. It has no elections to fear, but no lease is shorter than 1.5 times the
    /// election timeout.
    pub async fn alone(binaries: &Binaries, pki: &Pki) -> Server {
        let settings = Settings { election_timeout_ms: 1000, ..settings("first", pki) };
        Server::start(binaries, settings, pki).serving().await
    }

    pub async fn serving(mut self) -> Server {
        let served = eventually(|| self.client.confirm_quorum()).await;
        if let Err(error) = served {
            let log = self.log();
            panic!("etcd does not serve ({:?}): {error}\n{log}", self.child.try_wait());
        }
        self
    }

    /// A new cluster serves requests before it has decided on its version.
    async fn await_cluster_version(&self) {
        let deadline = Instant::now() + PATIENCE;
        while !self.log().contains("enabled capabilities for version") {
            assert!(Instant::now() < deadline, "etcd has no cluster version:\n{}", self.log());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until the server responds or exits, and then stops it. Returns its log if it has exited by itself.
    pub async fn log_of_failed_start(mut self, patience: Duration) -> Option<String> {
        let has_exited = tokio::select! {
            _ = self.child.wait() => true,
            Ok(_) = eventually(|| self.client.confirm_quorum()) => false,
            // A server that has forgotten its members neither serves nor exits.
            () = tokio::time::sleep(patience) => false,
        };
        self.kill().await;
        has_exited.then(|| self.log())
    }

    /// What the server has logged so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    /// A client that has no connection from before a restart.
    pub fn fresh_client(&self, pki: &Pki) -> Client {
        Client::connect(&self.client_url, &pki.credentials).unwrap().with_timeout(CALL_MAX)
    }

    /// Enables users and roles, and gives this client none.
    pub async fn lock_out(&self) {
        // Hashing a password takes seconds on a busy machine.
        let client = self.client.clone().with_timeout(Duration::from_secs(30));
        client.call("user", async |mut raw| raw.user_add("root", "secret", None).await).await.unwrap();
        client.call("role", async |mut raw| raw.user_grant_role("root", "root").await).await.unwrap();
        client.call("auth", async |mut raw| raw.auth_enable().await).await.unwrap();
    }

    /// Makes it commit its database now, which it otherwise does every 100 ms.
    pub async fn commit(&self) {
        self.client.raw().await.hash().await.unwrap();
    }

    /// Kills it, as a crash would.
    pub async fn kill(&mut self) {
        if self.child.try_wait().unwrap().is_none() {
            self.child.kill().await.unwrap();
        }
    }

    /// Starts the same server again, on its data.
    pub async fn restart(&mut self, binaries: &Binaries) {
        self.kill().await;
        self.child = run(binaries, &self.dir);
    }

    /// The same with different settings.
    pub async fn restart_with(&mut self, binaries: &Binaries, change: impl FnOnce(&mut Settings)) {
        change(&mut self.settings);
        let text = self.settings.render(&binaries.version);
        std::fs::write(self.dir.path().join("etcd.conf.yml"), text).unwrap();
        self.restart(binaries).await;
    }

    /// What the server says it was started with: the fields of its first log line of that kind.
    pub fn started_with(&self) -> serde_json::Value {
        let log = self.log();
        let lines = log.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        let starting = |line: &serde_json::Value| line["msg"] == "starting an etcd server";
        lines.into_iter().find(starting).unwrap_or_else(|| panic!("no such line in\n{log}"))
    }

    /// Asserts that it serves at this revision with all earlier ones compacted, that a crash changes nothing,
    /// and that a member that joins has the same data, also after a write. Returns both members.
    pub async fn assert_raised(mut self, revision: i64, binaries: &Binaries, pki: &Pki) -> [Server; 2] {
        let (version, before) = (&binaries.version, self.client.hashed().await);
        assert_eq!((before.0, before.1), (revision, revision), "{version}");
        self.restart(binaries).await;
        assert_eq!(self.client.hashed().await, before, "{version}: after a crash");
        let joined = join(binaries, pki, std::slice::from_ref(&self), settings("joined", pki), true).await;
        assert_eq!(joined.client.hashed().await, before, "{version}: on a new member");
        assert_eq!(eventually(|| joined.client.put(b"later", b"")).await.unwrap(), revision + 1);
        assert_eq!(joined.client.hashed().await, self.client.hashed().await, "{version}: after a write");
        [self, joined]
    }

    /// Runs a command of etcdctl for the v2 store, and returns its output.
    pub async fn v2(&self, binaries: &Binaries, words: &[&str]) -> String {
        let ClientTls { certificate, key, ca, .. } = &self.settings.client_tls;
        let mut etcdctl = Command::new(binaries.etcd.with_file_name("etcdctl"));
        etcdctl.env("ETCDCTL_API", "2").args(["--no-sync", "--timeout", "30s", "--total-timeout", "30s"]);
        etcdctl.args(["--endpoints", &self.client_url, "--ca-file", ca]);
        etcdctl.args(["--cert-file", certificate, "--key-file", key]);
        let output = etcdctl.args(words).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn peer_url(&self) -> &str {
        &self.settings.initial_advertise_peer_urls[0]
    }
}

/// If the raft leader leaves or is slow, the answer to a change may be lost. When asked again, etcd refuses a
/// change that it has already made.
pub fn made<T>(outcome: Result<T>, already: impl Fn(&Error) -> bool) {
    if let Err(error) = outcome {
        assert!(already(&error), "{error:?}");
    }
}

/// Returns the id of the new learner, also if the answer to its addition is lost.
pub async fn add_learner(client: &Client, peer_url: &str) -> MemberId {
    made(eventually(|| client.add_learner(peer_url)).await, |error| {
        matches!(error, Error::PeerUrlExists | Error::MemberIdExists | Error::TooManyLearners)
    });
    let members = eventually(|| client.members()).await.unwrap();
    members.iter().find(|member| member.peer_urls == [peer_url]).expect("the learner was not added").id
}

/// Adds a voter or a learner.
pub async fn join(
    binaries: &Binaries,
    pki: &Pki,
    servers: &[Server],
    wanted: Settings,
    vote: bool,
) -> Server {
    let first = &servers[0].client;
    let peer_url = wanted.initial_advertise_peer_urls[0].clone();
    let id = add_learner(first, &peer_url).await;
    // A new server exits if the member that it asks has not applied its addition yet, or has no cluster version.
    for server in servers {
        eventually(|| server.client.confirm_quorum()).await.unwrap();
        server.await_cluster_version().await;
    }
    let mut wanted = Settings { initial_cluster_state: ClusterState::Existing, ..wanted };
    let others = servers.iter().map(|server| (server.settings.name.clone(), server.peer_url().to_owned()));
    wanted.initial_cluster.extend(others);
    let server = Server::start(binaries, wanted, pki);
    if let Err(error) = eventually(|| server.client.status()).await {
        panic!("etcd {} has not joined: {error}\n{}", binaries.version, server.log());
    }
    if vote {
        made(eventually(|| first.promote(id)).await, |error| matches!(error, Error::NotALearner));
        eventually(|| server.client.confirm_quorum()).await.unwrap();
    }
    server
}

fn run(binaries: &Binaries, dir: &TempDir) -> Child {
    let log = std::fs::File::create(dir.path().join("log")).unwrap();
    Command::new(&binaries.etcd)
        .arg("--config-file")
        .arg(dir.path().join("etcd.conf.yml"))
        .stdout(Stdio::null())
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

impl Client {
    /// Reads one key, linearizably.
    pub async fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let answer = self.call("get", async |mut client| client.get(key, None).await).await?;
        Ok(answer.kvs().first().map(|pair| pair.value().to_vec()))
    }

    /// This member's revision, its last compaction, and the hash of its keys, once it has caught up.
    pub async fn hashed(&self) -> (i64, i64, u32) {
        let revision = eventually(|| self.confirm_quorum()).await.unwrap();
        let hashed = eventually(|| self.call("hash", async |mut raw| raw.hash_kv(0).await)).await.unwrap();
        (revision, hashed.compact_version(), hashed.hash())
    }

    /// The library's own client, for calls that the charm never makes.
    pub async fn raw(&self) -> etcd_client::Client {
        self.call("connect", async |raw| Ok(raw)).await.unwrap()
    }
}

/// Retries temporary errors, for a limited time.
pub async fn eventually<T, F: Future<Output = Result<T>>>(mut ask: impl FnMut() -> F) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match ask().await {
            Err(error) if Instant::now() < deadline && passing(&error) => {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            outcome => return outcome,
        }
    }
}

fn passing(error: &Error) -> bool {
    // A server that has just started closes its first connections while it learns about the cluster.
    error.is_retryable() || matches!(error, Error::TlsRefused { .. } | Error::LearnerCannotServe)
}

#[test]
fn the_charm_knows_the_newest_tested_version() {
    assert_eq!(super::NEWEST_TESTED.to_string(), *tracks().last().unwrap(), "update NEWEST_TESTED");
}
