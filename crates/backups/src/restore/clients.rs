//! What the operator has to do with etcd's clients before and after a restore, judged by the restored keys. Pure.

use etcd_charm_rules::options::OWN_KEYS;

use crate::undo::keys::kubernetes::Roots;

/// The kinds of client that have written to a database.
#[derive(Debug, Default)]
pub struct Clients {
    roots: Roots,
    has_kubernetes: bool,
    has_others: bool,
}

impl Clients {
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        if key.starts_with(OWN_KEYS.as_bytes()) {
            return;
        }
        self.roots.learn(key, value);
        if key.starts_with(b"compact_rev_key") || self.roots.object(key).is_some() {
            self.has_kubernetes = true;
        } else {
            self.has_others = true;
        }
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

#[cfg(test)]
mod tests {
    use super::*;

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
