//! Endpoint `cluster`, peers: what each unit publishes about itself, and what the whole application has
//! agreed on.
//!
//! A unit's record is its own knowledge; only the Juju leader writes the application's record. On Juju before
//! 4 the leader also maintains the Python charm's keys in the leader settings, so that units of both charms
//! can run side by side during a refresh.
//!
//! Invariant: a refresh gives an existing cluster neither a backup store nor a compaction (`is_protected_by_default`).

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{ClusterId, LogEnd, MemberId, Minor, Version};
use etcd_charm_ports::juju::{Databag, UnitName};

use super::Changes;
use crate::relations::recipients::Recipients;
use crate::relations::recovery_mark::RecoveryMark;
use crate::relations::refusal::{Refusal, Subject};
use crate::relations::rollout::{AttachedRollout, Rollout};
use crate::world::backups::StorePoint;
use crate::world::comparison::Record;

/// What one unit publishes in its own databag. Everything is missing until the unit is a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitRecord {
    /// `db-ingress-address`: only an address, the Python charm's key for "this unit has joined".
    pub address: Option<String>,
    /// `peer-url`.
    pub peer_url: Option<String>,
    /// `next-peer-url`: its server listens there too, and moves there once the others have reached it.
    pub next_peer_url: Option<String>,
    /// `peer-move`: its member has changed its peer address since it joined.
    pub peer_move: Option<PeerMove>,
    /// `tried-peer-urls`: whether it has reached the others' next or new peer URLs, as JSON.
    pub tried_peer_urls: BTreeMap<String, bool>,
    /// `client-url`.
    pub client_url: Option<String>,
    /// `monitor-port`: where a related Prometheus scrapes it.
    pub monitor_port: Option<u16>,
    /// `member-id`, lower-case hexadecimal.
    pub member: Option<MemberId>,
    /// `cluster-id`, lower-case hexadecimal.
    pub cluster: Option<ClusterId>,
    /// `etcd-version` of the running server.
    pub version: Option<Version>,
    /// `quota-backend-bytes` of the running server; 0: etcd's default.
    pub quota: Option<i64>,
    /// `lacks-defrag-space`: its disk has no space for the copy that a defragmentation writes, only for this many bytes.
    pub defrag_limit_bytes: Option<u64>,
    /// `defragmented-full`: when a hook last tried to defragment its member during a NOSPACE alarm, as a Unix time.
    pub defragmented_full_s: Option<u64>,
    /// `set-by-hand`: the settings that it has kept from the Python charm's file, as JSON.
    pub set_by_hand: Option<String>,
    /// `v2-store`: whether it serves the old store.
    pub serves_v2: bool,
    /// `prepared-for`: the etcd version that could start on its data, if records of the old store had
    /// prevented that.
    pub prepared_for: Option<Minor>,
    /// `recovery`: the recovery of the quorum to which its member belongs, if there was one.
    pub mark: Option<RecoveryMark>,
    /// `raft-log`: term and index of the last entry in its log, while it has no quorum.
    pub log: Option<LogEnd>,
    /// `log-inquiry`: the last inquiry into the logs that it has seen; its `raft-log` and `sees-quorum` are
    /// more recent than that.
    pub inquiry: Option<u64>,
    /// `sees-quorum`: it has a quorum, although another unit has none.
    pub sees_quorum: bool,
    /// `sees-future-ca`: one of the charm's CAs is not valid yet by its clock.
    pub sees_future_ca: bool,
    /// `member-data`: it was a member, and nothing is left of its data, or only an earlier state.
    pub is_data_lost: bool,
    /// `member-damage`: what is wrong with its data, which can therefore not serve.
    pub damage: Option<String>,
    /// `startup-check`: etcd's startup check keeps its member from starting.
    pub fails_startup_check: bool,
    /// `divergence`: the last finding that it has read in etcd, as JSON.
    pub divergence: Option<Record>,
    /// `paused`: an operator has stopped its member.
    pub is_paused: bool,
    /// `upgraded-machine`: its machine, if an upgrade of Ubuntu has paused it. Juju then runs no action there.
    pub upgraded_machine: Option<String>,
    /// `removed-members`: members that other units still publish, and that its cluster has removed.
    pub removed: BTreeSet<MemberId>,
    /// `client-address-db-7`: where the other side of that relation reaches it, if that is a different
    /// address.
    pub reached_at: BTreeMap<String, String>,
    /// `inherited-relations`: the tags of those that the Python charm has served, separated by commas.
    pub inherited: BTreeSet<String>,
    /// `inherited-names`: those in the certificate that the Python charm left, separated by commas.
    pub inherited_names: BTreeSet<String>,
    /// `availability-zone`: that of its machine.
    pub zone: Option<String>,
    /// `refused-configuration`: the change of the configuration that its etcd has rejected.
    pub refused_config: Option<Refusal>,
    /// `refused-release`: the release that it has rolled back.
    pub refused_release: Option<Refusal>,
    /// `backups-began`: since when it has had backups in a directory.
    pub backups_began: Option<BackupsBegan>,
    /// `created-backup`: the last backup that the action `create-backup` has put into its own store, as JSON.
    pub created_backup: Option<StorePoint>,
    /// `store-end`: the last revision in its own store, as JSON, while its data is damaged or lost.
    pub store_end: Option<StorePoint>,
    /// `built-in-store`: a configured store has replaced its built-in store.
    pub is_built_in_replaced: bool,
}

