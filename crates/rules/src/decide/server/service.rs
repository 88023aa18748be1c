//! etcd's configuration and its running server.
//!
//! Settings that matter only for an empty data directory never cause a restart.
//!
//! Invariant: a member with data never starts a new history. `initial-cluster-state: new` is in the
//! configuration only for the very first start; it is changed to `existing` right afterwards, without a
//! restart.

use etcd_charm_ports::etcd::{ClientTls, ClusterState, Member, Settings, Version, quota_bytes, url};
use etcd_charm_ports::paths::COMMON;
use etcd_charm_ports::paths::port_trust::{CLIENTS, MEMBER, PEERS, REVOKED};

use super::ports::{self, Ports, peer_url};
use super::{addresses, fallback, metrics, starting, tuning};
use crate::decide::advice::wording;
use crate::decide::reports::link_faults;
use crate::decide::trust::access::revocation;
use crate::decide::versions::{outdated, v2_cleanup, version_skew};
use crate::decide::{Next, Waiting};
use crate::event::Event;
use crate::options::{EnableV2, INSECURE_PORT, Options};
use crate::reason::{MembershipReason, OptionReason, Reason, StartReason};
use crate::step::{Step, StepKind};
use crate::world::by_hand::ByHand;
use crate::world::changes::usable_file;
use crate::world::{Data, OwnServer, V2Store, World, ciphers, quota};

/// This unit's client URL, once it has an address and its options can be read.
pub(crate) fn client_url(w: &World) -> Option<String> {
    Some(url(w.addresses.client.as_ref()?, w.options.as_ref().ok()?.port))
}

/// Members' names and peer URLs.
type Members = Vec<(String, String)>;

/// Starts the first member of a new cluster.
pub(crate) fn start_new_cluster(w: &World) -> Next {
    write_or_start(w, ClusterState::New, alone(w))
}

/// Starts the learner that the cluster already expects. The list must contain exactly the current members.
pub(crate) fn start_as_joiner(w: &World, members: &[Member]) -> Next {
    let named = |member: &Member| {
        let name = if member.is_started() { member.name.clone() } else { w.member_name() };
        Some((name, member.peer_urls.first()?.clone()))
    };
    write_or_start(w, ClusterState::Existing, members.iter().filter_map(named).collect())
}

/// Starts a member that has its data: its disk says which members there are.
pub(crate) fn start(w: &World) -> Next {
    if let Some(reason) = starting::failed_start(w) {
        return Next::Done(reason);
    }
    // The new file cannot be written, and the previous one is good enough: the machine's disk may be full
    // while the data is on storage.
    let keeps_file = w.attempts.failed(StepKind::WriteConfig).is_some()
        && w.host.valid_config().is_some_and(|file| !file.force_new_cluster);
    match (&w.options, &w.host.server.config) {
        (Ok(_), _) if keeps_file || outdated::keeps_file(w) => starting::start(w),
        (Ok(_), _) => write_or_start(w, ClusterState::Existing, alone(w)),
        // Invalid options never keep etcd down: it starts with its previous configuration.
        (Err(_), Some(_)) => starting::start(w),
        (Err(errors), None) => Next::Done(wording::wrong_options(errors)),
    }
}

fn alone(w: &World) -> Members {
    peer_url(w).map(|url| (w.member_name(), url)).into_iter().collect()
}

fn write_or_start(w: &World, state: ClusterState, members: Members) -> Next {
    let (Ok(options), Some(version)) = (&w.options, w.installed_version()) else {
        return Next::done(StartReason::VersionUnknown);
    };
    let Some(settings) = settings(w, options, state, members) else {
        return Next::done(MembershipReason::NoAddress);
    };
    if w.host.config_text() == Some(&settings.render(&version)) {
        return fallback::reject(w).unwrap_or_else(|| starting::start(w));
    }
    if let Some(next) = fallback::roll_back(w, &settings, &version) {
        return next;
    }
    Next::Do(Step::WriteConfig { settings: Box::new(settings), version, restart: false })
}

