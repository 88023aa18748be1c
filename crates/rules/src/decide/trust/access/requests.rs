//! Requests on `etcd-client`. The consumer chooses its own name and prefix, so both are checked; its certificate is
//! first trusted only once users and roles are on, and it is answered only once it can get in.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::ROOT;
use etcd_charm_ports::times;
use etcd_charm_ports::tls::{self, Certificate};

use super::admission::{self, Refusal};
use super::handed::knows_its_relations;
use super::{trust, users};
use crate::options::{ALL, OWN_KEYS, overlap};
use crate::reason::AccessTrouble;
use crate::relations::access::{AccessList, Grant, Holder, earlier, successor};
use crate::relations::authority::SHARED_NAME;
use crate::relations::etcd_client::{self, AccessRequest};
use crate::relations::port_trust::Anchor;
use crate::relations::{Endpoint, PLAIN, is_plain};
use crate::world::{Related, World};

/// The prefix and the single key under which Kubernetes stores its data.
const KUBERNETES: [&str; 2] = ["/registry/", "compact_rev_key"];
/// Several applications may be granted the very same prefix below this one, as the library `rollingops` requires.
const ROLLINGOPS: &str = "/rollingops/";

/// The most grants on `etcd-client`, earlier ones included. Each TLS handshake names the subjects of all trusted
/// certificates, and has room for 64 KiB.
const GRANTS_MAX: usize = 100;
/// A new certificate or prefix can restart the members, so one relation gets only so many changes in an hour.
const CHANGES_MAX: usize = 6;
const HOUR_S: u64 = 3600;

/// What becomes of one request.
enum Verdict {
    /// The request is granted for this certificate.
    Granted(Box<Certificate>),
    /// The request is refused for this reason, and a grant that it has ends.
    Refused(String),
    /// The request is the first of its relation, and etcd would not keep it to its prefix.
    NotAdmitted(Refusal),
    /// The request cannot be decided now, and keeps the grant that it has; with the reason, if the operator has to
    /// know.
    Unknown(Option<String>),
}

/// The key of this request's grant in the access list.
fn key(one: &Related, request: &AccessRequest) -> String {
    format!("{}/{}", one.relation.tag(), request.request_id.as_deref().unwrap_or_default())
}

/// The relations on `etcd-client`.
pub(super) fn relations(w: &World) -> impl Iterator<Item = &Related> {
    w.related.iter().filter(|one| one.endpoint == Endpoint::EtcdClient)
}

fn access_requests(one: &Related) -> Result<Vec<AccessRequest>, String> {
    etcd_client::access_requests(one.said_by_application.known().ok_or("its databag cannot be read")?)
}

/// Why a client may not choose this name: it is, or may one day be, somebody else's user. `key` is that of the client's
/// own grant, which may have the name already.
pub(crate) fn why_name_is_taken(
    w: &World,
    access_list: &AccessList,
    key: &str,
    name: &str,
) -> Option<String> {
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let is_of_relation =
        ["-db-", "-proxy-", "-prometheus-"].iter().any(|end| format!("-{stem}").ends_with(end));
    let is_of_unit = stem == "member " || stem == format!("{}-", w.unit.application());
    let is_reserved =
        ["", ROOT, SHARED_NAME].contains(&name) || (stem != name && (is_of_relation || is_of_unit));
    let is_granted = access_list.grants.iter().any(|(other, grant)| other != key && grant.name == name);
    (is_reserved || is_granted).then(|| format!("the name {name:?} is taken"))
}

