//! What a world has beyond the choices of its scene. Each twist changes one thing, whatever else is the case,
//! or nothing where the result would be impossible.

use std::fmt;
use std::path::PathBuf;

use etcd_charm_ports::etcd::{
    Alarm, AlarmKind, ClusterId, Hold, Identity, LogEnd, MemberId, MemberStatus, Permission, Roster,
};
use etcd_charm_ports::host::{EtcdctlWrapper, InactiveRevision, Installed, Offer};
use etcd_charm_ports::paths::{DATA, NRPE_PLUGINS};

use crate::decide::server::service;
use crate::event::Event;
use crate::options::{BackupDirectory, CertificateAuthority, KeyPlace};
use crate::relations::Endpoint;
use crate::relations::authority::{Draft, OwnRequest};
use crate::relations::certificates::{Pair, Request};
use crate::relations::csr::CsrReplies;
use crate::relations::refusal::Refusal;
use crate::rig::worlds::fill_database;
use crate::rig::worlds::{CLUSTER, consumer, credentials, free};
use crate::state::config_change::{ConfigChange, Outcome};
use crate::state::healed::Healed;
use crate::state::snapd_options::HTTP;
use crate::state::store_check::StoreCheck;
use crate::step::StepKind;
use crate::world::backups::BackupService;
use crate::world::built_in::BuiltInRecord;
use crate::world::comparison::Divergence;
use crate::world::consistency::StartupCheck;
use crate::world::key_file::{KeyFile, KeyFileContent};
use crate::world::{
    ConfigFile, Data, Deleted, KeptCopy, Lifetime, Membership, OwnServer, Peer, Peers, Place, Reading,
    SecretContent, SecretError, ServerCaReply, Service, Source, TrackedChannel, Unread, Unready, World,
};

#[derive(Clone, Copy)]
pub(super) struct Twist {
    name: &'static str,
    pub change: fn(&mut World),
}

