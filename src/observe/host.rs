//! What is on this machine: the snap, its service, the charm's files and etcd's data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::record::text;
use etcd_charm_ports::host::{self, files};
use etcd_charm_ports::paths::{
    self, COMMON, DATA, NRPE_COMMANDS, NRPE_PLUGINS, NRPE_SERVICES, RESTART_RULES,
};
use etcd_charm_ports::{etcd, json};
use etcd_charm_rules::options::METRICS_PORT;
use etcd_charm_rules::relations::certificates::Pair;
use etcd_charm_rules::relations::nrpe;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::state::healed::Healed;
use etcd_charm_rules::state::recovery::Recovery;
use etcd_charm_rules::state::restore::Journal;
use etcd_charm_rules::state::snapd_options::SnapdRecord;
use etcd_charm_rules::state::upgrade::{PendingUpgrade, RefusedUpgrade};
use etcd_charm_rules::world::built_in::BuiltInStore;
use etcd_charm_rules::world::{
    Checks, ConfigFile, Credentials, Daemons, Data, DataPlace, Disk, Host, InstalledCertificates, Lifetime,
    OwnMember, Owner, Place, PortTrust, Reading, Releases, RestartDue, Server, SnapdSays, Software, Tls,
    TrackedChannel,
};
use serde::de::DeserializeOwned;

use super::{access, daemons, inherited, kept, place, service, snapd, storage};

/// The installation source and the key file depend on options, and are filled in later.
pub(super) async fn look() -> Result<Host> {
    let (snap, unready) = snapd::installed();
    let releases = releases()?;
    let (root_data, volume) = (place::data(&Place::whole(DATA)), storage::volume()?);
    let config = text(format!("{COMMON}/etcd.conf.yml"))?.map(ConfigFile::new);
    let service::Found { service, lifetime, runs_in, deleted, damage, is_removed } =
        service::look(&snap, &releases).await?;
    let place = place::place(config.as_ref(), &root_data, &volume, runs_in.as_ref());
    let has_failed = lifetime.words.is_some();
    let damage = match damage {
        None if has_failed => etcd::damage_in_wal(&place::log(&place)),
        reported => reported,
    };
    let tls = tls()?;
    let owner = StateFile::Owner.text()?.as_deref().map(Owner::parse);
    let trusted = tls.certificates.as_ref().map(|own| &own.trusted);
    let inherited = inherited::look(owner.as_ref().map(|owner| owner.unit.as_str()), trusted);
    let member = member(&place)?;
    let pause = StateFile::Paused.text()?;
    let change = private(StateFile::ConfigChange)?;
    let is_change_damaged = change.is_none() && StateFile::ConfigChange.text()?.is_some();
    let mut host = Host {
        software: Software {
            snap,
            inactive_revisions: kept::inactive_revisions(&place).into(),
            unready,
            source: None,
            has_nftables: host::PortFilter::is_installed(),
            etcdctl: host::EtcdctlWrapper::read(),
            package: host::package::is_installed()
                .context("cannot tell whether the Debian etcd package is installed")?,
            releases,
            snapd: SnapdRecord::read()?,
            snapd_says: SnapdSays::nothing("snapd was not queried"),
            tracked_channel: TrackedChannel::NotAsked,
            pending_upgrade: PendingUpgrade::read()?,
            store_check: private(StateFile::StoreCheck)?,
            upgrade_refused: RefusedUpgrade::read()?,
        },
        server: Server {
            service,
            lifetime: Lifetime { reading_s: service::time_to_read(&place).as_secs(), ..lifetime },
            drop_in: text(host::etcd_service().dropin_path(RESTART_RULES))?,
            change,
            is_change_damaged,
            taken_ports: StateFile::TakenPorts.lines()?.iter().filter_map(|line| line.parse().ok()).collect(),
            config,
            restart_due: StateFile::RestartDue.text()?.as_deref().map(RestartDue::parse),
            damage,
            is_removed,
            holds_restart_lock: StateFile::RestartLock.text()?.is_some(),
            is_paused: pause.is_some(),
            upgraded_machine: pause.filter(|machine| !machine.is_empty()),
        },
        tls,
        disk: Disk {
            data: match place.directory() {
                DataPlace::Storage => storage::data(&volume),
                DataPlace::Snap | DataPlace::Elsewhere => place::data(&place),
            },
            usual_is_newer: place::usual_is_newer(&place),
            kept: kept::kept(&place),
            room: place::room(&place),
            owner,
            place,
            runs_in,
            deleted,
            root_data,
            volume,
        },
        member,
        daemons: Daemons {
            backups: daemons::backups().await?,
            built_in: BuiltInStore {
                folders: daemons::built_in_folders(),
                record: private(StateFile::BuiltInStore)?.unwrap_or_default(),
            },
            key_file: None,
            waiting_log_s: daemons::waiting_log_s(),
            backups_stopped_s: private(StateFile::BackupsStopped)?,
            monitor: daemons::monitor().await?,
            waker: host::WAKER.state().await?,
        },
        inherited,
        checks: checks()?,
    };
    // Without the setting that says where the data is, what was found there may be an old copy.
    if let Some(key) = host.lost_setting() {
        host.disk.data = Data::Unreadable(format!("{key} is missing from etcd.conf.yml"));
    }
    Ok(host)
}

