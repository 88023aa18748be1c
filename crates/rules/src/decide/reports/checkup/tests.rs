//! A cluster that lacks nothing, and each way in which it can fall short.

use etcd_charm_ports::etcd::{Alarm, AlarmKind, MemberId};
use etcd_charm_ports::host::DaemonState;
use serde_json::{Value, json};

use super::*;
use crate::decide::Next;
use crate::options::{Calendar, Options};
use crate::relations::port_trust::{Anchor, Trust};
use crate::rig::worlds::{consumer, converge_files, free, member, ready, set_lifetime, settled, three};
use crate::state::healed::Healed;
use crate::step::Step;
use crate::world::backups::{BackupReport, BackupService, Figures, PrivateKeys};
use crate::world::lifetimes::Role;
use crate::world::{ConfigFile, Health, Membership, MonitorService, RestartDue, ServerCaReply};

struct Scene {
    w: World,
    measured: Measured,
}

impl Scene {
    /// A new cluster whose units are in these zones.
    fn in_zones(zones: &[&str]) -> Scene {
        let members: Vec<_> = (0..zones.len() as u32).map(|number| member(number, false)).collect();
        let mut w = settled(0, &members);
        let zone = |at: u32| Some(zones[at as usize].to_owned()).filter(|zone| !zone.is_empty());
        w.zone = zone(0);
        w.peers.units.iter_mut().for_each(|(unit, peer)| peer.record.zone = zone(unit.number()));
        w.etcd.versions = members.iter().map(|member| (member.id, "3.6.16".parse().unwrap())).collect();
        let ids = || w.last_known().iter().map(|member| member.id);
        w.etcd.links.0 = ids().map(|id| (id, ids().collect())).collect();
        let measured = Measured {
            sync: Reading::Known(Duration::from_millis(10)),
            is_in_lxd: false,
            is_store_shared: Reading::Known(true),
            stored: Reading::Known(Stored { encrypted: 3, plain: 0 }),
            missing_keys: Reading::Known(Vec::new()),
            kubernetes: Reading::Known(Kubernetes::Compacting),
            uncompacted_since_s: None,
            data: Verdict::Same,
            last_status: None,
            failed_work: Vec::new(),
        };
        Scene { w, measured }
    }

    fn ready_for_production() -> Scene {
        let Scene { mut w, measured } = Scene::in_zones(&["a", "b", "c"]);
        let options = &mut w.juju.options.as_mut().unwrap().backups;
        options.directory = crate::options::BackupDirectory::Path("/srv".into());
        options.recipients = vec!["age1".into()];
        let Next::Do(Step::StartBackupService(settings)) = crate::decide::next(&w) else { panic!() };
        let figures = Figures { drill: Some((w.now_s, true)), ..Figures::default() };
        let report =
            BackupReport { at_s: w.now_s, well_until_s: Some(w.now_s), figures, ..Default::default() };
        let state = || DaemonState { is_set_up: true, up_s: Some(500) };
        w.host.daemons.backups =
            Some(BackupService { settings: Some(*settings), state: state(), report: Some(report) });
        w.related.push(consumer("cos-agent:4"));
        w.host.daemons.monitor = Some(MonitorService { unit: None, state: state() });
        let own = Anchor::Own { generation: "1".into(), members: String::new(), clients: String::new() };
        let trust = Trust::from([own]);
        w.peers.units.values_mut().for_each(|peer| peer.port_trust.needed = trust.clone());
        w.host.tls.port_trust.record.trust = trust;
        Scene { w, measured }
    }

    fn set(&mut self, options: Value) {
        self.w.options = Options::parse(options.as_object().unwrap());
    }

    fn told(&self, topic: &str) -> String {
        let check = all(&self.w, &self.measured).into_iter().find(|check| check.topic == topic).unwrap();
        check.finding.map_or("ok".to_owned(), |finding| finding.to_string())
    }
}

/// The topics that are not ok after this change to a cluster that lacked nothing.
fn not_ok(change: impl FnOnce(&mut Scene)) -> Vec<&'static str> {
    let mut scene = Scene::ready_for_production();
    change(&mut scene);
    let checks = all(&scene.w, &scene.measured);
    checks.iter().filter(|check| check.finding.is_some()).map(|check| check.topic).collect()
}

fn unknown<T>() -> Reading<T> {
    Reading::Unknown("timed out".into())
}

#[test]
fn a_cluster_that_lacks_nothing_has_no_steps() {
    let Scene { w, measured } = Scene::ready_for_production();
    assert_eq!(steps(&all(&w, &measured)), None);
}

