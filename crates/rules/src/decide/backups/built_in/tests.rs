//! The decisions about the built-in store.

use serde_json::json;

use super::*;
use crate::decide::backups::other_units;
use crate::decide::backups::tests::related;
use crate::decide::reports::warnings;
use crate::decide::{backups, look_again_s, next, steady};
use crate::event::{Event, LeavingHook};
use crate::options::Options;
use crate::reason::BackupProblem;
use crate::relations::cluster::BackupsBegan;
use crate::rig::worlds::{converge_files, settled, three, written};
use crate::world::backups::{BackupReport, Figures, Location};
use crate::world::{Membership, Related};

/// Performs the steps until none is left, and returns them.
fn settle(w: &mut World) -> Vec<Step> {
    let mut steps = Vec::new();
    for _ in 0..10 {
        converge_files(w);
        let Next::Do(step) = next(w) else { return steps };
        if !written(&mut w.host, &step) {
            return steps;
        }
        steps.push(step);
    }
    panic!("the steps do not end: {steps:?}");
}

pub fn new_cluster() -> World {
    let mut w = settled(0, &three());
    w.peers.cluster.is_protected_by_default = true;
    settle(&mut w);
    w
}

fn store(w: &World) -> Option<String> {
    Some(w.host.daemons.backups.as_ref()?.settings.as_ref()?.location.to_string())
}

fn set(w: &mut World, directory: BackupDirectory) -> Vec<Step> {
    w.juju.options.as_mut().unwrap().backups.directory = directory;
    settle(w)
}

fn relate(w: &mut World) {
    let provider = related();
    w.juju.related.extend(provider.related.iter().cloned());
    w.juju.secrets.clone_from(&provider.secrets);
    settle(w);
}

fn unrelate(w: &mut World) -> Vec<Step> {
    w.juju.related.retain(|one: &Related| !one.endpoint.offers_store());
    settle(w)
}

fn report(w: &mut World, report: BackupReport) {
    w.host.daemons.backups.as_mut().unwrap().report = Some(BackupReport { at_s: w.now_s, ..report });
}

fn report_backup(w: &mut World) {
    let figures = Figures { backup_s: Some(w.now_s), ..Figures::default() };
    report(w, BackupReport { figures, ..BackupReport::default() });
}

#[test]
fn only_a_new_cluster_has_the_store_by_default_and_the_option_decides_on_both() {
    let mut old = settled(0, &three());
    assert_eq!(settle(&mut old), []);
    set(&mut old, BackupDirectory::BuiltIn);
    assert_eq!(store(&old).unwrap(), BUILT_IN);

    let mut new = new_cluster();
    assert_eq!(store(&new).unwrap(), BUILT_IN);
    let steps = set(&mut new, BackupDirectory::Off);
    assert!(steps.contains(&Step::RemoveBackupService { may_be_mistake: false }), "{steps:?}");
    set(&mut new, BackupDirectory::Unset);
    assert_eq!(store(&new).unwrap(), BUILT_IN);
    assert_eq!(deletion_s(&new), None, "the store is in use again");
}

#[test]
fn a_related_store_takes_over_without_a_warning_whatever_the_option_says() {
    for directory in [BackupDirectory::Unset, BackupDirectory::BuiltIn, BackupDirectory::Off] {
        let mut w = new_cluster();
        set(&mut w, directory);
        relate(&mut w);
        assert!(store(&w).unwrap().starts_with("s3://"));
        assert_eq!(warnings::all(&w), []);
    }
}

#[test]
fn a_store_without_a_backup_has_not_replaced_the_built_in_one() {
    let mut w = new_cluster();
    relate(&mut w);
    assert_eq!(deletion_s(&w), None);
    assert_eq!(unused_paths(&w), [""; 0]);
    unrelate(&mut w);
    assert_eq!(store(&w).unwrap(), BUILT_IN);
}

#[test]
fn a_replaced_store_resumes_only_on_request() {
    let mut w = new_cluster();
    relate(&mut w);
    report_backup(&mut w);
    assert_eq!(steady::voters(&w.host, &w.etcd, w.now_s), None, "the replacement has to be recorded");
    // No hook has run between the first backup and the removal.
    let steps = unrelate(&mut w);
    assert_eq!(steps.last(), Some(&Step::RemoveBackupService { may_be_mistake: true }));
    assert_eq!(store(&w), None);
    assert_eq!(deletion_s(&w), Some(w.now_s + KEPT_S));

    set(&mut w, BackupDirectory::BuiltIn);
    assert_eq!(store(&w).unwrap(), BUILT_IN);
    assert_eq!(set(&mut w, BackupDirectory::Unset), [], "it is no longer replaced");
}

#[test]
fn a_new_unit_follows_the_units_whose_store_was_replaced() {
    let mut w = settled(0, &three());
    w.peers.cluster.is_protected_by_default = true;
    w.peers.units.values_mut().for_each(|peer| peer.record.is_built_in_replaced = true);
    settle(&mut w);
    assert_eq!(store(&w), None);
}

