//! Which clients will not work after a restore, and how to fix that. `restore` reports the same with and without
//! `check=true`. Pure.

use etcd_charm_ports::etcd::Accounts;
use etcd_charm_ports::lists::abridged;

use super::restore_plan::Plan;
use super::revision::LUA_MAX;
use crate::decide::trust::access::listing::{self, Rights};
use crate::decide::trust::access::users::SWITCH;
use crate::relations::access::Holder;
use crate::world::{Reading, World};

/// One line for each client, or kind of client, that will not work as it does now. `accounts` are the users of the
/// data that is built, so they include those that the charm adds.
pub fn affected_clients(w: &World, plan: &Plan, accounts: &Accounts) -> Vec<String> {
    // Without `by_role`, the next hooks disable the authentication that the charm had enabled in the snapshot.
    let disabled = Accounts::default();
    let accounts = if accounts.roles.contains(SWITCH) && !is_by_role(w) { &disabled } else { accounts };
    let mut lines = Vec::new();
    for client in listing::clients(w, &Reading::Known(accounts.users.clone())) {
        let shared = if client.holder == Holder::Shared { " (the shared certificate)" } else { "" };
        let subject = format!("{}{shared}", client.handle);
        if let Some(command) = client.command_to_admit(&w.unit) {
            lines.push(format!(
                "{subject} will be locked out; to give it full access after the restore: {command}"
            ));
        } else if matches!(client.rights, Rights::Roles(_)) {
            lines.push(format!(
                "{subject} will be {}; check those roles with etcdctl role get",
                client.rights
            ));
        }
    }
    lines.extend(password_logins(w, accounts));
    if accounts.users.is_on && !is_by_role(w) && listing::admits_others(w) {
        lines.push("any other client with a certificate from the server CA will be locked out, unless an etcd user with a role has the certificate's common name; create one with etcdctl user add and etcdctl user grant-role".to_owned());
    }
    lines.extend(gateway(w, accounts));
    if plan.revision > LUA_MAX {
        lines.push("Lua clients such as APISIX will miss writes, because revisions already have more than 14 digits; copy their keys to a new application with etcdctl make-mirror".to_owned());
    }
    lines
}

fn is_by_role(w: &World) -> bool {
    w.options.as_ref().is_ok_and(|options| options.access.by_role)
}

/// The holders of a certificate for password logins, if the restored data lets nobody log in. Nothing changes for them if
/// authentication is disabled already.
fn password_logins(w: &World, accounts: &Accounts) -> Vec<String> {
    if !accounts.users.is_on && w.etcd.users.known().is_some_and(|now| !now.is_on) {
        return Vec::new();
    }
    let remedy = if !accounts.users.is_on {
        "authentication will be disabled after the restore; create its user and run etcdctl auth enable, or remove the password from the client"
    } else if accounts.with_password.is_empty() {
        "the restored data has no user with a password; create its user with etcdctl user add and etcdctl user grant-role"
    } else {
        return Vec::new();
    };
    let grants = w.peers.access.grants.iter().filter(|(_, grant)| grant.uses_password());
    grants.map(|(key, grant)| format!("{} will be unable to log in: {remedy}", grant.handle(key))).collect()
}

/// The charm cannot know which clients use the JSON gateway. With `by_role` and no passwords, none can have done so.
fn gateway(w: &World, accounts: &Accounts) -> Option<String> {
    if !accounts.users.is_on || (is_by_role(w) && accounts.with_password.is_empty()) {
        return None;
    }
    let users =
        if accounts.with_password.is_empty() { "none".to_owned() } else { abridged(&accounts.with_password) };
    Some(format!(
        "clients of the JSON gateway, such as Patroni and APISIX, will need a user with a password (users with a password in the restored data: {users}) and a certificate from: juju run {}/leader package-client-credentials name=NAME password-login=true",
        w.unit.application()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::disasters::restore_plan::{self, Snapshot};
    use crate::relations::access::Grant;
    use crate::rig::worlds::{settled, three};
    use crate::world::{Heard, Leadership};

    #[test]
    fn every_client_that_will_not_work_is_named() {
        let mut w = settled(0, &three());
        w.leadership = Leadership::Leader;
        let grant = |name: &str| (name.to_owned(), Grant::new(Holder::Person, name, name));
        w.peers.access.grants = ["admin", "missing", "reader"].map(grant).into();
        let mut plan = restore_plan::plan(&w, &Heard::default(), Snapshot { bytes: 1, revision: 1 }).unwrap();
        let mut accounts = Accounts::default();
        accounts.users.users.insert("admin".into(), ["root".into()].into());
        accounts.users.users.insert("reader".into(), ["read".into()].into());
        assert!(affected_clients(&w, &plan, &accounts).is_empty());

        accounts.users.is_on = true;
        plan.revision = LUA_MAX + 1;
        let lines = affected_clients(&w, &plan, &accounts);
        let starts = [
            "missing will be locked out",
            "reader will be limited to the roles read",
            "any other client",
            "clients of the JSON",
            "Lua clients",
        ];
        assert_eq!(lines.len(), starts.len(), "{lines:?}");
        assert!(lines.iter().zip(starts).all(|(line, start)| line.starts_with(start)), "{lines:?}");

        accounts.roles.insert(SWITCH.to_owned());
        assert_eq!(affected_clients(&w, &plan, &accounts), lines[4..], "authentication will be disabled");
    }
}
