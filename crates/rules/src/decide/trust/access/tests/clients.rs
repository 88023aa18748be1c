//! What the leader makes of requests, people and etcd's users.

use etcd_charm_ports::etcd::{Accounts, UserChange, Users};

use super::*;
use crate::decide::disasters::restore_impact::affected_clients;
use crate::decide::disasters::restore_plan::{self, Snapshot};
use crate::decide::trust::access::{requests, users};
use crate::rig::access::change_user;
use crate::world::Heard;

/// The leader of a cluster with `by_role`, in which etcd has these users.
fn by_role(all: &[(&str, &[&str])]) -> World {
    let mut cluster = Cluster::own(1);
    cluster.upgrade();
    cluster.unrelate("k8s");
    cluster.wait(0);
    let mut w = cluster.world(0).clone();
    w.related = vec![consumer("db:7")];
    w.peers.access = grants::current(&w);
    w.juju.options.as_mut().unwrap().access.by_role = true;
    let users =
        all.iter().map(|(name, roles)| (name.to_string(), roles.iter().map(ToString::to_string).collect()));
    w.etcd.users = Reading::Known(Users { is_on: true, users: users.collect(), ..Users::default() });
    w
}

fn changes(w: &World) -> Vec<UserChange> {
    let next = users::sync_with_grants(w, &grants::current(w)).unwrap();
    enforce(w, &next);
    let Next::Do(Step::ChangeUsers(changes)) = next else { panic!() };
    changes.concat()
}

#[test]
fn a_relation_is_confined_by_either_of_its_names_but_not_by_the_shared_one() {
    use crate::relations::access::{Grant, Holder};
    let is_confined = |entry: &str, user: &str| {
        let prefixes = [(entry.to_owned(), ["/c/".to_owned()].into())].into();
        let access = crate::options::Access { by_role: true, prefixes, is_own: None };
        users::prefixes(&access, &Grant::new(Holder::Db, user, "calico")).is_some()
    };
    assert!(is_confined("calico", "calico-db-3") && is_confined("calico-db-3", "calico-db-3"));
    assert!(!is_confined("client", "client"));
}

#[test]
fn the_entry_for_an_inherited_relation_counts_before_that_for_its_application() {
    for (of_relation, of_application, user) in [("/a/", "*", "app-db-7"), ("*", "/a/", "client")] {
        let mut w = by_role(&[]);
        w.related[0].application = "app".into();
        w.peers.own.insert("inherited-relations".into(), "db-7".into());
        w.peers.access.grants.remove("db-7");
        let entries = [("app-db-7", of_relation), ("app", of_application)];
        w.juju.options.as_mut().unwrap().access.prefixes =
            entries.map(|(name, prefix)| (name.to_owned(), [prefix.to_owned()].into())).into();
        let list = grants::current(&w);
        assert_eq!(list.grants["db-7"].name, user);
        assert_eq!(users::first_trouble(&w, &list), None);
    }
}

#[test]
fn an_entry_for_the_shared_name_is_reported_whatever_that_name_is() {
    use crate::relations::access::{Grant, Holder};
    for name in ["client", "global-client"] {
        let mut w = by_role(&[]);
        w.juju.options.as_mut().unwrap().access.prefixes =
            [(name.to_owned(), ["/c/".to_owned()].into())].into();
        w.related[0].application = "calico".into();
        let mut list = w.peers.access.clone();
        list.grants.insert("shared".into(), Grant::new(Holder::Shared, name, ""));
        list.grants.insert("db:7".into(), Grant::new(Holder::Db, name, "calico"));
        let unknown = crate::reason::AccessTrouble::UnknownName { name: name.into() };
        assert_eq!(users::first_trouble(&w, &list), Some(unknown));
    }
}