#[test]
fn invalid_options_change_nothing() {
    let mut w = new_cluster();
    set(&mut w, BackupDirectory::Off);
    w.now_s += KEPT_S;
    w.juju.options = Options::parse(json!({"backup_directory": "locl"}).as_object().unwrap());
    assert_eq!(settle(&mut w), []);
    assert_eq!(unused_paths(&w), [""; 0]);
}

#[test]
fn a_retired_store_is_deleted_after_a_week_and_other_folders_only_on_request() {
    let mut w = new_cluster();
    let own = source(&w).unwrap();
    w.host.daemons.built_in.folders.as_mut().unwrap().push("other-1".into());
    assert_eq!(unused_paths(&w), [format!("{BUILT_IN}/other-1")]);
    set(&mut w, BackupDirectory::Off);
    assert_eq!(unused_paths(&w).len(), 2);
    assert_eq!(warnings::all(&w), []);

    w.now_s += KEPT_S - 1;
    assert_eq!(delete_retired(&w), None);
    assert!(look_again_s(&w) <= Some(w.now_s + 1));
    w.now_s += 1;
    let mut without_quorum = w.clone();
    without_quorum.etcd.membership = Membership::NobodyToAsk;
    assert_eq!(delete_retired(&without_quorum), None);
    assert_eq!(delete_retired(&w), Some(Next::Do(Step::DeleteBuiltInStore(own.clone()))));
    written(&mut w.host, &Step::DeleteBuiltInStore(own));
    assert_eq!(deletion_s(&w), None);
}

#[test]
fn a_removed_unit_keeps_its_store() {
    let mut w = new_cluster();
    w.juju.event = Event::Leaving(LeavingHook::Stop);
    assert_eq!(record_state(&w), None);
    assert_eq!(
        backups::sync_service(&w),
        Some(Next::Do(Step::RemoveBackupService { may_be_mistake: false }))
    );
}

#[test]
fn a_deleted_directory_is_created_again() {
    let mut w = new_cluster();
    w.host.daemons.built_in.folders = None;
    assert!(!backups::is_steady(&w.host, w.now_s));
    assert!(
        matches!(&settle(&mut w)[..], [Step::StartBackupService(it)] if it.location == Location::built_in())
    );
}

#[test]
fn a_pause_is_one_warning_that_keeps_the_fast_path() {
    let mut w = new_cluster();
    let trouble = Some("paused".to_owned());
    report(&mut w, BackupReport { trouble, problem: BackupProblem::Paused, ..BackupReport::default() });
    let [warning] = &warnings::all(&w)[..] else { panic!() };
    assert!(warning.to_string().ends_with("juju config etcd backup_directory=none"), "{warning}");
    assert!(backups::is_steady(&w.host, w.now_s));
}

#[test]
fn a_new_cluster_keeps_a_day_of_history_unless_an_option_says_otherwise() {
    let retention = |is_new, options: serde_json::Value| {
        let mut w = settled(0, &three());
        w.peers.cluster.is_protected_by_default = is_new;
        w.juju.options = Options::parse(options.as_object().unwrap());
        settle(&mut w);
        let mut lines = w.host.config_text().unwrap().lines();
        let line = lines.find_map(|line| line.strip_prefix("auto-compaction-retention: ")).unwrap();
        (line.trim_matches('\'').to_owned(), w.has_chosen_compaction())
    };
    assert_eq!(retention(true, json!({})), ("24h".into(), false));
    assert_eq!(retention(true, json!({"auto_compaction_retention": "24h"})), ("24h".into(), true));
    assert_eq!(retention(false, json!({})), ("0".into(), false));
    for (option, value) in [("retention", "0"), ("mode", "off"), ("mode", "none")] {
        assert_eq!(retention(true, json!({format!("auto_compaction_{option}"): value})), ("0".into(), false));
    }
}

#[test]
fn the_service_learns_the_members_addresses_even_with_invalid_options() {
    let mut w = new_cluster();
    let recorded = |w: &mut World| {
        backups::sync_service(w).map(|next| match next {
            Next::Do(Step::StartBackupService(settings)) => Vec::from_iter(settings.addresses),
            other => panic!("{other:?}"),
        })
    };
    let moved = "10.9.0.1".parse().unwrap();
    w.juju.addresses.on_interface = [moved].into();
    assert_eq!(recorded(&mut w), Some(vec![moved]));
    w.juju.options = Options::parse(json!({"backup_keep": "many"}).as_object().unwrap());
    assert!(w.options.is_err());
    assert_eq!(recorded(&mut w), Some(vec![moved]));
    w.juju.addresses.peer = None;
    assert_eq!(recorded(&mut w), None, "unreported addresses are not absent");
}

#[test]
fn a_unit_publishes_its_beginning_once() {
    let mut w = new_cluster();
    let began = |at_s| Some(BackupsBegan { at_s, directory: BUILT_IN.into() });
    assert_eq!(other_units::own_beginning(&w), began(w.now_s));
    w.peers.own.insert("backups-began".into(), format!("500 {BUILT_IN}"));
    report(&mut w, BackupReport { oldest_backup_s: Some(900), ..BackupReport::default() });
    assert_eq!(other_units::own_beginning(&w), began(500));
}