/// When a unit began to back up into a directory, which may be on its own disk.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{at_s} {directory}")]
pub struct BackupsBegan {
    /// Unix time, in seconds.
    pub at_s: u64,
    /// The store's path.
    pub directory: String,
}

impl BackupsBegan {
    fn parse(text: &str) -> Option<BackupsBegan> {
        let (at_s, directory) = text.split_once(' ')?;
        Some(BackupsBegan { at_s: at_s.parse().ok()?, directory: directory.to_owned() })
    }
}

/// The state of a member that has registered a new peer address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum PeerMove {
    /// Its server is bound to the old address until a restart that is due.
    AwaitsRestart,
    /// Its server listens on the new address.
    Listening,
}

/// The key for the recovery of the quorum, in a unit's and in the application's databag.
pub const RECOVERY: &str = "recovery";
/// The key for the target of the action `upgrade`.
pub const ROLLOUT: &str = "upgrade";
/// The key for the end of a unit's log.
pub const LOG: &str = "raft-log";
/// The key for the number of an inquiry into the logs.
pub const INQUIRY: &str = "log-inquiry";
/// The key for the time of a unit's last slow restart, or of its return after a boot (Unix, in seconds). A change runs
/// a hook on the other units.
pub const SLOW_RESTART: &str = "slow-restart";
/// The key by which a unit says that it is paused.
const PAUSED: &str = "paused";
/// The key by which the leader records that a cluster has a built-in store and a compaction by default.
const PROTECTED: &str = "protected-by-default";
/// The key for the backup that the action `create-backup` has taken.
const CREATED_BACKUP: &str = "created-backup";
/// The key for the clusters that restores have replaced.
const REPLACED: &str = "replaced-clusters";
/// The key for a revision above all that clients have seen.
const REVISION_CEILING: &str = "revision-ceiling";
/// The key for the relations that keep the shared client certificate.
const INHERITED: &str = "inherited-relations";
/// The key for the names that the unit's certificates keep.
const INHERITED_NAMES: &str = "inherited-names";
/// Prefix of the key for an address in one relation; the relation's tag follows.
const REACHED_AT: &str = "client-address-";

impl UnitRecord {
    /// The key that says whether a member is paused, with its value.
    pub(crate) fn write_paused(is_paused: bool) -> (String, Option<String>) {
        (PAUSED.to_owned(), is_paused.then(|| "yes".to_owned()))
    }

    /// The key for the backup that the action `create-backup` has taken, with its value.
    pub(crate) fn write_created_backup(backup: Option<StorePoint>) -> (String, Option<String>) {
        (CREATED_BACKUP.to_owned(), backup.and_then(|backup| serde_json::to_string(&backup).ok()))
    }

