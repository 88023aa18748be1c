//! What `list-clients` says about each client: the pair that it really has, and what etcd lets it do with that. Pure.

use etcd_charm_ports::etcd::Users;
use etcd_charm_ports::tls::Certificate;

use super::{handed, trust, users};
use crate::relations::access::{Grant, Holder};
use crate::relations::port_trust::Anchor;
use crate::world::{Reading, World};

/// One client.
#[derive(Debug)]
pub struct Listed {
    /// The name that `revoke-client` takes.
    pub handle: String,
    /// Its kind.
    pub holder: Holder,
    /// Its user in etcd.
    pub user: String,
    /// What it may do, in words.
    pub rights: String,
    /// Its certificate, if it has one yet.
    pub certificate: Option<Certificate>,
}

/// Every client that has a grant. `users` are those that etcd has now.
pub fn clients(w: &World, users: &Reading<Users>) -> Vec<Listed> {
    let grants = w.peers.access.grants.iter().filter(|(_, grant)| grant.holder != Holder::Unit);
    grants.map(|(key, grant)| client(w, users, key, grant)).collect()
}

/// Whether some member may also admit anybody with a certificate from the server CA.
pub fn admits_others(w: &World) -> bool {
    !trust::is_server_ca_dropped(w, &Anchor::ServerCaForClients)
}

/// A relation may have been handed another pair than its grant's, such as the shared one.
fn client(w: &World, users: &Reading<Users>, key: &str, grant: &Grant) -> Listed {
    let relation = w.related.iter().find(|one| one.relation.tag() == key);
    let handed = relation.and_then(|one| handed::published(w, one));
    let user =
        handed.as_ref().and_then(|leaf| leaf.common_name.clone()).unwrap_or_else(|| grant.name.clone());
    Listed {
        handle: grant.handle(key),
        holder: grant.holder,
        rights: rights(users, &user, grant),
        user,
        certificate: handed.or_else(|| grant.leaf()),
    }
}

fn rights(users: &Reading<Users>, user: &str, grant: &Grant) -> String {
    let Some((_, prefixes)) = grant.confined.as_ref().filter(|_| user == grant.name) else {
        return "not confined".to_owned();
    };
    let keys = match prefixes.is_empty() {
        true => "no keys".to_owned(),
        false => format!("only {}", Vec::from_iter(prefixes.iter().cloned()).join(" ")),
    };
    match users {
        _ if grant.holder == Holder::Proxy => "not confined (prefixes do not cover the peer port)".to_owned(),
        Reading::Known(users) if users::confines(users, user, prefixes) => keys,
        Reading::Known(_) => "not confined (etcd's users or roles were changed)".to_owned(),
        Reading::Unknown(_) => format!("{keys} (unconfirmed: etcd's users cannot be read)"),
    }
}
