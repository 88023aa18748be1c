//! Whether this unit runs the backup service, and with which settings. What the service does is decided in the
//! crate `backups`.
//!
//! While anything that the settings need is unreadable or invalid, the service keeps those that it has. Only its
//! era still follows a recovery: no service may see a recovered member with the era of the old majority.

pub mod built_in;
pub(crate) mod encryption;
pub mod notices;
pub mod other_units;
pub mod refused_store;
pub mod verdict;

use std::collections::BTreeSet;
use std::net::IpAddr;

use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::etcd::quota_bytes;
use etcd_charm_ports::host::DaemonState;
use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::times;

use crate::decide::Next;
use crate::decide::services::daemon::Wanted;
use crate::event::{Event, LeavingHook};
use crate::options::{BackupDirectory, KeyPlace, Options};
use crate::reason::{BackupTrouble, Short, Warning};
use crate::relations::azure::{self, Container};
use crate::relations::object_storage::{Secret, StoreKind, secret_id};
use crate::relations::s3::{self, Bucket};
use crate::relations::{Changes, Endpoint};
use crate::state::recovery::Recovery;
use crate::step::{Step, StepKind};
use crate::world::backups::{Location, PauseCause, PrivateKeys, Settings, WAITING_S};
use crate::world::{Host, Reading, Related, SecretError, World, recoveries};

/// Why the service's settings cannot be known now.
enum Unsettled {
    /// The status explains that anyway.
    Explained,
    /// The operator has to be told.
    Because(BackupTrouble),
}

/// Starts the backup service, gives it new settings, or removes it. Without a service, deletes log that has waited too
/// long for the next store.
pub(crate) fn sync_service(w: &World) -> Option<Next> {
    let have = w.host.daemons.backups.as_ref();
    let wanted = match wanted(w) {
        Ok(Wanted::Nothing) => Wanted::Nothing,
        // The member's era is open until its recovery is finished or undone.
        _ if w.host.member.recovery.as_ref().is_some_and(Recovery::is_half_done) => return None,
        Ok(Wanted::With(settings)) => Wanted::With(settings),
        Ok(Wanted::Unchanged) | Err(_) => in_present_era(w).map_or(Wanted::Unchanged, Wanted::With),
    };
    if have.is_none() && matches!(wanted, Wanted::Nothing) && drop_s(w)? <= w.now_s {
        return Next::unless_failed(w, Step::DropWaitingLog);
    }
    let start = |settings| Step::StartBackupService(Box::new(settings));
    let settings = have.and_then(|have| have.settings.as_ref());
    // Starting the service again creates the directory, and lets its sandbox write there.
    let has_lost_directory = built_in::is_in_use(&w.host) && w.host.daemons.built_in.folders.is_none();
    let state =
        have.map(|have| DaemonState { is_set_up: have.state.is_set_up && !has_lost_directory, ..have.state });
    let may_be_mistake = !w.event.is_leaving() && !built_in::is_being_turned_off(w);
    wanted.next(w, state.as_ref(), settings, start, Step::RemoveBackupService { may_be_mistake })
}

/// The service's settings with the era of this unit's member, which must follow a recovery whatever else is unknown.
/// The copy of a key file follows that file too, and the addresses follow the machine.
fn in_present_era(w: &World) -> Option<Settings> {
    let settings = w.host.daemons.backups.as_ref()?.settings.as_ref()?;
    let is_agreed = w.peers.cluster.cluster == Some(settings.cluster);
    if !is_agreed || recoveries::may_predate_recovery(&w.peers, &w.host) {
        return None;
    }
    Some(with_key_file(
        w,
        Settings { era: era(w).max(settings.era), addresses: addresses(w), ..settings.clone() },
    ))
}

fn with_key_file(w: &World, settings: Settings) -> Settings {
    let Some(file) = &w.host.daemons.key_file else { return settings };
    let running = w.host.daemons.backups.as_ref().and_then(|service| service.settings.as_ref());
    file.copied_into(settings, running)
}

