//! What a cluster still lacks for production: for each topic `ok`, or what to do.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::decide::{backups, wording};
use crate::etcd::{self, Channel, quota_bytes};
use crate::options::WantedRelease;
use crate::relations::Endpoint;
use crate::relations::port_trust::Anchor;
use crate::world::backups::Location;
use crate::world::limits::FILLING_PERCENT;
use crate::world::{Reading, World, room};

/// The longest time that a sync should take: etcd's own advice for the 99th percentile.
const SYNC_MAX: Duration = Duration::from_millis(10);

/// What the action measures on this unit.
#[derive(Debug)]
pub struct Measured {
    /// The 99th percentile of the time for a write to reach the data's disk.
    pub sync: Reading<Duration>,
    /// The directory for backups is on a network file system.
    pub is_store_shared: Reading<bool>,
}

/// What the operator should do about a topic; `None` if it is in order.
type Advice = Option<String>;

/// Each topic with its advice.
pub fn all(w: &World, measured: &Measured) -> Vec<(&'static str, Advice)> {
    let application = w.unit.application();
    let watches = |one: &crate::world::Related| {
        matches!(one.endpoint, Endpoint::CosAgent | Endpoint::Prometheus | Endpoint::Nrpe)
    };
    let monitoring = (!w.related.iter().any(watches)).then(|| {
        format!("nothing watches etcd: juju integrate {application}:cos-agent with a collector of COS")
    });
    let client_port = w.host.tls.port_trust.admits(&Anchor::ServerCaForClients).then(|| {
        format!("anybody with a certificate of the server CA gets in: juju config {application} client_authority=own")
    });
    let plain = w.options.as_ref().is_ok_and(|options| options.bind_with_insecure_http).then(|| {
        format!("any user of a unit's machine gets in without TLS: juju config {application} bind_with_insecure_http=false")
    });
    let cluster = [("etcd", version(w)), ("voters", voters(w)), ("zones", zones(w))];
    let rest = [
        ("monitoring", monitoring),
        ("client-port", plain.or(client_port)),
        ("disk", disk(w, measured)),
        ("room", room(w)),
    ];
    cluster.into_iter().chain(backups(w, measured)).chain(rest).collect()
}

/// The advice for a topic that cannot be judged without an answer from the cluster.
fn unknown(w: &World) -> Advice {
    Some(format!("unknown, since the cluster does not answer: juju run {} health", w.unit))
}

fn version(w: &World) -> Advice {
    let Some(oldest) = w.etcd.versions.values().min() else { return unknown(w) };
    let concern = etcd::concern(oldest, w.now_s)?;
    let command = format!("juju config {}", w.unit.application());
    let Some(next) = etcd::successor(oldest) else {
        return Some(format!(
            "{concern}: {command} channel={}",
            Channel::stable(oldest.minor_version().next())
        ));
    };
    // Many snap stores have no supported version, so the advice is a release.
    Some(match w.options.as_ref().ok().and_then(|options| options.release.as_ref()) {
        None => format!("{concern}; a release replaces the snap for good: {command} bin-source={next}"),
        Some(WantedRelease::Upstream { sum: None, .. }) => format!("{concern}: {command} bin-source={next}"),
        Some(_) => format!("{concern}: {command} bin-source={next} source-sum="),
    })
}

fn voters(w: &World) -> Advice {
    let (Some(members), application) = (w.members(), w.unit.application()) else { return unknown(w) };
    match wording::voters(members).count() {
        count @ ..3 => Some(format!(
            "with {count}, the loss of one stops the cluster: juju add-unit {application} -n {}",
            3 - count
        )),
        count if count % 2 == 0 => {
            Some(format!("{count} bear no more losses than {}: juju add-unit {application}", count - 1))
        }
        _ => None,
    }
}

