//! What was observed on this machine.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{Identity, LogEnd, MemberId, OldRecords, OnDisk, Roster, Version};
use etcd_charm_ports::host::{DaemonState, EtcdctlWrapper, InactiveRevision, Installed, Release};
use etcd_charm_ports::tls::Certificate;

use super::backups::BackupService;
use super::key_file::KeyFile;
use super::{
    ConfigFile, Credentials, Data, DataPlace, Deleted, Inherited, InstalledCertificates, Kept, Lifetime,
    Owner, Place, PortTrust, Reading, RestartDue, Room, Service, SnapdSays, Source, TrackedChannel, Unready,
    Volume,
};
use crate::relations::authority::{Draft, OwnRequest};
use crate::relations::certificates::Pair;
use crate::relations::port_trust::{Anchor, Trust};
use crate::state::config_change::ConfigChange;
use crate::state::defragmentation::DefragmentationRecord;
use crate::state::healed::Healed;
use crate::state::no_space::NoSpaceRecord;
use crate::state::recovery::Recovery;
use crate::state::restore::Journal;
use crate::state::snapd_options::SnapdRecord;
use crate::state::store_check::StoreCheck;
use crate::state::upgrade::{PendingUpgrade, RefusedUpgrade};

/// This machine, by topic.
#[derive(Debug, Clone)]
#[allow(missing_docs, reason = "each topic's type says what it is")]
pub struct Host {
    pub software: Software,
    pub server: Server,
    pub tls: Tls,
    pub disk: Disk,
    pub member: OwnMember,
    pub daemons: Daemons,
    /// What the Python charm has left, and what else starts etcd.
    pub inherited: Inherited,
    /// The monitoring agent's files.
    pub checks: Checks,
}

/// Which etcd is installed, where it comes from, and changes of that.
#[derive(Debug, Clone)]
pub struct Software {
    /// The etcd snap.
    pub snap: Reading<Option<Installed>>,
    /// The snap's other revisions, except any in whose directory etcd is configured to keep its data.
    pub inactive_revisions: Reading<Vec<InactiveRevision>>,
    /// Why the snap cannot be used right now although it is installed.
    pub unready: Option<Unready>,
    /// Where to install etcd from if it is missing.
    pub source: Option<Source>,
    /// Debian's package of etcd is installed too.
    pub package: bool,
    /// Whether `nft` is installed, which keeps clients away during a defragmentation.
    pub has_nftables: bool,
    /// The script that puts `etcdctl` on the search path.
    pub etcdctl: EtcdctlWrapper,
    /// Upstream releases, which can run instead of the snap.
    pub releases: Releases,
    /// What this charm has set in snapd.
    pub snapd: SnapdRecord,
    /// What snapd itself reports about its settings.
    pub snapd_says: SnapdSays,
    /// The channel that the snap follows.
    pub tracked_channel: TrackedChannel,
    /// An unfinished switch to another etcd.
    pub pending_upgrade: Option<PendingUpgrade>,
    /// What the snap store had at the last daily check.
    pub store_check: Option<StoreCheck>,
    /// A channel, release or attached snap that was tried and rolled back.
    pub upgrade_refused: Option<RefusedUpgrade>,
}

/// etcd's service and its configuration.
#[derive(Debug, Clone)]
pub struct Server {
    /// etcd's service.
    pub service: Service,
    /// The service's history since it was last started explicitly.
    pub lifetime: Lifetime,
    /// The restart rules of the service, if installed.
    pub drop_in: Option<String>,
    /// etcd's configuration file.
    pub config: Option<ConfigFile>,
    /// Set while a restart is due.
    pub restart_due: Option<RestartDue>,
    /// A change of that file that the server has not accepted yet.
    pub change: Option<ConfigChange>,
    /// The record of such a change exists but cannot be parsed, so there is no configuration to roll back to.
    pub is_change_damaged: bool,
    /// The usual ports for metrics that other programs had when etcd was set up here.
    pub taken_ports: BTreeSet<u16>,
    /// What a failing server has found damaged in its data.
    pub damage: Option<&'static str>,
    /// A server that keeps exiting says that its cluster has removed it.
    pub is_removed: bool,
    /// A run of this unit has taken the cluster's restart lock, and has not released it yet.
    pub holds_restart_lock: bool,
    /// An operator has stopped it until further notice.
    pub is_paused: bool,
    /// Juju's id of this machine, if an upgrade of Ubuntu has paused the server.
    pub upgraded_machine: Option<String>,
}