/// How many restores and recoveries the application has been through.
fn era(w: &World) -> u32 {
    let recovered = recoveries::newest(&w.peers, &w.host).first().map_or(0, |mark| mark.number);
    let restored = w.peers.cluster.replaced.len() as u64;
    u32::try_from(recovered.saturating_add(restored)).unwrap_or(u32::MAX)
}

/// When the log that waits for the next store is deleted (Unix time, in seconds); `None` if no log waits.
pub(crate) fn drop_s(w: &World) -> Option<u64> {
    w.host.daemons.waiting_log_s.map(|since_s| since_s + WAITING_S)
}

/// Whether the service gives no rule anything to do or to report. A pause can last for months, so the fast path only
/// checks that it has neither begun nor ended.
pub(crate) fn is_steady(host: &Host, now_s: u64) -> bool {
    let Some(service) = &host.daemons.backups else { return true };
    let has_trouble = service.trouble(now_s).is_some() && service.pause(now_s).is_none();
    service.state.is_set_up && !has_trouble && !built_in::has_work(host)
}

/// Whether there should be backups: the service is there, or a store is selected, even an unusable one.
pub(crate) fn are_expected(w: &World) -> bool {
    w.host.daemons.backups.is_some() || !matches!(location(w), Ok(None) | Err(Unsettled::Explained))
}

/// The first warning about backups that the operator has to see.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let failed = w.attempts.first_failure(&[StepKind::StartBackupService, StepKind::RemoveBackupService]);
    let unsettled = || match wanted(w) {
        Err(Unsettled::Because(trouble)) => Some(trouble),
        Err(Unsettled::Explained) | Ok(_) => None,
    };
    let waiting = || Some(BackupTrouble::LogWaits { until: times::text(drop_s(w)? * 1000)[..10].to_owned() });
    let failed = failed.map(|report| BackupTrouble::Reported {
        report,
        summary: Short::new("the backup service cannot be configured"),
    });
    if let Some(trouble) = failed.or_else(unsettled) {
        return Some(Warning::Backups { trouble });
    }
    if let Some(cause) = w.host.daemons.backups.as_ref().and_then(|service| service.pause(w.now_s)) {
        let application = w.unit.application().to_owned();
        return Some(match cause {
            PauseCause::LowSpace => Warning::BackupsPaused { application },
            PauseCause::SmallDisk => Warning::BackupsOutgrewDisk { application },
        });
    }
    let trouble = reported(w).or_else(|| missing_key(w)).or_else(waiting)?;
    Some(Warning::Backups { trouble })
}

/// A status stays until the next hook. So trouble that a recent start may explain is shown only in an `update-status`
/// that has not started etcd itself.
fn reported(w: &World) -> Option<BackupTrouble> {
    let service = w.host.daemons.backups.as_ref()?;
    let is_early = !w.event.is_check() || w.attempts.done(StepKind::StartService);
    match &service.report {
        Some(report) if report.may_be_starting() && is_early => report.lasting_trouble(provider(w)),
        _ => service.trouble_with(provider(w), w.now_s),
    }
}

/// The application or the option that configures the store.
fn provider(w: &World) -> &str {
    let related = w.related.iter().find(|related| related.endpoint.offers_store());
    related.map_or("backup_directory", |related| &related.application)
}

/// What the application asks of the provider of a store.
pub(crate) fn request(w: &World, kind: StoreKind) -> Changes {
    let has_secrets = w.juju.version.has_secrets();
    match kind {
        StoreKind::S3 => s3::request(wished_name(w), has_secrets),
        StoreKind::Azure => azure::request(wished_name(w), has_secrets),
    }
}

/// The name of the bucket or container to ask for. Every store accepts it, and the model's UUID makes it unique.
fn wished_name(w: &World) -> String {
    format!("etcd-{}", w.model).trim_end_matches('-').to_owned()
}