/// A running member's configuration follows the options, and its server follows the configuration.
pub(crate) fn apply_config(w: &World) -> Option<Next> {
    let (OwnServer::Answering(_), Ok(options)) = (&w.etcd.own_server, &w.options) else { return None };
    let (settings, version) = own_settings(w)?;
    let wanted = settings.render(&version);
    if w.host.config_text() != Some(&wanted) {
        if let Some(why) = w.attempts.failed(StepKind::WriteConfig) {
            return Some(Next::done(OptionReason::NotWritten { why: why.to_owned() }));
        }
        let restart =
            !w.host.config_text().is_some_and(|old| etcd_charm_ports::etcd::same_at_run_time(old, &wanted));
        return Some(Next::Do(Step::WriteConfig { settings: Box::new(settings), version, restart }));
    }
    if w.host.server.restart_due.is_none() {
        return ports::register_peer_url(w, options);
    }
    if let Some(next) = ports::before_restart(w, options) {
        return Some(next);
    }
    if let Some(refusal) = w.attempts.failed(StepKind::RestartService) {
        return postponed_restart(w, refusal).map(Next::Done);
    }
    let Some(obstacle) = revocation::why_not_await_restart(w) else {
        return Some(Next::Do(Step::RestartService));
    };
    let reason = postponed_restart(w, &obstacle)?;
    // No hook announces that a member has recovered by itself, so a hook gives it a moment.
    let is_action = matches!(w.event, Event::Action(_));
    Some(if is_action { Next::Done(reason) } else { Next::Wait(Waiting::Members(reason)) })
}

/// The status of a member that cannot restart now; `None` without a quorum, which the status reports anyway.
fn postponed_restart(w: &World, refusal: &str) -> Option<Reason> {
    w.members()?;
    let waits =
        || wording::with_joiner(w, OptionReason::AwaitsRestart { refusal: refusal.to_owned() }.into());
    // While a member is unhealthy no other one restarts, and the operator has to know about that one.
    Some(wording::sick_members(w).or_else(|| link_faults::restart_blocker(w)).unwrap_or_else(waits))
}

/// A running server cannot be reached once its file no longer says where it listens, and its next start would
/// fail or begin an empty cluster. Its open files show where its data is.
pub(crate) fn repair_config(w: &World) -> Option<Next> {
    let is_running = w.host.disk.runs_in.is_some() && w.host.disk.data == Data::Present;
    let (settings, version) = (is_running && w.host.whole_config().is_none()).then(|| own_settings(w))??;
    Next::unless_failed(w, Step::WriteConfig { settings: Box::new(settings), version, restart: true })
}

/// Restarts a server that has not served yet, and listens for peers on an address that its machine has lost. The raft
/// leader cannot send it a snapshot there.
pub(crate) fn rebind_silent(w: &World) -> Option<Next> {
    let server = &w.host.server;
    let loaded = match &server.change {
        None => usable_file(w)?,
        Some(change) if change.started_us == server.lifetime.started_us => &change.earlier,
        // The server is on trial, and gets a new file when its startup timeout ends.
        Some(_) => return None,
    };
    if w.members().is_none()
        || w.host.half_done().is_some()
        || w.is_outdated()
        || !addresses::binds_lost_address(w, loaded)
    {
        return None;
    }
    let (settings, version) = own_settings(w)?;
    let wanted = settings.render(&version);
    // The old address stays until the certificate covers the new one.
    if addresses::binds_lost_address(w, &wanted) {
        return None;
    }
    if w.host.config_text() == Some(&wanted) {
        return Next::unless_failed(w, Step::RestartService);
    }
    Next::unless_failed(w, Step::WriteConfig { settings: Box::new(settings), version, restart: true })
}

/// The configuration that a member of this unit should have now, with its data where it is.
pub(crate) fn own_file(w: &World) -> Option<String> {
    own_settings(w).map(|(settings, version)| settings.render(&version))
}

/// Whether this member's file has what the options ask for.
pub(super) fn follows_options(w: &World) -> bool {
    let (Some((settings, version)), Some(file)) = (own_settings(w), w.host.config_text()) else {
        return false;
    };
    etcd_charm_ports::etcd::same_at_run_time(file, &settings.wanted_file(&version))
}

/// This member's settings, but with all of its data in `data_dir`.
pub(crate) fn settings_in(w: &World, data_dir: &'static str) -> Option<(Settings, Version)> {
    let (settings, version) = own_settings(w)?;
    Some((Settings { data_dir: data_dir.to_owned(), wal_dir: None, ..settings }, version))
}

/// A member with data must never start a new history, whatever happens to its directory later.
pub(super) fn own_settings(w: &World) -> Option<(Settings, Version)> {
    let settings = settings(w, w.options.as_ref().ok()?, ClusterState::Existing, alone(w))?;
    Some((settings, w.installed_version()?))
}