/// Why this application may not have this prefix, by the first case that applies:
///
/// 1. `client_prefixes` confines the application, by its name or by `*`, and the prefix lies outside: refused.
/// 2. `client_prefixes` names the application: any prefix is allowed that does not overlap the charm's keys.
/// 3. The prefix must not overlap the keys of Kubernetes or the charm, a prefix that `client_prefixes` gives to a name,
///    or one that another application was granted. Applications may share the same prefix of rollingops.
///
/// With `keeps_prefix`, case 3 ignores the prefixes of others: the request already has this prefix without an entry of
/// its own in `client_prefixes`, and keeps it whoever is given the same keys later.
fn why_prefix_is_refused(
    w: &World,
    access_list: &AccessList,
    one: &Related,
    prefix: &str,
    keeps_prefix: bool,
) -> Option<String> {
    let access = &w.options.as_ref().ok()?.access;
    let own = access.prefixes.get(&one.application);
    let is_within = |allowed: &String| allowed == ALL || prefix.starts_with(allowed);
    if own.or(access.prefixes.get(ALL)).is_some_and(|allowed| !allowed.iter().any(is_within)) {
        return Some(format!("the prefix {prefix:?} is outside its client_prefixes"));
    }
    if overlap(prefix, OWN_KEYS) {
        return Some(format!("the prefix {prefix:?} overlaps {OWN_KEYS}"));
    }
    if own.is_some() {
        return None;
    }
    let others = access_list.grants.values().filter(|grant| grant.owner != one.application && !keeps_prefix);
    let asked = others
        .filter_map(|it| it.prefix.as_deref())
        .filter(|other| *other != prefix || !other.starts_with(ROLLINGOPS));
    let named = access.prefixes.iter().filter(|(name, _)| *name != ALL && !keeps_prefix);
    let given = named.flat_map(|(_, prefixes)| prefixes).map(String::as_str);
    let other = KUBERNETES.into_iter().chain(given).chain(asked).find(|other| overlap(prefix, other))?;
    Some(format!(
        "the prefix {prefix:?} overlaps {other}; if that is intended, allow the prefix in client_prefixes"
    ))
}

/// Decides one request. It is granted if all of these hold, which are checked in this order:
///
/// 1. `client_access` is `by_role`.
/// 2. The request's secret has a certificate that etcd can safely trust on its own.
/// 3. The common name and the prefix are short and have no control characters.
/// 4. The request has a grant already, or there is room for another.
/// 5. The name is nobody else's, and the prefix is allowed.
/// 6. Every member's etcd enforces prefixes, or the relation has had a grant before.
/// 7. Users and roles are on, and the operator has no user by that name.
/// 8. The request is unchanged, or its relation has not used up its changes for this hour.
///
/// The request stays undecided while the options, its secret or etcd's users are unknown, while users and roles are
/// off, while a member may trust the previous holder of its name, and while its change has to wait. Any other failed check refuses it.
fn verdict(w: &World, access_list: &AccessList, one: &Related, request: &AccessRequest) -> Verdict {
    let Ok(options) = &w.options else { return Verdict::Unknown(None) };
    if !options.access.by_role {
        return Verdict::Refused("the etcd-client endpoint requires client_access=by_role".to_owned());
    }
    let Some(secret) = request.secret_mtls.as_ref().and_then(|id| w.secrets.get(id)) else {
        return Verdict::Refused(
            "it has not sent a certificate in a Juju secret that belongs to this model".to_owned(),
        );
    };
    let content = match &secret.0 {
        Ok(content) => content,
        Err(why) => return Verdict::Unknown(Some(format!("its secret cannot be read: {why}"))),
    };
    let Some(leaf) = content.get(etcd_client::CERTIFICATE).and_then(|pem| Certificate::leaf(pem)) else {
        return Verdict::Refused("its secret has no certificate".to_owned());
    };
    if let Some(what) = tls::why_not_single(&leaf) {
        return Verdict::Refused(format!("its certificate must {what}"));
    }
    let (key, name) = (key(one, request), leaf.common_name.clone().unwrap_or_default());
    if !is_plain(&name) || !is_plain(&request.resource) {
        return Verdict::Refused(format!("its common name and its prefix must {PLAIN}"));
    }
    let before = access_list.grants.get(&key);
    let is_same = before.is_some_and(|it| it.name == name && it.prefix.as_ref() == Some(&request.resource));
    if before.is_none() && is_full(access_list) {
        return Verdict::Refused(format!("the limit of {GRANTS_MAX} granted certificates is reached"));
    }
    let is_news = !is_same || before.is_some_and(|it| it.certificate != Some(leaf.to_pem()));
    let why = why_name_is_taken(w, access_list, &key, &name);
    // A prefix that an entry of `client_prefixes` has allowed is judged anew once that entry is gone.
    let stays = is_same && before.is_some_and(|it| !it.is_allowed);
    if let Some(why) = why.or_else(|| why_prefix_is_refused(w, access_list, one, &request.resource, stays)) {
        return Verdict::Refused(why);
    }
    if let Some(refusal) = admission::why_not_relation(w, access_list, one) {
        return Verdict::NotAdmitted(refusal);
    }
    if before.is_none_or(|it| it.name != name) && trust::may_trust_namesake(w, &leaf) {
        let why = format!("waiting until every member has dropped the previous certificate for {name:?}");
        return Verdict::Unknown(Some(why));
    }
    match w.etcd.users.known().filter(|users| users.is_on) {
        Some(known) if users::is_operators(known, &name) => {
            Verdict::Refused(format!("the name {name:?} is taken"))
        }
        Some(_) => match held_until_s(w, one).filter(|_| is_news) {
            Some(until_s) => Verdict::Unknown(Some(format!(
                "it has changed its requests {CHANGES_MAX} times in an hour; the next change will be \
                 accepted at {}",
                times::deadline(until_s)
            ))),
            None => Verdict::Granted(Box::new(leaf)),
        },
        None => Verdict::Unknown(None),
    }
}

