//! Worlds for tests of the runbook: a unit in its first hook, one that is ready, one in a settled cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::LazyLock;

use etcd_charm_ports::etcd::{Alarm, AlarmKind, ClusterId, Member, MemberId, MemberStatus, PortAnswer};
use etcd_charm_ports::host::disk::{Free, Inodes};
use etcd_charm_ports::host::{EtcdctlWrapper, Installed};
use etcd_charm_ports::juju::{Databag, Status};
use etcd_charm_ports::paths::DATA;
use etcd_charm_ports::tls::{self, Bundle, Validity};

use crate::decide::*;
use crate::event::Event;
use crate::options::{CertificateAuthority, Options};
use crate::reason::Reason;
use crate::relations::Endpoint;
use crate::relations::ca_trust::UnitTrust;
use crate::relations::certificates::Pair;
use crate::relations::cluster::{ClusterRecord, UnitRecord};
use crate::relations::csr::{CsrReplies, Refusals};
use crate::state::snapd_options::{Hold, SnapdRecord};
use crate::step::Step;
use crate::world::backups::BackupService;
use crate::world::consistency::StartupCheck;
use crate::world::contact::{Contact, targets};
use crate::world::lifetimes::{CertificateLifetime, Role};
use crate::world::*;
use crate::world::{Daemons, Disk, FullDatabase, OwnMember, Owner, Server, Software, Source, Tls, Volume};
use etcd_charm_ports::host::DaemonState;

pub const CLUSTER: ClusterId = ClusterId(0xc1);
/// The default of the option.
pub const HEARTBEAT_MS: u64 = 100;

/// These worlds leave snapd alone; the tests of its rules change that.
static OPTIONS: LazyLock<Options> = LazyLock::new(|| {
    Options::parse(&serde_json::Map::from_iter([("snapd_refresh".to_owned(), "".into())])).unwrap()
});

/// Only tests change what Juju has said.
impl std::ops::DerefMut for World {
    fn deref_mut(&mut self) -> &mut JujuFacts {
        &mut self.juju
    }
}

/// A related authority that has not answered yet.
fn easyrsa() -> ServerCa {
    ServerCa {
        kind: CertificateAuthority::Relation,
        relation: Some(("certificates:1".parse().unwrap(), "easyrsa".into())),
        has_units: true,
        created: Default::default(),
        published: Databag::new(),
        request: None,
        signed: CsrReplies::Silent,
        refusals: Refusals::default(),
        clients: BTreeMap::new(),
        answer: ServerCaReply::Nothing,
    }
}

/// A unit `etcd/N` at `10.0.0.N+1` in its first hook: Juju has answered, nothing is installed.
pub fn first_hook(number: u32) -> World {
    let unit: etcd_charm_ports::juju::UnitName = format!("etcd/{number}").parse().unwrap();
    let address = format!("10.0.0.{}", number + 1);
    let juju = JujuFacts {
        secrets: Default::default(),
        unit: unit.clone(),
        event: Event::Look("install".into()),
        version: "3.6.0".parse().unwrap(),
        leadership: Leadership::Follower,
        options: Ok(OPTIONS.clone()),
        proxies: etcd_charm_ports::juju::Proxies::default(),
        addresses: Addresses {
            peer: Some(address.clone()),
            client: Some(address.clone()),
            all: BTreeSet::from([address]),
            ..Addresses::default()
        },
        peers: Peers {
            relation: "cluster:0".parse().ok(),
            expected: Some(BTreeSet::from([unit.clone()])),
            ..Peers::default()
        },
        related: vec![],
        unread: vec![],
        model: "m".into(),
        model_name: "prod".into(),
        zone: None,
    };
    World {
        juju,
        server_ca: easyrsa(),
        storage: None,
        host: bare_machine(&unit),
        etcd: Etcd {
            own_server: OwnServer::Down,
            membership: Membership::NobodyToAsk,
            permission: etcd_charm_ports::etcd::Permission::Granted,
            health: BTreeMap::new(),
            versions: BTreeMap::new(),
            largest_database_bytes: None,
            fragmented: BTreeSet::new(),
            full_database: None,
            maintained_by: None,
            restart_holders: Default::default(),
            links: Default::default(),
            rivals: BTreeSet::new(),
            divergence: None,
            raft_leader: None,
            contacts: Reading::Known(BTreeMap::new()),
            alarms: Reading::Known(vec![]),
            users: Reading::Unknown("it was not asked".into()),
            silent_old_members: BTreeSet::new(),
            v2_store: V2Store::Off,
        },
        attempts: Attempts::default(),
        now_s: 2_000_000_000,
        machine_up_s: 86_400,
        booted_s: None,
    }
}