impl fmt::Debug for Twist {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

const fn twist(name: &'static str, change: fn(&mut World)) -> Twist {
    Twist { name, change }
}

fn own_member(w: &World) -> MemberId {
    MemberId(u64::from(w.unit.number()) + 100)
}

fn own_status(w: &mut World) -> Option<&mut MemberStatus> {
    match &mut w.etcd.own_server {
        OwnServer::Answering(status) => Some(status),
        OwnServer::Silent(_) | OwnServer::Down => None,
    }
}

/// What Juju says, and what others have published.
pub(super) const TOLD: [Twist; 48] = [
    twist("the cluster has a built-in store by default", |w| {
        w.juju.peers.cluster.is_protected_by_default = true
    }),
    twist("the built-in store was replaced long ago", |w| {
        let own = format!("etcd-{}-0", w.model.chars().take(8).collect::<String>());
        w.host.daemons.built_in.folders = Some(vec![own, "other-1".into()]);
        w.host.daemons.built_in.record = BuiltInRecord { is_replaced: true, retired_s: Some(0) };
    }),
    twist("the other units have rejected a configuration", |w| {
        for peer in w.juju.peers.units.values_mut() {
            peer.record.refused_config = Some(Refusal::new("debug", "it ended"));
        }
    }),
    twist("backups go to a directory, and their key is in a secret", |w| {
        if let Ok(options) = &mut w.juju.options {
            options.backups.directory = BackupDirectory::Path("/srv/backups".into());
            options.backups.identity = Some(KeyPlace::Secret("secret:a".into()));
            w.juju.secrets.insert("secret:a".into(), SecretContent(Err(SecretError::NotGranted)));
        }
    }),
    twist("backups go to a directory, and their key file is missing", |w| {
        if let Ok(options) = &mut w.juju.options {
            options.backups.directory = BackupDirectory::Path("/srv/backups".into());
            options.backups.identity = Some(KeyPlace::File("/root/key".into()));
        }
        let content = KeyFileContent::NoKeys("the file /root/key does not exist on this unit".into());
        w.host.daemons.key_file = Some(KeyFile { path: "/root/key".into(), content });
    }),
    twist("the snap has an older and a newer revision", |w| {
        let revision = |number: &str, may_be_newer| InactiveRevision { number: number.into(), may_be_newer };
        w.host.software.inactive_revisions =
            Reading::Known(vec![revision("1", false), revision("999", true)]);
    }),
    twist("log has long been waiting for a store", |w| {
        w.host.daemons.waiting_log_s = Some(0);
        w.host.daemons.backups_stopped_s = Some(0);
    }),
    twist("some of a backup service is there", |w| w.host.daemons.backups = Some(BackupService::default())),
    twist("some of a monitor service is there", |w| w.host.daemons.monitor = Some(Default::default())),
    twist("the waking service is missing", |w| w.host.daemons.waker = None),
    twist("the window for defragmentation is open, and this member needs one", |w| {
        w.etcd.fragmented.extend(w.own_status().map(|own| own.member));
        w.host.software.has_nftables = false;
        w.etcd.maintained_by = w.peers.units.keys().next().cloned();
        w.etcd.restart_holders.extend(w.etcd.maintained_by.clone().map(|unit| (unit, Default::default())));
        if let Ok(options) = &mut w.juju.options {
            options.defrag_window = crate::options::Calendar::parse("hourly");
        }
    }),
    twist("the other members are connected only to this one", |w| {
        let Some(own) = w.own_status().map(|own| own.member) else { return };
        let others = w.last_known().iter().filter(|member| member.id != own && w.is_healthy(member.id));
        w.etcd.links.0 = others.map(|member| (member.id, [own].into())).collect();
    }),
    twist("a defragmentation has just failed", |w| {
        w.host.member.defragmentation.started_s = Some(w.now_s);
        w.host.member.defragmentation.failure = Some("the tool timed out".into());
    }),
    twist("the database is full of history", |w| fill_database(w, 2048, 2000)),
    twist("the database is full of unused pages", |w| {
        fill_database(w, 2048, 20);
        w.attempts.done.insert(StepKind::MeasureFullDatabase);
    }),
    twist("NOSPACE has outlasted its cause", |w| fill_database(w, 20, 20)),
    twist("a full database was just defragmented", |w| w.host.member.no_space.defragmented_s = Some(w.now_s)),
    twist("the revocation list is missing", |w| {
        w.host.tls.port_trust.record.trust = crate::relations::port_trust::Anchor::SERVER_CA.into()
    }),
    twist("the ledger has no authorities, a key is in the open, and etcd has no users", |w| {
        w.peers.access.epoch = 1;
        w.peers.exposed.insert("client-key".to_owned());
        w.etcd.users = Reading::Known(Default::default());
    }),
    twist("Juju 4", |w| w.juju.version = "4.0.0".parse().expect("a version")),
    twist("the model has a proxy", |w| {
        w.proxies.http = Some("http://10.0.0.99:3128".into());
        w.host.software.snapd.options.insert(HTTP.into(), "http://10.0.0.99:3128".into());
    }),
    twist("Juju no longer lists an address that the machine has", |w| {
        w.addresses.unlisted_peer = std::mem::take(&mut w.addresses.all).pop_first();
    }),
    twist("the bindings have addresses of their own", |w| {
        w.addresses.peer_bind = w.addresses.peer.clone();
        w.addresses.client_bind = w.addresses.client.clone();
        w.addresses.hostname = "juju-1".into();
    }),
    twist("Juju no longer lists departing units", |w| {
        let all = std::mem::take(&mut w.peers.units).into_iter();
        (w.peers.departing, w.peers.units) = all.partition(|(unit, _)| w.peers.leaving.contains(unit));
    }),
    twist("a unit cannot be read", |w| {
        if let Some(peer) = w.peers.units.values_mut().next() {
            *peer = Peer { unread: Some("permission denied".into()), ..Peer::default() };
        }
    }),
    twist("the others say that they have lost their data", |w| {
        w.peers.units.values_mut().for_each(|peer| peer.record.is_data_lost = true);
    }),
    twist("the others serve the old store, and do not report their quota", |w| {
        let others = w.peers.units.values_mut();
        others.for_each(|peer| (peer.record.serves_v2, peer.record.quota) = (true, None));
    }),
    twist("the others have limits that were set by hand", |w| {
        let line = r#"{"max-request-bytes":8388608,"quota-backend-bytes":8589934592}"#;
        w.peers.units.values_mut().for_each(|peer| peer.record.set_by_hand = Some(line.to_owned()));
    }),
    twist("the quota was meant as MiB", |w| {
        w.options.iter_mut().for_each(|options| options.quota_backend_bytes = 8192);
    }),
    twist("the peer relation is not visible", without_relation),
    twist("the databags contain something else too", |w| {
        w.peers.application.insert("token".into(), "t".into());
        w.peers.settings.insert("token".into(), "t".into());
    }),
    twist("a quorum was recovered on a unit that is gone", |w| {
        w.peers.cluster.mark = "2 etcd/9 64,65,66,67,68".parse().ok();
    }),
    twist("a patch is to be installed", |w| {
        w.peers.cluster.rollout = "3.4/stable 231 3.4.30 1".parse().ok();
    }),
    twist("another snap was attached", |w| w.peers.cluster.attached = "attached 3.4.30 1".parse().ok()),
    twist("no authority is related", |w| {
        (w.server_ca.relation, w.server_ca.answer) = (None, ServerCaReply::Nothing);
    }),
    twist("the authority has not created everything yet", |w| {
        w.server_ca.answer = ServerCaReply::Incomplete("the client certificate");
    }),
    twist("the authority's answer cannot be used", |w| {
        w.server_ca.answer = ServerCaReply::Refused("it is for another key".into());
    }),
    twist("the authority cannot be read", |w| {
        w.server_ca.answer = ServerCaReply::Refused("permission denied".into());
        w.server_ca.signed = CsrReplies::Unreadable("permission denied".into());
        w.unread = vec![unread("certificates:1")];
    }),
    twist("the authority signs no certificates with addresses", |w| {
        w.server_ca.refusals.no_addresses = true;
    }),
    twist("the authority was asked for a client's certificate", |w| {
        w.server_ca.published.insert("cert_requests".into(), "{}".into());
        let pair = Pair { certificate: String::new(), key: String::new() };
        w.server_ca.created.client = Some(pair.clone());
        w.server_ca.clients.insert("client".into(), pair);
    }),
    twist("no certificate can be requested", |w| {
        w.server_ca.has_units = false;
        w.server_ca.request = Some(Request::new(&w.unit, &w.addresses.all, &[]));
        w.attempts.failed.insert(StepKind::MakeRequest, "it failed: see the log".into());
    }),
    twist("the application signs its own certificates", |w| {
        (w.server_ca.kind, w.server_ca.relation) = (CertificateAuthority::Internal, None);
        w.peers.server_ca_record.certificate = Some(credentials().ca);
    }),
    twist("a client's relation cannot be read", |w| w.unread = vec![unread("db:7")]),
    twist("all kinds of clients", |w| {
        let all = Endpoint::ALL.iter().filter(|endpoint| **endpoint != Endpoint::Certificates);
        w.related = all
            .zip(7..)
            .map(|(endpoint, number)| consumer(&format!("{}:{number}", endpoint.name())))
            .collect();
    }),
    twist("the clock is an hour ahead", |w| w.now_s += 3600),
    twist("the clock is an hour behind", |w| w.now_s -= 3600),
    twist("the machine has just booted", |w| {
        w.machine_up_s = 5;
        w.booted_s = Some(w.now_s - 5);
    }),
    twist("etcd was started before in this run", |w| {
        w.attempts.done.insert(StepKind::StartService);
    }),
];

/// What is on this machine, and what etcd says.
pub(super) const FOUND: [Twist; 65] = [
    twist("this unit is paused", |w| w.host.server.is_paused = true),
    twist("Ubuntu is being upgraded", |w| {
        w.host.server.is_paused = true;
        w.host.server.upgraded_machine = Some("3".into());
    }),
    twist("the other units say that their data is damaged", |w| {
        w.peers.units.values_mut().for_each(|peer| peer.record.damage = Some("it is invalid".into()));
    }),
    twist("the other units say that they are paused", |w| {
        w.peers.units.values_mut().for_each(|peer| peer.record.is_paused = true);
    }),
    twist("another program had the port for metrics", |w| w.host.server.taken_ports = [2381].into()),
    twist("a configuration is being tried", |w| change_config(w, Outcome::Open)),
    twist("a configuration was rejected", |w| {
        let inputs = crate::decide::server::blame::inputs(w).unwrap_or_default();
        change_config(w, Outcome::Rejected { inputs, refusal: Refusal::new("debug", "it ended") });
    }),
    twist("the record of a configuration change is damaged", |w| {
        w.host.server.change = None;
        w.host.server.is_change_damaged = true;
    }),
    twist("this unit holds the restart lock", |w| w.host.server.holds_restart_lock = true),
    twist("another unit holds the restart lock", |w| {
        let holder = w.peers.units.keys().next().cloned();
        w.etcd.restart_holders.extend(holder.map(|unit| (unit, std::time::Duration::ZERO)));
    }),
    twist("the snap is not mounted", |w| not_usable(w, Unready::NotMounted("230".into()))),
    twist("the snap is disabled", |w| not_usable(w, Unready::NotInUse)),
    twist("nothing to install from", |w| {
        w.host.software.source = None;
        w.attempts.is_store_unreachable = true;
        w.attempts.download_fault = Some(crate::reason::DownloadFault::Url);
    }),
    twist("this run has found a difference", |w| {
        w.attempts.finding = Some(Divergence::Odd([MemberId(1)].into()));
        w.recall_finding();
    }),
    twist("a snap is attached", |w| {
        w.host.software.source = Some(Source::Files { etcd: PathBuf::from("/etcd.snap"), core: None });
    }),
    twist("the server keeps exiting", |w| {
        let words = Some("panic".into());
        w.host.server.lifetime =
            Lifetime { restarts: 9, up_s: 1, words, is_retried: true, ..Lifetime::default() };
    }),
    twist("the server should have answered long ago", |w| w.host.server.lifetime.up_s = 900),
    twist("no restart rules", |w| w.host.server.drop_in = None),
    twist("the machine does not trust the authority", |w| w.host.tls.trusted = None),
    twist("flannel has installed its etcdctl", |w| w.host.software.etcdctl = EtcdctlWrapper::Foreign),
    twist("a package has installed etcdctl", |w| w.host.software.etcdctl = EtcdctlWrapper::Shadowing),
    twist("an earlier shell profile", |w| w.host.tls.shell_profile = Some("export ETCDCTL_API=2\n".into())),
    twist("an authority was created here", |w| {
        let client = Pair { certificate: String::new(), key: String::new() };
        w.host.tls.draft = Some(Draft { certificate: String::new(), key: String::new(), client });
    }),
    twist("a certificate was requested", |w| {
        w.host.tls.request = Some(OwnRequest {
            renews_on: None,
            retired: None,
            key: String::new(),
            request: String::new(),
            certificate: None,
            made_s: 0,
            client: None,
            consumers: [].into(),
        });
    }),
    twist("an operator has moved the data", |w| keep_data_in(w, Place::whole("/srv/etcd"))),
    twist("an operator has moved the log", |w| {
        keep_data_in(w, Place { data: DATA.into(), log: Some("/srv/log".into()) });
    }),
    twist("an operator has moved the data back by hand", |w| {
        keep_data_in(w, Place::whole("/srv/etcd"));
        w.host.disk.usual_is_newer = w.host.disk.place.is_elsewhere();
    }),
    twist("the storage was enlarged", |w| {
        let volume = &mut w.host.disk.volume;
        volume.unused_bytes = volume.mounted.as_ref().map(|_| 7 << 30);
    }),
    twist("the disks are nearly full", |w| {
        let room = &mut w.host.disk.room;
        (room.free, room.usual_free) = (free(200 << 20), free(200 << 20));
        room.is_apart = !w.host.disk.place.is_in_snap();
    }),
    twist("the file of a stopped server was emptied", |w| {
        if w.host.server.config.is_some() && w.host.server.service == Service::Stopped {
            w.host.server.config = Some(ConfigFile::new(""));
        }
    }),
    twist("copies of earlier data", |w| {
        let path = format!("{DATA}/member.removed-1");
        (w.host.disk.kept.copies, w.host.disk.kept.percent) =
            (vec![KeptCopy { path, bytes: 64 << 20, is_near: true }], 30);
    }),
    twist("nobody has recorded whose machine it is", |w| {
        if w.own_record().member.is_some() && !w.had_another_owner() {
            w.host.disk.owner = None;
        }
    }),
    twist("the log names its member", |w| {
        if knows_its_member(w) {
            w.host.member.identity = Some(Identity { member: own_member(w), cluster: CLUSTER });
        }
    }),
    twist("the end of the log is known", |w| {
        w.host.member.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
    }),
    twist("the member was removed while its unit was leaving", |w| {
        w.host.member.dispensable = Some(own_member(w));
    }),
    twist("the server says that it was removed", |w| {
        let is_down = matches!(w.host.server.service, Service::Stopped | Service::Failing(_));
        if is_down && w.host.disk.data == Data::Present {
            (w.host.server.service, w.host.server.is_removed) =
                (Service::Failing("it was removed".into()), true);
        }
    }),
    twist("the log has no entry", |w| w.host.member.is_log_blank = true),
    twist("the database was deleted", |w| w.host.disk.deleted = w.own_status().and(Some(Deleted::Database))),
    twist("the startup check has failed", |w| w.host.server.lifetime.failed_startup_check = true),
    twist("a failed startup check is remembered", |w| {
        w.host.member.startup_check = w.host.member.identity.map(|own| StartupCheck::Failed(own.member));
    }),
    twist("the log was deleted", |w| w.host.disk.deleted = w.own_status().and(Some(Deleted::Log))),
    twist("the data is damaged", |w| w.host.server.damage = Some("its database is corrupt")),
    twist("a member was replaced today", |w| {
        w.host.member.healed = Some(Healed::damaged(MemberId(7), w.now_s - 100));
    }),
    twist("the data cannot be read", |w| {
        let is_still = w.host.server.service != Service::Running && own_status(w).is_none();
        if is_still && w.host.disk.place == Place::whole(DATA) {
            w.host.disk.data = Data::Unreadable("input/output error".into());
            w.host.disk.root_data = w.host.disk.data.clone();
        }
    }),
    twist("a file system was mounted before", |w| {
        w.host.disk.volume.adopted.insert("7e6d-1".into());
    }),
    twist("a check that is no longer wanted", |w| {
        w.host.checks.files.insert(format!("{NRPE_PLUGINS}/check_etcd_alarms"), "old".into());
    }),
    twist("snapd does not hold the snap any more", |w| {
        w.host.software.snapd_says.held = Reading::Known(false);
    }),
    twist("the snap follows the channel", |w| w.host.software.tracked_channel = TrackedChannel::Wanted),
    twist("snapd is busy", |w| {
        w.host.software.tracked_channel = TrackedChannel::Busy("snapd is starting".into())
    }),
    twist("the channel has a patch", |w| {
        let offer = Offer { version: "3.4.30".into(), revision: "231".into() };
        w.host.software.tracked_channel = TrackedChannel::Another { offer: Some(Reading::Known(offer)) };
        let offer = Some(Installed { revision: "231".into(), version: "3.4.30".into() });
        w.host.software.store_check =
            Some(StoreCheck { at_s: w.now_s, channel: Some("3.4/stable".into()), offer });
    }),
    twist("etcd 3.2, as the earlier charm left it", |w| {
        run(w, "3.2.21");
        let without_header = w.host.config_text().and_then(|file| Some(file.split_once('\n')?.1.to_owned()));
        w.host.server.config = without_header.map(ConfigFile::new).or(w.host.server.config.take());
    }),
    twist("the other members run etcd 3.3", |w| {
        w.etcd.versions.values_mut().for_each(|version| *version = "3.3.15".parse().expect("a version"));
    }),
    twist("etcd 3.5", |w| run(w, "3.5.30")),
    twist("etcd 3.6, prepared for 3.5", |w| {
        run(w, "3.6.1");
        own_status(w).into_iter().for_each(|own| own.downgrade_to = "3.5".parse().ok());
    }),
    twist("the charm is locked out", |w| {
        if w.members().is_some() {
            w.etcd.permission = Permission::Denied;
        }
    }),
    twist("its database has heard of no other member", |w| {
        if let Some(member) = w.own_record().member.filter(|_| own_status(w).is_none() && knows_its_member(w))
        {
            w.host.member.identity = Some(Identity { member, cluster: CLUSTER });
            w.host.member.roster = Reading::Known(Roster {
                voters: [member].into(),
                known: [member].into(),
                ..Roster::default()
            });
        }
    }),
    twist("another unit serves without this one", |w| {
        if own_status(w).is_some() && w.members().is_some() {
            w.etcd.rivals = w.peers.units.keys().take(1).cloned().collect();
        }
    }),
    twist("a comparison has found a member with other data", |w| {
        let odd = w.members().and_then(|members| members.get(1));
        w.etcd.divergence = odd.map(|odd| Divergence::Odd([odd.id].into()));
        w.etcd.raft_leader = w.own_status().and_then(|own| own.raft_leader);
    }),
    twist("the members disagree about the data", |w| {
        w.etcd.alarms = Reading::Known(vec![Alarm { member: None, kind: AlarmKind::Corrupt }]);
    }),
    twist("this unit's restore has fenced the cluster", |w| {
        w.etcd.alarms = Reading::Known(vec![Alarm::fence(w.unit.number())]);
    }),
    twist("another unit's restore has fenced the cluster", |w| {
        w.etcd.alarms = Reading::Known(vec![Alarm::fence(w.unit.number() ^ 1)]);
    }),
    twist("the cluster holds its writes for the old members", |w| {
        let awaited = w.peers.units.keys().map(|unit| unit.number()).collect();
        w.etcd.alarms = Reading::Known(Hold { quorum: 1, awaited }.alarms().collect());
    }),
    twist("the old members no longer respond", |w| {
        w.etcd.silent_old_members = w.peers.units.keys().cloned().collect();
    }),
    twist("the leader says which cluster a restore has replaced", |w| {
        let old = w.own_cluster().filter(|own| w.peers.cluster.cluster.is_some_and(|agreed| agreed != *own));
        w.peers.cluster.replaced.extend(old);
    }),
    twist("the database is nearly full", |w| {
        own_status(w).into_iter().for_each(|own| own.db_size_bytes = 2_000_000_000);
        w.etcd.largest_database_bytes = Some(2_000_000_000);
    }),
];

fn unread(relation: &str) -> Unread {
    Unread { relation: relation.parse().expect("a relation's id"), why: "permission denied".into() }
}

/// As in `install`, and after a reboot in the last hook of a unit.
fn without_relation(w: &mut World) {
    let hook =
        if w.event.is_leaving() { Event::Leaving("stop".into()) } else { Event::Look("install".into()) };
    let (expected, leaving) = (w.peers.expected.take(), std::mem::take(&mut w.peers.leaving));
    (w.event, w.peers) = (hook, Peers { expected, leaving, ..Peers::default() });
    w.related.clear();
    (w.server_ca.relation, w.server_ca.answer) = (None, ServerCaReply::Nothing);
    if own_status(w).is_none() {
        w.etcd.membership = Membership::NobodyToAsk;
        w.etcd.health.clear();
        w.etcd.versions.clear();
    }
}

fn not_usable(w: &mut World, why: Unready) {
    if w.host.software.releases.current.is_none() {
        w.host.software.snap = Reading::Unknown("no revision can be used".into());
        w.host.software.unready = Some(why);
    }
}

/// The file that last worked had another heartbeat, and another port for members.
fn change_config(w: &mut World, outcome: Outcome) {
    let Some(file) = w.host.whole_config().and(w.host.config_text()) else { return };
    let earlier = file.replace("heartbeat-interval: ", "heartbeat-interval: 1").replace(":2380", ":3380");
    w.host.server.change =
        Some(ConfigChange { earlier, started_us: 0, is_only_cause: true, was_failing: false, outcome });
}

/// Its configuration names this place.
fn keep_data_in(w: &mut World, place: Place) {
    let is_current =
        w.host.server.config.is_some() && w.host.config_text() == service::own_file(w).as_deref();
    if is_current && w.host.disk.place == Place::whole(DATA) {
        w.host.disk.runs_in = (w.host.server.service == Service::Running).then(|| place.clone());
        w.host.disk.place = place;
        w.host.server.config = service::own_file(w).map(ConfigFile::new);
    }
}

/// There is data, and nothing says that it belongs to another cluster or predates a recovery of the quorum.
fn knows_its_member(w: &mut World) -> bool {
    let is_ours = |cluster: Option<ClusterId>| cluster.is_none_or(|cluster| cluster == CLUSTER);
    let predates_recovery =
        w.peers.units.values().any(|peer| peer.record.mark.is_some()) || w.peers.cluster.mark.is_some();
    let has_data = w.host.disk.data != Data::Empty && w.host.member.identity.is_none();
    let serving = own_status(w).map(|own| own.cluster);
    has_data && !predates_recovery && is_ours(w.own_record().cluster) && is_ours(serving)
}

fn run(w: &mut World, version: &str) {
    if let Reading::Known(Some(snap)) = &mut w.host.software.snap {
        snap.version = version.into();
    }
    own_status(w).into_iter().for_each(|own| own.version = version.parse().expect("a version"));
}
