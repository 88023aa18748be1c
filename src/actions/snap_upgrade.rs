//! `snap-upgrade`: migrates from Debian's package of etcd to the snap. Invariant: a single member's data is
//! copied and never written to, so that the package's service can be started again at any moment until the
//! snap's etcd is healthy; only then is the package purged.

mod disks;
mod several;

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_backups::shutdown;
use etcd_charm_ports::etcd::{Channel, Member, MemberId, Version};
use etcd_charm_ports::host::{IfRefused, Snap, directory, disk, files, package};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::{COMMON, DATA, PARTIAL_COPY};
use etcd_charm_ports::process::Run;
use etcd_charm_ports::{clock, times};
use etcd_charm_rules::decide::data::ownership;
use etcd_charm_rules::decide::versions::install;
use etcd_charm_rules::decide::{self, Next};
use etcd_charm_rules::options::EnableV2;
use etcd_charm_rules::step::Step;
use etcd_charm_rules::world::{ConfigFile, Data, Reading, ServerCaReply, Service, Source, World};
use serde::{Deserialize, Serialize};

use super::call::{Call, Seen};
use super::cluster::{current_world, own_client};
use super::report::{HOME, Report, Results, target};
use crate::act;
use crate::observe::{self, Facts};

/// Copying a lot of data takes time.
const COPY: Duration = Duration::from_secs(60 * 60);
/// From the snap's first start until it serves.
const START: Duration = Duration::from_secs(120);

/// The size of the package's cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Size {
    /// Its data is copied.
    One,
    /// Its data is moved.
    Several,
}

struct Migration<'a> {
    facts: &'a Facts,
    tools: &'a Tools,
    options: package::PackageOptions,
    source: Source,
    size: Size,
    /// Where to keep a copy of the data, if wanted.
    target: Option<PathBuf>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Parameters {
    use_resource: bool,
    backup: bool,
    target: String,
}

impl Default for Parameters {
    fn default() -> Parameters {
        Parameters { use_resource: false, backup: true, target: HOME.to_owned() }
    }
}

pub(super) async fn run(
    call: Call<'_>,
    Seen { facts, world, .. }: Seen,
    parameters: &Parameters,
) -> Result<Report> {
    let tools = call.tools;
    let options =
        package::PackageOptions::read().with_context(|| format!("cannot read {}", package::OPTIONS))?;
    ensure!(
        world.host.software.package,
        "the Debian etcd package is not installed on this unit; nothing to do"
    );
    if let Some(reason) = install::stray_package(&world) {
        bail!("nothing was changed: {reason}");
    }
    let mut results = Results::from([("package-options".to_owned(), options.all())]);
    if world.own_status().is_none() {
        let size = check(&world, &options).await?;
        let source = source(&facts, parameters, tools).await?;
        // If the data has already been moved, it was saved before that.
        let has_moved = several::has_moved(&world, &options);
        let target = (parameters.backup && !has_moved).then(|| target(&parameters.target)).transpose()?;
        if !has_moved {
            disks::check_room(&options.data(), size == Size::One, target.as_deref())?;
        }
        let lock = match size {
            Size::Several if !has_moved => Some(several::check(&world, &options).await?),
            Size::Several | Size::One => None,
        };
        let migration = Migration { facts: &facts, tools, options: options.clone(), source, size, target };
        let moved = migration.run().await;
        if let Some(lock) = lock {
            act::give_back_lock(lock).await;
        }
        if moved.is_err() {
            call.tell_what_stands_now().await;
        }
        if let Some(archive) = moved? {
            results.extend(super::report::copy_warning(&world.unit, &archive));
            results.insert("backup".to_owned(), archive.display().to_string());
        }
    }
    if several::is_marked(&options) {
        let world = current_world(&facts, tools).await?;
        act::give_back_left_lock(&world).await;
    }
    tools.progress("the snap's etcd is healthy; purging the Debian package").await;
    let kept = purge(&options).await?;
    if kept.join("member").exists() {
        results.insert("data-kept".to_owned(), kept.display().to_string());
    }
    Ok(Report::of(results))
}

