//! Settings that an operator wrote into the Python charm's configuration file, which had no options for them.
//! Invariant: each holds until an option replaces it, and whatever does not hold is named.
//!
//! The charm's own file lists those that hold in a comment, so the list changes together with the settings. Units
//! publish it, and new members get the same limits.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::tuning::{METRICS_URLS, REQUEST_BYTES, Tunable, Tuning, request_limit_below};
use etcd_charm_ports::etcd::{self, Compaction, Version, host_of};
use etcd_charm_ports::yaml::{self, Value};

use super::{World, quota};
use crate::options::{Options, etcd_settings};

const QUOTA: &str = "quota-backend-bytes";
const MODE: &str = "auto-compaction-mode";
const RETENTION: &str = "auto-compaction-retention";

/// The beginnings of the keys that the Python charm fills in for each unit. This charm does the same.
const FILLED_IN: [&str; 8] = [
    "name",
    "data-dir",
    "wal-dir",
    "listen-client-urls",
    "listen-peer-urls",
    "advertise-client-urls",
    "initial-cluster",
    "initial-advertise-peer-urls",
];
/// The same for the keys in its two sections for TLS.
const FILLED_IN_FOR_TLS: [&str; 5] =
    ["cert-file", "key-file", "trusted-ca-file", "client-cert-auth", "auto-tls"];
/// The other values in the revisions of its template, with every value that each key has had.
const TEMPLATE: &str = "
    enable-v2: [true]
    snapshot-count: [10000, 100000]
    heartbeat-interval: [100]
    election-timeout: [1000]
    quota-backend-bytes: [0]
    max-snapshots: [5]
    max-wals: [5]
    discovery-fallback: [proxy]
    proxy: ['off']
    proxy-failure-wait: [5000]
    proxy-refresh-interval: [30000]
    proxy-dial-timeout: [1000]
    proxy-write-timeout: [5000]
    proxy-read-timeout: [0]
    debug: [false]
    force-new-cluster: [false]
";

/// Keys of a configuration file, with their values.
type Keys = BTreeMap<String, Value>;

/// The settings that hold.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ByHand {
    /// `quota-backend-bytes`.
    pub quota: Option<i64>,
    /// Automatic compaction.
    pub compaction: Option<Compaction>,
    /// Those that `etcd_settings` could set.
    pub tuning: Tuning,
}

impl ByHand {
    /// Those of this unit's file. A unit without one gets what it has published, or else another unit.
    pub fn found(w: &World) -> ByHand {
        let Some(version) = w.installed_version() else { return ByHand::default() };
        if let Some(text) = w.host.whole_config().and(w.host.config_text()) {
            return ByHand::of(&written_by_hand(text), &version);
        }
        let others = || w.peers.all().find_map(|peer| peer.record.set_by_hand.clone());
        let published = w.own_record().set_by_hand.or_else(others).unwrap_or_default();
        let mut found = ByHand::of(&keys(&published), &version);
        let is_of_one_machine = |url: &String| !etcd_settings::COVER_LOOPBACK.contains(&host_of(url));
        if etcd_settings::metrics_urls(&found.tuning).iter().any(is_of_one_machine) {
            found.tuning.remove(METRICS_URLS);
        }
        found
    }

    /// Those that no option replaces. A value that is refused replaces nothing.
    pub fn holding(w: &World, options: &Options) -> ByHand {
        let mut held = ByHand::found(w);
        let option = options.quota_backend_bytes;
        if option != 0 && quota::wanted(w, option) == option {
            held.quota = None;
        }
        if options.auto_compaction.is_some() {
            held.compaction = None;
        }
        let version = w.installed_version();
        for (name, value) in &options.etcd_settings {
            let is_refused = *name == REQUEST_BYTES
                && version.as_ref().is_some_and(|version| request_limit_below(value, version).is_some());
            if !is_refused {
                held.tuning.remove(name);
            }
        }
        held
    }

    /// As one line of JSON; `None` if there are none.
    pub fn line(&self) -> Option<String> {
        let mut keys: BTreeMap<&str, Value> = self.tuning.clone();
        keys.extend(self.quota.map(|quota| (QUOTA, quota.into())));
        if let Some(Compaction { mode, retention }) = &self.compaction {
            keys.insert(MODE, mode.as_str().into());
            keys.insert(RETENTION, retention.as_str().into());
        }
        serde_json::to_string(&keys).ok().filter(|_| !keys.is_empty())
    }

    /// A setting that this version lacks has had no effect, and gets none by a later upgrade.
    fn of(keys: &Keys, version: &Version) -> ByHand {
        let text = |key| keys.get(key).and_then(Value::as_str).map(str::to_owned);
        let mut tuning = Tuning::new();
        for (key, value) in keys {
            if let Some(tunable) = Tunable::named(key)
                && tunable.kind.fits(value)
                && tunable.key(version).is_some()
            {
                tuning.insert(tunable.name, value.clone());
            }
        }
        // Without a mode in its file, etcd before 3.6 does not compact.
        let compaction =
            text(MODE).zip(text(RETENTION)).map(|(mode, retention)| Compaction { mode, retention });
        let quota =
            keys.get(QUOTA).and_then(Value::as_i64).filter(|set| *set != 0 && quota::is_workable(*set));
        ByHand { quota, compaction, tuning }
    }
}

/// What was set by hand according to the file `old`, and is not so in the file `new`, as `key: value`.
pub fn dropped(old: &str, new: &str) -> Vec<String> {
    let name = |key: &str| Tunable::named(key).map_or(key, |tunable| tunable.name).to_owned();
    let kept: Keys = keys(new).into_iter().map(|(key, value)| (name(&key), value)).collect();
    let mut gone = Vec::new();
    for (key, value) in written_by_hand(old) {
        if kept.get(&name(&key)) != Some(&value) {
            gone.push(format!("{key}: {}", serde_json::to_string(&value).unwrap_or_default()));
        }
    }
    gone
}

