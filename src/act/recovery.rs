//! Makes this unit's member the only one of its cluster, with its data. The previous data is copied first. If
//! anything fails the copy is put back, and the failed attempt is kept too. If the run is killed, the server
//! is stopped or unreachable for others, and the mark beside it ([`Recovery`]) tells the next run where to
//! continue.
//!
//! The mark is written before etcd is stopped and disabled. Once the member has served there is no way back.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_backups::shutdown;
use etcd_charm_backups::snapshot::restoring::swap::{self, start, stop};
use etcd_charm_backups::snapshot::{self, recovering};
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{self, Client, Credentials, replaced_by_start_alone, start_alone};
use etcd_charm_ports::host::record::exists;
use etcd_charm_ports::host::{self, directory, disk};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::relations::recovery_mark::RecoveryMark;
use etcd_charm_rules::state::recovery::{Phase, Premises, Recovery};
use etcd_charm_rules::world::room::SPARE_BYTES;
use etcd_charm_rules::world::{Host, World};

use super::backups;
use super::files::write_settings;
use super::first_answer::first_answer;
use crate::observe;
use crate::servers::own_endpoints;

/// For the files of the private server: out of etcd's reach, and gone after a boot.
const SCRATCH_DIR: &str = "/run/etcd-charm.secrets/recovery";

/// Everything that is needed, collected before anything is changed.
pub(crate) struct Rebuild<'a> {
    data: PathBuf,
    usual: Start,
    alone: Start,
    credentials: Credentials,
    tools: &'a Tools,
}

/// One way to start the server.
struct Start {
    config: String,
    /// Where it then answers.
    endpoint: String,
}

impl Start {
    fn with(config: String, host: &Host) -> Result<Start> {
        let endpoint = own_endpoints(&host.started_with(&config)).into_iter().next();
        Ok(Start { config, endpoint: endpoint.context("cannot tell where etcd listens on this unit")? })
    }
}