/// Checks everything that can be known before anything is touched.
async fn check(world: &World, options: &package::PackageOptions) -> Result<Size> {
    if world.host.tls.credentials.is_none() && !matches!(world.server_ca.answer, ServerCaReply::Usable(_)) {
        bail!(
            "this unit has no certificates yet; relate etcd to a certificate provider and run the action \
             again"
        );
    }
    if let Err(errors) = &world.options {
        bail!("{}", errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "));
    }
    if several::has_moved(world, options) {
        return Ok(Size::Several);
    }
    let log = options.data().join("member/wal");
    if let Some(apart) = options.get("ETCD_WAL_DIR").filter(|apart| Path::new(apart) != log) {
        bail!(
            "the Debian package's write-ahead log is in {apart}, separate from its data; stop the package's \
             etcd, move the log to {}, remove ETCD_WAL_DIR from {} and start etcd again",
            log.display(),
            package::OPTIONS
        );
    }
    ensure!(
        log.is_dir(),
        "the Debian package's data is not in {}; correct ETCD_DATA_DIR in {}",
        options.data().display(),
        package::OPTIONS
    );
    Ok(if is_alone(options).await { Size::One } else { Size::Several })
}

/// If the server does not answer, its options say how it was started.
async fn is_alone(options: &package::PackageOptions) -> bool {
    match package::members(options).await {
        Some(members) => members == 1,
        None if options.get("ETCD_DISCOVERY").or(options.get("ETCD_DISCOVERY_SRV")).is_some() => false,
        None => options.get("ETCD_INITIAL_CLUSTER").is_none_or(|members| !members.contains(',')),
    }
}

async fn source(facts: &Facts, parameters: &Parameters, tools: &Tools) -> Result<Source> {
    if parameters.use_resource {
        let attached = observe::attached_snap(facts.juju.unit.application(), tools).await?;
        return Ok(Source::Files { etcd: attached.etcd, core: attached.core });
    }
    // Members that still run the package publish no version, and theirs may be too old for the snap.
    let published = facts.juju.peers.all().filter_map(|peer| peer.record.version.as_ref());
    let channel = facts.channel(published.map(Version::minor_version).min()).map(Source::Channel);
    channel.context("channel: the value cannot be read; correct it and run the action again")
}

impl Migration<'_> {
    /// Ends with a healthy server of the snap, or with the package's again.
    async fn run(&self) -> Result<Option<PathBuf>> {
        self.tools.progress("stopping the Debian package's etcd").await;
        let had_snap = Snap::new("etcd").installed()?.is_some();
        let error = match self.change_over().await {
            Ok(archive) => return Ok(archive),
            Err(error) => error,
        };
        if let Err(trouble) = self.go_back().await {
            bail!(
                "{error:#}; in addition, the Debian package's etcd could not be started again: {trouble:#}"
            );
        }
        let error = error.context("rolled back to the Debian package's etcd, which is running again");
        if had_snap {
            return Err(error);
        }
        // The new snap has never served anybody. Without it the next attempt can install another one.
        match act::discard_snap().await {
            Ok(()) => Err(error),
            Err(why) => {
                bail!(
                    "{error:#}; the new snap was not removed: {why}; remove the snap, then run the action \
                     again"
                )
            }
        }
    }

    async fn change_over(&self) -> Result<Option<PathBuf>> {
        // What an earlier run has left may be about to start.
        if Snap::new("etcd").installed()?.is_some() {
            shutdown::stop_and_disable().await?;
        }
        if self.size == Size::One && package::save_index(&self.options).await.is_none() {
            tracing::warn!(
                "could not write to the Debian package's etcd; a later upgrade to 3.6 may be refused"
            );
        }
        package::service().disable_now().await?;
        let archive = match &self.target {
            Some(target) => Some(self.back_up(target).await?),
            None => None,
        };
        let world = self.look().await?;
        if matches!(world.host.software.snap, Reading::Known(None)) {
            self.perform(&Step::InstallSnap(self.source.clone()), &world).await?;
        }
        let version = package_version().await?;
        check_version(&version, &self.look().await?, self.size)?;
        match self.size {
            Size::One => {
                self.tools.progress("copying the data").await;
                let from = self.options.data().join("member");
                tokio::task::spawn_blocking(move || copy_member(&from, Path::new(DATA))).await??;
                several::own(&Path::new(DATA).join("member")).await?;
            }
            Size::Several => several::take(&self.options).await?,
        }
        // The operator has said that this data belongs to the unit.
        let world = self.look().await?;
        self.perform(&Step::ClaimMachine(ownership::claim_of(&world)), &world).await?;
        self.start(serves_v2(&version, self.options.get("ETCD_ENABLE_V2"))).await?;
        Ok(archive)
    }

    /// Saves data and options of the stopped server.
    async fn back_up(&self, target: &Path) -> Result<PathBuf> {
        let partial = target.join(".etcd-data.partial");
        let path = target.join(format!("etcd-data-{}.tar.gz", times::in_file_name(clock::now_s())));
        let cannot = || format!("cannot save the data in {}", target.display());
        start_private(&partial).with_context(cannot)?;
        let run =
            Run::new("tar").args(["--create", "--gzip", "--file"]).arg(&partial).arg("--absolute-names");
        let run = run.arg(self.options.data()).args(files::read(package::OPTIONS)?.map(|_| package::OPTIONS));
        if let Err(error) = run.timeout(COPY).output().await {
            files::remove_if_exists(&partial).with_context(cannot)?;
            return Err(error).with_context(cannot);
        }
        IfRefused::Continue.judge(files::give_to("ubuntu", &partial)).with_context(cannot)?;
        files::publish(&partial, &path).with_context(cannot)?;
        Ok(path)
    }

    async fn go_back(&self) -> Result<()> {
        if Snap::new("etcd").installed()?.is_some() {
            shutdown::stop_and_disable().await?;
            if self.size == Size::Several {
                several::give_back(&self.options).await?;
            }
        }
        let service = package::service();
        service.reset_failed().await?;
        service.enable().await?;
        service.start().await
    }

    /// Runs the ordinary runbook, which finds a stopped member with its data, until it serves and has its new
    /// peer URL. With `enable_v2=auto` it serves the v2 API if the package did, until a hook finds that store empty.
    async fn start(&self, served_v2: bool) -> Result<()> {
        let deadline = Instant::now() + START;
        let mut started = false;
        while Instant::now() < deadline {
            let mut world = self.look().await?;
            if let Ok(options) = &mut world.juju.options
                && served_v2
                && options.enable_v2 == EnableV2::Auto
            {
                options.enable_v2 = EnableV2::On;
            }
            if let (true, Service::Failing(words)) = (started, &world.host.server.service) {
                bail!("the snap's etcd does not start: {words}");
            }
            ensure!(world.host.disk.data == Data::Present, "the copied data is incomplete");
            if let Some(status) = world.own_status()
                && status.raft_leader.is_some()
                && let Some(members) = world.members()
            {
                ensure!(
                    members.len() == 1 || self.size == Size::Several,
                    "the Debian package's etcd belongs to a cluster of {} members",
                    members.len()
                );
                return self.take_peer_url(&world, status.member).await;
            }
            match decide::next(&world) {
                Next::Do(step) => {
                    self.perform(&step, &world).await?;
                    started |= step == Step::StartService;
                }
                Next::Wait(_) | Next::Done(_) => tokio::time::sleep(Duration::from_millis(300)).await,
            }
        }
        bail!("the snap's etcd is not healthy after {} s", START.as_secs())
    }

    async fn take_peer_url(&self, world: &World, own: MemberId) -> Result<()> {
        let config = world.host.server.config.as_ref().map(ConfigFile::parsed).transpose();
        let config = config.with_context(|| format!("cannot read {COMMON}/etcd.conf.yml"))?;
        let urls = config.map(|config| config.initial_advertise_peer_urls.clone()).unwrap_or_default();
        let is_told = |member: &Member| member.id == own && member.peer_urls == urls;
        if world.members().unwrap_or_default().iter().any(is_told) {
            return Ok(());
        }
        let client = own_client(&world.host, None).await?;
        client.update_peer_urls(own, &urls).await.context("cannot set the member's peer URL")?;
        client.confirm_quorum().await.context("the snap's etcd is not healthy").map(drop)
    }

    /// The world without the package, as the runbook needs it.
    async fn look(&self) -> Result<World> {
        let mut world = current_world(self.facts, self.tools).await?;
        world.host.software.package = false;
        Ok(world)
    }

    async fn perform(&self, step: &Step, world: &World) -> Result<()> {
        act::perform(step, world, self.tools).await.with_context(|| step.to_string())
    }
}

