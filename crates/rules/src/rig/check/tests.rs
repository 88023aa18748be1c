//! A checker that never objects proves nothing: each invariant is broken once here.

use etcd_charm_ports::etcd::{Alarm, ClusterState, MemberId, Settings};
use etcd_charm_ports::host::volume::{Content, Device};
use etcd_charm_ports::juju::Status;
use etcd_charm_ports::paths::{self, COMMON, DATA, NRPE_PLUGINS};

use super::verdict;
use crate::decide::{Next, Waiting, why_hook_fails};
use crate::event::Event;
use crate::reason::{MembershipReason, OptionReason, Reason};
use crate::relations::cluster::PeerMove;
use crate::rig::worlds::{CLUSTER, answer_ports, member, peer_of, ready, settled, three, unstarted};
use crate::state::restore::Journal;
use crate::step::{Removal, Step};
use crate::world::{
    Attached, AttachedDevice, ConfigFile, Data, Health, Inside, Leadership, Membership, Mounted, OwnServer,
    Owner, Peer, Place, Reading, RestartDue, Service, SetAside, World,
};

fn refusal(w: &World, next: &Next) -> String {
    verdict(w, next).err().unwrap_or_default()
}

fn refused(w: &World, step: Step) -> String {
    refusal(w, &Next::Do(step))
}

fn gone(number: u64) -> Step {
    Step::RemoveMember { member: MemberId(100 + number), reason: Removal::UnitGone }
}

/// The leader of three units, the third of which Juju no longer lists.
fn without_the_third() -> World {
    let mut w = settled(0, &three());
    w.leadership = Leadership::Leader;
    w.peers.expected = Some(["etcd/0", "etcd/1"].map(|unit| unit.parse().unwrap()).into());
    w
}

#[test]
fn a_member_is_removed_only_if_juju_just_confirmed_that_its_unit_is_gone() {
    let fine = without_the_third();
    assert_eq!(refused(&fine, gone(2)), "");
    let spoiled = |spoil: fn(&mut World)| {
        let mut w = without_the_third();
        spoil(&mut w);
        refused(&w, gone(2))
    };
    assert!(spoiled(|w| w.leadership = Leadership::Follower).contains("only the leader retires"));
    assert!(spoiled(|w| w.peers.expected = None).contains("goal state is unknown"));
    assert!(spoiled(|w| w.peers.expected = Some([].into())).contains("does not name this very unit"));
    assert!(spoiled(|w| *w = settled(0, &three())).contains("only the leader retires"));
    assert!(spoiled(|w| w.etcd.membership = Membership::NobodyToAsk).contains("no quorum has confirmed"));
    let unhealthy = |w: &mut World| {
        w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
    };
    assert!(spoiled(unhealthy).contains("no working quorum"));
    let exists = |w: &mut World| {
        w.peers.expected.as_mut().unwrap().insert("etcd/2".parse().unwrap());
    };
    assert!(spoiled(exists).contains("unit exists"));
    assert!(refused(&fine, gone(7)).contains("no such member"));
    assert!(refused(&fine, gone(0)).contains("own member"));
}

#[test]
fn an_unnamed_learner_may_belong_to_a_unit_that_is_not_visible_yet() {
    let mut w = without_the_third();
    w.etcd.membership = Membership::Confirmed(vec![member(0, false), member(1, false), unstarted(2)]);
    assert_eq!(refused(&w, gone(2)), "");
    let unit: etcd_charm_ports::juju::UnitName = "etcd/2".parse().unwrap();
    w.peers.expected.as_mut().unwrap().insert(unit.clone());
    w.peers.units.remove(&unit);
    assert!(refused(&w, gone(2)).contains("has not entered"));
    w.peers.units.insert(unit.clone(), Peer { unread: Some("gone".into()), ..Peer::default() });
    assert!(refused(&w, gone(2)).contains("cannot be read"));
    w.peers.units.insert(unit.clone(), peer_of(&unit));
    assert!(refused(&w, gone(2)).contains("at that address is joining"));
}