#[test]
fn a_cluster_that_has_never_run_needs_its_ca_first() {
    let mut scene = Scene { w: ready(0), ..Scene::in_zones(&["a"]) };
    scene.w.server_ca.relation = None;
    scene.w.server_ca.answer = ServerCaReply::Nothing;
    scene.w.host.tls.credentials = None;
    scene.w.host.tls.certificates = None;
    scene.measured.data = Verdict::Unknown("no member responds".into());
    let steps = steps(&all(&scene.w, &scene.measured)).unwrap();
    assert!(steps.starts_with("1. certificates: Missing relation"), "{steps}");
    assert_eq!(steps.matches("juju config etcd certificate_authority=internal").count(), 1, "{steps}");
    for topic in ["same-data", "client-port"] {
        assert!(scene.told(topic).starts_with("unknown, because etcd has not started yet"), "{steps}");
    }
}

#[test]
fn a_measurement_without_a_result_does_not_hide_a_lost_quorum() {
    let mut scene = Scene::ready_for_production();
    let last_known = scene.w.members().unwrap().to_vec();
    scene.w.etcd.membership = crate::world::Membership::Unconfirmed { cause: "timed out".into(), last_known };
    let steps = steps(&all(&scene.w, &scene.measured)).unwrap();
    assert!(steps.contains("no quorum"), "{steps}");
}

#[test]
fn what_is_counts_and_not_what_is_configured() {
    let plain = Reading::Known(Stored { encrypted: 3, plain: 1 });
    assert_eq!(not_ok(|it| it.measured.stored = plain), ["backups-encrypted"]);
    assert_eq!(not_ok(|it| it.w.host.daemons.monitor = None), ["monitoring"]);
    for kind in [AlarmKind::NoSpace, AlarmKind::Corrupt] {
        assert_eq!(
            not_ok(|it| it.w.etcd.alarms = Reading::Known(vec![Alarm { member: None, kind }])),
            ["alarms"]
        );
    }
    let open_beside_a_mistake = |it: &mut Scene| {
        it.w.host.server.config = Some(ConfigFile::new("listen-client-urls: http://127.0.0.1:4001"));
        it.set(json!({"backup_schedule": "nightlyy"}));
    };
    assert_eq!(not_ok(open_beside_a_mistake), ["options", "client-port"]);
    let open_elsewhere = |it: &mut Scene| {
        it.w.peers.units.values_mut().next().unwrap().port_trust.trusted.insert(Anchor::ServerCaForClients);
    };
    assert_eq!(not_ok(open_elsewhere), ["client-port"]);
    let stopped = |it: &mut Scene| {
        it.w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        it.w.etcd.versions.remove(&MemberId(102));
    };
    assert_eq!(not_ok(stopped), ["links", "voters", "room", "etcd"]);
}

#[test]
fn any_certificate_of_the_chain_is_reported_before_it_expires() {
    for role in [Role::Server, Role::Intermediate, Role::Ca] {
        for days in [20, 5, -1] {
            let ending = |it: &mut Scene| set_lifetime(&mut it.w, role, -300 * 86_400..days * 86_400);
            assert_eq!(not_ok(ending), ["certificates"], "{role:?}, {days} days");
            let mut scene = Scene::ready_for_production();
            ending(&mut scene);
            let told = scene.told("certificates");
            assert_eq!(told.matches(" expire").count(), 1, "{role:?}, {days} days: {told}");
        }
    }
}

#[test]
fn a_warning_of_the_status_is_a_finding_of_its_topic() {
    let window_without_nftables = |it: &mut Scene| {
        it.w.juju.options.as_mut().unwrap().defrag_window = Calendar::parse("Sun 12:00");
        it.w.host.software.has_nftables = false;
    };
    assert_eq!(not_ok(window_without_nftables), ["options"]);
    let mut scene = Scene::ready_for_production();
    scene.w.host.member.healed = Some(Healed::damaged(MemberId(7), scene.w.now_s));
    scene.measured.sync = Reading::Known(Duration::from_millis(25));
    let told = scene.told("disk");
    assert!(told.starts_with("this unit's data was damaged") && told.contains("25 ms on etcd/0"), "{told}");
}

#[test]
fn a_problem_without_a_check_of_its_own_is_not_ok() {
    let mut split = Scene::in_zones(&["a", "b", "c"]);
    split.w.etcd.rivals.extend("etcd/5".parse());
    assert!(split.told("other-problems").starts_with("etcd/0 and etcd/5 each serve as a separate cluster"));
    assert_eq!(not_ok(|it| it.measured.failed_work.push("cannot grow data/0".into())), ["other-problems"]);
    let mut scene = Scene::ready_for_production();
    scene.measured.last_status = Some("Cannot write the configuration".into());
    assert!(
        scene.told("other-problems").starts_with("the last hook reported: Cannot write the configuration; ")
    );
}