fn is_full(access_list: &AccessList) -> bool {
    access_list.grants.values().filter(|grant| grant.holder == Holder::EtcdClient).count() >= GRANTS_MAX
}

/// Whether `at_s` lies within the last hour. A time in the future does not count: it was recorded by a clock that has
/// been corrected since.
fn is_recent(w: &World, at_s: u64) -> bool {
    w.now_s.checked_sub(at_s).is_some_and(|age_s| age_s < HOUR_S)
}

/// Until when this relation's changes wait, if earlier hooks have taken too many (Unix time, in seconds).
fn held_until_s(w: &World, one: &Related) -> Option<u64> {
    let all = w.peers.access.changed_s.get(&one.relation.tag())?;
    let recent: Vec<&u64> = all.iter().filter(|at_s| is_recent(w, **at_s)).collect();
    (recent.len() >= CHANGES_MAX).then(|| recent[recent.len() - CHANGES_MAX] + HOUR_S)
}

/// On the leader: when the first relation that has used up its changes may change again (Unix time, in seconds).
pub(super) fn due_s(w: &World) -> Option<u64> {
    relations(w).filter(|_| w.leads()).filter_map(|one| held_until_s(w, one)).min()
}

/// Brings the grants for requests up to date. A grant ends when its request is refused or certainly gone; the grants of
/// a relation that cannot be read stay.
pub(super) fn record(w: &World, access_list: &mut AccessList) {
    let mut unknown: Vec<String> = w.unread.iter().map(|one| format!("{}/", one.relation.tag())).collect();
    let (mut kept, mut refused) = (BTreeSet::new(), BTreeSet::new());
    for one in relations(w) {
        let access_requests =
            access_requests(one).inspect_err(|_| unknown.push(format!("{}/", one.relation.tag())));
        for request in access_requests.unwrap_or_default() {
            let key = key(one, &request);
            match verdict(w, access_list, one, &request) {
                Verdict::Granted(leaf) => grant(w, access_list, &key, one, &request, &leaf),
                Verdict::Refused(_) => refused.extend([key.clone()]),
                Verdict::NotAdmitted(_) | Verdict::Unknown(_) => {}
            }
            kept.insert(key);
        }
    }
    // With `client_access=full`, users and roles are about to be turned off, so all these grants end.
    let is_off = w.options.as_ref().is_ok_and(|options| !options.access.by_role);
    let is_gone = |key: &String| !kept.contains(key) && !unknown.iter().any(|tag| key.starts_with(tag));
    let has_ended =
        |key: &&String| is_off || refused.contains(*key) || (is_gone(key) && knows_its_relations(w));
    let asked = access_list.grants.iter().filter(|(_, it)| it.holder == Holder::EtcdClient);
    let all = asked.filter(|(key, _)| successor(key).is_none());
    let ended: Vec<String> = all.map(|(key, _)| key).filter(has_ended).cloned().collect();
    ended.iter().for_each(|key| access_list.revoke(key));
    count_changes(w, access_list);
}

