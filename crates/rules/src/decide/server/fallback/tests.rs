//! One member through a rejected change, step by step.

use etcd_charm_ports::paths::port_trust::REVOKED;

use super::*;
use crate::decide::next;
use crate::rig::worlds::{done, settled, three};
use crate::world::changes::begun_by;
use crate::world::{ConfigFile, Data, OwnServer, RestartDue};

const WORDS: &str = "it ended";

/// Writes the next configuration, as the step does.
fn write(w: &mut World) {
    let Next::Do(Step::WriteConfig { settings, version, .. } | Step::RollBackConfig { settings, version }) =
        next(w)
    else {
        panic!("{:?}", next(w))
    };
    let text = settings.render(&version);
    w.host.server.change = begun_by(w, &text).or(w.host.server.change.clone());
    w.host.server.config = Some(ConfigFile::new(text));
}

fn judge(w: &mut World) {
    let Next::Do(Step::JudgeChange(change)) = next(w) else { panic!("{:?}", next(w)) };
    w.host.server.change = Some(*change);
}

/// A member that has tried this change of the options, and serves with its earlier file again.
fn rolled_back(change: fn(&mut crate::options::Options)) -> World {
    let mut w = settled(0, &three());
    w.addresses.peer_bind = w.addresses.peer.clone();
    let (earlier, serving) = (w.host.config_text().unwrap().to_owned(), w.etcd.own_server.clone());
    change(w.options.as_mut().unwrap());
    write(&mut w);
    (w.host.server.service, w.etcd.own_server) = (Service::Failing(WORDS.into()), OwnServer::Down);
    judge(&mut w);
    assert_eq!(next(&w), Next::Do(Step::WarnOfConfig));
    w.attempts.done.insert(StepKind::WarnOfConfig);
    assert!(matches!(next(&w), Next::Do(Step::RollBackConfig { .. })));
    write(&mut w);
    assert_eq!(w.host.config_text(), Some(earlier.as_str()));
    (w.host.server.service, w.etcd.own_server) = (Service::Running, serving);
    w.host.server.lifetime.started_us += 1;
    w
}

#[test]
fn a_rejected_change_is_tried_again_only_with_other_inputs() {
    let mut w = rolled_back(|options| options.snapshot_count = Some(7));
    let told = "blocked snapshot_count: etcd did not start with this change on etcd/0, so the earlier configuration \
                stays: it ended; correct the option, or fix the cause and run juju run etcd/0 retry-change";
    assert_eq!(done(next(&w)).to_string(), told);
    w.options.as_mut().unwrap().ca_change_delay_s += 1;
    assert_eq!(done(next(&w)).to_string(), told);
    w.options.as_mut().unwrap().snapshot_count = Some(8);
    judge(&mut w);
    assert_eq!(next(&w), Next::Do(Step::EndChange { cancels_restart: false }));
}

#[test]
fn a_rejected_change_is_tried_again_when_the_address_changes() {
    let mut bound = rolled_back(|options| options.bind_to_all_interfaces = false);
    let mut unbound = rolled_back(|options| options.heartbeat_interval_ms = 150);
    for w in [&mut bound, &mut unbound] {
        assert_eq!(super::end_or_reopen_change(w), None);
        let peer = w.addresses.peer.take();
        assert_eq!(super::end_or_reopen_change(w), None);
        (w.addresses.peer, w.addresses.peer_bind) = (peer, Some("10.0.0.151".into()));
        judge(w);
        assert_eq!(own_refusal(w), None);
    }
}

#[test]
fn the_cluster_is_not_told_of_a_peer_port_that_etcd_has_rejected() {
    let status = done(next(&rolled_back(|options| options.management_port = 3380))).to_string();
    assert!(status.starts_with("blocked management_port or "), "{status}");
}

#[test]
fn a_restart_for_another_cause_goes_ahead_on_the_earlier_file() {
    let mut w = rolled_back(|options| options.debug = true);
    w.host.server.restart_due = Some(RestartDue::default());
    assert_eq!(next(&w), Next::Do(Step::RestartService));
}

fn refuse_elsewhere(w: &mut World) {
    let other = w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap();
    other.record.refused_config = Some(Refusal::new("debug", WORDS));
}

#[test]
fn a_unit_that_hears_of_a_refusal_takes_its_file_back_without_a_restart() {
    let mut w = settled(0, &three());
    let earlier = w.host.config_text().unwrap().to_owned();
    refuse_elsewhere(&mut w);
    assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers", "it already has that change");

    let mut w = settled(0, &three());
    w.options.as_mut().unwrap().debug = true;
    write(&mut w);
    refuse_elsewhere(&mut w);
    write(&mut w);
    assert_eq!(w.host.config_text(), Some(earlier.as_str()));
    assert_eq!(next(&w), Next::Do(Step::EndChange { cancels_restart: true }));
    w.host.server.change = None;
    assert!(
        done(next(&w))
            .to_string()
            .starts_with("blocked debug: etcd did not start with this change on etcd/1")
    );
}

#[test]
fn a_member_that_joins_again_without_its_data_keeps_the_file_that_works() {
    let mut warned = settled(0, &three());
    warned.options.as_mut().unwrap().debug = true;
    refuse_elsewhere(&mut warned);
    for mut w in [warned, rolled_back(|options| options.debug = true)] {
        let members = w.members().unwrap().to_vec();
        (w.host.disk.data, w.etcd.own_server) = (Data::Empty, OwnServer::Down);
        let Next::Do(Step::WriteConfig { settings, version, .. }) = service::start_as_joiner(&w, &members)
        else {
            panic!("{:?}", service::start_as_joiner(&w, &members))
        };
        let file = settings.render(&version);
        assert!(file.contains("log-level: info") && file.contains("etcd2=https://"), "{file}");
    }
}

#[test]
fn the_earlier_file_brings_back_no_access_and_no_address() {
    let mut w = rolled_back(|options| options.debug = true);
    let file = |w: &World| service::own_file(w).unwrap();
    w.host.tls.port_trust.record.trust = Anchor::SERVER_CA.into();
    assert!(!file(&w).contains(MEMBER), "the new files admit everybody whom the old ones do");
    w.host.tls.port_trust.record.revoked.insert("7".into());
    assert!(file(&w).contains(REVOKED) && file(&w).contains(MEMBER));
    w.host.tls.port_trust.record.revoked.clear();
    w.host.tls.port_trust.record.trust.remove(&Anchor::ServerCaForClients);
    assert!(file(&w).contains(MEMBER));

    (w.addresses.client, w.addresses.all) = (Some("10.0.0.9".into()), ["10.0.0.9".to_owned()].into());
    w.host
        .tls
        .certificates
        .as_mut()
        .unwrap()
        .addresses
        .extend(["10.0.0.9".parse::<std::net::IpAddr>().unwrap()]);
    assert!(file(&w).contains("advertise-client-urls: https://10.0.0.9:2379\n"), "{}", file(&w));
    assert!(file(&w).contains("log-level: info"));
}
