//! etcd's users and roles, which the leader keeps with `client_access=by_role`: one user for each grant. It changes
//! only what differs, since each change fails the requests that are under way.
//!
//! What is the charm's is marked by roles in etcd itself, so that is still known after a restore. Other users are
//! never touched, and users and roles are turned off only if the charm has turned them on.

use std::collections::{BTreeMap, BTreeSet};

use super::trust;
use crate::decide::Next;
use crate::etcd::{ROOT, UserChange, Users};
use crate::options::Access;
use crate::relations::access::{Grant, Holder, Ledger};
use crate::relations::authority::SHARED_NAME;
use crate::step::Step;
use crate::world::World;

/// A role without permissions that each of the charm's users has.
const MARK: &str = "etcd-charm/managed";
/// A role that exists from before a user is added until it has that mark, since a hook may die between the two; the
/// user's name follows.
const ADDING: &str = "etcd-charm/adding-";
/// A role that exists while the charm has turned users and roles on.
const SWITCH: &str = "etcd-charm/enabled";
/// The role with a user's prefixes; its name follows.
const KEYS_OF: &str = "etcd-charm/keys-of-";

/// The prefixes to which a grant is confined; `None` for the role `root`. Prometheus reads no keys.
pub(crate) fn prefixes(access: &Access, grant: &Grant) -> Option<BTreeSet<String>> {
    match grant.holder {
        Holder::EtcdClient => Some(grant.prefix.iter().cloned().collect()),
        Holder::Prometheus if grant.name.contains("prometheus-") => Some(BTreeSet::new()),
        // One from the time of the Python charm shares its user.
        Holder::Prometheus | Holder::Shared | Holder::Unit => None,
        Holder::Db | Holder::Proxy | Holder::Person => {
            names(grant).find_map(|name| access.prefixes.get(name)).cloned()
        }
    }
}

/// By which `client_prefixes` may name it: that of its user counts too, unless it is the shared one.
fn names(grant: &Grant) -> impl Iterator<Item = &String> {
    [&grant.name, &grant.owner].into_iter().filter(|name| **name == grant.owner || *name != SHARED_NAME)
}

/// Whether there is such a user, and the charm has not added it.
pub(super) fn is_operators(users: &Users, name: &str) -> bool {
    users.users.get(name).is_some_and(|roles| !roles.contains(MARK))
        && !users.roles.contains_key(&format!("{ADDING}{name}"))
}

pub(crate) fn next(w: &World, ledger: &Ledger) -> Option<Next> {
    let changes = changes(w, ledger)?;
    if changes.is_empty() { None } else { Next::unless_failed(w, Step::ChangeUsers(changes)) }
}

/// Whoever can get a certificate from the signer can be any user, and a single certificate without a user could do
/// everything. So the switch waits for both to be gone.
fn changes(w: &World, ledger: &Ledger) -> Option<Vec<UserChange>> {
    let (access, users) = (&w.options.as_ref().ok()?.access, w.etcd.users.known()?);
    ledger.authorities.as_ref()?;
    if !access.by_role {
        return (users.roles.is_empty() || trust::has_no_singles(w)).then(|| take_back(users));
    }
    let mut all = keep(access, ledger, users);
    if !users.is_on && trust::has_left_the_signer(w) {
        let root = users.users.get(ROOT);
        all.extend(root.is_none().then(|| UserChange::AddUser(ROOT.to_owned())));
        all.extend(
            root.is_none_or(|has| !has.contains(ROOT)).then(|| UserChange::Grant(ROOT.into(), ROOT.into())),
        );
        all.extend((!users.roles.contains_key(SWITCH)).then(|| UserChange::AddRole(SWITCH.to_owned())));
        all.push(UserChange::Enable);
    }
    Some(all)
}

/// Users whose access has ended go first, so that no refusal holds that up. A user gets its new rights before it loses
/// the old ones.
fn keep(access: &Access, ledger: &Ledger, users: &Users) -> Vec<UserChange> {
    let grants = ledger.grants.values().filter(|it| it.holder != Holder::Unit && it.name != ROOT);
    let wanted: BTreeMap<&String, _> = grants
        .filter(|it| !is_operators(users, &it.name))
        .map(|it| (&it.name, prefixes(access, it)))
        .collect();
    let ended = users.users.keys().filter(|name| !is_operators(users, name) && !wanted.contains_key(name));
    let mut all: Vec<UserChange> = ended.map(|name| UserChange::DeleteUser(name.clone())).collect();
    all.extend((!users.roles.contains_key(MARK)).then(|| UserChange::AddRole(MARK.to_owned())));
    let mut adding: BTreeSet<String> =
        users.roles.keys().filter(|role| role.starts_with(ADDING)).cloned().collect();
    let none = BTreeSet::new();
    for (name, prefixes) in &wanted {
        let role = if prefixes.is_some() { format!("{KEYS_OF}{name}") } else { ROOT.to_owned() };
        if let Some(prefixes) = prefixes {
            all.extend((!users.roles.contains_key(&role)).then(|| UserChange::AddRole(role.clone())));
            let has = users.roles.get(&role).unwrap_or(&none);
            all.extend(prefixes.difference(has).map(|new| UserChange::Permit(role.clone(), new.clone())));
            all.extend(has.difference(prefixes).map(|old| UserChange::Forbid(role.clone(), old.clone())));
        }
        if !users.users.contains_key(*name) {
            let role = format!("{ADDING}{name}");
            all.extend(adding.insert(role.clone()).then_some(UserChange::AddRole(role)));
            all.push(UserChange::AddUser((*name).clone()));
        }
        let has = users.users.get(*name).unwrap_or(&none);
        let lacks = [MARK, &role].into_iter().filter(|role| !has.contains(*role));
        all.extend(lacks.map(|role| UserChange::Grant((*name).clone(), role.to_owned())));
        all.extend(
            (prefixes.is_some() && has.contains(ROOT))
                .then(|| UserChange::Revoke((*name).clone(), ROOT.into())),
        );
    }
    all.extend(adding.into_iter().map(UserChange::DeleteRole));
    let is_unused = |role: &&String| {
        role.strip_prefix(KEYS_OF).is_some_and(|name| !matches!(wanted.get(&name.to_owned()), Some(Some(_))))
    };
    all.extend(users.roles.keys().filter(is_unused).map(|role| UserChange::DeleteRole(role.clone())));
    all
}

