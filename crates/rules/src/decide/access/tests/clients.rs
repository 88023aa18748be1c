//! What the leader makes of requests, people and etcd's users.

use super::*;
use crate::decide::access::{requests, users};
use crate::decide::rig::access::change_user;
use crate::etcd::{UserChange, Users};

/// The leader of a cluster with `by_role`, in which etcd has these users.
fn by_role(all: &[(&str, &[&str])]) -> World {
    let mut cluster = Cluster::own(1);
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
    let next = users::next(w, &grants::current(w)).unwrap();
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
    // The operator had turned them on.
    w.juju.options.as_mut().unwrap().access = Default::default();
    assert!(!changes(&w).contains(&UserChange::Disable));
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
    w.secrets.insert("secret:a".into(), SecretContent(Reading::Known(bag(&[("mtls-cert", pem)]))));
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
        assert!(refusal("shop", prefix, None).contains("allow it in client_prefixes"), "{prefix}");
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