#[test]
fn a_unit_replaces_only_its_own_member() {
    let mut w = settled(0, &three());
    w.host.disk.data = Data::Empty;
    w.etcd.own_server = OwnServer::Down;
    let lost = |number: u64| Step::RemoveMember { member: MemberId(100 + number), reason: Removal::DataLost };
    assert_eq!(refused(&w, lost(0)), "");
    assert!(refused(&w, lost(1)).contains("another unit's member"));
    let mut members = three();
    members[1].peer_urls = vec!["https://10.0.0.1:2380".into()];
    w.etcd.membership = Membership::Confirmed(members);
    assert!(refused(&w, lost(1)).contains("another unit's member"), "at the same address");
    w.host.disk.data = Data::Present;
    assert!(refused(&w, lost(0)).contains("data is not lost"));
}

fn leaving(w: &mut World, hook: &str) {
    w.event = Event::Leaving(hook.into());
    w.juju.peers.leaving.insert(w.juju.unit.clone());
}

#[test]
fn a_member_that_remaining_units_need_is_not_removed() {
    let mut w = settled(0, &[member(0, false), member(1, true)]);
    leaving(&mut w, "stop");
    assert!(
        refused(&w, Step::StopService).contains("the remaining units need"),
        "the last voter beside a learner"
    );
    let own = Step::RemoveMember { member: MemberId(100), reason: Removal::Leaving };
    assert!(refused(&w, own).contains("no working quorum"));
    let left = Next::Done(MembershipReason::Left.into());
    assert_eq!(refusal(&w, &left), "", "the hook fails, and the machine stays");
    w.event = Event::Leaving("db-relation-departed".into());
    assert_eq!(why_hook_fails(&w, &MembershipReason::Left.into()), None, "this hook does not end the unit");
    w.event = Event::Leaving("stop".into());
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
    assert!(
        refused(&w, Step::StopService).contains("the remaining units need"),
        "no quorum says that it is dispensable"
    );
    w.peers.leaving = w.peers.expected.clone().unwrap();
    assert_eq!(refused(&w, Step::StopService), "", "nobody stays");
    let mut w = settled(0, &three());
    leaving(&mut w, "stop");
    assert_eq!(refused(&w, Step::StopService), "", "two of three are a quorum");
    w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
    assert!(refused(&w, Step::StopService).contains("the remaining units need"));
    let w = settled(0, &three());
    assert!(refused(&w, Step::StopService).contains("is still a member"), "it does not leave");
}

#[test]
fn only_members_that_are_able_to_may_join_vote_or_lead() {
    let mut w = settled(0, &three());
    let join = || Step::AddLearner { peer_url: "https://10.0.0.1:2380".into() };
    assert!(refused(&w, join()).contains("is already a member"));
    assert!(refused(&w, Step::Promote(MemberId(100))).contains("its own learner"));
    assert_eq!(refused(&w, Step::MoveLeadership { candidates: vec![MemberId(101)] }), "");
    w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
    assert!(refused(&w, Step::MoveLeadership { candidates: vec![MemberId(101)] }).contains("healthy voter"));
    let url = || "https://10.0.0.2:3380".to_owned();
    assert!(
        refused(&w, Step::MovePeerUrl { member: MemberId(101), peer_url: url() }).contains("another unit's")
    );
    let mut w = ready(3);
    w.etcd.membership = Membership::Confirmed(vec![member(0, false), unstarted(1)]);
    assert!(refused(&w, join()).contains("another learner"));
    w.etcd.membership = Membership::Confirmed(three());
    w.host.disk.data = Data::Present;
    assert!(refused(&w, join()).contains("has a member's data"));
    w.host.disk.data = Data::Empty;
    w.etcd.alarms = Reading::Known(vec![Alarm::fence(0)]);
    assert!(refused(&w, join()).contains("a restore is rejecting writes"));
    w.etcd.alarms = Reading::Unknown("timed out".into());
    assert!(refused(&w, join()).contains("a restore may be rejecting writes"));
}

/// The configuration that this unit would write, with a change.
fn file(w: &World, change: impl FnOnce(&mut Settings)) -> Next {
    let (mut settings, version) = crate::decide::server::service::settings_in(w, DATA).unwrap();
    change(&mut settings);
    Next::Do(Step::WriteConfig { settings: Box::new(settings), version, restart: false })
}