/// Nothing is installed on it; it is marked as this unit's.
fn bare_machine(unit: &etcd_charm_ports::juju::UnitName) -> Host {
    Host {
        software: Software {
            snap: Reading::Known(None),
            unready: None,
            source: Some(Source::Channel("3.4/stable".parse().unwrap())),
            package: false,
            inactive_revisions: Reading::Known(Vec::new()),
            has_nftables: true,
            etcdctl: EtcdctlWrapper::Missing,
            releases: Releases::default(),
            snapd: SnapdRecord::default(),
            snapd_says: SnapdSays::nothing("it was not asked"),
            tracked_channel: TrackedChannel::NotAsked,
            pending_upgrade: None,
            store_check: None,
            upgrade_refused: None,
        },
        server: Server {
            service: Service::Missing,
            lifetime: Lifetime::default(),
            drop_in: None,
            config: None,
            restart_due: None,
            change: None,
            taken_ports: Default::default(),
            upgraded_machine: None,
            is_paused: false,
            damage: None,
            is_removed: false,
            is_change_damaged: false,
            holds_restart_lock: false,
        },
        tls: Tls {
            credentials: None,
            certificates: None,
            port_trust: PortTrust::default(),
            request: None,
            draft: None,
            trusted: None,
            shell_profile: None,
        },
        disk: Disk {
            place: Place::whole(DATA),
            runs_in: None,
            deleted: None,
            data: Data::Empty,
            root_data: Data::Empty,
            usual_is_newer: false,
            volume: Volume::default(),
            kept: Kept::default(),
            room: Room {
                free: free(50 << 30),
                usual_free: free(50 << 30),
                is_apart: false,
                log_bytes: 0,
                database_bytes: 0,
                log_free: None,
            },
            owner: Some(Owner {
                unit: unit.to_string(),
                model: "m".into(),
                relation: "cluster:0".parse().ok(),
                ..Owner::default()
            }),
        },
        member: OwnMember {
            identity: None,
            roster: Reading::Unknown("it was not read".into()),
            log_end: Reading::Unknown("it was not read".into()),
            old_records: Reading::Unknown("it was not read".into()),
            is_log_blank: false,
            healed: None,
            defragmentation: Default::default(),
            no_space: Default::default(),
            startup_check: None,
            dispensable: None,
            restore: None,
            recovery: None,
        },
        daemons: Daemons {
            backups: None,
            built_in: Default::default(),
            key_file: None,
            waiting_log_s: None,
            backups_stopped_s: None,
            monitor: None,
            waker: Some(etcd_charm_ports::host::DaemonState { is_set_up: true, up_s: Some(1) }),
        },
        inherited: Inherited::default(),
        checks: Checks::default(),
    }
}

/// A disk that is half full, with this many bytes left.
pub fn disk_with(bytes: u64) -> Free {
    Free { bytes, total_bytes: 2 * bytes, inodes: Some(Inodes { free: 500_000, total: 1_000_000 }) }
}

/// Such a disk as it was read.
pub fn free(bytes: u64) -> Reading<Free> {
    Reading::Known(disk_with(bytes))
}

pub fn credentials() -> Credentials {
    let pem = |name: &str| format!("{name}\n");
    Credentials {
        ca: include_str!("../../../ports/src/tls/fixtures/rsa.crt").to_owned(),
        server_certificate: pem("server"),
        server_key: pem("key"),
        shared: Some(Pair { certificate: pem("client"), key: pem("key") }),
    }
}

/// What everybody trusts and needs.
pub fn authority() -> Bundle {
    static PARSED: LazyLock<Bundle> = LazyLock::new(|| Bundle::parse(&credentials().ca).unwrap());
    PARSED.clone()
}

