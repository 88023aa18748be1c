//! This unit's machine: what is installed, where its data is, what is unfinished.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{ClusterId, ClusterState, Identity, MemberId};
use etcd_charm_ports::host::{Installed, Release};
use etcd_charm_ports::paths::{self, DATA};
use proptest::prelude::*;
use proptest::sample::select;

use super::choices::{Disk, Exchange, File, Listed, Machine, Papers, Reply, Scene, Setup, Volume};
use super::cluster::{ANOTHER, listed};
use super::volume::volume;
use crate::decide::server::service;
use crate::options::Options;
use crate::relations::recovery_mark::RecoveryMark;
use crate::rig::worlds::{CLUSTER, set_lifetime};
use crate::state::installation::Installation;
use crate::state::recovery::{self, Recovery};
use crate::state::restore::Journal;
use crate::state::upgrade::{PendingUpgrade, RefusedUpgrade};
use crate::world::lifetimes::Role;
use crate::world::{
    ConfigFile, Data, Host, Leftover, LeftoverKind, OwnServer, Owner, Reading, RestartDue, Service,
    TrackedChannel, World,
};

impl Disk {
    pub(super) fn data(self) -> Data {
        match self {
            Disk::Whole => Data::Present,
            Disk::Empty => Data::Empty,
            Disk::NoLog => Data::Partial("the log (member/wal)"),
            Disk::NoDatabase => Data::Partial("the database (member/snap/db)"),
        }
    }
}

fn disk() -> impl Strategy<Value = Disk> {
    prop_oneof![
        3 => Just(Disk::Whole), 2 => Just(Disk::Empty), 1 => Just(Disk::NoLog), 1 => Just(Disk::NoDatabase)
    ]
}

fn reply() -> impl Strategy<Value = Reply> {
    prop_oneof![
        5 => Just(Reply::OfCluster), 1 => Just(Reply::OfAnother), 2 => Just(Reply::Unclearly),
        4 => Just(Reply::Nothing)
    ]
}

fn recovering() -> impl Strategy<Value = Exchange> {
    select(&recovery::PHASES[..]).prop_map(Exchange::Recovering)
}

/// What exists beside the data.
fn surroundings() -> impl Strategy<Value = (Exchange, File, Setup, Papers)> {
    let exchange = prop_oneof![
        6 => Just(Exchange::None), 1 => Just(Exchange::Restoring), 1 => Just(Exchange::Restored),
        1 => Just(Exchange::Moving), 1 => recovering()
    ];
    let file = prop_oneof![
        4 => Just(File::Grown), 1 => Just(File::None), 1 => Just(File::First), 1 => Just(File::Old)
    ];
    let others =
        vec![Setup::Store, Setup::Release, Setup::Replaced, Setup::None, Setup::Unknown, Setup::Package];
    let installation = prop_oneof![6 => Just(Setup::File), 1 => select(others)];
    let bad = vec![Papers::None, Papers::Over, Papers::OfAnotherAddress, Papers::Unreadable];
    (exchange, file, installation, prop_oneof![8 => Just(Papers::Good), 1 => select(bad)])
}

pub(super) fn machine() -> impl Strategy<Value = Machine> {
    let server = (listed(), reply(), prop::bool::weighted(0.75), 0..4usize);
    let rare = || prop::bool::weighted(0.05);
    let flags = (prop::bool::weighted(0.15), rare(), rare(), rare());
    (server, disk(), disk(), volume(), surroundings(), flags).prop_map(
        |(server, disk, root, volume, surroundings, flags)| {
            let (listed, reply, has_quorum, service) = server;
            let (exchange, file, installation, papers) = surroundings;
            let (is_restart_due, is_refused, is_foreign, is_inherited) = flags;
            Machine {
                listed,
                reply,
                has_quorum,
                service,
                disk,
                root,
                volume,
                exchange,
                file,
                installation,
                papers,
                is_restart_due,
                is_refused,
                is_foreign,
                is_inherited,
            }
        },
    )
}