#[test]
fn a_cluster_starts_once_and_on_the_announced_unit() {
    let new = |settings: &mut Settings| settings.initial_cluster_state = ClusterState::New;
    let mut w = ready(0);
    assert!(refusal(&w, &file(&w, new)).contains("was not named"));
    (w.peers.cluster.bootstrap_unit, w.peers.cluster.token) = (Some(w.unit.clone()), Some("t".into()));
    assert_eq!(refusal(&w, &file(&w, new)), "");
    w.peers.cluster.cluster = Some(CLUSTER);
    assert!(refusal(&w, &file(&w, new)).contains("started before"));
    w.peers.cluster.cluster = None;
    let other: etcd_charm_ports::juju::UnitName = "etcd/1".parse().unwrap();
    w.peers.units.insert(other.clone(), peer_of(&other));
    assert!(refusal(&w, &file(&w, new)).contains("has published a member"));
    let mut w = settled(0, &three());
    assert!(refusal(&w, &file(&w, new)).contains("must not start a new cluster"));
    let text = w
        .host
        .config_text()
        .unwrap()
        .replace("initial-cluster-state: existing", "initial-cluster-state: new");
    w.host.server.config = Some(ConfigFile::new(text));
    w.host.disk.data = Data::Empty;
    assert!(refused(&w, Step::StartService).contains("started before"));
}

#[test]
fn the_configuration_keeps_the_server_on_its_data_and_in_its_cluster() {
    let w = settled(0, &three());
    assert_eq!(refusal(&w, &file(&w, |_| {})), "");
    assert!(refusal(&w, &file(&w, |file| file.data_dir = "/srv/etcd".into())).contains("points away"));
    assert!(
        refusal(&w, &file(&w, |file| file.force_new_cluster = true)).contains("may set force-new-cluster")
    );
    assert!(refusal(&w, &file(&w, |file| file.name = "etcd1".into())).contains("another member's name"));
}

/// A member with its data on storage, according to the owner file there.
fn on_storage(owner: &str) -> World {
    let mut w = settled(0, &three());
    w.host.disk.place = Place::whole(paths::STORAGE_DATA);
    let owner = Owner {
        unit: owner.into(),
        model: "m".into(),
        cluster: Some(CLUSTER),
        voters: Some(3),
        ..Owner::default()
    };
    let inside = Reading::Known(Inside { data: Data::Present, owner: Some(owner) });
    w.host.disk.volume.mounted = Some(Mounted { number: (8, 16), source: "/dev/sdb".into(), inside });
    w
}

#[test]
fn a_server_starts_only_on_complete_data_of_its_own() {
    assert_eq!(refused(&on_storage("etcd/0"), Step::StartService), "");
    assert!(refused(&on_storage("etcd/8"), Step::StartService).contains("another unit's data"));
    let mut w = on_storage("etcd/0");
    w.host.disk.volume.mounted = None;
    assert!(refused(&w, Step::StartService).contains("not mounted"));
    let mut w = settled(0, &three());
    assert_eq!(refused(&w, Step::StartService), "");
    w.host.disk.data = Data::Partial("the log (member/wal)");
    assert!(refused(&w, Step::StartService).contains("has not added"));
    w.host.disk.data = Data::Present;
    w.host.server.config = w
        .host
        .server
        .config
        .map(|file| ConfigFile::new(file.text().to_owned() + "force-new-cluster: true\n"));
    assert!(refused(&w, Step::StartService).contains("would remove"));
    let mut w = on_storage("etcd/0");
    let Some(Mounted { inside: Reading::Known(inside), .. }) = &mut w.host.disk.volume.mounted else {
        panic!()
    };
    inside.owner.as_mut().unwrap().relation = "cluster:7".parse().ok();
    assert!(refused(&w, Step::StartService).contains("another unit's data"), "of an earlier application");
    w.peers.relation = None;
    assert!(refused(&w, Step::StartService).contains("unknown whose data"));
    let mut w = settled(0, &three());
    w.host.disk.owner = None;
    assert!(refused(&w, Step::StartService).contains("not recorded whose data"));
    let mut w = settled(0, &three());
    w.host.member.restore = Some(journal());
    assert!(refused(&w, Step::StartService).contains("a restore is half done"));
    assert!(refused(&w, Step::RestartService).contains("a restore is half done"));
    let mut w = settled(2, &three());
    w.etcd.own_server = OwnServer::Down;
    w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
    assert!(refused(&w, Step::StartService).contains("has removed this member"));
}

fn journal() -> Journal {
    let file = serde_json::json!({"phase": "swapping", "kept": "kept", "old_cluster": null, "token": "t"});
    serde_json::from_value(file).unwrap()
}