/// `state` and `members` matter only for an empty data directory.
fn settings(w: &World, options: &Options, state: ClusterState, members: Members) -> Option<Settings> {
    let (peer_url, version) = (peer_url(w)?, w.installed_version()?);
    let Ports { client, peer } = ports::ports(w, options)?;
    let (client_bind, peer_bind) = (addresses::client_bind(w), addresses::peer_bind(w));
    let mut listen_client_urls: Vec<String> =
        client.iter().flat_map(|port| listen(options, &client_bind, *port)).collect();
    // A port that is being given up stays open until nobody uses it.
    if options.bind_with_insecure_http && !client.iter().chain(&peer).any(|port| *port == INSECURE_PORT) {
        listen_client_urls.push(format!("http://127.0.0.1:{INSECURE_PORT}"));
    }
    let (client_tls, peer_tls) = tls(w, &version);
    let by_hand = ByHand::holding(w, options);
    let wanted = Settings {
        name: w.member_name(),
        data_dir: w.host.disk.place.data.clone(),
        wal_dir: w.host.disk.place.log.clone(),
        listen_client_urls,
        advertise_client_urls: vec![url(&addresses::client(w)?, *client.first()?)],
        listen_peer_urls: peer
            .into_iter()
            .filter_map(|port| listen(options, &peer_bind, port).into_iter().next())
            .collect(),
        initial_advertise_peer_urls: vec![peer_url],
        listen_metrics_urls: metrics::listeners(w, options)?,
        initial_cluster: members,
        initial_cluster_token: w.peers.cluster.token.clone().unwrap_or_default(),
        initial_cluster_state: state,
        heartbeat_interval_ms: options.heartbeat_interval_ms,
        election_timeout_ms: options.election_timeout_ms,
        snapshot_count: v2_cleanup::snapshot_count(w, options)
            .or(options.snapshot_count)
            .unwrap_or_else(|| version.default_snapshot_count()),
        quota_backend_bytes: quota::wanted(w, options.quota_backend_bytes),
        auto_compaction: w.compaction(options),
        // Left out of the file if etcd accepts only TLS 1.3, which has its own suites.
        cipher_suites: ciphers::wanted(w, &options.tls_cipher_suites),
        tls_min_version: options.tls_min_version.clone(),
        enable_v2: serves_v2(w, options),
        debug: options.debug,
        tuning: tuning::wanted(w, options),
        set_by_hand: by_hand.line(),
        client_tls,
        peer_tls,
        revoked: w.host.tls.port_trust.files_are_used().then(|| REVOKED.to_owned()),
        force_new_cluster: false,
        earlier: None,
    };
    Some(Settings { earlier: fallback::earlier_file(w, &wanted), ..wanted })
}

/// The files for the client port and for the peer port.
fn tls(w: &World, version: &Version) -> (ClientTls, ClientTls) {
    let file = |name: &str| format!("{COMMON}/{name}");
    let signed = ClientTls {
        certificate: file("server.crt"),
        key: file("server.key"),
        gateway: None,
        ca: file("ca.crt"),
    };
    if !w.host.tls.port_trust.files_are_used() {
        return (signed.clone(), signed);
    }
    let gateway = version.has_gateway_certificate().then(|| MEMBER.to_owned());
    let peers = ClientTls { certificate: MEMBER.into(), key: MEMBER.into(), gateway: None, ca: PEERS.into() };
    (ClientTls { gateway, ca: CLIENTS.to_owned(), ..signed }, peers)
}

/// With `auto`, the old store is served if it was served before and holds keys; a new member does as the
/// others do.
fn serves_v2(w: &World, options: &Options) -> bool {
    match (options.enable_v2, &w.host.server.config) {
        // Each request to that store would crash those members.
        (EnableV2::On, _) if version_skew::who_has_none(w).is_some() => false,
        (EnableV2::On, _) => true,
        (EnableV2::Off, _) => false,
        (EnableV2::Auto, None) => w.peers.all().any(|peer| peer.record.serves_v2),
        (EnableV2::Auto, Some(_)) => matches!(w.etcd.v2_store, V2Store::Used(_) | V2Store::Unknown(_)),
    }
}

/// The status of an etcd that cannot disable TLS 1.2 although the operator wants that. It serves TLS 1.2 and
/// 1.3, with the charm's list of suites.
pub(crate) fn why_too_old_for_tls(w: &World, options: &Options) -> Option<Reason> {
    let (version, wanted) = (w.installed_version()?, options.tls_min_version.as_deref()?);
    let is_kept = wanted == "TLS1.2" || version.knows_tls_min_version();
    (!is_kept).then(|| OptionReason::TooOldForTls { version }.into())
}

