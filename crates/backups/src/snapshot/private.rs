//! A private server: etcd on data that is not in service, to change what only etcd can change. It is the only
//! member of its cluster, listens on loopback, and trusts only an authority that is made for this one start.
//! So no client or member can reach it, and the charm gets in as `root` whatever users the data has.
//!
//! The revision cannot be raised through etcd's log, only in the database. So a private server ends with a raft
//! snapshot: the member never applies earlier entries again, and sends its database to whoever joins.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{self, AlarmKind, Client, ClientTls, Credentials, Error, Purpose};
use etcd_charm_ports::host::directory::{self, ScratchDir};
use etcd_charm_ports::host::record;
use etcd_charm_ports::process::Run;
use etcd_charm_ports::retry::insist;
use etcd_charm_ports::tls::{Authority, Request, Validity};
use tokio::net::TcpSocket;

/// How long its certificates are valid before and after now, in case the clock is set meanwhile.
const VALID_S: i64 = 86_400;

/// How to run one.
#[derive(Debug)]
pub(super) struct Private<'a> {
    /// Where etcd's programs are.
    pub programs: &'a Path,
    /// The data directory. No other server may run on it.
    pub data: &'a Path,
    /// A directory for its configuration and key; removed before and after.
    pub scratch_dir: &'a Path,
    /// Time limit for the start, and for each call.
    pub patience: Duration,
}

impl Private<'_> {
    /// Starts it, does the `work`, and stops it. Afterwards the database contains everything that the log
    /// did, and the work. A failure or a kill leaves the data as a crash of etcd would.
    pub async fn run<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T>) -> Result<T> {
        let done = self.during(Purpose::Prepare, async |client| self.prepare(client, work).await).await?;
        // The server has been killed. Its lock on the database shows when it is gone.
        let database = File::open(database(self.data)).context("cannot open the database")?;
        insist(self.patience, async || database.try_lock()).await.context("etcd did not stop")?;
        etcd::commit_all(&log(self.data), &self::database(self.data))
            .context("cannot finalize etcd's WAL")?;
        directory::sync(self.data.join("member")).context("cannot sync the data to disk")?;
        Ok(done)
    }

    /// Starts it, does the `work`, and kills it.
    pub async fn during<T>(
        &self,
        purpose: Purpose,
        work: impl AsyncFnOnce(&Client) -> Result<T>,
    ) -> Result<T> {
        let scratch_dir = ScratchDir::open(self.scratch_dir);
        let scratch_dir =
            scratch_dir.with_context(|| format!("cannot create {}", self.scratch_dir.display()))?;
        let (client_port, _client) = reserve_port()?;
        let (peer_port, _peer) = reserve_port()?;
        let (config, client) = self.set_up(scratch_dir.path(), [client_port, peer_port], purpose)?;
        let server = dependent_process(&self.programs.join("etcd"))
            .arg("--config-file")
            .arg(config)
            .env(etcd::UNSUPPORTED_ARCH, etcd::architecture())
            .timeout(3 * self.patience)
            .status();
        let serving = async {
            let served = insist(self.patience, async || client.confirm_quorum().await).await;
            served.context("etcd does not start on the data")?;
            work(&client.with_timeout(self.patience)).await
        };
        tokio::select! {
            ended = server => {
                let log = etcd::without_values(&ended.context("cannot run etcd")?.stderr);
                let says = etcd::telling(&log);
                Err(anyhow!("etcd does not start on the data: {}", says.unwrap_or_default()))
            }
            // Boxed, since the compiler limits how deeply futures are nested.
            done = Box::pin(serving) => done,
        }
    }

    /// Writes the server's files. Returns its configuration, and a client that it accepts.
    fn set_up(&self, scratch_dir: &Path, ports: [u16; 2], purpose: Purpose) -> Result<(PathBuf, Client)> {
        let write = |name: &str, text: &[u8]| {
            let path = scratch_dir.join(name);
            record::write_file(&path, text, 0o600)?;
            Ok::<_, anyhow::Error>(path.display().to_string())
        };
        let root = root()?;
        let tls = ClientTls {
            certificate: write("root.crt", &root.cert_pem)?,
            key: write("root.key", &root.key_pem)?,
            gateway: None,
            ca: write("ca.crt", &root.ca_pem)?,
        };
        let config =
            write("etcd.conf.yml", etcd::start_private(self.data, &tls, ports, purpose)?.as_bytes())?;
        Ok((config.into(), Client::connect(&etcd::loopback(ports[0]), &root)?))
    }

    async fn prepare<T>(&self, client: &Client, work: impl AsyncFnOnce(&Client) -> Result<T>) -> Result<T> {
        // Before 3.5.25 and 3.6.6 `force-new-cluster` overlooks a learner in a raft snapshot.
        let own = client.status().await?.member;
        for other in client.members().await?.iter().filter(|member| member.id != own) {
            client.remove(other.id).await.with_context(|| format!("cannot remove member {}", other.id))?;
        }
        let done = work(client).await?;
        let applied = client.status().await?.raft_applied_index;
        let is_saved = async || {
            // This adds an entry to the log, changes nothing, and works under any alarm.
            client.alarms().await?;
            ensure!(etcd::raft_snapshot(&log(self.data))? >= Some(applied), "its WAL has no record of one");
            anyhow::Ok(())
        };
        insist(self.patience, is_saved).await.context("etcd did not create a raft snapshot")?;
        Ok(done)
    }
}