fn wanted(w: &World) -> Result<Wanted<Settings>, Unsettled> {
    match &w.event {
        // The store's keys are removed in the unit's last hook. Until then the service stays, since this unit's member
        // may be the raft leader.
        Event::Leaving(LeavingHook::Stop) => return Ok(Wanted::Nothing),
        Event::Leaving(_) => return Ok(Wanted::Unchanged),
        _ => {}
    }
    let Some(location) = location(w)? else { return Ok(Wanted::Nothing) };
    if location.is_built_in() && built_in::awaits_member(w) {
        return Ok(Wanted::Unchanged);
    }
    let Options { backups: options, quota_backend_bytes, .. } =
        w.options.as_ref().or(Err(Unsettled::Explained))?;
    let source = source(w).ok_or(Unsettled::Explained)?;
    let cluster = w.peers.cluster.cluster.ok_or(Unsettled::Explained)?;
    // The service of a member that a recovery has replaced must not pass for one of the recovered cluster.
    if recoveries::may_predate_recovery(&w.peers, &w.host) {
        return Err(Unsettled::Explained);
    }
    let agreed = &w.peers.cluster;
    let keys = match &options.identity {
        // A key that cannot be read must neither keep the service from taking backups, nor cost it the one it has.
        Some(KeyPlace::Secret(_)) => secret_keys(w).or_else(|| given_keys(w)),
        Some(KeyPlace::File(_)) | None => None,
    };
    let settings = Settings {
        source,
        cluster,
        era: era(w),
        salt: Secret(agreed.token.clone().unwrap_or_default()),
        location,
        quota_bytes: quota_bytes(*quota_backend_bytes),
        proxies: w.proxies.clone(),
        schedule: options.schedule.clone(),
        keep: options.keep,
        tiers: options.tiers,
        log_window_s: options.log_window_s,
        recipients: encryption::recipients(w).keys().to_vec(),
        keys,
        key_file: None,
        certificates: certificates_digest(w),
        addresses: addresses(w),
    };
    let names_file = matches!(options.identity, Some(KeyPlace::File(_)));
    Ok(Wanted::With(if names_file { with_key_file(w, settings) } else { settings }))
}

/// The name of this application's folder in a store; `None` without the peer relation.
fn source(w: &World) -> Option<String> {
    let model: String = w.model.chars().take(8).collect();
    Some(format!("{}-{model}-{}", w.unit.application(), w.peers.relation.as_ref()?.number()))
}

/// The addresses that the service expects its machine to have. They stay while Juju does not report the member's.
fn addresses(w: &World) -> BTreeSet<IpAddr> {
    let is_unreported = w.addresses.peer.is_none() || w.addresses.client.is_none();
    match w.host.daemons.backups.as_ref().and_then(|service| service.settings.as_ref()) {
        Some(settings) if is_unreported => settings.addresses.clone(),
        _ => w.addresses.on_interface.clone(),
    }
}

fn certificates_digest(w: &World) -> String {
    let server = w.host.tls.credentials.as_ref().map_or("", |own| &own.server_certificate);
    let member = w.host.tls.port_trust.member.as_ref().map_or("", |certificate| &certificate.fingerprint);
    hex(sha256(format!("{server}{member}")))
}

/// The private keys in the secret that `backup_identity` names, if this run could read it. The service may not have
/// them yet, because Juju runs no hook after `grant-secret`.
pub fn secret_keys(w: &World) -> Option<PrivateKeys> {
    let KeyPlace::Secret(id) = w.options.as_ref().ok()?.backups.identity.as_ref()? else { return None };
    secret(w, id).ok().map(PrivateKeys::of_secret)
}

/// The private keys from a Juju secret that the service has in its current settings.
fn given_keys(w: &World) -> Option<PrivateKeys> {
    let settings = w.host.daemons.backups.as_ref()?.settings.as_ref()?;
    settings.keys_for_action().filter(|keys| matches!(keys, PrivateKeys::Given(_)))
}