/// Before etcd has a configuration, the ports are tried up to the first free one. Afterwards the record counts, so that
/// the metrics do not move when another program comes or goes.
pub(super) fn taken_ports() -> BTreeSet<u16> {
    const TRIED_MAX: usize = 16;
    let is_taken = |port: &u16| {
        TcpListener::bind((Ipv4Addr::LOCALHOST, *port))
            .is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
    };
    (METRICS_PORT..).take(TRIED_MAX).take_while(is_taken).collect()
}

fn tls() -> Result<Tls> {
    let port_trust = access::port_trust(private(StateFile::PortTrust)?.unwrap_or_default());
    let credentials = credentials(&port_trust)?;
    let trusted = host::TrustStore::of_host().current(paths::TRUSTED_AS);
    Ok(Tls {
        certificates: credentials.as_ref().and_then(InstalledCertificates::of),
        credentials,
        port_trust,
        request: private(StateFile::OwnRequest)?,
        draft: private(StateFile::Draft)?,
        trusted: trusted.context("cannot read the host's trust store")?,
        shell_profile: text(host::SHELL_PROFILE)?,
    })
}

/// What takes long to read is filled in later, if a rule needs it.
fn member(place: &Place) -> Result<OwnMember> {
    Ok(OwnMember {
        identity: place::identity(place),
        roster: Reading::Unknown("it was not read".to_owned()),
        log_end: Reading::Unknown("it was not read".to_owned()),
        old_records: Reading::Unknown("it was not read".to_owned()),
        is_log_blank: false,
        healed: Healed::read()?,
        defragmentation: private(StateFile::Defragmentation)?.unwrap_or_default(),
        no_space: private(StateFile::NoSpace)?.unwrap_or_default(),
        startup_check: StateFile::StartupCheck.record()?,
        dispensable: StateFile::Dispensable.record()?,
        restore: Journal::read()?,
        recovery: Recovery::read()?,
    })
}

fn releases() -> Result<Releases> {
    let releases = host::Releases::system();
    let home = releases.home().display();
    let ready = releases.all().with_context(|| format!("cannot list {home}"))?;
    Ok(Releases {
        current: releases
            .current()
            .with_context(|| format!("cannot tell which release in {home} is running"))?,
        upstream: ready.iter().filter(|release| releases.is_upstreams(release)).cloned().collect(),
        ready,
        verified_sources: StateFile::VerifiedSources.lines()?,
        unit: text(host::release_service().path())?,
    })
}

/// One of the charm's private files. One that cannot be parsed counts as missing, because these files can be created
/// again. The exception is the configuration to roll back to, whose loss the caller reports.
fn private<T: DeserializeOwned>(file: StateFile) -> Result<Option<T>> {
    let Some(text) = file.text()? else { return Ok(None) };
    let parsed = serde_json::from_str(&text).map_err(|error| json::why(&error));
    Ok(parsed.inspect_err(|error| tracing::warn!(?file, error, "cannot parse a file")).ok())
}

/// The server's three files or none: etcd cannot use an incomplete set. With port trust the client files have the
/// charm's own pair, and the shared one is in the record.
fn credentials(port_trust: &PortTrust) -> Result<Option<Credentials>> {
    let file = |name: &str| text(format!("{COMMON}/{name}"));
    let (Some(ca), Some(server_certificate), Some(server_key)) =
        (file("ca.crt")?, file("server.crt")?, file("server.key")?)
    else {
        return Ok(None);
    };
    let shared = if port_trust.files_are_used() {
        port_trust.record.shared.clone()
    } else {
        file("client.crt")?.zip(file("client.key")?).map(|(certificate, key)| Pair { certificate, key })
    };
    Ok(Some(Credentials { ca, server_certificate, server_key, shared }))
}

/// Only files that this charm may have written; the directories belong to the agent and may contain anything.
fn checks() -> Result<Checks> {
    let mut checks = Checks {
        takes_commands: Path::new(NRPE_COMMANDS).is_dir(),
        takes_services: Path::new(NRPE_SERVICES).is_dir(),
        restart_due: Path::new(host::NRPE_DUE).exists(),
        files: BTreeMap::new(),
    };
    for directory in [NRPE_PLUGINS, NRPE_COMMANDS, NRPE_SERVICES] {
        let names = files::list(directory).with_context(|| format!("cannot list {directory}"))?;
        for name in names.into_iter().filter(|name| nrpe::is_own_file(directory, name)) {
            let path = format!("{directory}/{name}");
            // The agent's user can put a link or a pipe there, which is replaced like a file with different
            // content.
            let there = text(&path).unwrap_or_else(|error| {
                tracing::warn!(error = %format!("{error:#}"), "an NRPE check file is not a regular file");
                Some(String::new())
            });
            checks.files.extend(there.map(|text| (path, text)));
        }
    }
    Ok(checks)
}
