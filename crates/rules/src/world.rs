//! The [`World`]: everything that this run has observed, as plain, checked data.
//!
//! Unreadable is not absent, and absent is not empty: anything that could not be read is a
//! [`Reading::Unknown`] with its cause, and no rule may treat it as "there is none".

mod attempts;
pub mod backups;
pub mod built_in;
pub mod by_hand;
pub mod ca_renewal;
mod certificates;
pub mod changes;
pub mod ciphers;
mod clients;
pub mod clock;
mod compaction;
pub mod comparison;
mod config_file;
pub mod consistency;
pub mod contact;
mod credentials;
mod data;
mod etcd;
mod heard;
pub mod history;
mod hold;
mod host;
mod inherited;
mod kept;
pub mod key_file;
pub mod lifetimes;
pub mod limits;
pub mod links;
mod members;
pub mod naming;
pub mod orphans;
mod owner;
mod pauses;
pub(crate) mod peer_move;
mod planned_stop;
mod port_trust;
pub mod quorum;
pub mod quota;
pub mod quota_restart;
mod reading;
pub mod recoveries;
pub mod renewal;
pub mod reserve;
pub mod restart_safety;
pub mod retention;
pub mod room;
mod secret;
mod server_ca;
mod service;
pub mod shared_client;
mod snapd;
mod source;
mod storage;
mod tracked_channel;
pub mod trial;
mod unread;
pub mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

pub use attempts::Attempts;
pub use certificates::InstalledCertificates;
pub use config_file::{ConfigFile, RestartDue};
pub use credentials::Credentials;
pub use data::{Data, DataPlace, Deleted, Place, SetAside, V2Store};
pub use etcd::{Etcd, FullDatabase, Health, Membership, OwnServer};
use etcd_charm_ports::etcd::{Channel, ClusterId, Member, MemberStatus, Minor, Version};
use etcd_charm_ports::juju::{Databag, JujuVersion, Proxies, RelationId, UnitName};
use etcd_charm_ports::tls;
pub use heard::Heard;
pub use host::{Checks, Daemons, Disk, Host, MonitorService, OwnMember, Releases, Server, Software, Tls};
pub use inherited::{Inherited, Leftover, LeftoverKind};
pub use kept::{Kept, KeptCopy};
pub use port_trust::{CaDraft, Identity, PortTrust, PortTrustChange, PortTrustRecord};
pub use reading::Reading;
pub use room::Room;
pub use secret::{SecretContent, SecretError};
pub use server_ca::{ServerCa, ServerCaBags, ServerCaFacts, ServerCaReply};
pub use service::{Lifetime, Service};
pub use snapd::{SnapdSays, Unready};
pub use source::Source;
pub use storage::{Attached, AttachedDevice, Inside, Mounted, Owner, Volume};
pub use tracked_channel::{TrackedChannel, is_followed};
pub use unread::Unread;

use crate::event::Event;
use crate::options::{OptionError, Options};
use crate::relations::Endpoint;
use crate::relations::access::{AccessList, Grant, Holder};
use crate::relations::authority::{REQUEST, ServerCaRecord};
use crate::relations::ca_trust::UnitTrust;
use crate::relations::cluster::{ClusterRecord, UnitRecord};
use crate::relations::port_trust::UnitPortTrust;
use crate::relations::rollout::Rollout;

/// Everything observed in this run.
#[derive(Debug, Clone, derive_more::Deref)]
pub struct World {
    /// What Juju has said. Nearly every rule reads it, so `world.peers` is short for `world.juju.peers`.
    #[deref]
    pub juju: JujuFacts,
    /// The certificate authority.
    pub server_ca: ServerCa,
    /// The attached instance of storage `data`.
    pub storage: Option<Attached>,
    /// This machine.
    pub host: Host,
    /// etcd, here and elsewhere.
    pub etcd: Etcd,
    /// What this run has already tried.
    pub attempts: Attempts,
    /// Unix time in seconds.
    pub now_s: u64,
    /// How long this machine has been up, in seconds.
    pub machine_up_s: u64,
    /// When this machine or container booted (Unix time, in seconds), if that can be read.
    pub booted_s: Option<u64>,
}

