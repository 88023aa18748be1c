//! The certificate that each client really has, and what etcd lets the client do with it. `list-clients`, the status
//! and the pre-flight report of a restore all use this. Pure.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{ROOT, Users};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::tls::{self, Certificate};

use super::{admission, handed, trust, users};
use crate::reason::AccessTrouble;
use crate::relations::access::{AccessList, EARLIER_SUFFIX, Grant, Holder, successor};
use crate::relations::port_trust::Anchor;
use crate::remedy::joined;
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
    /// What it may do.
    pub rights: Rights,
    /// Its certificate, if it has one yet.
    pub certificate: Option<Certificate>,
}

/// What etcd lets a client do.
#[derive(Debug, PartialEq, Eq, derive_more::Display)]
pub enum Rights {
    /// The client can use all keys.
    #[display("not restricted")]
    All,
    /// The charm confines the client, or is meant to; the text says how far that holds.
    Confined(String),
    /// etcd rejects the client's certificate, which only the monitor service accepts.
    #[display("metrics only")]
    Metrics,
    /// An operator's roles decide.
    #[display("limited to the roles {}", joined(_0, " "))]
    Roles(BTreeSet<String>),
    /// The user that the client logs in as decides.
    #[display("needs a password")]
    Password,
    /// etcd denies every request, because the client's user is missing or has no role.
    #[display("locked out")]
    LockedOut {
        /// Whether the user exists.
        has_user: bool,
    },
    /// etcd's users cannot be read.
    #[display("not restricted (unconfirmed: etcd's users cannot be read)")]
    Unknown,
}

impl Listed {
    /// If the client is locked out, the command that gives it full access.
    pub fn command_to_admit(&self, unit: &UnitName) -> Option<String> {
        let Rights::LockedOut { has_user } = self.rights else { return None };
        let user = shlex::try_quote(&self.user).ok()?;
        let add = if has_user { String::new() } else { format!("etcdctl user add {user} --no-password && ") };
        let script = format!("{add}etcdctl user grant-role {user} {ROOT}");
        Some(format!("juju exec --unit {unit} -- bash -lc {}", shlex::try_quote(&script).ok()?))
    }
}

/// Every client that has a grant, with its rights under these `users`.
pub fn clients(w: &World, users: &Reading<Users>) -> Vec<Listed> {
    clients_in(w, &w.peers.access, users)
}

fn clients_in(w: &World, access: &AccessList, users: &Reading<Users>) -> Vec<Listed> {
    let grants = access.grants.iter().filter(|(_, grant)| grant.holder != Holder::Unit);
    grants.map(|(key, grant)| client(w, users, key, grant)).collect()
}

/// The clients that an operator's own users lock out. With `by_role` the charm adds missing users itself. The shared
/// pair exists even if nobody uses it, so only `list-clients` reports it.
pub(super) fn lockout(w: &World, access: &AccessList) -> Option<AccessTrouble> {
    if w.options.as_ref().ok()?.access.by_role || !w.etcd.users.known()?.is_on {
        return None;
    }
    let mut clients = clients_in(w, access, &w.etcd.users);
    clients.retain(|client| {
        let is_expired =
            client.certificate.as_ref().is_some_and(|leaf| leaf.not_after_s < tls::seconds(w.now_s));
        matches!(client.rights, Rights::LockedOut { .. }) && client.holder != Holder::Shared && !is_expired
    });
    let first = clients.first()?;
    Some(AccessTrouble::LockedOut {
        names: joined(clients.iter().map(|client| &client.handle), ", "),
        first: first.handle.clone(),
        command: first.command_to_admit(&w.unit)?,
    })
}

/// Whether some member may also admit anybody with a certificate from the server CA.
pub fn admits_others(w: &World) -> bool {
    !trust::is_server_ca_dropped(w, &Anchor::ServerCaForClients)
}

/// A relation may have been handed another pair than its grant's, such as the shared one.
fn client(w: &World, users: &Reading<Users>, key: &str, grant: &Grant) -> Listed {
    let relation = w.related.iter().find(|one| one.relation.tag() == key);
    let handed = relation.and_then(|one| handed::published(w, one));
    // The name of an earlier grant is only a label, so its certificate has to tell the user.
    let identifying = if successor(key).is_some() { grant.leaf() } else { handed.clone() };
    let user = identifying.and_then(|leaf| leaf.common_name).unwrap_or_else(|| grant.name.clone());
    // Prometheus may still have the shared pair from an earlier release, until it can be handed its own.
    let has_own_pair = handed.as_ref().is_none_or(|leaf| grant.serials.contains(&leaf.serial));
    let is_rejected = grant.holder == Holder::Prometheus && has_own_pair;
    Listed {
        handle: grant.handle(key),
        holder: grant.holder,
        rights: if is_rejected { Rights::Metrics } else { rights(w, users, &user, grant) },
        user,
        certificate: handed.or_else(|| grant.leaf()),
    }
}

fn rights(w: &World, users: &Reading<Users>, user: &str, grant: &Grant) -> Rights {
    let is_operators = users.known().is_some_and(|users| users.is_on && users::is_operators(users, user));
    if let Some((_, prefixes)) = &grant.confined
        && !is_operators
        && grant.name.strip_suffix(EARLIER_SUFFIX).unwrap_or(&grant.name) == user
    {
        return Rights::Confined(confinement(w, users, user, grant, prefixes));
    }
    let Some(users) = users.known() else { return Rights::Unknown };
    if !users.is_on {
        return Rights::All;
    }
    if grant.uses_password() {
        return Rights::Password;
    }
    match users.users.get(user) {
        Some(roles) if roles.contains(ROOT) => Rights::All,
        Some(roles) if !roles.is_empty() => Rights::Roles(roles.clone()),
        roles => Rights::LockedOut { has_user: roles.is_some() },
    }
}

fn confinement(
    w: &World,
    users: &Reading<Users>,
    user: &str,
    grant: &Grant,
    prefixes: &BTreeSet<String>,
) -> String {
    let mut keys = format!("only {}", joined(prefixes, " "));
    if let Some(version) = admission::leaking_version(w) {
        keys += &format!(" (but can watch all keys on etcd {version})");
    }
    match users {
        _ if grant.holder == Holder::Proxy => {
            "not restricted (prefixes do not cover the peer port)".to_owned()
        }
        Reading::Known(users) if users::confines(users, user, prefixes) => keys,
        Reading::Known(_) => "not restricted (etcd's users or roles were changed)".to_owned(),
        Reading::Unknown(_) => format!("{keys} (unconfirmed: etcd's users cannot be read)"),
    }
}
