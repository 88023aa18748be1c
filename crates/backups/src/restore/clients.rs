//! What the operator has to do with etcd's clients before and after a restore, judged by the restored keys. Pure.

use std::collections::BTreeSet;

use etcd_charm_rules::options::OWN_KEYS;

use crate::undo::keys::kubernetes::{self, Roots};

/// The most encryption keys that are named.
const ENCRYPTION_KEYS_MAX: usize = 10;
/// Any client can write a value that looks encrypted, so a longer name of a key or its provider is cut.
const NAME_BYTES_MAX: usize = 64;

/// The kinds of client that have written to a database.
#[derive(Debug, Default)]
pub struct Clients {
    roots: Roots,
    has_kubernetes: bool,
    has_others: bool,
    /// Kubernetes' encryption keys, as `NAME (PROVIDER)`.
    encryption_keys: BTreeSet<String>,
    has_more_encryption_keys: bool,
}

impl Clients {
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        if key.starts_with(OWN_KEYS.as_bytes()) {
            return;
        }
        self.roots.learn(key, value);
        self.add_encryption_key(value);
        if key.starts_with(b"compact_rev_key") || self.roots.object(key).is_some() {
            self.has_kubernetes = true;
        } else {
            self.has_others = true;
        }
    }

    fn add_encryption_key(&mut self, value: &[u8]) {
        let Some(fields) = kubernetes::encryption_key(value) else { return };
        let [provider, _version, name] = fields[..] else { return };
        let key = format!("{} ({})", printable(name), printable(provider));
        if self.encryption_keys.len() < ENCRYPTION_KEYS_MAX {
            self.encryption_keys.insert(key);
        } else if !self.encryption_keys.contains(&key) {
            self.has_more_encryption_keys = true;
        }
    }

    /// Names the keys without which an API server cannot read the data, if there are any.
    pub fn encryption_warning(&self) -> Option<String> {
        if self.encryption_keys.is_empty() {
            return None;
        }
        let keys = Vec::from_iter(self.encryption_keys.iter().map(String::as_str)).join(", ");
        let more = if self.has_more_encryption_keys { " and more" } else { "" };
        Some(format!(
            "Kubernetes has encrypted some values with keys that are not in etcd, so the API servers' \
             --encryption-provider-config must have these keys: {keys}{more}"
        ))
    }

    /// The clients other than Kubernetes, in words. Data without keys says nothing about them, so there may be some.
    fn others(&self) -> Option<&'static str> {
        if self.has_kubernetes {
            self.has_others.then_some("all clients outside Kubernetes")
        } else {
            Some("all clients")
        }
    }

    pub fn before_restore(&self) -> String {
        let kubernetes =
            self.has_kubernetes.then(|| "stop every kube-controller-manager and kube-scheduler".to_owned());
        let others = self.others().map(|clients| {
            format!(
                "stop {clients}, because old locks and leader keys will return, and caches will be outdated"
            )
        });
        Vec::from_iter(kubernetes.into_iter().chain(others)).join("; ")
    }

    /// API servers reload by themselves.
    pub fn after_restore(&self) -> String {
        let kubernetes = self
            .has_kubernetes
            .then(|| "start the controller managers and schedulers, and restart the kubelets".to_owned());
        let others = self
            .others()
            .map(|clients| format!("start or restart {clients} once their restored leases have expired"));
        Vec::from_iter(kubernetes.into_iter().chain(others)).join("; ")
    }
}

fn printable(name: &[u8]) -> String {
    if name.len() > NAME_BYTES_MAX {
        return format!("{}...", name[..NAME_BYTES_MAX].escape_ascii());
    }
    name.escape_ascii().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encryption_warning(values: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Option<String> {
        let mut clients = Clients::default();
        for value in values {
            clients.add(b"/registry/secrets/shop/db", value.as_ref());
        }
        clients.encryption_warning()
    }

    #[test]
    fn each_encryption_key_is_named_once_with_its_provider() {
        let values = ["k8s:enc:aescbc:v1:key1:a:b", "k8s:enc:kms:v2:vault:c", "k8s:enc:aescbc:v1:key1:d"];
        let warning = encryption_warning(values).unwrap();
        assert!(warning.ends_with("these keys: key1 (aescbc), vault (kms)"), "{warning}");
        assert_eq!(encryption_warning(["k8s\0secret", "k8s:enc:"]), None);
    }

    #[test]
    fn the_names_of_encryption_keys_are_limited_and_printable() {
        let values = |count| (0..count).map(|number| format!("k8s:enc:aesgcm:v1:key{number}:"));
        assert!(encryption_warning(values(10).chain(values(10))).unwrap().ends_with("key9 (aesgcm)"));
        assert!(encryption_warning(values(1000)).unwrap().ends_with("key9 (aesgcm) and more"));
        let warning = encryption_warning([format!("k8s:enc:aesgcm:v1:\n{}", "x".repeat(1000))]).unwrap();
        assert!(warning.ends_with(&format!(": \\n{}... (aesgcm)", "x".repeat(63))), "{warning}");
    }

    #[test]
    fn the_advice_is_about_the_clients_whose_keys_are_restored() {
        let object = ("/custom/namespaces/shop", "k8s\0");
        let lock = ("/service/shop/leader", "pg1");
        let own = ("etcd-charm/restart/1", "");
        for (keys, kubernetes, others) in [
            (&[object, own, ("compact_rev_key", "7")][..], true, false),
            (&[lock], false, true),
            (&[lock, object], true, true),
            (&[], false, true),
        ] {
            let mut clients = Clients::default();
            keys.iter().for_each(|(key, value)| clients.add(key.as_bytes(), value.as_bytes()));
            for advice in [clients.before_restore(), clients.after_restore()] {
                assert_eq!(
                    (advice.contains("kube"), advice.contains("all clients")),
                    (kubernetes, others),
                    "{advice}"
                );
            }
        }
    }
}