/// What Juju says at the start of a run. No step changes it.
#[derive(Debug, Clone)]
pub struct JujuFacts {
    /// What Juju asked for.
    pub event: Event,
    /// This unit.
    pub unit: UnitName,
    /// The agent's version.
    pub version: JujuVersion,
    /// Whether this unit is the leader.
    pub leadership: Leadership,
    /// The operator's options, or everything that is wrong with them.
    pub options: Result<Options, Vec<OptionError>>,
    /// The model's proxies.
    pub proxies: Proxies,
    /// Where this unit is reached.
    pub addresses: Addresses,
    /// The other units, and the application's own data.
    pub peers: Peers,
    /// The related applications, except the certificate authority, which is in [`World::server_ca`].
    pub related: Vec<Related>,
    /// The relations that cannot be read; they appear nowhere else.
    pub unread: Vec<Unread>,
    /// The Juju secrets that options and relations name, by id.
    pub secrets: BTreeMap<String, SecretContent>,
    /// UUID of the model; empty if Juju does not say.
    pub model: String,
    /// Its name, likewise.
    pub model_name: String,
    /// The availability zone of this unit's machine, if its cloud has any.
    pub zone: Option<String>,
}

/// Juju leadership. It never means that this unit may start a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leadership {
    /// Leader for at least the next 30 s.
    Leader,
    /// Not the leader.
    Follower,
}

/// This unit's addresses, from the bindings of `cluster` and `db`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Addresses {
    /// The address at which other members reach this one; `None` while Juju knows none.
    pub peer: Option<String>,
    /// The address at which clients reach it.
    pub client: Option<String>,
    /// Where to listen for members when not on all interfaces.
    pub peer_bind: Option<String>,
    /// Where to listen for clients when not on all interfaces.
    pub client_bind: Option<String>,
    /// Every address at which this unit may be reached or from which it may connect.
    pub all: BTreeSet<String>,
    /// The published peer address, if the machine still has it although Juju no longer lists it, as after `juju bind`.
    pub unlisted_peer: Option<String>,
    /// Those of the member's addresses that are on an interface, except loopback and link-local ones.
    pub on_interface: BTreeSet<IpAddr>,
    /// The machine's own name.
    pub hostname: String,
}

/// The peer relation.
#[derive(Debug, Clone, Default)]
pub struct Peers {
    /// `None` before the first relation hook: Juju shows no relation during `install`.
    pub relation: Option<RelationId>,
    /// This unit's own databag.
    pub own: Databag,
    /// The application's databag, with its sealed values opened.
    pub application: Databag,
    /// The keys there whose values have a private key and are not sealed.
    pub exposed: BTreeSet<String>,
    /// Leader settings (empty on Juju 4).
    pub settings: Databag,
    /// The application's record, read from the two above.
    pub cluster: ClusterRecord,
    /// The internal CA.
    pub server_ca_record: ServerCaRecord,
    /// Who has access, as last recorded.
    pub access: AccessList,
    /// The other units that have joined the relation.
    pub units: BTreeMap<UnitName, Peer>,
    /// Units that are being removed and that Juju no longer lists, although they may still be members.
    pub departing: BTreeMap<UnitName, Peer>,
    /// Every unit of the application that Juju knows, including this one; `None` if Juju gave no usable
    /// answer.
    pub expected: Option<BTreeSet<UnitName>>,
    /// Those of them that are being removed.
    pub leaving: BTreeSet<UnitName>,
}

/// Another unit, as seen in the peer relation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peer {
    /// What it publishes about itself.
    pub record: UnitRecord,
    /// Its address according to Juju.
    pub ingress: Option<String>,
    /// Its certificate request for the internal CA, PEM.
    pub request: Option<String>,
    /// Which certificate authorities it trusts and needs.
    pub trust: UnitTrust,
    /// What its two ports trust and need.
    pub port_trust: UnitPortTrust,
    /// Why its databag cannot be read; nothing is known about it then.
    pub unread: Option<String>,
}