    /// From a databag. An unreadable value counts as missing: another revision of the charm may have written
    /// it, and every reader must cope without it anyway while a unit is new.
    pub fn read(bag: &Databag) -> UnitRecord {
        let text = |key: &str| bag.get(key).filter(|value| !value.is_empty()).cloned();
        let removed = text("removed-members").unwrap_or_default();
        let list = |key: &str| text(key).iter().flat_map(|all| all.split(',')).map(str::to_owned).collect();
        UnitRecord {
            address: text("db-ingress-address"),
            zone: text("availability-zone"),
            refused_config: Refusal::read(bag, Subject::Configuration),
            refused_release: Refusal::read(bag, Subject::Release),
            backups_began: text("backups-began").and_then(|began| BackupsBegan::parse(&began)),
            created_backup: text(CREATED_BACKUP).and_then(|backup| serde_json::from_str(&backup).ok()),
            store_end: text("store-end").and_then(|end| serde_json::from_str(&end).ok()),
            is_built_in_replaced: text("built-in-store").is_some(),
            peer_url: text("peer-url"),
            next_peer_url: text("next-peer-url"),
            peer_move: text("peer-move").and_then(|state| state.parse().ok()),
            tried_peer_urls: text("tried-peer-urls")
                .and_then(|all| serde_json::from_str(&all).ok())
                .unwrap_or_default(),
            client_url: text("client-url"),
            monitor_port: text("monitor-port").and_then(|port| port.parse().ok()),
            member: text("member-id").and_then(|id| id.parse().ok()),
            cluster: text("cluster-id").and_then(|id| id.parse().ok()),
            version: text("etcd-version").and_then(|version| version.parse().ok()),
            quota: text("quota-backend-bytes").and_then(|quota| quota.parse().ok()),
            defrag_limit_bytes: text("lacks-defrag-space").map(|bytes| bytes.parse().unwrap_or(0)),
            defragmented_full_s: text("defragmented-full").and_then(|at_s| at_s.parse().ok()),
            set_by_hand: text("set-by-hand"),
            serves_v2: text("v2-store").is_some(),
            prepared_for: text("prepared-for").and_then(|minor| minor.parse().ok()),
            mark: text(RECOVERY).and_then(|mark| mark.parse().ok()),
            log: text(LOG).and_then(|log| log.parse().ok()),
            inquiry: text(INQUIRY).and_then(|number| number.parse().ok()),
            sees_quorum: text("sees-quorum").is_some(),
            sees_future_ca: text("sees-future-ca").is_some(),
            is_data_lost: text("member-data").is_some(),
            is_paused: text(PAUSED).is_some(),
            damage: text("member-damage"),
            fails_startup_check: text("startup-check").is_some(),
            divergence: text("divergence").and_then(|record| serde_json::from_str(&record).ok()),
            upgraded_machine: text("upgraded-machine"),
            removed: removed.split(',').filter_map(|id| id.parse().ok()).collect(),
            inherited: list(INHERITED),
            inherited_names: list(INHERITED_NAMES),
            reached_at: bag
                .iter()
                .filter_map(|(key, address)| {
                    Some((key.strip_prefix(REACHED_AT)?.to_owned(), address.clone()))
                })
                .collect(),
        }
    }

    /// Whether it has published that it is a member. Units of the Python charm publish only an address.
    pub fn was_member(&self) -> bool {
        self.member.is_some() || self.address.is_some()
    }

    /// Whether it has published that its data is lost, set back or damaged.
    pub fn lacks_usable_data(&self) -> bool {
        self.is_data_lost || self.damage.is_some()
    }

