//! Endpoint `proxy`, interface `etcd-proxy`: the members in the format of etcd's own `initial-cluster`, and
//! client credentials. Flat strings in each unit's own databag, the same on all units, complete or missing.

use super::Changes;
use super::db::{ClientData, with_credentials};
use super::description::{Description, PairIn, Part, Role};

pub(super) const ENDPOINT: Description = Description {
    name: "proxy",
    role: Role::Provides,
    reads: &[Part::Ingress],
    credentials: Some(PairIn::Keys),
};

/// To this unit's databag.
pub fn publish(data: &ClientData) -> Changes {
    // Sorted by name: consumers restart if the text differs.
    let members: Vec<String> = data.peers.iter().map(|(name, url)| format!("{name}={url}")).collect();
    with_credentials(data, vec![("cluster", members.join(","))])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_key_is_there_and_members_are_sorted() {
        let peer = |name: &str, url: &str| (name.to_owned(), url.to_owned());
        let data = ClientData {
            ca: "CA".into(),
            certificate: "CERT".into(),
            key: "KEY".into(),
            endpoints: vec!["https://10.0.0.1:2379".into()],
            peers: BTreeMap::from([
                peer("etcd1", "https://10.0.0.2:2380"),
                peer("etcd0", "https://10.0.0.9:2380"),
            ]),
            version: "3.5.16".parse().unwrap(),
        };
        let full = publish(&data);
        let text = |key: &str| full[key].clone().unwrap();
        assert_eq!(text("cluster"), "etcd0=https://10.0.0.9:2380,etcd1=https://10.0.0.2:2380");
        assert_eq!(["client_ca", "client_cert", "client_key"].map(text), ["CA\n", "CERT\n", "KEY\n"]);
        assert_eq!(full.len(), 4);
    }
}