/// Runs a program that is killed when this process ends, however that happens.
fn dependent_process(program: &Path) -> Run {
    Run::new("setpriv").args(["--pdeathsig", "KILL", "--"]).arg(program)
}

/// The database in a data directory.
pub(super) fn database(data: &Path) -> PathBuf {
    data.join("member/snap/db")
}

/// The log in a data directory.
pub(super) fn log(data: &Path) -> PathBuf {
    data.join("member/wal")
}

/// Makes the database record a compaction, which [`raise_revision`] needs. It drops nothing, since revision 1
/// is the empty store. Alarms are the same afterwards.
pub(super) async fn compact_once(client: &Client) -> Result<()> {
    // It also waits for a compaction that was interrupted.
    let compact = async || match client.compact(1, true).await {
        Err(Error::Compacted) => Ok(()),
        outcome => outcome,
    };
    match compact().await {
        Err(Error::Corrupt) if matches!(client.count_keys(1).await, Err(Error::Compacted)) => Ok(()),
        Err(Error::Corrupt) => {
            let mut alarms = client.alarms().await?;
            alarms.retain(|alarm| alarm.kind == AlarmKind::Corrupt);
            for alarm in &alarms {
                client.disarm(alarm).await?;
            }
            compact().await?;
            for alarm in &alarms {
                client.raise(alarm).await?;
            }
            Ok(())
        }
        outcome => Ok(outcome?),
    }
}

/// The revision at which to serve a database: `wanted`, but always above its own, so that every watch ends.
pub(super) fn revision_for(contents: &etcd::Contents, wanted: i64) -> i64 {
    wanted.max(contents.revision.saturating_add(1))
}

/// Raises the revision of a stopped member's database to at least `wanted`, and marks it as compacted. Returns
/// false, and changes nothing, if it has never been compacted.
pub(super) fn try_to_raise_revision(data: &Path, wanted: i64) -> Result<bool> {
    let database = database(data);
    let raised = etcd::describe(&database)
        .and_then(|contents| etcd::raise_revision(&database, revision_for(&contents, wanted)));
    raised.context("cannot raise the revision")
}

/// The same after [`compact_once`].
pub(super) fn raise_revision(data: &Path, wanted: i64) -> Result<()> {
    ensure!(try_to_raise_revision(data, wanted)?, "cannot raise the revision: etcd recorded no compaction");
    Ok(())
}

/// One pair for the server and its only client. The authority's key is never written anywhere.
fn root() -> Result<Credentials> {
    let now_s = clock::now().unix_timestamp();
    let validity = Validity { not_before_s: now_s - VALID_S, not_after_s: now_s + VALID_S };
    let authority = Authority::create("private", validity)?;
    let sans = [Ipv4Addr::LOCALHOST.to_string()];
    let request = Request::new(etcd::ROOT, &sans)?;
    let certificate = authority.sign_member(&request.csr_pem, etcd::ROOT, &sans, validity)?;
    Ok(Credentials {
        ca_pem: authority.certificate_pem.into_bytes(),
        cert_pem: certificate.into_bytes(),
        key_pem: request.key_pem.into_bytes(),
    })
}

/// A free port on loopback, which the kernel gives to no other program while the socket lives. etcd can still listen
/// there, because both set `SO_REUSEADDR` and this socket never listens.
fn reserve_port() -> Result<(u16, TcpSocket)> {
    let socket = TcpSocket::new_v4().context("cannot open a socket")?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).context("cannot find a free port on loopback")?;
    Ok((socket.local_addr()?.port(), socket))
}