    /// To a databag, replacing `before`.
    pub fn write(&self, before: &UnitRecord) -> Changes {
        let gone = before.reached_at.keys().map(|tag| (tag, None));
        let there = self.reached_at.iter().map(|(tag, address)| (tag, Some(address.clone())));
        let by_relation = gone.chain(there).map(|(tag, address)| (format!("{REACHED_AT}{tag}"), address));
        let removed: Vec<String> = self.removed.iter().map(ToString::to_string).collect();
        let list = |all: &BTreeSet<String>| (!all.is_empty()).then(|| Vec::from_iter(all.clone()).join(","));
        let tried = Some(&self.tried_peer_urls).filter(|all| !all.is_empty());
        let own = [
            ("db-ingress-address".to_owned(), self.address.clone()),
            ("availability-zone".to_owned(), self.zone.clone()),
            (Subject::Configuration.key(), self.refused_config.as_ref().and_then(Refusal::write)),
            (Subject::Release.key(), self.refused_release.as_ref().and_then(Refusal::write)),
            ("backups-began".to_owned(), self.backups_began.as_ref().map(ToString::to_string)),
            UnitRecord::write_created_backup(self.created_backup),
            ("store-end".to_owned(), self.store_end.and_then(|end| serde_json::to_string(&end).ok())),
            ("built-in-store".to_owned(), self.is_built_in_replaced.then(|| "replaced".to_owned())),
            ("peer-url".to_owned(), self.peer_url.clone()),
            ("next-peer-url".to_owned(), self.next_peer_url.clone()),
            ("peer-move".to_owned(), self.peer_move.map(|state| state.to_string())),
            ("tried-peer-urls".to_owned(), tried.and_then(|all| serde_json::to_string(all).ok())),
            ("client-url".to_owned(), self.client_url.clone()),
            ("monitor-port".to_owned(), self.monitor_port.map(|port| port.to_string())),
            ("member-id".to_owned(), self.member.map(|id| id.to_string())),
            ("cluster-id".to_owned(), self.cluster.map(|id| id.to_string())),
            ("etcd-version".to_owned(), self.version.as_ref().map(ToString::to_string)),
            ("lacks-defrag-space".to_owned(), self.defrag_limit_bytes.map(|bytes| bytes.to_string())),
            ("defragmented-full".to_owned(), self.defragmented_full_s.map(|at_s| at_s.to_string())),
            ("quota-backend-bytes".to_owned(), self.quota.map(|quota| quota.to_string())),
            ("set-by-hand".to_owned(), self.set_by_hand.clone()),
            ("v2-store".to_owned(), self.serves_v2.then(|| "served".to_owned())),
            ("prepared-for".to_owned(), self.prepared_for.map(|minor| minor.to_string())),
            (RECOVERY.to_owned(), self.mark.as_ref().map(ToString::to_string)),
            (LOG.to_owned(), self.log.as_ref().map(ToString::to_string)),
            (INQUIRY.to_owned(), self.inquiry.map(|number| number.to_string())),
            ("sees-future-ca".to_owned(), self.sees_future_ca.then(|| "yes".to_owned())),
            ("sees-quorum".to_owned(), self.sees_quorum.then(|| "yes".to_owned())),
            ("member-data".to_owned(), self.is_data_lost.then(|| "lost".to_owned())),
            ("member-damage".to_owned(), self.damage.clone()),
            ("startup-check".to_owned(), self.fails_startup_check.then(|| "failed".to_owned())),
            ("divergence".to_owned(), self.divergence.as_ref().and_then(|it| serde_json::to_string(it).ok())),
            ("upgraded-machine".to_owned(), self.upgraded_machine.clone()),
            UnitRecord::write_paused(self.is_paused),
            ("removed-members".to_owned(), (!removed.is_empty()).then(|| removed.join(","))),
            (INHERITED.to_owned(), list(&self.inherited)),
            (INHERITED_NAMES.to_owned(), list(&self.inherited_names)),
        ];
        own.into_iter().chain(by_relation).collect()
    }
}

/// What the application's databag says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterRecord {
    /// `token`: unique to this cluster; etcd's `initial-cluster-token`.
    pub token: Option<String>,
    /// `bootstrap-unit`: the one unit that may start the cluster.
    pub bootstrap_unit: Option<UnitName>,
    /// `cluster-id`: the cluster was started, and must never be bootstrapped again.
    pub cluster: Option<ClusterId>,
    /// `protected-by-default`: the cluster has a built-in backup store and an automatic compaction unless the options
    /// say otherwise. It is written only together with `bootstrap-unit`, so a refresh changes no existing cluster.
    pub is_protected_by_default: bool,
    /// `replaced-clusters`: the clusters that restores have replaced, separated by commas.
    pub replaced: BTreeSet<ClusterId>,
    /// `revision-ceiling`: a revision above all that clients have seen while the cluster was ahead of the clock.
    pub revision_ceiling: Option<i64>,
    /// `backup-recipients` and `backup-recipients-state`: the public keys for backups.
    pub recipients: Recipients,
    /// `recovery`: the last recovery of the quorum.
    pub mark: Option<RecoveryMark>,
    /// `upgrade`: the revision to which every unit should switch, in the channel that it follows.
    pub rollout: Option<Rollout>,
    /// The same for units with an attached snap.
    pub attached: Option<AttachedRollout>,
    /// The Python charm's units run a cluster (known only from the leader settings).
    pub inherited: bool,
}