#[test]
fn unknown_is_never_ok() {
    assert_eq!(not_ok(|it| it.measured.sync = unknown()), ["disk"]);
    assert_eq!(not_ok(|it| it.measured.stored = unknown()), ["backups-encrypted"]);
    assert_eq!(not_ok(|it| it.measured.is_store_shared = unknown()), ["backups-off-the-machines"]);
    assert_eq!(not_ok(|it| it.measured.kubernetes = unknown()), ["compaction"]);
    assert_eq!(not_ok(|it| it.w.etcd.alarms = unknown()), ["alarms"]);
    assert_eq!(not_ok(|it| it.w.host.disk.room.free = unknown()), ["room"]);
    assert_eq!(not_ok(|it| it.w.host.server.config = None), ["room", "client-port"]);
    assert_eq!(not_ok(|it| it.w.host.server.restart_due = Some(RestartDue::default())), ["client-port"]);
    assert_eq!(not_ok(|it| it.w.peers.units.clear()), ["zones"]);
    assert_eq!(not_ok(|it| it.w.now_s += 3600), ["backups-taken", "backups-drilled"]);
    let no_quorum = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
    assert_eq!(not_ok(|it| it.w.etcd.membership = no_quorum), ["links", "voters", "zones", "room", "etcd"]);
}

#[test]
fn a_missing_private_key_is_named_unless_the_units_are_meant_to_have_none() {
    let mut scene = Scene::ready_for_production();
    let missing = MissingKey { recipients: vec!["age1old".into()], backups: 2 };
    scene.measured.missing_keys = Reading::Known(vec![missing]);
    assert_eq!(scene.told("backups-keys"), "ok");
    let settings = scene.w.host.daemons.backups.as_mut().unwrap().settings.as_mut().unwrap();
    settings.keys = Some(PrivateKeys::File("/root/key".into()));
    assert!(scene.told("backups-keys").contains("key for age1old (needed for 2 full backups)"));
    scene.measured.missing_keys = unknown();
    assert!(scene.told("backups-keys").starts_with("unknown"));
    scene.measured.missing_keys = Reading::Known(Vec::new());
    assert_eq!(scene.told("backups-keys"), "ok");
}

#[test]
fn the_key_comes_before_the_store_which_is_named_once() {
    let Scene { w, measured } = Scene::in_zones(&["a", "b", "c"]);
    let steps = steps(&all(&w, &measured)).unwrap();
    let (before, after) = steps.split_once("     juju integrate etcd s3-integrator\n").unwrap();
    assert!(before.starts_with("1. backups-encrypted: ") && before.contains("backup_recipients="), "{steps}");
    assert!(!after.contains("s3-integrator"), "{steps}");
}

#[test]
fn no_zone_may_hold_the_quorum_and_an_unknown_one_is_not_ok() {
    let told = |zones: &[&str]| Scene::in_zones(zones).told("zones");
    assert_eq!(told(&["a", "a", "b", "b", "c"]), "ok");
    assert!(told(&["a", "b", "b"]).contains("zone b (etcd/1, etcd/2)"));
    assert!(told(&["a", "a", "b", "c"]).contains("zone a"));
    assert!(told(&["a", "", "c"]).starts_with("unknown, because Juju reports no zone for etcd/1"));
}

#[test]
fn units_are_asked_for_until_they_have_been_added() {
    assert!(Scene::in_zones(&["a"; 4]).told("voters").ends_with("juju add-unit etcd"));
    let mut scene = Scene::in_zones(&["a"]);
    assert!(scene.told("voters").ends_with("juju add-unit etcd -n 2"));
    assert_eq!(steps(&all(&scene.w, &scene.measured)).unwrap().matches("add-unit").count(), 1);
    scene.w.peers.expected.as_mut().unwrap().insert("etcd/1".parse().unwrap());
    assert!(scene.told("voters").ends_with("juju status etcd"));
}

#[test]
fn an_outdated_etcd_is_told_a_version_that_it_can_go_to() {
    let told = |running: &str, options: Value| {
        let mut scene = Scene::in_zones(&["a"]);
        scene.w.etcd.versions = [(MemberId(100), running.parse().unwrap())].into();
        scene.set(options);
        scene.told("etcd").rsplit_once(": juju ").unwrap().1.to_owned()
    };
    assert_eq!(told("3.3.27", json!({})), "config etcd channel=3.4/stable");
    assert_eq!(told("3.4.23", json!({})), "config etcd bin-source=3.5.33");
    assert_eq!(told("3.4.23", json!({"channel": "3.4"})), "config etcd bin-source=3.5.33 channel=auto");
    assert_eq!(told("3.4.23", json!({"bin-source": "3.5.33"})), "status etcd");
    assert_eq!(told("3.6.4", json!({"bin-source": "3.6.4"})), "config etcd bin-source=3.6.14");
    let tarball = json!({"bin-source": "/etcd.tar.gz", "source-sum": "0".repeat(64)});
    assert_eq!(told("3.5.16", tarball), "config etcd bin-source=3.5.33 source-sum=");
}

