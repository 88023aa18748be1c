//! Which unit makes which requests to the monitoring charms, in given worlds.

use std::sync::LazyLock;

use etcd_charm_ports::juju::Databag;
use serde_json::Value;

use super::*;
use crate::decide::reports::publication::publication;
use crate::decide::reports::warnings;
use crate::rig::access::Cluster;
use crate::rig::access::steps::{record_access, write};
use crate::rig::worlds::{consumer, three};
use crate::world::{Leadership, Membership, Unread};

/// Three units, on which the access list has pairs for two relations on `prometheus`.
static CLUSTER: LazyLock<Cluster> = LazyLock::new(|| {
    let mut cluster = Cluster::inherited(3);
    cluster.configure("client_authority", "relation");
    cluster.settle();
    let mut leader = cluster.world(0).clone();
    leader.related = relations();
    write(&mut cluster.application, record_access(&mut leader));
    cluster
});

fn relations() -> Vec<Related> {
    vec![consumer("grafana:4"), consumer("prometheus:9"), consumer("prometheus:7")]
}

/// Unit `own` of three, with Prometheus and Grafana.
fn watched(own: usize, leadership: Leadership) -> World {
    let mut w = CLUSTER.clone().world(own).clone();
    w.leadership = leadership;
    w.related = relations();
    w
}

/// What is written to a relation.
fn told(w: &World, relation: &str) -> Changes {
    let all = publication(w, "t").unit.into_iter();
    all.filter(|(id, _)| id.to_string() == relation).map(|(_, changes)| changes).next().unwrap_or_default()
}

/// The only key that is written, and its value.
fn request(w: &World, relation: &str) -> (String, Value) {
    let told = told(w, relation);
    assert_eq!(told.len(), 1, "{told:?}");
    let (key, text) = told.into_iter().next().unwrap();
    (key, serde_json::from_str(&text.unwrap()).unwrap())
}

fn publish(w: &mut World) {
    for (relation, changes) in publication(w, "t").unit {
        let Some(one) = w.related.iter_mut().find(|one| one.relation == relation) else { continue };
        for (key, value) in changes {
            match value {
                Some(value) => one.published.insert(key, value),
                None => one.published.remove(&key),
            };
        }
    }
}

#[test]
fn every_leader_makes_the_same_request() {
    for relation in ["prometheus:7", "prometheus:9", "grafana:4"] {
        let asked = |own| request(&watched(own, Leadership::Leader), relation);
        assert_eq!(asked(0), asked(2));
        assert_eq!(told(&watched(1, Leadership::Follower), relation), Changes::new());
    }
    let (key, job) = request(&watched(0, Leadership::Leader), "prometheus:7");
    assert_eq!(key, format!("request_{}", job["request_id"].as_str().unwrap()));
    assert_eq!(job["job_data"]["static_configs"][3]["targets"].as_array().unwrap().len(), 3);
    let (other, _) = request(&watched(0, Leadership::Leader), "prometheus:9");
    assert_ne!(key, other, "two relations, two requests");
}

/// For charms that read the application's databag.
#[test]
fn a_job_is_also_in_the_applications_databag() {
    let mut w = watched(1, Leadership::Leader);
    assert_eq!(publication(&w, "t").shared, vec![], "it cannot be read");
    w.related[2].shared = Some(Databag::new());
    let told = publication(&w, "t").shared;
    assert_eq!((told.len(), told[0].0.to_string().as_str()), (1, "prometheus:7"));
    let text = told[0].1["job_etcd"].clone().unwrap();
    let (mut job, (_, asked)): (Value, _) =
        (serde_json::from_str(&text).unwrap(), request(&w, "prometheus:7"));
    job["request_id"] = asked["request_id"].clone();
    assert_eq!(job, asked);
    w.related[2].shared = Some(Databag::from([("job_etcd".to_owned(), text)]));
    assert_eq!(publication(&w, "t").shared, vec![], "once is enough");
    w.related[2].shared = Some(Databag::new());
    w.leadership = Leadership::Follower;
    assert_eq!(publication(&w, "t").shared, vec![]);
}

