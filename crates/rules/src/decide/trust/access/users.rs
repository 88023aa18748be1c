//! etcd's users and roles, which the leader keeps with `client_access=by_role`: one user for each client's grant. The
//! leader changes only what differs, since each change fails the requests that are under way.
//!
//! Roles in etcd itself mark which users are the charm's, so that is still known after a restore. Other users are never
//! touched, except that the user `root` gets the role `root`, and users and roles are turned off only if the charm has
//! turned them on.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{ROOT, UserChange, Users};

use super::{handed, trust};
use crate::decide::Next;
use crate::options::{ALL, Access, Options};
use crate::reason::AccessTrouble;
use crate::relations::access::{AccessList, Grant, Holder, successor};
use crate::relations::authority::SHARED_NAME;
use crate::relations::port_trust::{Anchor, UnitPortTrust};
use crate::step::Step;
use crate::world::World;

/// A role without permissions that each of the charm's users has.
const MARK: &str = "etcd-charm/managed";
/// A role without permissions that takes the place of `MARK` with `client_access=full`, if the operator keeps users and
/// roles on. The charm leaves such a user alone until the next `by_role`.
const RELEASED: &str = "etcd-charm/released";
/// The prefix of a role that exists from before a user is added until the user has the role `MARK`, since a hook may
/// die between the two. The user's name follows.
const ADDING: &str = "etcd-charm/adding-";
/// A role that exists while the charm has turned users and roles on.
pub(crate) const SWITCH: &str = "etcd-charm/enabled";
/// The prefix of the role that permits a confined user its keys. The user's name follows.
const KEYS_OF: &str = "etcd-charm/keys-of-";

/// The prefixes to which the options confine a grant; `None` if its user gets the role `root`, or it has no user.
pub(crate) fn prefixes(access: &Access, grant: &Grant) -> Option<BTreeSet<String>> {
    match grant.holder {
        Holder::EtcdClient => Some(grant.prefix.iter().cloned().collect()),
        Holder::Prometheus | Holder::Shared | Holder::Unit => None,
        _ if grant.name == SHARED_NAME || grant.uses_password() => None,
        Holder::Db | Holder::Proxy | Holder::Person => access.prefixes_of(names(grant)).cloned(),
    }
}

/// The names by which `client_prefixes` may confine a grant: its user's, unless that is `client`, and its owner's.
fn names(grant: &Grant) -> impl Iterator<Item = &String> {
    [&grant.name, &grant.owner].into_iter().filter(|name| **name == grant.owner || *name != SHARED_NAME)
}

/// Whether this user is the operator's: it exists, and the charm has not added it. A released user becomes the
/// operator's when they take the role `root` from it, so the charm never widens what they have narrowed.
pub(super) fn is_operators(users: &Users, name: &str) -> bool {
    let is_as_released = |roles: &BTreeSet<String>| roles.contains(RELEASED) && roles.contains(ROOT);
    users.users.get(name).is_some_and(|roles| !roles.contains(MARK) && !is_as_released(roles))
        && !users.roles.contains_key(&format!("{ADDING}{name}"))
}

/// Whether the charm manages etcd's users.
pub(super) fn are_managed(users: &Users) -> bool {
    users.roles.contains_key(MARK)
}

/// Whether etcd lets the client with this name use no keys beyond these prefixes.
pub(super) fn confines(users: &Users, name: &str, prefixes: &BTreeSet<String>) -> bool {
    let is_refused = !users.users.contains_key(name);
    users.is_on && (is_refused || changes_to_keep(users, name, Some(prefixes)).is_empty())
}

/// Makes etcd's users and roles match the grants with `client_access=by_role`. Otherwise removes the charm's users and
/// roles, once no server trusts a single certificate any more.
pub(crate) fn sync_with_grants(w: &World, access_list: &AccessList) -> Option<Next> {
    let (access, users) = (&w.options.as_ref().ok()?.access, w.etcd.users.known()?);
    let changes = match access.by_role {
        _ if access_list.grants.is_empty() => Vec::new(),
        true => changes_to_enforce(w, access, access_list, users),
        false if users.roles.keys().all(|role| role == RELEASED) => Vec::new(),
        // With users and roles off, a single certificate could do everything.
        false if trust::has_no_singles(w, access_list) => vec![changes_to_take_back(access_list, users)],
        // Until they are turned off, a client without a user could do nothing.
        false if users.is_on && are_managed(users) => changes_per_user(access, access_list, users),
        false => Vec::new(),
    };
    let changes: Vec<_> = changes.into_iter().filter(|some| !some.is_empty()).collect();
    if changes.is_empty() { None } else { Next::unless_failed(w, Step::ChangeUsers(changes)) }
}

