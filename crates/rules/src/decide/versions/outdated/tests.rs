//! What a unit does and says while some member runs an etcd before 3.4.

use super::*;
use crate::decide::disasters::{recovery_plan, restore_plan};
use crate::decide::next;
use crate::decide::reports::publication::publication;
use crate::event::Event;
use crate::options::WantedChannel;
use crate::relations::certificates::Request;
use crate::rig::worlds::{consumer, done, ready, settled, three};
use crate::step::Removal;
use crate::world::{ConfigFile, Data, Leadership, Membership, OwnServer, Reading, Service};

const EARLIER_FILE: &str =
    "enable-v2: true\ndata-dir: /var/snap/etcd/current\nlisten-client-urls: https://0.0.0.0:2379\n";

fn install(w: &mut World, version: &str) {
    w.host.software.snap =
        Reading::Known(Some(Installed { revision: "100".into(), version: version.into() }));
}

/// Unit `number` of three, as the Python charm left it.
fn left(number: u32, own: &str, others: &str) -> World {
    let mut w = settled(number, &three());
    install(&mut w, own);
    if let OwnServer::Answering(status) = &mut w.etcd.own_server {
        status.version = own.parse().unwrap();
    }
    for peer in w.peers.units.values_mut() {
        peer.record.version = others.parse().ok();
    }
    w.host.server.config = Some(ConfigFile::new(EARLIER_FILE));
    w
}

fn set_channel(w: &mut World, channel: &str) {
    w.options.as_mut().unwrap().channel = WantedChannel::Named(channel.parse().unwrap());
}

fn told(w: &World) -> String {
    done(next(w)).to_string()
}

#[test]
fn a_v2_api_that_is_on_by_default_is_written_down_before_any_upgrade() {
    let mut w = left(0, "3.3.15", "3.3.15");
    set_channel(&mut w, "3.4/stable");
    for (line, is_on) in [("", true), ("# enable-v2: false", true), ("enable-v2: false", false)] {
        w.host.server.config = Some(ConfigFile::new(EARLIER_FILE.replace("enable-v2: true", line)));
        if let Next::Do(Step::SpellOutV2(text)) = next(&w) {
            w.host.server.config = Some(ConfigFile::new(text));
        }
        assert_eq!((w.host.valid_config().unwrap().enable_v2, spell_out_v2(&w)), (is_on, None), "{line}");
    }
}

#[test]
fn a_member_keeps_its_files_and_names_the_next_version() {
    let said = |version: &str, how: &str| {
        format!(
            "blocked etcd {version} serves as before, but options and new certificates need 3.4; upgrade one minor version at a time: {how}"
        )
    };
    for (version, channel) in [("3.1.16", "3.2"), ("3.2.21", "3.3"), ("3.3.15", "3.4")] {
        assert_eq!(told(&left(0, version, version)), said(version, &format!("set channel={channel}/stable")));
    }
    let mut w = left(0, "3.2.21", "3.2.21");
    w.host.software.snap =
        Reading::Known(Some(Installed { revision: "x1".into(), version: "3.2.21".into() }));
    assert_eq!(told(&w), said("3.2.21", "attach etcd 3.3 and run the upgrade action on the leader"));
}

#[test]
fn members_follow_the_channel_in_turn_and_skip_no_version() {
    let with = |number, channel| {
        let mut w = left(number, "3.2.21", "3.2.21");
        set_channel(&mut w, channel);
        w
    };
    assert!(matches!(next(&with(0, "3.3/stable")), Next::Do(Step::UpgradeSnap { save_first: true, .. })));
    assert_eq!(told(&with(1, "3.3/stable")), "waiting channel 3.3/stable: waiting until etcd/0 runs 3.3");
    let skips = "blocked channel 3.4/stable skips 3.3: set channel=3.3/stable first";
    assert_eq!(told(&with(0, "3.4/stable")), skips);
}

#[test]
fn a_member_on_3_4_is_taken_over_only_after_the_last_upgrade() {
    let waits = "waiting Waiting until etcd/1 is upgraded from etcd 3.3.15: see its status";
    assert_eq!(told(&left(0, "3.4.23", "3.3.15")), waits);
    assert!(matches!(next(&left(0, "3.4.23", "3.4.23")), Next::Do(Step::WriteConfig { restart: true, .. })));
}

#[test]
fn a_member_that_is_down_starts_on_the_earlier_charms_file() {
    let mut w = left(0, "3.2.21", "3.2.21");
    (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
    assert_eq!(next(&w), Next::Do(Step::StartService));
    // An earlier revision of this charm has replaced that file by one on which 3.2 does not start.
    w.host.server.config = settled(0, &three()).host.server.config;
    assert!(matches!(next(&w), Next::Do(Step::WriteConfig { .. })));
}

/// Such a cluster would count the new member as a voter before it has started.
#[test]
fn nobody_joins() {
    let mut w = left(2, "3.3.15", "3.3.15");
    (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
    (w.host.disk.data, w.host.server.config) = (Data::Empty, None);
    w.host.software.source = None;
    w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
    assert_eq!(told(&w), "waiting Waiting until etcd/0 is upgraded from etcd 3.3.15: see its status");
}

#[test]
fn a_new_cluster_begins_only_with_a_later_etcd() {
    let mut w = ready(0);
    install(&mut w, "3.2.21");
    w.host.software.source = Some(Source::Channel("3.2/stable".parse().unwrap()));
    assert_eq!(told(&w), "blocked etcd 3.2.21 is too old for a new member: set channel=3.4/stable");
    let later = Source::Channel("3.4/stable".parse().unwrap());
    w.host.software.source = Some(later.clone());
    assert_eq!(next(&w), Next::Do(Step::InstallSnap(later)));
}

/// Otherwise a lost machine would hold the upgrade up for good.
#[test]
fn members_are_still_removed() {
    let mut w = left(0, "3.2.21", "3.2.21");
    w.leadership = Leadership::Leader;
    w.peers.expected.as_mut().unwrap().pop_last();
    assert!(matches!(next(&w), Next::Do(Step::RemoveMember { reason: Removal::UnitGone, .. })));
    let mut w = left(0, "3.2.21", "3.2.21");
    w.event = Event::Leaving("stop".into());
    assert!(matches!(next(&w), Next::Do(Step::RemoveMember { reason: Removal::Leaving, .. })));
}

#[test]
fn only_peers_and_clients_are_told_anything() {
    let endpoints = |version: &str| {
        let mut w = left(0, version, version);
        w.server_ca.request = Some(Request::new(&w.unit, &w.addresses.all, &[]));
        w.related = vec![consumer("db:7"), consumer("nrpe-external-master:8")];
        let told = publication(&w, "t").unit;
        told.iter().map(|(relation, _)| relation.endpoint().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(endpoints("3.3.15"), ["cluster", "db"]);
    assert_eq!(endpoints("3.4.23"), ["cluster", "certificates", "db", "nrpe-external-master"]);
}

#[test]
fn no_action_replaces_the_data() {
    let mut w = left(0, "3.3.15", "3.3.15");
    w.leadership = Leadership::Leader;
    for refusal in [restore_plan::why_not(&w), recovery_plan::why_not(&w).map(|why| why.to_string())] {
        assert!(refusal.unwrap().starts_with("this action needs etcd 3.4 or later on all members"));
    }
}