/// An empty file, private from its first byte. An existing one is never used: in a directory such as /tmp it
/// may be another user's.
fn start_private(path: &Path) -> std::io::Result<()> {
    files::remove_if_exists(path)?;
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map(drop)
}

/// A failed copy leaves nothing behind: the package's etcd starts again, and may need that space.
fn copy_member(from: &Path, home: &Path) -> Result<()> {
    let to = home.join("member");
    if to.exists() {
        files::move_aside(&to, "unfinished").context("cannot move an earlier copy aside")?;
    }
    directory::copy(from, home.join(PARTIAL_COPY), to).context("cannot copy the data")
}

async fn package_version() -> Result<Version> {
    let run = Run::new("/usr/bin/etcd")
        .env(etcd_charm_ports::etcd::UNSUPPORTED_ARCH, etcd_charm_ports::etcd::architecture());
    let version = run.arg("--version").output().await?.text();
    let version = version.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    version.unwrap_or_default().parse().context("cannot tell the version of the Debian package")
}

/// Whether the package serves the v2 API. etcd reads its variable as Go does a boolean.
fn serves_v2(version: &Version, variable: Option<&str>) -> bool {
    variable.map_or(version.is_outdated(), |value| value.starts_with(['1', 't', 'T']))
}

/// The snap must have the package's minor version or the next one: etcd's data cannot go any other way. With
/// several members it must be the same minor version, so that each can be rolled back while there are others.
/// A version for which members have to prepare first is not allowed.
fn check_version(package: &Version, world: &World, size: Size) -> Result<()> {
    let snap = world.installed_version().context("cannot tell the version of the snap")?;
    let (from, to) = (package.minor_version(), snap.minor_version());
    ensure!(
        to == from || (to == from.next() && size == Size::One && !to.needs_v2_cleanup()),
        "the snap is etcd {snap}, but the Debian package is etcd {package}: set channel={} and run the \
         action again",
        Channel::stable(from)
    );
    Ok(())
}