/// A function that, given the users in restored data, returns the changes that they need before any client can reach
/// that data. `is_on` says whether that data has users and roles on. `None` if it needs no changes, whatever its users.
///
/// # Errors
///
/// The charm or the restored data has users, and invalid options do not say what each of them may do.
pub fn changes_for_restored(
    w: &World,
    is_on: bool,
) -> Result<Option<impl Fn(&Users) -> Vec<Vec<UserChange>>>, String> {
    let access_list = &w.peers.access;
    let is_enforced = access_list.grants.values().any(|grant| grant.confined.is_some()) || trusts_singles(w);
    let has_users = w.etcd.users.known().is_some_and(are_managed);
    match &w.options {
        Ok(Options { access, .. }) => {
            let enforces = access.by_role || is_enforced;
            let changes = move |users: &Users| match enforces {
                true => changes_to_enforce(w, access, access_list, users),
                false => changes_to_admit(access, access_list, users),
            };
            Ok((enforces || is_on).then_some(changes))
        }
        Err(_) if is_enforced || has_users || is_on => Err(
            "nothing was changed: an option is invalid, so the charm cannot tell what access each client \
             should have to the restored data; correct the option that juju status names, then run this \
             action again"
                .to_owned(),
        ),
        Err(_) => Ok(None),
    }
}

/// Data from a time with `by_role` refuses later clients until a hook has turned its users and roles off.
fn changes_to_admit(access: &Access, access_list: &AccessList, users: &Users) -> Vec<Vec<UserChange>> {
    if !are_managed(users) {
        return Vec::new();
    }
    let mut all = changes_per_user(access, access_list, users);
    all.retain(|group| group.iter().any(|change| matches!(change, UserChange::AddUser(_))));
    all
}

/// Whether this unit's files have a single certificate, or any unit's server may still trust one.
fn trusts_singles(w: &World) -> bool {
    trust::has_singles(&w.host.tls.port_trust.record.trust)
        || trust::has_singles(&UnitPortTrust::read(&w.peers.own).trusted)
        || w.peers.existing().any(|(_, peer)| trust::has_singles(&peer.port_trust.trusted))
}

/// The groups of changes that give each grant its user, and then turn users and roles on.
///
/// Whoever can get a certificate from the server CA can be any user. So users and roles are turned on only once no
/// client port trusts that CA, or if a single certificate is trusted, which could otherwise do everything.
fn changes_to_enforce(
    w: &World,
    access: &Access,
    access_list: &AccessList,
    users: &Users,
) -> Vec<Vec<UserChange>> {
    let mut all = changes_per_user(access, access_list, users);
    if !users.is_on && (trust::is_server_ca_dropped(w, &Anchor::ServerCaForClients) || trusts_singles(w)) {
        let (root, mut last) = (users.users.get(ROOT), Vec::new());
        last.extend(root.is_none().then(|| UserChange::AddUser(ROOT.to_owned())));
        last.extend(
            root.is_none_or(|has| !has.contains(ROOT)).then(|| UserChange::Grant(ROOT.into(), ROOT.into())),
        );
        last.extend((!users.roles.contains_key(SWITCH)).then(|| UserChange::AddRole(SWITCH.to_owned())));
        last.push(UserChange::Enable);
        all.push(last);
    }
    all
}

/// The changes that add, update and remove the charm's users, in one group for each user, which depends on no other
/// user's. An earlier grant shares the user of a current one.
fn changes_per_user(access: &Access, access_list: &AccessList, users: &Users) -> Vec<Vec<UserChange>> {
    let current =
        access_list.grants.iter().filter(|(key, _)| successor(key).is_none()).map(|(_, grant)| grant);
    let wanted: BTreeMap<&str, _> = current
        .filter(|it| !it.uses_password() && !matches!(it.holder, Holder::Unit | Holder::Prometheus))
        .filter(|it| it.name != ROOT && !is_operators(users, &it.name))
        .map(|it| (it.name.as_str(), prefixes(access, it)))
        .collect();
    let of_roles =
        users.roles.keys().filter_map(|role| role.strip_prefix(ADDING).or(role.strip_prefix(KEYS_OF)));
    let own = users.users.keys().map(String::as_str).filter(|name| !is_operators(users, name));
    let ended: BTreeSet<&str> = own.chain(of_roles).filter(|name| !wanted.contains_key(name)).collect();
    let mark = (!users.roles.contains_key(MARK)).then(|| vec![UserChange::AddRole(MARK.to_owned())]);
    let kept = wanted.iter().map(|(name, prefixes)| changes_to_keep(users, name, prefixes.as_ref()));
    let all = ended.into_iter().map(|name| changes_to_end(users, name)).chain(mark).chain(kept);
    all.filter(|some| !some.is_empty()).collect()
}

