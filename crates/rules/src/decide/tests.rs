//! The runbook in given worlds: each test names a situation that an operator would recognize.

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::host::Installed;
use etcd_charm_ports::juju::{Databag, StatusKind};
use etcd_charm_ports::paths::DATA;

use crate::decide::reports::{publication::publication, warnings::certificates_need_a_look};
use crate::decide::*;
use crate::options::{Options, WantedChannel};
use crate::relations::authority::OwnRequest;
use crate::relations::cluster::ClusterRecord;
use crate::rig::worlds::*;
use crate::state::installation::Installation;
use crate::state::upgrade::RefusedUpgrade;
use crate::step::{Removal, Step, StepKind};
use crate::world::lifetimes::Role;
use crate::world::*;

#[test]
fn a_new_unit_installs_then_asks_for_certificates() {
    let w = first_hook(0);
    assert!(matches!(next(&w), Next::Do(Step::InstallSnap(_))));
    let mut w = ready(0);
    w.host.tls.credentials = None;
    w.server_ca.answer = ServerCaReply::Nothing;
    assert_eq!(done(next(&w)).to_string(), "waiting Requesting TLS certificates from easyrsa");
    w.server_ca.answer = ServerCaReply::Incomplete("the client certificate");
    let told = "waiting Requesting TLS certificates from easyrsa: waiting for the client certificate";
    assert_eq!(done(next(&w)).to_string(), told);
    w.server_ca.relation = None;
    let told = "Missing relation to certificate authority. Relate one, or run juju config etcd \
        certificate_authority=internal";
    assert_eq!(done(next(&w)).in_table(), told);
    w.peers.relation = None;
    w.event = Event::Look("install".into());
    assert_eq!(done(next(&w)).to_string(), "waiting Waiting for Juju to show this unit's relations");
}

#[test]
fn leadership_alone_never_starts_a_cluster() {
    let mut w = ready(0);
    w.leadership = Leadership::Leader;
    assert_eq!(done(next(&w)).kind, StatusKind::Waiting);
    let named = publication(&w, "fresh-token").application.expect("the leader names who starts").1;
    assert_eq!(named["bootstrap-unit"].as_deref(), Some("etcd/0"));
    assert_eq!(named["token"].as_deref(), Some("fresh-token"));
}