#[test]
fn earlier_requests_are_withdrawn_by_the_next_one_or_a_former_leader() {
    let mut w = watched(0, Leadership::Leader);
    w.related[2].published = Databag::from([("request_of-old".to_owned(), "{}".to_owned())]);
    let membership = w.etcd.membership.clone();
    w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
    assert_eq!(told(&w, "prometheus:7"), Changes::new(), "an older request is better than none");
    w.etcd.membership = membership;
    assert_eq!(told(&w, "prometheus:7")["request_of-old"], None);
    publish(&mut w);
    assert_eq!(w.related[2].published.len(), 1);
    assert_eq!(told(&w, "prometheus:7"), Changes::new(), "once is enough");
    w.leadership = Leadership::Follower;
    publish(&mut w);
    assert!(w.related.iter().all(|one| one.published.is_empty()), "{:?}", w.related);
}

#[test]
fn the_dashboard_uses_the_first_prometheus_and_is_removed_with_it() {
    let mut w = watched(0, Leadership::Leader);
    w.related[2].application = "first".into();
    let (_, asked) = request(&w, "grafana:4");
    let text = asked["dashboard"].to_string();
    let (_, job) = request(&w, "prometheus:7");
    assert!(text.contains("first - Juju generated source") && !text.contains("client - "), "{text}");
    assert!(text.contains("juju_model_uuid=\\\"m\\\""), "{text}");
    assert_eq!(job["job_data"]["static_configs"][0]["labels"]["juju_model_uuid"], "m");
    publish(&mut w);
    w.related[2].application.clear();
    assert_eq!(told(&w, "grafana:4"), Changes::new(), "its application is unknown: the old request stays");
    w.related.truncate(1);
    assert_eq!(told(&w, "grafana:4").into_values().collect::<Vec<_>>(), [None]);
}

#[test]
fn the_leader_reports_a_rejected_request() {
    let mut w = watched(0, Leadership::Leader);
    let response = format!("response_{}", id(&w, &w.related[1]));
    let refusal = r#"{"success": false, "reason": "no\nroom"}"#.to_owned();
    w.related[1].said = vec![Databag::from([(response, refusal)])];
    let shown = |w: &World| Vec::from_iter(warnings::all(w).iter().map(Warning::to_string));
    assert_eq!(shown(&w), ["client rejected the prometheus request: no room"]);
    w.leadership = Leadership::Follower;
    assert_eq!(shown(&w), [""; 0]);
}

#[test]
fn the_dashboard_stays_while_prometheus_is_unreadable() {
    let mut w = watched(0, Leadership::Leader);
    publish(&mut w);
    let watchers = w.related.split_off(1).into_iter();
    assert!(
        told(&w, "grafana:4").values().any(Option::is_none),
        "Prometheus is gone: the request is withdrawn"
    );
    let unread = |one: Related| Unread { relation: one.relation, why: "permission denied".to_owned() };
    w.unread = watchers.map(unread).collect();
    assert_eq!(told(&w, "grafana:4"), Changes::new());
}

#[test]
fn each_unit_is_scraped_at_its_own_port_which_is_open_meanwhile() {
    let mut w = watched(0, Leadership::Leader);
    w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.monitor_port = Some(2384);
    let (_, job) = request(&w, "prometheus:7");
    let targets = serde_json::json!(["10.0.0.1:2383", "10.0.0.2:2384", "10.0.0.3:2383"]);
    assert_eq!(job["job_data"]["static_configs"][3]["targets"], targets);
    assert_eq!(publication(&w, "t").ports, [2379, 2383].into());
    w.related.truncate(1);
    assert_eq!(publication(&w, "t").ports, [2379].into());
}
