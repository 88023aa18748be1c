//! Which keys open which full backups, according to their manifests. Pure.

use std::collections::BTreeMap;

use etcd_charm_rules::decide::reports::checkup::MissingKey;

use super::{Manifest, Manifests};
use crate::format::codec::Keys;

/// Numbers the public keys for a listing, because a key can have 2,000 characters. It is empty if there is only one key.
pub(super) struct Legend<'a>(Vec<&'a String>);

impl<'a> Legend<'a> {
    pub fn of(manifests: &'a Manifests) -> Legend<'a> {
        let mut keys = Vec::new();
        for key in manifests.values().flat_map(|manifest| &manifest.recipients) {
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        Legend(if keys.len() > 1 { keys } else { Vec::new() })
    }

    /// The keys that open this backup, such as `key 1 or 2`.
    pub fn label(&self, manifest: &Manifest) -> Option<String> {
        let opening = (1..).zip(&self.0).filter(|(_, key)| manifest.recipients.contains(key));
        let numbers: Vec<String> = opening.map(|(number, _)| format!("{number}")).collect();
        (!numbers.is_empty()).then(|| format!("key {}", numbers.join(" or ")))
    }

    pub fn lines(&self) -> impl Iterator<Item = String> {
        (1..).zip(&self.0).map(|(number, key)| format!("  key {number} is {}", key.escape_debug()))
    }
}

/// The backups that none of the private `keys` opens, grouped by their recipients.
pub fn missing(manifests: &Manifests, keys: &Keys) -> Vec<MissingKey> {
    let mut counts = BTreeMap::new();
    for manifest in manifests.values().filter(|manifest| !keys.fit(&manifest.recipients)) {
        *counts.entry(manifest.recipients.clone()).or_default() += 1;
    }
    counts.into_iter().map(|(recipients, backups)| MissingKey { recipients, backups }).collect()
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret as _;

    use super::*;
    use crate::catalog::tests::{id, manifests, source, timeline};

    #[test]
    fn a_backup_needs_only_one_of_its_keys() {
        let private = age::pq::Identity::generate();
        let new = private.to_public().to_string();
        let old = "age1old".to_owned();
        let mut all = manifests(&source([timeline(id(1), &[1, 2, 3, 4], &[])]));
        let recipients = [vec![], vec![old.clone()], vec![new.clone(), old.clone()], vec![new]];
        for (manifest, recipients) in all.values_mut().zip(recipients) {
            manifest.recipients = recipients;
        }
        let legend = Legend::of(&all);
        let labels: Vec<String> = all.values().map(|it| legend.label(it).unwrap_or_default()).collect();
        assert_eq!(labels, ["", "key 1", "key 1 or 2", "key 2"]);
        let keys = Keys::parse(private.to_string().expose_secret(), "").unwrap();
        assert_eq!(missing(&all, &keys), [MissingKey { recipients: vec![old], backups: 1 }]);
    }
}
