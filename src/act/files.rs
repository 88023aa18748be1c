//! The charm's files on this machine. Keys are private to root from the moment they are written; data is
//! moved, never deleted.

use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{MemberId, read_config};
use etcd_charm_ports::host::{self, TrustStore, files, record};
use etcd_charm_ports::paths::{COMMON, NRPE_PLUGINS, TRUSTED_AS};
use etcd_charm_rules::state::healed::Healed;
use etcd_charm_rules::state::{self, StateFile};
use etcd_charm_rules::world::{
    Credentials, Leftover, LeftoverKind, Place, PortTrustRecord, Service, SetAside, World,
};

use crate::servers::own_endpoints;

/// The service is recognized by its program and does nothing without it, so the program is removed last.
const KICKER_PROGRAM: &str = "/usr/bin/cdk-service-kicker";

/// The key is written first and its certificate right after it: only a TLS handshake in between fails. Once
/// the client files are for the charm's own pair, the shared one goes to their record.
pub(super) fn write_credentials(credentials: &Credentials, world: &World) -> Result<()> {
    files::make_dir(COMMON, 0o755).with_context(|| format!("cannot create {COMMON}"))?;
    let put = |name: &str, text: &str, mode| record::write_file(format!("{COMMON}/{name}"), text, mode);
    put("ca.crt", &credentials.ca, 0o644)?;
    put("server.key", &credentials.server_key, 0o600)?;
    put("server.crt", &credentials.server_certificate, 0o644)?;
    let record = &world.host.tls.port_trust.record;
    if world.host.tls.port_trust.files_are_used() {
        // The two files have the charm's own pair.
        return StateFile::PortTrust
            .write_record(&PortTrustRecord { shared: credentials.shared.clone(), ..record.clone() });
    }
    let Some(shared) = &credentials.shared else {
        let path = format!("{COMMON}/client.crt");
        return files::remove_if_exists(&path).with_context(|| format!("cannot remove {path}"));
    };
    put("client.key", &shared.key, 0o600)?;
    put("client.crt", &shared.certificate, 0o644)
}

/// The mark is written before the file, so that no crash can lose it.
pub(super) fn write_trusted(cas: &str, restart: bool, world: &World) -> Result<()> {
    if restart {
        mark_restart(world)?;
    }
    record::write_file(format!("{COMMON}/ca.crt"), cas, 0o644)
}

pub(super) async fn trust_authority(ca: &str) -> Result<()> {
    let put = TrustStore::of_host().put(TRUSTED_AS, ca).await;
    put.map(drop).context("cannot add the CA to the host's trust store")
}

pub(super) async fn distrust_authority() -> Result<()> {
    let removed = TrustStore::of_host().remove(TRUSTED_AS).await;
    removed.map(drop).context("cannot remove the CA from the host's trust store")
}

/// Writes the monitoring agent's files. It reads them only when it starts, so a mark records that a restart
/// is due. Plugins are readable by everybody and contain no secrets.
pub(super) async fn write_checks(texts: &BTreeMap<String, String>, remove: &[String]) -> Result<()> {
    record::write_file(host::NRPE_DUE, "", 0o644)?;
    for path in remove {
        files::remove_if_exists(path).with_context(|| format!("cannot remove {path}"))?;
    }
    for (path, text) in texts {
        let is_plugin = path.starts_with(NRPE_PLUGINS);
        if is_plugin {
            files::make_missing_dir(NRPE_PLUGINS, 0o755)
                .with_context(|| format!("cannot create {NRPE_PLUGINS}"))?;
        }
        record::write_file(path, text, if is_plugin { 0o755 } else { 0o644 })?;
    }
    let agent = host::Service::new("nagios-nrpe-server");
    let state = agent.state().await.context("cannot read the state of the monitoring agent")?;
    // If the agent is missing, or an administrator has masked it, nobody reads the files.
    if state.load == host::Load::Loaded {
        agent.restart().await.context("cannot restart the monitoring agent")?;
    }
    files::remove_if_exists(host::NRPE_DUE)
        .context("cannot remove the marker file for the monitoring agent's restart")
}

/// Removes what the Python charm has left behind and something else has replaced. systemd reloads its units,
/// since some of the files may be drop-ins or mounts.
pub(super) async fn remove_leftovers(leftovers: &[Leftover]) -> Result<()> {
    let kicker = host::Service::new("cdk-service-kicker");
    let has_kicker = leftovers.iter().any(|one| one.kind == LeftoverKind::Kicker);
    if has_kicker {
        kicker.disable_now().await.context("cannot stop the Python charm's service that restarts etcd")?;
    }
    for Leftover { path, rest, .. } in leftovers {
        match rest {
            None => {
                files::remove_if_exists(path).with_context(|| format!("cannot remove {}", path.display()))
            }
            Some(rest) => replace(path, rest).with_context(|| format!("cannot write {}", path.display())),
        }?;
    }
    if leftovers.iter().any(|one| one.kind == LeftoverKind::Authority) {
        TrustStore::of_host().renew(true).await.context("cannot update the host's trust store")?;
    }
    kicker.daemon_reload().await?;
    if has_kicker {
        files::remove_if_exists(KICKER_PROGRAM).with_context(|| format!("cannot remove {KICKER_PROGRAM}"))?;
    }
    Ok(())
}

