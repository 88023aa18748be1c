//! What a running etcd does with a certificate, and with changes of its users.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{UserChange, Users};
use etcd_charm_ports::paths::port_trust::MEMBER;
use etcd_charm_ports::tls::Certificate;

use crate::world::Host;

/// The prefixes that a client may use. The empty one means all keys, and none at all that it is refused.
pub(crate) type Rights = BTreeSet<String>;

pub(super) fn covers(wide: &Rights, narrow: &Rights) -> bool {
    narrow.iter().all(|prefix| wide.iter().any(|other| prefix.starts_with(other)))
}

/// What a server has read at its start.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    /// For the peer port and the client port: the names of the CAs, and the fingerprints of other certificates. No two
    /// CAs here have the same name.
    trusted: [BTreeSet<String>; 2],
    /// Its configuration names the member certificate and the revocation list.
    pub has_port_trust: bool,
}

pub(super) fn names(pem: &str) -> BTreeSet<String> {
    let name = |one: Certificate| if one.is_ca { one.subject } else { one.fingerprint };
    Certificate::parse_chain(pem).unwrap().into_iter().map(name).collect()
}

impl Server {
    pub fn start(host: &Host) -> Server {
        let has_port_trust = host.config_text().is_some_and(|text| text.contains(MEMBER));
        let ca = &host.tls.credentials.as_ref().unwrap().ca;
        let files = if has_port_trust { host.tls.port_trust.files.each_ref() } else { [ca, ca] };
        Server { trusted: files.map(|pem| names(pem)), has_port_trust }
    }

    /// Whether the handshake succeeds at the peer port (0) or the client port (1). etcd reads the revocation list each
    /// time.
    pub fn admits(&self, host: &Host, port: usize, leaf: &Certificate) -> bool {
        let is_revoked = host.tls.port_trust.revoked.as_ref().is_none_or(|all| all.contains(&leaf.serial));
        let is_trusted = [&leaf.issuer, &leaf.fingerprint].iter().any(|it| self.trusted[port].contains(*it));
        is_trusted && !(self.has_port_trust && is_revoked)
    }
}

pub(super) fn rights(users: &Users, leaf: &Certificate) -> Rights {
    let roles = leaf.common_name.as_ref().and_then(|name| users.users.get(name));
    if !users.is_on || roles.is_some_and(|roles| roles.contains("root")) {
        return [String::new()].into();
    }
    roles.into_iter().flatten().filter_map(|role| users.roles.get(role)).flatten().cloned().collect()
}

/// Returns whether etcd accepts the change.
pub(crate) fn change_user(all: &mut Users, change: &UserChange) -> bool {
    let Users { is_on, users, roles } = all;
    match change.clone() {
        // etcd dies of a key of more than 32 KiB.
        UserChange::AddUser(name) | UserChange::AddRole(name) if name.len() > 32_768 => false,
        UserChange::AddUser(name) => users.insert(name, [].into()).is_none(),
        UserChange::DeleteUser(name) => users.remove(&name).is_some(),
        UserChange::AddRole(name) => roles.insert(name, [].into()).is_none(),
        UserChange::DeleteRole(name) => {
            users.values_mut().for_each(|has| has.retain(|role| *role != name));
            roles.remove(&name).is_some()
        }
        UserChange::Grant(name, role) => {
            (role == "root" || roles.contains_key(&role))
                && users.get_mut(&name).is_some_and(|has| has.insert(role))
        }
        UserChange::Revoke(name, role) => users.get_mut(&name).is_some_and(|has| has.remove(&role)),
        UserChange::Permit(role, prefix) => roles.get_mut(&role).is_some_and(|has| has.insert(prefix)),
        UserChange::Forbid(role, prefix) => roles.get_mut(&role).is_some_and(|has| has.remove(&prefix)),
        UserChange::Enable | UserChange::Disable => {
            *is_on = *change == UserChange::Enable;
            users.get("root").is_some_and(|has| has.contains("root"))
        }
    }
}
