//! To which units an action refers.

use etcd_charm_ports::etcd::ClusterId;

use super::*;
use crate::decide::backups::built_in::tests::new_cluster;
use crate::rig::worlds::three;

fn point(revision: i64, at_s: u64) -> StorePoint {
    StorePoint { revision, at_ms: at_s * 1000, cluster: ClusterId(7), era: 0 }
}

/// The stores of etcd/1 and etcd/2 began at 600 and 400, and that of this unit at 300.
fn world() -> World {
    let mut w = new_cluster();
    w.peers.own.insert("backups-began".into(), format!("300 {BUILT_IN}"));
    for (peer, at_s) in w.peers.units.values_mut().zip([600, 400]) {
        peer.record.backups_began = Some(BackupsBegan { at_s, directory: BUILT_IN.into() });
    }
    w
}

fn record(w: &mut World, number: usize) -> &mut UnitRecord {
    &mut w.peers.units.values_mut().nth(number - 1).unwrap().record
}

fn numbers(w: &World, own: &OwnStore, need: Need) -> Vec<u32> {
    refer(w, own, need).iter().flat_map(|referral| &referral.units).map(UnitName::number).collect()
}

#[test]
fn a_beginning_is_compared_with_what_this_store_has_now() {
    let w = world();
    let since =
        |first_s, since_s| numbers(&w, &OwnStore { first_s, ..OwnStore::default() }, Need::Since(since_s));
    assert!(since(Some(300), 0).is_empty());
    assert_eq!(since(Some(500), 0), [2]);
    assert_eq!(since(None, 0), [2, 1]);
    assert!(since(Some(900), 900).is_empty(), "this store covers the request");
    let shared = OwnStore { sharers: vec![three()[2].id], ..OwnStore::default() };
    assert_eq!(numbers(&w, &shared, Need::Missing), [1]);
}

#[test]
fn a_backup_id_leads_to_the_unit_that_took_it_or_else_to_each_that_may_have() {
    let mut w = world();
    record(&mut w, 1).created_backup = Some(point(9, 700));
    let holders = |revision, at_ms| numbers(&w, &OwnStore::default(), Need::Backup { revision, at_ms });
    assert_eq!(holders(9, 700_000), [1]);
    assert_eq!(holders(8, 650_000), [2, 1]);
    assert!(holders(8, 700_000).is_empty(), "the backup of that moment has another revision");
    assert!(holders(8, (w.now_s + 3600) * 1000).is_empty(), "that time is still to come");
    assert_eq!(holders(8, 500_000), [2]);
}

#[test]
fn the_latest_backup_is_elsewhere_only_with_a_higher_revision_of_the_same_era_or_after_a_pause() {
    let mut w = world();
    let own = OwnStore { newest_backup: Some(point(9, 700)), ..OwnStore::default() };
    for created in [point(9, 800), StorePoint { era: 1, ..point(10, 800) }] {
        record(&mut w, 1).created_backup = Some(created);
        assert_eq!(refer(&w, &own, Need::LatestBackup), None);
    }
    assert_eq!(numbers(&w, &OwnStore { was_paused: true, ..own.clone() }, Need::LatestBackup), [2, 1]);
    record(&mut w, 1).created_backup = Some(point(11, 800));
    record(&mut w, 2).created_backup = Some(point(10, 900));
    assert_eq!(numbers(&w, &own, Need::LatestBackup), [1]);
}

#[test]
fn the_latest_revision_is_elsewhere_only_if_that_store_ends_over_ten_seconds_later() {
    let mut w = world();
    let own = OwnStore { end: Some(point(9, 700)), ..OwnStore::default() };
    for end in [point(20, 710), point(9, 800), StorePoint { cluster: ClusterId(8), ..point(20, 800) }] {
        record(&mut w, 2).store_end = Some(end);
        assert_eq!(refer(&w, &own, Need::LatestRevision), None);
    }
    record(&mut w, 1).store_end = Some(point(21, 711));
    record(&mut w, 2).store_end = Some(point(20, 711));
    assert_eq!(numbers(&w, &own, Need::LatestRevision), [1, 2]);
}