/// Keeps the file's owner and mode.
fn replace(path: &Path, text: &str) -> std::io::Result<()> {
    let meta = fs::symlink_metadata(path)?;
    files::write_atomic(path, text.as_bytes(), meta.permissions().mode() & 0o7777)?;
    std::os::unix::fs::lchown(path, Some(meta.uid()), Some(meta.gid()))
}

/// Creates those that are missing, and leaves the others as they are.
pub(super) fn make_data_directories(place: &Place) -> Result<()> {
    let member = format!("{}/member", place.data);
    let log = place.log.clone().unwrap_or_else(|| format!("{member}/wal"));
    for directory in [&member, &format!("{member}/snap"), &log] {
        files::make_missing_dir(directory, 0o700).with_context(|| format!("cannot create {directory}"))?;
    }
    Ok(())
}

/// A separate log is moved first: without its log the rest is never started.
pub(super) fn move_data_aside(why: SetAside, place: &Place) -> Result<()> {
    let label = why.label();
    for path in place.log.iter().cloned().chain([format!("{}/member", place.data)]) {
        if !record::exists(&path)? {
            continue;
        }
        let aside = files::move_aside(&path, label).with_context(|| format!("cannot move {path} aside"))?;
        tracing::info!(kept = %aside.display(), "kept the old data");
    }
    Ok(())
}

/// Moves old data into the directory where the charm keeps such copies. Renaming is enough, since both are on
/// one disk; a name that is taken gets a number.
pub(super) fn put_away(paths: &[String]) -> Result<()> {
    let home = state::kept();
    files::make_dir(&home, 0o700).with_context(|| format!("cannot create {home}"))?;
    for path in paths.iter().map(Path::new) {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let kept = files::publish_beside(path, Path::new(&home), &name)
            .with_context(|| format!("cannot move {} to {home}", path.display()))?;
        tracing::info!(path = %path.display(), kept = %kept.display(), "moved earlier data");
    }
    Ok(())
}

/// The mark is written first, so that a run after a crash continues with the same member.
pub(super) async fn replace_damaged(member: MemberId, place: &Place) -> Result<()> {
    Healed::damaged(member, clock::now_s()).begin()?;
    super::snap::stop_service().await?;
    move_data_aside(SetAside::Damaged, place)
}

/// etcd's configuration, which contains the cluster's token.
pub(crate) fn write_settings(text: &str) -> Result<()> {
    record::write_file(format!("{COMMON}/etcd.conf.yml"), text, 0o600)
}

/// A server whose new port is taken by another program would not start again. Ports in the running server's
/// file are its own.
pub(super) fn check_new_ports(text: &str, world: &World) -> Result<()> {
    let reads_its_file =
        world.host.server.restart_due.is_none() && world.host.server.service == Service::Running;
    let Some(old) = world.host.whole_config().filter(|_| reads_its_file) else { return Ok(()) };
    let address = |url: &String| url.split_once("://")?.1.parse::<SocketAddr>().ok();
    let listens = |urls: [&Vec<String>; 3]| -> Vec<SocketAddr> {
        urls.into_iter().flatten().filter_map(address).collect()
    };
    let own = listens([&old.listen_client_urls, &old.listen_peer_urls, &old.listen_metrics_urls]);
    let file = read_config(text)?;
    let wanted = listens([&file.listen_client_urls, &file.listen_peer_urls, &file.listen_metrics_urls]);
    for new in wanted.iter().filter(|new| !own.iter().any(|old| old.port() == new.port())) {
        if let Err(error) = TcpListener::bind(new) {
            let is_for_metrics = file.listen_metrics_urls.iter().any(|url| address(url) == Some(*new));
            let option = if is_for_metrics { " with listen-metrics-urls in etcd_settings" } else { "" };
            bail!(
                "cannot listen on {new}: {error}; set another port{option}, or stop the program that uses it"
            );
        }
    }
    Ok(())
}

/// The running server needs a restart for something other than its configuration.
pub(super) fn mark_restart(world: &World) -> Result<()> {
    super::config_change::share_restart(world)?;
    mark_outdated(world)
}

/// The mark holds the address at which the server answers until its restart.
pub(super) fn mark_outdated(world: &World) -> Result<()> {
    if world.host.server.restart_due.is_some() {
        return Ok(());
    }
    let now = own_endpoints(&world.host).into_iter().next().unwrap_or_default();
    StateFile::RestartDue.write_text(&now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_keeps_its_permissions() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("fstab");
        fs::write(&path, "one\ntwo\n").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        replace(&path, "one\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "one\n");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o640);
        assert!(replace(&home.path().join("none"), "").is_err());
    }
}
