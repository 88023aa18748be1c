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
fn tenants_that_are_deleted_in_transactions_form_one_burst() {
    let mut tenants = tenants(1000);
    tenants.sort();
    let mut etcd = with_keys(&[&tenants]);
    for keys in tenants.chunks(20) {
        etcd.now_ms += 40;
        etcd.commit(keys.iter().map(|key| etcd::delete(key)).collect());
    }
    let found = list(&mut etcd);
    assert_eq!(confirm(&mut etcd, &found["next"])["changed"], "1000 keys were restored");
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

#[test]
fn a_sweep_names_the_other_deletions_that_its_command_cannot_except() {
    let tenants = tenants(100);
    let application = numbered(10, |it| format!("/with,comma/{it}"));
    let mut etcd = with_keys(&[&tenants, &application]);
    for keys in [&tenants[..50], &application, &tenants[50..]] {
        delete_one_by_one(&mut etcd, keys);
    }
    assert_says(&list(&mut etcd), "also selects these unrelated deletions:\n    /with,comma/{0, 1,");
}

#[test]
fn scattered_and_revised_keys_are_restored_and_rolled_back_in_full_batches() {
    let keys = numbered(100 * actions::BATCH_KEYS, |it| format!("/app/{it:04}"));
    for through in ["", "through=3"] {
        let mut etcd = with_keys(&[&keys]);
        let scattered = || keys.iter().step_by(10);
        etcd.commit(scattered().map(|key| etcd::put(key, "later".into(), 0)).collect());
        etcd.commit(scattered().map(|key| etcd::delete(key)).collect());
        let done =
            confirm(&mut etcd, &format!("juju run etcd/0 restore-keys prefix=/app/ revision=1 {through}"));
        assert_eq!(count_existing(&etcd, &keys), keys.len());
        assert_eq!(etcd.revision(), 3 + 10);
        confirm(&mut etcd, &done["undo"]);
        assert_eq!(etcd.revision(), 13 + 10 + 1, "the last revision deletes the receipts");
    }
}

#[test]
fn a_list_of_unprintable_keys_fits_into_a_result_with_its_closing_warning() {
    let mut etcd = with_keys(&[]);
    etcd.has_damaged_backup = true;
    let unprintable = "\u{1f}".repeat(100);
    for burst in 0..20 {
        etcd.now_ms += 60_000;
        delete_one_by_one(&mut etcd, &numbered(20, |it| format!("/{burst}/{}/{it}{unprintable}", it % 4)));
    }
    etcd.commit(vec![etcd::put("/unknown", Vec::new(), 0)]);
    let found = list(&mut etcd);
    assert!(found["output"].len() < 96 << 10);
    assert_says(&found, "the rest of the list is too long to show");
    assert!(found["output"].ends_with("the full backup is damaged."));
}

/// Each history has more deletions than are kept by name.
mod slow {
    use super::*;

    #[test]
    fn runs_in_realms_of_the_same_length_stay_apart() {
        let keys = numbered(62_000, |it| format!("/{}:{it}", ["user", "post"][it % 2]));
        let mut etcd = with_keys(&[&keys]);
        delete_one_by_one(&mut etcd, &keys);
        assert_eq!(list(&mut etcd)["output"].matches("31000 deleted").count(), 2);
    }

    #[test]
    fn a_long_deletion_in_two_families_gets_one_command_that_excepts_the_queue() {
        let keys = numbered(62_000, |it| format!("/app/{}/{it:06}", ["users", "orders"][it % 2]));
        let mut etcd = with_keys(&[&keys]);
        let job = |number: usize| format!("/app/queue/{number}");
        // The queue is idle from the start of the deletion on, so only dropped deletions show that it has to be excepted.
        for number in 0..20 {
            etcd.now_ms += 1000;
            etcd.commit(vec![etcd::put(&job(number), Vec::new(), 0)]);
            if number == 19 {
                delete_one_by_one(&mut etcd, &keys[..1]);
            }
            delete_one_by_one(&mut etcd, &[job(number)]);
        }
        delete_one_by_one(&mut etcd, &keys[1..]);
        let found = list(&mut etcd);
        assert_says(&found, "62000 deleted");
        let done = confirm(&mut etcd, &found["next"]);
        assert_eq!(done["changed"], "62000 keys were restored");
        assert!(!done["output"].contains("WARNING"), "{}", done["output"]);
        assert!(!list(&mut etcd).contains_key("next"));
    }

    #[test]
    fn a_command_for_a_part_of_a_long_deletion_counts_the_rest_and_offers_the_whole() {
        let keys = numbered(62_000, |it| format!("/registry/configmaps/shop/cm-{it:06}"));
        let mut etcd = with_keys(&[&keys]);
        delete_one_by_one(&mut etcd, &keys);
        let preview = actions::run(&mut etcd, "juju run etcd/0 restore-keys revision=1 through=11");
        assert_says(&preview, "will not restore them:\n    /registry/configmaps/shop/{cm-060000");
        assert_says(&preview, "/registry/configmaps/shop/cm-0… (59990)");
        assert_eq!(
            preview["whole-deletion"],
            "juju run etcd/0 restore-keys namespace=shop revision=1 through=62001 --wait=30m"
        );
    }

    #[test]
    fn a_deletion_in_too_many_families_is_not_called_whole() {
        let keys = tenants(61_000);
        let mut etcd = with_keys(&[&keys]);
        delete_one_by_one(&mut etcd, &keys);
        let found = list(&mut etcd);
        assert_eq!(Vec::from_iter(found.keys()), ["output"]);
        assert_says(
            &found,
            "only a part of the deletion, since 10000 more deletions in revisions 2 to 10001",
        );
        assert_says(&found, "meanwhile:\n  juju run etcd/0 restore-keys revision=1 through=61001 --wait");
        assert!(!found["output"].contains("The log shows no"));
        let part = actions::run(&mut etcd, "juju run etcd/0 restore-keys revision=20001 through=61001");
        assert_says(&part, "will not restore 10000 more deletions in revisions 2 to 10001");
        assert!(!part.contains_key("whole-deletion"));
    }

    #[test]
    fn every_key_that_loses_a_late_write_is_counted() {
        let keys = numbered(21_000, |it| format!("/app/{it:06}"));
        let mut etcd = with_keys(&[&keys]);
        etcd.commit(keys.iter().map(|key| etcd::put(key, vec![0; 924], 0)).collect());
        etcd.commit(keys.iter().map(|key| etcd::delete(key)).collect());
        let preview = actions::run(&mut etcd, "juju run etcd/0 restore-keys revision=1 through=3");
        // 16,384 values fit into the limit, and 8 of the other keys are named.
        assert_says(&preview, "016391, 4608 more}");
    }
}