#[test]
fn only_the_named_unit_starts_the_cluster() {
    let named = ClusterRecord {
        token: Some("t".into()),
        bootstrap_unit: "etcd/0".parse().ok(),
        ..Default::default()
    };
    let mut w = ready(0);
    w.peers.cluster = named.clone();
    let Next::Do(Step::WriteConfig { settings, restart, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
    assert!(!restart);
    assert_eq!(settings.initial_cluster, [("etcd0".to_owned(), "https://10.0.0.1:2380".to_owned())]);
    let mut other = ready(1);
    other.leadership = Leadership::Leader;
    other.peers.cluster = named;
    other.peers.expected = Some(["etcd/0", "etcd/1"].map(|unit| unit.parse().unwrap()).into());
    assert_eq!(done(next(&other)).message, "Waiting for etcd/0 to start the cluster");
    assert_eq!(publication(&other, "x").application, None, "the choice stands while its unit exists");
}

#[test]
fn a_named_unit_that_vanished_before_it_started_anything_is_replaced() {
    let mut w = ready(1);
    w.leadership = Leadership::Leader;
    w.peers.cluster.bootstrap_unit = "etcd/0".parse().ok();
    let changes = publication(&w, "new").application.unwrap().1;
    assert_eq!(changes["bootstrap-unit"].as_deref(), Some("etcd/1"));
}

#[test]
fn a_cluster_that_was_started_is_never_started_again() {
    let mut w = ready(0);
    w.leadership = Leadership::Leader;
    w.peers.cluster = ClusterRecord {
        token: Some("t".into()),
        bootstrap_unit: "etcd/0".parse().ok(),
        cluster: Some(CLUSTER),
        ..ClusterRecord::default()
    };
    w.peers.application =
        w.peers.cluster.write().into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    w.peers.application.insert("application-status".into(), "derived".into());
    assert!(done(next(&w)).message.starts_with("All data of the cluster is lost"));
    w.peers.expected.as_mut().unwrap().insert("etcd/1".parse().unwrap());
    assert_eq!(done(next(&w)).message, "Joining: no member has published its address yet");
    assert_eq!(publication(&w, "x").application, None);
}

#[test]
fn a_new_unit_joins_as_a_learner_and_waits_its_turn() {
    let mut w = ready(2);
    w.peers.cluster.cluster = Some(CLUSTER);
    w.etcd.membership = Membership::Confirmed(vec![member(0, false)]);
    assert_eq!(next(&w), Next::Do(Step::AddLearner { peer_url: "https://10.0.0.3:2380".into() }));
    w.etcd.membership = Membership::Confirmed(vec![member(0, false), unstarted(1)]);
    assert!(matches!(next(&w), Next::Wait(Waiting::Turn(_))));
    w.etcd.membership = Membership::Confirmed(vec![member(0, false), unstarted(2)]);
    let Next::Do(Step::WriteConfig { settings, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
    let names: Vec<_> = settings.initial_cluster.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["etcd0", "etcd2"], "the joiner lists the present members and itself");
}

#[test]
fn a_learner_is_promoted_once_it_runs() {
    let members = [member(0, false), member(1, true)];
    let w = settled(1, &members);
    assert_eq!(next(&w), Next::Do(Step::Promote(MemberId(101))));
}

#[test]
fn the_host_trusts_the_authority_without_delaying_other_units() {
    let trust = Next::Do(Step::TrustAuthority(credentials().ca));
    let mut w = ready(2);
    w.host.tls.trusted = None;
    w.peers.cluster.cluster = Some(CLUSTER);
    w.etcd.membership = Membership::Confirmed(vec![member(0, false)]);
    assert!(matches!(next(&w), Next::Do(Step::AddLearner { .. })), "joining comes first");
    w.attempts.refused.insert(StepKind::AddLearner);
    assert_eq!(next(&w), trust, "it has time while it waits");
    let mut w = settled(1, &three());
    w.host.tls.trusted = None;
    assert_eq!(next(&w), trust, "all have joined");
    w.peers.expected.as_mut().unwrap().insert("etcd/3".parse().unwrap());
    assert!(matches!(next(&w), Next::Done(_)), "the next unit needs to know this member");
    w.peers.own = Databag::from([("member-id".to_owned(), MemberId(101).to_string())]);
    assert_eq!(next(&w), trust);
}

#[test]
fn a_settled_cluster_needs_nothing() {
    for own in 0..3 {
        let w = settled(own, &three());
        assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers");
    }
    assert_eq!(done(next(&settled(0, &[member(0, false)]))).to_string(), "active Healthy with 1 known peer");
}

#[test]
fn the_leader_removes_the_member_of_a_missing_unit() {
    let mut w = settled(0, &three());
    let gone: etcd_charm_ports::juju::UnitName = "etcd/2".parse().unwrap();
    w.peers.units.remove(&gone);
    w.peers.expected.as_mut().unwrap().remove(&gone);
    w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
    assert!(matches!(next(&w), Next::Wait(Waiting::Members(_))), "a follower only reports it");
    w.leadership = Leadership::Leader;
    let retire = Next::Do(Step::RemoveMember { member: MemberId(102), reason: Removal::UnitGone });
    assert_eq!(next(&w), retire);
    w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
    assert_ne!(next(&w), retire, "never when the rest has no quorum");
    w.etcd.health.insert(MemberId(101), Health::Healthy);
    w.peers.expected = None;
    assert_ne!(next(&w), retire, "never when Juju could not be asked");
}

#[test]
fn a_joining_member_is_not_removed_before_the_leader_sees_its_unit() {
    let mut members = three();
    members.push(unstarted(3));
    let mut w = settled(0, &three());
    w.leadership = Leadership::Leader;
    w.etcd.membership = Membership::Confirmed(members);
    w.peers.expected.as_mut().unwrap().insert("etcd/3".parse().unwrap());
    assert!(!matches!(next(&w), Next::Do(_)), "{:?}", next(&w));
    w.peers.expected.as_mut().unwrap().remove(&"etcd/3".parse().unwrap());
    let retire = Next::Do(Step::RemoveMember { member: MemberId(103), reason: Removal::UnitGone });
    assert_eq!(next(&w), retire, "nobody has its address and every unit is visible");
}

#[test]
fn a_departing_raft_leader_hands_over_first() {
    let mut w = settled(0, &three());
    w.event = Event::Leaving("stop".into());
    assert_eq!(next(&w), Next::Do(Step::MoveLeadership { candidates: vec![MemberId(101), MemberId(102)] }));
    let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!() };
    own.raft_leader = Some(MemberId(101));
    assert_eq!(next(&w), Next::Do(Step::RemoveMember { member: MemberId(100), reason: Removal::Leaving }));
    w.etcd.membership = Membership::Confirmed(three()[1..].to_vec());
    assert_eq!(next(&w), Next::Do(Step::StopService));
}

#[test]
fn a_member_that_the_others_need_is_neither_removed_nor_stopped() {
    let mut w = settled(0, &three());
    w.event = Event::Leaving("stop".into());
    w.etcd.health.insert(MemberId(102), Health::Unhealthy("sees no raft leader".into()));
    assert!(matches!(next(&w), Next::Wait(Waiting::Leave(_))));
    w.etcd.membership = Membership::Unconfirmed { cause: "no raft leader".into(), last_known: three() };
    assert!(matches!(next(&w), Next::Wait(Waiting::Leave(_))));
    assert!(
        why_hook_fails(&w, &Waiting::Leave("no raft leader".into()).reason()).is_some(),
        "Juju keeps the machine"
    );
    w.etcd = settled(0, &three()).etcd;
    w.attempts.failed.insert(StepKind::RemoveMember, "refused".into());
    assert!(matches!(next(&w), Next::Done(_)), "it keeps running");
}

#[test]
fn a_removed_members_data_is_set_aside_only_with_a_confirmed_quorum() {
    let mut w = settled(2, &three());
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Stopped;
    w.peers.own = Databag::from([("member-id".to_owned(), MemberId(102).to_string())]);
    w.etcd.membership =
        Membership::Unconfirmed { cause: "no quorum".into(), last_known: three()[..2].to_vec() };
    assert_eq!(next(&w), Next::Do(Step::StartService), "unreadable is not removed");
    w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
    let aside = Step::MoveDataAside { why: SetAside::MemberRemoved, place: Place::whole(DATA) };
    assert_eq!(next(&w), Next::Do(aside));
}

#[test]
fn raft_leadership_goes_to_a_remaining_member() {
    let mut w = settled(0, &three());
    w.event = Event::Leaving("cluster-relation-departed".into());
    w.peers.leaving = ["etcd/0", "etcd/1"].map(|unit| unit.parse().unwrap()).into();
    assert_eq!(next(&w), Next::Do(Step::MoveLeadership { candidates: vec![MemberId(102)] }));
}

#[test]
fn a_unit_waits_until_a_departing_member_is_removed() {
    let mut w = settled(1, &three());
    w.peers.leaving = ["etcd/0".parse().unwrap()].into();
    let Next::Wait(Waiting::Departure(reason)) = next(&w) else { panic!("nobody waits for it") };
    assert_eq!(reason.status().to_string(), "waiting etcd/0 is leaving the cluster");
    w.etcd.membership = Membership::Confirmed(three()[1..].to_vec());
    assert_eq!(done(next(&w)).to_string(), "active Healthy with 2 known peers");
}

#[test]
fn a_member_that_lost_its_disk_is_replaced_while_the_others_keep_quorum() {
    let mut w = settled(2, &three());
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Stopped;
    w.host.disk.data = Data::Empty;
    let replace = Next::Do(Step::RemoveMember { member: MemberId(102), reason: Removal::DataLost });
    assert_eq!(next(&w), replace);
    w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
    assert_eq!(done(next(&w)).kind, StatusKind::Blocked);
}

#[test]
fn half_a_data_directory_is_never_started() {
    let mut w = settled(1, &three());
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Stopped;
    w.host.disk.data = Data::Partial("the log (member/wal)");
    w.peers.own = Databag::from([("member-id".to_owned(), MemberId(101).to_string())]);
    assert!(matches!(next(&w), Next::Do(Step::ReplaceDamaged { .. })), "the others can do without it");
    w.etcd.membership = Membership::Unconfirmed { cause: "slow".into(), last_known: three() };
    assert_eq!(done(next(&w)).kind, StatusKind::Blocked);
    // The same unit just after its first start, once its old member was removed or its cluster restored.
    w.etcd.membership = Membership::Confirmed(vec![member(0, false), unstarted(1), member(2, false)]);
    w.host.server.service = Service::Running;
    assert!(matches!(next(&w), Next::Wait(Waiting::Start(_))));
    w.etcd.membership = Membership::Unconfirmed { cause: "slow".into(), last_known: vec![] };
    assert!(matches!(next(&w), Next::Wait(Waiting::Start(_))));
    w.etcd.membership = Membership::Confirmed(three());
    assert!(matches!(next(&w), Next::Wait(Waiting::Start(_))), "its name came after the directory was read");
    // That start was interrupted, and the cluster has removed the member meanwhile.
    w.etcd.membership = Membership::Confirmed(vec![member(0, false), member(2, false)]);
    assert_eq!(next(&w), Next::Do(Step::StopService));
    w.host.server.service = Service::Stopped;
    let aside = Step::MoveDataAside { why: SetAside::MemberRemoved, place: Place::whole(DATA) };
    assert_eq!(next(&w), Next::Do(aside));
}

#[test]
fn an_invalid_option_neither_stops_nor_changes_a_running_member() {
    let mut w = settled(0, &three());
    let serde_json::Value::Object(values) = serde_json::json!({"port": 0}) else { panic!() };
    w.options = Options::parse(&values);
    assert_eq!(done(next(&w)).to_string(), "blocked port: 0 is not a port; accepted: 1 to 65535");
    w.etcd.own_server = OwnServer::Down;
    w.host.server.service = Service::Stopped;
    assert_eq!(next(&w), Next::Do(Step::StartService), "it starts with its old file after a reboot");
}

#[test]
fn only_options_that_etcd_reads_at_every_start_cause_a_restart() {
    let mut w = settled(0, &three());
    w.options.as_mut().unwrap().heartbeat_interval_ms = 150;
    let Next::Do(Step::WriteConfig { settings, version, restart }) = next(&w) else {
        panic!("{:?}", next(&w))
    };
    assert!(restart);
    w.host.server.config = Some(ConfigFile::new(settings.render(&version)));
    w.host.server.restart_due = Some(RestartDue::default());
    assert_eq!(next(&w), Next::Do(Step::RestartService));
    let mut w = settled(0, &three());
    w.peers.cluster.token = Some("another".into());
    let Next::Do(Step::WriteConfig { restart, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
    assert!(!restart);
}

#[test]
fn an_impossible_channel_is_answered_with_the_next_possible_one() {
    let told = |channel: &str| {
        let mut w = settled(0, &three());
        w.options.as_mut().unwrap().channel = WantedChannel::Named(channel.parse().unwrap());
        done(next(&w)).to_string()
    };
    assert_eq!([told("3.4/edge"), told("latest/stable")], ["active Healthy with 3 known peers"; 2]);
    assert_eq!(told("3.6/stable"), "blocked channel 3.6/stable skips 3.5: set channel=3.5/stable first");
    let from_file = "blocked channel 3.5/stable: etcd comes from the attached resource: attach another snap \
        and run upgrade on the leader, or set channel=3.4/stable; to return to the snap store, attach an empty file and \
        replace the units one at a time";
    assert_eq!(told("3.5"), from_file);
    let down = "blocked channel 3.3/stable is older than the installed 3.4, and etcd cannot be downgraded: set channel=3.4/stable";
    assert_eq!(told("3.3/stable"), down);
}

/// Unit `number` of three with a snap from the store, which should be upgraded to 3.5.
fn told_to_move(number: u32) -> World {
    let mut w = settled(number, &three());
    w.host.software.snap =
        Reading::Known(Some(Installed { revision: "230".into(), version: "3.4.23".into() }));
    w.options.as_mut().unwrap().channel = WantedChannel::Named("3.5/stable".parse().unwrap());
    w
}

#[test]
fn units_upgrade_in_order_and_the_first_saves_a_snapshot() {
    let step = |save_first| {
        let (channel, minor) = ("3.5/stable".parse().unwrap(), "3.5".parse().unwrap());
        let target = Installation::Channel("3.5/stable".parse().unwrap());
        Next::Do(Step::UpgradeSnap { channel, target, minor, save_first })
    };
    assert_eq!(next(&told_to_move(0)), step(true));
    let mut w = told_to_move(1);
    assert_eq!(done(next(&w)).to_string(), "waiting channel 3.5/stable: waiting until etcd/0 runs 3.5");
    w.peers.units.get_mut(&"etcd/0".parse().unwrap()).unwrap().record.version = "3.5.16".parse().ok();
    assert_eq!(next(&w), step(false));
}

#[test]
fn a_failed_channel_is_not_tried_again_until_another_is_set() {
    let mut w = told_to_move(0);
    w.host.software.upgrade_refused = Some(RefusedUpgrade::parse("3.5/stable\nit did not serve\n"));
    let told = "blocked channel 3.5/stable: it did not serve: set channel=3.4/stable, or fix the cause and run juju run etcd/0 retry-change";
    assert_eq!(done(next(&w)).to_string(), told);
    w.options.as_mut().unwrap().channel = WantedChannel::Named("3.4/stable".parse().unwrap());
    assert_eq!(next(&w), Next::Do(Step::ForgetRefusedUpgrade));
}

#[test]
fn a_version_that_cannot_be_rolled_back_is_reported_until_it_serves() {
    let mut w = told_to_move(0);
    w.host.software.snap =
        Reading::Known(Some(Installed { revision: "240".into(), version: "3.5.16".into() }));
    w.host.software.upgrade_refused = Some(RefusedUpgrade::parse("3.5/stable\nrolling back is unsafe\n"));
    let (own_server, membership) = (w.etcd.own_server.clone(), w.etcd.membership.clone());
    w.etcd.own_server = OwnServer::Down;
    w.etcd.membership = Membership::NobodyToAsk;
    w.host.server.service = Service::Failing("panic".into());
    w.attempts.failed.insert(StepKind::StartService, "it ended".into());
    let told = "blocked etcd does not start: panic (channel 3.5/stable: rolling back is unsafe); \
                see juju exec --unit etcd/0 -- journalctl -u snap.etcd.etcd -n 50";
    assert_eq!(done(next(&w)).to_string(), told);
    (w.etcd.own_server, w.etcd.membership, w.host.server.service) =
        (own_server, membership, Service::Running);
    w.host.software.tracked_channel = crate::world::TrackedChannel::Wanted;
    assert_eq!(next(&w), Next::Do(Step::ForgetRefusedUpgrade));
}

#[test]
fn expiring_certificates_are_reported_in_time() {
    let mut w = settled(0, &three());
    set_lifetime(&mut w, Role::Server, -68 * 86_400..13 * 86_400 - 1);
    let told = "active Healthy with 3 known peers (certificates expire in 12 days: check why their provider has not renewed them or its CA)";
    assert_eq!(done(next(&w)).to_string(), told);
    assert!(certificates_need_a_look(&w.host, w.now_s));
    let mut w = settled(0, &three());
    assert!(!certificates_need_a_look(&w.host, w.now_s));
    w.host.tls.certificates.as_mut().unwrap().due_s = w.now_s;
    assert!(!certificates_need_a_look(&w.host, w.now_s), "its renewal is timed work");
    let own = OwnRequest {
        renews_on: None,
        retired: None,
        key: credentials().server_key,
        request: String::new(),
        certificate: None,
        made_s: 0,
        client: None,
        consumers: Default::default(),
    };
    w.host.tls.request = Some(own);
    assert!(certificates_need_a_look(&w.host, w.now_s), "this unit has to ask");
    let own = w.host.tls.request.as_mut().unwrap();
    (own.key, own.made_s) = ("OTHER".to_owned(), w.now_s - 1);
    assert!(!certificates_need_a_look(&w.host, w.now_s), "made for an authority that makes keys itself");
    w.host.tls.request.as_mut().unwrap().made_s = w.now_s;
    assert!(certificates_need_a_look(&w.host, w.now_s), "a killed run may not have shown it");
    let certificates = w.host.tls.certificates.as_mut().unwrap();
    (certificates.due_s, certificates.not_after_s) = (w.now_s + 80, w.now_s + 120);
    assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers", "they are renewed by then");
}

#[test]
fn new_leaf_certificates_are_written_at_once() {
    let mut w = settled(0, &three());
    let renewed = Credentials { server_certificate: "renewed\n".into(), ..credentials() };
    w.server_ca.answer = ServerCaReply::Usable(renewed.clone());
    assert_eq!(next(&w), Next::Do(Step::WriteCredentials(renewed)));
}

#[test]
fn without_its_authority_etcd_keeps_running_and_the_status_says_so() {
    let mut w = settled(0, &three());
    w.server_ca.relation = None;
    w.server_ca.answer = ServerCaReply::Nothing;
    assert!(done(next(&w)).to_string().starts_with("blocked Missing relation to certificate authority."));
}

#[test]
fn an_unhealthy_member_is_reported_with_its_address() {
    let mut w = settled(0, &three());
    w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
    let told = "blocked UnHealthy with 3 known peers: etcd/2 (10.0.0.3) unreachable; check that machine; if it is lost for good, run juju remove-unit --force etcd/2";
    assert_eq!(done(next(&w)).to_string(), told);
}

#[test]
fn unreadable_alarms_do_not_count_as_none() {
    let mut w = settled(0, &three());
    w.etcd.alarms = Reading::Unknown("request timed out".to_owned());
    let Next::Wait(reason) = next(&w) else { panic!("{:?}", next(&w)) };
    let told = "blocked UnHealthy with 3 known peers: alarms cannot be listed: request timed out";
    assert_eq!(done(Next::Wait(reason)).to_string(), format!("{told}; {}", crate::reason::AGAIN));
}

#[test]
fn a_filling_database_is_reported_before_it_is_full() {
    let filled = |quota: &str, bytes: i64, retention: &str| {
        let mut w = settled(0, &three());
        if let Ok(options) = &mut w.options {
            options.quota_backend_bytes = quota.parse().unwrap();
            options.auto_compaction = Some(etcd_charm_ports::etcd::Compaction {
                mode: "periodic".into(),
                retention: retention.into(),
            });
        }
        converge_files(&mut w);
        let OwnServer::Answering(status) = &mut w.etcd.own_server else { panic!() };
        status.db_size_bytes = bytes;
        status.db_in_use_bytes = bytes;
        done(next(&w)).to_string()
    };
    let healthy = "active Healthy with 3 known peers";
    assert_eq!(filled("10000000", 7_999_999, "30m"), healthy);
    let told = " (database at 80% of its quota: raise quota_backend_bytes, or run the compact action with \
        physical=true and then defrag local=true)";
    assert_eq!(filled("10000000", 8_000_000, "30m"), format!("{healthy}{told}"));
    assert_eq!(filled("0", 1 << 30, "0"), healthy);
    let full = filled("0", 2 << 30, "0");
    assert!(full.contains("(database at 100% of its quota: "), "{full}");
    assert!(full.contains("set auto_compaction_retention=1h too"), "{full}");
}