/// In the charm's own file, what its comment lists. In another, all that the Python charm does not write itself.
fn written_by_hand(text: &str) -> Keys {
    if etcd::is_own_config(text) {
        return etcd::set_by_hand(text).map(keys).unwrap_or_default();
    }
    let template: BTreeMap<String, Vec<Value>> = yaml::from_str(TEMPLATE).unwrap_or_default();
    let mut found = keys(text);
    found.retain(|key, value| {
        if let Value::Mapping(section) = value {
            section.retain(|key, _| !key.as_str().is_some_and(|key| FILLED_IN_FOR_TLS.contains(&key)));
            return !section.is_empty();
        }
        // That charm has an option for the suites, which this one reads too.
        let is_filled_in = key == "cipher-suites" || FILLED_IN.iter().any(|start| key.starts_with(start));
        let is_as_written = template.get(key).is_some_and(|values| values.contains(value));
        !value.is_null() && !is_filled_in && !is_as_written
    });
    found
}

/// Of two lines with the same key the last counts, as for etcd.
fn keys(text: &str) -> Keys {
    yaml::from_str(text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::Installed;

    use super::*;
    use crate::decide::server::service::own_file;
    use crate::rig::worlds::{converge_files, settled, three};
    use crate::world::{ConfigFile, Reading};

    const EARLIER: &str = include_str!("../../../../tests/charms/earlier-etcd/etcd.conf.yml");
    const EDITS: &str = "quota-backend-bytes: 8589934592\nmax-request-bytes: 8388608\n\
                         auto-compaction-mode: periodic\nauto-compaction-retention: 1h\n\
                         unsafe-no-fsync: true\nmax-txn-op: 500\n";

    fn earlier_file(edits: &str) -> String {
        let filled = EARLIER.replace("{listen_client}", "https://0.0.0.0:2379").replace(['{', '}'], "");
        filled + edits
    }

    fn taken_over(edits: &str) -> World {
        let mut w = settled(0, &three());
        w.host.server.config = Some(ConfigFile::new(earlier_file(edits)));
        w.host.server.config = own_file(&w).map(ConfigFile::new);
        w
    }

    #[test]
    fn a_file_that_nobody_has_edited_leaves_no_trace() {
        let w = taken_over("");
        assert_eq!(ByHand::found(&w), ByHand::default());
        assert_eq!(dropped(&earlier_file(""), w.host.config_text().unwrap()), [""; 0]);
    }

    #[test]
    fn limits_hold_and_the_rest_is_named() {
        let w = taken_over(EDITS);
        let file = w.host.config_text().unwrap();
        for line in EDITS.lines().take(4) {
            assert!(file.lines().any(|one| one == line), "{line}: {file}");
        }
        assert_eq!(own_file(&w).as_deref(), Some(file), "they hold in every later file too");
        assert_eq!(dropped(&earlier_file(EDITS), file), ["max-txn-op: 500", "unsafe-no-fsync: true"]);
    }

    #[test]
    fn an_option_replaces_a_setting_for_good_unless_it_is_refused() {
        let mut w = taken_over(EDITS);
        let defaults = w.options.clone();
        w.options.as_mut().unwrap().quota_backend_bytes = 8192;
        w.options.as_mut().unwrap().etcd_settings.insert("max-request-bytes", 2_000_000.into());
        converge_files(&mut w);
        assert!(w.host.config_text().unwrap().contains("\nmax-request-bytes: 2000000\n"));
        w.options = defaults.clone();
        converge_files(&mut w);
        assert!(!w.host.config_text().unwrap().contains("max-request-bytes"));
        assert_eq!(w.host.valid_config().unwrap().quota_backend_bytes, 8 << 30);
        w.options.as_mut().unwrap().quota_backend_bytes = 4 << 30;
        converge_files(&mut w);
        w.options = defaults;
        converge_files(&mut w);
        assert_eq!(w.host.valid_config().unwrap().quota_backend_bytes, 0);
    }

    #[test]
    fn a_refused_size_of_requests_leaves_the_limit_as_it_is() {
        let mut by_option = taken_over("");
        by_option.options.as_mut().unwrap().etcd_settings.insert(REQUEST_BYTES, 8_388_608.into());
        for (mut w, is_by_hand) in [(taken_over(EDITS), true), (by_option, false)] {
            w.host.software.snap =
                Reading::Known(Some(Installed { revision: "1".into(), version: "3.4.23".into() }));
            w.host.server.config = own_file(&w).map(ConfigFile::new);
            w.options.as_mut().unwrap().etcd_settings.insert(REQUEST_BYTES, (10 << 20).into());
            w.host.server.config = own_file(&w).map(ConfigFile::new);
            assert!(w.host.config_text().unwrap().contains("\nmax-request-bytes: 8388608\n"));
            assert_eq!(ByHand::found(&w).tuning.contains_key(REQUEST_BYTES), is_by_hand);
        }
    }

    #[test]
    fn a_new_member_gets_the_same_limits_but_not_another_machines_address() {
        let line =
            ByHand::found(&taken_over(&format!("{EDITS}listen-metrics-urls: http://10.0.0.1:9379\n"))).line();
        let mut w = settled(1, &three());
        w.host.server.config = None;
        w.peers.units.values_mut().for_each(|peer| peer.record.set_by_hand = line.clone());
        let file = own_file(&w).unwrap();
        assert!(
            file.contains("\nmax-request-bytes: 8388608\n") && file.contains("bytes: 8589934592\n"),
            "{file}"
        );
        assert!(line.unwrap().contains(":9379") && !file.contains(":9379"), "{file}");
    }
}