/// The changes that delete a user, if it is the charm's, and the roles that the charm has made for it.
fn changes_to_end(users: &Users, name: &str) -> Vec<UserChange> {
    let is_own = users.users.contains_key(name) && !is_operators(users, name);
    let roles = [ADDING, KEYS_OF].map(|kind| format!("{kind}{name}"));
    let roles = roles.into_iter().filter(|role| users.roles.contains_key(role)).map(UserChange::DeleteRole);
    is_own.then(|| UserChange::DeleteUser(name.to_owned())).into_iter().chain(roles).collect()
}

/// The changes that give a user exactly these prefixes, or the role `root` for `None`, and add it if it is missing. The
/// user gets its new rights before it loses the old ones.
fn changes_to_keep(users: &Users, name: &str, prefixes: Option<&BTreeSet<String>>) -> Vec<UserChange> {
    let (mut all, none) = (Vec::new(), BTreeSet::new());
    let (own, adding) = (format!("{KEYS_OF}{name}"), format!("{ADDING}{name}"));
    let lacks = |role: &str| !users.roles.contains_key(role);
    if let Some(prefixes) = prefixes {
        all.extend(lacks(&own).then(|| UserChange::AddRole(own.clone())));
        let has = users.roles.get(&own).unwrap_or(&none);
        all.extend(prefixes.difference(has).map(|new| UserChange::Permit(own.clone(), new.clone())));
        all.extend(has.difference(prefixes).map(|old| UserChange::Forbid(own.clone(), old.clone())));
    }
    let is_new = !users.users.contains_key(name);
    if is_new {
        all.extend(lacks(&adding).then(|| UserChange::AddRole(adding.clone())));
        all.push(UserChange::AddUser(name.to_owned()));
    }
    let (has, role) = (users.users.get(name).unwrap_or(&none), if prefixes.is_some() { &own } else { ROOT });
    let new = [MARK, role].into_iter().filter(|role| !has.contains(*role));
    all.extend(new.map(|role| UserChange::Grant(name.to_owned(), role.to_owned())));
    if prefixes.is_some() {
        let others = has.iter().filter(|other| ![MARK, role].contains(&other.as_str()));
        all.extend(others.map(|other| UserChange::Revoke(name.to_owned(), other.clone())));
    } else if !lacks(&own) {
        all.push(UserChange::DeleteRole(own));
    }
    all.extend((is_new || !lacks(&adding)).then_some(UserChange::DeleteRole(adding)));
    all
}

/// The changes that remove the charm's users and roles, and turn users and roles off.
///
/// If the operator had turned them on, they stay on, and the users that still have a grant are released with the role
/// `root`. The role `SWITCH` is deleted last: while it is there, the next run repeats these changes.
fn changes_to_take_back(access_list: &AccessList, users: &Users) -> Vec<UserChange> {
    let stays_on = users.is_on && !users.roles.contains_key(SWITCH);
    let mut all = Vec::from_iter((users.is_on && !stays_on).then_some(UserChange::Disable));
    if stays_on && !users.roles.contains_key(RELEASED) {
        all.push(UserChange::AddRole(RELEASED.to_owned()));
    }
    for (name, roles) in users.users.iter().filter(|(name, _)| !is_operators(users, name)) {
        if stays_on && access_list.grants.values().any(|grant| grant.name == *name) {
            let missing = [ROOT, RELEASED].into_iter().filter(|role| !roles.contains(*role));
            all.extend(missing.map(|role| UserChange::Grant(name.clone(), role.to_owned())));
        } else {
            all.push(UserChange::DeleteUser(name.clone()));
        }
    }
    let mut ended = Vec::from_iter(users.roles.keys().filter(|role| !stays_on || *role != RELEASED));
    ended.sort_by_key(|role| *role == SWITCH);
    all.extend(ended.into_iter().map(|role| UserChange::DeleteRole(role.clone())));
    all
}