impl Machine {
    pub fn calm() -> Machine {
        Machine {
            listed: Listed::Voter,
            reply: Reply::OfCluster,
            has_quorum: true,
            service: 2,
            disk: Disk::Whole,
            root: Disk::Empty,
            volume: Volume::None,
            exchange: Exchange::None,
            file: File::Grown,
            installation: Setup::File,
            papers: Papers::Good,
            is_restart_due: false,
            is_refused: false,
            is_foreign: false,
            is_inherited: false,
        }
    }

    pub(super) fn is_restoring(&self) -> bool {
        matches!(self.exchange, Exchange::Restoring | Exchange::Restored)
    }

    /// The cluster whose servers count: during a restore only its journal says so.
    pub(super) fn cluster(&self, w: &World) -> Option<ClusterId> {
        self.journal().map_or(w.peers.cluster.cluster, |journal| journal.cluster())
    }

    fn recovery(&self, w: &World) -> Option<Recovery> {
        let Exchange::Recovering(phase) = self.exchange else { return None };
        let kept = "member.before-recovery-1".into();
        Some(Recovery {
            premises: Default::default(),
            phase,
            kept,
            mark: RecoveryMark { number: 1, unit: w.unit.clone(), replaces: BTreeSet::new() },
        })
    }

    /// What decides who is asked.
    pub(super) fn host(&self, w: &World) -> Host {
        let data = if self.disk == Disk::Empty { Data::Empty } else { Data::Present };
        let mut host = w.host.clone();
        (host.disk.data, host.member.recovery) = (data, self.recovery(w));
        host
    }

    pub(super) fn is_on_storage(&self) -> bool {
        use Volume::{MountedUnreadable, OfAnother, Own, Taken, Unclaimed, Unmounted, Vanished};
        matches!(
            self.volume,
            MountedUnreadable | OfAnother(_) | Own | Taken | Unclaimed | Unmounted | Vanished
        )
    }

    pub(super) fn stand(&self, w: &mut World, scene: &Scene) {
        self.install(w);
        self.hold_papers(w);
        self.place_data(w, scene);
        self.run(w);
        w.host.member.restore = self.journal();
        w.host.member.recovery = self.recovery(w);
        w.host.software.pending_upgrade = (self.exchange == Exchange::Moving).then(|| {
            PendingUpgrade::new(
                &Installation::Channel("3.5/stable".parse().unwrap()),
                Installed { revision: "230".into(), version: "3.4.23".into() },
                None,
            )
        });
        w.host.server.restart_due = self.is_restart_due.then(RestartDue::default);
        w.host.software.upgrade_refused =
            self.is_refused.then(|| RefusedUpgrade::parse("3.5/stable\nit did not serve\n"));
        w.host.server.config = self.file(w).map(ConfigFile::new);
        if self.is_inherited {
            let left = |kind| Leftover { kind, path: "/etc/left".into(), rest: None };
            w.host.inherited.leftovers = [LeftoverKind::Kicker, LeftoverKind::Mount].map(left).into();
            w.host.inherited.starters = vec!["watchdog.service".into()];
        }
        if let Some(owner) = &mut w.host.disk.owner {
            owner.cluster = Some(CLUSTER);
        }
        if self.is_foreign {
            let owner = Owner { unit: "etcd/8".into(), model: "another".into(), ..Owner::default() };
            w.host.disk.owner = Some(owner);
            w.host.member.identity = Some(Identity { member: MemberId(108), cluster: ANOTHER });
        }
    }