/// The status of a member that keeps its quota, since the option would stop all writes.
pub(crate) fn why_quota_stays(w: &World, options: &Options) -> Option<Reason> {
    let option = options.quota_backend_bytes;
    let needed = quota::needed_instead(w, option)?;
    let bytes = quota_bytes(option);
    let kept = quota::wanted(w, option);
    if !quota::is_workable(option) {
        return Some(OptionReason::QuotaNotInBytes { bytes, kept }.into());
    }
    Some(OptionReason::QuotaTooSmall { bytes, needed, kept }.into())
}

/// The status of a member that does not use the option's cipher suites, since none is for its key.
pub(crate) fn why_ciphers_stay(w: &World, options: &Options) -> Option<Reason> {
    let suite = ciphers::missing(w, &options.tls_cipher_suites)?;
    let key = if suite.contains("_RSA_") { "RSA" } else { "ECDSA" };
    Some(OptionReason::CiphersForAnotherKey { key, suite }.into())
}

/// Requests to the old store crash etcd 3.6.
pub(crate) fn why_not_v2(w: &World, options: &Options) -> Option<Reason> {
    let is_due = options.enable_v2 == EnableV2::On && w.installed_version()?.has_v2_store();
    let (who, version) = version_skew::who_has_none(w).filter(|_| is_due)?;
    Some(OptionReason::NoV2Store { who, version }.into())
}