/// Moves the data, with its options, out of what purging the package deletes. A mount cannot be moved, so the
/// package is then only removed, which leaves both where they are.
async fn purge(options: &package::PackageOptions) -> Result<PathBuf> {
    package::service().disable_now().await?;
    let (data, home) = (options.data(), Path::new(package::HOME));
    let is_inside = data.starts_with(home);
    let deepest = if is_inside { data.join("member/wal") } else { home.to_owned() };
    let refused = "the snap's etcd is healthy, but the Debian package cannot be purged; fix the cause and \
        run the action again";
    if !disk::is_one_mount(deepest, home.parent().unwrap_or(home))? {
        package::remove().await.context(refused)?;
        return Ok(data);
    }
    let mut kept = data.clone();
    if is_inside && home.exists() {
        let aside =
            files::move_aside(home, "migrated").context("cannot move the Debian package's data aside")?;
        kept = aside.join(data.strip_prefix(home)?);
        if let Some(text) = files::read(package::OPTIONS)? {
            files::write_atomic(aside.join("options"), &text, 0o600)?;
        }
    }
    package::purge().await.context(refused)?;
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_serves_v2_by_default_only_before_3_4() {
        let [old, new] = ["3.3.25", "3.4.23"].map(|version| version.parse().unwrap());
        assert!(serves_v2(&old, None) && !serves_v2(&old, Some("false")));
        assert!(!serves_v2(&new, None) && serves_v2(&new, Some("true")));
    }

    #[test]
    fn a_backup_is_not_written_to_a_file_that_others_have_open() {
        let home = tempfile::tempdir().unwrap();
        let partial = home.path().join(".etcd-data.partial");
        start_private(&partial).unwrap();
        let theirs = std::fs::File::open(&partial).unwrap();
        start_private(&partial).unwrap();
        std::fs::write(&partial, "keys").unwrap();
        assert_eq!(std::io::read_to_string(theirs).unwrap(), "");
    }

    #[test]
    fn a_failed_copy_of_the_packages_data_takes_no_space() {
        let home = tempfile::tempdir().unwrap();
        let (from, to) = (home.path().join("package"), home.path().join("snap"));
        for folder in [&from, &to] {
            std::fs::create_dir(folder).unwrap();
        }
        std::fs::write(from.join("db"), "data").unwrap();
        copy_member(&from, &to).unwrap();
        copy_member(&from, &to).unwrap();
        assert_eq!(std::fs::read_to_string(to.join("member/db")).unwrap(), "data");
        std::os::unix::fs::symlink("db", from.join("link")).unwrap();
        assert!(copy_member(&from, &to).is_err());
        let left = files::list(&to).unwrap();
        assert!(left.iter().all(|name| name.starts_with("member.unfinished-")), "{left:?}");
    }
}