/// This unit's certificates and keys, and whom it trusts.
#[derive(Debug, Clone)]
pub struct Tls {
    /// What the server CA has issued for this unit, if all five parts exist.
    pub credentials: Option<Credentials>,
    /// Facts about these certificates.
    pub certificates: Option<InstalledCertificates>,
    /// Who gets in at etcd's ports, and with what this unit gets in.
    pub port_trust: PortTrust,
    /// This unit's own key and request, for an authority that signs those.
    pub request: Option<OwnRequest>,
    /// An authority created here that Juju has not stored yet.
    pub draft: Option<Draft>,
    /// The CA that this charm has put into the host's trust store.
    pub trusted: Option<String>,
    /// The environment file for root shells.
    pub shell_profile: Option<String>,
}

/// Where etcd's data is, and whose it is.
#[derive(Debug, Clone)]
pub struct Disk {
    /// Where etcd has its data, or will have it.
    pub place: Place,
    /// Where the running server has its files open, if that can be seen.
    pub runs_in: Option<Place>,
    /// What has been deleted under the running server.
    pub deleted: Option<Deleted>,
    /// The state of the member's data in `place`.
    pub data: Data,
    /// The state of the member's data on the machine's own disk, wherever the data directory is.
    pub root_data: Data,
    /// The data in the usual directory is newer than the data in the place named by etcd's configuration.
    pub usual_is_newer: bool,
    /// Storage for the data.
    pub volume: Volume,
    /// Copies of data that were set aside.
    pub kept: Kept,
    /// The room on its disks.
    pub room: Room,
    /// Whose etcd this machine runs, according to the record on its own disk.
    pub owner: Option<Owner>,
}

/// What the data and the charm's records say about this unit's member.
#[derive(Debug, Clone)]
pub struct OwnMember {
    /// Whose data this is, according to its log.
    pub identity: Option<Identity>,
    /// The members that its database has heard of.
    pub roster: Reading<Roster>,
    /// Where the log ends; read only while no quorum answers.
    pub log_end: Reading<LogEnd>,
    /// The log certainly has no entry; read only until the cluster has started.
    pub is_log_blank: bool,
    /// What the v2 store has left in the log; read only before an upgrade to an etcd without it.
    pub old_records: Reading<OldRecords>,
    /// The last time that this unit's member was replaced because its data was damaged.
    pub healed: Option<Healed>,
    /// What this unit's hooks have done about a NOSPACE alarm.
    pub no_space: NoSpaceRecord,
    /// The last attempt to defragment this unit's member.
    pub defragmentation: DefragmentationRecord,
    /// What this unit remembers of etcd's startup check.
    pub startup_check: Option<super::consistency::StartupCheck>,
    /// This unit's member, once it was removed while the unit was leaving.
    pub dispensable: Option<MemberId>,
    /// An unfinished restore.
    pub restore: Option<Journal>,
    /// A quorum that is being rebuilt from this unit's member.
    pub recovery: Option<Recovery>,
}

/// The charm's own services.
#[derive(Debug, Clone)]
pub struct Daemons {
    /// The backup service, if any of it is there.
    pub backups: Option<BackupService>,
    /// The built-in backup store, whether it is in use or not.
    pub built_in: super::built_in::BuiltInStore,
    /// The file that `backup_identity` names, or else the one from which the service has its keys.
    pub key_file: Option<KeyFile>,
    /// Since when log that no store has taken has been waiting for the next one (Unix time, in seconds).
    pub waiting_log_s: Option<u64>,
    /// When backups last stopped because their store was removed (Unix time, in seconds).
    pub backups_stopped_s: Option<u64>,
    /// The service for the charm's metrics and etcd's log, if any of it is there.
    pub monitor: Option<MonitorService>,
    /// The service that wakes this unit between hooks, if any of it is there.
    pub waker: Option<etcd_charm_ports::host::DaemonState>,
}