impl<'a> Rebuild<'a> {
    /// Collects what this machine has, or says what is missing.
    pub fn prepare(host: &Host, tools: &'a Tools) -> Result<Rebuild<'a>> {
        let text =
            host.config_text().context("cannot recover without etcd's configuration file on this unit")?;
        let config = replaced_by_start_alone(text).unwrap_or_else(|| text.to_owned());
        let alone = start_alone(&config)?;
        let credentials = host.client_credentials();
        let credentials = credentials.context("cannot recover without certificates on this unit")?;
        let (usual, alone) = (Start::with(config, host)?, Start::with(alone, host)?);
        Ok(Rebuild { data: PathBuf::from(&host.disk.place.data), usual, alone, credentials, tools })
    }

    /// Writes the mark, stops the server and copies its data. If it fails, everything is as before.
    pub async fn begin(&self, mark: RecoveryMark, premises: Premises) -> Result<Recovery> {
        self.check_space()?;
        let kept = snapshot::name_before("recovery", &self.data, clock::now_s())?;
        let mut recovery = Recovery { premises, ..Recovery::of(&kept, mark) };
        recovery.reach(Phase::Copying)?;
        self.tell("stopping etcd and keeping a copy of its data").await;
        if let Err(error) = keep(&recovery).await {
            self.put_back(&mut recovery).await?;
            return Err(error.context("nothing was changed"));
        }
        Ok(recovery)
    }

    /// Once the copy is complete: makes the member serve alone, on loopback only, at `revision` or above and
    /// with everything before it compacted. The phase is then [`Phase::Alone`]. If a run is killed, the next
    /// one repeats this. If it fails, everything is as before, unless the message says otherwise.
    pub async fn serve_alone(&self, recovery: &mut Recovery, revision: i64) -> Result<()> {
        ensure!(recovery.is_half_done(), "the recovered member is already serving requests");
        let Err(error) = self.prove_alone(recovery, revision).await else { return Ok(()) };
        self.tell("rolling back to the previous data").await;
        Err(match self.put_back(recovery).await {
            Ok(()) => error.context("rolled back to the previous data"),
            Err(worse) => error.context(format!(
                "cannot roll back to the previous data: {worse:#}; that data is in {}, and the next hook \
                 will retry",
                recovery.kept.display()
            )),
        })
    }

    /// Opens a member that has served alone to all clients. They may have writes acknowledged from here on, so
    /// there is no way back. The mark stays until the other units can see it in the databag.
    pub async fn open(&self, mut recovery: Recovery) -> Result<()> {
        recovery.reach(Phase::Recovered)?;
        self.tell("starting etcd with its usual configuration").await;
        stop().await?;
        // After a power cut the database may be ahead of the log, and etcd would ignore the next writes.
        self.keep_log().await;
        let served = self.start_with(&self.usual).await;
        served.context(
            "the member was recovered but is not healthy yet; the charm will retry in every hook: see the \
             unit's status",
        )
    }

    /// [`open`](Rebuild::open) for a hook. Its rules see only a quorum, not machines whose servers are still
    /// starting, so those are asked here.
    pub async fn finish(&self, mut recovery: Recovery, world: &World) -> Result<()> {
        if recovery.is_half_done()
            && let Some(unit) = recovery.premises.who_is_back(&observe::heard(world).await.there)
        {
            self.tell(&format!("{unit} is reachable again: rolling back to the previous data")).await;
            return self.put_back(&mut recovery).await;
        }
        self.open(recovery).await
    }

    /// Puts the previous data back and starts etcd on it as before. If it fails, running it again continues.
    pub async fn put_back(&self, recovery: &mut Recovery) -> Result<()> {
        shutdown::stop_and_disable().await.context("cannot stop etcd")?;
        match recovery.phase {
            Phase::Copying => directory::remove_if_exists(recovery.partial())
                .context("cannot remove the unfinished copy of the data")?,
            Phase::Alone | Phase::GoingBack => {
                check_copy(recovery)?;
                recovery.reach(Phase::GoingBack)?;
                if let Some(attempt) = put_back(&recovery.kept, &recovery.member())? {
                    tracing::info!(kept = %attempt.display(), "kept the data of the failed attempt");
                }
            }
            Phase::Recovered => bail!("the recovered member is already serving requests"),
        }
        write_settings(&self.usual.config)?;
        Recovery::end()?;
        let started = start().await;
        if let Err(error) = backups::resume().await {
            self.tell(&format!("cannot start the backup service; the next hook will retry: {error:#}")).await;
        }
        started
    }

    fn check_space(&self) -> Result<()> {
        let member = self.data.join("member");
        let bytes = directory::size(&member).with_context(|| format!("cannot read {}", member.display()))?;
        disk::check(&member, bytes + SPARE_BYTES, "free some disk space and run the action again")
            .context("cannot copy the data")
    }

    /// The configuration is written before the log is changed: an ordinary start on a log whose end was
    /// declared committed would send the other members entries that they never agreed on. The service is
    /// enabled only when both are done.
    async fn prove_alone(&self, recovery: &mut Recovery, revision: i64) -> Result<()> {
        shutdown::stop_and_disable().await.context("cannot stop etcd")?;
        // The recovered cluster keeps its id, so the service would file its writes under the era of the old majority.
        // The rules start the service again with the new era. Serving clients matters more than this.
        if let Err(error) = backups::suspend().await {
            self.tell(&format!("cannot stop the backup service: {error:#}")).await;
        }
        recovery.reach(Phase::Alone)?;
        write_settings(&self.alone.config)?;
        self.keep_log().await;
        self.tell("removing the other members from this unit's data and raising its revision").await;
        let programs = host::etcd_programs();
        recovering::leave_alone(&programs, &self.data, Path::new(SCRATCH_DIR), revision, self.patience())
            .await?;
        self.tell("starting etcd as a single-member cluster with this unit's data").await;
        self.start_with(&self.alone).await
    }

    async fn keep_log(&self) {
        for line in recovering::keep_log(&self.data) {
            self.tell(&line).await;
        }
    }

    /// How long a start on this unit's data may take.
    fn patience(&self) -> Duration {
        etcd::patience(directory::size(self.data.join("member")).unwrap_or(0))
    }

    async fn start_with(&self, how: &Start) -> Result<()> {
        write_settings(&how.config)?;
        start().await?;
        let client = Client::connect(&how.endpoint, &self.credentials)?;
        // etcd's own users and roles may lock the charm out.
        let served = first_answer(self.patience(), async || Ok(client.prove_quorum().await.map(drop)?));
        served.await.context("etcd does not start on this unit's data")
    }

    /// Shows a progress line to whoever runs the action; in a hook it only goes to the log.
    async fn tell(&self, line: &str) {
        tracing::info!("{line}");
        self.tools.progress(line).await;
    }
}

/// Stops and disables the server, and copies its data.
async fn keep(recovery: &Recovery) -> Result<()> {
    shutdown::stop_and_disable().await.context("cannot stop etcd")?;
    let (from, partial, to) = (recovery.member(), recovery.partial(), recovery.kept.clone());
    let copied = tokio::task::spawn_blocking(move || directory::copy(from, partial, to)).await?;
    copied.context("cannot copy the previous data")
}

/// Once a rollback has begun, a missing copy has already been moved back into place. Before that, somebody
/// has deleted it, and etcd must not just start on the changed data.
fn check_copy(recovery: &Recovery) -> Result<()> {
    ensure!(
        exists(&recovery.kept)? || recovery.phase != Phase::Alone,
        "the copy of the previous data was deleted: put the copy back at {}, or replace this unit",
        recovery.kept.display()
    );
    Ok(())
}

/// Moves the previous data back into place. Returns where the failed attempt is kept, if there was one. Can
/// be repeated after any crash.
fn put_back(kept: &Path, member: &Path) -> Result<Option<PathBuf>> {
    swap::put_back(kept, member, "recovery-failed", false)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::files;
    use etcd_charm_rules::rig::worlds::{settled, three};
    use etcd_charm_rules::world::ConfigFile;

    use super::*;

    #[test]
    fn undoing_a_recovery_keeps_everything_and_can_be_interrupted_anywhere() {
        for cut_off_after in 0..3 {
            let home = tempfile::tempdir().unwrap();
            let at = |name: &str| home.path().join(name);
            let (kept, member) = (at("member.before-recovery-1"), at("member"));
            for (path, text) in [(&kept, "before"), (&member, "attempt")] {
                std::fs::create_dir(path).unwrap();
                std::fs::write(path.join("data"), text).unwrap();
            }
            if cut_off_after > 0 {
                files::move_aside(&member, "recovery-failed").unwrap();
            }
            if cut_off_after > 1 {
                files::publish(&kept, &member).unwrap();
            }
            let attempt = put_back(&kept, &member).unwrap();
            assert_eq!(attempt.is_some(), cut_off_after == 0);
            assert_eq!(std::fs::read_to_string(member.join("data")).unwrap(), "before");
            let names = files::list(home.path()).unwrap();
            let attempt = names.iter().find(|name| name.starts_with("member.recovery-failed-")).unwrap();
            assert_eq!(std::fs::read_to_string(at(attempt).join("data")).unwrap(), "attempt");
            assert!(put_back(&kept, &member).unwrap().is_none(), "repeating it changes nothing");
        }
    }

    /// The data in place has been changed, and an ordinary start would spread the change to the other
    /// members.
    #[test]
    fn a_copy_that_was_deleted_does_not_count_as_put_back() {
        let home = tempfile::tempdir().unwrap();
        let kept = home.path().join("member.before-recovery-1");
        let mut recovery = Recovery::of(&kept, "1 etcd/0".parse().unwrap());
        recovery.phase = Phase::Alone;
        let told = check_copy(&recovery).unwrap_err().to_string();
        assert!(told.starts_with("the copy of the previous data was deleted: "), "{told}");
        recovery.phase = Phase::GoingBack;
        check_copy(&recovery).unwrap();
        recovery.phase = Phase::Alone;
        std::fs::create_dir(&kept).unwrap();
        check_copy(&recovery).unwrap();
    }

    #[test]
    fn undoing_a_recovery_fails_if_no_copy_exists() {
        let home = tempfile::tempdir().unwrap();
        let error = put_back(&home.path().join("kept"), &home.path().join("member")).unwrap_err();
        assert!(error.to_string().starts_with("neither "), "{error}");
    }

    /// The Python charm let it listen on a single address, and without a quorum it has not been restarted
    /// since.
    #[test]
    fn a_server_that_runs_alone_is_reached_where_it_listens() {
        let mut host = settled(0, &three()).host;
        let file = "listen-client-urls: https://127.0.0.9:2379\nlisten-peer-urls: https://127.0.0.9:2380\n";
        let tools = Tools::with_path("/no/such/place");
        for config in [file.to_owned(), start_alone(file).unwrap()] {
            host.server.config = Some(ConfigFile::new(config));
            let Rebuild { usual, alone, .. } = Rebuild::prepare(&host, &tools).unwrap();
            assert_eq!(usual.config, file);
            assert_eq!(usual.endpoint, "https://127.0.0.9:2379");
            assert_eq!(alone.endpoint, "https://127.0.0.1:2379");
        }
    }
}