/// Records in each grant the prefixes to which etcd confines it. A watch goes on after its user has lost the right to
/// it. So whenever a client that may have a watch loses keys, the epoch grows, and the members restart.
pub(super) fn record(w: &World, access_list: &mut AccessList) {
    let Some(users) = w.etcd.users.known() else { return };
    let Ok(options) = &w.options else { return forget_outdated_prefixes(users, access_list) };
    let (access, Some(cluster)) = (&options.access, w.cluster()) else { return };
    let is_enforced = access.by_role && users.is_on;
    let mut narrows = false;
    for (key, grant) in access_list.grants.iter_mut().filter(|(key, _)| successor(key).is_none()) {
        let now = prefixes(access, grant).filter(|_| is_enforced && !is_operators(users, &grant.name));
        if now.is_some() && !changes_to_keep(users, &grant.name, now.as_ref()).is_empty() {
            continue;
        }
        let had = grant.confined.as_ref().map(|(_, had)| had);
        let is_less = now.as_ref().is_some_and(|now| {
            had.is_none_or(|had| had.iter().any(|old| !now.iter().any(|new| old.starts_with(new))))
        });
        let before = w.peers.access.grants.get(key);
        let is_known = before.is_some_and(|before| before.certificate.is_some() && before.name == grant.name);
        narrows |= is_less && is_known;
        grant.confined = now.map(|now| (cluster, now));
    }
    access_list.epoch += u64::from(narrows);
}

/// A hook that failed may have changed a user without recording it, and invalid options do not say how. Such a client
/// counts as unconfined, so its watches end when it is confined again. A consumer's prefix does not come from an option.
fn forget_outdated_prefixes(users: &Users, access_list: &mut AccessList) {
    for grant in access_list.grants.values_mut().filter(|grant| grant.holder != Holder::EtcdClient) {
        grant.confined.take_if(|(_, prefixes)| !confines(users, &grant.name, prefixes));
    }
}

/// On the leader, with `client_access=by_role`: the first reason why clients are not confined as the options say.
pub(super) fn first_trouble(w: &World, access_list: &AccessList) -> Option<AccessTrouble> {
    let access = &w.options.as_ref().ok().filter(|options| options.access.by_role && w.leads())?.access;
    let Some(users) = w.etcd.users.known() else {
        return w.etcd.users.why_unknown().map(|why| AccessTrouble::UsersUnread { why: why.to_owned() });
    };
    if !users.is_on {
        return Some(AccessTrouble::UsersOff);
    }
    let mut with_password = access_list.grants.values().filter(|grant| grant.uses_password());
    if let Some(grant) = with_password.find(|grant| access.prefixes.contains_key(&grant.name)) {
        return Some(AccessTrouble::PasswordClient { name: grant.name.clone() });
    }
    let grants = || access_list.grants.values().filter(|grant| !grant.uses_password());
    // An entry for the shared pair's user has no effect, since that user is never confined. So its name counts as
    // unknown, whether it is `client` or another that the server CA has chosen.
    let is_unknown = |name: &&String| {
        grants().any(|grant| grant.holder == Holder::Shared && grant.name == **name)
            || !grants().any(|grant| grant.holder != Holder::Shared && names(grant).any(|it| it == *name))
    };
    // With an entry such as `my-app-db-7=*`, a relation of the Python charm keeps the shared name, so no grant is
    // called `my-app-db-7`. The relations' own names therefore count as known too.
    let served = || w.related.iter().filter(|one| handed::holder(one.endpoint).is_some());
    let is_related = |name: &&String| {
        *name == ALL
            || w.related.iter().any(|one| one.application == **name)
            || served().any(|one| one.common_name() == **name)
    };
    if let Some(name) = access.prefixes.keys().filter(is_unknown).find(|name| !is_related(name)) {
        return Some(AccessTrouble::UnknownName { name: name.clone() });
    }
    let mut named = grants().filter(|it| it.holder != Holder::Unit);
    if let Some(Grant { name, .. }) =
        named.find(|it| users.users.get(&it.name).is_some_and(BTreeSet::is_empty))
    {
        return Some(AccessTrouble::NoRole { name: name.clone() });
    }
    let mut confined = grants().filter(|grant| prefixes(access, grant).is_some());
    let name = &confined.find(|grant| is_operators(users, &grant.name))?.name;
    Some(AccessTrouble::NotConfined { name: name.clone() })
}