/// Installed, with certificates, service stopped.
pub fn ready(number: u32) -> World {
    let mut w = first_hook(number);
    w.host.software.snap =
        Reading::Known(Some(Installed { revision: "x1".into(), version: "3.4.23".into() }));
    w.host.software.snapd.hold = Some(Hold::Held);
    w.host.server.drop_in = Some(include_str!("../../../../templates/restart.conf").into());
    w.host.server.service = Service::Stopped;
    w.host.tls.credentials = Some(credentials());
    w.host.tls.certificates = Some(InstalledCertificates {
        trusted: authority(),
        issuers: authority(),
        issuers_of_each: vec![authority()],
        addresses: w.addresses.all.iter().filter_map(|address| address.parse().ok()).collect(),
        not_after_s: 2_000_000_000 + 300 * 86_400,
        due_s: 2_000_000_000 + 200 * 86_400,
        lifetimes: Vec::new(),
    });
    set_lifetime(&mut w, Role::Server, 0..300 * 86_400);
    w.host.tls.trusted = Some(credentials().ca);
    w.server_ca.answer = ServerCaReply::Usable(credentials());
    w
}

/// Gives the certificate in this role a lifetime, in seconds from now.
pub fn set_lifetime(w: &mut World, role: Role, from_now_s: Range<i64>) {
    let now_s = tls::seconds(w.now_s);
    let validity = Validity { not_before_s: now_s + from_now_s.start, not_after_s: now_s + from_now_s.end };
    let own = w.host.tls.certificates.as_mut().unwrap();
    own.lifetimes.retain(|one| one.role != role);
    own.lifetimes.push(CertificateLifetime { role, validity });
    if role == Role::Server {
        own.not_after_s = validity.not_after_s.unsigned_abs();
        own.due_s = validity.due_s().unsigned_abs();
    }
}

pub fn member(number: u32, learner: bool) -> Member {
    Member {
        id: MemberId(u64::from(number) + 100),
        name: format!("etcd{number}"),
        peer_urls: vec![format!("https://10.0.0.{}:2380", number + 1)],
        client_urls: vec![format!("https://10.0.0.{}:2379", number + 1)],
        learner,
    }
}

pub fn unstarted(number: u32) -> Member {
    Member { name: String::new(), client_urls: vec![], ..member(number, true) }
}

pub fn status(own: &Member) -> MemberStatus {
    MemberStatus {
        member: own.id,
        cluster: CLUSTER,
        version: "3.4.23".parse().unwrap(),
        db_size_bytes: 20_480,
        db_in_use_bytes: 16_384,
        raft_leader: Some(MemberId(100)),
        raft_index: 10,
        raft_applied_index: 10,
        raft_term: 2,
        learner: own.learner,
        errors: vec![],
        revision: 1,
        downgrade_to: None,
    }
}

/// Raises NOSPACE in a database of Kubernetes whose files all have this size.
pub fn fill_database(w: &mut World, file_mib: u64, in_use_mib: i64) {
    w.etcd.alarms = Reading::Known(vec![Alarm { member: None, kind: AlarmKind::NoSpace }]);
    w.etcd.full_database = Some(FullDatabase {
        file_bytes: w.last_known().iter().map(|member| (member.id, file_mib << 20)).collect(),
        in_use_bytes: w
            .last_known()
            .iter()
            .map(|member| (member.id, in_use_mib.unsigned_abs() << 20))
            .collect(),
        is_compacted_by_kubernetes: Reading::Known(true),
    });
    if let OwnServer::Answering(own) = &mut w.etcd.own_server {
        own.db_in_use_bytes = in_use_mib << 20;
    }
}