/// The trouble if the secret or the file that `backup_identity` names cannot be read.
fn missing_key(w: &World) -> Option<BackupTrouble> {
    let service = w.host.daemons.backups.as_ref()?;
    match w.options.as_ref().ok()?.backups.identity.as_ref()? {
        KeyPlace::Secret(id) => {
            let why = secret(w, id).err()?;
            let remedy = why.remedy(id, w.unit.application());
            Some(BackupTrouble::NoKey { why: why.to_string(), remedy })
        }
        KeyPlace::File(_) => {
            let why = service.settings.as_ref()?.key_file.as_ref()?.error.clone()?;
            Some(BackupTrouble::NoKeyFile { why })
        }
    }
}

/// The store, if there is one.
fn location(w: &World) -> Result<Option<Location>, Unsettled> {
    let directory = &w.options.as_ref().or(Err(Unsettled::Explained))?.backups.directory;
    if Endpoint::ALL.iter().any(|endpoint| endpoint.offers_store() && w.why_unread(endpoint.name()).is_some())
    {
        return Err(Unsettled::Explained);
    }
    let mut providers = w.related.iter().filter_map(|one| Some((one, one.endpoint.store_kind()?)));
    let Some((one, kind)) = providers.next() else {
        return Ok(match directory {
            BackupDirectory::Path(path) => Some(Location::Directory(path.clone())),
            BackupDirectory::BuiltIn => Some(Location::built_in()),
            BackupDirectory::Unset => built_in::is_default(w).then(Location::built_in),
            BackupDirectory::Off => None,
        });
    };
    let provider = one.application.clone();
    if matches!(directory, BackupDirectory::Path(_)) {
        return Err(Unsettled::Because(BackupTrouble::TwoStores { provider }));
    }
    if let Some((second, _)) = providers.next() {
        let other = second.application.clone();
        return Err(Unsettled::Because(BackupTrouble::TwoProviders { provider, other }));
    }
    match offered(w, one, kind) {
        Ok(location) => Ok(Some(location)),
        Err(why) => Err(Unsettled::Because(BackupTrouble::NoBucket { provider, why })),
    }
}

/// The store that a related application offers.
fn offered(w: &World, provider: &Related, kind: StoreKind) -> Result<Location, String> {
    let bag = match &provider.said_by_application {
        Reading::Known(bag) => bag,
        Reading::Unknown(why) => return Err(format!("its databag cannot be read: {why}")),
    };
    let keys = secret_id(bag).map_or(Ok(bag), |id| secret(w, id));
    let keys = keys.map_err(|why| format!("the secret cannot be read ({why})"))?;
    let wished = wished_name(w);
    let location = match kind {
        StoreKind::S3 => Bucket::read(bag, keys, &wished).map(Box::new).map(Location::Bucket),
        StoreKind::Azure => Container::read(bag, keys, &wished).map(Box::new).map(Location::Container),
    };
    location.map_err(|why| why.to_string())
}