impl Host {
    /// The text for the peer port and the client port with this trust.
    pub fn trust_files(&self, trust: &Trust, signed: &Credentials) -> [String; 2] {
        let (mut peers, mut clients) = (String::new(), String::new());
        let server_ca = format!("{}\n", signed.ca.trim_end());
        for anchor in trust {
            match anchor {
                Anchor::ServerCaForMembers => peers += &server_ca,
                Anchor::ServerCaForClients => clients += &server_ca,
                Anchor::Single(certificate) => clients += certificate,
                Anchor::Own { members: both, clients: one, .. } => {
                    peers += both;
                    clients.extend([both.as_str(), one]);
                }
            }
        }
        // The JSON gateway of 3.4 connects with the server's certificate.
        let server =
            Certificate::leaf(&signed.server_certificate).map(|leaf| leaf.to_pem()).unwrap_or_default();
        let is_old = self.installed_version().is_some_and(|version| !version.has_gateway_certificate());
        if !trust.contains(&Anchor::ServerCaForClients) && is_old {
            clients += &server;
        }
        [peers, clients]
    }

    /// Whether the files are what their record says.
    pub fn has_whole_port_trust(&self) -> bool {
        let (port_trust, Some(signed)) = (&self.tls.port_trust, &self.tls.credentials) else { return true };
        let has_files = || port_trust.files == self.trust_files(&port_trust.record.trust, signed);
        !port_trust.files_are_used()
            || (port_trust.has_its_list()
                && port_trust.member.is_some()
                && port_trust.client.is_some()
                && has_files())
    }

    /// The etcd snap, if it is known to be installed.
    pub fn installed_snap(&self) -> Option<&Installed> {
        self.software.snap.known()?.as_ref()
    }

    /// The version of the installed etcd, whatever its source.
    pub fn installed_version(&self) -> Option<Version> {
        let version = match &self.software.releases.current {
            Some(release) => &release.version,
            None => &self.installed_snap()?.version,
        };
        version.parse().ok()
    }