/// Unit `own` of a settled cluster of `members`, all healthy, all with their units.
pub fn settled(own: u32, members: &[Member]) -> World {
    let mut w = ready(own);
    w.peers.cluster = ClusterRecord {
        token: Some("token".into()),
        bootstrap_unit: "etcd/0".parse().ok(),
        cluster: Some(CLUSTER),
        ..ClusterRecord::default()
    };
    let units: BTreeSet<etcd_charm_ports::juju::UnitName> =
        members.iter().map(|m| m.name.replace("etcd", "etcd/").parse().unwrap()).collect();
    w.peers.units =
        units.iter().filter(|unit| **unit != w.unit).map(|unit| (unit.clone(), peer_of(unit))).collect();
    w.peers.expected = Some(units);
    w.host.disk.owner = w.host.disk.owner.map(|owner| Owner { cluster: Some(CLUSTER), ..owner });
    w.host.server.service = Service::Running;
    w.host.disk.data = Data::Present;
    w.etcd.membership = Membership::Confirmed(members.to_vec());
    w.etcd.health = members.iter().map(|member| (member.id, Health::Healthy)).collect();
    w.etcd.largest_database_bytes = Some(20_480);
    w.etcd.raft_leader = Some(MemberId(100));
    let me = members.iter().find(|member| member.name == w.member_name()).unwrap();
    w.etcd.own_server = OwnServer::Answering(Box::new(status(me)));
    converge_files(&mut w);
    w
}

pub fn peer_of(unit: &etcd_charm_ports::juju::UnitName) -> Peer {
    let address = format!("10.0.0.{}", unit.number() + 1);
    Peer {
        record: UnitRecord {
            client_url: Some(format!("https://{address}:2379")),
            monitor_port: None,
            peer_url: Some(format!("https://{address}:2380")),
            member: Some(MemberId(u64::from(unit.number()) + 100)),
            cluster: Some(CLUSTER),
            version: "3.4.23".parse().ok(),
            quota: Some(0),
            set_by_hand: None,
            next_peer_url: None,
            peer_move: None,
            tried_peer_urls: BTreeMap::new(),
            address: Some(address.clone()),
            serves_v2: false,
            prepared_for: None,
            mark: None,
            log: None,
            inquiry: None,
            sees_quorum: false,
            sees_future_ca: false,
            defrag_limit_bytes: None,
            defragmented_full_s: None,
            is_data_lost: false,
            fails_startup_check: false,
            divergence: None,
            damage: None,
            upgraded_machine: None,
            is_paused: false,
            removed: BTreeSet::new(),
            reached_at: BTreeMap::new(),
            inherited: BTreeSet::new(),
            inherited_names: BTreeSet::new(),
            zone: None,
            refused_config: None,
            refused_release: None,
            backups_began: None,
            created_backup: None,
            store_end: None,
            is_built_in_replaced: false,
        },
        ingress: Some(address),
        request: None,
        unread: None,
        port_trust: Default::default(),
        trust: UnitTrust { trusted: Some(authority()), needed: Some(authority()), packed_until_s: None },
    }
}

/// Updates the world with what the steps that write files would have written.
pub fn converge_files(w: &mut World) {
    for _ in 0..10 {
        match next(w) {
            Next::Do(Step::WriteConfig { settings, version, .. }) => {
                w.host.server.config = Some(ConfigFile::new(settings.render(&version)))
            }
            Next::Do(
                step @ (Step::WriteShellProfile(_) | Step::WriteEtcdctl(_) | Step::RecordReleaseSource(_)),
            ) => {
                written(&mut w.host, &step);
            }
            _ => return,
        }
    }
}