/// The unit itself can always connect through loopback, whatever other addresses are configured.
fn listen(options: &Options, bind: &Option<String>, port: u16) -> Vec<String> {
    match bind {
        Some(address) if !options.bind_to_all_interfaces => {
            vec![url(address, port), url("127.0.0.1", port)]
        }
        _ => vec![url("0.0.0.0", port)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::reports::status::why_option_waits;
    use crate::world::{ConfigFile, RestartDue};

    #[test]
    fn without_an_option_the_snapshot_count_is_etcds_own() {
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        let count = |w: &World| {
            own_file(w)
                .and_then(|file| etcd_charm_ports::etcd::read_config(&file).ok())
                .unwrap()
                .snapshot_count
        };
        assert_eq!(count(&w), 100_000);
        let snap = etcd_charm_ports::host::Installed { revision: "x2".into(), version: "3.6.16".into() };
        w.host.software.snap = crate::world::Reading::Known(Some(snap));
        assert_eq!(count(&w), 10_000);
        w.options.as_mut().unwrap().snapshot_count = Some(50_000);
        assert_eq!(count(&w), 50_000);
    }

    /// If the Python charm left it on, it stays on while it holds keys, also on new members; it is never
    /// turned on automatically.
    #[test]
    fn the_old_store_is_served_only_if_it_is_in_use() {
        let mut w = crate::rig::worlds::settled(1, &crate::rig::worlds::three());
        let serves = |w: &World| serves_v2(w, w.options.as_ref().unwrap());
        assert!(!serves(&w));
        for (store, wanted) in
            [(V2Store::Used(1), true), (V2Store::Unknown("slow".into()), true), (V2Store::Empty, false)]
        {
            w.etcd.v2_store = store;
            assert_eq!(serves(&w), wanted);
        }
        w.host.server.config = None;
        assert!(!serves(&w));
        w.peers.units.values_mut().for_each(|peer| peer.record.serves_v2 = true);
        assert!(serves(&w));
        w.options.as_mut().unwrap().enable_v2 = EnableV2::Off;
        assert!(!serves(&w));
    }

    #[test]
    fn the_old_store_is_not_served_beside_a_member_without_it() {
        let mut w = crate::rig::worlds::settled(1, &crate::rig::worlds::three());
        w.options.as_mut().unwrap().enable_v2 = EnableV2::On;
        let look = |w: &World| {
            let options = w.options.as_ref().unwrap();
            (serves_v2(w, options), why_not_v2(w, options).map(|why| why.status().to_string()))
        };
        assert_eq!(look(&w), (true, None));
        let other = w.peers.units.get_mut(&"etcd/0".parse().unwrap()).unwrap();
        other.record.version = "3.6.16".parse().ok();
        let told = "blocked enable_v2: etcd/0 runs 3.6.16, which crashes if another member serves the v2 store: set enable_v2=auto";
        assert_eq!(look(&w), (false, Some(told.to_owned())));
    }

    #[test]
    fn cipher_suites_for_another_key_are_reported_and_not_written() {
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        w.host.tls.credentials.as_mut().unwrap().server_certificate =
            include_str!("../../../../ports/src/tls/fixtures/ecdsa.crt").into();
        w.options.as_mut().unwrap().tls_cipher_suites = vec!["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".into()];
        assert_eq!(own_file(&w).as_deref(), w.host.config_text());
        let told = why_option_waits(&w).unwrap().status().to_string();
        assert!(
            told.starts_with("blocked tls_cipher_suites: no modern suite for the server's ECDSA key"),
            "{told}"
        );
    }

    #[test]
    fn plain_http_waits_until_its_port_is_free() {
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        let options = w.options.as_mut().unwrap();
        (options.port, options.management_port, options.bind_with_insecure_http) = (2379, 2380, true);
        let listened = |w: &World, options: &Options| {
            settings(w, options, ClusterState::Existing, alone(w)).unwrap().listen_client_urls
        };
        let options = w.options.clone().unwrap();
        assert_eq!(listened(&w, &options), ["https://0.0.0.0:2379", "http://127.0.0.1:4001"]);
        // A consumer that has not received the new port yet.
        w.host.server.config = Some(ConfigFile::new(w.host.config_text().unwrap().replace(":2379", ":4001")));
        w.peers.units.values_mut().for_each(|peer| peer.record.client_url = None);
        w.related = vec![crate::rig::worlds::consumer("db:7")];
        assert_eq!(listened(&w, &options), ["https://0.0.0.0:2379", "https://0.0.0.0:4001"]);
    }

    /// After a refresh a cluster without this listener gets it: each member restarts once.
    #[test]
    fn a_file_without_a_metrics_listener_is_replaced_with_a_restart() {
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        let before = w.host.config_text().unwrap().to_owned();
        assert!(before.contains("listen-metrics-urls: http://127.0.0.1:2381"), "{before}");
        let without = before.lines().filter(|line| !line.starts_with("listen-metrics-urls"));
        w.host.server.config =
            Some(ConfigFile::new(without.map(|line| format!("{line}\n")).collect::<String>()));
        assert!(matches!(apply_config(&w), Some(Next::Do(Step::WriteConfig { restart: true, .. }))));
    }

    #[test]
    fn a_member_starts_with_its_previous_file_if_the_new_one_cannot_be_written() {
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        (w.host.server.service, w.etcd.own_server) = (crate::world::Service::Stopped, OwnServer::Down);
        w.options.as_mut().unwrap().debug = true;
        assert!(matches!(start(&w), Next::Do(Step::WriteConfig { .. })));
        w.attempts.failed.insert(StepKind::WriteConfig, "no space left on device".into());
        assert_eq!(start(&w), Next::Do(Step::StartService));
        w.host.server.config =
            Some(ConfigFile::new(w.host.config_text().unwrap().to_owned() + "force-new-cluster: true\n"));
        assert_ne!(start(&w), Next::Do(Step::StartService), "it would remove the other members");
    }

    #[test]
    fn a_member_that_keeps_others_from_restarting_is_named() {
        use crate::world::Health;
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        w.host.server.restart_due = Some(RestartDue::default());
        w.attempts.failed.insert(StepKind::RestartService, "waiting for etcd/1 to finish".into());
        let told = |w: &World| crate::rig::worlds::done(apply_config(w).unwrap()).to_string();
        assert_eq!(told(&w), "waiting Waiting to restart etcd: waiting for etcd/1 to finish");
        w.etcd.health.insert(etcd_charm_ports::etcd::MemberId(102), Health::Unhealthy("unreachable".into()));
        assert!(told(&w).starts_with("blocked UnHealthy with 3 known peers: etcd/2 (10.0.0.3) unreachable"));
    }

    #[test]
    fn a_quota_that_would_stop_all_writes_changes_nothing() {
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        w.options.as_mut().unwrap().quota_backend_bytes = 8192;
        let told = "blocked quota_backend_bytes: 8192 bytes are too few for any database; etcd keeps the old \
            value, 0; the value is in bytes, so for 8 GiB set 8589934592";
        assert_eq!(crate::rig::worlds::done(crate::decide::next(&w)).to_string(), told);
    }

    #[test]
    fn an_etcd_that_cannot_exclude_tls_1_2_says_so() {
        let mut w = crate::rig::worlds::settled(0, &crate::rig::worlds::three());
        w.options.as_mut().unwrap().tls_min_version = Some("TLS1.3".to_owned());
        assert!(w.host.config_text().unwrap().contains("cipher-suites"));
        assert_eq!(apply_config(&w), None, "its file is as strict as this version allows");
        let told = "blocked tls_min_version: etcd 3.4.23 cannot disable TLS 1.2, which needs 3.4.25 or later: upgrade etcd, or set tls_min_version=TLS1.2";
        assert_eq!(why_option_waits(&w).unwrap().status().to_string(), told);
        w.options.as_mut().unwrap().tls_min_version = Some("TLS1.2".to_owned());
        assert_eq!(why_option_waits(&w), None);
    }
}