    fn install(&self, w: &mut World) {
        let snap = |revision: &str| Some(Installed { revision: revision.into(), version: "3.4.23".into() });
        w.host.software.snap = match self.installation {
            Setup::File | Setup::Package => Reading::Known(snap("x1")),
            Setup::Store | Setup::Replaced => Reading::Known(snap("230")),
            Setup::Release | Setup::None => Reading::Known(None),
            Setup::Unknown => Reading::Unknown("the snap is not mounted".into()),
        };
        w.host.software.package = self.installation == Setup::Package;
        if matches!(self.installation, Setup::Release | Setup::Replaced) {
            let release = Release::new("3.4.23", "abcdef0123456789abcdef0123456789abcdef01");
            w.host.software.releases.ready = vec![release.clone()];
            w.host.software.releases.upstream = vec![release.clone()];
            w.host.software.releases.current = Some(release);
        }
        if self.installation == Setup::Store {
            w.host.software.tracked_channel = TrackedChannel::Unknown("snapd does not answer".into());
        }
    }

    fn hold_papers(&self, w: &mut World) {
        let Some(certificates) = &mut w.host.tls.certificates else { return };
        match self.papers {
            Papers::Good => {}
            Papers::None => w.host.tls.credentials = None,
            Papers::Over => set_lifetime(w, Role::Server, -86_400..-1),
            Papers::OfAnotherAddress => {
                certificates.addresses = ["10.9.9.9".parse().expect("an address")].into()
            }
            Papers::Unreadable => w.host.tls.certificates = None,
        }
        if self.papers == Papers::None {
            w.host.tls.certificates = None;
        }
    }

    /// A server that answers has data.
    pub(super) fn disk_under(&self, own_server: &OwnServer) -> Disk {
        if matches!(own_server, OwnServer::Answering(_)) && self.disk == Disk::Empty {
            Disk::Whole
        } else {
            self.disk
        }
    }

    /// A server that answers, or is silent, is running. One without data may be running too, although it
    /// counts as down.
    fn run(&self, w: &mut World) {
        let services =
            [Service::Missing, Service::Stopped, Service::Running, Service::Failing("panic: words".into())];
        match w.etcd.own_server {
            OwnServer::Answering(_) | OwnServer::Silent(_) => w.host.server.service = Service::Running,
            OwnServer::Down => w.host.server.service = services[self.service].clone(),
        }
        if matches!(w.etcd.own_server, OwnServer::Down)
            && w.host.server.service == Service::Running
            && w.host.disk.data != Data::Empty
        {
            w.host.server.service = Service::Stopped;
        }
        // A server of this unit never runs on missing data, or on another unit's.
        let has_gone = self.installation == Setup::None
            || matches!(
                self.volume,
                Volume::Taken
                    | Volume::Unmounted
                    | Volume::Vanished
                    | Volume::MountedUnreadable
                    | Volume::OfAnother(_)
            );
        if has_gone && w.host.server.service == Service::Running {
            w.host.server.service =
                if self.installation == Setup::None { Service::Missing } else { Service::Stopped };
            w.etcd.own_server = OwnServer::Down;
        }
    }

    fn journal(&self) -> Option<Journal> {
        let phase = match self.exchange {
            Exchange::Restoring => "swapping",
            Exchange::Restored => "restored",
            _ => return None,
        };
        let restored = (phase == "restored").then(|| ANOTHER.to_string());
        let file = serde_json::json!({
            "phase": phase, "kept": "member.before-restore-1", "old_cluster": CLUSTER.to_string(), "token": "t", "restored": restored,
        });
        serde_json::from_value(file).ok()
    }

    fn file(&self, w: &World) -> Option<String> {
        let mut w = w.clone();
        // It was written while the unit had an address.
        let address = w.addresses.all.first().cloned();
        w.juju.addresses.peer = w.juju.addresses.peer.or(address.clone());
        w.juju.addresses.client = w.juju.addresses.client.or(address);
        if self.file == File::Old || w.options.is_err() {
            w.options = Options::parse(&serde_json::Map::new());
        }
        let (mut settings, version) =
            service::settings_in(&w, if self.is_on_storage() { paths::STORAGE_DATA } else { DATA })?;
        match self.file {
            File::None if w.host.server.service != Service::Running => return None,
            File::None => {}
            File::Grown => {}
            File::Old => settings.heartbeat_interval_ms = 99,
            File::First => settings.initial_cluster_state = ClusterState::New,
        }
        Some(settings.render(&version))
    }
}