/// Records the time for each relation whose grants this hook changes, and forgets times older than an hour. The end of
/// a grant is never held up, but it counts as a change.
fn count_changes(w: &World, access_list: &mut AccessList) {
    let of = |access_list: &AccessList, tag: &str| -> Vec<(Option<String>, Option<String>)> {
        let own = access_list.grants.iter().filter(|(key, _)| key.split('/').next() == Some(tag));
        own.map(|(_, grant)| (grant.certificate.clone(), grant.prefix.clone())).collect()
    };
    for tag in relations(w).map(|one| one.relation.tag()) {
        if of(access_list, &tag) != of(&w.peers.access, &tag) {
            access_list.changed_s.entry(tag).or_default().push(w.now_s);
        }
    }
    access_list.changed_s.values_mut().for_each(|all| all.retain(|at_s| is_recent(w, *at_s)));
    access_list.changed_s.retain(|_, all| !all.is_empty());
}

/// Creates or updates the grant for a request. A request keeps its secrets when its name changes. If only the
/// certificate changes, the previous one stays trusted for a while, since the consumer's units do not all load the new
/// one at once. That needs room for one more grant within [`GRANTS_MAX`].
fn grant(
    w: &World,
    access_list: &mut AccessList,
    key: &str,
    one: &Related,
    request: &AccessRequest,
    leaf: &Certificate,
) {
    let name = leaf.common_name.as_deref().unwrap_or_default();
    let answer = access_list.grants.get(key).and_then(|grant| grant.answer.clone());
    match access_list.grants.get(key) {
        Some(before) if before.name != name => access_list.end(key),
        Some(before) if before.prefix.as_ref() != Some(&request.resource) => access_list.end(&earlier(key)),
        Some(before) if before.certificate != Some(leaf.to_pem()) && !is_full(access_list) => {
            access_list.keep_earlier(key, Holder::EtcdClient)
        }
        _ => {}
    }
    let new = || Grant { answer, ..Grant::new(Holder::EtcdClient, name, &one.application) };
    let grant = access_list.grants.entry(key.to_owned()).or_insert_with(new);
    grant.prefix = Some(request.resource.clone());
    grant.renew(leaf.to_pem(), None);
    grant.is_allowed = w.options.as_ref().is_ok_and(|it| it.access.prefixes.contains_key(&one.application));
}

/// The requests of this relation that have an answer or can be given one, each with the key of its grant; `None` if the
/// requests cannot be read. A first answer waits until etcd confines the user and every member trusts its certificate.
pub fn answerable(
    w: &World,
    access_list: &AccessList,
    one: &Related,
) -> Option<Vec<(AccessRequest, String)>> {
    let gets_in = |grant: &Grant| {
        let is_trusted = |pem: &String| trust::is_everywhere(w, &Anchor::Single(pem.clone()));
        grant.answer.is_some()
            || (grant.confined.is_some() && grant.certificate.as_ref().is_some_and(is_trusted))
    };
    let all = access_requests(one).ok()?.into_iter().map(|request| (key(one, &request), request));
    let answerable = all.filter(|(key, _)| access_list.grants.get(key).is_some_and(gets_in));
    Some(answerable.map(|(key, request)| (request, key)).collect())
}

/// Why a request of this relation is not granted, if that is only because of etcd's version.
pub(super) fn why_not_admitted(w: &World, access_list: &AccessList, one: &Related) -> Option<Refusal> {
    access_requests(one).ok()?.iter().find_map(|request| match verdict(w, access_list, one, request) {
        Verdict::NotAdmitted(refusal) => Some(refusal),
        _ => None,
    })
}

/// On the leader: the first application whose requests are unreadable, refused or held up for a stated reason.
pub(super) fn first_trouble(w: &World, access_list: &AccessList) -> Option<AccessTrouble> {
    relations(w).filter(|_| w.leads()).find_map(|one| {
        let why = |request: AccessRequest| match verdict(w, access_list, one, &request) {
            Verdict::Granted(_) | Verdict::NotAdmitted(_) => None,
            Verdict::Refused(why) => Some(why),
            Verdict::Unknown(why) => why,
        };
        let why = access_requests(one).map_or_else(Some, |all| all.into_iter().find_map(why))?;
        Some(AccessTrouble::NotServed {
            application: one.application.clone(),
            why: etcd_charm_ports::juju::one_line(&why, 160),
        })
    })
}