/// Advice if the loss of one zone would take the quorum, or if a voter's zone is unknown.
fn zones(w: &World) -> Advice {
    let (Some(members), application) = (w.members(), w.unit.application()) else { return unknown(w) };
    let others = w.peers.existing().map(|(unit, peer)| (unit, &peer.record.zone));
    let votes = |name: String| members.iter().any(|member| member.name == name && !member.learner);
    let mut by_zone: BTreeMap<&String, Vec<String>> = BTreeMap::new();
    for (unit, zone) in
        [(&w.unit, &w.zone)].into_iter().chain(others).filter(|(unit, _)| votes(unit.member_name()))
    {
        let Some(zone) = zone else {
            return Some(format!(
                "unknown, since Juju names no zone for {unit}: see that no two units share a host or a rack"
            ));
        };
        by_zone.entry(zone).or_default().push(unit.to_string());
    }
    let voters = wording::voters(members).count();
    let (zone, units) = by_zone.iter().find(|(_, units)| voters - units.len() <= voters / 2)?;
    Some(format!(
        "the loss of the zone {zone} ({}) would take the quorum: juju add-unit {application} --to zone=ANOTHER, until three zones have as many voters",
        units.join(", ")
    ))
}

fn backups(w: &World, measured: &Measured) -> [(&'static str, Advice); 4] {
    let application = w.unit.application();
    let topics = ["backups-taken", "backups-off-the-machines", "backups-encrypted", "backups-drilled"];
    let Some((service, settings)) =
        w.host.daemons.backups.as_ref().and_then(|it| Some((it, it.settings.as_ref()?)))
    else {
        let advice = match backups::are_expected(w) {
            true => format!("the store is not in use yet: juju status {application} says why"),
            false => format!("there is no store: juju integrate {application} s3-integrator"),
        };
        return topics.map(|topic| (topic, Some(advice.clone())));
    };
    let taken = (!service.is_well(w.now_s)).then(|| {
        let trouble =
            service.trouble(w.now_s).map_or("they are not confirmed yet".to_owned(), |it| it.to_string());
        format!("{trouble}: juju run {} health", w.unit)
    });
    let near = match (&settings.location, &measured.is_store_shared) {
        (Location::Bucket(_) | Location::Container(_), _) | (_, Reading::Known(true)) => None,
        (Location::Directory(path), Reading::Unknown(why)) => Some(format!("unknown: {path}: {why}")),
        (Location::Directory(path), Reading::Known(false)) => Some(format!(
            "{path} is on this machine: mount a share there, or juju config {application} --reset backup_directory and juju integrate {application} s3-integrator"
        )),
    };
    let plain = settings
        .recipients
        .is_empty()
        .then(|| format!("they are not: juju config {application} backup_recipients=age1…"));
    let key = if settings.recipients.is_empty() || settings.keys.is_some() { "" } else { " identity=SECRET" };
    let drilled = match service.report.as_ref().and_then(|it| it.figures.drill) {
        Some((at_s, true)) if w.now_s.saturating_sub(at_s) < 14 * 86_400 => None,
        _ => Some(format!(
            "no drill has passed in the last two weeks: juju run {} verify-backup{key} --wait=30m",
            w.unit
        )),
    };
    let mut advice = [taken, near, plain, drilled].into_iter();
    topics.map(|topic| (topic, advice.next().flatten()))
}

fn disk(w: &World, measured: &Measured) -> Advice {
    match &measured.sync {
        Reading::Known(time) if *time <= SYNC_MAX => None,
        Reading::Known(time) => {
            let (time_ms, unit) = (time.as_millis(), &w.unit);
            let remedy = match w.storage {
                None => format!("juju add-storage {unit} data=POOL, with a faster disk"),
                Some(_) => format!("replace it: juju add-unit {}, with a faster disk", unit.application()),
            };
            Some(format!("a sync takes up to {time_ms} ms on {unit}, and etcd wants 10: {remedy}"))
        }
        Reading::Unknown(why) => Some(format!("unknown: cannot write beside etcd's data: {why}")),
    }
}

/// Advice if a database is near its quota, or this unit's disk has no room for a database at its quota.
fn room(w: &World) -> Advice {
    let (Some(largest), Some(free)) = (w.etcd.largest_database_bytes, w.host.disk.room.free.known()) else {
        return unknown(w);
    };
    let quota = quota_bytes(w.host.valid_config().map_or(0, |file| file.quota_backend_bytes));
    let used = largest.saturating_mul(100) / quota;
    if used >= FILLING_PERCENT {
        return Some(format!("a database uses {used}% of its quota: juju run {} maintain", w.unit));
    }
    let (log, place) = (w.host.disk.room.log_bytes, format!("{} on {}", w.host.disk.place.data, w.unit));
    // A defragmentation makes a copy.
    let needed = room::for_member(quota.saturating_mul(2), log).saturating_sub(largest + log);
    room::shortage(place, needed, *free)
        .map(|why| format!("for a database at its quota, {why}: enlarge that disk"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::decide::rig::worlds::{member, settled};

    /// Of a cluster whose units are in these zones.
    fn advice(zones: &[&str], topic: &str, sync_ms: u64) -> String {
        let members: Vec<_> = (0..zones.len() as u32).map(|number| member(number, false)).collect();
        let mut w = settled(0, &members);
        let zone = |at: u32| Some(zones[at as usize].to_owned()).filter(|zone| !zone.is_empty());
        w.zone = zone(0);
        w.peers.units.iter_mut().for_each(|(unit, peer)| peer.record.zone = zone(unit.number()));
        let measured = Measured {
            sync: Reading::Known(Duration::from_millis(sync_ms)),
            is_store_shared: Reading::Known(false),
        };
        all(&w, &measured).into_iter().find(|(name, _)| *name == topic).unwrap().1.unwrap_or("ok".to_owned())
    }

    #[test]
    fn no_zone_may_hold_the_quorum_and_an_unknown_one_is_not_ok() {
        assert_eq!(
            [advice(&["a", "b", "c"], "zones", 1), advice(&["a", "a", "b", "b", "c"], "zones", 1)],
            ["ok"; 2]
        );
        assert!(advice(&["a", "b", "b"], "zones", 1).contains("zone b (etcd/1, etcd/2)"));
        assert!(advice(&["a", "a", "b", "c"], "zones", 1).contains("zone a"));
        assert!(
            advice(&["a", "", "c"], "zones", 1).starts_with("unknown, since Juju names no zone for etcd/1")
        );
    }

    #[test]
    fn an_outdated_etcd_is_told_a_version_that_it_can_go_to() {
        let told = |running: &str, options: serde_json::Value| {
            let mut w = settled(0, &[member(0, false)]);
            w.etcd.versions = [(etcd::MemberId(100), running.parse().unwrap())].into();
            w.options = crate::options::Options::parse(options.as_object().unwrap());
            version(&w).unwrap().rsplit_once(": juju config etcd ").unwrap().1.to_owned()
        };
        assert_eq!(told("3.3.27", json!({})), "channel=3.4/stable");
        assert_eq!(told("3.4.23", json!({})), "bin-source=3.5.33");
        assert_eq!(told("3.6.4", json!({"bin-source": "3.6.4"})), "bin-source=3.6.14");
        let tarball = json!({"bin-source": "/etcd.tar.gz", "source-sum": "0".repeat(64)});
        assert_eq!(told("3.5.16", tarball), "bin-source=3.5.33 source-sum=");
    }

    #[test]
    fn each_lack_comes_with_its_command() {
        assert!(advice(&["a"], "voters", 1).ends_with("juju add-unit etcd -n 2"));
        assert!(advice(&["a"; 4], "voters", 1).ends_with("juju add-unit etcd"));
        assert!(
            advice(&["a"], "disk", 25)
                .contains("25 ms on etcd/0, and etcd wants 10: juju add-storage etcd/0 ")
        );
        for topic in ["backups-taken", "backups-drilled", "monitoring", "client-port", "etcd"] {
            assert!(advice(&["a"], topic, 1).contains(": juju "), "{topic}");
        }
        assert_eq!(["voters", "disk", "room"].map(|topic| advice(&["a"; 3], topic, 10)), ["ok"; 3]);
    }
}
