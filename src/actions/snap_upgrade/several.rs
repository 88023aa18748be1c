//! The package as one of several members: one unit migrates while the others serve. Invariant: a member's
//! data is always in exactly one place, since an original that is put back after its copy has run would not
//! know what the copy has acknowledged.

use std::path::Path;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use etcd_charm_ports::etcd::{Client, Credentials, Lock};
use etcd_charm_ports::host::{files, package};
use etcd_charm_ports::paths::DATA;
use etcd_charm_ports::process::Run;
use etcd_charm_ports::tls::Bundle;
use etcd_charm_rules::decide::server::ports;
use etcd_charm_rules::world::naming::unit_or_name;
use etcd_charm_rules::world::{Data, ServerCaReply, World};

use super::disks;
use crate::act;
use crate::actions::cluster::{Cluster, Surveyed};

/// What to do if a member cannot be migrated.
const OTHERWISE: &str = "or save a snapshot with the package's etcdctl (ETCDCTL_API=3 etcdctl snapshot save \
    FILE), deploy a new application with --resource snapshot=FILE, and run the restore action there";

/// A file beside the package's data: that data is being moved to the snap, or has been.
const MARK: &str = ".moved-to-snap";

/// Whether the data was moved to the snap, or is being moved.
pub(super) fn is_marked(options: &package::PackageOptions) -> bool {
    options.data().join(MARK).exists()
}

/// Whether a killed run left the data with the snap.
pub(super) fn has_moved(world: &World, options: &package::PackageOptions) -> bool {
    let data = options.data();
    world.host.disk.data == Data::Present && is_marked(options) && !data.join("member").exists()
}

/// Whether this member can be migrated alone: all members are healthy voters and units of this application,
/// they will talk to the snap's etcd as they do to the package's, and the lock prevents other restarts.
pub(super) async fn check(world: &World, options: &package::PackageOptions) -> Result<Lock> {
    may_move(world, options).await.map_err(|error| {
        anyhow!(
            "the Debian package's etcd is one of several members and was not migrated: {error:#}; fix the \
             cause, {OTHERWISE}"
        )
    })
}

async fn may_move(world: &World, options: &package::PackageOptions) -> Result<Lock> {
    let ((Some(pem), _) | (None, ServerCaReply::Usable(pem))) =
        (&world.host.tls.credentials, &world.server_ca.answer)
    else {
        bail!("this unit has no certificates yet");
    };
    disks::check_movable(options)?;
    trusts(options, &pem.ca)?;
    let shared = pem.shared.clone().context("this unit has no client certificate yet")?;
    let credentials = Credentials {
        ca_pem: pem.ca.clone().into(),
        cert_pem: shared.certificate.into(),
        key_pem: shared.key.into(),
    };
    let urls = options.get("ETCD_ADVERTISE_CLIENT_URLS").unwrap_or_default();
    let client = Client::connect(urls.split(',').next().unwrap_or_default(), &credentials)?;
    let cluster = Cluster::at(client, credentials);
    let surveyed = cluster.survey().await.context("it is not responding")?;
    fits(world, &surveyed)?;
    let own = world.member_name();
    let other =
        surveyed.iter().find(|(member, _)| member.name != own).context("the cluster has no other member")?;
    // Not through this unit's own server, which is about to stop.
    let lock = act::restart_lock(&cluster.client_of(&other.0)?, world).await?;
    // A previous holder may have stopped a member since.
    let again = async { fits(world, &cluster.survey().await?) };
    if let Err(error) = again.await {
        act::give_back_lock(lock).await;
        return Err(error);
    }
    Ok(lock)
}

fn fits(world: &World, surveyed: &[Surveyed]) -> Result<()> {
    for (member, status) in surveyed {
        let name = &member.name;
        let is_expected = world.peers.expected.iter().flatten().any(|unit| unit.member_name() == *name);
        ensure!(is_expected, "member {} ({name}) is not a unit of this application", member.id);
        let unit = unit_or_name(world, member);
        let status = status.as_ref().map_err(|why| anyhow!("{unit} is not healthy: {why}"))?;
        ensure!(
            !status.learner && status.raft_leader.is_some(),
            "{unit} is not healthy: it is a learner or sees no raft leader"
        );
    }
    let own = world.member_name();
    let Some((member, _)) = surveyed.iter().find(|(member, _)| member.name == own) else {
        bail!("no member is named {own}");
    };
    let wanted = ports::peer_url(world).unwrap_or_default();
    ensure!(
        member.peer_urls == [wanted.as_str()],
        "its peer URL would change from {} to {wanted}",
        member.peer_urls.join(",")
    );
    Ok(())
}

/// Checks that the other members will accept the snap's certificates. Assumes that all members trust the same
/// authorities.
fn trusts(options: &package::PackageOptions, cas: &str) -> Result<()> {
    let file = options
        .get("ETCD_PEER_TRUSTED_CA_FILE")
        .context("the members do not use TLS for peer connections")?;
    let trusted = files::read_named(file).with_context(|| format!("cannot read {file}"))?;
    let trusted = trusted.with_context(|| format!("{file} does not exist"))?;
    let trusted =
        Bundle::parse(&String::from_utf8_lossy(&trusted)).with_context(|| format!("cannot parse {file}"))?;
    let cas = Bundle::parse(cas).context("cannot parse the certificate provider's CA certificate")?;
    ensure!(trusted.contains_all(&cas), "{file} does not contain the certificate provider's CA");
    Ok(())
}

/// Moves the data to the snap; can be repeated.
pub(super) async fn take(options: &package::PackageOptions) -> Result<()> {
    let (data, member) = (options.data(), Path::new(DATA).join("member"));
    files::write_atomic(data.join(MARK), b"", 0o600).context("cannot write the migration's marker file")?;
    if data.join("member").exists() {
        if member.exists() {
            files::move_aside(&member, "unfinished").context("cannot move earlier data aside")?;
        }
        files::publish(data.join("member"), &member).context("cannot move the data to the snap")?;
    }
    own(&member).await
}

/// Moves the data back to the package, which has the same minor version, including everything written
/// meanwhile; can be repeated.
pub(super) async fn give_back(options: &package::PackageOptions) -> Result<()> {
    let member = options.data().join("member");
    if !member.exists() {
        files::publish(Path::new(DATA).join("member"), &member).context("cannot move the data back")?;
    }
    own(&member).await?;
    files::remove_if_exists(options.data().join(MARK)).context("cannot remove the migration's marker file")
}

/// Changes its owner to that of the directory that contains it.
pub(super) async fn own(member: &Path) -> Result<()> {
    let directory = member.parent().unwrap_or(member);
    Run::new("chown").arg("-R").arg("--reference").arg(directory).arg(member).output().await?;
    Ok(())
}
