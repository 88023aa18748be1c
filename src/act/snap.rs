//! etcd's snap and its service.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_backups::shutdown;
use etcd_charm_ports::etcd::{Channel, Track, Version};
use etcd_charm_ports::host::{self, Snap, SnapError, Written, files};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::RESTART_RULES;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::state;
use etcd_charm_rules::state::snapd_options::{Hold, STORE, SnapdRecord};
use etcd_charm_rules::world::{Reading, Source, World};

use super::{StepError, download};
use crate::observe::with_other_sources;

/// If snapd has not answered for this many seconds, it is not just starting up.
const SNAPD_COMES_UP_S: u64 = 20;

/// The snap starts its service immediately, without a configuration, so the charm stops it until there is
/// one.
pub(super) async fn install(source: &Source, world: &World, tools: &Tools) -> Result<()> {
    // Unpacking takes a while, and without this the operator would see Juju's own "installing charm
    // software".
    let status = Reason::in_progress(format!("Installing etcd from {source}")).status();
    tools.status_set(&status).await.context("cannot set the status")?;
    let etcd = Snap::new("etcd");
    match source {
        Source::Channel(channel) if etcd.installed()?.is_some() => become_another(&etcd, channel).await?,
        Source::Channel(channel) => etcd.install(&channel.to_string()).await.map_err(with_other_sources)?,
        Source::Files { etcd, core } => install_files(etcd, core.as_deref(), world).await?,
    }
    shutdown::stop_and_disable().await.context("cannot stop the freshly installed service")
}

/// Installs the resources. Whoever attaches them has no store, and needs to know how else to provide the snaps
/// that snapd asks it for. snapd names only the first, and the base comes first.
pub(super) async fn install_files(etcd: &Path, core: Option<&Path>, world: &World) -> Result<()> {
    if let Some(core) = core {
        Snap::new("core").install_file(core).await.context("cannot install the core resource")?;
    }
    let installed = Snap::new("etcd").install_file(etcd).await;
    let Err(error @ SnapError::Lacks { name, .. }) = &installed else {
        return installed.context("cannot install the etcd resource");
    };
    let then = match name.as_str() {
        "snapd" => "copy both files to this machine, and run snap ack snapd_*.assert and snap install \
            snapd_*.snap here"
            .to_owned(),
        base => format!(
            "then run juju attach-resource {} core=./{base}_REVISION.snap (this machine also needs the snapd \
             snap)",
            world.unit.application()
        ),
    };
    bail!("{error}: run snap download {name} on a machine that can reach a snap store, {then}")
}

/// Replaces a snap without data. snapd would start an enabled service, which has nothing to run on.
async fn become_another(etcd: &Snap, channel: &Channel) -> Result<()> {
    stop_service().await?;
    etcd.refresh(&channel.to_string()).await.map_err(with_other_sources)?;
    let version = etcd.installed()?.map(|snap| snap.version).unwrap_or_default();
    let minor: Version = version.parse()?;
    let is_it = channel.track == Track::Minor(minor.minor_version());
    ensure!(is_it, "the snap store has etcd {version} in {channel}: set another channel");
    Ok(())
}

/// snapd before 2.58 does not support this. It is asked once, and its version is recorded.
pub(super) async fn hold(world: &World) -> Result<()> {
    let answer = match Snap::new("etcd").hold().await {
        Ok(()) => Hold::Held,
        Err(error @ SnapError::Unsupported { .. }) => {
            tracing::warn!(error = %error, "cannot hold automatic refreshes of the etcd snap");
            let version = Snap::daemon_version().await.context("cannot ask snapd for its version")?;
            Hold::Unsupported(Some(version.unwrap_or_default()))
        }
        Err(error) => return Err(error).context("cannot hold automatic refreshes of the etcd snap"),
    };
    SnapdRecord { hold: Some(answer), ..world.host.software.snapd.clone() }.write()
}

/// Each change is recorded before it is sent to snapd, without a value: a run after a crash then neither
/// assumes that it was made nor forgets to revert it.
pub(super) async fn set_snapd(wanted: &SnapdRecord, world: &World) -> Result<()> {
    let old = &world.host.software.snapd;
    // Not every hook has asked.
    let now = if old.options.is_empty() { None } else { Snap::system_options().await.ok() };
    let mut changes = changes(wanted, old, now.as_ref());
    let mut noted = old.clone();
    noted.options.extend(changes.keys().map(|key| (key.clone(), String::new())));
    noted.write()?;
    let mut wanted = wanted.clone();
    if let Some(url) = changes.get_mut(STORE)
        && !url.is_empty()
    {
        *url = store_behind(url, world).await?;
        wanted.store_id = Some(url.clone());
    }
    Snap::set_system(&changes).await.context("cannot set snapd's options")?;
    wanted.write()
}