    /// systemd's name for etcd's service.
    pub fn service_name(&self) -> &'static str {
        if self.software.releases.current.is_some() { "etcd-release" } else { "snap.etcd.etcd" }
    }

    /// A change of this unit's data or its etcd that a run has left half done, and that any hook continues.
    pub fn half_done(&self) -> Option<&'static str> {
        let all = [
            (self.member.recovery.is_some(), "a recovery"),
            (self.member.restore.is_some(), "a restore"),
            (self.software.pending_upgrade.is_some(), "an upgrade of etcd"),
        ];
        all.into_iter().find_map(|(is_there, what)| is_there.then_some(what))
    }

    /// Why an action that changes this unit's data or its etcd has to wait.
    pub fn why_half_done(&self) -> Option<String> {
        self.half_done().map(|what| {
            format!(
                "{what} has not finished on this unit: see its status, and run this action again afterwards"
            )
        })
    }

    /// Why nothing may stop this unit's server.
    pub fn why_not_stop(&self) -> Option<String> {
        let what = self.disk.deleted?;
        Some(format!("{what} was deleted, so etcd would not start again: see this unit's status"))
    }

    /// There is certainly no data here, and no unfinished operation has set any aside.
    pub fn has_no_data(&self) -> bool {
        let is_certain = match &self.disk.volume.mounted {
            Some(mounted) if self.disk.place.directory() == DataPlace::Storage => {
                mounted.inside.known().is_some_and(|inside| inside.data == Data::Empty)
            }
            _ => self.disk.place.is_in_snap(),
        };
        // While snapd refreshes the snap, at whoever's request, nothing is where it belongs.
        let is_installed =
            self.software.releases.current.is_some() || matches!(self.software.snap, Reading::Known(_));
        self.disk.data == Data::Empty && is_certain && is_installed && self.half_done().is_none()
    }

    /// The names and addresses in the server's certificate.
    pub fn server_names(&self) -> BTreeSet<String> {
        let server = self.tls.credentials.as_ref().and_then(|own| Certificate::leaf(&own.server_certificate));
        server.map(|server| server.names()).unwrap_or_default()
    }

    /// What this charm's own client needs to reach etcd.
    pub fn client_credentials(&self) -> Option<etcd_charm_ports::etcd::Credentials> {
        let Pair { certificate, key } = self.client_pair()?;
        let ca_pem = self.tls.credentials.as_ref()?.ca.clone().into();
        Some(etcd_charm_ports::etcd::Credentials {
            ca_pem,
            cert_pem: certificate.into(),
            key_pem: key.into(),
        })
    }

    fn client_pair(&self) -> Option<Pair> {
        self.tls.port_trust.client.clone().or_else(|| self.shared_pair().cloned())
    }

    /// The server CA's shared client pair, if this unit has it.
    pub fn shared_pair(&self) -> Option<&Pair> {
        self.tls.credentials.as_ref()?.shared.as_ref()
    }

    /// The name by which etcd's users and roles know this charm, if its certificate has one.
    pub fn user(&self) -> Option<String> {
        Certificate::leaf(&self.client_pair()?.certificate)?.common_name
    }

    /// This machine once its server has started with this configuration.
    pub fn started_with(&self, config: &str) -> Host {
        let server =
            Server { config: Some(ConfigFile::new(config)), restart_due: None, ..self.server.clone() };
        Host { server, ..self.clone() }
    }

    /// The content of etcd's configuration file, if there is one.
    pub fn config_text(&self) -> Option<&str> {
        self.server.config.as_ref().map(ConfigFile::text)
    }

    /// What that file says, if it exists and can be parsed. `None` does not mean that etcd has never run here:
    /// `config` says that.
    pub fn valid_config(&self) -> Option<&OnDisk> {
        self.server.config.as_ref()?.parsed().ok()
    }

    /// What that file says, unless it was emptied or cut short before it says where etcd listens.
    pub fn whole_config(&self) -> Option<&OnDisk> {
        self.valid_config().filter(|file| !file.listen_client_urls.is_empty())
    }

    /// The setting that no longer says where the data is, if no running server shows that either. `place` is
    /// then a guess, and may hold an old copy. The charm has written the file by the time it records a cluster.
    pub fn lost_setting(&self) -> Option<&'static str> {
        self.disk.owner.as_ref()?.cluster.filter(|_| self.disk.runs_in.is_none())?;
        match &self.server.config {
            Some(file) => file.lost_setting(),
            // Removing the snap deletes the file together with what is in the usual place.
            None => (self.disk.root_data != Data::Empty).then_some("data-dir"),
        }
    }
}

/// Upstream releases of etcd on this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Releases {
    /// The one that runs.
    pub current: Option<Release>,
    /// All that are ready to run.
    pub ready: Vec<Release>,
    /// Those of them whose checksum upstream has published.
    pub upstream: Vec<Release>,
    /// The fingerprints of the options whose tarball has matched its checksum. Earlier releases recorded none.
    pub verified_sources: BTreeSet<String>,
    /// The unit file of their service.
    pub unit: Option<String>,
}

/// Files for the monitoring agent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checks {
    /// This charm's own files, by path.
    pub files: BTreeMap<String, String>,
    /// The agent reads commands on this machine.
    pub takes_commands: bool,
    /// The agent collects services on this machine.
    pub takes_services: bool,
    /// Files have changed and the agent has not read them yet.
    pub restart_due: bool,
}

/// The service for the charm's metrics and etcd's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MonitorService {
    /// Its unit file, which has all its settings.
    pub unit: Option<String>,
    /// Whether it runs.
    pub state: DaemonState,
}