#[test]
fn only_the_charms_own_users_are_changed() {
    let mut w = by_role(&[("client", &[]), ("gone-db-3", &["etcd-charm/managed"]), ("bob", &["root"])]);
    let names = |w: &World| format!("{:?}", changes(w));
    assert!(
        names(&w).contains(r#"Grant("client-db-7", "root")"#)
            && names(&w).contains(r#"DeleteUser("gone-db-3")"#)
    );
    assert!(!names(&w).contains("bob") && !names(&w).contains("\"client\""), "{}", names(&w));
    w.juju.options.as_mut().unwrap().access.prefixes =
        [("client".to_owned(), ["/a/".to_owned()].into())].into();
    assert!(
        names(&w).contains(r#"Permit("etcd-charm/keys-of-client-db-7", "/a/")"#)
            && !names(&w).contains("\"root\"")
    );
}

/// Makes all the changes of users that are due.
fn converge(w: &mut World) {
    if users::sync_with_grants(w, &grants::current(w)).is_some() {
        let all = changes(w);
        apply(w, &all);
    }
    assert_eq!(users::sync_with_grants(w, &grants::current(w)), None);
}

/// The roles of a user, without those that only mark it; `None` if there is no such user.
fn roles_of(w: &World, name: &str) -> Option<String> {
    let roles = w.etcd.users.known().unwrap().users.get(name)?.iter().map(String::as_str);
    let marks = ["etcd-charm/managed", "etcd-charm/released"];
    Some(Vec::from_iter(roles.filter(|role| !marks.contains(role))).join(" "))
}

/// The operator had turned users and roles on. `by_role` has confined `alice` and `shop`, but not `bob`, and has just
/// been reset.
fn back_to_full() -> World {
    let mut w = by_role(&[("root", &["root"])]);
    confine(&mut w, "alice", "/alice/");
    for name in ["alice", "bob"] {
        w.peers.access = people::with_certificate(&w, name, &signed(&server_ca(), name, &[]).certificate);
    }
    ask(&mut w, &[("prefix", "/shop/")], &signed(&server_ca(), "shop", &[]).certificate);
    converge(&mut w);
    w.juju.options.as_mut().unwrap().access = Default::default();
    w.peers.access = grants::current(&w);
    w
}

#[test]
fn the_second_by_role_is_like_the_first_wherever_a_hook_has_died() {
    let leader = back_to_full();
    let all = changes(&leader);
    for done in 0..=all.len() {
        let mut w = leader.clone();
        apply(&mut w, &all[..done]);
        converge(&mut w);
        assert!(w.etcd.users.known().unwrap().is_on);
        assert_eq!(roles_of(&w, "alice").unwrap(), "root");
        assert_eq!(roles_of(&w, "shop"), None);

        w.juju.options.as_mut().unwrap().access.by_role = true;
        confine(&mut w, "alice", "/alice/");
        w.peers.access = people::revoke(&w, "bob").unwrap();
        converge(&mut w);
        assert_eq!(roles_of(&w, "alice").unwrap(), "etcd-charm/keys-of-alice");
        assert_eq!(roles_of(&w, "shop").unwrap(), "etcd-charm/keys-of-shop");
        assert_eq!(roles_of(&w, "bob"), None);
    }
}

#[test]
fn released_users_stay_as_the_operator_makes_them() {
    let mut w = back_to_full();
    converge(&mut w);
    apply(&mut w, &[UserChange::Revoke("bob".into(), "root".into())]);
    w.related.push(consumer("db:12"));
    for change in [UserChange::Disable, UserChange::Enable] {
        apply(&mut w, &[change]);
        assert_eq!(users::sync_with_grants(&w, &grants::current(&w)), None);
    }
    w.juju.options.as_mut().unwrap().access.by_role = true;
    converge(&mut w);
    assert_eq!(roles_of(&w, "bob").unwrap(), "");
}

#[test]
fn a_user_that_a_dying_hook_has_added_is_known_as_the_charms() {
    let leader = by_role(&[]);
    let all = changes(&leader);
    for done in 0..all.len() {
        let mut w = leader.clone();
        apply(&mut w, &all[..done]);
        let rest = changes(&w);
        apply(&mut w, &rest);
        let users = w.etcd.users.known().unwrap();
        assert!(users.users["client-db-7"].contains("root") && users.roles.len() == 1, "{done}: {users:?}");
    }
}

fn apply(w: &mut World, changes: &[UserChange]) {
    let Reading::Known(users) = &mut w.etcd.users else { panic!() };
    assert!(changes.iter().all(|change| change_user(users, change)));
}

fn confine(w: &mut World, name: &str, prefix: &str) {
    w.juju.options.as_mut().unwrap().access.prefixes = [(name.to_owned(), [prefix.to_owned()].into())].into();
}

#[test]
fn members_restart_only_when_a_client_loses_keys() {
    let mut w = by_role(&[]);
    confine(&mut w, "alice", "/shop/orders/");
    w.peers.access = people::with_certificate(&w, "alice", &signed(&server_ca(), "alice", &[]).certificate);
    for (prefix, restarts) in [("/shop/orders/", 0), ("/shop/", 0), ("/shop/carts/", 1)] {
        confine(&mut w, "alice", prefix);
        let (all, before) = (changes(&w), w.peers.access.epoch);
        apply(&mut w, &all);
        w.peers.access = grants::current(&w);
        assert_eq!(w.peers.access.epoch - before, restarts, "{prefix}");
    }
}

/// The consumer on `etcd-client` says this, and the leader's hook ends. Returns why it is not served.
fn ask(w: &mut World, said: &[(&str, &str)], pem: &str) -> String {
    w.secrets.insert("secret:a".into(), SecretContent(Ok(bag(&[("mtls-cert", pem)]))));
    let said = bag(&[said, &[("secret-mtls", "secret:a")]].concat());
    w.related.truncate(1);
    w.related.push(Related { said_by_application: Reading::Known(said), ..consumer("etcd-client:9") });
    w.related[1].application = "shop".to_owned();
    let access = grants::current(w);
    let why = requests::first_trouble(w, &access);
    w.peers.access = access;
    why.map(|trouble| trouble.to_string()).unwrap_or_default()
}

#[test]
fn a_granted_request_stays_when_a_person_is_given_its_keys() {
    let (mut w, pem) = (by_role(&[]), signed(&server_ca(), "shop", &[]).certificate);
    assert_eq!(ask(&mut w, &[("prefix", "/shop/")], &pem), "");
    confine(&mut w, "alice", "/shop/");
    assert_eq!(ask(&mut w, &[("prefix", "/shop/")], &pem), "");
    // An allowance that is taken away is another matter.
    confine(&mut w, "shop", "/shop/");
    assert_eq!(ask(&mut w, &[("prefix", "/shop/")], &pem), "");
    confine(&mut w, "alice", "/shop/");
    assert!(ask(&mut w, &[("prefix", "/shop/")], &pem).contains("overlaps"));
}

#[test]
fn the_leader_notices_that_it_will_change_who_connects_over_etcd_client() {
    let (mut w, pem) = (by_role(&[]), signed(&server_ca(), "shop", &[]).certificate);
    let renewed = signed(&server_ca(), "shop", &[]).certificate;
    let mut changes = |said: &[(&str, &str)], pem: &str| {
        let access = w.peers.access.clone();
        ask(&mut w, said, pem);
        let mut before = w.clone();
        before.peers.access = access;
        grants::changes_requested_access(&before)
    };
    assert!(!changes(&[], &pem), "there is no request yet");
    assert!(changes(&[("prefix", "/shop/")], &pem), "a request");
    assert!(!changes(&[("prefix", "/shop/")], &pem), "the same request");
    assert!(changes(&[("prefix", "/store/")], &pem), "another prefix");
    assert!(changes(&[("prefix", "/store/")], &renewed), "another certificate");
    assert!(changes(&[], &renewed), "a withdrawal");
}

#[test]
fn a_consumer_causes_few_restarts_whatever_it_sends() {
    let (mut w, pem) = (by_role(&[]), signed(&server_ca(), "shop", &[]).certificate);
    let (epoch, one) = (w.peers.access.epoch, r#"{"request-id":"a","secret-mtls":"secret:a","resource":"#);
    let twice = format!(r#"[{one}"/shop/"}},{one}"/"}}]"#);
    assert!(ask(&mut w, &[("version", "v1"), ("requests", &twice)], &pem).contains("the same id"));
    for _ in 0..30 {
        w.now_s += 100;
        ask(&mut w, &[("prefix", "/shop/")], &pem);
        ask(&mut w, &[("prefix", "/")], &pem);
    }
    assert_eq!(w.peers.access.epoch - epoch, 3);
    assert!(ask(&mut w, &[("prefix", "/shop/")], &pem).contains("6 times in an hour"));
    w.now_s = port_trust::due_s(&w).unwrap();
    assert_eq!(ask(&mut w, &[("prefix", "/shop/")], &pem), "");
}

#[test]
fn a_request_gets_neither_the_name_nor_the_keys_of_another() {
    let leader = by_role(&[("bob", &["root"])]);
    let refusal = |name: &str, prefix: &str, pem: Option<String>| {
        let (mut w, pem) =
            (leader.clone(), pem.unwrap_or_else(|| signed(&server_ca(), name, &[]).certificate));
        let why = ask(&mut w, &[("prefix", prefix)], &pem);
        assert_eq!(w.peers.access.grants.contains_key("etcd-client-9/"), why.is_empty());
        why
    };
    for (name, prefix) in [("a\nb", "/shop/"), ("shop", "/shop/\nroot"), ("shop", &"/a".repeat(128))] {
        assert!(refusal(name, prefix, None).contains("255 bytes"), "{name} {prefix}");
    }
    assert_eq!(["haproxy-0", "mongodb-1"].map(|name| refusal(name, "/shop/", None)), ["", ""]);
    assert_eq!(refusal("shop", "/shop/", None), "");
    for name in ["root", "client", "bob", "client-db-7", "later-db-99", "etcd-4"] {
        assert!(refusal(name, "/shop/", None).contains("is taken"), "{name}");
    }
    for prefix in ["/", "/registry/secrets/", "compact"] {
        assert!(refusal("shop", prefix, None).contains("allow the prefix in client_prefixes"), "{prefix}");
    }
    for prefix in ["", "etcd"] {
        assert!(refusal("shop", prefix, None).ends_with("overlaps etcd-charm/"), "{prefix}");
    }
    assert!(refusal("shop", "/shop/", Some(server_ca().certificate_pem)).contains("CA:FALSE"));
}

#[test]
fn nobody_is_given_the_charms_own_pair_or_name() {
    let mut w = by_role(&[]);
    w.related[0].application = "calico".to_owned();
    let shared = people::shared(&w).unwrap();
    assert_eq!(Certificate::leaf(&shared.certificate).unwrap().common_name.as_deref(), Some("client"));
    assert!(people::signing_ca_and_expiry(&w, "alice", 30).is_ok());
    for (name, days) in [
        ("calico", 1),
        ("alice", -1),
        ("root", 1),
        ("a b", 1),
        ("client-db-7", 1),
        ("alice", 0),
        ("alice", 1096),
    ] {
        assert!(people::signing_ca_and_expiry(&w, name, days).is_err(), "{name} {days}");
    }
    assert!(people::revoke(&w, "etcd/1").is_err() && people::revoke(&w, "").is_err());
    assert!(
        people::revoke(&w, "client")
            .unwrap()
            .revoked
            .contains(&Certificate::leaf(&shared.certificate).unwrap().serial)
    );
}

/// A cluster with `by_role`, in which `patroni` has a certificate for password logins.
fn with_password_login() -> World {
    let mut w = by_role(&[]);
    let (ca, until_s) = people::signing_ca_and_expiry(&w, "patroni", 30).unwrap();
    let pair = crate::issuing::password_client(&ca, "patroni", until_s).unwrap();
    w.peers.access = people::with_certificate(&w, "patroni", &pair.certificate);
    w
}

#[test]
fn a_password_login_gets_no_user_and_keeps_its_kind() {
    let mut w = with_password_login();
    assert!(!changes(&w).contains(&UserChange::AddUser("patroni".into())));
    assert_eq!(people::check_login(&w, "patroni", true), Ok(()));
    assert!(people::check_login(&w, "patroni", false).is_err());
    w.juju.options.as_mut().unwrap().access.prefixes =
        [("patroni".to_owned(), ["/a/".to_owned()].into())].into();
    let trouble = users::first_trouble(&w, &w.peers.access).unwrap().to_string();
    assert!(trouble.starts_with("client_prefixes has no effect on patroni"), "{trouble}");
}

#[test]
fn a_restore_names_a_password_login_unless_the_data_has_a_password() {
    let w = with_password_login();
    let plan = restore_plan::plan(&w, &Heard::default(), Snapshot { bytes: 1, revision: 1 }).unwrap();
    let is_named = |accounts: &Accounts| {
        let lines = affected_clients(&w, &plan, accounts);
        lines.iter().any(|line| line.starts_with("patroni will be unable to log in"))
    };
    let mut accounts = Accounts::default();
    assert!(is_named(&accounts));
    accounts.users.is_on = true;
    assert!(is_named(&accounts));
    accounts.with_password.insert("patroni".to_owned());
    assert!(!is_named(&accounts));
}

#[test]
fn a_client_that_an_operators_users_lock_out_is_reported_with_the_command() {
    let user = by_role(&[]).related[0].common_name();
    let reported = |users: &[(&str, &[&str])]| {
        let mut w = by_role(users);
        w.juju.options.as_mut().unwrap().access.by_role = false;
        listing::lockout(&w, &w.peers.access).map(|trouble| trouble.to_string())
    };
    let grant = format!("etcdctl user grant-role {user} root");
    assert!(reported(&[]).unwrap().ends_with(&format!("'etcdctl user add {user} --no-password && {grant}'")));
    assert!(reported(&[(&user, &[])]).unwrap().ends_with(&format!("bash -lc '{grant}'")));
    assert_eq!(reported(&[(&user, &["reader"])]), None);
}

#[test]
fn a_namesake_waits_until_every_member_has_restarted_without_the_previous_certificate() {
    let mut cluster = Cluster::own(3);
    cluster.upgrade();
    cluster.relate("shop");
    cluster.set("client_access", "by_role");
    cluster.stop(2);
    cluster.unrelate("shop");
    cluster.wait(0);
    cluster.relate("shop");
    cluster.wait(0);
    let is_granted = |it: &mut Cluster| it.world(0).peers.access.grants.contains_key("etcd-client-3/a");
    assert!(!is_granted(&mut cluster));
    cluster.is_stuck = false;
    cluster.wait(0);
    assert!(is_granted(&mut cluster));
}

#[test]
fn a_full_check_looks_for_the_secrets_of_requests_that_full_access_has_ended() {
    let looks = |mut w: World| {
        w.event = crate::event::Event::UpdateStatus;
        let steps = crate::decide::trust::access::last_steps::all(&w, &grants::current(&w));
        steps.iter().any(|step| matches!(step, crate::step::LastStep::RemoveSecretsExcept(_)))
    };
    assert!(looks(back_to_full()));
    assert!(!looks(Cluster::own(1).world(0).clone()));
}
