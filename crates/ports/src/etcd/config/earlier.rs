//! An earlier configuration file that stays in use, and what a new one would change.
//!
//! The earlier file may be the Python charm's. It is edited as text, since writing it anew would drop quotes that
//! etcd's YAML library needs.

use std::collections::BTreeMap;

use serde_json::Value;

use super::FOR_AN_EMPTY_DIRECTORY;
use crate::yaml;

/// Which member this is, and where its data is.
const OF_THE_MEMBER: [&str; 4] = ["name", "data-dir", "wal-dir", "force-new-cluster"];

/// A file that takes the place of the settings. Invariant: the member, its data and the way it joins are always those
/// of the settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierFile {
    /// Its content.
    pub text: String,
    /// What else comes from the settings.
    pub outdated: Vec<Topic>,
}

/// Keys that change together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// Where clients reach the server.
    ClientAddresses,
    /// Where members reach it.
    PeerAddresses,
    /// Whom its ports trust and refuse.
    Trust,
}

impl Topic {
    fn keys(self) -> &'static [&'static str] {
        match self {
            Topic::ClientAddresses => &["listen-client-urls", "advertise-client-urls"],
            Topic::PeerAddresses => &["listen-peer-urls"],
            Topic::Trust => {
                &["client-transport-security", "peer-transport-security", "ClientTLSInfo", "PeerTLSInfo"]
            }
        }
    }
}

impl EarlierFile {
    /// This file, with what has to come from the `wanted` one.
    pub(super) fn adapted_to(&self, wanted: &str) -> String {
        let (old, new) = (values(&self.text), values(wanted));
        let outdated = self.outdated.iter().flat_map(|topic| topic.keys());
        let mut keys: Vec<&str> =
            OF_THE_MEMBER.iter().chain(&FOR_AN_EMPTY_DIRECTORY).chain(outdated).copied().collect();
        keys.retain(|key| old.get(*key) != new.get(*key));
        lines_of(&self.text, |key| !keys.contains(&key)) + &lines_of(wanted, |key| keys.contains(&key))
    }
}

/// The settings that `new` has and that `old` lacks or gives another value, with their new values as text.
pub fn changed_settings(old: &str, new: &str) -> BTreeMap<String, String> {
    let old = values(old);
    let mut changed = BTreeMap::new();
    for (key, value) in values(new) {
        if old.get(&key) != Some(&value) && !FOR_AN_EMPTY_DIRECTORY.contains(&key.as_str()) {
            changed.insert(key, value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        }
    }
    changed
}

/// The Python charm's file spells out keys that are not set, which are left out here.
fn values(text: &str) -> BTreeMap<String, Value> {
    let mut all: BTreeMap<String, Value> = yaml::from_str(text).unwrap_or_default();
    all.retain(|key, value| {
        !value.is_null() && *value != "" && (key != "force-new-cluster" || *value == true)
    });
    all
}

/// The lines of the chosen keys, with those that continue them. What precedes the first key has the empty key.
fn lines_of(text: &str, is_chosen: impl Fn(&str) -> bool) -> String {
    let (mut key, mut chosen) = ("", String::new());
    for line in text.lines() {
        if line.starts_with(|first: char| first.is_ascii_alphabetic()) {
            key = line.split(':').next().unwrap_or_default().trim_end();
        }
        if is_chosen(key) {
            chosen.extend([line, "\n"]);
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "# By hand\nname: etcd0\ndata-dir: /a\nwal-dir:\nproxy: 'off'\nforce-new-cluster: false\n\
                       peer-transport-security: \n  cert-file: old\n\n  auto-tls: false\nsnapshot-count: 5\n";
    const NEW: &str =
        "name: etcd0\ndata-dir: /a\nsnapshot-count: 6\npeer-transport-security:\n  cert-file: new\n";

    fn adapted(old: &str, outdated: &[Topic], wanted: &str) -> String {
        EarlierFile { text: old.to_owned(), outdated: outdated.to_vec() }.adapted_to(wanted)
    }

    #[test]
    fn a_file_that_still_fits_stays_byte_for_byte() {
        assert_eq!(adapted(OLD, &[], NEW), OLD);
    }

    #[test]
    fn the_member_and_its_data_are_always_the_wanted_ones() {
        let old = OLD.replace("cluster: false", "cluster: true") + "initial-cluster-state: new\n";
        let wanted = NEW.replace("/a", "/b") + "initial-cluster-state: existing\n";
        let once = adapted(&old, &[], &wanted);
        let file = crate::etcd::read_config(&once).unwrap();
        assert_eq!(
            (file.data_dir.as_deref(), file.force_new_cluster, file.snapshot_count),
            (Some("/b"), false, 5)
        );
        assert!(once.contains("state: existing\n") && once.contains("proxy: 'off'\n"), "{once}");
        assert_eq!(adapted(&once, &[], &wanted), once);
    }

    #[test]
    fn an_outdated_section_is_replaced_whole() {
        let file = values(&adapted(OLD, &[Topic::Trust], NEW));
        assert_eq!(file["peer-transport-security"], serde_json::json!({"cert-file": "new"}));
        assert_eq!(file["snapshot-count"], 5);
    }

    #[test]
    fn only_what_the_new_file_sets_counts_as_changed() {
        let changed = changed_settings(OLD, NEW);
        assert_eq!(Vec::from_iter(changed.keys()), ["peer-transport-security", "snapshot-count"]);
        assert_eq!(changed["snapshot-count"], "6");
    }
}