impl ClusterRecord {
    /// From the application's databag; `settings` are the leader settings, used while the databag is still
    /// empty.
    pub fn read(bag: &Databag, settings: &Databag) -> ClusterRecord {
        let text = |key: &str| bag.get(key).filter(|value| !value.is_empty()).cloned();
        let old = |key: &str| settings.get(key).filter(|value| !value.is_empty()).cloned();
        let bootstrap_unit = text("bootstrap-unit").and_then(|unit| unit.parse().ok());
        let replaced = text(REPLACED).unwrap_or_default();
        ClusterRecord {
            inherited: bootstrap_unit.is_none()
                && old("leader_address").is_some()
                && old("cluster").is_some(),
            token: text("token").or_else(|| old("token")),
            bootstrap_unit,
            cluster: text("cluster-id").and_then(|id| id.parse().ok()),
            is_protected_by_default: text(PROTECTED).is_some(),
            replaced: replaced.split(',').filter_map(|id| id.parse().ok()).collect(),
            revision_ceiling: text(REVISION_CEILING).and_then(|revision| revision.parse().ok()),
            recipients: Recipients::read(bag),
            mark: text(RECOVERY).and_then(|mark| mark.parse().ok()),
            rollout: text(ROLLOUT).and_then(|rollout| rollout.parse().ok()),
            attached: text(ROLLOUT).and_then(|attached| attached.parse().ok()),
        }
    }

    /// To the application's databag. Unknown values are left unchanged.
    pub fn write(&self) -> Changes {
        let rollout = self.rollout.as_ref().map(ToString::to_string);
        let replaced: Vec<String> = self.replaced.iter().map(ToString::to_string).collect();
        let known = [
            (REPLACED, (!replaced.is_empty()).then(|| replaced.join(","))),
            (REVISION_CEILING, self.revision_ceiling.map(|revision| revision.to_string())),
            ("token", self.token.clone()),
            ("bootstrap-unit", self.bootstrap_unit.as_ref().map(ToString::to_string)),
            ("cluster-id", self.cluster.map(|id| id.to_string())),
            (PROTECTED, self.is_protected_by_default.then(|| "yes".to_owned())),
            (RECOVERY, self.mark.as_ref().map(ToString::to_string)),
            (ROLLOUT, rollout.or(self.attached.as_ref().map(ToString::to_string))),
        ];
        let known = known.into_iter().filter_map(|(key, value)| Some((key.to_owned(), Some(value?))));
        known.chain(self.recipients.write()).collect()
    }
}