#[test]
fn data_is_set_aside_only_with_a_confirmed_quorum() {
    let aside = |why| Step::MoveDataAside { why, place: Place::whole(DATA) };
    let mut w = settled(2, &three());
    assert!(refused(&w, aside(SetAside::MemberRemoved)).contains("etcd is running on it"));
    w.host.server.service = Service::Stopped;
    w.etcd.own_server = OwnServer::Down;
    assert!(refused(&w, aside(SetAside::MemberRemoved)).contains("still has this member"));
    assert!(refused(&w, aside(SetAside::ClusterRestored)).contains("the current cluster"));
    w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
    assert_eq!(refused(&w, aside(SetAside::MemberRemoved)), "");
    w.etcd.membership = Membership::NobodyToAsk;
    assert!(refused(&w, aside(SetAside::MemberRemoved)).contains("no quorum has confirmed"));
    w.host.disk.data = Data::Empty;
    let other = Step::MoveDataAside { why: SetAside::OfAnother, place: Place::whole(paths::STORAGE_DATA) };
    assert!(refused(&w, other).contains("the only copy"));
    assert!(refused(&w, Step::PutAway(vec![DATA.into()])).contains("etcd is running on it"));
}

#[test]
fn only_a_removed_member_is_recorded_as_dispensable() {
    let mut w = settled(0, &three());
    let note = || Step::NoteDispensable(MemberId(100));
    assert!(refused(&w, note()).contains("may need this member later"));
    w.etcd.membership = Membership::Confirmed(three()[1..].to_vec());
    assert_eq!(refused(&w, note()), "");
    w.etcd.membership = Membership::NobodyToAsk;
    assert!(refused(&w, note()).contains("nothing shows"));
}

#[test]
fn only_empty_devices_are_formatted_and_only_unused_storage_is_unmounted() {
    let w = ready(0);
    let format = Step::FormatStorage { id: "data/0".into(), device: "/dev/sdb".into() };
    assert!(refused(&w, format.clone()).contains("not attached"));
    let luks = Content::Other("crypto_LUKS".into());
    for (content, why) in
        [(Content::Noise, "random"), (Content::Unrecognized, "hold data"), (luks, "signature")]
    {
        let mut w = ready(0);
        let device = AttachedDevice::Known(Device { path: "/dev/sdb".into(), number: (8, 16), content });
        w.storage = Some(Attached { id: "data/0".into(), device });
        w.host.disk.volume.used.insert("data/0 m".into());
        assert!(refused(&w, format.clone()).contains(why), "{why}");
    }
    assert!(refused(&on_storage("etcd/0"), Step::UnmountStorage).contains("etcd is running on it"));
    let claim = Owner { unit: "etcd/0".into(), model: "m".into(), ..Owner::default() };
    assert!(refused(&on_storage("etcd/8"), Step::ClaimStorage(claim)).contains("the last copy"));
    let stranger = Owner { unit: "etcd/8".into(), model: "m".into(), ..Owner::default() };
    assert!(refused(&on_storage("etcd/8"), Step::ClaimStorage(stranger)).contains("names another unit"));
    let checks = |path: String| Step::WriteChecks { write: [].into(), remove: vec![path] };
    assert_eq!(refused(&w, checks(format!("{NRPE_PLUGINS}/check_etcd_alarms"))), "");
    assert!(refused(&w, checks(format!("{COMMON}/ca.crt"))).contains("not one of the charm's"));
}

#[test]
fn an_operator_is_told_what_to_do_in_one_line() {
    let w = settled(0, &three());
    let said = |status: Status| super::words::check(&status).err().unwrap_or_default();
    assert_eq!(said(Status::blocked("No quorum: run the recover-quorum action")), "");
    assert!(said(Status::blocked("Something is wrong")).contains("without saying what to do"));
    assert!(said(Status::waiting("Hm")).contains("without saying for what"));
    assert!(said(Status::active("")).contains("not one line"));
    assert!(said(Status::active("two\nlines")).contains("not one line"));
    assert!(said(Status::active("Some(3)")).contains("debug output"));
    let vague = Reason::from(OptionReason::Invalid {
        errors: "port: the value is wrong".into(),
        summary: crate::reason::Short::new("Wrong"),
    });
    for next in [Next::Done(vague.clone()), Next::Wait(Waiting::Members(vague))] {
        assert!(refusal(&w, &next).contains("without saying what to do"));
    }
    assert!(said(Status::active("many words ".repeat(100) + "more")).contains("too long"));
    assert_eq!(said(Status::active(format!("quotes {}", "9".repeat(5000)))), "");
}