fn secret<'a>(w: &'a World, id: &str) -> Result<&'a Databag, SecretError> {
    match w.secrets.get(id) {
        Some(secret) => secret.0.as_ref().map_err(SecretError::clone),
        None => Err(SecretError::Other("the secret has not been requested from Juju".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{consumer, settled, three};
    use crate::state::recovery::Phase;
    use crate::world::SecretContent;
    use crate::world::backups::BackupService;
    use crate::world::key_file::{KeyFile, KeyFileContent};

    type Change = fn(&mut World);

    fn bag(pairs: &[(&str, &str)]) -> Databag {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    /// Its provider has the keys in a secret.
    pub(super) fn related() -> World {
        let mut w = settled(0, &three());
        let said_by_application = Reading::Known(bag(&[("bucket", "b"), ("secret-extra", "secret:a")]));
        let provider =
            Related { endpoint: Endpoint::S3, said_by_application, ..consumer("s3-credentials:9") };
        w.related.push(Related { application: "s3".into(), ..provider });
        let keys = Ok(bag(&[("access-key", "name"), ("secret-key", "hidden")]));
        w.juju.secrets.insert("secret:a".into(), SecretContent(keys));
        w
    }

    pub(super) fn running() -> World {
        let mut w = related();
        let Next::Do(Step::StartBackupService(settings)) = crate::decide::next(&w) else { panic!() };
        let settings = Some(*settings);
        w.host.daemons.backups = Some(BackupService {
            settings,
            state: etcd_charm_ports::host::DaemonState { is_set_up: true, up_s: Some(1) },
            report: None,
        });
        w
    }

    #[test]
    fn without_a_store_nothing_runs_and_with_one_no_key_is_shown() {
        let none = settled(0, &three());
        assert_eq!((sync_service(&none), note(&none), are_expected(&none)), (None, None, false));
        let w = running();
        assert_eq!((sync_service(&w), note(&w)), (None, None));
        assert!(!format!("{:?} {:?}", w.host.daemons.backups, w.secrets).contains("hidden"));
    }

    #[test]
    fn the_service_keeps_its_settings_while_others_cannot_be_known() {
        let changes: [(Change, &str); 3] = [
            (|w| w.juju.secrets.clear(), "s3: the secret cannot be read"),
            (
                |w| w.related.last_mut().unwrap().said_by_application = Reading::Known(bag(&[])),
                "not provided credentials yet",
            ),
            (
                |w| w.juju.options.as_mut().unwrap().backups.directory = BackupDirectory::Path("/srv".into()),
                "two stores",
            ),
        ];
        for (change, why) in changes {
            let mut w = running();
            change(&mut w);
            assert_eq!(sync_service(&w), None);
            assert!(note(&w).unwrap().to_string().contains(why), "{why}");
        }
    }

    #[test]
    fn the_service_moves_to_a_second_store_only_once_the_first_is_gone() {
        let mut w = running();
        let said_by_application = Reading::Known(bag(&[("storage-account", "shop"), ("secret-key", "a2V5")]));
        let relation = consumer("azure-storage-credentials:10");
        let application = "azure".into();
        w.related.push(Related { endpoint: Endpoint::Azure, application, said_by_application, ..relation });
        assert_eq!(sync_service(&w), None);
        assert!(note(&w).unwrap().to_string().contains("remove the relation to s3 or to azure"));

        w.related.retain(|one| one.endpoint != Endpoint::S3);
        let Next::Do(Step::StartBackupService(settings)) = crate::decide::next(&w) else { panic!() };
        assert!(settings.location.to_string().starts_with("https://shop.blob.core.windows.net/etcd"));
    }

    #[test]
    fn the_service_waits_for_a_recovery_and_then_gets_its_era_even_without_other_settings() {
        let changes: [Change; 2] = [|_| {}, |w| w.juju.secrets.clear()];
        for change in changes {
            let mut w = running();
            change(&mut w);
            w.host.daemons.backups.as_mut().unwrap().state.is_set_up = false;
            let recovery = Recovery::of("member.before-recovery-1".as_ref(), "1 etcd/0".parse().unwrap());
            w.host.member.recovery = Some(Recovery { phase: Phase::Alone, ..recovery.clone() });
            assert_eq!(sync_service(&w), None);
            w.host.member.recovery = Some(Recovery { phase: Phase::Recovered, ..recovery });
            let Some(Next::Do(Step::StartBackupService(settings))) = sync_service(&w) else { panic!() };
            assert_eq!(settings.era, 1);
        }
    }

    #[test]
    fn a_key_stays_while_its_secret_cannot_be_read() {
        let mut w = running();
        w.juju.options.as_mut().unwrap().backups.identity = Some(KeyPlace::Secret("secret:k".into()));
        let settings = w.host.daemons.backups.as_mut().unwrap().settings.as_mut().unwrap();
        settings.keys = Some(PrivateKeys::of_secret(&bag(&[("key", "AGE")])));
        for (error, remedy) in [
            (SecretError::NotGranted, "(permission denied): juju grant-secret secret:k etcd"),
            (SecretError::NotFound, "or add the key again with juju add-secret"),
            (SecretError::InvalidId, "(the ID is not valid): use an ID from juju secrets"),
            (
                SecretError::Other("timeout".into()),
                "(timeout): check Juju's controller and its secret backend",
            ),
        ] {
            w.juju.secrets.insert("secret:k".into(), SecretContent(Err(error)));
            assert_eq!(sync_service(&w), None);
            let warning = note(&w).unwrap().to_string();
            assert!(warning.ends_with(remedy), "{warning}");
        }
    }

    /// Runs the rule with this content of the key file, and returns the settings that the service has afterwards.
    fn after_reading(w: &mut World, content: KeyFileContent) -> Settings {
        w.host.daemons.key_file = Some(KeyFile { path: "/root/key".into(), content });
        let step = sync_service(w);
        let service = w.host.daemons.backups.as_mut().unwrap();
        if let Some(Next::Do(Step::StartBackupService(settings))) = step {
            service.settings = Some(*settings);
        }
        service.settings.clone().unwrap()
    }

    #[test]
    fn the_copy_of_a_key_file_follows_the_file_even_while_the_store_is_unknown() {
        let changes: [Change; 2] = [|_| {}, |w| w.juju.secrets.clear()];
        for change in changes {
            let mut w = running();
            change(&mut w);
            w.juju.options.as_mut().unwrap().backups.identity = Some(KeyPlace::File("/root/key".into()));
            for key in ["first", "second"] {
                let settings = after_reading(&mut w, KeyFileContent::Keys(Secret(key.into())));
                assert_eq!(settings.keys, Some(PrivateKeys::Given(Secret(key.into()))));
                assert_eq!(settings.keys_for_action(), Some(PrivateKeys::File("/root/key".into())));
            }
            let settings = after_reading(&mut w, KeyFileContent::Unreadable("I/O error".into()));
            assert_eq!(settings.keys, Some(PrivateKeys::Given(Secret("second".into()))));

            let settings = after_reading(&mut w, KeyFileContent::NoKeys("it is missing".into()));
            assert_eq!(settings.keys, None);
            assert_eq!(settings.key_file.unwrap().error.unwrap(), "it is missing");
        }
    }

    #[test]
    fn a_missing_key_file_is_a_warning_before_the_service_has_reported() {
        let mut w = running();
        w.juju.options.as_mut().unwrap().backups.identity = Some(KeyPlace::File("/root/key".into()));
        after_reading(&mut w, KeyFileContent::NoKeys("it is missing".into()));
        assert_eq!(note(&w).unwrap().to_string(), "backups: backup_identity: it is missing");
    }

    #[test]
    fn it_is_started_again_after_a_refresh_and_reported_if_it_is_silent() {
        let mut w = running();
        w.host.daemons.backups.as_mut().unwrap().state.is_set_up = false;
        assert!(matches!(sync_service(&w), Some(Next::Do(Step::StartBackupService(_)))));
        let mut w = running();
        w.host.daemons.backups.as_mut().unwrap().state.up_s = Some(500);
        assert!(!is_steady(&w.host, 0));
        assert!(note(&w).unwrap().to_string().contains("backup service is failing"));
    }

    #[test]
    fn it_goes_with_its_store_and_with_the_last_hook() {
        let mut w = running();
        w.juju.event = Event::Leaving(LeavingHook::PeerDeparted);
        assert_eq!(sync_service(&w), None);
        w.juju.event = Event::Leaving(LeavingHook::Stop);
        assert_eq!(sync_service(&w), Some(Next::Do(Step::RemoveBackupService { may_be_mistake: false })));
        let mut w = running();
        w.related.clear();
        assert_eq!(crate::decide::next(&w), Next::Do(Step::RemoveBackupService { may_be_mistake: true }));
    }
}