impl Peer {
    /// From the unit's databag.
    pub fn read(bag: &Databag) -> Peer {
        let ingress = bag.get("ingress-address").or_else(|| bag.get("private-address"));
        Peer {
            record: UnitRecord::read(bag),
            ingress: ingress.filter(|address| !address.is_empty()).cloned(),
            trust: UnitTrust::read(bag),
            port_trust: UnitPortTrust::read(bag),
            request: bag.get(REQUEST).filter(|request| !request.is_empty()).cloned(),
            unread: None,
        }
    }

    /// Whether it is a member, as far as its databag can be read.
    pub fn may_be_member(&self) -> bool {
        self.record.member.is_some() || self.unread.is_some()
    }
}

/// A related application, as far as the description of its endpoint has it read.
#[derive(Debug, Clone)]
pub struct Related {
    /// Its endpoint in this charm.
    pub endpoint: Endpoint,
    /// The relation.
    pub relation: RelationId,
    /// Its name; empty if Juju does not say.
    pub application: String,
    /// Where it reaches this unit, if Juju knows an address. Across models it differs from the binding's.
    pub ingress: Reading<Option<String>>,
    /// What this unit's databag on it currently contains.
    pub published: Databag,
    /// This application's current databag on it, if that is used. Only the leader may read it.
    pub shared: Option<Databag>,
    /// What its units publish.
    pub said: Vec<Databag>,
    /// What it publishes as a whole.
    pub said_by_application: Reading<Databag>,
}

impl Peers {
    /// The cluster that the application has agreed on. During a restore the databags still name the old one, so
    /// only the journal counts, even if it does not know the new one yet.
    pub fn agreed_cluster(&self, host: &Host) -> Option<ClusterId> {
        match &host.member.restore {
            Some(journal) => journal.cluster(),
            None => self.cluster.cluster.or_else(|| UnitRecord::read(&self.own).cluster),
        }
    }

    /// The upgrade that the operator has requested within the channel that the snap already follows.
    pub fn rollout(&self, host: &Host, channel: &Channel) -> Option<&Rollout> {
        let snap = host.installed_snap()?;
        self.cluster.rollout.as_ref().filter(|rollout| rollout.concerns(channel, snap))
    }

    /// Whether this unit exists, as far as Juju says.
    pub fn may_exist(&self, unit: &UnitName) -> bool {
        self.expected.as_ref().is_none_or(|all| all.contains(unit))
    }

    /// The other units, without those that are gone: Juju 4 keeps listing them in the relation.
    pub fn existing(&self) -> impl Iterator<Item = (&UnitName, &Peer)> {
        self.units.iter().filter(|(unit, _)| self.may_exist(unit))
    }

    /// Every other unit whose databag may describe a member, including those that Juju no longer lists.
    pub fn visible(&self) -> impl Iterator<Item = (&UnitName, &Peer)> {
        self.units.iter().chain(&self.departing)
    }

    /// The same, without their names.
    pub fn all(&self) -> impl Iterator<Item = &Peer> {
        self.visible().map(|(_, peer)| peer)
    }

    /// Other units have published members, and all of those units are being removed. Their successors may be
    /// members by now: Juju shows what a unit has published only in a hook about that unit.
    pub fn knows_only_leavers(&self) -> bool {
        let mut members = self.visible().filter(|(_, peer)| peer.record.was_member()).peekable();
        members.peek().is_some() && members.all(|(unit, _)| self.leaving.contains(unit))
    }
}

impl World {
    /// Whether Juju has yet to show this unit its relations, which it does only after `install`. A departing unit may
    /// have none either.
    pub fn is_new_unit(&self) -> bool {
        self.peers.relation.is_none() && matches!(self.event, Event::Look(_) | Event::Action(_))
    }