#[test]
fn the_status_about_an_invalid_option_says_which_value_to_set() {
    use serde_json::json;
    let all = [
        json!({"port": 2380}),
        json!({"port": 1.5}),
        json!({"debug": 3}),
        json!({"auto_compaction_mode": "revision", "auto_compaction_retention": "1h"}),
        json!({"upgrade_window": "Sun 03:00"}),
        json!({"backup_retention": "daily=14,daily=7"}),
        json!({"backup_directory": "s3://bucket"}),
        json!({"backup_recipients": "AGE-SECRET-KEY-1ABC"}),
        json!({"client_access": "by_role", "client_prefixes": "a=/a/*"}),
        json!({"client_access": "by_role", "client_prefixes": "a=etcd-charm/"}),
        json!({"tls_cipher_suites": "TLS_RSA_WITH_AES_256_CBC_SHA"}),
        json!({"tls_cipher_suites": "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "tls_min_version": "TLS1.3"}),
        json!({"extra_sans": "a..b"}),
        json!({"extra_sans": "10.1.2.300"}),
        json!({"extra_sans": "10.0.0.0/24"}),
        json!({"extra_sans": "ä.example"}),
        json!({"etcd_settings": "max-request-byte=10MiB"}),
        json!({"etcd_settings": "unsafe-no-fsync=true"}),
        json!({"etcd_settings": "heartbeat-interval=50"}),
        json!({"etcd_settings": "max-txn-ops=200 max-txn-ops=300"}),
    ];
    for values in all {
        let errors = crate::options::Options::parse(values.as_object().unwrap()).unwrap_err();
        let reason = crate::decide::advice::wording::wrong_options(&errors);
        assert_eq!(super::words::check_reason(&reason), Ok(()), "{values}");
    }
}

#[test]
fn a_rejection_needs_an_exit_and_undoes_nothing_else() {
    use etcd_charm_ports::etcd::EarlierFile;

    use crate::relations::port_trust::Anchor;
    use crate::relations::refusal::Refusal;
    use crate::state::config_change::Outcome;

    let mut w = settled(0, &three());
    let text = w.host.config_text().unwrap().to_owned();
    let change = crate::world::changes::begun_by(&w, "name: other").unwrap();
    w.host.server.change = Some(change.clone());
    let rejected =
        change.with(Outcome::Rejected { inputs: String::new(), refusal: Refusal::new("debug", "no") });
    assert!(refused(&w, Step::JudgeChange(Box::new(rejected.clone()))).contains("has rejected nothing"));
    w.host.server.change = Some(rejected);
    assert!(refused(&w, Step::EndChange { cancels_restart: true }).contains("still needed"));
    assert!(refusal(&w, &file(&w, |settings| settings.earlier = None)).contains("has rejected this"));

    let with = |w: &World, text: String| {
        refusal(w, &file(w, |settings| settings.earlier = Some(EarlierFile { text, outdated: vec![] })))
    };
    assert_eq!(with(&w, text.clone()), "");
    assert!(with(&w, text.replace("0.0.0.0:2380", "0.0.0.0:3380")).contains("does not listen where"));
    w.host.tls.port_trust.record.trust = Anchor::SERVER_CA.into();
    w.host.tls.port_trust.record.revoked.insert("7".into());
    assert!(with(&w, text).contains("undoes a revocation"));
}

#[test]
fn a_member_must_not_leave_its_address_while_a_moved_one_is_silent() {
    use etcd_charm_ports::etcd::PortAnswer::{Open, Silent};

    let mut w = settled(0, &three());
    w.addresses.unlisted_peer = Some("10.0.0.1".into());
    w.host.server.restart_due = Some(RestartDue::default());
    for peer in w.peers.units.values_mut() {
        peer.record.peer_move = Some(PeerMove::Listening);
    }
    let step = || Step::MovePeerUrl { member: MemberId(100), peer_url: "https://10.1.0.1:2380".into() };
    answer_ports(&mut w, Open, Open);
    assert_eq!(refused(&w, step()), "");
    answer_ports(&mut w, Open, Silent);
    assert!(refused(&w, step()).contains("needs this one's old address"));
}