/// What to tell snapd: wanted options that were not set or have changed since, and an empty value for options
/// that are no longer wanted. A value that somebody else has set since is left alone. `now`: snapd's current
/// options, if known.
fn changes(
    wanted: &SnapdRecord,
    old: &SnapdRecord,
    now: Option<&BTreeMap<String, String>>,
) -> BTreeMap<String, String> {
    let is_set = |key: &str| now.is_none_or(|now| old.is_in_effect(key, now));
    let change = |key: &String| match (old.options.get(key), wanted.options.get(key)) {
        (Some(old), Some(wanted)) if old == wanted && is_set(key) => None,
        (_, Some(wanted)) => Some(wanted.clone()),
        // Begun by a run that was killed: its outcome is unknown.
        (Some(old), None) if old.is_empty() || is_set(key) => Some(String::new()),
        (_, None) => None,
    };
    let keys = old.options.keys().chain(wanted.options.keys());
    keys.filter_map(|key| Some((key.clone(), change(key)?))).collect()
}

/// A store proxy identifies itself with an assertion signed by the public store, and snapd needs that before
/// it uses the proxy. Source: documentation of snapd and the Snap Store Proxy.
async fn store_behind(url: &str, world: &World) -> Result<String> {
    let path = state::scratch("store-proxy.assert")?;
    files::remove_if_exists(&path).context("cannot remove an earlier response from the store proxy")?;
    download::download(&format!("{url}/v2/auth/store/assertions"), &world.proxies, &path)
        .await
        .context("cannot ask the store proxy for its assertions")?;
    let text = files::read(&path).context("cannot read the store proxy's response")?.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let store = text.lines().find_map(|line| line.strip_prefix("store: "));
    let store = store.context("the store proxy's assertions do not name a store")?.trim().to_owned();
    Snap::acknowledge(&path).await.context("snapd rejected the store proxy's assertions")?;
    files::remove_if_exists(&path).context("cannot remove the store proxy's response")?;
    Ok(store)
}

/// The units that the drop-in wants come first: they put the revocation list back without waiting for a hook.
pub(super) async fn write_drop_in(text: &str) -> Result<()> {
    host::Service::new("etcd-revoked.path").install(include_str!("../../templates/etcd-revoked.path"))?;
    host::Service::new("etcd-revoked").install(include_str!("../../templates/etcd-revoked.service"))?;
    let service = host::etcd_service();
    let written =
        service.write_dropin(RESTART_RULES, text).context("cannot write the systemd drop-in for restarts")?;
    if written == Written::Changed {
        service.daemon_reload().await?;
    }
    Ok(())
}

/// Does not wait for systemd: a member without quorum may not be ready for a long time, and its own answers
/// say more than the service's state.
///
/// snapd stops the service, copies its data and starts it on the copy. A server started in between would
/// write to the original, and its member would lose what it has acknowledged.
pub(super) async fn start_service(world: &World) -> Result<(), StepError> {
    if matches!(world.host.software.snap, Reading::Known(Some(_))) {
        match Snap::new("etcd").is_changing().await {
            Ok(false) => {}
            Ok(true) => return Err(StepError::Retry("snapd is changing the etcd snap".to_owned())),
            // After a boot snapd continues what it was doing.
            Err(error) if error.passes() && world.attempts.run_age_s < SNAPD_COMES_UP_S => {
                return Err(StepError::Retry(error.to_string()));
            }
            // If snapd does not answer at all, it is not copying anything.
            Err(error) => tracing::warn!(%error, "cannot tell whether snapd is changing the etcd snap"),
        }
    }
    // The final status will not show this outage if the start succeeds.
    if world.event.is_check() && world.attempts.done.is_empty() && world.own_record().was_member() {
        tracing::warn!("etcd was not running on this unit");
    }
    Ok(start().await?)
}

/// Also starts a server that systemd has given up on. One that is already running, or that snapd has started,
/// is left alone.
pub(super) async fn start() -> Result<()> {
    host::etcd_service().bring_up().await.context("cannot start etcd's service")
}

pub(super) async fn stop_service() -> Result<()> {
    shutdown::stop_and_disable().await.context("cannot stop etcd's service")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn only_settings_that_are_still_this_charms_are_reverted() {
        let old = SnapdRecord::parse("proxy.http=http://a\nproxy.store=http://s\nstore-id=s\nhold=held");
        let set = map(&[("proxy.http", "http://a"), ("proxy.store", "s")]);
        let of_others = map(&[("proxy.http", "http://theirs"), ("proxy.store", "theirs")]);
        let gone = map(&[("proxy.http", ""), ("proxy.store", "")]);
        let none = SnapdRecord::parse("hold=held");
        assert_eq!(changes(&none, &old, Some(&set)), gone);
        assert_eq!(changes(&none, &old, None), gone);
        assert_eq!(changes(&none, &old, Some(&of_others)), map(&[]));
        assert_eq!(
            changes(&none, &SnapdRecord::parse("proxy.http="), Some(&of_others)),
            map(&[("proxy.http", "")])
        );
    }

    #[test]
    fn settings_that_differ_are_set_again() {
        let old = SnapdRecord::parse("proxy.http=http://a\nproxy.store=http://s\nstore-id=s");
        let set = map(&[("proxy.http", "http://a"), ("proxy.store", "s")]);
        assert_eq!(changes(&old, &old, Some(&set)), map(&[]));
        let told = map(&[("proxy.http", "http://a"), ("proxy.store", "http://s")]);
        assert_eq!(changes(&old, &old, Some(&map(&[]))), told);
        let new = SnapdRecord::parse("proxy.http=http://b\nproxy.store=http://s\nstore-id=s");
        assert_eq!(changes(&new, &old, Some(&set)), map(&[("proxy.http", "http://b")]));
    }
}