/// What a step that only writes files or settings leaves on the machine; false for any other step.
pub fn written(host: &mut Host, step: &Step) -> bool {
    match step {
        Step::WriteShellProfile(text) => host.tls.shell_profile = Some(text.clone()),
        Step::WriteEtcdctl(text) => host.software.etcdctl = EtcdctlWrapper::Installed(text.clone()),
        Step::RemoveEtcdctl => host.software.etcdctl = EtcdctlWrapper::Foreign,
        Step::WriteReleaseUnit(text) => host.software.releases.unit = Some(text.clone()),
        Step::SpellOutV2(text) => host.server.config = Some(ConfigFile::new(text)),
        Step::WriteDropIn(text) => host.server.drop_in = Some((*text).to_owned()),
        Step::TrustAuthority(ca) => host.tls.trusted = Some(ca.clone()),
        Step::NoteUnhealthyMembers(since_s) => host.member.no_space.unhealthy_since_s = since_s.clone(),
        Step::ForgetFailedDefragmentation => {
            host.member.defragmentation.failure = None;
            host.member.defragmentation.postponed = None;
        }
        Step::NotePostponedDefragmentation(why) => host.member.defragmentation.postponed = Some(why.clone()),
        Step::DistrustAuthority => host.tls.trusted = None,
        Step::RemoveLeftovers(all) => host.inherited.leftovers.retain(|one| !all.contains(one)),
        Step::PutAway(paths) => host.disk.kept.copies.retain(|copy| !paths.contains(&copy.path)),
        Step::WriteChecks { write, .. } => {
            (host.checks.files, host.checks.restart_due) = (write.clone(), false);
        }
        Step::StartBackupService(settings) => {
            let state = DaemonState { is_set_up: true, up_s: Some(0) };
            host.daemons.backups =
                Some(BackupService { settings: Some((**settings).clone()), state, report: None });
            if settings.location.is_built_in() {
                host.daemons.built_in.folders = Some(vec![settings.source.clone()]);
            }
        }
        Step::RemoveBackupService { .. } => host.daemons.backups = None,
        Step::NoteBuiltInStore(record) => host.daemons.built_in.record = *record,
        Step::DeleteBuiltInStore(folder) => {
            host.daemons.built_in.folders.iter_mut().for_each(|all| all.retain(|name| name != folder));
        }
        Step::SetSnapd(options) => {
            (host.software.snapd, host.software.snapd_says) =
                (options.clone(), SnapdSays::nothing("it was changed since"));
        }
        Step::RemoveSnapRevisions(numbers) => {
            if let Reading::Known(all) = &mut host.software.inactive_revisions {
                all.retain(|revision| !numbers.contains(&revision.number));
            }
        }
        Step::RecordReleaseSource(source) => {
            host.software.releases.verified_sources.insert(source.clone());
        }
        Step::HoldSnap => {
            host.software.snapd.hold = Some(Hold::Held);
            host.software.snapd_says = SnapdSays::nothing("it was changed since");
        }
        Step::WriteRevoked(serials) => host.tls.port_trust.revoked = Some(serials.clone()),
        Step::ResetConnections { epoch } => host.tls.port_trust.record.reset_epoch = *epoch,
        Step::JudgeChange(change) => host.server.change = Some((**change).clone()),
        Step::EndChange { cancels_restart } => {
            host.server.change = None;
            host.server.restart_due.take_if(|_| *cancels_restart);
        }
        Step::GrowStorage(_) => host.disk.volume.unused_bytes = Some(0),
        Step::NoteFailedCheck(member) => host.member.startup_check = Some(StartupCheck::Failed(*member)),
        Step::ForgetDraft => host.tls.draft = None,
        Step::ForgetRefusedUpgrade => host.software.upgrade_refused = None,
        _ => return false,
    }
    true
}

pub fn three() -> Vec<Member> {
    (0..3).map(|number| member(number, false)).collect()
}

pub fn healthy(voters: usize) -> Reason {
    Reason::Healthy { voters, warnings: vec![] }
}

pub fn done(next: Next) -> Status {
    reason_of(next).status()
}

pub fn reason_of(next: Next) -> Reason {
    match next {
        Next::Done(reason) => reason,
        Next::Wait(waiting) => waiting.reason(),
        Next::Do(step) => panic!("a step was decided: {step}"),
    }
}

/// The application `client`, related by `relation` (`db:7`), which has received nothing yet.
pub fn consumer(relation: &str) -> Related {
    let relation: etcd_charm_ports::juju::RelationId = relation.parse().unwrap();
    Related {
        endpoint: Endpoint::named(relation.endpoint()).unwrap(),
        relation,
        application: "client".to_owned(),
        ingress: Reading::Known(None),
        published: Databag::new(),
        shared: None,
        said: vec![],
        said_by_application: Reading::Known(Databag::new()),
    }
}

/// The ports of all other units and members answer like this.
pub fn answer_ports(w: &mut World, client: PortAnswer, peer: PortAnswer) {
    let contact = |target| Contact {
        target,
        client,
        peer,
        next_peer: None,
        previous_peer: None,
        answers_elsewhere: false,
        peer_answers_elsewhere: false,
    };
    w.etcd.contacts = Reading::Known(targets(w).into_iter().map(|(name, it)| (name, contact(it))).collect());
}
