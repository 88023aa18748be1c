//! Single histories with more keys than a generated one has.

use super::actions;
use super::etcd::{self, Etcd};
use crate::undo::{Results, hashed};

fn numbered(count: usize, key: impl Fn(usize) -> String) -> Vec<String> {
    (0..count).map(key).collect()
}

fn hash(number: usize) -> String {
    format!("{:016x}", hashed(&number.to_be_bytes()))
}

fn tenants(count: usize) -> Vec<String> {
    numbered(count, |it| format!("/{}/config", hash(it)))
}

/// A cluster whose full backup has these keys.
fn with_keys(groups: &[&[String]]) -> Etcd {
    let mut etcd = Etcd::default();
    etcd.now_ms = 1_800_000_000_000;
    etcd.commit(groups.concat().iter().map(|key| etcd::put(key, "{}".into(), 0)).collect());
    etcd.back_up();
    etcd.now_ms += 60_000;
    etcd
}

fn delete_one_by_one(etcd: &mut Etcd, keys: &[String]) {
    for key in keys {
        etcd.now_ms += 1;
        etcd.commit(vec![etcd::delete(key)]);
    }
}

fn list(etcd: &mut Etcd) -> Results {
    actions::run(etcd, "juju run etcd/0 list-changes")
}

fn confirm(etcd: &mut Etcd, command: &str) -> Results {
    actions::run(etcd, &format!("{command} confirm=true"))
}

fn count_existing(etcd: &Etcd, keys: &[String]) -> usize {
    keys.iter().filter(|key| etcd.keys.contains_key(*key)).count()
}

#[track_caller]
fn assert_says(results: &Results, words: &str) {
    assert!(results["output"].contains(words), "no {words:?} in\n{}", results["output"]);
}

#[test]
fn a_sweep_over_tenants_leaves_out_kubernetes_and_other_applications() {
    let tenants = tenants(100);
    let application = numbered(10, |it| format!("/a1/{it}"));
    let objects = numbered(2, |it| format!("/registry/configmaps/shop/settings{it}"));
    let unlike = numbered(1, |it| format!("/app/users/{it}"));
    let mut etcd = with_keys(&[&tenants, &application, &objects, &unlike]);
    for keys in [&tenants[..50], &application, &objects, &unlike, &tenants[50..]] {
        delete_one_by_one(&mut etcd, keys);
    }
    let found = list(&mut etcd);
    confirm(&mut etcd, &found["next"]);
    assert_eq!(
        [&tenants, &application, &objects, &unlike].map(|keys| count_existing(&etcd, keys)),
        [100, 0, 0, 0]
    );
}

#[test]
fn fewer_than_a_hundred_first_parts_without_a_pause_stay_apart() {
    let keys = numbered(198, |it| format!("/{}/config", hash(it).replace(char::is_numeric, "x")));
    let busy = numbered(10, |it| format!("/busy/{it}"));
    let mut etcd = with_keys(&[&keys, &busy]);
    delete_one_by_one(&mut etcd, &keys[..99]);
    for key in busy.chunks(1) {
        etcd.now_ms += 1000;
        delete_one_by_one(&mut etcd, key);
    }
    delete_one_by_one(&mut etcd, &keys[99..]);
    assert_says(&list(&mut etcd), "179 smaller bursts are not shown");
}