#[test]
fn a_small_disk_is_offered_only_a_quota_that_leaves_the_database_room() {
    let mut scene = Scene::in_zones(&["a"]);
    scene.w.host.disk.room.free = free(3 << 30);
    assert!(scene.told("room").ends_with("juju config etcd quota_backend_bytes=1073741824"));
    scene.w.etcd.largest_database_bytes = Some(600 << 20);
    assert!(scene.told("room").ends_with("enlarge that disk"));
}

#[test]
fn a_slow_disk_is_told_to_get_storage() {
    let mut scene = Scene::in_zones(&["a"]);
    scene.measured.sync = Reading::Known(Duration::from_millis(25));
    let told = scene.told("disk");
    assert!(told.contains("25 ms on etcd/0") && told.contains("juju add-storage etcd/0 "), "{told}");
    scene.measured.is_in_lxd = true;
    assert!(scene.told("disk").ends_with("move its LXD instance to a storage pool with faster disks"));
}

#[test]
fn the_advised_storage_passes_the_check_of_disk_space() {
    for (quota_gib, storage_gib) in [(1_u64, 4_u64), (2, 6), (8, 21)] {
        let mut scene = Scene::in_zones(&["a"]);
        let file =
            format!("listen-client-urls: https://0.0.0.0:2379\nquota-backend-bytes: {}\n", quota_gib << 30);
        scene.w.host.server.config = Some(ConfigFile::new(file));
        scene.measured.sync = Reading::Known(Duration::from_millis(25));
        let told = scene.told("disk");
        assert!(told.ends_with(&format!("juju add-storage etcd/0 data=POOL,{storage_gib}G")), "{told}");
        // ext4 leaves about nine tenths of the device, and the data that moves there takes its share.
        let data = scene.w.etcd.largest_database_bytes.unwrap() + scene.w.host.disk.room.log_bytes;
        scene.w.host.disk.room.free = free((storage_gib << 30) / 10 * 9 - data);
        assert_eq!(scene.told("room"), "ok", "a quota of {quota_gib} GiB");
    }
}

#[test]
fn without_kubernetes_etcd_has_to_compact_by_itself() {
    let mut scene = Scene::in_zones(&["a"]);
    scene.measured.kubernetes = Reading::Known(Kubernetes::NotCompacting);
    assert!(scene.told("compaction").ends_with("has the root role"), "no command enables compaction");
    scene.measured.kubernetes = Reading::Known(Kubernetes::Absent);
    scene.w.peers.cluster.is_protected_by_default = true;
    assert!(scene.told("compaction").contains("the default keeps a day of old revisions"));
    scene.w.peers.cluster.is_protected_by_default = false;
    assert!(scene.told("compaction").contains("old revisions will fill the database"));
    scene.set(json!({"auto_compaction_retention": "1h", "snapd_refresh": ""}));
    assert!(scene.told("compaction").ends_with("auto_compaction_retention=1h"));
    converge_files(&mut scene.w);
    assert_eq!(scene.told("compaction"), "ok");
    scene.measured.uncompacted_since_s = Some(scene.w.now_s - 3 * 3600);
    assert_eq!(scene.told("compaction"), "ok");
    scene.measured.uncompacted_since_s = Some(scene.w.now_s - 3 * 3600 - 1);
    assert!(scene.told("compaction").starts_with("etcd has not compacted"));
}

#[test]
fn a_directory_is_given_up_only_once_a_bucket_is_related() {
    let mut scene = Scene::ready_for_production();
    scene.measured.is_store_shared = Reading::Known(false);
    let steps = steps(&all(&scene.w, &scene.measured)).unwrap();
    let switch = "juju integrate etcd s3-integrator && juju config etcd --reset backup_directory";
    assert!(steps.lines().any(|line| line.trim() == switch), "{steps}");
}

#[test]
fn a_large_write_ahead_log_gets_a_lower_snapshot_count() {
    assert_eq!(not_ok(|it| it.w.host.disk.room.log_bytes = 2 << 30), ["wal"]);
    let mut scene = Scene::in_zones(&["a"]);
    scene.w.host.disk.room.log_bytes = 673 << 20;
    assert_eq!(scene.told("wal"), "ok", "the disk is large");
    scene.w.host.disk.room.free = free(200 << 20);
    assert!(scene.told("wal").ends_with("juju config etcd snapshot_count=1000"));
    assert!(scene.told("room").ends_with("lower snapshot_count to shrink the 673 MiB WAL"));
    scene.w.host.disk.room.log_free = Some(free(50 << 30));
    assert_eq!(scene.told("wal"), "ok", "the log is not on the disk that is filling");
}