    /// Whether the next check must try again what this run could not finish, although no status may show it.
    pub fn has_work_to_retry(&self) -> bool {
        !self.attempts.failed.is_empty() || self.is_peer_moving()
    }

    /// Whether this unit is the leader.
    pub fn leads(&self) -> bool {
        self.leadership == Leadership::Leader
    }

    /// Whether this unit writes the application's data in the peer relation.
    pub fn writes_for_application(&self) -> bool {
        self.leads() && self.peers.relation.is_some() && !self.event.is_leaving()
    }

    /// Whether any related application connects to etcd. A relation that cannot be read may have them.
    pub fn has_clients(&self) -> bool {
        let unread = self.unread.iter().filter_map(Unread::endpoint);
        let mut all = self.related.iter().map(|one| one.endpoint).chain(unread);
        all.any(|endpoint| endpoint.takes_credentials() || endpoint == Endpoint::EtcdClient)
    }

    /// Whether a named client has a certificate that has not expired.
    pub fn has_named_clients(&self) -> bool {
        let named = self.peers.access.grants.values().filter(|grant| grant.holder == Holder::Person);
        named.filter_map(Grant::leaf).any(|leaf| leaf.is_valid(tls::seconds(self.now_s)))
    }

    /// Whether a rotation that `rotate-ca` has requested is in progress.
    pub fn is_rotating(&self) -> bool {
        !self.peers.access.retired.is_empty()
    }

    /// Whether a relation on which this unit hands out credentials cannot be read.
    pub(crate) fn has_unread_credentials(&self) -> bool {
        self.unread.iter().filter_map(Unread::endpoint).any(Endpoint::takes_credentials)
    }

    /// Why some relations of this endpoint cannot be read.
    pub fn why_unread(&self, endpoint: &str) -> Option<&Unread> {
        self.unread.iter().find(|one| one.relation.endpoint() == endpoint)
    }

    /// This unit's member name, `etcd0`.
    pub fn member_name(&self) -> String {
        self.unit.member_name()
    }

    /// How records name the storage with this id. Another model's storage may have the same id, and
    /// this machine may have belonged to it.
    pub fn storage_mark(&self, id: &str) -> String {
        format!("{id} {}", self.model)
    }

    /// What this unit has published about itself.
    pub fn own_record(&self) -> UnitRecord {
        UnitRecord::read(&self.peers.own)
    }

    /// The cluster whose answers count, if one is known: during a restore the restored one, or the one to
    /// which this unit's server belongs.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.peers.agreed_cluster(&self.host).or(self.own_status().map(|status| status.cluster))
    }

    /// The status of this unit's own server, if it answers.
    pub fn own_status(&self) -> Option<&MemberStatus> {
        self.etcd.own_server.status()
    }

    /// The same, once it votes.
    pub fn own_voter(&self) -> Option<&MemberStatus> {
        self.own_status().filter(|status| !status.learner)
    }

    /// The version of the installed etcd.
    pub fn installed_version(&self) -> Option<Version> {
        self.host.installed_version()
    }

    /// Its minor version.
    pub fn installed_minor(&self) -> Option<Minor> {
        self.installed_version().map(|version| version.minor_version())
    }

    /// The confirmed members, if a quorum answered.
    pub fn members(&self) -> Option<&[Member]> {
        match &self.etcd.membership {
            Membership::Confirmed(members) => Some(members),
            Membership::NobodyToAsk | Membership::Unconfirmed { .. } => None,
        }
    }

    /// The members that a server remembers, confirmed or not: possibly outdated.
    pub fn last_known(&self) -> &[Member] {
        self.etcd.membership.last_known()
    }

    /// Whether there is any sign that this application has ever started a cluster. A unit whose databag
    /// cannot be read may be a member.
    pub fn was_started(&self) -> bool {
        self.peers.cluster.cluster.is_some()
            || self.peers.cluster.inherited
            || self.own_record().was_member()
            || self.peers.all().any(|peer| peer.record.was_member())
            || self.peers.units.values().any(|peer| peer.unread.is_some())
    }
}