/// If the operator had turned users and roles on, they stay on, and the charm's users become the operator's with
/// the role `root`. The switch goes last: while it is there, the next run repeats this.
fn take_back(users: &Users) -> Vec<UserChange> {
    let stays_on = users.is_on && !users.roles.contains_key(SWITCH);
    let mut all = Vec::from_iter((users.is_on && !stays_on).then_some(UserChange::Disable));
    for (name, roles) in users.users.iter().filter(|(name, _)| !is_operators(users, name)) {
        match stays_on {
            true if roles.contains(ROOT) => {}
            true => all.push(UserChange::Grant(name.clone(), ROOT.to_owned())),
            false => all.push(UserChange::DeleteUser(name.clone())),
        }
    }
    let roles = users
        .roles
        .keys()
        .filter(|role| *role != SWITCH)
        .chain(users.roles.get_key_value(SWITCH).map(|it| it.0));
    all.extend(roles.map(|role| UserChange::DeleteRole(role.clone())));
    all
}

/// Notes in the ledger what etcd enforces. A watch goes on after its user has lost the right to it, so whenever a
/// client that may have one is confined anew, the members restart.
pub(super) fn record(w: &World, ledger: &mut Ledger) {
    let (Ok(options), Some(users)) = (&w.options, w.etcd.users.known()) else { return };
    let (access, Some(cluster)) = (&options.access, w.cluster()) else { return };
    let is_enforced = access.by_role && users.is_on;
    if is_enforced && !keep(access, ledger, users).is_empty() {
        return;
    }
    let mut narrows = false;
    for (key, grant) in &mut ledger.grants {
        let now = prefixes(access, grant).filter(|_| is_enforced && !is_operators(users, &grant.name));
        let had = grant.confined.as_ref().filter(|(of, _)| *of == cluster).map(|(_, had)| had);
        let is_less = now.as_ref().is_some_and(|now| {
            had.is_none_or(|had| had.iter().any(|old| !now.iter().any(|new| old.starts_with(new))))
        });
        let is_known = w.peers.ledger.grants.get(key).is_some_and(|before| before.certificate.is_some());
        narrows |= is_less && is_known && grant.holder != Holder::Prometheus;
        grant.confined = now.map(|now| (cluster, now));
    }
    ledger.epoch += u64::from(narrows);
}

pub(super) fn note(w: &World, ledger: &Ledger) -> Option<String> {
    let access = &w.options.as_ref().ok().filter(|options| options.access.by_role && w.leads())?.access;
    let Some(users) = w.etcd.users.known() else {
        return w.etcd.users.why_unknown().map(|why| format!("etcd's users cannot be read: {why}"));
    };
    if !users.is_on {
        return Some("users and roles stay off until every member trusts only the own authority".to_owned());
    }
    let is_unknown = |name: &&String| {
        !ledger
            .grants
            .values()
            .any(|grant| grant.holder != Holder::Shared && names(grant).any(|it| it == *name))
    };
    let is_related = |name: &&String| w.related.iter().any(|one| one.application == **name);
    if let Some(name) = access.prefixes.keys().filter(is_unknown).find(|name| !is_related(name)) {
        return Some(format!(
            "client_prefixes confines nobody by the name {name}: it takes related applications and people"
        ));
    }
    let mut named = ledger.grants.values().filter(|it| it.holder != Holder::Unit);
    if let Some(Grant { name, .. }) =
        named.find(|it| users.users.get(&it.name).is_some_and(BTreeSet::is_empty))
    {
        return Some(format!("{name} gets no keys, since that user has no role: etcdctl user delete {name}"));
    }
    let mut confined =
        ledger.grants.values().filter(|grant| prefixes(access, grant).is_some_and(|all| !all.is_empty()));
    let name = &confined.find(|grant| is_operators(users, &grant.name))?.name;
    Some(format!("{name} is not confined, since that user is not the charm's: etcdctl user delete {name}"))
}