/// The Python charm's leader settings for a running cluster: a URL for joining it, its members as
/// `name=peerURL,…`, its token, and the refresh timer of the leader's snapd. None is secret: the token only
/// distinguishes clusters, and admits nobody.
pub fn leader_settings(
    token: &str,
    client_url: &str,
    members: &BTreeMap<String, String>,
    snapd_refresh: Option<&String>,
) -> Changes {
    let cluster: Vec<String> = members.iter().map(|(name, url)| format!("{name}={url}")).collect();
    Changes::from([
        ("token".to_owned(), Some(token.to_owned())),
        ("leader_address".to_owned(), Some(client_url.to_owned())),
        ("cluster".to_owned(), Some(cluster.join(","))),
        ("snapd_refresh".to_owned(), snapd_refresh.cloned()),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bag(pairs: &[(&str, &str)]) -> Databag {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_unit_record_survives_the_databag() {
        let record = UnitRecord {
            fails_startup_check: true,
            divergence: Some(Record {
                cluster: ClusterId(7),
                divergence: crate::world::comparison::Divergence::Odd([MemberId(9)].into()),
            }),
            address: Some("10.0.0.1".into()),
            peer_url: Some("https://10.0.0.1:2380".into()),
            client_url: Some("https://10.0.0.1:2379".into()),
            monitor_port: Some(2383),
            member: "8e9e05c52164694d".parse().ok(),
            cluster: "cdf818194e3a8c32".parse().ok(),
            version: "3.5.16".parse().ok(),
            quota: Some(8 << 30),
            defrag_limit_bytes: Some(1 << 20),
            defragmented_full_s: Some(1_800_000_000),
            set_by_hand: Some(r#"{"max-wals":9}"#.into()),
            serves_v2: true,
            zone: Some("zone-a".into()),
            refused_config: Some(Refusal::new("debug", "it ended")),
            refused_release: Some(Refusal::new("3.5.33", "it \"ended\"")),
            backups_began: Some(BackupsBegan { at_s: 1_800_000_000, directory: "/srv/my backups".into() }),
            created_backup: Some(StorePoint { revision: 5, at_ms: 6, cluster: ClusterId(7), era: 0 }),
            store_end: Some(StorePoint { revision: 8, at_ms: 9, cluster: ClusterId(7), era: 1 }),
            is_built_in_replaced: true,
            prepared_for: "3.6".parse().ok(),
            mark: "1 etcd/0".parse().ok(),
            log: "3 4711".parse().ok(),
            inquiry: Some(2),
            sees_quorum: true,
            sees_future_ca: true,
            is_data_lost: true,
            is_paused: true,
            next_peer_url: Some("https://10.0.0.1:2390".into()),
            peer_move: Some(PeerMove::AwaitsRestart),
            tried_peer_urls: [("https://10.0.0.2:2390".to_owned(), false)].into(),
            damage: Some("the database is invalid".into()),
            upgraded_machine: Some("3/lxd/1".into()),
            removed: [MemberId(7), MemberId(0xc)].into(),
            reached_at: [("db-7".to_owned(), "192.0.2.1".to_owned())].into(),
            inherited: ["db-2".to_owned(), "proxy-3".to_owned()].into(),
            inherited_names: ["203.0.113.7".to_owned(), "etcd.example".to_owned()].into(),
        };
        let before =
            UnitRecord { reached_at: [("db-3".to_owned(), "x".to_owned())].into(), ..record.clone() };
        assert_eq!(record.write(&before)["client-address-db-3"], None, "that relation has ended");
        let written = record.write(&before).into_iter().filter_map(|(k, v)| Some((k, v?)));
        let written: Databag = written.collect();
        assert_eq!(written.len(), 38);
        assert_eq!(UnitRecord::read(&written), record);
    }

    #[test]
    fn unreadable_values_of_another_revision_count_as_absent() {
        let record = UnitRecord::read(&bag(&[("member-id", "not hex"), ("db-ingress-address", "10.0.0.1")]));
        assert_eq!((record.member, record.address.as_deref()), (None, Some("10.0.0.1")));
    }

    #[test]
    fn the_earlier_charms_settings_count_until_the_databag_is_written() {
        let settings =
            bag(&[("token", "abc"), ("leader_address", "https://10.0.0.1:2379"), ("cluster", "etcd0=x")]);
        let taken_over = ClusterRecord::read(&Databag::new(), &settings);
        assert!(taken_over.inherited);
        assert_eq!(taken_over.token.as_deref(), Some("abc"));
        let own = bag(&[("token", "mine"), ("bootstrap-unit", "etcd/0")]);
        let record = ClusterRecord::read(&own, &settings);
        assert!(!record.inherited);
        assert_eq!(record.token.as_deref(), Some("mine"));
    }

    #[test]
    fn unknown_keys_stay_in_the_applications_databag() {
        let record = ClusterRecord { token: Some("t".into()), ..ClusterRecord::default() };
        assert_eq!(record.write(), Changes::from([("token".to_owned(), Some("t".to_owned()))]));
    }
}
